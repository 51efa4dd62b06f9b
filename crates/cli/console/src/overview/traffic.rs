//! Adds up the traffic of all journals on one axis. It does no I/O.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Choice, objects::Objects};
use operate::traffic::Traffic;

const MINUTE_MS: i64 = 60_000;

/// Journals that have started within this time of the first count as having started together.
const TOGETHER_MS: i64 = MINUTE_MS;

#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(super) enum Range {
    #[default]
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "24h")]
    Day,
}

impl Range {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Hour => "1h",
            Self::Day => "24h",
        }
    }

    /// Returns the number of periods, and the length of one in milliseconds.
    const fn periods(self) -> (u8, i64) {
        match self {
            Self::Hour => (60, MINUTE_MS),
            Self::Day => (24, 60 * MINUTE_MS),
        }
    }
}

/// Successes and failures in each period, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Series {
    good: Vec<u64>,
    bad: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct QueueCounts {
    pub(super) attempts: Series,
    pub(super) waiting: u64,
    pub(super) dead_letters: u64,
}

/// The counts of the journals that have answered.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// `None`: no journal has answered.
    pub(super) axis: Option<Axis>,
    /// The keys are names of Ingestors.
    pub(super) requests: BTreeMap<String, Series>,
    /// The outer keys are names of Ingestors, and the inner ones of their Destinations.
    pub(super) queues: BTreeMap<String, BTreeMap<String, QueueCounts>>,
    pub(super) has_silent: bool,
    /// True if only the journals of the gateway that serves the page were asked.
    pub(super) is_one_gateway: bool,
}

/// Times are Unix time in milliseconds.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Axis {
    start: i64,
    step: i64,
    length: u8,
    /// No journal has counts from before this time.
    since: i64,
    /// The journals that lack counts which others have.
    late: Vec<LateJournal>,
    /// The journals whose gateway had no memory for some counts.
    out_of_memory: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
struct LateJournal {
    journal: String,
    since: Timestamp,
}

#[derive(Debug, Serialize)]
pub(super) struct Charts {
    axis: Axis,
    requests: Series,
    attempts: Series,
}

impl Series {
    fn zeros(length: u8) -> Self {
        let zeros = vec![0; length.into()];
        Self {
            good: zeros.clone(),
            bad: zeros,
        }
    }

    /// Adds counts without their first `lag` periods.
    fn add<T: Copy + Into<u64>>(&mut self, good: &[T], bad: &[T], lag: usize) {
        for (sums, counts) in [(&mut self.good, good), (&mut self.bad, bad)] {
            sums.resize(sums.len().max(counts.len()), 0);
            for (sum, count) in sums.iter_mut().zip(counts.iter().skip(lag)) {
                *sum += (*count).into();
            }
        }
    }

    pub(super) fn good(&self) -> u64 {
        self.good.iter().sum()
    }

    pub(super) fn bad(&self) -> u64 {
        self.bad.iter().sum()
    }
}

impl Axis {
    fn of(answers: &[(String, Traffic)], range: Range) -> Option<Self> {
        let (length, step) = range.periods();
        let until = answers
            .iter()
            .map(|(_, it)| it.until)
            .max()?
            .as_millisecond();
        let since = answers
            .iter()
            .map(|(_, it)| it.since)
            .min()?
            .as_millisecond();
        let start = until - step * i64::from(length);
        let is_late = |it: &Traffic| it.since.as_millisecond() > start.max(since + TOGETHER_MS);
        let late = answers.iter().filter(|(_, it)| is_late(it));
        let late = late.map(|(journal, it)| LateJournal {
            journal: journal.clone(),
            since: it.since,
        });
        let out_of_memory = answers.iter().filter(|(_, it)| it.incomplete);
        Some(Self {
            start,
            step,
            length,
            since,
            late: late.collect(),
            out_of_memory: out_of_memory.map(|(journal, _)| journal.clone()).collect(),
        })
    }

    /// Returns by how many periods an answer ends before this axis: one may end between two answers.
    fn lag_of(&self, traffic: &Traffic) -> usize {
        let periods = (traffic.until.as_millisecond() - self.start) / self.step;
        usize::try_from(i64::from(self.length) - periods).unwrap_or_default()
    }
}

impl Counts {
    /// Takes each journal's name and answer.
    pub(super) fn merge(answers: Vec<(String, Traffic)>, range: Range) -> Self {
        let mut counts = Self::default();
        let Some(axis) = Axis::of(&answers, range) else {
            return counts;
        };
        for (_, traffic) in answers {
            let lag = axis.lag_of(&traffic);
            for requests in traffic.ingestors {
                let sums = counts.requests.entry(requests.name).or_default();
                sums.add(&requests.accepted, &requests.refused, lag);
            }
            for queue in traffic.destinations {
                let of_ingestor = counts.queues.entry(queue.ingestor).or_default();
                let sums = of_ingestor.entry(queue.name).or_default();
                sums.attempts.add(&queue.sent, &queue.failed, lag);
                sums.waiting += queue.waiting;
                sums.dead_letters += queue.dead_letters;
            }
        }
        counts.axis = Some(axis);
        counts
    }

    pub(super) const fn has_answer(&self) -> bool {
        self.axis.is_some()
    }

    pub(super) fn charts(&self, choice: &Choice, objects: &Objects) -> Option<Charts> {
        let axis = self.axis.clone()?;
        let (mut requests, mut attempts) = (Series::zeros(axis.length), Series::zeros(axis.length));
        let is_chosen =
            |chosen: &Option<String>, name: &str| chosen.as_ref().is_none_or(|it| it == name);
        for (ingestor, series) in &self.requests {
            if is_chosen(&choice.ingestor, ingestor) {
                requests.add(&series.good, &series.bad, 0);
            }
        }
        // The journals count nothing for a Destination that gets notifications.
        let is_notified =
            |name: &String| objects.destination(name).is_some_and(|it| it.is_notified);
        let destination = choice.destination.clone().filter(|it| !is_notified(it));
        for (ingestor, queues) in &self.queues {
            for (name, queue) in queues {
                let is_wanted =
                    is_chosen(&choice.ingestor, ingestor) && is_chosen(&destination, name);
                if is_wanted && objects.is_delivering(ingestor, name) {
                    attempts.add(&queue.attempts.good, &queue.attempts.bad, 0);
                }
            }
        }
        Some(Charts {
            axis,
            requests,
            attempts,
        })
    }
}

#[cfg(test)]
mod tests {
    use operate::traffic::Requests;

    use super::*;

    const HOUR_MS: i64 = 60 * MINUTE_MS;

    /// Returns the answer of a journal that has accepted 14 requests in its last period.
    fn answer(name: &str, range: Range, since: i64, until: i64) -> (String, Traffic) {
        let refused = vec![0; range.periods().0.into()];
        let mut accepted = refused.clone();
        *accepted.last_mut().unwrap() = 14;
        let name_of_ingestor = "stripe".to_owned();
        let traffic = Traffic {
            since: Timestamp::from_millisecond(since).unwrap(),
            until: Timestamp::from_millisecond(until).unwrap(),
            ingestors: vec![Requests {
                name: name_of_ingestor,
                accepted,
                refused,
            }],
            ..Traffic::default()
        };
        (name.to_owned(), traffic)
    }

    #[test]
    fn a_minute_may_end_between_two_answers() {
        let answers = [HOUR_MS, HOUR_MS + MINUTE_MS, HOUR_MS + MINUTE_MS];
        let answers = answers.map(|until| answer("gateway", Range::Hour, 0, until));
        let counts = Counts::merge(answers.into(), Range::Hour);
        assert_eq!(counts.requests["stripe"].good[57..], [0, 14, 28]);
    }

    #[test]
    fn a_restart_is_named_in_both_ranges_until_it_leaves_them() {
        for (range, until, expected) in [
            (Range::Hour, HOUR_MS, vec!["restarted"]),
            (Range::Day, HOUR_MS, vec!["restarted"]),
            (Range::Hour, 2 * HOUR_MS, vec![]),
        ] {
            let starts = [
                ("first", 0),
                ("second", 5_000),
                ("restarted", 20 * MINUTE_MS),
            ];
            let answers = starts.map(|(name, since)| answer(name, range, since, until));
            let late = Counts::merge(answers.into(), range).axis.unwrap().late;
            assert_eq!(Vec::from_iter(late.iter().map(|it| &it.journal)), expected);
        }
    }
}
