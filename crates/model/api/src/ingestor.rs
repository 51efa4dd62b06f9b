//! Defines the kind `Ingestor`: a source of events, and the rules by which its events become Observations.

mod auth;
mod challenge;
mod decide;
mod endpoint;
mod followers;
mod forward;
mod history;
mod incident;
mod informer;
mod inside;
mod journal_usage;
mod journals;
mod keys;
mod logs;
mod mapping;
mod placement;
mod recipes;
mod refused;
mod register;
mod repeats;
mod reply;
mod source;
mod split;
mod subscription;
mod truncated;
mod unscanned;
mod waiting;
mod webhook;

pub use auth::{
    ApiKeyAuth, Auth, NoAuth, SecretAuth, SecretKey, SecretRef, TwilioAuth, UNSIGNED_BODY_WARNING,
    ZenAuth,
};
pub use challenge::{Challenge, ChallengeCondition, ChallengeEcho, ChallengeMethod};
pub use decide::{
    Dedup, Field, Filter, Normalize, ObservationOutput, Output, ResourceFields, Strategy,
};
pub use endpoint::{Endpoint, State, refusing_endpoints};
pub use followers::{Follower, Followers, followers};
pub use forward::{
    DESTINATIONS, DESTINATIONS_IN_STATUS, FORWARD_MESSAGE, Forward, ForwardStatus, ForwardTotals,
    WhenFull, forward_reasons,
};
pub use history::{HistoryStatus, history_reasons};
pub use incident::{DELIVERY_FAILING, Incident, IncidentPhase};
pub use informer::{Followed, Gap, Informer, Initial, Listed, Missed};
pub use inside::{ClusterSource, Watched};
pub use journal_usage::dead_letters_advice;
pub use journal_usage::{
    BACKLOG_GROWING, DEAD_LETTERS_EVICTED, DEAD_LETTERS_OVERDUE, EvictedDeadLetters, IDS_FORGOTTEN,
};
pub use journals::{JOURNALS_IN_STATUS, JournalCounts, QueueCounts};
pub use keys::{
    CaSource, Claim, ConfigMapRef, HttpAlgorithm, HttpSignatureAuth, JwtAlgorithm, JwtAuth,
    KeySource, MtlsAuth, PaypalAuth, SnsAuth,
};
pub use logs::{LastLine, LoggedLines, Logs};
pub use mapping::Mapping;
pub use placement::{Failover, Placement, placement_conditions};
pub use recipes::{
    HmacAlgorithm, HmacAuth, HmacEncoding, KeyEncoding, PublicKeyAlgorithm, PublicKeyAuth,
    Separator, TimestampFormat,
};
pub use refused::{CountedRefusals, REFUSAL_COUNTERS, REFUSED_MESSAGE, RefusedRequests};
pub use register::{
    HOOK_HEALTHY, HOOK_SECRET, HOOK_TOKEN, HookProvider, ProjectHook, Register, RegistrationStatus,
    RepositoryHook, hook_reasons, is_hook_secret, without_hook_token,
};
pub use repeats::{DroppedRepeats, REPEAT_ID};
pub use reply::{FALLBACK_BYTES, Fallback, Reply, ReplyResult};
pub use source::Source;
pub use split::Split;
pub use subscription::{Subscription, subscription_reasons};
pub use truncated::{DETAILS_TRUNCATED, Truncated};
pub use unscanned::Unscanned;
pub use waiting::{Missing, Waiting, missing};
pub use webhook::{
    BODY_BYTES_OF_ALL_OUTPUTS, Handshake, Idempotency, Method, RateLimit, ResponseSpec, Webhook,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Owner, duration,
    limits::{EXPRESSION, FILTERS, SAFE_INTEGER},
    owner::{FENCE, FENCED},
    schema,
};

/// Maximum number of gateways that an Ingestor's status lists with the events that wait in their journals.
pub const GATEWAYS: usize = 256;

/// Maximum number of reasons for refused requests that an Ingestor's status lists. There are about thirty reasons.
pub const REFUSALS: usize = 64;

/// Maximum length of a webhook endpoint's URL, in characters: a public base URL, two DNS labels and `/hooks/`.
const MAX_URL: usize = 2_048;

/// CEL for the number of entries in `output.destinations`.
const DESTINATION_COUNT: &str = "(has(self.spec.output) && has(self.spec.output.destinations) ? self.spec.output.destinations.size() : 0)";

/// CEL that is true if the Ingestor makes Observations.
const HAS_MAPPING: &str = "(has(self.spec.normalize) || has(self.spec.mapping))";

/// CEL that is true if the Ingestor keeps a history.
const HAS_HISTORY: &str = "(has(self.spec.output) && has(self.spec.output.keepFor))";

/// CEL that is true if the Ingestor's events are requests of a sender.
const HAS_REQUESTS: &str = "(has(self.spec.source.webhook) || has(self.spec.source.subscription))";

/// CEL that is true if senders are answered only after a Destination.
const HAS_AFTER: &str = "(has(self.spec.source.webhook) && has(self.spec.source.webhook.response) && has(self.spec.source.webhook.response.after))";

const HAS_FAILOVER: &str = "(has(self.spec.placement) && has(self.spec.placement.failover))";

/// CEL that is true if the Ingestor's Observations stay while they are reported.
const HAS_FINDINGS: &str = "(has(self.spec.dedup) && has(self.spec.dedup.untilAbsentFor))";

/// CEL that is true for the `entry` of `output.destinations` that `response.after` names.
const IS_AWAITED: &str = "entry.name == self.spec.source.webhook.response.after";

/// CEL for the number of outputs that the journal stores an event's body for.
fn output_count() -> String {
    format!("({DESTINATION_COUNT} + ({HAS_MAPPING} ? 1 : 0) + ({HAS_HISTORY} ? 1 : 0))")
}

/// A source of events, the rules that make Observations of them, and the Destinations that get them.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "Ingestor",
    plural = "ingestors",
    namespaced,
    status = "IngestorStatus",
    shortname = "igr",
    category = "zen",
    derive = "PartialEq",
    doc = "A source of events, and where they go: into Observations, to Destinations, or both.",
    validation = Rule::new("self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')")
        .message("metadata.name must be a DNS label: at most 63 characters, no dots; it names the endpoint and the source"),
    validation = Rule::new("!has(self.spec.placement) || has(self.spec.source.webhook)")
        .message("placement is for webhooks: events from inside a cluster are stored in its region, and a subscriber follows its publisher")
        .field_path(".spec.placement"),
    validation = Rule::new("!has(self.spec.silentAfter) || !has(self.spec.placement)")
        .message("silentAfter can't stand beside placement: another region may have the events")
        .field_path(".spec.silentAfter"),
    validation = Rule::new(format!("!has(self.spec.failingAfter) || {DESTINATION_COUNT} > 0"))
        .message("failingAfter reports on the entries of output.destinations: add one, or remove it")
        .field_path(".spec.failingAfter"),
    validation = Rule::new(format!("{} > 0", output_count()))
        .message("events must go somewhere: set normalize for Observations, or output.destinations, or output.keepFor")
        .field_path(".spec.normalize"),
    validation = Rule::new(format!("{DESTINATION_COUNT} == 0 || {HAS_REQUESTS}"))
        .message("only requests to a webhook are forwarded: make Observations with normalize, and send those")
        .field_path(".spec.output.destinations"),
    validation = Rule::new(format!("!{HAS_HISTORY} || {HAS_REQUESTS}"))
        .message("only requests to a webhook are kept in the history")
        .field_path(".spec.output.keepFor"),
    validation = Rule::new(format!("{HAS_MAPPING} || (!has(self.spec.explode) && (!has(self.spec.filters) || self.spec.filters.size() == 0) && (!has(self.spec.dedup) || self.spec.dedup.strategy == 'event'))"))
        .message("explode, filters and dedup are for Observations, and need normalize: choose the events to forward with output.destinations[].when")
        .field_path(".spec.normalize"),
    validation = Rule::new(format!("!{HAS_AFTER} || ({DESTINATION_COUNT} > 0 && self.spec.output.destinations.exists(entry, {IS_AWAITED}))"))
        .message("must be the name of an entry of output.destinations")
        .field_path(".spec.source.webhook.response.after"),
    validation = Rule::new(format!("!{HAS_AFTER} || {DESTINATION_COUNT} == 0 || !self.spec.output.destinations.exists(entry, {IS_AWAITED} && has(entry.whenFull) && entry.whenFull == 'DropOldest')"))
        .message("senders can't wait for an entry with whenFull: DropOldest, which may lose their events: remove one of the two")
        .field_path(".spec.source.webhook.response.after"),
    validation = Rule::new(format!("!{HAS_AFTER} || {DESTINATION_COUNT} == 0 || !self.spec.output.destinations.exists(entry, {IS_AWAITED} && has(entry.ordered) && entry.ordered)"))
        .message("senders can't wait for an ordered entry, whose events wait for all gateways: remove one of the two")
        .field_path(".spec.source.webhook.response.after"),
    validation = Rule::new(format!("!{HAS_AFTER} || !has(self.spec.placement)"))
        .message("after can't stand beside placement: another region may store the event, and answers at once")
        .field_path(".spec.source.webhook.response.after"),
    validation = Rule::new("!has(self.spec.placement) || !has(self.spec.source.webhook) || !has(self.spec.source.webhook.split)")
        .message(split::BESIDE_PLACEMENT)
        .field_path(".spec.source.webhook.split"),
    validation = Rule::new(format!("!{HAS_FAILOVER} || ({DESTINATION_COUNT} > 0 && self.spec.output.destinations.exists(entry, entry.name == self.spec.placement.failover.destination))"))
        .message("must be the name of an entry of output.destinations")
        .field_path(".spec.placement.failover.destination"),
    validation = Rule::new(format!("!{HAS_FAILOVER} || {DESTINATION_COUNT} == 0 || !self.spec.output.destinations.exists(entry, has(entry.ordered) && entry.ordered)"))
        .message("failover can't stand beside an ordered entry, since moved events would overtake waiting ones: remove one of the two")
        .field_path(".spec.placement.failover"),
    validation = Rule::new(format!("!{HAS_FINDINGS} || has(self.spec.source.webhook) || (has(self.spec.source.informer) && self.spec.source.informer.initial == 'Emit' && !(has(self.spec.source.informer.deletions) && self.spec.source.informer.deletions))"))
        .message("untilAbsentFor needs a source that reports what exists: a webhook, or an informer with initial: Emit and without deletions")
        .field_path(".spec.dedup.untilAbsentFor"),
    validation = Rule::new(format!("!{HAS_FINDINGS} || !has(self.spec.normalize) || !has(self.spec.normalize.ended)"))
        .message("untilAbsentFor can't stand beside normalize.ended, since a finding ends by its absence: remove one of the two")
        .field_path(".spec.dedup.untilAbsentFor"),
    validation = Rule::new(format!("!{HAS_FINDINGS} || {DESTINATION_COUNT} == 0"))
        .message("untilAbsentFor can't stand beside output.destinations: forward the requests with another Ingestor")
        .field_path(".spec.dedup.untilAbsentFor"),
    validation = Rule::new(format!("!{HAS_FINDINGS} || !has(self.spec.source.informer) || !has(self.spec.source.informer.onChangeOf)"))
        .message("untilAbsentFor can't stand beside source.informer.onChangeOf, since unchanged objects must renew their findings: remove one of the two")
        .field_path(".spec.dedup.untilAbsentFor"),
    validation = Rule::new("!has(self.spec.dedup) || !has(self.spec.dedup.scope) || has(self.spec.source.informer)")
        .message("scope needs an informer, since a webhook doesn't show which reports exist: remove it")
        .field_path(".spec.dedup.scope"),
    validation = Rule::new(FENCE).message(FENCED).field_path(".status.owner"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        description = "Whether the endpoint is serving.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Endpoint",
        type_ = "string",
        description = "The URL to give to the sender, or a subscriber's source.",
        json_path = ".status.endpoint"
    ),
    printcolumn(
        name = "Accepted",
        type_ = "integer",
        description = "Accepted events.",
        json_path = ".status.counters.accepted"
    ),
    printcolumn(
        name = "Unprocessed",
        type_ = "integer",
        description = "Accepted events that aren't processed yet.",
        json_path = ".status.backlog"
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
        description = "Why the Ingestor isn't ready, its spec isn't applied, or it is degraded.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Degraded",
        type_ = "string",
        priority = 1,
        description = "Whether something is holding up processing.",
        json_path = ".status.conditions[?(@.type==\"Degraded\")].status"
    ),
    printcolumn(
        name = "DeadLettered",
        type_ = "integer",
        priority = 1,
        description = "Events that could not be processed or forwarded; kept for inspection and replay.",
        json_path = ".status.deadLettered"
    ),
    printcolumn(
        name = "LastEvent",
        type_ = "date",
        priority = 1,
        description = "When the last event was accepted.",
        json_path = ".status.lastEventTime"
    ),
    printcolumn(
        name = "Sent",
        type_ = "integer",
        description = "Forwarded events that receivers have accepted.",
        json_path = ".status.forwarded.sent"
    ),
    printcolumn(
        name = "Waiting",
        type_ = "integer",
        description = "Events that wait to be forwarded.",
        json_path = ".status.forwarded.backlog"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = mapping::rules()))]
pub struct IngestorSpec {
    /// Whether events are accepted. The endpoint of a disabled Ingestor answers 404; events that were accepted before are still processed.
    #[serde(default = "default_enabled")]
    pub enabled: bool,
    /// Source of the events. Exactly one of its fields is set.
    pub source: Source,
    /// A built-in mapping for a scanner's reports, which upgrades keep up to date. It supplies `explode`, `normalize`, and `dedup`'s `fields`, `scope` and `updateOn`, and needs `source.informer` and `dedup.untilAbsentFor`. `zen-fabric init NAME --expand` prints it as a text that you can change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mapping: Option<Mapping>,
    /// CEL expression over `body`, `headers` and `query` that splits an event: it gives a list, and each item of the list becomes an Observation. The other expressions can use the item as `item`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub explode: Option<String>,
    /// Mapping of an event to the fields of its Observation. Without it or `mapping`, events make no Observations, and are only forwarded.
    #[serde(
        default = "Normalize::none",
        skip_serializing_if = "Normalize::is_none"
    )]
    pub normalize: Normalize,
    /// Conditions that an event must meet, or it is dropped. They are evaluated after `normalize`, and can use the normalized fields as `event`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = FILTERS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub filters: Vec<Filter>,
    /// Rules by which events count as duplicates.
    #[serde(default)]
    pub dedup: Dedup,
    /// Destinations that get the events, their history, and settings for Observations.
    #[serde(default)]
    pub output: Output,
    /// Longest time without an event, 1m to 100d, such as `26h` or `7d`. After that, an Observation of the type `sender_silent` says so, and another one when the next event has come. With it, a request needs no body. Absent: silence isn't reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1m", "2400h")])
    )]
    pub silent_after: Option<String>,
    /// Longest time for which an event may wait for an entry of `output.destinations`, apart from its `rateLimit` and `suspend`, 1m to 7d, such as `15m`. After that, or with a dead letter, an Observation of the type `delivery_failing` says so, and another one once neither has happened for this time. Absent: no Observation reports failing deliveries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1m", "168h")])
    )]
    pub failing_after: Option<String>,
    /// Regions that store the events. Absent: the region that receives them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placement: Option<Placement>,
}

impl Default for IngestorSpec {
    fn default() -> Self {
        Self {
            enabled: default_enabled(),
            source: Source::default(),
            mapping: None,
            explode: None,
            normalize: Normalize::none(),
            filters: Vec::new(),
            dedup: Dedup::default(),
            output: Output::default(),
            silent_after: None,
            failing_after: None,
            placement: None,
        }
    }
}

const fn default_enabled() -> bool {
    true
}

/// State of the Ingestor, as Zen Fabric reports it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct IngestorStatus {
    /// Generation of the spec that this status describes; -1 until a core has seen the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,
    /// The URL to give to the sender. For a subscriber, `subscription:NAMESPACE/DESTINATION`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_URL))]
    pub endpoint: Option<String>,
    /// The core that processes the Ingestor's events and writes this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// Number of events by outcome. The numbers are exact, but may be five minutes old.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counters: Option<Counters>,
    /// Number of accepted events that no core has processed yet. Events that wait for a Destination are in `destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub backlog: Option<i64>,
    /// Events for each entry of `output.destinations`, and why they wait. A removed entry stays while it has a backlog or dead letters, and for a day after they were discarded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = DESTINATIONS_IN_STATUS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub destinations: Vec<ForwardStatus>,
    /// Sums over `destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forwarded: Option<ForwardTotals>,
    /// Entries of `output.destinations` whose deliveries fail or have lately failed. Only with `failingAfter`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = DESTINATIONS_IN_STATUS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub incidents: Vec<Incident>,
    /// Number of events that became dead letters: the sum of `counters.deadLettered` and of those in `destinations`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_lettered: Option<i64>,
    /// Dead letters that nobody has retried, cancelled or discarded, without those of `expireAfter`. Absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub unhandled_dead_letters: Option<i64>,
    /// Unhandled dead letters that were deleted, for lack of room or at `--journal-letter-age`. Absent: there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evicted_dead_letters: Option<EvictedDeadLetters>,
    /// The requests that gateways keep because of `output.keepFor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history: Option<HistoryStatus>,
    /// The hook that `source.webhook.register` describes. The condition `HookHealthy` says whether it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<RegistrationStatus>,
    /// Number of events that wait in each gateway's journal. Gateways without waiting events are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = GATEWAYS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["log"])
    )]
    pub waiting: Vec<Waiting>,
    /// Number of events that `zen-fabric abandon` has given up with a gateway, counted as in `waiting`. Absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub lost: Option<i64>,
    /// Each journal's part of the counts, by which they stay right when a gateway is removed or loses its volume.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = JOURNALS_IN_STATUS))]
    pub journals: Vec<JournalCounts>,
    /// Observations whose `details` were too large, and were cut. Absent: there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub truncated: Option<Truncated>,
    /// Open findings whose workload has no report, as during a rescan or after a failed one. Absent: there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unscanned: Option<Unscanned>,
    /// When the last event was accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_event_time: Option<String>,
    /// Progress in following objects or logs of the cluster. Absent for a webhook.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Followed>,
    /// Refused requests, with one entry for each reason, the latest first. The numbers may be ten seconds old.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = REFUSALS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["reason"])
    )]
    pub refused_requests: Vec<RefusedRequests>,
    /// Number of requests that the running gateways have answered as a handshake or `challenge`, and so haven't stored as events. It falls when a gateway restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub handshakes: Option<i64>,
    /// Requests that were acknowledged and dropped, because their id had been accepted before. They aren't part of `counters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_repeats: Option<DroppedRepeats>,
    /// Conditions of the types Accepted, Ready and Degraded; Unauthenticated where anybody may send, Protected where events are to have two copies, Silent where `silentAfter` is set, `HookHealthy` where `register` is, and `RegionsAgree` and `FailingOver` with `placement`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// Number of events by outcome.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Counters {
    /// Accepted events.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub accepted: i64,
    /// Events that created an Observation.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub observed: i64,
    /// Events that made no Observation: a filter has dropped them, or the Ingestor has no `normalize`. They are forwarded all the same: see `destinations`.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub filtered: i64,
    /// Events that are duplicates of an earlier one by the rules of `dedup`. With the strategy `aggregate`, the Observation counts them.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub deduplicated: i64,
    /// Events that could not be processed. They are kept as dead letters, for inspection and replay.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_lettered: i64,
    /// Events that were lost to disk damage; normally 0.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub damaged: i64,
}

#[cfg(test)]
pub(crate) fn test_ingestor(
    name: &str,
    source: &serde_json::Value,
    status: &serde_json::Value,
) -> Ingestor {
    let constant = serde_json::json!({ "value": "x" });
    let manifest = serde_json::json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "namespace": "team", "name": name, "uid": format!("uid-{name}") },
        "spec": {
            "source": source,
            "normalize": { "category": constant, "severity": constant, "eventType": constant },
        },
        "status": status,
    });
    serde_json::from_value(manifest).unwrap()
}
