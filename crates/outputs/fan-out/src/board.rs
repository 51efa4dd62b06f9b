//! Connects the fan-out with the tasks of the forward queues, which read the Destinations and report their health.

use std::{
    collections::{BTreeMap, HashSet},
    fmt,
    sync::Arc,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Name, progress::Progress};
use api::{decision::Identity, destination::Subscribers};
use base::{
    IngestorUid, Millis, PackedEvent, Position, QueueId,
    mistakes::{Mistake, is_planted},
};
use decide::forward::SharingCondition;
use journal::{facts::ForwardProblem, fan_out::FanOutLog};

/// A Destination's `subscribers`.
#[derive(Debug)]
pub struct Rules {
    pub(crate) spec: Subscribers,
    /// The error says why it doesn't compile.
    pub(crate) when: Result<Option<SharingCondition>, String>,
}

/// A forward queue whose Destination has `subscribers`.
#[derive(Clone)]
pub struct Feed {
    pub rules: Arc<Rules>,
    /// False while its events must wait, as when the Destination is suspended.
    pub is_open: bool,
    pub publisher: Arc<dyn Publisher>,
}

/// Records what becomes of a publisher's events.
pub trait Publisher: Send + Sync {
    /// Returns whether its entry may feed subscribers at this moment.
    fn may_share(&self) -> bool;

    fn note_sent(&self, copy: &PackedEvent);

    /// Turns an event into a dead letter. Returns false if it stays in the queue.
    fn store_dead_letter<'a>(
        &'a self,
        position: Position,
        copy: &'a PackedEvent,
        why: &'a str,
    ) -> BoxFuture<'a, bool>;
}

/// The state that one journal's fan-out shares with its queues.
#[derive(Default)]
pub struct Board {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    /// By Destination, in the order in which they have read it.
    feeds: BTreeMap<Name, Vec<(QueueId, Feed)>>,
    /// The queues that have read their Destination, whatever it is.
    read_queues: HashSet<QueueId>,
    workers: BTreeMap<Name, WorkerState>,
    /// True once `workers` has all subscribers.
    has_started: bool,
}

#[derive(Default)]
struct WorkerState {
    wakeup: Arc<Notify>,
    progress: Arc<Progress>,
    problem: Option<ForwardProblem>,
}

impl fmt::Debug for Board {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Board").finish_non_exhaustive()
    }
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Feed").finish_non_exhaustive()
    }
}

impl Rules {
    #[must_use]
    pub fn new(spec: Subscribers) -> Self {
        let when = spec.when.as_deref().map(SharingCondition::new).transpose();
        Self { spec, when }
    }

    #[must_use]
    pub fn selector_fault(&self) -> Option<String> {
        self.spec.selector_fault()
    }

    /// Returns why `when` doesn't compile.
    #[must_use]
    pub fn fault(&self) -> Option<&str> {
        self.when.as_ref().err().map(String::as_str)
    }
}

impl State {
    fn remove_feed(&mut self, destination: &Name, queue: &QueueId) {
        if let Some(feeds) = self.feeds.get_mut(destination) {
            feeds.retain(|(id, _)| id != queue);
            if feeds.is_empty() {
                self.feeds.remove(destination);
            }
        }
    }
}

impl Board {
    /// Notes what a queue has read. `None`: its Destination is missing, or has no `subscribers`.
    pub fn set_feed(&self, destination: &Name, queue: &QueueId, feed: Option<Feed>) {
        let mut state = self.state.lock();
        state.read_queues.insert(queue.clone());
        state.remove_feed(destination, queue);
        if let Some(feed) = feed {
            let feeds = state.feeds.entry(destination.clone()).or_default();
            feeds.push((queue.clone(), feed));
            self.changed.notify_one();
        }
        drop(state);
        self.wake(destination);
    }

    /// Forgets a queue whose task has ended.
    pub fn remove_feed(&self, destination: &Name, queue: &QueueId) {
        let mut state = self.state.lock();
        state.read_queues.remove(queue);
        state.remove_feed(destination, queue);
    }

    /// Says that a Destination may have new events.
    pub fn wake(&self, destination: &Name) {
        if let Some(worker) = self.state.lock().workers.get(destination) {
            worker.wakeup.notify_one();
        }
    }

    /// Says that subscribers have changed.
    pub fn wake_all(&self) {
        self.changed.notify_one();
        for worker in self.state.lock().workers.values() {
            worker.wakeup.notify_one();
        }
    }

    /// Returns the problem that names the teams which are behind.
    #[must_use]
    pub fn problem(&self, destination: &Name) -> Option<ForwardProblem> {
        self.state.lock().workers.get(destination)?.problem.clone()
    }

    /// Returns the position up to which a queue has offered its events.
    #[must_use]
    pub fn offered_up_to(&self, destination: &Name, queue: &QueueId) -> Option<Position> {
        let state = self.state.lock();
        state
            .workers
            .get(destination)?
            .progress
            .offered
            .get(queue)
            .copied()
    }

    /// Returns the time of the earliest new event that a subscriber may still get from this journal. No mark of its
    /// ordered queues may exceed it. `None`: there is no such event.
    #[must_use]
    pub fn order_limit(&self, log: &dyn FanOutLog, ingestor: &Identity) -> Option<Millis> {
        let uid = IngestorUid(ingestor.uid.as_str().into());
        if !log.is_subscriber(&uid) || is_planted(Mistake::MarksIgnoreCursor) {
            return None;
        }
        let (team, state) = (
            Name::new(&ingestor.namespace, &ingestor.name),
            self.state.lock(),
        );
        if !state.has_started {
            return Some(Millis(0));
        }
        let limits = state.workers.iter().filter_map(|(destination, worker)| {
            let own = worker.progress.teams.get(&team)?.cursors.as_ref();
            let cursors = own.unwrap_or(&worker.progress.offered);
            log.first_new_after(&destination.namespace, &destination.name, cursors)
        });
        limits.min()
    }

    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    pub(crate) fn note_start(&self) {
        self.state.lock().has_started = true;
    }

    pub(crate) fn shared_destinations(&self) -> Vec<Name> {
        self.state.lock().feeds.keys().cloned().collect()
    }

    /// Returns a Destination's feeds, and whether all of `publishers` have read it.
    pub(crate) fn feeds(
        &self,
        destination: &Name,
        publishers: &[QueueId],
    ) -> (Vec<(QueueId, Feed)>, bool) {
        let state = self.state.lock();
        let feeds = state.feeds.get(destination).cloned().unwrap_or_default();
        (
            feeds,
            publishers.iter().all(|it| state.read_queues.contains(it)),
        )
    }

    /// Returns what wakes the new worker.
    pub(crate) fn add_worker(&self, destination: &Name) -> Arc<Notify> {
        let workers = &mut self.state.lock().workers;
        Arc::clone(&workers.entry(destination.clone()).or_default().wakeup)
    }

    pub(crate) fn remove_worker(&self, destination: &Name) {
        self.state.lock().workers.remove(destination);
    }

    pub(crate) fn set_progress(&self, destination: &Name, progress: Arc<Progress>) {
        if let Some(worker) = self.state.lock().workers.get_mut(destination) {
            worker.progress = progress;
        }
    }

    pub(crate) fn set_problem(&self, destination: &Name, problem: Option<ForwardProblem>) {
        if let Some(worker) = self.state.lock().workers.get_mut(destination) {
            worker.problem = problem;
        }
    }

    pub(crate) fn all_progress(&self) -> BTreeMap<Name, Progress> {
        let state = self.state.lock();
        let workers = state.workers.iter();
        workers
            .map(|(name, it)| (name.clone(), Progress::clone(&it.progress)))
            .collect()
    }
}
