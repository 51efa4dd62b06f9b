//! Remembers the idempotency keys of events, by hash and by position. They are forgotten in the order of acceptance.

mod eviction;

use std::{
    collections::HashMap,
    hash::{BuildHasher as _, RandomState},
    time::Duration,
};

use self::eviction::Eviction;
use super::{
    FastMap,
    table::{ChunkedVec, ShardedTable},
};
use crate::{
    ItemCounts, OutcomeKind,
    wal::{
        entry,
        format::{EntryLocation, SegmentId},
    },
};
use base::{KeyHash, Millis};

/// Index of no slot, at the ends of a list.
const NO_SLOT: u32 = u32::MAX;

/// `KeySlot::outcome_code` of an event that has no outcome yet.
const NO_OUTCOME: u8 = 255;

/// Hashes an event's position. No random seed against hash flooding is needed: senders can't choose positions.
const fn position_hash(position: u64) -> u64 {
    // Fibonacci hashing: the factor is 2^64 divided by the golden ratio, which spreads consecutive positions.
    let product = position.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}

/// A remembered idempotency key. The event's id and its decision spec are on disk, at `location`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wal) struct KeySlot {
    pub(in crate::wal) hash: KeyHash,
    /// Half of the digest of the event's payload. Finding another payload with the same half takes 2^128 tries.
    pub(in crate::wal) digest_prefix: [u8; 16],
    pub(in crate::wal) position: u64,
    pub(in crate::wal) accepted_at: Millis,
    pub(in crate::wal) expires_at: Millis,
    pub(in crate::wal) ingestor: u32,
    pub(in crate::wal) location: EntryLocation,
    /// Number of bytes that the idempotency key takes on disk after its event was removed from the journal.
    pub(in crate::wal) disk_bytes: u32,
    outcome_code: u8,
    prev: u32,
    next: u32,
}

impl KeySlot {
    /// Returns whether the event is processed, so that its entry on disk is kept only for the idempotency key.
    pub(in crate::wal) fn has_outcome(&self) -> bool {
        self.outcome_code != NO_OUTCOME
    }
}

#[derive(Clone, Copy, Debug)]
pub(in crate::wal) struct NewKey {
    pub(in crate::wal) hash: KeyHash,
    pub(in crate::wal) digest_prefix: [u8; 16],
    pub(in crate::wal) position: u64,
    pub(in crate::wal) accepted_at: Millis,
    pub(in crate::wal) window_ms: u64,
    pub(in crate::wal) ingestor: u32,
    pub(in crate::wal) location: EntryLocation,
    pub(in crate::wal) disk_bytes: u32,
    pub(in crate::wal) outcome: Option<(OutcomeKind, ItemCounts)>,
}

/// The idempotency keys of one Ingestor, oldest first, as a list that is linked by indexes into `slots`.
#[derive(Clone, Copy, Debug)]
struct KeyList {
    head: u32,
    tail: u32,
    count: u32,
}

#[derive(Debug)]
pub(in crate::wal) struct IdempotencyKeys {
    slots: ChunkedVec<KeySlot>,
    free_slots: Vec<u32>,
    by_hash: ShardedTable,
    by_position: ShardedTable,
    hasher: RandomState,
    by_ingestor: FastMap<u32, KeyList>,
    /// Item counts of events, by position. Events with exactly one item are left out: their own outcome says it.
    item_counts: HashMap<u64, ItemCounts>,
    eviction: Eviction,
    pub(in crate::wal) evicted: u64,
}

impl IdempotencyKeys {
    pub(in crate::wal) fn new(max_total: usize, max_per_ingestor: usize) -> Self {
        Self {
            slots: ChunkedVec::new(),
            free_slots: Vec::new(),
            by_hash: ShardedTable::new(),
            by_position: ShardedTable::new(),
            hasher: RandomState::new(),
            by_ingestor: FastMap::default(),
            item_counts: HashMap::new(),
            eviction: Eviction::new(max_total, max_per_ingestor),
            evicted: 0,
        }
    }

    pub(in crate::wal) fn len(&self) -> usize {
        self.by_hash.len()
    }

    pub(in crate::wal) fn count_of(&self, ingestor: u32) -> usize {
        let count = self.by_ingestor.get(&ingestor).map_or(0, |list| list.count);
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    fn table_hash(&self, ingestor: u32, hash: &KeyHash) -> u64 {
        self.hasher.hash_one((ingestor, hash.0))
    }

    fn find_slot(&self, ingestor: u32, hash: &KeyHash) -> Option<u32> {
        self.by_hash.find(self.table_hash(ingestor, hash), |index| {
            let slot = self.slots.get(*index);
            slot.is_some_and(|slot| slot.hash == *hash && slot.ingestor == ingestor)
        })
    }

    /// Returns the index in `slots` of the idempotency key whose event is at this position in the journal.
    fn find_slot_by_position(&self, position: u64) -> Option<u32> {
        self.by_position.find(position_hash(position), |index| {
            let slot = self.slots.get(*index);
            slot.is_some_and(|slot| slot.position == position)
        })
    }

    /// Looks up an idempotency key of an Ingestor. `None`: the key is unknown or has expired.
    pub(in crate::wal) fn get(
        &self,
        ingestor: u32,
        hash: &KeyHash,
        now: Millis,
    ) -> Option<&KeySlot> {
        let slot = self.slots.get(self.find_slot(ingestor, hash)?)?;
        (slot.expires_at > now).then_some(slot)
    }

    pub(in crate::wal) fn by_position(&self, position: u64) -> Option<&KeySlot> {
        self.slots.get(self.find_slot_by_position(position)?)
    }

    /// Returns the outcome of an event whose idempotency key is remembered.
    pub(in crate::wal) fn outcome_of(&self, position: u64) -> Option<(OutcomeKind, ItemCounts)> {
        let outcome = entry::outcome_from_code(self.by_position(position)?.outcome_code)?;
        let items = self.item_counts.get(&position).copied();
        Some((
            outcome,
            items.unwrap_or_else(|| entry::single_item_counts(outcome)),
        ))
    }

    /// Returns whether the event at `position` has a remembered idempotency key, and no outcome yet.
    pub(in crate::wal) fn is_unfinished(&self, position: u64) -> bool {
        self.by_position(position)
            .is_some_and(|key| !key.has_outcome())
    }

    /// Remembers an idempotency key. Returns the expired key of the same hash that it replaced, if there was one.
    pub(in crate::wal) fn insert(&mut self, key: &NewKey) -> Option<KeySlot> {
        let existing = self.find_slot(key.ingestor, &key.hash);
        // During recovery, the copy of an older key may be read after the newer key that replaced it.
        let existing_slot = existing.and_then(|index| self.slots.get(index));
        if existing_slot.is_some_and(|slot| slot.position >= key.position) {
            return None;
        }
        let replaced = existing.and_then(|index| self.remove(index));
        let slot = KeySlot {
            hash: key.hash,
            digest_prefix: key.digest_prefix,
            position: key.position,
            accepted_at: key.accepted_at,
            expires_at: key.accepted_at.plus(Duration::from_millis(key.window_ms)),
            ingestor: key.ingestor,
            location: key.location,
            disk_bytes: key.disk_bytes,
            outcome_code: NO_OUTCOME,
            prev: NO_SLOT,
            next: NO_SLOT,
        };
        let index = self.store_slot(slot);
        let hashed = self.table_hash(key.ingestor, &key.hash);
        self.by_hash.insert(hashed, index, |index| {
            let slot = self.slots.get(*index);
            slot.map_or(0, |slot| self.hasher.hash_one((slot.ingestor, slot.hash.0)))
        });
        let hashed = position_hash(key.position);
        self.by_position.insert(hashed, index, |index| {
            let slot = self.slots.get(*index);
            slot.map_or(0, |slot| position_hash(slot.position))
        });
        self.append_to_list(index, key.ingestor);
        self.eviction.note_insertion(key);
        if let Some((outcome, items)) = key.outcome {
            self.set_outcome(key.position, outcome, items);
        }
        replaced
    }

    /// Stores an idempotency key in a free or new element of `slots`, and returns its index.
    fn store_slot(&mut self, slot: KeySlot) -> u32 {
        if let Some(index) = self.free_slots.pop() {
            if let Some(free_slot) = self.slots.get_mut(index) {
                *free_slot = slot;
            }
            return index;
        }
        u32::try_from(self.slots.push(slot)).unwrap_or(NO_SLOT)
    }

    /// Links the key in the slot `index` to the end of its Ingestor's list.
    fn append_to_list(&mut self, index: u32, ingestor: u32) {
        let mut list = self.by_ingestor.get(&ingestor).copied().unwrap_or(KeyList {
            head: NO_SLOT,
            tail: NO_SLOT,
            count: 0,
        });
        let tail = list.tail;
        if let Some(slot) = self.slots.get_mut(index) {
            (slot.prev, slot.next) = (tail, NO_SLOT);
        }
        match self.slots.get_mut(tail) {
            Some(last) => last.next = index,
            None => list.head = index,
        }
        list.tail = index;
        list.count += 1;
        self.by_ingestor.insert(ingestor, list);
    }

    /// Takes the key in the slot `index` out of both hash tables and its Ingestor's list, and frees the slot.
    fn remove(&mut self, index: u32) -> Option<KeySlot> {
        let slot = *self.slots.get(index)?;
        let hashed = self.table_hash(slot.ingestor, &slot.hash);
        self.by_hash.remove(hashed, index);
        self.by_position.remove(position_hash(slot.position), index);
        self.item_counts.remove(&slot.position);
        if let Some(prev) = self.slots.get_mut(slot.prev) {
            prev.next = slot.next;
        }
        if let Some(next) = self.slots.get_mut(slot.next) {
            next.prev = slot.prev;
        }
        if let Some(list) = self.by_ingestor.get_mut(&slot.ingestor) {
            if list.head == index {
                list.head = slot.next;
            }
            if list.tail == index {
                list.tail = slot.prev;
            }
            list.count -= 1;
            if list.count == 0 {
                self.by_ingestor.remove(&slot.ingestor);
            }
        }
        self.eviction.note_removal(slot.ingestor);
        self.free_slots.push(index);
        Some(slot)
    }

    /// Stores the outcome of an event, whose entry on disk is then kept only for the idempotency key.
    pub(in crate::wal) fn set_outcome(
        &mut self,
        position: u64,
        outcome: OutcomeKind,
        items: ItemCounts,
    ) -> Option<KeySlot> {
        let index = self.find_slot_by_position(position)?;
        let slot = self.slots.get_mut(index)?;
        slot.outcome_code = entry::outcome_code(outcome);
        let slot = *slot;
        if items != entry::single_item_counts(outcome) {
            self.item_counts.insert(position, items);
        }
        Some(slot)
    }

    /// Forgets the idempotency key of an event that can't be read.
    pub(in crate::wal) fn forget(&mut self, position: u64) -> Option<KeySlot> {
        self.remove(self.find_slot_by_position(position)?)
    }

    pub(in crate::wal) fn relocate(&mut self, position: u64, location: EntryLocation) {
        let index = self.find_slot_by_position(position);
        if let Some(slot) = index.and_then(|index| self.slots.get_mut(index)) {
            slot.location = location;
        }
    }

    /// Removes and returns the oldest idempotency key of `ingestor` if it has expired.
    pub(in crate::wal) fn pop_expired(&mut self, ingestor: u32, now: Millis) -> Option<KeySlot> {
        let head = self.by_ingestor.get(&ingestor)?.head;
        if self.slots.get(head)?.expires_at > now {
            return None;
        }
        self.remove(head)
    }

    /// Removes and returns the oldest idempotency key of an Ingestor.
    pub(in crate::wal) fn pop_oldest(&mut self, ingestor: u32) -> Option<KeySlot> {
        self.remove(self.by_ingestor.get(&ingestor)?.head)
    }

    pub(in crate::wal) fn of_ingestor(&self, ingestor: u32) -> impl Iterator<Item = &KeySlot> {
        let list = self.by_ingestor.get(&ingestor);
        let oldest = list.and_then(|list| self.slots.get(list.head));
        std::iter::successors(oldest, |slot| self.slots.get(slot.next))
    }

    pub(in crate::wal) fn ingestor_ids(&self) -> Vec<u32> {
        self.by_ingestor.keys().copied().collect()
    }

    /// Returns the positions of the events whose idempotency keys are stored in `segment`, a file of the journal.
    pub(in crate::wal) fn positions_in(&self, segment: SegmentId) -> Vec<u64> {
        let indexes = self.by_hash.iter();
        let slots = indexes.filter_map(|index| self.slots.get(*index));
        slots
            .filter(|slot| slot.location.segment == segment)
            .map(|slot| slot.position)
            .collect()
    }

    pub(in crate::wal) fn oldest_accepted_at(&self) -> Option<Millis> {
        self.by_ingestor
            .values()
            .filter_map(|list| Some(self.slots.get(list.head)?.accepted_at))
            .min()
    }

    /// Sorts each Ingestor's idempotency keys by the positions of their events, after recovery.
    pub(in crate::wal) fn sort_after_recovery(&mut self) {
        let mut keys: Vec<(u32, u64, u32)> = Vec::with_capacity(self.len());
        keys.extend(self.by_hash.iter().filter_map(|index| {
            let slot = self.slots.get(*index)?;
            Some((slot.ingestor, slot.position, *index))
        }));
        keys.sort_unstable();
        self.by_ingestor.clear();
        for (ingestor, _, index) in keys {
            self.append_to_list(index, ingestor);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::index::tenants::Tenants;

    fn key(position: u64, ingestor: u32, accepted_at: i64) -> NewKey {
        NewKey {
            hash: KeyHash(u128::from(position).to_le_bytes()),
            digest_prefix: [0; 16],
            position,
            accepted_at: Millis(accepted_at),
            window_ms: 100,
            ingestor,
            location: EntryLocation::default(),
            disk_bytes: 50,
            outcome: None,
        }
    }

    #[test]
    fn largest_tenant_loses_keys_first() {
        let mut tenants = Tenants::default();
        for (ingestor, namespace) in [(0, "a"), (1, "b"), (2, "b"), (3, "b")] {
            let text = format!(r#"{{"ingestor":{{"namespace":"{namespace}"}}}}"#);
            tenants.add_ingestor(ingestor, &text);
        }
        let mut keys = IdempotencyKeys::new(9, 9);
        // The first Ingestor has the most, and its tenant has the fewest.
        for (position, ingestor) in [0, 0, 0, 0, 1, 1, 2, 2, 3, 3].into_iter().enumerate() {
            let position = u64::try_from(position).unwrap();
            keys.insert(&key(position + 1, ingestor, 0));
        }
        let left = keys.pop_excess(3, &tenants);
        assert_eq!(left.map(|slot| slot.ingestor), Some(3));
        assert_eq!(keys.pop_excess(3, &tenants), None);
    }

    #[test]
    fn a_burst_takes_no_ids_of_a_small_team_among_many() {
        let mut keys = IdempotencyKeys::new(10_000, 10_000);
        let owners = (0..10_000).map(|it| it / 10).chain([7; 100]);
        for (position, ingestor) in (1..).zip(owners) {
            keys.insert(&key(position, ingestor, 0));
            keys.pop_excess(ingestor, &Tenants::default());
        }
        assert!((0..1_000).all(|ingestor| keys.count_of(ingestor) == 10));
        assert_eq!(Vec::from_iter(keys.evicted_since(Millis(0))), [7]);
    }

    #[test]
    fn a_team_whose_ids_have_expired_pays_for_no_later_burst() {
        let mut keys = IdempotencyKeys::new(2_000, 4_000);
        let mut positions = 1..;
        for (ingestor, count, at) in [(0, 2_001, 0), (0, 3, 500), (1, 2_000, 500)] {
            while keys.pop_expired(0, Millis(at)).is_some() {}
            for position in positions.by_ref().take(count) {
                keys.insert(&key(position, ingestor, at));
                keys.pop_excess(ingestor, &Tenants::default());
            }
        }
        assert_eq!(keys.count_of(0), 3);
    }

    #[test]
    fn key_expires_after_its_window() {
        let mut keys = IdempotencyKeys::new(10, 10);
        keys.insert(&key(1, 0, 1000));
        let hash = key(1, 0, 0).hash;
        assert!(keys.get(0, &hash, Millis(1099)).is_some());
        assert!(keys.get(0, &hash, Millis(1100)).is_none(), "expired");
        assert_eq!(keys.get(1, &hash, Millis(1000)), None, "another's");
        let newer = NewKey {
            hash,
            ..key(2, 0, 2000)
        };
        assert_eq!(keys.insert(&newer).unwrap().position, 1);
        assert_eq!(keys.get(0, &hash, Millis(2000)).unwrap().position, 2);
        assert!(keys.by_position(1).is_none());
        assert_eq!(keys.pop_expired(0, Millis(2100)).unwrap().position, 2);
        assert_eq!(keys.len(), 0);
    }

    #[test]
    fn end_is_kept_with_its_key() {
        let mut keys = IdempotencyKeys::new(10, 10);
        keys.insert(&key(1, 0, 0));
        assert_eq!(keys.outcome_of(1), None);
        let items = ItemCounts {
            observed: 3,
            filtered: 1,
            ..ItemCounts::default()
        };
        keys.set_outcome(1, OutcomeKind::Observed, items);
        assert_eq!(keys.outcome_of(1), Some((OutcomeKind::Observed, items)));
    }
}
