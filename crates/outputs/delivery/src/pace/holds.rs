//! Holds back an event that may crash the service, unless the network breaks the connections of any event.
//!
//! An event *begins an outage* if its request was open when the service began to fail. A broken connection counts as
//! the outage of one replica. Behind an HTTP proxy, only the failures of the following requests show a crash.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{Hold, NextAttempt, Outcome, Settings};
use base::{Position, backoff::doubled};

/// Long enough for a crashed container to start again, and to take the other events.
const FIRST_HOLD: Duration = Duration::from_secs(30);
const LONGEST_HOLD: Duration = Duration::from_mins(15);

/// Number of successes within which two harmless breaks show a lossy network.
const LOSSY_WITHIN: u8 = 50;

/// Number of events in each list of [`Holds`], which takes up to 1 KiB.
const MAX_REMEMBERED: usize = 64;

/// The broken connections of one event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Breaks {
    pub(crate) count: u8,
    /// Number of those that were repeated at once.
    pub(crate) repeats: u8,
    pub(crate) holds: u8,
}

/// A break is *harmless* if it came between two successes, and its event later succeeds. A crash is never harmless.
#[derive(Debug, Default)]
pub(super) struct Holds {
    last_outcome: Option<Outcome>,
    /// The event of the last request, if that broke after a success.
    broke_after_success: Option<Position>,
    lone_breaks: VecDeque<Position>,
    /// Number of successes for which each of the last two harmless breaks still counts, the older one first.
    harmless_for: [u8; 2],
    /// The events that were the first to fail since the last success, each with whether its connection broke.
    first_to_fail: BTreeMap<Position, bool>,
    /// An event for each outage that it has begun, the latest first. Another event has succeeded after each.
    outage_beginners: VecDeque<Position>,
}

impl Holds {
    pub(super) const fn is_lossy(&self) -> bool {
        self.harmless_for[0] > 0
    }

    pub(super) fn observe(&mut self, event: Position, outcome: Outcome) {
        if outcome == Outcome::Success {
            self.observe_success(event);
        } else if outcome == Outcome::NoConnection {
            self.harmless_for = [0, 0];
        }
        let follows_success = self.last_outcome.replace(outcome) == Some(Outcome::Success);
        self.broke_after_success = (outcome == Outcome::Broken && follows_success).then_some(event);
    }

    fn observe_success(&mut self, event: Position) {
        self.harmless_for = self.harmless_for.map(|left| left.saturating_sub(1));
        if let Some(lone) = self.broke_after_success {
            self.lone_breaks.truncate(MAX_REMEMBERED - 1);
            self.lone_breaks.push_front(lone);
        }
        if self.lone_breaks.contains(&event) {
            self.lone_breaks.retain(|other| *other != event);
            self.harmless_for = [self.harmless_for[1], LOSSY_WITHIN];
        }
    }

    /// Takes a success, which may end an outage.
    pub(super) fn end_failures(&mut self, event: Position, was_outage: bool) {
        for (beginner, is_break) in std::mem::take(&mut self.first_to_fail) {
            if was_outage || is_break {
                self.outage_beginners.truncate(MAX_REMEMBERED - 1);
                self.outage_beginners.push_front(beginner);
            }
        }
        self.outage_beginners.retain(|other| *other != event);
    }

    /// Takes the failure of a request that began while the service worked. Returns the number of outages that its event
    /// has begun before.
    pub(super) fn count_first_failure(&mut self, event: Position, is_break: bool) -> usize {
        if self.first_to_fail.len() < MAX_REMEMBERED {
            *self.first_to_fail.entry(event).or_default() |= is_break;
        }
        self.outage_beginners
            .iter()
            .filter(|it| **it == event)
            .count()
    }

    /// `earlier_outages` is the result of [`Holds::count_first_failure`], or 0 if the service had failed already.
    pub(super) fn count_break(
        &self,
        breaks: &mut Breaks,
        earlier_outages: usize,
        settings: &Settings,
    ) -> NextAttempt {
        // The largest count is odd, so that an event which has reached it isn't repeated for ever.
        let is_repeated = breaks.count == 0 || self.is_lossy() && breaks.count.is_multiple_of(2);
        breaks.count = breaks.count.saturating_add(1);
        if is_repeated && !settings.sends_once {
            breaks.repeats += 1;
            return NextAttempt::AtOnce;
        }
        let hold = match earlier_outages {
            0 => Hold::UntilOutageEnds,
            _ if breaks.holds == 0 => Hold::Short,
            _ => Hold::Long,
        };
        self.hold(hold, breaks, settings)
    }

    /// Like [`Holds::count_break`] for a 502 to 504, of which nobody knows yet whether an outage follows.
    pub(super) fn count_unavailable(
        &self,
        breaks: &mut Breaks,
        earlier_outages: usize,
        settings: &Settings,
    ) -> NextAttempt {
        match earlier_outages {
            0 => NextAttempt::AfterDelay,
            1 => self.hold(Hold::Short, breaks, settings),
            _ => self.hold(Hold::Long, breaks, settings),
        }
    }

    fn hold(&self, hold: Hold, breaks: &mut Breaks, settings: &Settings) -> NextAttempt {
        if self.is_lossy() || settings.is_fixed || settings.sends_once {
            return NextAttempt::AfterDelay;
        }
        let earlier = if hold == Hold::Long { breaks.holds } else { 0 };
        breaks.holds = breaks.holds.max(earlier.saturating_add(1));
        let time = doubled(FIRST_HOLD, 2 * u32::from(earlier), LONGEST_HOLD);
        NextAttempt::AfterHold(time.min(settings.event_lifetime / 4), hold)
    }
}

#[cfg(test)]
mod tests {
    use super::{NextAttempt::*, Outcome::*, *};
    use crate::pace::tests::SETTINGS;

    fn after(requests: &[(u64, Outcome)]) -> Holds {
        let mut holds = Holds::default();
        for (event, outcome) in requests {
            holds.observe(Position(*event), *outcome);
        }
        holds
    }

    fn lossy() -> Holds {
        after(&[
            (0, Success),
            (1, Broken),
            (1, Success),
            (2, Broken),
            (3, Success),
            (2, Success),
        ])
    }

    fn next_attempts<const N: usize>(holds: &Holds, settings: Settings) -> [NextAttempt; N] {
        let mut breaks = Breaks::default();
        std::array::from_fn(|outages| holds.count_break(&mut breaks, outages, &settings))
    }

    fn held(seconds: u64) -> NextAttempt {
        let hold = if seconds > 30 {
            Hold::Long
        } else {
            Hold::Short
        };
        AfterHold(Duration::from_secs(seconds), hold)
    }

    #[test]
    fn an_event_that_crashes_the_service_is_repeated_once_and_then_held_ever_longer() {
        assert_eq!(
            next_attempts(&Holds::default(), SETTINGS),
            [AtOnce, held(30), held(120), held(480), held(900), held(900)]
        );
    }

    #[test]
    fn breaks_without_a_success_between_them_never_lengthen_a_hold() {
        let (mut holds, mut breaks) = (Holds::default(), Breaks::default());
        let attempts = [(); 5].map(|()| {
            let outages = holds.count_first_failure(Position(1), true);
            holds.count_break(&mut breaks, outages, &SETTINGS)
        });
        assert_eq!(
            attempts[1..],
            [AfterHold(FIRST_HOLD, Hold::UntilOutageEnds); 4]
        );
    }

    #[test]
    fn a_502_holds_an_event_for_long_only_after_it_has_twice_begun_an_outage() {
        for (was_outage, expected) in [
            (true, [AfterDelay, held(30), held(120), held(480)]),
            (false, [AfterDelay; 4]),
        ] {
            let (mut holds, mut breaks) = (Holds::default(), Breaks::default());
            let attempts = [(); 4].map(|()| {
                let outages = holds.count_first_failure(Position(1), false);
                holds.end_failures(Position(2), was_outage);
                holds.count_unavailable(&mut breaks, outages, &SETTINGS)
            });
            assert_eq!(attempts, expected);
        }
    }

    #[test]
    fn a_short_lived_event_is_held_for_a_quarter_of_its_time() {
        let settings = Settings {
            event_lifetime: Duration::from_secs(20),
            ..SETTINGS
        };
        assert_eq!(
            next_attempts(&Holds::default(), settings),
            [AtOnce, held(5)]
        );
    }

    #[test]
    fn a_fixed_pace_holds_nothing_and_retry_on_connect_failure_repeats_nothing() {
        let fixed = Settings {
            is_fixed: true,
            ..SETTINGS
        };
        assert_eq!(
            next_attempts(&Holds::default(), fixed),
            [AtOnce, AfterDelay]
        );
        let once = Settings {
            sends_once: true,
            ..SETTINGS
        };
        assert_eq!(next_attempts(&Holds::default(), once), [AfterDelay]);
    }

    #[test]
    fn a_lossy_network_holds_nothing_and_repeats_every_other_break() {
        let attempts: [_; 300] = next_attempts(&lossy(), SETTINGS);
        assert_eq!(attempts[..4], [AtOnce, AfterDelay, AtOnce, AfterDelay]);
        assert!(attempts.windows(2).all(|it| it != [AtOnce, AtOnce]));
    }

    #[test]
    fn the_bystanders_of_a_crash_show_no_lossy_network() {
        let crash = [
            (0, Success),
            (1, Broken),
            (2, Broken),
            (1, Success),
            (2, Success),
        ];
        assert!(!after(&crash.repeat(3)).is_lossy());
    }

    #[test]
    fn an_event_that_crashes_one_of_many_replicas_shows_no_lossy_network() {
        assert!(!after(&[(0, Success), (1, Broken)].repeat(5)).is_lossy());
    }

    #[test]
    fn a_network_is_lossy_until_a_connection_fails_or_fifty_requests_succeed() {
        let mut holds = lossy();
        holds.observe(Position(9), NoConnection);
        assert!(!holds.is_lossy());
        let mut holds = lossy();
        for event in 10..58 {
            assert!(holds.is_lossy());
            holds.observe(Position(event), Success);
        }
        assert!(!holds.is_lossy());
    }
}
