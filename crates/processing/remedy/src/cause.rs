//! Decides whether the cause of a rule's remediation still holds: its alert or finding hasn't ended, and was about the
//! object that has the target's name now.

use std::{collections::BTreeMap, time::Duration};

use api::{
    Observation, ObservationSpec, RemediationStatus, ZenAgentRemediation,
    annotations::{ALERT_ID_LABEL, RECEIVED_AT, REOPENED_AT},
    observation::{Lifecycle, State},
    remediation::{Phase, Target},
};
use base::Millis;
use serde_json::Value;

use crate::{Refusal, rules::is_open, steps::parse_time};

pub const TARGET_GONE: &str = "TargetGone";
pub const TARGET_MISSING: &str = "TargetMissing";
pub const TARGET_MAY_BE_NEWER: &str = "TargetMayBeNewer";
pub const ALERT_ENDED: &str = "AlertEnded";

/// Time by which the clocks of a sender, a gateway and the API server may differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// Age of a delayed alert's Observation from which its Ingestor's status shows whether more events wait.
const STATUS_CURRENT_AFTER: Duration = Duration::from_secs(10);

/// Longest wait for the end that may follow a delayed alert.
const LONGEST_WAIT_FOR_END: Duration = Duration::from_mins(5);

/// What a rule knows of the alert or finding for which it changes an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// When it arrived or was reopened, by Zen Fabric's clock. `None`: an earlier release has made the remediation.
    arrived_at: Option<Millis>,
    /// When its sender saw the target, by the sender's clock.
    detected_at: Option<Millis>,
    /// The label `zen.io/alert-id`, if it can end.
    pub alert_id: Option<String>,
}

/// How the object that has a target's name relates to the cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Match {
    Same,
    /// The cause may be about an earlier object of this name, so a person decides. The text says why.
    Doubtful(String),
    /// No object has the name, but the cause is open, so one may come.
    Missing,
}

type Texts = Option<BTreeMap<String, String>>;

fn text<'a>(texts: &'a Texts, name: &str) -> Option<&'a String> {
    texts.as_ref()?.get(name)
}

#[must_use]
pub fn received_at(annotations: &Texts) -> Option<Millis> {
    parse_time(text(annotations, RECEIVED_AT))
}

/// Returns when a finding was last reopened; `None` if it never was, or if it has ended since.
#[must_use]
pub fn reopened_at(observation: &Observation) -> Option<Millis> {
    let lifecycle = observation.spec.lifecycle.as_ref()?;
    parse_time(text(&observation.metadata.annotations, REOPENED_AT)).filter(|_| lifecycle.is_open())
}

/// Returns when an Observation became a rule's business: at its last reopening, or else at its creation.
#[must_use]
pub fn observed_at(observation: &Observation) -> Millis {
    let created = observation.metadata.creation_timestamp.as_ref();
    let created = created.map(|at| Millis(at.0.as_millisecond()));
    reopened_at(observation).or(created).unwrap_or_default()
}

impl Cause {
    #[must_use]
    pub fn of_observation(observation: &Observation, target: &Target) -> Self {
        let meta = &observation.metadata;
        Self::new(&observation.spec, target, &meta.labels, &meta.annotations)
    }

    /// `None`: no rule has made it.
    #[must_use]
    pub fn of_remediation(remediation: &ZenAgentRemediation) -> Option<Self> {
        let (meta, spec) = (&remediation.metadata, &remediation.spec);
        spec.rule.as_ref()?;
        let event = serde_json::from_value(Value::Object(spec.event.clone()));
        let cause = event.map(|it| Self::new(&it, &spec.target, &meta.labels, &meta.annotations));
        Some(cause.unwrap_or_default())
    }

    fn new(event: &ObservationSpec, target: &Target, labels: &Texts, annotations: &Texts) -> Self {
        let resource_name = event.resource.as_ref().and_then(|it| it.name.as_ref());
        let reopened_at = parse_time(text(annotations, REOPENED_AT));
        // An alert that can end keeps the time of its beginning, also while it fires about a replaced object. So does
        // a reopened finding.
        let has_seen_target =
            resource_name == Some(&target.name) && event.ended.is_none() && reopened_at.is_none();
        let can_end = event
            .ended
            .map_or_else(|| event.lifecycle.is_some(), |it| !it);
        Self {
            arrived_at: reopened_at.or_else(|| received_at(annotations)),
            detected_at: has_seen_target.then_some(Millis(event.detected_at.0.as_millisecond())),
            alert_id: text(labels, ALERT_ID_LABEL).filter(|_| can_end).cloned(),
        }
    }

    /// Returns whether this cause arrived no earlier than `other`.
    #[must_use]
    pub fn is_since(&self, other: &Self) -> bool {
        self.arrived_at >= other.arrived_at
    }

    /// Compares the cause with `object`, which has the target's name and the `title`.
    ///
    /// # Errors
    /// The object that the cause was about is gone, and the cause isn't known to be open.
    pub fn match_target(
        &self,
        title: &str,
        object: Option<&Value>,
        planned_uid: Option<&str>,
        standing: Standing,
    ) -> Result<Match, Refusal> {
        let field = |pointer| object?.pointer(pointer)?.as_str();
        let created = parse_time(
            field("/metadata/creationTimestamp")
                .map(str::to_owned)
                .as_ref(),
        );
        let is_younger_than = |at: Option<Millis>| {
            let times = created.zip(at);
            times.is_some_and(|(created, at)| created > at.plus(CLOCK_TOLERANCE))
        };
        let why = if planned_uid.is_some_and(|uid| Some(uid) != field("/metadata/uid")) {
            "was deleted or recreated"
        } else if object.is_none() {
            "doesn't exist"
        } else if is_younger_than(self.arrived_at) {
            "was created after the alert"
        } else if is_younger_than(self.detected_at) {
            return Ok(Match::Doubtful(format!(
                "{title} is younger than the time that the alert names. Either the sender's clock is behind, or the alert is about an earlier object of this name"
            )));
        } else {
            return Ok(Match::Same);
        };
        match (standing, object) {
            (Standing::Open, None) => Ok(Match::Missing),
            (Standing::Open, Some(_)) => Ok(Match::Doubtful(format!(
                "{title} was created after the alert, which is still open, but may be about an earlier object of this name"
            ))),
            (Standing::Ended | Standing::Unknown, _) => {
                Err(Refusal::new(TARGET_GONE, format!("{title} {why}")))
            }
        }
    }
}

/// Returns whether the rule has made another remediation for the object `present_uid`, which has replaced the target.
#[must_use]
pub fn is_superseded<'a>(
    own: &ZenAgentRemediation,
    present_uid: &str,
    mut others: impl Iterator<Item = &'a ZenAgentRemediation>,
) -> bool {
    let planned_uid = |it: &ZenAgentRemediation| it.status.as_ref()?.target_uid.clone();
    let rule_uid = |it: &ZenAgentRemediation| it.spec.rule.as_ref().map(|rule| rule.uid.clone());
    planned_uid(own).is_some_and(|uid| uid != present_uid)
        && others.any(|other| {
            rule_uid(other) == rule_uid(own)
                && other.spec.target == own.spec.target
                && planned_uid(other).map_or_else(|| is_open(other), |uid| uid == present_uid)
        })
}

#[must_use]
pub fn alert_ended() -> Refusal {
    Refusal::new(ALERT_ENDED, "its alert or finding has ended")
}

/// Returns whether a remediation has ended without a change, because its cause no longer held.
#[must_use]
pub fn is_withdrawn(status: &RemediationStatus) -> bool {
    let mut reasons = status.conditions.iter().map(|it| &*it.reason);
    status.phase == Some(Phase::Expired)
        && reasons.any(|it| matches!(it, TARGET_GONE | ALERT_ENDED))
}

/// Returns whether the end of an alert may still wait in the journal, because the alert itself has waited there.
/// `backlog` is that of its Ingestor's status.
#[must_use]
pub fn may_await_end(received_at: Millis, observed_at: Millis, backlog: i64, now: Millis) -> bool {
    let age = now.since(observed_at);
    observed_at.since(received_at) > CLOCK_TOLERANCE
        && age < LONGEST_WAIT_FOR_END
        && (age < STATUS_CURRENT_AFTER || backlog > 0)
}

/// What the stored Observations say of an alert or a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Open,
    Ended,
    /// It can't end, is `Unreported`, or has no Observation any more. That neither holds nor withdraws a proposal.
    Unknown,
}

/// The state of the last accepted Observation of alerts and findings, by their ids.
#[derive(Debug, Default)]
pub struct Standings(pub BTreeMap<String, String>);

/// Returns whether an Observation calls its alert or finding open. Those that 0.7.0 has written have no `lifecycle`.
#[must_use]
pub fn says_open(spec: &ObservationSpec) -> bool {
    let lifecycle = spec.lifecycle.as_ref();
    lifecycle.map_or_else(|| spec.ended == Some(false), Lifecycle::is_open)
}

impl Standings {
    #[must_use]
    pub fn of(&self, id: &str) -> Standing {
        match self.0.get(id) {
            Some(state) if state == State::Open.as_str() => Standing::Open,
            Some(state) if state != State::Unreported.as_str() => Standing::Ended,
            Some(_) | None => Standing::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn time(second: u32) -> String {
        format!("1970-01-01T00:{:02}:{:02}Z", second / 60, second % 60)
    }

    /// An alert about `db-0` that was detected at the second 10.
    fn alert(id: &str, received: u32, ended: Option<bool>) -> Observation {
        let metadata = json!({ "labels": { ALERT_ID_LABEL: id }, "annotations": { RECEIVED_AT: time(received) } });
        let spec = json!({
            "source": "falco", "category": "security", "severity": "high", "eventType": "miner",
            "detectedAt": time(10), "resource": { "name": "db-0" }, "ended": ended,
        });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
    }

    fn cause(name: &str, ended: Option<bool>) -> Cause {
        let target = Target {
            name: name.to_owned(),
            ..Target::default()
        };
        Cause::of_observation(&alert("a", 60, ended), &target)
    }

    fn in_state(mut observation: Observation, state: &str) -> Observation {
        let lifecycle = json!({ "id": "a", "state": state, "openedAt": time(0) });
        observation.spec.lifecycle = serde_json::from_value(lifecycle).unwrap();
        observation
    }

    fn verdict(result: Result<Match, Refusal>) -> &'static str {
        match result {
            Ok(Match::Same) => "same",
            Ok(Match::Doubtful(_)) => "asks",
            Ok(Match::Missing) => "waits",
            Err(_) => "gone",
        }
    }

    #[test]
    fn only_the_time_of_arrival_refuses_a_younger_target() {
        for (name, ended, created, standing, expected) in [
            ("db-0", None, 15, Standing::Unknown, "same"),
            ("db-0", None, 16, Standing::Unknown, "asks"),
            ("db-0", None, 65, Standing::Unknown, "asks"),
            ("db-0", None, 66, Standing::Unknown, "gone"),
            ("db", None, 65, Standing::Unknown, "same"),
            ("db", None, 66, Standing::Unknown, "gone"),
            ("db-0", Some(false), 65, Standing::Open, "same"),
            ("db-0", Some(false), 66, Standing::Open, "asks"),
            ("db-0", Some(false), 66, Standing::Unknown, "gone"),
        ] {
            let object = json!({ "metadata": { "creationTimestamp": time(created) } });
            let matched = cause(name, ended).match_target("pods", Some(&object), None, standing);
            assert_eq!(verdict(matched), expected, "{name} {ended:?} {created}");
        }
    }

    #[test]
    fn only_an_open_cause_outlasts_its_target() {
        let object = json!({ "metadata": { "uid": "one" } });
        for (object, planned, expected) in [
            (Some(&object), None, ["same", "same"]),
            (Some(&object), Some("one"), ["same", "same"]),
            (Some(&object), Some("other"), ["gone", "asks"]),
            (None, Some("one"), ["gone", "waits"]),
            (None, None, ["gone", "waits"]),
        ] {
            let matched = |it| verdict(Cause::default().match_target("pods", object, planned, it));
            assert_eq!([Standing::Unknown, Standing::Open].map(matched), expected);
        }
    }

    #[test]
    fn only_a_beginning_or_a_finding_can_end() {
        let can_end =
            [None, Some(false), Some(true)].map(|it| cause("db-0", it).alert_id.is_some());
        assert_eq!(can_end, [false, true, false]);
        let finding = in_state(alert("a", 60, None), "Open");
        let cause = Cause::of_observation(&finding, &Target::default());
        assert_eq!(cause.alert_id.as_deref(), Some("a"));
    }

    #[test]
    fn a_reopened_finding_counts_from_its_reopening() {
        let mut finding = in_state(alert("a", 60, None), "Open");
        let annotations = finding.metadata.annotations.as_mut().unwrap();
        annotations.insert(REOPENED_AT.to_owned(), time(600));
        assert_eq!(observed_at(&finding), Millis(600_000));
        let target = Target {
            name: "db-0".to_owned(),
            ..Target::default()
        };
        let object = json!({ "metadata": { "creationTimestamp": time(500) } });
        let cause = Cause::of_observation(&finding, &target);
        let matched = cause.match_target("pods", Some(&object), None, Standing::Open);
        assert_eq!(matched, Ok(Match::Same));
        assert_eq!(reopened_at(&in_state(finding, "Fixed")), None);
    }

    #[test]
    fn only_evidence_ends_a_cause() {
        let standing = |state: &str| Standings([("a".to_owned(), state.to_owned())].into()).of("a");
        assert_eq!(standing("Open"), Standing::Open);
        assert_eq!(standing("Unreported"), Standing::Unknown);
        assert_eq!(Standings::default().of("a"), Standing::Unknown);
        for state in ["Resolved", "Fixed", "Gone", "Accepted", "Replaced"] {
            assert_eq!(standing(state), Standing::Ended);
        }
    }

    #[test]
    fn a_replaced_target_gets_one_proposal() {
        let made = |rule: &str, status: Value| -> ZenAgentRemediation {
            let spec = json!({
                "target": { "apiVersion": "v1", "kind": "Pod", "name": "db-0" }, "action": { "delete": {} },
                "rule": { "name": "r", "uid": rule, "generation": 1 },
            });
            serde_json::from_value(json!({ "metadata": {}, "spec": spec, "status": status }))
                .unwrap()
        };
        let own = made("r", json!({ "phase": "Proposed", "targetUid": "old" }));
        for (rule, status, expected) in [
            ("r", json!({ "phase": "Denied", "targetUid": "new" }), true),
            ("r", Value::Null, true),
            ("r", json!({ "phase": "Failed" }), false),
            ("other", Value::Null, false),
        ] {
            let all = [own.clone(), made(rule, status)];
            assert_eq!(is_superseded(&own, "new", all.iter()), expected);
            assert!(!is_superseded(&own, "old", all.iter()));
        }
    }

    #[test]
    fn a_delayed_alert_waits_for_the_events_behind_it() {
        for (observed, backlog, now, waits) in [
            (5, 9, 5, false),
            (6, 0, 15, true),
            (6, 0, 16, false),
            (6, 9, 305, true),
            (6, 9, 306, false),
        ] {
            let [observed, now] = [observed, now].map(|second| Millis(second * 1_000));
            assert_eq!(may_await_end(Millis(0), observed, backlog, now), waits);
        }
    }
}
