//! Keeps the state of each gateway's journal on this core, with the buckets that the core has claimed in it.

mod budget;
mod missing;
mod reachability;

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use base::{Bucket, LogId, time::Clock};
use controllers::JournalRole;
use journal::{Subscription, port::Intake};
use reports::{Deliveries, IngestorStates, Queues, Source};

use self::{
    budget::{ReadBudget, SharedBudgets},
    missing::DetachedJournal,
    reachability::Reachability,
};
use super::shared::Shared;

/// Time after which a journal counts as gone for good if its gateway has left. Until then the Observations of its
/// events outlive their TTL: the journal may still have an event that would create its Observation again.
const GONE_AFTER: Duration = Duration::from_hours(1);

/// Tells what a journal's gateway has last said about it.
pub(super) struct RoleSource(pub(super) Box<dyn Fn() -> JournalRole + Send + Sync>);

impl fmt::Debug for RoleSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.0)().fmt(f)
    }
}

/// This core's connection to one journal of a gateway.
#[derive(Debug)]
pub(super) struct GatewayJournal {
    pub(super) id: LogId,
    pub(super) queues: Arc<dyn Queues>,
    /// State of the gateway's endpoints, and the counts of its events.
    pub(super) states: Arc<dyn IngestorStates>,
    pub(super) intake: Arc<dyn Intake>,
    pub(super) deliveries: Arc<dyn Deliveries>,
    pub(super) role: RoleSource,
    pub(super) budget: Arc<ReadBudget>,
    /// Cancelled when this core stops using the journal, or stops itself.
    pub(super) detached: CancellationToken,
    /// Wakes the task that claims buckets in the journal, when the owned buckets or this core's name change.
    pub(super) claims_changed: Notify,
    session: Mutex<Option<Session>>,
    claimed_buckets: RwLock<HashMap<Bucket, Arc<ClaimedBucket>>>,
    reachability: Mutex<Reachability>,
    must_delay_claim: AtomicBool,
}

/// An open subscription to a gateway's journal.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) number: u64,
    pub(super) subscription: Arc<dyn Subscription>,
    pub(super) closed: CancellationToken,
}

/// A bucket in one journal that has accepted this core as the owner, so that the core processes its events there.
#[derive(Debug)]
pub(super) struct ClaimedBucket {
    pub(super) journal: Arc<GatewayJournal>,
    pub(super) bucket: Bucket,
    pub(super) subscription: Arc<dyn Subscription>,
    /// Cancelled when the release of the bucket or the shutdown begins: see [`Shared::draining`].
    pub(super) draining: CancellationToken,
    /// Cancelled when all work on the bucket has to end at once.
    pub(super) stop: CancellationToken,
    running_queues: AtomicUsize,
}

/// Marks a call to a journal as unanswered, as long as this value exists.
struct PendingCall<'a>(&'a GatewayJournal);

/// Counts a queue as running, as long as this value exists. A bucket is released only when none of its queues runs.
#[derive(Debug)]
pub(super) struct QueuePermit {
    shared: Arc<Shared>,
    claimed_bucket: Arc<ClaimedBucket>,
}

impl GatewayJournal {
    /// Wraps the connection to a gateway's journal, in which this core owns no bucket yet. `stop` ends all work on it.
    pub(super) fn new(
        source: Arc<dyn Source>,
        role: RoleSource,
        journals: &Journals,
        stop: &CancellationToken,
    ) -> Self {
        let id = source.log();
        let budget = journals.budgets.for_journal((role.0)());
        Self {
            id,
            queues: Arc::<dyn Source>::clone(&source),
            states: Arc::<dyn Source>::clone(&source),
            intake: Arc::<dyn Source>::clone(&source),
            deliveries: source,
            role,
            budget,
            detached: stop.child_token(),
            claims_changed: Notify::new(),
            session: Mutex::new(None),
            claimed_buckets: RwLock::default(),
            reachability: Mutex::default(),
            must_delay_claim: AtomicBool::new(false),
        }
    }

    pub(super) fn session(&self) -> Option<Session> {
        self.session.lock().clone()
    }

    pub(super) fn set_session(&self, session: Option<Session>) {
        *self.session.lock() = session;
    }

    /// Returns whether the last call couldn't reach the journal, or its connection has been broken for a while.
    pub(super) fn is_unreachable(&self) -> bool {
        self.reachability.lock().unreachable_since.is_some()
    }

    /// Returns whether the journal has answered this core yet, so that its event counts are known.
    pub(super) fn has_answered(&self) -> bool {
        self.reachability.lock().has_answered
    }

    /// Awaits a call to the journal and counts it as pending, so that a hanging journal is noticed. Not for long polls.
    pub(super) async fn track_call<T>(
        &self,
        clock: &dyn Clock,
        call: impl Future<Output = T>,
    ) -> T {
        self.reachability.lock().call_began(clock.instant());
        let _pending = PendingCall(self);
        call.await
    }

    /// Returns how long the journal has answered no call. Always zero for a journal inside this process: if its
    /// disk hangs, it would be useless to give its buckets to another core, which can't read the journal.
    pub(super) fn silent_for(&self, now: Instant) -> Duration {
        if self.queues.is_local() {
            return Duration::ZERO;
        }
        self.reachability.lock().silent_for(now)
    }

    pub(super) fn mark_answered(&self, now: Instant) {
        self.reachability.lock().answered(now);
    }

    pub(super) fn check_connection(&self, now: Instant) {
        let is_connected = self.states.is_connected();
        self.reachability
            .lock()
            .record_connection(is_connected, now);
    }

    pub(super) fn mark_unreachable(&self, now: Instant) {
        let mut reachability = self.reachability.lock();
        reachability.unreachable_since.get_or_insert(now);
    }

    /// Asks for a delay before the next claim, since the journal has refused one without naming a newer owner.
    pub(super) fn delay_next_claim(&self) {
        self.must_delay_claim.store(true, Ordering::Relaxed);
    }

    pub(super) fn take_delay_request(&self) -> bool {
        self.must_delay_claim.swap(false, Ordering::Relaxed)
    }

    pub(super) fn claimed_bucket(&self, bucket: Bucket) -> Option<Arc<ClaimedBucket>> {
        self.claimed_buckets.read().get(&bucket).cloned()
    }

    /// Records that the journal has accepted this core as a bucket's owner. Stops the work under an earlier claim.
    pub(super) fn insert_claimed_bucket(&self, claimed_bucket: Arc<ClaimedBucket>) {
        let mut claimed_buckets = self.claimed_buckets.write();
        if let Some(replaced) = claimed_buckets.insert(claimed_bucket.bucket, claimed_bucket) {
            replaced.stop.cancel();
        }
    }

    /// Stops processing any events from this journal, since this core's connection to it has ended.
    pub(super) fn stop_all_buckets(&self) {
        // The map is emptied to break a reference cycle: each claimed bucket holds an `Arc` of this journal.
        for (_, claimed_bucket) in self.claimed_buckets.write().drain() {
            claimed_bucket.stop.cancel();
        }
    }

    pub(super) fn remove_claimed_bucket(&self, bucket: Bucket) -> Option<Arc<ClaimedBucket>> {
        self.claimed_buckets.write().remove(&bucket)
    }
}

impl ClaimedBucket {
    pub(super) fn new(
        journal: &Arc<GatewayJournal>,
        bucket: Bucket,
        session: &Session,
        draining: &CancellationToken,
    ) -> Self {
        Self {
            journal: Arc::clone(journal),
            bucket,
            subscription: Arc::clone(&session.subscription),
            draining: draining.child_token(),
            stop: session.closed.child_token(),
            running_queues: AtomicUsize::new(0),
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running_queues.load(Ordering::SeqCst) == 0
    }

    fn accepts_queues(&self) -> bool {
        !self.draining.is_cancelled() && !self.stop.is_cancelled()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.0.reachability.lock().call_ended();
    }
}

impl QueuePermit {
    /// Counts a starting queue as running in its bucket. Returns `None` if the bucket is draining or stopped.
    pub(super) fn begin(shared: &Arc<Shared>, claimed_bucket: Arc<ClaimedBucket>) -> Option<Self> {
        // Count first, then check: either the draining task sees this queue, or this queue sees the drain.
        claimed_bucket.running_queues.fetch_add(1, Ordering::SeqCst);
        let permit = Self {
            shared: Arc::clone(shared),
            claimed_bucket,
        };
        permit.claimed_bucket.accepts_queues().then_some(permit)
    }

    pub(super) const fn claimed_bucket(&self) -> &Arc<ClaimedBucket> {
        &self.claimed_bucket
    }
}

impl Drop for QueuePermit {
    /// Counts the queue (an Ingestor's task) as ended. The last queue of a draining bucket lets its release go on.
    fn drop(&mut self) {
        let was_last = self
            .claimed_bucket
            .running_queues
            .fetch_sub(1, Ordering::SeqCst)
            == 1;
        if was_last && self.claimed_bucket.draining.is_cancelled() {
            self.shared.on_queues_ended(&self.claimed_bucket);
        }
    }
}

/// Journals of all gateways that are attached to this core.
#[derive(Debug)]
pub(super) struct Journals {
    by_state: RwLock<KnownJournals>,
    budgets: SharedBudgets,
    started_at: Instant,
}

/// No journal is in both maps.
#[derive(Debug, Default)]
struct KnownJournals {
    attached: BTreeMap<LogId, Arc<GatewayJournal>>,
    /// Journals whose gateways have left. They may come back.
    detached: BTreeMap<LogId, DetachedJournal>,
}

impl Journals {
    /// Creates an empty registry at the core's start. Journals that it never sees count as away since then.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            by_state: RwLock::default(),
            budgets: SharedBudgets::default(),
            started_at: now,
        }
    }

    /// Returns all attached (connected) journals. Returns `None` if a `required` one is away but may come back: for
    /// [`GONE_AFTER`] since it was detached, or since this core's start if it was never attached.
    pub(super) fn attached_unless_awaiting(
        &self,
        required: &[LogId],
        now: Instant,
    ) -> Option<Vec<Arc<GatewayJournal>>> {
        let KnownJournals { attached, detached } = &*self.by_state.read();
        let is_missing = |id: &LogId| {
            let detached_at = detached.get(id).map(|journal| journal.detached_at);
            let since = detached_at.unwrap_or(self.started_at);
            !attached.contains_key(id) && now.saturating_duration_since(since) < GONE_AFTER
        };
        (!required.iter().any(is_missing)).then(|| attached.values().cloned().collect())
    }

    pub(super) fn get(&self, journal: LogId) -> Option<Arc<GatewayJournal>> {
        self.by_state.read().attached.get(&journal).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<GatewayJournal>> {
        self.by_state.read().attached.values().cloned().collect()
    }

    /// Registers a gateway's journal as connected, and forgets that the gateway had left.
    pub(super) fn attach(&self, journal: Arc<GatewayJournal>) {
        let mut known = self.by_state.write();
        if known.detached.remove(&journal.id).is_none() {
            known.note_replacement_by(&journal);
        }
        known.attached.insert(journal.id, journal);
    }

    /// Removes a journal from the attached ones, and remembers its last state until [`GONE_AFTER`].
    pub(super) fn detach(&self, id: LogId, now: Instant) -> Option<Arc<GatewayJournal>> {
        let KnownJournals { attached, detached } = &mut *self.by_state.write();
        let journal = attached.remove(&id)?;
        detached
            .retain(|_, journal| now.saturating_duration_since(journal.detached_at) < GONE_AFTER);
        detached.insert(id, DetachedJournal::from_journal(&journal, now));
        Some(journal)
    }
}

#[cfg(test)]
mod tests;
