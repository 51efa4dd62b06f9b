//! Checks that no acknowledged event is lost, and that none has two Observations. Pure.
//!
//! Each check says how many things it looked at: a check that looked at nothing proves nothing.

use std::collections::BTreeMap;

use zen_fabric::journal::Tally;

use crate::ledger::{Dedup, Entry, Ledger};

/// Maximum number of violations of a rule that are described. All are counted.
const DESCRIBED: usize = 10;

/// Result of checking one rule, such as "no event is lost".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checked {
    /// The rule in a few words.
    pub rule: String,
    /// Number of cases, such as events, in which the rule was checked.
    pub looked_at: usize,
    /// Number of cases that violate the rule.
    pub violations: usize,
    /// Descriptions of the first cases that violate the rule.
    pub examples: Vec<String>,
}

impl Checked {
    #[must_use]
    pub fn new(rule: impl Into<String>) -> Self {
        Self {
            rule: rule.into(),
            ..Self::default()
        }
    }

    /// Counts one case. `wrong` describes how it violates the rule; `None` if it does not.
    pub fn count_case(&mut self, wrong: Option<String>) {
        self.looked_at += 1;
        if let Some(wrong) = wrong {
            self.violations += 1;
            if self.examples.len() < DESCRIBED {
                self.examples.push(wrong);
            }
        }
    }

    /// Describes in one line how often the rule is broken, with examples.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut text = format!("{} of {} against it", self.violations, self.looked_at);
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
pub struct Counted {
    /// Number of Observations of each event, by the event's number. Has only the events of Ingestors that make one
    /// Observation of every event.
    pub by_number: BTreeMap<u64, u32>,
    /// For Ingestors whose Observations count many events each: the sum of these counts, by the Ingestor's name.
    pub sums: BTreeMap<String, u64>,
    /// Number of Observations of events that this test has not sent.
    pub foreign: u64,
}

impl Counted {
    /// Returns how many of these acknowledged events have no Observation.
    pub fn lost(&self, acknowledged: impl IntoIterator<Item = u64>) -> usize {
        let all = acknowledged.into_iter();
        all.filter(|number| !self.by_number.contains_key(number))
            .count()
    }

    /// Returns how many events have several Observations.
    #[must_use]
    pub fn doubled(&self) -> usize {
        self.by_number.values().filter(|many| **many > 1).count()
    }
}

/// Compares the events that were sent with the Observations at the end.
#[must_use]
pub fn judge(ledger: &Ledger, counted: &Counted) -> Vec<Checked> {
    vec![
        lost(ledger, counted),
        doubled(ledger, counted),
        sums(ledger, counted),
    ]
}

fn lost(ledger: &Ledger, counted: &Counted) -> Checked {
    let mut checked = Checked::new("no acknowledged event is lost");
    for (number, entry) in ledger.since(0) {
        let key = ledger.keys.get(entry.key);
        let Some(key) = key.filter(|key| key.dedup == Dedup::Each) else {
            continue;
        };
        if entry.acknowledged.is_some() {
            let missing = counted.lost([number]) > 0;
            checked.count_case(missing.then(|| format!("event {number} of {}", key.name)));
        }
    }
    checked
}

fn doubled(ledger: &Ledger, counted: &Counted) -> Checked {
    let mut checked = Checked::new("every event has exactly one Observation");
    for (number, objects) in &counted.by_number {
        let wrong = if *number >= ledger.sent() {
            Some(format!("event {number} was never sent"))
        } else {
            (*objects != 1).then(|| format!("event {number} has {objects}"))
        };
        checked.count_case(wrong);
    }
    let foreign = counted.foreign;
    if foreign > 0 {
        checked.count_case(Some(format!("{foreign} are of no event of this run")));
    }
    checked
}

/// Checks that the count of each aggregate (an Observation of many events) is at least the number of acknowledged
/// events and at most the number of sent ones.
fn sums(ledger: &Ledger, counted: &Counted) -> Checked {
    let mut checked = Checked::new("aggregates count each acknowledged event once");
    for (place, key) in ledger.keys.iter().enumerate() {
        if key.dedup == Dedup::Sums {
            let count = counted.sums.get(&key.name).copied().unwrap_or_default();
            checked.count_case(outside(
                ledger,
                place,
                &format!("{} counts", key.name),
                count,
            ));
        }
    }
    checked
}

/// Checks invariant I9: the event counters of the gateways' journals agree with each other and with the sent
/// events. `tallies` has them summed over all gateways, by the Ingestor's UID.
#[must_use]
pub fn tallies(ledger: &Ledger, tallies: &BTreeMap<String, Tally>) -> Checked {
    let mut checked =
        Checked::new("I9: accepted = ends + backlog, and accepted is what was acknowledged");
    for (place, key) in ledger.keys.iter().enumerate() {
        let tally = tallies.get(&key.uid).copied().unwrap_or_default();
        let accepted = tally.requests + tally.replays;
        let ends = tally.observed + tally.filtered + tally.deduplicated + tally.dead_lettered;
        let name = &key.name;
        let wrong = if accepted != ends + tally.damaged + tally.backlog {
            Some(format!("{name}: the sum is wrong: {tally:?}"))
        } else if key.dedup == Dedup::Each && tally.observed + tally.backlog != accepted {
            Some(format!("{name}: observed {} of {accepted}", tally.observed))
        } else {
            outside(ledger, place, &format!("{name} accepted"), accepted)
        };
        checked.count_case(wrong);
    }
    checked
}

/// Describes a count that is below the number of an Ingestor's acknowledged events, or above that of its sent ones.
fn outside(ledger: &Ledger, key: usize, what: &str, count: u64) -> Option<String> {
    let of_key = |(_, entry): &(u64, &Entry)| entry.key == key;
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
    use crate::{clock::At, ledger::Key};

    /// Returns a record of four sent events to two Ingestors: 0 and 2 to `each`, 1 and 3 to `sum`. Event 3 was not
    /// acknowledged.
    fn ledger() -> Ledger {
        let key = |name: &str, dedup| Key {
            name: name.to_owned(),
            uid: format!("uid-{name}"),
            dedup,
        };
        let mut ledger = Ledger::new(vec![key("each", Dedup::Each), key("sum", Dedup::Sums)]);
        for _ in 0..4 {
            ledger.send(At(1));
        }
        for number in 0..3 {
            ledger.answer(number, At(2), None);
        }
        ledger
    }

    fn counted() -> Counted {
        Counted {
            by_number: BTreeMap::from([(0, 1), (2, 1)]),
            sums: BTreeMap::from([("sum".to_owned(), 2)]),
            foreign: 0,
        }
    }

    /// Returns the number of violations of each rule after `plant` has changed what is stored.
    fn violations(plant: impl FnOnce(&mut Counted)) -> Vec<usize> {
        let mut counted = counted();
        plant(&mut counted);
        let checks = judge(&ledger(), &counted);
        checks.iter().map(|checked| checked.violations).collect()
    }

    #[test]
    fn whole_books_balance() {
        assert_eq!(violations(|_| {}), [0, 0, 0]);
    }

    #[test]
    fn planted_loss_is_found() {
        let lose = |counted: &mut Counted| counted.by_number.retain(|number, _| *number != 2);
        assert_eq!(violations(lose), [1, 0, 0]);
        let lose = |counted: &mut Counted| counted.sums.clear();
        assert_eq!(violations(lose), [0, 0, 1]);
    }

    #[test]
    fn planted_double_is_found() {
        let double = |counted: &mut Counted| counted.by_number.extend([(2, 2)]);
        assert_eq!(violations(double), [0, 1, 0]);
        let double = |counted: &mut Counted| counted.sums.extend([("sum".to_owned(), 3)]);
        assert_eq!(violations(double), [0, 0, 1]);
        let strange = |counted: &mut Counted| {
            counted.by_number.insert(8, 1);
            counted.foreign = 1;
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
        for wrong in [tally(2, 1, 0), tally(2, 1, 1), tally(3, 3, 0)] {
            assert_eq!(with(wrong), 1, "{wrong:?}");
        }
    }
}
