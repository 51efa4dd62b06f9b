//! Defines the kind `Destination`: a receiver of the Observations of a namespace, or of the events that Ingestors forward.

mod brokers;
mod forward;
mod order;
mod reason;
mod selector;
mod subscribers;

pub use brokers::{
    BrokerCa, BrokerTls, Compression, Kafka, MAX_KAFKA_REQUEST_BYTES, Nats, Sasl, SaslMechanism,
    SecretName,
};
pub use forward::{Http, MAX_HEADER_VALUE, OAuth2, Pace, RateLimit, RequestHeader, RetryOn};
pub use order::{ABANDONED_ANNOTATION, AwaitedJournal, MAX_AWAITED_JOURNALS, abandoned_journals};
pub use reason::DestinationReason;
pub use selector::{LabelOperator, LabelRequirement, NamespaceSelector};
pub use subscribers::{
    AWAY_FOR, AwaySubscriber, MAX_LISTED_SUBSCRIBERS, SUBSCRIBERS_PER_NAMESPACE, Subscribers,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Owner, duration,
    ingestor::{Auth, Followed},
    limits::{EXPRESSION, SAFE_INTEGER, SUBDOMAIN},
    observation::Severity,
    owner::{FENCE, FENCED},
    receiver::ReceiverSpec,
    schema::{self, DNS_SUBDOMAIN, rule},
};

/// Maximum length of the URL to which a Destination sends, in characters. URLs from which keys are fetched have the same limit.
const MAX_URL: usize = 2_048;

/// Pattern of a URL without a user or a fragment.
const URL_PATTERN: &str = "^https?://[^/?#@ ]+([/?][^# ]*)?$";

/// Number of characters that a gateway keeps of a receiver's answer.
pub const ANSWER: usize = 200;

/// Maximum length of the error of a Destination's `when` in its status, in characters. Longer errors are cut.
pub const MAX_WHEN_ERROR: usize = 200;

/// Maximum length of `status.recentNews`: 128 hashes of 16 digits.
pub const MAX_RECENT_NEWS: usize = 2_048;

/// Digits of the largest `resourceVersion`, which has 64 bits.
const MAX_VERSION: usize = 20;

/// Maximum length of `namespace/name` of an Observation, in characters.
const MAX_OBSERVATION_NAME: usize = 2 * SUBDOMAIN + 1;

/// Receiver of a selection of a namespace's Observations, or of the events that Ingestors forward to it.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "Destination",
    plural = "destinations",
    namespaced,
    status = "DestinationStatus",
    shortname = "dest",
    category = "zen",
    derive = "PartialEq",
    doc = "Sends the Observations of its namespace to a chat, to PagerDuty or to a webhook, or the events that Ingestors forward to a service, Kafka, NATS or other teams.",
    validation = Rule::new(FENCE).message(FENCED).field_path(".status.owner"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        description = "Whether the receiver is accepting deliveries.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "To",
        type_ = "string",
        description = "The receiver's host.",
        json_path = ".status.to"
    ),
    printcolumn(
        name = "Sent",
        type_ = "integer",
        description = "Observations or events that the receiver has accepted.",
        json_path = ".status.sent"
    ),
    printcolumn(
        name = "Behind",
        type_ = "date",
        description = "How long the receiver has accepted nothing; empty: it is up to date.",
        json_path = ".status.source.behindSince"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        description = "When it was created.",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        priority = 1,
        description = "Why the receiver is or isn't accepting deliveries.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule(
        "[has(self.slack), has(self.teams), has(self.pagerDuty), has(self.webhook), has(self.http), has(self.kafka), has(self.nats), has(self.subscribers)].filter(x, x).size() == 1",
        "exactly one receiver must be set: slack, teams, pagerDuty, webhook, http, kafka, nats, subscribers",
    ),
    rule(
        "!(has(self.http) || has(self.kafka) || has(self.nats)) || (!has(self.when) && !(has(self.allNamespaces) && self.allNamespaces) && self.minSeverity == 'info')",
        "when, allNamespaces and minSeverity choose Observations, and this receiver gets the events of Ingestors that name it: set when in their output.destinations",
    ),
    rule(
        "!has(self.subscribers) || (!has(self.when) && !(has(self.allNamespaces) && self.allNamespaces) && self.minSeverity == 'info')",
        "when, allNamespaces and minSeverity choose Observations, and subscribers get the events of Ingestors: use subscribers.when and subscribers.namespaceSelector",
    ),
    rule(
        "!has(self.onlyNew) || !(has(self.http) || has(self.kafka) || has(self.nats) || has(self.subscribers))",
        "onlyNew chooses Observations, and this receiver gets the events of Ingestors: remove it",
    ),
]))]
pub struct DestinationSpec {
    /// A channel in Slack, or in a Slack-compatible chat. Mattermost shows only their titles and links.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slack: Option<Chat>,
    /// A Microsoft Teams channel. A Teams workflow posts each message that its webhook receives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teams: Option<Chat>,
    /// A PagerDuty service: each Observation is an event of its Events API v2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pager_duty: Option<PagerDuty>,
    /// Any HTTP endpoint: it gets each Observation as a `CloudEvent` in JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<Receiver>,
    /// An HTTP endpoint that gets no Observations, but the requests of the Ingestors that name this Destination in `output.destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<Http>,
    /// A Kafka topic. Like `http`, it gets the requests of the Ingestors that name this Destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<Kafka>,
    /// A NATS subject that a `JetStream` stream stores. Like `http`, it gets the requests of the Ingestors that name this Destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nats: Option<Nats>,
    /// Ingestors of other namespaces that name this Destination in `source.subscription`. Like `http`, they get the requests of the Ingestors that name it in `output.destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribers: Option<Subscribers>,
    /// Lowest severity of the Observations that are sent.
    #[serde(default = "default_min_severity")]
    pub min_severity: Severity,
    /// CEL expression over `event`, the Observation's `spec`, and `namespaceLabels`, the labels of its resource's namespace. An Observation is sent only where it is true. If it fails, the Observation is skipped, and counted in `status.whenFailed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub when: Option<String>,
    /// Whether to send only new Observations that `minSeverity` and `when` select. Otherwise the receiver also hears when a finding or a proposal changes or ends, and gets the end of all that it was told of. Default: true with `webhook.body` or `pagerDuty.key`, else false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_new: Option<bool>,
    /// Shortest time between two messages to a chat, 1s to 24h. Each message covers all Observations since the previous one. Messages to Teams are also at least 15s apart, since a workflow posts no more.
    #[serde(default = "default_interval")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "24h")])
    )]
    pub every: String,
    /// Whether to send the Observations of all namespaces. The Destination's namespace needs the right to list and watch them, as a source does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_namespaces: bool,
    /// Whether Observations or events are sent. While it is false, they wait.
    #[serde(default = "default_enabled")]
    pub enabled: bool,
}

impl Default for DestinationSpec {
    fn default() -> Self {
        Self {
            slack: None,
            teams: None,
            pager_duty: None,
            webhook: None,
            http: None,
            kafka: None,
            nats: None,
            subscribers: None,
            min_severity: default_min_severity(),
            when: None,
            only_new: None,
            every: default_interval(),
            all_namespaces: false,
            enabled: default_enabled(),
        }
    }
}

impl DestinationSpec {
    /// Returns the receiver's `resendSince`.
    #[must_use]
    pub fn resend_since(&self) -> Option<&str> {
        match self.receiver()? {
            ReceiverSpec::Slack(chat) | ReceiverSpec::Teams(chat) => chat.resend_since.as_deref(),
            ReceiverSpec::PagerDuty(pager) => pager.resend_since.as_deref(),
            ReceiverSpec::Webhook(webhook) => webhook.resend_since.as_deref(),
            ReceiverSpec::Forward(_) => None,
        }
    }

    /// Returns `onlyNew`, or its default. An expression that was written for new Observations would make a fix look
    /// like another finding, or let one fix resolve an incident that many findings share.
    #[must_use]
    pub fn sends_only_new(&self) -> bool {
        let has_body = self.webhook.as_ref().is_some_and(|it| it.body.is_some());
        let has_key = self.pager_duty.as_ref().is_some_and(|it| it.key.is_some());
        self.only_new.unwrap_or(has_body || has_key)
    }

    /// Returns whether `retryOn` forbids sending an event twice, as for a command.
    #[must_use]
    pub fn forbids_repeats(&self) -> bool {
        self.http.as_ref().is_some_and(Http::forbids_repeats)
    }

    /// Returns whether the receiver gets the events that Ingestors forward, and no Observations.
    #[must_use]
    pub const fn gets_forwarded_events(&self) -> bool {
        matches!(self.receiver(), Some(ReceiverSpec::Forward(_)))
    }
}

const fn default_min_severity() -> Severity {
    Severity::Info
}

/// Returns the default of `every`: the shortest time between two messages to a chat.
fn default_interval() -> String {
    "10s".to_owned()
}

const fn default_enabled() -> bool {
    true
}

/// A value in a Secret of the Destination's namespace.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ValueRef {
    /// The Secret's name.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub name: String,
    /// The key of the value; required if the Secret has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = "^[-._a-zA-Z0-9]+$"))]
    pub key: Option<String>,
}

/// A chat channel that takes messages at a URL of its own.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Chat {
    /// Secret with the channel's URL. Everybody who knows this URL can write to the channel.
    pub secret_ref: ValueRef,
    /// Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored Observations that were created or have changed since then are sent again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub resend_since: Option<String>,
}

/// A service of PagerDuty.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PagerDuty {
    /// Secret with the integration key.
    pub secret_ref: ValueRef,
    /// CEL expression over `event` that gives the incident's key: Observations with the same key belong to one incident. The cluster's name, if it has one, is put before it. Default: the cluster, the namespace, source and resource, and what names the alert: `details.fingerprint`, else `details.alertname` with `details.labels`. The event type is part of it, too, unless `ended` or `resolveIf` is set and the alert or its resource has a name. A finding or a proposal has the cluster, the namespace, the source and its `lifecycle.id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub key: Option<String>,
    /// CEL expression over `event`. Where it is true, the Observation resolves the incident, and is sent whatever its severity. Default: where `event.ended` is true; `minSeverity` then also applies to resolving events. It isn't asked about the end of a finding or a proposal, nor about an end that is sent only because its beginning was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub resolve_if: Option<String>,
    /// The URL of the Events API; accounts in the EU have `https://events.eu.pagerduty.com/v2/enqueue`. The namespace's annotation `zen.io/deliver-to` must list other hosts.
    #[serde(default = "default_pagerduty_url")]
    #[schemars(length(min = 1, max = MAX_URL), regex(pattern = URL_PATTERN))]
    pub url: String,
    /// Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored Observations that were created or have changed since then are sent again. An incident that is resolved may page once more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub resend_since: Option<String>,
}

impl Default for PagerDuty {
    fn default() -> Self {
        Self {
            secret_ref: ValueRef::default(),
            key: None,
            resolve_if: None,
            url: default_pagerduty_url(),
            resend_since: None,
        }
    }
}

fn default_pagerduty_url() -> String {
    "https://events.pagerduty.com/v2/enqueue".to_owned()
}

/// An HTTP endpoint that receives Observations.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule("has(self.url) != has(self.secretRef)", "exactly one of url and secretRef must be set"),
    rule("!has(self.secretRef) || !has(self.sign)", "with secretRef the URL is the credential: remove sign"),
    rule("!has(self.body) || !has(self.batch)", "body is evaluated for each Observation: remove batch"),
]))]
pub struct Receiver {
    /// URL of the endpoint, with `https://`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = MAX_URL), regex(pattern = URL_PATTERN))]
    pub url: Option<String>,
    /// Secret with the URL, for an endpoint where everybody who knows the URL can send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<ValueRef>,
    /// CEL expression over `event` that gives the JSON to send. Default: a `CloudEvent` with the Observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub body: Option<String>,
    /// Sends up to this many Observations in one request, as a list of events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub batch: Option<u32>,
    /// Signature of the requests, with the same settings as an entry of an Ingestor's `auth`, but not `mtls` or `sns`. Another Zen Fabric can verify the requests with the same entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sign: Option<Auth>,
    /// Time such as `2026-03-01T14:00:00Z`. Whenever it is changed, the stored Observations that were created or have changed since then are sent again, with the same ids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub resend_since: Option<String>,
}

/// State of the Destination, as Zen Fabric reports it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DestinationStatus {
    /// Generation of the spec that this status describes; -1 until a core has seen the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,
    /// The receiver's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_URL))]
    pub to: Option<String>,
    /// Number of Observations or forwarded events that the receiver has accepted.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub sent: i64,
    /// Number of events that still wait for the receiver, although their Ingestors are deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub orphaned_backlog: Option<i64>,
    /// Number of dead letters that nobody has retried or cancelled, and whose Ingestors are deleted or renamed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub orphaned_dead_letters: Option<i64>,
    /// Time at which a Destination for forwarded events was last enabled again. For `failingAfter`, waiting counts from then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub resumed_at: Option<String>,
    /// The subscribers that are `Ready`, as `namespace/name`: at most the first 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = MAX_LISTED_SUBSCRIBERS),
        inner(length(max = MAX_OBSERVATION_NAME)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub subscribers: Vec<String>,
    /// Former `subscribers` that are deleted, disabled or no longer admitted. Events wait for each for an hour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_LISTED_SUBSCRIBERS), extend("x-kubernetes-list-type" = "atomic"))]
    pub away_subscribers: Vec<AwaySubscriber>,
    /// The journals that may have ordered events for the Destination. While one is silent, later events wait.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_AWAITED_JOURNALS), extend("x-kubernetes-list-type" = "atomic"))]
    pub awaited_journals: Vec<AwaitedJournal>,
    /// Observations that the receiver has refused. They are skipped, and only `resendSince` sends them again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<Refusals>,
    /// Observations that are skipped because `when` failed on them. It stays until `resendSince` gets a new value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when_failed: Option<WhenFailed>,
    /// When a chat or PagerDuty last got a notice with the count of `whenFailed`. The next comes an hour later at the earliest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_notice_time: Option<String>,
    /// Position in the stream of Observations up to which all of them are sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Followed>,
    /// Creation time of the newest Observation that `source` covers, or a later time up to which it covers all changes. It tells which Observations are new if the API server has forgotten the position in `source`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub newest: Option<String>,
    /// Hashes of the latest messages that `source` covers and that have a `lifecycle`. By them, a core that takes over tells a change from a later write of the same Observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_RECENT_NEWS))]
    pub recent_news: Option<String>,
    /// Value of the receiver's `resendSince` for which sending again has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub resent_since: Option<String>,
    /// The core that follows the Observations and writes this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// Conditions of the types Accepted and Ready, and Reconciling or Stalled while the spec isn't applied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// Observations that a receiver has refused while it accepted others.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Refusals {
    /// Number of refused Observations.
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub count: i64,
    /// Last refused Observation, as `namespace/name`.
    #[schemars(length(max = MAX_OBSERVATION_NAME))]
    pub last: String,
    /// Why the last Observation was skipped, such as the receiver's HTTP status. It has no text of a response.
    #[schemars(length(max = 2 * ANSWER))]
    pub answer: String,
    /// When the last refused Observation was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_time: Option<String>,
}

/// Observations on which a Destination's `when` has failed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct WhenFailed {
    /// Number of skipped Observations.
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub count: i64,
    /// When the oldest one was created or changed.
    #[schemars(schema_with = "schema::timestamp")]
    pub since: String,
    /// Last skipped Observation, as `namespace/name`.
    #[schemars(length(max = MAX_OBSERVATION_NAME))]
    pub last: String,
    /// Why `when` failed on the last one.
    #[schemars(length(max = MAX_WHEN_ERROR))]
    pub error: String,
    /// The count in the last notice to a chat or to PagerDuty.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub announced: i64,
    /// The `resourceVersion` up to which new Observations are counted, so that a core that takes over counts none again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_VERSION))]
    pub version: Option<String>,
}
