//! Keeps an index of the dead letters. Their size and their age are limited, and the oldest are dropped first.

use std::collections::BTreeSet;

use super::{Index, Letters, to_u64};
use base::{LetterId, Millis};

/// Item index that stands for a whole event. If it is replayed, all dead letters of the event count as replayed.
const WHOLE_EVENT: u32 = u32::MAX;

impl Index {
    /// Adds the dead letters of the event at `position`. Replaces those that are known already, which happens when the
    /// entry is a copy that trimming made.
    pub(in crate::wal) fn add_letters(&mut self, position: u64, letters: Letters) {
        let number = letters.ingestor;
        let location = letters.location;
        self.drop_letter(position);
        self.letter_bytes += u64::from(location.len);
        self.letter_count += to_u64(letters.items.len());
        self.add_live(location.segment, location.len);
        if let Some(ingestor) = self.ingestor_mut(number) {
            ingestor.letter_entries += 1;
        }
        self.letter_order.insert((letters.failed_at, position));
        self.letters.insert(position, letters);
    }

    pub(super) fn drop_letter(&mut self, position: u64) {
        let Some(letters) = self.letters.remove(&position) else {
            return;
        };
        self.letter_order.remove(&(letters.failed_at, position));
        let bytes = u64::from(letters.location.len);
        self.letter_bytes = self.letter_bytes.saturating_sub(bytes);
        self.letter_count = self
            .letter_count
            .saturating_sub(to_u64(letters.items.len()));
        self.remove_live(letters.location.segment, letters.location.len);
        if let Some(ingestor) = self.ingestor_mut(letters.ingestor) {
            ingestor.letter_entries = ingestor.letter_entries.saturating_sub(1);
        }
    }

    /// Drops the oldest dead letters while there are too many, or they are too old.
    pub(in crate::wal) fn evict_excess_letters(&mut self, now: Millis) {
        while let Some((failed_at, position)) = self.letter_order.first().copied() {
            let is_expired = now.0.saturating_sub(failed_at.0) > self.letter_age_ms;
            if !is_expired && self.letter_bytes <= self.letter_bytes_limit {
                return;
            }
            if let Some(letters) = self.letters.get(&position) {
                self.letters_evicted += to_u64(letters.items.len());
            }
            self.letter_order.pop_first();
            self.drop_letter(position);
        }
    }

    /// Marks a dead letter as replayed, or all of its event for the index `WHOLE_EVENT`. Ignores ids of other journals.
    pub(in crate::wal) fn mark_replayed(&mut self, id: LetterId) {
        if id.record.log != self.log {
            return;
        }
        if let Some(letters) = self.letters.get_mut(&id.record.position.0) {
            for (index, replayed) in &mut letters.items {
                *replayed |= *index == id.index || id.index == WHOLE_EVENT;
            }
        }
    }

    /// Returns whether a dead letter was replayed, or all of its event for the index `WHOLE_EVENT`.
    pub(in crate::wal) fn is_replayed(&self, id: LetterId) -> bool {
        let Some(letters) = self.letters.get(&id.record.position.0) else {
            return false;
        };
        let mut items = letters.items.iter();
        if id.index == WHOLE_EVENT {
            return items.all(|(_, replayed)| *replayed);
        }
        items.any(|(index, replayed)| *index == id.index && *replayed)
    }

    /// Returns the dead letters of an event that were not replayed yet. A replay creates a new event, which may fail
    /// too. The dead letters of such replays are included, as [`Letters::unsettled`](crate::port::Letters::unsettled)
    /// promises.
    pub(in crate::wal) fn unsettled(&self, position: u64) -> Vec<LetterId> {
        // One pass finds all replays of replays, because a replay has a higher position than its original.
        let mut positions = BTreeSet::from([position]);
        let mut unsettled = Vec::new();
        for (position, letters) in self.letters.range(position..) {
            let is_replay = letters
                .replay_of
                .is_some_and(|origin| positions.contains(&origin));
            if !is_replay && !positions.contains(position) {
                continue;
            }
            positions.insert(*position);
            let not_replayed = letters.items.iter().filter(|(_, replayed)| !replayed);
            unsettled.extend(not_replayed.map(|(index, _)| LetterId {
                record: self.record_id(*position),
                index: *index,
            }));
        }
        unsettled
    }
}
