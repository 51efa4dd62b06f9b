//! Decides how many requests a gateway has open at an HTTP service, and when the next one may begin.
//!
//! | failure | what it shows | response |
//! |---|---|---|
//! | *late failure*: a timeout, or a slow 502 to 504 | requests queue up at the service | the `window` shrinks |
//! | *refusal*: no or a broken connection, 429, or a quick 502 to 504 | the service sheds load | `spacing` |
//! | *rejection*: any other status | the service works, but not for this event | only its queue slows down |
//!
//! Cloudflare reports a failing origin with 520 to 527 and 530, which count like 502 throughout.
//!
//! Five late failures or refusals in a row are an outage. `holds` keep an event that crashes the service away from it.

mod diagnosis;
mod holds;
mod spacing;
#[cfg(test)]
mod tests;
mod window;

use std::time::Duration;

pub use self::diagnosis::Diagnosis;
use self::{
    holds::{Breaks, Holds},
    spacing::Spacing,
    window::Window,
};
use crate::schedule::{FAILURES_UNTIL_PAUSE, jittered, pause_after};
use base::Position;

/// Number of failures beside others' successes from which an event, or a whole queue, is at fault.
const EVENT_FAULT_AFTER: u8 = 3;
const QUEUE_FAULT_AFTER: u32 = 5;

/// Number of refusals in a row that no working service gives, however unreliable it is.
const HOPELESS_AFTER: u32 = 40;

/// The fields of a Destination that pacing depends on.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub timeout: Duration,
    /// True with `pace: Fixed`, which leaves only the probes of an outage.
    pub is_fixed: bool,
    /// True with `retryOn: ConnectFailure`.
    pub sends_once: bool,
    /// The shorter of `giveUpAfter` and `expireAfter`.
    pub event_lifetime: Duration,
}

/// How a request has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Success,
    /// A status that no other variant has.
    Rejected,
    /// The status 429.
    RateLimited,
    /// The status 502, 503 or 504, one of Cloudflare's for a failing origin, or a response that isn't HTTP/1.1.
    Unavailable,
    TimedOut,
    /// The connection ended after the request was written.
    Broken,
    NoConnection,
}

impl Outcome {
    #[must_use]
    pub const fn of_status(status: u16) -> Self {
        match status {
            200..=299 => Self::Success,
            429 => Self::RateLimited,
            502..=504 | 520..=527 | 530 => Self::Unavailable,
            _ => Self::Rejected,
        }
    }
}

/// An open request, until [`Pacer::finish`] or [`Pacer::abandon`] gets it.
#[derive(Debug)]
pub struct Request {
    began_at: Duration,
    /// Number of open requests at its beginning, with itself, and at most the window.
    load: f64,
    /// True if the service was already failing, so that the event can't have begun that.
    follows_failure: bool,
}

/// The failures of one event, which its queue keeps between attempts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventFailures {
    while_overtaken: u8,
    /// True once it has got a 502 to 504.
    was_unavailable: bool,
    pub(crate) breaks: Breaks,
}

/// The failures of one queue since its last success.
#[derive(Debug, Default)]
pub(crate) struct QueueFailures {
    /// Number of those with a success of another queue before them.
    while_overtaken: u32,
    seen_successes: u64,
}

/// The event and the queue that a request came from.
#[derive(Debug)]
pub struct Source<'a> {
    pub(crate) position: Position,
    pub(crate) event: &'a mut EventFailures,
    pub(crate) queue: &'a mut QueueFailures,
    pub(crate) is_overtaken: bool,
    pub has_waiting_events: bool,
}

/// What a failure means for its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// True if the event or its queue is at fault, and not the service.
    pub is_rejection: bool,
    /// False for a 502 to 504 while most other events get one too.
    pub counts_towards_giving_up: bool,
    pub next: NextAttempt,
}

impl Verdict {
    pub const REJECTION: Self = Self {
        is_rejection: true,
        counts_towards_giving_up: true,
        next: NextAttempt::AfterDelay,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextAttempt {
    AfterDelay,
    AtOnce,
    AfterHold(Duration, Hold),
}

/// How sure it is that a held event crashes the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// No other event has succeeded between its failures, so the service may just be down.
    UntilOutageEnds,
    /// It has begun an outage before, as the bystanders of a crash have too.
    Short,
    /// It has twice begun an outage, and was held before. The status names it.
    Long,
}

/// Why no request may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    ForOtherRequests,
    For(Duration),
}

/// The state of the pace by which a queue chooses its next event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PaceState {
    /// Number of requests at once. Below 1, it is the share of the time in which one is open.
    pub window: f64,
    pub is_outage: bool,
    pub ended_outages: u64,
    pub is_lossy: bool,
    /// True if the open requests fill the window, or the last one has hung.
    pub needs_probe: bool,
}

/// Late failures and refusals since the service last took or rejected an event.
#[derive(Clone, Copy, Debug, Default)]
struct FailureStreak {
    count: u32,
    began_at: Duration,
    is_last_late: bool,
    /// Number of rests of an outage so far, which doubles the next one.
    rests: u32,
    is_outage: bool,
}

/// The pace of all queues of a gateway that send to one Destination. Times are measured from any fixed start.
#[derive(Debug)]
pub struct Pacer {
    pub settings: Settings,
    window: Window,
    spacing: Spacing,
    holds: Holds,
    streak: FailureStreak,
    ended_outages: u64,
    /// A bit for each of the latest events, set if it got a 502 to 504. One that then succeeds sets a second bit, since
    /// the failure wasn't its own. Failed retries set none, or two bad events would outweigh a quiet webhook.
    unavailable_events: u16,
    open: u32,
    successes: u64,
    last_began_at: Duration,
    succeeded_at: Option<Duration>,
    /// Time of the last success that followed a failure. A limiter has such all the time.
    recovered_at: Option<Duration>,
    /// True if the last refusal was a response, and no failed or broken connection.
    refuses_by_status: bool,
    /// Latest beginning of a successful request.
    success_began_at: Duration,
    rest_until: Duration,
}

impl Pacer {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            window: Window::new(),
            spacing: Spacing::default(),
            holds: Holds::default(),
            streak: FailureStreak::default(),
            ended_outages: 0,
            unavailable_events: 0,
            open: 0,
            successes: 0,
            last_began_at: Duration::ZERO,
            succeeded_at: None,
            recovered_at: None,
            refuses_by_status: false,
            success_began_at: Duration::ZERO,
            rest_until: Duration::ZERO,
        }
    }

    #[must_use]
    pub fn state(&self) -> PaceState {
        let window = if !self.settings.is_fixed {
            self.window.size()
        } else if self.streak.count >= FAILURES_UNTIL_PAUSE {
            1.0
        } else {
            f64::INFINITY
        };
        PaceState {
            window,
            is_outage: self.streak.is_outage,
            ended_outages: self.ended_outages,
            is_lossy: self.holds.is_lossy(),
            needs_probe: f64::from(self.open + 1) > window.max(1.0) || self.streak.is_last_late,
        }
    }

    fn gap(&self) -> Option<Duration> {
        self.spacing.gap().filter(|_| !self.settings.is_fixed)
    }

    #[must_use]
    pub const fn rest_left(&self, now: Duration) -> Duration {
        self.rest_until.saturating_sub(now)
    }

    /// Checks whether another request may follow the open ones, and the `reserved` ones that are about to begin.
    pub fn check(&self, reserved: u32, now: Duration) -> Result<(), Wait> {
        let gap = self.gap();
        let is_full = f64::from(self.open + reserved + 1) > self.state().window.max(1.0);
        let probe_at = self.next_probe_at().filter(|_| is_full && reserved == 0);
        // A gap counts from the beginning of the reserved request.
        if is_full && probe_at.is_none() || reserved > 0 && gap.is_some() {
            return Err(Wait::ForOtherRequests);
        }
        let rest_until = self.rest_until.max(probe_at.unwrap_or_default());
        let gap_end = gap.map_or(Duration::ZERO, |gap| self.last_began_at + gap);
        match gap_end.max(rest_until).saturating_sub(now) {
            Duration::ZERO => Ok(()),
            wait => Err(Wait::For(wait)),
        }
    }

    /// Returns when one request may pass a full window, to learn whether the open ones hang by their own fault.
    fn next_probe_at(&self) -> Option<Duration> {
        let may_probe = f64::from(self.open) <= self.window.size()
            && !self.streak.is_outage
            && !self.settings.is_fixed;
        let silent_since = self
            .last_began_at
            .max(self.succeeded_at.unwrap_or_default());
        may_probe.then(|| silent_since + self.window.unusual_silence())
    }

    /// Counts a request as open, also one that didn't wait for [`Pacer::check`].
    pub fn begin(&mut self, now: Duration) -> Request {
        self.open += 1;
        self.last_began_at = now;
        let load = f64::from(self.open).min(self.window.size());
        self.window.note_load(load, now);
        Request {
            began_at: now,
            load,
            follows_failure: self.streak.count > 0,
        }
    }

    /// Ends a request that tells nothing about the service: it wasn't made after all, or was cut off.
    pub const fn abandon(&mut self, _request: Request) {
        self.open -= 1;
    }

    /// Ends a request. `jitter` is a random number from 0 to 1.
    pub fn finish(
        &mut self,
        request: Request,
        outcome: Outcome,
        mut source: Source<'_>,
        now: Duration,
        jitter: f64,
    ) -> Verdict {
        self.open -= 1;
        let verdict = self.judge(&request, outcome, &mut source);
        let took = now.saturating_sub(request.began_at);
        let is_late = outcome == Outcome::TimedOut
            || outcome == Outcome::Unavailable && self.window.is_late(took);
        match outcome {
            Outcome::Success => self.count_success(&request, source.position, now),
            Outcome::Rejected => self.count_response(),
            _ if verdict.is_rejection || verdict.next == NextAttempt::AtOnce => {}
            _ if is_late && !self.settings.is_fixed => {
                self.count_late_failure(&request, &source, now, jitter);
            }
            Outcome::Unavailable
            | Outcome::TimedOut
            | Outcome::Broken
            | Outcome::RateLimited
            | Outcome::NoConnection => self.count_refusal(outcome, now, jitter),
        }
        source.queue.seen_successes = self.successes;
        if !self.settings.is_fixed
            && let Some(rest) = self.window.rest_after(took)
        {
            self.rest_until = self.rest_until.max(now + jittered(rest, jitter));
        }
        verdict
    }

    fn judge(&mut self, request: &Request, outcome: Outcome, source: &mut Source<'_>) -> Verdict {
        let Source { event, queue, .. } = source;
        let mut is_at_fault = false;
        if outcome == Outcome::Success {
            queue.while_overtaken = 0;
        } else if outcome != Outcome::NoConnection {
            let is_queue_overtaken = self.successes > queue.seen_successes;
            event.while_overtaken = event
                .while_overtaken
                .saturating_add(source.is_overtaken.into());
            queue.while_overtaken = queue
                .while_overtaken
                .saturating_add(is_queue_overtaken.into());
            is_at_fault = event.while_overtaken >= EVENT_FAULT_AFTER
                || queue.while_overtaken >= QUEUE_FAULT_AFTER;
        }
        self.holds.observe(source.position, outcome);
        let is_spared = outcome == Outcome::Unavailable && !self.do_most_events_succeed();
        self.count_event(outcome, source.event);
        Verdict {
            is_rejection: is_at_fault || outcome == Outcome::Rejected,
            counts_towards_giving_up: !is_spared,
            next: self.next_attempt(request, outcome, source),
        }
    }

    const fn do_most_events_succeed(&self) -> bool {
        self.unavailable_events.count_ones() < u16::BITS / 2
    }

    fn count_event(&mut self, outcome: Outcome, event: &mut EventFailures) {
        let is_first_unavailable = outcome == Outcome::Unavailable && !event.was_unavailable;
        event.was_unavailable |= is_first_unavailable;
        if is_first_unavailable || outcome == Outcome::Success {
            self.unavailable_events =
                self.unavailable_events << 1 | u16::from(event.was_unavailable);
        }
    }

    fn next_attempt(
        &mut self,
        request: &Request,
        outcome: Outcome,
        source: &mut Source<'_>,
    ) -> NextAttempt {
        let is_break = outcome == Outcome::Broken;
        if !is_break && outcome != Outcome::Unavailable {
            return NextAttempt::AfterDelay;
        }
        let earlier_outages = if request.follows_failure {
            0
        } else {
            self.holds.count_first_failure(source.position, is_break)
        };
        let (breaks, settings) = (&mut source.event.breaks, &self.settings);
        if is_break {
            self.holds.count_break(breaks, earlier_outages, settings)
        } else if self.do_most_events_succeed() {
            self.holds
                .count_unavailable(breaks, earlier_outages, settings)
        } else {
            // Behind a strict limiter, each request that follows a success begins an outage.
            self.holds
                .count_unavailable(breaks, earlier_outages.min(1), settings)
        }
    }

    fn count_success(&mut self, request: &Request, event: Position, now: Duration) {
        if self.streak.count > 0 {
            self.recovered_at = Some(now);
        }
        self.holds.end_failures(event, self.streak.is_outage);
        self.count_response();
        self.successes += 1;
        self.succeeded_at = Some(now);
        self.success_began_at = self.success_began_at.max(request.began_at);
        self.window.grow(request, self.settings.timeout, now);
    }

    fn count_response(&mut self) {
        self.spacing.count_response();
        self.ended_outages += u64::from(self.streak.is_outage);
        (self.streak, self.rest_until) = (FailureStreak::default(), Duration::ZERO);
    }

    /// Returns whether the failures are enough for an outage. An open request might still succeed.
    const fn extend_streak(&mut self, is_late: bool, now: Duration) -> bool {
        if self.streak.count == 0 {
            self.streak.began_at = now;
        }
        self.streak.count = self.streak.count.saturating_add(1);
        self.streak.is_last_late = is_late;
        self.streak.count >= FAILURES_UNTIL_PAUSE && self.open == 0
    }

    fn count_late_failure(
        &mut self,
        request: &Request,
        source: &Source<'_>,
        now: Duration,
        jitter: f64,
    ) {
        // In these cases the event may be slow by itself.
        let was_passed = self.success_began_at > request.began_at
            || source.is_overtaken && self.window.is_quick();
        let is_alone = !source.has_waiting_events && self.open == 0 && !self.streak.is_last_late;
        if was_passed || is_alone {
            return;
        }
        self.window.cut(request, now);
        if self.extend_streak(true, now) {
            // The service may need as long again for the requests that are queued there.
            let took = now.saturating_sub(request.began_at);
            self.rest_in_outage(jittered(took, jitter), now);
        }
    }

    fn count_refusal(&mut self, outcome: Outcome, now: Duration, jitter: f64) {
        let is_outage = self.extend_streak(false, now);
        self.refuses_by_status = matches!(outcome, Outcome::RateLimited | Outcome::Unavailable);
        self.spacing.count_refusal(now);
        if is_outage {
            self.window.reset_patience();
            self.rest_in_outage(jittered(pause_after(self.streak.rests), jitter), now);
        } else if self.streak.count >= HOPELESS_AFTER {
            // Connections to a dead node fail only after seconds, so that some would always be open.
            self.window.restart(now);
        }
    }

    fn rest_in_outage(&mut self, rest: Duration, now: Duration) {
        self.window.restart(now);
        self.rest_until = now + rest;
        self.streak.rests = self.streak.rests.saturating_add(1);
        self.streak.is_outage = true;
    }

    /// Lets the next request begin, because the Destination has changed or a user asks for a retry.
    pub const fn end_rest(&mut self) {
        (self.rest_until, self.streak.rests) = (Duration::ZERO, 0);
    }
}
