//! Tells a search with a limit how far back it must read a source. It does no I/O.
//!
//! A source has its events in the order in which they were stored. The entries of a batch share one time, and lie
//! between later events. So a search can't stop at a count. It asks for the rest from the *floor* on, which is the time
//! of the last event within the limit.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::paging::Cursor;
use admin::history::KeptRequest;

/// The newest events that one source has given. One with several deliveries counts once.
#[derive(Debug)]
pub(super) struct Newest {
    /// `None`: the search reads all.
    limit: Option<usize>,
    places: BTreeSet<Cursor>,
}

impl Newest {
    pub(super) const fn new(limit: Option<usize>) -> Self {
        Self {
            limit,
            places: BTreeSet::new(),
        }
    }

    pub(super) fn add(&mut self, event: &KeptRequest) {
        let Some(limit) = self.limit else {
            return;
        };
        self.places.insert(Cursor::of(event));
        if self.places.len() > limit {
            self.places.pop_first();
        }
    }

    /// Returns the time before which no event is needed. `None`: the limit isn't reached.
    pub(super) fn floor(&self) -> Option<Timestamp> {
        let is_full = Some(self.places.len()) == self.limit;
        self.places.first().filter(|_| is_full).map(Cursor::time)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_floor_is_the_time_of_the_last_event_within_the_limit() {
        let mut newest = Newest::new(Some(3));
        let mut floor_after = |second: i64, id: &str| {
            let at = Timestamp::from_second(second).unwrap();
            let event = json!({ "id": "", "ingestor": "", "gateway": "", "eventId": id, "acceptedAt": at, "bytes": 0 });
            newest.add(&serde_json::from_value(event).unwrap());
            newest.floor().map(Timestamp::as_second)
        };
        let found = [(9, "a"), (1, "b"), (9, "a"), (9, "c"), (5, "d"), (2, "e")];
        assert_eq!(
            found.map(|(second, id)| floor_after(second, id)),
            [None, None, None, Some(1), Some(5), Some(5)]
        );
    }
}
