//! Takes the events that wait for a Destination with `subscribers` to those Ingestors, within one journal (ADR 0059).
//!
//! ```text
//!  publisher's queue ──batch──▶ subscribers.when ──▶ each team's own queues
//!        ▲ an event leaves only when every team that should get it has it on disk
//! ```
//!
//! The queue has a *cursor*: the position up to which it has offered its events. A team whose append is refused gets a
//! cursor of its own, and is *behind* until that reaches the queue's.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod batch;
mod board;
mod host;
mod namespaces;
mod offer;
mod progress;
mod report;
#[cfg(test)]
mod simulation;
mod teams;
mod worker;
mod writes;

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use prometheus::{GaugeVec, Registry};
use tokio::sync::{Mutex, Semaphore};

pub use self::{
    board::{Board, Feed, Publisher, Rules},
    host::{
        Host, Inlet, Listing, Name, Namespace, NamespaceReader, Subscriber, SubscriberState,
        Subscriptions,
    },
    writes::writes_of,
};
use self::{progress::CursorFile, worker::Worker};
use base::{
    LogId,
    mistakes::{Mistake, is_planted},
    pool::FairPool,
    time::Clock,
};
use journal::{fan_out::FanOutLog, forward::ForwardQueues, wal::COMMIT_SHARE_BYTES};

/// Stands in statuses where other Destinations have their receiver's host. No host has such a name.
pub const RECEIVER_NAME: &str = "subscribers";

/// Longest time until a change is noticed that nobody announces.
const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// The fan-out of one journal.
pub struct FanOut {
    log_id: LogId,
    queues: Arc<dyn ForwardQueues>,
    log: Arc<dyn FanOutLog>,
    board: Arc<Board>,
    host: Arc<dyn Host>,
    clock: Arc<dyn Clock>,
    /// Bytes of the batches that are in memory.
    memory: FairPool,
    /// Bytes that are staged for a commit, so that senders don't queue behind 100 teams.
    staged: Semaphore,
    /// Held from the snapshot of the cursors until their file is written.
    saving: Mutex<()>,
    behind_seconds: GaugeVec,
}

impl fmt::Debug for FanOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FanOut").finish_non_exhaustive()
    }
}

impl FanOut {
    /// Returns `None` for a journal that can't store subscribers' events.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn new(
        (log_id, queues): (LogId, Arc<dyn ForwardQueues>),
        board: Arc<Board>,
        host: Arc<dyn Host>,
        clock: Arc<dyn Clock>,
        registry: &Registry,
    ) -> prometheus::Result<Option<Self>> {
        let behind_seconds = report::register_gauge(registry)?;
        Ok(queues.fan_out().map(|log| Self {
            log_id,
            queues,
            log,
            board,
            host,
            clock,
            memory: FairPool::new(batch::MEMORY_BYTES),
            staged: Semaphore::new(COMMIT_SHARE_BYTES),
            saving: Mutex::default(),
            behind_seconds,
        }))
    }

    /// Keeps a worker for each Destination that is shared or subscribed to.
    pub async fn run(&self) -> ! {
        let mut saved = CursorFile::load(&*self.log, self.log_id).await;
        let (mut workers, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            // Without the listing, a restart would give the backlog to nobody.
            if let Some(listing) = self.listing() {
                let names = listing.keys().chain(saved.keys()).cloned();
                for name in names
                    .chain(self.board.shared_destinations())
                    .collect::<Vec<_>>()
                {
                    if running.insert(name.clone()) {
                        let progress = saved.remove(&name).unwrap_or_default();
                        workers.push(Worker::new(self, name, progress, &listing).run());
                    }
                }
                self.board.note_start();
            }
            tokio::select! {
                biased;
                () = self.board.changed() => {}
                () = tokio::time::sleep(REVIEW_EVERY) => {}
                Some(ended) = workers.next() => {
                    running.remove(&ended);
                }
            }
        }
    }

    fn listing(&self) -> Option<Arc<Listing>> {
        let planted = || is_planted(Mistake::BatchBeforeListing).then(Arc::default);
        self.host.listing().or_else(planted)
    }

    /// Writes the cursors of all Destinations, as their workers have last published them.
    async fn save_cursors(&self) -> std::io::Result<()> {
        let _alone = self.saving.lock().await;
        let json = CursorFile::encode(self.log_id, self.board.all_progress())?;
        self.log.save_cursors(json).await
    }
}
