//! Decides whether the cause of a rule's remediation still holds: its object exists, and its alert hasn't ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use api::{
    Observation, ObservationSpec, RemediationStatus, ZenAgentRemediation,
    annotations::{ALERT_ID_LABEL, RECEIVED_AT},
    remediation::{Phase, Target},
};
use base::Millis;
use serde_json::Value;

use crate::{Refusal, steps::parse_time};

pub const TARGET_GONE: &str = "TargetGone";
pub const ALERT_ENDED: &str = "AlertEnded";

/// Time by which the clocks of a sender, a gateway and the API server may differ.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// Age of a delayed alert's Observation from which its Ingestor's status shows whether more events wait.
const STATUS_CURRENT_AFTER: Duration = Duration::from_secs(10);

/// Longest wait for the end that may follow a delayed alert.
const LONGEST_WAIT_FOR_END: Duration = Duration::from_mins(5);

/// What a rule knows of the alert for which it changes an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// `None`: an earlier release has made the remediation.
    pub alert_at: Option<Millis>,
    /// The label `zen.io/alert-id`, if the alert is a beginning that can have an end.
    pub alert_id: Option<String>,
}

type Texts = Option<BTreeMap<String, String>>;

fn text<'a>(texts: &'a Texts, name: &str) -> Option<&'a String> {
    texts.as_ref()?.get(name)
}

#[must_use]
pub fn received_at(annotations: &Texts) -> Option<Millis> {
    parse_time(text(annotations, RECEIVED_AT))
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
        // An alert that can end keeps the time of its beginning, also while it fires about a replaced object.
        let is_about_target = resource_name == Some(&target.name) && event.ended.is_none();
        let detected_at = is_about_target.then_some(Millis(event.detected_at.0.as_millisecond()));
        let alert_id = text(labels, ALERT_ID_LABEL).filter(|_| event.ended == Some(false));
        Self {
            alert_at: received_at(annotations).map(|at| detected_at.map_or(at, |it| it.min(at))),
            alert_id: alert_id.cloned(),
        }
    }

    /// Checks that `object`, which has the target's name and the `title`, is the one that the alert was about.
    pub fn check_target(
        &self,
        title: &str,
        object: Option<&Value>,
        planned_uid: Option<&str>,
    ) -> Result<(), Refusal> {
        let field = |pointer| object?.pointer(pointer)?.as_str();
        let created = field("/metadata/creationTimestamp").map(str::to_owned);
        let times = parse_time(created.as_ref()).zip(self.alert_at);
        let why = if planned_uid.is_some_and(|uid| Some(uid) != field("/metadata/uid")) {
            "was deleted or recreated"
        } else if object.is_none() {
            "doesn't exist"
        } else if times.is_some_and(|(created, alert)| created > alert.plus(CLOCK_TOLERANCE)) {
            "was created after the alert"
        } else {
            return Ok(());
        };
        Err(Refusal::new(TARGET_GONE, format!("{title} {why}")))
    }
}

#[must_use]
pub fn alert_ended() -> Refusal {
    Refusal::new(ALERT_ENDED, "its alert has ended")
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

/// Finds the alerts whose newest Observation is an end.
#[derive(Debug, Default)]
pub struct AlertStates(BTreeMap<String, (Option<Millis>, Option<u64>, bool)>);

impl AlertStates {
    pub fn add(&mut self, observation: &Observation) {
        let meta = &observation.metadata;
        let Some(id) = text(&meta.labels, ALERT_ID_LABEL) else {
            return;
        };
        // The items of one request have one time, and are written in their order.
        let version = meta
            .resource_version
            .as_ref()
            .and_then(|it| it.parse().ok());
        let state = (
            received_at(&meta.annotations),
            version,
            observation.spec.ended == Some(true),
        );
        let newest = self.0.entry(id.clone()).or_insert(state);
        *newest = state.max(*newest);
    }

    #[must_use]
    pub fn into_ended(self) -> BTreeSet<String> {
        let ended = self.0.into_iter().filter(|(_, (.., has_ended))| *has_ended);
        ended.map(|(id, _)| id).collect()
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

    #[test]
    fn a_target_must_not_be_younger_than_its_alert() {
        for (name, ended, created, holds) in [
            ("db-0", None, 15, true),
            ("db-0", None, 16, false),
            ("db", None, 65, true),
            ("db", None, 66, false),
            ("db-0", Some(false), 65, true),
            ("db-0", Some(false), 66, false),
        ] {
            let object = json!({ "metadata": { "creationTimestamp": time(created) } });
            let checked = cause(name, ended).check_target("pods", Some(&object), None);
            assert_eq!(checked.is_ok(), holds, "{name} {ended:?} {created}");
        }
    }

    #[test]
    fn a_target_must_exist_and_have_the_planned_uid() {
        let object = json!({ "metadata": { "uid": "one" } });
        let holds = |object, uid| Cause::default().check_target("pods", object, uid).is_ok();
        assert!(holds(Some(&object), None) && holds(Some(&object), Some("one")));
        assert!(!holds(None, None) && !holds(Some(&object), Some("other")));
    }

    #[test]
    fn only_a_beginning_can_end() {
        let can_end =
            [None, Some(false), Some(true)].map(|it| cause("db-0", it).alert_id.is_some());
        assert_eq!(can_end, [false, true, false]);
    }

    #[test]
    fn an_alert_has_ended_if_its_newest_observation_says_so() {
        let mut states = AlertStates::default();
        for (id, received, ended) in [
            ("a", 2, true),
            ("a", 1, false),
            ("b", 2, true),
            ("b", 3, false),
        ] {
            states.add(&alert(id, received, Some(ended)));
        }
        assert_eq!(Vec::from_iter(states.into_ended()), ["a"]);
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
