//! Joins what the histories and the journals say about the same event. It does no I/O.

use std::collections::{BTreeMap, HashMap};

use jiff::Timestamp;

use crate::journals::LOCAL_SUFFIX;
use admin::history::{Delivery, KeptRequest, Outcome};

/// Identifies an event in a journal. Its copies, replays and resends all have the same key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EventKey {
    pub(super) accepted_at: Timestamp,
    pub(super) ingestor: String,
    pub(super) event_id: String,
    pub(super) journal: usize,
}

impl EventKey {
    pub(super) fn new(journal: usize, event: &KeptRequest) -> Self {
        Self {
            accepted_at: event.accepted_at,
            ingestor: event.ingestor.clone(),
            event_id: event.event_id.clone(),
            journal,
        }
    }
}

/// Returns whether two journals have the same event, as after a second copy.
pub(super) fn are_copies(one: &KeptRequest, other: &KeptRequest) -> bool {
    (one.accepted_at, &one.ingestor, &one.event_id, one.bytes)
        == (
            other.accepted_at,
            &other.ingestor,
            &other.event_id,
            other.bytes,
        )
}

/// Leaves out each event that is a copy of the one before it, unless its deliveries are in other states.
pub(super) fn fold_copies(events: &mut Vec<KeptRequest>) {
    let states = |event: &KeptRequest| {
        let state = |it: &Delivery| {
            (
                it.destination.clone(),
                it.outcome.as_str(),
                it.reason.clone(),
            )
        };
        let mut states: Vec<_> = event.deliveries.iter().map(state).collect();
        states.sort();
        states
    };
    events.dedup_by(|one, other| are_copies(one, other) && states(one) == states(other));
}

/// Events, the oldest first, each with what the history and the journal know of it.
#[derive(Debug, Default)]
pub(super) struct MergedEvents {
    pub(super) by_key: BTreeMap<EventKey, KeptRequest>,
    /// The journal of each delivery that has moved out of its event's journal, by the delivery's id.
    pub(super) moved_to: HashMap<String, usize>,
}

impl MergedEvents {
    /// Returns the same event in the gateway's other journal, if a move has divided its deliveries between the two.
    fn other_part(&self, key: &EventKey, event: &KeptRequest) -> Option<EventKey> {
        let in_journal = |journal| EventKey {
            journal,
            ..key.clone()
        };
        let is_local_of = |one: &KeptRequest, other: &KeptRequest| {
            one.gateway.strip_suffix(LOCAL_SUFFIX) == Some(&other.gateway)
        };
        let mut same = self.by_key.range(in_journal(0)..=in_journal(usize::MAX));
        let (other, known) =
            same.find(|(_, it)| is_local_of(it, event) || is_local_of(event, it))?;
        let is_only_here = |delivery: &Delivery| {
            let is_twin = |it: &Delivery| it.id.is_some() && it.destination == delivery.destination;
            delivery.id.is_some() && !known.deliveries.iter().any(is_twin)
        };
        event
            .deliveries
            .iter()
            .all(is_only_here)
            .then(|| other.clone())
    }

    /// Adds an event. Those of histories must come first, since only they have attempts.
    pub(super) fn add(&mut self, journal: usize, event: KeptRequest) {
        let mut key = EventKey::new(journal, &event);
        if !self.by_key.contains_key(&key)
            && let Some(other) = self.other_part(&key, &event)
        {
            let ids = event.deliveries.iter().filter_map(|it| it.id.clone());
            self.moved_to.extend(ids.map(|id| (id, journal)));
            key = other;
        }
        let Some(known) = self.by_key.get_mut(&key) else {
            self.by_key.insert(key, event);
            return;
        };
        for mut delivery in event.deliveries.into_iter().filter(|it| it.id.is_some()) {
            let mut all = known.deliveries.iter_mut();
            match all.find(|it| it.id.is_none() && it.destination == delivery.destination) {
                // The event has arrived after it became this dead letter.
                Some(of_history)
                    if of_history.outcome == Outcome::Sent
                        && delivery.outcome != Outcome::Waiting => {}
                Some(of_history) => {
                    delivery.attempts = std::mem::take(&mut of_history.attempts);
                    of_history.subscribers.append(&mut delivery.subscribers);
                    delivery.subscribers = std::mem::take(&mut of_history.subscribers);
                    delivery.changes = std::mem::take(&mut of_history.changes);
                    delivery.last_status = of_history.last_status.or(delivery.last_status);
                    delivery.failures = delivery.failures.max(of_history.failures);
                    *of_history = delivery;
                }
                None => known.deliveries.push(delivery),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_second_copy_is_listed_only_if_its_state_differs() {
        let event = |(id, outcome): (&str, &str)| {
            let event = json!({
                "id": "0000000a/9", "ingestor": "shop/stripe", "gateway": "g", "eventId": id, "bytes": 2,
                "acceptedAt": "2026-03-01T14:00:00Z", "deliveries": [{ "destination": "d", "outcome": outcome }],
            });
            serde_json::from_value(event).unwrap()
        };
        for (other, count) in [(("a", "sent"), 1), (("a", "failed"), 2), (("b", "sent"), 2)] {
            let mut events = vec![event(("a", "sent")), event(other)];
            fold_copies(&mut events);
            assert_eq!(events.len(), count, "{other:?}");
        }
    }
}
