//! Opens the parts of a gateway that each journal has for itself: its recorded specs, counts, queues and history.
//!
//! ```text
//!  catalog ──specs, facts──▶ local journal, own stored journal, adopted journals ──▶ forwarding, history
//!  intake ──choice──▶ the local one or the own one
//! ```
//!
//! Watches, routes, keys, limits, the ring and the regions exist once in a process, however many journals it serves.

mod choice;
mod lapsed;
pub(crate) mod specs;
mod unseen;

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
    time::Duration,
};

use prometheus::Registry;
use tokio::runtime::Handle as Runtime;
use tokio_util::sync::CancellationToken;

pub use self::choice::JournalChoice;
use self::{
    lapsed::{LapsedSource, WithLapsedMarks},
    specs::SpecRecorder,
};
use super::{
    Error, Handle, PreparedGateway, Surroundings, facts::StatusTable, forwarding, handler::Shared,
    journal_usage, metrics::Metrics,
};
use admin::traffic::FailedAttempts;
use api::decision::QueueSpec;
use base::{LogId, condition::Condition, disk::Disk, locks::FairLock, tasks::Tasks};
use history::{History, recent::Recent, tap::Taps};
use journal::{
    Journal,
    forward::ForwardQueues,
    port::{Letters, Log},
};
use outbound::forward::OpenWrites;
use reports::{facts::FactSource, pace::Paced};

/// The parts of a process from which all its journals draw.
#[derive(Clone, Debug)]
pub(crate) struct Pools {
    pub(crate) metrics: Metrics,
    /// Held while expressions of Destinations read a large body, whose parsed form can take 100 MiB.
    pub(crate) large_body_lock: Arc<FairLock>,
    pub(crate) forwarding: outbound::forward::Pools,
    pub(crate) history: history::SharedLimit,
    /// The local journal has its own turns, so that a store that hangs can't hold up its searches.
    pub(crate) stored_search_turns: history::SearchTurns,
    pub(crate) subscribers: crate::sharing::SubscriberSlot,
    pub(crate) namespaces: journal_usage::KnownNamespaces,
}

/// A journal that the gateway serves, with what the gateway knows about its events.
#[derive(Debug)]
pub(crate) struct OpenJournal {
    pub(crate) id: LogId,
    pub(crate) log: Arc<dyn Log>,
    pub(crate) dead_letters: Arc<dyn Letters>,
    pub(crate) queues: Arc<dyn ForwardQueues>,
    /// `None` for the local journal, which has each spec before a route does.
    pub(crate) specs: Option<SpecRecorder>,
    pub(crate) statuses: Arc<StatusTable>,
    /// Newest events, for the page on the admin port.
    pub(crate) recent: Arc<Recent>,
    pub(crate) taps: Arc<Taps>,
    pub(crate) failed_attempts: Arc<FailedAttempts>,
    pub(crate) fan_out: Arc<fan_out::Board>,
    pub(crate) open_writes: Arc<OpenWrites>,
    /// Holds while the journal has its lease, and its store doesn't stall.
    is_writable: Condition,
    /// Empty for the local journal.
    lapsed: OnceLock<LapsedSource>,
    /// Cancelled when the journal takes no more events.
    pub(crate) closing: CancellationToken,
    pub(crate) pools: Pools,
    pub(crate) tasks: Tasks,
    /// Tokio runtime for normal connections. Those with many refused requests have a thread of their own.
    pub(crate) runtime: Runtime,
}

impl OpenJournal {
    /// Creates the state of a local journal.
    pub(crate) fn new(process: &Surroundings<'_>, pools: Pools, recent_bytes: u64) -> Self {
        let journal = || Arc::clone(&process.journal);
        let statuses = StatusTable::new(journal(), Arc::clone(&process.clock));
        Self {
            id: process.journal.log(),
            log: journal(),
            dead_letters: journal(),
            queues: process.journal.forward_queues(),
            specs: None,
            statuses: Arc::new(statuses),
            recent: Arc::new(Recent::new(recent_bytes, process.clock.now())),
            taps: Arc::default(),
            failed_attempts: Arc::default(),
            fan_out: Arc::default(),
            open_writes: Arc::default(),
            is_writable: Condition::default(),
            lapsed: OnceLock::new(),
            closing: CancellationToken::new(),
            pools,
            tasks: process.tasks.clone(),
            runtime: Runtime::current(),
        }
    }

    pub(crate) fn is_available(&self) -> bool {
        self.is_writable.holds() && !self.closing.is_cancelled()
    }
}

/// A journal from the store, which this gateway has taken and opened.
#[derive(Debug)]
pub struct StoredJournal<'a> {
    pub journal: Arc<dyn Journal>,
    pub history: history::Options,
    pub history_disk: Arc<dyn Disk>,
    /// No request to a receiver begins without it.
    pub has_lease: Condition,
    /// Holds until the gateway gives the journal up, also while it lacks the lease.
    pub is_held: Condition,
    /// Holds while the journal has its lease, and its store doesn't stall.
    pub is_writable: Condition,
    pub is_adopted: bool,
    pub registry: &'a Registry,
    /// The journal's tasks are started in this group, which must be stopped before the journal is closed.
    pub tasks: &'a Tasks,
}

/// Handle of one journal of a running gateway.
#[derive(Clone, Debug)]
pub struct JournalHandle {
    pub(crate) journal: Arc<OpenJournal>,
    choice: Arc<JournalChoice>,
    paced: Arc<dyn Paced>,
    history: Option<Arc<History>>,
}

impl JournalHandle {
    /// Starts the tasks that take a journal's copies to Destinations and to the history. `process` has that journal.
    pub(crate) fn start(
        journal: Arc<OpenJournal>,
        history: Option<history::Options>,
        has_lease: Condition,
        shared: &Shared,
        process: &Surroundings<'_>,
    ) -> Result<Self, Error> {
        journal_usage::start(&journal, process)?;
        let history = forwarding::start_history(&journal, history, shared, process)?;
        let choice = Arc::clone(&shared.intake.choice);
        let mut paced =
            forwarding::start(&journal, history.as_deref(), has_lease, shared, process)?;
        if journal.specs.is_none() && choice.has_store() {
            paced = Arc::new(WithLapsedMarks {
                local: paced,
                choice: Arc::clone(&choice),
            });
        }
        Ok(Self {
            journal,
            choice,
            paced,
            history,
        })
    }

    /// Returns what the journal knows about each Ingestor. Cores write it into the Ingestor's status.
    #[must_use]
    pub fn facts(&self) -> Arc<dyn FactSource> {
        Arc::<StatusTable>::clone(&self.journal.statuses)
    }

    #[must_use]
    pub fn recent(&self) -> Arc<Recent> {
        Arc::clone(&self.journal.recent)
    }

    /// Returns the newest events of the Ingestors to which somebody listens.
    #[must_use]
    pub fn taps(&self) -> Arc<Taps> {
        Arc::clone(&self.journal.taps)
    }

    #[must_use]
    pub fn failed_attempts(&self) -> Arc<FailedAttempts> {
        Arc::clone(&self.journal.failed_attempts)
    }

    /// Returns the last refusals of Destinations, which all journals of the gateway share.
    #[must_use]
    pub fn last_refusals(&self) -> Arc<admin::last_refusals::LastRefusals> {
        Arc::clone(&self.journal.pools.forwarding.last_refusals)
    }

    /// Returns the part that takes the shares of rate limits, and the bounds of ordered queues.
    #[must_use]
    pub fn paced(&self) -> Arc<dyn Paced> {
        Arc::clone(&self.paced)
    }

    #[must_use]
    pub fn history(&self) -> Option<Arc<History>> {
        self.history.clone()
    }

    #[must_use]
    pub fn fan_out(&self) -> Arc<fan_out::Board> {
        Arc::clone(&self.journal.fan_out)
    }

    /// Returns a token that is cancelled when the journal takes no more events.
    #[must_use]
    pub fn closing(&self) -> CancellationToken {
        self.journal.closing.clone()
    }

    /// Returns a condition that holds while the journal has its lease, and its store doesn't stall.
    #[must_use]
    pub fn is_writable(&self) -> Condition {
        self.journal.is_writable.clone()
    }

    /// Returns the Destinations for which events wait because of a failure, each as `namespace/name (Reason)`.
    #[must_use]
    pub fn failing_destinations(&self) -> Vec<String> {
        let queues = self.journal.log.forward_queues();
        let describe = |(queue, reason)| {
            let QueueSpec { ingestor, forward } =
                serde_json::from_str(&queues.spec(&queue)?).ok()?;
            Some(format!(
                "{}/{} ({reason})",
                ingestor.namespace, forward.destination
            ))
        };
        let failing = self.journal.statuses.failing_queues().into_iter();
        let unique: BTreeSet<String> = failing.filter_map(describe).collect();
        unique.into_iter().collect()
    }

    /// Returns why events of a stored journal wait although the gateway serves it.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        self.journal.statuses.unseen_problem()
    }

    /// Waits until a stored journal has recorded the specs that the gateway has.
    pub async fn wait_for_specs(&self) {
        if let Some(specs) = &self.journal.specs {
            specs.wait_for_all().await;
        }
    }

    /// Lets the gateway's own stored journal take events.
    pub fn accept_events(&self) {
        self.choice.set_own(Arc::clone(&self.journal));
    }

    /// Takes a stored journal out of the gateway, and stops its tasks. Afterwards the caller closes it.
    pub async fn stop(&self, grace: Duration) {
        self.journal.closing.cancel();
        // `stop` logs tasks that don't end. They wait for the store, and end when the keeper gives the disk up.
        self.journal.tasks.stop(grace).await.ok();
        self.choice.remove(&self.journal);
    }
}

impl PreparedGateway {
    /// Makes the gateway put events where `choice` says, instead of always into its local journal.
    #[must_use]
    pub fn choosing(self, choice: Arc<JournalChoice>) -> Self {
        Self { choice, ..self }
    }
}

impl Handle {
    /// Returns the number of shared events in the local journal that would be dead letters, if those had room.
    #[must_use]
    pub fn given_up_events(&self) -> u64 {
        self.local.journal.fan_out.given_up_events()
    }

    /// Starts to serve a stored journal, with the manifests that the gateway has. It asks the API server for no list.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn start_stored(&self, stored: StoredJournal<'_>) -> Result<JournalHandle, Error> {
        let shared = &self.shared;
        let process = Surroundings {
            client: shared.client.clone(),
            journal: stored.journal,
            clock: Arc::clone(&shared.clock),
            registry: stored.registry,
            readiness: &shared.readiness,
            tasks: stored.tasks,
        };
        let pools = self.local.journal.pools.clone();
        let journal = Arc::new(OpenJournal {
            specs: Some(SpecRecorder::default()),
            is_writable: stored.is_writable,
            ..OpenJournal::new(&process, pools, shared.options.recent_bytes)
        });
        let history = Some(history::Options {
            disk: Some(stored.history_disk),
            search_turns: journal.pools.stored_search_turns.clone(),
            // An adopted journal's files are in the store, which limits their cache.
            exempt_for: if stored.is_adopted {
                Duration::MAX
            } else {
                Duration::ZERO
            },
            ..stored.history
        });
        let open = Arc::clone(&journal);
        let has_lease = stored.has_lease;
        let handle = JournalHandle::start(open, history, has_lease.clone(), shared, &process)?;
        journal.lapsed.get_or_init(|| LapsedSource {
            paced: handle.paced(),
            has_lease,
            is_held: stored.is_held,
        });
        handle.choice.add(Arc::clone(&journal));
        let (client, stop) = (process.client, stored.tasks.token());
        stored.tasks.spawn("gateway-specs", async move {
            let Some(specs) = &journal.specs else { return };
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                never = specs.record_changes(&*journal.log) => never,
                never = unseen::look_up(&journal, specs, &client) => never,
            }
        });
        Ok(handle)
    }
}
