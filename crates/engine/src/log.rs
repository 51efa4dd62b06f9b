//! Keeps the state of each gateway's journal on this core, with the buckets (shards) that the core has claimed in
//! it.

mod missing;

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use base::{Bucket, LogId};
use journal::{
    Parts, Source, Subscription,
    port::{IngestorStates, Intake, Queues},
};

use self::missing::DetachedLog;
use super::{shared::Shared, unanswered::UnansweredCalls};

/// Memory for the events of one journal that are being processed, and for the Observations made of them, in KiB: 32
/// MiB for all Ingestors together. If it is used up, further events wait in the journal. Each journal has a budget
/// of its own, so that a slow one takes no room from the others.
const BUDGET_KIB: usize = 32 * 1_024;

/// Number of Ingestors that may keep a few events of this journal in memory beyond the memory budget, while their
/// writes to the API server fail. With at most 128 KiB for each, these are 8 MiB.
const MAX_UNBUDGETED_QUEUES: usize = 64;

/// Time after which a journal counts as gone for good if its gateway has left and doesn't come back. Until then the
/// Observations of its events are kept beyond their TTL: the journal may still have an event, and its Observation
/// would be created again.
const GONE_AFTER: Duration = Duration::from_hours(1);

/// The journal of one gateway, attached to this core. This crate calls it a log.
#[derive(Debug)]
pub(super) struct Log {
    pub(super) id: LogId,
    pub(super) queues: Arc<dyn Queues>,
    /// State of the gateway's endpoints, and the counts of its events.
    pub(super) states: Arc<dyn IngestorStates>,
    pub(super) intake: Arc<dyn Intake>,
    pub(super) memory_budget: Arc<Semaphore>,
    pub(super) unbudgeted_queues: Arc<Semaphore>,
    /// Cancelled when this core stops using the journal, or stops itself.
    pub(super) detached: CancellationToken,
    /// Wakes the task that asks the journal for the events of buckets, when the buckets or this core's name change.
    pub(super) claims_changed: Notify,
    session: Mutex<Option<Session>>,
    claimed_buckets: RwLock<HashMap<Bucket, Arc<ClaimedBucket>>>,
    unreachable: AtomicBool,
    /// Since when the journal can't be reached; `None`: it can be reached.
    lost: Mutex<Option<Instant>>,
    unanswered: Mutex<UnansweredCalls>,
    reached: AtomicBool,
    delays_claim: AtomicBool,
}

/// An open subscription to a gateway's journal.
#[derive(Clone, Debug)]
pub(super) struct Session {
    pub(super) number: u64,
    pub(super) subscription: Arc<dyn Subscription>,
    /// Cancelled when the subscription to the journal is over.
    pub(super) closed: CancellationToken,
}

/// A bucket in one journal that has accepted this core as the owner, so that the core processes its events there.
#[derive(Debug)]
pub(super) struct ClaimedBucket {
    pub(super) log: Arc<Log>,
    pub(super) bucket: Bucket,
    pub(super) subscription: Arc<dyn Subscription>,
    /// Cancelled when this core begins to give up the bucket, or to stop. It then fetches no new events of the
    /// bucket and, soon after, begins no new writes. Writes in flight are finished.
    pub(super) draining: CancellationToken,
    /// Cancelled when all work on the bucket has to end at once.
    pub(super) stop: CancellationToken,
    running_queues: AtomicUsize,
}

/// Marks a call to a journal as unanswered, as long as this value exists.
#[derive(Debug)]
pub(super) struct PendingCall<'a>(&'a Log);

/// Counts an Ingestor's queue as running, as long as this value exists. A bucket is released only when none of its
/// queues runs.
#[derive(Debug)]
pub(super) struct QueuePermit {
    shared: Arc<Shared>,
    claimed: Arc<ClaimedBucket>,
}

impl Log {
    pub(super) fn new(source: Arc<dyn Source>, stop: &CancellationToken) -> Self {
        let id = source.log();
        let parts = Arc::new(Parts(source));
        Self {
            id,
            queues: Arc::<Parts<_>>::clone(&parts),
            states: Arc::<Parts<_>>::clone(&parts),
            intake: parts,
            memory_budget: Arc::new(Semaphore::new(BUDGET_KIB)),
            unbudgeted_queues: Arc::new(Semaphore::new(MAX_UNBUDGETED_QUEUES)),
            detached: stop.child_token(),
            claims_changed: Notify::new(),
            session: Mutex::new(None),
            claimed_buckets: RwLock::default(),
            unreachable: AtomicBool::new(false),
            lost: Mutex::default(),
            unanswered: Mutex::default(),
            reached: AtomicBool::new(false),
            delays_claim: AtomicBool::new(false),
        }
    }

    pub(super) fn session(&self) -> Option<Session> {
        self.session.lock().clone()
    }

    pub(super) fn set_session(&self, session: Option<Session>) {
        *self.session.lock() = session;
    }

    /// Returns whether the last call couldn't reach the journal.
    pub(super) fn is_unreachable(&self) -> bool {
        self.unreachable.load(Ordering::Relaxed)
    }

    /// Returns whether the journal has answered this core yet, so that its event counts are known.
    pub(super) fn has_answered(&self) -> bool {
        self.reached.load(Ordering::Relaxed)
    }

    /// Counts a call to the journal as unanswered until the returned value is dropped. Calls that wait long by
    /// design, such as for new events, aren't counted.
    pub(super) fn begin_call(&self, now: Instant) -> PendingCall<'_> {
        self.unanswered.lock().call_began(now);
        PendingCall(self)
    }

    /// Returns how long the journal has answered no call. Always zero for a journal inside this process: if its
    /// disk hangs, it would be useless to give its buckets to another core, which can't read the journal.
    pub(super) fn silent_for(&self, now: Instant) -> Duration {
        if self.queues.is_local() {
            return Duration::ZERO;
        }
        self.unanswered.lock().duration(now)
    }

    /// Records that the journal has answered a call, and so can be reached.
    pub(super) fn mark_answered(&self, now: Instant) {
        self.unanswered.lock().answered(now);
        if self.is_unreachable() {
            self.unreachable.store(false, Ordering::Relaxed);
            *self.lost.lock() = None;
        }
        if !self.has_answered() {
            self.reached.store(true, Ordering::Relaxed);
        }
    }

    /// Records that a call could not reach the journal.
    pub(super) fn mark_unreachable(&self, now: Instant) {
        let mut lost = self.lost.lock();
        lost.get_or_insert(now);
        self.unreachable.store(true, Ordering::Relaxed);
    }

    /// Delays the next claim of buckets for a moment, since the journal has refused one without a reason.
    pub(super) fn delay_next_claim(&self) {
        self.delays_claim.store(true, Ordering::Relaxed);
    }

    pub(super) fn take_claim_delay(&self) -> bool {
        self.delays_claim.load(Ordering::Relaxed)
            && self.delays_claim.swap(false, Ordering::Relaxed)
    }

    /// Returns this core's claim to process a bucket's events from the journal; `None`: it has none.
    pub(super) fn claimed(&self, bucket: Bucket) -> Option<Arc<ClaimedBucket>> {
        let claimed_buckets = self.claimed_buckets.read();
        claimed_buckets.get(&bucket).cloned()
    }

    pub(super) fn insert_claimed(&self, claimed: Arc<ClaimedBucket>) {
        let mut claimed_buckets = self.claimed_buckets.write();
        if let Some(replaced) = claimed_buckets.insert(claimed.bucket, claimed) {
            replaced.stop.cancel();
        }
    }

    /// Stops processing any events from this journal, since this core's connection to it has ended.
    pub(super) fn stop_all_buckets(&self) {
        let mut claimed_buckets = self.claimed_buckets.write();
        // Claimed buckets hold a reference to the log, which would else keep itself alive.
        for (_, claimed) in claimed_buckets.drain() {
            claimed.stop.cancel();
        }
    }

    pub(super) fn remove_claimed(&self, bucket: Bucket) -> Option<Arc<ClaimedBucket>> {
        let mut claimed_buckets = self.claimed_buckets.write();
        claimed_buckets.remove(&bucket)
    }
}

impl ClaimedBucket {
    pub(super) fn new(
        log: &Arc<Log>,
        bucket: Bucket,
        session: &Session,
        draining: &CancellationToken,
    ) -> Self {
        Self {
            log: Arc::clone(log),
            bucket,
            subscription: Arc::clone(&session.subscription),
            draining: draining.child_token(),
            stop: session.closed.child_token(),
            running_queues: AtomicUsize::new(0),
        }
    }

    /// Returns whether this core processes no events of the bucket now: no Ingestor's queue runs.
    pub(super) fn is_idle(&self) -> bool {
        self.running_queues.load(Ordering::SeqCst) == 0
    }

    fn accepts_queues(&self) -> bool {
        !self.draining.is_cancelled() && !self.stop.is_cancelled()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        self.0.unanswered.lock().call_ended();
    }
}

impl QueuePermit {
    /// Counts a task that is to process an Ingestor's events from one journal. Returns `None` if it must not start,
    /// since this core is giving up the Ingestor's bucket or has lost it.
    pub(super) fn begin(shared: &Arc<Shared>, claimed: Arc<ClaimedBucket>) -> Option<Self> {
        // The queue is counted before the bucket is checked. So the task that drains the bucket sees this
        // queue, or this queue sees that the bucket drains.
        claimed.running_queues.fetch_add(1, Ordering::SeqCst);
        let permit = Self {
            shared: Arc::clone(shared),
            claimed,
        };
        permit.claimed.accepts_queues().then_some(permit)
    }

    pub(super) const fn claimed(&self) -> &Arc<ClaimedBucket> {
        &self.claimed
    }
}

impl Drop for QueuePermit {
    fn drop(&mut self) {
        let was_last = self.claimed.running_queues.fetch_sub(1, Ordering::SeqCst) == 1;
        if was_last && self.claimed.draining.is_cancelled() {
            self.shared.on_queues_ended(&self.claimed);
        }
    }
}

/// Journals of all gateways that are attached to this core.
#[derive(Debug)]
pub(super) struct Logs {
    by_id: RwLock<BTreeMap<LogId, Arc<Log>>>,
    started_at: Instant,
    /// Journals that this core doesn't use any more, since their gateways have left. They may come back.
    left: Mutex<BTreeMap<LogId, DetachedLog>>,
}

impl Logs {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            by_id: RwLock::default(),
            started_at: now,
            left: Mutex::default(),
        }
    }

    /// Returns the journals of all gateways. `None`: one of `needed`, the journals that matter to the caller, is
    /// missing and may come back, as when its gateway restarts. After [`GONE_AFTER`] it counts as gone for good, counted
    /// from when its gateway disappeared, or from this core's start if it was missing by then.
    pub(super) fn all_unless_missing(
        &self,
        needed: &[LogId],
        now: Instant,
    ) -> Option<Vec<Arc<Log>>> {
        // The locks are taken in the same order as in `detach`.
        let by_id = self.by_id.read();
        let left = self.left.lock();
        let is_away = |log: &LogId| {
            let left = left
                .get(log)
                .map_or(self.started_at, |left| left.detached_at);
            !by_id.contains_key(log) && now.saturating_duration_since(left) < GONE_AFTER
        };
        let none = !needed.iter().any(is_away);
        none.then(|| by_id.values().cloned().collect())
    }

    pub(super) fn get(&self, log: LogId) -> Option<Arc<Log>> {
        let by_id = self.by_id.read();
        by_id.get(&log).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<Log>> {
        let by_id = self.by_id.read();
        by_id.values().cloned().collect()
    }

    /// Adds a gateway's journal to those that this core uses. Returns the one with the same id that it replaces.
    pub(super) fn attach(&self, log: Arc<Log>) -> Option<Arc<Log>> {
        let mut by_id = self.by_id.write();
        by_id.insert(log.id, log)
    }

    pub(super) fn detach(&self, log: LogId, now: Instant) -> Option<Arc<Log>> {
        let mut by_id = self.by_id.write();
        let taken = by_id.remove(&log)?;
        let mut left = self.left.lock();
        left.retain(|_, left| now.saturating_duration_since(left.detached_at) < GONE_AFTER);
        left.insert(log, DetachedLog::from_log(&taken, now));
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{Millis, testing::clock::ManualClock, time::Clock as _};

    #[test]
    fn detached_log_is_awaited_for_an_hour() {
        let began = ManualClock::at(Millis(0)).instant();
        let logs = Logs::new(began);
        let all = |now| logs.all_unless_missing(&[LogId(7)], now).is_some();
        assert!(!all(began));
        assert!(!all(began + GONE_AFTER - Duration::from_secs(1)));
        assert!(all(began + GONE_AFTER));
        assert!(
            logs.all_unless_missing(&[], began).is_some(),
            "another is away"
        );
    }
}
