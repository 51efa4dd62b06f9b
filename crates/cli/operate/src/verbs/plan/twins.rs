//! Extends a plan to the twins of its deliveries, which a second copy or a sender's repeat has left in a journal. It
//! does no I/O.
//!
//! | verb | a twin that waits | a twin that is a dead letter |
//! |---|---|---|
//! | `retry` | is retried, in place of any dead letter | is settled once the retry has succeeded |
//! | `cancel` | is cancelled | is cancelled |
//! | `cancel --failed` | stays, with a note | is cancelled |

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use jiff::Timestamp;

use super::{Batch, LeftOut, Plan};
use crate::verbs::change::Verb;
use admin::{
    history::{Delivery, KeptRequest, Outcome},
    wire::LetterName,
};
use base::letter_kind::LetterKind;
use decide::forward::owed::TeamState;

/// What twins have in common.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TwinKey {
    destination: String,
    /// The `webhook-id`. An event for Observations has none, so its time, its id and its item stand in.
    name: String,
    /// Dead letters that are owed to different subscribers can't stand in for each other.
    owed_to: Vec<String>,
}

impl TwinKey {
    fn of(event: &KeptRequest, delivery: &Delivery) -> Self {
        let of_observation = || {
            let letter = delivery.id.as_ref().and_then(|it| it.parse().ok());
            let item = letter.map(|LetterName(id)| id.index);
            let (at, ingestor, id) = (event.accepted_at, &event.ingestor, &event.event_id);
            format!("{at} {ingestor} {item:?} {id}")
        };
        let teams = delivery.subscribers.iter();
        let owed = teams.filter(|(_, state)| **state != TeamState::Stored);
        Self {
            destination: delivery.destination.clone(),
            name: delivery.webhook_id.clone().unwrap_or_else(of_observation),
            owed_to: owed.map(|(team, _)| team.clone()).collect(),
        }
    }
}

/// A delivery of the plan that is in a journal.
#[derive(Debug)]
struct Chosen {
    id: String,
    batch: Batch,
    accepted_at: Timestamp,
    is_letter: bool,
}

#[derive(Debug, Default)]
pub(in crate::verbs) struct Twins {
    chosen: HashMap<TwinKey, Vec<Chosen>>,
    /// For each chosen second copy, the id of the delivery with which it counts as one.
    counted_as: HashMap<String, String>,
    /// Why deliveries were left out, by their ids.
    left_out: HashMap<String, LeftOut>,
    /// The dead letters that a retry makes needless, with their journals.
    spare: HashMap<TwinKey, BTreeSet<(usize, String)>>,
    event_ids: BTreeSet<String>,
}

impl Twins {
    pub(super) fn note_chosen(&mut self, batch: Batch, event: &KeptRequest, delivery: &Delivery) {
        let Some(id) = delivery.id.clone() else {
            return;
        };
        let others = self.chosen.entry(TwinKey::of(event, delivery)).or_default();
        let is_first_copy =
            |it: &&Chosen| it.accepted_at == event.accepted_at && it.batch.journal != batch.journal;
        if let Some(first) = others.first().filter(is_first_copy) {
            self.counted_as.insert(id.clone(), first.id.clone());
        }
        others.push(Chosen {
            is_letter: id.parse::<LetterName>().is_ok(),
            accepted_at: event.accepted_at,
            id,
            batch,
        });
        self.event_ids.insert(event.event_id.clone());
    }

    pub(super) fn note_left_out(&mut self, delivery: &Delivery, why: LeftOut) {
        self.left_out
            .extend(delivery.id.clone().map(|id| (id, why)));
    }

    /// Returns the id under which a chosen delivery counts, so that both copies of an event count once.
    pub(in crate::verbs) fn counted_as<'a>(&'a self, id: &'a str) -> &'a str {
        self.counted_as.get(id).map_or(id, String::as_str)
    }

    /// Returns the ids of the events of which a delivery in a journal is chosen.
    pub(in crate::verbs) const fn event_ids(&self) -> &BTreeSet<String> {
        &self.event_ids
    }

    /// Returns when the oldest and the newest of those events were accepted.
    pub(in crate::verbs) fn span(&self) -> Option<(Timestamp, Timestamp)> {
        let times = self.chosen.values().flatten().map(|it| it.accepted_at);
        times.clone().min().zip(times.max())
    }

    /// Returns, by journal, the spare dead letters of the deliveries that were `retried`.
    pub(in crate::verbs) fn to_settle(
        &self,
        retried: &HashSet<String>,
    ) -> BTreeMap<usize, Vec<String>> {
        let mut by_journal = BTreeMap::<_, Vec<_>>::new();
        for (key, letters) in &self.spare {
            let mut chosen = self.chosen.get(key).into_iter().flatten();
            if chosen.any(|it| retried.contains(&it.id)) {
                for (journal, id) in letters {
                    by_journal.entry(*journal).or_default().push(id.clone());
                }
            }
        }
        by_journal
    }
}

impl Plan {
    /// Takes any waiting event or dead letter, and acts on it if it is the twin of a chosen one.
    pub(in crate::verbs) fn add_twins(&mut self, verb: Verb, journal: usize, event: &KeptRequest) {
        for delivery in &event.deliveries {
            let key = TwinKey::of(event, delivery);
            let (Some(id), Some(chosen)) = (&delivery.id, self.twins.chosen.get(&key)) else {
                continue;
            };
            let Some(first) = chosen.first() else {
                continue;
            };
            let batch = Batch {
                journal,
                ..first.batch.clone()
            };
            let is_waiting = delivery.outcome == Outcome::Waiting;
            let reason = delivery.reason.as_deref().unwrap_or_default();
            let is_open = is_waiting || LetterKind::of_reason(reason).is_unhandled();
            // Observations are created only once, so each of their twins is retried.
            let is_sent = verb == Verb::Retry && delivery.webhook_id.is_some();
            if is_sent && is_waiting && self.target.is_none() {
                self.spare_chosen_letters(&key);
            }
            let mut chosen = self.twins.chosen.get(&key).into_iter().flatten();
            if !is_open || chosen.any(|it| it.id == *id) {
                continue;
            }
            if verb == Verb::CancelFailed && is_waiting {
                *self.left_out.entry(LeftOut::WaitingTwin).or_default() += 1;
            } else if is_sent && !is_waiting {
                let spare = self.twins.spare.entry(key).or_default();
                spare.insert((journal, id.clone()));
            } else if self.target.is_none() {
                self.take_back_left_out(id);
                self.choose(verb, batch, event, delivery);
            }
        }
    }

    /// Makes the chosen dead letters with this key spare ones, since their event would arrive twice.
    fn spare_chosen_letters(&mut self, key: &TwinKey) {
        let Some(chosen) = self.twins.chosen.get_mut(key) else {
            return;
        };
        let state_key = |id: &String| (id.clone(), key.destination.clone());
        let letters: Vec<_> = chosen.extract_if(.., |it| it.is_letter).collect();
        for letter in letters {
            self.states.remove(&state_key(&letter.id));
            for waiting in &*chosen {
                if self.twins.counted_as.get(&waiting.id) == Some(&letter.id) {
                    self.twins.counted_as.remove(&waiting.id);
                    self.states
                        .insert(state_key(&waiting.id), Outcome::Waiting.as_str());
                }
            }
            *self.left_out.entry(LeftOut::Duplicate).or_default() += 1;
            let spare = self.twins.spare.entry(key.clone()).or_default();
            spare.insert((letter.batch.journal, letter.id));
        }
    }

    /// Takes the spare dead letters out of the batches. It follows the last [`Self::add_twins`].
    pub(in crate::verbs) fn drop_spare_letters(&mut self) {
        let spare = self.twins.spare.values().flatten();
        let spare: HashSet<_> = spare.map(|(_, id)| id).collect();
        self.batches.retain(|_, ids| {
            ids.retain(|id| !spare.contains(id));
            !ids.is_empty()
        });
    }

    fn take_back_left_out(&mut self, id: &str) {
        let why = self.twins.left_out.remove(id);
        if let Some(count) = why.and_then(|why| self.left_out.get_mut(&why)) {
            *count = count.saturating_sub(1);
        }
        self.left_out.retain(|_, count| *count > 0);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const WAITS: [&str; 2] = ["0000000a/1", "0000000b/1"];
    const LETTERS: [&str; 2] = ["0000000a/2/0", "0000000b/2/0"];

    fn event(id: &str, changes: &Value) -> KeptRequest {
        let outcome = if WAITS.contains(&id) {
            "waiting"
        } else {
            "failed"
        };
        let mut delivery =
            json!({ "destination": "billing", "outcome": outcome, "id": id, "webhookId": "w" });
        for (field, value) in changes.as_object().into_iter().flatten() {
            delivery[field] = value.clone();
        }
        let event = json!({
            "id": id, "ingestor": "shop/stripe", "gateway": "g", "eventId": "stripe/evt_1",
            "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2, "deliveries": [delivery],
        });
        serde_json::from_value(event).unwrap()
    }

    /// Returns the plan for two copies, of which the first search has found so many.
    fn plan(verb: Verb, copies: &[KeptRequest; 2], found: usize) -> Plan {
        let mut plan = Plan::default();
        for (journal, copy) in copies.iter().enumerate().take(found) {
            plan.add(verb, journal, copy, Some("evt_1"));
        }
        for (journal, copy) in copies.iter().enumerate() {
            plan.add_twins(verb, journal, copy);
        }
        plan.drop_spare_letters();
        plan
    }

    /// Returns the ids that are changed, and those that are settled after that.
    fn effects(plan: &Plan) -> (Vec<String>, Vec<String>) {
        let changed: Vec<_> = plan.batches.values().flatten().cloned().collect();
        let settled = plan.twins.to_settle(&changed.iter().cloned().collect());
        (changed, settled.into_values().flatten().collect())
    }

    #[test]
    fn each_verb_reaches_both_copies_and_counts_one_event() {
        let ([wait, other_wait], [letter, other_letter]) = (WAITS, LETTERS);
        for (verb, ids, changed, settled) in [
            (Verb::Cancel, WAITS, &WAITS[..], &[][..]),
            (
                Verb::Cancel,
                [wait, other_letter],
                &[wait, other_letter],
                &[],
            ),
            (Verb::CancelFailed, LETTERS, &LETTERS, &[]),
            (Verb::CancelFailed, [letter, other_wait], &[letter], &[]),
            (Verb::Retry, WAITS, &WAITS, &[]),
            (Verb::Retry, LETTERS, &[letter], &[other_letter]),
            (Verb::Retry, [letter, other_wait], &[other_wait], &[letter]),
            (Verb::Retry, [wait, other_letter], &[wait], &[other_letter]),
        ] {
            for found in [1, 2] {
                let plan = plan(verb, &ids.map(|id| event(id, &Value::Null)), found);
                let (actual, context) = (effects(&plan), format!("{verb:?} {ids:?} {found}"));
                assert_eq!(actual.0, changed, "{context}");
                assert_eq!(actual.1, settled, "{context}");
                assert_eq!(plan.count(), 1, "{context}");
                assert!(!plan.left_out.contains_key(&LeftOut::Failed), "{context}");
            }
        }
    }

    #[test]
    fn a_refused_retry_settles_nothing() {
        let plan = plan(Verb::Retry, &LETTERS.map(|id| event(id, &Value::Null)), 2);
        assert!(plan.twins.to_settle(&HashSet::new()).is_empty());
    }

    #[test]
    fn a_letter_for_another_receiver_is_no_twin() {
        for changes in [
            json!({ "webhookId": "resent" }),
            json!({ "destination": "audit" }),
            json!({ "subscribers": { "hr/hook": "away" } }),
        ] {
            let copies = [event(LETTERS[0], &Value::Null), event(LETTERS[1], &changes)];
            let (changed, settled) = effects(&plan(Verb::Retry, &copies, 1));
            assert_eq!((changed.len(), settled.len()), (1, 0), "{changes}");
        }
    }

    #[test]
    fn both_letters_of_a_mapping_are_retried() {
        let changes = json!({ "destination": "observations", "webhookId": null });
        let plan = plan(Verb::Retry, &LETTERS.map(|id| event(id, &changes)), 1);
        assert_eq!((effects(&plan).0.len(), plan.count()), (2, 1));
    }

    #[test]
    fn a_settled_twin_is_sent_only_by_its_own_id() {
        let changes = json!({ "reason": "Skipped", "message": "its twin was retried by ann" });
        for (id, is_sent) in [
            (None, false),
            (Some("evt_1"), false),
            (Some(LETTERS[0]), true),
        ] {
            let mut plan = Plan {
                only_cancelled: true,
                ..Plan::default()
            };
            let is_changed = plan.add(Verb::Retry, 0, &event(LETTERS[0], &changes), id);
            assert_eq!(is_changed, is_sent, "{id:?}");
        }
    }
}
