//! Records the answers to a drill's events, and the Observations that were made of them. Does no I/O.
//!
//! Times count from the drill's beginning, by one clock.

use std::{collections::BTreeMap, time::Duration};

/// Record of every event that a drill has sent, by its number from 0.
#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    events: Vec<Event>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) sent_at: Duration,
    pub(super) answer: Option<Answer>,
    /// Time at which each Observation of the event was first seen, by its UID: one, if all is well.
    pub(super) observations: BTreeMap<Box<str>, Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) at: Duration,
    /// Reason why the event was not accepted; `None`: it was.
    pub(super) refusal: Option<String>,
}

/// Time without an answer after which an event counts as not accepted: an answer takes milliseconds.
const ANSWER_GRACE: Duration = Duration::from_secs(1);

impl Event {
    /// Returns when the sender got the answer that the event is stored.
    pub(super) fn accepted_at(&self) -> Option<Duration> {
        let answer = self.answer.as_ref()?;
        answer.refusal.is_none().then_some(answer.at)
    }

    /// Returns whether the event was accepted, and no Observation of it was seen yet.
    pub(super) fn lacks_observation(&self) -> bool {
        self.accepted_at().is_some() && self.observations.is_empty()
    }

    /// Returns why the event was refused, if it was.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.answer.as_ref()?.refusal.as_deref()
    }
}

impl Ledger {
    /// Records an event that is about to be sent, and returns its number.
    pub(super) fn record_request(&mut self, now: Duration) -> usize {
        self.events.push(Event {
            sent_at: now,
            answer: None,
            observations: BTreeMap::new(),
        });
        self.events.len() - 1
    }

    /// Records the answer to the event with this number, and the reason if it refuses the event.
    pub(super) fn record_answer(&mut self, number: usize, now: Duration, refusal: Option<String>) {
        if let Some(event) = self.events.get_mut(number) {
            event.answer = Some(Answer { at: now, refusal });
        }
    }

    /// Records an Observation of the event with this number. Watches may repeat it; only the first time counts.
    pub(super) fn record_observation(&mut self, number: usize, uid: &str, now: Duration) {
        if let Some(event) = self.events.get_mut(number) {
            event.observations.entry(uid.into()).or_insert(now);
        }
    }

    pub(super) fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns the time since the fleet last refused one of the drill's events, or since the first event if it has
    /// refused none. Zero while an event has waited for its answer for more than a second.
    pub(super) fn time_since_refusal(&self, now: Duration) -> Duration {
        let is_refused_or_overdue = |event: &&Event| match &event.answer {
            Some(answer) => answer.refusal.is_some(),
            None => now.saturating_sub(event.sent_at) > ANSWER_GRACE,
        };
        let refused_at = match self.events.iter().rfind(is_refused_or_overdue) {
            Some(last) => last.answer.as_ref().map_or(now, |answer| answer.at),
            None => self.events.first().map_or(now, |event| event.sent_at),
        };
        now.saturating_sub(refused_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn repeated_observation_counts_once() {
        let mut ledger = Ledger::default();
        let number = ledger.record_request(at(1));
        ledger.record_answer(number, at(2), None);
        assert!(ledger.events()[number].lacks_observation());
        ledger.record_observation(number, "a", at(3));
        ledger.record_observation(number, "a", at(9));
        ledger.record_observation(7, "b", at(9));
        let [event] = ledger.events() else {
            panic!("one event was sent");
        };
        assert!(!event.lacks_observation());
        assert_eq!(event.observations, [("a".into(), at(3))].into());
    }

    #[test]
    fn measures_time_since_last_refusal() {
        let mut ledger = Ledger::default();
        assert_eq!(ledger.time_since_refusal(at(500)), Duration::ZERO);
        for sent in [1_000, 2_000, 3_000] {
            let number = ledger.record_request(at(sent));
            ledger.record_answer(number, at(sent + 10), None);
        }
        assert_eq!(ledger.time_since_refusal(at(4_000)), at(3_000));
        ledger.record_answer(1, at(2_010), Some("503".to_owned()));
        assert_eq!(ledger.time_since_refusal(at(4_000)), at(1_990));
        ledger.record_request(at(4_000));
        // It may still be answered.
        assert_eq!(ledger.time_since_refusal(at(4_500)), at(2_490));
        assert_eq!(ledger.time_since_refusal(at(5_500)), Duration::ZERO);
    }
}
