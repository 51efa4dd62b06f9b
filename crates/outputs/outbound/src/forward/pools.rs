//! Holds the limits that the forwarders of all journals in one process share.

use std::{
    io,
    num::NonZeroUsize,
    sync::{Arc, atomic::AtomicUsize},
    thread,
};

use super::{
    Reply, WaitingSenders, broker, budget, http, large_bodies::LargeBodyLock, replies,
    window::Windows,
};
use crate::pool::FairPool;
use admin::last_refusals::LastRefusals;
use base::{locks::FairLock, tasks::Tasks};
use ops::threads::Threads;

/// Most threads for queues. Gateways have no CPU limit, so they count all CPUs of a large node.
const MAX_QUEUE_THREADS: usize = 4;

/// Room for the last responses to some 25,000 waiting events. Further ones show only their queue's last failure.
const LAST_RESPONSES_BYTES: u32 = 8 << 20;

/// Room for the lanes of keys that take turns. One queue gets a quarter, which holds some 900,000 positions.
const TURNS_BYTES: u32 = 32 << 20;

/// A clone draws from the same pools, so that an adopted journal needs no second set of memory.
#[derive(Clone)]
pub struct Pools {
    /// Bytes of the events under way.
    pub(super) bytes: FairPool,
    pub(super) broker_clients: FairPool,
    pub(super) idle_connections: FairPool,
    pub(super) large_body_lock: LargeBodyLock,
    /// Number of events that wait for a retry, in all queues.
    pub(super) failing_events: Arc<AtomicUsize>,
    pub(super) windows: Arc<Windows>,
    pub(super) last_responses: FairPool,
    pub(super) turns: FairPool,
    pub last_refusals: Arc<LastRefusals>,
    pub waiting_senders: Arc<WaitingSenders>,
    /// Each queue's task holds these pools, so the threads outlive it. `None`: queues run beside their supervisor.
    queue_threads: Option<Arc<Threads>>,
}

impl Pools {
    /// Gives the queues threads of their own. Among the tasks of hundreds of connections, a queue would get so few turns
    /// that its backlog grows.
    pub fn start_queue_threads(&mut self) -> io::Result<()> {
        let cpus = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let count = (cpus / 2).clamp(1, MAX_QUEUE_THREADS);
        self.queue_threads = Some(Arc::new(Threads::start("zen-forward", count)?));
        Ok(())
    }

    /// Returns the handle of `group` with which queues are spawned.
    pub(super) fn queue_tasks(&self, group: &Tasks) -> Tasks {
        let threads = self.queue_threads.as_ref();
        threads.map_or_else(|| group.clone(), |it| it.tasks_of(group))
    }

    /// Counts a reply from another gateway against its namespace's budget until it is written. `None`: there is no room.
    pub fn hold_reply(&self, namespace: &str, reply: Reply) -> Option<Reply> {
        let permit = self
            .bytes
            .try_take_in(namespace, reply.body.len().try_into().ok()?)?;
        Some(replies::holding(reply, permit))
    }

    /// Returns the lock under which one stored event's large body is parsed at a time. Intakes have their own.
    #[must_use]
    pub fn large_body_lock(&self) -> &FairLock {
        &self.large_body_lock.0
    }

    pub(super) fn with_bytes(bytes: u32) -> Self {
        Self {
            bytes: FairPool::new(bytes),
            broker_clients: FairPool::new(broker::MAX_CLIENTS),
            idle_connections: FairPool::new(http::MAX_IDLE_CONNECTIONS),
            large_body_lock: LargeBodyLock::default(),
            failing_events: Arc::default(),
            windows: Arc::default(),
            last_responses: FairPool::new(LAST_RESPONSES_BYTES),
            turns: FairPool::new(TURNS_BYTES),
            last_refusals: Arc::default(),
            waiting_senders: Arc::default(),
            queue_threads: None,
        }
    }
}

impl Default for Pools {
    fn default() -> Self {
        Self::with_bytes(budget::TOTAL_BYTES)
    }
}

impl std::fmt::Debug for Pools {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pools").finish_non_exhaustive()
    }
}
