//! Gives each Ingestor and Destination its one state. Only what is known to work is `Ready`. It does no I/O.

use serde::Serialize;

use super::objects::{Destination, Health, Ingestor, Objects};
use crate::problems::statuses::has_no_status;
use api::{
    destination::DestinationReason,
    ingestor::{ForwardStatus, forward_reasons::DESTINATION_BEHIND},
};
use operate::traffic::Queue;
use resources::health::Level;

/// Reasons for which events wait because the spec asks for it.
const INTENDED_WAITS: [DestinationReason; 2] = [
    DestinationReason::RateLimited,
    DestinationReason::WaitingForTurn,
];

/// Reasons which only say that a gateway hasn't read the present spec of an enabled Destination.
const NOT_READ_YET: [DestinationReason; 2] =
    [DestinationReason::Disabled, DestinationReason::Pending];

/// The worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) enum State {
    Failing,
    /// There is no such object, but something names it, or its events remain.
    Missing,
    Degraded,
    Unknown,
    /// The status is older than the spec.
    Updating,
    Ready,
    /// Of a Destination.
    Suspended,
    /// Of an Ingestor.
    Disabled,
}

/// All that a state depends on.
pub(super) struct Judge<'a> {
    pub(super) objects: &'a Objects,
    /// False while the leader's Lease stands still, or can't be read.
    pub(super) are_statuses_current: bool,
    pub(super) are_destinations_listed: bool,
    /// What the gateways say now, by minute.
    pub(super) last_hour: &'a [Queue],
}

impl Judge<'_> {
    pub(super) fn ingestor(&self, ingestor: Option<&Ingestor>) -> State {
        let Some(Ingestor { health, .. }) = ingestor else {
            return if self.objects.is_complete() {
                State::Missing
            } else {
                State::Unknown
            };
        };
        let state = self.by_status(health, State::Disabled);
        // It still accepts events while a Destination fails.
        let is_behind = health
            .problem
            .iter()
            .any(|it| it.reason == DESTINATION_BEHIND);
        if state == State::Failing && is_behind {
            State::Degraded
        } else {
            state
        }
    }

    /// Returns the state of the way by which an Ingestor's events become Observations.
    pub(super) fn observations(&self, ingestor: Option<&Ingestor>) -> State {
        let state = self.ingestor(ingestor);
        if state == State::Degraded {
            State::Ready
        } else {
            state
        }
    }

    /// It is the same under each Ingestor that names the Destination.
    pub(super) fn destination(&self, name: &str) -> State {
        let Some(destination) = self.objects.destination(name) else {
            let is_known = self.are_destinations_listed && self.objects.is_complete();
            return if is_known {
                State::Missing
            } else {
                State::Unknown
            };
        };
        let own = self.by_status(&destination.health, State::Suspended);
        if !matches!(own, State::Ready | State::Degraded) {
            return own;
        }
        let entries = self.objects.entries_for(name).into_iter();
        let of_entries = entries.map(|it| by_entry(it, destination));
        let fails_now = self
            .last_hour
            .iter()
            .any(|it| it.name == name && it.is_failing());
        of_entries
            .chain(fails_now.then_some(State::Degraded))
            .fold(own, State::min)
    }

    fn by_status(&self, health: &Health, if_disabled: State) -> State {
        let problem = health.problem.as_ref();
        if !self.are_statuses_current {
            // Gateways obey the spec without a core.
            return if health.is_enabled {
                State::Unknown
            } else {
                if_disabled
            };
        }
        if health.is_updating && !problem.is_some_and(has_no_status) {
            return State::Updating;
        }
        match problem.map(|it| it.level) {
            Some(Level::Failure) => State::Failing,
            Some(Level::Warning) => State::Degraded,
            None if !health.is_enabled => if_disabled,
            None if health.is_ready => State::Ready,
            None => State::Updating,
        }
    }
}

/// Returns the state of an enabled Destination by what one Ingestor's status says.
fn by_entry(entry: &ForwardStatus, destination: &Destination) -> State {
    let is_outdated =
        entry.observed_generation.is_some() && entry.observed_generation < destination.generation;
    match &entry.reason {
        Some(reason) if NOT_READ_YET.iter().any(|it| reason == it) => State::Updating,
        _ if entry.is_not_working() => State::Failing,
        _ if is_outdated => State::Updating,
        Some(reason) if INTENDED_WAITS.iter().all(|it| reason != it) => State::Degraded,
        Some(_) | None => State::Ready,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::problems::statuses::DESTINATION;

    fn entry(reason: Option<&str>, behind_since: Option<&str>) -> ForwardStatus {
        ForwardStatus {
            name: "vault".to_owned(),
            reason: reason.map(str::to_owned),
            behind_since: behind_since.map(str::to_owned),
            ..ForwardStatus::default()
        }
    }

    fn vault(spec: Value, status: Value) -> Objects {
        let mut objects = Objects::default();
        objects.add_ready(DESTINATION, "vault", spec, status);
        objects
    }

    fn judge(objects: &Objects) -> Judge<'_> {
        Judge {
            objects,
            are_statuses_current: true,
            are_destinations_listed: true,
            last_hour: &[],
        }
    }

    #[test]
    fn a_shared_destination_has_the_worst_state_of_its_entries() {
        for (worse, expected) in [
            (entry(None, None), State::Ready),
            (entry(Some("RateLimited"), None), State::Ready),
            (entry(Some("ReceiverFails"), None), State::Degraded),
            (
                entry(Some("ReceiverFails"), Some("1970-01-01T00:00:00Z")),
                State::Failing,
            ),
            (entry(Some("Disabled"), None), State::Updating),
        ] {
            let mut objects = vault(json!({}), json!({}));
            objects.add_forwarding("idle", entry(None, None));
            objects.add_forwarding("busy", worse.clone());
            assert_eq!(judge(&objects).destination("vault"), expected, "{worse:?}");
        }
    }

    #[test]
    fn suspend_and_resume_pass_through_updating() {
        let disabled = json!([{ "type": "Ready", "status": "False", "reason": "Disabled", "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z" }]);
        for (is_enabled, status, expected) in [
            (false, json!({ "observedGeneration": 1 }), State::Updating),
            (false, json!({ "conditions": disabled }), State::Suspended),
            (true, json!({ "conditions": disabled }), State::Updating),
            (true, json!({ "conditions": [] }), State::Updating),
            (true, json!({}), State::Ready),
        ] {
            let objects = vault(json!({ "enabled": is_enabled }), status.clone());
            assert_eq!(
                judge(&objects).destination("vault"),
                expected,
                "{is_enabled} {status}"
            );
        }
    }

    #[test]
    fn nothing_is_ready_that_is_not_known_to_be() {
        let objects = vault(json!({}), json!({}));
        let without_core = Judge {
            are_statuses_current: false,
            ..judge(&objects)
        };
        assert_eq!(without_core.destination("vault"), State::Unknown);
        let without_list = Judge {
            are_destinations_listed: false,
            ..judge(&objects)
        };
        assert_eq!(without_list.destination("other"), State::Unknown);
        assert_eq!(judge(&objects).destination("other"), State::Missing);
        let failing = Queue {
            name: "vault".to_owned(),
            waiting: 9,
            sent: vec![0],
            failed: vec![222],
            ..Queue::default()
        };
        let before_the_status = Judge {
            last_hour: &[failing],
            ..judge(&objects)
        };
        assert_eq!(before_the_status.destination("vault"), State::Degraded);
    }
}
