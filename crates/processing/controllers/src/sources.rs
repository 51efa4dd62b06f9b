//! Runs the sources that follow objects or logs of the cluster, for the Ingestors in this core's buckets (shards).
//!
//! ```text
//!  owned buckets, Ingestors ──▶ which sources run ──▶ run: one loop each ──▶ gateway_choice ──▶ a gateway's journal
//!                                                       ▲       └─reports─▶ status: the cursor
//!                                    API server ────────┘
//! ```
//!
//! The pure `feed` decides a source's next step. A core that takes over resumes from the cursor in the status, and the
//! journal drops what was appended since.

mod changes;
pub mod cursor;
mod ingestor_metrics;
mod logs;
pub mod metrics;
mod reporter;
mod rounds;
mod run;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use feed::FeedState;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

use self::{
    ingestor_metrics::{IngestorMetrics, SourceGauges},
    metrics::Metrics,
};
use crate::{Context, conditions::ConditionState, loops::ControlLoops};
use api::{
    Ingestor,
    ingestor::{ClusterSource, Followed},
};
use base::{Bucket, IngestorUid, time::Clock};
use journal::changes::{ChangeSet, Cursor};

/// Name of each namespace's service account whose permissions limit which objects and logs its Ingestors can read.
pub const ACCOUNT: &str = "zen-source";

/// State of an Ingestor's source, which reads Kubernetes objects or logs, for the Ingestor's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceState {
    pub followed: Followed,
    pub standing: FeedState,
}

/// Reports and metrics of the sources, which follow objects or logs, that run on this core.
#[derive(Debug)]
pub struct Sources {
    metrics: Metrics,
    ingestor_metrics: IngestorMetrics,
    states: Mutex<States>,
    change_memory: changes::Memory,
}

#[derive(Debug, Default)]
struct States {
    by_uid: HashMap<IngestorUid, Arc<SourceState>>,
    requested_rounds: BTreeSet<IngestorUid>,
    change_problems: HashMap<IngestorUid, ConditionState>,
    /// Ingestors with new progress or trouble in following objects or logs, since the last [`Sources::take_changed`].
    changed: BTreeSet<IngestorUid>,
}

impl Sources {
    /// Registers the metrics about the Kubernetes objects and container logs that Ingestors follow.
    ///
    /// # Errors
    /// A metric with one of these names is registered already.
    pub fn new(registry: &Registry, clock: Arc<dyn Clock>) -> prometheus::Result<Self> {
        let ingestor_metrics = IngestorMetrics::new(clock)?;
        registry.register(Box::new(ingestor_metrics.clone()))?;
        Ok(Self {
            metrics: Metrics::register(registry)?,
            ingestor_metrics,
            states: Mutex::default(),
            change_memory: changes::Memory::default(),
        })
    }

    /// Returns the progress and state of an Ingestor's source. `None`: this core doesn't run it, or has just begun.
    pub fn state(&self, uid: &IngestorUid) -> Option<Arc<SourceState>> {
        self.states.lock().by_uid.get(uid).cloned()
    }

    /// Lets an Ingestor's source read all objects again, because some of their findings have no Observation.
    pub fn request_round(&self, uid: &IngestorUid) {
        self.states.lock().requested_rounds.insert(uid.clone());
    }

    /// Returns the condition `Degraded` that an Ingestor's `onChangeOf` causes.
    pub fn change_problem(&self, uid: &IngestorUid) -> Option<ConditionState> {
        self.states.lock().change_problems.get(uid).cloned()
    }

    fn set_change_problem(
        &self,
        uid: &IngestorUid,
        problem: Option<ConditionState>,
        stop: &CancellationToken,
    ) {
        let mut states = self.states.lock();
        if stop.is_cancelled() || states.change_problems.get(uid) == problem.as_ref() {
            return;
        }
        states.change_problems.remove(uid);
        states
            .change_problems
            .extend(problem.map(|it| (uid.clone(), it)));
        states.changed.insert(uid.clone());
    }

    /// Returns the Ingestors with new progress or trouble in following objects or logs since the last call.
    pub fn take_changed(&self) -> BTreeSet<IngestorUid> {
        std::mem::take(&mut self.states.lock().changed)
    }

    /// Stores the state of a source. Does nothing once `stop` is cancelled, as nobody would remove the entry again.
    fn publish(
        &self,
        uid: &IngestorUid,
        state: SourceState,
        gauges: SourceGauges,
        stop: &CancellationToken,
    ) {
        let mut states = self.states.lock();
        if stop.is_cancelled() {
            return;
        }
        self.ingestor_metrics.set(uid, Some(gauges));
        states.by_uid.insert(uid.clone(), Arc::new(state));
        states.changed.insert(uid.clone());
    }

    /// Removes the metrics and the state of a source that this core has stopped, and marks its Ingestor as changed.
    fn remove(&self, uid: &IngestorUid) {
        let mut states = self.states.lock();
        self.ingestor_metrics.set(uid, None);
        states.by_uid.remove(uid);
        states.change_problems.remove(uid);
        states.changed.insert(uid.clone());
    }
}

struct Manager {
    context: Arc<Context>,
    sources: Arc<Sources>,
    /// The version of a loop is the digest of the source's fields, and `dedup.untilAbsentFor`. A source restarts when
    /// either changes, but only a new digest discards its cursor.
    loops: ControlLoops<IngestorUid, (String, Option<String>)>,
    owned: Arc<BTreeSet<Bucket>>,
    cursor: Cursor,
}

/// Runs the sources of this core's Ingestors until it stops. The first list of Ingestors must be complete.
pub async fn manage(context: Arc<Context>, sources: Arc<Sources>) {
    context.load_core_account().await;
    let mut manager = Manager {
        context: Arc::clone(&context),
        sources,
        loops: ControlLoops::new("engine: source", context.tasks.clone(), &context.stop),
        owned: Arc::default(),
        cursor: Cursor::default(),
    };
    manager.reconcile();
    let no_event = std::future::pending::<Option<()>>;
    while context.next_resync(no_event()).await.is_continue() {
        manager.reconcile();
    }
}

impl Manager {
    /// Starts or stops the sources of Ingestors that have changed or moved between cores, and restarts ended ones.
    fn reconcile(&mut self) {
        let owned_before = std::mem::replace(&mut self.owned, self.context.ownership.owned());
        let moved_buckets = if Arc::ptr_eq(&owned_before, &self.owned) {
            BTreeSet::new()
        } else {
            &*owned_before ^ &*self.owned
        };
        let (cursor, changed) = self.context.ingestors.since(self.cursor);
        self.cursor = cursor;
        let changed = match changed {
            ChangeSet::These(uids) => uids,
            ChangeSet::All => {
                let all = self.context.ingestors.all().into_iter();
                let all = all.map(|(uid, _)| uid);
                all.chain(self.loops.keys().cloned()).collect()
            }
        };
        let moved = self.context.ingestors.of_buckets(&moved_buckets);
        for uid in changed.into_iter().chain(moved) {
            self.reconcile_source(&uid);
        }
        for uid in self.loops.remove_ended(self.context.clock.instant()) {
            self.reconcile_source(&uid);
        }
        let requested = std::mem::take(&mut self.sources.states.lock().requested_rounds);
        for uid in &requested {
            self.loops.wake(uid);
        }
        let running = i64::try_from(self.loops.len()).unwrap_or(i64::MAX);
        self.sources.metrics.running.set(running);
    }

    /// Starts or stops an Ingestor's source on this core. A change of the source's settings (their digest) restarts it.
    fn reconcile_source(&mut self, uid: &IngestorUid) {
        let is_owned = self.owned.contains(&Bucket::of(uid));
        let ingestor = self.context.ingestors.get(uid).filter(|_| is_owned);
        let wanted = ingestor.as_deref().and_then(enabled_source);
        let period = ingestor
            .as_ref()
            .and_then(|it| it.spec.dedup.until_absent_for.clone());
        let version = wanted.map(|source| (cursor::digest(source), period));
        if self.loops.version(uid) == version.as_ref() {
            return;
        }
        if self.loops.stop(uid) {
            self.sources.remove(uid);
        }
        let (Some(ingestor), Some((digest, period))) = (ingestor, version) else {
            return;
        };
        let (context, sources) = (Arc::clone(&self.context), Arc::clone(&self.sources));
        let now = self.context.clock.instant();
        self.loops.start(
            uid.clone(),
            (digest.clone(), period),
            now,
            |stop, round_requested| {
                let spec = (&*ingestor, &*digest);
                let source = run::Source::new(context, sources, uid.clone(), spec, stop.clone());
                async move {
                    if let Some(source) = source {
                        stop.run_until_cancelled(Box::pin(source.run(&round_requested)))
                            .await;
                    }
                }
            },
        );
    }
}

/// Returns the objects or logs that a core should follow for the Ingestor; `None`: it has a webhook or is disabled.
fn enabled_source(ingestor: &Ingestor) -> Option<ClusterSource<'_>> {
    let source = ingestor.spec.source.in_cluster()?;
    ingestor.spec.enabled.then_some(source)
}
