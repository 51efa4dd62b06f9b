//! Shows in the metrics and the log that the process gets along without DNS.

use std::time::Duration;

use fetch::{FallbackCounts, SystemResolver};
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use tracing::warn;

use base::tasks::Tasks;

/// Shorter than the usual interval of scrapes. An outage of DNS costs a line in the log so often.
const REPORT_EVERY: Duration = Duration::from_secs(10);

pub(super) fn start(registry: &Registry, tasks: &Tasks) -> prometheus::Result<()> {
    let help = "Lookups that were slow or failed, by what was used instead";
    let fallbacks = IntCounterVec::new(Opts::new("dns_fallbacks_total", help), &["used"])?;
    let help = "Answers that weren't kept for an outage of DNS, for lack of room";
    let unkept = IntCounter::new("dns_unkept_answers_total", help)?;
    registry.register(Box::new(fallbacks.clone()))?;
    registry.register(Box::new(unkept.clone()))?;
    tasks.spawn_until_stopped("gateway-dns-report", async move {
        loop {
            let counts = SystemResolver::fallback_counts();
            raise(&unkept, counts.unkept_answers);
            report(&fallbacks, &counts);
            tokio::time::sleep(REPORT_EVERY).await;
        }
    });
    Ok(())
}

fn report(fallbacks: &IntCounterVec, counts: &FallbackCounts) {
    let show = |used: &str, total: u64| {
        let times = raise(&fallbacks.with_label_values(&[used]), total);
        if times > 0 {
            warn!(used, times, last_host = %counts.last_host, "DNS is slow or fails, and requests go on without it. Check the cluster's DNS servers");
        }
    };
    show("old_answer", counts.old_answers);
    show("open_connection", counts.open_connections);
}

/// Returns by how much the counter has risen.
fn raise(counter: &IntCounter, total: u64) -> u64 {
    let rise = total.saturating_sub(counter.get());
    counter.inc_by(rise);
    rise
}
