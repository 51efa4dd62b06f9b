//! Takes a replica out of its fleet.

use std::time::Duration;

use tracing::{error, warn};

use super::Replica;
use coordination::port::Input;

/// Longest stay after the buckets have moved. Their new owners pass their first bounds within a second, unless they
/// stop too.
const MAX_WAIT_FOR_SUCCESSORS: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Replica {
    /// Stops the replica within `grace`: it gives its buckets to other replicas if there are any, finishes the events
    /// that it processes, and leaves the fleet.
    pub(in crate::roles) async fn stop(&self, grace: Duration) {
        let fleet = &self.admin_view.fleet;
        fleet.input(Input::Drain);
        let ended = fleet.ended();
        let handover_time = grace * 3 / 4;
        let handed_over = async {
            let engine_stopped = self.engine.stopped();
            tokio::select! {
                biased;
                () = ended.cancelled() => self.wait_for_successors().await,
                // A coordination task has panicked, so ownership is unknown and the engine must stop writing.
                task = self.fleet_tasks.wait_for_panic() => {
                    error!(%task, "coordination has ended; other cores take over the work of this one");
                    let may_write = false;
                    self.engine.gate(may_write);
                }
                () = engine_stopped.cancelled() => {}
            }
        };
        if tokio::time::timeout(handover_time, handed_over)
            .await
            .is_err()
        {
            warn!(
                "the fleet did not take everything over in time; what is left is taken over later"
            );
        }
        self.engine.drain(grace / 8).await;
        for tasks in [&self.fleet_tasks, &self.tasks] {
            // `stop` logs tasks that don't end; they are cut off with the process.
            tasks.stop(grace / 16).await.ok();
        }
    }

    /// Goes on coordinating ordered events until the cores that have their buckets now do that.
    async fn wait_for_successors(&self) {
        let snapshot = self.admin_view.fleet.snapshot();
        let mut others = snapshot
            .members
            .iter()
            .filter(|it| Some(&it.holder) != snapshot.holder.as_ref());
        if !others.any(|it| it.state.as_deref() == Some("Active")) {
            return;
        }
        let waiting = async {
            while self.engine.coordinates_order() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        if tokio::time::timeout(MAX_WAIT_FOR_SUCCESSORS, waiting)
            .await
            .is_err()
        {
            warn!(
                "stops although no other core coordinates some of its ordered events yet; they wait until one does"
            );
        }
    }
}
