//! Searches the histories, the waiting events and the dead letters of all journals.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use http::StatusCode;
use jiff::Timestamp;

use super::{
    ObjectFlags,
    connect::{IngestorInfo, Namespace, NamespaceFlags},
    name_of,
};
use crate::{
    gateways::answer_of,
    history::{note_gaps, notes::Notes},
    journals::{Journals, LOCAL_SUFFIX},
    process::{Client, Error},
    session::Levels,
};
use command::{Environment, Exit, Failure, Streams};
use ops::{
    admin::history::{Delivery, KeptRequest, OBSERVATIONS, Outcome, SearchRequest, Selection},
    undelivered::ListRequest,
};

/// In this order, an event that fails between the two searches is found twice, and not missed.
pub(super) const UNDELIVERED: [Outcome; 2] = [Outcome::Waiting, Outcome::Failed];

#[derive(Clone, Debug, Default)]
pub(super) struct Query {
    /// Its `ingestor` is empty for all.
    pub(super) selection: Selection,
    /// Looks only at ids. Histories also find the ids of which it is a part.
    pub(super) id: Option<String>,
    pub(super) payloads: bool,
    /// Number of events after which a source that has the newest first isn't read on.
    pub(super) limit: Option<usize>,
}

pub(super) struct Finder {
    pub(super) namespace: Namespace,
    pub(super) journals: Journals,
    pub(super) ingestors: Vec<IngestorInfo>,
    /// `namespace/name` of `--ingestor`, or empty.
    pub(super) ingestor: String,
    pub(super) destination: Option<String>,
    /// The time of `--since`.
    pub(super) since: Option<Timestamp>,
    pub(super) report: Report,
}

/// What the searches have noticed, so that each thing is said once.
#[derive(Default)]
pub(super) struct Report {
    /// Indexes of the journals that have failed. They aren't asked again.
    pub(super) left_out: BTreeSet<usize>,
    without_history: BTreeSet<String>,
    /// By Ingestor. The empty name stands for the waiting events and dead letters of all.
    notes: BTreeMap<String, Notes>,
}

impl Report {
    /// Returns a journal's answer, or prints why there is none.
    pub(super) fn answer<T>(
        &mut self,
        (index, client): (usize, &Client),
        result: Result<T, Error>,
        streams: &mut Streams<'_>,
    ) -> Result<Option<T>, Failure> {
        let outdated = "it runs an earlier release: upgrade it, or use `zen-fabric history` and `zen-fabric events`";
        let result = match result {
            Err(error) if error.is_unknown_route() => Err(Error::Missing(outdated.to_owned())),
            result => result,
        };
        let answer = answer_of(client, result, &mut Exit::Success, streams)?;
        self.left_out.extend(answer.is_none().then_some(index));
        Ok(answer)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.left_out.is_empty() && !self.notes.values().any(|it| it.has_gaps)
    }

    /// Returns whether a search has missed the newest events of a history.
    pub(super) fn is_history_late(&self) -> bool {
        self.notes.values().any(|it| it.is_late)
    }

    pub(super) fn print_failures(&self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let mut all = self.notes.values();
        Ok(all.try_for_each(|notes| notes.print_failures(streams))?)
    }
}

impl Finder {
    pub(super) async fn connect(
        flags: &NamespaceFlags,
        objects: &ObjectFlags,
        levels: Levels,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let named = objects.ingestor.iter().chain(&objects.destination);
        let namespace = flags.namespace(named, environment)?;
        let qualified = |text: &str| format!("{}/{}", namespace.name, name_of(text));
        let finder = Self {
            journals: Box::pin(flags.journals(&namespace, levels, environment)).await?,
            ingestors: namespace.ingestors().await?,
            ingestor: objects
                .ingestor
                .as_deref()
                .map(qualified)
                .unwrap_or_default(),
            destination: objects
                .destination
                .as_deref()
                .map(|it| name_of(it).to_owned()),
            namespace,
            since: None,
            report: Report::default(),
        };
        for ingestor in finder.webhook_ingestors(&finder.ingestor) {
            note_gaps(&ingestor, &finder.journals, streams).await?;
        }
        Ok(finder)
    }

    /// Says which permission the user lacks to see payloads. `None`: they may.
    pub(super) fn why_no_payloads(&self) -> Option<String> {
        self.journals
            .clients
            .iter()
            .find_map(Client::why_no_payloads)
    }

    /// Returns the Ingestor `namespace/name`, if it has `keepFor`.
    pub(super) fn with_history(&self, ingestor: &str) -> Option<&IngestorInfo> {
        let mut all = self.ingestors.iter();
        all.find(|it| it.has_history && it.name == name_of(ingestor))
    }

    /// Returns a Destination's name with the host of its service, since it is often named after the sender.
    pub(super) fn with_host(&self, destination: &str) -> String {
        match self
            .ingestors
            .iter()
            .find_map(|it| it.hosts.get(destination))
        {
            Some(host) => format!("{destination} ({host})"),
            None => destination.to_owned(),
        }
    }

    /// Returns `namespace/name` of the Ingestors that can have a history: all, or the `wanted` one.
    fn webhook_ingestors(&self, wanted: &str) -> Vec<String> {
        let all = self.ingestors.iter().filter(|it| it.has_webhook);
        let names = all.map(|it| format!("{}/{}", self.namespace.name, it.name));
        names
            .filter(|it| wanted.is_empty() || it == wanted)
            .collect()
    }

    /// Calls `each` with the events in the histories, and the index of their journal.
    pub(super) async fn in_histories(
        &mut self,
        query: &Query,
        streams: &mut Streams<'_>,
        mut each: impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        for ingestor in self.webhook_ingestors(&query.selection.ingestor) {
            for (index, client) in self.journals.clients.iter().enumerate() {
                let (mut request, mut count) = (query.for_history_of(&ingestor), 0);
                while !self.report.left_out.contains(&index) {
                    let result = match query.id {
                        Some(_) => client.search_history_ids(&request).await,
                        None => client.search_history(&request).await,
                    };
                    if let Err(Error::Refused {
                        status: StatusCode::NOT_FOUND,
                        detail,
                    }) = &result
                    {
                        let why = if self.with_history(&ingestor).is_some() {
                            detail.as_str()
                        } else {
                            "it has no spec.output.keepFor"
                        };
                        if self.report.without_history.insert(ingestor.clone()) {
                            writeln!(
                                streams.err,
                                "note: delivered events of {ingestor} are left out, since {why}"
                            )?;
                        }
                        break;
                    }
                    let Some(answer) = self.report.answer((index, client), result, streams)? else {
                        break;
                    };
                    request.cursor = answer.progress.next;
                    let notes = self.report.notes.entry(ingestor.clone()).or_default();
                    // A note about `--since` must not be about a time that the command has chosen itself.
                    let asked = Selection {
                        since: self.since,
                        ..request.selection.clone()
                    };
                    notes.add(client, &asked, answer.progress, streams)?;
                    for event in answer
                        .events
                        .into_iter()
                        .filter_map(|it| self.narrow(it, query))
                    {
                        count += 1;
                        each(index, event);
                    }
                    if request.cursor.is_none() || query.limit.is_some_and(|it| count >= it) {
                        break;
                    }
                }
            }
        }
        Ok(())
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

    /// Calls `each` with the waiting events or dead letters, and the index of their journal.
    pub(super) async fn in_journals(
        &mut self,
        query: &Query,
        outcomes: &[Outcome],
        streams: &mut Streams<'_>,
        mut each: impl FnMut(usize, KeptRequest),
    ) -> Result<(), Failure> {
        let mut request = ListRequest {
            selection: query.selection.clone(),
            destination: self.destination.clone(),
            id: query.id.clone(),
            cursor: None,
            payloads: query.payloads,
        };
        for (index, client) in self.journals.clients.iter().enumerate() {
            for outcome in outcomes {
                (request.selection.outcome, request.cursor) = (Some(*outcome), None);
                let (limit, mut count) = (query.limit.filter(|_| *outcome == Outcome::Waiting), 0);
                while !self.report.left_out.contains(&index) {
                    let result = client.undelivered(&request).await;
                    let Some(answer) = self.report.answer((index, client), result, streams)? else {
                        break;
                    };
                    let notes = self.report.notes.entry(String::new()).or_default();
                    notes.add_failures(answer.failures, answer.first_failure);
                    (request.cursor, count) = (answer.next, count + answer.events.len());
                    for event in answer.events {
                        each(index, event);
                    }
                    if request.cursor.is_none() || limit.is_some_and(|it| count >= it) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Says why nothing was found. An unknown name is an error only now, since deleted objects may have left events.
    pub(super) fn explain_empty_result(&self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let (namespace, ingestor) = (&self.namespace.name, name_of(&self.ingestor));
        if !ingestor.is_empty() && !self.ingestors.iter().any(|it| it.name == ingestor) {
            return Err(format!("there is no Ingestor {ingestor} in the namespace {namespace}: check the name, and -n").into());
        }
        if let Some(name) = self.destination.as_ref().filter(|it| *it != OBSERVATIONS)
            && !self
                .ingestors
                .iter()
                .any(|it| it.destinations.contains(name))
        {
            return Err(format!("no Ingestor in the namespace {namespace} forwards to a Destination {name}: check the name, and -n").into());
        }
        if self.ingestors.is_empty() {
            writeln!(
                streams.err,
                "note: the namespace {namespace} has no Ingestors: choose another with -n"
            )?;
        }
        let mut all = self.report.notes.values();
        Ok(all.try_for_each(|notes| notes.explain_empty_result(streams))?)
    }
}

impl Query {
    fn for_history_of(&self, ingestor: &str) -> SearchRequest {
        SearchRequest {
            selection: Selection {
                ingestor: ingestor.to_owned(),
                contains: self
                    .id
                    .as_ref()
                    .or(self.selection.contains.as_ref())
                    .cloned(),
                ..self.selection.clone()
            },
            cursor: None,
            limit: self.limit,
            payloads: self.payloads,
        }
    }
}

/// Identifies an event in a journal. Its copies, replays and resends all have the same key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EventKey {
    pub(super) accepted_at: Timestamp,
    pub(super) ingestor: String,
    pub(super) event_id: String,
    pub(super) journal: usize,
}

impl EventKey {
    pub(super) fn new(journal: usize, event: &KeptRequest) -> Self {
        Self {
            accepted_at: event.accepted_at,
            ingestor: event.ingestor.clone(),
            event_id: event.event_id.clone(),
            journal,
        }
    }
}

/// Events, the oldest first, each with what the history and the journal know of it.
#[derive(Debug, Default)]
pub(super) struct MergedEvents {
    pub(super) by_key: BTreeMap<EventKey, KeptRequest>,
    /// The journal of each delivery that has moved out of its event's journal, by the delivery's id.
    pub(super) moved_to: HashMap<String, usize>,
}

impl MergedEvents {
    /// Returns the same event in the gateway's other journal, if a move has divided its deliveries between the two.
    fn other_part(&self, key: &EventKey, event: &KeptRequest) -> Option<EventKey> {
        let in_journal = |journal| EventKey {
            journal,
            ..key.clone()
        };
        let is_local_of = |one: &KeptRequest, other: &KeptRequest| {
            one.gateway.strip_suffix(LOCAL_SUFFIX) == Some(&other.gateway)
        };
        let mut same = self.by_key.range(in_journal(0)..=in_journal(usize::MAX));
        let (other, known) =
            same.find(|(_, it)| is_local_of(it, event) || is_local_of(event, it))?;
        let is_only_here = |delivery: &Delivery| {
            let is_twin = |it: &Delivery| it.id.is_some() && it.destination == delivery.destination;
            delivery.id.is_some() && !known.deliveries.iter().any(is_twin)
        };
        event
            .deliveries
            .iter()
            .all(is_only_here)
            .then(|| other.clone())
    }

    /// Adds an event. Those of histories must come first, since only they have attempts.
    pub(super) fn add(&mut self, journal: usize, event: KeptRequest) {
        let mut key = EventKey::new(journal, &event);
        if !self.by_key.contains_key(&key)
            && let Some(other) = self.other_part(&key, &event)
        {
            let ids = event.deliveries.iter().filter_map(|it| it.id.clone());
            self.moved_to.extend(ids.map(|id| (id, journal)));
            key = other;
        }
        let Some(known) = self.by_key.get_mut(&key) else {
            self.by_key.insert(key, event);
            return;
        };
        for mut delivery in event.deliveries.into_iter().filter(|it| it.id.is_some()) {
            let mut all = known.deliveries.iter_mut();
            match all.find(|it| it.id.is_none() && it.destination == delivery.destination) {
                // The event has arrived after it became this dead letter.
                Some(of_history)
                    if of_history.outcome == Outcome::Sent
                        && delivery.outcome == Outcome::Failed => {}
                Some(of_history) => {
                    delivery.attempts = std::mem::take(&mut of_history.attempts);
                    delivery.failures = delivery.failures.max(of_history.failures);
                    *of_history = delivery;
                }
                None => known.deliveries.push(delivery),
            }
        }
    }
}
