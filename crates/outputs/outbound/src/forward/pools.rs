//! Holds the limits that the forwarders of all journals in one process share.

use std::sync::{Arc, atomic::AtomicUsize};

use super::{
    Reply, WaitingSenders, broker, budget, http, large_bodies::LargeBodyLock, replies,
    window::Windows,
};
use crate::pool::FairPool;
use base::locks::FairLock;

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
    pub waiting_senders: Arc<WaitingSenders>,
}

impl Pools {
    /// Counts a reply from another gateway against its namespace's budget until it is written. `None`: there is no room.
    pub fn hold_reply(&self, namespace: &str, reply: Reply) -> Option<Reply> {
        let permit = self
            .bytes
            .try_take_in(namespace, reply.body.len().try_into().ok()?)?;
        Some(replies::holding(reply, permit))
    }

    /// Returns the lock under which one stored event's large body is parsed at a time. Intakes have their own.
    #[doc(hidden)]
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
            waiting_senders: Arc::default(),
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
