//! Keeps the requests of Ingestors with `output.keepFor` in files beside the journal (ADR 0036).
//!
//! ```text
//!  journal: queue <UID>/.history ──recorder──▶ store: files ──▶ search ──▶ routes, page
//!  queues of Destinations ──attempts──┘
//!              queues of Destinations and cores ◀──────────────── resend
//! ```
//!
//! The history never holds up a sender: what can't be written is dropped, and the Ingestor's status says so.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod answers;
mod attempts;
mod changes;
pub mod dead_letters;
mod deliveries;
mod erasure;
mod event;
mod filter;
mod first_copies;
mod in_memory;
pub mod mistakes;
mod moves;
mod names;
mod observations;
mod outcome;
pub mod recent;
mod recorder;
mod removed;
mod resend;
mod routes;
pub mod rows;
mod search;
mod shared_limit;
mod store;
mod summary;
pub mod tap;
mod teams;
#[cfg(feature = "testing")]
pub mod testing;
#[cfg(test)]
mod tests;
mod undelivered;
mod without_payloads;

use std::{
    collections::HashMap,
    fmt, io,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use prometheus::Registry;

pub use self::{
    deliveries::Detail,
    event::KeptEvent,
    routes::{Refusal, routes},
    search::{Found, SearchTurns},
    shared_limit::SharedLimit,
    store::Removal,
    undelivered::Undelivered,
};
use self::{
    recorder::{Metrics, RecorderState},
    store::Store,
};
use admin::{queue_requests::QueueRequests, sessions::Scope};
use api::decision::{Identity, QueueSpec};
use base::{
    IngestorUid, QueueId,
    disk::{Disk, RealDisk},
    tasks::Tasks,
    time::Clock,
};
use delivery::attempts::AttemptBuffer;
use journal::{Journal, forward::ForwardQueues};
use reports::facts::{FactSource, HistoryState};

/// Why a gateway keeps nothing, in statuses and in answers to commands.
pub const OFF_MESSAGE: &str = "the gateway keeps no history: set the chart's gateway.historyBytes, or the flag --history-bytes";

#[derive(Clone, Debug, Default)]
pub struct Options {
    pub dir: PathBuf,
    /// Maximum size of all files. With 0 nothing is kept, and what an earlier run has kept is deleted.
    pub max_bytes: u64,
    /// Name of the gateway's Pod, or of this machine.
    pub gateway_name: String,
    pub removal: Removal,
    /// Takes the place of [`Options::dir`].
    pub disk: Option<Arc<dyn Disk>>,
    /// Shares [`Options::max_bytes`] with the other histories.
    pub limit: SharedLimit,
    /// Makes its searches take turns with those of other histories.
    pub search_turns: SearchTurns,
    /// Time after the start for which it stays out of that limit.
    pub exempt_for: Duration,
    /// True if nobody chose [`Options::max_bytes`]. A history that is larger at the start then keeps its size.
    pub has_default_limit: bool,
}

/// The gateway's table of Ingestors, from which cores write their statuses.
pub trait IngestorTable: FactSource {
    /// Replaces the states of some histories, and removes those that are `None`.
    fn update_history_states(&self, changed: HashMap<IngestorUid, Option<HistoryState>>);

    /// Returns the namespace of the Destination to which an Ingestor subscribes.
    fn publishers_namespace(&self, subscriber: &IngestorUid) -> Option<String>;
}

/// Parts of the gateway that the history uses.
#[derive(Debug)]
pub struct Surroundings {
    pub journal: Arc<dyn Journal>,
    pub queues: Arc<dyn ForwardQueues>,
    pub ingestors: Arc<dyn IngestorTable>,
    pub clock: Arc<dyn Clock>,
}

/// The history of one gateway.
pub struct History {
    options: Options,
    gateway: Surroundings,
    /// Locked during I/O, and therefore only on blocking threads.
    store: Arc<Mutex<Store>>,
    attempts: Arc<AttemptBuffer>,
    queue_requests: Arc<QueueRequests>,
    /// The history of the journal into which this one's waiting events move.
    moves_to: Mutex<Weak<Self>>,
    recorder: RecorderState,
    metrics: Metrics,
}

impl fmt::Debug for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut history = f.debug_struct("History");
        history
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}

impl History {
    /// Starts to move events from the journal into files, until `tasks` are stopped.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn start(
        options: Options,
        gateway: Surroundings,
        tasks: &Tasks,
        registry: &Registry,
    ) -> prometheus::Result<Arc<Self>> {
        let member = shared_limit::Member {
            limit: options.limit.clone(),
            log: gateway.journal.log(),
            counts_from: gateway.clock.instant().checked_add(options.exempt_for),
        };
        let (dir, is_off) = (options.dir.clone(), options.max_bytes == 0);
        let disk = options.disk.clone();
        let open_dir = move || -> io::Result<Arc<dyn Disk>> {
            if let Some(disk) = &disk {
                return Ok(Arc::clone(disk));
            }
            if is_off && !dir.exists() {
                return Err(io::ErrorKind::NotFound.into());
            }
            let opened = RealDisk::open(&dir).map_err(|error| match error {
                base::disk::OpenDirError::Io { source, .. } => source,
                in_use @ base::disk::OpenDirError::InUse { .. } => io::Error::other(in_use),
            });
            Ok(Arc::new(opened?))
        };
        let mut store = Store::new(Box::new(open_dir), gateway.journal.log(), options.max_bytes);
        if options.has_default_limit {
            store.keep_found_size();
        }
        let store = store.with_removal(if is_off {
            Removal::AtOnce
        } else {
            options.removal
        });
        let history = Arc::new(Self {
            options,
            gateway,
            store: Arc::new(Mutex::new(store)),
            attempts: Arc::default(),
            queue_requests: Arc::default(),
            moves_to: Mutex::default(),
            recorder: RecorderState::default(),
            metrics: Metrics::register(registry)?,
        });
        let recording = Arc::clone(&history).record(member);
        let recording = tasks.token().run_until_cancelled_owned(recording);
        tasks.spawn("gateway-history", async move {
            recording.await;
        });
        let summarized = Arc::clone(&history);
        let summarizing = tasks
            .token()
            .run_until_cancelled_owned(async move { summarized.summarize().await });
        tasks.spawn("gateway-summaries", async move {
            summarizing.await;
        });
        Ok(history)
    }

    /// Returns the size of all files, as it was up to a second ago.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        u64::try_from(self.metrics.bytes.get()).unwrap_or_default()
    }

    /// Returns where the queues of Destinations leave their attempts.
    #[must_use]
    pub fn attempt_buffer(&self) -> Arc<AttemptBuffer> {
        Arc::clone(&self.attempts)
    }

    /// Returns where the queues of Destinations get the requests of users.
    #[must_use]
    pub fn queue_requests(&self) -> Arc<QueueRequests> {
        Arc::clone(&self.queue_requests)
    }

    /// Returns the Ingestor that has this queue.
    fn owner_of(&self, queue: &QueueId) -> Option<Identity> {
        let spec = self.gateway.journal.spec_in_force(queue)?;
        let spec: QueueSpec = serde_json::from_str(&spec.text).ok()?;
        Some(spec.ingestor)
    }

    /// Returns the Ingestor with this UID or queue, if `scope` may see it.
    fn owner_within(&self, scope: Option<&Scope>, id: &QueueId) -> Option<Identity> {
        let spec = self.gateway.journal.spec_in_force(id)?;
        // Most specs are of other namespaces, and a search for the name is far cheaper than parsing them.
        if scope.is_some_and(|scope| !spec.text.contains(&scope.namespace)) {
            return None;
        }
        Identity::in_spec(&spec.text).filter(|it| scope.is_none_or(|scope| scope.includes(it)))
    }

    /// Runs `work` on a blocking thread. `None`: the process is ending.
    async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Store) -> T + Send + 'static,
    ) -> Option<T> {
        let store = Arc::clone(&self.store);
        let working = base::blocking::run(move || work(&mut store.lock()));
        working.await.ok()
    }
}

/// TEMPORARY: returns whether `ZEN_OFF` has this letter.
#[allow(
    clippy::disallowed_methods,
    clippy::allow_attributes,
    reason = "temporary"
)]
fn is_off(letter: char) -> bool {
    static OFF: std::sync::LazyLock<String> =
        std::sync::LazyLock::new(|| std::env::var("ZEN_OFF").unwrap_or_default());
    OFF.contains(letter)
}
