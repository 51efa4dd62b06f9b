//! Checks that no acknowledged event is lost, and that none has two Observations. Pure.
//!
//! Each check says how many things it looked at: a check that looked at nothing proves nothing.

use std::collections::BTreeMap;

use journal::Tally;

use crate::ledger::{Dedup, Entry, Ledger};

/// Maximum number of violations of a rule that are described. All are counted.
const MAX_EXAMPLES: usize = 10;

pub const NONE_LOST: &str = "no acknowledged event is lost";
pub const NONE_DOUBLED: &str = "every event has exactly one Observation";

/// Result of checking one rule, such as "no event is lost".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleCheck {
    /// The rule in a few words.
    pub rule: String,
    /// Number of cases, such as events, in which the rule was checked.
    pub cases: usize,
    /// Number of cases that violate the rule.
    pub violations: usize,
    /// Descriptions of the first cases that violate the rule.
    pub examples: Vec<String>,
}

impl RuleCheck {
    #[must_use]
    pub fn new(rule: impl Into<String>) -> Self {
        Self {
            rule: rule.into(),
            ..Self::default()
        }
    }

    /// Counts one case. `violation` describes how it violates the rule; `None` if it does not.
    pub fn count_case(&mut self, violation: Option<String>) {
        self.cases += 1;
        if let Some(violation) = violation {
            self.violations += 1;
            if self.examples.len() < MAX_EXAMPLES {
                self.examples.push(violation);
            }
        }
    }

    /// Describes in one line how often the rule is broken, with examples.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut text = format!("failed in {} of {} cases", self.violations, self.cases);
        for example in &self.examples {
            text = format!("{text}; {}", example.lines().next().unwrap_or_default());
        }
        text
    }

    /// Returns whether the rule holds in all cases.
    #[must_use]
    pub const fn holds(&self) -> bool {
        self.violations == 0
    }
}

/// Number of Observations in the API server at the end of a test. They come from a list, so a gap in a watch can't
/// distort them.
#[derive(Clone, Debug, Default)]
pub struct ObservationCounts {
    /// Number of Observations of each event, by the event's number. Has only the events of Ingestors that make one
    /// Observation of every event.
    pub by_number: BTreeMap<u64, u32>,
    /// For Ingestors whose Observations count many events each: the sum of these counts, by the Ingestor's name.
    pub sums: BTreeMap<String, u64>,
    /// Number of Observations of events that this test has not sent.
    pub foreign: u64,
}

impl ObservationCounts {
    /// Returns how many of these acknowledged events have no Observation.
    pub fn lost(&self, acknowledged: impl IntoIterator<Item = u64>) -> usize {
        let all = acknowledged.into_iter();
        all.filter(|number| !self.by_number.contains_key(number))
            .count()
    }

    /// Returns how many events have several Observations.
    #[must_use]
    pub fn doubled(&self) -> usize {
        self.by_number.values().filter(|count| **count > 1).count()
    }
}

/// Compares the events that were sent with the Observations at the end.
#[must_use]
pub fn judge(ledger: &Ledger, counts: &ObservationCounts) -> Vec<RuleCheck> {
    vec![
        lost(ledger, counts),
        doubled(ledger, counts),
        sums(ledger, counts),
    ]
}

fn lost(ledger: &Ledger, counts: &ObservationCounts) -> RuleCheck {
    let mut check = RuleCheck::new(NONE_LOST);
    for (number, entry) in ledger.since(0) {
        let key = ledger.targets.get(entry.target);
        let Some(key) = key.filter(|key| key.dedup == Dedup::PerEvent) else {
            continue;
        };
        if entry.acknowledged.is_some() {
            let missing = counts.lost([number]) > 0;
            check.count_case(missing.then(|| format!("event {number} of {}", key.name)));
        }
    }
    check
}

fn doubled(ledger: &Ledger, counts: &ObservationCounts) -> RuleCheck {
    let mut check = RuleCheck::new(NONE_DOUBLED);
    for (number, objects) in &counts.by_number {
        let violation = if *number >= ledger.sent() {
            Some(format!("event {number} was never sent"))
        } else {
            (*objects != 1).then(|| format!("event {number} has {objects}"))
        };
        check.count_case(violation);
    }
    let foreign = counts.foreign;
    if foreign > 0 {
        check.count_case(Some(format!("{foreign} are of no event of this run")));
    }
    check
}

/// Checks that the count of each aggregate (an Observation of many events) is at least the number of acknowledged
/// events and at most the number of sent ones.
fn sums(ledger: &Ledger, counts: &ObservationCounts) -> RuleCheck {
    let mut check = RuleCheck::new("aggregates count each acknowledged event once");
    for (index, key) in ledger.targets.iter().enumerate() {
        if key.dedup == Dedup::Aggregate {
            let count = counts.sums.get(&key.name).copied().unwrap_or_default();
            check.count_case(out_of_range(
                ledger,
                index,
                &format!("{} counts", key.name),
                count,
            ));
        }
    }
    check
}

/// Checks invariant I9: the event counters of the gateways' journals agree with each other and with the sent
/// events. `tallies` has them summed over all gateways, by the Ingestor's UID.
#[must_use]
pub fn tallies(ledger: &Ledger, tallies: &BTreeMap<String, Tally>) -> RuleCheck {
    let mut check =
        RuleCheck::new("accepted = ends + backlog, and accepted is what was acknowledged");
    for (index, key) in ledger.targets.iter().enumerate() {
        let tally = tallies.get(&key.uid).copied().unwrap_or_default();
        let accepted = tally.requests + tally.replays;
        let ends = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
        let name = &key.name;
        let violation = if accepted != ends + tally.damaged + tally.backlog {
            Some(format!("{name}: the sum is wrong: {tally:?}"))
        } else if key.dedup == Dedup::PerEvent && tally.observed + tally.backlog != accepted {
            Some(format!("{name}: observed {} of {accepted}", tally.observed))
        } else {
            out_of_range(ledger, index, &format!("{name} accepted"), accepted)
        };
        check.count_case(violation);
    }
    check
}

/// Describes a count that is below the number of an Ingestor's acknowledged events, or above that of its sent ones.
fn out_of_range(ledger: &Ledger, key: usize, what: &str, count: u64) -> Option<String> {
    let of_key = |(_, entry): &(u64, &Entry)| entry.target == key;
    let (least, most) = ledger
        .since(0)
        .filter(of_key)
        .fold((0, 0), |(least, most), (_, entry)| {
            (least + u64::from(entry.acknowledged.is_some()), most + 1)
        });
    (count < least || count > most)
        .then(|| format!("{what} {count}, of {least} acknowledged and {most} sent"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{clock::Moment, ledger::Target};

    /// Returns a record of four sent events to two Ingestors: 0 and 2 to `each`, 1 and 3 to `sum`. Event 3 was not
    /// acknowledged.
    fn ledger() -> Ledger {
        let key = |name: &str, dedup| Target {
            name: name.to_owned(),
            uid: format!("uid-{name}"),
            dedup,
        };
        let mut ledger = Ledger::new(vec![
            key("each", Dedup::PerEvent),
            key("sum", Dedup::Aggregate),
        ]);
        for _ in 0..4 {
            ledger.send(Moment(1));
        }
        for number in 0..3 {
            ledger.answer(number, Moment(2), None);
        }
        ledger
    }

    fn counted() -> ObservationCounts {
        ObservationCounts {
            by_number: BTreeMap::from([(0, 1), (2, 1)]),
            sums: BTreeMap::from([("sum".to_owned(), 2)]),
            foreign: 0,
        }
    }

    /// Returns the number of violations of each rule after `plant` has changed what is stored.
    fn violations(plant: impl FnOnce(&mut ObservationCounts)) -> Vec<usize> {
        let mut counts = counted();
        plant(&mut counts);
        let checks = judge(&ledger(), &counts);
        checks.iter().map(|check| check.violations).collect()
    }

    #[test]
    fn whole_books_balance() {
        assert_eq!(violations(|_| {}), [0, 0, 0]);
    }

    #[test]
    fn planted_loss_is_found() {
        let lose =
            |counts: &mut ObservationCounts| counts.by_number.retain(|number, _| *number != 2);
        assert_eq!(violations(lose), [1, 0, 0]);
        let lose = |counts: &mut ObservationCounts| counts.sums.clear();
        assert_eq!(violations(lose), [0, 0, 1]);
    }

    #[test]
    fn planted_double_is_found() {
        let double = |counts: &mut ObservationCounts| counts.by_number.extend([(2, 2)]);
        assert_eq!(violations(double), [0, 1, 0]);
        let double = |counts: &mut ObservationCounts| counts.sums.extend([("sum".to_owned(), 3)]);
        assert_eq!(violations(double), [0, 0, 1]);
        let strange = |counts: &mut ObservationCounts| {
            counts.by_number.insert(8, 1);
            counts.foreign = 1;
        };
        assert_eq!(violations(strange), [0, 2, 0]);
    }

    #[test]
    fn wrong_counters_are_found() {
        let tally = |requests, observed, deduplicated| Tally {
            requests,
            observed,
            deduplicated,
            ..Tally::default()
        };
        let with = |each| {
            let all = [("uid-each", each), ("uid-sum", tally(2, 1, 1))];
            let all = all.map(|(uid, tally)| (uid.to_owned(), tally));
            tallies(&ledger(), &all.into()).violations
        };
        assert_eq!(with(tally(2, 2, 0)), 0);
        // An event without an end, one that was filtered, and one that nobody sent.
        for violation in [tally(2, 1, 0), tally(2, 1, 1), tally(3, 3, 0)] {
            assert_eq!(with(violation), 1, "{violation:?}");
        }
    }
}
