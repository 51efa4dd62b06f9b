# The test event of each sender in senders.yaml, which `zen-fabric send --sender NAME` sends. All are made up, and have
# the sender's envelope with only a few fields of the object inside.
#
# type     the event's type, as the history shows it; absent if the sender names none
# headers  the sender's headers, without those that its signature sets
# body     the event
# as       `json` (default), `form` for a field for each entry of body, or `payload` for a form with JSON in that field
#
# In any text, $TYPE is replaced by the type, $TIME by the time in RFC 3339, and $HEX, $DIGITS and $UUID by the event's
# id in that form. As a whole value, $NUMBER becomes that id as a number, and $SECONDS and $MILLIS the Unix time.

adyen:
  type: AUTHORISATION
  body:
    live: "false"
    notificationItems:
      - NotificationRequestItem:
          eventCode: $TYPE
          eventDate: $TIME
          success: "true"
          pspReference: $HEX
          merchantAccountCode: TestShop
          merchantReference: test-order
          amount: { value: 1200, currency: EUR }
          additionalData: { hmacSignature: "" }

airwallex:
  type: customer.created
  body: { id: evt_$HEX, name: $TYPE, account_id: acct_test, created_at: $TIME, data: { object: { id: cus_test } } }

alertmanager: &alerts
  type: firing
  body:
    version: "4"
    status: $TYPE
    receiver: zen-fabric
    groupKey: test
    truncatedAlerts: 0
    groupLabels: { alertname: TestAlert }
    commonLabels: { alertname: TestAlert, severity: info }
    commonAnnotations: {}
    externalURL: https://alerts.example.com
    alerts:
      - status: $TYPE
        labels: { alertname: TestAlert, severity: info }
        annotations: { summary: A test event }
        startsAt: $TIME
        endsAt: "0001-01-01T00:00:00Z"
        generatorURL: https://alerts.example.com
        fingerprint: $HEX

amazon-sns:
  type: Notification
  headers: { content-type: text/plain; charset=UTF-8, x-amz-sns-message-type: $TYPE }
  body: { Type: $TYPE, MessageId: $UUID, TopicArn: "arn:aws:sns:eu-west-1:000000000000:TOPIC", Message: A test event, Timestamp: $TIME }

argocd:
  type: Succeeded
  body:
    name: test
    namespace: argocd
    project: default
    health: Healthy
    sync: Synced
    phase: $TYPE
    message: A test event
    revision: $HEX
    finishedAt: $TIME
    url: https://argocd.example.com

asana:
  type: added
  body:
    events:
      - { action: $TYPE, created_at: $TIME, resource: { gid: $DIGITS, resource_type: task }, parent: { gid: "1", resource_type: project } }

azure-event-grid:
  type: Shop.Order.Created
  headers: { aeg-event-type: Notification }
  body:
    - { id: $UUID, eventType: $TYPE, eventTime: $TIME, topic: test, subject: orders/test, dataVersion: "1", metadataVersion: "1", data: {} }

bitbucket:
  type: "repo:push"
  headers: { x-event-key: $TYPE }
  body: { actor: { display_name: Test, nickname: test }, repository: { name: shop, full_name: example/shop }, push: { changes: [] } }

bitbucket-data-center:
  type: "repo:refs_changed"
  headers: { x-event-key: $TYPE }
  body: { eventKey: $TYPE, date: $TIME, actor: { name: test }, repository: { slug: shop, project: { key: EXAMPLE } }, changes: [] }

box:
  type: FILE.UPLOADED
  headers: { box-delivery-id: $UUID, box-signature-version: "1", box-signature-algorithm: HmacSHA256 }
  body: { type: webhook_event, id: $UUID, trigger: $TYPE, created_at: $TIME, source: { type: file, id: "1", name: test.txt } }

buildkite:
  type: build.finished
  headers: { x-buildkite-event: $TYPE }
  body: { event: $TYPE, build: { id: $UUID, number: 1, state: passed, branch: test }, pipeline: { slug: shop } }

calendly:
  type: invitee.created
  body: { event: $TYPE, created_at: $TIME, payload: { uri: "https://example.com/invitees/$UUID", email: test@example.com, status: active } }

circleci:
  type: workflow-completed
  headers: { circleci-event-type: $TYPE }
  body: { id: $UUID, type: $TYPE, happened_at: $TIME, project: { name: shop }, workflow: { name: test, status: success } }

clerk:
  type: user.created
  body: { object: event, type: $TYPE, timestamp: $MILLIS, data: { object: user, id: user_$HEX, email_addresses: [] } }

coinbase:
  type: "charge:created"
  body:
    id: $NUMBER
    scheduled_for: $TIME
    event: { id: $UUID, resource: event, type: $TYPE, created_at: $TIME, data: { resource: charge, code: TEST } }

coinbase-business:
  type: checkout.payment.expired
  body: { id: $HEX, eventType: $TYPE, status: EXPIRED, amount: "12.00", currency: USDC }

discord:
  type: APPLICATION_AUTHORIZED
  body:
    version: 1
    application_id: "1"
    type: 1
    event: { type: $TYPE, timestamp: $TIME, data: { user: { id: $DIGITS, username: test }, scopes: [identify] } }

discord-interactions:
  type: test
  body:
    id: $DIGITS
    version: 1
    application_id: "1"
    type: 2
    token: test
    user: { id: "2", username: test }
    entitlements: []
    data: { id: "3", type: 1, name: $TYPE }

docusign:
  type: envelope-sent
  body: { event: $TYPE, apiVersion: v2.1, retryCount: 0, generatedDateTime: $TIME, data: { accountId: test, envelopeId: $UUID } }

dropbox:
  body: { list_folder: { accounts: ["dbid:$HEX"] }, delta: { users: [1] } }

falcosidekick:
  type: Test rule
  body: { uuid: $UUID, rule: $TYPE, priority: Notice, output: A test event, time: $TIME, source: syscall, hostname: test, tags: [], output_fields: {} }

fluent-bit:
  body: [{ date: $SECONDS, log: Test event $HEX }]

flux:
  type: ReconciliationSucceeded
  body:
    involvedObject: { apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, namespace: test, name: test, uid: $UUID }
    severity: info
    reason: $TYPE
    message: A test event
    timestamp: $TIME
    reportingController: kustomize-controller

fusionauth:
  type: user.create
  body: { event: { id: $UUID, type: $TYPE, createInstant: $MILLIS, user: { id: $UUID, email: test@example.com } } }

gitea:
  type: push
  headers: { x-gitea-event: $TYPE, x-github-event: $TYPE }
  body: &push
    ref: refs/heads/test
    before: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    after: bbbbbbbbbbbbbbbbbbbbbbbb$HEX
    commits: []
    repository: { id: 1, name: shop, full_name: example/shop, default_branch: main, owner: { login: example } }
    pusher: { name: test }
    sender: { id: 1, login: test }

github:
  type: push
  headers: { x-github-event: $TYPE }
  body: *push

github-actions:
  body: { repository: example/shop, run_id: $DIGITS }

gitlab:
  type: Push Hook
  headers: { x-gitlab-event: $TYPE }
  body:
    object_kind: push
    event_name: push
    ref: refs/heads/test
    before: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    after: bbbbbbbbbbbbbbbbbbbbbbbb$HEX
    user_username: test
    project: { id: 1, name: shop, path_with_namespace: example/shop }
    commits: []
    total_commits_count: 0

google-pubsub:
  type: OBJECT_FINALIZE
  body:
    subscription: projects/test/subscriptions/test
    message: { messageId: $DIGITS, publishTime: $TIME, attributes: { eventType: $TYPE }, data: e30= }

grafana: *alerts

hubspot:
  type: contact.creation
  body: [{ eventId: $NUMBER, subscriptionId: 1, subscriptionType: $TYPE, portalId: 1, objectId: 1, occurredAt: $MILLIS, attemptNumber: 0 }]

huggingface:
  type: repo.content
  headers: { webhook-id: $UUID }
  body: { event: { action: update, scope: $TYPE }, repo: { type: model, name: example/model, private: false }, webhook: { id: "1", version: 3 } }

intercom:
  type: contact.user.created
  body: { type: notification_event, id: notif_$UUID, topic: $TYPE, app_id: test, created_at: $SECONDS, data: { item: { type: contact, id: test } } }

jira:
  type: "jira:issue_created"
  headers: { x-atlassian-webhook-identifier: $DIGITS }
  body: { webhookEvent: $TYPE, timestamp: $MILLIS, issue: { id: $DIGITS, key: TEST-1, fields: { summary: A test event } } }

linear:
  type: Issue
  headers: { linear-delivery: $UUID, linear-event: $TYPE }
  body: { type: $TYPE, action: create, createdAt: $TIME, webhookTimestamp: $MILLIS, data: { id: $UUID, title: A test event } }

lithic:
  type: card.created
  body: { event_type: $TYPE, card_token: $UUID }

mailchimp: &subscriber
  type: subscribe
  as: form
  body: { type: $TYPE, fired_at: "2026-01-01 00:00:00", "data[id]": $HEX, "data[list_id]": test, "data[email]": test@example.com }

mailchimp-signed: *subscriber

mailgun:
  type: delivered
  body:
    signature: { token: $HEX, timestamp: "", signature: "" }
    event-data: { id: $HEX, event: $TYPE, timestamp: $SECONDS, recipient: test@example.com }

mailjet:
  type: sent
  body: [{ event: $TYPE, time: $SECONDS, MessageID: $NUMBER, Message_GUID: $UUID, email: test@example.com }]

meta:
  type: feed
  body:
    object: page
    entry: [{ id: "1", time: $SECONDS, changes: [{ field: $TYPE, value: { item: status, verb: add, post_id: 1_$DIGITS } }] }]

microsoft-graph:
  type: created
  body: { value: [{ subscriptionId: $UUID, changeType: $TYPE, resource: users/test/messages/$HEX, resourceData: { id: $HEX } }] }

monday:
  type: create_pulse
  body: { event: { type: $TYPE, boardId: 1, pulseId: 1, pulseName: A test event, triggerTime: $TIME, triggerUuid: $HEX$HEX } }

okta:
  type: user.session.start
  body:
    eventType: com.okta.event_hook
    eventId: $UUID
    eventTime: $TIME
    data: { events: [{ uuid: $UUID, eventType: $TYPE, published: $TIME, actor: { id: test, type: User } }] }

openai:
  type: batch.completed
  body: { object: event, id: evt_$HEX, type: $TYPE, created_at: $SECONDS, data: { id: batch_test } }

orb:
  type: customer.created
  body: { id: $HEX, type: $TYPE, created_at: $TIME, properties: {}, customer: { id: test, email: test@example.com } }

paddle:
  type: customer.created
  body:
    event_id: evt_$HEX
    event_type: $TYPE
    notification_id: ntf_$HEX
    occurred_at: $TIME
    data: { id: ctm_test, email: test@example.com, status: active, locale: en, created_at: $TIME, updated_at: $TIME }

pagerduty:
  type: incident.triggered
  body:
    event:
      id: $HEX
      event_type: $TYPE
      resource_type: incident
      occurred_at: $TIME
      data: { id: TEST, type: incident, title: A test event, status: triggered, urgency: low, service: { id: TEST, summary: Test } }

paypal:
  type: CATALOG.PRODUCT.CREATED
  body: { id: WH-$HEX, event_type: $TYPE, event_version: "1.0", create_time: $TIME, resource_type: product, resource: { id: PROD-TEST } }

policy-reporter:
  type: test-policy
  body:
    policy: $TYPE
    rule: test
    message: A test event
    status: fail
    severity: low
    creationTimestamp: $TIME
    resource: { apiVersion: v1, kind: Pod, namespace: test, name: test, uid: $UUID }

razorpay:
  type: payment.failed
  headers: { x-razorpay-event-id: $HEX }
  body:
    entity: event
    event: $TYPE
    created_at: $SECONDS
    contains: [payment]
    payload: { payment: { entity: { id: pay_$HEX, amount: 1200, currency: INR, status: failed } } }

replicate:
  type: succeeded
  body: { id: $HEX, status: $TYPE, created_at: $TIME, input: {}, output: A test event, error: null }

resend:
  type: email.delivered
  body: { type: $TYPE, created_at: $TIME, data: { email_id: $UUID, from: shop@example.com, to: [test@example.com], subject: A test event } }

sanity:
  type: create
  headers: { sanity-operation: $TYPE, sanity-document-id: $UUID }
  body: { _id: $UUID, _type: post, _rev: $HEX, _createdAt: $TIME, _updatedAt: $TIME }

sendgrid:
  type: delivered
  body: [{ event: $TYPE, sg_event_id: $HEX, sg_message_id: test, timestamp: $SECONDS, email: test@example.com }]

sentry:
  type: issue
  headers: { sentry-hook-resource: $TYPE, request-id: $HEX$HEX }
  body: { action: created, installation: { uuid: $UUID }, actor: { type: application }, data: { issue: { id: $DIGITS, title: A test event } } }

shopify:
  type: products/create
  headers: { x-shopify-topic: $TYPE, x-shopify-shop-domain: example.myshopify.com, x-shopify-api-version: "2026-01", x-shopify-triggered-at: $TIME }
  body: { id: $NUMBER, title: A test product, status: draft, created_at: $TIME, variants: [] }

slack:
  type: app_mention
  body:
    type: event_callback
    event_id: Ev$HEX
    event_time: $SECONDS
    team_id: T0TEST
    api_app_id: A0TEST
    event: { type: $TYPE, user: U0TEST, channel: C0TEST, text: A test event, ts: "1767225600.000100", event_ts: "1767225600.000100" }

slack-commands:
  type: /test
  as: form
  body: { command: $TYPE, text: A test event, team_id: T0TEST, channel_id: C0TEST, user_id: U0TEST, api_app_id: A0TEST, trigger_id: 1.1.$HEX }

slack-interactions:
  type: block_actions
  as: payload
  body:
    type: $TYPE
    trigger_id: 1.1.$HEX
    api_app_id: A0TEST
    team: { id: T0TEST }
    user: { id: U0TEST, team_id: T0TEST }
    actions: [{ type: button, block_id: test, action_id: test, value: test }]

square:
  type: customer.created
  body: { event_id: $UUID, type: $TYPE, merchant_id: TEST, created_at: $TIME, data: { type: customer, id: TEST, object: { customer: { id: TEST } } } }

stripe:
  type: customer.created
  body:
    object: event
    id: evt_$HEX
    type: $TYPE
    created: $SECONDS
    livemode: false
    pending_webhooks: 1
    data: { object: { object: customer, id: cus_test, email: test@example.com } }

svix:
  type: order.created
  body: { type: $TYPE, timestamp: $TIME, data: { id: $HEX } }

tailscale:
  type: nodeCreated
  body: [{ type: $TYPE, version: 1, timestamp: $TIME, tailnet: example.com, message: A test event, data: { nodeID: $HEX } }]

telnyx:
  type: message.received
  body: { data: { record_type: event, id: $UUID, event_type: $TYPE, occurred_at: $TIME, payload: { text: A test event } }, meta: { attempt: 1 } }

terraform:
  type: "run:completed"
  body:
    payload_version: 1
    run_id: run-$HEX
    workspace_name: test
    organization_name: example
    notifications: [{ trigger: $TYPE, message: A test event, run_status: applied, run_updated_at: $TIME }]

tiktok:
  type: video.publish.completed
  body: { event: $TYPE, client_key: test, user_openid: test, create_time: $SECONDS, content: '{"share_id":"$HEX"}' }

trello:
  type: createCard
  body: { model: { id: test, name: Test }, action: { id: $HEX, type: $TYPE, date: $TIME, data: { card: { id: test, name: A test event } } } }

trivy-operator:
  type: VulnerabilityReport
  body:
    apiVersion: aquasecurity.github.io/v1alpha1
    kind: $TYPE
    metadata: { namespace: test, name: test, uid: $UUID, labels: {} }
    report: { updateTimestamp: $TIME, artifact: { repository: example/shop, tag: test }, vulnerabilities: [] }

twilio:
  type: delivered
  as: form
  body: { MessageSid: SM$HEX$HEX, MessageStatus: $TYPE, AccountSid: AC$HEX$HEX, From: "+12025550100", To: "+12025550101" }

twilio-voice:
  type: ringing
  as: form
  body: { CallSid: CA$HEX$HEX, CallStatus: $TYPE, Direction: inbound, AccountSid: AC$HEX$HEX, From: "+12025550100", To: "+12025550101" }

twitch:
  type: stream.online
  headers: { twitch-eventsub-message-type: notification, twitch-eventsub-subscription-type: $TYPE, twitch-eventsub-subscription-version: "1" }
  body:
    subscription: { id: $UUID, type: $TYPE, version: "1", status: enabled, condition: { broadcaster_user_id: "1" } }
    event: { id: $DIGITS, type: live, broadcaster_user_id: "1", broadcaster_user_login: test, started_at: $TIME }

vercel:
  type: deployment.created
  body: { id: $HEX, type: $TYPE, createdAt: $MILLIS, payload: { deployment: { id: dpl_test, name: shop, url: shop.example.com } } }

woocommerce:
  type: product.created
  headers: { x-wc-webhook-topic: $TYPE, x-wc-webhook-resource: product, x-wc-webhook-event: created }
  body: { id: $NUMBER, name: A test product, status: draft }

workos:
  type: user.created
  body: { id: event_$HEX, event: $TYPE, created_at: $TIME, data: { object: user, id: user_test, email: test@example.com } }

x: &activity
  type: profile.update.bio
  body: { data: { event_uuid: $DIGITS, event_type: $TYPE, filter: { user_id: "1" }, payload: { before: "", after: A test event } } }

x-oauth2: *activity

xero:
  type: CONTACT
  body:
    events: [{ eventCategory: $TYPE, eventType: CREATE, eventDateUtc: $TIME, resourceId: $UUID, tenantId: $UUID, tenantType: ORGANISATION }]
    firstEventSequence: 1
    lastEventSequence: 1
    entropy: $HEX

zendesk:
  type: "zen:event-type:user.created"
  body: { id: $UUID, type: $TYPE, account_id: 1, subject: "zen:user:1", time: $TIME, detail: { id: "1", email: test@example.com }, event: {} }

zoom:
  type: meeting.started
  body: { event: $TYPE, event_ts: $MILLIS, payload: { account_id: test, object: { id: $DIGITS, topic: A test event, start_time: $TIME } } }
