base:
  apiVersion: zen.watcher.io/v1
  kind: Ingestor
  metadata: { name: sample }
  spec:
    source:
      webhook:
        auth:
          - github: { secretRef: { name: hook } }
    normalize:
      category: { value: security }
      severity: { value: info }
      eventType: { value: sample }

creates:
  - name: the base
  # --- metadata
  - name: a name of 63 characters
    set: { metadata: { name: "{n*63}" } }
  - name: a name of 64 characters
    set: { metadata: { name: "{n*64}" } }
    refused: ""
    says: metadata.name must be a DNS label
  - name: a name with a dot
    set: { metadata: { name: a.b } }
    refused: ""
    says: metadata.name must be a DNS label
  # --- source
  - name: no source
    set: { spec: { source: { webhook: null } } }
    refused: spec.source
    says: exactly one source
  - name: source is required
    set: { spec: { source: null } }
    refused: spec.source
    says: Required
  - name: an unknown source
    set: { spec: { source: { queue: {} } } }
    unknown: spec.source.queue
  - name: two sources
    set: { spec: { source: { informer: { version: v1, resource: pods } } } }
    refused: spec.source
    says: exactly one source
  # --- informer
  - name: objects of a kind
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods } } } }
  - name: every field of the informer
    set:
      spec:
        source:
          webhook: null
          informer:
            group: aquasecurity.github.io
            version: v1alpha1
            resource: vulnerabilityreports
            allNamespaces: true
            labelSelector: app in (a, b)
            fieldSelector: metadata.name!=c
            initial: Emit
            deletions: true
  - name: chosen changes
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods, onChangeOf: { phase: body.status.phase } } } } }
  - name: changes of pairs
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods, onChangeOf: { "image.*": "body.spec.containers.map(it, [it.name, it.image])" } } } } }
  - name: a change whose name has a star elsewhere
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods, onChangeOf: { "image*": body.status.phase } } } } }
    refused: spec.source.informer.onChangeOf
    says: may end in `.*`
  - name: a change whose name has a space
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods, onChangeOf: { "the phase": body.status.phase } } } } }
    refused: spec.source.informer.onChangeOf
    says: names must be
  - name: Secrets
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: secrets } } } }
    refused: spec.source.informer
    says: Secrets can't be followed
  - name: Secrets of another group
    set: { spec: { source: { webhook: null, informer: { group: example.com, version: v1, resource: secrets } } } }
  - name: our own kinds
    set: { spec: { source: { webhook: null, informer: { group: zen.watcher.io, version: v1, resource: observations } } } }
    refused: spec.source.informer
    says: kinds of zen.watcher.io can't be followed
  - name: a kind in capitals
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: Pod } } } }
    refused: spec.source.informer.resource
  # --- logs
  - name: logs of all containers
    set: { spec: { source: { webhook: null, logs: { podSelector: app=web } } } }
  - name: logs of one container
    set: { spec: { source: { webhook: null, logs: { podSelector: "app in (a, b)", container: main } } } }
  - name: logs of whichever Pods
    set: { spec: { source: { webhook: null, logs: { podSelector: "" } } } }
    refused: spec.source.logs.podSelector
  # --- silentAfter
  - name: a sender that is expected each day
    set: { spec: { silentAfter: 26h } }
  - name: a sender that is expected each week
    set: { spec: { silentAfter: 7d12h } }
  - name: a sender that is expected too seldom
    set: { spec: { silentAfter: 100d1s } }
    refused: spec.silentAfter
    says: must be at least 1m and at most 2400h
  - name: a sender that is expected too often
    set: { spec: { silentAfter: 59s } }
    refused: spec.silentAfter
    says: must be at least 1m and at most 2400h
  - name: a silence where another region may have the events
    set: { spec: { silentAfter: 1h, placement: {} } }
    refused: spec.silentAfter
    says: silentAfter can't stand beside placement
  # --- failingAfter
  - name: notices about deliveries in each region
    set: { spec: { failingAfter: 15m, placement: {}, output: { destinations: [{ name: billing }] } } }
  - name: a notice that comes too soon
    set: { spec: { failingAfter: 59s, output: { destinations: [{ name: billing }] } } }
    refused: spec.failingAfter
    says: must be at least 1m and at most 168h
  - name: notices without deliveries
    set: { spec: { failingAfter: 15m } }
    refused: spec.failingAfter
    says: failingAfter reports on the entries of output.destinations
  # --- placement
  - name: a list of regions
    set: { spec: { placement: { regions: [eu, us-east.a] } } }
  - name: all regions
    set: { spec: { placement: {} } }
  - name: two copies
    set: { spec: { placement: { regions: [eu, us], copies: 2 } } }
  - name: two copies in all regions
    set: { spec: { placement: { copies: 2 } } }
  - name: two copies in one region
    set: { spec: { placement: { regions: [eu], copies: 2 } } }
    refused: spec.placement
    says: two copies need two regions
  - name: a failover
    set: { spec: { placement: { failover: { destination: a, after: 10s, returnAfter: 1h } }, output: { destinations: [{ name: a }] } } }
  - name: a failover by no entry
    set: { spec: { placement: { failover: { destination: b } }, output: { destinations: [{ name: a }] } } }
    refused: spec.placement.failover.destination
    says: must be the name of an entry
  - name: a failover with two copies
    set: { spec: { placement: { copies: 2, failover: { destination: a } }, output: { destinations: [{ name: a }] } } }
    refused: spec.placement
    says: failover can't stand beside copies
  - name: a failover beside an ordered entry
    set: { spec: { placement: { failover: { destination: a } }, output: { destinations: [{ name: a }, { name: b, key: body.id, ordered: true }] } } }
    refused: spec.placement.failover
    says: would overtake waiting ones
  - name: a hasty failover
    set: { spec: { placement: { failover: { destination: a, after: 9s } }, output: { destinations: [{ name: a }] } } }
    refused: spec.placement.failover.after
    says: must be at least 10s and at most 1h
  - name: a late return
    set: { spec: { placement: { failover: { destination: a, returnAfter: 61m } }, output: { destinations: [{ name: a }] } } }
    refused: spec.placement.failover.returnAfter
    says: must be at least 10s and at most 1h
  - name: a region named twice
    set: { spec: { placement: { regions: [eu, us, eu] } } }
    refused: spec.placement.regions
    says: every region must be named once
  - name: a placement of events from inside the cluster
    set: { spec: { placement: {}, source: { webhook: null, informer: { version: v1, resource: pods } } } }
    refused: spec.placement
    says: placement is for webhooks
  - name: a region with capitals
    set: { spec: { placement: { regions: [EU] } } }
    refused: "spec.placement.regions[0]"
  # --- webhook
  - name: every field of the webhook
    set:
      spec:
        enabled: false
        source:
          webhook:
            path: hook-1
            methods: [POST, PUT, PATCH]
            contentTypes: [application/json, application/vnd.api+json, text/plain, application/x-www-form-urlencoded]
            maxBodyBytes: 26214400
            allowedCIDRs: [192.0.2.0/24, "2001:db8::/32", 10.0.0.1/32, 0.0.0.0/0, "::/0"]
            rateLimit: { requestsPerSecond: 1000000, burst: 10000000 }
            idempotency: { header: X-Delivery, window: 168h, byContent: true }
            response: { status: 204 }
  - name: split of a body that is the list
    set: { spec: { source: { webhook: { split: {}, idempotency: { byContent: true } } } } }
  - name: every field of split
    set: { spec: { source: { webhook: { split: { at: /data/events, ignore: [a, b, c, d, e, f, g, h] }, idempotency: { byContent: true } } } } }
  - name: split with a password
    set: { spec: { source: { webhook: { split: {}, idempotency: { byContent: true }, auth: [{ basic: { secretRef: { name: a } } }] } } } }
  - name: split at no pointer
    set: { spec: { source: { webhook: { split: { at: events }, idempotency: { byContent: true } } } } }
    refused: spec.source.webhook.split.at
  - name: split that ignores nine members
    set: { spec: { source: { webhook: { split: { ignore: [a, b, c, d, e, f, g, h, i] }, idempotency: { byContent: true } } } } }
    refused: spec.source.webhook.split.ignore
  - name: split without byContent
    set: { spec: { source: { webhook: { split: {} } } } }
    refused: spec.source.webhook.split
    says: "set idempotency.byContent: true"
  - name: split beside an id in the body
    set: { spec: { source: { webhook: { split: {}, idempotency: { byContent: true, field: /0/id } } } } }
    refused: spec.source.webhook.split
    says: "split can't stand beside idempotency.field"
  - name: split beside response.after
    set: { spec: { output: { destinations: [{ name: ci }] }, source: { webhook: { split: {}, idempotency: { byContent: true }, response: { after: ci } } } } }
    refused: spec.source.webhook.split
    says: "split can't stand beside response.after"
  - name: split beside placement
    set: { spec: { placement: { regions: [eu] }, source: { webhook: { split: {}, idempotency: { byContent: true } } } } }
    refused: spec.source.webhook.split
    says: "split can't stand beside placement"
  - name: split with a signature of some fields
    set: { spec: { source: { webhook: { split: {}, idempotency: { byContent: true }, auth: [{ hmac: { secretRef: { name: a }, signatureField: /s, template: "{field:/a}", allowUnsignedBody: true } }] } } } }
    refused: spec.source.webhook.split
    says: "split can't stand beside allowUnsignedBody or sns"
  - name: split with a signature of a checksum
    set: { spec: { source: { webhook: { split: {}, idempotency: { byContent: true }, auth: [{ paypal: { webhookId: HOOK1, allowUnsignedBody: true } }] } } } }
    refused: spec.source.webhook.split
    says: "split can't stand beside allowUnsignedBody or sns"
  - name: a path with a slash
    set: { spec: { source: { webhook: { path: a/b } } } }
    refused: spec.source.webhook.path
  - name: a path with capitals
    set: { spec: { source: { webhook: { path: GitHub } } } }
    refused: spec.source.webhook.path
  - name: an empty path
    set: { spec: { source: { webhook: { path: "" } } } }
    refused: spec.source.webhook.path
  - name: a path that is too long
    set: { spec: { source: { webhook: { path: "{p*64}" } } } }
    refused: spec.source.webhook.path
  - name: a method that carries no body
    set: { spec: { source: { webhook: { methods: [GET] } } } }
    refused: spec.source.webhook.methods[0]
  - name: no method
    set: { spec: { source: { webhook: { methods: [] } } } }
    refused: spec.source.webhook.methods
  - name: a method twice
    set: { spec: { source: { webhook: { methods: [POST, POST] } } } }
    refused: spec.source.webhook.methods[1]
  - name: no content type
    set: { spec: { source: { webhook: { contentTypes: [] } } } }
    refused: spec.source.webhook.contentTypes
  - name: a content type with a parameter
    set: { spec: { source: { webhook: { contentTypes: ["application/json; charset=utf-8"] } } } }
    refused: spec.source.webhook.contentTypes[0]
  - name: a content type in capitals
    set: { spec: { source: { webhook: { contentTypes: [Application/JSON] } } } }
    refused: spec.source.webhook.contentTypes[0]
  - name: more content types than may be
    set: { spec: { source: { webhook: { contentTypes: [a/a, a/b, a/c, a/d, a/e, a/f, a/g, a/h, a/i, a/j, a/k, a/l, a/m, a/n, a/o, a/p, a/q] } } } }
    refused: spec.source.webhook.contentTypes
  - name: a body of nothing
    set: { spec: { source: { webhook: { maxBodyBytes: 0 } } } }
    refused: spec.source.webhook.maxBodyBytes
  - name: a body beyond every provider's
    set: { spec: { source: { webhook: { maxBodyBytes: 26214401 } } } }
    refused: spec.source.webhook.maxBodyBytes
  - name: a body size as a fraction
    set: { spec: { source: { webhook: { maxBodyBytes: 1.5 } } } }
    refused: spec.source.webhook.maxBodyBytes
  - name: an address that is no network
    set: { spec: { source: { webhook: { allowedCIDRs: [192.0.2.1] } } } }
    refused: spec.source.webhook.allowedCIDRs
    says: must be a network
  - name: a network that is none
    set: { spec: { source: { webhook: { allowedCIDRs: [10.0.0.0/8, 300.0.0.0/8] } } } }
    refused: spec.source.webhook.allowedCIDRs
    says: must be a network
  - name: a network twice
    set: { spec: { source: { webhook: { allowedCIDRs: [10.0.0.0/8, 10.0.0.0/8] } } } }
    refused: spec.source.webhook.allowedCIDRs[1]
  # --- auth
  - name: auth is required
    set: { spec: { source: { webhook: { auth: null } } } }
    refused: spec.source.webhook.auth
    says: Required
  - name: auth must not be empty
    set: { spec: { source: { webhook: { auth: [] } } } }
    refused: spec.source.webhook.auth
  - name: every scheme side by side
    set:
      spec:
        source:
          webhook:
            auth:
              - zen: { secretRef: { name: a }, tenant: 478bc6d6-b65f-4833-adef-74c0b5df0815 }
              - github: { secretRef: { name: a } }
              - bitbucket: { secretRef: { name: a } }
              - standardWebhooks: { secretRef: { name: b, key: current } }
              - stripe: { secretRef: { name: a } }
              - slack: { secretRef: { name: a } }
              - shopify: { secretRef: { name: a } }
              - pagerduty: { secretRef: { name: a } }
              - twilio: { secretRef: { name: a }, publicUrl: "https://hooks.example.com:8443/in" }
              - gitlabToken: { secretRef: { name: a } }
              - hmac: { secretRef: { name: c }, header: X-Sig, algorithm: sha512, encoding: base64, prefix: v1=, template: "{timestamp}.{body}", timestampHeader: X-Ts, toleranceSeconds: 120 }
              - apiKey: { secretRef: { name: d.e.f }, header: X-Api-Key }
              - basic: { secretRef: { name: a } }
              - none: {}
  - name: an auth entry without a scheme
    set: { spec: { source: { webhook: { auth: [{}] } } } }
    refused: spec.source.webhook.auth[0]
    says: exactly one scheme
  - name: an auth entry with two schemes
    set: { spec: { source: { webhook: { auth: [{ none: {}, github: { secretRef: { name: a } } }] } } } }
    refused: spec.source.webhook.auth[0]
    says: exactly one scheme
  - name: an unknown scheme
    set: { spec: { source: { webhook: { auth: [{ none: {}, acme: { secretRef: { name: a } } }] } } } }
    unknown: spec.source.webhook.auth[0].acme
  - name: a tenant with a space
    set: { spec: { source: { webhook: { auth: [{ zen: { secretRef: { name: a }, tenant: "a b" } }] } } } }
    refused: spec.source.webhook.auth[0].zen.tenant
  - name: a public URL without a scheme
    set: { spec: { source: { webhook: { auth: [{ twilio: { secretRef: { name: a }, publicUrl: hooks.example.com } }] } } } }
    refused: spec.source.webhook.auth[0].twilio.publicUrl
  - name: a public URL with a query
    set: { spec: { source: { webhook: { auth: [{ twilio: { secretRef: { name: a }, publicUrl: "https://hooks.example.com/?a=1" } }] } } } }
    refused: spec.source.webhook.auth[0].twilio.publicUrl
  - name: a Secret's name that can be none
    set: { spec: { source: { webhook: { auth: [{ github: { secretRef: { name: My_Secret } } }] } } } }
    refused: spec.source.webhook.auth[0].github.secretRef.name
  - name: a Secret's key that can be none
    set: { spec: { source: { webhook: { auth: [{ github: { secretRef: { name: a, key: "a/b" } } }] } } } }
    refused: spec.source.webhook.auth[0].github.secretRef.key
  - name: a Secret in another namespace
    set: { spec: { source: { webhook: { auth: [{ github: { secretRef: { name: a, namespace: b } } }] } } } }
    unknown: spec.source.webhook.auth[0].github.secretRef.namespace
  - name: more schemes than may be
    set: { spec: { source: { webhook: { auth: [{ none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }, { none: {} }] } } } }
    refused: spec.source.webhook.auth
  # --- public keys, PayPal, signatures in the body, challenges
  - name: a public key over a template without the body
    set: { spec: { source: { webhook: { auth: [{ publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, template: text } }] } } } }
    refused: spec.source.webhook.auth[0].publicKey
    says: "set allowUnsignedBody"
  - name: a public key with a time that is not signed
    set: { spec: { source: { webhook: { auth: [{ publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, timestampHeader: X-Time } }] } } } }
    refused: spec.source.webhook.auth[0].publicKey
    says: "timestampHeader is needed"
  - name: a public key with an id that is not signed
    set: { spec: { source: { webhook: { auth: [{ publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, idHeader: X-Id } }] } } } }
    refused: spec.source.webhook.auth[0].publicKey
    says: "idHeader is needed"
  - name: a public key with a tolerance and no time
    set: { spec: { source: { webhook: { auth: [{ publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, toleranceSeconds: 60 } }] } } } }
    refused: spec.source.webhook.auth[0].publicKey
    says: "toleranceSeconds needs"
  - name: public keys from nowhere
    set: { spec: { source: { webhook: { auth: [{ publicKey: { keys: {}, algorithm: ed25519, header: X-Sig } }] } } } }
    refused: spec.source.webhook.auth[0].publicKey.keys
    says: "exactly one must be set"
  - name: PayPal without the acknowledgement
    set: { spec: { source: { webhook: { auth: [{ paypal: { webhookId: A1 } }] } } } }
    refused: spec.source.webhook.auth[0].paypal
    says: "only a CRC-32"
  - name: a signature in a header and in the body
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, signatureField: /s } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.header
    says: "either header or signatureField"
  - name: a key in a header and in the query
    set: { spec: { source: { webhook: { auth: [{ apiKey: { secretRef: { name: a }, header: X-Key, query: key } }] } } } }
    refused: spec.source.webhook.auth[0].apiKey.header
    says: "either header or query"
  - name: a signature in the body
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, signatureField: /s, timestampField: /t, toleranceSeconds: 28800, template: "{timestamp}{field:/a/0}", allowUnsignedBody: true } }] } } } }
  - name: the handshake of X beside a template
    set: { spec: { source: { webhook: { handshake: x, auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "a{body}" } }] } } } }
    refused: spec.source.webhook
    says: "handshake x needs"
  - name: a challenge beside a handshake
    set: { spec: { source: { webhook: { handshake: meta, challenge: { method: GET } } } } }
    refused: spec.source.webhook
    says: "remove one of the two"
  - name: a challenge that swallows every event
    set: { spec: { source: { webhook: { challenge: {} } } } }
    refused: spec.source.webhook.challenge
    says: "needs when or echo"
  - name: a field of a GET
    set: { spec: { source: { webhook: { challenge: { method: GET, echo: { field: /a } } } } } }
    refused: spec.source.webhook.challenge
    says: "only a POST has a body"
  - name: a field of the answer without a value
    set: { spec: { source: { webhook: { challenge: { method: GET, asField: a } } } } }
    refused: spec.source.webhook.challenge
    says: "asField needs echo"
  - name: an echo without content
    set: { spec: { source: { webhook: { challenge: { status: 204, echo: { field: /a } } } } } }
    refused: spec.source.webhook.challenge
    says: "status must be 200"
  - name: a condition on nothing
    set: { spec: { source: { webhook: { challenge: { when: { equals: a } } } } } }
    refused: spec.source.webhook.challenge.when
    says: "either header or field"
  - name: an echo of two values
    set: { spec: { source: { webhook: { challenge: { echo: { query: a, field: /a } } } } } }
    refused: spec.source.webhook.challenge.echo
    says: "either query or field"
  - name: an id at no JSON pointer
    set: { spec: { source: { webhook: { idempotency: { field: id } } } } }
    refused: spec.source.webhook.idempotency.field
  # --- hmac
  - name: SHA-1 without the opt-in
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, algorithm: sha1 } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: allowSha1
  - name: SHA-1 with the opt-in
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, algorithm: sha1, allowSha1: true } }] } } } }
  - name: an unknown hash
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, algorithm: md5 } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.algorithm
  - name: an unknown encoding
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, encoding: base32 } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.encoding
  - name: hmac needs a header
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a } } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.header
  - name: a header that can be none
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: "X Sig" } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.header
  - name: a prefix with a line break
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, prefix: "a\nb" } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.prefix
  - name: a template that leaves the body unsigned
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "{timestamp}", timestampHeader: X-Ts } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: template must name {body}
  - name: a template with a timestamp from nowhere
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "{timestamp}.{body}" } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: timestampHeader is needed
  - name: a timestamp that is not signed
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, timestampHeader: X-Ts } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: not signed
  - name: a tolerance without a timestamp
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, toleranceSeconds: 60 } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: toleranceSeconds needs timestampHeader
  - name: time and signature in one header
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, prefix: v1=, template: "{timestamp}.{body}", timestampHeader: x-sig, timestampPrefix: ts= } }] } } } }
  - name: time and signature in one header, and nothing tells them apart
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "{timestamp}.{body}", timestampHeader: x-sig } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: prefix is needed
  - name: a prefix of a time that is nowhere
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, timestampPrefix: ts= } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: timestampPrefix needs
  - name: everything that a template can name
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, encoding: base64url, template: "{id}{timestamp}{method}{path}{url}{body}", timestampHeader: X-Ts, idHeader: X-Id, publicUrl: "https://hooks.example.com" } }] } } } }
  - name: an id that is not signed
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, idHeader: X-Id } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: idHeader is needed
  - name: a signature that is its own id
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "{id}{body}", idHeader: x-sig } }] } } } }
    refused: spec.source.webhook.auth[0].hmac
    says: idHeader must be another
  - name: a tolerance of more than an hour
    set: { spec: { source: { webhook: { auth: [{ hmac: { secretRef: { name: a }, header: X-Sig, template: "{timestamp}{body}", timestampHeader: X-Ts, toleranceSeconds: 259201 } }] } } } }
    refused: spec.source.webhook.auth[0].hmac.toleranceSeconds
  # --- keys from elsewhere
  - name: a token of GitHub Actions
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://token.actions.githubusercontent.com", audiences: ["https://hooks.example.com"], keys: { url: "https://token.actions.githubusercontent.com/.well-known/jwks" }, claims: [{ name: repository, values: [octo/hello] }] } }] } } } }
  - name: a token with everything
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { configMapRef: { name: a, key: jwks.json } }, algorithms: [ES384, PS256], type: at+jwt, tenantClaim: team, singleUse: true, header: X-Token, skewSeconds: 0 } }] } } } }
  - name: a token without an audience
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: i, keys: { url: "https://i.example.com" } } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.audiences
  - name: keys at an http URL
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { url: "http://i.example.com/jwks" } } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.keys.url
  - name: keys in two places
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { url: "https://i.example.com", secretRef: { name: a } } } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.keys
    says: exactly one must be set
  - name: signature keys in two places
    set: { spec: { source: { webhook: { auth: [{ httpSignature: { keys: { url: "https://i.example.com", secretRef: { name: a } } } }] } } } }
    refused: spec.source.webhook.auth[0].httpSignature.keys
    says: exactly one must be set
  - name: keys nowhere
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: {} } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.keys
    says: exactly one must be set
  - name: a shared secret at a URL
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { url: "https://i.example.com" }, algorithms: [HS256] } }] } } } }
    refused: spec.source.webhook.auth[0].jwt
    says: HS256 needs keys.secretRef
  - name: a shared secret beside public keys
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { secretRef: { name: a } }, algorithms: [HS256, RS256] } }] } } } }
    refused: spec.source.webhook.auth[0].jwt
    says: HS256 needs keys.secretRef
  - name: a shared secret alone
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { secretRef: { name: a } }, algorithms: [HS256] } }] } } } }
  - name: an algorithm that is none
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { secretRef: { name: a } }, algorithms: [none] } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.algorithms[0]
  - name: a claim twice
    set: { spec: { source: { webhook: { auth: [{ jwt: { issuer: "https://i.example.com", audiences: [a], keys: { secretRef: { name: a } }, claims: [{ name: a, values: [x] }, { name: a, values: [y] }] } }] } } } }
    refused: spec.source.webhook.auth[0].jwt.claims[1]
  - name: a signed request
    set: { spec: { source: { webhook: { auth: [{ httpSignature: { keys: { configMapRef: { name: a } }, components: ["@method", "@authority", x-team], algorithms: [ed25519], maxAgeSeconds: 60, tag: zen } }] } } } }
  - name: a component in capitals
    set: { spec: { source: { webhook: { auth: [{ httpSignature: { keys: { configMapRef: { name: a } }, components: [X-Team] } }] } } } }
    refused: spec.source.webhook.auth[0].httpSignature.components[0]
  - name: a client certificate
    set: { spec: { source: { webhook: { auth: [{ mtls: { ca: { secretRef: { name: a, key: ca.crt } }, dnsNames: [a.example.com], uris: ["spiffe://example.com/a"], emailAddresses: [a@example.com] } }] } } } }
  - name: a client certificate of nobody
    set: { spec: { source: { webhook: { auth: [{ mtls: { ca: {} } }] } } } }
    refused: spec.source.webhook.auth[0].mtls.ca
    says: exactly one must be set
  - name: a topic of SNS
    set: { spec: { source: { webhook: { auth: [{ sns: { topicArns: ["arn:aws:sns:eu-west-1:123456789012:alerts"] } }] } } } }
  - name: a queue in place of a topic
    set: { spec: { source: { webhook: { auth: [{ sns: { topicArns: ["arn:aws:sqs:eu-west-1:123456789012:alerts"] } }] } } } }
    refused: spec.source.webhook.auth[0].sns.topicArns[0]
  - name: a key without a header
    set: { spec: { source: { webhook: { auth: [{ apiKey: { secretRef: { name: a } } }] } } } }
    refused: spec.source.webhook.auth[0].apiKey.header
  # --- limits of the endpoint
  - name: no request a second
    set: { spec: { source: { webhook: { rateLimit: { requestsPerSecond: 0 } } } } }
    refused: spec.source.webhook.rateLimit.requestsPerSecond
  - name: more requests a second than may be
    set: { spec: { source: { webhook: { rateLimit: { requestsPerSecond: 1000001 } } } } }
    refused: spec.source.webhook.rateLimit.requestsPerSecond
  - name: a burst of nothing
    set: { spec: { source: { webhook: { rateLimit: { burst: 0 } } } } }
    refused: spec.source.webhook.rateLimit.burst
  - name: a status that is no acceptance
    set: { spec: { source: { webhook: { response: { status: 201 } } } } }
    refused: spec.source.webhook.response.status
  - name: ordered events
    set: { spec: { output: { destinations: [{ name: a, key: body.id, ordered: true, waitForGateway: 168h }] } } }
  - name: order without a key
    set: { spec: { output: { destinations: [{ name: a, ordered: true }] } } }
    refused: "spec.output.destinations[0]"
    says: "ordered needs key"
  - name: a wait for gateways without order
    set: { spec: { output: { destinations: [{ name: a, waitForGateway: 5m }] } } }
    refused: "spec.output.destinations[0]"
    says: "is for ordered events"
  - name: a short wait for gateways
    set: { spec: { output: { destinations: [{ name: a, key: body.id, ordered: true, waitForGateway: 1m }] } } }
    refused: "spec.output.destinations[0].waitForGateway"
    says: "at least 2m"
  - name: an answer after a Destination
    set: { spec: { source: { webhook: { response: { after: a, timeout: 10s } } }, output: { destinations: [{ name: a, whenFull: Refuse }] } } }
  - name: a reply
    set: { spec: { source: { webhook: { response: { after: a }, reply: {} } }, output: { destinations: [{ name: a }] } } }
  - name: a reply with a fallback
    set: { spec: { source: { webhook: { response: { after: a }, reply: { fallback: { contentType: text/plain, body: Soon } } } }, output: { destinations: [{ name: a }] } } }
  - name: a reply of no Destination
    set: { spec: { source: { webhook: { reply: {} } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook"
    says: "response.after: set that"
  - name: a reply without a body
    set: { spec: { source: { webhook: { response: { after: a, emptyBody: true }, reply: {} } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook"
    says: "emptyBody forbids"
  - name: a page as the fallback
    set: { spec: { source: { webhook: { response: { after: a }, reply: { fallback: { contentType: text/html } } } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook.reply.fallback.contentType"
    says: "Unsupported value"
  - name: an answer after a Destination that is no entry
    set: { spec: { source: { webhook: { response: { after: b } } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook.response.after"
    says: "name of an entry"
  - name: an answer after a Destination without entries
    set: { spec: { source: { webhook: { response: { after: a } } } } }
    refused: "spec.source.webhook.response.after"
    says: "name of an entry"
  - name: an answer after a Destination that drops events
    set: { spec: { source: { webhook: { response: { after: a } } }, output: { destinations: [{ name: a, whenFull: DropOldest }] } } }
    refused: "spec.source.webhook.response.after"
    says: "may lose their events"
  - name: an answer after an ordered Destination
    set: { spec: { source: { webhook: { response: { after: a } } }, output: { destinations: [{ name: a, key: body.id, ordered: true }] } } }
    refused: "spec.source.webhook.response.after"
    says: "an ordered entry"
  - name: ordered events that may be dropped
    set: { spec: { output: { destinations: [{ name: a, key: body.id, ordered: true, whenFull: DropOldest }] } } }
    refused: "spec.output.destinations[0]"
    says: "gaps in their order"
  - name: an answer after a Destination in two regions
    set: { spec: { source: { webhook: { response: { after: a } } }, output: { destinations: [{ name: a }] }, placement: { copies: 2 } } }
    refused: "spec.source.webhook.response.after"
    says: "beside placement"
  - name: a long wait for a Destination
    set: { spec: { source: { webhook: { response: { after: a, timeout: 11s } } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook.response.timeout"
    says: "at most 10s"
  - name: a wait for no Destination
    set: { spec: { source: { webhook: { response: { timeout: 2s } } }, output: { destinations: [{ name: a }] } } }
    refused: "spec.source.webhook.response"
    says: "remove timeout"
  # --- handshake
  - name: a handshake that takes no key
    set: { spec: { source: { webhook: { handshake: microsoftGraph } } } }
  - name: a handshake that is answered with a key
    set: { spec: { source: { webhook: { handshake: zoom, auth: [{ hmac: { secretRef: { name: a }, header: x-zm-signature } }] } } } }
  - name: a handshake that is answered with a key, and no such key
    set: { spec: { source: { webhook: { handshake: zoom } } } }
    refused: spec.source.webhook
    says: handshake zoom needs an hmac entry
  - name: an unknown handshake
    set: { spec: { source: { webhook: { handshake: acme } } } }
    refused: spec.source.webhook.handshake
  - name: the type in a header or a field
    set: { spec: { source: { webhook: { eventTypeFrom: [X-Topic, /events/0/type] } } } }
  - name: the type as an expression
    set: { spec: { source: { webhook: { eventTypeFrom: [body.type] } } } }
    refused: spec.source.webhook.eventTypeFrom[0]
  - name: a sender that retries only after a 5xx, and with another body
    set: { spec: { source: { webhook: { response: { throttleWith503: true }, idempotency: { bodyMayChange: true } } } } }
  # --- idempotency
  - name: an idempotency header that can be none
    set: { spec: { source: { webhook: { idempotency: { header: "a:b" } } } } }
    refused: spec.source.webhook.idempotency.header
  - name: an idempotency header that many deliveries share
    set: { spec: { source: { webhook: { idempotency: { header: X-GitHub-Event } } } } }
    refused: spec.source.webhook.idempotency.header
    says: names none of them
  - name: an idempotency window below its bound
    set: { spec: { source: { webhook: { idempotency: { window: 9s } } } } }
    refused: spec.source.webhook.idempotency.window
    says: at least 10s
  - name: an idempotency window above its bound
    set: { spec: { source: { webhook: { idempotency: { window: 168h1s } } } } }
    refused: spec.source.webhook.idempotency.window
    says: at most 168h
  - name: an idempotency window in another grammar
    set: { spec: { source: { webhook: { idempotency: { window: 1.5h } } } } }
    refused: spec.source.webhook.idempotency.window
  # --- explode and normalize
  - name: an empty explode
    set: { spec: { explode: "" } }
    refused: spec.explode
  - name: an expression of the greatest length
    set: { spec: { explode: "{a*4096}" } }
  - name: an expression that is too long
    set: { spec: { explode: "{a*4097}" } }
    refused: spec.explode
  - name: events must go somewhere
    set: { spec: { normalize: null } }
    refused: spec.normalize
    says: events must go somewhere
  - name: only forwarding
    set: { spec: { normalize: null, output: { destinations: [{ name: billing, when: body.paid, key: body.id }] } } }
  - name: filters without normalize
    set: { spec: { normalize: null, filters: [{ name: a, keepIf: body.paid }], output: { destinations: [{ name: billing }] } } }
    refused: spec.normalize
    says: explode, filters and dedup are for Observations
  - name: forwarding objects of the cluster
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods } }, output: { destinations: [{ name: billing }] } } }
    refused: spec.output.destinations
    says: only requests to a webhook are forwarded
  - name: only a history
    set: { spec: { normalize: null, output: { keepFor: 72h } } }
  - name: a history of objects of the cluster
    set: { spec: { source: { webhook: null, informer: { version: v1, resource: pods } }, output: { keepFor: 72h } } }
    refused: spec.output.keepFor
    says: only requests to a webhook are kept
  - name: the longest history
    set: { spec: { output: { keepFor: 720h } } }
  - name: a history that is too long
    set: { spec: { output: { keepFor: 720h1s } } }
    refused: spec.output.keepFor
    says: at most 720h
  - name: a history that is too short
    set: { spec: { output: { keepFor: 59s } } }
    refused: spec.output.keepFor
    says: at least 1m
  - name: the largest bodies for two outputs and a history
    set: { spec: { source: { webhook: { maxBodyBytes: 26214400 } }, output: { keepFor: 1h, destinations: [{ name: a }] } } }
  - name: a hook at GitHub
    set: { spec: { source: { webhook: { register: { github: { repository: octo/.github }, events: [push], redeliverWithin: 168h } } } } }
  - name: a hook at GitLab
    set: { spec: { source: { webhook: { auth: [{ gitlabToken: { secretRef: { name: hook } } }], register: { gitlab: { project: octo/team/shop }, events: [] } } } } }
  - name: a hook at Gitea
    set: { spec: { source: { webhook: { register: { gitea: { organization: octo, url: "http://git.tools.svc:3000/gitea/" }, events: [push] } } } } }
  - name: a hook without a provider
    set: { spec: { source: { webhook: { register: { events: [push] } } } } }
    refused: spec.source.webhook.register
    says: exactly one provider
  - name: a hook without events
    set: { spec: { source: { webhook: { register: { github: { repository: octo/shop } } } } } }
    refused: spec.source.webhook.register.events
    says: Required
  - name: a hook at Gitea without url
    set: { spec: { source: { webhook: { register: { gitea: { repository: octo/shop }, events: [push] } } } } }
    refused: spec.source.webhook.register
    says: gitea needs url
  - name: a hook at GitLab without its entry of auth
    set: { spec: { source: { webhook: { register: { gitlab: { group: octo }, events: [push] } } } } }
    refused: spec.source.webhook
    says: register needs an entry
  - name: a hook at Gitea of a repository and an organization
    set: { spec: { source: { webhook: { register: { gitea: { repository: octo/shop, organization: octo }, events: [push] } } } } }
    refused: spec.source.webhook.register.gitea
    says: exactly one must be set
  - name: a hook of a repository and an organization
    set: { spec: { source: { webhook: { register: { github: { repository: octo/shop, organization: octo }, events: [push] } } } } }
    refused: spec.source.webhook.register.github
    says: exactly one must be set
  - name: a hook of no project
    set: { spec: { source: { webhook: { auth: [{ gitlabToken: { secretRef: { name: hook } } }], register: { gitlab: {}, events: [push] } } } } }
    refused: spec.source.webhook.register.gitlab
    says: exactly one must be set
  - name: a hook of a repository that leaves its path
    set: { spec: { source: { webhook: { register: { github: { repository: octo/.. }, events: [push] } } } } }
    refused: spec.source.webhook.register.github.repository
    says: should match
  - name: a hook at a url with a user
    set: { spec: { source: { webhook: { register: { github: { organization: octo, url: "https://me@a.test" }, events: [push] } } } } }
    refused: spec.source.webhook.register.github.url
    says: should match
  - name: redeliveries that are too old
    set: { spec: { source: { webhook: { register: { github: { repository: octo/shop }, events: [push], redeliverWithin: 168h1s } } } } }
    refused: spec.source.webhook.register.redeliverWithin
    says: at most 168h
  - name: redeliveries at GitLab
    set: { spec: { source: { webhook: { auth: [{ gitlabToken: { secretRef: { name: hook } } }], register: { gitlab: { group: octo }, events: [push], redeliverWithin: 1h } } } } }
    refused: spec.source.webhook.register
    says: redeliverWithin is for github
  - name: a Destination named observations
    set: { spec: { output: { destinations: [{ name: observations }] } } }
    refused: "spec.output.destinations[0].name"
    says: the name observations is reserved
  - name: the largest bodies for two outputs
    set: { spec: { source: { webhook: { maxBodyBytes: 26214400 } }, output: { destinations: [{ name: a }] } } }
  - name: the largest bodies for three outputs
    set: { spec: { source: { webhook: { maxBodyBytes: 26214400 } }, output: { destinations: [{ name: a }, { name: b }] } } }
  - name: severity is required
    set: { spec: { normalize: { severity: null } } }
    refused: spec.normalize.severity
    says: Required
  - name: every field of normalize
    set:
      spec:
        explode: body.items
        normalize:
          source: { value: other }
          category: { value: null, expression: body.category, map: { sec: security }, default: operations }
          severity: { value: null, expression: body.severity }
          eventType: { value: null, expression: "'a_' + body.type" }
          detectedAt: { expression: body.at }
          resource:
            apiVersion: { value: v1 }
            kind: { value: Pod }
            namespace: { expression: body.ns }
            name: { expression: body.name }
          details:
            "a.b/c d": { expression: body.x }
  - name: a constant and an expression
    set: { spec: { normalize: { severity: { expression: body.severity } } } }
    refused: spec.normalize.severity
    says: exactly one of value and expression
  - name: neither a constant nor an expression
    set: { spec: { normalize: { severity: { value: null } } } }
    refused: spec.normalize.severity
    says: exactly one of value and expression
  - name: a map beside a constant
    set: { spec: { normalize: { severity: { map: { a: high } } } } }
    refused: spec.normalize.severity
    says: map and default go with expression
  - name: a default beside a constant
    set: { spec: { normalize: { severity: { default: high } } } }
    refused: spec.normalize.severity
    says: map and default go with expression
  - name: category as a constant and an expression
    set: { spec: { normalize: { category: { value: a, expression: body.a } } } }
    refused: spec.normalize.category
    says: exactly one of value and expression
  - name: category as a constant with a default
    set: { spec: { normalize: { category: { value: a, default: b } } } }
    refused: spec.normalize.category
    says: map and default go with expression
  - name: eventType as a constant and an expression
    set: { spec: { normalize: { eventType: { value: a, expression: body.a } } } }
    refused: spec.normalize.eventType
    says: exactly one of value and expression
  - name: eventType as a constant with a default
    set: { spec: { normalize: { eventType: { value: a, default: b } } } }
    refused: spec.normalize.eventType
    says: map and default go with expression
  - name: source as a constant and an expression
    set: { spec: { normalize: { source: { value: a, expression: body.a } } } }
    refused: spec.normalize.source
    says: exactly one of value and expression
  - name: source as a constant with a default
    set: { spec: { normalize: { source: { value: a, default: b } } } }
    refused: spec.normalize.source
    says: map and default go with expression
  - name: detectedAt as a constant and an expression
    set: { spec: { normalize: { detectedAt: { value: a, expression: body.a } } } }
    refused: spec.normalize.detectedAt
    says: exactly one of value and expression
  - name: detectedAt as a constant with a default
    set: { spec: { normalize: { detectedAt: { value: a, default: b } } } }
    refused: spec.normalize.detectedAt
    says: map and default go with expression
  - name: ended as a constant and an expression
    set: { spec: { normalize: { ended: { value: a, expression: body.a } } } }
    refused: spec.normalize.ended
    says: exactly one of value and expression
  - name: ended as a constant with a default
    set: { spec: { normalize: { ended: { value: a, default: b } } } }
    refused: spec.normalize.ended
    says: map and default go with expression
  - name: resource.apiVersion as a constant and an expression
    set: { spec: { normalize: { resource: { apiVersion: { value: a, expression: body.a } } } } }
    refused: spec.normalize.resource.apiVersion
    says: exactly one of value and expression
  - name: resource.apiVersion as a constant with a default
    set: { spec: { normalize: { resource: { apiVersion: { value: a, default: b } } } } }
    refused: spec.normalize.resource.apiVersion
    says: map and default go with expression
  - name: resource.kind as a constant and an expression
    set: { spec: { normalize: { resource: { kind: { value: a, expression: body.a } } } } }
    refused: spec.normalize.resource.kind
    says: exactly one of value and expression
  - name: resource.kind as a constant with a default
    set: { spec: { normalize: { resource: { kind: { value: a, default: b } } } } }
    refused: spec.normalize.resource.kind
    says: map and default go with expression
  - name: resource.name as a constant and an expression
    set: { spec: { normalize: { resource: { name: { value: a, expression: body.a } } } } }
    refused: spec.normalize.resource.name
    says: exactly one of value and expression
  - name: resource.name as a constant with a default
    set: { spec: { normalize: { resource: { name: { value: a, default: b } } } } }
    refused: spec.normalize.resource.name
    says: map and default go with expression
  - name: resource.namespace as a constant and an expression
    set: { spec: { normalize: { resource: { namespace: { value: a, expression: body.a } } } } }
    refused: spec.normalize.resource.namespace
    says: exactly one of value and expression
  - name: resource.namespace as a constant with a default
    set: { spec: { normalize: { resource: { namespace: { value: a, default: b } } } } }
    refused: spec.normalize.resource.namespace
    says: map and default go with expression
  - name: a detail as a constant with a default
    set: { spec: { normalize: { details: { x: { value: a, default: b } } } } }
    refused: spec.normalize.details[x]
    says: map and default go with expression
  - name: a constant that is too long
    set: { spec: { normalize: { eventType: { value: "{v*513}" } } } }
    refused: spec.normalize.eventType.value
  - name: a constant that is a number
    set: { spec: { normalize: { eventType: { value: 7 } } } }
    refused: spec.normalize.eventType.value
  - name: a detail without a name
    set: { spec: { normalize: { details: { "": { value: a } } } } }
    refused: spec.normalize.details
    says: 1 to 63 characters
  - name: a detail whose name is too long
    set: { spec: { normalize: { details: { "{d*64}": { value: a } } } } }
    refused: spec.normalize.details
    says: 1 to 63 characters
  - name: a detail without a value
    set: { spec: { normalize: { details: { x: {} } } } }
    refused: spec.normalize.details[x]
    says: exactly one of value and expression
  - name: an unknown field of normalize
    set: { spec: { normalize: { priority: { value: a } } } }
    unknown: spec.normalize.priority
  # --- filters
  - name: two filters
    set: { spec: { filters: [{ name: a, keepIf: "true" }, { name: b, keepIf: body.x }] } }
  - name: two filters of one name
    set: { spec: { filters: [{ name: a, keepIf: "true" }, { name: a, keepIf: body.x }] } }
    refused: spec.filters[1]
  - name: a filter without a name
    set: { spec: { filters: [{ keepIf: "true" }] } }
    refused: spec.filters[0].name
  - name: a filter whose name is no label
    set: { spec: { filters: [{ name: Main only, keepIf: "true" }] } }
    refused: spec.filters[0].name
  - name: a filter without an expression
    set: { spec: { filters: [{ name: a }] } }
    refused: spec.filters[0].keepIf
  # --- mapping
  - name: a mapping with a filter
    set: { spec: { normalize: null, mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h }, filters: [{ name: a, keepIf: "true" }], source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
  - name: the mapping for Kyverno
    set: { spec: { normalize: null, mapping: kyverno, dedup: { strategy: fingerprint, untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
  - name: an unknown mapping
    set: { spec: { normalize: null, mapping: grype, dedup: { strategy: fingerprint, untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: Unsupported value
  - name: a mapping without a period
    set: { spec: { normalize: null, mapping: trivy, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping makes findings
  - name: a mapping beside normalize
    set: { spec: { mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping supplies
  - name: a mapping beside explode
    set: { spec: { normalize: null, mapping: trivy, explode: body.items, dedup: { strategy: fingerprint, untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping supplies
  - name: a mapping beside dedup.fields
    set: { spec: { normalize: null, mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h, fields: [resource] }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping supplies
  - name: a mapping beside dedup.scope
    set: { spec: { normalize: null, mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h, scope: body.name }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping supplies
  - name: a mapping beside dedup.updateOn
    set: { spec: { normalize: null, mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h, updateOn: [severity] }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
    refused: spec.mapping
    says: mapping supplies
  - name: the mapping of a webhook
    set: { spec: { normalize: null, mapping: trivy, dedup: { strategy: fingerprint, untilAbsentFor: 48h } } }
    refused: spec.mapping
    says: needs source.informer
  # --- dedup
  - name: a fingerprint
    set: { spec: { dedup: { strategy: fingerprint, fields: [eventType, "body.alert.number"], window: 1h30m } } }
  - name: an aggregate at both ends of the window
    set: { spec: { dedup: { strategy: aggregate, fields: [resource], window: 24h } } }
  - name: a fingerprint of nothing
    set: { spec: { dedup: { strategy: fingerprint } } }
    refused: spec.dedup
    says: fields makes the fingerprint
  - name: fields that nothing reads
    set: { spec: { dedup: { fields: [eventType] } } }
    refused: spec.dedup
    says: fields makes the fingerprint
  - name: an unknown strategy
    set: { spec: { dedup: { strategy: hash } } }
    refused: spec.dedup.strategy
  - name: a window below its bound
    set: { spec: { dedup: { window: 9s } } }
    refused: spec.dedup.window
    says: at least 10s
  - name: a window above its bound
    set: { spec: { dedup: { window: 24h1s } } }
    refused: spec.dedup.window
    says: at most 24h
  - name: a window of days
    set: { spec: { dedup: { window: 1d } } }
  - name: a window of a day and a second
    set: { spec: { dedup: { window: 1d1s } } }
    refused: spec.dedup.window
    says: at most 24h
  - name: a negative window
    set: { spec: { dedup: { window: -10m } } }
    refused: spec.dedup.window
  - name: more fields than may be
    set: { spec: { dedup: { strategy: fingerprint, fields: [a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q] } } }
    refused: spec.dedup.fields
  - name: findings of a webhook
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 30d } } }
  - name: findings of an informer
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
  - name: watched findings with a scope and updateOn
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h, scope: body.name, updateOn: [severity] }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit } } } }
  - name: a scope for a webhook
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h, scope: body.name } } }
    refused: spec.dedup.scope
    says: scope needs an informer
  - name: updateOn without findings
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], updateOn: [severity] } } }
    refused: spec.dedup
    says: scope and updateOn are for findings
  - name: findings below their bound
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 9s } } }
    refused: spec.dedup.untilAbsentFor
    says: at least 10s
  - name: findings above their bound
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 30d1s } } }
    refused: spec.dedup.untilAbsentFor
    says: at most 30d
  - name: findings without existing objects
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods } } } }
    refused: spec.dedup.untilAbsentFor
    says: reports what exists
  - name: findings with deletions
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit, deletions: true } } } }
    refused: spec.dedup.untilAbsentFor
    says: without deletions
  - name: findings of changes
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, source: { webhook: null, informer: { version: v1, resource: pods, initial: Emit, onChangeOf: { phase: body.status.phase } } } } }
    refused: spec.dedup.untilAbsentFor
    says: unchanged objects must renew
  - name: findings that end
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, normalize: { ended: { expression: body.ended } } } }
    refused: spec.dedup.untilAbsentFor
    says: ends by its absence
  - name: findings that are forwarded
    set: { spec: { dedup: { strategy: fingerprint, fields: [resource], untilAbsentFor: 48h }, output: { destinations: [{ name: billing }] } } }
    refused: spec.dedup.untilAbsentFor
    says: with another Ingestor
  - name: findings that are counted
    set: { spec: { dedup: { strategy: aggregate, fields: [resource], untilAbsentFor: 48h } } }
    refused: spec.dedup
    says: needs the strategy fingerprint
  # --- output
  - name: every field of the output
    set: { spec: { output: { observation: { ttlSecondsAfterCreation: 60, maxPerMinute: 0, labels: { team: a, example.com/x.y_z: "", a-b: A.b_c-1 } } } } }
  - name: a life below its bound
    set: { spec: { output: { observation: { ttlSecondsAfterCreation: 59 } } } }
    refused: spec.output.observation.ttlSecondsAfterCreation
  - name: a life above its bound
    set: { spec: { output: { observation: { ttlSecondsAfterCreation: 315360001 } } } }
    refused: spec.output.observation.ttlSecondsAfterCreation
  - name: a negative pace
    set: { spec: { output: { observation: { maxPerMinute: -1 } } } }
    refused: spec.output.observation.maxPerMinute
  - name: a pace above its bound
    set: { spec: { output: { observation: { maxPerMinute: 6000001 } } } }
    refused: spec.output.observation.maxPerMinute
  - name: a label value that can be none
    set: { spec: { output: { observation: { labels: { team: "a b" } } } } }
    refused: spec.output.observation.labels
  - name: a label key that can be none
    set: { spec: { output: { observation: { labels: { "a b": x } } } } }
    refused: spec.output.observation.labels
    says: qualified name
  - name: a label key with two slashes
    set: { spec: { output: { observation: { labels: { "a/b/c": x } } } } }
    refused: spec.output.observation.labels
    says: qualified name
  - name: a label of the fabric's own
    set: { spec: { output: { observation: { labels: { zen.io/source: x } } } } }
    refused: spec.output.observation.labels
    says: the fabric's own

updates:
  - name: everything of an Ingestor may change
    from: {}
    to:
      spec:
        enabled: false
        source: { webhook: { path: other, auth: [{ none: {} }] } }
        normalize: { severity: { value: high } }
        dedup: { strategy: fingerprint, fields: [resource], window: 10s }

# The fence: what may follow on what in the status.
statuses:
  - name: the first owner
    from: { backlog: 1 }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
  - name: the same owner again
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 }, backlog: 2 }
  - name: the same owner, issued again
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 6 } }
  - name: the next owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 6 } }
  - name: an older epoch
    from: { owner: { holder: "core-1#1", podUID: u1, epoch: 6 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    refused: status.owner
    says: a later owner has written
  - name: an older epoch of the same owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 6 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    refused: status.owner
    says: its epoch never falls
  - name: the same epoch of another owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 5 } }
    refused: status.owner
    says: at the same epoch the holder stays
  - name: the same epoch of the same pod in another life
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#2", podUID: u0, epoch: 5 } }
    refused: status.owner
    says: at the same epoch the holder stays
  - name: no owner any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { backlog: 1 }
    refused: status.owner
    says: never goes
  - name: no status any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: null
    refused: status.owner
    says: never goes
  - name: an owner without epoch
    from: { backlog: 1 }
    to: { owner: { holder: "core-0#1", podUID: u0 } }
    refused: status.owner.epoch
    says: Required value
  - name: an owner that is no holder
    from: { backlog: 1 }
    to: { owner: { holder: "core-0", podUID: u0, epoch: 1 } }
    refused: status.owner.holder
    says: should match
  - name: the greatest epoch can't be passed
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 4503599627370495 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 4503599627370496 } }
    refused: status.owner.epoch
    says: less than or equal to 4503599627370495
