//! Keeps an index of the dead letters (items of events that could not be processed). Their size and their age are
//! limited, and the oldest are dropped first.

use std::collections::BTreeSet;

use super::{Index, Letters, count};
use base::{LetterId, Millis};

/// Index of a dead letter that stands for a whole event, and not for one of the items into which it was split. If
/// it is replayed, all dead letters of the event count as replayed.
const ALL: u32 = u32::MAX;

impl Index {
    /// Adds an event's dead letters, one for each part that could not be processed. If they are known already,
    /// because the journal has written them again to free disk space, records their new location.
    pub(in crate::wal) fn add_letters(&mut self, position: u64, letters: Letters) {
        let number = letters.ingestor;
        let location = letters.location;
        let old = self.letters.remove(&position);
        if let Some(old) = &old {
            self.letter_order.remove(&(old.at, position));
            self.release_letters(old);
        }
        self.letter_bytes += u64::from(location.len);
        self.letter_count += count(letters.items.len());
        self.add_live(location.segment, location.len);
        if let Some(ingestor) = self.ingestor_mut(number) {
            ingestor.letters += 1;
        }
        self.letter_order.insert((letters.at, position));
        self.letters.insert(position, letters);
    }

    fn release_letters(&mut self, letters: &Letters) {
        self.letter_bytes = self
            .letter_bytes
            .saturating_sub(u64::from(letters.location.len));
        self.letter_count = self.letter_count.saturating_sub(count(letters.items.len()));
        self.remove_live(letters.location.segment, letters.location.len);
        if let Some(ingestor) = self.ingestor_mut(letters.ingestor) {
            ingestor.letters = ingestor.letters.saturating_sub(1);
        }
    }

    /// Drops the oldest dead letters while there are too many, or they are too old.
    pub(in crate::wal) fn evict_excess_letters(&mut self, now: Millis) {
        while let Some((at, position)) = self.letter_order.first().copied() {
            let old = now.0.saturating_sub(at.0) > self.letter_age;
            if !old && self.letter_bytes <= self.letter_limit {
                return;
            }
            if let Some(letters) = self.letters.get(&position) {
                self.letters_evicted += count(letters.items.len());
            }
            self.letter_order.pop_first();
            self.drop_letter(position);
        }
    }

    pub(super) fn drop_letter(&mut self, position: u64) {
        if let Some(letters) = self.letters.remove(&position) {
            self.letter_order.remove(&(letters.at, position));
            self.release_letters(&letters);
        }
    }

    pub(in crate::wal) fn mark_replayed(&mut self, id: LetterId) {
        if id.record.log != self.log {
            return;
        }
        if let Some(letters) = self.letters.get_mut(&id.record.position.0) {
            for (index, replayed) in &mut letters.items {
                *replayed |= *index == id.index || id.index == ALL;
            }
        }
    }

    pub(in crate::wal) fn is_replayed(&self, id: LetterId) -> bool {
        let Some(letters) = self.letters.get(&id.record.position.0) else {
            return false;
        };
        let mut items = letters.items.iter();
        if id.index == ALL {
            return items.all(|(_, replayed)| *replayed);
        }
        items.any(|(index, replayed)| *index == id.index && *replayed)
    }

    /// Returns the dead letters of an event that nobody has replayed yet. A replay processes the event again, as a
    /// new event. If the new event could not be processed either, its dead letters are returned in place of the
    /// replayed ones, as [`Letters::unsettled`](crate::port::Letters::unsettled) promises.
    pub(in crate::wal) fn unsettled(&self, position: u64) -> Vec<LetterId> {
        // A replay comes later in the log than what it replays.
        let mut records = BTreeSet::from([position]);
        let mut found = Vec::new();
        for (position, letters) in self.letters.range(position..) {
            let follows = letters.replays.is_some_and(|of| records.contains(&of));
            if !follows && !records.contains(position) {
                continue;
            }
            records.insert(*position);
            let open = letters.items.iter().filter(|(_, replayed)| !replayed);
            found.extend(open.map(|(index, _)| LetterId {
                record: self.record_id(*position),
                index: *index,
            }));
        }
        found
    }
}
