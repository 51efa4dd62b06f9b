//! Judges an Ingestor, a Destination or a remediation rule by its status. It does no I/O.
//!
//! A reason that this release doesn't know counts as a failure, so that a new kind of trouble can't hide.

use std::collections::BTreeMap;

mod findings;
mod rules;

use jiff::Timestamp;
use serde::Deserialize;

use api::{
    destination::{DestinationReason, Refusals},
    ingestor::{
        Auth, DEAD_LETTERS_EVICTED, DETAILS_TRUNCATED, ForwardTotals, HOOK_HEALTHY,
        RefusedRequests, UNSIGNED_BODY_WARNING, dead_letters_advice, history_reasons, hook_reasons,
        placement_conditions::{DESTINATION_DOWN, FAILING_OVER, REGIONS_AGREE},
    },
};
use base::Millis;

/// Time in which a new or changed object must get its conditions, in milliseconds. It usually takes a second.
const PENDING_MS: i64 = 60 * 1_000;

/// Time for which a skipped Observation is reported, in milliseconds: as long as `Degraded` reports a dead letter.
const SKIPPED_MS: i64 = 10 * 60 * 1_000;

/// Time after its last refusal for which an endpoint counts as refusing, in milliseconds. Senders retry hours apart.
const REFUSING_MS: i64 = 24 * 3_600 * 1_000;

/// Fewer refusals for one reason are somebody's try with curl.
const MIN_REFUSALS: i64 = 3;

/// Maximum length of a problem's message, in bytes. `kubectl describe` shows all of it.
const MAX_MESSAGE_BYTES: usize = 1_024;

const DEAD_LETTERS: &str = api::condition::Reason::DeadLetters.as_str();

/// Reasons of `Degraded` with which an Ingestor still works: they are about single events, or the pause is intended.
const WARNING_REASONS: [&str; 10] = [
    "ChangesMissed",
    DEAD_LETTERS,
    DEAD_LETTERS_EVICTED,
    DETAILS_TRUNCATED,
    DestinationReason::EventsFailing.as_str(),
    "ExpressionErrors",
    history_reasons::FULL,
    api::ingestor::IDS_FORGOTTEN,
    "Paused",
    api::ingestor::forward_reasons::SHAPING_WARNING,
];

/// Severity of a problem, the worse one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The object doesn't do what its spec says.
    Failure,
    /// The object works, but somebody should look: it has lost something recently, for example.
    Warning,
}

/// The worst problem of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectProblem {
    pub level: Level,
    pub kind: String,
    /// The object's `namespace/name`.
    pub name: String,
    /// Words that follow the object's name in a sentence, such as `isn't ready`.
    pub summary: &'static str,
    pub reason: String,
    pub message: String,
}

/// One object in the list of all, healthy or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectSummary {
    pub kind: String,
    /// The object's `namespace/name`.
    pub name: String,
    pub is_enabled: bool,
    pub problem: Option<ObjectProblem>,
}

/// A Destination for which an Ingestor's events wait.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HinderedEntry {
    pub name: String,
    pub reason: Option<String>,
    pub behind_since: Option<String>,
    pub breaking_event: Option<String>,
}

impl ObjectProblem {
    /// Returns the worst problem of an object, and its dead letters if that problem is about something else.
    #[must_use]
    pub fn all_of(kind: &str, object: &serde_json::Value, now: Millis) -> Vec<Self> {
        let object = Object::deserialize(object).unwrap_or_default();
        object.problems(kind, now)
    }
}

impl ObjectSummary {
    /// Judges an object by the JSON that the API server has for it.
    #[must_use]
    pub fn of(kind: &str, object: &serde_json::Value, now: Millis) -> Self {
        let object = Object::deserialize(object).unwrap_or_default();
        object.summary(kind, now)
    }
}

/// The fields that the three kinds have in common, so that objects of any release can be read.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Object {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    name: String,
    labels: BTreeMap<String, String>,
    creation_timestamp: Option<Timestamp>,
}

#[derive(Debug, Default, Deserialize)]
struct Spec {
    enabled: Option<bool>,
    action: Option<serde_json::Value>,
    #[serde(default)]
    source: serde_json::Value,
    #[serde(default)]
    placement: serde_json::Value,
    #[serde(default)]
    output: serde_json::Value,
    #[serde(default)]
    dedup: serde_json::Value,
    mapping: Option<String>,
}

impl Spec {
    fn forwards_in_two_regions(&self) -> bool {
        self.placement.get("copies").is_some_and(|it| *it == 2)
            && self.output.pointer("/destinations/0").is_some()
    }

    /// Returns whether an entry of an Ingestor's `auth` has `allowUnsignedBody`.
    fn allows_unsigned_body(&self) -> bool {
        let entries = self
            .source
            .pointer("/webhook/auth")
            .and_then(|it| it.as_array());
        let mut entries = entries.into_iter().flatten().flat_map(Auth::deserialize);
        entries.any(|auth| auth.allows_unsigned_body())
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    conditions: Vec<Condition>,
    refused: Option<Refusals>,
    refused_requests: Vec<RefusedRequests>,
    last_event_time: Option<Timestamp>,
    forwarded: Option<ForwardTotals>,
    unhandled_dead_letters: Option<i64>,
    destinations: Vec<HinderedEntry>,
    orphaned_dead_letters: Option<i64>,
    unscanned: Option<api::ingestor::Unscanned>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    reason: String,
    message: String,
    last_transition_time: Option<Timestamp>,
}

impl Object {
    /// Returns the object's worst problem; of equal ones, that of the first condition. A disabled object has none.
    fn problem(&self, kind: &str, now: Millis) -> Option<ObjectProblem> {
        if self.spec.enabled == Some(false) {
            return None;
        }
        let problem = |(level, summary), reason: &str, message: &str| ObjectProblem {
            level,
            kind: kind.to_owned(),
            name: format!("{}/{}", self.metadata.namespace, self.metadata.name),
            summary,
            reason: reason.to_owned(),
            message: clip(message),
        };
        let conditions = &self.status.conditions;
        if conditions.is_empty() && is_older(self.metadata.creation_timestamp, PENDING_MS, now) {
            let advice = "no core works on it: check the cores, and for a rule the chart's remediation.enabled";
            return Some(problem(
                (Level::Failure, "has no status"),
                "Pending",
                advice,
            ));
        }
        // An Ingestor's `Ready=True` only repeats the reason of another condition, which has the message.
        let is_repetition =
            |it: &Condition| kind == "Ingestor" && it.kind == "Ready" && it.status == "True";
        let judged = conditions.iter().filter(|it| !is_repetition(it));
        let judge = |it: &Condition| it.judge(now).or_else(|| rules::judge(&self.spec, it));
        let judged = judged.filter_map(|it| Some(problem(judge(it)?, &it.reason, &it.message)));
        let skipped = self.recent_refusals(now).map(|refused| {
            let (count, last, answer) = (refused.count, &refused.last, &refused.answer);
            let message = format!("{count} so far, and the last was {last}: {answer}");
            let judgement = (Level::Warning, "has skipped Observations");
            problem(judgement, "ObservationSkipped", &message)
        });
        let unsigned = self.spec.allows_unsigned_body().then(|| {
            problem(
                (Level::Warning, "accepts unsigned bodies"),
                "UnsignedBody",
                UNSIGNED_BODY_WARNING,
            )
        });
        let doubled = self.spec.forwards_in_two_regions().then(|| {
            let advice = "with placement.copies: 2 both regions deliver each event, rateLimit doubles, and ordered doesn't hold. To deliver once, use placement.failover instead";
            problem((Level::Warning, "forwards each event twice"), "TwoCopies", advice)
        });
        // Any stranger can cause refusals, so they are never a failure, and hide no condition.
        let refusing = self.describe_refusing(now).map(|message| {
            problem(
                (Level::Warning, "only refuses requests"),
                "RequestsRefused",
                &message,
            )
        });
        let findings = findings::judge(&self.spec, &self.status)
            .map(|(summary, reason, message)| problem((Level::Warning, summary), reason, &message));
        skipped
            .into_iter()
            .chain(judged)
            .chain(refusing)
            .chain(unsigned)
            .chain(doubled)
            .chain(findings)
            // Dead letters can last for days, and drift can prevent the failover. Neither may hide the others.
            .min_by_key(|it| {
                (
                    it.level,
                    it.reason == DEAD_LETTERS,
                    it.reason == DESTINATION_DOWN,
                )
            })
    }

    pub(super) fn problems(&self, kind: &str, now: Millis) -> Vec<ObjectProblem> {
        let worst = self.problem(kind, now);
        let dead_letters = self.hidden_dead_letters(kind, worst.as_ref());
        worst.into_iter().chain(dead_letters).collect()
    }

    /// Returns the entries of an Ingestor's `status.destinations` that have a reason.
    pub(super) fn hindered_entries(&self) -> Vec<HinderedEntry> {
        let entries = self.status.destinations.iter();
        entries.filter(|it| it.reason.is_some()).cloned().collect()
    }

    /// Returns the warning about dead letters if another problem takes its place, or their Ingestor is disabled or gone.
    fn hidden_dead_letters(
        &self,
        kind: &str,
        shown: Option<&ObjectProblem>,
    ) -> Option<ObjectProblem> {
        let Metadata {
            namespace, name, ..
        } = &self.metadata;
        let (summary, message) = match self.status.orphaned_dead_letters {
            Some(count) => (
                "has dead letters of deleted Ingestors",
                dead_letters_advice(count, namespace, &format!("--destination {name}")),
            ),
            None => (
                "has dead letters",
                dead_letters_advice(
                    self.status.unhandled_dead_letters?,
                    namespace,
                    &format!("--ingestor {name}"),
                ),
            ),
        };
        shown
            .is_none_or(|it| {
                ![DEAD_LETTERS, api::ingestor::DEAD_LETTERS_OVERDUE].contains(&&*it.reason)
            })
            .then(|| ObjectProblem {
                level: Level::Warning,
                kind: kind.to_owned(),
                name: format!("{namespace}/{name}"),
                summary,
                reason: DEAD_LETTERS.to_owned(),
                message,
            })
    }

    pub(super) fn summary(&self, kind: &str, now: Millis) -> ObjectSummary {
        ObjectSummary {
            kind: kind.to_owned(),
            name: format!("{}/{}", self.metadata.namespace, self.metadata.name),
            is_enabled: self.spec.enabled != Some(false),
            problem: self.problem(kind, now),
        }
    }

    pub(super) fn is_from_drill(&self) -> bool {
        api::drill::has_drill_label(&self.metadata.labels)
    }

    pub(super) const fn forwarded(&self) -> Option<ForwardTotals> {
        self.status.forwarded
    }

    /// Returns a message if the endpoint has refused requests, and has accepted no event since.
    fn describe_refusing(&self, now: Millis) -> Option<String> {
        let accepted_at = self.status.last_event_time;
        let refused = self.status.refused_requests.iter().find(|entry| {
            let refused_at: Option<Timestamp> = entry.last_time.parse().ok();
            entry.count >= MIN_REFUSALS
                && refused_at > accepted_at
                && !is_older(refused_at, REFUSING_MS, now)
        })?;
        let since = accepted_at.map_or_else(|| "yet".to_owned(), |time| format!("since {time}"));
        let RefusedRequests {
            reason,
            count,
            last_time,
            message,
            client,
            ..
        } = refused;
        Some(format!(
            "no event was accepted {since}. {count} requests so far were refused as {reason}, the last at {last_time} from {client}: {message}. If they came from your sender, it has to send them again"
        ))
    }

    fn recent_refusals(&self, now: Millis) -> Option<&Refusals> {
        let refused = self.status.refused.as_ref()?;
        let last_time = refused.last_time.as_ref()?.parse().ok()?;
        (!is_older(Some(last_time), SKIPPED_MS, now)).then_some(refused)
    }
}

impl Condition {
    /// Returns the level and the summary of the problem that this condition reports, if any.
    fn judge(&self, now: Millis) -> Option<(Level, &'static str)> {
        let is_pending = self.status == "Unknown" || self.reason == "Pending";
        if is_pending && !is_older(self.last_transition_time, PENDING_MS, now) {
            return None;
        }
        match (&*self.kind, self.status == "True") {
            ("Accepted", false) => Some((Level::Failure, "has a spec that isn't applied")),
            ("Ready", false) => Some((Level::Failure, "isn't ready")),
            ("Ready", true) if self.reason == DestinationReason::Paced => {
                Some((Level::Warning, "is saturated"))
            }
            ("Ready", true) if self.reason == DestinationReason::EventsFailing => {
                Some((Level::Warning, "fails on some events"))
            }
            ("Degraded", true) if WARNING_REASONS.contains(&&*self.reason) => {
                Some((Level::Warning, "is degraded"))
            }
            ("Degraded", true) => Some((Level::Failure, "is degraded")),
            (HOOK_HEALTHY, false) if self.reason == hook_reasons::DELIVERIES_FAILED => {
                Some((Level::Warning, "has missed deliveries"))
            }
            (HOOK_HEALTHY, false) => Some((Level::Failure, "can't manage its hook")),
            (REGIONS_AGREE, false) if is_pending => {
                Some((Level::Warning, "can't be compared with another region's"))
            }
            (REGIONS_AGREE, false) => Some((Level::Warning, "differs between regions")),
            (FAILING_OVER, true) => Some((Level::Warning, "offers new events to other regions")),
            (FAILING_OVER, false) if is_pending => Some((Level::Warning, "can't fail over")),
            // Its other reasons repeat a condition of this object, or of a Destination.
            ("Reconciling", true) if self.reason == DestinationReason::DestinationMissing => {
                Some((Level::Failure, "lacks a Destination"))
            }
            ("Silent", true) => Some((Level::Warning, "gets no events")),
            ("Protected", false) => Some((Level::Warning, "stores only one copy")),
            ("Accepted" | "Ready", true) if self.reason == "ExpressionErrors" => {
                Some((Level::Warning, "has an expression that fails"))
            }
            ("Accepted", true) if self.reason == "AudienceFull" => {
                Some((Level::Warning, "may miss ends"))
            }
            _ => None,
        }
    }
}

fn is_older(time: Option<Timestamp>, age_ms: i64, now: Millis) -> bool {
    time.is_some_and(|time| now.0.saturating_sub(time.as_millisecond()) >= age_ms)
}

/// Returns a message as one line of at most `MAX_MESSAGE_BYTES`.
fn clip(message: &str) -> String {
    let mut line = message.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.len() > MAX_MESSAGE_BYTES {
        line.truncate(line.floor_char_boundary(MAX_MESSAGE_BYTES - '…'.len_utf8()));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const EPOCH: &str = "1970-01-01T00:00:00Z";

    /// Returns an object with conditions such as `Ready=False SecretMissing`, separated by commas.
    fn object(conditions: &str) -> Value {
        let condition = |text: &str| {
            let parts: Vec<&str> = text.trim().split(['=', ' ']).collect();
            json!({ "type": parts[0], "status": parts[1], "reason": parts[2], "lastTransitionTime": EPOCH })
        };
        let conditions: Vec<_> = conditions.split_terminator(',').map(condition).collect();
        json!({ "metadata": { "creationTimestamp": EPOCH }, "status": { "conditions": conditions } })
    }

    fn judge(object: &Value, now_ms: i64) -> String {
        let object: Object = serde_json::from_value(object.clone()).unwrap();
        let problem = object.problem("Kind", Millis(now_ms));
        problem.map_or_else(String::new, |it| format!("{:?} {}", it.level, it.reason))
    }

    #[test]
    fn conditions_give_the_worst_problem() {
        for (conditions, expected) in [
            ("Ready=True AsExpected, Degraded=False AsExpected", ""),
            ("Unauthenticated=True AuthNone, Silent=False AsExpected", ""),
            (
                "Accepted=False InvalidExpression, Ready=False Other",
                "Failure InvalidExpression",
            ),
            ("Ready=False Unheard", "Failure Unheard"),
            (
                "Degraded=True DestinationBehind",
                "Failure DestinationBehind",
            ),
            ("Degraded=True DetailsTruncated", "Warning DetailsTruncated"),
            (
                "RegionsAgree=False ManifestsDiffer",
                "Warning ManifestsDiffer",
            ),
            (
                "FailingOver=True DestinationDown",
                "Warning DestinationDown",
            ),
            (
                "RegionsAgree=True AsExpected, FailingOver=False AsExpected",
                "",
            ),
            (
                "FailingOver=True DestinationDown, RegionsAgree=False ManifestsDiffer",
                "Warning ManifestsDiffer",
            ),
            (
                "Reconciling=True DestinationMissing",
                "Failure DestinationMissing",
            ),
            ("Ready=True Paced", "Warning Paced"),
            ("Accepted=True AudienceFull", "Warning AudienceFull"),
            ("Ready=True EventsFailing", "Warning EventsFailing"),
            ("Silent=True EventOverdue", "Warning EventOverdue"),
            ("Accepted=True ExpressionErrors", "Warning ExpressionErrors"),
            (
                "Accepted=True ExpressionErrors, Ready=False ReceiverFails",
                "Failure ReceiverFails",
            ),
        ] {
            let mut object = object(conditions);
            assert_eq!(judge(&object, 0), expected, "{conditions}");
            object["spec"] = json!({ "enabled": false });
            assert_eq!(judge(&object, 0), "");
        }
    }

    #[test]
    fn dead_letters_neither_hide_a_warning_nor_are_hidden() {
        for (conditions, shown, is_added) in [
            ("Degraded=True DeadLetters", "DeadLetters", false),
            (
                "Degraded=True DeadLetters, Silent=True EventOverdue",
                "EventOverdue",
                true,
            ),
            ("Degraded=True DestinationBehind", "DestinationBehind", true),
        ] {
            let mut object = object(conditions);
            object["status"]["unhandledDeadLetters"] = 2.into();
            let problems = ObjectProblem::all_of("Ingestor", &object, Millis(0));
            assert_eq!(problems[0].reason, shown);
            let added = problems.get(1).map(|it| it.level);
            assert_eq!(added, is_added.then_some(Level::Warning));
        }
    }

    #[test]
    fn two_copies_get_a_note_only_beside_destinations() {
        let mut object = object("Ready=True AsExpected");
        object["spec"] = json!({ "placement": { "copies": 2 } });
        assert_eq!(judge(&object, 0), "");
        object["spec"]["output"] = json!({ "destinations": [{ "name": "billing" }] });
        assert_eq!(judge(&object, 0), "Warning TwoCopies");
    }

    #[test]
    fn pending_object_fails_after_a_minute() {
        for conditions in ["", "Ready=False Pending", "Accepted=Unknown Pending"] {
            assert_eq!(judge(&object(conditions), PENDING_MS - 1), "");
            assert_eq!(judge(&object(conditions), PENDING_MS), "Failure Pending");
        }
    }

    #[test]
    fn skipped_observation_is_reported_for_a_while() {
        let mut object = object("Ready=True AsExpected");
        object["status"]["refused"] =
            json!({ "count": 1, "last": "a/b", "answer": "400", "lastTime": EPOCH });
        assert_eq!(judge(&object, SKIPPED_MS - 1), "Warning ObservationSkipped");
        assert_eq!(judge(&object, SKIPPED_MS), "");
    }

    #[test]
    fn an_endpoint_that_only_refuses_gets_a_warning() {
        let (warning, later) = ("Warning RequestsRefused", "1970-01-01T00:02:00Z");
        for (count, last_event, now, expected) in [
            (60, Some(EPOCH), 60_000, warning),
            (60, None, 60_000, warning),
            (60, Some(later), 120_000, ""),
            (60, Some(EPOCH), 60_000 + REFUSING_MS, ""),
            (MIN_REFUSALS - 1, Some(EPOCH), 60_000, ""),
        ] {
            let refused = RefusedRequests {
                count,
                last_time: "1970-01-01T00:01:00Z".to_owned(),
                ..RefusedRequests::default()
            };
            let mut object = object("Ready=True AsExpected");
            object["status"]["refusedRequests"] = json!([refused]);
            object["status"]["lastEventTime"] = json!(last_event);
            assert_eq!(judge(&object, now), expected, "{count} {last_event:?}");
        }
    }

    #[test]
    fn message_is_one_short_line() {
        assert_eq!(clip("a:\n  b"), "a: b");
        assert!(clip(&"ä".repeat(9_000)).len() <= MAX_MESSAGE_BYTES);
    }
}
