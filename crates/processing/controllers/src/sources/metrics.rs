//! Defines the metrics of all sources together, which follow objects or logs of the cluster for Ingestors.

use std::time::Duration;

use feed::GapCause;
use prometheus::{Histogram, IntCounter, IntCounterVec, IntGauge, Registry};

use journal::batch::BatchCounts;
use ops::metrics::Registrar;

/// Buckets of the append latency, in seconds: from one sync (1 ms) to a journal that takes nothing for a minute.
const APPEND_BUCKETS: &[f64] = &[0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 60.0];

#[derive(Clone, Debug)]
pub struct Metrics {
    events: IntCounterVec,
    gaps: IntCounterVec,
    pub lists: IntCounter,
    pub(super) change_errors: IntCounter,
    pub running: IntGauge,
    /// Number of Ingestors on this core whose objects or logs can't be followed without delay at the moment.
    pub behind: IntGauge,
    append_seconds: Histogram,
}

/// Returns the metric label for the cause of a gap, a period in which a source may have missed events. `Replaced`:
/// intermediate versions were lost. `Restored`: etcd was restored. `Lines`: logs vanished. `Containers`: too many.
pub(super) const fn gap_cause_label(cause: GapCause) -> &'static str {
    match cause {
        GapCause::Replaced => "replaced",
        GapCause::Restored => "restored",
        GapCause::Deletions => "deletions",
        GapCause::TooLarge => "too_large",
        GapCause::Lines => "lines",
        GapCause::Containers => "containers",
    }
}

impl Metrics {
    /// Registers the metrics of sources: events appended to the journal by outcome, gaps (periods of possibly missed
    /// events) by cause, list pages, running and lagging sources, and the append latency.
    ///
    /// # Errors
    /// A metric with one of these names is registered already.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let add = Registrar(registry);
        let metrics = Self {
            events: add.counters(
                "source_events_total",
                "Versions of objects, and lines, that sources have told the journal, by what it said.",
                "outcome",
            )?,
            gaps: add.counters(
                "source_gaps_total",
                "How often sources may have missed changes, by what was missed.",
                "missed",
            )?,
            lists: add.counter(
                "source_lists_total",
                "Pages of lists that sources have read.",
            )?,
            change_errors: add.counter("source_change_errors_total", "Versions of objects for which an expression of onChangeOf has failed.")?,
            running: add.gauge("sources", "Sources inside the cluster that run here.")?,
            behind: add.gauge(
                "sources_behind",
                "Sources that don't follow every change now.",
            )?,
            append_seconds: add.seconds(
                "source_append_seconds",
                "From the first change of a batch until the journal has it, in seconds.",
                APPEND_BUCKETS,
            )?,
        };
        // The series exist from the start.
        metrics.count_events(BatchCounts::default());
        for missed in [
            GapCause::Replaced,
            GapCause::Restored,
            GapCause::Deletions,
            GapCause::TooLarge,
            GapCause::Lines,
            GapCause::Containers,
        ] {
            metrics.gaps.with_label_values(&[gap_cause_label(missed)]);
        }
        Ok(metrics)
    }

    /// Counts events that a journal has stored, made of changed objects or log lines. `latency` is the time since the
    /// first of these changes was read from the API server.
    pub fn record_append(&self, counts: BatchCounts, latency: Duration) {
        self.count_events(counts);
        self.append_seconds.observe(latency.as_secs_f64());
    }

    fn count_events(&self, counts: BatchCounts) {
        for (outcome, count) in [
            ("accepted", counts.accepted),
            ("known", counts.known),
            ("too_large", counts.too_large),
        ] {
            self.events.with_label_values(&[outcome]).inc_by(count);
        }
    }

    /// Counts a gap, which is a period in which a source may have missed changes.
    pub fn count_gap(&self, missed: GapCause) {
        self.gaps
            .with_label_values(&[gap_cause_label(missed)])
            .inc();
    }
}
