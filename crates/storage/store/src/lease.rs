//! Tells a journal's holder whether another gateway may have replaced it, and whether the store stalls.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use base::{
    permits::{Permit, ProcessId, Receipt},
    planted,
};
use parking_lot::Mutex;
use prometheus::IntCounter;

use crate::{
    client::{SMALL_OVERDUE_AFTER, overdue_after},
    head::{Head, LEASE, RENEW_EVERY},
    permits::Watchers,
    pulse::Pulse,
};

/// Age of an open write of the head from which a large commit isn't slow because of its size. It allows one retry.
const SLOW_HEAD: Duration = Duration::from_millis(1_500);

/// The time for which no other gateway takes a journal. Clones share it.
#[derive(Clone, Debug)]
pub struct Lease {
    pulse: Pulse,
    times: Arc<Mutex<Times>>,
    lapses: Option<IntCounter>,
}

#[derive(Debug, Default)]
struct Times {
    /// When the last successful write of the head was first attempted.
    renewed_at: Option<Instant>,
    renewing_since: Option<Instant>,
    /// Start and bytes of the commit that is being uploaded.
    open_commit: Option<(Instant, u64)>,
    has_ended: bool,
    watchers: Watchers,
    /// True if the lease was valid after its last change.
    was_valid: bool,
}

impl Times {
    fn is_younger_than(&self, limit: Duration, now: Instant) -> bool {
        !self.has_ended && self.renewed_at.is_some_and(|at| now < at + limit)
    }

    fn is_valid(&self, now: Instant) -> bool {
        self.is_younger_than(LEASE, now) && self.watchers.have_confirmed(now)
    }
}

impl Lease {
    pub(crate) fn new(pulse: Pulse) -> Self {
        let times = Arc::default();
        Self {
            pulse,
            times,
            lapses: None,
        }
    }

    pub(crate) fn counting_lapses(pulse: Pulse, lapses: IntCounter) -> Self {
        Self {
            lapses: Some(lapses),
            ..Self::new(pulse)
        }
    }

    /// Returns whether the holder may begin a request to a receiver.
    pub fn is_valid(&self) -> bool {
        self.times.lock().is_valid(self.now())
    }

    /// Returns whether it will never be valid again. Only then can a write that has failed be in the store.
    pub fn has_ended(&self) -> bool {
        self.times.lock().has_ended
    }

    /// Like [`Lease::is_valid`], but without regard to watchers: a dead peer says nothing about the store.
    pub(crate) fn is_renewed(&self) -> bool {
        self.times.lock().is_younger_than(LEASE, self.now())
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
        self.times
            .lock()
            .is_younger_than(2 * RENEW_EVERY, self.now())
    }

    pub(crate) fn renewed_at(&self) -> Option<Instant> {
        self.times.lock().renewed_at
    }

    pub(crate) fn begin_renewal(&self, now: Instant) {
        self.times.lock().renewing_since = Some(now);
    }

    pub(crate) fn renew(&self, first_attempt: Instant) {
        self.change(|times| {
            times.renewed_at = Some(first_attempt);
            times.renewing_since = None;
        });
    }

    pub(crate) fn note_stored(&self, head: &Head, gives_permits: bool) {
        self.change(|times| times.watchers.note_stored(head, gives_permits));
    }

    pub(crate) fn issue_permit(&self, watcher: ProcessId) -> Option<Permit> {
        self.change(|times| times.watchers.issue(watcher, self.now()))
    }

    pub(crate) fn note_receipt(&self, watcher: ProcessId, sent_at: Instant, receipt: &Receipt) {
        self.change(|times| times.watchers.note_receipt(watcher, sent_at, receipt));
    }

    pub(crate) fn revocation_due_at(&self) -> Option<Instant> {
        self.times.lock().watchers.revocation_due_at()
    }

    pub(crate) fn revoking_beat(&self, stored_beat: u64, gives_permits: bool) -> Option<u64> {
        let watchers = &self.times.lock().watchers;
        watchers.revoking_beat(stored_beat, gives_permits, self.now())
    }

    pub(crate) fn set_open_commit(&self, start_and_bytes: Option<(Instant, u64)>) {
        self.times.lock().open_commit = start_and_bytes;
    }

    /// Ends the lease for good, whatever renewal succeeds later.
    pub(crate) fn end(&self) {
        self.change(|times| times.has_ended = true);
    }

    /// Only a change ends a lapse, so none goes uncounted.
    fn change<T>(&self, change: impl FnOnce(&mut Times) -> T) -> T {
        let mut times = self.times.lock();
        let now = self.now();
        if let Some(lapses) = &self.lapses
            && times.was_valid
            && !times.is_valid(now)
        {
            lapses.inc();
        }
        let result = change(&mut times);
        times.was_valid = times.is_valid(now);
        result
    }

    fn now(&self) -> Instant {
        self.pulse.clock.instant()
    }
}
