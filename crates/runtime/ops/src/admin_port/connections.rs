//! Limits the admin port's connections. A new one always has room: it may be a probe, whose failure restarts the Pod.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicBool, Ordering},
};

use tokio_util::sync::CancellationToken;

/// The open connections to the admin port, the oldest first.
#[derive(Debug)]
pub(super) struct Connections {
    limit: usize,
    tracked: Vec<Weak<Connection>>,
}

/// An open connection to the admin port. The value is dropped when the connection ends.
#[derive(Debug, Default)]
pub(super) struct Connection {
    is_busy: AtomicBool,
    eviction: CancellationToken,
}

#[derive(Debug)]
pub(super) struct BusyGuard(Arc<Connection>);

impl Connections {
    pub(super) const fn new(limit: usize) -> Self {
        let tracked = Vec::new();
        Self { limit, tracked }
    }

    /// Adds a connection. At the limit, it evicts the oldest idle one, or the oldest of all if none is idle.
    pub(super) fn register(&mut self) -> Arc<Connection> {
        self.tracked.retain(|weak| weak.strong_count() > 0);
        if self.tracked.len() >= self.limit {
            let is_idle = |weak: &Weak<Connection>| {
                let connection = weak.upgrade();
                connection.is_none_or(|connection| !connection.is_busy.load(Ordering::Relaxed))
            };
            let victim = self.tracked.iter().position(is_idle).unwrap_or(0);
            if let Some(connection) = self.tracked.remove(victim).upgrade() {
                connection.eviction.cancel();
            }
        }
        let connection = Arc::new(Connection::default());
        self.tracked.push(Arc::downgrade(&connection));
        connection
    }
}

impl Connection {
    /// Marks the connection as busy until the returned value is dropped, which is when the request is answered.
    pub(super) fn mark_busy(self: &Arc<Self>) -> BusyGuard {
        self.is_busy.store(true, Ordering::Relaxed);
        BusyGuard(Arc::clone(self))
    }

    /// Waits until the connection must be closed to make room for a newer one.
    pub(super) async fn evicted(&self) {
        self.eviction.cancelled().await;
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.is_busy.store(false, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_idle_connection_is_evicted() {
        let mut connections = Connections::new(3);
        let [busy, idle, newer] = [(); 3].map(|()| connections.register());
        let answering = busy.mark_busy();
        let probe = connections.register();
        let evicted = |of: [&Connection; 4]| of.map(|open| open.eviction.is_cancelled());
        let all = || evicted([&busy, &idle, &newer, &probe]);
        assert_eq!(all(), [false, true, false, false]);
        drop(answering);
        drop(newer);
        let _next = connections.register();
        let left = [&busy, &idle, &probe].map(|open| open.eviction.is_cancelled());
        assert_eq!(left, [false, true, false], "one has ended by itself");
    }
}
