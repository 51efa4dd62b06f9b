//! Counts the dead letters that were discarded or evicted, and keeps them from coming back at the next start.
//!
//! The journal's format has no entry for either, so `wal::notes_file` stores these notes beside the segments.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Index, Ingestor, letter_shelves::LetterAge, to_u64};
use crate::forward::{LetterCounts, RemovedLetters};
use base::{IngestorUid, Millis, Position, QueueId, letter_kind::LetterKind};

#[derive(Debug, Default)]
pub(in crate::wal) struct LetterNotes {
    /// By Ingestor or forward queue.
    pub(in crate::wal) by_queue: BTreeMap<IngestorUid, QueueNotes>,
    pub(in crate::wal) is_unsaved: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::wal) struct QueueNotes {
    discarded: Option<Removal>,
    /// What releases up to 0.7.0 have evicted, of any kind.
    evicted: Option<Removal>,
    /// Each covers only its own kind, since older dead letters of other kinds stay.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    dropped: BTreeMap<LetterKind, Removal>,
}

/// All dead letters of a queue that were removed for one cause. They are always the oldest that the cause applies to.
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
        self.discarded.iter().chain(self.losses())
    }

    fn losses(&self) -> impl Iterator<Item = &Removal> {
        self.evicted.iter().chain(self.dropped.values())
    }

    fn covers(&self, kind: LetterKind, age: LetterAge) -> bool {
        let of_any_kind = self.discarded.iter().chain(&self.evicted);
        let mut removals = of_any_kind.chain(self.dropped.get(&kind));
        removals.any(|removal| removal.covers(age))
    }

    fn sum_of_losses(&self) -> Option<RemovedLetters> {
        let add = |one: RemovedLetters, other: RemovedLetters| RemovedLetters {
            count: one.count.saturating_add(other.count),
            last_at: one.last_at.max(other.last_at),
            highest_position: one.highest_position.max(other.highest_position),
        };
        self.losses().map(|it| it.summary()).reduce(add)
    }
}

impl Removal {
    fn add(&mut self, age: LetterAge, count: u64) {
        self.count = self.count.saturating_add(count);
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
        let by_kind = &mut self.letter_notes.change(uid).dropped;
        let dropped = by_kind.entry(letters.kind).or_default();
        dropped.add((letters.failed_at, position), letters.unreplayed_count());
        dropped.last_at = now;
    }

    pub(in crate::wal) fn last_letter_at(&self) -> Option<Millis> {
        let shelves = self.shelves.all().map(|(.., shelf)| &shelf.by_age);
        let newest = shelves
            .chain([&self.shelves.retried])
            .filter_map(BTreeSet::last);
        newest.map(|(failed_at, _)| *failed_at).max()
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
            notes.is_some_and(|it| it.covers(letters.kind, (letters.failed_at, **position)))
        });
        for position in removed.map(|(position, _)| *position).collect::<Vec<_>>() {
            self.drop_dead_letters(position);
        }
    }

    /// Forgets the notes on deleted Ingestors, once no segment is left that can have the dead letters which they cover.
    pub(super) fn forget_old_letter_notes(&mut self, now: Millis) {
        let oldest_segment = self.segments.values().next();
        let is_old = |removal: &Removal| {
            now.0.saturating_sub(removal.last_at.0) > self.letter_limits.handled_age_ms
                && oldest_segment.is_none_or(|it| it.begun_at > removal.last_at)
        };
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
        let with_letters = self.shelves.by_queue.keys();
        let with_letters = with_letters.filter_map(|id| Some(&self.ingestor(*id)?.uid));
        let uids: BTreeSet<_> = with_letters
            .chain(self.letter_notes.by_queue.keys())
            .collect();
        let counts_of = |uid: &IngestorUid| {
            let notes = self.letter_notes.by_queue.get(uid);
            let id = self.ingestor_id(uid);
            let letters = id.and_then(|id| self.shelves.by_queue.get(&id));
            let mut counts = LetterCounts {
                share_bytes: id.map_or(0, |id| self.failed_bytes(id)),
                last_given_up_at: letters.and_then(|it| it.last_given_up_at),
                discarded: notes.and_then(|it| it.discarded).map(Removal::summary),
                evicted: notes.and_then(QueueNotes::sum_of_losses),
                ..LetterCounts::default()
            };
            for (kind, shelf) in letters.into_iter().flat_map(|it| &it.by_kind) {
                let count = to_u64(shelf.by_age.len());
                counts.unreplayed += count;
                if *kind == LetterKind::Expired {
                    counts.expired += count;
                } else if kind.is_unhandled() {
                    counts.unhandled += count;
                    let oldest = shelf.by_age.first().map(|(failed_at, _)| *failed_at);
                    counts.unhandled_since = oldest.into_iter().chain(counts.unhandled_since).min();
                }
            }
            counts
        };
        uids.into_iter()
            .map(|uid| (uid.clone(), counts_of(uid)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The file of the notes has no checksum.
    #[test]
    fn stored_counts_overflow_nothing() {
        let mut removal = Removal {
            count: u64::MAX,
            ..Removal::default()
        };
        removal.add(LetterAge::default(), 1);
        let notes = QueueNotes {
            discarded: None,
            evicted: Some(removal),
            dropped: [(LetterKind::WhenInvalid, removal)].into(),
        };
        assert_eq!(notes.sum_of_losses().unwrap().count, u64::MAX);
    }
}
