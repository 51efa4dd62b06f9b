//! Decides whether an Ingestor's queue that has nothing to do ends, waits, or drops its events from memory.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use super::{IngestorQueue, Parked, Phase, large::LargeEvents};
use pacing::pace::Permission;

/// Bytes of events that a queue with skipped events may keep during a long wait, to avoid reading all again.
const MAX_KEPT_BYTES: usize = 384 * 1_024;
/// Wait beyond which a queue drops its events, to read them again later. [`super::COALESCE_FOR`] is shorter.
const LONG_WAIT: Duration = Duration::from_millis(1_500);
/// As `LONG_WAIT`, but after failed writes: before longer waits, events leave memory and are read again later.
const LONG_HELD_WAIT: Duration = Duration::from_millis(250);

impl IngestorQueue {
    /// Handles a wake-up: there are new events, or a write in the Ingestor's queue for another journal has ended its
    /// backoff. Such a recovery ends all delays. A queue that is parked (suspended) for a time resumes if it may write.
    pub(super) fn on_wake_up(&mut self) {
        self.is_caught_up = false;
        let now = self.shared.clock.instant();
        let state = self.write_state.lock();
        let may_write =
            !state.backoffs.holds_all() && state.rate_limit.check(now) == Permission::Now;
        let recoveries = state.recovery_count;
        drop(state);
        if std::mem::replace(&mut self.seen_recoveries, recoveries) != recoveries {
            self.buffer.wake_all();
        }
        if may_write && self.parked.is_some_and(|parked| parked.until.is_some()) {
            self.parked = None;
        }
    }

    /// Forbids new writes if the bucket is being released and the short time for its last writes is over.
    pub(super) fn end_flush_when_due(&mut self, now: Instant) {
        if matches!(self.phase, Phase::Flushing(until) if until <= now) {
            self.phase = Phase::Closing;
            self.permit_request = None;
            self.write_permit = None;
        }
    }

    /// Returns whether the bucket of the Ingestor is being released, or the process ends.
    pub(super) fn is_draining(&self) -> bool {
        self.phase != Phase::Running
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.writing.is_empty()
            || self.committing.is_some()
            || !self.uncommitted.is_empty()
            || self.fetching.is_some()
    }

    /// Returns whether this queue's task ends now: no events are left, even in the journal, or it is draining and can
    /// do no more. An idle queue also unregisters itself. The last one of a deleted Ingestor removes its state.
    pub(super) fn try_end(&mut self) -> bool {
        if self.is_draining() && !self.shared.is_write_gate_open() {
            // No write or commit may begin, so only those in flight are awaited.
            return self.writing.is_empty() && self.committing.is_none();
        }
        if self.is_busy() || self.permit_request.is_some() {
            return false;
        }
        if self.is_draining() {
            let now = self.shared.clock.instant();
            let can_write = self.phase != Phase::Closing
                && self.buffer.has_ready(now)
                && self.throttled_until.is_none();
            return !can_write || self.write_state.lock().rate_limit.is_paused();
        }
        let is_done = self.buffer.is_empty() && self.is_caught_up && self.parked.is_none();
        if !is_done {
            return false;
        }
        let queues = &self.shared.running_queues;
        if queues.leave_if_idle(&self.uid, self.claimed_bucket.journal.id) {
            if !queues.is_running(&self.uid) && self.shared.ingestors.get(&self.uid).is_none() {
                self.shared.write_states.remove(&self.uid);
            }
            return true;
        }
        self.is_caught_up = false;
        // New events were announced just now. The queue wakes itself to fetch them.
        self.wake_up.notify_one();
        false
    }

    /// Returns when the earliest timer expires. A parked (suspended) queue waits only for the time to resume.
    pub(super) fn next_wake(&self) -> Option<Instant> {
        if let Some(parked) = self.parked {
            return parked.until;
        }
        let flush_deadline = match self.phase {
            Phase::Flushing(until) => Some(until),
            Phase::Running | Phase::Closing => None,
        };
        let next_write_at = self.buffer.next_wake();
        let times = [
            next_write_at,
            self.throttled_until,
            self.retry_at,
            flush_deadline,
        ];
        times.into_iter().flatten().min()
    }

    /// Gives up the queue's memory reservation, so that it can wait for a new one without a deadlock. Its few buffered
    /// events then need an over-budget permit. Returns false if it has work, buffers too much, or gets none.
    pub(super) fn try_release_memory(&mut self, now: Instant) -> bool {
        if self.is_busy() || self.buffer.has_ready(now) {
            return false;
        }
        let state = self.write_state.lock();
        self.buffer
            .skip_held_events(|name| state.backoffs.failure_count(name) > 0);
        drop(state);
        if self.buffer.bytes() > MAX_KEPT_BYTES {
            return false;
        }
        if self.over_budget_permit.is_none() {
            let permits = Arc::clone(&self.claimed_bucket.journal.budget.over_budget_permits);
            self.over_budget_permit = permits.try_acquire_owned().ok();
        }
        if self.over_budget_permit.is_some() {
            self.memory = None;
        }
        self.over_budget_permit.is_some()
    }

    /// Parks (suspends) the queue if `maxPerMinute` is 0 or no write is possible soon. It drops its buffer and permits,
    /// and fetches the events from the journal again when it resumes.
    pub(super) fn park_if_idle(&mut self, now: Instant) {
        if self.is_busy() || self.parked.is_some() || self.is_draining() {
            return;
        }
        let (is_paused, has_backoff) = {
            let state = self.write_state.lock();
            (state.rate_limit.is_paused(), !state.backoffs.is_empty())
        };
        let can_write = self.buffer.has_ready(now) && self.throttled_until.is_none();
        let long_wait = if has_backoff {
            LONG_HELD_WAIT
        } else {
            LONG_WAIT
        };
        let wake_at = self.next_wake();
        let is_long_wait = wake_at.is_some_and(|at| at > now + long_wait);
        // Events of failing Observations were skipped. Keeping a small buffer avoids reading them all again.
        let budget = &self.claimed_bucket.journal.budget;
        let is_memory_short = budget.memory.available_permits() == 0;
        let is_small = self.buffer.bytes() <= MAX_KEPT_BYTES;
        let keeps_events = self.buffer.skipped_count() > 0 && is_small && !is_memory_short;
        if is_paused || (!can_write && is_long_wait && !keeps_events) {
            self.buffer.clear();
            self.memory = None;
            self.large_events = LargeEvents::default();
            self.over_budget_permit = None;
            self.permit_request = None;
            self.write_permit = None;
            self.cursor = None;
            self.is_caught_up = false;
            let until = wake_at.filter(|_| !is_paused);
            self.parked = Some(Parked { until });
        }
    }
}
