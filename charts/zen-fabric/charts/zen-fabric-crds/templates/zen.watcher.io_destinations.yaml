# Made from crds/ by `make charts`; do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
  name: destinations.zen.watcher.io
spec:
  group: zen.watcher.io
  names:
    categories:
    - zen
    kind: Destination
    plural: destinations
    shortNames:
    - dest
    singular: destination
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - description: Whether the receiver is accepting deliveries.
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - description: The receiver's host.
      jsonPath: .status.to
      name: To
      type: string
    - description: Observations or events that the receiver has accepted.
      jsonPath: .status.sent
      name: Sent
      type: integer
    - description: "How long the receiver has accepted nothing; empty: it is up to date."
      jsonPath: .status.source.behindSince
      name: Behind
      type: date
    - description: When it was created.
      jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - description: Why the receiver is or isn't accepting deliveries.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: >-
          Sends the Observations of its namespace to a chat, to PagerDuty or to a
          webhook, or the events that Ingestors forward to a service, Kafka, NATS or other teams.
        properties:
          spec:
            description: >-
              Receiver of a selection of a namespace's Observations, or of the events that
              Ingestors forward to it.
            properties:
              allNamespaces:
                description: >-
                  Whether to send the Observations of all namespaces. The Destination's namespace
                  needs the right to list and watch them, as a source does.
                type: boolean
              enabled:
                default: true
                description: Whether Observations or events are sent. While it is false, they wait.
                type: boolean
              every:
                default: 10s
                description: >-
                  Shortest time between two messages to a chat, 1s to 24h. Each message covers
                  all Observations since the previous one. Messages to Teams are also at least 15s
                  apart, since a workflow posts no more.
                maxLength: 22
                minLength: 2
                pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                type: string
                x-kubernetes-validations:
                - message: must be at least 1s and at most 24h
                  rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 86400)"
              http:
                description: >-
                  An HTTP endpoint that gets no Observations, but the requests of the Ingestors
                  that name this Destination in `output.destinations`.
                properties:
                  body:
                    description: "CEL expression that gives what to send instead of the sender's body: JSON, or the form or text that a `content-type` in `headers` declares. The sender's headers are then left out."
                    maxLength: 4096
                    minLength: 1
                    type: string
                  concurrency:
                    default: 32
                    description: "Ceiling for the requests at once, from each gateway and for each Ingestor. A service that can't take as many gets fewer: see `pace`."
                    maximum: 256.0
                    minimum: 1.0
                    type: integer
                  expireAfter:
                    description: "Age after which no attempt begins, 5s to 168h, also during an outage. The event then becomes a dead letter. Replays and resends don't expire. Default: never."
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 5s and at most 168h
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 5 && s <= 604800)"
                  giveUpAfter:
                    default: 1h
                    description: >-
                      Time for which an event is retried while the receiver accepts others, 1s to
                      168h. It then becomes a dead letter. While the receiver accepts nothing, no event is
                      given up.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: must be at least 1s and at most 168h
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 604800)"
                  giveUpOn:
                    description: >-
                      Status codes with which the receiver rejects an event for good. It becomes a
                      dead letter at once, unless five others were rejected since the last success.
                    items:
                      maximum: 499.0
                      minimum: 400.0
                      type: integer
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: set
                    x-kubernetes-validations:
                    - message: "401, 403, 407, 408 and 429 are about the login or the load, and not about one event: remove them"
                      rule: self.all(code, !(code in [401, 403, 407, 408, 429]))
                  headers:
                    description: Headers to set. Each replaces the sender's header of that name.
                    items:
                      description: >-
                        A header of the requests, with exactly one of `value`, `secretRef` and
                        `expression`.
                      properties:
                        expression:
                          description: >-
                            CEL expression over `body`, `headers` and `query` that gives the value. With
                            null, the request has no such header.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        name:
                          description: >-
                            Name of the header. It can't be one that forwarding removes, such as `host` or
                            `x-forwarded-for`.
                          maxLength: 128
                          minLength: 1
                          pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                          type: string
                        secretRef:
                          description: Secret with the whole value, such as `Bearer` and a token.
                          properties:
                            key:
                              description: The key of the value; required if the Secret has several.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: The Secret's name.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                          required:
                          - name
                          type: object
                        value:
                          description: A fixed value.
                          maxLength: 4096
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "exactly one must be set: value, secretRef or expression"
                        rule: "[has(self.value), has(self.secretRef), has(self.expression)].filter(x, x).size() == 1"
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: at most 4 headers may have a secretRef
                      rule: self.filter(header, has(header.secretRef)).size() <= 4
                  method:
                    description: An HTTP method of a request with an event.
                    enum:
                    - POST
                    - PUT
                    - PATCH
                    type: string
                  oauth2:
                    description: >-
                      Login by OAuth 2.0 client credentials. Each request gets the token in the
                      header `authorization`.
                    properties:
                      audience:
                        description: Audience to ask for.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      scope:
                        description: Scopes to ask for, separated by spaces.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      secretRef:
                        description: >-
                          Secret with the keys `client-id` and `client-secret`, which are sent by Basic
                          authentication, or in the body if the endpoint refuses that.
                        properties:
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                      tls:
                        description: >-
                          Certificates for the connection to the token endpoint. With this field, the
                          gateway's `--fetch-ca` doesn't apply.
                        properties:
                          ca:
                            description: "The only CAs trusted to verify the receiver's certificate. Default: the public ones."
                            properties:
                              secretRef:
                                description: Secret with the key `ca.crt`.
                                properties:
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                            required:
                            - secretRef
                            type: object
                          clientSecretRef:
                            description: "Secret with the keys `tls.crt` and `tls.key`: the certificate that gateways present to the receiver."
                            properties:
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                      url:
                        description: >-
                          URL of the token endpoint. A host with a private address needs the same
                          permission as that of `http.url`.
                        maxLength: 2048
                        minLength: 1
                        pattern: ^https?://[^/?#@ ]+([/?][^# ]*)?$
                        type: string
                    required:
                    - secretRef
                    - url
                    type: object
                    x-kubernetes-validations:
                    - message: oauth2.tls needs a token url that begins with https://
                      rule: "!has(self.tls) || self.url.startsWith('https://')"
                  pace:
                    description: "Whether gateways slow down for a service that times out or refuses requests. Default: `Adaptive`."
                    enum:
                    - Adaptive
                    - Fixed
                    type: string
                  path:
                    description: >-
                      CEL expression over `body`, `headers` and `query` that gives a list of strings
                      or integers. Each is appended to the URL's path as one segment. A last `''` gives
                      a trailing slash.
                    maxLength: 4096
                    minLength: 1
                    type: string
                  query:
                    description: >-
                      CEL expression that gives a map of parameters, which are appended to the URL's
                      query. `queryValues` passes the sender's parameters on.
                    maxLength: 4096
                    minLength: 1
                    type: string
                  rateLimit:
                    description: >-
                      Limit for the requests of all gateways and Ingestors of the cluster together,
                      retries included. Other events wait on disk.
                    properties:
                      concurrency:
                        description: Maximum number of requests at once. Each gateway may always have one.
                        maximum: 256.0
                        minimum: 1.0
                        type: integer
                      period:
                        description: "Time for `rate`, 1s to 1h. Default: 1s."
                        maxLength: 22
                        minLength: 2
                        pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                        type: string
                        x-kubernetes-validations:
                        - message: must be at least 1s and at most 1h
                          rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 3600)"
                      rate:
                        description: Maximum number of requests in `period`. They are spread evenly over it.
                        maximum: 100000.0
                        minimum: 1.0
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: set rate, concurrency, or both
                      rule: has(self.rate) || has(self.concurrency)
                    - message: "period is the time for rate: set that, or remove period"
                      rule: "!has(self.period) || has(self.rate)"
                  retryOn:
                    description: The failures after which an event is sent again.
                    enum:
                    - AnyFailure
                    - ConnectFailure
                    type: string
                  sign:
                    description: >-
                      Signature of the requests, with the same settings as an entry of an Ingestor's
                      `auth`, but only those that put a shared key or its signature into a header,
                      `jwt` and `httpSignature`. Each attempt gets a new signature. The sender's own
                      signature is never forwarded.
                    properties:
                      apiKey:
                        description: A shared key in a header, or in the URL's query.
                        properties:
                          header:
                            description: The header that carries the key.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          query:
                            description: >-
                              Parameter of the URL's query that carries the key, for senders that can't set a
                              header. It is neither stored nor forwarded, but proxies may log it.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-._A-Za-z0-9]+$
                            type: string
                          secretRef:
                            description: Secret with the keys. A value `sha256:<hex>` is the hash of a key.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .header
                          message: "say where the key is: set either header or query"
                          rule: has(self.header) != has(self.query)
                      basic:
                        description: User and password in `Authorization` (HTTP Basic).
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      bitbucket:
                        description: "Bitbucket, Cloud and Data Center: HMAC-SHA256 of the body in `X-Hub-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      github:
                        description: "GitHub: HMAC-SHA256 of the body in `X-Hub-Signature-256`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      gitlabToken:
                        description: >-
                          GitLab's secret token in `X-Gitlab-Token`. For GitLab's signing token use
                          `standardWebhooks`.
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      hmac:
                        description: A configurable HMAC.
                        properties:
                          algorithm:
                            default: sha256
                            description: "Hash function; `sha1` only with `allowSha1: true`."
                            enum:
                            - sha1
                            - sha256
                            - sha512
                            type: string
                          allowSha1:
                            description: "Must be true to allow `algorithm: sha1`, which is weak."
                            type: boolean
                          allowUnsignedBody:
                            description: >-
                              Must be true if `template` has no `{body}`. Whoever has seen a request can then
                              change all that isn't signed.
                            type: boolean
                          encoding:
                            default: hex
                            description: Encoding of the signature.
                            enum:
                            - hex
                            - base64
                            - base64url
                            - base64urlUnpadded
                            type: string
                          header:
                            description: >-
                              The header that carries the signature, or several, separated by commas,
                              semicolons or spaces.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          idHeader:
                            description: >-
                              Header with the delivery's id, by which repeated deliveries are recognised. It
                              is required if the template names `{id}`.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          keyEncoding:
                            description: Form of a shared key in its Secret.
                            enum:
                            - text
                            - hex
                            type: string
                          prefix:
                            description: Text before the signature in its header, such as `sha256=`.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          publicUrl:
                            description: "Part of `{url}` before the path, such as `https://hooks.example.com`. Default: the gateway's public URL."
                            maxLength: 512
                            minLength: 1
                            pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                            type: string
                          secretRef:
                            description: Secret with the shared keys. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          separator:
                            description: Text between the values in a header.
                            enum:
                            - ","
                            - ;
                            - ", "
                            type: string
                          signatureField:
                            description: >-
                              JSON pointer to the signature in the body, such as `/signature/signature`,
                              instead of `header`.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          template:
                            description: "Template of the signed text. `{body}` stands for the raw body, `{timestamp}` and `{id}` for the headers named below, `{method}`, `{path}` (with the query) and `{url}` for those of the request, `{decodedUrl}` for the URL with the escapes of `:/?@!$'()*,;` decoded, and `{field:/a/b}` for a field of the JSON body. Default: `{body}`."
                            maxLength: 1024
                            minLength: 1
                            type: string
                          timestampField:
                            description: JSON pointer to `{timestamp}` in the body, instead of `timestampHeader`.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          timestampFormat:
                            description: Format of a signed time.
                            enum:
                            - seconds
                            - milliseconds
                            - rfc3339
                            - rfc3339WithoutZone
                            type: string
                          timestampHeader:
                            description: >-
                              Header with the time of the signature, in Unix seconds or milliseconds or as
                              RFC 3339. It is required if the template names `{timestamp}`, and may be the
                              signature's own header.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          timestampPrefix:
                            description: "Text before the time in the header `timestampHeader`, if that header is a list. Default: `t=` if this is also the signature's header, else nothing."
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          toleranceSeconds:
                            description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                            maximum: 259200.0
                            minimum: 1.0
                            type: integer
                        required:
                        - secretRef
                        type: object
                        x-kubernetes-validations:
                        - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                          rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                        - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                          rule: >-
                            (has(self.timestampHeader) || has(self.timestampField)) == (has(self.template)
                            && self.template.contains('{timestamp}'))
                        - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                          rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                        - message: toleranceSeconds needs timestampHeader
                          rule: "!has(self.toleranceSeconds) || (has(self.timestampHeader) || has(self.timestampField))"
                        - fieldPath: .header
                          message: "say where the signature is: set either header or signatureField"
                          rule: has(self.header) != has(self.signatureField)
                        - message: "sha1 is weak and is used only with allowSha1: true"
                          rule: self.algorithm != 'sha1' || (has(self.allowSha1) && self.allowSha1)
                        - message: idHeader must be another header than the signature's
                          rule: "!has(self.idHeader) || !has(self.header) || self.idHeader.lowerAscii() != self.header.lowerAscii()"
                        - message: timestampPrefix needs timestampHeader
                          rule: "!has(self.timestampPrefix) || has(self.timestampHeader)"
                        - message: "prefix is needed where time and signature share a header: it says which value is the signature, such as v1="
                          rule: >-
                            has(self.prefix) || !has(self.timestampHeader) || !has(self.header) ||
                            self.timestampHeader.lowerAscii() != self.header.lowerAscii()
                      httpSignature:
                        description: >-
                          A signed request (HTTP Message Signatures, RFC 9421) whose `Content-Digest` is
                          signed, too.
                        properties:
                          algorithms:
                            description: "Allowed signature algorithms, the preferred one first. A key that names no algorithm is used with the first that fits it. Default: all, `rsa-pss-sha512` before `rsa-v1_5-sha256`."
                            items:
                              description: >-
                                A signature algorithm of signed HTTP requests (RFC 9421). The names are those
                                of the signature's parameter `alg`.
                              enum:
                              - ed25519
                              - ecdsa-p256-sha256
                              - ecdsa-p384-sha384
                              - rsa-pss-sha512
                              - rsa-v1_5-sha256
                              - hmac-sha256
                              type: string
                            maxItems: 6
                            type: array
                            x-kubernetes-list-type: set
                          components:
                            default:
                            - "@method"
                            - "@target-uri"
                            description: "Parts of the request that the signature must cover besides `content-digest`. `@target-uri` may be covered in parts: `@authority`, `@path` and `@query`."
                            items:
                              maxLength: 128
                              minLength: 1
                              pattern: ^@?[-!#$%&'*+.^_`|~0-9a-z]+$
                              type: string
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: set
                          keys:
                            description: Keys of the senders.
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          maxAgeSeconds:
                            default: 300
                            description: "Maximum age of the signature, in seconds: the difference between its parameter `created` and the current time."
                            maximum: 3600.0
                            minimum: 1.0
                            type: integer
                          tag:
                            description: Value that the signature's parameter `tag` must have.
                            maxLength: 255
                            minLength: 1
                            type: string
                        required:
                        - keys
                        type: object
                      jwt:
                        description: A JSON Web Token, such as those of GitHub Actions and Google Pub/Sub.
                        properties:
                          algorithms:
                            default:
                            - RS256
                            - ES256
                            - EdDSA
                            description: >-
                              Allowed signature algorithms, the preferred one first. A key that names no
                              algorithm is used with the first that fits it.
                            items:
                              description: >-
                                A signature algorithm of JSON Web Tokens. The names are those of the token's
                                header `alg`.
                              enum:
                              - RS256
                              - RS384
                              - RS512
                              - PS256
                              - PS384
                              - PS512
                              - ES256
                              - ES384
                              - EdDSA
                              - HS256
                              type: string
                            maxItems: 10
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                          audiences:
                            description: Accepted audiences. The token's claim `aud` must have one of them.
                            items:
                              maxLength: 2048
                              minLength: 1
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                          claims:
                            description: Claims that the token must have, each with one of the listed values.
                            items:
                              description: A claim that a token must have, and its accepted values.
                              properties:
                                name:
                                  description: The claim's name, such as `repository`.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                values:
                                  description: >-
                                    Accepted values. The token's claim must be one of them, or a list with one of
                                    them. Numbers and booleans are compared as they are written, such as `true`.
                                  items:
                                    maxLength: 2048
                                    type: string
                                  maxItems: 16
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: set
                              required:
                              - name
                              - values
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          header:
                            description: "HTTP header that contains only the token. Default: `Authorization`, with `Bearer` before the token."
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          issuer:
                            description: Issuer of the token. The token's claim `iss` must be equal, byte by byte.
                            maxLength: 2048
                            minLength: 1
                            type: string
                          keys:
                            description: Public keys of the issuer, or the secret that it shares with you.
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          singleUse:
                            description: >-
                              Whether a token is valid for one event only. It must then have a `jti`, which
                              is the delivery's id.
                            type: boolean
                          skewSeconds:
                            default: 120
                            description: >-
                              Largest tolerated difference between the issuer's clock and the gateway's, in
                              seconds.
                            maximum: 600.0
                            minimum: 0.0
                            type: integer
                          tenantClaim:
                            description: >-
                              The claim that names the tenant. A token whose tenant is not the Ingestor's
                              namespace gets 403.
                            maxLength: 253
                            minLength: 1
                            type: string
                          type:
                            description: Type that the token's header `typ` must name, such as `at+jwt`.
                            maxLength: 64
                            minLength: 1
                            type: string
                        required:
                        - audiences
                        - issuer
                        - keys
                        type: object
                        x-kubernetes-validations:
                        - message: "HS256 needs keys.secretRef, and no other algorithm beside it: whoever verifies with a shared secret could sign with it, too"
                          rule: "!has(self.algorithms) || !self.algorithms.exists(a, a == 'HS256') || (has(self.keys.secretRef) && self.algorithms.size() == 1)"
                      mtls:
                        description: A client certificate (mutual TLS).
                        properties:
                          ca:
                            description: CA certificates that verify the senders' certificates.
                            properties:
                              configMapRef:
                                description: A `ConfigMap` with CA certificates in PEM.
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: >-
                                  A Secret with CA certificates in PEM, such as the `ca.crt` of a Secret that
                                  cert-manager writes.
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: configMapRef or secretRef"
                              rule: has(self.configMapRef) != has(self.secretRef)
                          dnsNames:
                            description: >-
                              Accepted DNS names of the certificate, compared case-insensitively. If
                              `dnsNames`, `uris` or `emailAddresses` has entries, the certificate must match one of
                              them.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          emailAddresses:
                            description: >-
                              Accepted email addresses of the certificate. One match in `dnsNames`, `uris` or
                              `emailAddresses` is enough.
                            items:
                              maxLength: 320
                              minLength: 3
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          uris:
                            description: >-
                              Accepted URIs of the certificate, such as SPIFFE ids. One match in `dnsNames`,
                              `uris` or `emailAddresses` is enough.
                            items:
                              maxLength: 2048
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                        required:
                        - ca
                        type: object
                      none:
                        description: No verification at all; the Ingestor carries the condition `Unauthenticated`.
                        type: object
                      pagerduty:
                        description: "PagerDuty, webhooks V3: HMAC-SHA256 of the body in `X-PagerDuty-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      paypal:
                        description: "PayPal: its signature of the transmission. The gateway fetches the certificate from PayPal."
                        properties:
                          allowUnsignedBody:
                            description: "Must be true: whoever has seen a request can make another body with the same CRC-32."
                            type: boolean
                          sandbox:
                            description: Whether the requests come from PayPal's sandbox, and not from live accounts.
                            type: boolean
                          webhookId:
                            description: The id that PayPal has given the webhook.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[-_A-Za-z0-9]+$
                            type: string
                        required:
                        - webhookId
                        type: object
                        x-kubernetes-validations:
                        - message: "PayPal signs only a CRC-32 of the body, which another body can match: set allowUnsignedBody: true"
                          rule: has(self.allowUnsignedBody) && self.allowUnsignedBody
                      publicKey:
                        description: >-
                          A configurable signature by the sender's private key, as of SendGrid, Discord
                          and Telnyx.
                        properties:
                          algorithm:
                            description: Algorithm of the signature.
                            enum:
                            - ed25519
                            - ecdsa-p256-sha256
                            type: string
                          allowUnsignedBody:
                            description: >-
                              Must be true if `template` has no `{body}`. Whoever has seen a request can then
                              change all that isn't signed.
                            type: boolean
                          encoding:
                            default: hex
                            description: Encoding of the signature.
                            enum:
                            - hex
                            - base64
                            - base64url
                            - base64urlUnpadded
                            type: string
                          header:
                            description: The header that carries the signature.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          idHeader:
                            description: Header with `{id}`, by which repeated deliveries are recognised.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          keys:
                            description: "Public keys of the sender: a JWKS, PEM, or in a `ConfigMap` or Secret also hexadecimal or base64."
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          prefix:
                            description: Text before the signature in its header.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          template:
                            description: "Template of the signed text, as for `hmac`. Default: `{body}`."
                            maxLength: 1024
                            minLength: 1
                            type: string
                          timestampFormat:
                            description: Format of a signed time.
                            enum:
                            - seconds
                            - milliseconds
                            - rfc3339
                            - rfc3339WithoutZone
                            type: string
                          timestampHeader:
                            description: Header with `{timestamp}`. It may be the signature's own header.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          timestampPrefix:
                            description: "Text before the time in its header. Default: `t=` in the signature's header, else nothing."
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          toleranceSeconds:
                            description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                            maximum: 259200.0
                            minimum: 1.0
                            type: integer
                        required:
                        - algorithm
                        - header
                        - keys
                        type: object
                        x-kubernetes-validations:
                        - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                          rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                        - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                          rule: >-
                            has(self.timestampHeader) == (has(self.template) &&
                            self.template.contains('{timestamp}'))
                        - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                          rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                        - message: toleranceSeconds needs timestampHeader
                          rule: "!has(self.toleranceSeconds) || has(self.timestampHeader)"
                      shopify:
                        description: "Shopify: HMAC-SHA256 of the body in `X-Shopify-Hmac-Sha256`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      slack:
                        description: "Slack: HMAC-SHA256 of time and body in `X-Slack-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      sns:
                        description: "Amazon SNS: notifications of topics that you name. The gateway confirms their subscriptions by itself."
                        properties:
                          maxAgeSeconds:
                            default: 3600
                            description: Maximum age of a notification, in seconds. SNS can be told to retry for an hour.
                            maximum: 86400.0
                            minimum: 60.0
                            type: integer
                          topicArns:
                            description: >-
                              ARNs of the accepted topics, such as
                              `arn:aws:sns:eu-west-1:123456789012:alerts`.
                            items:
                              maxLength: 512
                              minLength: 20
                              pattern: ^arn:(aws|aws-cn|aws-eusc|aws-us-gov):sns:[-a-z0-9]+:[0-9]{12}:[-_.A-Za-z0-9]+$
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                        required:
                        - topicArns
                        type: object
                      standardWebhooks:
                        description: "Standard Webhooks, also with Svix headers and for GitLab's signing token: `v1` and `v1a` signatures over id, timestamp and body."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      stripe:
                        description: "Stripe: HMAC-SHA256 of time and body in `Stripe-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      twilio:
                        description: "Twilio: HMAC-SHA1 of the URL and the form in `X-Twilio-Signature`."
                        properties:
                          publicUrl:
                            description: "Part of the URL before `/hooks` that Twilio calls, such as `https://hooks.example.com`. Default: the gateway's public URL."
                            maxLength: 512
                            minLength: 1
                            pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                            type: string
                          secretRef:
                            description: Secret with the account's auth tokens. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      zen:
                        description: "The envelope `zen-v1` for your own senders: an HMAC-SHA256 that covers method, URL, tenant, time, nonce and body."
                        properties:
                          secretRef:
                            description: Secret with the shared keys. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          tenant:
                            description: "Tenant that a request must name in its header `X-Tenant-Id`; others get 403. Default: the Ingestor's namespace."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                        required:
                        - secretRef
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "exactly one scheme must be set: apiKey, basic, bitbucket, github, gitlabToken, hmac, httpSignature, jwt, mtls, none, pagerduty, paypal, publicKey, shopify, slack, sns, standardWebhooks, stripe, twilio, zen"
                      rule: "[has(self.apiKey), has(self.basic), has(self.bitbucket), has(self.github), has(self.gitlabToken), has(self.hmac), has(self.httpSignature), has(self.jwt), has(self.mtls), has(self.none), has(self.pagerduty), has(self.paypal), has(self.publicKey), has(self.shopify), has(self.slack), has(self.sns), has(self.standardWebhooks), has(self.stripe), has(self.twilio), has(self.zen)].filter(x, x).size() == 1"
                  timeout:
                    default: 15s
                    description: Timeout for each request, 1s to 60s.
                    maxLength: 22
                    minLength: 2
                    pattern: ^([0-9]{1,3}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,6}s)?$
                    type: string
                    x-kubernetes-validations:
                    - message: "must be at least 1s and at most 60s: a service that needs longer must store the event, answer, and work on it afterwards"
                      rule: "[(self.contains('d') ? int(self.substring(0, self.indexOf('d'))) : 0) * 86400 + duration('0s' + self.substring(self.indexOf('d') + 1)).getSeconds()].all(s, s >= 1 && s <= 60)"
                  tls:
                    description: >-
                      Certificates for the connection to `url`. With this field, the gateway's
                      `--fetch-ca` doesn't apply.
                    properties:
                      ca:
                        description: "The only CAs trusted to verify the receiver's certificate. Default: the public ones."
                        properties:
                          secretRef:
                            description: Secret with the key `ca.crt`.
                            properties:
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      clientSecretRef:
                        description: "Secret with the keys `tls.crt` and `tls.key`: the certificate that gateways present to the receiver."
                        properties:
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                  url:
                    description: >-
                      URL of the endpoint. The namespace's annotation `zen.io/deliver-to` must list a
                      host with a private address, and only such a host may have `http://`. With
                      `gateway.deliverToOwnServices`, the namespace's own Services need no entry.
                    maxLength: 2048
                    minLength: 1
                    pattern: ^https?://[^/?# ]+([/?][^# ]*)?$
                    type: string
                    x-kubernetes-validations:
                    - message: "can't have a user or a password: put them into a Secret, and name it in sign: { basic: { secretRef: { name: … } } }"
                      rule: "!self.matches('^https?://[^/?]*@')"
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: "oauth2 and sign.basic both set the header authorization: remove one"
                  rule: "!has(self.oauth2) || !has(self.sign) || !has(self.sign.basic)"
                - message: "oauth2 sets the header authorization: remove it from headers"
                  rule: "!has(self.oauth2) || !has(self.headers) || !self.headers.exists(header, header.name.lowerAscii() == 'authorization')"
                - message: tls needs a url that begins with https://
                  rule: "!has(self.tls) || self.url.startsWith('https://')"
              kafka:
                description: >-
                  A Kafka topic. Like `http`, it gets the requests of the Ingestors that name
                  this Destination.
                properties:
                  brokers:
                    description: >-
                      Bootstrap servers, as `host:port`. The chart's `gateway.allowedBrokers` must
                      list each.
                    items:
                      maxLength: 259
                      type: string
                      x-kubernetes-validations:
                      - message: must be one host:port without a scheme, such as main.kafka.svc:9093
                        rule: self.matches('^([-._a-zA-Z0-9]+|\\[[0-9a-fA-F:]+\\]):[0-9]{1,5}$')
                    maxItems: 16
                    minItems: 1
                    type: array
                  compression:
                    description: A compression of Kafka's batches.
                    enum:
                    - none
                    - gzip
                    - snappy
                    - lz4
                    type: string
                  headers:
                    description: Headers to set. Each replaces the sender's header of that name.
                    items:
                      description: >-
                        A header of the requests, with exactly one of `value`, `secretRef` and
                        `expression`.
                      properties:
                        expression:
                          description: >-
                            CEL expression over `body`, `headers` and `query` that gives the value. With
                            null, the request has no such header.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        name:
                          description: >-
                            Name of the header. It can't be one that forwarding removes, such as `host` or
                            `x-forwarded-for`.
                          maxLength: 128
                          minLength: 1
                          pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                          type: string
                        secretRef:
                          description: Secret with the whole value, such as `Bearer` and a token.
                          properties:
                            key:
                              description: The key of the value; required if the Secret has several.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: The Secret's name.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                          required:
                          - name
                          type: object
                        value:
                          description: A fixed value.
                          maxLength: 4096
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "exactly one must be set: value, secretRef or expression"
                        rule: "[has(self.value), has(self.secretRef), has(self.expression)].filter(x, x).size() == 1"
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: at most 4 headers may have a secretRef
                      rule: self.filter(header, has(header.secretRef)).size() <= 4
                  maxRequestBytes:
                    description: "Largest request to the broker, in bytes, before compression. An event that needs a larger one becomes a dead letter. Default: 32 MiB. Azure Event Hubs needs 1000000."
                    maximum: 33554432.0
                    minimum: 16384.0
                    type: integer
                  plaintext:
                    description: Whether to connect without TLS.
                    type: boolean
                  sasl:
                    description: Login with a user name and a password.
                    properties:
                      mechanism:
                        description: SASL mechanism of the listener.
                        enum:
                        - plain
                        - scramSha256
                        - scramSha512
                        type: string
                      secretRef:
                        description: Secret with the keys `username` and `password`.
                        properties:
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - mechanism
                    - secretRef
                    type: object
                  tls:
                    description: Certificates for TLS, which is used unless `plaintext` is set.
                    properties:
                      ca:
                        description: "The only CAs trusted to verify the receiver's certificate. Default: the public ones."
                        properties:
                          secretRef:
                            description: Secret with the key `ca.crt`.
                            properties:
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      clientSecretRef:
                        description: "Secret with the keys `tls.crt` and `tls.key`: the certificate that gateways present to the receiver."
                        properties:
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                  topic:
                    description: Name of an existing topic.
                    maxLength: 249
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be the name of one topic: letters, digits, '.', '_' and '-'"
                      rule: self.matches('^[-._a-zA-Z0-9]*$') && self != '.' && self != '..'
                    - message: "topics that begin with __ are Kafka's own: name another one"
                      rule: "!self.startsWith('__')"
                required:
                - brokers
                - topic
                type: object
                x-kubernetes-validations:
                - message: "plaintext turns TLS off: remove it, or remove tls"
                  rule: "!has(self.tls) || !has(self.plaintext) || !self.plaintext"
              minSeverity:
                default: info
                description: Lowest severity of the Observations that are sent.
                enum:
                - critical
                - high
                - medium
                - low
                - info
                type: string
              nats:
                description: >-
                  A NATS subject that a `JetStream` stream stores. Like `http`, it gets the
                  requests of the Ingestors that name this Destination.
                properties:
                  handshakeFirst:
                    description: "Whether to begin with the TLS handshake, as a server with `handshake_first: true` expects."
                    type: boolean
                  headers:
                    description: Headers to set. Each replaces the sender's header of that name.
                    items:
                      description: >-
                        A header of the requests, with exactly one of `value`, `secretRef` and
                        `expression`.
                      properties:
                        expression:
                          description: >-
                            CEL expression over `body`, `headers` and `query` that gives the value. With
                            null, the request has no such header.
                          maxLength: 4096
                          minLength: 1
                          type: string
                        name:
                          description: >-
                            Name of the header. It can't be one that forwarding removes, such as `host` or
                            `x-forwarded-for`.
                          maxLength: 128
                          minLength: 1
                          pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                          type: string
                        secretRef:
                          description: Secret with the whole value, such as `Bearer` and a token.
                          properties:
                            key:
                              description: The key of the value; required if the Secret has several.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: The Secret's name.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                          required:
                          - name
                          type: object
                        value:
                          description: A fixed value.
                          maxLength: 4096
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-validations:
                      - message: "exactly one must be set: value, secretRef or expression"
                        rule: "[has(self.value), has(self.secretRef), has(self.expression)].filter(x, x).size() == 1"
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: at most 4 headers may have a secretRef
                      rule: self.filter(header, has(header.secretRef)).size() <= 4
                  plaintext:
                    description: Whether to connect without TLS.
                    type: boolean
                  secretRef:
                    description: "Secret with the login: the key `creds`, or `token`, or `username` and `password`."
                    properties:
                      name:
                        description: The Secret's name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  servers:
                    description: Servers, as `host:port`. The chart's `gateway.allowedBrokers` must list each.
                    items:
                      maxLength: 259
                      type: string
                      x-kubernetes-validations:
                      - message: must be one host:port without a scheme, such as main.kafka.svc:9093
                        rule: self.matches('^([-._a-zA-Z0-9]+|\\[[0-9a-fA-F:]+\\]):[0-9]{1,5}$')
                    maxItems: 16
                    minItems: 1
                    type: array
                  subject:
                    description: Subject of the messages, such as `hooks.stripe`. A stream must cover it.
                    maxLength: 255
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "must be one subject, such as hooks.stripe: ASCII without spaces, wildcards and empty parts"
                      rule: self.matches('^[!-~]*$') && self.matches('^[^.*>]+([.][^.*>]+)*$')
                    - message: "subjects that begin with $ or _INBOX carry the commands and replies of NATS: name another one"
                      rule: "!self.startsWith('$') && !self.startsWith('_INBOX')"
                    - message: "is no template: put the fixed beginning here, and the rest into tokens, such as [body.type]"
                      rule: "!self.contains('{{ "{{" }}')"
                  tls:
                    description: Certificates for TLS, which is used unless `plaintext` is set.
                    properties:
                      ca:
                        description: "The only CAs trusted to verify the receiver's certificate. Default: the public ones."
                        properties:
                          secretRef:
                            description: Secret with the key `ca.crt`.
                            properties:
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      clientSecretRef:
                        description: "Secret with the keys `tls.crt` and `tls.key`: the certificate that gateways present to the receiver."
                        properties:
                          name:
                            description: The Secret's name.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                            type: string
                        required:
                        - name
                        type: object
                    type: object
                  tokens:
                    description: >-
                      CEL expression over `body`, `headers` and `query` that gives a list of strings
                      or integers. Each is appended to `subject` as one token.
                    maxLength: 4096
                    minLength: 1
                    type: string
                required:
                - servers
                - subject
                type: object
                x-kubernetes-validations:
                - message: "plaintext turns TLS off: remove it, or remove tls"
                  rule: "!has(self.tls) || !has(self.plaintext) || !self.plaintext"
                - message: "handshakeFirst is about TLS, which plaintext turns off: remove one of the two"
                  rule: "!has(self.handshakeFirst) || !self.handshakeFirst || !has(self.plaintext) || !self.plaintext"
              onlyNew:
                description: "Whether to send only new Observations that `minSeverity` and `when` select. Otherwise the receiver also hears when a finding or a proposal changes or ends, and gets the end of all that it was told of. Default: true with `webhook.body` or `pagerDuty.key`, else false."
                type: boolean
              pagerDuty:
                description: "A PagerDuty service: each Observation is an event of its Events API v2."
                properties:
                  key:
                    description: "CEL expression over `event` that gives the incident's key: Observations with the same key belong to one incident. The cluster's name, if it has one, is put before it. Default: the cluster, the namespace, source and resource, and what names the alert: `details.fingerprint`, else `details.alertname` with `details.labels`. The event type is part of it, too, unless `ended` or `resolveIf` is set and the alert or its resource has a name. A finding or a proposal has the cluster, the namespace, the source and its `lifecycle.id`."
                    maxLength: 4096
                    minLength: 1
                    type: string
                  resendSince:
                    description: >-
                      Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored
                      Observations that were created or have changed since then are sent again. An incident
                      that is resolved may page once more.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  resolveIf:
                    description: "CEL expression over `event`. Where it is true, the Observation resolves the incident, and is sent whatever its severity. Default: where `event.ended` is true; `minSeverity` then also applies to resolving events. It isn't asked about the end of a finding or a proposal, nor about an end that is sent only because its beginning was."
                    maxLength: 4096
                    minLength: 1
                    type: string
                  secretRef:
                    description: Secret with the integration key.
                    properties:
                      key:
                        description: The key of the value; required if the Secret has several.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      name:
                        description: The Secret's name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  url:
                    default: https://events.pagerduty.com/v2/enqueue
                    description: >-
                      The URL of the Events API; accounts in the EU have
                      `https://events.eu.pagerduty.com/v2/enqueue`. The namespace's annotation `zen.io/deliver-to` must list other
                      hosts.
                    maxLength: 2048
                    minLength: 1
                    pattern: ^https?://[^/?#@ ]+([/?][^# ]*)?$
                    type: string
                required:
                - secretRef
                type: object
              slack:
                description: >-
                  A channel in Slack, or in a Slack-compatible chat. Mattermost shows only their
                  titles and links.
                properties:
                  resendSince:
                    description: >-
                      Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored
                      Observations that were created or have changed since then are sent again.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  secretRef:
                    description: >-
                      Secret with the channel's URL. Everybody who knows this URL can write to the
                      channel.
                    properties:
                      key:
                        description: The key of the value; required if the Secret has several.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      name:
                        description: The Secret's name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - secretRef
                type: object
              subscribers:
                description: >-
                  Ingestors of other namespaces that name this Destination in
                  `source.subscription`. Like `http`, they get the requests of the Ingestors that name it in
                  `output.destinations`.
                properties:
                  allNamespaces:
                    description: >-
                      Confirms that all namespaces are meant. An update needs it to turn a selector
                      with terms into `{}`, and it is valid only beside `{}`.
                    type: boolean
                  namespaceSelector:
                    description: >-
                      Admits further namespaces by their labels; `{}` admits all. Use labels that
                      teams can't set themselves.
                    properties:
                      matchExpressions:
                        description: Further requirements for the Namespace's labels.
                        items:
                          description: A requirement for one label.
                          properties:
                            key:
                              description: Key of the label.
                              maxLength: 317
                              minLength: 1
                              type: string
                            operator:
                              description: Relation of the label to `values`.
                              enum:
                              - In
                              - NotIn
                              - Exists
                              - DoesNotExist
                              type: string
                            values:
                              description: Values for `In` and `NotIn`.
                              items:
                                maxLength: 63
                                type: string
                              maxItems: 64
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                          x-kubernetes-validations:
                          - message: In and NotIn need values, and Exists and DoesNotExist take none
                            rule: >-
                              (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values) &&
                              self.values.size() > 0)
                        maxItems: 64
                        nullable: true
                        type: array
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        additionalProperties:
                          maxLength: 63
                          nullable: true
                          type: string
                        description: Labels that the Namespace must have, with these values.
                        maxProperties: 64
                        nullable: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                    x-kubernetes-validations:
                    - message: can have only matchLabels and matchExpressions, and neither may be null
                      rule: "dyn(self).size() == (has(self.matchLabels) && dyn(self.matchLabels) != null ? 1 : 0) + (has(self.matchExpressions) && dyn(self.matchExpressions) != null ? 1 : 0)"
                    - message: "a label in matchLabels has no value: give it one, or write '' for an empty one"
                      rule: "!has(self.matchLabels) || dyn(self.matchLabels) == null || self.matchLabels.all(key, dyn(self.matchLabels[key]) != null)"
                    - message: "has no terms, which would admit every namespace: add one, or write `namespaceSelector: {}` to admit all"
                      rule: >-
                        dyn(self).size() == 0 || has(self.matchLabels) && dyn(self.matchLabels) != null
                        && self.matchLabels.size() > 0 || has(self.matchExpressions) &&
                        dyn(self.matchExpressions) != null && self.matchExpressions.size() > 0
                  namespaces:
                    description: Names of namespaces that are admitted.
                    items:
                      maxLength: 63
                      minLength: 1
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                      type: string
                    maxItems: 1000
                    type: array
                    x-kubernetes-list-type: set
                  when:
                    description: "CEL expression over `body`, `headers`, `query`, `subscriber.namespace` and `subscriber.labels`. A team gets an event only where it is true. If it fails, that team doesn't get the event, which becomes a dead letter for it alone. Default: every event."
                    maxLength: 4096
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "say who may subscribe: set namespaces or namespaceSelector. `namespaceSelector: {}` admits all"
                  rule: has(self.namespaces) || has(self.namespaceSelector)
                - message: "allNamespaces is valid only beside `namespaceSelector: {}`: remove it, or empty the selector"
                  rule: "!has(self.allNamespaces) || !self.allNamespaces || has(self.namespaceSelector) && dyn(self.namespaceSelector).size() == 0"
                - message: "this update removes all terms of namespaceSelector, which would admit every namespace: keep a term, or confirm it with `allNamespaces: true`"
                  rule: "!has(oldSelf.namespaceSelector) || dyn(oldSelf.namespaceSelector).size() == 0 || !has(self.namespaceSelector) || dyn(self.namespaceSelector).size() > 0 || has(self.allNamespaces) && self.allNamespaces"
              teams:
                description: >-
                  A Microsoft Teams channel. A Teams workflow posts each message that its webhook
                  receives.
                properties:
                  resendSince:
                    description: >-
                      Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored
                      Observations that were created or have changed since then are sent again.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  secretRef:
                    description: >-
                      Secret with the channel's URL. Everybody who knows this URL can write to the
                      channel.
                    properties:
                      key:
                        description: The key of the value; required if the Secret has several.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      name:
                        description: The Secret's name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                required:
                - secretRef
                type: object
              webhook:
                description: "Any HTTP endpoint: it gets each Observation as a `CloudEvent` in JSON."
                properties:
                  batch:
                    description: Sends up to this many Observations in one request, as a list of events.
                    maximum: 100.0
                    minimum: 1.0
                    type: integer
                  body:
                    description: "CEL expression over `event` that gives the JSON to send. Default: a `CloudEvent` with the Observation."
                    maxLength: 4096
                    minLength: 1
                    type: string
                  resendSince:
                    description: >-
                      Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored
                      Observations that were created or have changed since then are sent again, with the same
                      ids.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  secretRef:
                    description: Secret with the URL, for an endpoint where everybody who knows the URL can send.
                    properties:
                      key:
                        description: The key of the value; required if the Secret has several.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                      name:
                        description: The Secret's name.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                        type: string
                    required:
                    - name
                    type: object
                  sign:
                    description: >-
                      Signature of the requests, with the same settings as an entry of an Ingestor's
                      `auth`, but not `mtls` or `sns`. Another Zen Fabric can verify the requests with
                      the same entry.
                    properties:
                      apiKey:
                        description: A shared key in a header, or in the URL's query.
                        properties:
                          header:
                            description: The header that carries the key.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          query:
                            description: >-
                              Parameter of the URL's query that carries the key, for senders that can't set a
                              header. It is neither stored nor forwarded, but proxies may log it.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-._A-Za-z0-9]+$
                            type: string
                          secretRef:
                            description: Secret with the keys. A value `sha256:<hex>` is the hash of a key.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                        x-kubernetes-validations:
                        - fieldPath: .header
                          message: "say where the key is: set either header or query"
                          rule: has(self.header) != has(self.query)
                      basic:
                        description: User and password in `Authorization` (HTTP Basic).
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      bitbucket:
                        description: "Bitbucket, Cloud and Data Center: HMAC-SHA256 of the body in `X-Hub-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      github:
                        description: "GitHub: HMAC-SHA256 of the body in `X-Hub-Signature-256`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      gitlabToken:
                        description: >-
                          GitLab's secret token in `X-Gitlab-Token`. For GitLab's signing token use
                          `standardWebhooks`.
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      hmac:
                        description: A configurable HMAC.
                        properties:
                          algorithm:
                            default: sha256
                            description: "Hash function; `sha1` only with `allowSha1: true`."
                            enum:
                            - sha1
                            - sha256
                            - sha512
                            type: string
                          allowSha1:
                            description: "Must be true to allow `algorithm: sha1`, which is weak."
                            type: boolean
                          allowUnsignedBody:
                            description: >-
                              Must be true if `template` has no `{body}`. Whoever has seen a request can then
                              change all that isn't signed.
                            type: boolean
                          encoding:
                            default: hex
                            description: Encoding of the signature.
                            enum:
                            - hex
                            - base64
                            - base64url
                            - base64urlUnpadded
                            type: string
                          header:
                            description: >-
                              The header that carries the signature, or several, separated by commas,
                              semicolons or spaces.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          idHeader:
                            description: >-
                              Header with the delivery's id, by which repeated deliveries are recognised. It
                              is required if the template names `{id}`.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          keyEncoding:
                            description: Form of a shared key in its Secret.
                            enum:
                            - text
                            - hex
                            type: string
                          prefix:
                            description: Text before the signature in its header, such as `sha256=`.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          publicUrl:
                            description: "Part of `{url}` before the path, such as `https://hooks.example.com`. Default: the gateway's public URL."
                            maxLength: 512
                            minLength: 1
                            pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                            type: string
                          secretRef:
                            description: Secret with the shared keys. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          separator:
                            description: Text between the values in a header.
                            enum:
                            - ","
                            - ;
                            - ", "
                            type: string
                          signatureField:
                            description: >-
                              JSON pointer to the signature in the body, such as `/signature/signature`,
                              instead of `header`.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          template:
                            description: "Template of the signed text. `{body}` stands for the raw body, `{timestamp}` and `{id}` for the headers named below, `{method}`, `{path}` (with the query) and `{url}` for those of the request, `{decodedUrl}` for the URL with the escapes of `:/?@!$'()*,;` decoded, and `{field:/a/b}` for a field of the JSON body. Default: `{body}`."
                            maxLength: 1024
                            minLength: 1
                            type: string
                          timestampField:
                            description: JSON pointer to `{timestamp}` in the body, instead of `timestampHeader`.
                            maxLength: 256
                            minLength: 2
                            pattern: ^(/([^/~{}]|~[01])+)+$
                            type: string
                          timestampFormat:
                            description: Format of a signed time.
                            enum:
                            - seconds
                            - milliseconds
                            - rfc3339
                            - rfc3339WithoutZone
                            type: string
                          timestampHeader:
                            description: >-
                              Header with the time of the signature, in Unix seconds or milliseconds or as
                              RFC 3339. It is required if the template names `{timestamp}`, and may be the
                              signature's own header.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          timestampPrefix:
                            description: "Text before the time in the header `timestampHeader`, if that header is a list. Default: `t=` if this is also the signature's header, else nothing."
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          toleranceSeconds:
                            description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                            maximum: 259200.0
                            minimum: 1.0
                            type: integer
                        required:
                        - secretRef
                        type: object
                        x-kubernetes-validations:
                        - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                          rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                        - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                          rule: >-
                            (has(self.timestampHeader) || has(self.timestampField)) == (has(self.template)
                            && self.template.contains('{timestamp}'))
                        - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                          rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                        - message: toleranceSeconds needs timestampHeader
                          rule: "!has(self.toleranceSeconds) || (has(self.timestampHeader) || has(self.timestampField))"
                        - fieldPath: .header
                          message: "say where the signature is: set either header or signatureField"
                          rule: has(self.header) != has(self.signatureField)
                        - message: "sha1 is weak and is used only with allowSha1: true"
                          rule: self.algorithm != 'sha1' || (has(self.allowSha1) && self.allowSha1)
                        - message: idHeader must be another header than the signature's
                          rule: "!has(self.idHeader) || !has(self.header) || self.idHeader.lowerAscii() != self.header.lowerAscii()"
                        - message: timestampPrefix needs timestampHeader
                          rule: "!has(self.timestampPrefix) || has(self.timestampHeader)"
                        - message: "prefix is needed where time and signature share a header: it says which value is the signature, such as v1="
                          rule: >-
                            has(self.prefix) || !has(self.timestampHeader) || !has(self.header) ||
                            self.timestampHeader.lowerAscii() != self.header.lowerAscii()
                      httpSignature:
                        description: >-
                          A signed request (HTTP Message Signatures, RFC 9421) whose `Content-Digest` is
                          signed, too.
                        properties:
                          algorithms:
                            description: "Allowed signature algorithms, the preferred one first. A key that names no algorithm is used with the first that fits it. Default: all, `rsa-pss-sha512` before `rsa-v1_5-sha256`."
                            items:
                              description: >-
                                A signature algorithm of signed HTTP requests (RFC 9421). The names are those
                                of the signature's parameter `alg`.
                              enum:
                              - ed25519
                              - ecdsa-p256-sha256
                              - ecdsa-p384-sha384
                              - rsa-pss-sha512
                              - rsa-v1_5-sha256
                              - hmac-sha256
                              type: string
                            maxItems: 6
                            type: array
                            x-kubernetes-list-type: set
                          components:
                            default:
                            - "@method"
                            - "@target-uri"
                            description: "Parts of the request that the signature must cover besides `content-digest`. `@target-uri` may be covered in parts: `@authority`, `@path` and `@query`."
                            items:
                              maxLength: 128
                              minLength: 1
                              pattern: ^@?[-!#$%&'*+.^_`|~0-9a-z]+$
                              type: string
                            maxItems: 16
                            type: array
                            x-kubernetes-list-type: set
                          keys:
                            description: Keys of the senders.
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          maxAgeSeconds:
                            default: 300
                            description: "Maximum age of the signature, in seconds: the difference between its parameter `created` and the current time."
                            maximum: 3600.0
                            minimum: 1.0
                            type: integer
                          tag:
                            description: Value that the signature's parameter `tag` must have.
                            maxLength: 255
                            minLength: 1
                            type: string
                        required:
                        - keys
                        type: object
                      jwt:
                        description: A JSON Web Token, such as those of GitHub Actions and Google Pub/Sub.
                        properties:
                          algorithms:
                            default:
                            - RS256
                            - ES256
                            - EdDSA
                            description: >-
                              Allowed signature algorithms, the preferred one first. A key that names no
                              algorithm is used with the first that fits it.
                            items:
                              description: >-
                                A signature algorithm of JSON Web Tokens. The names are those of the token's
                                header `alg`.
                              enum:
                              - RS256
                              - RS384
                              - RS512
                              - PS256
                              - PS384
                              - PS512
                              - ES256
                              - ES384
                              - EdDSA
                              - HS256
                              type: string
                            maxItems: 10
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                          audiences:
                            description: Accepted audiences. The token's claim `aud` must have one of them.
                            items:
                              maxLength: 2048
                              minLength: 1
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                          claims:
                            description: Claims that the token must have, each with one of the listed values.
                            items:
                              description: A claim that a token must have, and its accepted values.
                              properties:
                                name:
                                  description: The claim's name, such as `repository`.
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                values:
                                  description: >-
                                    Accepted values. The token's claim must be one of them, or a list with one of
                                    them. Numbers and booleans are compared as they are written, such as `true`.
                                  items:
                                    maxLength: 2048
                                    type: string
                                  maxItems: 16
                                  minItems: 1
                                  type: array
                                  x-kubernetes-list-type: set
                              required:
                              - name
                              - values
                              type: object
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - name
                            x-kubernetes-list-type: map
                          header:
                            description: "HTTP header that contains only the token. Default: `Authorization`, with `Bearer` before the token."
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          issuer:
                            description: Issuer of the token. The token's claim `iss` must be equal, byte by byte.
                            maxLength: 2048
                            minLength: 1
                            type: string
                          keys:
                            description: Public keys of the issuer, or the secret that it shares with you.
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          singleUse:
                            description: >-
                              Whether a token is valid for one event only. It must then have a `jti`, which
                              is the delivery's id.
                            type: boolean
                          skewSeconds:
                            default: 120
                            description: >-
                              Largest tolerated difference between the issuer's clock and the gateway's, in
                              seconds.
                            maximum: 600.0
                            minimum: 0.0
                            type: integer
                          tenantClaim:
                            description: >-
                              The claim that names the tenant. A token whose tenant is not the Ingestor's
                              namespace gets 403.
                            maxLength: 253
                            minLength: 1
                            type: string
                          type:
                            description: Type that the token's header `typ` must name, such as `at+jwt`.
                            maxLength: 64
                            minLength: 1
                            type: string
                        required:
                        - audiences
                        - issuer
                        - keys
                        type: object
                        x-kubernetes-validations:
                        - message: "HS256 needs keys.secretRef, and no other algorithm beside it: whoever verifies with a shared secret could sign with it, too"
                          rule: "!has(self.algorithms) || !self.algorithms.exists(a, a == 'HS256') || (has(self.keys.secretRef) && self.algorithms.size() == 1)"
                      mtls:
                        description: A client certificate (mutual TLS).
                        properties:
                          ca:
                            description: CA certificates that verify the senders' certificates.
                            properties:
                              configMapRef:
                                description: A `ConfigMap` with CA certificates in PEM.
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: >-
                                  A Secret with CA certificates in PEM, such as the `ca.crt` of a Secret that
                                  cert-manager writes.
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: configMapRef or secretRef"
                              rule: has(self.configMapRef) != has(self.secretRef)
                          dnsNames:
                            description: >-
                              Accepted DNS names of the certificate, compared case-insensitively. If
                              `dnsNames`, `uris` or `emailAddresses` has entries, the certificate must match one of
                              them.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          emailAddresses:
                            description: >-
                              Accepted email addresses of the certificate. One match in `dnsNames`, `uris` or
                              `emailAddresses` is enough.
                            items:
                              maxLength: 320
                              minLength: 3
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                          uris:
                            description: >-
                              Accepted URIs of the certificate, such as SPIFFE ids. One match in `dnsNames`,
                              `uris` or `emailAddresses` is enough.
                            items:
                              maxLength: 2048
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                            x-kubernetes-list-type: set
                        required:
                        - ca
                        type: object
                      none:
                        description: No verification at all; the Ingestor carries the condition `Unauthenticated`.
                        type: object
                      pagerduty:
                        description: "PagerDuty, webhooks V3: HMAC-SHA256 of the body in `X-PagerDuty-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      paypal:
                        description: "PayPal: its signature of the transmission. The gateway fetches the certificate from PayPal."
                        properties:
                          allowUnsignedBody:
                            description: "Must be true: whoever has seen a request can make another body with the same CRC-32."
                            type: boolean
                          sandbox:
                            description: Whether the requests come from PayPal's sandbox, and not from live accounts.
                            type: boolean
                          webhookId:
                            description: The id that PayPal has given the webhook.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[-_A-Za-z0-9]+$
                            type: string
                        required:
                        - webhookId
                        type: object
                        x-kubernetes-validations:
                        - message: "PayPal signs only a CRC-32 of the body, which another body can match: set allowUnsignedBody: true"
                          rule: has(self.allowUnsignedBody) && self.allowUnsignedBody
                      publicKey:
                        description: >-
                          A configurable signature by the sender's private key, as of SendGrid, Discord
                          and Telnyx.
                        properties:
                          algorithm:
                            description: Algorithm of the signature.
                            enum:
                            - ed25519
                            - ecdsa-p256-sha256
                            type: string
                          allowUnsignedBody:
                            description: >-
                              Must be true if `template` has no `{body}`. Whoever has seen a request can then
                              change all that isn't signed.
                            type: boolean
                          encoding:
                            default: hex
                            description: Encoding of the signature.
                            enum:
                            - hex
                            - base64
                            - base64url
                            - base64urlUnpadded
                            type: string
                          header:
                            description: The header that carries the signature.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          idHeader:
                            description: Header with `{id}`, by which repeated deliveries are recognised.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          keys:
                            description: "Public keys of the sender: a JWKS, PEM, or in a `ConfigMap` or Secret also hexadecimal or base64."
                            properties:
                              configMapRef:
                                description: "A `ConfigMap` with public keys: as a JWKS, or each in PEM under its key id."
                                properties:
                                  key:
                                    description: "One key of the `ConfigMap`; absent: all of them."
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    type: string
                                  name:
                                    description: The `ConfigMap`'s name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              secretRef:
                                description: "A Secret with public or shared keys: as a JWKS, or each under its key id, in PEM or as a bare secret of at least 32 bytes."
                                properties:
                                  key:
                                    description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                    items:
                                      maxLength: 253
                                      minLength: 1
                                      pattern: ^[-._a-zA-Z0-9]+$
                                      type: string
                                    maxItems: 16
                                    maxLength: 253
                                    minItems: 1
                                    minLength: 1
                                    pattern: ^[-._a-zA-Z0-9]+$
                                    x-kubernetes-preserve-unknown-fields: true
                                  name:
                                    description: The Secret's name.
                                    maxLength: 253
                                    minLength: 1
                                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                    type: string
                                required:
                                - name
                                type: object
                              url:
                                description: >-
                                  URL of a JSON Web Key Set (JWKS), with `https://`. The gateway fetches it every
                                  10 minutes, and when a request names an unknown key.
                                maxLength: 2048
                                minLength: 9
                                pattern: ^https://[!-~]+$
                                type: string
                            type: object
                            x-kubernetes-validations:
                            - message: "exactly one must be set: url, configMapRef or secretRef"
                              rule: "[has(self.url), has(self.configMapRef), has(self.secretRef)].filter(x, x).size() == 1"
                          prefix:
                            description: Text before the signature in its header.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          template:
                            description: "Template of the signed text, as for `hmac`. Default: `{body}`."
                            maxLength: 1024
                            minLength: 1
                            type: string
                          timestampFormat:
                            description: Format of a signed time.
                            enum:
                            - seconds
                            - milliseconds
                            - rfc3339
                            - rfc3339WithoutZone
                            type: string
                          timestampHeader:
                            description: Header with `{timestamp}`. It may be the signature's own header.
                            maxLength: 128
                            minLength: 1
                            pattern: ^[-!#$%&'*+.^_`|~0-9A-Za-z]+$
                            type: string
                          timestampPrefix:
                            description: "Text before the time in its header. Default: `t=` in the signature's header, else nothing."
                            maxLength: 64
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                          toleranceSeconds:
                            description: "Largest difference between the timestamp and the current time, in seconds. Above 3600, it may not exceed `idempotency.window`. Default: 300."
                            maximum: 259200.0
                            minimum: 1.0
                            type: integer
                        required:
                        - algorithm
                        - header
                        - keys
                        type: object
                        x-kubernetes-validations:
                        - message: "template must name {body}: else the signature does not cover what is accepted. If the sender signs no more, set allowUnsignedBody: true"
                          rule: "!has(self.template) || self.template.contains('{body}') || (has(self.allowUnsignedBody) && self.allowUnsignedBody)"
                        - message: "timestampHeader is needed where template names {timestamp}, and only there: a timestamp that is not signed proves nothing"
                          rule: >-
                            has(self.timestampHeader) == (has(self.template) &&
                            self.template.contains('{timestamp}'))
                        - message: "idHeader is needed where template names {id}, and only there: idempotency.header names an id that is not signed"
                          rule: has(self.idHeader) == (has(self.template) && self.template.contains('{id}'))
                        - message: toleranceSeconds needs timestampHeader
                          rule: "!has(self.toleranceSeconds) || has(self.timestampHeader)"
                      shopify:
                        description: "Shopify: HMAC-SHA256 of the body in `X-Shopify-Hmac-Sha256`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      slack:
                        description: "Slack: HMAC-SHA256 of time and body in `X-Slack-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      sns:
                        description: "Amazon SNS: notifications of topics that you name. The gateway confirms their subscriptions by itself."
                        properties:
                          maxAgeSeconds:
                            default: 3600
                            description: Maximum age of a notification, in seconds. SNS can be told to retry for an hour.
                            maximum: 86400.0
                            minimum: 60.0
                            type: integer
                          topicArns:
                            description: >-
                              ARNs of the accepted topics, such as
                              `arn:aws:sns:eu-west-1:123456789012:alerts`.
                            items:
                              maxLength: 512
                              minLength: 20
                              pattern: ^arn:(aws|aws-cn|aws-eusc|aws-us-gov):sns:[-a-z0-9]+:[0-9]{12}:[-_.A-Za-z0-9]+$
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                        required:
                        - topicArns
                        type: object
                      standardWebhooks:
                        description: "Standard Webhooks, also with Svix headers and for GitLab's signing token: `v1` and `v1a` signatures over id, timestamp and body."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      stripe:
                        description: "Stripe: HMAC-SHA256 of time and body in `Stripe-Signature`."
                        properties:
                          secretRef:
                            description: >-
                              Secret with the tokens, keys or passwords that are accepted. Several may be
                              valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      twilio:
                        description: "Twilio: HMAC-SHA1 of the URL and the form in `X-Twilio-Signature`."
                        properties:
                          publicUrl:
                            description: "Part of the URL before `/hooks` that Twilio calls, such as `https://hooks.example.com`. Default: the gateway's public URL."
                            maxLength: 512
                            minLength: 1
                            pattern: ^https?://[^/?#@ ]+(/[^?# ]*)?$
                            type: string
                          secretRef:
                            description: Secret with the account's auth tokens. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - secretRef
                        type: object
                      zen:
                        description: "The envelope `zen-v1` for your own senders: an HMAC-SHA256 that covers method, URL, tenant, time, nonce and body."
                        properties:
                          secretRef:
                            description: Secret with the shared keys. Several may be valid at once.
                            properties:
                              key:
                                description: "Name of the key in the Secret whose value is accepted, or a list of such names. Default: the values of all keys; if the Secret has several, only values that look randomly generated."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  pattern: ^[-._a-zA-Z0-9]+$
                                  type: string
                                maxItems: 16
                                maxLength: 253
                                minItems: 1
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                x-kubernetes-preserve-unknown-fields: true
                              name:
                                description: The Secret's name.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                                type: string
                            required:
                            - name
                            type: object
                          tenant:
                            description: "Tenant that a request must name in its header `X-Tenant-Id`; others get 403. Default: the Ingestor's namespace."
                            maxLength: 253
                            minLength: 1
                            pattern: ^[!-~]+$
                            type: string
                        required:
                        - secretRef
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: "exactly one scheme must be set: apiKey, basic, bitbucket, github, gitlabToken, hmac, httpSignature, jwt, mtls, none, pagerduty, paypal, publicKey, shopify, slack, sns, standardWebhooks, stripe, twilio, zen"
                      rule: "[has(self.apiKey), has(self.basic), has(self.bitbucket), has(self.github), has(self.gitlabToken), has(self.hmac), has(self.httpSignature), has(self.jwt), has(self.mtls), has(self.none), has(self.pagerduty), has(self.paypal), has(self.publicKey), has(self.shopify), has(self.slack), has(self.sns), has(self.standardWebhooks), has(self.stripe), has(self.twilio), has(self.zen)].filter(x, x).size() == 1"
                  url:
                    description: URL of the endpoint, with `https://`.
                    maxLength: 2048
                    minLength: 1
                    pattern: ^https?://[^/?#@ ]+([/?][^# ]*)?$
                    type: string
                type: object
                x-kubernetes-validations:
                - message: exactly one of url and secretRef must be set
                  rule: has(self.url) != has(self.secretRef)
                - message: "with secretRef the URL is the credential: remove sign"
                  rule: "!has(self.secretRef) || !has(self.sign)"
                - message: "body is evaluated for each Observation: remove batch"
                  rule: "!has(self.body) || !has(self.batch)"
              when:
                description: >-
                  CEL expression over `event`, the Observation's `spec`, and `namespaceLabels`,
                  the labels of its resource's namespace. An Observation is sent only where it is
                  true. If it fails, the Observation is skipped, and counted in `status.whenFailed`.
                maxLength: 4096
                minLength: 1
                type: string
            type: object
            x-kubernetes-validations:
            - message: "exactly one receiver must be set: slack, teams, pagerDuty, webhook, http, kafka, nats, subscribers"
              rule: "[has(self.slack), has(self.teams), has(self.pagerDuty), has(self.webhook), has(self.http), has(self.kafka), has(self.nats), has(self.subscribers)].filter(x, x).size() == 1"
            - message: "when, allNamespaces and minSeverity choose Observations, and this receiver gets the events of Ingestors that name it: set when in their output.destinations"
              rule: "!(has(self.http) || has(self.kafka) || has(self.nats)) || (!has(self.when) && !(has(self.allNamespaces) && self.allNamespaces) && self.minSeverity == 'info')"
            - message: "when, allNamespaces and minSeverity choose Observations, and subscribers get the events of Ingestors: use subscribers.when and subscribers.namespaceSelector"
              rule: "!has(self.subscribers) || (!has(self.when) && !(has(self.allNamespaces) && self.allNamespaces) && self.minSeverity == 'info')"
            - message: "onlyNew chooses Observations, and this receiver gets the events of Ingestors: remove it"
              rule: "!has(self.onlyNew) || !(has(self.http) || has(self.kafka) || has(self.nats) || has(self.subscribers))"
          status:
            default:
              observedGeneration: -1
            description: State of the Destination, as Zen Fabric reports it.
            properties:
              awaitedJournals:
                description: >-
                  The journals that may have ordered events for the Destination. While one is
                  silent, later events wait.
                items:
                  description: >-
                    A journal that may have ordered events for the Destination, so that later ones
                    wait while it is silent.
                  properties:
                    gateway:
                      description: "Name of the journal, as `zen-fabric abandon` takes it: that of its gateway's Pod, with `-local` for the volume of a gateway with a store."
                      maxLength: 253
                      type: string
                    givenUp:
                      description: >-
                        Whether no event waits for it any more, because of `waitForGateway` or
                        `zen-fabric abandon`.
                      type: boolean
                    heldLanes:
                      description: "Set if its gateway has stopped as planned: the lanes in which it has left events, as a bitmap in hexadecimal. Only those wait."
                      maxLength: 256
                      type: string
                    log:
                      description: "Id of the journal. Absent: the core knows of it only from other gateways."
                      maxLength: 16
                      type: string
                    replaced:
                      description: >-
                        Whether its gateway has come back with another journal, as after the loss of
                        its volume.
                      type: boolean
                    silentSince:
                      description: "Since when it hasn't answered. Absent: for less than a minute."
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    stored:
                      description: Whether it is in the store.
                      type: boolean
                  required:
                  - gateway
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-type: atomic
              awaySubscribers:
                description: >-
                  Former `subscribers` that are deleted, disabled or no longer admitted. Events
                  wait for each for an hour.
                items:
                  description: A subscriber that was `Ready`, and isn't now.
                  properties:
                    name:
                      description: "`namespace/name` of the Ingestor."
                      maxLength: 317
                      type: string
                    since:
                      description: When it stopped being `Ready`.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                  required:
                  - name
                  - since
                  type: object
                maxItems: 1000
                type: array
                x-kubernetes-list-type: atomic
              conditions:
                description: >-
                  Conditions of the types Accepted and Ready, and Reconciling or Stalled while
                  the spec isn't applied.
                items:
                  description: One aspect of the state.
                  properties:
                    lastTransitionTime:
                      description: When `status` last changed.
                      format: date-time
                      maxLength: 35
                      pattern: >-
                        ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                      type: string
                    message:
                      description: Human-readable explanation.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The generation of the spec that this is about.
                      minimum: 0.0
                      type: integer
                    reason:
                      description: Machine-readable reason, in one word.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: Whether it holds.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: Which aspect, such as Accepted, Ready, Degraded, Reconciling or Stalled.
                      maxLength: 316
                      pattern: >-
                        ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              lastNoticeTime:
                description: >-
                  When a chat or PagerDuty last got a notice with the count of `whenFailed`. The
                  next comes an hour later at the earliest.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              newest:
                description: >-
                  Creation time of the newest Observation that `source` covers, or a later time
                  up to which it covers all changes. It tells which Observations are new if the API
                  server has forgotten the position in `source`.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              observedGeneration:
                description: >-
                  Generation of the spec that this status describes; -1 until a core has seen the
                  object.
                minimum: -1.0
                type: integer
              orphanedBacklog:
                description: >-
                  Number of events that still wait for the receiver, although their Ingestors are
                  deleted.
                maximum: 9007199254740991.0
                minimum: 1.0
                type: integer
              orphanedDeadLetters:
                description: >-
                  Number of dead letters that nobody has retried or cancelled, and whose
                  Ingestors are deleted or renamed.
                maximum: 9007199254740991.0
                minimum: 1.0
                type: integer
              owner:
                description: The core that follows the Observations and writes this status.
                properties:
                  epoch:
                    description: Version of the `ShardMap` that assigned the object's bucket (shard) to the core.
                    maximum: 4503599627370495.0
                    minimum: 0.0
                    type: integer
                  holder:
                    description: >-
                      Name of the core's Pod, and number of this run of the core, as
                      `pod#incarnation`.
                    maxLength: 270
                    minLength: 3
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*#[1-9][0-9]*$
                    type: string
                  podUID:
                    description: UID of the core's Pod.
                    maxLength: 128
                    minLength: 1
                    type: string
                required:
                - epoch
                - holder
                - podUID
                type: object
              recentNews:
                description: >-
                  Hashes of the latest messages that `source` covers and that have a `lifecycle`.
                  By them, a core that takes over tells a change from a later write of the same
                  Observation.
                maxLength: 2048
                type: string
              refused:
                description: >-
                  Observations that the receiver has refused. They are skipped, and only
                  `resendSince` sends them again.
                properties:
                  answer:
                    description: >-
                      Why the last Observation was skipped, such as the receiver's HTTP status. It
                      has no text of a response.
                    maxLength: 400
                    type: string
                  count:
                    description: Number of refused Observations.
                    maximum: 9007199254740991.0
                    minimum: 1.0
                    type: integer
                  last:
                    description: Last refused Observation, as `namespace/name`.
                    maxLength: 507
                    type: string
                  lastTime:
                    description: When the last refused Observation was skipped.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                required:
                - answer
                - count
                - last
                type: object
              resentSince:
                description: Value of the receiver's `resendSince` for which sending again has begun.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              resumedAt:
                description: >-
                  Time at which a Destination for forwarded events was last enabled again. For
                  `failingAfter`, waiting counts from then.
                format: date-time
                maxLength: 35
                pattern: >-
                  ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                type: string
              sent:
                default: 0
                description: Number of Observations or forwarded events that the receiver has accepted.
                maximum: 9007199254740991.0
                minimum: 0.0
                type: integer
              source:
                description: Position in the stream of Observations up to which all of them are sent.
                properties:
                  behindSince:
                    description: "Time since which the progress is behind the changes or log lines of the cluster. Absent: it is up to date."
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  gaps:
                    default: 0
                    description: Number of periods in which changes may have been missed.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  lastGap:
                    description: Last period in which changes may have been missed.
                    properties:
                      missed:
                        description: Kind of changes or log lines that may have been missed.
                        enum:
                        - Replaced
                        - Restored
                        - Deletions
                        - TooLarge
                        - Lines
                        - Containers
                        type: string
                      since:
                        description: Start of the period. Nothing was missed before it.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                      until:
                        description: End of the period. Nothing was missed after it.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    required:
                    - missed
                    - since
                    - until
                    type: object
                  lines:
                    description: Progress in the logs of containers. Absent if objects are followed.
                    properties:
                      ended:
                        description: >-
                          Containers that have ended for good and whose log lines are all accepted, as
                          `<Pod's uid>/<container>/<number of restarts>`.
                        items:
                          maxLength: 138
                          minLength: 1
                          type: string
                        maxItems: 1000
                        type: array
                        x-kubernetes-list-type: atomic
                      last:
                        description: The last line of each container's log that was accepted as an event.
                        items:
                          description: The last line of a container's log that was accepted as an event.
                          properties:
                            container:
                              description: The container's name.
                              maxLength: 63
                              minLength: 1
                              type: string
                            number:
                              default: 0
                              description: Number of earlier lines in the same log that have the same time.
                              maximum: 9007199254740991.0
                              minimum: 0.0
                              type: integer
                            pod:
                              description: The Pod's uid.
                              maxLength: 63
                              minLength: 1
                              type: string
                            restarts:
                              default: 0
                              description: Number of the container's restarts before it wrote this line.
                              maximum: 2147483647.0
                              minimum: 0.0
                              type: integer
                            time:
                              description: Time at which the container wrote the line, with nanoseconds.
                              maxLength: 40
                              minLength: 1
                              type: string
                          required:
                          - container
                          - pod
                          - time
                          type: object
                        maxItems: 500
                        type: array
                        x-kubernetes-list-type: atomic
                      since:
                        description: Time from which log lines count as events. Older lines are skipped.
                        format: date-time
                        maxLength: 35
                        pattern: >-
                          ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                        type: string
                    required:
                    - since
                    type: object
                  list:
                    description: >-
                      Progress in the list of all objects, which is read page by page before the
                      changes are watched.
                    properties:
                      token:
                        description: The API server's continue token for the next page.
                        maxLength: 4096
                        type: string
                      version:
                        description: "`resourceVersion` of the list's first page. After the last page, all changes since this version are watched."
                        maxLength: 20
                        pattern: ^[0-9]+$
                        type: string
                    type: object
                  log:
                    description: >-
                      Id of the gateway's journal that stores the events, as eight hexadecimal
                      digits. This journal recognises events that are sent again.
                    maxLength: 8
                    type: string
                  of:
                    description: >-
                      Digest of the settings to which this progress belongs. When they change,
                      progress is reset.
                    maxLength: 64
                    type: string
                  seen:
                    default: 0
                    description: Number of object versions or log lines that the source has seen.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  time:
                    description: Time at which this progress was reached.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  version:
                    description: Resource version up to which all changes are processed.
                    maxLength: 20
                    pattern: ^[0-9]+$
                    type: string
                required:
                - of
                type: object
              subscribers:
                description: "The subscribers that are `Ready`, as `namespace/name`: at most the first 1,000."
                items:
                  maxLength: 507
                  type: string
                maxItems: 1000
                type: array
                x-kubernetes-list-type: atomic
              to:
                description: The receiver's host.
                maxLength: 2048
                type: string
              whenFailed:
                description: >-
                  Observations that are skipped because `when` failed on them. It stays until
                  `resendSince` gets a new value.
                properties:
                  announced:
                    default: 0
                    description: The count in the last notice to a chat or to PagerDuty.
                    maximum: 9007199254740991.0
                    minimum: 0.0
                    type: integer
                  count:
                    description: Number of skipped Observations.
                    maximum: 9007199254740991.0
                    minimum: 1.0
                    type: integer
                  error:
                    description: Why `when` failed on the last one.
                    maxLength: 200
                    type: string
                  last:
                    description: Last skipped Observation, as `namespace/name`.
                    maxLength: 507
                    type: string
                  since:
                    description: When the oldest one was created or changed.
                    format: date-time
                    maxLength: 35
                    pattern: >-
                      ^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$
                    type: string
                  version:
                    description: >-
                      The `resourceVersion` up to which new Observations are counted, so that a core
                      that takes over counts none again.
                    maxLength: 20
                    type: string
                required:
                - count
                - error
                - last
                - since
                type: object
            type: object
        required:
        - spec
        title: Destination
        type: object
        x-kubernetes-validations:
        - fieldPath: .status.owner
          message: "never goes, its epoch never falls, and at the same epoch the holder stays: a later owner has written"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.owner) || (has(self.status) && has(self.status.owner) && (self.status.owner.epoch > oldSelf.status.owner.epoch || (self.status.owner.epoch == oldSelf.status.owner.epoch && self.status.owner.holder == oldSelf.status.owner.holder)))"
    served: true
    storage: true
    subresources:
      status: {}
