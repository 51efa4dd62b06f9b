//! Decides how long a failed watch waits before it asks the API server again.

use std::time::Duration;

use base::backoff::doubled;
use kube::runtime::utils::Backoff;

/// Shortest and longest wait before a failed watch is tried again. Within two seconds after an outage of the API
/// server, a replica must know changed Secrets and go on with its work. That may take two waits and three requests:
/// the first request may fail because the server has forgotten the version from which the watch was to go on.
const MIN_WAIT: Duration = Duration::from_millis(100);
const MAX_WAIT: Duration = Duration::from_millis(750);

/// Exponential backoff of failed watches, with jitter. That of `kube` would leave a replica stale for up to a minute.
#[derive(Clone, Debug)]
pub struct WatchBackoff {
    next_delay: Duration,
    events_since_error: u32,
}

impl Default for WatchBackoff {
    fn default() -> Self {
        Self {
            next_delay: MIN_WAIT,
            events_since_error: 0,
        }
    }
}

impl Iterator for WatchBackoff {
    type Item = Duration;

    /// Returns the delay before a failed watch is retried, and doubles the following one up to `MAX_WAIT`.
    fn next(&mut self) -> Option<Duration> {
        let wait = self.next_delay;
        self.next_delay = doubled(wait, 1, MAX_WAIT);
        self.events_since_error = 0;
        // Jitter takes off up to 25%, so that many processes don't reconnect at the same moment.
        Some(wait.mul_f64(0.75 + 0.25 * rand::random::<f64>()))
    }
}

impl Backoff for WatchBackoff {
    /// Resets the backoff, but only from the second watch event after an error; `kube` calls this for every event.
    /// The first event doesn't prove a recovery, because a watcher emits `Init` before it has sent any request.
    fn reset(&mut self) {
        self.events_since_error = self.events_since_error.saturating_add(1);
        if self.events_since_error > 1 {
            self.next_delay = MIN_WAIT;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_their_most_and_begin_anew() {
        let mut waits = WatchBackoff::default();
        let first = waits.next().unwrap();
        assert!(first <= MIN_WAIT && first >= MIN_WAIT.mul_f64(0.75));
        let later: Vec<_> = waits.by_ref().take(10).collect();
        assert!(later.iter().all(|wait| *wait <= MAX_WAIT), "{later:?}");
        assert!(later.last() >= Some(&MAX_WAIT.mul_f64(0.75)), "{later:?}");
        waits.reset();
        assert!(waits.next().unwrap() >= MAX_WAIT.mul_f64(0.75));
        waits.reset();
        waits.reset();
        assert!(waits.next().unwrap() <= MIN_WAIT);
    }
}
