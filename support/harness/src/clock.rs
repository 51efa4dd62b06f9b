//! Measures time in tests: moments since the start of this process, and the wall clock for people.

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use base::time::{Clock as _, SystemClock};

static PROCESS_START: OnceLock<Instant> = OnceLock::new();

/// Point in time, as microseconds since this process first read the clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(pub u64);

impl Moment {
    /// Returns the current time.
    #[must_use]
    pub fn now() -> Self {
        let now = SystemClock.instant();
        let begin = *PROCESS_START.get_or_init(|| now);
        let micros = now.saturating_duration_since(begin).as_micros();
        Self(u64::try_from(micros).unwrap_or(u64::MAX))
    }

    /// Returns the time from `earlier` to this moment; zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Returns how long ago this moment was.
    #[must_use]
    pub fn elapsed(self) -> Duration {
        Self::now().since(self)
    }

    /// Returns the moment that is `wait` later.
    #[must_use]
    pub fn after(self, wait: Duration) -> Self {
        let wait = u64::try_from(wait.as_micros()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(wait))
    }
}

/// Converts a duration to milliseconds, with fractions.
#[must_use]
pub fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

/// Returns the current wall-clock time in whole seconds, in a format for people.
#[must_use]
pub fn wall_clock() -> String {
    let seconds = SystemClock.now().0 / 1000;
    jiff::Timestamp::from_second(seconds)
        .map(|now| now.to_string())
        .unwrap_or_default()
}
