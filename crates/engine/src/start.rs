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
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use super::owned::Notice;

use crate::retention;
use api::ingestor::{Followers, Missing, followers};
use base::{Bucket, Epoch, Holder, LogId, tasks::Tasks, time::Clock};
use controllers::Context;
use journal::Source;
use ops::{
    admin::fleet::StoredObservations,
    ready::{Gate, Readiness},
};

use super::{
    closed_endpoints::ClosedEndpoints, context, follow, load, log::Log, ownership, report,
    shared::Shared, standby, storage, watch,
};

/// Names of the conditions without which this process doesn't report that it is ready: the first list of Ingestors
/// is complete, and events can be processed.
pub const GATES: [&str; 2] = ["ingestors", "events"];

/// Number of messages with reports, such as that a bucket was released, that the channel to the `coordination`
/// crate holds. It is one: other reports, at most a few for each bucket, wait where they can still be withdrawn.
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
    /// The metrics about processing events are registered already.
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
    /// Starts the part of a core that processes events. It owns no bucket yet.
    ///
    /// The gate `ingestors` opens when the first list of Ingestors is complete; before that no
    /// event is worked on, since its pace isn't known.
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
        let pod_uid = options.pod_uid.clone();
        let context = context::spawn(&shared, ports.client, pod_uid, registry, tasks)?;
        let (to, notices) = mpsc::channel(NOTICE_CAPACITY);
        spawn(options, context, &shared, readiness, tasks);
        let sending = ownership::forward_notices(Arc::clone(&shared), to);
        spawn_until_stopped("engine: notices", sending, &shared, tasks);
        Ok(Handle {
            shared,
            tasks: tasks.clone(),
            notices: Arc::new(Mutex::new(Some(notices))),
        })
    }
}

/// Runs a task of the engine, which is dropped wherever it waits when the engine stops.
fn spawn_until_stopped(
    name: &'static str,
    task: impl Future + Send + 'static,
    shared: &Shared,
    tasks: &Tasks,
) {
    let stop = shared.stop.clone();
    tasks.spawn(name, async move {
        stop.run_until_cancelled(Box::pin(task)).await;
    });
}

fn spawn(
    options: Options,
    context: Arc<Context>,
    shared: &Arc<Shared>,
    readiness: &Readiness,
    tasks: &Tasks,
) {
    let [list, events] = GATES.map(|name| readiness.gate(name));
    let watching = watch::sync_ingestors(Arc::clone(shared), context.client.clone(), list);
    spawn_until_stopped("engine: ingestors", watching, shared, tasks);
    let watching = watch::sync_namespaces(Arc::clone(shared), context.client.clone());
    spawn_until_stopped("engine: namespaces", watching, shared, tasks);
    tasks.spawn("engine: events", hold_readiness(Arc::clone(shared), events));
    let load = load::run(Arc::clone(shared));
    spawn_until_stopped("engine: load", load, shared, tasks);
    let storage = storage::run(Arc::clone(shared));
    spawn_until_stopped("engine: storage", storage, shared, tasks);
    let reporting = storage::report_to_gateways(Arc::clone(shared));
    spawn_until_stopped("engine: storage report", reporting, shared, tasks);
    let releases = expedite_releases(Arc::clone(shared));
    spawn_until_stopped("engine: releases", releases, shared, tasks);
    let standby = standby::run(Arc::clone(shared));
    spawn_until_stopped("engine: standby", standby, shared, tasks);
    let writes = options.status_writes_per_second;
    let reporting = report::run(Arc::clone(shared), context, writes);
    spawn_until_stopped("engine: status", reporting, shared, tasks);
    let sweeping = retention::run(
        retention::Sweeper::new(
            shared.writer.clone(),
            Arc::clone(shared) as _,
            Arc::clone(&shared.clock),
            shared.metrics.clone(),
            Arc::clone(&shared.limiter),
        ),
        options.sweep_every,
        shared.stop.clone(),
    );
    tasks.spawn("engine: retention", sweeping);
}

/// Fulfils the process's readiness condition `events` when events can be processed, and withdraws it when the
/// engine drains or stops.
async fn hold_readiness(shared: Arc<Shared>, gate: Gate) {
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

/// Number of connections to the API server that a new core opens ahead. The work that it takes over begins with
/// writes of a few events at once. More connections are opened when they are needed; unused ones would cost the
/// server more than they are worth.
const WARM_CONNECTIONS: usize = 4;

/// Time limit for opening connections to the API server ahead. Handshakes take milliseconds, and a server that is
/// slow with them is no reason to keep the core waiting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for each journal's answer with the highest epoch that it remembers. A leader asks for these if
/// the `ShardMap` object is lost, and waits longer than this in total.
const EPOCH_TIMEOUT: Duration = Duration::from_millis(400);

/// How often to check whether a bucket that is to be released has waited long enough for a journal that can't be
/// reached. It waits for ten times as long as this.
const RELEASE_CHECK_EVERY: Duration = Duration::from_millis(100);

async fn expedite_releases(shared: Arc<Shared>) -> ! {
    loop {
        shared.release_started.notified().await;
        while shared.expire_releases() {
            tokio::time::sleep(RELEASE_CHECK_EVERY).await;
        }
    }
}

impl Handle {
    /// Sets the name under which this core owns buckets. All its buckets are dropped at once, and it subscribes to
    /// the journals under the new name. `None`: it subscribes to no journal and owns nothing.
    pub fn became(&self, holder: Option<Holder>) {
        self.shared.set_holder(holder);
    }

    /// Begins to use the journal of a gateway, and claims all owned buckets in it. It replaces a journal with the
    /// same id.
    pub fn attach(&self, source: Arc<dyn Source>) {
        let log = Arc::new(Log::new(source, &self.shared.stop));
        self.detach(log.id);
        self.shared.logs.attach(Arc::clone(&log));
        let following = follow::run(Arc::clone(&self.shared), log, self.tasks.clone());
        self.tasks.spawn("engine: log", following);
    }

    /// Stops using the journal of a gateway that has left. Work on its events that is under way is abandoned.
    pub fn detach(&self, log: LogId) {
        if let Some(log) = self.shared.logs.detach(log, self.shared.clock.instant()) {
            self.shared.detach(&log);
        }
    }

    /// Makes this core the owner of these buckets, each with its epoch. If it owns a bucket
    /// already, a higher epoch replaces the present one without a pause, and any other is ignored. Each journal
    /// gets one request to accept this core as the owner of all of them.
    pub fn own(&self, buckets: &[(Bucket, Epoch)]) {
        self.shared.own(buckets);
    }

    /// Releases buckets: begins nothing new on them, finishes what is in flight and stores the outcomes. Then it
    /// reports each one as [`Notice::Released`], unless the bucket was dropped meanwhile. It waits a second for a
    /// journal that can't be reached, and two for one that doesn't answer; events without a stored outcome stay
    /// there.
    pub fn release(&self, buckets: &[(Bucket, Epoch)]) {
        self.shared.release(buckets);
    }

    /// Abandons buckets at once: nothing new begins on them, and nothing under way is waited for.
    pub fn drop_buckets(&self, buckets: &[Bucket]) {
        self.shared.drop_buckets(buckets);
    }

    /// Allows or forbids this core to begin writes to the API server, and to ask journals for events or store
    /// results there. Calls under way end in any case, and reading goes on. After the start they are forbidden.
    pub fn gate(&self, open: bool) {
        let gate = &self.shared.write_gate;
        if gate.send_if_modified(|current| std::mem::replace(current, open) != open) {
            self.shared.metrics.gate.set(i64::from(open));
            info!(open, "the write gate has moved");
        }
    }

    /// Sets the buckets that this core would take over next. The rules for their Ingestors' events are compiled
    /// ahead.
    pub fn standby(&self, buckets: Vec<Bucket>) {
        self.shared.standby.set(buckets);
    }

    /// Returns the receiver of this core's reports to the `coordination` crate, such as that a bucket was released.
    /// There is only one: `None` if it was taken before.
    #[must_use]
    pub fn notices(&self) -> Option<mpsc::Receiver<Vec<Notice>>> {
        let mut notices = self.notices.lock();
        notices.take()
    }

    /// Opens some connections to the API server, since the first writes after a takeover would otherwise begin with
    /// a handshake. Gives up after two seconds.
    pub async fn connect(&self) {
        let observations = self.shared.writer.observations().clone();
        let (connected, done) = oneshot::channel();
        // Connect on the engine's own runtime, where the connections are used.
        self.tasks.spawn("engine: connections", async move {
            let connecting = observations.connect(WARM_CONNECTIONS);
            drop(tokio::time::timeout(CONNECT_TIMEOUT, connecting).await);
            // The task that waited for this may have ended.
            connected.send(()).ok();
        });
        // An error means that the task is gone, since the process ends.
        drop(done.await);
    }

    /// Waits until the first list of Ingestors is complete, or the engine has stopped.
    pub async fn listed(&self) {
        self.shared.wait_for_ingestors().await;
    }

    /// Returns how many events wait in the owned buckets of all journals, as the journals have last reported. Those
    /// in missing gateways don't count.
    #[must_use]
    pub fn backlog(&self) -> u64 {
        let (_, tenures) = self.shared.tenures();
        let backlogs = self.shared.logs.backlogs(self.shared.clock.instant());
        let owned = backlogs
            .iter()
            .filter(|(uid, _)| tenures.contains_key(&Bucket::of(uid)));
        owned.map(|(_, events)| events).sum()
    }

    /// Returns how many Observations the cluster has, and from which number on events wait.
    #[must_use]
    pub fn observations(&self) -> StoredObservations {
        self.shared.storage.observations()
    }

    /// Returns the gateways that can't be reached although they have unfinished events, as the Ingestors' statuses
    /// say.
    #[must_use]
    pub fn missing(&self) -> Vec<Missing> {
        self.shared.missing_gateways()
    }

    /// Returns the state of all Ingestors that read Kubernetes objects or logs, according to their statuses.
    #[must_use]
    pub fn followers(&self) -> Followers {
        let ingestors = self.shared.ingestors.all();
        followers(ingestors.iter().map(|(_, ingestor)| &**ingestor))
    }

    /// Returns the highest epoch in each journal, and the highest in an Ingestor's
    /// status. A lost `ShardMap` is made anew from them. Waits for the first list of Ingestors, and leaves out
    /// journals that can't be reached.
    pub async fn survey(&self) -> Vec<Epoch> {
        let logs = self.shared.logs.all();
        let asked = join_all(logs.iter().map(|log| {
            // A log that doesn't answer delays the others by no more than this.
            tokio::time::timeout(EPOCH_TIMEOUT, log.queues.highest_epoch())
        }));
        let answers = asked.await.into_iter().flatten();
        let mut epochs: Vec<Epoch> = answers.flatten().collect();
        if self.shared.wait_for_ingestors().await {
            let all = self.shared.ingestors.all();
            let owners = all
                .iter()
                .filter_map(|(_, one)| one.status.as_ref()?.owner.as_ref());
            let stored = owners.filter_map(|owner| u64::try_from(owner.epoch).ok());
            epochs.extend(stored.max().map(Epoch));
        }
        epochs
    }

    /// Makes this core the owner of every bucket, for tests with a single core. Its name is `pod#n`, and its epoch
    /// `n`, which is higher than any epoch in a journal or status.
    #[cfg(feature = "testing")]
    pub async fn alone(&self, pod: &str) {
        let highest = self.survey().await.into_iter().max().unwrap_or_default();
        let epoch = Epoch(highest.0.saturating_add(1));
        self.became(Some(Holder(format!("{pod}#{}", epoch.0).into())));
        self.gate(true);
        let all = (0..base::BUCKETS).map(Bucket);
        self.own(&all.map(|bucket| (bucket, epoch)).collect::<Vec<_>>());
    }

    /// Drains the engine: it takes no new events, finishes what is in flight and stores the outcomes, and stops
    /// within `deadline`. Events that aren't in flight stay in the journal for the next owner. Returns whether all
    /// that was in flight is finished.
    pub async fn drain(&self, deadline: Duration) -> bool {
        self.shared.draining.cancel();
        let is_drained = tokio::time::timeout(deadline, self.wait_until_idle())
            .await
            .is_ok();
        if is_drained {
            info!("engine drained");
        } else {
            let queues = self.shared.slots.len();
            warn!(
                queues,
                "engine stopped before all that was in flight was finished; the journal has it"
            );
        }
        self.shared.stop.cancel();
        is_drained
    }

    /// Returns a token that is cancelled when this core processes no events any more: it was told to stop, or the
    /// journal in this process has closed.
    #[must_use]
    pub fn stopped(&self) -> CancellationToken {
        self.shared.stop.clone()
    }

    async fn wait_until_idle(&self) {
        // A queue's last act is to leave its slot; there is no event for the last of many.
        let mut tick = tokio::time::interval(Duration::from_millis(5));
        while self.shared.slots.len() > 0 && !self.shared.stop.is_cancelled() {
            tick.tick().await;
        }
    }
}
