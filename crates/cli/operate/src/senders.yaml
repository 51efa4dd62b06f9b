# The senders that `zen-fabric init NAME` knows, sorted by name. The table in the docs is generated from it.
# Each also has a test event in senders/samples.yaml.
#
# title    the name as people write it
# auth     one entry of an Ingestor's `auth`; `init` adds `secretRef`, or `keys.configMapRef` for `publicKey`
# webhook  other fields of `spec.source.webhook`; with `reply`, `init` adds `response.after`. A wrong id loses events:
#          use `idempotency.field` only if it names the event, and `byContent` only if each body has an id or a time.
#          `split` needs `byContent`, and an id or a time in each entry
# type     the Ingestor's `eventTypeFrom`; absent if the sender names no type
# key      completes "VALUE is …"; absent if the scheme needs no key
# keyFirst whether the key must be in place before the steps; default: if it is random, or there is a handshake
# sign     how the Destination signs: `same` as `auth`, a map adds its fields to that, and `own` uses
#          `standardWebhooks` with a second Secret
# svix     true if the sender's headers of Standard Webhooks have Svix's names
# http     other fields of the Destination's `spec.http`
# steps    what to do at the provider; ENDPOINT stands for the Ingestor's URL
# notes    what the signature can't prove, and traps
# docs     the provider's own page on webhooks
# retries  what the sender does if a request fails; absent if unknown
# limits   the sender's limits; absent if unknown
# checked  what the recipe was checked against: the provider's `library`, its own `docs` or source code, or only
#          `second-hand` sources
# sample   a file in examples/ that maps the events to Observations

adyen:
  title: Adyen
  auth:
    hmac:
      signatureField: /notificationItems/0/NotificationRequestItem/additionalData/hmacSignature
      encoding: base64
      keyEncoding: hex
      template: "{field:/notificationItems/0/NotificationRequestItem/pspReference}:{field:/notificationItems/0/NotificationRequestItem/originalReference}:{field:/notificationItems/0/NotificationRequestItem/merchantAccountCode}:{field:/notificationItems/0/NotificationRequestItem/merchantReference}:{field:/notificationItems/0/NotificationRequestItem/amount/value}:{field:/notificationItems/0/NotificationRequestItem/amount/currency}:{field:/notificationItems/0/NotificationRequestItem/eventCode}:{field:/notificationItems/0/NotificationRequestItem/success}"
      allowUnsignedBody: true
  webhook:
    idempotency: { byContent: true }
  type: [/notificationItems/0/NotificationRequestItem/eventCode]
  key: the HMAC key, in hexadecimal
  sign: own
  steps:
    - "In the Customer Area: Developers → Webhooks. Add a Standard webhook that sends JSON to ENDPOINT."
    - Under Security, generate an HMAC key, and save the configuration.
  notes:
    - The signature covers eight fields. Don't trust the others, such as reason and additionalData.
    - Only a request's first item is verified, so this Ingestor can't have split.
    - This serves Standard webhooks. Test and live need different keys.
  docs: https://docs.adyen.com/development-resources/webhooks/secure-webhooks/verify-hmac-signatures
  retries: for up to 30 days
  limits: waits 10 s
  checked: library

airwallex:
  title: Airwallex
  auth:
    hmac: { header: X-Signature, template: "{timestamp}{body}", timestampHeader: X-Timestamp }
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
  type: [/name]
  key: the webhook's signing secret
  sign: { timestampFormat: milliseconds }
  steps:
    - "In the web app: Settings → Developer → Webhooks → New webhook, with ENDPOINT as Notification URL."
    - Each webhook has its own secret, which the web app shows.
  docs: https://www.airwallex.com/docs/developer-tools/webhooks/listen-for-webhook-events
  retries: for up to 3 days
  checked: docs

alertmanager:
  title: Alertmanager
  auth:
    apiKey: { header: Authorization }
  webhook:
    maxBodyBytes: 26214400
    response: { throttleWith503: true }
  type: [/status]
  key: a random value that you also give the sender
  sign: own
  steps:
    - In alertmanager.yml, give a receiver an entry of webhook_configs, with ENDPOINT as url.
    - Set its http_config.authorization.credentials to the key, and send_resolved to true.
  notes:
    - The key doesn't cover the body.
  retries: after a 5xx or a failed connection until the group's next interval; after any other non-2xx answer at that interval, as long as an alert of the group fires
  limits: one request for a whole group; `max_alerts` cuts it
  checked: docs
  sample: alertmanager.yaml

amazon-sns:
  title: Amazon SNS
  auth:
    sns: { topicArns: ["arn:aws:sns:eu-west-1:000000000000:TOPIC"] }
  webhook:
    contentTypes: [text/plain]
    maxBodyBytes: 2097152
  type: [X-Amz-Sns-Message-Type]
  sign: own
  steps:
    - Replace the ARN in the manifest by your topic's.
    - aws sns set-topic-attributes --topic-arn ARN --attribute-name SignatureVersion --attribute-value 2
    - aws sns subscribe --topic-arn ARN --protocol https --notification-endpoint ENDPOINT
  notes:
    - The gateway confirms the subscription. For this it must reach SNS over https.
    - Leave raw message delivery off, because raw messages have no signature.
  docs: https://docs.aws.amazon.com/sns/latest/dg/SendMessageToHttp.prepare.html
  retries: 3 times, 20 s apart, after a 5xx, a 429 or a failed connection; a delivery policy can extend this to an hour
  limits: 256 KB; sends JSON as `text/plain`, unless a delivery policy names another type
  checked: docs
  sample: amazon-sns.yaml

argocd:
  title: Argo CD notifications
  auth:
    apiKey: { header: X-Api-Key }
  type: [/phase]
  key: a random value that you also give the sender
  sign: own
  steps:
    - Put the key into the Secret argocd-notifications-secret, under the name zen-fabric.
    - In argocd-notifications-cm, add service.webhook.zen-fabric with ENDPOINT as url, a template and a trigger.
    - "Give the service the headers Content-Type: application/json and X-Api-Key: $zen-fabric."
  notes:
    - The key doesn't cover the body.
  retries: 3 times within a few seconds, after a 5xx, a 429 or a failed connection; then when the application changes next
  limits: sends no `Content-Type` unless you name one
  checked: docs
  sample: argocd.yaml

asana:
  title: Asana
  auth:
    hmac: { header: X-Hook-Signature }
  webhook:
    response: { status: 200 }
    handshake: asana
    maxBodyBytes: 8388608
    split: { at: /events }
    idempotency: { byContent: true }
  type: [/events/0/action]
  key: the X-Hook-Secret of Asana's answer to your POST /webhooks
  keyFirst: false
  sign: same
  steps:
    - Call POST /webhooks of the API, with ENDPOINT as target, and the resource to watch.
    - The answer has the key, as X-Hook-Secret.
  notes:
    - Create the hook first, and the Secret afterwards.
    - A heartbeat has an empty list of events, on which body.events[0] fails. Your service gets about one a day.
  docs: https://developers.asana.com/docs/webhooks-guide
  retries: for up to 24 hours, with backoff; then it deletes the webhook
  limits: waits 10 s; one request has a list of events
  checked: docs

azure-event-grid:
  title: Azure Event Grid
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    handshake: eventGrid
    maxBodyBytes: 8388608
    split: {}
    idempotency: { byContent: true }
  type: [/0/eventType, /type, /0/type]
  key: a random value that you also give the sender
  sign: own
  steps:
    - Create an event subscription with a webhook as its endpoint, and ENDPOINT as URL.
    - Under Delivery Properties, add the header X-Api-Key with the key, and mark it as secret.
  notes:
    - The key doesn't cover the body.
    - With Microsoft Entra ID, use jwt instead of the key.
    - With the CloudEvents schema and without batching, a body is one object and no list. Remove split then.
  retries: for up to 24 hours by default
  limits: one request may have several events
  checked: docs

bitbucket:
  title: Bitbucket Cloud
  auth:
    bitbucket: {}
  webhook:
    handshake: bitbucket
  type: [X-Event-Key]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Repository settings → Webhooks → Add webhook.
    - Enter ENDPOINT as URL, and the key as Secret.
  docs: https://support.atlassian.com/bitbucket-cloud/docs/manage-webhooks/
  retries: 2 times, after a 5xx
  limits: waits 10 s; 256 KB, larger events are not sent
  checked: docs
  sample: bitbucket.yaml

bitbucket-data-center:
  title: Bitbucket Data Center
  auth:
    bitbucket: {}
  webhook:
    handshake: bitbucket
  type: [X-Event-Key]
  key: a random value that you also give the sender
  sign: same
  steps:
    - "Repository settings → Webhooks: add one."
    - Enter ENDPOINT as URL, and the key as Secret.
  retries: never; after five failures in a row it skips events for a while
  limits: waits 10 s
  checked: docs
  sample: bitbucket.yaml

box:
  title: Box
  auth:
    hmac:
      header: Box-Signature-Primary
      encoding: base64
      template: "{body}{timestamp}"
      timestampHeader: Box-Delivery-Timestamp
      toleranceSeconds: 600
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
  type: [/trigger]
  key: the primary key
  sign: { timestampFormat: rfc3339 }
  steps:
    - "In the Developer Console, open the app: Webhooks → Create Webhook → V2, with ENDPOINT as URL Address."
    - "On the same tab: Manage signature keys → Generate Key, for the primary key."
  docs: https://developer.box.com/guides/webhooks/v2/signatures-v2/
  checked: library

buildkite:
  title: Buildkite
  auth:
    hmac:
      header: X-Buildkite-Signature
      prefix: signature=
      template: "{timestamp}.{body}"
      timestampHeader: X-Buildkite-Signature
      timestampPrefix: timestamp=
  webhook:
    response: { status: 200 }
  type: [X-Buildkite-Event]
  key: the webhook's token
  sign: same
  steps:
    - "Settings → Notification Services: add a Webhook, with ENDPOINT as Webhook URL."
    - Copy its Token, and choose to send an HMAC signature.
  checked: docs

calendly:
  title: Calendly
  auth:
    hmac:
      header: Calendly-Webhook-Signature
      prefix: v1=
      template: "{timestamp}.{body}"
      timestampHeader: Calendly-Webhook-Signature
  webhook:
    response: { status: 200 }
    idempotency: { byContent: true }
  type: [/event]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Call POST /webhook_subscriptions of the API, with ENDPOINT as url and the key as signing_key.
  docs: https://developer.calendly.com/api-docs/ZG9jOjQ2NDA2NA-webhook-signatures
  limits: needs a paid plan
  checked: second-hand

circleci:
  title: CircleCI
  auth:
    hmac: { header: Circleci-Signature, prefix: v1= }
  webhook:
    idempotency: { field: /id }
  type: [/type]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Project Settings → Webhooks → Add Webhook, with ENDPOINT as URL.
    - Enter the key as Secret token.
  retries: later, after any answer but 2xx or a time-out
  limits: waits 10 s; 5 webhooks for a project
  checked: docs

clerk:
  title: Clerk
  svix: true
  auth:
    standardWebhooks: {}
  type: [/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the dashboard: Webhooks → Add Endpoint, with ENDPOINT as URL."
    - The endpoint's page shows the Signing Secret.
  docs: https://clerk.com/docs/integrations/webhooks/overview
  retries: for more than a day, with backoff
  limits: waits 15 s
  checked: library

coinbase:
  title: Coinbase Commerce (closed)
  auth:
    hmac: { header: X-CC-Webhook-Signature }
  webhook:
    response: { status: 200 }
    idempotency: { field: /event/id }
  type: [/event/type]
  key: the shared webhook secret
  sign: same
  steps:
    - Settings → Webhook subscriptions → Add an endpoint, with ENDPOINT as URL.
    - Settings → Notifications shows the shared secret.
  notes:
    - Coinbase Commerce is reported to have closed on 2026-03-31. For its successor, use the recipe coinbase-business.
  docs: https://docs.cdp.coinbase.com/commerce/api-arcitecture/webhooks-security
  retries: for up to 3 days, with backoff
  checked: docs

coinbase-business:
  title: Coinbase Business
  auth:
    hmac: { header: X-Hook0-Signature, prefix: v0=, template: "{timestamp}.{body}", timestampHeader: X-Hook0-Signature }
  webhook:
    response: { status: 200 }
  type: [/eventType, /type]
  key: the subscription's secret
  sign: same
  steps:
    - Create a webhook subscription by the API, with ENDPOINT as its target's url. The response has the secret.
  notes:
    - Only the signature v0 is verified and forwarded, so your service must check that one, and not v1.
    - The body's id names the checkout, not the event. Don't use it as idempotency.field.
  docs: https://docs.cdp.coinbase.com/webhooks/verify-signatures
  checked: second-hand

discord:
  title: Discord
  auth:
    publicKey:
      algorithm: ed25519
      header: X-Signature-Ed25519
      template: "{timestamp}{body}"
      timestampHeader: X-Signature-Timestamp
      toleranceSeconds: 900
  webhook:
    response: { status: 204 }
    idempotency: { byContent: true }
    challenge: { when: { field: /type, equals: "0" }, status: 204 }
  type: [/event/type]
  key: the app's public key, in hexadecimal
  sign: own
  steps:
    - In the Developer Portal, open the app. General Information shows the Public Key.
    - "When the ConfigMap is in place: Webhooks, with ENDPOINT as Endpoint URL."
    - Turn on Events, choose some, and save.
  notes:
    - This serves webhook events. For commands and buttons, use the recipe discord-interactions.
  docs: https://docs.discord.com/developers/events/webhook-events
  retries: for up to 10 minutes, with backoff; it stops sending after too many failures
  limits: waits 3 s
  checked: library

discord-interactions:
  title: Discord, interactions
  auth:
    publicKey:
      algorithm: ed25519
      header: X-Signature-Ed25519
      template: "{timestamp}{body}"
      timestampHeader: X-Signature-Timestamp
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
    reply: { fallback: { body: '{"type":5}' } }
  type: [/data/name, /type]
  key: the app's public key, in hexadecimal
  keyFirst: true
  sign: own
  http: { retryOn: ConnectFailure, expireAfter: 15m }
  steps:
    - In the Developer Portal, open the app. General Information shows the Public Key.
    - When your service runs, enter ENDPOINT there as Interactions Endpoint URL.
  notes:
    - Your service must answer Discord's PING, and verify the gateway's signature instead of Discord's.
    - After 2 s, Discord gets a deferred response. Your service must then send a follow-up message.
  docs: https://docs.discord.com/developers/interactions/overview
  limits: waits 3 s; a follow-up is possible for 15 minutes
  checked: library

docusign:
  title: Docusign
  auth:
    hmac: { header: X-DocuSign-Signature-1, encoding: base64 }
  webhook:
    response: { status: 200 }
    maxBodyBytes: 26214400
  type: [/event]
  key: the HMAC key of Connect, with its closing =
  sign: same
  steps:
    - Settings → Connect → Add Configuration → Custom, with ENDPOINT as URL to Publish.
    - Turn on Include HMAC Signature in that configuration, and choose the format JSON.
    - Also turn on Require Acknowledgement, or Docusign never retries.
    - On the tab Connect Keys, Add Secret Key makes the key.
  notes:
    - Only the header X-DocuSign-Signature-1 is checked. With several keys in Connect, use the first.
  docs: https://developers.docusign.com/platform/webhooks/connect/
  retries: only with Require Acknowledgement
  limits: wants an answer within 5 s
  checked: docs

dropbox:
  title: Dropbox
  auth:
    hmac: { header: X-Dropbox-Signature }
  webhook:
    response: { status: 200 }
    challenge: { method: GET, echo: { query: challenge } }
  key: the app secret
  sign: same
  steps:
    - In the App Console, open the app, and add ENDPOINT under Webhook URIs.
    - The tab Settings shows the App secret.
  notes:
    - Notifications have no id. Leave idempotency.byContent off.
  docs: https://www.dropbox.com/developers/webhooks/tutorial
  retries: for about 10 minutes
  limits: waits 10 s
  checked: docs

falcosidekick:
  title: Falcosidekick
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    idempotency: { byContent: true, window: 1h }
    rateLimit: { requestsPerSecond: 5000, burst: 20000 }
  type: [/rule]
  key: a random value that you also give the sender
  sign: own
  steps:
    - In Falcosidekick's configuration, set webhook.address to ENDPOINT.
    - Under webhook.customHeaders, set X-Api-Key to the key.
  notes:
    - The key doesn't cover the body.
  retries: never
  limits: one request for each alert
  checked: docs
  sample: falco.yaml

fluent-bit:
  title: Fluent Bit
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    maxBodyBytes: 16777216
  key: a random value that you also give the sender
  sign: own
  steps:
    - Add an output http with Format json, and with Host, Port, URI and tls as in ENDPOINT.
    - Add a line Header X-Api-Key, followed by the key.
  notes:
    - The key doesn't cover the body.
  retries: once (`Retry_Limit`), after a 5xx, a 408, a 429 or a failed connection
  limits: needs `Format json`, which sends a list of records; the default is MessagePack; chunks of about 2 MB, which grow as JSON
  checked: docs

flux:
  title: Flux notifications
  auth:
    hmac: { header: X-Signature, prefix: sha256= }
  webhook:
    idempotency: { byContent: true, window: 1h }
  type: [/reason]
  key: a random value that you also give the sender
  sign: same
  steps:
    - In flux-system, create a Secret with the key as token.
    - Create a Provider of the type generic-hmac, with ENDPOINT as address and that Secret as secretRef.
    - Create an Alert whose providerRef names the Provider.
  retries: 3 times, after a 5xx, a 429 or a failed connection
  limits: 15 s for all attempts together (`timeout` of the Provider)
  checked: docs
  sample: flux.yaml

fusionauth:
  title: FusionAuth
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    response: { status: 200 }
    idempotency: { field: /event/id }
  type: [/event/type]
  key: a random value that you also give the sender
  sign: own
  steps:
    - "Settings → Webhooks: add one with ENDPOINT as URL, and with the key in the header X-Api-Key."
    - "Tenants → your tenant → Webhooks: turn on the events."
  notes:
    - The key doesn't cover the body.
    - If an event is transactional, a refused request also fails its action, such as a login.
  docs: https://fusionauth.io/docs/extend/events-and-webhooks/
  limits: waits 2 s by default
  checked: docs

gitea:
  title: Gitea, Forgejo
  auth:
    github: {}
  webhook:
    contentTypes: [application/json, application/x-www-form-urlencoded]
    maxBodyBytes: 26214400
  type: [X-GitHub-Event]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Settings → Webhooks → Add webhook → Gitea.
    - Enter ENDPOINT as Target URL, and the key as Secret.
  notes:
    - Gitea calls private addresses only if ALLOWED_HOST_LIST of app.ini names them.
  retries: not automatically; with a button in the hook's settings, under a new id, which makes another Observation
  limits: waits 5 s (`DELIVER_TIMEOUT`); calls private addresses only if `ALLOWED_HOST_LIST` names them
  checked: docs
  sample: gitea.yaml

github:
  title: GitHub
  auth:
    github: {}
  webhook:
    contentTypes: [application/json, application/x-www-form-urlencoded]
    maxBodyBytes: 26214400
  type: [X-GitHub-Event]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Settings → Webhooks → Add webhook, of the repository, the organization or the App.
    - Enter ENDPOINT as Payload URL, and the key as Secret.
    - Choose the content type application/json. Octokit doesn't accept the default, a form.
  docs: https://docs.github.com/en/webhooks
  retries: not automatically; with the "Redeliver" button, or when a gateway asks for failed deliveries
  limits: waits 10 s; 25 MB
  checked: library
  sample: github.yaml

github-actions:
  title: GitHub Actions
  auth:
    jwt:
      issuer: https://token.actions.githubusercontent.com
      audiences: ["<audience>"]
      keys: { url: "https://token.actions.githubusercontent.com/.well-known/jwks" }
      claims: [{ name: repository, values: ["<owner/repository>"] }]
  sign: own
  steps:
    - In the manifest, replace <audience> by ENDPOINT, and <owner/repository> by your repository.
    - "Give the job the permission id-token: write, and have it request a token for that audience."
    - "POST JSON to ENDPOINT, with the token in Authorization: Bearer."
  notes:
    - The token doesn't cover the body.
    - Every branch of the repository can send. To allow only one, also require the claim ref.
  retries: as the job's `curl` does
  limits: yours
  checked: docs

gitlab:
  title: GitLab
  auth:
    gitlabToken: {}
  webhook:
    maxBodyBytes: 26214400
  type: [X-Gitlab-Event]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Settings → Webhooks → Add new webhook; for an instance, Admin → System hooks.
    - Enter ENDPOINT as URL, and the key as Secret token.
  notes:
    - The token doesn't cover the body.
    - "From version 19, GitLab can sign: put its signing token into the Secret, and use standardWebhooks."
  docs: https://docs.gitlab.com/ee/user/project/integrations/webhooks.html
  retries: not automatically; with a button in the hook's list of requests. After four failures in a row GitLab disables the hook for a minute, then with backoff, and after forty permanently
  limits: waits 10 s; 25 MB
  checked: docs
  sample: gitlab.yaml

google-pubsub:
  title: Google Pub/Sub, push
  auth:
    jwt:
      issuer: https://accounts.google.com
      audiences: ["<audience>"]
      keys: { url: "https://www.googleapis.com/oauth2/v3/certs" }
      claims: [{ name: email, values: ["<service account>"] }, { name: email_verified, values: ["true"] }]
  webhook:
    maxBodyBytes: 16777216
    idempotency: { field: /message/messageId }
  type: [/message/attributes/eventType]
  sign: own
  steps:
    - Create a push subscription to ENDPOINT, with authentication by a service account.
    - In the manifest, replace <service account> by that account's email address.
    - Replace <audience> by ENDPOINT, or by the audience that the subscription names.
  notes:
    - The token doesn't cover the body.
  retries: after any answer but 2xx, until the message's retention ends
  limits: waits for the subscription's acknowledgement deadline, 10 s by default; 10 MB, which base64 enlarges by a third
  checked: docs

grafana:
  title: Grafana
  auth:
    hmac:
      header: X-Grafana-Alerting-Signature
      template: "{timestamp}:{body}"
      timestampHeader: X-Grafana-Alerting-Timestamp
  webhook:
    maxBodyBytes: 26214400
  type: [/status]
  key: a random value that you also give the sender
  sign: same
  steps:
    - Alerting → Contact points → Add contact point → Webhook, with ENDPOINT as URL.
    - Under HMAC Signature, enter the key as Secret, and X-Grafana-Alerting-Signature as Header.
    - Enter X-Grafana-Alerting-Timestamp as Timestamp Header.
  notes:
    - Before version 12, Grafana can't sign. Use basic there, with user:password in the Secret.
  retries: at the group's next interval, as long as an alert of the group fires
  limits: one request for a whole group
  checked: docs
  sample: grafana.yaml

hubspot:
  title: HubSpot
  auth:
    hmac:
      header: X-HubSpot-Signature-v3
      encoding: base64
      template: "{method}{decodedUrl}{body}{timestamp}"
      timestampHeader: X-HubSpot-Request-Timestamp
  webhook:
    maxBodyBytes: 8388608
    split: { ignore: [attemptNumber] }
    idempotency: { byContent: true }
  type: [/0/subscriptionType]
  key: the app's client secret
  sign: { timestampFormat: milliseconds }
  steps:
    - "In the app: Webhooks, with ENDPOINT as Target URL. Then Create subscription."
    - The app's tab Auth shows the Client secret.
  notes:
    - "The signature covers the URL: gateway.publicUrl must be right."
    - An entry's eventId isn't unique. Drop duplicates by the header webhook-id, which a retry keeps.
  docs: https://developers.hubspot.com/docs/api/create-and-edit-webhook-subscriptions-in-private-apps
  retries: 10 times
  limits: waits 5 s; one request has a list of events
  checked: library

huggingface:
  title: Hugging Face
  auth:
    apiKey: { header: X-Webhook-Secret }
  webhook:
    idempotency: { header: Webhook-Id }
  type: [/event/scope]
  key: a random value that you also give the sender
  sign: own
  steps:
    - "In Settings, Webhooks: add a webhook with ENDPOINT as its URL and the key as its secret, and choose the repositories."
  notes:
    - Your service gets another Webhook-Id than the one that Hugging Face sends. It too stays the same in retries.
  docs: https://huggingface.co/docs/hub/webhooks
  checked: docs

intercom:
  title: Intercom
  auth:
    hmac: { header: X-Hub-Signature, algorithm: sha1, allowSha1: true, prefix: sha1= }
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
    challenge: { method: HEAD }
  type: [/topic]
  key: the app's client secret
  sign: same
  steps:
    - "In the Developer Hub, open the app: Configure → Webhooks. Enter ENDPOINT, and choose topics."
    - Basic information shows the Client secret.
  docs: https://developers.intercom.com/docs/webhooks
  limits: waits 5 s; suspends the webhook after 7 days of errors
  checked: docs

jira:
  title: Jira Cloud
  auth:
    hmac: { header: X-Hub-Signature, prefix: sha256= }
  webhook:
    response: { status: 200 }
    idempotency: { header: X-Atlassian-Webhook-Identifier }
    maxBodyBytes: 26214400
  type: [/webhookEvent]
  key: a random value that you also give the sender
  sign: same
  steps:
    - "As an administrator: System → WebHooks → Create a WebHook, with ENDPOINT as URL."
    - Enter the key as Secret.
  notes:
    - Only the webhooks of administrators have this signature, not those that apps register.
  docs: https://developer.atlassian.com/cloud/jira/platform/webhooks/
  retries: up to 5 times, 5 to 15 minutes apart, after a 5xx, a 408, a 409, a 425, a 429 or a time-out
  limits: 25 MB
  checked: second-hand

linear:
  title: Linear
  auth:
    hmac: { header: Linear-Signature }
  webhook:
    response: { status: 200 }
    idempotency: { header: Linear-Delivery, bodyMayChange: true }
  type: [/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "Settings → Administration → API → Webhooks: create one with ENDPOINT as URL."
    - The form shows the Signing secret.
  notes:
    - Linear's library refuses a body whose webhookTimestamp is a minute old, so a late retry fails there. Check only the HMAC in your service.
  docs: https://linear.app/developers/webhooks
  retries: "3 times: after a minute, an hour and 6 hours; then it may disable the webhook"
  limits: waits 5 s
  checked: library

lithic:
  title: Lithic
  auth:
    standardWebhooks: {}
  type: [/event_type]
  key: the event subscription's secret
  sign: same
  steps:
    - Call POST /v1/event_subscriptions of the API, with ENDPOINT as url.
    - GET /v1/event_subscriptions/TOKEN/secret returns the key; TOKEN is in the first answer.
  docs: https://docs.lithic.com/docs/events-api
  retries: 7 times within 28 hours; after 5 days of failures it disables the subscription
  checked: library

mailchimp:
  title: Mailchimp, unsigned
  auth:
    apiKey: { query: key }
  webhook:
    response: { status: 200 }
    contentTypes: [application/x-www-form-urlencoded]
    challenge: { method: GET }
    idempotency: { byContent: true }
  type: [/type]
  key: a random value that you also give the sender
  sign: own
  steps:
    - "In the audience's settings: Webhooks → Create New Webhook."
    - Enter ENDPOINT as Callback URL, with ?key= and the key appended.
  notes:
    - Proxies may log the key in the URL, and it doesn't cover the body.
    - If Mailchimp gives the webhook a signing secret, use the recipe mailchimp-signed.
  docs: https://mailchimp.com/developer/marketing/guides/sync-audience-data-webhooks/
  retries: for 75 minutes, with backoff
  limits: waits 10 s; sends forms
  checked: second-hand

mailchimp-signed:
  title: Mailchimp
  auth:
    hmac:
      header: X-Mailchimp-Signature
      prefix: v1=
      template: "{timestamp}.{body}"
      timestampHeader: X-Mailchimp-Signature
  webhook:
    response: { status: 200 }
    contentTypes: [application/x-www-form-urlencoded]
    challenge: { method: GET }
    idempotency: { byContent: true }
  type: [/type]
  key: the webhook's signing secret
  keyFirst: false
  sign: same
  steps:
    - Call POST /lists/LIST/webhooks of the API, with ENDPOINT as url.
    - Only that response has the key, as signing_secret.
  docs: https://mailchimp.com/developer/marketing/guides/sync-audience-data-webhooks/
  retries: for 75 minutes, with backoff
  limits: waits 10 s; sends forms
  checked: second-hand

mailgun:
  title: Mailgun
  auth:
    hmac:
      signatureField: /signature/signature
      timestampField: /signature/timestamp
      timestampFormat: seconds
      toleranceSeconds: 28800
      template: "{timestamp}{field:/signature/token}"
      allowUnsignedBody: true
  webhook:
    response: { status: 200 }
    idempotency: { field: /signature/token }
  type: [/event-data/event]
  key: the webhook signing key
  sign: own
  steps:
    - Sending → Webhooks → Add webhook, with ENDPOINT as URL.
    - The same page shows the HTTP webhook signing key.
  notes:
    - The signature doesn't cover the event. Whoever has seen a request can send another event with it for 8 hours.
    - The signature stays in the body that is stored and forwarded.
  docs: https://documentation.mailgun.com/docs/mailgun/user-manual/webhooks/webhooks
  retries: for 8 hours, but not after a 406, and not for delivery notices
  checked: docs

mailjet:
  title: Mailjet
  auth:
    basic: {}
  webhook:
    response: { status: 200 }
    maxBodyBytes: 8388608
    split: {}
    idempotency: { byContent: true }
  type: [/0/event, /event]
  key: USER:PASSWORD, with a name of your choice and a password such as `openssl rand -hex 20` prints
  keyFirst: true
  sign: own
  steps:
    - In the account's settings for event tracking, enter ENDPOINT as the URL of each type of event that you want.
    - Write the login into that URL, as in https://USER:PASSWORD@hooks.example.com/hooks/shop/mailjet.
  notes:
    - The password doesn't cover the body.
    - MessageID has more digits than a double holds. In JavaScript, use Message_GUID.
  docs: https://documentation.mailjet.com/hc/en-us/articles/360043578154-Event-Tracking-API
  retries: every 30 s for up to 24 hours, after any answer but 200
  limits: one request has a list of events, if they are grouped
  checked: docs

meta:
  title: Meta (Facebook, Instagram, WhatsApp)
  auth:
    github: {}
  webhook:
    handshake: meta
    maxBodyBytes: 8388608
  type: [/entry/0/changes/0/field, /object]
  key: the app secret
  sign: same
  steps:
    - In the app's settings for webhooks, enter ENDPOINT as Callback URL, and any text as Verify token.
  docs: https://developers.facebook.com/docs/graph-api/webhooks/getting-started/
  retries: at once, then for up to 36 hours, with backoff; WhatsApp for up to 7 days
  limits: one request may have up to 1,000 events; 3 MB for WhatsApp
  checked: docs

microsoft-graph:
  title: Microsoft Graph
  auth:
    apiKey: { query: key }
  webhook:
    handshake: microsoftGraph
    maxBodyBytes: 8388608
  type: [/value/0/changeType, /value/0/lifecycleEvent]
  key: a random value that you also give the sender
  sign: own
  steps:
    - Create a subscription by the API. Its notificationUrl is ENDPOINT, with ?key= and the key appended.
  notes:
    - Proxies may log the key in the URL, and it doesn't cover the body.
    - A subscription expires unless you renew it.
  docs: https://learn.microsoft.com/en-us/graph/webhooks
  retries: for up to 4 hours, with backoff
  limits: skips events if answers take more than 10 s; one request has a list of events
  checked: docs

monday:
  title: monday.com
  auth:
    apiKey: { query: key }
  webhook:
    response: { status: 200 }
    challenge: { echo: { field: /challenge }, asField: challenge }
    idempotency: { byContent: true }
  type: [/event/type]
  key: a random value that you also give the sender
  sign: own
  steps:
    - "On the board: Automations Center → Integrations. Search for webhooks, and choose a recipe."
    - Enter ENDPOINT as URL, with ?key= and the key appended.
  notes:
    - Proxies may log the key in the URL, and it doesn't cover the body.
  docs: https://developer.monday.com/api-reference/docs/webhooks
  retries: once a minute, for 30 minutes
  checked: second-hand

okta:
  title: Okta, event hooks
  auth:
    apiKey: { header: Authorization }
  webhook:
    handshake: okta
    maxBodyBytes: 8388608
  type: [/data/events/0/eventType]
  key: a random value that you also give the sender
  sign: own
  steps:
    - Workflow → Event Hooks → Create Event Hook, with ENDPOINT as URL.
    - Have it send the key in the header Authorization.
    - Save it, and press Verify.
  notes:
    - The key doesn't cover the body.
  docs: https://developer.okta.com/docs/concepts/event-hooks/
  retries: once, after a 5xx
  limits: waits 3 s; one request has a list of events
  checked: docs

openai:
  title: OpenAI
  auth:
    standardWebhooks: {}
  type: [/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the dashboard: Settings → Project → Webhooks. Add an endpoint with ENDPOINT as URL."
    - Copy the signing secret that it then shows.
  docs: https://developers.openai.com/api/docs/guides/webhooks
  retries: for up to 72 hours, with backoff
  limits: waits 20 s
  checked: library

orb:
  title: Orb
  auth:
    hmac: { header: X-Orb-Signature, prefix: v1=, template: "v1:{timestamp}:{body}", timestampHeader: X-Orb-Timestamp }
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
  type: [/type]
  key: the webhook's signing secret
  sign: { timestampFormat: rfc3339WithoutZone }
  steps:
    - "In the dashboard: Developers → Webhooks → Add endpoint, with ENDPOINT as URL."
    - The endpoint's page shows the Signing secret.
  docs: https://docs.withorb.com/integrations-and-exports/webhooks
  checked: library

paddle:
  title: Paddle
  auth:
    hmac:
      header: Paddle-Signature
      prefix: h1=
      template: "{timestamp}:{body}"
      timestampHeader: Paddle-Signature
      timestampPrefix: ts=
  webhook:
    response: { status: 200 }
    idempotency: { field: /event_id }
  type: [/event_type]
  key: the destination's secret key
  sign: { separator: ";" }
  steps:
    - Developer tools → Notifications → New destination, with ENDPOINT as URL.
    - Edit destination shows the Secret key.
  docs: https://developer.paddle.com/webhooks/overview
  retries: 60 times within 3 days
  limits: waits 5 s
  checked: library

pagerduty:
  title: PagerDuty
  auth:
    pagerduty: {}
  type: [/event/event_type]
  key: the subscription's signing secret
  sign: same
  steps:
    - Integrations → Generic Webhooks (v3) → New Webhook, with ENDPOINT as Webhook URL.
    - PagerDuty shows the signing secret once.
  retries: for up to 48 hours after a 5xx, a 429 or a failed connection. After three events that were refused otherwise, it disables the subscription for a day
  limits: waits 5 s; 256 KB
  checked: docs
  sample: pagerduty.yaml

paypal:
  title: PayPal
  auth:
    paypal: { webhookId: WEBHOOK-ID, allowUnsignedBody: true }
  webhook:
    idempotency: { window: 72h }
  type: [/event_type]
  sign: own
  steps:
    - "In the Developer Dashboard, open the app: Add Webhook, with ENDPOINT as URL."
    - Replace WEBHOOK-ID in the manifest by the id that PayPal then shows.
    - "For an app of the sandbox, add sandbox: true beside it."
  notes:
    - The signature covers only a CRC-32 of the body. Whoever has seen a request can make another body that fits.
    - A retry is forwarded again, with the same webhook-id.
  docs: https://developer.paypal.com/api/rest/webhooks/
  retries: 25 times within 3 days
  checked: library

policy-reporter:
  title: Policy Reporter
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    rateLimit: { requestsPerSecond: 5000, burst: 20000 }
  type: [/policy]
  key: a random value that you also give the sender
  sign: own
  steps:
    - In Policy Reporter's values, set target.webhook.webhook to ENDPOINT.
    - Under target.webhook.headers, set X-Api-Key to the key.
  notes:
    - The key doesn't cover the body.
  retries: "never; all results at its next start, with `skipExistingOnStartup: false`"
  limits: waits 30 s
  checked: docs
  sample: policy-reporter.yaml

razorpay:
  title: Razorpay
  auth:
    hmac: { header: X-Razorpay-Signature }
  webhook:
    idempotency: { header: X-Razorpay-Event-Id }
  type: [/event]
  key: a random value that you also give the sender
  sign: same
  steps:
    - "In the dashboard: Settings → Webhooks. Add one with ENDPOINT as Webhook URL."
    - Enter the key as Secret, and choose Active Events.
  docs: https://razorpay.com/docs/webhooks/
  retries: for 24 hours; then it disables the webhook
  limits: waits 5 s
  checked: docs

replicate:
  title: Replicate
  auth:
    standardWebhooks: {}
  type: [/status]
  key: the account's signing secret
  sign: same
  steps:
    - Pass ENDPOINT as webhook when you create a prediction.
    - GET https://api.replicate.com/v1/webhooks/default/secret returns the key.
  docs: https://replicate.com/docs/topics/webhooks/receive-webhook
  limits: waits a few seconds
  checked: library

resend:
  title: Resend
  svix: true
  auth:
    standardWebhooks: {}
  type: [/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the dashboard: Webhooks → Add Webhook, with ENDPOINT as URL."
    - The webhook's page shows the Signing Secret.
  docs: https://resend.com/docs/webhooks/verify-webhooks-requests
  retries: 7 times within 28 hours; also with the button "Replay"
  checked: docs

sanity:
  title: Sanity
  auth:
    hmac:
      header: Sanity-Webhook-Signature
      prefix: v1=
      template: "{timestamp}.{body}"
      timestampHeader: Sanity-Webhook-Signature
      encoding: base64url
      toleranceSeconds: 3600
  webhook:
    response: { status: 200 }
  type: [Sanity-Operation]
  key: a random value that you also give the sender
  sign: { timestampFormat: milliseconds, encoding: base64urlUnpadded }
  steps:
    - "At sanity.io/manage, open the project: API → Webhooks. Add one with ENDPOINT as URL."
    - Enter the key as the webhook's secret.
  docs: https://www.sanity.io/docs/webhooks
  retries: 2 times, 30 s apart, after a 5xx or a 429
  checked: library

sendgrid:
  title: SendGrid
  auth:
    publicKey:
      algorithm: ecdsa-p256-sha256
      header: X-Twilio-Email-Event-Webhook-Signature
      encoding: base64
      template: "{timestamp}{body}"
      timestampHeader: X-Twilio-Email-Event-Webhook-Timestamp
      toleranceSeconds: 86400
  webhook:
    idempotency: { byContent: true }
    maxBodyBytes: 8388608
    split: {}
  type: [/0/event]
  key: the public key, as SendGrid shows it
  sign: own
  steps:
    - Settings → Mail Settings → Event Webhook, with ENDPOINT as Post URL.
    - Turn on Signed Event Webhook, and save. SendGrid then shows the Verification Key.
  docs: https://www.twilio.com/docs/sendgrid/for-developers/tracking-events/getting-started-event-webhook-security-features
  retries: for up to 24 hours
  limits: one request has a list of events
  checked: library

sentry:
  title: Sentry
  auth:
    hmac: { header: Sentry-Hook-Signature }
  webhook:
    response: { status: 200 }
  type: [Sentry-Hook-Resource]
  key: the integration's client secret
  sign: same
  steps:
    - "Settings → Developer Settings: create an Internal Integration, with ENDPOINT as Webhook URL."
    - Choose its webhooks, and save. Credentials shows the Client Secret.
  docs: https://docs.sentry.io/organization/integrations/integration-platform/webhooks/
  retries: never, for an internal integration
  limits: waits 1 s
  checked: docs

shopify:
  title: Shopify
  auth:
    shopify: {}
  webhook:
    response: { status: 200 }
  type: [X-Shopify-Topic]
  key: the shop's signing key or the app's client secret
  sign: same
  steps:
    - "In the shop's admin: Settings → Notifications → Webhooks → Create webhook, with ENDPOINT as URL."
    - Choose the format JSON. These settings show the key; an app's webhooks use its client secret.
  docs: https://shopify.dev/docs/apps/build/webhooks
  retries: 8 times within 4 hours
  limits: waits 5 s
  checked: docs

slack:
  title: Slack, Events API
  auth:
    slack: {}
  webhook:
    contentTypes: [application/json, application/x-www-form-urlencoded]
    handshake: slack
    response: { status: 200 }
  type: [/event/type, /type, /command]
  key: the app's signing secret
  sign: same
  steps:
    - At https://api.slack.com/apps, open the app. Basic Information → App Credentials shows the signing secret.
    - "When the Secret is in place: Event Subscriptions → Enable Events, with ENDPOINT as Request URL."
    - Subscribe to events, and install the app in the workspace.
  notes:
    - With this recipe, Slack never gets your service's reply. For slash commands, use the recipe slack-commands.
    - For buttons, modals and menus, use slack-interactions.
  docs: https://docs.slack.dev/apis/events-api/
  retries: "3 times: at once, after a minute, after five"
  limits: waits 3 s; 30,000 events of a workspace in an hour
  checked: library
  sample: slack.yaml

slack-commands:
  title: Slack, slash commands
  auth:
    slack: {}
  webhook:
    contentTypes: [application/x-www-form-urlencoded]
    handshake: slack
    response: { status: 200 }
    reply: { fallback: { body: '{"text":"Working on it"}' } }
  type: [/command]
  key: the app's signing secret
  keyFirst: true
  sign: same
  http: { retryOn: ConnectFailure, expireAfter: 15m }
  steps:
    - At https://api.slack.com/apps, open the app. Basic Information → App Credentials shows the signing secret.
    - Slash Commands → Create New Command, with ENDPOINT as Request URL.
  notes:
    - After 2 s, the user sees the fallback. Your service must then post to the command's response_url.
  docs: https://docs.slack.dev/interactivity/implementing-slash-commands/
  retries: never
  limits: waits 3 s; sends forms
  checked: library

slack-interactions:
  title: Slack, interactions
  auth:
    slack: {}
  webhook:
    contentTypes: [application/x-www-form-urlencoded]
    handshake: slack
    response: { status: 200 }
    reply: {}
  type: [/type]
  key: the app's signing secret
  keyFirst: true
  sign: same
  http: { retryOn: ConnectFailure, expireAfter: 10s }
  steps:
    - At https://api.slack.com/apps, open the app. Basic Information → App Credentials shows the signing secret.
    - Interactivity & Shortcuts, with ENDPOINT as Request URL, and for menus also as Options Load URL.
  notes:
    - After 2 s, Slack gets 503 and shows an error. A fallback would make a rejected form look accepted.
  docs: https://docs.slack.dev/interactivity/handling-user-interaction/
  retries: never
  limits: waits 3 s; sends forms
  checked: library

square:
  title: Square
  auth:
    hmac: { header: X-Square-HmacSha256-Signature, encoding: base64, template: "{url}{body}" }
  webhook:
    idempotency: { field: /event_id }
  type: [/type]
  key: the subscription's signature key
  sign: same
  steps:
    - "In the Developer Console, open the app: Webhooks → Subscriptions → Add subscription, with ENDPOINT as URL."
    - The subscription's page shows the Signature Key.
  notes:
    - "The signature covers the URL: gateway.publicUrl must be right."
  docs: https://developer.squareup.com/docs/webhooks/overview
  retries: for up to 24 hours
  checked: library

stripe:
  title: Stripe
  auth:
    stripe: {}
  type: [/type]
  key: the destination's signing secret
  sign: same
  steps:
    - Workbench → Webhooks → Add destination, with ENDPOINT as Endpoint URL.
    - The destination then has a signing secret, which begins with whsec_.
  docs: https://docs.stripe.com/webhooks
  retries: for up to three days, with backoff; in a sandbox 3 times
  limits: events may come out of order
  checked: library
  sample: stripe.yaml

svix:
  title: Svix
  svix: true
  auth:
    standardWebhooks: {}
  type: [/type, /event_type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the App Portal of the service that sends through Svix: Add Endpoint, with ENDPOINT as Endpoint URL."
    - The endpoint's page shows the Signing Secret.
  docs: https://docs.svix.com/receiving/introduction
  retries: for more than a day, with backoff
  limits: waits 15 s
  checked: library

tailscale:
  title: Tailscale
  auth:
    hmac:
      header: Tailscale-Webhook-Signature
      prefix: v1=
      template: "{timestamp}.{body}"
      timestampHeader: Tailscale-Webhook-Signature
  webhook:
    maxBodyBytes: 8388608
    idempotency: { byContent: true }
  type: [/0/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the admin console: Webhooks → Add endpoint, with ENDPOINT as Webhook URL."
    - Tailscale shows the secret once, after you have added the endpoint.
  docs: https://tailscale.com/kb/1213/webhooks
  limits: only the ports 80 and 443; one request has a list of events
  checked: docs

telnyx:
  title: Telnyx
  auth:
    publicKey:
      algorithm: ed25519
      header: Telnyx-Signature-Ed25519
      encoding: base64
      template: "{timestamp}|{body}"
      timestampHeader: Telnyx-Timestamp
  webhook:
    response: { status: 200 }
    idempotency: { field: /data/id }
  type: [/data/event_type]
  key: the account's public key, in base64
  sign: own
  steps:
    - Enter ENDPOINT as the webhook URL of the messaging profile, the application or the SIP connection.
  docs: https://developers.telnyx.com/docs/messaging/messages/receiving-webhooks
  retries: 3 attempts for messages; also at the failover URL, if you set one
  limits: waits 2 s for messages
  checked: library

terraform:
  title: HCP Terraform
  auth:
    hmac: { header: X-TFE-Notification-Signature, algorithm: sha512 }
  type: [/notifications/0/trigger]
  key: a random value that you also give the sender
  sign: same
  steps:
    - "In the workspace: Settings → Notifications. Create one of the type Webhook, with ENDPOINT as Webhook URL."
    - Enter the key as Token. Terraform sends a test event, so the Secret must be in place.
  checked: docs

tiktok:
  title: TikTok
  auth:
    hmac: { header: TikTok-Signature, prefix: s=, template: "{timestamp}.{body}", timestampHeader: TikTok-Signature }
  webhook:
    response: { status: 200 }
    idempotency: { byContent: true }
  type: [/event]
  key: the app's client secret
  sign: same
  steps:
    - "In the developer portal: Manage apps → your app → Webhooks, with ENDPOINT as Callback URL."
    - The app's page shows the Client secret.
  docs: https://developers.tiktok.com/doc/webhooks-overview
  retries: for up to 72 hours
  checked: docs

trello:
  title: Trello
  auth:
    hmac: { header: X-Trello-Webhook, algorithm: sha1, allowSha1: true, encoding: base64, template: "{body}{url}" }
  webhook:
    handshake: trello
    response: { status: 200 }
  type: [/action/type]
  key: the application's secret
  sign: same
  steps:
    - Create a webhook by the API, with ENDPOINT as callbackURL, and as idModel the id of what to watch.
  notes:
    - "The signature covers the URL: gateway.publicUrl must be right."
  docs: https://developer.atlassian.com/cloud/trello/guides/rest-api/webhooks/
  retries: 3 times
  limits: waits 30 s
  checked: docs

trivy-operator:
  title: Trivy operator
  auth:
    apiKey: { header: X-Api-Key }
  webhook:
    maxBodyBytes: 26214400
    rateLimit: { requestsPerSecond: 5000, burst: 20000 }
  type: [/kind, /operatorObject/kind]
  key: a random value that you also give the sender
  sign: own
  steps:
    - In the operator's values, set operator.webhookBroadcastURL to ENDPOINT.
    - "Set operator.webhookBroadcastCustomHeaders to X-Api-Key: with the key appended."
  notes:
    - The key doesn't cover the body.
  retries: after a failed connection; after any answer only with the next scan
  limits: waits 30 s (`OPERATOR_WEBHOOK_BROADCAST_TIMEOUT`); reports have megabytes
  checked: docs
  sample: trivy-operator.yaml

twilio:
  title: Twilio
  auth:
    twilio: {}
  webhook:
    contentTypes: [application/json, application/x-www-form-urlencoded]
    response: { status: 200 }
  type: [/MessageStatus, /SmsStatus, /CallStatus, /EventType]
  key: the account's auth token
  sign: same
  http: { query: queryValues }
  steps:
    - "In the Console: Phone Numbers → Manage → Active Numbers. Enter ENDPOINT as a webhook, with HTTP POST."
    - The Console shows the account's Auth Token.
  notes:
    - "The signature covers the URL: gateway.publicUrl must be right."
    - With this recipe, Twilio never gets your service's reply. To reply with TwiML, use the recipe twilio-voice.
  docs: https://www.twilio.com/docs/usage/webhooks
  retries: once, after a failed connection; `#rc=5&rp=all` appended to the URL asks for more
  limits: waits 15 s for all attempts together; sends forms
  checked: library

twilio-voice:
  title: Twilio, calls and messages with TwiML
  auth:
    twilio: {}
  webhook:
    contentTypes: [application/x-www-form-urlencoded]
    response: { status: 200, timeout: 10s }
    reply: {}
  type: [/CallStatus, /SmsStatus]
  key: the account's auth token
  keyFirst: true
  sign: same
  http: { query: queryValues, retryOn: ConnectFailure, expireAfter: 10s }
  steps:
    - "In the Console: Phone Numbers → Manage → Active Numbers. Enter ENDPOINT for incoming calls, with HTTP POST."
    - The Console shows the account's Auth Token.
  notes:
    - "The signature covers the URL: gateway.publicUrl must be right."
    - After 10 s, Twilio gets 503, and calls the number's fallback URL if it has one.
    - Relative URLs in your TwiML resolve against ENDPOINT. Tell a call's steps apart by a query, such as ?step=2.
    - Twilio gets none of your service's cookies, and GET is refused. Keep a conversation's state by CallSid or From.
    - For status callbacks, use the recipe twilio, whose events don't expire.
  docs: https://www.twilio.com/docs/usage/webhooks/voice-webhooks
  retries: once, after a failed connection
  limits: waits 15 s for all attempts together; sends forms
  checked: library

twitch:
  title: Twitch EventSub
  auth:
    hmac:
      header: Twitch-Eventsub-Message-Signature
      prefix: sha256=
      template: "{id}{timestamp}{body}"
      timestampHeader: Twitch-Eventsub-Message-Timestamp
      idHeader: Twitch-Eventsub-Message-Id
      toleranceSeconds: 600
  webhook:
    challenge:
      when: { header: Twitch-Eventsub-Message-Type, equals: webhook_callback_verification }
      echo: { field: /challenge }
  type: [Twitch-Eventsub-Subscription-Type]
  key: a random value that you also give the sender
  sign: { timestampFormat: rfc3339 }
  steps:
    - Create an EventSub subscription by the API, with the method webhook and ENDPOINT as callback.
    - Pass the key as the transport's secret. Twitch tests the endpoint, so the Secret must be in place.
  docs: https://dev.twitch.tv/docs/eventsub/handling-webhook-events/
  limits: waits a few seconds; only https on port 443
  checked: docs

vercel:
  title: Vercel
  auth:
    hmac: { header: X-Vercel-Signature, algorithm: sha1, allowSha1: true }
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
  type: [/type]
  key: the webhook's signing secret
  sign: same
  steps:
    - "In the team's Settings: Webhooks → Create Webhook, with ENDPOINT as URL."
    - Vercel shows the secret once, after you have created the webhook.
  notes:
    - An integration's webhooks are signed with its client secret instead.
  docs: https://vercel.com/docs/webhooks
  retries: for up to 24 hours, with backoff
  limits: waits 30 s
  checked: docs

woocommerce:
  title: WooCommerce
  auth:
    hmac: { header: X-WC-Webhook-Signature, encoding: base64 }
  webhook:
    handshake: woocommerce
  type: [X-WC-Webhook-Topic]
  key: a random value that you also give the sender
  sign: same
  steps:
    - WooCommerce → Settings → Advanced → Webhooks → Add webhook, with ENDPOINT as Delivery URL.
    - Enter the key as Secret.
  notes:
    - X-WC-Webhook-Delivery-ID is equal for all events of one second. Don't use it as an id.
  docs: https://developer.woocommerce.com/docs/webhooks/
  limits: waits 60 s; disables the webhook after more than 5 failures in a row
  checked: docs

workos:
  title: WorkOS
  auth:
    hmac:
      header: WorkOS-Signature
      prefix: v1=
      template: "{timestamp}.{body}"
      timestampHeader: WorkOS-Signature
      toleranceSeconds: 180
  webhook:
    response: { status: 200 }
    idempotency: { field: /id }
  type: [/event]
  key: the webhook's signing secret
  sign: { timestampFormat: milliseconds, separator: ", " }
  steps:
    - In the dashboard, add a webhook endpoint with ENDPOINT as URL. WorkOS makes its secret.
  docs: https://workos.com/docs/events/data-syncing/webhooks
  retries: for up to 3 days, with backoff; outside production for some minutes
  limits: events may come out of order
  checked: docs

x:
  title: X (Twitter), OAuth 1.0a
  auth:
    hmac: { header: X-Twitter-Webhooks-Signature, encoding: base64, prefix: sha256= }
  webhook:
    response: { status: 200 }
    handshake: x
  type: [/data/event_type]
  key: the app's consumer secret
  sign: same
  steps:
    - Call POST /2/webhooks of the API, with ENDPOINT as url.
    - X tests the endpoint at once and then regularly, so the Secret must be in place.
  notes:
    - The URL must have no port. Use this Secret for no other Ingestor.
    - The handshake signs a short token for anybody, so your service must refuse a body that is no JSON object.
    - This is X's legacy signature. For an app with an OAuth 2.0 client secret, use the recipe x-oauth2.
  docs: https://docs.x.com/x-api/webhooks/introduction
  limits: waits 10 s; no port in the URL
  checked: docs

x-oauth2:
  title: X (Twitter), OAuth 2.0
  auth:
    hmac: { header: X-Twitter-Webhooks-Signature-OAuth2, encoding: base64, prefix: sha256= }
  webhook:
    response: { status: 200 }
    handshake: x
  type: [/data/event_type]
  key: the app's OAuth 2.0 client secret
  sign: same
  steps:
    - Call POST /2/webhooks of the API, with ENDPOINT as url.
    - X tests the endpoint at once and then regularly, so the Secret must be in place.
  notes:
    - The URL must have no port. Use this Secret for no other Ingestor.
    - The handshake signs a short token for anybody, so your service must refuse a body that is no JSON object.
  docs: https://docs.x.com/x-api/webhooks/introduction
  limits: waits 10 s; no port in the URL
  checked: second-hand

xero:
  title: Xero
  auth:
    hmac: { header: X-Xero-Signature, encoding: base64 }
  webhook:
    response: { status: 200, emptyBody: true }
    maxBodyBytes: 8388608
    split: { at: /events }
    idempotency: { byContent: true }
  type: [/events/0/eventCategory]
  key: the webhook signing key
  sign: same
  steps:
    - "At Xero Developer, open the app: Webhooks, with ENDPOINT as Delivery URL. The page shows the Webhooks key."
    - When the Secret is in place, press Send 'Intent to receive'.
  notes:
    - The intent to receive has an empty list of events, on which body.events[0] fails. Your service gets it too.
    - Each event keeps the firstEventSequence and lastEventSequence of its whole batch.
  docs: https://developer.xero.com/documentation/guides/webhooks/overview/
  retries: for up to 24 hours
  limits: waits 5 s; one request has a list of events
  checked: docs

zendesk:
  title: Zendesk
  auth:
    hmac:
      header: X-Zendesk-Webhook-Signature
      encoding: base64
      template: "{timestamp}{body}"
      timestampHeader: X-Zendesk-Webhook-Signature-Timestamp
  webhook:
    response: { status: 200 }
  type: [/type]
  key: the webhook's signing secret
  sign: { timestampFormat: rfc3339 }
  steps:
    - "In the Admin Center: Apps and integrations → Webhooks. Create one with ENDPOINT as Endpoint URL."
    - Choose the method POST and the format JSON.
    - On the webhook's page, Reveal secret shows the key.
  notes:
    - If the webhook subscribes to Zendesk events, set idempotency.field to /id. In a trigger's body, that may be a ticket's id.
  docs: https://developer.zendesk.com/documentation/webhooks/creating-and-monitoring-webhooks/
  limits: waits 10 s
  checked: docs

zoom:
  title: Zoom
  auth:
    hmac:
      header: x-zm-signature
      prefix: v0=
      template: v0:{timestamp}:{body}
      timestampHeader: x-zm-request-timestamp
  webhook:
    handshake: zoom
  type: [/event]
  key: the app's secret token
  sign: same
  steps:
    - In the Marketplace, open the app's page Feature, which shows the Secret Token.
    - When the Secret is in place, add an event subscription with ENDPOINT as Event notification endpoint URL.
  docs: https://developers.zoom.us/docs/api/webhooks/
  retries: 3 times within 85 minutes, but not after a 4xx
  limits: waits 3 s
  checked: docs
