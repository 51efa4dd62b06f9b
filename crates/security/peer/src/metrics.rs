//! Prometheus metrics of the connections between cores and gateways.

use std::collections::BTreeMap;

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use super::refusal::Reason;

#[derive(Clone, Debug)]
pub struct Metrics {
    pub(super) accepted: IntCounter,
    pub(super) connections: IntGauge,
    /// Expiry of the certificate that this process shows its peers, in seconds since the Unix epoch.
    pub(super) expires_at: IntGauge,
    /// When that certificate should have been renewed, in the same unit. 0: it doesn't say.
    pub(super) renewal_due_at: IntGauge,
    refused: BTreeMap<Reason, IntCounter>,
    failed: BTreeMap<Reason, IntCounter>,
    pub(super) reloads: IntCounter,
    pub(super) reload_failures: IntCounter,
}

impl Metrics {
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let counters = |name, help, label| {
            let counters = IntCounterVec::new(Opts::new(name, help), &[label])?;
            registry.register(Box::new(counters.clone()))?;
            prometheus::Result::Ok(counters)
        };
        let refused = counters(
            "peer_refused_total",
            "Connections of peers that were refused, by reason",
            "reason",
        )?;
        let failed = counters(
            "peer_connects_failed_total",
            "Connections to peers that did not come about, by reason",
            "reason",
        )?;
        let reloads = counters(
            "peer_tls_reloads_total",
            "Certificate files of peers read again, by outcome",
            "outcome",
        )?;
        let accepted = IntCounter::new("peer_accepted_total", "Connections of peers taken")?;
        registry.register(Box::new(accepted.clone()))?;
        let open = IntGauge::new("peer_connections", "Open connections of peers")?;
        registry.register(Box::new(open.clone()))?;
        let expires = IntGauge::new(
            "peer_certificate_expires_timestamp_seconds",
            "When the certificate of this process for its peers ends, as a Unix time",
        )?;
        registry.register(Box::new(expires.clone()))?;
        let renewal_due = IntGauge::new(
            "peer_certificate_renewal_due_timestamp_seconds",
            "When the certificate that gateways share should have been renewed, as a Unix time; 0 for others",
        )?;
        registry.register(Box::new(renewal_due.clone()))?;
        // Each series exists from the start.
        let by_reason = |counters: &IntCounterVec| {
            let series = |reason: Reason| (reason, counters.with_label_values(&[reason.label()]));
            Reason::ALL.into_iter().map(series).collect()
        };
        Ok(Self {
            accepted,
            connections: open,
            expires_at: expires,
            renewal_due_at: renewal_due,
            refused: by_reason(&refused),
            failed: by_reason(&failed),
            reloads: reloads.with_label_values(&["loaded"]),
            reload_failures: reloads.with_label_values(&["refused"]),
        })
    }

    pub(super) fn count_refusal(&self, reason: Reason) {
        if let Some(counter) = self.refused.get(&reason) {
            counter.inc();
        }
    }

    pub(super) fn count_failure(&self, reason: Reason) {
        if let Some(counter) = self.failed.get(&reason) {
            counter.inc();
        }
    }
}
