//! Time of the simulation, which no replica can see, and the replicas' own clocks, which may be wrong.

use base::testing::seeded::Seeded;
use coordination::port::Moment;

/// Time since the start of the simulation in microseconds.
pub(crate) type Time = u64;

pub(crate) const MS: Time = 1_000;
pub(crate) const SECOND: Time = 1_000_000;

/// Wall clock at the start of a simulation: 2026-01-01, in microseconds since the Unix epoch.
pub(crate) const WALL: u64 = 1_767_225_600_000_000;

/// Monotonic clock of a simulated replica, with its own start value and speed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalClock {
    born: Time,
    origin: u64,
    /// Microseconds that the clock gains in a second.
    drift: i64,
}

impl LocalClock {
    /// Creates the clock of a replica that starts at `born`. It differs from others by up to `skew`, and gains or
    /// loses up to `drift` microseconds a second.
    pub(crate) fn new(born: Time, skew: Time, drift: u64, rng: &mut Seeded) -> Self {
        let gained = i64::try_from(rng.below(drift * 2 + 1)).unwrap();
        Self {
            born,
            // As production has it: the wall clock when the process began, and monotonic since.
            origin: WALL + born + rng.below(skew * 2 + 1) - skew,
            drift: gained - i64::try_from(drift).unwrap(),
        }
    }

    /// Converts a time of the simulation to the time that this clock shows.
    pub(crate) fn local(&self, at: Time) -> Moment {
        let passed = i128::from(at - self.born);
        let shown = passed + passed * i128::from(self.drift) / 1_000_000;
        Moment(self.origin + u64::try_from(shown).unwrap())
    }

    /// Returns the first time of the simulation at which this clock shows at least `moment`.
    pub(crate) fn world(&self, moment: Moment) -> Time {
        let shown = i128::from(moment.0.saturating_sub(self.origin));
        let passed = shown * 1_000_000 / (1_000_000 + i128::from(self.drift));
        let mut at = self.born + u64::try_from(passed).unwrap();
        while self.local(at) < moment {
            at += 1;
        }
        at
    }
}

/// Draws a random duration between `from` and `to` inclusive, in microseconds.
pub(crate) fn between(rng: &mut Seeded, (from, to): (Time, Time)) -> Time {
    from + rng.below(to - from + 1)
}

#[test]
fn local_and_world_clocks_agree() {
    let mut rng = Seeded::new(7);
    for drift in [0, 500, 100_000] {
        let clock = LocalClock::new(3 * SECOND, 77 * SECOND, drift, &mut rng);
        for after in [0, 1, 999, SECOND, 77 * SECOND + 13] {
            let moment = Moment(clock.local(3 * SECOND).0 + after);
            let at = clock.world(moment);
            assert!(clock.local(at) >= moment);
            assert!(at == 3 * SECOND || clock.local(at - 1) < moment);
        }
    }
}
