//! Measures for how long a journal has reported no marks, also across a change of owners.

use std::time::{Duration, Instant};

use ::feed::Now;

use base::Millis;

/// Silence of an awaited journal after which the Destination's status names it.
const LONG: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    pub(super) since: Millis,
    /// When this core began to count, and how long the silence had lasted by then.
    counted_from: (Instant, Duration),
}

impl Silence {
    pub(super) const fn begin(now: Now) -> Self {
        Self {
            since: now.wall,
            counted_from: (now.instant, Duration::ZERO),
        }
    }

    /// Continues a silence that a status tells of, if any.
    pub(super) fn resume(since: Option<Millis>, now: Now) -> Self {
        let since = since.unwrap_or(now.wall);
        Self {
            since,
            counted_from: (now.instant, now.wall.since(since)),
        }
    }

    pub(super) fn length(self, now: Instant) -> Duration {
        let (from, before) = self.counted_from;
        now.saturating_duration_since(from) + before
    }

    pub(super) fn is_long(self, now: Instant) -> bool {
        self.length(now) >= LONG
    }
}
