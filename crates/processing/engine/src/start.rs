//! Starts, controls and stops the engine, which turns events into Observations.
//!
//! ```text
//!  attach, own, release, … ──▶ owned ──▶ each log (attached) ──▶ a queue per Ingestor ──▶ writer
//!  watch ──▶ today's Ingestors ──▶ pace, status                     report ──▶ status writes
//! ```
//!
//! An engine that was just started owns nothing and starts no effect: who it is, which logs there
//! are, which buckets are its own and whether the gate is open is said through its [`Handle`]. All
//! of that takes effect at once and waits for nothing; what comes of it is reported as [`Notice`]s.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use kube::Client;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use super::owned::Notice;
pub use controllers::JournalRole;

use crate::retention;
use admin::fleet::StoredObservations;
use api::ingestor::{Followers, Missing, followers};
use base::{Bucket, Epoch, Holder, LogId, tasks::Tasks, time::Clock};
use controllers::Context;
use ops::ready::{Gate, Readiness};
use reports::Source;
use resources::observation_limit::DecisionLease;

use super::{
    closed_endpoints::ClosedEndpoints,
    context, follow, load,
    log::{GatewayJournal, RoleSource},
    owned::OwnedBuckets,
    ownership, report,
    shared::Shared,
    standby, storage, watch,
};
use remote::contacts::Contacts;

/// Names of the readiness gates: the first list of Ingestors is complete, and events can be processed.
pub const GATES: [&str; 2] = ["ingestors", "events"];

/// Capacity of the channel of notices. Further ones, a few for each bucket, wait where they can still be withdrawn.
const NOTICE_CAPACITY: usize = 1;

#[derive(Clone, Debug)]
pub struct Options {
    /// UID of this core's Pod, which statuses name beside the core's name.
    pub pod_uid: String,
    /// Seed for the random part of the waits between retries. Any number will do.
    pub seed: u64,
    /// Maximum number of writes of Ingestors' statuses a second.
    pub status_writes_per_second: u32,
    /// How often to look for Observations whose TTL has expired.
    pub sweep_every: Duration,
    /// Number of stored Observations from which on the namespaces with the most of them wait.
    pub max_observations: u64,
    /// Origin of `max_observations`; `None` if the user hasn't set it.
    pub max_observations_origin: Option<config::Origin>,
    /// Lease that records whether an upgraded cluster keeps a more generous limit. `None`: the limit applies as it is.
    pub limit_lease: Option<DecisionLease>,
    /// True for a core of `zen-fabric dev` on a real cluster.
    pub is_trial: bool,
}

impl Options {
    /// Returns the engine's options for a configuration, in the Pod with this UID.
    #[must_use]
    pub const fn from_config(engine: &config::Engine, pod_uid: String, seed: u64) -> Self {
        Self {
            pod_uid,
            seed,
            status_writes_per_second: engine.status_writes_per_second,
            sweep_every: engine.sweep_interval,
            max_observations: engine.max_observations,
            max_observations_origin: engine.max_observations_origin,
            limit_lease: None,
            is_trial: false,
        }
    }

    /// Returns the default options for processing events on a core, in the Pod with this UID.
    #[must_use]
    pub fn new(pod_uid: String, seed: u64) -> Self {
        Self::from_config(&config::Engine::default(), pod_uid, seed)
    }
}

#[derive(Clone)]
pub struct Ports {
    /// Kubernetes client that the engine uses. It must not retry by itself: the engine does.
    pub client: Client,
    pub clock: Arc<dyn Clock>,
}

impl std::fmt::Debug for Ports {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ports").finish_non_exhaustive()
    }
}

/// Reason why this core can't begin to process events. Nothing runs then.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("register the engine's metrics")]
    Metrics(#[from] prometheus::Error),
}

/// Turns the events in the gateways' journals into Observations.
#[derive(Clone, Copy, Debug)]
pub struct Engine;

/// Controls the processing of events on this core. All clones control the same.
#[derive(Clone, Debug)]
pub struct Handle {
    shared: Arc<Shared>,
    tasks: Tasks,
    notices: Arc<Mutex<Option<mpsc::Receiver<Vec<Notice>>>>>,
}

impl Engine {
    /// Starts the part of a core that processes events, with the client and clock in `ports`. It owns no bucket yet.
    ///
    /// Processing and `readiness` wait for the first list of Ingestors, since that has their rate limits.
    ///
    /// # Errors
    /// The metrics can't be registered.
    pub fn start(
        options: Options,
        ports: Ports,
        registry: &Registry,
        readiness: &Readiness,
        tasks: &Tasks,
    ) -> Result<Handle, Error> {
        let stop = tasks.token().child_token();
        let shared = Arc::new(Shared::new(&options, &ports, registry, stop)?);
        registry.register(Box::new(ClosedEndpoints::new(&shared)?))?;
        let context = context::spawn(&shared, ports.client, &options, registry, tasks)?;
        let (sender, notices) = mpsc::channel(NOTICE_CAPACITY);
        let handle = Handle {
            shared,
            tasks: tasks.clone(),
            notices: Arc::new(Mutex::new(Some(notices))),
        };
        handle.spawn_tasks(&options, context, readiness, sender);
        Ok(handle)
    }
}

impl Handle {
    /// Runs a task of the engine, which is dropped wherever it waits when the engine stops.
    fn spawn(&self, name: &'static str, task: impl Future + Send + 'static) {
        let stop = self.shared.stop.clone();
        self.tasks.spawn(name, async move {
            stop.run_until_cancelled(Box::pin(task)).await;
        });
    }

    fn spawn_tasks(
        &self,
        options: &Options,
        context: Arc<Context>,
        readiness: &Readiness,
        notices: mpsc::Sender<Vec<Notice>>,
    ) {
        let (shared, client) = (|| Arc::clone(&self.shared), || context.client.clone());
        let [list_gate, events_gate] = GATES.map(|name| readiness.gate(name));
        let ingestors = watch::sync_ingestors(shared(), client(), list_gate);
        self.spawn("engine: ingestors", ingestors);
        let namespaces = watch::sync_namespaces(shared(), client());
        self.spawn("engine: namespaces", namespaces);
        let readiness = report_readiness(shared(), events_gate);
        self.tasks.spawn("engine: events", readiness);
        self.spawn("engine: load", load::run(shared()));
        self.spawn("engine: storage", storage::run(shared()));
        if let Some(plan) = storage::LimitPlan::of(options) {
            let decision = storage::apply_decision(shared(), client(), plan);
            self.spawn("engine: storage limit", decision);
        }
        let shared_census = options
            .limit_lease
            .clone()
            .map(|lease| retention::SharedCensus {
                client: client(),
                lease,
            });
        self.spawn("engine: releases", enforce_release_deadlines(shared()));
        self.spawn("engine: standby", standby::run(shared()));
        let statuses = report::run(
            shared(),
            Arc::clone(&context),
            options.status_writes_per_second,
        );
        self.spawn("engine: status", statuses);
        let sweeper = retention::Sweeper::new(
            self.shared.writer.clone(),
            shared(),
            context,
            self.shared.metrics.clone(),
            Arc::clone(&self.shared.limiter),
            Arc::clone(&self.shared.refused_states),
        );
        let sweeps = retention::run(
            sweeper.sharing(shared_census),
            options.sweep_every,
            self.stopped(),
        );
        self.tasks.spawn("engine: retention", sweeps);
        let notices = ownership::forward_notices(shared(), notices);
        self.spawn("engine: notices", notices);
    }
}

/// Opens the readiness gate `events` when events can be processed, and shuts it when the engine drains or stops.
async fn report_readiness(shared: Arc<Shared>, gate: Gate) {
    gate.shut("waiting for the list of Ingestors");
    if !shared.wait_for_ingestors().await {
        return;
    }
    gate.open();
    tokio::select! {
        () = shared.stop.cancelled() => {}
        () = shared.draining.cancelled() => {}
    }
    gate.shut("no events are taken any more");
}

/// Connections to the API server that a new core opens ahead of a takeover. More would only burden the server.
const WARM_CONNECTIONS: usize = 4;

/// Time limit for opening them. Handshakes take milliseconds, and a slow server is no reason to keep the core waiting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for each journal's highest epoch. A leader that has lost the `ShardMap` waits longer in total.
const EPOCH_TIMEOUT: Duration = Duration::from_millis(400);

/// How often to check whether a release has waited long enough for an unreachable journal: a tenth of that wait.
const RELEASE_CHECK_EVERY: Duration = Duration::from_millis(100);

/// Enforces the deadline for handing buckets over: while any release waits for a journal, polls for overdue ones.
async fn enforce_release_deadlines(shared: Arc<Shared>) -> ! {
    loop {
        shared.release_started.notified().await;
        // The call returns whether any release is still under way.
        while shared.expire_releases() {
            tokio::time::sleep(RELEASE_CHECK_EVERY).await;
        }
    }
}

impl Handle {
    /// Sets this core's identity as an owner of buckets; `None`: it has none, and may own nothing. Drops all buckets at
    /// once, and subscribes to the journals anew under that identity.
    pub fn set_holder(&self, holder: Option<Holder>) {
        self.shared.set_holder(holder);
    }

    /// Sets the region that notices about failing deliveries name. Call it before this core owns a bucket.
    pub fn set_region(&self, region: &str) {
        let mut own = self.shared.region.lock();
        region.clone_into(&mut own);
    }

    /// Lets ordered events wait for the journals and gateways of which only other gateways tell.
    pub fn set_contacts(&self, contacts: Arc<Contacts>) {
        self.shared.contacts.get_or_init(|| contacts);
    }

    /// Returns whether this core still lets the ordered events of a Destination pass, and no other core does yet.
    #[must_use]
    pub fn coordinates_order(&self) -> bool {
        self.shared
            .pacer
            .coordinates_order(self.shared.clock.instant())
    }

    /// Begins to use a gateway's journal, and claims all owned buckets in it. Replaces a journal with the same id.
    pub fn attach(&self, source: Arc<dyn Source>) {
        self.attach_as(source, JournalRole::default);
    }

    /// Does what [`Handle::attach`] does, for a journal whose gateway may have several. Only the flags of its `role`
    /// may change.
    pub fn attach_as(
        &self,
        source: Arc<dyn Source>,
        role: impl Fn() -> JournalRole + Send + Sync + 'static,
    ) {
        let (role, Shared { journals, stop, .. }) = (RoleSource(Box::new(role)), &*self.shared);
        let journal = Arc::new(GatewayJournal::new(source, role, journals, stop));
        self.detach(journal.id);
        self.shared.journals.attach(Arc::clone(&journal));
        let following = follow::run(Arc::clone(&self.shared), journal, self.tasks.clone());
        self.tasks.spawn("engine: log", following);
    }

    /// Stops using the journal of a gateway that has left. Work on its events that is under way is abandoned.
    pub fn detach(&self, journal: LogId) {
        if let Some(journal) = self
            .shared
            .journals
            .detach(journal, self.shared.clock.instant())
        {
            self.shared.detach_journal(&journal);
        }
    }

    /// Makes this core the owner of these buckets, and claims them in each journal with one request. For a bucket that
    /// it owns already, a higher epoch replaces the present one without a pause, and any other is ignored.
    pub fn own(&self, buckets: &[(Bucket, Epoch)]) {
        self.shared
            .update_buckets(buckets, |owned, (bucket, epoch)| {
                owned.acquire(bucket, epoch)
            });
        self.shared.wake_subscribers();
    }

    /// Starts a graceful release of these buckets, and returns at once. Writes in flight finish, their outcomes are
    /// stored, Destinations write their last statuses, and [`Notice::Released`] follows unless the bucket is dropped
    /// first. The release gives up on an unreachable journal after 1 s, and on a silent one after 2 s. Unfinished
    /// events stay in the journal.
    pub fn release(&self, buckets: &[(Bucket, Epoch)]) {
        let now = self.shared.clock.instant();
        let release = |owned: &mut OwnedBuckets, (bucket, epoch)| owned.release(bucket, epoch, now);
        self.shared.update_buckets(buckets, release);
        self.shared.release_started.notify_one();
    }

    /// Abandons buckets at once: nothing new begins on them, and nothing under way is waited for.
    pub fn drop_buckets(&self, buckets: &[Bucket]) {
        self.shared
            .update_buckets(buckets, OwnedBuckets::drop_bucket);
    }

    /// Opens or shuts the write gate. While it is shut, as after the start, no API write, claim or commit begins. Calls
    /// under way are finished, and reading goes on.
    pub fn gate(&self, open: bool) {
        let set = |is_open: &mut bool| std::mem::replace(is_open, open) != open;
        let has_changed = self.shared.write_gate.send_if_modified(set);
        if has_changed {
            self.shared.metrics.gate.set(i64::from(open));
            info!(open, "the write gate has moved");
        }
    }

    /// Sets the buckets that this core would take over next, so that their Ingestors' specs are compiled ahead.
    pub fn standby(&self, buckets: Vec<Bucket>) {
        self.shared.standby.set(buckets);
    }

    /// Takes the receiver of this core's notices. There is only one: `None` if it was taken before.
    #[must_use]
    pub fn notices(&self) -> Option<mpsc::Receiver<Vec<Notice>>> {
        self.notices.lock().take()
    }

    /// Opens connections to the API server, to spare the first writes after a takeover a handshake. Takes up to 2 s.
    pub async fn connect(&self) {
        let observations = self.shared.writer.observations().clone();
        let (connected, done) = oneshot::channel();
        // Connect on the engine's own runtime, where the connections are used.
        self.tasks.spawn("engine: connections", async move {
            let connecting = observations.connect(WARM_CONNECTIONS);
            drop(timeout(CONNECT_TIMEOUT, connecting).await);
            // The send fails only if the caller has stopped waiting.
            connected.send(()).ok();
        });
        // An error means that the task is gone, since the process ends.
        drop(done.await);
    }

    /// Waits until the first list of Ingestors is complete, or the engine has stopped.
    pub async fn listed(&self) {
        self.shared.wait_for_ingestors().await;
    }

    /// Returns how many events wait in the owned buckets, as last reported, without long-unreachable gateways.
    #[must_use]
    pub fn backlog(&self) -> u64 {
        let owned_buckets = self.shared.owned_buckets();
        let backlogs = self.shared.journals.backlogs(self.shared.clock.instant());
        let owned = backlogs
            .iter()
            .filter(|(uid, _)| owned_buckets.contains_key(&Bucket::of(uid)));
        owned.map(|(_, events)| events).sum()
    }

    /// Returns how many Observations the cluster has, and from which number on events wait.
    #[must_use]
    pub fn observations(&self) -> StoredObservations {
        self.shared.quota.usage()
    }

    /// Returns the gateways that can't be reached although they have unfinished events, according to the statuses.
    #[must_use]
    pub fn missing(&self) -> Vec<Missing> {
        self.shared.missing_gateways()
    }

    /// Summarises, from their statuses, the Ingestors that follow Kubernetes objects or logs instead of a webhook.
    #[must_use]
    pub fn followers(&self) -> Followers {
        let ingestors = self.shared.ingestors.all();
        followers(ingestors.iter().map(|(_, ingestor)| &**ingestor))
    }

    /// Collects the highest epochs (fencing tokens) in use: one from each journal that answers, and one from the
    /// Ingestors' statuses. A lost `ShardMap` is rebuilt with epochs above them. Waits for the first list of Ingestors.
    pub async fn survey(&self) -> Vec<Epoch> {
        let journals = self.shared.journals.all();
        let requests = journals
            .iter()
            .map(|journal| journal.queues.highest_epoch());
        let answers = join_all(requests.map(|request| timeout(EPOCH_TIMEOUT, request))).await;
        let answers_in_time = answers.into_iter().filter_map(Result::ok);
        let mut epochs: Vec<Epoch> = answers_in_time.flatten().collect();
        if self.shared.wait_for_ingestors().await {
            let ingestors = self.shared.ingestors.all().into_iter();
            let status_epochs = ingestors.filter_map(|(_, ingestor)| {
                let owner = ingestor.status.as_ref()?.owner.as_ref()?;
                u64::try_from(owner.epoch).ok()
            });
            epochs.extend(status_epochs.max().map(Epoch));
        }
        epochs
    }

    /// Makes this core the sole owner of all buckets, above every stored epoch, and opens its write gate. For tests.
    #[cfg(feature = "testing")]
    pub async fn alone(&self, pod: &str) {
        let highest_stored = self.survey().await.into_iter().max().unwrap_or_default();
        let epoch = Epoch(highest_stored.0.saturating_add(1));
        let holder = Holder(format!("{pod}#{}", epoch.0).into());
        self.shared.set_holder(Some(holder));
        self.gate(true);
        let buckets = (0..base::BUCKETS).map(|number| (Bucket(number), epoch));
        self.own(&buckets.collect::<Vec<_>>());
    }

    /// Takes no new events, finishes what is in flight, stores the outcomes, and stops within `deadline`. Other events
    /// stay in the journal for the next owner. Returns whether all that was in flight is finished.
    pub async fn drain(&self, deadline: Duration) -> bool {
        self.shared.draining.cancel();
        let is_drained = timeout(deadline, self.wait_until_idle()).await.is_ok();
        if is_drained {
            info!("engine drained");
        } else {
            let queues = self.shared.running_queues.len();
            warn!(
                queues,
                "engine stopped before all that was in flight was finished; the journal has it"
            );
        }
        self.shared.stop.cancel();
        is_drained
    }

    /// Returns a token that is cancelled when the engine stops: it was told to, or the local journal has closed.
    #[must_use]
    pub fn stopped(&self) -> CancellationToken {
        self.shared.stop.clone()
    }

    async fn wait_until_idle(&self) {
        // Nothing signals the end of the last queue or hold, so this polls.
        let mut tick = tokio::time::interval(Duration::from_millis(5));
        let shared = &self.shared;
        let is_busy = || shared.running_queues.len() > 0 || shared.owned.lock().has_holds();
        while is_busy() && !shared.stop.is_cancelled() {
            tick.tick().await;
        }
    }
}
