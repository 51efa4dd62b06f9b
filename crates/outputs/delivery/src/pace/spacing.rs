//! Spaces the requests to a service that refuses some, until it takes half of them.
//!
//! A window can't do that: a limiter refuses at once, so that even one request at a time makes hundreds a second.

use std::time::Duration;

const LONGEST_GAP: Duration = Duration::from_millis(250);

/// Factor between the gaps of two levels.
const GAP_STEP: f64 = 1.25;

const TOP_LEVEL: u8 = 40;

/// Levels without a gap, so that occasional refusals cost nothing.
const FREE_LEVELS: u8 = 10;

/// A level below this one shows that spacing helps.
const PEAK_LEVEL: u8 = 35;
const PEAKS_UNTIL_LIFTING: u8 = 2;
const LIFTS_APART: Duration = Duration::from_mins(1);
const LIFTED_FOR: Duration = Duration::from_mins(5);

/// Time after a refusal in which the status names refusals as the reason for waiting.
const REFUSAL_SHOWN_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Spacing {
    level: u8,
    /// Number of times that the level has reached the top without falling below [`PEAK_LEVEL`].
    peaks: u8,
    is_lifted: bool,
    lifted_at: Option<Duration>,
    refused_at: Duration,
}

impl Spacing {
    /// Returns the shortest time between the beginnings of two requests.
    pub(super) fn gap(&self) -> Option<Duration> {
        let steps_below_top = i32::from(TOP_LEVEL - self.level);
        (self.level > FREE_LEVELS && !self.is_lifted)
            .then(|| LONGEST_GAP.div_f64(GAP_STEP.powi(steps_below_top)))
    }

    /// Returns whether the service refuses most requests at any rate, so that spacing would only delay the others.
    pub(super) const fn is_lifted(&self) -> bool {
        self.is_lifted
    }

    pub(super) fn has_refused_lately(&self, now: Duration) -> bool {
        now < self.refused_at + REFUSAL_SHOWN_FOR
    }

    /// Counts a success or a rejection.
    pub(super) fn count_response(&mut self, now: Duration) {
        self.level = self.level.saturating_sub(1);
        if self.level < PEAK_LEVEL {
            self.peaks = 0;
        }
        self.is_lifted &= self.was_lifted_within(LIFTED_FOR, now);
    }

    /// `must_space`: the service has asked for fewer requests, or takes none at all.
    pub(super) fn count_refusal(&mut self, must_space: bool, now: Duration) {
        if self.level == TOP_LEVEL - 1 {
            self.peaks = self.peaks.saturating_add(1);
        }
        (self.level, self.refused_at) = (TOP_LEVEL.min(self.level + 1), now);
        if must_space {
            (self.is_lifted, self.peaks) = (false, 0);
        } else if self.peaks >= PEAKS_UNTIL_LIFTING
            && !self.is_lifted
            && !self.was_lifted_within(LIFTS_APART, now)
        {
            (self.is_lifted, self.lifted_at) = (true, Some(now));
        }
    }

    fn was_lifted_within(&self, time: Duration, now: Duration) -> bool {
        self.lifted_at.is_some_and(|at| now < at + time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays responses at one time: `+` is a success, `-` a 503 and `!` a 429. Returns the gap in milliseconds.
    fn play(spacing: &mut Spacing, second: u64, responses: &str) -> Option<u128> {
        let now = Duration::from_secs(second);
        for response in responses.chars() {
            match response {
                '+' => spacing.count_response(now),
                _ => spacing.count_refusal(response == '!', now),
            }
        }
        spacing.gap().map(|gap| gap.as_millis())
    }

    fn at_the_top() -> Spacing {
        let mut spacing = Spacing::default();
        assert_eq!(play(&mut spacing, 0, &"-".repeat(50)), Some(250));
        spacing
    }

    #[test]
    fn occasional_refusals_space_nothing() {
        let mut spacing = Spacing::default();
        assert_eq!(play(&mut spacing, 0, &"-++".repeat(100)), None);
        assert_eq!(play(&mut spacing, 0, &"-".repeat(10)), None);
    }

    #[test]
    fn a_limiter_gets_gaps_that_each_success_shortens() {
        let mut spacing = at_the_top();
        assert_eq!(play(&mut spacing, 0, "++"), Some(160));
        assert_eq!(play(&mut spacing, 0, &"+".repeat(28)), None);
    }

    #[test]
    fn a_service_that_refuses_most_requests_at_any_rate_is_not_spaced_for_five_minutes() {
        let mut spacing = at_the_top();
        assert_eq!(play(&mut spacing, 0, "+--"), None);
        assert_eq!(play(&mut spacing, 299, "+--"), None);
        assert_eq!(play(&mut spacing, 300, "+"), Some(200));
    }

    #[test]
    fn spacing_that_has_helped_between_two_peaks_stays() {
        assert_eq!(play(&mut at_the_top(), 0, "++++++------"), Some(250));
    }

    #[test]
    fn a_429_brings_spacing_back_for_a_minute() {
        let mut spacing = at_the_top();
        assert_eq!(play(&mut spacing, 0, "+-!"), Some(250));
        assert_eq!(play(&mut spacing, 59, "+-+-"), Some(250));
        assert_eq!(play(&mut spacing, 60, "-"), None);
    }
}
