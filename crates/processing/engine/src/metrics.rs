//! Defines the engine's metrics. Labels are words from enums and names of gateways. Only `open` has users' names.

use std::time::Duration;

use prometheus::{
    Gauge, Histogram, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry,
};

use admin::fleet::StoredObservations;
use journal::ItemCounts;
use ops::{
    kube::failure::{Failure, Verb},
    metrics::Registrar,
};

use pacing::hold::HoldReason;

/// Histogram bounds in seconds: from an idle server's answer (5 ms) over the target (50 ms) to an hour's backlog.
const END_TO_END: &[f64] = &[
    0.005, 0.01, 0.02, 0.03, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 30.0, 300.0, 3_600.0,
];

#[derive(Clone, Debug)]
pub struct Metrics {
    items: IntCounterVec,
    api_calls: IntCounterVec,
    holds: IntCounterVec,
    /// Number of Ingestors whose writes wait after failures.
    pub held: IntGauge,
    /// Number of Ingestors whose events are being processed.
    pub active: IntGauge,
    /// Number of unfinished events in the journals.
    pub backlog: IntGauge,
    /// Number of unfinished events in gateways that are missing, by gateway.
    pub missing: IntGaugeVec,
    /// Unfinished events that could be processed now: their Ingestors aren't paused, rate-limited or held.
    pub due: IntGauge,
    oldest_due_age: Gauge,
    pub in_flight: IntGauge,
    /// Maximum number of writes to the API server that may be under way at once. It follows the server's load.
    pub width: IntGauge,
    observations: IntGauge,
    observations_limit: IntGauge,
    /// Open Observations of the whole cluster at this core's last sweep, by source and severity.
    pub(crate) open: IntGaugeVec,
    /// Number of expressions of Ingestors that failed on an event.
    pub expression_errors: IntCounter,
    pub(crate) truncated: IntCounter,
    pub status_writes: IntCounter,
    /// Observations that were removed at the end of their TTL.
    pub expired: IntCounter,
    pub(crate) refused_states: IntGauge,
    /// Failed attempts to store in a journal what has become of events. They are repeated.
    pub commit_failures: IntCounter,
    /// Buckets that this core owns.
    pub owned: IntGauge,
    /// 1 while this core may begin writes, claims of buckets and commits to journals; else 0.
    pub gate: IntGauge,
    /// How often a journal or the API server refused a request of this core, as another one owns the bucket.
    pub fenced: IntCounter,
    end_to_end: Histogram,
}

impl Metrics {
    /// Registers the metrics; fails if a name is taken. In the help texts, an "end" is an event's final outcome, a
    /// "hold" is a backoff of writes after a failure, and "effects" are API writes, bucket claims and commits.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let add = Registrar(registry);
        let calls = Opts::new("engine_api_calls_total", "Calls to the Kubernetes API.");
        let missing = Opts::new(
            "engine_missing_events",
            "Accepted events without an end, and dead letters, in gateways that don't respond; every core reports all.",
        );
        let metrics = Self {
            items: add.counters(
                "engine_items_total",
                "Items by the end they came to.",
                "end",
            )?,
            api_calls: add.put(IntCounterVec::new(calls, &["verb", "outcome"])?)?,
            holds: add.counters("engine_holds_total", "Holds begun, by reason.", "reason")?,
            held: add.gauge(
                "engine_held_ingestors",
                "Ingestors whose writes are held now.",
            )?,
            active: add.gauge("engine_active_ingestors", "Ingestors being worked on.")?,
            backlog: add.gauge("engine_backlog_events", "Accepted events without an end.")?,
            missing: add.put(IntGaugeVec::new(missing, &["gateway"])?)?,
            due: add.gauge(
                "engine_due_events",
                "Accepted events without an end that more cores could work on: those of Ingestors that aren't paused, at their maxPerMinute, or held.",
            )?,
            oldest_due_age: add.put(Gauge::new(
                "engine_due_seconds",
                "How long ago the first of the due events was accepted; 0 if there is none.",
            )?)?,
            in_flight: add.gauge("engine_writes_in_flight", "Writes under way.")?,
            width: add.gauge(
                "engine_writes_limit",
                "Writes that may be under way at once.",
            )?,
            observations: add.gauge(
                "engine_observations",
                "Observations in the cluster, where a large one counts as several; every core reports all.",
            )?,
            observations_limit: add.gauge(
                "engine_observations_limit",
                "Observations from which on events of the namespaces with the most of them wait.",
            )?,
            open: add.put(open_gauge()?)?,
            expression_errors: add.counter(
                "engine_expression_errors_total",
                "Expressions that failed on an event.",
            )?,
            truncated: add.counter(
                "engine_truncated_total",
                "Observations whose details were too large, and were cut.",
            )?,
            status_writes: add.counter("engine_status_writes_total", "Status writes.")?,
            expired: add.counter(
                "engine_observations_expired_total",
                "Observations removed by TTL.",
            )?,
            refused_states: add.gauge(
                "engine_refused_states",
                "Observations without an Ingestor, such as proposals, whose update was refused in the last sweep.",
            )?,
            commit_failures: add.counter("engine_commit_failures_total", "Commits tried again.")?,
            owned: add.gauge("engine_owned_buckets", "Buckets that are owned now.")?,
            gate: add.gauge(
                "engine_gate_open",
                "Whether effects may be started: 1 or 0.",
            )?,
            fenced: add.counter(
                "engine_fenced_total",
                "Claims, commits and status writes refused since another owns the bucket.",
            )?,
            end_to_end: add.seconds(
                "engine_end_to_end_seconds",
                "From acceptance to the visible Observation, in seconds.",
                END_TO_END,
            )?,
        };
        metrics.start_series();
        Ok(metrics)
    }

    /// The series exist from the start, so that a rate can be taken from the first event on.
    fn start_series(&self) {
        self.ended(ItemCounts::default());
        for reason in HoldReason::ALL {
            self.holds.with_label_values(&[reason.as_str()]);
        }
        for verb in Verb::ALL {
            self.api_calls.with_label_values(&[verb.as_str(), "ok"]);
        }
    }

    /// Adds a finished event's items to the counters, by outcome. An event has several items if it was split.
    pub fn ended(&self, items: ItemCounts) {
        for (end, count) in [
            ("observed", items.observed),
            ("filtered", items.filtered),
            ("deduplicated", items.deduplicated),
            ("dead_lettered", items.dead_lettered),
        ] {
            let counter = self.items.with_label_values(&[end]);
            counter.inc_by(u64::from(count));
        }
    }

    /// Counts a call to the API by its outcome.
    pub fn called<T>(&self, verb: Verb, result: &Result<T, Failure>) {
        let outcome = match result {
            Ok(_) => "ok",
            Err(failure) => match failure.cause.code() {
                Some(409) => "conflict",
                Some(429) => "throttled",
                Some(400..=499) => "refused",
                Some(_) => "failed",
                None => "unanswered",
            },
        };
        let labels = [verb.as_str(), outcome];
        self.api_calls.with_label_values(&labels).inc();
    }

    /// Counts a failed write to the API server after which other writes have to wait, by the reason of the failure.
    pub fn count_hold(&self, reason: HoldReason) {
        self.holds.with_label_values(&[reason.as_str()]).inc();
    }

    /// Sets how many Observations the cluster has, and their limit.
    pub fn observations(&self, observations: StoredObservations) {
        set_gauge(&self.observations, observations.count);
        set_gauge(&self.observations_limit, observations.limit);
    }

    /// Sets the age of the oldest event that this core could process now: its Ingestor isn't paused, limited or held.
    pub fn late(&self, age: Duration) {
        self.oldest_due_age.set(age.as_secs_f64());
    }

    /// Records the time between the acceptance of an event and its visible Observation.
    pub fn visible(&self, latency: Duration) {
        self.end_to_end.observe(latency.as_secs_f64());
    }
}

pub(crate) fn open_gauge() -> prometheus::Result<IntGaugeVec> {
    let help = "Open findings, alerts, proposals and failing deliveries at this core's last sweep; every core reports all.";
    IntGaugeVec::new(
        Opts::new("open_observations", help),
        &["source", "severity"],
    )
}

pub(crate) fn set_gauge(gauge: &IntGauge, value: impl TryInto<i64>) {
    gauge.set(value.try_into().unwrap_or(i64::MAX));
}
