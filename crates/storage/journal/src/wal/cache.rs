//! Keeps the events that were written last in memory, so that a core that keeps up never reads the disk.

use std::collections::VecDeque;

use bytes::Bytes;

use super::format::{EntryLocation, SegmentId};

#[derive(Clone, Debug)]
pub(super) struct CachedBatch {
    pub(super) segment: SegmentId,
    /// Offset of this batch of events in the segment.
    pub(super) offset: u32,
    pub(super) bytes: Bytes,
}

/// The batches of events that were written last. The oldest are dropped first.
#[derive(Debug)]
pub(super) struct Cache {
    batches: VecDeque<CachedBatch>,
    used_bytes: usize,
    limit_bytes: usize,
}

impl Cache {
    pub(super) fn new(limit_bytes: usize) -> Self {
        Self {
            batches: VecDeque::new(),
            used_bytes: 0,
            limit_bytes,
        }
    }

    /// Caches a batch of events, and evicts the oldest ones if the cache is too large. Returns the largest evicted
    /// buffer that no reader shares, emptied. The next group commit reuses that buffer, which avoids page faults.
    pub(super) fn push(&mut self, batch: CachedBatch) -> Option<Vec<u8>> {
        self.used_bytes += batch.bytes.len();
        self.batches.push_back(batch);
        let mut spare_buffer = None;
        while self.used_bytes > self.limit_bytes
            && let Some(mut oldest) = self.batches.pop_front()
        {
            self.used_bytes -= oldest.bytes.len();
            // Truncate first, because `Vec::from` copies the remaining bytes.
            oldest.bytes.truncate(1);
            if oldest.bytes.is_unique() {
                let mut buffer = Vec::from(oldest.bytes);
                buffer.clear();
                let candidates = spare_buffer.into_iter().chain([buffer]);
                spare_buffer = candidates.max_by_key(Vec::capacity);
            }
        }
        spare_buffer
    }

    /// Returns an entry of the journal, with its header and payload, if it is cached.
    pub(super) fn get(&self, location: EntryLocation) -> Option<Bytes> {
        let next_index = self.batches.partition_point(|batch| {
            (batch.segment, batch.offset) <= (location.segment, location.offset)
        });
        let batch = self.batches.get(next_index.checked_sub(1)?)?;
        let from = usize::try_from(location.offset.checked_sub(batch.offset)?).ok()?;
        let to = from.checked_add(usize::try_from(location.len).ok()?)?;
        (batch.segment == location.segment && to <= batch.bytes.len())
            .then(|| batch.bytes.slice(from..to))
    }

    pub(super) fn drop_segment(&mut self, segment: SegmentId) {
        self.batches.retain(|batch| batch.segment != segment);
        self.used_bytes = self.batches.iter().map(|batch| batch.bytes.len()).sum();
    }

    /// Drops all events, when all are processed and no core will fetch them again.
    pub(super) fn clear(&mut self) {
        self.batches.clear();
        self.used_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_evicted_buffer_is_reused() {
        let mut cache = Cache::new(100);
        let mut push = |len: usize| {
            cache.push(CachedBatch {
                segment: 1,
                offset: 0,
                bytes: vec![0; len].into(),
            })
        };
        assert_eq!((push(60), push(10)), (None, None));
        let spare = push(100).unwrap();
        assert_eq!((spare.len(), spare.capacity()), (0, 60));
    }
}
