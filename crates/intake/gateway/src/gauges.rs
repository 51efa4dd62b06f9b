//! Provides metrics of the gateway's present load. They are computed at each scrape, so they cost requests nothing.

use std::sync::Arc;

use prometheus::{
    IntCounterVec, IntGauge, Opts, Registry,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use super::{body::BodyBudget, handler::Shared, intake::Intake};
use base::pool::FairPool;
use endpoint::limits::FailureLimiter;
use ops::metrics::INGESTOR;

/// Registers the metrics of the gateway's listener that are computed at each scrape.
pub(super) fn register(shared: &Shared, registry: &Registry) -> prometheus::Result<()> {
    let limits = &shared.intake.limits;
    let load = LoadGauges::new(
        Arc::clone(&shared.body_budget),
        Arc::clone(&limits.failed_requests),
        limits.wait_permits.clone(),
    )?;
    registry.register(Box::new(load))?;
    let refusals = RefusalCounters::new(Arc::clone(&shared.intake))?;
    registry.register(Box::new(refusals))
}

#[derive(Debug)]
struct LoadGauges {
    bodies: Arc<BodyBudget>,
    failures: Arc<FailureLimiter>,
    wait_permits: FairPool,
    body_bytes: IntGauge,
    failing_addresses: IntGauge,
    waiting_requests: IntGauge,
}

impl LoadGauges {
    /// Creates gauges for the memory of request bodies, the (address, namespace) pairs with failed requests, and the
    /// requests that wait until their event is processed (`Prefer: wait`).
    fn new(
        bodies: Arc<BodyBudget>,
        failures: Arc<FailureLimiter>,
        wait_permits: FairPool,
    ) -> prometheus::Result<Self> {
        Ok(Self {
            bodies,
            failures,
            wait_permits,
            body_bytes: IntGauge::new(
                "gateway_bodies_bytes",
                "Bytes of bodies in memory: being read, or on their way into the journal",
            )?,
            failing_addresses: IntGauge::new(
                "gateway_failing_addresses",
                "Client addresses whose failing requests are remembered, each once for a namespace",
            )?,
            waiting_requests: IntGauge::new(
                "gateway_waiting",
                "Requests that wait for their event's end",
            )?,
        })
    }

    const fn gauges(&self) -> [&IntGauge; 3] {
        [
            &self.body_bytes,
            &self.failing_addresses,
            &self.waiting_requests,
        ]
    }
}

impl Collector for LoadGauges {
    fn desc(&self) -> Vec<&Desc> {
        let gauges = self.gauges().into_iter();
        gauges.flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let waiting = usize::try_from(self.wait_permits.held()).unwrap_or(usize::MAX);
        let levels = [self.bodies.used_bytes(), self.failures.len(), waiting];
        let mut families = Vec::new();
        for (gauge, level) in self.gauges().into_iter().zip(levels) {
            gauge.set(i64::try_from(level).unwrap_or(i64::MAX));
            families.extend(gauge.collect());
        }
        families
    }
}

/// Number of endpoints, those with the most refusals, that have metrics of their own. It bounds the number of series.
const MAX_ENDPOINT_SERIES: usize = 100;

/// Prometheus counters of refused requests and accepted events, for the endpoints that have refused the most.
#[derive(Debug)]
struct RefusalCounters {
    intake: Arc<Intake>,
    /// Names and help texts for the Prometheus registry. The values are computed whenever they are collected.
    descriptions: [IntCounterVec; 2],
}

impl RefusalCounters {
    fn new(intake: Arc<Intake>) -> prometheus::Result<Self> {
        Ok(Self {
            intake,
            descriptions: Self::counters()?,
        })
    }

    fn counters() -> prometheus::Result<[IntCounterVec; 2]> {
        let counters = |name, help| {
            let options = Opts::new(name, help);
            IntCounterVec::new(options, &["namespace", INGESTOR])
        };
        Ok([
            counters(
                "gateway_endpoint_rejected_total",
                "Rejected requests of the 100 endpoints that rejected the most",
            )?,
            counters(
                "gateway_endpoint_accepted_total",
                "Accepted events of the same endpoints, also from before this process started",
            )?,
        ])
    }
}

impl Collector for RefusalCounters {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().flat_map(Collector::desc).collect()
    }

    /// Builds new counters for each scrape, because the set of endpoints with the most refusals changes.
    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([rejected, accepted]) = Self::counters() else {
            return Vec::new();
        };
        let (statuses, own) = (&self.intake.local.statuses, self.intake.choice.own());
        for (namespaced_name, uid, refused_count) in statuses.most_refused(MAX_ENDPOINT_SERIES) {
            let into_store = own.as_ref().map_or(0, |it| it.statuses.accepted(&uid));
            let accepted_count = statuses.accepted(&uid) + into_store;
            let (namespace, name) = namespaced_name.split_once('/').unwrap_or_default();
            let labels = [namespace, name];
            rejected.with_label_values(&labels).inc_by(refused_count);
            accepted.with_label_values(&labels).inc_by(accepted_count);
        }
        [rejected.collect(), accepted.collect()].concat()
    }
}
