//! Keeps the queue of one Ingestor's unfinished events, in order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::NewRecord;
use crate::wal::format::EntryLocation;
use base::{Millis, planted};

/// An unfinished event. It has 32 bytes: the eight million of a journal full of 1 KiB events take 256 MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wal) struct QueuedEvent {
    pub(in crate::wal) position: u64,
    pub(in crate::wal) accepted_at: Millis,
    /// Where the event's entry is on disk. A length of 0 marks an event that is finished.
    pub(in crate::wal) location: EntryLocation,
    /// Index of its spec. Three bytes suffice: 16 million specs would take gigabytes of memory.
    spec: [u8; 3],
    /// KiB that compressing its body has saved, rounded up. Only bodies of up to 128 KiB are compressed.
    saved_kib: u8,
}

impl QueuedEvent {
    pub(super) fn new(record: &NewRecord, spec: u32) -> Self {
        let [spec @ .., _] = spec.to_le_bytes();
        let mut event = Self {
            position: record.position,
            accepted_at: record.accepted_at,
            location: record.location,
            spec,
            saved_kib: 0,
        };
        event.set_saved_bytes(record.saved_bytes);
        event
    }

    pub(in crate::wal) const fn spec(&self) -> u32 {
        let [low, middle, high] = self.spec;
        u32::from_le_bytes([low, middle, high, 0])
    }

    pub(super) fn set_saved_bytes(&mut self, bytes: u32) {
        self.saved_kib = u8::try_from(bytes.div_ceil(1_024)).unwrap_or(u8::MAX);
    }

    /// Returns the length that its entry would have with the plain body, or up to a KiB more.
    pub(in crate::wal) fn plain_len(&self) -> u32 {
        if planted!(ReadersCountStoredBytes) {
            return self.location.len;
        }
        self.location
            .len
            .saturating_add(u32::from(self.saved_kib) * 1_024)
    }

    fn is_finished(&self) -> bool {
        self.location.len == 0
    }
}

/// One Ingestor's unfinished events. Calls take amortized O(1) near the front, else O(log n); only sorting takes more.
#[derive(Debug, Default)]
pub(in crate::wal) struct Queue {
    /// Events in the order of their positions. Some are finished, but never the first one.
    slots: VecDeque<QueuedEvent>,
    unfinished_count: usize,
    /// Events that recovery has met out of order, because compaction had copied them. Empty otherwise.
    out_of_order: BTreeMap<u64, QueuedEvent>,
    /// Time at which the oldest event of the queue was accepted. `None`: it must be computed from all events again.
    cached_oldest: Option<Millis>,
    /// Positions of the replayed and resent events. They are few, and a flag would enlarge every slot by a quarter.
    pub(in crate::wal) replays: BTreeSet<u64>,
}

impl Queue {
    pub(in crate::wal) fn len(&self) -> usize {
        self.unfinished_count + self.out_of_order.len()
    }

    pub(in crate::wal) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends an event. An event that is out of order is kept in `out_of_order` until [`Queue::sort_after_recovery`].
    pub(in crate::wal) fn push(&mut self, slot: QueuedEvent) {
        let last = self.slots.back();
        if last.is_some_and(|last| last.position >= slot.position) {
            self.out_of_order.insert(slot.position, slot);
            return;
        }
        if self.unfinished_count == 0 {
            self.cached_oldest = Some(slot.accepted_at);
        } else {
            self.cached_oldest = self
                .cached_oldest
                .map(|oldest| oldest.min(slot.accepted_at));
        }
        self.slots.push_back(slot);
        self.unfinished_count += 1;
    }

    /// Returns the index in `slots` of the unfinished event at `position`.
    fn index_of(&self, position: u64) -> Option<usize> {
        let first = self.slots.front()?;
        // Fast path for new events, each of which is looked up before it is added.
        if self.slots.back()?.position < position {
            return None;
        }
        let index = if first.position == position {
            0
        } else {
            self.slots
                .binary_search_by_key(&position, |slot| slot.position)
                .ok()?
        };
        (!self.slots.get(index)?.is_finished()).then_some(index)
    }

    pub(in crate::wal) fn get(&self, position: u64) -> Option<&QueuedEvent> {
        match self.index_of(position) {
            Some(index) => self.slots.get(index),
            None => self.out_of_order.get(&position),
        }
    }

    pub(super) fn get_mut(&mut self, position: u64) -> Option<&mut QueuedEvent> {
        match self.index_of(position) {
            Some(index) => self.slots.get_mut(index),
            None => self.out_of_order.get_mut(&position),
        }
    }

    pub(in crate::wal) fn relocate(&mut self, position: u64, location: EntryLocation) {
        if let Some(slot) = self.get_mut(position) {
            slot.location = location;
        }
    }

    /// Removes an event from the queue and returns it. `None`: it was finished already, or never was here.
    pub(in crate::wal) fn finish(&mut self, position: u64) -> Option<QueuedEvent> {
        self.replays.remove(&position);
        let Some(index) = self.index_of(position) else {
            return self.out_of_order.remove(&position);
        };
        let slot = self.slots.get_mut(index)?;
        let finished = *slot;
        // A length of 0 marks the slot as finished.
        slot.location.len = 0;
        self.unfinished_count -= 1;
        self.cached_oldest = self
            .cached_oldest
            .filter(|oldest| *oldest < finished.accepted_at);
        while self.slots.front().is_some_and(QueuedEvent::is_finished) {
            self.slots.pop_front();
        }
        // Remove finished slots that have piled up behind an unfinished one.
        if self.slots.len() > 64 && self.slots.len() / 2 > self.unfinished_count {
            self.slots.retain(|slot| !slot.is_finished());
        }
        if self.slots.capacity() > 1024 && self.slots.len() < self.slots.capacity() / 8 {
            self.slots.shrink_to(self.slots.len() * 2);
        }
        Some(finished)
    }

    /// Returns the unfinished events with a position above `after`, in the order of their positions.
    pub(in crate::wal) fn iter_after(
        &self,
        after: Option<u64>,
    ) -> impl Iterator<Item = &QueuedEvent> {
        let from = after.map_or(0, |after| {
            self.slots.partition_point(|slot| slot.position <= after)
        });
        self.slots.range(from..).filter(|slot| !slot.is_finished())
    }

    /// Returns the unfinished event with the highest position below `before`.
    pub(in crate::wal) fn newest_before(&self, before: Option<u64>) -> Option<&QueuedEvent> {
        let end = before.map_or(self.slots.len(), |before| {
            self.slots.partition_point(|slot| slot.position < before)
        });
        self.slots.range(..end).rfind(|slot| !slot.is_finished())
    }

    /// Returns when the oldest queued event was accepted. A replayed event may be older than those before it.
    pub(in crate::wal) fn oldest_accepted_at(&mut self) -> Option<Millis> {
        if self.cached_oldest.is_none() {
            self.cached_oldest = self.iter_after(None).map(|slot| slot.accepted_at).min();
        }
        self.cached_oldest
    }

    /// Sorts the queue by position after recovery, which reads compaction's copies of old events after newer events.
    pub(in crate::wal) fn sort_after_recovery(&mut self) {
        if self.out_of_order.is_empty() {
            return;
        }
        let mut slots: Vec<QueuedEvent> = self.iter_after(None).copied().collect();
        slots.extend(std::mem::take(&mut self.out_of_order).into_values());
        slots.sort_unstable_by_key(|slot| slot.position);
        self.unfinished_count = slots.len();
        self.slots = slots.into();
        self.cached_oldest = None;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn slot(position: u64) -> QueuedEvent {
        let location = EntryLocation {
            segment: 1,
            offset: 0,
            len: 100,
        };
        QueuedEvent {
            position,
            accepted_at: Millis(i64::try_from(position).unwrap()),
            location,
            spec: [0; 3],
            saved_kib: 0,
        }
    }

    proptest! {
        #[test]
        fn behaves_like_a_sorted_map(steps in proptest::collection::vec((0_u64..200, any::<bool>()), 0..300)) {
            let (mut queue, mut model) = (Queue::default(), BTreeMap::new());
            for (position, push) in steps {
                if push && !model.contains_key(&position) {
                    queue.push(slot(position));
                    model.insert(position, ());
                } else if !push {
                    prop_assert_eq!(queue.finish(position).is_some(), model.remove(&position).is_some());
                }
                prop_assert_eq!(queue.len(), model.len());
                // A log never uses a position twice, but this test may. Settling drops ended
                // records, so that their positions can come again.
                queue.sort_after_recovery();
            }
            let seen: Vec<u64> = queue.iter_after(None).map(|slot| slot.position).collect();
            let expected: Vec<u64> = model.keys().copied().collect();
            prop_assert_eq!(&seen, &expected);
            prop_assert_eq!(queue.oldest_accepted_at().map(|at| at.0.unsigned_abs()), expected.first().copied());
            let behind: Vec<u64> = queue.iter_after(Some(100)).map(|slot| slot.position).collect();
            let expected: Vec<u64> = model.keys().copied().filter(|p| *p > 100).collect();
            prop_assert_eq!(behind, expected);
        }
    }
}
