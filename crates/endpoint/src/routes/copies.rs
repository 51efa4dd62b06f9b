//! Decides whether an endpoint accepts an event that only one region can store, although two regions should. Does
//! no I/O.

use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};

/// Time for which events that two regions should store are refused while only one region accepts them. The other
/// region may soon be back, and senders repeat refused requests. After that time, an event in one region is better
/// than none.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Copies {
    /// Time since when only one region has stored the endpoint's events instead of two, in milliseconds of the
    /// gateway's uptime plus 1. 0: two regions store them.
    shortage_start: AtomicU64,
    /// True if events are accepted although only one region stores them instead of two.
    is_single: AtomicBool,
}

impl Copies {
    /// Returns whether the endpoint's last event was accepted although only one region stores it instead of two.
    #[must_use]
    pub fn is_single(&self) -> bool {
        self.is_single.load(Ordering::Relaxed)
    }

    /// Records that two regions store the endpoint's last event. Returns true if the event before it was accepted
    /// although only one region stored it.
    pub fn record_two_copies(&self) -> bool {
        self.shortage_start.store(0, Ordering::Relaxed);
        self.is_single.swap(false, Ordering::Relaxed)
    }

    /// Decides about an event that only one of two regions can store. `known_shortage` is for how long the gateway
    /// has known that a region is missing. Returns `None` to refuse the event, or else whether it is the first one
    /// that is accepted with a single copy.
    pub fn admit_single_copy(&self, now: Duration, known_shortage: Duration) -> Option<bool> {
        let now = u64::try_from(now.as_millis()).unwrap_or(u64::MAX - 1);
        let order = Ordering::Relaxed;
        // The start of the shortage is stored as milliseconds plus 1, because 0 means that there is no shortage.
        let began = self
            .shortage_start
            .compare_exchange(0, now + 1, order, order);
        let began = began.map_or_else(|stored| stored - 1, |_unset| now);
        let shortage = Duration::from_millis(now.saturating_sub(began)).max(known_shortage);
        (shortage >= GRACE_PERIOD).then(|| !self.is_single.swap(true, order))
    }
}

/// Names of earlier releases.
#[doc(hidden)]
impl Copies {
    pub fn found(&self) -> bool {
        self.record_two_copies()
    }

    pub fn lacks(&self, now: Duration, known_shortage: Duration) -> Option<bool> {
        self.admit_single_copy(now, known_shortage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_copy_is_accepted_after_grace() {
        let copies = Copies::default();
        let lacks = |second| copies.admit_single_copy(Duration::from_secs(second), Duration::ZERO);
        assert_eq!(lacks(0), None);
        assert_eq!(lacks(9), None);
        assert!(!copies.is_single());
        assert_eq!(lacks(10), Some(true));
        assert_eq!(lacks(11), Some(false));
        assert!(copies.is_single());
        assert!(copies.record_two_copies());
        assert!(!copies.record_two_copies());
        assert_eq!(lacks(12), None, "it begins anew");
        let known = copies.admit_single_copy(Duration::from_secs(12), GRACE_PERIOD);
        assert_eq!(known, Some(true), "a rare sender isn't refused first");
    }
}
