//! Keeps a deposed leader whose process still runs from becoming leader again too early. Under a lasting one-way
//! partition of the network it would otherwise do so again and again.

use std::time::Duration;

use super::port::Moment;

/// Keeps a replica that was replaced as leader, although its process still runs, from taking the leadership back
/// too soon. For a penalty time, it may take the leader Lease from a dead leader only once the Lease has expired.
#[derive(Clone, Debug)]
pub(super) struct Damping {
    first: Duration,
    most: Duration,
    /// Number of times that the shortest penalty, `base`, is doubled for the next one. Each deposal adds 1.
    level: u32,
    until: Moment,
    /// End of the last penalty. From then on, the next penalty halves each time that `base` has passed.
    quiet: Moment,
}

impl Damping {
    pub(super) const fn new(first: Duration, most: Duration) -> Self {
        Self {
            first,
            most,
            level: 0,
            until: Moment(0),
            quiet: Moment(0),
        }
    }

    /// Starts a penalty for this replica, which was deposed as leader while it still ran. Until the penalty ends, the
    /// replica may take the leader Lease only once it has expired. Each deposal doubles the next penalty.
    pub(super) fn deposed(&mut self, now: Moment) {
        self.decay(now);
        let pause = self
            .first
            .saturating_mul(1 << self.level.min(20))
            .min(self.most);
        self.until = now.after(pause);
        self.quiet = self.until;
        self.level = (self.level + 1).min(20);
    }

    /// Returns when this deposed leader's penalty ends. Until then, it must wait for the leader Lease to expire, even
    /// if the leader is declared dead. `None`: it has no penalty.
    pub(super) fn until(&self, now: Moment) -> Option<Moment> {
        (now < self.until).then_some(self.until)
    }

    /// Halves the next penalty once for each `base` interval that has passed since the last penalty ended.
    fn decay(&mut self, now: Moment) {
        let first = self.first.as_micros().max(1);
        let steps = now.since(self.quiet).as_micros() / first;
        self.level = self
            .level
            .saturating_sub(u32::try_from(steps).unwrap_or(u32::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn penalty_doubles_and_decays() {
        let (first, most) = (Duration::from_secs(15), Duration::from_secs(600));
        let mut damping = Damping::new(first, most);
        let mut now = Moment(1);
        assert_eq!(damping.until(now), None);
        let mut pauses = Vec::new();
        for _ in 0..8 {
            damping.deposed(now);
            let until = damping.until(now).unwrap();
            pauses.push(until.since(now).as_secs());
            now = until;
            assert_eq!(damping.until(now), None);
        }
        assert_eq!(pauses, [15, 30, 60, 120, 240, 480, 600, 600]);
        now = now.after(first * 7);
        damping.deposed(now);
        assert_eq!(
            damping.until(now),
            Some(now.after(first * 2)),
            "seven quiet steps of eight"
        );
    }
}
