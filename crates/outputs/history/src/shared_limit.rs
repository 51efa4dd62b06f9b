//! Divides one limit in bytes among the histories of all journals that a gateway serves.

use std::{collections::HashMap, sync::Arc, time::Instant};

use parking_lot::Mutex;

use base::LogId;

/// Sizes of the histories that share a limit, in bytes.
#[derive(Clone, Debug, Default)]
pub struct SharedLimit(Arc<Mutex<HashMap<LogId, u64>>>);

/// One history's membership in a [`SharedLimit`]. Dropping it leaves its room to the others.
#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) limit: SharedLimit,
    pub(crate) log: LogId,
    /// Time before which this history neither counts nor gives way. `None`: it never does.
    pub(crate) counts_from: Option<Instant>,
}

impl Member {
    /// Records the history's size, and returns how large it may be: what the others leave of `max_bytes`, but at least
    /// an equal part. A history that has more than that deletes its oldest files.
    pub(crate) fn allowance(&self, bytes: u64, max_bytes: u64, now: Instant) -> u64 {
        if self.counts_from.is_none_or(|from| now < from) {
            return max_bytes;
        }
        let mut sizes = self.limit.0.lock();
        sizes.remove(&self.log);
        let of_others: u64 = sizes.values().sum();
        let equal_part = max_bytes / (sizes.len() as u64 + 1);
        if bytes > 0 {
            sizes.insert(self.log, bytes);
        }
        max_bytes.saturating_sub(of_others).max(equal_part)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.limit.0.lock().remove(&self.log);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use base::time::{Clock as _, SystemClock};

    fn member(limit: &SharedLimit, log: u32, counts_from: Instant) -> Member {
        Member {
            limit: limit.clone(),
            log: LogId(log),
            counts_from: Some(counts_from),
        }
    }

    #[test]
    fn a_full_history_gives_way_down_to_an_equal_part() {
        let (limit, now) = (SharedLimit::default(), SystemClock.instant());
        let (old, new) = (member(&limit, 1, now), member(&limit, 2, now));
        assert_eq!(new.allowance(0, 100, now), 100);
        assert_eq!(old.allowance(100, 100, now), 100);
        assert_eq!(new.allowance(10, 100, now), 50);
        assert_eq!(old.allowance(100, 100, now), 90);
        assert_eq!(new.allowance(70, 100, now), 50);
        assert_eq!(old.allowance(90, 100, now), 50);
        drop(old);
        assert_eq!(new.allowance(50, 100, now), 100);
    }

    #[test]
    fn a_short_adoption_deletes_nothing() {
        let (limit, now) = (SharedLimit::default(), SystemClock.instant());
        let later = now + Duration::from_secs(1);
        let (own, adopted) = (member(&limit, 1, now), member(&limit, 2, later));
        assert_eq!(adopted.allowance(100, 100, now), 100);
        assert_eq!(own.allowance(100, 100, now), 100);
        assert_eq!(adopted.allowance(100, 100, later), 50);
        assert_eq!(own.allowance(100, 100, later), 50);
    }
}
