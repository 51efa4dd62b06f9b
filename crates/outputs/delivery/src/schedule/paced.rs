//! The part of a schedule that only queues of HTTP Destinations have: they share a [`Pacer`](crate::pace::Pacer), and
//! slow down by themselves if the service rejects all their events.

use std::time::Duration;

use super::{Attempt, LONGEST_PAUSE, Micros, Schedule, micros};
use crate::pace::{NextAttempt, PaceState, Source, Verdict};

/// Number of rejections in a row that slow nothing, because many services take only a few types of events.
const FREE_REJECTIONS: u32 = 100;
const DELAY_PER_REJECTION: Duration = Duration::from_millis(10);

/// Rejections of one kind of attempt since the queue's last success.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rejections {
    count: u32,
    /// 0: the last attempt has made no request.
    pub(super) last_attempt_at: Micros,
}

impl Rejections {
    /// `None`: attempts of this kind aren't slowed.
    pub(super) fn next_attempt_at(self) -> Option<Micros> {
        let excess = self.count.saturating_sub(FREE_REJECTIONS);
        (excess > 0)
            .then(|| self.last_attempt_at + micros(LONGEST_PAUSE.min(DELAY_PER_REJECTION * excess)))
    }

    pub(super) fn allow_attempt(self, now: Micros) -> bool {
        self.last_attempt_at == 0 || self.next_attempt_at().is_none_or(|at| at <= now)
    }
}

impl Attempt {
    /// Returns whether a connection has broken on its event. Another idle one may be closed too.
    #[must_use]
    pub const fn needs_new_connection(&self) -> bool {
        self.failures.breaks.count > 0
    }

    #[must_use]
    pub const fn follows_hold(&self) -> bool {
        self.failures.breaks.holds > 0
    }

    pub(super) fn counts_towards_giving_up(&self) -> bool {
        self.verdict.is_none_or(|it| it.counts_towards_giving_up)
    }

    pub(super) fn next_attempt(&self) -> NextAttempt {
        self.verdict.map_or(NextAttempt::AfterDelay, |it| it.next)
    }
}

impl Schedule {
    /// Takes the pace's verdict on an attempt, before [`Schedule::finish`]. That may only see that the event is removed.
    pub fn judge(
        &mut self,
        attempt: &mut Attempt,
        judge: impl FnOnce(Source<'_>) -> Verdict,
    ) -> Verdict {
        let retry = self.running_retries.get(&attempt.event.position);
        let verdict = judge(Source {
            position: attempt.journal_position,
            event: &mut attempt.failures,
            queue: &mut self.queue_failures,
            is_overtaken: retry
                .is_some_and(|it| it.failures > 0 && self.accepted_began_at > it.first_failed_at),
            has_waiting_events: !self.waiting_retries.is_empty()
                || !self.untried_replays.is_empty(),
        });
        let rejections = self.rejections(retry.is_some());
        rejections.count = rejections.count.saturating_add(verdict.is_rejection.into());
        *attempt.verdict.insert(verdict)
    }

    pub(super) const fn rejections(&mut self, of_retries: bool) -> &mut Rejections {
        if of_retries {
            &mut self.rejected_retries
        } else {
            &mut self.rejected_first_attempts
        }
    }

    pub(super) fn forget_rejections(&mut self) {
        (self.rejected_first_attempts, self.rejected_retries) = Default::default();
    }

    /// Returns whether the service has rejected an event since the queue's last success.
    #[must_use]
    pub const fn has_rejections(&self) -> bool {
        self.rejected_first_attempts.count > 0 || self.rejected_retries.count > 0
    }

    /// Ends the delays that an outage has set once it is over, and the first holds if the network breaks connections.
    pub(super) fn end_needless_delays(&mut self, pace: PaceState, now: Duration) {
        let seen = std::mem::replace(&mut self.seen_ended_outages, pace.ended_outages);
        if seen != pace.ended_outages && std::mem::take(&mut self.has_outage_delays) {
            self.make_due(now, |retry| retry.waits_for_outage);
        }
        if pace.is_lossy && std::mem::take(&mut self.has_held_events) {
            self.make_due(now, |retry| retry.is_in_first_hold);
        }
    }

    /// Another queue's request may end the outage, and wakes nobody.
    pub(super) fn next_look_at_outage(&self, now: Micros) -> Option<Micros> {
        (self.has_outage_delays && !self.waiting_retries.is_empty())
            .then(|| now + micros(LONGEST_PAUSE))
    }
}
