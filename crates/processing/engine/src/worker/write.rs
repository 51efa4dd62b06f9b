//! Starts the writes of one Ingestor's Observations, and handles their results.

use std::{sync::Arc, time::Instant};

use futures::FutureExt as _;
use tracing::{info, warn};

use super::{BATCH_ITEMS, COALESCE_FOR, IngestorQueue, MAX_WRITES, Phase, is_half_full, tenant};
use crate::{
    queue::{Batch, ItemOutcome, PendingItem},
    writer::{Scope, WriteError, WriteResult},
};
use base::Position;
use pacing::{
    account::{SharedWriteState, Truncations},
    hold::Failed,
    pace::Permission,
};

impl IngestorQueue {
    /// Starts as many writes as are allowed now. Each needs a permit of the limiter; without one, this requests it and
    /// returns. While all writes of the Ingestor back off (`holds_all`), the permit is for a trial write (probe).
    pub(super) fn start_writes(&mut self, now: Instant) {
        self.throttled_until = None;
        let write_state = Arc::clone(&self.write_state);
        while self.may_write(now, &write_state) {
            let Some(permit) = self.write_permit.take() else {
                if self.permit_request.is_none() {
                    let limiter = Arc::clone(&self.shared.limiter);
                    self.permit_request = Some(if write_state.lock().backoffs.holds_all() {
                        limiter.probe().boxed()
                    } else {
                        limiter.acquire().boxed()
                    });
                }
                return;
            };
            let mut state = write_state.lock();
            let backoffs = &state.backoffs;
            let failures = |name: &str| backoffs.failure_count(name);
            let Some(batch) = self.buffer.take_batch(now, BATCH_ITEMS, failures) else {
                return;
            };
            if let Some(until) = backoffs.held_until(now, &batch.name) {
                self.buffer.put_back(batch, until);
                self.write_permit = Some(permit);
                continue;
            }
            state.rate_limit.spend(now);
            drop(state);
            let (shared, in_flight) = (Arc::clone(&self.shared), write_state.begin_write());
            let write = async move {
                let writer = if permit.is_probe() {
                    // A failed probe says nothing new about the API server, so it must not lower the concurrency limit.
                    &shared.writer.for_trial_writes()
                } else {
                    &shared.writer
                };
                let result = tenant::write(&shared, writer, &batch).await;
                drop((permit, in_flight));
                (batch, result)
            };
            self.writing.push(write.boxed());
        }
        self.write_permit = None;
    }

    /// Returns whether a write may begin now. An Observation must be ready, and this core sure of its ownership (write
    /// gate). The backoffs (`width` is their limit of concurrent writes), the limiter and `maxPerMinute` must allow it.
    fn may_write(&mut self, now: Instant, write_state: &SharedWriteState) -> bool {
        // A queue's first write ignores the writes of the Ingestor's other queues, since their end wouldn't wake it.
        let in_flight = if self.writing.is_empty() {
            0
        } else {
            write_state.writes_in_flight()
        };
        // The limiter had room when the permit in hand was requested, and now counts that permit as in use.
        let has_room = self.write_permit.is_some() || self.shared.limiter.has_room_for(in_flight);
        let state = write_state.lock();
        // `has_ready` must come first: it clears expired delays, which would otherwise wake this queue in a loop.
        let is_blocked = !self.buffer.has_ready(now)
            || self.phase == Phase::Closing
            || !self.shared.is_write_gate_open()
            || self.writing.len() >= state.backoffs.width(MAX_WRITES)
            || self.parked.is_some()
            || !has_room;
        if is_blocked {
            return false;
        }
        match state.rate_limit.check(now) {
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
    pub(super) fn on_written(&mut self, batch: Batch, result: WriteResult) {
        let now = self.shared.clock.instant();
        let is_aggregate = batch.items.first().is_some_and(PendingItem::is_aggregate);
        if result.singly {
            self.buffer.write_one_by_one(&batch.name);
        }
        let has_progress = !result.ends.is_empty();
        if has_progress {
            self.on_write_succeeded(&batch.name);
        }
        for (pending, outcome) in batch.items.iter().zip(&result.ends) {
            if *outcome == ItemOutcome::Observed && pending.item.is_truncated() {
                self.count_truncated(&pending.item.name);
            }
        }
        if let Some(error) = &result.trouble {
            self.back_off_writes(&batch.name, error);
        }
        let has_full_batch = self.buffer.waiting(&batch.name) >= BATCH_ITEMS;
        let coalesce = is_aggregate && has_progress && !self.is_draining() && !has_full_batch;
        let until = coalesce.then(|| now + COALESCE_FOR);
        self.buffer.finish_batch(batch, result.ends, until);
    }

    /// Counts a new Observation whose `details` were cut. Journals don't store this number, so it continues from the
    /// Ingestor's status.
    fn count_truncated(&self, name: &str) {
        self.shared.metrics.truncated.inc();
        let ingestor = self.shared.ingestors.get(&self.uid);
        let status = ingestor.as_ref().and_then(|it| it.status.as_ref());
        let stored = status.and_then(|status| status.truncated.as_ref());
        let mut state = self.write_state.lock();
        let counted = state.truncations.as_ref().map_or(0, |it| it.count);
        state.truncations = Some(Truncations {
            count: counted.max(stored.map_or(0, |it| it.count)) + 1,
            last_name: name.to_owned(),
            last_at: self.shared.clock.now(),
        });
    }

    /// Clears the backoffs of the Observation `name` and its Ingestor after a successful write. If events for that
    /// Observation were left in the journal meanwhile (skipped), rewinds the cursor to fetch them again.
    fn on_write_succeeded(&mut self, name: &str) {
        let mut state = self.write_state.lock();
        let has_recovered = state.backoffs.succeeded(name);
        state.recovery_count += u64::from(has_recovered);
        drop(state);
        if has_recovered {
            info!(ingestor = %self.uid, "writes continue");
            self.buffer.wake_all();
            let journal = self.claimed_bucket.journal.id;
            self.shared.running_queues.wake_others(&self.uid, journal);
        }
        if let Some(first_skipped) = self.buffer.resume_skipped(name) {
            // A fetch in flight began after the skipped events, so it is dropped.
            self.fetching = None;
            self.cursor = first_skipped.0.checked_sub(1).map(Position);
            self.is_caught_up = false;
        }
    }

    /// Ends the delay of aggregates that wait to gather more items, if their batch is full or no more are fetched.
    pub(super) fn wake_full_aggregates(&mut self) {
        // Fetching stops when the buffer is half full.
        let is_fetch_stopped = is_half_full(&self.buffer);
        self.buffer
            .wake_gathered(|item_count| is_fetch_stopped || item_count >= BATCH_ITEMS);
    }

    /// Backs off the writes of the Observation `name`, or all writes of the Ingestor if that is the error's scope.
    pub(super) fn back_off_writes(&self, name: &str, error: &WriteError) {
        let now = self.shared.clock.instant();
        let jitter = self.shared.jitter();
        let failed = Failed {
            reason: error.reason,
            message: &error.message,
            retry_after: error.retry_after,
        };
        let mut state = self.write_state.lock();
        let new_backoff = match error.scope {
            Scope::Name => state.backoffs.name_failed(now, name, failed, jitter),
            Scope::Ingestor => state.backoffs.ingestor_failed(now, failed, jitter),
        };
        if let Some(backoff) = new_backoff {
            self.shared.metrics.count_hold(backoff.reason);
            warn!(
                ingestor = %self.uid, reason = backoff.reason.as_str(), message = %backoff.message,
                "writes are held and will be tried again"
            );
        }
    }
}
