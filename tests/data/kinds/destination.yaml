base:
  apiVersion: zen.watcher.io/v1
  kind: Destination
  metadata: { name: sample }
  spec:
    kafka: { brokers: ["main.kafka.svc:9093"], topic: hooks }

creates:
  - name: the base
  - name: Kafka with all fields
    set:
      spec:
        kafka:
          brokers: ["10.0.0.1:9093", "[fd00::1]:9093"]
          topic: _Hooks.v1-a
          sasl: { mechanism: scramSha512, secretRef: { name: kafka } }
          tls: { ca: { secretRef: { name: ca } }, clientSecretRef: { name: client } }
          plaintext: false
  - name: NATS with all fields
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks.a$b._INBOX, secretRef: { name: nats }, plaintext: true } } }
  - name: subscribers with all fields
    set:
      spec:
        kafka: null
        subscribers:
          namespaces: [hr]
          namespaceSelector: { matchLabels: { team: "true" }, matchExpressions: [{ key: tier, operator: Exists }] }
          when: "true"
  - name: subscribers without anybody
    set: { spec: { kafka: null, subscribers: { when: "true" } } }
    refused: spec.subscribers
    says: say who may subscribe
  - name: subscribers with a filter for Observations
    set: { spec: { when: "true", kafka: null, subscribers: { namespaces: [hr] } } }
    refused: spec
    says: use subscribers.when
  - name: a selector with empty matchLabels
    set: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: {} } } } }
    refused: spec.subscribers.namespaceSelector
    says: has no terms
  - name: a label without a value
    set: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b, team: "{null}" } } } } }
    refused: spec.subscribers.namespaceSelector
    says: has no value
  - name: a label beside matchLabels
    set: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b }, team: shop } } } }
    refused: spec.subscribers.namespaceSelector
    says: can have only matchLabels
  - name: a requirement for labels without values
    set: { spec: { kafka: null, subscribers: { namespaceSelector: { matchExpressions: [{ key: tier, operator: In }] } } } }
    refused: spec.subscribers.namespaceSelector.matchExpressions[0]
    says: In and NotIn need values
  - name: a new selector that admits all
    set: { spec: { kafka: null, subscribers: { namespaceSelector: {} } } }
  - name: allNamespaces beside terms
    set: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b } }, allNamespaces: true } } }
    refused: spec.subscribers
    says: valid only beside
  - name: allNamespaces without a selector
    set: { spec: { kafka: null, subscribers: { namespaces: [a], allNamespaces: true } } }
    refused: spec.subscribers
    says: valid only beside
  - name: two brokers
    set: { spec: { nats: { servers: ["nats:4222"], subject: hooks } } }
    refused: spec
    says: exactly one receiver
  - name: Kafka with a filter for Observations
    set: { spec: { when: "true" } }
    refused: spec
    says: set when in their output.destinations
  - name: NATS with a severity
    set: { spec: { minSeverity: high, kafka: null, nats: { servers: ["nats:4222"], subject: hooks } } }
    refused: spec
    says: set when in their output.destinations
  - name: no broker
    set: { spec: { kafka: { brokers: [] } } }
    refused: spec.kafka.brokers
    says: at least 1 items
  - name: no port
    set: { spec: { kafka: { brokers: [kafka] } } }
    refused: spec.kafka.brokers[0]
    says: must be one host:port
  - name: two addresses in one
    set: { spec: { kafka: { brokers: ["a:9092,b:9092"] } } }
    refused: spec.kafka.brokers[0]
    says: must be one host:port
  - name: a URL
    set: { spec: { kafka: null, nats: { servers: ["nats://nats:4222"], subject: hooks } } }
    refused: spec.nats.servers[0]
    says: must be one host:port
  - name: a topic of Kafka itself
    set: { spec: { kafka: { topic: __consumer_offsets } } }
    refused: spec.kafka.topic
    says: Kafka's own
  - name: a topic with a slash
    set: { spec: { kafka: { topic: a/b } } }
    refused: spec.kafka.topic
    says: the name of one topic
  - name: an unknown mechanism
    set: { spec: { kafka: { sasl: { mechanism: SCRAM-SHA-512, secretRef: { name: kafka } } } } }
    refused: spec.kafka.sasl.mechanism
    says: scramSha512
  - name: Kafka with and without TLS
    set: { spec: { kafka: { plaintext: true, tls: {} } } }
    refused: spec.kafka
    says: plaintext turns TLS off
  - name: NATS with and without TLS
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, plaintext: true, tls: {} } } }
    refused: spec.nats
    says: plaintext turns TLS off
  - name: a command of JetStream
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: $JS.API.STREAM.DELETE.hooks } } }
    refused: spec.nats.subject
    says: commands and replies
  - name: a reply
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: _INBOX.a } } }
    refused: spec.nats.subject
    says: commands and replies
  - name: a wildcard for one part
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks.*" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a wildcard for the rest
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks.>" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a space
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks reply" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a line break at the end
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks\n" } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: an empty part
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks..a } } }
    refused: spec.nats.subject
    says: must be one subject
  - name: a topic that is a dot
    set: { spec: { kafka: { topic: "." } } }
    refused: spec.kafka.topic
    says: the name of one topic
  - name: a signature with a space and a time without a zone
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { secretRef: { name: a }, header: X-Sig, prefix: v1=, template: "{timestamp}.{body}", timestampHeader: X-Sig, separator: ", ", timestampFormat: rfc3339WithoutZone } } } } }
  - name: a public key over a template without the body, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, template: text } } } } }
    refused: spec.http.sign.publicKey
    says: "set allowUnsignedBody"
  - name: a public key with a time that is not signed, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, timestampHeader: X-Time } } } } }
    refused: spec.http.sign.publicKey
    says: "timestampHeader is needed"
  - name: a public key with an id that is not signed, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, idHeader: X-Id } } } } }
    refused: spec.http.sign.publicKey
    says: "idHeader is needed"
  - name: a public key with a tolerance and no time, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, toleranceSeconds: 60 } } } } }
    refused: spec.http.sign.publicKey
    says: "toleranceSeconds needs"
  - name: public keys from nowhere, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { publicKey: { keys: {}, algorithm: ed25519, header: X-Sig } } } } }
    refused: spec.http.sign.publicKey.keys
    says: "exactly one must be set"
  - name: PayPal without the acknowledgement, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { paypal: { webhookId: A1 } } } } }
    refused: spec.http.sign.paypal
    says: "only a CRC-32"
  - name: a signature in a header and in the body, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { secretRef: { name: a }, header: X-Sig, signatureField: /s } } } } }
    refused: spec.http.sign.hmac.header
    says: "either header or signatureField"
  - name: a key in a header and in the query, for http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { apiKey: { secretRef: { name: a }, header: X-Key, query: key } } } } }
    refused: spec.http.sign.apiKey.header
    says: "either header or query"
  - name: a public key over a template without the body, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, template: text } } } } }
    refused: spec.webhook.sign.publicKey
    says: "set allowUnsignedBody"
  - name: a public key with a time that is not signed, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, timestampHeader: X-Time } } } } }
    refused: spec.webhook.sign.publicKey
    says: "timestampHeader is needed"
  - name: a public key with an id that is not signed, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, idHeader: X-Id } } } } }
    refused: spec.webhook.sign.publicKey
    says: "idHeader is needed"
  - name: a public key with a tolerance and no time, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { publicKey: { keys: { configMapRef: { name: a } }, algorithm: ed25519, header: X-Sig, toleranceSeconds: 60 } } } } }
    refused: spec.webhook.sign.publicKey
    says: "toleranceSeconds needs"
  - name: public keys from nowhere, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { publicKey: { keys: {}, algorithm: ed25519, header: X-Sig } } } } }
    refused: spec.webhook.sign.publicKey.keys
    says: "exactly one must be set"
  - name: PayPal without the acknowledgement, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { paypal: { webhookId: A1 } } } } }
    refused: spec.webhook.sign.paypal
    says: "only a CRC-32"
  - name: a signature in a header and in the body, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { secretRef: { name: a }, header: X-Sig, signatureField: /s } } } } }
    refused: spec.webhook.sign.hmac.header
    says: "either header or signatureField"
  - name: a key in a header and in the query, for webhook
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { apiKey: { secretRef: { name: a }, header: X-Key, query: key } } } } }
    refused: spec.webhook.sign.apiKey.header
    says: "either header or query"
  # --- receivers
  - name: no receiver
    set: { spec: { kafka: null } }
    refused: spec
    says: exactly one receiver
  - name: Slack with a choice of Observations
    set: { spec: { kafka: null, slack: { secretRef: { name: key } }, when: "true", allNamespaces: true, minSeverity: high } }
  - name: Slack with only new Observations
    set: { spec: { kafka: null, slack: { secretRef: { name: key } }, onlyNew: true } }
  - name: Kafka with only new Observations
    set: { spec: { onlyNew: true } }
    refused: spec
    says: onlyNew chooses Observations
  - name: HTTP for all namespaces
    set: { spec: { kafka: null, http: { url: "https://example.com/hook" }, allNamespaces: true } }
    refused: spec
    says: set when in their output.destinations
  - name: HTTP with a choice that changes nothing
    set: { spec: { kafka: null, http: { url: "https://example.com/hook" }, allNamespaces: false, minSeverity: info } }
  - name: a webhook with a URL and a batch
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", batch: 10 } } }
  - name: a webhook with a Secret and a body
    set: { spec: { kafka: null, webhook: { secretRef: { name: key }, body: spec } } }
  - name: a webhook with a URL and a Secret
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", secretRef: { name: key } } } }
    refused: spec.webhook
    says: exactly one of url and secretRef
  - name: a webhook without an address
    set: { spec: { kafka: null, webhook: {} } }
    refused: spec.webhook
    says: exactly one of url and secretRef
  - name: a webhook with a Secret and a signature
    set: { spec: { kafka: null, webhook: { secretRef: { name: key }, sign: { github: { secretRef: { name: key } } } } } }
    refused: spec.webhook
    says: remove sign
  - name: a webhook with a body and a batch
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", body: spec, batch: 10 } } }
    refused: spec.webhook
    says: remove batch
  # --- durations
  - name: an interval of 1s
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 1s } }
  - name: an interval of 24h
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 24h } }
  - name: an interval of 1d
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 1d } }
  - name: an interval of 0s
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 0s } }
    refused: spec.every
    says: must be at least 1s and at most 24h
  - name: an interval of 24h1s
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 24h1s } }
    refused: spec.every
    says: must be at least 1s and at most 24h
  - name: an interval of 1d1s
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook" }, every: 1d1s } }
    refused: spec.every
    says: must be at least 1s and at most 24h
  - name: a timeout of 1s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", timeout: 1s } } }
  - name: a timeout of 60s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", timeout: 60s } } }
  - name: a timeout of 0s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", timeout: 0s } } }
    refused: spec.http.timeout
    says: must be at least 1s and at most 60s
  - name: a timeout of 61s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", timeout: 61s } } }
    refused: spec.http.timeout
    says: must be at least 1s and at most 60s
  - name: a time to give up of 1s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpAfter: 1s } } }
  - name: a time to give up of 168h
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpAfter: 168h } } }
  - name: a time to give up of 7d
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpAfter: 7d } } }
  - name: a time to give up of 0s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpAfter: 0s } } }
    refused: spec.http.giveUpAfter
    says: must be at least 1s and at most 168h
  - name: a time to give up of 7d1s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpAfter: 7d1s } } }
    refused: spec.http.giveUpAfter
    says: must be at least 1s and at most 168h
  - name: an expiry after 5s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", expireAfter: 5s } } }
  - name: an expiry after 4s
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", expireAfter: 4s } } }
    refused: spec.http.expireAfter
    says: must be at least 5s and at most 168h
  - name: an expiry after 169h
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", expireAfter: 169h } } }
    refused: spec.http.expireAfter
    says: must be at least 5s and at most 168h
  - name: the pace Adaptive
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", pace: Adaptive } } }
  - name: the pace Fixed
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", pace: Fixed } } }
  - name: the pace Fast
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", pace: Fast } } }
    refused: spec.http.pace
  # --- shaped requests
  - name: a shaped request
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", method: PUT, path: "[body.id]", query: query, body: body, giveUpOn: [400, 422], tls: {}, oauth2: { url: "https://id.example.com/token", secretRef: { name: client } }, headers: [{ name: x-0, secretRef: { name: key } }, { name: x-1, secretRef: { name: key } }, { name: x-2, secretRef: { name: key } }, { name: x-3, secretRef: { name: key } }] } } }
  - name: a token endpoint with its own CA
    set: { spec: { kafka: null, http: { url: "http://billing.shop/", oauth2: { url: "https://id.example.com/token", secretRef: { name: client }, tls: { ca: { secretRef: { name: ca } } } } } } }
  - name: tls for a token endpoint with plain http
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", oauth2: { url: "http://id.shop/token", secretRef: { name: client }, tls: {} } } } }
    refused: "spec.http.oauth2"
    says: "oauth2.tls needs"
  - name: an @ behind the host
    set: { spec: { kafka: null, http: { url: "https://example.com/@me?by=a@b" } } }
  - name: a password in the URL
    set: { spec: { kafka: null, http: { url: "https://shop:secret@example.com/" } } }
    refused: "spec.http.url"
    says: "sign: { basic"
  - name: TLS without https
    set: { spec: { kafka: null, http: { url: "http://example.com/", tls: {} } } }
    refused: "spec.http"
    says: "tls needs a url"
  - name: a token and a password
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", oauth2: { url: "https://id.example.com/token", secretRef: { name: client } }, sign: { basic: { secretRef: { name: key } } } } } }
    refused: "spec.http"
    says: "oauth2 and sign.basic"
  - name: a token and its header
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", oauth2: { url: "https://id.example.com/token", secretRef: { name: client } }, headers: [{ name: Authorization, value: a }] } } }
    refused: "spec.http"
    says: "remove it from headers"
  - name: five headers from Secrets
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", headers: [{ name: x-0, secretRef: { name: key } }, { name: x-1, secretRef: { name: key } }, { name: x-2, secretRef: { name: key } }, { name: x-3, secretRef: { name: key } }, { name: x-4, secretRef: { name: key } }] } } }
    refused: "spec.http.headers"
    says: "at most 4"
  - name: a header without a value
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", headers: [{ name: a }] } } }
    refused: "spec.http.headers[0]"
    says: "exactly one must be set"
  - name: giving up on a rate limit
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpOn: [429] } } }
    refused: "spec.http.giveUpOn"
    says: "not about one event"
  - name: giving up on an error of the server
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", giveUpOn: [500] } } }
    refused: "spec.http.giveUpOn[0]"
  # --- messages for brokers
  - name: Kafka with compression and a limit
    set: { spec: { kafka: { compression: lz4, maxRequestBytes: 1000000, headers: [{ name: a, value: b }] } } }
  - name: NATS with tokens
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, tokens: "[body.type]", handshakeFirst: true } } }
  - name: Kafka with five headers from Secrets
    set: { spec: { kafka: { headers: [{ name: x-0, secretRef: { name: key } }, { name: x-1, secretRef: { name: key } }, { name: x-2, secretRef: { name: key } }, { name: x-3, secretRef: { name: key } }, { name: x-4, secretRef: { name: key } }] } } }
    refused: "spec.kafka.headers"
    says: "at most 4"
  - name: Kafka with a header without a value
    set: { spec: { kafka: { headers: [{ name: a }] } } }
    refused: "spec.kafka.headers[0]"
    says: "exactly one must be set"
  - name: NATS with five headers from Secrets
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, headers: [{ name: x-0, secretRef: { name: key } }, { name: x-1, secretRef: { name: key } }, { name: x-2, secretRef: { name: key } }, { name: x-3, secretRef: { name: key } }, { name: x-4, secretRef: { name: key } }] } } }
    refused: "spec.nats.headers"
    says: "at most 4"
  - name: NATS with a header without a value
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, headers: [{ name: a }] } } }
    refused: "spec.nats.headers[0]"
    says: "exactly one must be set"
  - name: a template as a subject
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: "hooks.{{body.type}}" } } }
    refused: "spec.nats.subject"
    says: "is no template"
  - name: a handshake without TLS
    set: { spec: { kafka: null, nats: { servers: ["nats:4222"], subject: hooks, handshakeFirst: true, plaintext: true } } }
    refused: "spec.nats"
    says: "handshakeFirst is about TLS"
  # --- http.rateLimit
  - name: a rate limit
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", rateLimit: { rate: 100, period: 1h, concurrency: 8 } } } }
  - name: an empty rate limit
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", rateLimit: {} } } }
    refused: "spec.http.rateLimit"
    says: "set rate, concurrency, or both"
  - name: a period without a rate
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", rateLimit: { period: 1s, concurrency: 8 } } } }
    refused: "spec.http.rateLimit"
    says: "period is the time for rate"
  - name: a long period
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", rateLimit: { rate: 1, period: 2h } } } }
    refused: "spec.http.rateLimit.period"
    says: "at most 1h"
  # --- http.sign
  - name: HTTP with one scheme
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { github: { secretRef: { name: key } } } } } }
  - name: HTTP with no scheme
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: {} } } }
    refused: spec.http.sign
    says: exactly one scheme
  - name: HTTP with two schemes
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { github: { secretRef: { name: key } }, none: {} } } } }
    refused: spec.http.sign
    says: exactly one scheme
  - name: HTTP with SHA-1
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, algorithm: sha1 } } } } }
    refused: spec.http.sign.hmac
    says: sha1 is weak
  - name: HTTP with SHA-1 that is allowed
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, algorithm: sha1, allowSha1: true } } } } }
  - name: HTTP with a template without the body
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: text } } } } }
    refused: spec.http.sign.hmac
    says: template must name {body}
  - name: HTTP with a signed time and id
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{timestamp}.{body}", idHeader: X-Id, timestampHeader: X-Time, toleranceSeconds: 60 } } } } }
  - name: HTTP with a time without a header
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}" } } } } }
    refused: spec.http.sign.hmac
    says: timestampHeader is needed
  - name: HTTP with a time that is not signed
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, timestampHeader: X-Time } } } } }
    refused: spec.http.sign.hmac
    says: timestampHeader is needed
  - name: HTTP with an id without a header
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{body}" } } } } }
    refused: spec.http.sign.hmac
    says: idHeader is needed
  - name: HTTP with an id that is not signed
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, idHeader: X-Id } } } } }
    refused: spec.http.sign.hmac
    says: idHeader is needed
  - name: HTTP with an id in the signature's header
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{body}", idHeader: x-sig } } } } }
    refused: spec.http.sign.hmac
    says: idHeader must be another header
  - name: HTTP with a prefix for no time
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, timestampPrefix: t= } } } } }
    refused: spec.http.sign.hmac
    says: timestampPrefix needs timestampHeader
  - name: HTTP with a tolerance for no time
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, toleranceSeconds: 60 } } } } }
    refused: spec.http.sign.hmac
    says: toleranceSeconds needs timestampHeader
  - name: HTTP with a shared header and no prefix
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}", timestampHeader: x-sig, timestampPrefix: t= } } } } }
    refused: spec.http.sign.hmac
    says: prefix is needed where
  - name: HTTP with a shared header and a prefix
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}", timestampHeader: x-sig, timestampPrefix: t=, prefix: v1= } } } } }
  - name: HTTP with signature keys in one place
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { httpSignature: { keys: { secretRef: { name: key } } } } } } }
  - name: HTTP with signature keys in two places
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { httpSignature: { keys: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.http.sign.httpSignature.keys
    says: exactly one must be set
  - name: HTTP with signature keys nowhere
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { httpSignature: { keys: {} } } } } }
    refused: spec.http.sign.httpSignature.keys
    says: exactly one must be set
  - name: HTTP with JWT keys in one place
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: { secretRef: { name: key } } } } } } }
  - name: HTTP with JWT keys in two places
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.http.sign.jwt.keys
    says: exactly one must be set
  - name: HTTP with JWT keys nowhere
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: {} } } } } }
    refused: spec.http.sign.jwt.keys
    says: exactly one must be set
  - name: HTTP with CA certificates in one place
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { mtls: { ca: { secretRef: { name: key } } } } } } }
  - name: HTTP with CA certificates in two places
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { mtls: { ca: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.http.sign.mtls.ca
    says: exactly one must be set
  - name: HTTP with CA certificates nowhere
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { mtls: { ca: {} } } } } }
    refused: spec.http.sign.mtls.ca
    says: exactly one must be set
  - name: HTTP with HS256
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256], keys: { secretRef: { name: key } } } } } } }
  - name: HTTP with HS256 and public keys
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256], keys: { configMapRef: { name: keys } } } } } } }
    refused: spec.http.sign.jwt
    says: HS256 needs keys.secretRef
  - name: HTTP with HS256 and another algorithm
    set: { spec: { kafka: null, http: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256, RS256], keys: { secretRef: { name: key } } } } } } }
    refused: spec.http.sign.jwt
    says: no other algorithm beside it
  # --- webhook.sign
  - name: a webhook with one scheme
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { github: { secretRef: { name: key } } } } } }
  - name: a webhook with no scheme
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: {} } } }
    refused: spec.webhook.sign
    says: exactly one scheme
  - name: a webhook with two schemes
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { github: { secretRef: { name: key } }, none: {} } } } }
    refused: spec.webhook.sign
    says: exactly one scheme
  - name: a webhook with SHA-1
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, algorithm: sha1 } } } } }
    refused: spec.webhook.sign.hmac
    says: sha1 is weak
  - name: a webhook with SHA-1 that is allowed
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, algorithm: sha1, allowSha1: true } } } } }
  - name: a webhook with a template without the body
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: text } } } } }
    refused: spec.webhook.sign.hmac
    says: template must name {body}
  - name: a webhook with a signed time and id
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{timestamp}.{body}", idHeader: X-Id, timestampHeader: X-Time, toleranceSeconds: 60 } } } } }
  - name: a webhook with a time without a header
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}" } } } } }
    refused: spec.webhook.sign.hmac
    says: timestampHeader is needed
  - name: a webhook with a time that is not signed
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, timestampHeader: X-Time } } } } }
    refused: spec.webhook.sign.hmac
    says: timestampHeader is needed
  - name: a webhook with an id without a header
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{body}" } } } } }
    refused: spec.webhook.sign.hmac
    says: idHeader is needed
  - name: a webhook with an id that is not signed
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, idHeader: X-Id } } } } }
    refused: spec.webhook.sign.hmac
    says: idHeader is needed
  - name: a webhook with an id in the signature's header
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{id}.{body}", idHeader: x-sig } } } } }
    refused: spec.webhook.sign.hmac
    says: idHeader must be another header
  - name: a webhook with a prefix for no time
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, timestampPrefix: t= } } } } }
    refused: spec.webhook.sign.hmac
    says: timestampPrefix needs timestampHeader
  - name: a webhook with a tolerance for no time
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, toleranceSeconds: 60 } } } } }
    refused: spec.webhook.sign.hmac
    says: toleranceSeconds needs timestampHeader
  - name: a webhook with a shared header and no prefix
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}", timestampHeader: x-sig, timestampPrefix: t= } } } } }
    refused: spec.webhook.sign.hmac
    says: prefix is needed where
  - name: a webhook with a shared header and a prefix
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { hmac: { header: X-Sig, secretRef: { name: key }, template: "{timestamp}.{body}", timestampHeader: x-sig, timestampPrefix: t=, prefix: v1= } } } } }
  - name: a webhook with signature keys in one place
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { httpSignature: { keys: { secretRef: { name: key } } } } } } }
  - name: a webhook with signature keys in two places
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { httpSignature: { keys: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.webhook.sign.httpSignature.keys
    says: exactly one must be set
  - name: a webhook with signature keys nowhere
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { httpSignature: { keys: {} } } } } }
    refused: spec.webhook.sign.httpSignature.keys
    says: exactly one must be set
  - name: a webhook with JWT keys in one place
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: { secretRef: { name: key } } } } } } }
  - name: a webhook with JWT keys in two places
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.webhook.sign.jwt.keys
    says: exactly one must be set
  - name: a webhook with JWT keys nowhere
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], keys: {} } } } } }
    refused: spec.webhook.sign.jwt.keys
    says: exactly one must be set
  - name: a webhook with CA certificates in one place
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { mtls: { ca: { secretRef: { name: key } } } } } } }
  - name: a webhook with CA certificates in two places
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { mtls: { ca: { secretRef: { name: key }, configMapRef: { name: keys } } } } } } }
    refused: spec.webhook.sign.mtls.ca
    says: exactly one must be set
  - name: a webhook with CA certificates nowhere
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { mtls: { ca: {} } } } } }
    refused: spec.webhook.sign.mtls.ca
    says: exactly one must be set
  - name: a webhook with HS256
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256], keys: { secretRef: { name: key } } } } } } }
  - name: a webhook with HS256 and public keys
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256], keys: { configMapRef: { name: keys } } } } } } }
    refused: spec.webhook.sign.jwt
    says: HS256 needs keys.secretRef
  - name: a webhook with HS256 and another algorithm
    set: { spec: { kafka: null, webhook: { url: "https://example.com/hook", sign: { jwt: { issuer: me, audiences: [you], algorithms: [HS256, RS256], keys: { secretRef: { name: key } } } } } } }
    refused: spec.webhook.sign.jwt
    says: no other algorithm beside it

updates:
  - name: a selector loses its terms
    from: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b } } } } }
    to: { spec: { kafka: null, subscribers: { namespaceSelector: {} } } }
    refused: spec.subscribers
    says: would admit every namespace
  - name: a selector is emptied on purpose
    from: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b } } } } }
    to: { spec: { kafka: null, subscribers: { namespaceSelector: {}, allNamespaces: true } } }
  - name: a selector that admits all stays
    from: { spec: { kafka: null, subscribers: { namespaceSelector: {} } } }
    to: { spec: { kafka: null, subscribers: { namespaceSelector: {}, when: "true" } } }
  - name: a list replaces the selector
    from: { spec: { kafka: null, subscribers: { namespaceSelector: { matchLabels: { a: b } } } } }
    to: { spec: { kafka: null, subscribers: { namespaces: [a] } } }

statuses:
  - name: the first owner
    from: { observedGeneration: 1 }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
  - name: the same owner again
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 }, observedGeneration: 1 }
  - name: the next owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 6 } }
  - name: an older epoch
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-0#1", podUID: u0, epoch: 4 } }
    refused: status.owner
    says: its epoch never falls
  - name: the same epoch of another owner
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { owner: { holder: "core-1#1", podUID: u1, epoch: 5 } }
    refused: status.owner
    says: at the same epoch the holder stays
  - name: no owner any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: { observedGeneration: 1 }
    refused: status.owner
    says: never goes
  - name: no status any more
    from: { owner: { holder: "core-0#1", podUID: u0, epoch: 5 } }
    to: null
    refused: status.owner
    says: never goes
