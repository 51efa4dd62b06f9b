//! Limits the memory for events that are read back from the journal, for all cores together. Readers wait in order.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum bytes of large events on their way to cores: two of the largest, so that a core that stalls stops no other.
pub(super) const LARGE_FETCHES_BYTES: u32 = 64 * 1_024 * 1_024;

/// Maximum bytes of events that are being stored again as dead letters. Each is in memory three times meanwhile: as it
/// was read, as an entry, and in the group commit.
pub(super) const DEAD_LETTERS_BYTES: u32 = 16 * 1_024 * 1_024;

#[derive(Debug)]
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
