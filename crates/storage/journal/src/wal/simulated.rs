//! Writes a journal from a task instead of a thread, so that its syncs can take simulated time.
//!
//! The disk's own `sync` returns at once. A commit is then held back until the simulation says that it is durable.

use std::{
    io, mem,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::sync::Notify;

use super::{
    Wal,
    engine::{DISK_RETRY_MS, NextStep, lock, to_failure},
    stage::StagedCommit,
};

#[derive(Debug, Default)]
pub(super) struct Committer {
    is_running: AtomicBool,
    /// The commit that is written and not yet durable, and the copies that compaction has added to it.
    unsynced: Mutex<Option<(StagedCommit, StagedCommit)>>,
    work_added: Notify,
}

impl Committer {
    pub(super) fn wake(&self) {
        self.work_added.notify_one();
    }

    pub(super) fn is_syncing(&self) -> bool {
        lock(&self.unsynced).is_some()
    }

    /// Takes a written commit, unless the journal has another committer.
    pub(super) fn holds_back(&self, staged: &mut StagedCommit, copies: &mut StagedCommit) -> bool {
        let is_running = self.is_running.load(Relaxed);
        if is_running {
            *lock(&self.unsynced) = Some((mem::take(staged), mem::take(copies)));
        }
        is_running
    }
}

/// Writes a journal from [`Wal::open_manual`] until it has closed. The two functions stand for the calls of the disk
/// that would block: `Disk::wait_for_turn` and `DiskFile::sync`.
pub async fn run_committer<Turn, Synced>(
    wal: &Wal,
    wait_for_turn: impl Fn() -> Turn,
    sync: impl Fn() -> Synced,
) where
    Turn: Future<Output = ()>,
    Synced: Future<Output = io::Result<()>>,
{
    let (engine, committer) = (&wal.engine, &wal.engine.simulated);
    committer.is_running.store(true, Relaxed);
    loop {
        wait_for_turn().await;
        let next = engine.commit_round();
        if committer.is_syncing() {
            let synced = sync().await;
            let (mut staged, copies) = lock(&committer.unsynced).take().unwrap_or_default();
            match synced.as_ref().map_err(to_failure) {
                Ok(()) => engine.apply_in_steps(&mut staged, copies, engine.clock.now()),
                Err(failure) => {
                    engine.refuse_appends(&failure);
                    engine.state().fail_commit(&mut staged, &failure);
                }
            }
        } else if next == NextStep::Idle {
            if engine.state().is_closing {
                return;
            }
            engine.state().committer_idle = true;
            let idle_wait = Duration::from_millis(DISK_RETRY_MS.unsigned_abs());
            let woken = tokio::time::timeout(idle_wait, committer.work_added.notified());
            woken.await.ok();
        }
    }
}
