//! Opens and closes one stored journal, when the keeper has taken it or must give it up.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tracing::warn;

use super::{StoredJournals, live_bytes, metrics::JournalRegistry, moves};
use crate::roles::{
    error::Error, ingress, map::MapWatch, served_journal::ServedJournal, spawn_until_stopped,
};
use base::{condition::Condition, tasks::Tasks, text::error_chain};
use journal::{Journal as _, wal::Wal};
use ops::{admin::journals::Mount, metrics::journal::JournalMetrics};
use remote::server::journals::{Check, Listing, StoredJournal};
use store::{HeldJournal, Host, RunningJournal, Usage};

/// Time for each step of closing. Open requests get 2 s, and the rest is for the commit that marks them as sent.
const CLOSE_GRACE: Duration = Duration::from_secs(4);

/// Longest wait of a new journal for the cores. Without any, accepting events matters more than their order.
const MAX_CLAIM_WAIT: Duration = Duration::from_secs(30);

/// Interval at which a new journal looks whether the cores have found it.
const CLAIM_POLL: Duration = Duration::from_millis(20);

pub(super) struct JournalHost(pub(super) Arc<StoredJournals>);

/// A stored journal that this gateway serves, and its places on the gateway's ports.
struct MountedJournal {
    stored: Arc<StoredJournals>,
    name: String,
    journal: Arc<ServedJournal>,
    mounts: Mutex<Vec<Mount>>,
    listing: Mutex<Option<Listing>>,
    metrics: Mutex<Option<JournalRegistry>>,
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

    fn local_bytes(&self) -> u64 {
        self.0.neighbours.ingress.local.wal.live_bytes()
    }
}

impl StoredJournals {
    /// Opens a restored journal, within the limits of disk and memory that all journals of the gateway share.
    async fn open_journal(&self, held: &HeldJournal) -> Result<Arc<Wal>, String> {
        let (disk, clock) = (Arc::clone(&held.journal_disk), Arc::clone(&self.clock));
        let options = ingress::journal_options(&self.config);
        let opening = tokio::task::spawn_blocking(move || Wal::open_disk(disk, options, clock));
        let opened = opening.await.map_err(|panicked| panicked.to_string())?;
        let journal = opened.map_err(|error| error_chain(&error))?;
        let local = Arc::clone(&self.neighbours.ingress.local.wal);
        journal.share_reads(&local);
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
    ) -> Result<MountedJournal, Error> {
        let (ingress, name) = (&self.neighbours.ingress, held.name.clone());
        let metrics = self.registries.add(&name)?;
        let journal_metrics = JournalMetrics::new(Arc::<Wal>::clone(&wal))?;
        metrics.registry.register(Box::new(journal_metrics))?;
        let leases = (held.lease.clone(), held.lease.clone());
        let handle = ingress
            .gateway
            .start_stored(gateway::journals::StoredJournal {
                journal: Arc::<Wal>::clone(&wal),
                history: history::Options {
                    gateway_name: name.clone(),
                    ..ingress::history_options(&self.config)
                },
                history_disk: Arc::clone(&held.history_disk),
                has_lease: Condition::new(move || leases.0.is_valid()),
                is_writable: Condition::new(move || leases.1.is_available()),
                is_adopted: !held.is_own,
                registry: &metrics.registry,
                tasks,
            })?;
        let purge = (ingress.purger).start(&wal, Some(&name), &metrics.registry, tasks)?;
        let local = Some(&ingress.local);
        let journal = ServedJournal::start(
            name.clone(),
            (wal, purge),
            handle,
            &self.clock,
            tasks,
            local,
        );
        let journal = Arc::new(journal);
        let listing = self.list_for_cores(held, &journal, &metrics.registry)?;
        let mounts = self.mount_routes(&name, &journal);
        self.open.write().insert(name.clone(), Arc::clone(&journal));
        if held.is_own {
            self.recovery.follow_local_moves(&moves::parts_of(&journal));
            let shard_map = self.neighbours.journal_port.shard_map.clone();
            let offering = offer_to_senders(Arc::clone(&journal), shard_map, held.is_new);
            spawn_until_stopped(tasks, "store: offer", offering);
        }
        Ok(MountedJournal {
            stored: Arc::clone(self),
            name,
            journal,
            mounts: Mutex::new(mounts),
            listing: Mutex::new(Some(listing)),
            metrics: Mutex::new(Some(metrics)),
        })
    }

    fn list_for_cores(
        &self,
        held: &HeldJournal,
        journal: &ServedJournal,
        registry: &prometheus::Registry,
    ) -> prometheus::Result<Listing> {
        let (port, ingress) = (&self.neighbours.journal_port, &self.neighbours.ingress);
        let served = journal.for_cores(journal.source(ingress), ingress, &port.owners, registry)?;
        let lease = held.lease.clone();
        let has_lease: Check = Arc::new(move || lease.is_valid());
        let (choice, draining) = (Arc::clone(&self.choice), ingress.gateway.draining());
        let is_own = held.is_own;
        let is_accepting: Check =
            Arc::new(move || is_own && choice.accepts_into_store() && !draining.is_cancelled());
        let (name, log) = (held.name.clone(), journal.wal.log());
        let journal = StoredJournal::new(name, log, held.epoch, served, has_lease, is_accepting);
        Ok(port.journals.add(journal))
    }

    fn mount_routes(&self, name: &str, journal: &ServedJournal) -> Vec<Mount> {
        let admin_routes = journal.routes(
            &self.neighbours.ingress,
            &self.neighbours.tokens,
            None,
            &self.config,
        );
        let mut mounts = vec![self.admin_routers.mount(name, admin_routes)];
        if let Some(sessions) = &self.neighbours.sessions {
            let routes = journal.team_server.teams_routes(Arc::clone(sessions));
            mounts.push(self.teams_routers.mount(name, routes));
        }
        mounts
    }
}

/// Lets the gateway's own journal take events once it has recorded the gateway's specs.
async fn offer_to_senders(journal: Arc<ServedJournal>, shard_map: MapWatch, is_new: bool) {
    journal.handle.wait_for_specs().await;
    let claiming = tokio::time::timeout(MAX_CLAIM_WAIT, wait_for_claims(&journal.wal, &shard_map));
    if is_new && claiming.await.is_err() {
        warn!(
            "not all cores have found the new journal within {MAX_CLAIM_WAIT:?}; its ordered events can be overtaken until they do. Check that cores reach this gateway"
        );
    }
    journal.handle.accept_events();
}

/// Waits until cores have claimed every bucket of the `ShardMap`, if there is one. Until then they don't know that
/// ordered events of other journals must wait for this one.
async fn wait_for_claims(journal: &Wal, shard_map: &MapWatch) {
    let granted = || {
        shard_map
            .borrow()
            .as_ref()
            .map_or(0, |map| map.grants.len())
    };
    while journal.stats().served < granted() as u64 {
        tokio::time::sleep(CLAIM_POLL).await;
    }
}

impl RunningJournal for MountedJournal {
    fn usage(&self) -> Usage {
        let stats = self.journal.wal.stats();
        Usage {
            waiting: stats.backlog,
            bytes: stats.live_bytes,
        }
    }

    fn compact(&self) -> BoxFuture<'_, ()> {
        self.journal.wal.compact().boxed()
    }

    fn take_checkpoint_request(&self) -> bool {
        self.journal.purge.take_checkpoint_request()
    }

    fn purge_mark(&self) -> u32 {
        self.journal.purge.mark()
    }

    fn note_cleanup(&self, purge_mark: u32, is_complete: bool) {
        self.journal.purge.note_cleanup(purge_mark, is_complete);
    }

    fn failed(&self) -> BoxFuture<'_, String> {
        let describe = |task| format!("its task `{task}` panicked; the log says where");
        self.journal.wait_for_panic().map(describe).boxed()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        async {
            // From here on commands get the answer that nothing was done, and ask the next holder.
            self.mounts.lock().clear();
            self.journal.handle.stop(CLOSE_GRACE).await;
            drop(self.listing.lock().take());
            self.journal.close(CLOSE_GRACE).await;
            let removed = self.stored.open.write().remove(&self.name);
            drop((removed, self.metrics.lock().take()));
        }
        .boxed()
    }
}
