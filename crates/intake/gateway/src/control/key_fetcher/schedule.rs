//! Decides when keys are fetched from their URL again, and for how long they stay valid. Does no I/O.

use std::time::{Duration, Instant};

use base::backoff::doubled;

/// Age at which keys are fetched again, and withdrawn ones are refused. Issuers publish a key hours before its use.
const REFRESH_INTERVAL: Duration = Duration::from_mins(10);

/// Time for which keys stay valid if they can't be fetched again, so that the issuer may be down for a night.
const MAX_KEY_AGE: Duration = Duration::from_hours(24);

/// Wait after the first failed attempt to fetch keys from a URL. It doubles up to [`REFRESH_INTERVAL`].
const FIRST_RETRY: Duration = Duration::from_secs(5);

/// Longest wait between fetches while there are no valid keys, because the endpoint is closed until there are.
const MAX_WAIT_WITHOUT_KEYS: Duration = Duration::from_secs(30);

/// Time of the last successful request for the keys of one URL, and the number of failed attempts since.
#[derive(Debug, Default)]
pub(super) struct RefreshSchedule {
    last_success: Option<Instant>,
    failures: u32,
}

impl RefreshSchedule {
    pub(super) const fn record_attempt(&mut self, now: Instant, succeeded: bool) {
        if succeeded {
            self.last_success = Some(now);
            self.failures = 0;
        } else {
            self.failures = self.failures.saturating_add(1);
        }
    }

    /// Returns how long to wait before the keys are fetched from their URL again.
    pub(super) fn next_fetch_in(&self, now: Instant) -> Duration {
        let max_wait = if self.keys_are_valid(now) {
            REFRESH_INTERVAL
        } else {
            MAX_WAIT_WITHOUT_KEYS
        };
        match self.failures {
            0 => REFRESH_INTERVAL,
            failures => doubled(FIRST_RETRY, failures - 1, max_wait),
        }
    }

    /// Returns whether the keys that the URL returned last may still be used.
    pub(super) fn keys_are_valid(&self, now: Instant) -> bool {
        let age = self
            .last_success
            .map(|fetched_at| now.saturating_duration_since(fetched_at));
        age.is_some_and(|age| age < MAX_KEY_AGE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::{Clock as _, SystemClock};

    #[test]
    fn keys_stay_valid_for_a_day() {
        let start = SystemClock.instant();
        let mut plan = RefreshSchedule::default();
        plan.record_attempt(start, false);
        assert!(!plan.keys_are_valid(start), "there were none");
        assert_eq!(plan.next_fetch_in(start), FIRST_RETRY);
        plan.record_attempt(start, true);
        assert_eq!(plan.next_fetch_in(start), REFRESH_INTERVAL);
        let mut now = start + plan.next_fetch_in(start);
        let mut requests = 0;
        while plan.keys_are_valid(now) {
            plan.record_attempt(now, false);
            assert!((FIRST_RETRY..=REFRESH_INTERVAL).contains(&plan.next_fetch_in(now)));
            now += plan.next_fetch_in(now);
            requests += 1;
        }
        assert!(now >= start + MAX_KEY_AGE && now < start + MAX_KEY_AGE + REFRESH_INTERVAL);
        assert!((140..160).contains(&requests), "{requests}");
        plan.record_attempt(now, true);
        assert!(plan.keys_are_valid(now));
    }

    #[test]
    fn url_without_keys_is_retried_twice_a_minute() {
        let now = SystemClock.instant();
        let mut plan = RefreshSchedule::default();
        for _ in 0..100 {
            plan.record_attempt(now, false);
            assert!((FIRST_RETRY..=MAX_WAIT_WITHOUT_KEYS).contains(&plan.next_fetch_in(now)));
        }
        plan.record_attempt(now, true);
        for _ in 0..100 {
            plan.record_attempt(now, false);
        }
        assert_eq!(plan.next_fetch_in(now), REFRESH_INTERVAL);
        assert_eq!(plan.next_fetch_in(now + MAX_KEY_AGE), MAX_WAIT_WITHOUT_KEYS);
    }
}
