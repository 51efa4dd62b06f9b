//! Starts the writes of one Ingestor's Observations, and handles their results.

use std::{sync::Arc, time::Instant};

use futures::FutureExt as _;
use tracing::{info, warn};

use super::{BATCH_ITEMS, COALESCE_FOR, IngestorQueue, MAX_WRITES, Phase, is_half_full, tenant};
use crate::{
    queue::{Batch, Work},
    writer::{Scope, Trouble, Written},
};
use base::Position;
use pacing::{account::Account, hold::Failed, pace::Permission};

impl IngestorQueue {
    /// Starts as many writes as are allowed now. Each needs a permit of the limiter; without one, this requests it and
    /// returns. While all writes of the Ingestor back off (`holds_all`), the permit is for a trial write (probe).
    pub(super) fn start_writes(&mut self, now: Instant) {
        self.throttled_until = None;
        let account = Arc::clone(&self.account);
        while self.may_write(now, &account) {
            let Some(permit) = self.write_permit.take() else {
                if self.permit_request.is_none() {
                    let limiter = Arc::clone(&self.shared.limiter);
                    self.permit_request = Some(if account.lock().holds.holds_all() {
                        limiter.probe().boxed()
                    } else {
                        limiter.acquire().boxed()
                    });
                }
                return;
            };
            let mut ledger = account.lock();
            let holds = &ledger.holds;
            let failures = |name: &str| holds.failure_count(name);
            let Some(batch) = self.window.take_batch(now, BATCH_ITEMS, failures) else {
                return;
            };
            if let Some(until) = holds.held_until(now, &batch.name) {
                self.window.put_back(batch, until);
                self.write_permit = Some(permit);
                continue;
            }
            ledger.pace.spend(now);
            drop(ledger);
            let (shared, in_flight) = (Arc::clone(&self.shared), account.begin_write());
            let write = async move {
                let writer = if permit.is_probe() {
                    // A failed probe says nothing new about the API server, so it must not lower the concurrency limit.
                    &shared.writer.for_trial_writes()
                } else {
                    &shared.writer
                };
                let written = tenant::write(&shared, writer, &batch).await;
                drop((permit, in_flight));
                (batch, written)
            };
            self.writing.push(write.boxed());
        }
        self.write_permit = None;
    }

    /// Returns whether a write may begin now. An Observation must be ready, and this core sure of its ownership (write
    /// gate). The backoffs (`width` is their limit of concurrent writes), the limiter and `maxPerMinute` must allow it.
    fn may_write(&mut self, now: Instant, account: &Account) -> bool {
        // A queue's first write ignores the writes of the Ingestor's other queues, since their end wouldn't wake it.
        let in_flight = if self.writing.is_empty() {
            0
        } else {
            account.writes_in_flight()
        };
        let ledger = account.lock();
        // `has_ready` must come first: it clears expired delays, which would otherwise wake this queue in a loop.
        let is_blocked = !self.window.has_ready(now)
            || self.phase == Phase::Closing
            || !self.shared.is_write_gate_open()
            || self.writing.len() >= ledger.holds.width(MAX_WRITES)
            || self.parked.is_some()
            || !self.shared.limiter.has_room_for(in_flight);
        if is_blocked {
            return false;
        }
        match ledger.pace.check(now) {
            Permission::Now => true,
            Permission::At(at) => {
                self.throttled_until = Some(at);
                false
            }
            Permission::Paused => false,
        }
    }

    /// Applies a write's result: clears or starts backoffs, and records the items' outcomes (`ends`). After a
    /// successful write of an aggregate, its next write is delayed to collect more events.
    pub(super) fn on_written(&mut self, batch: Batch, written: Written) {
        let now = self.shared.clock.instant();
        let is_aggregate = batch.items.first().is_some_and(Work::is_aggregate);
        if written.singly {
            self.window.write_one_by_one(&batch.name);
        }
        let has_progress = !written.ends.is_empty();
        if has_progress {
            self.on_write_succeeded(&batch.name);
        }
        if let Some(trouble) = &written.trouble {
            self.hold_writes(&batch.name, trouble);
        }
        let has_full_batch = self.window.waiting(&batch.name) >= BATCH_ITEMS;
        let coalesce = is_aggregate && has_progress && !self.is_draining() && !has_full_batch;
        let until = coalesce.then(|| now + COALESCE_FOR);
        self.window.finish_batch(batch, written.ends, until);
    }

    /// Clears the backoffs of the Observation `name` and its Ingestor after a successful write. If events for that
    /// Observation were left in the journal meanwhile (skipped), rewinds the cursor to fetch them again.
    fn on_write_succeeded(&mut self, name: &str) {
        let mut ledger = self.account.lock();
        let has_recovered = ledger.holds.succeeded(name);
        ledger.freed += u64::from(has_recovered);
        drop(ledger);
        if has_recovered {
            info!(ingestor = %self.uid, "writes continue");
            self.window.wake_all();
            let log = self.claimed.log.id;
            self.shared.running_queues.wake_others(&self.uid, log);
        }
        if let Some(first_skipped) = self.window.resume_skipped(name) {
            // A fetch in flight began after the skipped events, so it is dropped.
            self.fetching = None;
            self.cursor = first_skipped.0.checked_sub(1).map(Position);
            self.is_caught_up = false;
        }
    }

    /// Ends the delay of aggregates that wait to gather more items, if their batch is full or no more are fetched.
    pub(super) fn wake_gathered(&mut self) {
        // Fetching stops when the buffer is half full.
        let is_window_full = is_half_full(&self.window);
        self.window
            .wake_gathered(|waiting| is_window_full || waiting >= BATCH_ITEMS);
    }

    /// Backs off the writes of the Observation `name`, or all writes of the Ingestor if that is the error's scope.
    pub(super) fn hold_writes(&self, name: &str, trouble: &Trouble) {
        let now = self.shared.clock.instant();
        let jitter = self.shared.jitter();
        let failed = Failed {
            reason: trouble.reason,
            message: &trouble.message,
            retry_after: trouble.retry_after,
        };
        let mut ledger = self.account.lock();
        let new_hold = match trouble.scope {
            Scope::Name => ledger.holds.name_failed(now, name, failed, jitter),
            Scope::Ingestor => ledger.holds.ingestor_failed(now, failed, jitter),
        };
        if let Some(hold) = new_hold {
            self.shared.metrics.count_hold(hold.reason);
            warn!(
                ingestor = %self.uid, reason = hold.reason.as_str(), message = %hold.message,
                "writes are held and will be tried again"
            );
        }
    }
}
