//! Follows how long requests to the store take: which are overdue or stuck, and after what time a commit is repeated.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use super::time_limit;
use crate::{failure::Failure, head::LEASE, pulse::Pulse};

/// Size below which the time of a request is that of its round trip, and a repeat costs little.
pub(super) const SMALL_BYTES: u64 = 1 << 20;

/// Age from which a small request is overdue. It allows two attempts, and leaves a sender's 3 s half a second for
/// noticing that through the ring.
pub(crate) const SMALL_OVERDUE_AFTER: Duration = Duration::from_millis(2_500);

/// Age from which a request of any size is overdue. No sender waits longer.
const MAX_OVERDUE_AFTER: Duration = Duration::from_secs(30);

/// Number of error responses from which a request is overdue as soon as a small one.
const SUSPECT_ERRORS: u32 = 2;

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
    /// The requests that are being repeated until they have an outcome, by a rising number.
    open: BTreeMap<u64, Progress>,
    small_commit_times: VecDeque<Duration>,
}

struct Progress {
    since: Instant,
    bytes: u64,
    /// Name of the object, if the request writes one.
    written: Option<String>,
    /// Number of attempts that have failed, other than by their timeout.
    errors: u32,
    /// Why the last attempt has failed. Other requests that succeed don't clear it.
    problem: Option<String>,
}

impl Progress {
    fn overdue_after(&self) -> Duration {
        overdue_after(if self.errors < SUSPECT_ERRORS {
            self.bytes
        } else {
            0
        })
    }
}

/// Counts a request as open until it is dropped.
pub(crate) struct OpenRequest {
    waits: Arc<Mutex<Waits>>,
    number: u64,
}

impl OpenRequest {
    pub(super) fn new(
        waits: &Arc<Mutex<Waits>>,
        now: Instant,
        bytes: u64,
        written: Option<&str>,
    ) -> Self {
        let open = &mut waits.lock().open;
        let number = open.last_key_value().map_or(0, |(last, _)| last + 1);
        let progress = Progress {
            since: now,
            bytes,
            written: written.map(str::to_owned),
            errors: 0,
            problem: None,
        };
        open.insert(number, progress);
        let waits = Arc::clone(waits);
        Self { waits, number }
    }

    pub(super) fn note_failure(&self, failure: &Failure, problem: String) {
        if let Some(progress) = self.waits.lock().open.get_mut(&self.number) {
            let is_error = *failure != Failure::Timeout;
            progress.errors = progress.errors.saturating_add(is_error.into());
            progress.problem = Some(problem);
        }
    }

    pub(super) fn note_success(&self) {
        if let Some(progress) = self.waits.lock().open.get_mut(&self.number) {
            progress.problem = None;
        }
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
        open.any(|it| pulse.waited_since(it.since) >= it.overdue_after())
    }

    pub(super) fn has_stuck_write(&self, pulse: &Pulse, is_meant: impl Fn(&str) -> bool) -> bool {
        let is_stuck =
            |it: &&Progress| pulse.waited_since(it.since) >= it.overdue_after().max(LEASE);
        let mut stuck = self.open.values().filter(is_stuck);
        stuck.any(|it| it.written.as_deref().is_some_and(&is_meant))
    }

    pub(super) fn is_write_refused(&self, name: &str) -> bool {
        let mut open = self.open.values();
        open.any(|it| it.errors >= SUSPECT_ERRORS && it.written.as_deref() == Some(name))
    }

    /// Returns the problem of the oldest request that has one.
    pub(super) fn problem(&self) -> Option<String> {
        self.open.values().find_map(|it| it.problem.clone())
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
