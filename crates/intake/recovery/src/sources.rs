//! Opens the journals of an external store, or a cache that was set aside, as bare journals: nothing serves them.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::{Recovery, batch::SourceJournal};
use base::condition::Condition;
use journal::{port::Log as _, wal};
use store::{HeldJournal, Host, JournalFiles, RunningJournal, Takeover, Usage};

/// Time for which the end of a recovery waits for the open batch, which would otherwise be repeated.
pub(crate) const BATCH_GRACE: Duration = Duration::from_secs(2);

/// Beyond any disk, and far from an overflow.
const NO_LIMIT: u64 = 1 << 50;

/// The journals that one recovery has opened. It must end with [`Sources::release`].
pub(crate) struct Sources {
    pub(crate) opened: Arc<Opened>,
    /// `None`: the source is a cache, or nothing was taken yet.
    takeover: Option<Takeover>,
}

pub(crate) struct Opened {
    recovery: Arc<Recovery>,
    journals: Mutex<Vec<Arc<SourceJournal>>>,
    /// Held while a batch moves.
    pub(crate) batch_turn: tokio::sync::Mutex<()>,
}

impl Sources {
    pub(crate) fn new(recovery: Arc<Recovery>) -> Self {
        let opened = Arc::new(Opened {
            recovery,
            journals: Mutex::default(),
            batch_turn: tokio::sync::Mutex::default(),
        });
        Self {
            opened,
            takeover: None,
        }
    }

    /// Calls `has_stopped` before the first head is taken.
    pub(crate) async fn open_external(
        &mut self,
        name: &str,
        has_stopped: impl FnOnce(),
    ) -> Result<(), String> {
        let store = self.opened.recovery.external.find(name)?;
        let stopped = store.wait_until_stopped().await?;
        has_stopped();
        let host = Arc::new(ExternalHost(Arc::clone(&self.opened)));
        let takeover = self.takeover.insert(store.prepare_takeover(stopped, host));
        takeover.open_all().await
    }

    pub(crate) async fn open_cache(&self, name: &str) -> Result<(), String> {
        let caches = &self.opened.recovery.settings.caches;
        let folder = caches
            .set_aside_journal(name)
            .map_err(|it| it.to_string())?;
        let folder =
            folder.ok_or("it has no such cache: `zen-fabric check` names those of each gateway")?;
        let files = JournalFiles::Folder(folder);
        let opening = self
            .opened
            .open(name.to_owned(), files, Condition::default());
        opening.await.map(drop)
    }

    /// Returns the open journals, by name.
    pub(crate) fn journals(&self) -> Vec<Arc<SourceJournal>> {
        let mut journals = self.opened.journals.lock().clone();
        journals.sort_by(|one, other| one.name.cmp(&other.name));
        journals
    }

    pub(crate) fn left_out(&self) -> Vec<String> {
        let mut sentences: Vec<_> = self
            .takeover
            .iter()
            .flat_map(Takeover::left_out)
            .cloned()
            .collect();
        for journal in self.journals() {
            if let count @ 1.. = journal.wal.stats().damaged {
                let name = &journal.name;
                sentences.push(format!(
                    "journal {name} has {count} damaged events, which are lost"
                ));
            }
        }
        sentences
    }

    /// Waits until one of the journals is lost, and says why.
    pub(crate) async fn wait_for_loss(&self) -> String {
        match &self.takeover {
            Some(takeover) => takeover.wait_for_loss().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) async fn release(self) {
        let journals = std::mem::take(&mut *self.opened.journals.lock());
        match self.takeover {
            Some(takeover) => takeover.release().await,
            None => {
                for journal in journals {
                    journal.wal.close().await;
                }
            }
        }
    }
}

impl Opened {
    /// Opens a journal with limits that expire and evict nothing: its own cluster may have larger ones than this.
    async fn open(
        &self,
        name: String,
        files: JournalFiles,
        is_held: Condition,
    ) -> Result<Arc<SourceJournal>, String> {
        let settings = &self.recovery.settings;
        let options = wal::Options {
            total_bytes: NO_LIMIT,
            share_bytes: NO_LIMIT,
            letter_bytes: NO_LIMIT / 2,
            letter_age: Duration::MAX,
            handled_letter_age: Duration::MAX,
            record_bytes: 64 << 20,
            keys: 1 << 26,
            keys_per_ingestor: 1 << 26,
            cache_bytes: 0,
            ..settings.journal.clone()
        };
        let wal = self.recovery.gateway.open_source(files, options).await?;
        let journal = SourceJournal::new(name, wal, is_held);
        self.journals.lock().push(Arc::clone(&journal));
        Ok(journal)
    }
}

struct ExternalHost(Arc<Opened>);

struct ExternalJournal {
    journal: Arc<SourceJournal>,
    opened: Arc<Opened>,
    closing: CancellationToken,
}

impl Host for ExternalHost {
    fn open(&self, held: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        async move {
            let closing = CancellationToken::new();
            let (lease, is_closing) = (held.lease.clone(), closing.clone());
            let is_held = Condition::new(move || lease.is_valid() && !is_closing.is_cancelled());
            let running = ExternalJournal {
                journal: self
                    .0
                    .open(held.name.clone(), JournalFiles::Stored(held), is_held)
                    .await?,
                opened: Arc::clone(&self.0),
                closing,
            };
            Ok(Arc::new(running) as Arc<dyn RunningJournal>)
        }
        .boxed()
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn local_bytes(&self) -> u64 {
        0
    }
}

impl RunningJournal for ExternalJournal {
    /// Counts only what a recovery can move, so that the store is `Empty` after one.
    fn usage(&self) -> Usage {
        Usage {
            waiting: self.journal.backlogs().map(|(_, count)| count).sum(),
            bytes: self.journal.wal.live_bytes(),
            bytes_in_id_files: self.journal.wal.live_bytes_in_id_files(),
        }
    }

    /// A recovery neither compacts nor purges another cluster's journal: that is left to its own gateways.
    fn compact(&self) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        false
    }

    fn purge_mark(&self) -> u32 {
        0
    }

    fn note_cleanup(&self, _: u32, _: bool) {}

    fn failed(&self) -> BoxFuture<'_, String> {
        let broken = self.journal.wal.broken().cancelled_owned();
        let describe = |()| "its writer panicked; the log says where".to_owned();
        broken.map(describe).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async {
            self.closing.cancel();
            drop(timeout(BATCH_GRACE, self.opened.batch_turn.lock()).await);
            self.journal.wal.close().await;
        }
        .boxed()
    }
}
