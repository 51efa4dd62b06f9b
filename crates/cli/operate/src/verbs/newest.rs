//! Tells a search with a limit how far back it must read a source. It does no I/O.
//!
//! A source has its events in the order in which they were stored. The entries of a batch share one time, and lie
//! between later events. So a search can't stop at a count. It asks for the rest from the *floor* on, which is the time
//! of the last event within the limit. Once it has met a batch, it also names that event's place, so that the gateway
//! leaves out the entries that lie below it.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::paging::Cursor;
use admin::history::{EventListRange, KeptRequest};
use decide::names::ENTRY_ID_PREFIX;

/// Length of the digest in an entry's id, which tells that from a sender's own id with the same beginning.
const ENTRY_DIGITS: usize = 32;

/// The newest events that one source has given. One with several deliveries counts once.
#[derive(Debug)]
pub(super) struct Newest {
    /// `None`: the search reads all.
    limit: Option<usize>,
    cursors: BTreeSet<Cursor>,
    has_met_batch: bool,
}

impl Newest {
    pub(super) const fn new(limit: Option<usize>) -> Self {
        Self {
            limit,
            cursors: BTreeSet::new(),
            has_met_batch: false,
        }
    }

    /// Takes note of all events of an answer, also of those that aren't wanted.
    pub(super) fn look_for_batch(&mut self, answer: &[KeptRequest]) {
        let is_entry = |it: &KeptRequest| {
            let digest = it.event_id.strip_prefix(ENTRY_ID_PREFIX);
            digest.is_some_and(|it| it.len() == ENTRY_DIGITS)
        };
        self.has_met_batch |= answer.iter().any(is_entry);
    }

    pub(super) fn add(&mut self, event: &KeptRequest) {
        let Some(limit) = self.limit else {
            return;
        };
        self.cursors.insert(Cursor::of(event));
        if self.cursors.len() > limit {
            self.cursors.pop_first();
        }
    }

    /// Returns the time before which no event is needed. `None`: the limit isn't reached.
    pub(super) fn floor(&self) -> Option<Timestamp> {
        self.last_needed().map(Cursor::time)
    }

    /// Returns the place of the last event within the limit. `None`: the limit isn't reached.
    pub(super) fn last_needed(&self) -> Option<&Cursor> {
        let is_full = Some(self.cursors.len()) == self.limit;
        self.cursors.first().filter(|_| is_full)
    }

    /// Returns the range to ask for, if times are too coarse. A gateway of 0.7.0 makes no batch, and refuses that.
    pub(super) fn wanted_range(&self, before: Option<&Cursor>) -> Option<Box<EventListRange>> {
        let range = EventListRange {
            from: self.last_needed().map(Cursor::to_list_position),
            before: before.map(Cursor::to_list_position),
        };
        (self.has_met_batch && range != EventListRange::default()).then(|| Box::new(range))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn event(second: i64, id: &str) -> KeptRequest {
        let at = Timestamp::from_second(second).unwrap();
        let event = json!({ "id": "", "ingestor": "", "gateway": "", "eventId": id, "acceptedAt": at, "bytes": 0 });
        serde_json::from_value(event).unwrap()
    }

    /// Reads a page from a source that answers with 100 events at a time. Returns it, and the number of answers.
    fn read_page(stored: &[KeptRequest], before: Option<&Cursor>) -> (Vec<Cursor>, usize) {
        let (mut newest, mut answers) = (Newest::new(Some(50)), 0);
        let mut unread = stored.iter().peekable();
        while unread.peek().is_some() {
            let range = newest.wanted_range(before).unwrap_or_default();
            let is_asked_for =
                |it: &&KeptRequest| range.contains(&Cursor::of(it).to_list_position());
            let asked_for = unread.by_ref().filter(is_asked_for);
            let answer: Vec<_> = asked_for.take(100).cloned().collect();
            newest.look_for_batch(&answer);
            for event in &answer {
                if before.is_none_or(|it| Cursor::of(event) < *it) {
                    newest.add(event);
                }
            }
            answers += 1;
        }
        (newest.cursors.into_iter().collect(), answers)
    }

    #[test]
    fn any_page_of_a_large_batch_takes_a_few_answers() {
        let entry = |n: u32| event(7, &format!("{ENTRY_ID_PREFIX}{:032}", n * 6_181 % 10_000));
        let stored: Vec<_> = (0..10_000).map(entry).collect();
        let mut sorted: Vec<_> = stored.iter().map(Cursor::of).collect();
        sorted.sort();
        for end in [10_000, 9_950, 5_000, 50] {
            let (page, answers) = read_page(&stored, sorted.get(end));
            assert_eq!(page, sorted[end - 50..end]);
            assert!(answers <= 10, "{answers} answers for the page before {end}");
        }
    }

    #[test]
    fn a_source_without_a_batch_is_asked_only_by_time() {
        let (mut newest, event) = (Newest::new(Some(1)), event(7, "field/entry-1"));
        newest.look_for_batch(std::slice::from_ref(&event));
        newest.add(&event);
        assert_eq!(newest.wanted_range(Some(&Cursor::of(&event))), None);
    }

    #[test]
    fn the_floor_is_the_time_of_the_last_event_within_the_limit() {
        let mut newest = Newest::new(Some(3));
        let mut floor_after = |second: i64, id: &str| {
            newest.add(&event(second, id));
            newest.floor().map(Timestamp::as_second)
        };
        let found = [(9, "a"), (1, "b"), (9, "a"), (9, "c"), (5, "d"), (2, "e")];
        assert_eq!(
            found.map(|(second, id)| floor_after(second, id)),
            [None, None, None, Some(1), Some(5), Some(5)]
        );
    }
}
