//! Decides which event of a forward queue is sent next, when a failed one is retried, and when it is given up.
//!
//! No status code proves that an event is at fault: handlers answer 400 to a rotated key, and one event can cause a
//! 503. So only other events tell. An event is *overtaken* once the receiver accepts a request that began after the
//! event had failed. Only overtaken events are given up.
//!
//! A broker's queue pauses when other events fail. That of an HTTP service pauses only for `Retry-After`, and leaves the
//! rest to [`crate::pace`].

mod choice;
mod on_request;
mod paced;
#[cfg(test)]
mod tests;
mod trouble;
mod turns;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use self::paced::Rejections;
pub use self::{
    choice::Gate,
    on_request::PlannedRetry,
    trouble::Trouble,
    turns::{Turns, turn_lane_of},
};
use crate::pace::{EventFailures, Hold, NextAttempt, PaceState, QueueFailures, Verdict};
use base::{Position, backoff::doubled};

const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_mins(1);
const LONGEST_RETRY_AFTER: Duration = Duration::from_hours(1);

pub(crate) const FAILURES_UNTIL_PAUSE: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_REQUESTED_PAUSE: Duration = Duration::from_mins(1);

/// Time between two first attempts while [`Limits::is_throttled`] is set.
const THROTTLED_INTERVAL: Duration = Duration::from_secs(1);

/// Largest part of a wait that jitter takes off, so that events which failed together aren't retried together.
const MAX_JITTER: f64 = 0.25;

/// A time as microseconds since the schedule began. It has half the size of a `Duration`.
type Micros = u64;

fn micros(time: Duration) -> Micros {
    Micros::try_from(time.as_micros()).unwrap_or(Micros::MAX)
}

/// Shortens a wait of our own choice. One that the receiver has asked for stays as it is.
pub(crate) fn jittered(wait: Duration, jitter: f64) -> Duration {
    wait.mul_f64(1.0 - MAX_JITTER * jitter.clamp(0.0, 1.0))
}

pub(crate) fn pause_after(failed_probes: u32) -> Duration {
    doubled(FIRST_PAUSE, failed_probes, LONGEST_PAUSE)
}

/// `due_at` of an interrupted event. Those come before all other retries, in the order of their positions.
const INTERRUPTED: Micros = 0;

/// `due_at` of an event whose broken request is repeated at once. Those come next.
const REPEATED: Micros = 1;

/// An event in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Queued {
    pub position: Position,
    pub bytes: u32,
}

/// The events of a queue that are neither stored as sent nor given up.
pub trait Backlog {
    fn oldest_after(&self, after: Option<Position>) -> Option<Queued>;
    fn newest_before(&self, before: Option<Position>) -> Option<Queued>;

    /// Returns whether an event was replayed or resent, and so comes after all new ones.
    fn is_replay(&self, position: Position) -> bool;
}

/// Returns the oldest event at or after a position.
fn first_from(backlog: &impl Backlog, position: Position) -> Option<Queued> {
    backlog.oldest_after(position.0.checked_sub(1).map(Position))
}

fn is_waiting(backlog: &impl Backlog, position: Position) -> bool {
    first_from(backlog, position).is_some_and(|it| it.position == position)
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Limits {
    /// Maximum number of attempts under way. Retries take at most half, rounded up.
    pub concurrency: usize,
    pub give_up_after: Duration,
    /// True if the memory for failing events is used up. Few new events are then tried, but enough to overtake others.
    pub is_throttled: bool,
    /// True if senders wait for the queue's events.
    pub is_awaited: bool,
    /// `None` for a broker.
    pub pace: Option<PaceState>,
}

/// One attempt to send an event. It holds a place until [`Schedule::finish`] gets it.
#[derive(Debug, PartialEq, Eq)]
pub struct Attempt {
    pub event: Queued,
    /// The event's position in the journal. The caller sets it if its backlog numbers events in another way.
    pub journal_position: Position,
    began_at: Micros,
    /// True if it is the one request of a paused queue.
    is_probe: bool,
    is_untried_replay: bool,
    failures: EventFailures,
    /// Set when its request to an HTTP service has ended.
    verdict: Option<Verdict>,
}

/// An answer other than 2xx, or no answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// True for the status 429.
    pub is_rate_limit: bool,
    pub retry_after: Option<Duration>,
    pub cause: FailureCause,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureCause {
    /// The event can't be at fault: the receiver hasn't seen it, or the gateway has cut the request off.
    NoConnection,
    #[default]
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptEnd {
    Accepted,
    Failed(Failure),
    /// The receiver has failed as a whole, as brokers tell. The queue pauses, and goes on with its oldest such event.
    Interrupted,
    /// The event has left the queue without being sent: as a dead letter, or damaged.
    Removed,
    /// No request was made, for a reason that isn't the event's or the receiver's. It is due again after this time.
    Postponed(Duration),
}

/// An event that waits for a retry. It is ordered by the time of that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Retry {
    due_at: Micros,
    position: Position,
    bytes: u32,
    /// Number of failed requests; 0 if the event was only postponed.
    failures: u16,
    /// Number of failures that have doubled its wait. Those of a receiver that is down don't.
    doublings: u8,
    is_postponed: bool,
    is_in_first_hold: bool,
    /// True if a failure of the whole service has set a longer delay than an outage needs.
    waits_for_outage: bool,
    paced_failures: EventFailures,
    /// 0 until it is overtaken. It is moved forward by each time that doesn't count towards giving up.
    overtaken_at: Micros,
    first_failed_at: Micros,
    last_failed_at: Micros,
}

impl Retry {
    const fn is_overtaken(&self) -> bool {
        self.overtaken_at > 0
    }
}

#[derive(Clone, Copy, Debug)]
struct Pause {
    until: Micros,
    failed_probes: u32,
    is_rate_limit: bool,
}

/// State of sending one queue. Times are measured from any fixed start.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Schedule {
    /// All events up to this one were tried, or are in `untried_replays`.
    cursor: Option<Position>,
    /// Sizes of the replays that wait until no new event does. Each takes less memory than in the journal's index.
    untried_replays: BTreeMap<Position, u32>,
    /// Events behind `cursor` that were tried before older ones, until their outcome is on disk.
    tried_ahead: BTreeSet<Position>,
    turns: Turns,
    waiting_retries: BTreeSet<Retry>,
    running_retries: BTreeMap<Position, Retry>,
    attempts_under_way: usize,
    bytes_under_way: u64,
    was_last_a_retry: bool,
    last_first_attempt_at: Micros,
    /// Failures of events that aren't overtaken, since the last success.
    failures_in_a_row: u32,
    pause: Option<Pause>,
    is_probing: bool,
    /// Latest beginning of an accepted request.
    accepted_began_at: Micros,
    last_accepted_at: Micros,
    /// Counted apart, so that the retries of unwanted events don't slow new ones.
    rejected_first_attempts: Rejections,
    rejected_retries: Rejections,
    queue_failures: QueueFailures,
    has_held_events: bool,
    has_outage_delays: bool,
    seen_ended_outages: u64,
}

impl Schedule {
    /// Returns how often the event of an attempt under way has failed before. Interruptions don't count.
    #[must_use]
    pub fn earlier_failures(&self, attempt: &Attempt) -> u32 {
        let retry = self.running_retries.get(&attempt.event.position);
        retry.map_or(0, |retry| retry.failures.into())
    }

    /// Returns whether the event of a failed attempt is to become a dead letter.
    #[must_use]
    pub fn gives_up(&self, attempt: &Attempt, failure: Failure, limits: &Limits) -> bool {
        let Some(retry) = self.running_retries.get(&attempt.event.position) else {
            return false;
        };
        let deadline = retry
            .overtaken_at
            .saturating_add(micros(limits.give_up_after));
        let receiver_works = self.last_accepted_at > retry.last_failed_at;
        retry.is_overtaken()
            && attempt.began_at >= deadline
            && receiver_works
            && !failure.is_rate_limit
            && failure.cause != FailureCause::NoConnection
            && attempt.counts_towards_giving_up()
            && attempt.next_attempt() != NextAttempt::AtOnce
    }

    /// Ends an attempt, and frees its place. `jitter` is a random number from 0 to 1.
    pub fn finish(&mut self, attempt: Attempt, end: AttemptEnd, now: Duration, jitter: f64) {
        let now = micros(now);
        self.free_place(&attempt);
        let earlier = self.running_retries.remove(&attempt.event.position);
        if attempt.verdict.is_none() {
            // It has made no request, so expired events leave at once however many were rejected.
            self.rejections(earlier.is_some()).last_attempt_at = 0;
        }
        let mut retry = earlier.unwrap_or_else(|| Retry {
            position: attempt.event.position,
            bytes: attempt.event.bytes,
            first_failed_at: now,
            ..Retry::default()
        });
        retry.is_postponed = matches!(end, AttemptEnd::Postponed(_));
        retry.paced_failures = attempt.failures;
        (retry.is_in_first_hold, retry.waits_for_outage) = (false, false);
        match end {
            AttemptEnd::Accepted => return self.record_success(&attempt, now),
            AttemptEnd::Removed => return,
            AttemptEnd::Postponed(wait) => retry.due_at = now + micros(wait),
            AttemptEnd::Interrupted => {
                retry.due_at = INTERRUPTED;
                // A broker's client tries for long before it says so.
                retry.first_failed_at = retry.first_failed_at.min(attempt.began_at);
                // The pause is that after a 429: it begins at once, and only its own request ends it.
                let failure = Failure {
                    is_rate_limit: true,
                    ..Failure::default()
                };
                self.pause_if_needed(&attempt, &Retry::default(), failure, now, jitter);
            }
            AttemptEnd::Failed(failure) => {
                self.plan_retry(&mut retry, &attempt, failure, now, jitter);
                if retry.is_overtaken() && !attempt.counts_towards_giving_up() {
                    retry.overtaken_at += now - retry.last_failed_at;
                }
                self.count_failure(&mut retry, failure, now);
                self.pause_if_needed(&attempt, &retry, failure, now, jitter);
            }
        }
        self.waiting_retries.insert(retry);
    }

    fn free_place(&mut self, attempt: &Attempt) {
        self.attempts_under_way -= 1;
        self.bytes_under_way -= u64::from(attempt.event.bytes);
        self.is_probing &= !attempt.is_probe;
    }

    fn record_success(&mut self, attempt: &Attempt, now: Micros) {
        self.accepted_began_at = self.accepted_began_at.max(attempt.began_at);
        self.last_accepted_at = now;
        self.failures_in_a_row = 0;
        self.forget_rejections();
        // A request that was under way when a 429 came doesn't show that the limit is lifted.
        self.pause = self
            .pause
            .filter(|pause| pause.is_rate_limit && !attempt.is_probe);
    }

    fn count_failure(&self, retry: &mut Retry, failure: Failure, now: Micros) {
        if retry.failures == 0 {
            retry.first_failed_at = now;
        }
        // Looking only now spares a pass over all failing events at each success. It can only delay giving up.
        let may_be_at_fault = failure.cause != FailureCause::NoConnection;
        if may_be_at_fault
            && !retry.is_overtaken()
            && self.accepted_began_at > retry.first_failed_at
        {
            retry.overtaken_at = self.last_accepted_at;
        }
        retry.failures = retry.failures.saturating_add(1);
        retry.last_failed_at = now;
    }

    fn plan_retry(
        &mut self,
        retry: &mut Retry,
        attempt: &Attempt,
        failure: Failure,
        now: Micros,
        jitter: f64,
    ) {
        let breaks = attempt.failures.breaks;
        let is_services_fault = attempt.verdict.is_some_and(|it| !it.is_rejection);
        let hold = match attempt.next_attempt() {
            NextAttempt::AtOnce => {
                retry.due_at = REPEATED;
                return;
            }
            NextAttempt::AfterDelay => {
                // The `Retry-After` of a 429 is a quota, which another event's success doesn't lift.
                retry.waits_for_outage =
                    is_services_fault && failure.retry_after.is_some() && !failure.is_rate_limit;
                Duration::ZERO
            }
            NextAttempt::AfterHold(time, hold) => {
                (self.has_held_events, retry.is_in_first_hold) = (true, hold != Hold::Long);
                retry.waits_for_outage = hold == Hold::UntilOutageEnds;
                jittered(time, jitter)
            }
        };
        self.has_outage_delays |= retry.waits_for_outage;
        let wait = match failure.retry_after {
            Some(wait) => wait.clamp(FIRST_RETRY, LONGEST_RETRY_AFTER),
            // The pace spares the service, and the event is due whenever that is back.
            None if is_services_fault => {
                let delays = retry.failures.saturating_sub(breaks.repeats.into());
                jittered(doubled(FIRST_RETRY, delays.into(), LONGEST_PAUSE), jitter)
            }
            None => {
                let wait = doubled(FIRST_RETRY, retry.doublings.into(), LONGEST_RETRY);
                retry.doublings = retry.doublings.saturating_add(1);
                jittered(wait, jitter)
            }
        };
        retry.due_at = now + micros(wait.max(hold));
    }

    fn pause_if_needed(
        &mut self,
        attempt: &Attempt,
        retry: &Retry,
        failure: Failure,
        now: Micros,
        jitter: f64,
    ) {
        let requested_wait = failure.retry_after.filter(|_| failure.is_rate_limit);
        let is_paced = attempt.verdict.is_some();
        if is_paced && requested_wait.is_none() {
            self.pause.take_if(|_| attempt.is_probe);
            return;
        }
        if !is_paced && !retry.is_overtaken() {
            self.failures_in_a_row = self.failures_in_a_row.saturating_add(1);
        }
        let is_new_rate_limit = failure.is_rate_limit && !retry.is_overtaken();
        let failed_probes = match self.pause {
            Some(pause) if attempt.is_probe => pause.failed_probes.saturating_add(1),
            Some(pause) if is_new_rate_limit => pause.failed_probes,
            None if is_new_rate_limit || self.failures_in_a_row >= FAILURES_UNTIL_PAUSE => 0,
            Some(_) | None => return,
        };
        let wait = match requested_wait {
            Some(wait) => wait.clamp(FIRST_PAUSE, LONGEST_REQUESTED_PAUSE),
            None => jittered(pause_after(failed_probes), jitter),
        };
        let earlier_end = self.pause.map_or(0, |pause| pause.until);
        self.pause = Some(Pause {
            until: earlier_end.max(now + micros(wait)),
            failed_probes,
            is_rate_limit: failure.is_rate_limit,
        });
    }

    /// Ends a pause without a success, as when all events are given up.
    pub fn resume(&mut self) {
        self.pause = None;
        self.forget_rejections();
    }

    /// Ends all waits, because the receiver's settings have changed. A paused queue tries one event first.
    pub fn retry_all(&mut self, now: Duration) {
        self.retry_now(now, |_| true);
    }

    /// Ends the waits of [`AttemptEnd::Postponed`], because their cause is gone.
    pub fn retry_postponed(&mut self, now: Duration) {
        self.make_due(now, |retry| retry.is_postponed);
    }

    fn make_due(&mut self, now: Duration, is_chosen: impl Fn(&Retry) -> bool) {
        let hasten = |mut retry: Retry| {
            if is_chosen(&retry) {
                retry.due_at = retry.due_at.min(micros(now));
            }
            retry
        };
        let retries = std::mem::take(&mut self.waiting_retries);
        self.waiting_retries = retries.into_iter().map(hasten).collect();
    }

    /// Forgets the failures of events that have left the backlog without an attempt, as dropped ones do.
    pub fn forget_removed(&mut self, backlog: &impl Backlog) {
        let is_waiting = |position: &Position| is_waiting(backlog, *position);
        self.waiting_retries
            .retain(|retry| is_waiting(&retry.position));
        self.untried_replays
            .retain(|position, _| is_waiting(position));
        self.tried_ahead.retain(is_waiting);
        self.turns.forget_dropped(backlog);
    }

    /// Returns the position up to which all new events were tried.
    #[must_use]
    pub const fn tried_up_to(&self) -> Option<Position> {
        self.cursor
    }

    /// Returns when [`Schedule::start`] may have an attempt although no attempt ends and no event comes.
    #[must_use]
    pub fn next_wakeup(&self, limits: &Limits, now: Duration) -> Option<Duration> {
        let throttled_until = self.last_first_attempt_at + micros(THROTTLED_INTERVAL);
        let times = [
            self.pause.map(|pause| pause.until),
            self.waiting_retries.first().map(|retry| retry.due_at),
            limits.is_throttled.then_some(throttled_until),
            self.rejected_first_attempts.next_attempt_at(),
            self.rejected_retries.next_attempt_at(),
            self.next_look_at_outage(micros(now)),
        ];
        let future = times.into_iter().flatten().filter(|at| *at > micros(now));
        future.min().map(Duration::from_micros)
    }

    /// Returns the number of events that wait for a retry, or are being retried.
    #[must_use]
    pub fn failing_count(&self) -> usize {
        self.waiting_retries.len() + self.running_retries.len()
    }
}
