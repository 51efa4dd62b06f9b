//! Runs a gateway's stored journals beside its local one: its own, and those that it adopts (ADR 0046).
//!
//! ```text
//!  store::Keeper ──open, close──▶ host: a ServedJournal for each ──▶ ports for cores, admins and teams
//!   heads, leases                   └─ the gateway's own one ──▶ JournalChoice ◀── each request
//! ```

mod departure;
mod host;
mod metrics;
mod moves;
mod prepared;
mod status;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::Path,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::metrics::JournalRegistries;
pub use self::{
    host::{Mounts, Ports},
    prepared::PreparedStore,
};
use crate::{Environment, Journals, ServedJournal, own_journal_name, readiness};
use base::{condition::Condition, tasks::Tasks};
use gateway::journals::JournalChoice;
use recovery::Recovery;
use store::Keeper;

/// Time after which a gateway that has used the store before starts without it, so that an outage prevents no restart.
const MAX_START_WAIT: Duration = Duration::from_secs(30);

/// Interval at which a starting gateway looks whether its own journal has turned out to be damaged.
const START_POLL: Duration = Duration::from_millis(250);

/// Time before a handover at which a checkpoint is requested: a second until it begins, one until others see it, and
/// three for its blocks. An earlier one would leave more commits behind it, and a later one would only be in the way.
const CHECKPOINT_LEAD: Duration = Duration::from_secs(5);

/// The Namespace whose UID names the cluster in each journal's head.
const CLUSTER_NAMESPACE: &str = "kube-system";

/// Time limit of a request for that Namespace, and the wait before the next.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);
const CLUSTER_RETRY: Duration = Duration::from_secs(1);

/// The parts of the process that stored journals join.
pub struct Neighbours {
    pub journals: Arc<Journals>,
    pub local: Arc<ServedJournal>,
    pub gateway: gateway::Handle,
    pub client: Client,
    pub ports: Arc<dyn Ports>,
}

/// Why a gateway can't go on with its store.
#[derive(Debug)]
pub enum StoreFailure {
    /// It must not start with this store. No journal was changed.
    Refused(String),
    /// The task of this name has panicked.
    Panicked(&'static str),
}

/// The stored journals of one gateway.
pub struct StoredJournals {
    neighbours: Neighbours,
    choice: Arc<JournalChoice>,
    started_at: Instant,
    /// The journals that are open, by name. A journal reads this while it holds its own lock.
    open: OpenJournals,
    recovery: Arc<Recovery>,
    registries: JournalRegistries,
    /// Empty until the API server has named the cluster.
    keeper: OnceLock<Keeper>,
    /// Why the keeper hasn't started yet.
    start_problem: Mutex<Option<String>>,
    /// Cancelled once the keeper has started, or has failed to.
    keeper_started: CancellationToken,
    leaving: CancellationToken,
    tasks: Tasks,
}

type OpenJournals = Arc<RwLock<BTreeMap<String, Arc<ServedJournal>>>>;

/// Returns the sum of the bytes that the open journals still need, without that of the journal `except`.
fn live_bytes(open: &OpenJournals, except: Option<&str>) -> u64 {
    let open = open.read();
    let others = open
        .iter()
        .filter(|(name, _)| Some(name.as_str()) != except);
    others.map(|(_, journal)| journal.wal.live_bytes()).sum()
}

/// Names the lock of the local journal in `dir` under the running kernel, which gives it to one process at a time.
fn lock_id(dir: &Path) -> Option<String> {
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let dir = fs::metadata(dir).ok()?;
    Some(format!("{}/{}/{}", boot_id.trim(), dir.dev(), dir.ino()))
}

impl StoredJournals {
    /// Begins to take journals in the background. A gateway that `is_retired` only reports who serves them.
    pub fn start(
        prepared: PreparedStore,
        neighbours: Neighbours,
        is_retired: bool,
    ) -> prometheus::Result<Arc<Self>> {
        let journals = Arc::clone(&neighbours.journals);
        let environment = &journals.environment;
        let open = OpenJournals::default();
        let leaving = CancellationToken::new();
        let tasks = Tasks::new();
        let target = moves::Target {
            journals: Arc::clone(&journals),
            choice: Arc::clone(&prepared.choice),
            open: Arc::clone(&open),
            own_name: own_journal_name(&environment.config),
        };
        let stored = Arc::new(Self {
            recovery: target.start_recovery(&neighbours.local, &leaving, &tasks)?,
            neighbours,
            choice: Arc::clone(&prepared.choice),
            open: Arc::clone(&open),
            registries: JournalRegistries::default(),
            started_at: environment.clock.instant(),
            keeper: OnceLock::new(),
            start_problem: Mutex::default(),
            keeper_started: CancellationToken::new(),
            leaving,
            tasks,
        });
        if is_retired {
            stored.leaving.cancel();
        }
        let registry = &environment.registry;
        registry.register(Box::new(stored.registries.clone()))?;
        stored.register_gauges(registry)?;
        let local = &journals.local;
        local.share_room(Arc::new(move || live_bytes(&open, None)));
        let refusing = Arc::clone(&stored);
        let why_refusing = move || refusing.why_no_journal_accepts();
        readiness::fail_while_refusing(Arc::clone(local), why_refusing, environment);
        let starting = Arc::clone(&stored).start_keeper(prepared);
        stored.tasks.spawn_until_stopped("store: start", starting);
        Ok(stored)
    }

    fn environment(&self) -> &Environment {
        &self.neighbours.journals.environment
    }

    async fn start_keeper(self: Arc<Self>, prepared: PreparedStore) {
        let Environment {
            config,
            caches,
            clock,
            registry,
            ..
        } = self.environment();
        let holder = own_journal_name(config);
        let cluster = self.read_cluster().await;
        let settings = store::Settings {
            bucket: prepared.bucket,
            own_journal: holder.clone(),
            holder,
            cluster,
            caches: caches.clone(),
            interval: config.store.interval,
            compresses: config.store.compression == config::StoreCompression::Lz4,
            total_bytes: config.journal.total_bytes.0,
            is_retired: self.leaving.is_cancelled(),
            lock_id: lock_id(&config.journal_dir()),
        };
        let watching = self
            .recovery
            .watch_external(prepared.external, &settings)
            .await;
        let host = Arc::new(host::JournalHost(Arc::clone(&self)));
        let started = watching
            .and_then(|()| Keeper::start(settings, host, Arc::clone(clock), registry, &self.tasks));
        let keeper = match started {
            Ok(keeper) => self.keeper.get_or_init(|| keeper),
            Err(error) => {
                *self.start_problem.lock() = Some(error.to_string());
                return self.keeper_started.cancel();
            }
        };
        self.keeper_started.cancel();
        let noting = keeper.clone();
        self.tasks.spawn_until_stopped(
            "store: volume",
            async move { noting.note_used_volume().await },
        );
        self.choice.set_permit_rules(Box::new(keeper.clone()));
        let expecting = keeper.clone();
        self.choice
            .wait_while(Condition::new(move || expecting.expects_own_journal()));
        if self.leaving.is_cancelled() {
            keeper.leave();
        }
        let gives_up_at = clock.instant() + MAX_START_WAIT;
        let is_late = || keeper.had_own_cache() && clock.instant() >= gives_up_at;
        while !(is_late() || keeper.has_own_journal_failed() || self.choice.is_store_available()) {
            tokio::time::sleep(START_POLL).await;
        }
        self.choice.end_start();
    }

    /// Asks the API server for the cluster's UID until it answers.
    async fn read_cluster(&self) -> String {
        let namespaces: Api<Namespace> = Api::all(self.neighbours.client.clone());
        loop {
            let reading = namespaces.get_metadata(CLUSTER_NAMESPACE);
            let why = match tokio::time::timeout(CLUSTER_TIMEOUT, reading).await {
                Ok(Ok(namespace)) => return namespace.metadata.uid.unwrap_or_default(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the API server doesn't answer".to_owned(),
            };
            let problem = format!(
                "can't get the Namespace {CLUSTER_NAMESPACE}, whose UID says which cluster the journals belong to: {why}"
            );
            if self.start_problem.lock().replace(problem.clone()).is_none() {
                warn!("{problem}; trying again");
            }
            tokio::time::sleep(CLUSTER_RETRY).await;
        }
    }

    pub const fn recovery(&self) -> &Arc<Recovery> {
        &self.recovery
    }

    /// Returns the names of the journals that are known to be in the store, and the time at which those were all.
    pub fn journal_names(&self) -> (Vec<String>, Option<Instant>) {
        let keeper = self.keeper.get();
        keeper.map(Keeper::journal_names).unwrap_or_default()
    }

    pub fn open_journals(&self) -> Vec<Arc<ServedJournal>> {
        self.open.read().values().cloned().collect()
    }

    /// Waits until the store has refused this gateway's start, or the keeper has failed. A journal that fails closes alone.
    pub async fn wait_for_failure(&self) -> StoreFailure {
        let refused = async {
            self.keeper_started.cancelled().await;
            match self.keeper.get() {
                Some(keeper) => keeper.refused().await.to_string(),
                None => self.start_problem.lock().clone().unwrap_or_default(),
            }
        };
        tokio::select! {
            biased;
            task = self.tasks.wait_for_panic() => StoreFailure::Panicked(task),
            why = refused => StoreFailure::Refused(why),
        }
    }

    /// Hands all journals over while the gateway drains. Others download them during `delay`, the gateway's notice to
    /// load balancers. Its own journal goes last, after `draining` has answered the last request, and
    /// after the local journal's events have moved into it.
    pub async fn hand_over(&self, delay: Duration, draining: impl Future<Output = ()>) {
        self.leaving.cancel();
        let Some(keeper) = self.keeper.get() else {
            return draining.await;
        };
        keeper.leave();
        let releasing = async {
            if let Some(wait) = delay.checked_sub(CHECKPOINT_LEAD) {
                tokio::time::sleep(wait).await;
                keeper.request_checkpoints();
            }
            tokio::time::sleep(delay.min(CHECKPOINT_LEAD)).await;
            keeper.release_adopted().await;
        };
        tokio::join!(draining, releasing);
        self.recovery.empty_local_journal_at_stop().await;
        tokio::join!(keeper.release_all(), self.recovery.wait_for_release());
    }

    /// Clears the volume and stops the keeper, after [`StoredJournals::hand_over`].
    pub async fn stop(&self, grace: Duration) {
        self.clear_volume(grace / 2).await;
        // `stop` logs tasks that don't end; they are cut off with the process.
        self.tasks.stop(grace).await.ok();
    }
}

impl std::fmt::Debug for StoredJournals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredJournals").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for Neighbours {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Neighbours").finish_non_exhaustive()
    }
}
