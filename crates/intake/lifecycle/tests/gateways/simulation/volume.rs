//! Keeps a gateway's files in memory, and writes its journals from tasks, so that their syncs take simulated time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::payloads::stored_payloads_in;
use base::{
    mistakes::{AnyMistake, is_planted},
    tasks::Tasks,
    testing::disk::SimDisk,
    time::Clock,
};
use journal::wal::{self, Wal, simulated::run_committer};
use store::{CacheFolders, JournalFiles, testing::MemoryCaches};
use zen_fabric_lifecycle::{OpenError, Opener};

/// A mistake in the task that stands in for the journal's thread: it answers before the store has the commit.
#[derive(Debug, PartialEq)]
pub(super) struct AnswerBeforeCommit;

impl AnyMistake for AnswerBeforeCommit {}

const SYNC_TIME: Duration = Duration::from_millis(1);

/// Clones share the files.
#[derive(Clone, Debug)]
pub(super) struct Volume {
    pub(super) journal: SimDisk,
    pub(super) history: SimDisk,
    /// Time before each write of the local journal, in which a power cut loses it.
    pub(super) write_delay: Arc<Mutex<Duration>>,
    caches: Arc<MemoryCaches>,
    external_caches: Arc<MemoryCaches>,
    /// Determines the ids of new journals, so it must differ for each volume.
    seed: u64,
}

impl Volume {
    pub(super) fn empty(seed: u64) -> Self {
        Self {
            journal: SimDisk::new(seed).with_compressed_bodies(true),
            history: SimDisk::new(seed),
            write_delay: Arc::default(),
            caches: Arc::default(),
            external_caches: Arc::default(),
            seed,
        }
    }

    pub(super) fn cache_folders(&self) -> CacheFolders {
        CacheFolders::in_memory(self.caches.clone(), self.external_caches.clone())
    }

    pub(super) fn after_power_cut(&self) -> Self {
        let crashed = |disk: &SimDisk| {
            let disk = disk.fork();
            disk.crash();
            disk
        };
        Self {
            journal: crashed(&self.journal),
            history: crashed(&self.history),
            write_delay: Arc::default(),
            caches: Arc::new(self.caches.after_power_cut()),
            external_caches: Arc::new(self.external_caches.after_power_cut()),
            seed: self.seed,
        }
    }

    /// Returns the numbers of the events whose payload is in the files of the local journal.
    pub(super) fn local_payloads(&self) -> BTreeSet<usize> {
        let mut numbers = BTreeSet::new();
        for (file, _) in self.journal.files() {
            numbers.extend(stored_payloads_in(&self.journal.contents(&file)));
        }
        numbers
    }

    pub(super) fn folders(&self) -> Vec<(String, SimDisk)> {
        let local = vec![
            ("journal".to_owned(), self.journal.clone()),
            ("history".to_owned(), self.history.clone()),
        ];
        [local, self.caches.disks(), self.external_caches.disks()].concat()
    }
}

impl Opener for Volume {
    fn open(
        &self,
        files: JournalFiles,
        options: wal::Options,
        clock: Arc<dyn Clock>,
    ) -> BoxFuture<'_, Result<Arc<Wal>, OpenError>> {
        Box::pin(async move {
            let JournalFiles::Stored(held) = files else {
                let wal =
                    Wal::open_manual(Arc::new(self.journal.clone()), options, clock, !self.seed)?;
                let (written, write_delay) = (Arc::clone(&wal), Arc::clone(&self.write_delay));
                Tasks::new().spawn("local committer", async move {
                    let wait_for_turn = || async {
                        let delay = *write_delay.lock();
                        if !delay.is_zero() {
                            sleep(delay).await;
                        }
                    };
                    run_committer(&written, wait_for_turn, || sleep(SYNC_TIME).map(Ok)).await;
                });
                return Ok(wal);
            };
            held.load_history().await.map_err(wal::OpenError::Thread)?;
            let wal = Wal::open_manual(Arc::clone(&held.journal_disk), options, clock, self.seed)?;
            let written = Arc::clone(&wal);
            Tasks::new().spawn("stored committer", async move {
                let sync = || async {
                    if is_planted(AnswerBeforeCommit) {
                        return Ok(());
                    }
                    held.commit().await
                };
                run_committer(&written, || held.wait_for_turn(), sync).await;
            });
            Ok(wal)
        })
    }
}
