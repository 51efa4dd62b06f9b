//! Tells a journal's holder whether another gateway may have replaced it, and whether the store stalls.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    client::{SMALL_OVERDUE_AFTER, overdue_after},
    head::{LEASE, RENEW_EVERY},
    pulse::Pulse,
};

/// Age of an open write of the head from which a large commit isn't slow because of its size. It allows one retry.
const SLOW_HEAD: Duration = Duration::from_millis(1_500);

/// The time for which no other gateway takes a journal. Clones share it.
#[derive(Clone, Debug)]
pub struct Lease {
    pulse: Pulse,
    times: Arc<Mutex<Times>>,
}

#[derive(Debug, Default)]
struct Times {
    /// When the last successful write of the head was first attempted.
    renewed_at: Option<Instant>,
    renewing_since: Option<Instant>,
    /// Start and bytes of the commit that is being uploaded.
    open_commit: Option<(Instant, u64)>,
    has_ended: bool,
}

impl Lease {
    pub(crate) fn new(pulse: Pulse) -> Self {
        let times = Arc::default();
        Self { pulse, times }
    }

    /// Returns whether the holder may begin a request to a receiver.
    pub fn is_valid(&self) -> bool {
        self.is_younger_than(LEASE)
    }

    /// Returns whether the journal should get new events: the lease is valid, and the store doesn't stall.
    pub fn is_available(&self) -> bool {
        self.is_valid() && (!self.is_stalled() || planted!(AvailableWhileSlow))
    }

    /// Returns whether a commit is overdue for its size.
    pub(crate) fn is_stalled(&self) -> bool {
        let times = self.times.lock();
        let Some((since, bytes)) = times.open_commit.filter(|_| !times.has_ended) else {
            return false;
        };
        let is_slow = |since| self.pulse.waited_since(since) >= SLOW_HEAD;
        let limit = if times.renewing_since.is_some_and(is_slow) {
            SMALL_OVERDUE_AFTER
        } else {
            overdue_after(bytes)
        };
        self.pulse.waited_since(since) >= limit
    }

    /// Returns whether no renewal is overdue, which shows that the store takes writes.
    pub(crate) fn is_fresh(&self) -> bool {
        self.is_younger_than(2 * RENEW_EVERY)
    }

    pub(crate) fn renewed_at(&self) -> Option<Instant> {
        self.times.lock().renewed_at
    }

    pub(crate) fn begin_renewal(&self, now: Instant) {
        self.times.lock().renewing_since = Some(now);
    }

    pub(crate) fn renew(&self, first_attempt: Instant) {
        let mut times = self.times.lock();
        (times.renewed_at, times.renewing_since) = (Some(first_attempt), None);
    }

    pub(crate) fn set_open_commit(&self, start_and_bytes: Option<(Instant, u64)>) {
        self.times.lock().open_commit = start_and_bytes;
    }

    /// Ends the lease for good, whatever renewal succeeds later.
    pub(crate) fn end(&self) {
        self.times.lock().has_ended = true;
    }

    fn is_younger_than(&self, limit: Duration) -> bool {
        let times = self.times.lock();
        let is_young = |at| self.pulse.clock.instant() < at + limit;
        !times.has_ended && times.renewed_at.is_some_and(is_young)
    }
}
