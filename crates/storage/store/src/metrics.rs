//! Registers the metrics of the store.

use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

use crate::{JournalState, Status, TakeoverCause};

/// Upper bounds in seconds: from a server on the same machine to the 3 s for which a sender waits in a stall, and
/// beyond. An alert compares the median with 0.1.
const COMMIT_BUCKETS: &[f64] = &[
    0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.15, 0.25, 0.5, 1.0, 3.0, 10.0,
];

#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    journals: IntGaugeVec,
    problems: IntGauge,
    set_aside: IntGauge,
    pub(crate) commit_seconds: Histogram,
    pub(crate) requests: IntCounterVec,
    takeovers: IntCounter,
    takeover_causes: IntCounterVec,
    pub(crate) revocations: IntCounter,
    pub(crate) lapses: IntCounter,
    pub(crate) uploaded_again: IntCounter,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let journals = Opts::new(
            "store_journals",
            "Journals in the store, by who serves them, as this gateway sees it",
        );
        let commit_seconds = HistogramOpts::new(
            "store_commit_seconds",
            "Time until a commit was in the store, with all its attempts",
        );
        let requests = Opts::new("store_requests_total", "Requests to the store");
        let takeover_causes = Opts::new(
            "store_takeover_causes_total",
            "Times that this gateway has taken a stored journal, by cause",
        );
        let metrics = Self {
            journals: IntGaugeVec::new(journals, &["state"])?,
            commit_seconds: Histogram::with_opts(commit_seconds.buckets(COMMIT_BUCKETS.to_vec()))?,
            requests: IntCounterVec::new(requests, &["operation", "result"])?,
            takeovers: IntCounter::new(
                "store_takeovers_total",
                "Times that this gateway has taken a stored journal, its own included",
            )?,
            takeover_causes: IntCounterVec::new(takeover_causes, &["cause"])?,
            revocations: IntCounter::new(
                "store_permit_revocations_total",
                "Writes of a head that have withdrawn the peers' permits to take the journal early",
            )?,
            lapses: IntCounter::new(
                "store_lease_lapses_total",
                "Times that the lease of a held journal has run out, which pauses its deliveries",
            )?,
            problems: IntGauge::new(
                "store_problems",
                "Problems with the store, or with a journal that this gateway serves, which `check` names",
            )?,
            set_aside: IntGauge::new(
                "store_caches_set_aside",
                "Caches that this gateway keeps because the store's copy was damaged or older",
            )?,
            uploaded_again: IntCounter::new(
                "store_objects_uploaded_again_total",
                "Objects that were missing from the store, and that this gateway has uploaded again",
            )?,
        };
        registry.register(Box::new(metrics.journals.clone()))?;
        registry.register(Box::new(metrics.commit_seconds.clone()))?;
        registry.register(Box::new(metrics.requests.clone()))?;
        registry.register(Box::new(metrics.takeovers.clone()))?;
        registry.register(Box::new(metrics.problems.clone()))?;
        registry.register(Box::new(metrics.set_aside.clone()))?;
        registry.register(Box::new(metrics.uploaded_again.clone()))?;
        registry.register(Box::new(metrics.takeover_causes.clone()))?;
        registry.register(Box::new(metrics.revocations.clone()))?;
        registry.register(Box::new(metrics.lapses.clone()))?;
        for cause in TakeoverCause::ALL {
            metrics.takeover_causes.with_label_values(&[cause.name()]);
        }
        metrics.show(&Status::default());
        Ok(metrics)
    }

    pub(crate) fn count_takeover(&self, cause: TakeoverCause) {
        self.takeovers.inc();
        self.takeover_causes
            .with_label_values(&[cause.name()])
            .inc();
    }

    pub(crate) fn show(&self, status: &Status) {
        let set =
            |gauge: &IntGauge, count: usize| gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        for state in JournalState::ALL {
            let count = status
                .journals
                .iter()
                .filter(|it| it.state == state)
                .count();
            set(&self.journals.with_label_values(&[state.name()]), count);
        }
        let served = status.journals.iter();
        let served =
            served.filter(|it| matches!(it.state, JournalState::Own | JournalState::Adopted));
        let problems = served.map(|it| &it.problem).chain([&status.problem]);
        set(&self.problems, problems.flatten().count());
        set(&self.set_aside, status.set_aside.len());
    }
}
