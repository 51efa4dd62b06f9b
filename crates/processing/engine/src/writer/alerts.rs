//! Creates the Observations of alerts with their states, and marks their predecessors (ADR 0103).

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tracing::warn;

use super::Writer;
use crate::{
    queue::PendingItem,
    verdict::{Verdict, verdict},
};
use api::{Observation, annotations::ALERT_ID_LABEL};
use ops::kube::failure::{Failure, Verb};
use resources::{
    observations::Stored,
    series::{Series, correct},
};

/// A lock for each alert that is being written. Two gateways may bring its events at once, and each write would miss
/// the other's Observation in its list. There is at most one entry for each write in flight.
#[derive(Clone, Debug, Default)]
pub(super) struct Turns(Arc<Mutex<HashMap<String, Arc<tokio::sync::Mutex<()>>>>>);

impl Turns {
    async fn take(&self, id: &str) -> tokio::sync::OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.0.lock();
            locks.retain(|_, lock| Arc::strong_count(lock) > 1);
            Arc::clone(locks.entry(id.to_owned()).or_default())
        };
        lock.lock_owned().await
    }
}

impl PendingItem {
    /// Returns the `lifecycle.id` of the alert that the item begins or ends.
    pub(super) fn alert_id(&self) -> Option<&str> {
        self.item.spec.ended?;
        self.item.labels.get(ALERT_ID_LABEL).map(String::as_str)
    }
}

impl Writer {
    /// Creates the Observation `new` of the alert `id`. Fails with 409 if its name is taken.
    pub(super) async fn create_alert(
        &self,
        pending: &PendingItem,
        id: &str,
        mut new: Observation,
    ) -> Result<Stored, Failure> {
        let namespace = &*pending.home.namespace;
        let _turn = self.turns.take(id).await;
        let ended = new.spec.ended;
        let listing = self.observations.series(namespace, id, ended);
        let before = self.call(Verb::List, listing).await?;
        let after = before.admit(&mut new);
        let created = self.store(pending, new).await;
        let series = match &created {
            Ok(_) => after,
            // An earlier attempt may have ended before it marked the predecessor.
            Err(failure) if verdict(failure) == Verdict::Look => {
                if before.may_lack_its_end(ended) {
                    let listing = self.observations.series(namespace, id, None);
                    self.call(Verb::List, listing).await?
                } else {
                    before
                }
            }
            Err(_) => return created,
        };
        match self.write_corrections(namespace, &series).await {
            Err(failure) if !leave_to_sweep(&failure) => Err(failure),
            Ok(()) | Err(_) => created,
        }
    }

    /// Gives each Observation of an alert the state that follows from their order.
    pub(crate) async fn settle(&self, namespace: &str, id: &str) -> Result<(), Failure> {
        let _turn = self.turns.take(id).await;
        let listing = self.observations.series(namespace, id, None);
        let series = self.call(Verb::List, listing).await?;
        self.write_corrections(namespace, &series).await
    }

    async fn write_corrections(&self, namespace: &str, series: &Series) -> Result<(), Failure> {
        for (name, right) in series.corrections() {
            let reading = self.observations.get(namespace, &name);
            let mut stored = match self.call(Verb::Get, reading).await {
                Err(failure) if verdict(&failure) == Verdict::BeginAnew => continue,
                read => read?,
            };
            if correct(&mut stored, right) {
                self.update(stored).await?;
            }
        }
        Ok(())
    }
}

/// Returns whether an update has failed for a reason that doesn't pass by itself, such as a policy.
pub(crate) fn is_refused_update(failure: &Failure) -> bool {
    failure.verb == Verb::Update && matches!(failure.cause.code(), Some(400 | 403 | 413 | 422))
}

/// Logs a refused correction, and returns true for it. A policy that forbids updates must neither hold up alerts, nor
/// make a dead letter of one that is stored.
pub(super) fn leave_to_sweep(failure: &Failure) -> bool {
    let is_refused = is_refused_update(failure);
    if is_refused {
        warn!(%failure, "an alert's earlier Observation stays open; each sweep tries again");
    }
    is_refused
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn only_writes_of_one_alert_wait_for_each_other() {
        let turns = Turns::default();
        let first = turns.take("a").await;
        assert!(turns.take("a").now_or_never().is_none());
        assert!(turns.take("b").now_or_never().is_some());
        drop(first);
        assert!(turns.take("a").now_or_never().is_some());
        assert_eq!(turns.0.lock().len(), 1, "unused locks go");
    }
}
