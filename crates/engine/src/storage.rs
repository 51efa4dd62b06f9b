//! Counts the stored Observations, and holds events back when there are too many for the cluster's etcd.
//!
//! Cores don't tell each other what they create. Each asks the API server for the number, which reads one object, and
//! adds its own writes. So a core that takes over knows as much as the one before.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::Bucket;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::warn;

use super::{shared::Shared, writer::WriteError};
use ops::{admin::fleet::StoredObservations, kube::failure::Verb};
use pacing::{hold::HoldReason, storage::ObservationLimit};

const CHECK_EVERY: Duration = Duration::from_secs(1);

const REPORT_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct ObservationQuota {
    limit: Mutex<ObservationLimit>,
    /// Wakes the task that counts, since a namespace is new to it.
    recount_requested: Notify,
    /// True if the API server has answered the last request for a count.
    has_valid_count: AtomicBool,
}

impl ObservationQuota {
    /// Creates the cluster-wide quota of Observations, before the API server has counted any.
    pub(super) fn new(max_observations: u64) -> Self {
        Self {
            limit: Mutex::new(ObservationLimit::new(max_observations)),
            recount_requested: Notify::new(),
            has_valid_count: AtomicBool::new(false),
        }
    }

    pub(super) fn record_created(&self, namespace: &str) {
        self.limit.lock().record_created(namespace);
    }

    /// Returns the estimated number of Observations in the cluster, and their limit.
    pub(super) fn usage(&self) -> StoredObservations {
        let limit = self.limit.lock();
        StoredObservations {
            count: limit.estimated_total(),
            limit: limit.max(),
        }
    }

    /// Returns the error with which a namespace's writes must back off, if it exceeds its share of the cluster's limit
    /// of Observations. Near that limit, also requests a count for a namespace that has none yet.
    pub(super) fn error_if_exceeded(&self, namespace: &str) -> Option<WriteError> {
        let mut limit = self.limit.lock();
        if limit.needs_first_count(namespace) {
            self.recount_requested.notify_one();
        }
        if !limit.is_over_quota(namespace) {
            return None;
        }
        let message = format!(
            "the cluster has reached its limit of {} Observations, and namespace {namespace} has more than its share. Its events wait in the journal. Set output.observation.ttlSecondsAfterCreation, delete old ones with `zen-fabric clean`, or raise the limit (--max-observations, in the chart observations.max)",
            limit.max()
        );
        Some(WriteError::for_ingestor(HoldReason::StorageLimit, message))
    }
}

/// Sends the number of stored Observations to the gateways for their admin page, since they may not read Observations.
/// Only the owner of bucket 0 sends it, because each core has a slightly different estimate.
pub(super) async fn report_to_gateways(shared: Arc<Shared>) -> ! {
    loop {
        tokio::time::sleep(REPORT_EVERY).await;
        if shared.epoch(Bucket(0)).is_some() {
            let is_counted = shared.quota.has_valid_count.load(Ordering::Relaxed);
            // After a failed count the default is sent, so that the page shows no number rather than a wrong one.
            let stored = is_counted.then(|| shared.quota.usage());
            let (journals, stored) = (shared.journals.all(), stored.unwrap_or_default());
            let reports = join_all(
                journals
                    .iter()
                    .map(|journal| journal.intake.report_stored(stored)),
            );
            // A gateway that hangs must not keep the next number from the others.
            tokio::time::timeout(REPORT_EVERY, reports).await.ok();
        }
    }
}

/// Counts the stored Observations again and again until the engine stops.
pub(super) async fn run(shared: Arc<Shared>) -> ! {
    let quota = &shared.quota;
    let mut has_warned = false;
    loop {
        let namespaces = quota.limit.lock().begin_due_counts(shared.clock.instant());
        for namespace in namespaces {
            let counting = shared.writer.observations().count(namespace.as_deref());
            let counted = shared.writer.call(Verb::List, counting).await;
            quota
                .has_valid_count
                .store(counted.is_ok(), Ordering::Relaxed);
            match counted {
                Ok(stored) => {
                    has_warned = false;
                    let now = shared.clock.instant();
                    let mut limit = quota.limit.lock();
                    limit.record_count(now, namespace.as_deref(), stored);
                }
                // It is tried again each second, and logged once.
                Err(failure) if !has_warned => {
                    has_warned = true;
                    warn!(%failure, "stored observations can't be counted");
                }
                Err(_) => {}
            }
        }
        shared.metrics.observations(quota.usage());
        tokio::select! {
            () = quota.recount_requested.notified() => {}
            () = tokio::time::sleep(CHECK_EVERY) => {}
        }
    }
}
