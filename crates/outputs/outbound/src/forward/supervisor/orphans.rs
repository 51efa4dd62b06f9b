//! Reports the queues of deleted Ingestors to the owners of their Destinations.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio_util::sync::DropGuard;

use super::Supervisor;
use crate::forward::{
    EntryOrder, Orphaned,
    objects::{ObjectReader, is_absent},
    order::order_id,
};
use base::{DestinationUid, IngestorUid, QueueId};
use delivery::lanes::ORDER_BROKEN;
use reports::facts::{ForwardProblem, ForwardState, LetterReport};

/// Interval at which a queue that has only dead letters looks whether its Destination exists.
const READ_EVERY: Duration = Duration::from_secs(30);

/// Follows the UID of a queue's Destination, until it is dropped.
pub(super) struct DestinationWatch {
    uid: Arc<Mutex<Option<String>>>,
    _stop: DropGuard,
}

impl Supervisor {
    /// Returns a Destination's UID, and what its owner gets of a deleted Ingestor's queue. `read_by_task` is the UID
    /// that the queue's task has read, if it has one.
    pub(super) fn as_orphan(
        &mut self,
        id: &QueueId,
        read_by_task: Option<String>,
        state: &ForwardState,
    ) -> Option<(DestinationUid, ForwardState)> {
        let orphaned = self.queues.get(id)?.link.policy.lock().orphaned;
        let has_no_ingestor = orphaned == Some(Orphaned::WithoutIngestor);
        let letters = if has_no_ingestor {
            state.letters
        } else {
            LetterReport::default()
        };
        let (uid, state) = if let Some(uid) = read_by_task {
            (uid, self.with_order(id, state))
        } else if has_no_ingestor {
            let name = state.name.clone();
            (
                self.watch_destination(id)?,
                ForwardState {
                    name,
                    ..ForwardState::default()
                },
            )
        } else {
            self.queues.get_mut(id)?.destination_watch = None;
            return None;
        };
        Some((IngestorUid(uid.into()), ForwardState { letters, ..state }))
    }

    /// Returns the UID of a queue's Destination, as it was last read. A queue's task would report a missing one.
    fn watch_destination(&mut self, id: &QueueId) -> Option<String> {
        let queue = self.queues.get_mut(id)?;
        let watch = queue.destination_watch.get_or_insert_with(|| {
            let (shared, spec) = (Arc::clone(&self.shared), queue.link.spec.clone());
            let (uid, stop) = (Arc::default(), self.stop.child_token());
            let watch = DestinationWatch {
                uid: Arc::clone(&uid),
                _stop: stop.clone().drop_guard(),
            };
            let reading = async move {
                loop {
                    let mut objects = ObjectReader::new(&shared.gateway, &spec.ingestor.namespace);
                    match Box::pin(objects.destination(&spec.forward.destination)).await {
                        Ok(destination) => uid.lock().clone_from(&destination.metadata.uid),
                        Err(failure) if is_absent(&failure) => *uid.lock() = None,
                        // The queues of existing Ingestors report a failing API server.
                        Err(_) => {}
                    }
                    tokio::time::sleep(READ_EVERY).await;
                }
            };
            self.shared
                .gateway
                .tasks
                .spawn_contained("gateway-orphans-destination", async move {
                    stop.run_until_cancelled(reading).await;
                });
            watch
        });
        watch.uid.lock().clone()
    }

    /// Returns the state of a queue whose events wait. That of an ordered one has the id of its order.
    fn with_order(&self, id: &QueueId, state: &ForwardState) -> ForwardState {
        let mut state = state.clone();
        let link = self.queues.get(id).map(|queue| &queue.link);
        if let Some(link) = link.filter(|it| it.policy.lock().order == EntryOrder::Ordered) {
            let order = order_id(&link.spec);
            state.name = order.to_string();
            let is_broken = self
                .shared
                .limits_and_order
                .orders
                .has_unordered_successor(&order);
            state.recent_problem = is_broken.then(|| ForwardProblem {
                reason: ORDER_BROKEN.to_owned(),
                message: format!(
                    "the Ingestor {} was created again without ordered, so its new events can overtake the waiting ones",
                    link.spec.ingestor.name
                ),
            });
        }
        state
    }
}
