//! Compares this machine's clock with the API server's. If they differ, the process logs that and uses the server's.

use std::{sync::Arc, time::Duration};

use kube::Client;
use prometheus::IntGauge;
use tracing::{info, warn};

use super::{base::ProcessContext, error::Error};
use config::Config;
use ops::{
    clock::{FleetClock, TOLERATED},
    kube::{client, date},
};

/// Interval at which this machine's clock is compared with the API server's.
const INTERVAL: Duration = Duration::from_mins(1);

/// Longest time for which the start of a process waits for the first comparison of its clock with the API server's.
/// If no API server answers, the process starts without the comparison, and makes it later.
const FIRST_TIMEOUT: Duration = Duration::from_secs(3);

/// Interval at which the API server is asked for its time until it has answered once.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of times that an API server is asked for its time in one comparison, until an answer agrees with
/// this machine's clock. Each answer may come from another API server, whose own clock may be wrong.
const MAX_SAMPLES: usize = 5;

struct SkewMonitor {
    client: Client,
    clock: Arc<FleetClock>,
    offset_gauge: IntGauge,
    pod_name: String,
    /// Last logged number of seconds by which this machine's clock was ahead of the API server's; 0: it was right.
    logged_skew_seconds: i64,
}

/// Compares this machine's clock with the API server's, and repeats that in the background. Returns after the first
/// comparison, so that all parts of the process start with the right time.
pub(super) async fn monitor_skew(config: &Config, base: &ProcessContext) -> Result<(), Error> {
    // The monitor has its own client, so that each sample can come over a new connection. An error is ignored here:
    // the parts that need the cluster report it.
    let Ok((client, _)) = client::for_settings(&config.api) else {
        return Ok(());
    };
    let offset = IntGauge::new(
        "clock_offset_seconds",
        "How far this machine's clock is ahead of the API server's; 0 within a second.",
    )?;
    base.registry.register(Box::new(offset.clone()))?;
    let mut monitor = SkewMonitor {
        client,
        clock: Arc::clone(&base.fleet_clock),
        offset_gauge: offset,
        pod_name: config.pod_name(),
        logged_skew_seconds: 0,
    };
    let first = tokio::time::timeout(FIRST_TIMEOUT, monitor.correct_clock()).await;
    let mut has_answered = first.unwrap_or(false);
    base.tasks.spawn_until_stopped("clock", async move {
        loop {
            let wait = if has_answered {
                INTERVAL
            } else {
                RETRY_INTERVAL
            };
            tokio::time::sleep(wait).await;
            has_answered |= monitor.correct_clock().await;
        }
    });
    Ok(())
}

impl SkewMonitor {
    /// Measures how far this machine's clock is ahead of the API server's, and corrects the process's clock. The
    /// smallest of several samples counts, because one API server's own clock may be wrong. Returns whether any
    /// answered.
    async fn correct_clock(&mut self) -> bool {
        let mut smallest_ms: Option<i64> = None;
        for _ in 0..MAX_SAMPLES {
            let Some(reading) = date::ask(&self.client, &*self.clock).await else {
                break;
            };
            let ahead_ms = reading.ahead();
            if smallest_ms.is_none_or(|smallest_ms| ahead_ms.abs() < smallest_ms.abs()) {
                smallest_ms = Some(ahead_ms);
            }
            if ahead_ms.abs() <= TOLERATED {
                break;
            }
        }
        let Some(ahead_ms) = smallest_ms else {
            return false;
        };
        self.clock.set(ahead_ms);
        self.offset_gauge.set(ahead_ms / 1_000);
        self.log_skew(ahead_ms);
        true
    }

    /// Logs when this machine's clock becomes wrong, when its skew changes, and when it is right again. A skew of up to
    /// [`TOLERATED`] milliseconds counts as 0, and a change of up to that much isn't logged.
    fn log_skew(&mut self, ahead_ms: i64) {
        let is_wrong = ahead_ms.abs() > TOLERATED;
        let skew_seconds = if is_wrong { ahead_ms / 1_000 } else { 0 };
        if (skew_seconds - self.logged_skew_seconds).abs() <= TOLERATED / 1_000 {
            return;
        }
        self.logged_skew_seconds = skew_seconds;
        let pod = &self.pod_name;
        if is_wrong {
            let side = if skew_seconds > 0 {
                "ahead of"
            } else {
                "behind"
            };
            warn!(
                %pod,
                "the machine's clock is {} s {side} the API server's, whose time this process uses instead: synchronise the machine's clock (NTP)",
                skew_seconds.abs()
            );
        } else {
            info!(%pod, "the clock is right again");
        }
    }
}
