//! Prometheus metrics about other regions. Their names are labels: the regions file lists 16 at most.

use prometheus::{Histogram, IntCounterVec, IntGaugeVec, Opts, Registry};

use super::{codec::Outcome, health::RegionHealth};
use ops::metrics::{Registrar, STEP_BUCKETS};

#[derive(Clone, Debug)]
pub(super) struct Metrics {
    up: IntGaugeVec,
    handed_over: IntCounterVec,
    /// Time from the first attempt to hand an event over to another region until its answer.
    pub(super) hand_over_duration: Histogram,
    received: IntCounterVec,
}

/// Returns the metric label `outcome` for a hand-over. `again` is a duplicate that was stored before.
fn outcome_label(outcome: &Outcome) -> &'static str {
    match outcome {
        Outcome::Stored { again: false, .. } => "stored",
        Outcome::Stored { again: true, .. } => "again",
        Outcome::Refused(_) => "refused",
        Outcome::Conflict => "conflict",
    }
}

impl Metrics {
    /// Registers the metrics of regions: `add.put` registers a collector, and `add.seconds` a latency histogram.
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let add = Registrar(registry);
        let up = Opts::new(
            "region_up",
            "Whether another region accepts events, as far as this gateway knows",
        );
        let handed_over = Opts::new(
            "region_handed_over_total",
            "Events handed over to another region, by what became of them there",
        );
        let received = Opts::new(
            "region_taken_total",
            "Events that another region has handed over, by what became of them here",
        );
        Ok(Self {
            up: add.put(IntGaugeVec::new(up, &["region"])?)?,
            handed_over: add.put(IntCounterVec::new(handed_over, &["region", "outcome"])?)?,
            hand_over_duration: add.seconds(
                "region_hand_over_seconds",
                "Waiting for another region to store an event",
                STEP_BUCKETS,
            )?,
            received: add.put(IntCounterVec::new(received, &["region", "outcome"])?)?,
        })
    }

    pub(super) fn set_health(&self, region: &str, health: RegionHealth) {
        let up = i64::from(health == RegionHealth::Accepting);
        self.up.with_label_values(&[region]).set(up);
    }

    /// Removes the metric of a region that isn't in the regions file any more.
    pub(super) fn remove_region(&self, region: &str) {
        // This fails if the region was never asked, and so has no series.
        self.up.remove_label_values(&[region]).ok();
    }

    /// Counts an event that was handed over to another region; `outcome` is `None` if no answer came.
    pub(super) fn count_handed_over(&self, region: &str, outcome: Option<&Outcome>) {
        let outcome = outcome.map_or("no_answer", outcome_label);
        self.handed_over.with_label_values(&[region, outcome]).inc();
    }

    /// Counts an event that `sending_region` has handed over to this gateway, by what became of it here.
    pub(super) fn count_received(&self, sending_region: &str, outcome: &Outcome) {
        self.received
            .with_label_values(&[sending_region, outcome_label(outcome)])
            .inc();
    }
}
