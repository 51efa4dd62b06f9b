//! Compacts the whole journal on request, so that its files have little more than what is still needed.

use tokio::sync::oneshot;
use tracing::debug;

use super::{
    Wal,
    engine::{Engine, WriterState},
    format::SegmentId,
    stage::State,
};
use base::Millis;

/// Bytes of old segments that one round reads. Its senders wait for that, some 5 ms.
pub(super) const COMPACTION_BUDGET: u64 = 8 * 1_024 * 1_024;

#[derive(Debug)]
pub(super) struct Compaction {
    /// The segment that was opened for it. `None`: it hasn't begun.
    first_kept: Option<SegmentId>,
    /// Wakes the caller when it is dropped.
    _done: Option<oneshot::Sender<()>>,
}

impl Wal {
    /// Begins a new segment, copies all live entries into it, and removes the others. Appends go on meanwhile. It ends
    /// early if the disk fails, the journal closes, or it is called again.
    pub async fn compact(&self) {
        let (done, ended) = oneshot::channel();
        {
            let state = &mut *self.engine.state();
            if state.is_closing {
                return;
            }
            state.compaction = Some(Compaction {
                first_kept: None,
                _done: Some(done),
            });
            self.engine.wake_committer(state);
        }
        ended.await.ok();
    }
}

impl State {
    /// Returns whether a compaction has segments left to remove.
    pub(super) fn is_compacting(&self) -> bool {
        let first_kept = self.compaction.as_ref().and_then(|it| it.first_kept);
        let oldest = self.index.segments.keys().next();
        oldest.zip(first_kept).is_some_and(|(id, kept)| *id < kept)
    }
}

impl Engine {
    /// Asks for a compaction for which nobody waits, unless one is under way.
    pub(super) fn request_compaction(&self, state: &mut State) {
        state.compaction.get_or_insert(Compaction {
            first_kept: None,
            _done: None,
        });
        self.wake_committer(state);
    }

    pub(super) fn begin_compaction(&self, writer: &mut WriterState, now: Millis) {
        let is_requested = |it: &mut Compaction| it.first_kept.is_none();
        let Some(mut compaction) = self.state().compaction.take_if(is_requested) else {
            return;
        };
        if let Err(error) = self.rotate_segment(writer, now) {
            debug!(%error, "the journal isn't compacted, since no segment can be begun");
            return;
        }
        compaction.first_kept = writer.newest_segment();
        self.state().compaction.get_or_insert(compaction);
    }

    pub(super) fn end_compaction(&self, writer: &WriterState) {
        let has_failed = writer.active.is_none() || writer.trim_failed_at.is_some();
        let mut state = self.state();
        if has_failed || state.write_failure.is_some() || !state.is_compacting() {
            state.compaction.take_if(|it| it.first_kept.is_some());
        }
    }
}
