//! Tells a journal's stack whether another gateway may have replaced it.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use base::time::Clock;
use parking_lot::Mutex;

use crate::head::{LEASE, RENEW_EVERY};

/// Age of an open commit from which new events go elsewhere. Senders such as GitHub wait 10 s for an answer.
const SLOW_COMMIT: Duration = Duration::from_secs(3);

/// The time for which no other gateway takes a journal. Clones share it.
#[derive(Clone, Debug)]
pub struct Lease {
    clock: Arc<dyn Clock>,
    times: Arc<Mutex<Times>>,
}

#[derive(Debug, Default)]
struct Times {
    /// When the last successful write of the head was first attempted.
    renewed_at: Option<Instant>,
    commit_open_since: Option<Instant>,
    has_ended: bool,
}

impl Lease {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let times = Arc::default();
        Self { clock, times }
    }

    /// Returns whether the stack may begin a request to a receiver.
    pub fn is_valid(&self) -> bool {
        self.is_younger_than(LEASE)
    }

    /// Returns whether the journal should get new events: the lease is valid, and no commit has been open for 3 s.
    pub fn is_available(&self) -> bool {
        let open_since = self.times.lock().commit_open_since;
        let is_slow = open_since.is_some_and(|since| self.age(since) >= SLOW_COMMIT);
        self.is_valid() && (!is_slow || planted!(AvailableWhileSlow))
    }

    /// Returns whether no renewal is overdue, which shows that the store takes writes.
    pub(crate) fn is_fresh(&self) -> bool {
        self.is_younger_than(2 * RENEW_EVERY)
    }

    pub(crate) fn renewed_at(&self) -> Option<Instant> {
        self.times.lock().renewed_at
    }

    pub(crate) fn renew(&self, first_attempt: Instant) {
        self.times.lock().renewed_at = Some(first_attempt);
    }

    pub(crate) fn set_open_commit(&self, since: Option<Instant>) {
        self.times.lock().commit_open_since = since;
    }

    /// Ends the lease for good, whatever renewal succeeds later.
    pub(crate) fn end(&self) {
        self.times.lock().has_ended = true;
    }

    fn is_younger_than(&self, limit: Duration) -> bool {
        let times = self.times.lock();
        !times.has_ended && times.renewed_at.is_some_and(|at| self.age(at) < limit)
    }

    fn age(&self, since: Instant) -> Duration {
        self.clock.instant().saturating_duration_since(since)
    }
}
