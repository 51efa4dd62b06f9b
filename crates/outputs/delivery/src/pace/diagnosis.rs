//! Tells a service that is down from one that is saturated, for the status.

use std::time::Duration;

use super::{FAILURES_UNTIL_PAUSE, Pacer};

/// Number of timeouts for which a service whose responses have grown slow counts as saturated, and not as down. It
/// still works on the requests that have timed out.
const SATURATED_FOR_TIMEOUTS: u32 = 6;

/// Time after a success in which single failures don't show that the service is down.
const UP_FOR: Duration = Duration::from_secs(10);

/// Why events wait for the service.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Diagnosis {
    Down { lasted: Duration },
    Refusing { requests_per_second: f64 },
    Saturated { window: f64 },
}

impl Pacer {
    /// Returns whether requests time out because they have queued up at the service.
    #[must_use]
    pub fn is_swamped(&self, now: Duration) -> bool {
        let lasts = self.settings.timeout * SATURATED_FOR_TIMEOUTS;
        self.streak.is_last_late && self.window.queued_at().is_some_and(|at| now < at + lasts)
    }

    /// `None`: no request has shown yet what the service takes.
    #[must_use]
    pub fn diagnose(&self, now: Duration) -> Option<Diagnosis> {
        let (streak, window) = (self.streak, self.state().window);
        let is_within = |time, since: Option<Duration>| since.is_some_and(|at| now < at + time);
        let is_down = if streak.is_last_late {
            !self.is_swamped(now)
        } else if !self.refuses_by_status {
            streak.count > 0
        } else if streak.count >= FAILURES_UNTIL_PAUSE {
            !is_within(UP_FOR, self.recovered_at)
        } else {
            streak.count > 0 && !is_within(UP_FOR, self.succeeded_at)
        };
        if is_down {
            let lasted = now.saturating_sub(streak.began_at);
            return Some(Diagnosis::Down { lasted });
        }
        self.succeeded_at?;
        // Spacing outlasts an outage by 30 responses, while a slow service is limited by the window alone.
        let was_refused = streak.count > 0 && !streak.is_last_late;
        let has_room = f64::from(self.open + 1) <= window;
        let is_limiting = self.refuses_by_status
            && is_within(UP_FOR, self.recovered_at)
            && self.window.is_quick();
        if was_refused || is_limiting || has_room && self.spacing.has_refused_lately(now) {
            let gap = self.gap().filter(|_| self.refuses_by_status)?;
            let requests_per_second = gap.as_secs_f64().recip();
            return Some(Diagnosis::Refusing {
                requests_per_second,
            });
        }
        window
            .is_finite()
            .then_some(Diagnosis::Saturated { window })
    }
}
