//! Keeps an erasure apart from whoever copies events of the same namespace.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use tokio::sync::RwLock;

use super::{
    engine::{Engine, lock},
    index::DeadLetters,
};
use base::{Event, Origin, QueueId};

#[derive(Debug, Default)]
pub(super) struct ErasureLocks(Mutex<HashMap<Box<str>, Arc<RwLock<()>>>>);

impl ErasureLocks {
    pub(super) fn of(&self, namespace: &str) -> Arc<RwLock<()>> {
        let mut locks = lock(&self.0);
        // Forgets the namespaces that neither hold their lock nor wait for it.
        locks.retain(|_, it| Arc::strong_count(it) > 1);
        Arc::clone(locks.entry(namespace.into()).or_default())
    }
}

impl Engine {
    pub(super) fn erasure_lock_of(&self, queue: &QueueId) -> Arc<RwLock<()>> {
        let index = &self.state().index;
        let id = index.ingestor_id(queue);
        let namespace = id.and_then(|id| index.tenants.tenant_of(id));
        self.erasure_locks.of(namespace.unwrap_or_default())
    }

    /// Returns whether an event is the replay of a dead letter that was erased after somebody had read it.
    pub(super) fn replays_erased_letter(&self, event: &Event) -> bool {
        let Origin::Replay { letter } = &event.origin else {
            return false;
        };
        let index = &self.state().index;
        let letters = index.dead_letters.get(&letter.record.position.0);
        letter.record.log == self.log_id && letters.is_some_and(DeadLetters::is_erased)
    }
}
