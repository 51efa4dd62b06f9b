//! Finds since when the events of a queue have waited, as `failingAfter` counts it. It does no I/O.

use std::time::Duration;

use crate::forward::health::{BEHIND_AFTER, QueueHealth, problem};
use api::destination::DestinationReason;
use base::Millis;
use journal::Tally;

/// Wait for a first attempt from which the receiver counts as saturated, although nothing holds requests back.
const SATURATED_AFTER: Duration = Duration::from_secs(30);

const SATURATED: &str = "events come faster than the receiver takes them. Make it answer sooner. Unless one key of `ordered` has them all, more workers and a higher concurrency help too";

/// A waiting event.
#[derive(Clone, Copy)]
pub(super) struct Waiter {
    pub(super) accepted_at: Millis,
    /// True if it was retried as a dead letter, or resent. The journal doesn't know when.
    pub(super) is_replay: bool,
}

pub(super) struct WaitClock {
    started_at: Millis,
    /// The last time at which events waited only because the Destination's spec says so.
    intended_until: Millis,
    replayed_at: Millis,
    /// The counts of the last round.
    replays: u64,
    /// The count of sent events at the start. While it stays, an outage may be older than this process.
    sent_at_start: Option<u64>,
    outage_began_at: Option<Millis>,
}

impl WaitClock {
    pub(super) fn new(now: Millis) -> Self {
        Self {
            started_at: now,
            intended_until: Millis::default(),
            replayed_at: now,
            replays: 0,
            sent_at_start: None,
            outage_began_at: None,
        }
    }

    /// Takes one round's facts, completes `health` with them, and returns since when the `oldest` event has waited.
    /// `None`: that isn't long enough to report.
    pub(super) fn review(
        &mut self,
        health: &mut QueueHealth,
        tally: &Tally,
        [oldest, oldest_untried]: [Option<Waiter>; 2],
        now: Millis,
    ) -> Option<Millis> {
        if std::mem::replace(&mut self.replays, tally.replays) != tally.replays {
            self.replayed_at = now;
        }
        if health.is_wait_intended() {
            self.intended_until = now;
        }
        let counts_from = self.intended_until.max(health.restarted_by_user_at);
        let since = |it: Waiter| {
            let queued_at = if it.is_replay {
                self.replayed_at
            } else {
                it.accepted_at
            };
            queued_at.max(counts_from)
        };
        let (oldest, oldest_untried) = (oldest.map(since), oldest_untried.map(since));

        let has_sent = *self.sent_at_start.get_or_insert(tally.observed) != tally.observed;
        let earlier = self
            .outage_began_at
            .or_else(|| oldest.filter(|_| !has_sent));
        health.behind_since = health
            .behind_since
            .map(|at| earlier.map_or(at, |it| it.min(at)).max(self.intended_until));
        self.outage_began_at = health.behind_since;

        // Before that, the queue's task may not know yet that events wait for the rate limit.
        if now.since(self.started_at) < BEHIND_AFTER {
            return None;
        }
        if oldest_untried.is_some_and(|at| now.since(at) >= SATURATED_AFTER) {
            health
                .failure
                .get_or_insert_with(|| problem(DestinationReason::Paced, SATURATED));
        }
        oldest.filter(|at| now.since(*at) >= BEHIND_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A queue whose gateway has started at the second 1,000, and whose only event was accepted at the second 100.
    struct Trial {
        clock: WaitClock,
        health: QueueHealth,
        tally: Tally,
        is_replay: bool,
    }

    const fn at(second: i64) -> Millis {
        Millis(second * 1_000)
    }

    impl Trial {
        fn new() -> Self {
            Self {
                clock: WaitClock::new(at(1_000)),
                health: QueueHealth::default(),
                tally: Tally::default(),
                is_replay: false,
            }
        }

        fn review(&mut self, second: i64) -> (Option<Millis>, QueueHealth) {
            let (accepted_at, is_replay) = (at(100), self.is_replay);
            let events = [Some(Waiter {
                accepted_at,
                is_replay,
            }); 2];
            let mut health = self.health.clone();
            (
                self.clock
                    .review(&mut health, &self.tally, events, at(second)),
                health,
            )
        }
    }

    #[test]
    fn an_event_that_nothing_holds_back_waits_for_a_saturated_receiver() {
        let mut trial = Trial::new();
        assert_eq!(trial.review(1_009).0, None);
        let (since, health) = trial.review(1_010);
        assert_eq!(
            (since, health.pacing_reason()),
            (Some(at(100)), Some("Paced"))
        );
    }

    #[test]
    fn waiting_counts_from_the_end_of_a_suspension_or_a_rate_limit() {
        use DestinationReason::*;
        for (reason, was_rate_limited, since) in [
            (Disabled, false, 2_000),
            (RateLimited, true, 2_000),
            (WaitingForTurn, true, 2_000),
            (WaitingForTurn, false, 100),
            (Paced, true, 100),
            (EventsFailing, true, 100),
        ] {
            let mut trial = Trial::new();
            trial.health.failure = Some(problem(reason, ""));
            trial.health.was_rate_limited = was_rate_limited;
            assert_eq!(
                trial.review(2_000).0.is_none(),
                since == 2_000,
                "{reason:?}"
            );
            trial.health.failure = None;
            assert_eq!(trial.review(2_010).0, Some(at(since)), "{reason:?}");
        }
    }

    #[test]
    fn an_outage_counts_anew_after_a_suspension() {
        let mut trial = Trial::new();
        trial.health.failure = Some(problem(DestinationReason::Disabled, ""));
        trial.review(2_000);
        (trial.health.failure, trial.health.behind_since) = (None, Some(at(1_500)));
        assert_eq!(trial.review(2_010).1.behind_since, Some(at(2_000)));
    }

    #[test]
    fn waiting_counts_from_a_retry_or_a_resend() {
        let mut trial = Trial::new();
        (trial.is_replay, trial.tally.replays) = (true, 1);
        assert_eq!(trial.review(2_000).0, None);
        assert_eq!(trial.review(2_010).0, Some(at(2_000)));
        trial.health.restarted_by_user_at = at(3_000);
        assert_eq!(trial.review(3_010).0, Some(at(3_000)));
    }

    #[test]
    fn an_outage_is_as_old_as_its_oldest_event_until_one_is_sent() {
        for (sent, since) in [(0, 100), (1, 1_020)] {
            let mut trial = Trial::new();
            trial.review(1_000);
            (trial.tally.observed, trial.health.behind_since) = (sent, Some(at(1_020)));
            assert_eq!(trial.review(1_030).1.behind_since, Some(at(since)));
        }
    }
}
