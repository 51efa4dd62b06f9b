//! Metrics of a gateway about the cores that it serves.

use std::sync::Arc;

use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};
use tracing::warn;

use base::with_names;
use peer::{PeerIdentity, log_once::LogOnce};

with_names! {
    /// Reason why a gateway refused a core's request.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum RefusalReason: as_str {
        /// The core's message broke a rule of the protocol.
        Malformed = "malformed",
        /// The core gave the name of another Pod than its certificate does.
        Holder = "holder",
        /// The core's Pod had too many subscriptions, so that its oldest one was ended, or all Pods together had.
        Sessions = "sessions",
        /// The core asked for a bucket that the `ShardMap` gives to another core.
        Map = "map",
        /// The core didn't read the answers to its requests in time.
        Stalled = "stalled",
    }
}

#[derive(Clone, Debug)]
pub struct Metrics {
    pub(super) sessions: IntGauge,
    pub(super) records: IntCounter,
    refused: IntCounterVec,
    logged: Arc<LogOnce<RefusalReason>>,
}

impl Metrics {
    /// Registers the metrics of a gateway's service for cores.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let sessions = IntGauge::new(
            "journal_subscriptions",
            "Subscriptions of cores over the network.",
        )?;
        let records = IntCounter::new(
            "journal_records_sent_total",
            "Records sent to cores over the network.",
        )?;
        let refused = IntCounterVec::new(
            Opts::new(
                "journal_refused_total",
                "What cores were refused over the network, by reason.",
            ),
            &["reason"],
        )?;
        registry.register(Box::new(sessions.clone()))?;
        registry.register(Box::new(records.clone()))?;
        registry.register(Box::new(refused.clone()))?;
        // Create each series now, so that it is exported with the value 0.
        for reason in RefusalReason::ALL {
            refused.with_label_values(&[reason.as_str()]);
        }
        Ok(Self {
            sessions,
            records,
            refused,
            logged: Arc::default(),
        })
    }

    /// Counts a refused request of a core, and logs the first refusal for each pair of core and reason.
    pub(super) fn count_refusal(&self, peer: &PeerIdentity, reason: RefusalReason, why: &str) {
        let peer = &*peer.to_string();
        self.refused.with_label_values(&[reason.as_str()]).inc();
        if self.logged.first(peer, reason) {
            warn!(
                peer,
                reason = reason.as_str(),
                "a core was refused: {why}; further ones of this kind are only counted"
            );
        }
    }
}
