//! Counts the stored Observations, and holds events back when there are too many for the cluster.
//!
//! Cores don't tell each other what they create. Each asks the API server for the number, learns the sizes from its
//! sweeps for expired Observations, and adds its own writes. So a core that takes over knows as much as the one before.

mod decision;

use std::{sync::Arc, time::Duration};

use base::BUCKETS;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::warn;

pub(super) use self::decision::{LimitPlan, apply_decision};
use super::{shared::Shared, writer::WriteError};
use admin::fleet::StoredObservations;
use controllers::ObservationRoom;
use ops::kube::failure::Verb;
use pacing::{
    hold::HoldReason,
    storage::{Census, ObservationLimit, Wait},
};

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Size of the largest fleet. A core that has just joined owns less than its part.
const MAX_CORES: u64 = 24;

#[derive(Debug)]
pub(super) struct ObservationQuota {
    limit: Mutex<ObservationLimit>,
    /// Wakes the task that counts, since a namespace is new to it.
    recount_requested: Notify,
}

impl ObservationQuota {
    /// Creates the cluster-wide quota of Observations, before the API server has counted any.
    pub(super) fn new(max_observations: u64) -> Self {
        Self {
            limit: Mutex::new(ObservationLimit::new(max_observations)),
            recount_requested: Notify::new(),
        }
    }

    /// Waits until the limit needs a sweep before its turn, to learn the sizes of the stored Observations.
    pub(super) async fn sweep_needed(&self) {
        while !self.limit.lock().needs_sweep() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    pub(super) fn adopt(&self, census: Census) {
        self.limit.lock().adopt(census);
    }

    pub(super) fn begin_sweep(&self) {
        self.limit.lock().begin_sweep();
    }

    pub(super) fn finish_sweep(&self, census: Census) {
        self.limit.lock().finish_sweep(census);
    }

    /// Returns the estimated number of Observations in the cluster, and their limit.
    pub(super) fn usage(&self) -> StoredObservations {
        let limit = self.limit.lock();
        StoredObservations {
            count: limit.estimated_total(),
            limit: limit.max(),
        }
    }

    /// Returns the error with which a namespace's writes must back off, if the limit of Observations holds them.
    pub(super) fn error_if_exceeded(&self, namespace: &str) -> Option<WriteError> {
        let message = self.wait_message(namespace)?;
        Some(WriteError::for_ingestor(HoldReason::StorageLimit, message))
    }

    /// Returns whether a namespace gets no new findings (`dedup.untilAbsentFor`), which stop earlier than others.
    pub(super) fn lacks_room_for_findings(&self, namespace: &str) -> bool {
        let mut limit = self.limit.lock();
        if limit.needs_first_count(namespace) {
            self.recount_requested.notify_one();
        }
        // A wait for the sweep ends by itself.
        let is_full = matches!(
            limit.wait_reason(namespace),
            Some(Wait::OverShare | Wait::ClusterFull)
        );
        is_full || limit.is_full_for_findings(namespace)
    }

    pub(super) fn explain_lack_of_room(&self, namespace: &str) -> String {
        format!(
            "the cluster is near its limit of {} Observations, and namespace {namespace} keeps the rest of its share for alerts. Raise the limit (--max-observations, in the chart observations.max), or wait until old findings expire",
            self.limit.lock().max()
        )
    }
}

impl ObservationRoom for ObservationQuota {
    /// Near the limit, also requests a count for a namespace that has none yet.
    fn wait_message(&self, namespace: &str) -> Option<String> {
        let mut limit = self.limit.lock();
        if limit.needs_first_count(namespace) {
            self.recount_requested.notify_one();
        }
        let wait = limit.wait_reason(namespace)?;
        Some(explain(wait, namespace, limit.max()))
    }

    fn record_created(&self, namespace: &str, bytes: usize) {
        self.limit.lock().record_created(namespace, bytes);
    }
}

/// Says why a namespace gets no more Observations, and what frees room.
fn explain(wait: Wait, namespace: &str, limit: u64) -> String {
    let advice = "or raise the limit (--max-observations, in the chart observations.max). A large Observation counts as several. output.observation.ttlSecondsAfterCreation applies only to new ones";
    match wait {
        Wait::OverShare => format!(
            "the cluster has reached its limit of {limit} Observations, and namespace {namespace} has more than its share. Its events wait in the journal. Delete old Observations with `zen-fabric clean observations --namespace {namespace} --older-than AGE`, {advice}"
        ),
        Wait::ClusterFull => format!(
            "the cluster is 10% over its limit of {limit} Observations, so the events of all namespaces wait in the journal. An administrator must delete old Observations with `zen-fabric clean observations --older-than AGE`, {advice}"
        ),
        Wait::Sweep => format!(
            "namespace {namespace} is filling the cluster's limit of {limit} Observations quickly with large ones. Its events wait in the journal until the stored Observations have been measured again, and then continue by themselves"
        ),
    }
}

/// Counts the stored Observations again and again until the engine stops.
pub(super) async fn run(shared: Arc<Shared>) -> ! {
    let quota = &shared.quota;
    let mut has_warned = false;
    loop {
        // Cores own about equal parts of the buckets.
        let owned = u64::try_from(shared.owned_buckets().len()).unwrap_or(u64::MAX);
        let cores = u64::from(BUCKETS).div_ceil(owned.max(1)).min(MAX_CORES);
        quota.limit.lock().set_cores(cores);
        let namespaces = quota.limit.lock().begin_due_counts(shared.clock.instant());
        for namespace in namespaces {
            let counting = shared.writer.observations().count(namespace.as_deref());
            let counted = shared.writer.call(Verb::List, counting).await;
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
