//! Limits the writes of statuses that a core has open, so that thousands of objects can't flood the API server.
//!
//! A write needs a place in its namespace, then in its kind, then in the core. Each line is served in the order of
//! arrival. A namespace has only a few writes in the later lines, so a write never waits for all of another namespace.
//! Other requests, such as those for leases, don't pass through here.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use kube::Resource;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Open writes of a core. Each has a connection of its own, and an API server queues the gateways' reads behind them.
const MAX_OPEN: usize = 16;

/// Open writes of one kind. If all of them hang, as in an admission webhook, the other kinds have four places.
const MAX_OPEN_OF_KIND: usize = 12;

/// Open writes of one kind in one namespace. If those of two namespaces hang, the others have four places.
const MAX_OPEN_IN_NAMESPACE: usize = 4;

/// A core's limit of open writes of statuses. Each object has at most one write that waits, which bounds the lines.
#[derive(Debug)]
pub struct WriteLimit {
    of_core: Arc<Semaphore>,
    lines: Mutex<HashMap<Scope, Weak<Semaphore>>>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Scope {
    Kind(String),
    Namespace { kind: String, namespace: String },
}

/// The right to have one write open, until this is dropped.
#[derive(Debug)]
#[must_use = "the turn ends when this is dropped"]
pub struct WriteTurn {
    _places: [Option<OwnedSemaphorePermit>; 3],
}

impl Default for WriteLimit {
    fn default() -> Self {
        Self {
            of_core: Arc::new(Semaphore::new(MAX_OPEN)),
            lines: Mutex::default(),
        }
    }
}

impl WriteLimit {
    /// Waits until the status of an object of the kind `K` may be written. Dropping the future leaves the line.
    ///
    /// The wait has no time limit, and that of the request begins after it. The core may lose the object meanwhile, so
    /// the caller must check afterwards that it is the owner.
    pub async fn turn<K: Resource<DynamicType = ()>>(&self, namespace: &str) -> WriteTurn {
        let kind = K::kind(&()).into_owned();
        let scope = Scope::Namespace {
            kind: kind.clone(),
            namespace: namespace.to_owned(),
        };
        let in_namespace = place_in(self.line(scope, MAX_OPEN_IN_NAMESPACE)).await;
        let of_kind = place_in(self.line(Scope::Kind(kind), MAX_OPEN_OF_KIND)).await;
        let of_core = place_in(Arc::clone(&self.of_core)).await;
        WriteTurn {
            _places: [of_core, of_kind, in_namespace],
        }
    }

    /// Returns the line of a scope, which lasts while a write waits in it or is open.
    fn line(&self, scope: Scope, places: usize) -> Arc<Semaphore> {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = lines.get(&scope).and_then(Weak::upgrade) {
            return line;
        }
        // Only before the map would grow, so that a write costs no pass over all namespaces.
        if lines.len() == lines.capacity() {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        let line = Arc::new(Semaphore::new(places));
        lines.insert(scope, Arc::downgrade(&line));
        line
    }
}

/// Never returns `None`, because no line is ever closed.
async fn place_in(line: Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    line.acquire_owned().await.ok()
}

#[cfg(test)]
mod tests;
