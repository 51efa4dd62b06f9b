//! Removes old segments by a deadline, however much of them is live, so that delivered payloads leave the disk.
//!
//! A purge is compaction in small steps. Its caller sets their pace, so senders never wait long for one.

use tokio::sync::oneshot;
use tracing::debug;

use super::{
    Wal,
    engine::{Engine, WriterState, lock},
    format::SegmentId,
};
use base::{Millis, planted};

/// Bytes of old segments that one step reads, unless an entry is larger.
const STEP_BYTES: u64 = 1_024 * 1_024;

/// What one step of a purge has done.
#[derive(Clone, Copy, Debug, Default)]
pub struct PurgeStep {
    pub bytes_read: u64,
    /// True if no segment within the limit is left, also after a power cut.
    pub is_done: bool,
}

/// The last segment that a purge removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PurgeLimit {
    BegunBy(Millis),
    Segment(u32),
}

impl PurgeLimit {
    fn reaches(self, (segment, begun_at): (SegmentId, Millis)) -> bool {
        match self {
            Self::BegunBy(time) => begun_at <= time,
            Self::Segment(last) => segment <= last,
        }
    }
}

#[derive(Debug)]
pub(super) struct PurgeRequest {
    limit: PurgeLimit,
    done: oneshot::Sender<PurgeStep>,
}

impl Wal {
    /// Returns when the oldest segment was begun. No payload was written into the journal's files before that.
    /// A segment counts as long as an id file has an id that was forgotten in its time.
    #[must_use]
    pub fn oldest_segment_begun_at(&self) -> Option<Millis> {
        let oldest = self.engine.oldest_segment();
        let id_files = &self.engine.state().index.id_files;
        let stale = id_files.iter().filter_map(|(_, file)| file.stale_since);
        stale.chain(oldest).map(|(_, begun_at)| begun_at).min()
    }

    /// Returns the number of the segment that is being written. It stays the same at every gateway.
    #[must_use]
    pub fn newest_segment(&self) -> u32 {
        let segments = &self.engine.state().index.segments;
        segments.keys().next_back().copied().unwrap_or_default()
    }

    /// Returns how many bytes a purge up to this segment has to read at most.
    #[must_use]
    pub fn bytes_up_to(&self, segment: u32) -> u64 {
        let index = &self.engine.state().index;
        let id_files = index.id_files.iter().map(|(_, file)| file);
        let stale = id_files.filter(|it| it.stale_since.is_some_and(|since| since.0 <= segment));
        let segments = index.segments.range(..=segment).map(|(_, it)| it.bytes);
        segments.chain(stale.map(|it| it.bytes)).sum()
    }

    /// Goes on to remove the segments within a limit. A second caller ends the first one's step undone.
    pub async fn purge_step(&self, limit: PurgeLimit) -> PurgeStep {
        let (done, step) = oneshot::channel();
        {
            let state = &mut *self.engine.state();
            if state.is_closing {
                return PurgeStep::default();
            }
            *lock(&self.engine.purge_request) = Some(PurgeRequest { limit, done });
            self.engine.wake_committer(state);
        }
        step.await.unwrap_or_default()
    }
}

impl Engine {
    fn oldest_segment(&self) -> Option<(SegmentId, Millis)> {
        let state = self.state();
        let (id, segment) = state.index.segments.first_key_value()?;
        Some((*id, segment.begun_at))
    }

    fn overdue_segment(&self, request: &PurgeRequest) -> Option<SegmentId> {
        let oldest = self.oldest_segment()?;
        request.limit.reaches(oldest).then_some(oldest.0)
    }

    /// Id files come after the segments. Until then, each newly forgotten id would make its file overdue again.
    pub(super) fn overdue_id_file(&self, request: &PurgeRequest) -> Option<SegmentId> {
        if self.overdue_segment(request).is_some() || planted!(PurgeSkipsIdFiles) {
            return None;
        }
        let state = self.state();
        let mut files = state.index.id_files.iter();
        files.find_map(|(id, file)| request.limit.reaches(file.stale_since?).then_some(id))
    }

    /// Closes the active segment only if it is the oldest, since each segment takes its full size of the disk.
    pub(super) fn begin_purge_step(
        &self,
        writer: &mut WriterState,
        now: Millis,
    ) -> Option<PurgeRequest> {
        let request = lock(&self.purge_request).take()?;
        let active = writer.active.as_ref().map(|it| it.id);
        if active.is_some()
            && self.overdue_segment(&request) == active
            && let Err(error) = self.rotate_segment(writer, now)
        {
            debug!(%error, "the journal isn't purged, since no segment can be begun");
        }
        Some(request)
    }

    pub(super) fn purge_budget(&self, writer: &WriterState, request: &PurgeRequest) -> Option<u64> {
        let can_copy = writer.active.is_some() && writer.trim_failed_at.is_none();
        let overdue = self.overdue_segment(request);
        (can_copy && overdue.is_some()).then_some(STEP_BYTES)
    }

    pub(super) fn end_purge_step(&self, writer: &mut WriterState, request: PurgeRequest) {
        let is_done = self.overdue_segment(&request).is_none()
            && self.overdue_id_file(&request).is_none()
            && self.sync_removals(writer).is_ok();
        let bytes_read = writer.last_trim_bytes;
        request
            .done
            .send(PurgeStep {
                bytes_read,
                is_done,
            })
            .ok();
    }
}
