//! Runs a gateway's stored journals beside its local one: its own, and those that it adopts (ADR 0046).
//!
//! ```text
//!  store::Keeper ──open, close──▶ host: a ServedJournal for each ──▶ ports for cores, admins and teams
//!   heads, leases                   └─ the gateway's own one ──▶ JournalChoice ◀── each request
//! ```

mod host;
mod metrics;
mod moves;
mod status;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::Router;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use parking_lot::{Mutex, RwLock};
use secrecy::ExposeSecret as _;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::metrics::JournalRegistries;
use super::{
    base::ProcessContext,
    error::{Error, store_failed},
    ingress::{AdminTokens, Ingress, JournalPort, own_journal_name},
    journal_gate,
    served_journal::ServedJournal,
    spawn_until_stopped,
};
use base::{condition::Condition, tasks::Tasks, time::Clock};
use config::{Config, SyncMode};
use gateway::{PreparedGateway, journals::JournalChoice};
use ops::{
    admin::journals::{JournalRouters, StoreSource},
    kube::sessions::Sessions,
};
use recovery::Recovery;
use store::{Bucket, Keeper};

/// Time after which a gateway that has used the store before starts without it, so that an outage prevents no restart.
const MAX_START_WAIT: Duration = Duration::from_secs(30);

/// Interval at which a starting gateway looks whether its own journal has turned out to be damaged.
const START_POLL: Duration = Duration::from_millis(250);

/// The Namespace whose UID names the cluster in each journal's head.
const CLUSTER_NAMESPACE: &str = "kube-system";

/// Time limit of a request for that Namespace, and the wait before the next.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);
const CLUSTER_RETRY: Duration = Duration::from_secs(1);

/// The store's client and keys, before any request to it.
pub(super) struct PreparedStore {
    bucket: Bucket,
    external: BTreeMap<String, Bucket>,
    pub(super) choice: Arc<JournalChoice>,
}

/// The parts of the process that stored journals join.
pub(super) struct Neighbours {
    pub(super) ingress: Arc<Ingress>,
    pub(super) journal_port: JournalPort,
    pub(super) tokens: AdminTokens,
    /// `None`: the gateway has no port for teams.
    pub(super) sessions: Option<Arc<Sessions>>,
}

/// The stored journals of one gateway.
pub(super) struct StoredJournals {
    config: Config,
    neighbours: Neighbours,
    choice: Arc<JournalChoice>,
    clock: Arc<dyn Clock>,
    /// The journals that are open, by name. A journal reads this while it holds its own lock.
    open: OpenJournals,
    recovery: Arc<Recovery>,
    registries: JournalRegistries,
    admin_routers: JournalRouters,
    teams_routers: JournalRouters,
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

/// Reads the store's keys, so that mistakes show before anything starts, and makes `gateway` choose between its
/// journals. `None`: it has no store.
pub(super) fn prepare(
    config: &Config,
    gateway: PreparedGateway,
) -> Result<(PreparedGateway, Option<PreparedStore>), Error> {
    let settings = &config.store;
    let (Some(url), Some(key_file)) = (&settings.url, &settings.key_file) else {
        return Ok((gateway, None));
    };
    if config.journal.sync != SyncMode::Durable {
        let why = "--journal-sync (ZEN_FABRIC_JOURNAL_SYNC) turns syncing off, so nothing would be uploaded: unset it";
        return Err(store_failed(why));
    }
    let login = config.gateway.egress_proxy_auth.as_ref();
    let location = store::Location {
        url: url.clone(),
        endpoint: settings.endpoint.clone(),
        ca_files: config.gateway.fetch_ca.iter().cloned().collect(),
        proxy: config.gateway.egress_proxy.clone(),
        proxy_login: login.map(|it| base::secret::trimmed(it.expose_secret()).to_owned().into()),
    };
    let bucket = Bucket::open(&location, key_file).map_err(store_failed)?;
    let choice = Arc::new(JournalChoice::new(settings.mode));
    let gateway = gateway.choosing(Arc::clone(&choice));
    let prepared = PreparedStore {
        bucket,
        external: moves::open_external(settings, &location, key_file)?,
        choice,
    };
    Ok((gateway, Some(prepared)))
}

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
    pub(super) fn start(
        prepared: PreparedStore,
        neighbours: Neighbours,
        is_retired: bool,
        config: &Config,
        base: &ProcessContext,
    ) -> Result<Arc<Self>, Error> {
        let (open, leaving, tasks) = (
            OpenJournals::default(),
            CancellationToken::new(),
            Tasks::new(),
        );
        let target = moves::Target::new(&prepared.choice, &open, &neighbours.ingress, config);
        let stored = Arc::new(Self {
            recovery: target.start_recovery(config, &leaving, &tasks, base)?,
            config: config.clone(),
            neighbours,
            choice: Arc::clone(&prepared.choice),
            clock: Arc::clone(&base.clock),
            open,
            registries: JournalRegistries::default(),
            admin_routers: JournalRouters::default(),
            teams_routers: JournalRouters::default(),
            keeper: OnceLock::new(),
            start_problem: Mutex::default(),
            keeper_started: CancellationToken::new(),
            leaving,
            tasks,
        });
        if is_retired {
            stored.leaving.cancel();
        }
        base.registry
            .register(Box::new(stored.registries.clone()))?;
        stored.register_gauges(&base.registry)?;
        let (local, open) = (
            &stored.neighbours.ingress.local.wal,
            Arc::clone(&stored.open),
        );
        local.share_room(Arc::new(move || live_bytes(&open, None)));
        let refusing = Arc::clone(&stored);
        journal_gate::fail_while_refusing(
            Arc::clone(local),
            move || refusing.why_no_journal_accepts(),
            config,
            base,
        );
        let starting = Arc::clone(&stored).start_keeper(prepared, base.registry.clone());
        spawn_until_stopped(&stored.tasks, "store: start", starting);
        Ok(stored)
    }

    async fn start_keeper(
        self: Arc<Self>,
        prepared: PreparedStore,
        registry: prometheus::Registry,
    ) {
        let config = &self.config;
        let holder = own_journal_name(config);
        let cluster = self.read_cluster().await;
        let settings = store::Settings {
            bucket: prepared.bucket,
            own_journal: holder.clone(),
            holder,
            cluster,
            caches: store::CacheFolders::at(&config.store_cache_dir()),
            interval: config.store.interval,
            total_bytes: config.journal.total_bytes.0,
            is_retired: self.leaving.is_cancelled(),
            lock_id: lock_id(&config.journal_dir()),
        };
        let watching = self
            .recovery
            .watch_external(prepared.external, &settings)
            .await;
        let host = Arc::new(host::JournalHost(Arc::clone(&self)));
        let clock = Arc::clone(&self.clock);
        let started =
            watching.and_then(|()| Keeper::start(settings, host, clock, &registry, &self.tasks));
        let keeper = match started {
            Ok(keeper) => self.keeper.get_or_init(|| keeper),
            Err(error) => {
                *self.start_problem.lock() = Some(error.to_string());
                return self.keeper_started.cancel();
            }
        };
        self.keeper_started.cancel();
        let expecting = keeper.clone();
        self.choice
            .wait_while(Condition::new(move || expecting.expects_own_journal()));
        if self.leaving.is_cancelled() {
            keeper.leave();
        }
        let gives_up_at = self.clock.instant() + MAX_START_WAIT;
        let is_late = || keeper.had_own_cache() && self.clock.instant() >= gives_up_at;
        while !(is_late() || keeper.has_own_journal_failed() || self.choice.is_store_available()) {
            tokio::time::sleep(START_POLL).await;
        }
        self.choice.end_start();
    }

    /// Asks the API server for the cluster's UID until it answers.
    async fn read_cluster(&self) -> String {
        let namespaces: Api<Namespace> = Api::all(self.neighbours.ingress.client.clone());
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

    /// Returns the function that gives the store's status, for the ports.
    fn status_source(self: &Arc<Self>) -> StoreSource {
        let stored = Arc::clone(self);
        Arc::new(move || stored.status())
    }

    /// Returns the routes below `/journals` of the port for teams.
    pub(super) fn teams_routes(self: &Arc<Self>, sessions: Arc<Sessions>) -> Router {
        page::journal_routes_for_teams(self.teams_routers.clone(), self.status_source(), sessions)
    }

    pub(super) fn open_journals(&self) -> Vec<Arc<ServedJournal>> {
        self.open.read().values().cloned().collect()
    }

    /// Waits until the store has refused this gateway's start, or the keeper has failed. A journal that fails closes alone.
    async fn wait_for_failure(&self) -> Error {
        let refused = async {
            self.keeper_started.cancelled().await;
            match self.keeper.get() {
                Some(keeper) => store_failed(keeper.refused().await),
                None => store_failed(self.start_problem.lock().clone().unwrap_or_default()),
            }
        };
        tokio::select! {
            biased;
            task = self.tasks.wait_for_panic() => Error::Panicked(task),
            error = refused => error,
        }
    }

    /// Hands all journals over while the gateway drains. Others download them during `delay`, the gateway's notice to
    /// load balancers. Its own journal goes last, after `draining` has answered the last request, and
    /// after the local journal's events have moved into it.
    async fn hand_over(&self, delay: Duration, draining: impl Future<Output = ()>) {
        self.leaving.cancel();
        let Some(keeper) = self.keeper.get() else {
            return draining.await;
        };
        keeper.leave();
        let releasing = async {
            tokio::time::sleep(delay).await;
            keeper.release_adopted().await;
        };
        tokio::join!(draining, releasing);
        self.recovery.empty_local_journal_at_stop().await;
        tokio::join!(keeper.release_all(), self.recovery.wait_for_release());
    }
}

impl std::fmt::Debug for StoredJournals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredJournals").finish_non_exhaustive()
    }
}

/// Waits until the `stored` journals have failed; for ever without a store.
pub(super) async fn wait_for_failure(stored: Option<&StoredJournals>) -> Error {
    match stored {
        Some(stored) => stored.wait_for_failure().await,
        None => std::future::pending().await,
    }
}

/// Runs `draining`, and with a store hands the journals over meanwhile: see [`StoredJournals::hand_over`].
pub(super) async fn drain(
    stored: Option<&StoredJournals>,
    delay: Duration,
    draining: impl Future<Output = ()>,
) {
    match stored {
        Some(stored) => stored.hand_over(delay, draining).await,
        None => draining.await,
    }
}

/// Stops the keeper, after [`drain`].
pub(super) async fn stop(stored: Option<&StoredJournals>, grace: Duration) {
    if let Some(stored) = stored {
        // `stop` logs tasks that don't end; they are cut off with the process.
        stored.tasks.stop(grace).await.ok();
    }
}

/// Returns the admin port's routes of all journals: the local one's at the root, and stored ones' below `/journals`.
pub(super) fn admin_routes(
    stored: Option<&Arc<StoredJournals>>,
    ingress: &Ingress,
    tokens: &AdminTokens,
    config: &Config,
) -> Router {
    let routes = ingress.local.routes(
        ingress,
        tokens,
        stored.map(StoredJournals::status_source),
        config,
    );
    let of_stored = stored.map(|stored| {
        let (client, fleet) = (ingress.client.clone(), &config.fleet);
        let announcements = recovery::Announcements::new(client, &fleet.namespace, &fleet.name);
        let of_recovery = stored.recovery.routes(tokens.admin.clone(), announcements);
        let of_journals = stored.admin_routers.routes(stored.status_source());
        of_journals.merge(of_recovery)
    });
    routes.merge(of_stored.unwrap_or_default())
}
