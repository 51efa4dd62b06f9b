//! Reads the statuses of Ingestors, Destinations and remediation rules, but only while somebody looks at the page.

use std::{sync::Arc, time::Duration};

use base::time::Clock;
use kube::Client;
use resources::health::{DetailedReport, HealthReport};
use tokio::sync::{Notify, watch};

/// Shortest time between two readings. The browser asks twice a second, and each reading lists three kinds.
const MIN_PAUSE: Duration = Duration::from_secs(2);

/// The pause is at least this many times as long as the reading took, to spare the API server of a large cluster.
const PAUSE_FACTOR: u32 = 10;

/// Longest pause, so that the page recovers soon after a reading that has timed out.
const MAX_PAUSE: Duration = Duration::from_mins(1);

/// Longest time for which a request waits for a reading. Events must show while the API server is away.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Shares one reading among all browsers.
#[derive(Debug, Default)]
pub struct HealthReader {
    wanted: Notify,
    latest: watch::Sender<Reading>,
}

#[derive(Debug, Default)]
struct Reading {
    report: Option<Arc<HealthReport>>,
    is_fresh: bool,
}

impl HealthReader {
    /// Reads the statuses whenever a request finds the last reading too old.
    pub async fn run(&self, client: Client, clock: Arc<dyn Clock>) -> ! {
        loop {
            self.wanted.notified().await;
            let start = clock.instant();
            let report = DetailedReport::read(&client, None, clock.now())
                .await
                .health;
            self.latest.send_replace(Reading {
                report: Some(Arc::new(report)),
                is_fresh: true,
            });
            let took = clock.instant().saturating_duration_since(start);
            tokio::time::sleep((took * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE)).await;
            self.latest.send_modify(|reading| reading.is_fresh = false);
        }
    }

    /// Returns a fresh report, or the last one if that takes too long. `None`: the first reading is under way.
    pub(crate) async fn report(&self) -> Option<Arc<HealthReport>> {
        let mut latest = self.latest.subscribe();
        if !latest.borrow().is_fresh {
            self.wanted.notify_one();
            let refreshed = latest.wait_for(|reading| reading.is_fresh);
            drop(tokio::time::timeout(MAX_WAIT, refreshed).await);
        }
        latest.borrow().report.clone()
    }
}
