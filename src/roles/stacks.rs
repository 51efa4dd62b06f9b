//! Runs a gateway's stored journals beside its local one: its own, and those that it adopts (ADR 0046).
//!
//! ```text
//!  store::Keeper ──open, close──▶ stored: a GatewayStack for each journal ──▶ ports for cores, admins and teams
//!   heads, leases                    └─ its own one ──offer──▶ JournalChoice ◀── each request
//! ```

mod metrics;
mod status;
mod stored;

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::Router;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::metrics::JournalRegistries;
use super::{
    base::ProcessContext,
    error::{Error, store_failed},
    ingress::{AdminTokens, GatewayStack, JournalPort, own_journal_name},
    journal_gate, spawn_until_stopped,
};
use base::{tasks::Tasks, time::Clock};
use config::{Config, SyncMode};
use gateway::{PreparedGateway, stack::JournalChoice};
use ops::{
    admin::journals::{JournalRouters, StoreSource},
    kube::sessions::Sessions,
};
use store::{Bucket, Keeper};

/// Time after which a gateway that has used the store before starts without it, so that an outage prevents no restart.
const MAX_START_WAIT: Duration = Duration::from_secs(30);

/// The Namespace whose UID names the cluster in each journal's head.
const CLUSTER_NAMESPACE: &str = "kube-system";

/// Time limit of a request for that Namespace, and the wait before the next.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(5);
const CLUSTER_RETRY: Duration = Duration::from_secs(1);

/// The store's client and keys, before any request to it.
pub(super) struct PreparedStore {
    bucket: Bucket,
    pub(super) choice: Arc<JournalChoice>,
}

/// The parts of the process that the stacks of stored journals join.
pub(super) struct Neighbours {
    pub(super) local: Arc<GatewayStack>,
    pub(super) journal_port: JournalPort,
    pub(super) tokens: AdminTokens,
    /// `None`: the gateway has no port for teams.
    pub(super) sessions: Option<Arc<Sessions>>,
    pub(super) client: Client,
}

/// The stored journals of one gateway.
pub(super) struct StoredStacks {
    config: Config,
    neighbours: Neighbours,
    choice: Arc<JournalChoice>,
    clock: Arc<dyn Clock>,
    /// The stacks that are open, by the journal's name. A journal reads this while it holds its own lock.
    open: OpenStacks,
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

type OpenStacks = Arc<RwLock<BTreeMap<String, Arc<GatewayStack>>>>;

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
    let location = store::Location {
        url: url.clone(),
        endpoint: settings.endpoint.clone(),
        ca_files: config.gateway.fetch_ca.iter().cloned().collect(),
    };
    let bucket = Bucket::open(&location, key_file).map_err(store_failed)?;
    let choice = Arc::new(JournalChoice::new(settings.mode));
    let gateway = gateway.choosing(Arc::clone(&choice));
    Ok((gateway, Some(PreparedStore { bucket, choice })))
}

/// Returns the sum of the bytes that the open stacks' journals still need, without that of the journal `except`.
fn live_bytes(open: &OpenStacks, except: Option<&str>) -> u64 {
    let open = open.read();
    let others = open
        .iter()
        .filter(|(name, _)| Some(name.as_str()) != except);
    others.map(|(_, stack)| stack.journal.live_bytes()).sum()
}

impl StoredStacks {
    /// Begins to take journals in the background. A gateway that `is_retired` only reports who serves them.
    pub(super) fn start(
        prepared: PreparedStore,
        neighbours: Neighbours,
        is_retired: bool,
        config: &Config,
        base: &ProcessContext,
    ) -> Result<Arc<Self>, Error> {
        let stacks = Arc::new(Self {
            config: config.clone(),
            neighbours,
            choice: prepared.choice,
            clock: Arc::clone(&base.clock),
            open: OpenStacks::default(),
            registries: JournalRegistries::default(),
            admin_routers: JournalRouters::default(),
            teams_routers: JournalRouters::default(),
            keeper: OnceLock::new(),
            start_problem: Mutex::default(),
            keeper_started: CancellationToken::new(),
            leaving: CancellationToken::new(),
            tasks: Tasks::new(),
        });
        if is_retired {
            stacks.leaving.cancel();
        }
        base.registry
            .register(Box::new(stacks.registries.clone()))?;
        stacks.register_gauges(&base.registry)?;
        let (local, open) = (&stacks.neighbours.local.journal, Arc::clone(&stacks.open));
        local.share_room(Arc::new(move || live_bytes(&open, None)));
        let refusing = Arc::clone(&stacks);
        journal_gate::fail_while_refusing(
            Arc::clone(local),
            move || refusing.why_no_journal_accepts(),
            config,
            base,
        );
        let starting = Arc::clone(&stacks).start_keeper(prepared.bucket, base.registry.clone());
        spawn_until_stopped(&stacks.tasks, "store: start", starting);
        Ok(stacks)
    }

    async fn start_keeper(self: Arc<Self>, bucket: Bucket, registry: prometheus::Registry) {
        let config = &self.config;
        let holder = own_journal_name(config);
        let cluster = self.read_cluster().await;
        let settings = store::Settings {
            bucket,
            own_journal: holder.clone(),
            holder,
            cluster,
            cache_dir: config.store_cache_dir(),
            interval: config.store.interval,
            total_bytes: config.journal.total_bytes.0,
            is_retired: self.leaving.is_cancelled(),
        };
        let host = Arc::new(stored::StackHost(Arc::clone(&self)));
        let clock = Arc::clone(&self.clock);
        let keeper = match Keeper::start(settings, host, clock, &registry, &self.tasks) {
            Ok(keeper) => self.keeper.get_or_init(|| keeper),
            Err(error) => {
                *self.start_problem.lock() = Some(error.to_string());
                return self.keeper_started.cancel();
            }
        };
        self.keeper_started.cancel();
        self.choice
            .wait_while(self.watch_for_trouble(keeper.clone()));
        if self.leaving.is_cancelled() {
            keeper.leave();
        }
        if keeper.had_own_cache() {
            tokio::time::sleep(MAX_START_WAIT).await;
            self.choice.end_start();
        }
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

    /// Returns the function that gives the store's status, for the ports.
    fn status_source(self: &Arc<Self>) -> StoreSource {
        let stacks = Arc::clone(self);
        Arc::new(move || stacks.status())
    }

    /// Returns the routes below `/journals` of the port for teams.
    pub(super) fn teams_routes(self: &Arc<Self>, sessions: Arc<Sessions>) -> Router {
        page::journal_routes_for_teams(self.teams_routers.clone(), self.status_source(), sessions)
    }

    pub(super) fn open_stacks(&self) -> Vec<Arc<GatewayStack>> {
        self.open.read().values().cloned().collect()
    }

    /// Waits until the store has refused this gateway's start, or the keeper has failed. A stack that fails closes alone.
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
    /// load balancers. Its own journal goes last, after `draining` has answered the last request.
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
        keeper.release_all().await;
    }
}

impl std::fmt::Debug for StoredStacks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredStacks").finish_non_exhaustive()
    }
}

/// Waits until `stacks` have failed; for ever without a store.
pub(super) async fn wait_for_failure(stacks: Option<&StoredStacks>) -> Error {
    match stacks {
        Some(stacks) => stacks.wait_for_failure().await,
        None => std::future::pending().await,
    }
}

/// Runs `draining`, and with a store hands the journals over meanwhile: see [`StoredStacks::hand_over`].
pub(super) async fn drain(
    stacks: Option<&StoredStacks>,
    delay: Duration,
    draining: impl Future<Output = ()>,
) {
    match stacks {
        Some(stacks) => stacks.hand_over(delay, draining).await,
        None => draining.await,
    }
}

/// Stops the keeper, after [`drain`].
pub(super) async fn stop(stacks: Option<&StoredStacks>, grace: Duration) {
    if let Some(stacks) = stacks {
        // `stop` logs tasks that don't end; they are cut off with the process.
        stacks.tasks.stop(grace).await.ok();
    }
}

/// Returns the admin port's routes of all journals: the local one's at the root, and stored ones' below `/journals`.
pub(super) fn admin_routes(
    stacks: Option<&Arc<StoredStacks>>,
    local: &GatewayStack,
    tokens: &AdminTokens,
    config: &Config,
) -> Router {
    let routes = local.routes(tokens, stacks.map(StoredStacks::status_source), config);
    let of_stored = stacks.map(|stacks| stacks.admin_routers.routes(stacks.status_source()));
    routes.merge(of_stored.unwrap_or_default())
}
