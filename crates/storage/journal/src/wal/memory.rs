//! Limits the memory for events that are read back from the journal, for all cores together. Readers wait in order.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::engine::lock;
use crate::LARGE_EVENT_BYTES;

/// Maximum bytes of large events on their way to cores: two of the largest, so that a core that stalls stops no other.
pub(super) const LARGE_FETCHES_BYTES: u32 = 64 * 1_024 * 1_024;

/// Maximum bytes of events that are being stored again as dead letters. Each is in memory three times meanwhile: as it
/// was read, as an entry, and in the group commit.
pub(super) const DEAD_LETTERS_BYTES: u32 = 16 * 1_024 * 1_024;

/// Clones share the budget.
#[derive(Clone, Debug)]
pub(super) struct ReadBudget {
    free: Arc<Semaphore>,
    total: u32,
}

impl ReadBudget {
    pub(super) fn new(total: u32) -> Self {
        let permits = usize::try_from(total).unwrap_or(Semaphore::MAX_PERMITS);
        let free = Arc::new(Semaphore::new(permits));
        Self { free, total }
    }

    /// Waits for `bytes`, or for the whole budget if that is less. The semaphore is never closed.
    pub(super) async fn reserve(&self, bytes: u32) -> Option<OwnedSemaphorePermit> {
        let free = Arc::clone(&self.free);
        free.acquire_many_owned(bytes.min(self.total)).await.ok()
    }
}

/// Permits for one large event: that of its subscription, and its bytes of the journal's budget.
pub(super) type Permits = [Option<OwnedSemaphorePermit>; 2];

/// Returns `body` as bytes that hold `permits` until the last part of them is dropped.
pub(super) fn holding(body: Bytes, permits: Permits) -> Bytes {
    Bytes::from_owner(Metered {
        body,
        _permits: permits,
    })
}

struct Metered {
    body: Bytes,
    _permits: Permits,
}

impl AsRef<[u8]> for Metered {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// Maximum number of spare buffers: as many of the largest events as the two budgets allow at once.
const MAX_SPARE_BUFFERS: usize = 3;

/// Buffers of large reads, which are used again. They are allocated on threads that then idle or end, and the allocator
/// doesn't reuse what another thread frees of these. So new buffers would add up to the size of all waiting events.
static SPARE_BUFFERS: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// Memory into which entries are read from the disk.
pub(super) struct ReadBuffer(pub(super) Vec<u8>);

impl ReadBuffer {
    /// Returns a buffer of `len` bytes. A large one may still have the bytes of an earlier read.
    pub(super) fn with_len(len: usize) -> Self {
        if len <= LARGE_EVENT_BYTES {
            return Self(vec![0; len]);
        }
        let spare = lock(&SPARE_BUFFERS).pop();
        // The capacity is rounded up, so that a buffer is seldom too small for the next event.
        let spare = spare.filter(|spare| spare.capacity() >= len);
        let mut buffer = spare.unwrap_or_else(|| vec![0; len.next_power_of_two()]);
        buffer.resize(len, 0);
        Self(buffer)
    }

    pub(super) fn into_bytes(mut self) -> Bytes {
        if self.0.capacity() > LARGE_EVENT_BYTES {
            Bytes::from_owner(self)
        } else {
            Bytes::from(std::mem::take(&mut self.0))
        }
    }
}

impl AsRef<[u8]> for ReadBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        if self.0.capacity() > LARGE_EVENT_BYTES {
            let mut spare = lock(&SPARE_BUFFERS);
            if spare.len() < MAX_SPARE_BUFFERS {
                spare.push(std::mem::take(&mut self.0));
            }
        }
    }
}
