//! Names of the labels and annotations that Zen Fabric puts on objects or reads from them.
//!
//! The prefix is the fabric's own; an Ingestor's `output.labels` can't use it.

/// Annotation on an Observation: position of its event in a gateway's journal, as `log/position/index`. `log` is the journal's id. `index` is the item's number if the event was split into several items.
pub const RECORD: &str = "zen.io/record";
/// Annotation on an Observation: SHA-256 of the event's raw body, in lower-case hexadecimal.
pub const PAYLOAD: &str = "zen.io/payload-sha256";
/// Annotation on an Observation: UID of the Ingestor that accepted the event. The journal keeps the event in this Ingestor's queue.
pub const INGESTOR_UID: &str = "zen.io/ingestor-uid";
/// Annotation on an Observation: the event's id, which the sender or the gateway gave it.
pub const EVENT_ID: &str = "zen.io/event-id";
/// Annotation on an Observation: time at which the event was accepted, as RFC 3339.
pub const RECEIVED_AT: &str = "zen.io/received-at";
/// Annotation on an Observation: end of the dedup window in which its event came, as RFC 3339. Only the dedup strategies `fingerprint` and `aggregate` have windows.
pub const WINDOW_END: &str = "zen.io/window-end";
/// Annotation on an Observation: the `dedup.untilAbsentFor` with which it was made. Its window's end moves forward while it is reported.
pub const UNTIL_ABSENT_FOR: &str = "zen.io/until-absent-for";
/// Annotation on an open Observation: hashes of the Destinations that have chosen it, separated by commas. They hear of its end.
pub const AUDIENCE: &str = "zen.io/audience";
/// Annotation on a finding: a hash of its `dedup.scope`, which names what its report has examined.
pub const SCOPE: &str = "zen.io/scope";
/// Annotation on a finding: a hash of the mapping that has made it.
pub const MAPPING: &str = "zen.io/mapping";
/// Annotation on a finding: the `detectedAt` of the last item from which `dedup.updateOn` has taken its details.
pub const UPDATED_FROM: &str = "zen.io/updated-from";
/// Annotation on a finding: time at which it was last reopened, as RFC 3339. Rules act on that change, and on no other.
pub const REOPENED_AT: &str = "zen.io/reopened-at";
/// Annotation on a proposal or an alarm of Zen Fabric: the remediation or Ingestor whose state it reports, as `name/UID`.
pub const SUBJECT: &str = "zen.io/subject";
/// Annotation on an Observation: W3C `traceparent` of the request that brought the event.
pub const TRACEPARENT: &str = "zen.io/traceparent";
/// Annotation on an Observation: number of Destinations through which its event has come.
pub const HOPS: &str = "zen.io/hops";
/// Header by which a Destination tells the endpoint of an Ingestor that number.
pub const HOPS_HEADER: &str = "zen-hops";

/// Annotation on a Namespace: hosts with ports, separated by commas, to which the namespace's Destinations may send
/// although the hosts' addresses aren't public.
pub const DELIVER_TO: &str = "zen.io/deliver-to";

/// Annotation on a Namespace: hosts with ports, separated by commas, whose responses an Ingestor with `reply` may pass
/// on to its senders.
pub const REPLY_FROM: &str = "zen.io/reply-from";

/// Annotation on an object that a remediation has changed: the remediation's UID, followed by `/undone` if the change was taken back.
pub const REMEDIATION: &str = "zen.io/remediation";
/// Annotation on an object that a remediation has changed: the changes with all values, by the remediation's UID. An undo needs those that the remediation's status hides.
pub const FORMER_VALUES: &str = "zen.io/former-values";

/// Label on a Job: name of the `RemediationRule` that has started it.
pub const RULE_LABEL: &str = "zen.io/rule";
/// Annotation on a Job that a rule has started: name of the Observation for which it runs.
pub const OBSERVATION: &str = "zen.io/observation";
/// Label on a Job of a rule with `debounce`: a hash of its key.
pub const KEY_LABEL: &str = "zen.io/key";
/// Label on a Job of a rule with `debounce`: a hash of the expression that gave its key.
pub const KEYED_BY_LABEL: &str = "zen.io/keyed-by";
/// Annotation on a Job of a rule with `debounce`: number of Observations that it stands for beside its own.
pub const SUPERSEDES: &str = "zen.io/supersedes";

/// Label on an Observation: the event's source, usually the Ingestor's name.
pub const SOURCE_LABEL: &str = "zen.io/source";
/// Label on an Observation: a hash of the event's id. It selects all Observations of one event.
pub const EVENT_LABEL: &str = "zen.io/event";
/// Label on an Observation, with `dedup.requireBeginning`: a hash that an alert's beginnings and ends share.
pub const ALERT_LABEL: &str = "zen.io/alert";
/// Label on an Observation, and on a remediation for it: its `lifecycle.id`, which an alert's beginnings and ends share.
pub const ALERT_ID_LABEL: &str = "zen.io/alert-id";
/// Label on a finding, with the value `true`: it has ended.
pub const ABSENT_LABEL: &str = "zen.io/absent";

/// Returns the position and the index in a value of [`RECORD`], which order the Observations of one moment.
#[must_use]
pub fn record_numbers(record: &str) -> Option<(u64, u32)> {
    let mut numbers = record.split('/').skip(1);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}
