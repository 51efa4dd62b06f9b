//! Keeps the state that all parts of an engine share, such as the attached journals and the owned buckets.

use std::sync::{Arc, OnceLock, atomic::AtomicU64};

use controllers::{
    destinations::{Audience, Pacer},
    ingestors::{Ingestors, Namespaces},
    sources::Sources,
};
use parking_lot::Mutex;
use prometheus::Registry;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use base::{BUCKETS, time::Clock};

use super::{
    log::Journals,
    metrics::Metrics,
    owned::OwnedBuckets,
    presence::Board,
    redelivery::FinishedRequests,
    retention::RefusedStates,
    slots::RunningQueues,
    specs::Specs,
    standby::Standby,
    start::{Options, Ports},
    storage::ObservationQuota,
    worker::large::LargeEventPools,
    writer::Writer,
};
use pacing::{account::WriteStates, limiter::Limiter};
use remote::contacts::Contacts;
use resources::observations::Observations;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) journals: Journals,
    /// Empty if the only journal is in this process.
    pub(super) contacts: OnceLock<Arc<Contacts>>,
    pub(super) pacer: Arc<Pacer>,
    pub(super) owned: Mutex<OwnedBuckets>,
    pub(super) notice_queued: Notify,
    pub(super) release_started: Notify,
    /// Signals that buckets were gained, dropped, or began their release.
    pub(super) buckets_changed: watch::Sender<()>,
    /// True if this core may begin writes to the API, claims of buckets and commits to journals.
    pub(super) write_gate: watch::Sender<bool>,
    pub(super) standby: Standby,
    pub(super) finished_by_bucket: Vec<AtomicU64>,
    /// Requests that were finished last, which show duplicates from other gateways.
    pub(super) finished_requests: Mutex<FinishedRequests>,
    pub(super) writer: Writer,
    pub(super) quota: Arc<ObservationQuota>,
    pub(super) limiter: Arc<Limiter>,
    pub(super) spec_cache: Specs,
    /// Memory for events that become too much for a journal's budget: see [`LARGE_EVENTS_BYTES`].
    pub(super) large_events: LargeEventPools,
    pub(super) ingestors: Arc<Ingestors>,
    pub(super) namespaces: Arc<Namespaces>,
    pub(super) audience: Arc<Audience>,
    pub(super) write_states: WriteStates,
    pub(super) sources: Arc<Sources>,
    pub(super) presence: Board,
    pub(super) refused_states: Arc<RefusedStates>,
    /// Region of this core, which tells its incidents from those of other regions.
    pub(super) region: Mutex<String>,
    pub(super) metrics: Metrics,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) running_queues: RunningQueues,
    /// Cancelled when the engine drains: no more fetches and, soon after, no new writes. Those in flight finish.
    pub(super) draining: CancellationToken,
    /// Cancelled when all work of the engine has to end at once.
    pub(super) stop: CancellationToken,
    rng: Mutex<StdRng>,
}

impl Shared {
    /// Creates the state of an engine that owns nothing, and registers its metrics. `ports` has its client and clock.
    pub(super) fn new(
        options: &Options,
        ports: &Ports,
        registry: &Registry,
        stop: CancellationToken,
    ) -> prometheus::Result<Self> {
        let clock = &ports.clock;
        let metrics = Metrics::register(registry)?;
        let quota = Arc::new(ObservationQuota::new(options.max_observations));
        let limiter = Limiter::new(Arc::clone(clock));
        let namespaces = Arc::<Namespaces>::default();
        let audience = Arc::new(Audience::new(ports.client.clone(), Arc::clone(&namespaces)));
        let writer = Writer::new(
            Observations::new(ports.client.clone()),
            Arc::clone(&limiter),
            metrics.clone(),
            Arc::clone(clock),
            Arc::clone(&quota),
            Arc::clone(&audience),
        );
        Ok(Self {
            journals: Journals::new(clock.instant()),
            contacts: OnceLock::new(),
            pacer: Arc::new(Pacer::new(clock.instant())),
            owned: Mutex::default(),
            notice_queued: Notify::new(),
            release_started: Notify::new(),
            buckets_changed: watch::Sender::new(()),
            write_gate: watch::Sender::new(false),
            standby: Standby::default(),
            finished_by_bucket: (0..BUCKETS).map(|_| AtomicU64::new(0)).collect(),
            finished_requests: Mutex::default(),
            writer,
            quota,
            limiter,
            spec_cache: Specs::default(),
            large_events: LargeEventPools::default(),
            ingestors: Arc::default(),
            namespaces,
            audience,
            write_states: WriteStates::default(),
            sources: Arc::new(Sources::new(registry, Arc::clone(clock))?),
            presence: Board::register(registry)?,
            refused_states: Arc::default(),
            region: Mutex::new(config::Fleet::default().region),
            metrics,
            clock: Arc::clone(clock),
            running_queues: RunningQueues::default(),
            draining: CancellationToken::new(),
            stop,
            rng: Mutex::new(StdRng::seed_from_u64(options.seed)),
        })
    }

    /// Returns a random number, uniform in 0..1.
    pub(super) fn jitter(&self) -> f64 {
        self.rng.lock().random()
    }

    pub(super) fn is_write_gate_open(&self) -> bool {
        *self.write_gate.borrow()
    }
}
