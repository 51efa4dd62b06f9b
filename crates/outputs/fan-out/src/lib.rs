//! Takes the events that wait for a Destination with `subscribers` to those Ingestors, within one journal (ADR 0059).
//!
//! ```text
//!  publisher's queue ──batch──▶ subscribers.when ──▶ each team's own queues
//!        ▲ an event that some team lacks stays, with the names of those teams
//! ```
//!
//! An event is judged once, for the *roster* of its Destination. Later turns serve only its names (ADR 0059).

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod arrears;
mod batch;
mod board;
mod feed;
mod host;
mod lanes;
pub mod mistakes;
mod namespaces;
mod offer;
mod report;
mod roster;
#[cfg(test)]
mod simulation;
mod snapshot;
mod teams;
mod verdict;
mod worker;
mod writes;

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use prometheus::{GaugeVec, Registry};
use tokio::sync::{Mutex, Semaphore};

pub use self::{
    board::Board,
    feed::{End, Feed, Note, Publisher, Rules},
    host::{
        Host, Inlet, Listing, Name, Namespace, NamespaceReader, Subscriber, SubscriberState,
        Subscriptions,
    },
    roster::Roster,
    writes::writes_of,
};
pub use decide::forward::owed::RECEIVER_NAME;

use self::{roster::RosterFile, worker::Worker};
use base::{LogId, Millis, QueueId, planted, pool::FairPool, time::Clock};
use journal::{
    fan_out::{Cursors, FanOutLog, VolumeReservation},
    forward::ForwardQueues,
    wal::COMMIT_SHARE_BYTES,
};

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
    /// Held from the snapshot of the rosters until their file is written.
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
    ) -> prometheus::Result<Self> {
        let behind_seconds = report::register_gauge(registry)?;
        let log = queues.fan_out();
        board.expect_start();
        Ok(Self {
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
        })
    }

    /// Keeps a worker for each Destination that is shared or subscribed to.
    pub async fn run(&self) -> ! {
        let mut saved = Roster::load_all(&*self.log, self.log_id).await;
        let (mut workers, mut running) = (FuturesUnordered::new(), BTreeSet::new());
        let mut reservation = None;
        loop {
            self.reserve_volume(&mut reservation);
            // Without the listing, a restart would give the backlog to nobody.
            if let Some(listing) = self.listing() {
                let names = listing.keys().chain(saved.keys()).cloned();
                for name in names
                    .chain(self.board.shared_destinations())
                    .collect::<Vec<_>>()
                {
                    if running.insert(name.clone()) {
                        let roster = saved.remove(&name).unwrap_or_default();
                        workers.push(Worker::new(self, name, roster, &listing).run());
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
        let planted = || planted!(BatchBeforeListing).then(Arc::default);
        self.host.listing().or_else(planted)
    }

    fn reserve_volume(&self, reservation: &mut Option<VolumeReservation>) {
        let destinations = self.board.shared_destinations();
        let mut queues = destinations.iter().flat_map(|it| self.queues_for(it));
        let has_events = queues.any(|it| self.queues.oldest_after(&it, None).is_some());
        *reservation = has_events.then(|| self.log.reserve_volume());
    }

    fn queues_for(&self, destination: &Name) -> Vec<QueueId> {
        let queues = self
            .log
            .queues_for(&destination.namespace, &destination.name);
        queues.into_iter().map(|(queue, _)| queue).collect()
    }

    fn first_new_after(&self, destination: &Name, cursors: &Cursors) -> Option<Millis> {
        self.log
            .first_new_after(&destination.namespace, &destination.name, cursors)
    }

    /// Writes the rosters of all Destinations, as their workers have last published them.
    async fn save_rosters(&self) -> std::io::Result<()> {
        let _alone = self.saving.lock().await;
        let snapshots = self.board.snapshots().into_iter();
        let rosters = snapshots.map(|(name, it)| (name, it.roster.clone()));
        let json = RosterFile::encode(self.log_id, rosters.collect())?;
        self.log.save_cursors(json).await
    }
}
