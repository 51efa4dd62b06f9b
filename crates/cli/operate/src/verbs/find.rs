//! Searches the histories, the waiting events and the dead letters of all journals.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{
    Field, Note,
    filter::Filter,
    ingestors::{IngestorInfo, list_ingestors},
    name_of,
    paging::{Bounds, Cursor},
};
use crate::{
    gateways::why_left_out,
    history::{notes::Notes, regions, skipped_journals},
    journals::{Journals, Silent},
    namespace::{Namespace, NamespaceFlags},
    process::{Client, Error},
    session::Levels,
};
use admin::{
    history::{KeptRequest, OBSERVATIONS, Outcome, Selection},
    search_terms::TypeFilter,
};
use command::{Environment, Failure, Streams};

/// In this order, an event that fails between the two searches is found twice, and not missed.
pub(super) const UNDELIVERED: [Outcome; 2] = [Outcome::Waiting, Outcome::Failed];

#[derive(Clone, Debug, Default)]
pub(super) struct Query {
    /// Its `ingestor` is empty for all.
    pub(super) selection: Selection,
    /// Looks only at ids.
    pub(super) id: Option<String>,
    pub(super) payloads: bool,
    /// Number of events after which a source that has the newest first isn't read on.
    pub(super) limit: Option<usize>,
    /// Set if the search is for one page of a list.
    pub(super) page: Option<Bounds>,
    /// Keeps off the routes that can read payloads, of which gateways log each use.
    pub(super) avoids_payloads: bool,
}

/// Searches one namespace. It prints nothing, and collects notes instead.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Finder {
    pub(super) namespace: Namespace,
    pub(super) journals: Journals,
    pub(super) ingestors: Vec<IngestorInfo>,
    /// `namespace/name` of the filter's Ingestor, or empty.
    pub(super) ingestor: String,
    pub(super) destination: Option<String>,
    pub(super) event_type: Option<TypeFilter>,
    /// The filter's earliest time.
    pub(super) since: Option<Timestamp>,
    pub(super) report: Report,
    /// The events that have some ids, each with its journal.
    pub(super) located: BTreeMap<String, Vec<(usize, KeptRequest)>>,
    /// True if a terminal gets a line of progress.
    pub(super) shows_progress: bool,
}

/// What the searches have noticed, so that each thing is said once.
#[derive(Default)]
pub(super) struct Report {
    /// Indexes of the journals that have failed. They aren't asked again.
    pub(super) left_out: BTreeSet<usize>,
    pub(super) notes: Notes,
    /// Numbers of the copies that an erasure has looked at, and on which `--where` has failed.
    pub(super) searched: u64,
    pub(super) unjudged: u64,
    /// For events of histories, by their `id`: which of a list of ids they have.
    pub(super) matched_ids: BTreeMap<String, BTreeSet<String>>,
    /// The newest place at which a source has stopped before its end.
    pub(super) complete_from: Option<Cursor>,
}

impl Report {
    /// Returns a journal's answer, or notes why there is none.
    pub(super) fn answer<T>(
        &mut self,
        (index, client): (usize, &Client),
        result: Result<T, Error>,
    ) -> Result<Option<T>, Failure> {
        let error = match result {
            Ok(answer) => return Ok(Some(answer)),
            Err(error) => error,
        };
        let (source, reason) = why_left_out(client, error)?;
        self.notes.push(Note::LeftOut { source, reason });
        self.left_out.insert(index);
        Ok(None)
    }

    pub(super) fn stop_at(&mut self, place: Cursor) {
        self.complete_from = self.complete_from.take().max(Some(place));
    }

    pub(super) fn is_complete(&self) -> bool {
        self.left_out.is_empty() && !self.notes.has_gaps
    }
}

impl Finder {
    /// Prepares a search of `journals`, which are those of `namespace`.
    pub async fn open(
        namespace: Namespace,
        journals: Journals,
        filter: &Filter,
    ) -> Result<Self, Failure> {
        let ingestors = list_ingestors(&namespace.api, Some(&namespace.name)).await?;
        let mut finder = Self::new(namespace, journals, ingestors, filter);
        for note in &filter.notes {
            finder.report.notes.push(note.clone());
        }
        finder.note_gaps().await;
        Ok(finder)
    }

    /// Finds the gateways that a command's flags mean, and prints which ones are left out.
    pub(super) async fn connect(
        flags: &NamespaceFlags,
        filter: &Filter,
        levels: Levels,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let namespace = flags.namespace(filter.names(), environment)?;
        let gateways = Box::pin(flags.gateways(&namespace, levels, environment)).await?;
        let journals = gateways
            .journals(gateways.survey().await, Silent::Fails)
            .await;
        let mut finder = Self::open(namespace, journals, filter)
            .await?
            .with_progress();
        finder.print_notes(streams)?;
        Ok(finder)
    }

    pub(super) fn new(
        namespace: Namespace,
        journals: Journals,
        ingestors: Vec<IngestorInfo>,
        filter: &Filter,
    ) -> Self {
        let qualified = |text: &str| format!("{}/{}", namespace.name, name_of(text));
        Self {
            ingestor: filter
                .ingestor
                .as_deref()
                .map(qualified)
                .unwrap_or_default(),
            destination: filter
                .destination
                .as_deref()
                .map(|it| name_of(it).to_owned()),
            event_type: filter.event_type.clone(),
            namespace,
            journals,
            ingestors,
            since: filter.selection.since,
            report: Report::default(),
            located: BTreeMap::new(),
            shows_progress: false,
        }
    }

    #[must_use]
    pub(super) const fn with_progress(mut self) -> Self {
        self.shows_progress = true;
        self
    }

    /// Returns the notes since the last call.
    pub fn take_notes(&mut self) -> Vec<Note> {
        self.report.notes.take()
    }

    pub(super) fn print_notes(&mut self, streams: &mut Streams<'_>) -> std::io::Result<()> {
        self.report.notes.print(streams)
    }

    /// Returns whether all journals have answered, and none lacks events.
    pub fn is_complete(&self) -> bool {
        self.report.is_complete()
    }

    /// Names the skipped journals and the other regions that may have events.
    pub(super) async fn note_gaps(&mut self) {
        let mut notes = Vec::new();
        let mut by_regions: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ingestor in self.webhook_ingestors(&self.ingestor) {
            let name = ingestor.qualified_name();
            notes.extend(skipped_journals(&name, &self.journals));
            if let Some(regions) = &ingestor.regions {
                by_regions.entry(regions).or_default().push(name);
            }
        }
        for (regions, names) in by_regions {
            let note = match self.journals.api {
                Some(_) => Some(regions::about_placement(&names.join(", "), regions)),
                None => regions::note(&names.join(", "), &self.journals).await,
            };
            notes.extend(note.map(Note::Remark));
        }
        for note in notes {
            self.report.notes.push(note);
        }
    }

    /// Returns whether a part of a chosen history is on the volume of an absent gateway, and says what to do.
    pub(super) fn report_absent_histories(&mut self) -> bool {
        let skipped = &self.journals.skipped_histories;
        let is_partial = self
            .webhook_ingestors(&self.ingestor)
            .map(IngestorInfo::qualified_name)
            .any(|name| skipped.iter().any(|it| it.ingestor == name));
        if is_partial {
            let why = "the events in the journals of absent gateways aren't resent. Scale up until those gateways run, and repeat the command with the same --run";
            self.report.notes.push(Note::Error(why.to_owned()));
        }
        is_partial
    }

    /// Says which permission the user lacks to see payloads. `None`: they may.
    pub fn why_no_payloads(&self) -> Option<String> {
        self.journals
            .clients
            .iter()
            .find_map(Client::why_no_payloads)
    }

    /// Returns the host of a Destination's service, as far as a status has it.
    pub fn host_of(&self, destination: &str) -> Option<&String> {
        self.ingestors
            .iter()
            .find_map(|it| it.hosts.get(destination))
    }

    /// Returns the names of the namespace's Ingestors, each with those of its Destinations.
    pub fn forwarding(&self) -> impl Iterator<Item = (&String, &[String])> {
        self.ingestors
            .iter()
            .map(|it| (&it.name, it.destinations.as_slice()))
    }

    /// Returns a Destination's name with the host of its service, since it is often named after the sender.
    pub(super) fn with_host(&self, destination: &str) -> String {
        match self.host_of(destination) {
            Some(host) => format!("{destination} ({host})"),
            None => destination.to_owned(),
        }
    }

    /// Returns the Ingestors that can have a history: all, or the one whose `namespace/name` is `wanted`.
    pub(super) fn webhook_ingestors(&self, wanted: &str) -> impl Iterator<Item = &IngestorInfo> {
        let all = self.ingestors.iter().filter(|it| it.takes_requests);
        all.filter(move |it| wanted.is_empty() || it.name == name_of(wanted))
    }

    pub(super) fn require_destination(&self, name: &str) -> Result<(), Failure> {
        let namespace = &self.namespace.name;
        if self
            .ingestors
            .iter()
            .flat_map(|it| &it.destinations)
            .any(|it| it == name)
        {
            return Ok(());
        }
        Err(format!("no Ingestor in the namespace {namespace} forwards to a Destination {name}: check the name, and -n").into())
    }

    /// Says why nothing was found. An unknown name is an error only now, since deleted objects may have left events.
    pub(super) fn explain_empty_result(&mut self) -> Result<(), Failure> {
        let (namespace, ingestor) = (&self.namespace.name, name_of(&self.ingestor));
        if !ingestor.is_empty() && !self.ingestors.iter().any(|it| it.name == ingestor) {
            return Err(format!("there is no Ingestor {ingestor} in the namespace {namespace}: check the name, and -n").into());
        }
        if let Some(name) = self.destination.as_ref().filter(|it| *it != OBSERVATIONS) {
            self.require_destination(name)?;
        }
        if self
            .event_type
            .as_ref()
            .is_some_and(|it| it.spellings().is_some())
        {
            let text = "needs the whole name, and mixed capitals as the sender writes them. A pattern such as 'push*' needs neither";
            self.report
                .notes
                .push(Note::About(Field::Type, text.to_owned()));
        }
        if self.ingestors.is_empty() {
            self.report.notes.push(Note::Remark(format!(
                "the namespace {namespace} has no Ingestors: choose another with -n"
            )));
        }
        self.report.notes.explain_empty_result(self.since);
        Ok(())
    }
}
