//! Results of benchmarks and chaos scenarios, and their goals.

mod identity;
mod page;

use std::collections::BTreeMap;

use ops::samples::Samples;
use serde::{Deserialize, Serialize};

pub use self::{
    identity::Identity,
    page::{Headline, Report},
};
use crate::{error::Result, judge::RuleCheck, program};

/// The p99 of fewer samples is only their maximum, so a result shows their range instead.
const SAMPLES_FOR_P99: usize = 100;

/// Result of a measurement, as it is kept for the report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measured {
    /// Name of the bench or scenario, which mostly is its name on the command line.
    pub row: String,
    pub what: String,
    /// Goal in words; empty if there is none.
    pub bar: String,
    pub result: String,
    /// True if the goal is met, false if not; `None` if there is no goal, or too little was measured to say.
    pub met: Option<bool>,
    /// Additional figures, as pairs of name and value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<(String, String)>,
}

/// The results of a benchmark so far. Each is printed as it is added, so a run that fails or is stopped has shown it.
#[derive(Debug, Default)]
pub struct Results(Vec<Measured>);

impl Results {
    pub fn add(&mut self, results: impl IntoIterator<Item = Measured>) -> Result<()> {
        for measured in results {
            program::print(&measured.lines())?;
            self.0.push(measured);
        }
        Ok(())
    }

    pub fn all(&self) -> &[Measured] {
        &self.0
    }
}

/// Goal for measured values. All limits that are set must hold.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Bar {
    pub p50: Option<f64>,
    pub p95: Option<f64>,
    pub p99: Option<f64>,
    pub max: Option<f64>,
    pub min: Option<f64>,
    /// Minimum number of values that can show that the goal is met. With fewer, bad values still show that it is
    /// missed, but good ones prove nothing.
    pub count: Option<usize>,
}

impl Bar {
    /// No goal.
    pub const NONE: Self = Self {
        p50: None,
        p95: None,
        p99: None,
        max: None,
        min: None,
        count: None,
    };

    /// All values are at most `value`.
    #[must_use]
    pub const fn max(value: f64) -> Self {
        Self {
            max: Some(value),
            ..Self::NONE
        }
    }

    /// All values are at least `value`.
    #[must_use]
    pub const fn min(value: f64) -> Self {
        Self {
            min: Some(value),
            ..Self::NONE
        }
    }

    /// The 95th percentile is at most `value`.
    #[must_use]
    pub const fn p95(value: f64) -> Self {
        Self {
            p95: Some(value),
            ..Self::NONE
        }
    }

    /// The 99th percentile is at most `value`.
    #[must_use]
    pub const fn p99(value: f64) -> Self {
        Self {
            p99: Some(value),
            ..Self::NONE
        }
    }

    /// Adds a limit for the median.
    #[must_use]
    pub const fn and_p50(self, value: f64) -> Self {
        Self {
            p50: Some(value),
            ..self
        }
    }

    /// Adds a condition: at least `count` values must have been measured.
    #[must_use]
    pub const fn with_min_count(self, count: usize) -> Self {
        Self {
            count: Some(count),
            ..self
        }
    }

    /// Returns whether these values meet the goal; `None` if there is no goal, or there are too few values to say.
    fn met(&self, samples: &Samples) -> Option<bool> {
        if *self == Self::NONE {
            return None;
        }
        let Some(figures) = samples.summary() else {
            return Some(false);
        };
        let within = |limit: Option<f64>, value: f64| limit.is_none_or(|limit| value <= limit);
        let is_within = within(self.p50, figures.p50)
            && within(self.p95, percentile(samples, 95))
            && within(self.p99, figures.p99)
            && within(self.max, figures.max)
            && self.min.is_none_or(|least| figures.min >= least);
        let enough = self.count.is_none_or(|count| figures.count >= count);
        (enough || !is_within).then_some(is_within)
    }

    fn text(&self, unit: &str) -> String {
        let limits = [
            ("p50 ≤", self.p50),
            ("p95 ≤", self.p95),
            ("p99 ≤", self.p99),
            ("≤", self.max),
            ("≥", self.min),
        ];
        let limits = limits.into_iter().filter_map(|(sign, limit)| {
            let text = format!("{sign} {} {unit}", format_number(limit?));
            Some(text.trim_end().to_owned())
        });
        let count = self.count.map(|count| format!("n ≥ {count}"));
        limits.chain(count).collect::<Vec<_>>().join(", ")
    }
}

impl Measured {
    /// Creates the result for measured values with a goal.
    #[must_use]
    pub fn from_samples(row: &str, what: &str, unit: &str, samples: &Samples, bar: &Bar) -> Self {
        let p95 = match bar.p95 {
            Some(_) => format!("p95 {}, ", format_number(percentile(samples, 95))),
            None => String::new(),
        };
        let result = match samples.summary() {
            None => "nothing".to_owned(),
            Some(one) if one.count == 1 => format!("{} {unit}", format_number(one.max)),
            Some(few) if few.count < SAMPLES_FOR_P99 => format!(
                "p50 {}, {p95}range {} to {} {unit} (n = {})",
                format_number(few.p50),
                format_number(few.min),
                format_number(few.max),
                few.count
            ),
            Some(all) => format!(
                "p50 {}, {p95}p99 {}, max {} {unit} (n = {})",
                format_number(all.p50),
                format_number(all.p99),
                format_number(all.max),
                all.count
            ),
        };
        Self {
            row: row.to_owned(),
            what: what.to_owned(),
            bar: bar.text(unit),
            result: result.trim_end().to_owned(),
            met: bar.met(samples),
            details: Vec::new(),
        }
    }

    /// Creates the result for one measured value with a goal.
    #[must_use]
    pub fn from_value(row: &str, what: &str, unit: &str, value: f64, bar: &Bar) -> Self {
        Self::from_samples(row, what, unit, &[value].into_iter().collect(), bar)
    }

    /// Creates the result for a ratio that was measured once in each of several alternating rounds. Their median is
    /// held against the goal.
    #[must_use]
    pub fn from_rounds(row: &str, what: &str, ratios: &[f64], bar: &Bar) -> Self {
        let ratios: Samples = ratios.iter().copied().collect();
        let mut measured = Self::from_value(row, what, "×", percentile(&ratios, 50), bar);
        if let Some(all) = ratios.summary() {
            let [min, max] = [all.min, all.max].map(format_number);
            let (median, rounds) = (measured.result, all.count);
            measured.result = format!("{median} ({min} to {max} in {rounds} rounds)");
        }
        measured
    }

    /// Adds a figure that explains the result.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        self.details.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds the condition that no event had an error, such as an answer other than 202, and lists the errors.
    #[must_use]
    pub fn without_errors(mut self, errors: &BTreeMap<String, u64>) -> Self {
        self.met = self.met.map(|met| met && errors.is_empty());
        let errors = errors
            .iter()
            .map(|(what, count)| format!("{count} × {what}"));
        let errors: Vec<String> = errors.collect();
        self.with(
            "errors",
            if errors.is_empty() {
                "none".to_owned()
            } else {
                errors.join(", ")
            },
        )
    }

    /// Adds the condition that all rules hold, and lists those that don't.
    #[must_use]
    pub fn with_checks(mut self, checks: &[RuleCheck]) -> Self {
        for broken in checks.iter().filter(|checked| !checked.holds()) {
            self.met = Some(false);
            self = self.with(&broken.rule, broken.summary());
        }
        self
    }

    /// Creates the result for rules that must hold.
    #[must_use]
    pub fn rules(row: &str, checks: &[RuleCheck]) -> Self {
        let passed = checks.iter().filter(|checked| checked.holds()).count();
        let detail = |checked: &RuleCheck| (checked.rule.clone(), checked.summary());
        Self {
            row: row.to_owned(),
            what: "checks at the end".to_owned(),
            bar: "all pass".to_owned(),
            result: format!("{passed} of {} checks pass", checks.len()),
            met: Some(passed == checks.len()),
            details: checks.iter().map(detail).collect(),
        }
    }

    /// Returns the result with its details as lines for people.
    #[must_use]
    pub fn lines(&self) -> String {
        let verdict = match self.met {
            Some(true) => ", met",
            Some(false) => ", NOT MET",
            None => "",
        };
        let mut text = format!("{}: {}: {}", self.row, self.what, self.result);
        if !self.bar.is_empty() {
            text = format!("{text} ({}{verdict})", self.bar);
        }
        for (name, value) in &self.details {
            text = format!("{text}\n  {name}: {value}");
        }
        text
    }
}

/// Returns the smallest value that at least `percent` of all values don't exceed; 0 if there are no values.
#[must_use]
pub fn percentile(samples: &Samples, percent: usize) -> f64 {
    let mut sorted: Vec<f64> = samples.values().collect();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or_default()
}

/// Formats a value with about three digits. More would not be repeatable on a shared machine.
#[must_use]
pub fn format_number(value: f64) -> String {
    if value.abs() >= 100.0 || value.fract() == 0.0 {
        format!("{value:.0}")
    } else if value.abs() >= 10.0 {
        format!("{value:.1}")
    } else {
        format!("{value:.2}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn met(values: &[f64], bar: Bar) -> Option<bool> {
        Measured::from_samples("", "", "ms", &values.iter().copied().collect(), &bar).met
    }

    #[test]
    fn few_values_show_their_range_and_no_p99() {
        let result = |count: u32| {
            let samples = (1..=count).map(f64::from).collect();
            Measured::from_samples("", "", "ms", &samples, &Bar::NONE).result
        };
        assert_eq!(result(1), "1 ms");
        assert_eq!(result(99), "p50 50, range 1 to 99 ms (n = 99)");
        assert_eq!(result(100), "p50 50, p99 99, max 100 ms (n = 100)");
    }

    #[test]
    fn few_values_can_miss_a_goal_and_not_meet_it() {
        let bar = Bar::p99(20.0).and_p50(10.0).with_min_count(3);
        assert_eq!(met(&[9.0, 10.0, 20.0], bar), Some(true));
        assert_eq!(met(&[9.0, 20.0], bar), None);
        assert_eq!(met(&[9.0, 21.0], bar), Some(false));
        assert_eq!(met(&[], bar), Some(false));
        assert_eq!(met(&[3.0], Bar::min(3.0)), Some(true));
        assert_eq!(met(&[3.0], Bar::max(2.0)), Some(false));
        assert_eq!(met(&[3.0], Bar::NONE), None);
        assert_eq!(bar.text("ms"), "p50 ≤ 10 ms, p99 ≤ 20 ms, n ≥ 3");
    }
}
