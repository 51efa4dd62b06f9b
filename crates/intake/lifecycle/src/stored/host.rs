//! Opens and closes one stored journal, when the keeper has taken it or must give it up.

use std::{any::Any, sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use prometheus::Registry;
use tracing::warn;

use super::{Neighbours, StoredJournals, live_bytes, metrics::JournalRegistry, moves};
use crate::{ServedJournal, history_options, register_metrics, settings::journal_options};
use base::{condition::Condition, planted, tasks::Tasks, text::error_chain};
use journal::{port::Log as _, wal::Wal};
use store::{HeldJournal, Host, JournalFiles, RunningJournal, Usage};

/// Time for each step of closing. Open requests get 2 s, and the rest is for the commit that marks them as sent.
const CLOSE_GRACE: Duration = Duration::from_secs(4);

/// Longest wait of a new journal or gateway for the cores. Without any, accepting events matters more than their order.
const MAX_CLAIM_WAIT: Duration = Duration::from_secs(30);

/// Interval at which a new journal looks whether the cores have found it.
const CLAIM_POLL: Duration = Duration::from_millis(20);

/// The ports on which cores, commands and teams reach a gateway's stored journals.
pub trait Ports: Send + Sync {
    /// `registry` has the journal's own metrics.
    fn mount(
        &self,
        journal: &Arc<ServedJournal>,
        held: &HeldJournal,
        registry: &Registry,
    ) -> prometheus::Result<Mounts>;

    /// Returns whether all cores know the journal. Until then, ordered events of other journals don't wait for it.
    fn have_cores_found(&self, journal: &Wal) -> bool;
}

/// Each field keeps a journal on some [`Ports`] until it is dropped.
#[derive(Debug)]
pub struct Mounts {
    pub for_commands: Box<dyn Any + Send>,
    pub for_cores: Box<dyn Any + Send>,
}

pub(super) struct JournalHost(pub(super) Arc<StoredJournals>);

/// A stored journal that this gateway serves, and its places on the gateway's ports.
struct MountedJournal {
    stored: Arc<StoredJournals>,
    journal: Arc<ServedJournal>,
    /// `None` once it closes.
    places: Mutex<Option<(Mounts, JournalRegistry)>>,
}

impl Host for JournalHost {
    fn open(&self, held: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        async move {
            let journal = self.0.open_journal(&held).await?;
            let tasks = Tasks::new();
            match self.0.serve(&held, Arc::clone(&journal), &tasks) {
                Ok(mounted) => Ok(Arc::new(mounted) as Arc<dyn RunningJournal>),
                Err(error) => {
                    tasks.stop(CLOSE_GRACE).await.ok();
                    journal.close().await;
                    Err(error_chain(&error))
                }
            }
        }
        .boxed()
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        async move {
            let stored = &self.0;
            while stored.awaits_cores() {
                tokio::time::sleep(CLAIM_POLL).await;
            }
            if !stored.is_known_to_cores() {
                warn!(
                    "asks for its journal back although not all cores have found this gateway; its ordered events wait until they do. Check DNS, and that cores reach this gateway"
                );
            }
        }
        .boxed()
    }

    fn local_bytes(&self) -> u64 {
        self.0.neighbours.local.wal.live_bytes()
    }
}

impl StoredJournals {
    fn is_known_to_cores(&self) -> bool {
        let Neighbours { ports, local, .. } = &self.neighbours;
        ports.have_cores_found(&local.wal)
    }

    /// Returns whether the gateway is so new that a cache of DNS may still hide its address from cores.
    pub(super) fn awaits_cores(&self) -> bool {
        let now = self.environment().clock.instant();
        now < self.started_at + MAX_CLAIM_WAIT && !self.is_known_to_cores()
    }

    /// A silent holder may have lost only the store. Cores go by its marks until they find this gateway.
    async fn until_cores_distrust_last_holder(&self) {
        while self.awaits_cores() {
            tokio::time::sleep(CLAIM_POLL).await;
        }
        if !self.is_known_to_cores() {
            warn!(
                "has taken its journal from a silent gateway although not all cores have found this one; if that gateway still runs, ordered events can be overtaken until they do. Check DNS, and that cores reach this gateway"
            );
        }
    }

    /// Opens a restored journal, within the limits of disk and memory that all journals of the gateway share.
    async fn open_journal(&self, held: &HeldJournal) -> Result<Arc<Wal>, String> {
        let journals = &self.neighbours.journals;
        let files = JournalFiles::Stored(held.clone());
        let mut options = journal_options(&self.environment().config);
        // A stored journal has id files, so no remembered id is copied again and again.
        options.keys_per_ingestor = options.keys;
        let journal = journals.open_another(files, options).await?;
        let local = Arc::clone(&journals.local);
        let (open, name) = (Arc::clone(&self.open), held.name.clone());
        let used_by_others = move || local.live_bytes() + live_bytes(&open, Some(&name));
        journal.share_room(Arc::new(used_by_others));
        Ok(journal)
    }

    /// Starts forwarding and the history of an open journal, and offers it to cores, commands and, if it is the
    /// gateway's own, senders.
    fn serve(
        self: &Arc<Self>,
        held: &HeldJournal,
        wal: Arc<Wal>,
        tasks: &Tasks,
    ) -> Result<MountedJournal, gateway::Error> {
        let Neighbours {
            journals,
            gateway,
            ports,
            ..
        } = &self.neighbours;
        let name = &held.name;
        let metrics = self.registries.add(name)?;
        register_metrics(&wal, &metrics.registry)?;
        let leases = (held.lease.clone(), held.lease.clone(), held.lease.clone());
        let handle = gateway.start_stored(gateway::journals::StoredJournal {
            journal: Arc::<Wal>::clone(&wal),
            history: history::Options {
                gateway_name: name.clone(),
                ..history_options(&self.environment().config)
            },
            history_disk: Arc::clone(&held.history_disk),
            has_lease: Condition::new(move || leases.0.is_valid()),
            is_writable: Condition::new(move || leases.1.is_available()),
            is_held: Condition::new(move || !leases.2.has_ended()),
            is_adopted: !held.is_own,
            registry: &metrics.registry,
            tasks,
        })?;
        let journal = Arc::new(ServedJournal {
            name: name.clone(),
            purge: journals
                .purger
                .start(&wal, Some(name), &metrics.registry, tasks)?,
            keeper: self.keeper.get().cloned(),
            clock: Arc::clone(&self.environment().clock),
            wal,
            handle,
            tasks: tasks.clone(),
        });
        let mounts = ports.mount(&journal, held, &metrics.registry)?;
        self.open.write().insert(name.clone(), Arc::clone(&journal));
        if held.is_own {
            self.recovery.follow_local_moves(&moves::parts_of(&journal));
            let offering = offer_to_senders(Arc::clone(&journal), Arc::clone(ports), held.is_new);
            let (stored, was_silent) = (Arc::clone(self), held.silent_holder.is_some());
            let offering = async move {
                if was_silent && !planted!(TakesOverBeforeCoresKnow) {
                    stored.until_cores_distrust_last_holder().await;
                }
                offering.await;
            };
            tasks.spawn_until_stopped("store: offer", offering);
        }
        Ok(MountedJournal {
            stored: Arc::clone(self),
            journal,
            places: Mutex::new(Some((mounts, metrics))),
        })
    }
}

/// Lets the gateway's own journal take events once it has recorded the gateway's specs.
async fn offer_to_senders(journal: Arc<ServedJournal>, ports: Arc<dyn Ports>, is_new: bool) {
    journal.handle.wait_for_specs().await;
    let claiming = tokio::time::timeout(MAX_CLAIM_WAIT, async {
        while !ports.have_cores_found(&journal.wal) && !planted!(AcceptsBeforeCoresKnow) {
            tokio::time::sleep(CLAIM_POLL).await;
        }
    });
    if is_new && claiming.await.is_err() {
        warn!(
            "not all cores have found the new journal within {MAX_CLAIM_WAIT:?}; its ordered events can be overtaken until they do. Check that cores reach this gateway"
        );
    }
    journal.handle.accept_events();
}

impl RunningJournal for MountedJournal {
    fn usage(&self) -> Usage {
        let stats = self.journal.wal.stats();
        Usage {
            waiting: stats.backlog,
            bytes: stats.live_bytes,
            bytes_in_id_files: self.journal.wal.live_bytes_in_id_files(),
        }
    }

    fn compact(&self) -> BoxFuture<'_, ()> {
        self.journal.wal.compact().boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        self.journal.purge.progress.lock().take_checkpoint_request()
    }

    fn purge_mark(&self) -> u32 {
        self.journal.purge.progress.lock().mark()
    }

    fn note_cleanup(&self, purge_mark: u32, is_complete: bool) {
        self.journal
            .purge
            .progress
            .lock()
            .note_cleanup(purge_mark, is_complete);
    }

    fn failed(&self) -> BoxFuture<'_, String> {
        let describe = |task| format!("its task `{task}` panicked; the log says where");
        self.journal.wait_for_panic().map(describe).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async {
            let Some((mounts, metrics)) = self.places.lock().take() else {
                return;
            };
            // From here on commands get the answer that nothing was done, and ask the next holder.
            drop(mounts.for_commands);
            self.journal.handle.stop(CLOSE_GRACE).await;
            drop(mounts.for_cores);
            self.journal.close(CLOSE_GRACE).await;
            let removed = self.stored.open.write().remove(&self.journal.name);
            drop((removed, metrics));
        }
        .boxed()
    }
}
