//! Shows the journal's event counts and sizes as metrics. Each scrape reads them in one snapshot.

use std::sync::Arc;

use ops::metrics::to_f64;
use prometheus::{
    Gauge, GaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use journal::Journal;
use reports::totals::total;

/// Metrics of a journal, summed over all Ingestors to bound the series. Statuses and `/tallies` have each one's counts.
#[derive(Debug)]
pub struct JournalMetrics {
    journal: Arc<dyn Journal>,
    by_origin: GaugeVec,
    by_outcome: GaugeVec,
    unlabelled_gauges: Vec<Gauge>,
    is_writable: Gauge,
}

/// Names and descriptions of gauges without labels, in the order in which they are set.
const UNLABELLED_GAUGES: [(&str, &str); 17] = [
    ("journal_backlog_records", "Accepted events without an end"),
    (
        "journal_backlog_bytes",
        "Size of the accepted events without an end",
    ),
    ("journal_disk_bytes", "Bytes on disk"),
    (
        "journal_limit_bytes",
        "Most bytes that the journal may have on disk",
    ),
    ("journal_live_bytes", "Bytes on disk that are still needed"),
    ("journal_segments", "Segments on disk"),
    ("journal_keys", "Idempotency keys remembered"),
    (
        "journal_keys_evicted",
        "Keys that left before their window was over",
    ),
    (
        "journal_key_window_seconds",
        "Age of the oldest remembered key",
    ),
    ("journal_dead_letters", "Dead letters kept"),
    (
        "journal_dead_letters_evicted",
        "Dead letters that had to leave",
    ),
    ("journal_syncs", "Syncs since the start"),
    ("journal_appended", "Records appended since the start"),
    (
        "journal_claims",
        "Buckets claimed at a new epoch since the start",
    ),
    (
        "journal_claims_refused",
        "Claims refused since the start: another core holds the bucket",
    ),
    (
        "journal_commits_refused",
        "Commits refused since the start: their core had lost the bucket",
    ),
    (
        "journal_highest_epoch",
        "Highest epoch under which any bucket was claimed",
    ),
];

impl JournalMetrics {
    /// Creates the gauges of a journal. The label `origin` is `request` or `replay`. The label `end` is an event's
    /// outcome, such as `observed` or `filtered`.
    pub fn new(journal: Arc<dyn Journal>) -> prometheus::Result<Self> {
        let accepted = Opts::new("events_accepted", "Accepted events, by origin");
        let ended = Opts::new("events_ended", "Events that have an end, by end");
        Ok(Self {
            journal,
            by_origin: GaugeVec::new(accepted, &["origin"])?,
            by_outcome: GaugeVec::new(ended, &["end"])?,
            unlabelled_gauges: UNLABELLED_GAUGES
                .iter()
                .map(|(name, help)| Gauge::new(*name, *help))
                .collect::<Result<_, _>>()?,
            is_writable: Gauge::new("journal_available", "Whether appends work: 1 or 0")?,
        })
    }

    /// Iterates over all of the journal's metrics.
    fn collectors(&self) -> impl Iterator<Item = &dyn Collector> {
        let named: [&dyn Collector; 3] = [&self.by_origin, &self.by_outcome, &self.is_writable];
        named.into_iter().chain(
            self.unlabelled_gauges
                .iter()
                .map(|gauge| gauge as &dyn Collector),
        )
    }
}

impl Collector for JournalMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.collectors().flat_map(Collector::desc).collect()
    }

    /// Sets all gauges from the journal's current statistics and its event counts, summed over all Ingestors.
    fn collect(&self) -> Vec<MetricFamily> {
        let sum = total(self.journal.tallies().into_iter().map(|(_, tally)| tally));
        for (origin, count) in [("request", sum.requests), ("replay", sum.replays)] {
            self.by_origin
                .with_label_values(&[origin])
                .set(to_f64(count));
        }
        let outcomes = [
            ("observed", sum.observed),
            ("filtered", sum.filtered),
            ("deduplicated", sum.deduplicated),
            ("dead_lettered", sum.dead_lettered),
            ("damaged", sum.damaged),
        ];
        for (outcome, count) in outcomes {
            self.by_outcome
                .with_label_values(&[outcome])
                .set(to_f64(count));
        }
        let stats = self.journal.stats();
        // The order is that of the names in `UNLABELLED_GAUGES`.
        let values = [
            to_f64(sum.backlog),
            to_f64(sum.backlog_bytes),
            to_f64(stats.disk_bytes),
            to_f64(stats.limit_bytes),
            to_f64(stats.live_bytes),
            to_f64(stats.segments),
            to_f64(stats.keys),
            to_f64(stats.keys_evicted),
            stats.key_window.map_or(0.0, |window| window.as_secs_f64()),
            to_f64(stats.letters),
            to_f64(stats.letters_evicted),
            to_f64(stats.syncs),
            to_f64(stats.appended),
            to_f64(stats.claims),
            to_f64(stats.claims_refused),
            to_f64(stats.commits_refused),
            to_f64(self.journal.highest_epoch().0),
        ];
        for (gauge, value) in self.unlabelled_gauges.iter().zip(values) {
            gauge.set(value);
        }
        self.is_writable.set(f64::from(stats.unavailable.is_none()));
        self.collectors().flat_map(Collector::collect).collect()
    }
}
