//! Measures for how long this gateway has waited for the store, without the time for which it was frozen itself.
//!
//! Otherwise a gateway that wakes would take its open requests for an outage, and bypass a store that works.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use base::{planted, time::Clock};
use parking_lot::Mutex;

const BEAT_EVERY: Duration = Duration::from_millis(250);

/// Time without a beat from which the process counts as frozen.
const FREEZE: Duration = Duration::from_secs(2);

/// A clock that notices when the process didn't run. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Pulse {
    pub(crate) clock: Arc<dyn Clock>,
    times: Arc<Mutex<Times>>,
}

#[derive(Debug)]
struct Times {
    last_beat: Instant,
    running_since: Instant,
}

impl Pulse {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let now = clock.instant();
        let times = Arc::new(Mutex::new(Times {
            last_beat: now,
            running_since: now,
        }));
        Self { clock, times }
    }

    pub(crate) async fn run(&self) -> ! {
        loop {
            self.beat();
            tokio::time::sleep(BEAT_EVERY).await;
        }
    }

    /// Returns the time since `start`, or since the end of a later freeze.
    pub(crate) fn waited_since(&self, start: Instant) -> Duration {
        let (now, running_since) = self.beat();
        now.saturating_duration_since(start.max(running_since))
    }

    /// Returns the time, and since when the process has run without a freeze.
    fn beat(&self) -> (Instant, Instant) {
        let mut times = self.times.lock();
        let now = self.clock.instant();
        if now > times.last_beat + FREEZE && !planted!(FreezeCountsAsStall) {
            times.running_since = now;
        }
        times.last_beat = now;
        (now, times.running_since)
    }
}
