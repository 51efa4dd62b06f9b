//! Searches the histories of a namespace in rounds. Each round asks all journals at once.

use std::{collections::VecDeque, time::Duration};

use futures::future::join_all;
use http::StatusCode;
use jiff::Timestamp;

use super::{
    find::{Finder, Query},
    newest::Newest,
    paging::Cursor,
};
use crate::{
    process::{Client, Error},
    terminal::StatusLine,
};
use admin::{
    histories::{self, FirstPage, MAX_INGESTORS},
    history::{KeptRequest, SearchRequest},
};
use command::Failure;
use decide::names::ENTRY_ID_PREFIX;

/// Time by which a history may have an event behind an older one.
pub(super) const DISORDER: Duration = Duration::from_secs(2);

/// Number of events that are asked for beyond a limit, so that one answer mostly passes the floor.
const SPARE_EVENTS: usize = 16;

/// One Ingestor's history in one journal.
struct Source {
    name: String,
    has_history: bool,
    cursor: Option<u64>,
    reached: Timestamp,
    newest: Newest,
}

/// The part of a search at one journal.
struct JournalSearch {
    /// Lacks the Ingestor and the cursor.
    request: SearchRequest,
    /// Those that have more events, with the one that is furthest behind first.
    sources: VecDeque<Source>,
    /// False once the route for several Ingestors has failed.
    asks_for_all: bool,
}

pub(super) struct HistorySearch<'a> {
    query: &'a Query,
    journals: Vec<JournalSearch>,
    found: usize,
    status: Option<StatusLine>,
}

impl Source {
    /// Takes note of where an answer has ended. Returns the place from which the source is complete if it stops early.
    fn advance(&mut self, asked_floor: Option<Cursor>, last: Option<Timestamp>) -> Option<Cursor> {
        let floor = self.newest.last_needed()?;
        if self.cursor.is_some() && last.is_some_and(|it| it < floor.time()) {
            self.cursor = None;
            return Some(floor.clone());
        }
        asked_floor
    }
}

impl JournalSearch {
    /// Returns the next pages of the first sources.
    async fn next_pages(
        &mut self,
        client: &Client,
        query: &Query,
    ) -> Result<Vec<FirstPage>, Error> {
        let Some(first) = self.sources.front() else {
            return Ok(Vec::new());
        };
        let has_only_ids =
            query.avoids_payloads || query.id.is_some() || !query.selection.any_id.is_empty();
        let unasked = self.sources.iter().take_while(|it| it.cursor.is_none());
        let ingestors: Vec<_> = unasked
            .take(MAX_INGESTORS)
            .map(|it| it.name.clone())
            .collect();
        let mut search = self.request.clone();
        if self.asks_for_all && ingestors.len() > 1 {
            let request = histories::Request {
                ingestors,
                search: search.clone(),
            };
            match client.search_histories(&request, has_only_ids).await {
                Ok(answer) if !answer.results.is_empty() => return Ok(answer.results),
                // Each Ingestor's own route tells whether it lacks a history, or what has failed.
                Ok(_) | Err(_) => self.asks_for_all = false,
            }
        }
        search.selection.ingestor =
            format!("{}/{}", client.namespace().unwrap_or_default(), first.name);
        search.cursor = first.cursor;
        search.selection.list_range = first.newest.wanted_range(query.before());
        if let Some(floor) = first.newest.floor() {
            (search.selection.since, search.limit) = (Some(floor), None);
        }
        let result = if has_only_ids {
            client.search_history_ids(&search).await
        } else {
            client.search_history(&search).await
        };
        match result {
            Err(Error::Refused {
                status: StatusCode::NOT_FOUND,
                detail,
            }) => Ok(vec![FirstPage::NotFound(detail)]),
            result => Ok(vec![FirstPage::Found(result?)]),
        }
    }
}

impl<'a> HistorySearch<'a> {
    pub(super) fn new(finder: &Finder, query: &'a Query) -> Self {
        let mut request = SearchRequest {
            selection: query.selection.clone(),
            cursor: None,
            limit: query.limit.map(|it| it.saturating_add(SPARE_EVENTS)),
            payloads: query.payloads,
        };
        request.selection.types = finder
            .event_type
            .as_ref()
            .map(|it| it.as_typed().to_owned());
        request
            .selection
            .destination
            .clone_from(&finder.destination);
        request.selection.any_id.extend(query.id.clone());
        let at_journal = |index| {
            let ingestors = finder.webhook_ingestors(&query.selection.ingestor);
            let sources = ingestors
                .filter(|_| !finder.report.left_out.contains(&index))
                .map(|it| Source {
                    name: it.name.clone(),
                    has_history: it.has_history,
                    cursor: None,
                    reached: Timestamp::MAX,
                    newest: Newest::new(query.limit),
                });
            JournalSearch {
                request: request.clone(),
                sources: sources.collect(),
                asks_for_all: true,
            }
        };
        Self {
            query,
            journals: (0..finder.journals.clients.len()).map(at_journal).collect(),
            found: 0,
            status: finder.shows_progress.then(StatusLine::new),
        }
    }

    /// Returns the time back to which all histories are searched. `None`: the search has ended.
    pub(super) fn reached(&self) -> Option<Timestamp> {
        let sources = self.journals.iter().filter_map(|it| it.sources.front());
        sources.map(|it| it.reached).max()
    }

    /// Returns whether each source has enough, and only lacks the rest down to its floor.
    fn is_finishing(&self) -> bool {
        let mut sources = self.journals.iter().flat_map(|it| &it.sources);
        sources.all(|it| it.newest.floor().is_some())
    }

    /// Calls `each` with the next events, and the index of their journal.
    pub(super) async fn next_round(
        &mut self,
        finder: &mut Finder,
        each: &mut impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        let query = self.query;
        let reached = self.reached().filter(|it| *it < Timestamp::MAX);
        if let Some((status, reached)) = self.status.as_ref().zip(reached) {
            status.show(&format!(
                "Searched back to {reached:.0}, found {}",
                self.found
            ));
        }
        let journals = self.journals.iter_mut().zip(&finder.journals.clients);
        let results = join_all(journals.map(|(it, client)| it.next_pages(client, query))).await;
        self.status.iter().for_each(StatusLine::clear);
        for (index, (journal, result)) in self.journals.iter_mut().zip(results).enumerate() {
            let pages = match finder.journals.clients.get(index) {
                Some(client) => finder.report.answer((index, client), result)?,
                None => None,
            };
            let Some(pages) = pages else {
                journal.sources.clear();
                continue;
            };
            let count = pages.len().min(journal.sources.len());
            let asked: Vec<_> = journal.sources.drain(..count).collect();
            for (mut source, page) in asked.into_iter().zip(pages) {
                let asked_floor = source.newest.last_needed().cloned();
                let events = finder.take_page(index, &mut source, page, query);
                source.newest.look_for_batch(&events);
                // Newer events can lie in front of a batch's entry, so its time says nothing about them.
                let last = events
                    .last()
                    .filter(|it| !it.event_id.starts_with(ENTRY_ID_PREFIX));
                let last = last.map(|it| it.accepted_at);
                for event in events.into_iter().filter_map(|it| finder.narrow(it, query)) {
                    if query.is_on_page(&event) {
                        source.newest.add(&event);
                        self.found += 1;
                        each(index, event);
                    }
                }
                if let Some(floor) = source.advance(asked_floor, last) {
                    finder.report.stop_at(floor);
                }
                if source.cursor.is_some() {
                    let place = journal
                        .sources
                        .partition_point(|it| it.reached >= source.reached);
                    journal.sources.insert(place, source);
                }
            }
        }
        Ok(())
    }
}

impl Finder {
    /// Calls `each` with the events in the histories, and the index of their journal.
    pub(super) async fn in_histories(
        &mut self,
        query: &Query,
        mut each: impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        let mut search = HistorySearch::new(self, query);
        while let Some(reached) = search.reached() {
            let late = query
                .page
                .as_ref()
                .filter(|it| it.is_late() && !search.is_finishing());
            if let Some(place) = late.and_then(|it| it.pause_at(reached)) {
                self.report.stop_at(place);
                break;
            }
            search.next_round(self, &mut each).await?;
        }
        Ok(())
    }

    /// Notes a page's progress, and returns its events.
    fn take_page(
        &mut self,
        index: usize,
        source: &mut Source,
        page: FirstPage,
        query: &Query,
    ) -> Vec<KeptRequest> {
        let ingestor = format!("{}/{}", self.namespace.name, source.name);
        let mut answer = match page {
            FirstPage::Found(answer) => answer,
            FirstPage::NotFound(why) => {
                let why = if source.has_history {
                    &why
                } else {
                    "it has no spec.output.keepFor"
                };
                self.report.notes.add_without_history(&ingestor, why);
                source.cursor = None;
                return Vec::new();
            }
        };
        for (event, id) in answer.progress.matched_ids.drain(..) {
            self.report.matched_ids.entry(event).or_default().insert(id);
        }
        source.cursor = answer.progress.next;
        source.reached = answer.progress.reached.unwrap_or(source.reached);
        // A search by outcome only repeats a part of the whole one.
        if query.selection.outcome.is_none() {
            self.report.searched += answer.progress.searched;
            self.report.unjudged += answer.progress.failures;
        }
        if let Some(client) = self.journals.clients.get(index) {
            self.report.notes.add(client, &ingestor, answer.progress);
        }
        answer.events
    }

    /// Leaves an event only its delivery to `--destination`. `None`: that doesn't match.
    fn narrow(&self, mut event: KeptRequest, query: &Query) -> Option<KeptRequest> {
        let Some(name) = &self.destination else {
            return Some(event);
        };
        let outcome = query.selection.outcome;
        event.deliveries.retain(|it| {
            it.destination == *name && outcome.is_none_or(|wanted| it.outcome == wanted)
        });
        (!event.deliveries.is_empty()).then_some(event)
    }
}
