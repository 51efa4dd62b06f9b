use proptest::prelude::*;

use super::*;
use base::{Millis, testing::clock::ManualClock, time::Clock as _};

fn start() -> Instant {
    ManualClock::at(Millis(0)).instant()
}

/// Simulates writes for `span`, as fast as `maxPerMinute` allows. Returns how many writes that were.
fn run(pace: &mut Pace, from: Instant, span: Duration) -> u32 {
    let (mut now, mut written) = (from, 0);
    while now < from + span {
        match pace.check(now) {
            Permission::Now => {
                pace.spend(now);
                written += 1;
            }
            Permission::At(then) => now = then,
            Permission::Paused => break,
        }
        assert!(written < 1_000_000, "the pace does not limit");
    }
    written
}

#[test]
fn rate_allows_one_second_of_burst() {
    for per_minute in [1, 2, 59, 60, 61, 6_000, 100_000] {
        let mut pace = Pace::default();
        pace.set(Some(per_minute));
        let written = run(&mut pace, start(), MINUTE);
        let most = per_minute + (per_minute / 60).max(1);
        assert!(
            (per_minute..=most).contains(&written),
            "{per_minute}: {written}"
        );
    }
}

#[test]
fn absent_is_no_limit_and_zero_is_paused() {
    let mut pace = Pace::default();
    let now = start();
    for _ in 0..10_000 {
        assert_eq!(pace.check(now), Permission::Now);
        pace.spend(now);
    }
    pace.set(Some(0));
    assert_eq!(pace.check(now), Permission::Paused);
    assert_eq!(pace.within(now, MINUTE, 100), 0);
    pace.set(None);
    assert_eq!(pace.check(now), Permission::Now);
}

#[test]
fn no_more_is_fetched_than_can_be_written_soon() {
    let (mut pace, now) = (Pace::default(), start());
    assert_eq!(pace.within(now, Duration::from_secs(1), 256), 256);
    pace.set(Some(600));
    assert_eq!(pace.within(now, Duration::from_secs(1), 256), 20);
    for _ in 0..10 {
        pace.spend(now);
    }
    assert_eq!(pace.within(now, Duration::from_secs(1), 256), 10);
}

proptest! {
    /// Over any schedule of attempts, there are never more writes than a burst and those that the rate allows.
    #[test]
    fn the_rate_holds_over_any_schedule(
        per_minute in 1_u32..20_000,
        gaps in prop::collection::vec(0_u64..3_000, 1..400),
    ) {
        let mut pace = Pace::default();
        pace.set(Some(per_minute));
        let from = start();
        let (mut now, mut written) = (from, 0_u32);
        for gap in gaps {
            now += Duration::from_millis(gap);
            if pace.check(now) == Permission::Now {
                pace.spend(now);
                written += 1;
            }
        }
        let spent = (MINUTE / per_minute).saturating_mul(written.saturating_sub(1));
        prop_assert!(spent <= (now - from) + burst_duration(per_minute));
    }

    #[test]
    fn the_width_stays_within_its_bounds(signals in prop::collection::vec(
        (0_u64..20_000, 0_usize..300, any::<bool>()), 1..500,
    )) {
        let (mut width, mut now) = (ConcurrencyLimit::new(), start());
        for (millis, in_use, overloaded) in signals {
            now += Duration::from_millis(millis / 10);
            let signal = if overloaded {
                Signal::Overloaded
            } else {
                Signal::Answered(Duration::from_millis(millis))
            };
            let got = width.learn(now, in_use, signal);
            prop_assert!((4..=128).contains(&got));
        }
    }
}

#[test]
fn width_grows_under_quick_answers() {
    let (mut width, now) = (ConcurrencyLimit::new(), start());
    for _ in 0..5_000 {
        width.learn(now, 0, Signal::Answered(Duration::from_millis(10)));
    }
    assert_eq!(width.get(), 32, "an idle width proves nothing");
    for _ in 0..5_000 {
        let in_use = width.get();
        width.learn(now, in_use, Signal::Answered(Duration::from_millis(10)));
    }
    assert!(width.get() > 64);
}

#[test]
fn one_burst_of_429_is_one_step_back() {
    let (mut width, now) = (ConcurrencyLimit::new(), start());
    for _ in 0..32 {
        width.learn(now, 32, Signal::Overloaded);
    }
    assert_eq!(width.get(), 19);
    width.learn(now + Duration::from_secs(1), 19, Signal::Overloaded);
    assert_eq!(width.get(), 11);
}

/// A core that always has as many writes under way as one busy Ingestor gets.
struct BusyCore {
    width: ConcurrencyLimit,
    now: Instant,
}

impl BusyCore {
    fn new() -> Self {
        Self {
            width: ConcurrencyLimit::new(),
            now: start(),
        }
    }

    fn writes(&self) -> usize {
        let limit = self.width.get();
        (4 * limit).div_ceil(5).min(limit - 1)
    }

    /// Writes in rounds whose answers arrive together, after a time that depends on their number.
    /// Returns the last limit.
    fn write_for(&mut self, seconds: u64, millis: impl Fn(u64) -> u64) -> usize {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            let writes = self.writes();
            let took = Duration::from_millis(millis(u64::try_from(writes).unwrap()));
            self.now += took;
            for in_use in (1..=writes).rev() {
                self.width.learn(self.now, in_use, Signal::Answered(took));
            }
        }
        self.width.get()
    }
}

#[test]
fn a_slow_server_gets_less_at_once() {
    let mut core = BusyCore::new();
    assert_eq!(core.write_for(5, |_| 10), 128);
    assert_eq!(core.write_for(60, |_| 400), 16);
    assert_eq!(core.write_for(5, |_| 10), 128);
}

#[test]
fn a_distant_server_is_not_slow() {
    for millis in [99, 110, 250, 1_000] {
        assert_eq!(BusyCore::new().write_for(300, |_| millis), 128, "{millis}");
    }
}

#[test]
fn a_server_that_has_moved_away_is_slow_only_for_minutes() {
    let mut core = BusyCore::new();
    core.write_for(1, |_| 10);
    assert_eq!(core.write_for(170, |_| 110), 16);
    assert_eq!(core.write_for(60, |_| 110), 128);
}

#[test]
fn slow_answers_end_an_overload_step_by_step() {
    let mut core = BusyCore::new();
    core.write_for(1, |_| 10);
    core.write_for(30, |_| 400);
    for _ in 0..4 {
        core.now += Duration::from_secs(1);
        core.width.learn(core.now, 1, Signal::Overloaded);
    }
    assert_eq!(core.width.get(), 4);
    assert!(core.write_for(1, |_| 400) < 8);
    assert_eq!(core.write_for(30, |_| 400), 16);
}

/// The server takes 100 writes a second, so each further write at once only makes all wait for longer.
#[test]
fn a_saturated_server_never_becomes_the_measure() {
    let mut core = BusyCore::new();
    core.write_for(1, |_| 10);
    core.write_for(60, |writes| 10 * writes);
    for minute in 0..60 {
        let end = core.now + MINUTE;
        while core.now < end {
            // The answers come one by one, and a new write follows each.
            let writes = core.writes();
            let took = Duration::from_millis(10) * u32::try_from(writes).unwrap();
            core.now += Duration::from_millis(10);
            let limit = core.width.learn(core.now, writes, Signal::Answered(took));
            assert!((16..=48).contains(&limit), "{limit} in minute {minute}");
        }
    }
}
