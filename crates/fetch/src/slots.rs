//! Limits how many HTTP requests run at once: in all, and to one host.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// Maximum number of requests that the HTTP client runs at once, over all hosts. Each takes a connection and memory
/// for its response. A few are enough, because responses are small and are fetched every few minutes.
const IN_ALL: usize = 16;

/// Maximum number of requests to one host at the same time, so that a hanging host leaves room for others.
const TO_ONE: usize = 2;

#[derive(Debug)]
pub(crate) struct RequestSlots {
    all: Arc<Semaphore>,
    to_one: usize,
    hosts: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// Permission for one running request. Dropping it makes room for the next.
#[derive(Debug)]
pub(crate) struct RequestSlot {
    _of_host: OwnedSemaphorePermit,
    _of_all: OwnedSemaphorePermit,
}

impl Default for RequestSlots {
    fn default() -> Self {
        Self::new(IN_ALL, TO_ONE)
    }
}

impl RequestSlots {
    pub(crate) fn new(in_all: usize, to_one: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(in_all)),
            to_one,
            hosts: Mutex::default(),
        }
    }

    /// Waits until a request to `host` may run. The host's own limit comes first, so that requests that wait for a
    /// busy host don't use up the limit for all hosts.
    pub(crate) async fn acquire(&self, host: &str) -> Result<RequestSlot, AcquireError> {
        let of_host = {
            let mut hosts = self.hosts.lock();
            // Hosts that nobody asks any more: only the map still has their places.
            hosts.retain(|_, places| Arc::strong_count(places) > 1);
            let places = hosts.entry(host.to_owned());
            Arc::clone(places.or_insert_with(|| Arc::new(Semaphore::new(self.to_one))))
        };
        Ok(RequestSlot {
            _of_host: of_host.acquire_owned().await?,
            _of_all: Arc::clone(&self.all).acquire_owned().await?,
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn one_host_leaves_room_for_others() {
        let places = RequestSlots::default();
        let mut held = Vec::new();
        for _ in 0..TO_ONE {
            held.push(places.acquire("a").now_or_never().unwrap().unwrap());
        }
        assert!(places.acquire("a").now_or_never().is_none());
        for host in TO_ONE..IN_ALL {
            held.push(
                places
                    .acquire(&host.to_string())
                    .now_or_never()
                    .unwrap()
                    .unwrap(),
            );
        }
        assert!(places.acquire("b").now_or_never().is_none());
        drop(held);
        drop(places.acquire("a").now_or_never().unwrap().unwrap());
        assert_eq!(places.hosts.lock().len(), 1, "hosts are forgotten");
    }
}
