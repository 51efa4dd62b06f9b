//! Measures takeovers in a chaos scenario, and how long events wait for their Observations.
//!
//! A takeover is seen from outside: an event that was *sent after* the kill has an Observation. Nobody but another
//! Pod can have made it. What was under way when the Pod died doesn't count, although it is taken over too.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use coordination::records::ShardMapSpec;
use harness::{
    clock::{Moment, millis},
    error::Result,
    ledger::{Dedup, Ledger, Target},
    process::Node,
};

use super::Run;
use crate::history::History;

/// Time in milliseconds from a fault of a core until another Pod works on each of the core's Ingestors.
pub const TAKEOVER: &str = "time until another core processes the failed one's events";

/// Longest wait until other cores take over from a failed one. If cores can't send each other messages (gossip),
/// that takes the 15 s of a Lease and a few more.
const TAKEN_WITHIN: Duration = Duration::from_secs(40);

/// Interval between two checks whether other cores have taken over. It does not affect the measured times, because
/// the watch records when Observations appeared.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Moment of a running scenario, with the ShardMap at that time.
#[derive(Clone, Debug)]
pub struct Mark {
    pub at: Moment,
    /// Number of the first event that is sent after this moment.
    pub number: u64,
    pub map: Arc<ShardMapSpec>,
}

impl Mark {
    /// Returns how many buckets a Pod owned at this moment.
    #[must_use]
    pub fn owned_by(&self, pod: &str) -> usize {
        let owners = self.map.grants.values().map(|grant| &grant.owner.pod);
        owners.filter(|owner| &*owner.0 == pod).count()
    }
}

impl Run {
    /// Returns the current moment, with the ShardMap and the number of sent events.
    pub fn mark(&self) -> Result<Mark> {
        let map = self.map()?;
        // The number is read first, so that no event after this moment is missed. One that is sent
        // between the two is counted, too.
        let number = self.ledger.lock().sent();
        let at = Moment::now();
        Ok(Mark { at, number, map })
    }

    /// Waits until other Pods make Observations for every Ingestor that the `dead` cores owned, and adds how long
    /// each took.
    pub async fn measure_takeover(&mut self, before: &Mark, dead: &[usize]) {
        let cores = dead.iter().filter_map(|index| self.fleet.cores.get(*index));
        let pods: Vec<&str> = cores.map(Node::name).collect();
        let owned = |index: &usize| {
            let bucket = self.targets.get(*index).map(Target::bucket);
            let grant = bucket.and_then(|bucket| before.map.grants.get(&bucket));
            grant.is_some_and(|grant| pods.contains(&&*grant.owner.pod.0))
        };
        let keys = self.per_event_targets().filter(owned).collect();
        self.measure_first_observations(TAKEOVER, before, before.at, keys)
            .await;
    }

    /// Waits until every Ingestor has an Observation of an event that was sent after `mark`, made after `since`, and
    /// adds how long each took from `since` on.
    pub async fn measure_resumption(&mut self, what: &str, mark: &Mark, since: Moment) {
        let keys = self.per_event_targets().collect();
        self.measure_first_observations(what, mark, since, keys)
            .await;
    }

    /// Returns the indexes in `self.keys` of the Ingestors that make one Observation of every event.
    fn per_event_targets(&self) -> impl Iterator<Item = usize> {
        let all = self.targets.iter().enumerate();
        all.filter(|(_, key)| key.dedup == Dedup::PerEvent)
            .map(|(index, _)| index)
    }

    async fn measure_first_observations(
        &mut self,
        what: &str,
        mark: &Mark,
        since: Moment,
        keys: Vec<usize>,
    ) {
        let mut first = BTreeMap::new();
        while first.len() < keys.len() && since.elapsed() < TAKEN_WITHIN {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (ledger, history) = (self.ledger.lock(), self.history.lock());
            first = first_seen(&ledger, &history, mark, since);
            first.retain(|key, _| keys.contains(key));
        }
        for index in keys {
            let name = self.targets.get(index).map(|key| key.name.clone());
            let late = !first.contains_key(&index);
            self.figures.check(
                "every Ingestor is processed again after a fault",
                name.filter(|_| late),
            );
        }
        let took = first.values().map(|seen| millis(seen.since(since)));
        self.figures.add(what, took);
    }

    /// Adds how long the acknowledged events from `from` on have waited for their Observations.
    pub fn add_waits(&mut self, what: &str, from: &Mark) {
        let waits: Vec<f64> = {
            let (ledger, history) = (self.ledger.lock(), self.history.lock());
            let seen = ledger.since(from.number).filter_map(|(number, entry)| {
                entry.acknowledged?;
                Some(millis(history.seen(number)?.since(entry.sent)))
            });
            seen.collect()
        };
        self.figures.add(what, waits);
    }

    /// Adds how long events were delayed because their Ingestor moved to another core. There is one value for each
    /// move after `from` that delayed events: the longest time from sending an event to its Observation.
    pub fn add_gaps(&mut self, what: &str, from: &Mark) {
        let mut gaps = Vec::new();
        {
            let (ledger, history) = (self.ledger.lock(), self.history.lock());
            for index in self.per_event_targets() {
                let of_key = ledger
                    .since(from.number)
                    .filter(|(_, entry)| entry.target == index && entry.acknowledged.is_some());
                let events = of_key.map(|(number, entry)| {
                    (entry.sent, history.seen(number).unwrap_or_else(Moment::now))
                });
                let events: Vec<(Moment, Moment)> = events.collect();
                let key = self.targets.get(index);
                let moves = key.map(|key| history.moves(key.bucket()));
                let moves = moves
                    .into_iter()
                    .flatten()
                    .filter(|moved| *moved >= from.at);
                gaps.extend(moves.filter_map(|moved| gap(&events, moved)));
            }
        }
        self.figures.add(what, gaps);
    }

    /// Waits until every acknowledged event has an Observation, at most 30 s.
    pub async fn until_caught_up(&self) {
        let (start, sent) = (Moment::now(), self.ledger.lock().sent());
        while start.elapsed() < Duration::from_secs(30) {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (ledger, history) = (self.ledger.lock(), self.history.lock());
            let mut earlier = ledger.since(0).take_while(|(number, _)| *number < sent);
            let waits = earlier.any(|(number, entry)| {
                let key = ledger.targets.get(entry.target);
                key.is_some_and(|key| key.dedup == Dedup::PerEvent)
                    && entry.acknowledged.is_some()
                    && history.seen(number).is_none()
            });
            if !waits {
                return;
            }
        }
    }
}

/// Returns when the first new Observation of each Ingestor appeared. It is new if it appeared after `since`, and if
/// its event was sent after `mark`, for example after the kill of a core.
fn first_seen(
    ledger: &Ledger,
    history: &History,
    mark: &Mark,
    since: Moment,
) -> BTreeMap<usize, Moment> {
    let mut first: BTreeMap<usize, Moment> = BTreeMap::new();
    for (number, entry) in ledger.since(mark.number) {
        let seen = history.seen(number).filter(|seen| *seen >= since);
        if let Some(seen) = seen.filter(|_| entry.sent >= mark.at) {
            let known = first.entry(entry.target).or_insert(seen);
            *known = seen.min(*known);
        }
    }
    first
}

/// Returns how long an Ingestor's events waited at most, because it got another owner at the time `moved`. `events`
/// has the time at which each event was sent, and the time of its Observation. `None`: no event was in progress.
fn gap(events: &[(Moment, Moment)], moved: Moment) -> Option<f64> {
    let later = events.iter().filter(|(sent, _)| *sent >= moved);
    let works = later.map(|(_, seen)| *seen).min();
    let waited = events
        .iter()
        .filter(|(sent, seen)| *seen >= moved && works.is_none_or(|works| *sent <= works));
    if waited.clone().all(|(sent, _)| *sent >= moved) {
        return None;
    }
    let waits = waited.map(|(sent, seen)| millis(seen.since(*sent)));
    waits.reduce(f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::map;

    #[test]
    fn takeover_needs_an_event_that_was_sent_after_the_kill() {
        let key = |name: &str| Target {
            name: name.to_owned(),
            uid: name.to_owned(),
            dedup: Dedup::PerEvent,
        };
        let mut ledger = Ledger::new(vec![key("a"), key("b")]);
        let mut history = History::default();
        for number in 0..8 {
            ledger.send(Moment(number * 10));
            if number != 4 && number != 7 {
                let seen = Moment(number * 10 + 5);
                history.observe(&number.to_string(), "uid", "", Some(number), seen);
            }
        }
        let first = |sent, since| {
            let mark = Mark {
                at: Moment(sent),
                number: 2,
                map: map(1, 1, "a#1", &[]).into(),
            };
            first_seen(&ledger, &history, &mark, Moment(since))
        };
        // Event 2 was sent before the kill and seen after it.
        let expected = BTreeMap::from([(0, Moment(65)), (1, Moment(35))]);
        assert_eq!(first(25, 25), expected);
        // Nor counts what was seen before the API server was back.
        assert_eq!(first(25, 40)[&1], Moment(55));
    }

    #[test]
    fn gap_is_the_longest_wait_while_a_key_changes_hands() {
        let at = |sent: u64, seen: u64| (Moment(sent * 1_000), Moment(seen * 1_000));
        let events = [at(1, 9), at(12, 26), at(21, 25), at(30, 90)];
        let moved = Moment(20_000);
        // One before, one across it, one that the next owner has first, one after that.
        assert_eq!(gap(&events, moved), Some(14.0));
        assert_eq!(gap(&events[2..], moved), None, "nobody waited for it");
        assert_eq!(gap(&events[..1], moved), None);
    }
}
