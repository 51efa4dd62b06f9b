//! Says in what state a delivery is, and how often it was tried. It does no I/O.

use super::plan::{is_cancelled, is_settled_twin};
use admin::history::{Delivery, Outcome};

/// Says why a dead letter needs nobody. `None`: it does, or the delivery is no dead letter.
#[must_use]
pub fn why_settled(delivery: &Delivery) -> Option<&'static str> {
    if is_settled_twin(delivery) {
        return Some("twin retried");
    }
    is_cancelled(delivery).then_some("cancelled")
}

/// Counts the attempts of all runs, including those of a long failure that aren't stored.
#[must_use]
pub fn count_attempts(delivery: &Delivery) -> u32 {
    let (mut count, mut previous) = (0_u32, 0);
    for attempt in &delivery.attempts {
        // Each run counts from 1, and a cancellation has 0.
        let is_same_run = attempt.number > previous;
        let begun_at = if is_same_run { previous } else { 0 };
        count = count.saturating_add(attempt.number - begun_at);
        previous = attempt.number;
    }
    let has_arrived = delivery.outcome == Outcome::Sent;
    count.max(delivery.failures.saturating_add(has_arrived.into()))
}

#[cfg(test)]
mod tests {
    use admin::history::Attempt;

    use super::*;

    #[test]
    fn attempts_are_counted_across_runs_and_gaps() {
        for (numbers, failures, count) in [
            (&[][..], 0, 1),
            (&[], 3, 4),
            (&[1, 1], 0, 2),
            (&[1, 2, 40, 0, 1], 40, 41),
            (&[1, 1, 2], 1, 3),
        ] {
            let attempt = |number: &u32| Attempt {
                number: *number,
                ..Attempt::default()
            };
            let delivery = Delivery {
                outcome: Outcome::Sent,
                failures,
                attempts: numbers.iter().map(attempt).collect(),
                ..Delivery::default()
            };
            assert_eq!(count_attempts(&delivery), count, "{numbers:?}");
        }
    }
}
