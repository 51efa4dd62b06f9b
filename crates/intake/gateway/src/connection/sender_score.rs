//! Decides from a connection's accepted and refused requests which thread serves it. Does no I/O.
//!
//! Connections are judged, and not addresses, since many senders may have one address. The connections of a
//! trusted proxy are never judged: each of them carries the requests of many.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// Number of refused requests in a row after which a connection moves to a separate thread, so that it takes no CPU
/// time from other senders. An honest sender whose secret has just changed has fewer.
const SLOW_LANE_THRESHOLD: u32 = 8;

/// Number of accepted requests in a row after which a connection that was over a rate limit leaves the thread for
/// refused senders. A sender that keeps exceeding its limit has a refused request among so many.
const ACCEPTED_TO_RECOVER: u32 = 32;

/// State that decides whether a connection runs in the slow lane, the low-priority thread for refused senders.
#[derive(Debug)]
pub(crate) struct SlowLaneState {
    /// Score of the connection, which rises with refusals and falls with accepted events: see [`Outcome::next_penalty`].
    penalty: AtomicU32,
    may_demote: bool,
    has_accepted_event: AtomicBool,
    /// True if another Tokio runtime is taking the connection over, and its socket is not registered there yet.
    has_changed_runtime: AtomicBool,
}

/// Result of a request. Refused requests raise the score of their connection, and accepted ones lower it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The request was an event that its sender may send.
    Accepted,
    /// The request was refused for any reason, or was a provider's validation request, which anybody may send.
    Refused,
    /// The endpoint or its tenant is over a rate limit.
    RateLimited,
}

impl Outcome {
    /// Returns a connection's penalty after a request. Below [`SLOW_LANE_THRESHOLD`], it counts refusals in a row. From
    /// there on, the connection runs on a low-priority thread, and each accepted request counts down. To return, a
    /// rate-limited connection needs [`ACCEPTED_TO_RECOVER`] accepted requests, and a refused one needs one.
    const fn next_penalty(self, penalty: u32) -> u32 {
        match self {
            Self::Accepted if penalty <= SLOW_LANE_THRESHOLD => 0,
            Self::Accepted => penalty - 1,
            Self::Refused if penalty < SLOW_LANE_THRESHOLD => penalty + 1,
            Self::Refused => penalty,
            Self::RateLimited => SLOW_LANE_THRESHOLD + ACCEPTED_TO_RECOVER - 1,
        }
    }
}

impl SlowLaneState {
    /// Creates a new connection's state. If `may_demote`, repeated refusals move it to the slow lane (a low-priority
    /// thread). If also `starts_slow`, it starts there, so its socket must register with that thread's runtime.
    pub(crate) const fn new(may_demote: bool, starts_slow: bool) -> Self {
        Self {
            penalty: AtomicU32::new(if starts_slow { SLOW_LANE_THRESHOLD } else { 0 }),
            may_demote,
            has_accepted_event: AtomicBool::new(false),
            has_changed_runtime: AtomicBool::new(may_demote && starts_slow),
        }
    }

    /// Updates the penalty that moves an often refused connection to a low-priority thread. Connections of trusted
    /// proxies are never demoted. Returns true for the connection's first accepted event.
    pub(crate) fn record(&self, outcome: Outcome) -> bool {
        if !self.may_demote {
            return false;
        }
        let next = |penalty| outcome.next_penalty(penalty);
        self.penalty
            .update(Ordering::Relaxed, Ordering::Relaxed, next);
        outcome == Outcome::Accepted && !self.has_accepted_event.swap(true, Ordering::Relaxed)
    }

    /// Returns whether the connection belongs to the thread for refused senders.
    pub(crate) fn is_in_slow_lane(&self) -> bool {
        self.may_demote && self.penalty.load(Ordering::Relaxed) >= SLOW_LANE_THRESHOLD
    }

    /// Returns whether the connection brought no accepted event. One without requests counts: its handshake costs more.
    pub(crate) fn was_eventless(&self) -> bool {
        self.may_demote && !self.has_accepted_event.load(Ordering::Relaxed)
    }

    /// Records that the connection moves to the thread for refused senders, or back to the other threads.
    pub(crate) fn mark_runtime_change(&self) {
        self.has_changed_runtime.store(true, Ordering::Relaxed);
    }

    /// Returns whether the connection has moved to another thread (Tokio runtime) since the last call.
    pub(crate) fn take_runtime_change(&self) -> bool {
        self.has_changed_runtime.load(Ordering::Relaxed)
            && self.has_changed_runtime.swap(false, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(outcomes: impl IntoIterator<Item = Outcome>) -> SlowLaneState {
        let score = SlowLaneState::new(true, false);
        for outcome in outcomes {
            score.record(outcome);
        }
        score
    }

    #[test]
    fn refused_sender_is_slow_until_accepted() {
        assert!(!after([Outcome::Refused; SLOW_LANE_THRESHOLD as usize - 1]).is_in_slow_lane());
        let score = after([Outcome::Refused; 1_000]);
        assert!(score.is_in_slow_lane() && score.was_eventless());
        assert!(score.record(Outcome::Accepted), "the first");
        assert!(!score.is_in_slow_lane() && !score.was_eventless());
        assert!(!score.record(Outcome::Accepted));
    }

    #[test]
    fn occasional_refusals_change_nothing() {
        let mixed = [Outcome::Refused, Outcome::Refused, Outcome::Accepted];
        assert!(!after(mixed.into_iter().cycle().take(1_000)).is_in_slow_lane());
    }

    #[test]
    fn limited_sender_is_slow_until_it_complies() {
        let score = after([Outcome::Accepted, Outcome::RateLimited]);
        for _ in 1..ACCEPTED_TO_RECOVER {
            score.record(Outcome::Accepted);
            assert!(score.is_in_slow_lane());
        }
        score.record(Outcome::Accepted);
        assert!(!score.is_in_slow_lane());
    }

    #[test]
    fn accepted_requests_end_every_penalty() {
        for penalty in 0..SLOW_LANE_THRESHOLD + ACCEPTED_TO_RECOVER {
            for last in [Outcome::Refused, Outcome::RateLimited] {
                let score = SlowLaneState::new(true, false);
                score.penalty.store(penalty, Ordering::Relaxed);
                score.record(last);
                for _ in 0..ACCEPTED_TO_RECOVER {
                    score.record(Outcome::Accepted);
                }
                assert_eq!(score.penalty.into_inner(), 0, "{penalty} {last:?}");
            }
        }
    }

    #[test]
    fn proxy_is_not_scored() {
        let proxy = SlowLaneState::new(false, true);
        for outcome in [Outcome::Refused; 100]
            .into_iter()
            .chain([Outcome::RateLimited])
        {
            proxy.record(outcome);
        }
        assert!(!proxy.is_in_slow_lane() && !proxy.was_eventless());
    }
}
