//! Counts the dead letters that were discarded or evicted, and keeps them from coming back at the next start.
//!
//! The journal's format has no entry for either, so `wal::notes_file` stores these notes beside the segments.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Index, Ingestor, letter_room::LetterAge, to_u64};
use crate::forward::{LetterCounts, RemovedLetters};
use base::{IngestorUid, Millis, Position, QueueId};

#[derive(Debug, Default)]
pub(in crate::wal) struct LetterNotes {
    /// By Ingestor or forward queue.
    pub(in crate::wal) by_queue: BTreeMap<IngestorUid, QueueNotes>,
    pub(in crate::wal) is_unsaved: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(in crate::wal) struct QueueNotes {
    discarded: Option<Removal>,
    evicted: Option<Removal>,
}

/// All dead letters of a queue that were removed for one cause. They are always its oldest.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Removal {
    /// Number of those that weren't replayed.
    count: u64,
    last_at: Millis,
    newest: LetterAge,
    /// Protects later dead letters if the clock is set back.
    highest_position: u64,
}

/// The last dead letter that a discard removes.
#[derive(Clone, Copy)]
pub(in crate::wal) enum DiscardLimit {
    /// No waiting event of the queue may have this position, or a lower one.
    Position(u64),
    FailedAt(Millis),
}

impl LetterNotes {
    pub(super) fn has(&self, queue: &QueueId) -> bool {
        self.by_queue.contains_key(queue)
    }

    fn change(&mut self, queue: QueueId) -> &mut QueueNotes {
        self.is_unsaved = true;
        self.by_queue.entry(queue).or_default()
    }
}

impl QueueNotes {
    fn removals(&self) -> impl Iterator<Item = &Removal> {
        self.discarded.iter().chain(&self.evicted)
    }
}

impl Removal {
    fn add(&mut self, age: LetterAge, count: u64) {
        self.count += count;
        self.newest = self.newest.max(age);
        self.highest_position = self.highest_position.max(age.1);
    }

    fn covers(&self, age: LetterAge) -> bool {
        age <= self.newest && age.1 <= self.highest_position
    }

    const fn summary(self) -> RemovedLetters {
        RemovedLetters {
            count: self.count,
            last_at: self.last_at,
            highest_position: Position(self.highest_position),
        }
    }
}

impl Index {
    pub(super) fn note_eviction(&mut self, position: u64, now: Millis) {
        let Some(letters) = self.dead_letters.get(&position) else {
            return;
        };
        let Some(uid) = self.ingestor(letters.ingestor).map(|it| it.uid.clone()) else {
            return;
        };
        let evicted = self
            .letter_notes
            .change(uid)
            .evicted
            .get_or_insert_default();
        evicted.add((letters.failed_at, position), letters.unreplayed_count());
        evicted.last_at = now;
    }

    pub(in crate::wal) fn last_letter_at(&self) -> Option<Millis> {
        Some(self.dead_letters_by_age.last()?.0)
    }

    pub(in crate::wal) fn replayed_letter_count(&self, queue: &QueueId) -> u64 {
        let id = self.ingestor_id(queue);
        let all = self.dead_letters.values().filter(|it| !it.is_erased());
        let replayed = all.filter(|it| Some(it.ingestor) == id && it.unreplayed_count() == 0);
        to_u64(replayed.count())
    }

    /// Drops a queue's oldest dead letters. Returns how many of them weren't replayed.
    pub(in crate::wal) fn discard_letters(
        &mut self,
        queue_id: u32,
        up_to: DiscardLimit,
        now: Millis,
    ) -> u64 {
        let Some(uid) = self.ingestor(queue_id).map(|it| it.uid.clone()) else {
            return 0;
        };
        let discarded = self
            .letter_notes
            .change(uid)
            .discarded
            .get_or_insert_default();
        let count_before = discarded.count;
        discarded.last_at = now;
        if let DiscardLimit::Position(highest) = up_to {
            discarded.highest_position = discarded.highest_position.max(highest);
        }
        let mut positions = Vec::new();
        for (position, letters) in &self.dead_letters {
            let is_within_limit = match up_to {
                DiscardLimit::Position(highest) => *position <= highest,
                DiscardLimit::FailedAt(latest) => letters.failed_at <= latest,
            };
            if letters.ingestor == queue_id && is_within_limit {
                discarded.add((letters.failed_at, *position), letters.unreplayed_count());
                positions.push(*position);
            }
        }
        let count = discarded.count - count_before;
        for position in positions {
            self.drop_dead_letters(position);
        }
        count
    }

    /// Drops the dead letters that recovery has read although they were removed before.
    pub(super) fn drop_noted_letters(&mut self) {
        let removed = self.dead_letters.iter().filter(|(position, letters)| {
            let owner = self.ingestor(letters.ingestor);
            let notes = owner.and_then(|owner| self.letter_notes.by_queue.get(&owner.uid));
            let mut removals = notes.into_iter().flat_map(QueueNotes::removals);
            removals.any(|removal| removal.covers((letters.failed_at, **position)))
        });
        for position in removed.map(|(position, _)| *position).collect::<Vec<_>>() {
            self.drop_dead_letters(position);
        }
    }

    /// Forgets the notes on deleted Ingestors, once the dead letters that they cover would have expired anyway.
    pub(super) fn forget_old_letter_notes(&mut self, now: Millis) {
        let is_old =
            |removal: &Removal| now.0.saturating_sub(removal.last_at.0) > self.letter_age_ms;
        let useless = self.letter_notes.by_queue.iter().filter(|(uid, notes)| {
            let owner = self.ingestor_id(uid).and_then(|id| self.ingestor(id));
            owner.is_none_or(Ingestor::is_obsolete) && notes.removals().all(is_old)
        });
        for uid in useless.map(|(uid, _)| uid.clone()).collect::<Vec<_>>() {
            self.letter_notes.by_queue.remove(&uid);
            self.letter_notes.is_unsaved = true;
        }
    }

    /// Returns the counts of each Ingestor and forward queue that has unreplayed dead letters, or has lost some.
    pub(in crate::wal) fn letter_counts(&self) -> Vec<(IngestorUid, LetterCounts)> {
        let with_letters = self.letter_room.unreplayed.keys();
        let with_letters = with_letters.filter_map(|id| Some(&self.ingestor(*id)?.uid));
        let uids: BTreeSet<_> = with_letters
            .chain(self.letter_notes.by_queue.keys())
            .collect();
        let counts_of = |uid: &IngestorUid| {
            let notes = self
                .letter_notes
                .by_queue
                .get(uid)
                .copied()
                .unwrap_or_default();
            let id = self.ingestor_id(uid);
            let letters = id.and_then(|id| self.letter_room.unreplayed.get(&id));
            LetterCounts {
                unreplayed: letters.map_or(0, |letters| to_u64(letters.by_age.len())),
                unhandled: letters.map_or(0, |it| it.failed),
                expired: letters.map_or(0, |it| it.expired),
                last_given_up_at: letters.and_then(|it| it.last_given_up_at),
                discarded: notes.discarded.map(Removal::summary),
                evicted: notes.evicted.map(Removal::summary),
            }
        };
        uids.into_iter()
            .map(|uid| (uid.clone(), counts_of(uid)))
            .collect()
    }
}
