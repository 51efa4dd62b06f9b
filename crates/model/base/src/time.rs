//! Reads the clocks of this machine. No other code does, so that a test can pass clocks of its own.

use std::{
    fmt,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use crate::Millis;

/// Reads the wall clock and the monotonic clock; a test passes its own.
pub trait Clock: Send + Sync + fmt::Debug + 'static {
    /// Returns the time of the wall clock.
    fn now(&self) -> Millis;
    /// Returns the time of the monotonic clock.
    fn instant(&self) -> Instant;
    /// Returns this machine's own wall time. [`Clock::now`] differs only if the clock follows another machine's.
    fn own(&self) -> Millis;
}

/// The machine's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(
        clippy::disallowed_methods,
        reason = "the one place that reads the wall clock"
    )]
    fn now(&self) -> Millis {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        Millis(0).plus(since_epoch.unwrap_or(Duration::ZERO))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the one place that reads the monotonic clock"
    )]
    fn instant(&self) -> Instant {
        Instant::now()
    }

    fn own(&self) -> Millis {
        self.now()
    }
}
