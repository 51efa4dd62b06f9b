//! The metrics of forwarding: sums over the gateway, and a bounded number of series by namespace and Destination.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use prometheus::{
    GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts,
    Registry,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use ops::metrics::{Registrar, to_f64};

/// Maximum number of Destinations that have series of their own, 31 each: in all, and of one namespace.
const MAX_NAMED: usize = 300;
const MAX_NAMED_IN_NAMESPACE: usize = 50;

/// Maximum number of namespaces whose further Destinations are together under the name of the namespace.
const MAX_OVERFLOWING_NAMESPACES: usize = 200;

/// Stands for all Destinations or namespaces beyond those limits. No object can have this name.
const OTHER: &str = "(other)";

const LABELS: [&str; 2] = ["namespace", "destination"];
const RESULTS: [&str; 2] = ["sent", "failed"];

/// Upper bounds in seconds. They end at the longest `timeout`, and at the default of `giveUpAfter`.
const ATTEMPT_BUCKETS: [f64; 7] = [0.01, 0.05, 0.25, 1.0, 5.0, 15.0, 60.0];
const DELIVERY_BUCKETS: [f64; 7] = [0.1, 0.5, 2.5, 10.0, 60.0, 600.0, 3_600.0];

/// The values of [`LABELS`].
type Labels = [String; 2];

pub(super) struct Metrics {
    sent: IntCounter,
    failed: IntCounter,
    dead_letters: IntCounter,
    backlog: IntGauge,
    damaged: IntGauge,
    attempts_by_destination: IntCounterVec,
    dead_letters_by_destination: IntCounterVec,
    dropped: IntCounterVec,
    attempt_seconds: HistogramVec,
    delivery_seconds: HistogramVec,
    series: Mutex<HashMap<Labels, Arc<DestinationSeries>>>,
    gauges: DestinationGauges,
}

/// The counters and histograms of one Destination. They are removed when no queue has them any more.
pub(super) struct DestinationSeries {
    labels: Labels,
    sent: IntCounter,
    failed: IntCounter,
    dead_letters: IntCounter,
    pub(super) dropped: IntCounter,
    attempt_seconds: Histogram,
    pub(super) delivery_seconds: Histogram,
}

/// Counts the events that wait in all queues at one moment.
#[derive(Default)]
pub(super) struct Levels {
    pub(super) backlog: u64,
    pub(super) damaged: u64,
    by_destination: HashMap<Labels, DestinationLevel>,
}

#[derive(Default)]
pub(super) struct DestinationLevel {
    pub(super) backlog: u64,
    pub(super) dead_letters: u64,
    pub(super) unhandled_dead_letters: u64,
    pub(super) cancelled_dead_letters: u64,
    /// Wait of the oldest event, and of the oldest that was never tried.
    pub(super) oldest: Duration,
    pub(super) lag: Duration,
    pub(super) blocked_reasons: BTreeSet<String>,
    pub(super) pacing_reasons: BTreeSet<String>,
}

impl Levels {
    pub(super) fn of(&mut self, series: &DestinationSeries) -> &mut DestinationLevel {
        self.by_destination
            .entry(series.labels.clone())
            .or_default()
    }
}

impl Metrics {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let add = Registrar(registry);
        let help = "Requests with forwarded events, by result: sent or failed.";
        let attempts = add.counters("forward_attempts_total", help, "result")?;
        let counters = |name, help, labels: &[&str]| {
            add.put(IntCounterVec::new(Opts::new(name, help), labels)?)
        };
        let histograms = |name, help, buckets: &[f64]| {
            let options = HistogramOpts::new(name, help).buckets(buckets.to_vec());
            add.put(HistogramVec::new(options, &LABELS)?)
        };
        Ok(Self {
            sent: attempts.with_label_values(&["sent"]),
            failed: attempts.with_label_values(&["failed"]),
            dead_letters: add.counter(
                "forward_dead_letters_total",
                "Forwarded events that were given up.",
            )?,
            backlog: add.gauge(
                "forward_backlog",
                "Events that wait to be forwarded, once for each Destination.",
            )?,
            damaged: add.gauge(
                "forward_damaged",
                "Events that were to be forwarded, and couldn't be read back from the volume.",
            )?,
            attempts_by_destination: counters(
                "forward_destination_attempts_total",
                help,
                &["namespace", "destination", "result"],
            )?,
            dead_letters_by_destination: counters(
                "forward_destination_dead_letters_total",
                "Events that were given up.",
                &LABELS,
            )?,
            dropped: counters(
                "forward_dropped_total",
                "Events that a Destination has lost by whenFull: DropOldest.",
                &LABELS,
            )?,
            attempt_seconds: histograms(
                "forward_destination_attempt_seconds",
                "Duration of the attempts to send an event.",
                &ATTEMPT_BUCKETS,
            )?,
            delivery_seconds: histograms(
                "forward_destination_delivery_seconds",
                "Time from the acceptance of an event until the receiver took it, without replays.",
                &DELIVERY_BUCKETS,
            )?,
            series: Mutex::default(),
            gauges: add.put(DestinationGauges {
                descriptions: DestinationGauges::empty()?,
                levels: Arc::default(),
            })?,
        })
    }

    pub(super) fn series_of(&self, namespace: &str, destination: &str) -> Arc<DestinationSeries> {
        let mut all = self.series.lock();
        let labels = choose_labels(&all, namespace, destination);
        let series = all.entry(labels).or_insert_with_key(|labels| {
            let [namespace, destination] = labels;
            let [sent, failed] = RESULTS.map(|result| {
                self.attempts_by_destination
                    .with_label_values(&[namespace, destination, result])
            });
            Arc::new(DestinationSeries {
                labels: labels.clone(),
                sent,
                failed,
                dead_letters: self.dead_letters_by_destination.with_label_values(labels),
                dropped: self.dropped.with_label_values(labels),
                attempt_seconds: self.attempt_seconds.with_label_values(labels),
                delivery_seconds: self.delivery_seconds.with_label_values(labels),
            })
        });
        Arc::clone(series)
    }

    pub(super) fn count_attempt(&self, series: &DestinationSeries, is_sent: bool, took: Duration) {
        let counters = if is_sent {
            [&self.sent, &series.sent]
        } else {
            [&self.failed, &series.failed]
        };
        for counter in counters {
            counter.inc();
        }
        series.attempt_seconds.observe(took.as_secs_f64());
    }

    /// Returns the number of the gateway's dead letters since its start.
    pub(super) fn count_dead_letter(&self, series: &DestinationSeries) -> u64 {
        series.dead_letters.inc();
        self.dead_letters.inc();
        self.dead_letters.get()
    }

    /// Sets the gauges, and removes the series of Destinations without a queue. Those that `levels` lacks are idle.
    pub(super) fn publish(&self, levels: Levels) {
        let to_gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        self.backlog.set(to_gauge(levels.backlog));
        self.damaged.set(to_gauge(levels.damaged));
        let mut shown = self.gauges.levels.lock();
        for level in shown.values_mut() {
            *level = DestinationLevel::default();
        }
        shown.extend(levels.by_destination);
        let mut all = self.series.lock();
        for (labels, _) in all.extract_if(|_, series| Arc::strong_count(series) == 1) {
            shown.remove(&labels);
            // The only error is that a series doesn't exist.
            let [namespace, destination] = &labels;
            for result in RESULTS {
                self.attempts_by_destination
                    .remove_label_values(&[namespace, destination, result])
                    .ok();
            }
            self.dead_letters_by_destination
                .remove_label_values(&labels)
                .ok();
            self.dropped.remove_label_values(&labels).ok();
            self.attempt_seconds.remove_label_values(&labels).ok();
            self.delivery_seconds.remove_label_values(&labels).ok();
        }
    }
}

/// Returns the most exact labels that are in use already, or that the limits still allow.
fn choose_labels<T>(in_use: &HashMap<Labels, T>, namespace: &str, destination: &str) -> Labels {
    let named = || {
        in_use
            .keys()
            .filter(|[_, destination]| destination != OTHER)
    };
    let own = [namespace, destination].map(str::to_owned);
    let in_namespace = named().filter(|[other, _]| other == namespace).count();
    let named_count = named().count();
    if in_use.contains_key(&own)
        || (named_count < MAX_NAMED && in_namespace < MAX_NAMED_IN_NAMESPACE)
    {
        return own;
    }
    let of_namespace = [namespace, OTHER].map(str::to_owned);
    if in_use.contains_key(&of_namespace) || in_use.len() - named_count < MAX_OVERFLOWING_NAMESPACES
    {
        return of_namespace;
    }
    [OTHER; 2].map(str::to_owned)
}

/// Makes the gauges anew for each scrape, so that none sees a series missing while the levels are replaced.
#[derive(Clone)]
struct DestinationGauges {
    descriptions: [GaugeVec; 8],
    levels: Arc<Mutex<HashMap<Labels, DestinationLevel>>>,
}

impl DestinationGauges {
    fn empty() -> prometheus::Result<[GaugeVec; 8]> {
        let gauges = |name, help| GaugeVec::new(Opts::new(name, help), &LABELS);
        let by_reason = |name, help| {
            GaugeVec::new(
                Opts::new(name, help),
                &["namespace", "destination", "reason"],
            )
        };
        Ok([
            gauges("forward_destination_backlog", "Events that wait.")?,
            gauges(
                "forward_destination_dead_letters",
                "Dead letters that nobody has replayed.",
            )?,
            gauges(
                "forward_destination_unhandled_dead_letters",
                "Dead letters that nobody has retried or cancelled, without expired ones and those of deleted Ingestors.",
            )?,
            gauges(
                "forward_destination_cancelled_dead_letters",
                "Dead letters that somebody has cancelled, and nobody has replayed.",
            )?,
            gauges(
                "forward_destination_oldest_seconds",
                "How long the oldest event has waited.",
            )?,
            gauges(
                "forward_destination_lag_seconds",
                "How long the oldest event that was never tried has waited.",
            )?,
            by_reason(
                "forward_destination_blocked",
                "1 if nothing has reached the receiver for 10 s, or it is paused.",
            )?,
            by_reason(
                "forward_destination_paced",
                "1 if events wait for rateLimit, for their turn or for a saturated service, which is no failure.",
            )?,
        ])
    }
}

impl Collector for DestinationGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok(gauges) = Self::empty() else {
            return Vec::new();
        };
        let [
            backlog,
            dead_letters,
            unhandled,
            cancelled,
            oldest,
            lag,
            blocked,
            paced,
        ] = &gauges;
        for (labels, level) in self.levels.lock().iter() {
            for (gauge, count) in [
                (backlog, level.backlog),
                (dead_letters, level.dead_letters),
                (unhandled, level.unhandled_dead_letters),
                (cancelled, level.cancelled_dead_letters),
            ] {
                gauge.with_label_values(labels).set(to_f64(count));
            }
            oldest
                .with_label_values(labels)
                .set(level.oldest.as_secs_f64());
            lag.with_label_values(labels).set(level.lag.as_secs_f64());
            let [namespace, destination] = labels;
            for (gauge, reasons) in [
                (blocked, &level.blocked_reasons),
                (paced, &level.pacing_reasons),
            ] {
                for reason in reasons {
                    gauge
                        .with_label_values(&[namespace, destination, reason])
                        .set(1.0);
                }
            }
        }
        gauges.iter().flat_map(Collector::collect).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_are_bounded_and_end_with_their_queues() {
        let registry = Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        let add = |namespace: usize, name: usize| {
            metrics.series_of(&format!("n{namespace}"), &format!("d{name}"))
        };
        let crowded: Vec<_> = (0..60).map(|name| add(0, name)).collect();
        assert_eq!(
            [&crowded[49].labels, &crowded[50].labels],
            [&["n0", "d49"], &["n0", OTHER]]
        );
        let others: Vec<_> = (1..600).map(|namespace| add(namespace, 0)).collect();
        let labels = [249, 250, 598].map(|index| &others[index].labels);
        assert_eq!(labels, [&["n250", "d0"], &["n251", OTHER], &[OTHER, OTHER]]);
        assert_eq!(
            metrics.series.lock().len(),
            MAX_NAMED + MAX_OVERFLOWING_NAMESPACES + 1
        );
        drop((crowded, others));
        metrics.publish(Levels::default());
        let text = String::from_utf8(ops::metrics::text(&registry).unwrap()).unwrap();
        assert!(!text.contains("destination="), "{text}");
    }

    #[test]
    fn an_idle_destination_keeps_its_gauges_at_zero() {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let series = metrics.series_of("shop", "billing");
        let mut levels = Levels::default();
        levels.of(&series).backlog = 3;
        metrics.publish(levels);
        metrics.publish(Levels::default());
        assert_eq!(metrics.gauges.levels.lock()[&series.labels].backlog, 0);
        drop(series);
        metrics.publish(Levels::default());
        assert!(metrics.gauges.levels.lock().is_empty());
    }
}
