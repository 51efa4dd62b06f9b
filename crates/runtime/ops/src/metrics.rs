//! Creates the registry of metrics that `/metrics` serves, with the metrics that every process has.
//!
//! Crates register their own metrics in the registry that they are given. Label values are enums or static words, which
//! bounds the series. A metric that names Ingestors has the label [`INGESTOR`], and covers a bounded number of them.

pub mod gates;
mod process;

use prometheus::{
    Encoder as _, GaugeVec, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, Opts,
    Registry, TextEncoder,
    core::{Collector, Desc},
    proto::{Metric, MetricFamily},
};

/// Prefix of every metric's name.
pub const NAMESPACE: &str = "zen_fabric";

/// The label of metrics that are about single Ingestors.
pub const INGESTOR: &str = "ingestor";

/// Upper bounds in seconds of the buckets of histograms that measure the steps of a request. They begin at 25 µs,
/// since an HMAC over a kilobyte takes a few, and end at the 10 s that a body may take.
pub const STEP_BUCKETS: &[f64] = &[
    0.000_025, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.1, 0.25, 1.0, 10.0,
];

/// Creates metrics and registers them. Each method fails if the name is registered already.
#[derive(Clone, Copy, Debug)]
pub struct Registrar<'a>(pub &'a Registry);

impl Registrar<'_> {
    pub fn put<C: Collector + Clone + 'static>(self, metric: C) -> prometheus::Result<C> {
        self.0.register(Box::new(metric.clone()))?;
        Ok(metric)
    }

    pub fn counter(self, name: &str, help: &str) -> prometheus::Result<IntCounter> {
        self.put(IntCounter::new(name, help)?)
    }

    pub fn gauge(self, name: &str, help: &str) -> prometheus::Result<IntGauge> {
        self.put(IntGauge::new(name, help)?)
    }

    /// Registers a counter with one label.
    pub fn counters(
        self,
        name: &str,
        help: &str,
        label: &str,
    ) -> prometheus::Result<IntCounterVec> {
        self.put(IntCounterVec::new(Opts::new(name, help), &[label])?)
    }

    /// Registers a histogram of durations in seconds. `bounds` are its buckets, such as [`STEP_BUCKETS`].
    pub fn seconds(self, name: &str, help: &str, bounds: &[f64]) -> prometheus::Result<Histogram> {
        let options = HistogramOpts::new(name, help).buckets(bounds.to_vec());
        self.put(Histogram::with_opts(options)?)
    }
}

/// Converts a count for a gauge.
#[must_use]
#[expect(
    clippy::cast_precision_loss,
    reason = "Prometheus' numbers are floats; exact up to 2^53, which no counter here reaches"
)]
pub const fn to_f64(count: u64) -> f64 {
    count as f64
}

/// Creates a registry with the process's own metrics.
pub fn registry() -> prometheus::Result<Registry> {
    let registry = Registry::new_custom(Some(NAMESPACE.to_owned()), None)?;
    let registrar = Registrar(&registry);
    let options = Opts::new("build_info", "The version of this binary; always 1");
    let build_info = registrar.put(GaugeVec::new(options, &["version"])?)?;
    let version = env!("CARGO_PKG_VERSION");
    build_info.with_label_values(&[version]).set(1.0);
    registry.register(Box::new(process::Process::new()?))?;
    Ok(registry)
}

/// Returns the registry's metrics in Prometheus' text format.
///
/// # Errors
/// A metric can't be written, such as one without samples.
pub fn text(registry: &Registry) -> prometheus::Result<Vec<u8>> {
    let mut text = Vec::new();
    TextEncoder::new().encode(&registry.gather(), &mut text)?;
    Ok(text)
}

/// The metrics of another registry without those that name Ingestors or Destinations.
#[derive(Debug)]
struct WithoutNames(Registry);

impl Collector for WithoutNames {
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    /// Gathers the wrapped registry's metrics, without those whose labels name an Ingestor or a Destination.
    fn collect(&self) -> Vec<MetricFamily> {
        let mut families = self.0.gather();
        families.retain(|family| {
            let mut labels = family.get_metric().iter().flat_map(Metric::get_label);
            labels.all(|label| ![INGESTOR, "destination"].contains(&label.name()))
        });
        families
    }
}

/// Returns a view of a registry without the metrics whose labels name an Ingestor or a Destination. It is for scrapers
/// that aren't authorized to see these names.
pub fn without_object_names(registry: Registry) -> prometheus::Result<Registry> {
    let view = Registry::new();
    view.register(Box::new(WithoutNames(registry)))?;
    Ok(view)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nameless_view_hides_ingestors() {
        let registry = registry().unwrap();
        let named = Opts::new("gateway_endpoint_rejected_total", "Rejected requests");
        let named = IntCounterVec::new(named, &["namespace", INGESTOR]).unwrap();
        named.with_label_values(&["team-a", "github"]).inc();
        registry.register(Box::new(named)).unwrap();
        let text = |registry: &Registry| String::from_utf8(text(registry).unwrap()).unwrap();
        assert!(text(&registry).contains("team-a"));
        let shown = text(&without_object_names(registry).unwrap());
        assert!(!shown.contains("team-a"), "{shown}");
        assert!(!shown.contains("github"), "{shown}");
        assert!(shown.contains("zen_fabric_build_info{version="), "{shown}");
    }

    #[test]
    fn new_registry_has_version_and_memory() {
        let text = String::from_utf8(text(&registry().unwrap()).unwrap()).unwrap();
        assert!(text.contains("zen_fabric_build_info{version="));
        let resident = text
            .lines()
            .find_map(|line| line.strip_prefix("zen_fabric_process_resident_memory_bytes "))
            .unwrap();
        assert!(resident.parse::<f64>().unwrap() > 0.0);
    }
}
