//! Keeps an index of the dead letters. `letter_room` limits their size and their age.

use std::collections::BTreeSet;

use super::{DeadLetters, Index, to_u64};
use crate::wal::format::EntryLocation;
use base::{LetterId, letter_kind::LetterKind};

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
        self.dead_letter_bytes += u64::from(location.len);
        self.letter_count += to_u64(letters.replay_marks.len());
        self.add_live_bytes(location.segment, location.len);
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            ingestor.letter_entries += 1;
        }
        self.dead_letters_by_age
            .insert((letters.failed_at, position));
        self.letter_room.add(position, &letters);
        self.dead_letters.insert(position, letters);
    }

    /// Removes the dead letters of the event at `position`, and frees their disk space. They share one journal entry,
    /// and `replay_marks` has one element for each of them.
    pub(super) fn drop_dead_letters(&mut self, position: u64) {
        let Some(entry) = self.dead_letters.remove(&position) else {
            return;
        };
        self.dead_letters_by_age
            .remove(&(entry.failed_at, position));
        self.letter_room.remove(position, &entry);
        let bytes = u64::from(entry.location.len);
        self.dead_letter_bytes = self.dead_letter_bytes.saturating_sub(bytes);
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
    pub(in crate::wal) fn cancel_dead_letters(&mut self, position: u64, location: EntryLocation) {
        if let Some(letters) = self.dead_letters.get(&position) {
            let cancelled = DeadLetters {
                location,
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
            self.letter_room.remove(position, letters);
            for (index, replayed) in &mut letters.replay_marks {
                *replayed |= *index == id.index || id.index == WHOLE_EVENT;
            }
            self.letter_room.add(position, letters);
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
        // One pass finds all replays of replays, because a replay has a higher position than its original.
        let mut related_positions = BTreeSet::from([position]);
        let mut unreplayed = Vec::new();
        for (position, letters) in self.dead_letters.range(position..) {
            let is_replay = letters
                .replay_of
                .is_some_and(|origin| related_positions.contains(&origin));
            if !is_replay && !related_positions.contains(position) {
                continue;
            }
            related_positions.insert(*position);
            let not_replayed = letters
                .replay_marks
                .iter()
                .filter(|(_, replayed)| !replayed);
            unreplayed.extend(not_replayed.map(|(index, _)| LetterId {
                record: self.record_id(*position),
                index: *index,
            }));
        }
        unreplayed
    }
}
