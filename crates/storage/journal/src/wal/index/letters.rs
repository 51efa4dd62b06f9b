//! Keeps an index of the dead letters. `letter_room` limits their size and their age.

use std::collections::BTreeSet;

use super::{DeadLetters, Index, tally::count_outcome, to_u64};
use crate::{
    OutcomeKind,
    wal::{
        entry::{StoredOrigin, single_item_counts},
        format::EntryLocation,
    },
};
use base::{LetterId, Millis, letter_kind::LetterKind};

/// Item index that stands for a whole event. If it is replayed, all dead letters of the event count as replayed.
const WHOLE_EVENT: u32 = u32::MAX;

impl DeadLetters {
    pub(in crate::wal) const fn is_erased(&self) -> bool {
        self.replay_marks.is_empty()
    }

    pub(in crate::wal) fn unreplayed_count(&self) -> u64 {
        let unreplayed = self.replay_marks.iter().filter(|(_, replayed)| !replayed);
        to_u64(unreplayed.count())
    }
}

impl Index {
    /// Adds the dead letters of the event at `position`. A copy that compaction made replaces the known ones.
    pub(in crate::wal) fn add_dead_letters(&mut self, position: u64, letters: DeadLetters) {
        let ingestor_id = letters.ingestor;
        let location = letters.location;
        self.drop_dead_letters(position);
        self.letter_count += to_u64(letters.replay_marks.len());
        self.add_live_bytes(location.segment, location.len);
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            ingestor.letter_entries += 1;
        }
        self.shelves.add(position, &letters);
        self.links.add(position, &letters);
        self.dead_letters.insert(position, letters);
    }

    /// Counts a copy that was stored as a dead letter at once, and so never was in its queue.
    pub(in crate::wal) fn count_withheld(&mut self, queue: u32, origin: StoredOrigin) {
        let Some(queue) = self.ingestor_mut(queue) else {
            return;
        };
        match origin {
            StoredOrigin::Request => queue.tally.requests += 1,
            StoredOrigin::Replay(_) => queue.tally.replays += 1,
        }
        let end = OutcomeKind::DeadLettered;
        count_outcome(&mut queue.tally, end, &single_item_counts(end));
    }

    /// Returns whether this dead letter keeps its event from giving way, so that a retry frees the room that it takes.
    pub(in crate::wal) fn takes_share(&self, id: LetterId) -> bool {
        let letters = self.dead_letters.get(&id.record.position.0);
        id.record.log == self.log
            && letters.is_some_and(|it| it.kind.is_in_share() && it.unreplayed_count() > 0)
    }

    /// Returns the entries with unreplayed dead letters that may be of the event with this time and this id, the oldest
    /// first. Replays, resends and moved copies keep both.
    pub(in crate::wal) fn letters_of_event(
        &self,
        accepted_at: Millis,
        event_id: &str,
    ) -> Vec<(LetterId, &DeadLetters)> {
        let entry = |position| {
            let record = self.record_id(position);
            let letters = self.dead_letters.get(&position)?;
            let (index, _) = *letters
                .replay_marks
                .iter()
                .find(|(_, replayed)| !replayed)?;
            (letters.accepted_at == accepted_at).then_some((LetterId { record, index }, letters))
        };
        self.links.with_id(event_id).filter_map(entry).collect()
    }

    /// Returns the unhandled dead letters that may be those of the copies of the event whose idempotency key is at
    /// `position`.
    pub(in crate::wal) fn unhandled_copies(&self, position: u64, event_id: &str) -> Vec<LetterId> {
        let Some(key) = self.keys.by_position(position) else {
            return Vec::new();
        };
        let queues = self.forward_queues_of(key.ingestor);
        let found = self.letters_of_event(key.accepted_at, event_id).into_iter();
        let found = found.filter(|(_, it)| queues.contains(&it.ingestor) && it.kind.is_unhandled());
        found.map(|(id, _)| id).collect()
    }

    /// Removes the dead letters of the event at `position`, and frees their disk space. They share one journal entry,
    /// and `replay_marks` has one element for each of them.
    pub(super) fn drop_dead_letters(&mut self, position: u64) {
        let Some(entry) = self.dead_letters.remove(&position) else {
            return;
        };
        self.shelves.remove(position, &entry);
        self.links.remove(position, &entry);
        self.letter_count = self
            .letter_count
            .saturating_sub(to_u64(entry.replay_marks.len()));
        self.remove_live_bytes(entry.location.segment, entry.location.len);
        if let Some(ingestor) = self.ingestor_mut(entry.ingestor) {
            ingestor.letter_entries = ingestor.letter_entries.saturating_sub(1);
        }
    }

    /// Takes the entry at `location`, which has no dead letter, in place of that of the event at `position`.
    pub(in crate::wal) fn empty_dead_letters(&mut self, position: u64, location: EntryLocation) {
        if let Some(letters) = self.dead_letters.get(&position) {
            let emptied = DeadLetters {
                location,
                replay_marks: Vec::new(),
                ..*letters
            };
            self.add_dead_letters(position, emptied);
        }
    }

    /// Takes the entry at `location`, in which they are cancelled, in place of the dead letters of the event at `position`.
    pub(in crate::wal) fn cancel_dead_letters(
        &mut self,
        position: u64,
        location: EntryLocation,
        failed_at: Millis,
    ) {
        if let Some(letters) = self.dead_letters.get(&position) {
            let cancelled = DeadLetters {
                location,
                failed_at,
                kind: LetterKind::Cancelled,
                ..letters.clone()
            };
            self.add_dead_letters(position, cancelled);
        }
    }

    /// Marks a dead letter as replayed, or all of its event for the index `WHOLE_EVENT`. Ignores ids of other journals.
    pub(in crate::wal) fn mark_replayed(&mut self, id: LetterId) {
        if id.record.log != self.log {
            return;
        }
        let position = id.record.position.0;
        if let Some(letters) = self.dead_letters.get_mut(&position) {
            self.shelves.remove(position, letters);
            for (index, replayed) in &mut letters.replay_marks {
                *replayed |= *index == id.index || id.index == WHOLE_EVENT;
            }
            self.shelves.add(position, letters);
        }
    }

    /// Returns whether a dead letter was replayed, or all of its event for the index `WHOLE_EVENT`.
    pub(in crate::wal) fn is_replayed(&self, id: LetterId) -> bool {
        let Some(letters) = self.dead_letters.get(&id.record.position.0) else {
            return false;
        };
        let mut items = letters.replay_marks.iter();
        if id.index == WHOLE_EVENT {
            return items.all(|(_, replayed)| *replayed);
        }
        items.any(|(index, replayed)| *index == id.index && *replayed)
    }

    /// Returns the dead letters of an event that were not replayed yet. A replay creates a new event, which may fail
    /// too. The dead letters of such replays are included.
    pub(in crate::wal) fn unreplayed_letters(&self, position: u64) -> Vec<LetterId> {
        let mut related_positions = BTreeSet::from([position]);
        let mut unreplayed = Vec::new();
        while let Some(position) = related_positions.pop_first() {
            related_positions.extend(self.links.replays_of(position));
            let Some(letters) = self.dead_letters.get(&position) else {
                continue;
            };
            let not_replayed = letters
                .replay_marks
                .iter()
                .filter(|(_, replayed)| !replayed);
            unreplayed.extend(not_replayed.map(|(index, _)| LetterId {
                record: self.record_id(position),
                index: *index,
            }));
        }
        unreplayed
    }
}
