//! Compares what senders were told with what has arrived at a receiver.

use std::{collections::BTreeMap, time::Duration};

use harness::{
    clock::Moment,
    ledger::{Entry, Ledger},
    receiver::Received,
};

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

/// Returns for each event that has arrived whether it came before one of its key that was answered before it was
/// sent, as a text that names both. An event's key is its number modulo `keys`.
#[must_use]
pub fn overtakings(ledger: &Ledger, received: &Received, keys: u64) -> Vec<Option<String>> {
    let mut by_key: BTreeMap<u64, Vec<(u64, &Entry, Moment)>> = BTreeMap::new();
    for (number, entry) in ledger.since(0) {
        if let Some(arrival) = received.arrivals.get(&number) {
            let events = by_key.entry(number % keys).or_default();
            events.push((number, entry, arrival.first_at));
        }
    }
    let mut verdicts = Vec::new();
    for events in by_key.values() {
        for (number, entry, arrived_at) in events {
            let overtaken = events.iter().find(|(_, earlier, earlier_arrived_at)| {
                let answered_at = earlier.acknowledged;
                answered_at.is_some_and(|at| at.after(MARGIN) < entry.sent)
                    && earlier_arrived_at > arrived_at
            });
            let text = overtaken.map(|(earlier, ..)| format!("event {number} overtook {earlier}"));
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
    use super::*;

    #[test]
    fn pauses_include_both_ends_and_spans_exclude_their_end() {
        let times = [10, 20, 25, 30, 70].map(Moment);
        let pause = |from, until| longest_pause(&times, Moment(from), Moment(until)).as_micros();
        assert_eq!([pause(0, 80), pause(0, 25), pause(71, 200)], [40, 10, 129]);
        let most = |span| most_within(&times, Duration::from_micros(span));
        assert_eq!([most(5), most(10), most(11), most(61)], [1, 2, 3, 5]);
    }
}
