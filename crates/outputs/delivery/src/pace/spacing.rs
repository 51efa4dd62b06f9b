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

/// Time after a refusal in which the status names refusals as the reason for waiting.
const REFUSAL_SHOWN_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Spacing {
    level: u8,
    refused_at: Duration,
}

impl Spacing {
    /// Returns the shortest time between the beginnings of two requests.
    pub(super) fn gap(&self) -> Option<Duration> {
        let steps_below_top = i32::from(TOP_LEVEL - self.level);
        (self.level > FREE_LEVELS).then(|| LONGEST_GAP.div_f64(GAP_STEP.powi(steps_below_top)))
    }

    pub(super) fn has_refused_lately(&self, now: Duration) -> bool {
        now < self.refused_at + REFUSAL_SHOWN_FOR
    }

    /// Counts a success or a rejection.
    pub(super) const fn count_response(&mut self) {
        self.level = self.level.saturating_sub(1);
    }

    pub(super) fn count_refusal(&mut self, now: Duration) {
        (self.level, self.refused_at) = (TOP_LEVEL.min(self.level + 1), now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays responses: `+` is a success, and `-` a refusal. Returns the gap in milliseconds.
    fn play(spacing: &mut Spacing, responses: &str) -> Option<u128> {
        for response in responses.chars() {
            match response {
                '+' => spacing.count_response(),
                _ => spacing.count_refusal(Duration::ZERO),
            }
        }
        spacing.gap().map(|gap| gap.as_millis())
    }

    fn at_the_top() -> Spacing {
        let mut spacing = Spacing::default();
        assert_eq!(play(&mut spacing, &"-".repeat(50)), Some(250));
        spacing
    }

    #[test]
    fn occasional_refusals_space_nothing() {
        let mut spacing = Spacing::default();
        assert_eq!(play(&mut spacing, &"-++".repeat(100)), None);
        assert_eq!(play(&mut spacing, &"-".repeat(10)), None);
    }

    #[test]
    fn a_limiter_gets_gaps_that_each_success_shortens() {
        let mut spacing = at_the_top();
        assert_eq!(play(&mut spacing, "++"), Some(160));
        assert_eq!(play(&mut spacing, &"+".repeat(28)), None);
    }
}
