//! Connects the fan-out with the tasks of the forward queues, which read the Destinations and report their health.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Feed, Name, lanes::Lane, roster::SavedTeam, snapshot::Snapshot};
use api::decision::Identity;
use base::{IngestorUid, Millis, Position, QueueId, planted};
use decide::forward::owed::NamespaceHash;
use journal::fan_out::FanOutLog;
use reports::facts::ForwardProblem;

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
    /// The queues that have read their Destination, and whether it has `subscribers`.
    read_queues: HashMap<QueueId, bool>,
    workers: BTreeMap<Name, WorkerState>,
    phase: Phase,
}

#[derive(Default, PartialEq, Eq)]
enum Phase {
    #[default]
    WithoutFanOut,
    Starting,
    /// `workers` has all subscribers.
    Started,
}

#[derive(Default)]
struct WorkerState {
    wakeup: Arc<Notify>,
    snapshot: Arc<Snapshot>,
    problem: Option<ForwardProblem>,
}

impl fmt::Debug for Board {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Board").finish_non_exhaustive()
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
        state.read_queues.insert(queue.clone(), feed.is_some());
        state.remove_feed(destination, queue);
        if let Some(feed) = feed {
            let feeds = state.feeds.entry(destination.clone()).or_default();
            feeds.push((queue.clone(), feed));
            self.changed.notify_one();
        }
        drop(state);
        self.wake(destination);
    }

    /// Takes back the feed of a queue whose task pauses or ends.
    pub fn remove_feed(&self, destination: &Name, queue: &QueueId) {
        self.state.lock().remove_feed(destination, queue);
    }

    /// Forgets a queue whose task has ended.
    pub fn forget_queue(&self, queue: &QueueId) {
        self.state.lock().read_queues.remove(queue);
    }

    /// Returns whether a queue's Destination has `subscribers`. `None`: the queue hasn't read it yet.
    #[must_use]
    pub fn is_shared(&self, queue: &QueueId) -> Option<bool> {
        self.state.lock().read_queues.get(queue).copied()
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

    /// Returns the position up to which a queue has judged its events.
    #[must_use]
    pub fn judged_up_to(&self, destination: &Name, queue: &QueueId) -> Option<Position> {
        let state = self.state.lock();
        state
            .workers
            .get(destination)?
            .snapshot
            .read_up_to
            .get(queue)
            .copied()
    }

    /// Returns the time of the earliest new event that a subscriber may still get from this journal. No mark of its
    /// ordered queues may exceed it. `None`: there is no such event.
    #[must_use]
    pub fn order_limit(&self, log: &dyn FanOutLog, ingestor: &Identity) -> Option<Millis> {
        if !self.has_started() && !planted!(MarksIgnoreCursor) {
            let uid = IngestorUid(ingestor.uid.as_str().into());
            return log.is_subscriber(&uid).then_some(Millis(0));
        }
        self.first_event_for(log, &Name::new(&ingestor.namespace, &ingestor.name))
    }

    /// Like [`Board::order_limit`], for a subscriber that has no queue here. `is_meant` gets a Namespace's UID and a name.
    #[must_use]
    pub fn order_limit_of_deleted(
        &self,
        log: &dyn FanOutLog,
        is_meant: impl Fn(&str, &str) -> bool,
    ) -> Option<Millis> {
        if self.state.lock().phase == Phase::Starting {
            return Some(Millis(0));
        }
        let snapshots = self.snapshots();
        let mut teams = snapshots.values().flat_map(|it| it.roster.namespace_uids());
        let (team, _) = teams.find(|(team, namespace_uid)| is_meant(namespace_uid, &team.name))?;
        self.first_event_for(log, team)
    }

    /// Returns the time of the earliest new event that is owed to a team, or is yet to be judged for it.
    #[must_use]
    pub fn first_event_for(&self, log: &dyn FanOutLog, team: &Name) -> Option<Millis> {
        if planted!(MarksIgnoreCursor) {
            return None;
        }
        let state = self.state.lock();
        let limits = state.workers.iter().filter_map(|(destination, worker)| {
            let Snapshot {
                roster,
                read_up_to,
                lanes,
                ..
            } = &*worker.snapshot;
            roster.teams.get(team)?;
            let cursors = lanes.cursors_before(&[Lane::Owed(team.title())], read_up_to);
            if cursors == *read_up_to && planted!(MarksPassUnreadEvent) {
                return None;
            }
            log.first_new_after(&destination.namespace, &destination.name, &cursors)
        });
        limits.min()
    }

    /// Returns the queues from which a subscriber gets its events. Other Ingestors have none.
    #[must_use]
    pub fn publisher_queues(&self, log: &dyn FanOutLog, subscriber: &Identity) -> Vec<QueueId> {
        let team = Name::new(&subscriber.namespace, &subscriber.name);
        let state = self.state.lock();
        let workers = state.workers.iter();
        workers
            .filter(|(_, worker)| worker.snapshot.roster.teams.contains_key(&team))
            .flat_map(|(destination, _)| log.queues_for(&destination.namespace, &destination.name))
            .map(|(queue, _)| queue)
            .collect()
    }

    /// Returns whether any event is owed to a team, or hasn't been read since the start.
    #[must_use]
    pub fn may_owe_events(&self, log: &dyn FanOutLog) -> bool {
        let is_starting = self.state.lock().phase == Phase::Starting;
        is_starting
            || self.snapshots().iter().any(|(destination, snapshot)| {
                let unread = log.first_new_after(
                    &destination.namespace,
                    &destination.name,
                    &snapshot.read_up_to,
                );
                unread.is_some()
                    || snapshot
                        .lanes
                        .0
                        .keys()
                        .any(|it| matches!(it, Lane::Owed(_)))
            })
    }

    /// Returns the subscribers that take a Destination's events now, each with its Namespace.
    #[must_use]
    pub fn present_teams(&self, destination: &Name) -> BTreeMap<Name, NamespaceHash> {
        let snapshot = self.snapshots().remove(destination).unwrap_or_default();
        let all = snapshot.roster.namespace_uids();
        let present = all.filter(|(name, _)| snapshot.absent.binary_search(name).is_err());
        present
            .map(|(name, uid)| (name.clone(), NamespaceHash::of(uid)))
            .collect()
    }

    /// Returns whether a Destination has admitted a subscriber, or hasn't judged its subscribers yet.
    #[must_use]
    pub fn may_admit(&self, destination: &Name, team: &Name) -> bool {
        let state = self.state.lock();
        let worker = state.workers.get(destination);
        let worker = worker.filter(|_| state.phase == Phase::Started);
        worker.is_none_or(|it| {
            let saved = it.snapshot.roster.teams.get(team);
            saved.is_some_and(SavedTeam::was_admitted)
        })
    }

    /// Returns the number of events that only lack room among the dead letters, in queues that have no others.
    #[must_use]
    pub fn given_up_events(&self) -> u64 {
        self.snapshots().values().map(|it| it.given_up_events).sum()
    }

    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    pub(crate) fn has_started(&self) -> bool {
        self.state.lock().phase == Phase::Started
    }

    pub(crate) fn expect_start(&self) {
        self.state.lock().phase = Phase::Starting;
    }

    pub(crate) fn note_start(&self) {
        self.state.lock().phase = Phase::Started;
    }

    pub(crate) fn shared_destinations(&self) -> Vec<Name> {
        self.state.lock().feeds.keys().cloned().collect()
    }

    pub(crate) fn feeds(&self, destination: &Name) -> Vec<(QueueId, Feed)> {
        let state = self.state.lock();
        state.feeds.get(destination).cloned().unwrap_or_default()
    }

    /// Returns what wakes the new worker.
    pub(crate) fn add_worker(&self, destination: &Name) -> Arc<Notify> {
        let workers = &mut self.state.lock().workers;
        Arc::clone(&workers.entry(destination.clone()).or_default().wakeup)
    }

    pub(crate) fn remove_worker(&self, destination: &Name) {
        self.state.lock().workers.remove(destination);
    }

    pub(crate) fn set_snapshot(&self, destination: &Name, snapshot: Arc<Snapshot>) {
        if let Some(worker) = self.state.lock().workers.get_mut(destination) {
            worker.snapshot = snapshot;
        }
    }

    pub(crate) fn set_problem(&self, destination: &Name, problem: Option<ForwardProblem>) {
        if let Some(worker) = self.state.lock().workers.get_mut(destination) {
            worker.problem = problem;
        }
    }

    pub(crate) fn snapshots(&self) -> BTreeMap<Name, Arc<Snapshot>> {
        let state = self.state.lock();
        let workers = state.workers.iter();
        workers
            .map(|(name, it)| (name.clone(), Arc::clone(&it.snapshot)))
            .collect()
    }
}
