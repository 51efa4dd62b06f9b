//! Chooses the events of one namespace, and has every journal erase them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use http::StatusCode;
use jiff::Timestamp;

use crate::{
    events::one_line,
    process::{Client, Error},
    terminal::StatusLine,
    verbs::{
        find::{Finder, Query, UNDELIVERED},
        lookup::AmbiguousId,
        name_of,
    },
};
use admin::{
    erasure::{EraseAnswer, EraseRequest, EventName, MAX_EVENTS},
    history::{KeptRequest, Outcome, Selection},
    undelivered::is_event_id,
};
use command::{Failure, Streams};

/// Limits of one request: for its ids, of which JSON may make six times as much, and for the bodies that it reads.
const MAX_ID_BYTES: usize = 16 << 10;
const MAX_BODY_BYTES: usize = 64 << 20;

/// Number of requests to a busy journal, and the pause between them.
const ATTEMPTS: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// What is known of a chosen event.
#[derive(Debug, Default)]
pub(super) struct Chosen {
    body_bytes: usize,
    /// Names of Destinations.
    pub(super) never_reached: BTreeSet<String>,
    awaits_core: bool,
    is_done: bool,
    /// True if a search has found it after its erasure.
    is_still_listed: bool,
}

impl Chosen {
    fn stays(&self, undelivered: bool) -> bool {
        self.is_still_listed || self.awaits_core || !undelivered && !self.never_reached.is_empty()
    }
}

pub(super) struct Team {
    pub(super) finder: Finder,
    /// Oldest first, so that one request concerns few files.
    events: BTreeMap<EventName, Chosen>,
    pub(super) ids_expire_at: Option<Timestamp>,
}

/// Repeats a request while the journal is busy.
pub(super) async fn patiently<T, F: Future<Output = Result<T, Error>>>(
    request: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 1..ATTEMPTS {
        match request().await {
            Err(Error::Refused {
                status: StatusCode::SERVICE_UNAVAILABLE,
                ..
            }) => tokio::time::sleep(RETRY_PAUSE).await,
            result => return result,
        }
    }
    request().await
}

/// Asks until the journal is done, and returns all that it has answered.
async fn ask(client: &Client, request: &EraseRequest) -> Result<EraseAnswer, Error> {
    let mut request = request.clone();
    let mut all = EraseAnswer::default();
    loop {
        let mut answer = patiently(|| client.erase(&request)).await?;
        all.undelivered.append(&mut answer.undelivered);
        all.ids_expire_at = all.ids_expire_at.max(answer.ids_expire_at);
        if answer.next.is_none() {
            return Ok(all);
        }
        request.cursor = answer.next;
    }
}

/// Divides events among requests.
fn batches<'a>(events: impl Iterator<Item = (&'a EventName, &'a Chosen)>) -> Vec<Vec<EventName>> {
    let (mut batches, mut batch) = (Vec::new(), Vec::new());
    let (mut id_bytes, mut body_bytes) = (0, 0);
    for (event, chosen) in events {
        batch.push(event.clone());
        id_bytes += event.event_id.len() + event.ingestor.len();
        body_bytes += chosen.body_bytes;
        if batch.len() == MAX_EVENTS || id_bytes >= MAX_ID_BYTES || body_bytes >= MAX_BODY_BYTES {
            batches.push(std::mem::take(&mut batch));
            (id_bytes, body_bytes) = (0, 0);
        }
    }
    batches.extend((!batch.is_empty()).then_some(batch));
    batches
}

fn event_name(event: &KeptRequest) -> EventName {
    EventName {
        accepted_at: event.accepted_at,
        ingestor: name_of(&event.ingestor).to_owned(),
        event_id: event.event_id.clone(),
    }
}

fn add(events: &mut BTreeMap<EventName, Chosen>, event: KeptRequest) {
    let chosen = events.entry(event_name(&event)).or_default();
    (chosen.body_bytes, chosen.is_done) = (event.bytes, false);
}

/// Notes that the last search has found an event. One that has come since, or that was meant to stay, is no failure.
fn note_listed(events: &mut BTreeMap<EventName, Chosen>, name: &EventName, undelivered: bool) {
    if let Some(chosen) = events.get_mut(name).filter(|it| !it.stays(undelivered)) {
        chosen.is_still_listed = true;
    }
}

impl Team {
    pub(super) fn new(mut finder: Finder) -> Self {
        finder.shows_progress = true;
        // Local journals go first, so that an event that moves into a stored one meanwhile is found there.
        finder.journals.clients.reverse();
        for client in &mut finder.journals.clients {
            client.lists_erasable = true;
        }
        Self {
            finder,
            events: BTreeMap::new(),
            ids_expire_at: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(super) fn subscribes(&self) -> bool {
        self.finder.ingestors.iter().any(|it| it.is_subscriber)
    }

    /// Returns the chosen events, as far as the flag `--undelivered` lets them be erased.
    pub(super) fn erased(
        &self,
        undelivered: bool,
    ) -> impl Iterator<Item = (&EventName, &Chosen)> + Clone {
        let all = self.events.iter();
        all.filter(move |(_, chosen)| !chosen.stays(undelivered))
    }

    /// Adds the events that match, and whose sender's id `is_wanted`. Empty `outcomes` mean any.
    pub(super) async fn choose(
        &mut self,
        selection: &Selection,
        outcomes: &[Outcome],
        is_wanted: impl Fn(&str) -> bool,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let (finder, mut query) = (&mut self.finder, Query::default());
        query.selection = selection.clone();
        query.selection.ingestor.clone_from(&finder.ingestor);
        let mut add = |_, event: KeptRequest| {
            let has_outcome = event
                .deliveries
                .iter()
                .any(|it| outcomes.contains(&it.outcome));
            if is_wanted(&event.event_id) && (outcomes.is_empty() || has_outcome) {
                add(&mut self.events, event);
            }
        };
        finder.in_journals(&query, &UNDELIVERED, &mut add).await?;
        finder.in_histories(&query, add).await?;
        Ok(finder.print_notes(streams)?)
    }

    pub(super) async fn choose_by_ids(
        &mut self,
        ids: impl Iterator<Item = &str> + Clone,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        self.finder.locate(ids.clone()).await?;
        let mut partly_found = BTreeSet::new();
        for id in ids {
            partly_found.extend(self.choose_by_id(id, streams).await?);
        }
        let searched = std::mem::take(&mut self.finder.report.searched);
        let event_ids: Vec<_> = partly_found.iter().map(|(_, id)| id.as_str()).collect();
        self.finder.locate(event_ids.into_iter()).await?;
        for (ingestor, event_id) in &partly_found {
            for (key, event) in self.finder.candidates(event_id).await?.by_key {
                if (&key.ingestor, &key.event_id) == (ingestor, event_id) {
                    add(&mut self.events, event);
                }
            }
        }
        // Both searches have looked at the same copies.
        self.finder.report.searched = searched.max(self.finder.report.searched);
        Ok(self.finder.print_notes(streams)?)
    }

    /// Returns the Ingestor and the event's id, unless `id` is that. Other ids find only one of the times that it came.
    async fn choose_by_id(
        &mut self,
        id: &str,
        streams: &mut Streams<'_>,
    ) -> Result<Option<(String, String)>, Failure> {
        let found = self.finder.candidates(id).await?.by_key;
        self.finder.print_notes(streams)?;
        let keys = found
            .keys()
            .map(|it| (it.ingestor.clone(), it.event_id.clone()));
        let names: BTreeSet<_> = keys.collect();
        if let Some(ambiguous) = AmbiguousId::among(id, &found) {
            return Err(format!("nothing was erased, since {ambiguous}").into());
        }
        if names.is_empty() {
            let namespace = &self.finder.namespace.name;
            writeln!(
                streams.err,
                "warning: found no event {id} in the namespace {namespace}"
            )?;
        }
        for event in found.into_values() {
            add(&mut self.events, event);
        }
        Ok(names
            .into_iter()
            .find(|(_, event_id)| !is_event_id(event_id, id)))
    }

    /// Asks about whole events, since a filter can miss a copy.
    pub(super) async fn find_undelivered(
        &mut self,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        for events in batches(self.events.iter()) {
            let request = EraseRequest {
                events,
                dry_run: true,
                ..EraseRequest::default()
            };
            self.ask_all(&request, "Looking for undelivered events", streams)
                .await?;
        }
        Ok(())
    }

    pub(super) async fn erase(
        &mut self,
        undelivered: bool,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let batches = batches(self.erased(undelivered).filter(|(_, it)| !it.is_done));
        let total: usize = batches.iter().map(Vec::len).sum();
        let mut done = 0;
        for events in batches {
            let progress = format!("Erased {done} of {total} events");
            done += events.len();
            let request = EraseRequest {
                events,
                undelivered,
                ..EraseRequest::default()
            };
            self.ask_all(&request, &progress, streams).await?;
        }
        self.events.values_mut().for_each(|it| it.is_done = true);
        Ok(())
    }

    /// Searches again, by the filter or else by the events' ids. What it finds no longer counts as erased.
    pub(super) async fn verify(
        &mut self,
        filter: Option<&Selection>,
        undelivered: bool,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let erased = self.erased(undelivered);
        let ids: BTreeSet<_> = erased.map(|(event, _)| event.event_id.clone()).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let Self { finder, events, .. } = self;
        let mut note =
            |_: usize, event: KeptRequest| note_listed(events, &event_name(&event), undelivered);
        if let Some(selection) = filter {
            let mut query = Query::default();
            query.selection.clone_from(selection);
            query.selection.ingestor.clone_from(&finder.ingestor);
            finder.in_journals(&query, &UNDELIVERED, &mut note).await?;
            finder.in_histories(&query, note).await?;
            return Ok(finder.print_notes(streams)?);
        }
        finder.located.clear();
        finder.locate(ids.iter().map(String::as_str)).await?;
        for id in &ids {
            for (key, event) in finder.candidates(id).await?.by_key {
                note(key.journal, event);
            }
        }
        Ok(finder.print_notes(streams)?)
    }

    async fn ask_all(
        &mut self,
        request: &EraseRequest,
        progress: &str,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let Finder {
            journals, report, ..
        } = &mut self.finder;
        for (index, client) in journals.clients.iter().enumerate() {
            if report.left_out.contains(&index) {
                continue;
            }
            let status = StatusLine::new();
            status.show(progress);
            let result = ask(client, request).await;
            status.clear();
            let answer = report.answer((index, client), result)?.unwrap_or_default();
            report.notes.print(streams)?;
            self.ids_expire_at = self.ids_expire_at.max(answer.ids_expire_at);
            for open in answer.undelivered {
                let event = request.events.get(open.event);
                if let Some(chosen) = event.and_then(|it| self.events.get_mut(it)) {
                    chosen.awaits_core |= open.awaits_core;
                    chosen.never_reached.insert(open.destination);
                }
            }
        }
        Ok(())
    }

    /// Names each event that stays, and returns their number.
    pub(super) fn print_staying(
        &self,
        undelivered: bool,
        streams: &mut Streams<'_>,
    ) -> Result<usize, Failure> {
        let staying = self.events.iter().filter(|(_, it)| it.stays(undelivered));
        for (event, chosen) in staying.clone() {
            let why = if chosen.is_still_listed {
                "a gateway still lists it after its erasure: finish any upgrade of the gateways, and run the command again".to_owned()
            } else if chosen.awaits_core {
                "it awaits its Observation: run the command again when a core has made that"
                    .to_owned()
            } else {
                let names: Vec<_> = chosen.never_reached.iter().cloned().collect();
                let names = names.join(", ");
                format!("it never reached {names}: deliver it first, or add --undelivered")
            };
            let (id, namespace) = (one_line(&event.event_id), &self.finder.namespace.name);
            writeln!(
                streams.err,
                "error: {id} of {namespace}/{} stays, since {why}",
                event.ingestor
            )?;
        }
        Ok(staying.count())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(id: &str) -> EventName {
        EventName {
            accepted_at: Timestamp::UNIX_EPOCH,
            ingestor: "hook".to_owned(),
            event_id: id.to_owned(),
        }
    }

    #[test]
    fn an_event_that_is_still_listed_does_not_count_as_erased() {
        let ids = ["gone", "listed", "waiting"];
        let mut events = BTreeMap::from(ids.map(|id| (name(id), Chosen::default())));
        let waiting = events.get_mut(&name("waiting")).unwrap();
        waiting.never_reached.insert("billing".to_owned());
        for id in ["listed", "listed", "waiting", "new"] {
            note_listed(&mut events, &name(id), false);
        }
        let states = events
            .values()
            .map(|it| (it.stays(false), it.is_still_listed));
        assert_eq!(
            Vec::from_iter(states),
            [(false, false), (true, true), (true, false)]
        );
    }
}
