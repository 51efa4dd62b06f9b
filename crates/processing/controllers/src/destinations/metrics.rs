//! Defines the metrics of Destinations: how many Observations were sent or skipped, and since when a Destination is behind.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;
use prometheus::{IntCounter, IntGaugeVec, Opts, Registry};

use base::Millis;
use ops::metrics::Registrar;

/// Maximum number of Destinations that a metric names, so that users can't create any number of time series.
const MAX_LABELLED: usize = 100;

/// Namespace and name of a Destination.
pub(crate) type Name = [String; 2];

#[derive(Clone, Debug)]
pub struct Metrics {
    pub(crate) sent: IntCounter,
    pub(crate) refused: IntCounter,
    pub(crate) when_failed: IntCounter,
    pub(crate) left_out: IntCounter,
    behind: DestinationGauge,
    unsent: DestinationGauge,
    silent_journals: DestinationGauge,
}

/// A gauge with a series for each of at most `MAX_LABELLED` Destinations.
#[derive(Clone, Debug)]
struct DestinationGauge {
    series: IntGaugeVec,
    labelled: Arc<Mutex<HashSet<Name>>>,
}

impl Metrics {
    /// Registers the metrics of Destinations.
    ///
    /// # Errors
    /// A metric with one of these names is registered already.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let add = Registrar(registry);
        let gauge = |name: &str, help: &str| {
            let series = IntGaugeVec::new(Opts::new(name, help), &["namespace", "destination"])?;
            add.put(series).map(|series| DestinationGauge {
                series,
                labelled: Arc::default(),
            })
        };
        Ok(Self {
            sent: add.counter(
                "destination_sent_total",
                "Observations that receivers have taken.",
            )?,
            refused: add.counter(
                "destination_refused_total",
                "Observations that Destinations have skipped: the receiver refused them, or they can't be sent.",
            )?,
            when_failed: add.counter(
                "destination_when_failed_total",
                "Observations that Destinations have skipped because their `when` failed.",
            )?,
            left_out: add.counter(
                "destination_audience_full_total",
                "Open Observations that a Destination has selected, and whose audience had no room for it.",
            )?,
            behind: gauge(
                "destination_behind_since_timestamp_seconds",
                "Since when a Destination's receiver has taken nothing, in Unix seconds; absent: it is up to date.",
            )?,
            unsent: gauge(
                "destination_when_failed_observations",
                "Observations that a Destination has skipped because its `when` failed, since its last resendSince.",
            )?,
            silent_journals: gauge(
                "destination_silent_journals",
                "Journals that have been silent for a minute, and for which a Destination's ordered events wait.",
            )?,
        })
    }

    /// Sets since when a Destination is behind; `None`: it isn't any more.
    pub(crate) fn set_behind(&self, name: &Name, since: Option<Millis>) {
        self.behind
            .set(name, since.map(|it| it.0.div_euclid(1_000)));
    }

    /// Sets the count in a Destination's `status.whenFailed`.
    pub(crate) fn set_unsent(&self, name: &Name, count: Option<i64>) {
        self.unsent.set(name, count);
    }

    pub(crate) fn set_silent_journals(&self, name: &Name, count: Option<i64>) {
        self.silent_journals.set(name, count);
    }
}

impl DestinationGauge {
    /// Sets a Destination's value. `None` removes its series.
    fn set(&self, name: &Name, value: Option<i64>) {
        let mut labelled = self.labelled.lock();
        let [namespace, destination] = name;
        let labels = [namespace.as_str(), destination];
        if let Some(value) = value {
            if labelled.len() < MAX_LABELLED || labelled.contains(name) {
                labelled.insert(name.clone());
                self.series.with_label_values(&labels).set(value);
            }
        } else if labelled.remove(name) {
            // The only error is that the series doesn't exist.
            self.series.remove_label_values(&labels).ok();
        }
    }
}
