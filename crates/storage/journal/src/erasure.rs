//! Defines what an erasure of chosen events needs of a journal, beyond its forward queues (ADR 0061).

use std::fmt;

use futures::future::BoxFuture;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};

use crate::{SubscriptionError, forward::ForwardQueues};
use base::{IngestorUid, Millis, Position, QueueId};

pub trait ErasableLog: Send + Sync + fmt::Debug {
    /// Waits until nobody copies the events of a namespace, and keeps it so until the guard is dropped.
    fn lock(&self, namespace: &str) -> BoxFuture<'static, OwnedRwLockWriteGuard<()>>;

    /// Shares that lock, for the namespace of a queue.
    fn share_lock(&self, queue: &QueueId) -> BoxFuture<'static, OwnedRwLockReadGuard<()>>;

    /// Takes waiting copies out of their queue, durably. They count as discarded.
    fn discard_copies(
        &self,
        queue: &QueueId,
        positions: &[Position],
    ) -> BoxFuture<'_, Result<(), SubscriptionError>>;

    /// Replaces the dead letters of these events durably by entries without content, which no purge needs the old ones for.
    fn empty_letters(&self, positions: &[Position])
    -> BoxFuture<'_, Result<(), SubscriptionError>>;

    /// With a store, commits what the history has changed.
    fn sync(&self) -> BoxFuture<'_, Result<(), SubscriptionError>>;

    /// Returns when these Ingestors forget the last sender's id that was accepted at one of these sorted times.
    fn ids_expire_at(&self, ingestors: &[IngestorUid], times: &[Millis]) -> Option<Millis>;
}

/// Keeps erasures away from a queue's namespace. Whoever copies events holds it from the read until the append is durable.
pub async fn hold_off(queues: &dyn ForwardQueues, queue: &QueueId) -> OwnedRwLockReadGuard<()> {
    queues.erasure().share_lock(queue).await
}
