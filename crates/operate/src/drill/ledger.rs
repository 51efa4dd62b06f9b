//! Records the answers to a drill's events, and the Observations that were made of them. Does no I/O.
//!
//! Times count from the drill's beginning, by one clock.

use std::time::Duration;

/// Record of every event that a drill has sent, by its number from 0.
#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    events: Vec<Event>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) sent_at: Duration,
    pub(super) answer: Option<Answer>,
    /// Observations that were made of the event: one, if all is well.
    pub(super) observations: Vec<SeenObservation>,
}

/// The fleet's answer to one of the test events that a drill sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) at: Duration,
    /// Reason why the event was not accepted; `None`: it was.
    pub(super) refusal: Option<String>,
}

/// An Observation of one of the drill's events, and the time at which it was first seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SeenObservation {
    pub(super) uid: Box<str>,
    pub(super) at: Duration,
}

/// Longest time for which an event may be without an answer before it counts as not accepted: an answer takes
/// milliseconds.
const ANSWER_GRACE: Duration = Duration::from_secs(1);

impl Event {
    /// Returns when the sender got the answer that the event is stored.
    pub(super) fn accepted_at(&self) -> Option<Duration> {
        let answer = self.answer.as_ref()?;
        answer.refusal.is_none().then_some(answer.at)
    }

    /// Returns why the event was refused, if it was.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.answer.as_ref()?.refusal.as_deref()
    }
}

impl Ledger {
    /// Records one of the drill's events that is about to be sent, and returns its number.
    pub(super) fn record_request(&mut self, now: Duration) -> usize {
        self.events.push(Event {
            sent_at: now,
            answer: None,
            observations: Vec::new(),
        });
        self.events.len() - 1
    }

    /// Records the answer to the event with this number, and the reason if it refuses the event.
    pub(super) fn record_answer(&mut self, number: usize, now: Duration, refusal: Option<String>) {
        if let Some(event) = self.events.get_mut(number) {
            event.answer = Some(Answer { at: now, refusal });
        }
    }

    /// Records that an Observation of the test event with this number was seen. Watches may report the same
    /// Observation many times; only the first time counts.
    pub(super) fn record_observation(&mut self, number: usize, uid: &str, now: Duration) {
        if let Some(event) = self.events.get_mut(number)
            && event.observations.iter().all(|seen| *seen.uid != *uid)
        {
            let seen = SeenObservation {
                uid: uid.into(),
                at: now,
            };
            event.observations.push(seen);
        }
    }

    /// Returns all events of the drill, in the order in which they were sent.
    pub(super) fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns the number of the drill's accepted events that have no Observation yet.
    pub(super) fn unobserved_count(&self) -> usize {
        let events = self.events.iter();
        events
            .filter(|event| event.accepted_at().is_some() && event.observations.is_empty())
            .count()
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
        assert_eq!(ledger.unobserved_count(), 1);
        ledger.record_observation(number, "a", at(3));
        ledger.record_observation(number, "a", at(9));
        ledger.record_observation(7, "b", at(9));
        assert_eq!(ledger.unobserved_count(), 0);
        let [event] = ledger.events() else {
            panic!("one event was sent");
        };
        let seen = SeenObservation {
            uid: "a".into(),
            at: at(3),
        };
        assert_eq!(event.observations, [seen]);
    }

    #[test]
    fn measures_time_since_last_refusal() {
        let mut ledger = Ledger::default();
        assert_eq!(
            ledger.time_since_refusal(at(500)),
            Duration::ZERO,
            "nothing was sent"
        );
        for sent in [1_000, 2_000, 3_000] {
            let number = ledger.record_request(at(sent));
            ledger.record_answer(number, at(sent + 10), None);
        }
        assert_eq!(ledger.time_since_refusal(at(4_000)), at(3_000));
        ledger.record_answer(1, at(2_010), Some("503".to_owned()));
        assert_eq!(ledger.time_since_refusal(at(4_000)), at(1_990));
        ledger.record_request(at(4_000));
        assert_eq!(
            ledger.time_since_refusal(at(4_500)),
            at(2_490),
            "it may still be answered"
        );
        assert_eq!(ledger.time_since_refusal(at(5_500)), Duration::ZERO);
    }
}
