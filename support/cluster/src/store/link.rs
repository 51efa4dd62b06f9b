//! A TCP proxy in front of the store, which can cut it off, delay its PUTs and count its requests.

use std::{io::Result, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use testbed::proxy::{Inspector, Mode, Proxy};

use super::{StoredCheckpoint, Traffic, checkpoints::CheckpointLog};
use base::{
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};

/// One way to the store. It closes when this is dropped.
#[derive(Debug)]
pub struct Link {
    pub(super) proxy: Proxy,
    requests: Arc<Requests>,
    tasks: Tasks,
}

#[derive(Debug, Default)]
struct Requests {
    traffic: Mutex<Traffic>,
    checkpoints: Mutex<CheckpointLog>,
    put_delay: Mutex<Duration>,
}

impl Inspector for Requests {
    /// A client sends a request only after the last answer, so each begins a read.
    fn inspect(&self, read: &[u8]) -> Duration {
        let put = self.traffic.lock().count(read);
        if let Some(put) = put {
            self.checkpoints.lock().note(put, SystemClock.instant());
        }
        if read.starts_with(b"PUT /") {
            *self.put_delay.lock()
        } else {
            Duration::ZERO
        }
    }
}

impl Link {
    pub(super) async fn start(server: SocketAddr) -> Result<Self> {
        let (requests, tasks) = (Arc::<Requests>::default(), Tasks::new());
        let proxy = Proxy::start_with(&tasks, Some(Arc::<Requests>::clone(&requests))).await?;
        proxy.set_target(Some(server));
        Ok(Self {
            proxy,
            requests,
            tasks,
        })
    }

    /// Returns what has passed so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.requests.traffic.lock().clone()
    }

    /// Returns the checkpoints that have passed so far, oldest first.
    #[must_use]
    pub fn checkpoints(&self) -> Vec<StoredCheckpoint> {
        self.requests.checkpoints.lock().all().to_vec()
    }

    /// Returns the bytes that have passed in both directions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.proxy.bytes() as u64
    }

    /// Lets everything through, as a distant store does.
    pub fn set_round_trip(&self, time: Duration) {
        self.proxy.set_mode(Mode::Delay(time / 2));
    }

    /// Lets nothing through, and closes no connection. What was sent meanwhile arrives late, after [`Link::mend`].
    pub fn silence(&self) {
        self.proxy.set_mode(Mode::Drop);
    }

    /// Closes all connections, and each new one.
    pub fn refuse(&self) {
        self.proxy.set_mode(Mode::Reject);
    }

    /// Lets everything through at once.
    pub fn mend(&self) {
        self.delay_puts(Duration::ZERO);
    }

    /// Lets everything through, but each PUT only after `put_delay`.
    pub fn delay_puts(&self, put_delay: Duration) {
        *self.requests.put_delay.lock() = put_delay;
        self.proxy.set_mode(Mode::OPEN);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}
