//! Turns samples of a gateway's counters into counts by minute and by hour, for the charts. It does no I/O.

use std::collections::HashMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use admin::history::OBSERVATIONS;
use api::decision::Identity;
use base::{IngestorUid, Millis};

/// Maximum number of Ingestors and queues that have counts: 8 MiB, at 1.4 KiB each. A namespace gets half.
const MAX_CHARTS: usize = (8 << 20) / size_of::<Chart>();

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Numbers of accepted and refused requests, and of successful and failed attempts.
pub(crate) type Counts<T> = [T; 4];

/// The counters of an Ingestor or of a forward queue at one moment. An Ingestor's attempts are for its Observations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    pub(crate) totals: Counts<u64>,
    /// Failed attempts since the previous sample that `totals` doesn't have.
    pub(crate) new_failures: u64,
    pub(crate) waiting: u64,
    pub(crate) dead_letters: u64,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(crate) enum Range {
    #[default]
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "24h")]
    Day,
}

/// The traffic of all Ingestors and queues since the gateway started.
#[derive(Debug)]
pub(crate) struct Traffic {
    since: Millis,
    /// `None`: there was no sample yet.
    sampled_at: Option<Millis>,
    by_id: HashMap<IngestorUid, Subject>,
}

#[derive(Debug)]
struct Subject {
    owner: Identity,
    last: Sample,
    /// `None`: nothing was counted within a day, or there was no room.
    chart: Option<Box<Chart>>,
    /// The last time at which there was no room for its counts.
    uncounted_at: Option<Millis>,
}

#[derive(Debug, Default)]
struct Chart {
    minutes: Ring<60, MINUTE_MS>,
    hours: Ring<24, HOUR_MS>,
}

/// Counts for the last `N` periods of `STEP` milliseconds.
#[derive(Debug)]
struct Ring<const N: usize, const STEP: i64> {
    /// Number of the last period that has counts, since the Unix epoch.
    newest: i64,
    /// The oldest first.
    counts: [Counts<u32>; N],
}

/// The answer of `GET traffic`. Each list of counts has the oldest period first.
#[derive(Debug, Serialize)]
pub(crate) struct Answer {
    /// The gateway's start. Earlier periods have no data.
    since: Timestamp,
    /// End of the last period, which is under way.
    until: Timestamp,
    ingestors: Vec<Requests>,
    destinations: Vec<Attempts>,
    /// True if the gateway had no memory for some of the counts.
    incomplete: bool,
}

#[derive(Debug, Serialize)]
struct Requests {
    name: String,
    accepted: Vec<u32>,
    refused: Vec<u32>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Attempts {
    ingestor: String,
    name: String,
    sent: Vec<u32>,
    failed: Vec<u32>,
    waiting: u64,
    dead_letters: u64,
}

impl Traffic {
    pub(crate) fn new(since: Millis) -> Self {
        Self {
            since,
            sampled_at: None,
            by_id: HashMap::new(),
        }
    }

    pub(crate) const fn sampled_at(&self) -> Option<Millis> {
        self.sampled_at
    }

    /// Counts what has happened since the previous samples, and forgets the ids that have none any more.
    pub(crate) fn add(
        &mut self,
        samples: Vec<(IngestorUid, Sample)>,
        owner_of: impl Fn(&IngestorUid) -> Option<Identity>,
        now: Millis,
    ) {
        // The journal's counters outlast a restart, so the first samples are only the baseline.
        let is_baseline = self.sampled_at.replace(now).is_none();
        let mut room = Room::left_by(self.by_id.values());
        let mut previous = std::mem::take(&mut self.by_id);
        for (id, sample) in samples {
            let known = previous.remove(&id);
            let Some(mut subject) = known.or_else(|| owner_of(&id).map(Subject::new)) else {
                continue;
            };
            if !is_baseline {
                subject.count(increase(&subject.last, &sample), &mut room, now);
            }
            subject.last = sample;
            self.by_id.insert(id, subject);
        }
    }

    /// Returns the traffic of the Ingestors that are wanted, and of their queues.
    pub(crate) fn answer(
        &self,
        is_wanted: impl Fn(&Identity) -> bool,
        range: Range,
        now: Millis,
    ) -> Answer {
        let (periods, step) = match range {
            Range::Hour => (60, MINUTE_MS),
            Range::Day => (24, HOUR_MS),
        };
        let until = (now.0.div_euclid(step) + 1) * step;
        let to_time = |millis| Timestamp::from_millisecond(millis).unwrap_or_default();
        let mut answer = Answer {
            since: to_time(self.since.0),
            until: to_time(until),
            ingestors: Vec::new(),
            destinations: Vec::new(),
            incomplete: false,
        };
        let no_counts = Chart::default();
        for (id, subject) in self.by_id.iter().filter(|(_, it)| is_wanted(&it.owner)) {
            let chart = subject.chart.as_deref().unwrap_or(&no_counts);
            let [accepted, refused, sent, failed] = match range {
                Range::Hour => chart.minutes.series(now),
                Range::Day => chart.hours.series(now),
            };
            let (ingestor, queue) = (&subject.owner.name, id.split_forward_queue());
            answer.incomplete |= subject.uncounted_at > Some(Millis(until - periods * step));
            answer.ingestors.extend(queue.is_none().then(|| Requests {
                name: ingestor.clone(),
                accepted,
                refused,
            }));
            answer.destinations.push(Attempts {
                ingestor: ingestor.clone(),
                name: queue.map_or(OBSERVATIONS, |(_, name)| name).to_owned(),
                sent,
                failed,
                waiting: subject.last.waiting,
                dead_letters: subject.last.dead_letters,
            });
        }
        answer
    }
}

fn increase(before: &Sample, after: &Sample) -> Counts<u32> {
    let mut counts = [0, 0, 0, after.new_failures];
    for ((count, before), after) in counts.iter_mut().zip(before.totals).zip(after.totals) {
        *count += after.saturating_sub(before);
    }
    counts.map(|count| u32::try_from(count).unwrap_or(u32::MAX))
}

/// Numbers of charts: of all namespaces, and by the namespace's UID.
#[derive(Default)]
struct Room(usize, HashMap<String, usize>);

impl Room {
    fn left_by<'a>(subjects: impl Iterator<Item = &'a Subject>) -> Self {
        let mut room = Self::default();
        for subject in subjects.filter(|subject| subject.chart.is_some()) {
            room.take(&subject.owner);
        }
        room
    }

    /// Counts another chart, unless there is no room for it.
    fn take(&mut self, owner: &Identity) -> bool {
        let Self(all, by_namespace) = self;
        let own = by_namespace.entry(owner.namespace_uid.clone()).or_default();
        let fits = *all < MAX_CHARTS && *own < MAX_CHARTS / 2;
        *all += usize::from(fits);
        *own += usize::from(fits);
        fits
    }
}

impl Subject {
    fn new(owner: Identity) -> Self {
        Self {
            owner,
            last: Sample::default(),
            chart: None,
            uncounted_at: None,
        }
    }

    fn count(&mut self, counts: Counts<u32>, room: &mut Room, now: Millis) {
        if counts == [0; 4] {
            self.chart.take_if(|chart| chart.hours.age(now) >= 24);
        } else if self.chart.is_some() || room.take(&self.owner) {
            let chart = self.chart.get_or_insert_default();
            chart.minutes.add(counts, now);
            chart.hours.add(counts, now);
        } else {
            self.uncounted_at = Some(now);
        }
    }
}

impl<const N: usize, const STEP: i64> Default for Ring<N, STEP> {
    fn default() -> Self {
        Self {
            newest: 0,
            counts: [[0; 4]; N],
        }
    }
}

impl<const N: usize, const STEP: i64> Ring<N, STEP> {
    /// Returns how many periods have begun since the newest counts, up to `N`. A clock that went back gives 0.
    fn age(&self, now: Millis) -> usize {
        let periods = now.0.div_euclid(STEP) - self.newest;
        usize::try_from(periods).unwrap_or_default().min(N)
    }

    fn ending_at(&self, now: Millis) -> [Counts<u32>; N] {
        let age = self.age(now);
        std::array::from_fn(|index| self.counts.get(index + age).copied().unwrap_or_default())
    }

    fn add(&mut self, counts: Counts<u32>, now: Millis) {
        self.counts = self.ending_at(now);
        self.newest = now.0.div_euclid(STEP);
        let newest = self.counts.last_mut().into_iter().flatten();
        for (sum, count) in newest.zip(counts) {
            *sum = sum.saturating_add(count);
        }
    }

    fn series(&self, now: Millis) -> Counts<Vec<u32>> {
        let mut series = Counts::<Vec<u32>>::default();
        for counts in self.ending_at(now) {
            for (list, count) in series.iter_mut().zip(counts) {
                list.push(count);
            }
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples Ingestors, whose first letter is their namespace, that have accepted so many requests.
    fn sample(traffic: &mut Traffic, accepted: &[(&str, u64)], now: i64) {
        let samples = accepted.iter().map(|(id, count)| {
            let sample = Sample {
                totals: [*count, 0, 0, 0],
                ..Sample::default()
            };
            (IngestorUid((*id).into()), sample)
        });
        let owner_of = |id: &IngestorUid| {
            Some(Identity {
                uid: id.to_string(),
                namespace: String::new(),
                namespace_uid: id.0.get(..1)?.to_owned(),
                name: id.to_string(),
            })
        };
        traffic.add(samples.collect(), owner_of, Millis(now));
    }

    fn answer(traffic: &Traffic, namespace: &str, range: Range, now: i64) -> Answer {
        traffic.answer(|it| it.namespace_uid == namespace, range, Millis(now))
    }

    #[test]
    fn counts_begin_at_the_start_and_move_out_of_the_range() {
        let mut traffic = Traffic::new(Millis(HOUR_MS));
        sample(&mut traffic, &[("a", 100)], HOUR_MS);
        sample(&mut traffic, &[("a", 103), ("b", 9)], HOUR_MS + 10_000);
        sample(&mut traffic, &[("a", 107), ("b", 9)], HOUR_MS + 130_000);
        let accepted = |namespace, range, now| {
            let mut ingestors = answer(&traffic, namespace, range, now).ingestors;
            assert_eq!(ingestors.len(), 1);
            ingestors.remove(0).accepted
        };
        let now = HOUR_MS + 3 * MINUTE_MS;
        assert_eq!(accepted("a", Range::Hour, now)[55..], [0, 3, 0, 4, 0]);
        assert_eq!(accepted("b", Range::Hour, now)[56], 9);
        assert_eq!(accepted("a", Range::Hour, now + HOUR_MS), [0; 60]);
        assert_eq!(accepted("a", Range::Day, now + HOUR_MS)[21..], [0, 7, 0]);
        let until = answer(&traffic, "a", Range::Hour, now).until;
        assert_eq!(until.as_millisecond(), now + MINUTE_MS);
    }

    #[test]
    fn a_namespace_gets_half_of_the_memory_and_is_told_of_the_rest() {
        let mut traffic = Traffic::new(Millis(0));
        sample(&mut traffic, &[], 0);
        let names = Vec::from_iter((0..MAX_CHARTS).map(|number| format!("a{number}")));
        let mut accepted = Vec::from_iter(names.iter().map(|name| (name.as_str(), 1)));
        accepted.push(("b", 1));
        sample(&mut traffic, &accepted, 1);
        let charts = |traffic: &Traffic| {
            let subjects = traffic.by_id.values();
            subjects.filter(|it| it.chart.is_some()).count()
        };
        assert_eq!(charts(&traffic), MAX_CHARTS / 2 + 1);
        let is_incomplete = |namespace| answer(&traffic, namespace, Range::Hour, 1).incomplete;
        assert_eq!(["a", "b"].map(is_incomplete), [true, false]);
        sample(&mut traffic, &accepted, 24 * HOUR_MS);
        assert_eq!(charts(&traffic), 0);
    }
}
