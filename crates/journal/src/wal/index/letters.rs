//! Keeps an index of the dead letters. Their size and their age are limited, and the oldest are dropped first.

use std::collections::BTreeSet;

use super::{Index, Letters, to_u64};
use base::{LetterId, Millis};

/// Item index that stands for a whole event. If it is replayed, all dead letters of the event count as replayed.
const WHOLE_EVENT: u32 = u32::MAX;

impl Index {
    /// Adds an event's dead letters, one for each part that could not be processed. If they are known already,
    /// because the journal has written them again to free disk space, records their new location.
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

    /// Returns the dead letters of an event that nobody has replayed yet. A replay processes the event again, as a
    /// new event. If the new event could not be processed either, its dead letters are returned in place of the
    /// replayed ones, as [`Letters::unsettled`](crate::port::Letters::unsettled) promises.
    pub(in crate::wal) fn unsettled(&self, position: u64) -> Vec<LetterId> {
        // A replay comes later in the log than what it replays.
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
