//! Processes the events of one Ingestor in one journal: fetches them, decides what they become, writes Observations,
//! and stores the outcomes. It runs while there is work, and keeps no events while it can only wait.

pub(super) mod contain;
mod fetch;
mod rate_limit;
mod tenant;
mod wait;
mod write;

use std::{
    num::NonZeroU32,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};

use base::{
    IngestorUid, Millis, Position, SpecDigest,
    wait::{optional, sleep_until},
};
use journal::{Ended, FetchLimit, SubscriptionError};

use self::fetch::Fetched;
use super::{
    log::ClaimedBucket,
    queue::{Batch, Window},
    shared::Shared,
    writer::Written,
};
use pacing::{
    account::{Account, Ledger, RecentFailure},
    limiter::Permit,
};

/// Maximum number of one Ingestor's events in memory: as many as an API server takes in a second in total.
const MAX_RECORDS: usize = 1_024;
/// Maximum number of Observations that one Ingestor's events in memory become. A single event may become more.
const MAX_ITEMS: usize = 4_096;
/// Rough limit of buffered bytes: `MAX_RECORDS` Observations of 1.5 KiB. A single event may take more.
const MAX_BYTES: usize = 2 * 1_024 * 1_024;
/// Limits of one fetch: the number of events, and the size of their bodies.
const FETCH_RECORDS: u32 = 256;
const FETCH_BYTES: usize = 256 * 1_024;
/// Maximum number of events fetched to choose a trial write from: as many as Observations can be held singly.
const PROBE_RECORDS: u32 = 64;
/// Limit of skipped events, beyond which reading stops until one is written. Reading them again takes about 1 s.
const MAX_SKIPPED: usize = 8_192;
/// Maximum number of items in one write: as many as one event may have.
const BATCH_ITEMS: usize = 1_000;
/// Maximum number of writes of one Ingestor's Observations at once: as many as a core ever has under way in total.
const MAX_WRITES: usize = 128;
/// How long events are collected for the next write of an Observation that counts them. A full batch is written at
/// once. So is any batch while no more events fit into memory, as waiting would bring none.
const COALESCE_FOR: Duration = Duration::from_secs(1);

/// How long a queue still begins writes once its bucket is being released: enough for an API call or two. A leader
/// gives up on an owner after some seconds. Items that wait for longer stay in the journal for the next owner.
const FLUSH_FOR: Duration = Duration::from_millis(100);

/// Stands for the name of an Observation where a hold concerns the whole Ingestor.
const WHOLE_INGESTOR: &str = "";

type Writing = BoxFuture<'static, (Batch, Written)>;
type Committing = BoxFuture<'static, (Vec<Ended>, Result<(), SubscriptionError>)>;

struct IngestorQueue {
    shared: Arc<Shared>,
    claimed: Arc<ClaimedBucket>,
    uid: IngestorUid,
    account: Arc<Account>,
    wake_up: Arc<Notify>,
    spec_changes: watch::Receiver<u64>,
    write_gate: watch::Receiver<bool>,
    window: Window,
    /// Position of the last event that was taken into memory.
    cursor: Option<Position>,
    is_caught_up: bool,
    /// True if the queue has skipped so many events after failed writes that it reads no more.
    is_at_skip_limit: bool,
    /// Last seen `recovery_count` of the Ingestor. If that has risen, this queue tries its writes again.
    seen_recoveries: u64,
    /// When the oldest event in memory was accepted, as last reported for the metrics.
    oldest_event_at: Option<Millis>,
    memory: Option<OwnedSemaphorePermit>,
    /// Lets the queue keep a few events without `memory` while writes fail: see [`Self::try_release_memory`].
    unbudgeted_permit: Option<OwnedSemaphorePermit>,
    fetching: Option<BoxFuture<'static, Result<Fetched, SubscriptionError>>>,
    writing: FuturesUnordered<Writing>,
    permit_request: Option<BoxFuture<'static, Permit>>,
    write_permit: Option<Permit>,
    uncommitted: Vec<Ended>,
    committing: Option<Committing>,
    /// Earliest time for the next fetch or commit, after a failed call or an event that can't be processed yet.
    retry_at: Option<Instant>,
    /// When the Ingestor's `maxPerMinute` allows the next write, if the queue has to wait for it.
    throttled_until: Option<Instant>,
    parked: Option<Parked>,
    phase: Phase,
}

impl Drop for IngestorQueue {
    fn drop(&mut self) {
        self.publish_oldest_event(None);
        self.account.lock().crowded.remove(&self.claimed.log.id);
    }
}

/// State of a queue that keeps no events in memory, since none can be written soon.
#[derive(Clone, Copy)]
struct Parked {
    /// When it reads them again; `None`: once the Ingestor's spec changes.
    until: Option<Instant>,
}

/// Which work a queue may begin: it may have to end soon.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The task reads events from the journal and writes Observations.
    Running,
    /// This core gives up the bucket: the task reads no more events, and begins no writes after this time.
    Flushing(Instant),
    /// The bucket is being released: no more writes begin, but the outcomes of finished events are still stored.
    Closing,
}

impl IngestorQueue {
    /// Creates the state of the task that turns one Ingestor's events in one journal into Observations.
    fn new(
        shared: &Arc<Shared>,
        claimed: &Arc<ClaimedBucket>,
        uid: &IngestorUid,
        wake_up: Arc<Notify>,
    ) -> Self {
        Self {
            account: shared.accounts.get_or_create(uid),
            spec_changes: shared.ingestors.changes(),
            write_gate: shared.write_gate.subscribe(),
            phase: if claimed.draining.is_cancelled() {
                Phase::Closing
            } else {
                Phase::Running
            },
            shared: Arc::clone(shared),
            claimed: Arc::clone(claimed),
            uid: uid.clone(),
            wake_up,
            window: Window::default(),
            cursor: None,
            is_caught_up: false,
            is_at_skip_limit: false,
            seen_recoveries: 0,
            oldest_event_at: None,
            memory: None,
            unbudgeted_permit: None,
            fetching: None,
            writing: FuturesUnordered::new(),
            permit_request: None,
            write_permit: None,
            uncommitted: Vec::new(),
            committing: None,
            retry_at: None,
            throttled_until: None,
            parked: None,
        }
    }

    /// Fetches the Ingestor's events, writes their Observations and commits the outcomes, until no events are left or
    /// this core loses the bucket. Before a long wait, the queue parks: it drops its buffer, to fetch again later.
    async fn run(mut self) {
        self.apply_rate_limit().await;
        loop {
            let now = self.shared.clock.instant();
            self.retry_at = self.retry_at.filter(|at| *at > now);
            self.close_when_due(now);
            // Writes start first: they delay Observations that back off, so that the fetch can read past them.
            self.start_writes(now);
            self.start_fetch(now);
            self.start_commit(now);
            if self.may_end() {
                return;
            }
            self.park_if_idle(now);
            self.publish_oldest_event(self.window.oldest_accepted_at());
            let wake_at = self.next_wake();
            tokio::select! {
                biased;
                () = self.claimed.stop.cancelled() => return,
                Some((batch, written)) = self.writing.next() => self.on_written(batch, written),
                (ends, outcome) = optional(&mut self.committing) => self.on_committed(ends, outcome),
                outcome = optional(&mut self.fetching) => self.on_fetched(outcome),
                permit = optional(&mut self.permit_request) => self.write_permit = Some(permit),
                () = self.wake_up.notified() => self.on_wake_up(),
                Ok(()) = self.spec_changes.changed() => self.apply_rate_limit().await,
                Ok(()) = self.write_gate.changed() => {}
                () = self.claimed.draining.cancelled(), if !self.is_draining() => self.begin_flush(),
                () = sleep_until(&*self.shared.clock, wake_at) => self.parked = None,
            }
        }
    }

    /// Stops fetching, since the bucket is being released, and lets all buffered items be written for a short time.
    fn begin_flush(&mut self) {
        self.phase = Phase::Flushing(self.shared.clock.instant() + FLUSH_FOR);
        // New events are left to the next owner. Besides, a fetch could wait long for memory.
        self.fetching = None;
        self.window.wake_all();
    }

    /// Publishes, for the metrics, when the oldest event in this queue's buffer was accepted; `None` if it is empty.
    fn publish_oldest_event(&mut self, accepted_at: Option<Millis>) {
        if std::mem::replace(&mut self.oldest_event_at, accepted_at) == accepted_at {
            return;
        }
        let mut ledger = self.account.lock();
        match accepted_at {
            Some(at) => drop(ledger.fronts.insert(self.claimed.log.id, at)),
            None => drop(ledger.fronts.remove(&self.claimed.log.id)),
        }
    }

    // === fetching ===

    /// Starts to fetch the next events from the journal, if the buffer has room. No fetch starts while the queue is
    /// parked (waiting without a buffer), or has left too many events in the journal behind failing writes (skipped).
    fn start_fetch(&mut self, now: Instant) {
        self.publish_skip_limit();
        let is_blocked = self.is_caught_up
            || self.fetching.is_some()
            || self.parked.is_some()
            || self.is_draining()
            || self.window.skipped_count() >= MAX_SKIPPED
            || self.retry_at.is_some_and(|at| at > now);
        if is_blocked {
            return;
        }
        // While all writes back off, a few events suffice to choose a trial write from. With `maxPerMinute`, only as
        // many are fetched as can be written within a second.
        let wanted = {
            let Ledger { holds, pace, .. } = &*self.account.lock();
            let max = if holds.holds_all() {
                PROBE_RECORDS
            } else {
                FETCH_RECORDS
            };
            pace.within(now, Duration::from_secs(1), max)
        };
        let Some(records) = NonZeroU32::new(wanted).filter(|_| self.has_room(wanted)) else {
            return;
        };
        let limit = FetchLimit {
            records,
            bytes: FETCH_BYTES,
        };
        let memory = if self.window.is_empty() {
            None
        } else {
            let memory = fetch::try_reserve_memory(&self.claimed, limit);
            // A queue that holds memory must not wait for more: the queues of a journal could deadlock.
            if memory.is_none() && !self.try_release_memory(now) {
                return;
            }
            memory
        };
        let (shared, claimed) = (Arc::clone(&self.shared), Arc::clone(&self.claimed));
        let uid = self.uid.clone();
        let fetch = fetch::fetch(shared, claimed, uid, self.cursor, limit, memory);
        self.fetching = Some(fetch.boxed());
    }

    /// Publishes, for the status, whether this queue has stopped reading: it has left [`MAX_SKIPPED`] events of failing
    /// Observations in the journal. A parked queue has cleared its buffer with that count, so its last report stays.
    fn publish_skip_limit(&mut self) {
        let is_at_limit = self.window.skipped_count() >= MAX_SKIPPED;
        if self.is_at_skip_limit != is_at_limit && self.parked.is_none() {
            self.is_at_skip_limit = is_at_limit;
            let (log, mut ledger) = (self.claimed.log.id, self.account.lock());
            if is_at_limit {
                ledger.crowded.insert(log);
            } else {
                ledger.crowded.remove(&log);
            }
        }
    }

    /// Returns whether the buffer has room for `wanted` more events: it is less than half full and, if throttled, has
    /// at most `wanted` writes waiting. To make room, leaves events of failing Observations in the journal.
    fn has_room(&mut self, wanted: u32) -> bool {
        let is_throttled = wanted < FETCH_RECORDS;
        let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
        let fits = |window: &Window, held_names: usize| {
            // Each Observation name in the buffer is one write, except those that back off (are held).
            let writes = window.names().saturating_sub(held_names);
            !is_half_full(window) && (writes <= wanted || !is_throttled)
        };
        if fits(&self.window, 0) {
            return true;
        }
        let ledger = self.account.lock();
        let is_held = |name: &str| ledger.holds.failure_count(name) > 0;
        let has_skipped = !ledger.holds.is_empty() && self.window.skip_held_events(is_held);
        let held_names = self.window.held(is_held);
        drop(ledger);
        if has_skipped {
            self.release_spare_memory();
        }
        fits(&self.window, held_names)
    }

    /// Adds fetched events and their memory reservation to the buffer. If the fetch stopped at an event that can't be
    /// processed yet, backs off all writes of the Ingestor and schedules a retry.
    fn on_fetched(&mut self, outcome: Result<Fetched, SubscriptionError>) {
        let fetched = match outcome {
            Ok(fetched) => fetched,
            Err(error) => return self.on_subscription_error(&error),
        };
        self.claimed.log.mark_answered(self.shared.clock.instant());
        let log = self.claimed.log.id;
        self.is_caught_up =
            fetched.is_caught_up && !self.shared.running_queues.has_new_events(&self.uid, log);
        if let Some(memory) = fetched.memory {
            match &mut self.memory {
                Some(reserved) => reserved.merge(memory),
                None => self.memory = Some(memory),
            }
        }
        for decided in fetched.decided {
            self.cursor = Some(decided.record.id.position);
            self.record_expression_errors(decided.record.event.spec, &decided.decision);
            self.admit(decided);
        }
        self.wake_gathered();
        if let Some(trouble) = fetched.blocker {
            self.hold_writes(WHOLE_INGESTOR, &trouble);
            let now = self.shared.clock.instant();
            self.retry_at = self.account.lock().holds.held_until(now, WHOLE_INGESTOR);
        }
        self.release_spare_memory();
    }

    /// Counts an event's failed CEL expressions, and keeps the first error for the Ingestor's status.
    fn record_expression_errors(&self, spec: SpecDigest, decision: &decide::pipeline::Decision) {
        let Some(error) = decision.errors.first() else {
            return;
        };
        let count = u64::try_from(decision.errors.len()).unwrap_or(u64::MAX);
        self.shared.metrics.expression_errors.inc_by(count);
        let message = format!("{}: {}", error.field, error.message);
        self.account.lock().expression = Some(RecentFailure {
            at_and_why: (self.shared.clock.now(), message),
            spec: Some(spec),
        });
    }

    fn on_subscription_error(&mut self, error: &SubscriptionError) {
        if let Some(wait) = self.shared.on_subscription_error(&self.claimed.log, error) {
            self.retry_at = Some(self.shared.clock.instant() + wait);
        }
    }

    /// Returns the reserved memory that the buffered events don't need. If the reservation covers them all, also
    /// returns the permit to keep events beyond the journal's memory budget.
    fn release_spare_memory(&mut self) {
        let needed_kib = self.window.bytes().div_ceil(1_024);
        if let Some(memory) = &mut self.memory {
            let spare = memory.num_permits().saturating_sub(needed_kib);
            drop(memory.split(spare));
        }
        let reserved_kib = self.memory.as_ref().map(OwnedSemaphorePermit::num_permits);
        if reserved_kib.unwrap_or(0) >= needed_kib {
            self.unbudgeted_permit = None;
        }
    }

    // === committing ===

    /// Starts to store the outcomes of finished events in the journal. Only one commit runs at a time.
    fn start_commit(&mut self, now: Instant) {
        self.collect_outcomes();
        let must_wait =
            self.retry_at.is_some_and(|at| at > now) || !self.shared.is_write_gate_open();
        if self.committing.is_some() || self.uncommitted.is_empty() || must_wait {
            return;
        }
        let (claimed, uid) = (Arc::clone(&self.claimed), self.uid.clone());
        let ends = std::mem::take(&mut self.uncommitted);
        let clock = Arc::clone(&self.shared.clock);
        let commit = async move {
            let commit = claimed.subscription.commit(&uid, ends.clone());
            let outcome = claimed.log.track_call(&*clock, commit).await;
            (ends, outcome)
        };
        self.committing = Some(commit.boxed());
    }

    /// Handles a commit's result: counts the outcomes, keeps the last dead letter for the status, and frees the events.
    /// After a failure, queues the outcomes for the next commit.
    fn on_committed(&mut self, ends: Vec<Ended>, outcome: Result<(), SubscriptionError>) {
        if let Err(error) = outcome {
            self.uncommitted.splice(0..0, ends);
            return self.on_subscription_error(&error);
        }
        self.claimed.log.mark_answered(self.shared.clock.instant());
        self.shared.count_finished(self.claimed.bucket, ends.len());
        for end in &ends {
            self.shared.metrics.ended(end.items);
            if let Some(dead_letter) = end.letters.last() {
                let message = format!("{}: {}", dead_letter.reason, dead_letter.message);
                self.account.lock().letter = Some(RecentFailure {
                    at_and_why: (self.shared.clock.now(), message),
                    spec: self.window.spec(end.position),
                });
            }
        }
        self.window.committed(&ends);
        self.release_spare_memory();
        if is_half_full(&self.window) {
            self.wake_gathered();
        }
    }
}

/// Returns whether the buffer has reached half of any limit: of events, of their items (an event may be split), or of
/// bytes. It is refilled only below that, so that each fetch is large enough to be worth its cost.
fn is_half_full(window: &Window) -> bool {
    window.len() >= MAX_RECORDS / 2
        || window.items() >= MAX_ITEMS / 2
        || window.bytes() >= MAX_BYTES / 2
}
