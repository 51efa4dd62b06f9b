//! Compares what senders were told with what has arrived at a receiver.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use harness::{
    clock::{Moment, millis},
    ledger::{Entry, Ledger, SharedLedger},
    objects::eventually,
    receiver::{Received, Receiver},
    report::Bar,
};

use crate::figures::Figures;

/// Time from an event's answer after which a later event must not overtake it.
const MARGIN: Duration = Duration::from_millis(2);

/// Returns the numbers of the acknowledged events that haven't arrived.
#[must_use]
pub fn missing(ledger: &Ledger, received: &Received) -> Vec<u64> {
    let acknowledged = ledger.since(0).filter(|(_, it)| it.acknowledged.is_some());
    let numbers = acknowledged.map(|(number, _)| number);
    numbers
        .filter(|number| !received.arrivals.contains_key(number))
        .collect()
}

/// Waits until each event that is acknowledged by now has reached one of the receivers. Returns how many haven't after
/// `timeout`, as a text.
pub async fn overdue(
    ledger: &SharedLedger,
    receivers: &[&Receiver],
    timeout: Duration,
) -> Option<String> {
    let awaited = missing(&ledger.lock(), &Received::default());
    overdue_among(awaited, receivers, timeout).await
}

/// Like [`overdue`], for the events with these numbers.
pub async fn overdue_among(
    mut awaited: Vec<u64>,
    receivers: &[&Receiver],
    timeout: Duration,
) -> Option<String> {
    let arrived = eventually("the events arrive", timeout, || {
        for receiver in receivers {
            let received = receiver.received.lock();
            awaited.retain(|number| !received.arrivals.contains_key(number));
        }
        std::future::ready(Ok(awaited.is_empty()))
    });
    let is_late = arrived.await.is_err();
    is_late.then(|| format!("{} are missing", awaited.len()))
}

/// Reports the events that were lost or repeated, as the receiver has counted them. A lost one fails the scenario.
pub fn report_lost_and_repeated(figures: &mut Figures, ledger: &Ledger, received: &Received) {
    let acknowledged = ledger.acknowledged();
    let idle = (acknowledged == 0).then(|| format!("{:?}", ledger.rejections));
    figures.check("some events are acknowledged", idle);
    let what = "acknowledged events that never arrive";
    figures.add_count(what, missing(ledger, received).len());
    figures.require(what, "", Bar::max(0.0));

    for (number, arrival) in &received.arrivals {
        let changed = arrival.has_changed_id.then(|| format!("event {number}"));
        figures.check("a repeat has the same webhook-id", changed);
    }
    let repeated = received.arrivals.values().filter(|it| it.times > 1);
    let what = "events that arrive again";
    figures.add_count(what, repeated.count());
    figures.goal(what, &format!("of {acknowledged}"), Bar::NONE);
}

/// Returns the milliseconds from the sending of each of these events to its first arrival.
pub fn delays<'a>(events: impl Iterator<Item = (u64, &'a Entry)>, received: &Received) -> Vec<f64> {
    let delays = events.filter_map(|(number, entry)| {
        let arrival = received.arrivals.get(&number)?;
        Some(millis(arrival.first_at.since(entry.sent)))
    });
    delays.collect()
}

/// An event with the first and the last of its arrivals that must be in order.
struct Judged<'a> {
    number: u64,
    entry: &'a Entry,
    first_at: Moment,
    last_at: Moment,
}

impl Judged<'_> {
    fn overtakes(&self, earlier: &Self) -> bool {
        let answered_at = earlier.entry.acknowledged;
        answered_at.is_some_and(|at| at.after(MARGIN) < self.entry.sent)
            && earlier.last_at > self.first_at
    }

    fn describe(&self) -> String {
        format!(
            "event {} (sent at {:?}, answered at {:?}, first arrival at {:?}, last at {:?})",
            self.number, self.entry.sent, self.entry.acknowledged, self.first_at, self.last_at
        )
    }
}

/// Returns for each of these events that has arrived whether it came before any arrival of one of its key that was
/// answered before it was sent, as a text that names both. An event's key is its number modulo `keys`. Repeats don't
/// count in the `excused` times.
#[must_use]
pub fn overtakings<'a>(
    events: impl Iterator<Item = (u64, &'a Entry)>,
    received: &Received,
    keys: u64,
    excused: &[Range<Moment>],
) -> Vec<Option<String>> {
    let is_judged = |at: &Moment| !excused.iter().any(|span| span.contains(at));
    let mut by_key: BTreeMap<u64, Vec<Judged<'_>>> = BTreeMap::new();
    for (number, entry) in events {
        if let Some(arrival) = received.arrivals.get(&number) {
            let repeats = arrival.repeated_at.iter().copied().filter(is_judged);
            by_key.entry(number % keys).or_default().push(Judged {
                number,
                entry,
                first_at: arrival.first_at,
                last_at: repeats.max().unwrap_or(arrival.first_at),
            });
        }
    }
    let mut verdicts = Vec::new();
    for events in by_key.values() {
        for event in events {
            let overtaken = events.iter().find(|earlier| event.overtakes(earlier));
            let text =
                overtaken.map(|it| format!("{} overtook {}", event.describe(), it.describe()));
            verdicts.push(text);
        }
    }
    verdicts
}

/// Returns the longest time between `from` and `until` in which no request arrived. `times` are sorted.
#[must_use]
pub fn longest_pause(times: &[Moment], from: Moment, until: Moment) -> Duration {
    let within = times
        .iter()
        .copied()
        .filter(|at| (from..until).contains(at));
    let (mut last, mut longest) = (from, Duration::ZERO);
    for at in within.chain([until]) {
        longest = longest.max(at.since(last));
        last = at;
    }
    longest
}

/// Returns the largest number of requests that arrived within `span`. `times` are sorted.
#[must_use]
pub fn most_within(times: &[Moment], span: Duration) -> usize {
    let counts = times.iter().enumerate().map(|(first, at)| {
        let end = at.after(span);
        times.partition_point(|other| *other < end) - first
    });
    counts.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use harness::{receiver::HEALTHY, sender::HttpClient};

    use super::*;

    #[tokio::test]
    async fn loss_and_repeats_are_counted_over_all_receivers() {
        let mut ledger = Ledger::default();
        for number in 0..4 {
            ledger.send(Moment(0));
            ledger.answer(number, Moment(1), None);
        }
        let mut received = Received::default();
        for numbers in [[0, 1], [1, 2]] {
            let receiver = Receiver::start(HEALTHY).unwrap();
            for number in numbers {
                assert_eq!(
                    HttpClient::default().send(&receiver.url(), number).await,
                    None
                );
            }
            received.merge(&receiver.received.lock());
        }
        let mut figures = Figures::new("test");
        report_lost_and_repeated(&mut figures, &ledger, &received);
        let results: Vec<_> = figures.results().into_iter().map(|it| it.result).collect();
        assert_eq!(results, ["1", "1 of 4", "2 of 3 checks pass"]);
    }

    #[test]
    fn pauses_include_both_ends_and_spans_exclude_their_end() {
        let times = [10, 20, 25, 30, 70].map(Moment);
        let pause = |from, until| longest_pause(&times, Moment(from), Moment(until)).as_micros();
        assert_eq!([pause(0, 80), pause(0, 25), pause(71, 200)], [40, 10, 129]);
        let most = |span| most_within(&times, Duration::from_micros(span));
        assert_eq!([most(5), most(10), most(11), most(61)], [1, 2, 3, 5]);
    }

    #[tokio::test]
    async fn a_repeat_after_a_newer_event_needs_an_excuse() {
        let mut ledger = Ledger::default();
        for number in 0..2 {
            ledger.send(Moment(number * 10_000));
            ledger.answer(number, Moment(number * 10_000 + 1), None);
        }
        for (numbers, expected) in [([0, 0, 1], 0), ([0, 1, 0], 1)] {
            let receiver = Receiver::start(HEALTHY).unwrap();
            for number in numbers {
                let refusal = HttpClient::default().send(&receiver.url(), number).await;
                assert_eq!(refusal, None);
            }
            let count = |excused: Option<Range<Moment>>| {
                let received = receiver.received.lock();
                let verdicts = overtakings(ledger.since(0), &received, 1, excused.as_slice());
                verdicts.into_iter().flatten().count()
            };
            assert_eq!(count(None), expected);
            assert_eq!(count(Some(Moment(0)..Moment(u64::MAX))), 0);
        }
    }
}
