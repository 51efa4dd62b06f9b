//! Limits the number of open connections to the admin port. A new one always has room, since it may be a probe:
//! Kubernetes restarts a Pod whose probes get no answer.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicBool, Ordering},
};

use tokio_util::sync::CancellationToken;

/// The open connections to the admin port, the oldest first.
#[derive(Debug)]
pub(super) struct Connections {
    most: usize,
    all: Vec<Weak<Connection>>,
}

/// An open connection to the admin port. The value is dropped when the connection ends.
#[derive(Debug, Default)]
pub(super) struct Connection {
    /// True if a request is being answered.
    busy: AtomicBool,
    evicted: CancellationToken,
}

/// Marks a connection to the admin port as busy until this value is dropped.
#[derive(Debug)]
pub(super) struct BusyGuard(Arc<Connection>);

impl Connections {
    pub(super) const fn new(most: usize) -> Self {
        let all = Vec::new();
        Self { most, all }
    }

    /// Adds a connection. If there are too many, the oldest idle one is closed, or the oldest of all if none is
    /// idle.
    pub(super) fn open(&mut self) -> Arc<Connection> {
        self.all.retain(|one| one.strong_count() > 0);
        if self.all.len() >= self.most {
            let is_idle = |one: &Weak<Connection>| {
                let open = one.upgrade();
                open.is_none_or(|open| !open.busy.load(Ordering::Relaxed))
            };
            let oldest = self.all.iter().position(is_idle).unwrap_or(0);
            if let Some(open) = self.all.remove(oldest).upgrade() {
                open.evicted.cancel();
            }
        }
        let open = Arc::new(Connection::default());
        self.all.push(Arc::downgrade(&open));
        open
    }
}

impl Connection {
    /// Marks the connection as busy until the returned value is dropped, which is when the request is answered.
    pub(super) fn busy(self: &Arc<Self>) -> BusyGuard {
        self.busy.store(true, Ordering::Relaxed);
        BusyGuard(Arc::clone(self))
    }

    /// Waits until the connection must be closed to make room for a newer one.
    pub(super) async fn evicted(&self) {
        self.evicted.cancelled().await;
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.busy.store(false, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_idle_connection_is_evicted() {
        let mut connections = Connections::new(3);
        let [busy, idle, newer] = [(); 3].map(|()| connections.open());
        let answering = busy.busy();
        let probe = connections.open();
        let evicted = |of: [&Connection; 4]| of.map(|open| open.evicted.is_cancelled());
        let all = || evicted([&busy, &idle, &newer, &probe]);
        assert_eq!(all(), [false, true, false, false]);
        drop(answering);
        drop(newer);
        let _next = connections.open();
        let left = [&busy, &idle, &probe].map(|open| open.evicted.is_cancelled());
        assert_eq!(left, [false, true, false], "one has ended by itself");
    }
}
