//! Measures and checks while a scenario runs.

use std::{fmt::Display, io::Write as _, time::Duration};

use harness::{
    clock::{Moment, millis},
    judge::{NONE_DOUBLED, NONE_LOST, RuleCheck},
    report::{Bar, Measured},
};
use ops::samples::Samples;

use crate::check::NONE_STALE;

/// Values and checks of one scenario.
#[derive(Clone, Debug)]
pub struct Figures {
    scenario: String,
    start: Moment,
    samples: Vec<(String, Samples)>,
    pub measured: Vec<Measured>,
    pub checks: Vec<RuleCheck>,
}

impl Figures {
    #[must_use]
    pub fn new(scenario: &str) -> Self {
        Self {
            scenario: scenario.to_owned(),
            start: Moment::now(),
            samples: Vec::new(),
            measured: Vec::new(),
            checks: Vec::new(),
        }
    }

    /// Prints an action of the scenario with the time since its beginning.
    pub fn note(&self, what: impl Display) {
        let seconds = self.start.elapsed().as_secs_f64();
        let line = format!("{seconds:>7.1} s  {}: {what}", self.scenario);
        // This fails where nobody reads standard error.
        drop(writeln!(std::io::stderr(), "{line}"));
    }

    /// Adds measured values. [`Figures::goal`] evaluates them.
    pub fn add(&mut self, what: &str, values: impl IntoIterator<Item = f64>) {
        let existing = self.samples.iter_mut().find(|(name, _)| name == what);
        if let Some((_, samples)) = existing {
            samples.extend(values);
        } else {
            let samples = values.into_iter().collect();
            self.samples.push((what.to_owned(), samples));
        }
    }

    /// Adds a measured duration in milliseconds.
    pub fn add_time(&mut self, what: &str, took: Duration) {
        self.add(what, [millis(took)]);
    }

    /// Adds a measured number of things.
    pub fn add_count(&mut self, what: &str, count: usize) {
        self.add(what, [float(count)]);
    }

    /// Says which goal the values have that were measured under a name, and prints them at once. The last word counts.
    pub fn goal(&mut self, what: &str, unit: &str, bar: Bar) {
        let found = self.samples.iter().find(|(name, _)| name == what);
        let samples = found.map(|(_, samples)| samples.clone());
        let samples = samples.unwrap_or_default();
        let measured = Measured::from_samples(&self.scenario, what, unit, &samples, &bar);
        self.note(format!("{what}: {}", measured.result));
        self.measured.retain(|earlier| earlier.what != what);
        self.measured.push(measured);
    }

    /// Sets a goal that doesn't depend on the machine's speed. It is a check too, so it counts in a short run.
    pub fn require(&mut self, what: &str, unit: &str, bar: Bar) {
        self.goal(what, unit, bar);
        let missed = self.measured.last().filter(|it| it.met == Some(false));
        self.check(what, missed.map(|it| it.result.clone()));
    }

    /// Checks a rule in one more case. `violation` describes how it is broken; `None` if it holds.
    pub fn check(&mut self, rule: &str, violation: Option<String>) {
        let mut existing = self.checks.iter_mut();
        if let Some(checked) = existing.find(|checked| checked.rule == rule) {
            return checked.count_case(violation);
        }
        let mut checked = RuleCheck::new(rule);
        checked.count_case(violation);
        self.checks.push(checked);
    }

    /// Takes over the results of another run of the scenario. The cases of a rule that both have checked add up.
    pub fn merge(&mut self, other: Self) {
        self.measured.extend(other.measured);
        for check in other.checks {
            match self.checks.iter_mut().find(|own| own.rule == check.rule) {
                Some(own) => {
                    own.cases += check.cases;
                    own.violations += check.violations;
                    own.examples.extend(check.examples);
                }
                None => self.checks.push(check),
            }
        }
    }

    /// Returns all results for the report.
    #[must_use]
    pub fn results(&self) -> Vec<Measured> {
        let mut rules = Measured::rules(&self.scenario, &self.checks);
        let sum = |rule: &str, count: fn(&RuleCheck) -> usize| -> usize {
            let checks = self.checks.iter().filter(|check| check.rule == rule);
            checks.map(count).sum()
        };
        if let events @ 1.. = sum(NONE_LOST, |check| check.cases) {
            let [lost, doubled, stale] = [NONE_LOST, NONE_DOUBLED, NONE_STALE]
                .map(|rule| sum(rule, |check| check.violations));
            rules.result = format!(
                "{}; of {events} acknowledged events, {lost} lost and {doubled} with a second Observation",
                rules.result
            );
            if self.checks.iter().any(|check| check.rule == NONE_STALE) {
                rules.result = format!("{}; {stale} stale writes", rules.result);
            }
        }
        self.measured.iter().cloned().chain([rules]).collect()
    }
}

/// Converts a number of things to a float, which represents it exactly.
#[must_use]
pub fn float(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}
