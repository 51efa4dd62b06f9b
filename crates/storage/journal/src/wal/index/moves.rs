//! Updates the index when old entries are copied to free disk space, and counts entries that could not be read.

use super::{Index, SegmentId};
use crate::wal::format::EntryLocation;
use base::SpecDigest;

impl Index {
    /// Updates an unfinished event's location after compaction copies it. Does nothing unless it is still at `from`.
    pub(in crate::wal) fn move_record(
        &mut self,
        ingestor_id: u32,
        position: u64,
        from: EntryLocation,
        to: EntryLocation,
    ) {
        let queued = self.queued_event(ingestor_id, position);
        if let Some(queued) = queued.filter(|queued| queued.location == from) {
            self.relocate_record(ingestor_id, position, &queued, to);
        }
    }

    /// An amendment may be compressed although its event wasn't, or the other way round.
    pub(in crate::wal) fn set_saved_bytes(
        &mut self,
        ingestor_id: u32,
        position: u64,
        saved_bytes: u32,
    ) {
        let ingestor = self.ingestor_mut(ingestor_id);
        if let Some(queued) = ingestor.and_then(|it| it.queue.get_mut(position)) {
            queued.set_saved_bytes(saved_bytes);
        }
    }

    /// Updates an idempotency key's location after compaction copies it. Does nothing unless it is still at `from`.
    pub(in crate::wal) fn move_key(
        &mut self,
        position: u64,
        from: EntryLocation,
        to: EntryLocation,
    ) {
        let key = self.keys.by_position(position).copied();
        if let Some(key) = key.filter(|key| key.location == from) {
            self.remove_live_bytes(from.segment, key.disk_bytes);
            self.add_live_bytes(to.segment, key.disk_bytes);
            self.keys.relocate(position, to);
        }
    }

    /// Updates the location of an event's dead letters after compaction copies them, if they are still at `from`.
    pub(in crate::wal) fn move_dead_letters(
        &mut self,
        position: u64,
        from: EntryLocation,
        to: EntryLocation,
    ) {
        let letters = self.dead_letters.get_mut(&position);
        let Some(letters) = letters.filter(|letters| letters.location == from) else {
            return;
        };
        self.shelves.remove(position, letters);
        letters.location = to;
        self.shelves.add(position, letters);
        self.remove_live_bytes(from.segment, from.len);
        self.add_live_bytes(to.segment, to.len);
    }

    /// Updates a decision spec's location after compaction copies it. Does nothing unless it is still at `from`.
    pub(in crate::wal) fn move_spec(
        &mut self,
        digest: &SpecDigest,
        from: EntryLocation,
        to: EntryLocation,
    ) {
        let spec_id = self.spec_id(digest);
        let spec = spec_id.and_then(|spec_id| self.spec_mut(spec_id));
        if let Some(spec) = spec.filter(|spec| spec.location == from) {
            spec.location = to;
            self.remove_live_bytes(from.segment, from.len);
            self.add_live_bytes(to.segment, to.len);
        }
    }

    /// Drops the entries that the index still has in a fully trimmed segment, and returns their number. Trimming has
    /// copied every readable entry, so the remaining ones are damaged.
    pub(in crate::wal) fn drop_lost_entries(&mut self, segment: SegmentId) -> usize {
        let mut lost_count = 0;
        let mut records = Vec::new();
        for (ingestor_id, ingestor) in (0..).zip(&self.ingestors) {
            let slots = ingestor.queue.iter_after(None);
            let in_segment = slots.filter(|slot| slot.location.segment == segment);
            records.extend(in_segment.map(|slot| (ingestor_id, slot.position)));
        }
        for (ingestor_id, position) in records {
            self.mark_damaged(ingestor_id, position);
            lost_count += 1;
        }
        for position in self.keys.positions_in(segment) {
            if let Some(key) = self.keys.forget(position) {
                self.release_key_space(&key);
                lost_count += 1;
            }
        }
        let letters = self.dead_letters.iter();
        let in_segment = letters.filter(|(_, letters)| letters.location.segment == segment);
        let letters: Vec<u64> = in_segment.map(|(position, _)| *position).collect();
        for position in letters {
            self.drop_dead_letters(position);
            lost_count += 1;
        }
        // Specs are not lost: their texts are in memory and are written again by the caller.
        lost_count
    }
}
