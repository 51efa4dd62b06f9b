//! Counts the live ids of each id file, and decides which file is retired next. It does no I/O.

use std::collections::BTreeMap;

use super::Index;
use crate::wal::format::SegmentId;
use base::Millis;

/// Stands for the segment of ids that were forgotten before the journal was opened. No segment has this number.
const BEFORE_START: SegmentId = 0;

#[derive(Clone, Copy, Debug, Default)]
pub(in crate::wal) struct IdFile {
    pub(in crate::wal) bytes: u64,
    live_bytes: u64,
    /// The segment that was being written when the file first had a dead id, and when that was begun. A purge that
    /// reaches that segment also retires the file.
    pub(in crate::wal) stale_since: Option<(SegmentId, Millis)>,
}

#[derive(Debug, Default)]
pub(in crate::wal) struct IdFiles {
    files: BTreeMap<SegmentId, IdFile>,
    /// Sums over all files. Each append reads them.
    pub(in crate::wal) bytes: u64,
    pub(in crate::wal) live_bytes: u64,
}

impl IdFiles {
    pub(in crate::wal) fn iter(&self) -> impl DoubleEndedIterator<Item = (SegmentId, IdFile)> {
        self.files.iter().map(|(id, file)| (*id, *file))
    }

    pub(in crate::wal) fn grow(&mut self, id: SegmentId, bytes: u64) {
        self.files.entry(id).or_default().bytes += bytes;
        self.bytes += bytes;
    }

    pub(in crate::wal) fn remove(&mut self, id: SegmentId) {
        self.bytes -= self.files.remove(&id).map_or(0, |file| file.bytes);
    }

    pub(super) fn add_live(&mut self, id: SegmentId, bytes: u64) {
        self.files.entry(id).or_default().live_bytes += bytes;
        self.live_bytes += bytes;
    }

    pub(super) fn remove_live(&mut self, id: SegmentId, bytes: u64) {
        if let Some(file) = self.files.get_mut(&id) {
            file.live_bytes = file.live_bytes.saturating_sub(bytes);
        }
        self.live_bytes = self.live_bytes.saturating_sub(bytes);
    }

    pub(in crate::wal) fn without_live_ids(&self) -> Vec<SegmentId> {
        let dead = self.iter().filter(|(_, file)| file.live_bytes == 0);
        dead.map(|(id, _)| id).collect()
    }

    /// Nothing records when an id was forgotten, so each file that has one at a start is retired at once.
    pub(super) fn finish_recovery(&mut self) {
        for (segment, _) in self
            .files
            .values_mut()
            .filter_map(|it| it.stale_since.as_mut())
        {
            *segment = BEFORE_START;
        }
    }

    /// Returns a file that is retired although no purge asks for it. Files may have twice their live bytes, and `slack`.
    pub(in crate::wal) fn next_to_retire(&self, slack: u64) -> Option<SegmentId> {
        let is_wasteful = self.bytes > 2 * self.live_bytes + slack;
        let is_due = |(segment, _)| is_wasteful || segment == BEFORE_START;
        let due = self
            .iter()
            .filter(|(_, file)| file.stale_since.is_some_and(is_due));
        let emptiest = due.min_by_key(|(_, file)| file.live_bytes * 1_000 / file.bytes.max(1));
        emptiest.map(|(id, _)| id)
    }
}

impl Index {
    /// Notes that an id file has bytes that the index doesn't point to.
    pub(in crate::wal) fn note_dead_id(&mut self, id: SegmentId) {
        let newest = self.segments.last_key_value();
        let newest = newest.map(|(number, segment)| (*number, segment.begun_at));
        if let Some(file) = self.id_files.files.get_mut(&id) {
            file.stale_since = file.stale_since.or(newest);
        }
    }
}
