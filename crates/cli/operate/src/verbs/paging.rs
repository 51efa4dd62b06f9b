//! Lists a namespace's events a page at a time, the newest first, for the console.
//!
//! A page is the list of `get events` up to a cursor. Each source stops once it has enough for a page, or when the time
//! is over. The page ends where the first of them has stopped, so that no event falls between two pages.

use std::{
    collections::BTreeMap,
    fmt,
    str::FromStr,
    sync::Arc,
    time::{Duration, Instant},
};

use jiff::Timestamp;

use super::{
    Note,
    filter::Filter,
    find::{Finder, Query},
    histories::DISORDER,
    list::narrowed,
    name_of,
};
use admin::{
    history::{EventListPosition, KeptRequest},
    wire::parse_record_id,
};
use base::time::Clock;
use command::Failure;

/// Number of events on a page. An event's copies in other states come on top.
const PAGE_EVENTS: usize = 100;

/// Number of events that each source is read beyond a page, since a filter by outcome can still drop some.
const SPARE_EVENTS: usize = 28;

/// Time after which a search returns what it has. A gateway works on one search of a namespace at a time.
const TIME_LIMIT: Duration = Duration::from_secs(2);

const MILLISECOND: Duration = Duration::from_millis(1);

/// A place in the order of events. A page has the events before it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor(EventListPosition);

/// Some events, the newest first.
#[derive(Debug)]
pub struct Page {
    pub events: Vec<KeptRequest>,
    /// Where the next page begins. `None`: there are no older events.
    pub older: Option<Cursor>,
    /// Set if the search has stopped at this time without a full page.
    pub searched_back_to: Option<Timestamp>,
}

/// Where the search for a page begins, and when it may stop.
#[derive(Clone, Debug)]
pub(super) struct Bounds {
    before: Option<Cursor>,
    /// The time from which it searches back.
    newest: Timestamp,
    deadline: Instant,
    clock: Arc<dyn Clock>,
}

// === impl Cursor ===

impl Cursor {
    /// Returns an event's place, which its copies share.
    #[must_use]
    pub fn of(event: &KeptRequest) -> Self {
        let ingestor = name_of(&event.ingestor);
        Self(EventListPosition::of(
            event.accepted_at,
            ingestor,
            &event.event_id,
        ))
    }

    /// Returns the place in front of all events of a millisecond.
    const fn before(time: Timestamp) -> Self {
        let key = String::new();
        Self(EventListPosition { time, key })
    }

    /// Returns the place behind all events of a millisecond.
    fn after(time: Timestamp) -> Self {
        Self::before(time.checked_add(MILLISECOND).unwrap_or(time))
    }

    pub(super) const fn time(&self) -> Timestamp {
        self.0.time
    }

    pub(super) fn to_list_position(&self) -> EventListPosition {
        self.0.clone()
    }

    /// Returns the earliest time at which no event is before it.
    fn end(&self) -> Timestamp {
        if self.0.key.is_empty() {
            return self.time();
        }
        Self::after(self.time()).time()
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.time().as_millisecond(), self.0.key)
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (millis, key) = text.split_once('_')?;
            let time = Timestamp::from_millisecond(millis.parse().ok()?).ok()?;
            let key = key.to_owned();
            Some(Self(EventListPosition { time, key }))
        };
        parse().ok_or("the link names no page of events: search again, from the first page")
    }
}

// === impl Bounds ===

impl Bounds {
    pub(super) fn is_late(&self) -> bool {
        self.clock.instant() >= self.deadline
    }

    /// Returns where the next page goes on if a source pauses at `reached`. `None`: it would begin as this one has.
    pub(super) fn pause_at(&self, reached: Timestamp) -> Option<Cursor> {
        let cursor = Cursor::after(reached.checked_add(DISORDER).ok()?);
        (cursor.time() < self.newest).then_some(cursor)
    }
}

impl Query {
    /// Returns the place from which on earlier pages have the events.
    pub(super) fn before(&self) -> Option<&Cursor> {
        self.page.as_ref()?.before.as_ref()
    }

    /// Returns false for an event that an earlier page has.
    pub(super) fn is_on_page(&self, event: &KeptRequest) -> bool {
        self.before().is_none_or(|it| Cursor::of(event) < *it)
    }
}

// === impl Page ===

impl Page {
    /// Takes the newest of `oldest_first`. Before `complete_from`, that may lack events.
    fn cut(mut oldest_first: Vec<KeptRequest>, complete_from: Option<Cursor>) -> Self {
        oldest_first.retain(|it| complete_from <= Some(Cursor::of(it)));
        let mut places: Vec<_> = oldest_first.iter().rev().map(Cursor::of).collect();
        places.dedup();
        let is_full = places.len() >= PAGE_EVENTS;
        let has_more = places.len() > PAGE_EVENTS || complete_from.is_some();
        let last = places.into_iter().nth(PAGE_EVENTS - 1);
        let older = last.or(complete_from).filter(|_| has_more);
        oldest_first.retain(|it| older <= Some(Cursor::of(it)));
        oldest_first.reverse();
        Self {
            events: oldest_first,
            searched_back_to: older.as_ref().filter(|_| !is_full).map(Cursor::time),
            older,
        }
    }
}

impl Finder {
    /// Returns the newest events of `filter` that are before the cursor, and notes what a command would say of them.
    pub async fn page(
        &mut self,
        filter: &Filter,
        before: Option<Cursor>,
        clock: Arc<dyn Clock>,
    ) -> Result<Page, Failure> {
        let is_first = before.is_none();
        let query = page_query(filter, before, clock)?;
        if let Some(note) = self.about_text_search(&query) {
            self.report.notes.push(note);
        }
        let mut events = match filter.ids.first() {
            Some(id) => narrowed(self.candidates(id).await?, &filter.outcomes),
            None => self.list(&query, &filter.outcomes).await?,
        };
        events.retain(|it| query.is_on_page(it));
        let complete_from = self.report.complete_from.take();
        let is_within_filter = |it: &Cursor| Some(it.end()) > filter.selection.since;
        let mut page = Page::cut(events, complete_from.filter(is_within_filter));
        self.add_attempts(&mut page.events).await?;
        self.report.notes.summarize(self.since);
        self.report.notes.summarize_failures();
        let is_empty = is_first && page.events.is_empty() && page.older.is_none();
        if is_empty
            && self.is_complete()
            && let Err(typo) = self.explain_empty_result()
        {
            self.report.notes.push(Note::Error(typo.in_one_line()));
        }
        Ok(page)
    }

    /// A list says nothing of retries and resends, so the attempts of a page are read by its ids.
    async fn add_attempts(&mut self, events: &mut [KeptRequest]) -> Result<(), Failure> {
        let mut query = Query {
            avoids_payloads: true,
            ..Query::default()
        };
        let selection = &mut query.selection;
        selection.ingestor.clone_from(&self.ingestor);
        selection.ids = events.iter().map(|it| it.id.clone()).collect();
        selection.ids.retain(|id| parse_record_id(id).is_some());
        if selection.ids.is_empty() {
            return Ok(());
        }
        let mut attempts = BTreeMap::new();
        let note = |_: usize, event: KeptRequest| {
            for delivery in event.deliveries {
                attempts.insert((event.id.clone(), delivery.destination), delivery.attempts);
            }
        };
        self.in_histories(&query, note).await?;
        for event in events {
            for delivery in &mut event.deliveries {
                let key = (event.id.clone(), delivery.destination.clone());
                delivery.attempts = attempts.remove(&key).unwrap_or_default();
            }
        }
        Ok(())
    }
}

fn page_query(
    filter: &Filter,
    before: Option<Cursor>,
    clock: Arc<dyn Clock>,
) -> Result<Query, Failure> {
    let mut selection = filter.selection.clone();
    let ends = selection.until.into_iter();
    selection.until = ends.chain(before.as_ref().map(Cursor::end)).min();
    let now = Timestamp::from_millisecond(clock.now().0)?;
    let bounds = Bounds {
        before,
        newest: selection.until.map_or(now, |until| until.min(now)),
        deadline: clock.instant() + TIME_LIMIT,
        clock,
    };
    Ok(Query {
        avoids_payloads: selection.contains.is_none() && selection.condition.is_none(),
        limit: Some(PAGE_EVENTS + SPARE_EVENTS),
        page: Some(bounds),
        selection,
        ..Query::default()
    })
}

#[cfg(test)]
mod tests {
    use base::time::SystemClock;
    use serde_json::json;

    use super::*;

    fn at(millis: i64) -> Timestamp {
        Timestamp::from_millisecond(millis).unwrap()
    }

    fn event(millis: i64, id: usize) -> KeptRequest {
        let event = json!({
            "id": "", "ingestor": "shop/stripe", "gateway": "g", "eventId": format!("a_b/{id:03}"),
            "acceptedAt": at(millis), "bytes": 0,
        });
        serde_json::from_value(event).unwrap()
    }

    #[test]
    fn pages_divide_one_millisecond_and_keep_copies_together() {
        let mut all: Vec<_> = (0..250).map(|id| event(7, id)).collect();
        all.insert(150, event(7, 150));
        let (mut before, mut sizes, mut seen) = (None, Vec::new(), Vec::new());
        loop {
            let query = page_query(&Filter::default(), before, Arc::new(SystemClock)).unwrap();
            assert!(query.selection.until.is_none_or(|until| until == at(8)));
            let found = all.iter().filter(|it| query.is_on_page(it)).cloned();
            let page = Page::cut(found.collect(), None);
            sizes.push(page.events.len());
            seen.extend(page.events);
            let Some(older) = page.older else { break };
            before = Some(older.to_string().parse().unwrap());
        }
        seen.reverse();
        assert_eq!((sizes, seen), (vec![101, 100, 50], all));
    }

    #[test]
    fn a_page_ends_where_a_source_has_stopped() {
        let events = |count: usize| Vec::from_iter((1..=count).map(|id| event(id as i64, id)));
        let page = Page::cut(events(30), Some(Cursor::after(at(20))));
        assert_eq!(page.events.len(), 10);
        assert_eq!(page.searched_back_to, Some(at(21)));
        assert_eq!(page.older.unwrap().end(), at(21));

        let page = Page::cut(events(130), Some(Cursor::after(at(20))));
        assert_eq!((page.events.len(), page.searched_back_to), (100, None));
        assert_eq!(page.older, Some(Cursor::of(&event(31, 31))));
        assert_eq!(Page::cut(events(100), None).older, None);
    }

    #[test]
    fn a_search_pauses_only_once_the_next_page_would_begin_further_back() {
        let before = Some(Cursor::after(at(10_000)));
        let query = page_query(&Filter::default(), before, Arc::new(SystemClock)).unwrap();
        let bounds = query.page.unwrap();
        assert_eq!(bounds.pause_at(Timestamp::MAX), None);
        assert_eq!(bounds.pause_at(at(8_000)), None);
        assert_eq!(bounds.pause_at(at(5_000)), Some(Cursor::after(at(7_000))));
    }
}
