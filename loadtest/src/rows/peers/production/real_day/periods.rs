//! Finds the rate of the journals' uploads over whole checkpoint periods. It does no I/O.
//!
//! A checkpoint can have more uploads than the minute of commits before it. So the average of a phase depends on
//! whether one more checkpoint falls into it.

use std::{collections::BTreeMap, time::Duration};

use crate::rig::float;

/// A checkpoint within a phase.
pub(super) struct Checkpoint {
    pub(super) journal: String,
    pub(super) since_start: Duration,
    /// The journal's PUTs of commits, blocks and checkpoints so far.
    pub(super) puts: u64,
}

#[derive(Debug)]
pub(super) struct WholePeriods {
    /// Of all journals together.
    pub(super) count: usize,
    pub(super) puts: u64,
    pub(super) puts_per_second: f64,
}

/// Adds up each journal's time from its first checkpoint to its last. `checkpoints` are in the order of time. Returns
/// `None` unless each of so many `journals` has a whole period.
pub(super) fn whole_periods(checkpoints: &[Checkpoint], journals: usize) -> Option<WholePeriods> {
    let mut by_journal = BTreeMap::<_, Vec<_>>::new();
    for checkpoint in checkpoints {
        by_journal
            .entry(&checkpoint.journal)
            .or_default()
            .push(checkpoint);
    }
    let mut sum = WholePeriods {
        count: 0,
        puts: 0,
        puts_per_second: 0.0,
    };
    for own in by_journal.values() {
        let [first, .., last] = own.as_slice() else {
            return None;
        };
        let (puts, time) = (
            last.puts - first.puts,
            last.since_start.checked_sub(first.since_start)?,
        );
        sum.count += own.len() - 1;
        sum.puts += puts;
        sum.puts_per_second += float(puts) / time.as_secs_f64();
    }
    (by_journal.len() == journals).then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoints(all: &[(&str, u64, u64)]) -> Vec<Checkpoint> {
        let checkpoint = |&(journal, seconds, puts): &(&str, u64, u64)| Checkpoint {
            journal: journal.to_owned(),
            since_start: Duration::from_secs(seconds),
            puts,
        };
        all.iter().map(checkpoint).collect()
    }

    #[test]
    fn each_journal_counts_from_its_first_checkpoint_to_its_last() {
        let all = [
            ("a", 5, 9_000),
            ("b", 40, 70),
            ("a", 55, 9_900),
            ("b", 80, 470),
            ("a", 105, 11_000),
        ];
        let periods = whole_periods(&checkpoints(&all), 2).unwrap();
        assert_eq!((periods.count, periods.puts), (3, 2_400));
        assert_eq!(periods.puts_per_second.to_string(), "30");
    }

    #[test]
    fn a_journal_without_a_whole_period_leaves_no_result() {
        let all = checkpoints(&[("a", 5, 100), ("a", 55, 700), ("b", 60, 70)]);
        assert!(whole_periods(&all[..2], 1).is_some());
        assert!(whole_periods(&all[..2], 2).is_none());
        assert!(whole_periods(&all, 2).is_none());
    }
}
