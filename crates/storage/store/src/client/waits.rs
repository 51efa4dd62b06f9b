//! Follows how long requests to the store take: which are overdue, and after what time a commit is repeated.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::time_limit;
use crate::pulse::Pulse;

/// Size below which the time of a request is that of its round trip, and a repeat costs little.
pub(super) const SMALL_BYTES: u64 = 1 << 20;

/// Age from which a small request is overdue. It allows two attempts, and leaves a sender's 3 s half a second for
/// noticing that through the ring.
pub(crate) const SMALL_OVERDUE_AFTER: Duration = Duration::from_millis(2_500);

/// Age from which a request of any size is overdue. No sender waits longer.
const MAX_OVERDUE_AFTER: Duration = Duration::from_secs(30);

/// A commit is repeated after so many times the median of the last [`SAMPLES`], and no sooner than this.
const REPEAT_FACTOR: u32 = 3;
const MIN_REPEAT_AFTER: Duration = Duration::from_millis(100);
const SAMPLES: usize = 15;

/// Returns the age from which a request of this size shows that the store stalls. One slow attempt doesn't.
pub(crate) fn overdue_after(bytes: u64) -> Duration {
    if bytes < SMALL_BYTES {
        return SMALL_OVERDUE_AFTER;
    }
    (2 * time_limit(bytes, 0)).min(MAX_OVERDUE_AFTER)
}

#[derive(Default)]
pub(super) struct Waits {
    /// Start and bytes of each request that is being repeated until it has an outcome, by a rising number.
    open: BTreeMap<u64, (Instant, u64)>,
    small_commit_times: VecDeque<Duration>,
}

/// Counts a request as open until it is dropped.
pub(crate) struct OpenRequest {
    waits: Arc<Mutex<Waits>>,
    number: u64,
}

impl OpenRequest {
    pub(super) fn new(waits: &Arc<Mutex<Waits>>, now: Instant, bytes: u64) -> Self {
        let open = &mut waits.lock().open;
        let number = open.last_key_value().map_or(0, |(last, _)| last + 1);
        open.insert(number, (now, bytes));
        let waits = Arc::clone(waits);
        Self { waits, number }
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.waits.lock().open.remove(&self.number);
    }
}

impl Waits {
    pub(super) fn has_overdue_request(&self, pulse: &Pulse) -> bool {
        let mut open = self.open.values();
        open.any(|(since, bytes)| pulse.waited_since(*since) >= overdue_after(*bytes))
    }

    pub(super) fn note_small_commit(&mut self, took: Duration) {
        self.small_commit_times.truncate(SAMPLES - 1);
        self.small_commit_times.push_front(took);
    }

    pub(super) fn repeat_after(&self) -> Duration {
        let mut times = Vec::from(self.small_commit_times.clone());
        times.sort_unstable();
        let median = times.get(times.len() / 2).copied().unwrap_or_default();
        (REPEAT_FACTOR * median).max(MIN_REPEAT_AFTER)
    }
}
