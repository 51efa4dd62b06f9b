//! Runs the thread that writes the journal: one group commit after the other, and sleep when nothing waits.
//!
//! Only this thread answers appends and commits, so if it panics, everyone who waits must be told.

use std::{
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::Duration,
};

use tokio_util::sync::CancellationToken;
use tracing::error;

use super::{
    commit_result::{CommitFailure, CommitResult},
    engine::{DISK_RETRY_MS, Engine, NextStep},
    stage::{StagedCommit, State},
};

/// Minimum number of events in a group commit after which the next commit waits for more events. The senders of so
/// many events get their responses at the same moment, and send their next events soon. Without the wait, the first
/// few of these would cost a sync of their own; `PostgreSQL` has `commit_siblings` for that.
const LARGE_COMMIT_EVENTS: usize = 32;

/// Time without a new event after which a group commit stops waiting for more. In this time, a gateway with two CPU
/// cores handles about twenty requests, so if none comes, more are unlikely to be on their way.
const PAUSE: Duration = Duration::from_micros(400);

/// Maximum number of `PAUSE`s in a row: 2 ms in all, no longer than writing a commit of several hundred events takes.
const MAX_PAUSES: u32 = 5;

/// Writes the journal until it closes. A panic closes the journal too and cancels `panicked`.
pub(super) fn run(engine: &Engine, panicked: &CancellationToken) {
    if catch_unwind(AssertUnwindSafe(|| commit_until_closed(engine))).is_err() {
        engine.close_after_panic();
        panicked.cancel();
    }
}

/// Guard that fails both results of the current group commit, for events and for other entries, if the thread that
/// writes the journal panics. The entries may be on disk all the same.
pub(super) struct FailOnPanic([Arc<CommitResult>; 2]);

impl FailOnPanic {
    pub(super) fn for_commit(staged: &StagedCommit) -> Self {
        Self([&staged.events_result, &staged.control_result].map(Arc::clone))
    }
}

impl Drop for FailOnPanic {
    fn drop(&mut self) {
        if thread::panicking() {
            for commit in &self.0 {
                commit.complete(Err(panic_failure()));
            }
        }
    }
}

/// Waits until a closing journal has written its staged entries. Without a `committer`, this thread writes them.
pub(super) fn finish(engine: &Engine, committer: Option<JoinHandle<()>>) {
    match committer {
        // The committer has logged its panic itself, if it had one.
        Some(committer) => drop(committer.join()),
        None => {
            while !engine.state().staged.is_empty() && engine.commit_round() == NextStep::Again {}
        }
    }
}

fn panic_failure() -> CommitFailure {
    CommitFailure::Disk("the journal's committer panicked".into())
}

/// Does one group commit after the other, and sleeps while nothing is staged, until the journal closes.
fn commit_until_closed(engine: &Engine) {
    let idle_wait = Duration::from_millis(DISK_RETRY_MS.unsigned_abs());
    loop {
        engine.disk.wait_for_turn();
        let next = engine.commit_round();
        let mut state = wait_for_more_events(engine, engine.state());
        if state.has_due_entries() {
            continue;
        }
        if state.is_closing {
            return;
        }
        if next == NextStep::Idle && state.compaction.is_none() {
            state.committer_idle = true;
            // A timeout or a spurious wake-up is harmless: the loop checks for work again.
            let woken = engine.work_added.wait_timeout(state, idle_wait);
            let (mut state, _) = woken.unwrap_or_else(PoisonError::into_inner);
            state.committer_idle = false;
        }
    }
}

/// Waits for more events before the next group commit if the last one was large, because its senders probably send
/// their next events soon. Ends when no more events come, and after 2 ms at the latest.
fn wait_for_more_events<'a>(
    engine: &'a Engine,
    mut state: MutexGuard<'a, State>,
) -> MutexGuard<'a, State> {
    if state.last_commit_events < LARGE_COMMIT_EVENTS {
        return state;
    }
    let mut staged_before = state.staged.events.entries.len();
    for _ in 0..MAX_PAUSES {
        if state.is_closing {
            break;
        }
        let woken = engine.work_added.wait_timeout(state, PAUSE);
        state = woken.unwrap_or_else(PoisonError::into_inner).0;
        let staged = state.staged.events.entries.len();
        if staged == staged_before {
            break;
        }
        staged_before = staged;
    }
    state
}

impl Engine {
    /// Closes the journal after its writer thread has panicked. All staged entries fail, and no more are accepted.
    fn close_after_panic(&self) {
        error!("the journal's committer panicked: the journal is closed");
        let failure = panic_failure();
        let mut state = self.state();
        state.write_failure = Some(failure.clone());
        let mut staged = mem::take(&mut state.staged);
        state.fail_commit(&mut staged, &failure);
        state.close();
    }
}
