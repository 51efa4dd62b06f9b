//! Lets outcomes for which nobody waits share a later group commit, on a disk whose syncs are costly.
//!
//! A deferred entry is staged like any other, but starts no commit. The journal has no timer for it: its caller does.

use std::{pin::pin, sync::Arc, time::Duration};

use super::{Effect, State};
use crate::wal::{commit_result::CommitResult, engine::Engine, format::EntryKind};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wal) enum Urgency {
    AtOnce,
    Deferred,
}

impl State {
    /// Returns whether something is staged that needs a commit now.
    pub(in crate::wal) fn has_due_entries(&self) -> bool {
        let staged = &self.staged;
        let deferred = if self.is_closing { 0 } else { staged.deferred };
        staged.control.entries.len() + staged.events.entries.len() > deferred
    }
}

impl Engine {
    /// Runs a write, and makes it urgent once `deferral` is over.
    pub(in crate::wal) async fn defer<F: Future>(
        &self,
        deferral: Duration,
        write: impl FnOnce(Urgency) -> F,
    ) -> F::Output {
        if deferral.is_zero() || !self.disk.properties().has_costly_syncs {
            return write(Urgency::AtOnce).await;
        }
        let mut writing = pin!(write(Urgency::Deferred));
        // A write that had to wait for another outcome of its events is staged, and deferred, only then.
        loop {
            if let Ok(result) = tokio::time::timeout(deferral, &mut writing).await {
                return result;
            }
            self.end_deferral(&mut self.state());
        }
    }

    /// Adds an entry with outcomes to the next group commit.
    pub(in crate::wal) fn stage_commit(
        &self,
        state: &mut State,
        payload: &[u8],
        effect: Effect,
        urgency: Urgency,
    ) {
        let staged = &mut state.staged;
        (staged.control).push(self, EntryKind::Commit, 0, payload, effect);
        match urgency {
            Urgency::AtOnce => self.wake_committer(state),
            Urgency::Deferred => staged.deferred += 1,
        }
    }

    /// Makes all deferred entries due, and returns their commit. `None`: there are none.
    pub(in crate::wal) fn end_deferral(&self, state: &mut State) -> Option<Arc<CommitResult>> {
        (std::mem::take(&mut state.staged.deferred) > 0).then(|| {
            self.wake_committer(state);
            Arc::clone(&state.staged.control_result)
        })
    }
}
