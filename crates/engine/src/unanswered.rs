//! Measures how long a journal has left calls unanswered. It does no I/O.
//!
//! A gateway that hangs, or whose packets are dropped, gives no error. Only unanswered calls tell
//! it from one that has nothing to say.

use std::time::{Duration, Instant};

/// Measures how long a journal has left all calls unanswered.
#[derive(Debug, Default)]
pub(super) struct UnansweredCalls {
    waiting: usize,
    /// Since when the journal has owed an answer: since its last one, or since this core called it while no other
    /// call waited, whichever is later. Without a waiting call, it has no meaning.
    since: Option<Instant>,
}

impl UnansweredCalls {
    /// Records the beginning of a call to the journal. [`UnansweredCalls::call_ended`] must follow once, even without an answer.
    pub(super) fn call_began(&mut self, now: Instant) {
        if self.waiting == 0 {
            self.since = Some(now);
        }
        self.waiting += 1;
    }

    /// Records that a call to the journal was answered or given up.
    pub(super) const fn call_ended(&mut self) {
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// Records that the journal has answered a call. This shows that it works, so the time without an answer begins
    /// anew for calls that still wait.
    pub(super) const fn answered(&mut self, now: Instant) {
        self.since = Some(now);
    }

    /// Returns how long the journal has answered no call; zero if no call waits.
    pub(super) fn duration(&self, now: Instant) -> Duration {
        let since = self.since.filter(|_| self.waiting > 0);
        since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_pending_calls_count() {
        let start = base::testing::clock::ManualClock::at(base::Millis(0));
        let start = base::time::Clock::instant(&start);
        let at = |seconds| start + SECOND * seconds;
        let mut unanswered = UnansweredCalls::default();
        assert_eq!(
            unanswered.duration(at(9)),
            Duration::ZERO,
            "nothing was asked"
        );
        unanswered.call_began(at(10));
        unanswered.call_began(at(12));
        assert_eq!(unanswered.duration(at(13)), SECOND * 3);
        unanswered.answered(at(13));
        unanswered.call_ended();
        assert_eq!(unanswered.duration(at(14)), SECOND, "one waits still");
        unanswered.call_ended();
        assert_eq!(unanswered.duration(at(99)), Duration::ZERO, "given up");
        unanswered.call_began(at(100));
        assert_eq!(unanswered.duration(at(101)), SECOND, "it begins anew");
    }
}
