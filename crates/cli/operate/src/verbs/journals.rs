//! Searches the waiting events and the dead letters of a namespace.

use std::collections::BTreeSet;

use futures::future::join_all;
use jiff::Timestamp;

use super::{
    find::{Finder, Query, Report},
    newest::Newest,
    paging::Cursor,
};
use crate::process::Client;
use admin::{
    history::{KeptRequest, Outcome},
    undelivered::{ListAnswer, ListRequest},
};
use command::Failure;

/// Number of dead letters that are asked for beyond a limit, so that one answer mostly settles its last millisecond.
const SPARE_LETTERS: usize = 32;

/// The part of a search at one journal, for one outcome.
struct Listing<'a> {
    index: usize,
    client: &'a Client,
    request: ListRequest,
    newest: Newest,
    /// True once it has the newest events.
    has_newest: bool,
}

impl Listing<'_> {
    /// Leaves an answer only its wanted events, and prepares the next request.
    fn advance(
        &mut self,
        answer: &mut ListAnswer,
        is_wanted: impl Fn(&KeptRequest) -> bool,
        query: &Query,
    ) {
        let was_at_floor = self.newest.floor().is_some();
        let oldest = answer.events.iter().map(|it| it.accepted_at).min();
        self.newest.look_for_batch(&answer.events);
        answer.events.retain(is_wanted);
        for event in &answer.events {
            self.newest.add(event);
        }
        self.request.cursor = answer.next.take();
        self.request.selection.list_range = self.newest.wanted_range(query.before());
        let Some(floor) = self.newest.floor() else {
            return;
        };
        let is_at_end = self.request.cursor.is_none();
        self.has_newest = if self.request.newest.is_some() {
            // Dead letters come in the order of their times.
            was_at_floor && is_at_end || !is_at_end && oldest.is_some_and(|at| at < floor)
        } else {
            // A backlog can have millions of events, so it is left at the first stretch without a newer one.
            was_at_floor && (is_at_end || oldest.is_none() && !answer.has_passed_over)
        };
        self.request.selection.since = Some(floor);
    }

    /// Returns the time of the next event that it would look at. A search by content doesn't tell how far it has come.
    async fn reached(&self) -> Option<Timestamp> {
        let mut request = self.request.clone();
        let selection = &mut request.selection;
        (selection.since, selection.contains, selection.condition) = (None, None, None);
        selection.list_range = None;
        request.newest = request.newest.map(|_| 1);
        // The search's own next request reports a failure.
        let answer = self.client.undelivered(&request).await.ok()?;
        answer.events.iter().map(|it| it.accepted_at).max()
    }

    /// Returns the place up to which it is complete, if it may stop there.
    async fn stop(&self, query: &Query) -> Option<Cursor> {
        if let Some(floor) = self.newest.last_needed() {
            return self.has_newest.then(|| floor.clone());
        }
        self.request.cursor.as_ref()?;
        let late = query.page.as_ref().filter(|it| it.is_late())?;
        late.pause_at(self.reached().await?)
    }
}

/// Returns the listings that go on, and notes where the others have stopped.
async fn unfinished<'a>(
    listings: Vec<Listing<'a>>,
    query: &Query,
    report: &mut Report,
) -> Vec<Listing<'a>> {
    let mut open = Vec::new();
    for listing in listings {
        match listing.stop(query).await {
            Some(place) => report.stop_at(place),
            None => open.extend(listing.request.cursor.is_some().then_some(listing)),
        }
    }
    open
}

impl Finder {
    /// Calls `each` with the waiting events or dead letters, and the index of their journal.
    pub(super) async fn in_journals(
        &mut self,
        query: &Query,
        outcomes: &[Outcome],
        mut each: impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        // A journal's copy lacks the type that `eventTypeFrom` has found. An erasure takes whole events from the history.
        let needs_types =
            self.event_type.is_some() && !self.journals.clients.iter().any(|it| it.lists_erasable);
        let mut of_type = BTreeSet::new();
        for outcome in outcomes.iter().filter(|_| needs_types) {
            let mut query = query.clone();
            (query.selection.outcome, query.payloads) = (Some(*outcome), false);
            let note = |_, event: KeptRequest| of_type.extend([(event.ingestor, event.event_id)]);
            self.in_histories(&query, note).await?;
        }
        let is_wanted = |it: &KeptRequest| {
            let wanted = self.event_type.as_ref();
            let has_type = wanted.is_none_or(|types| types.matches(it.event_type.as_deref()))
                || of_type.contains(&(it.ingestor.clone(), it.event_id.clone()));
            has_type && query.is_on_page(it)
        };
        let clients: Vec<_> = self.journals.clients.iter().enumerate().collect();
        // An erasure asks in the order in which events move, so that it misses none in between.
        let turns: Vec<_> = clients
            .chunk_by(|(_, client), _| !client.lists_erasable)
            .collect();
        for clients in turns {
            for outcome in outcomes {
                let request = self.list_request(query, *outcome);
                let answering = clients
                    .iter()
                    .filter(|(index, _)| !self.report.left_out.contains(index));
                let begin = |&(index, client)| Listing {
                    index,
                    client,
                    request: request.clone(),
                    newest: Newest::new(query.limit),
                    has_newest: false,
                };
                let mut open: Vec<_> = answering.map(begin).collect();
                while !open.is_empty() {
                    let results =
                        join_all(open.iter().map(|it| it.client.undelivered(&it.request))).await;
                    for (listing, result) in open.iter_mut().zip(results) {
                        let report = &mut self.report;
                        let mut answer = report
                            .answer((listing.index, listing.client), result)?
                            .unwrap_or_default();
                        report
                            .notes
                            .add_failures(answer.failures, answer.first_failure.take());
                        report.searched += answer.searched;
                        report.unjudged += answer.failures;
                        listing.advance(&mut answer, is_wanted, query);
                        for event in answer.events {
                            each(listing.index, event);
                        }
                    }
                    open = unfinished(open, query, &mut self.report).await;
                }
            }
        }
        Ok(())
    }

    fn list_request(&self, query: &Query, outcome: Outcome) -> ListRequest {
        let mut request = ListRequest {
            selection: query.selection.clone(),
            destination: self.destination.clone(),
            id: query.id.clone(),
            payloads: query.payloads,
            ..ListRequest::default()
        };
        request.selection.outcome = Some(outcome);
        // A filter drops most of what is read.
        let is_filtered = request.searches_payloads() || self.event_type.is_some();
        let count = |limit: usize| {
            if is_filtered {
                usize::from(u16::MAX)
            } else {
                limit.saturating_add(SPARE_LETTERS)
            }
        };
        request.newest = query
            .limit
            .filter(|_| outcome == Outcome::Failed)
            .map(count);
        request
    }
}
