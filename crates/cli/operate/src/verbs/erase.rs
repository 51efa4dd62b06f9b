//! `zen-fabric erase` (ADR 0061). It erases only the events that it has counted before it asks.
//!
//! ```text
//!  coverage ─▶ list ─▶ ask what is undelivered ─▶ question ─▶ erase ─▶ list again ─▶ purge ─▶ what remains
//! ```

mod coverage;
mod deleted;
mod purge;
mod record;
mod team;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace as NamespaceObject;
use kube::Resource as _;

use self::{
    coverage::{Coverage, Gap},
    purge::Purged,
    team::Team,
};
use super::{
    EventFlags, ObjectFlags,
    filter::Filter,
    find::Finder,
    ingestors::{IngestorInfo, list_ingestors},
};
use crate::{
    events::one_line,
    journals::{Gateways, Silent, Survey},
    namespace::{Namespace, NamespaceFlags},
    session::Levels,
    terminal::{confirms, count_events},
};
use admin::{
    erasure::CoverageRequest,
    history::{OBSERVATIONS, Outcome, Selection},
};
use api::session::Level;
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, cluster, output::Format};

const LEVELS: Levels = Levels::exactly(Level::Erase);

/// The arguments of `zen-fabric erase`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct Args {
    /// Any id of an event, such as the sender's. It chooses all events of one Ingestor that have the same sender's id
    #[arg(value_name = "ID", value_parser = admin::search_terms::parse_event_id)]
    #[arg(conflicts_with_all = ["all_namespaces", "since", "until", "condition", "contains", "failed", "waiting"])]
    ids: Vec<String>,
    /// Erase in all namespaces, and so for publishers and their subscribers
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Also erase waiting and failed events, which then are never delivered
    #[arg(long)]
    undelivered: bool,
    /// Only events that were given up: dead letters
    #[arg(long, requires = "undelivered")]
    failed: bool,
    /// Only events that are queued, or still being retried
    #[arg(long, requires = "undelivered")]
    waiting: bool,
    #[command(flatten)]
    objects: ObjectFlags,
    #[command(flatten)]
    filter: EventFlags,
    /// A place that you have emptied yourself: a removed gateway whose volume is deleted, or the bucket's `versions`
    #[arg(long, value_name = "PLACE", value_delimiter = ',')]
    cleared: Vec<String>,
    /// Only count the events
    #[arg(long)]
    dry_run: bool,
    /// Don't ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    #[command(flatten)]
    cluster: NamespaceFlags,
}

impl Args {
    /// Returns the outcomes that the flags ask for. Empty: any.
    fn outcomes(&self) -> Vec<Outcome> {
        let waiting = self.waiting.then_some(Outcome::Waiting);
        let failed = self.failed.then_some(Outcome::Failed);
        waiting.into_iter().chain(failed).collect()
    }

    fn names_object(&self) -> bool {
        self.objects.names().next().is_some()
            || self.objects.event_type.is_some()
            || !self.outcomes().is_empty()
    }

    fn selection(&self, streams: &mut Streams<'_>) -> Result<Selection, Failure> {
        let selection = self.filter.selection(streams)?;
        // An unset shell variable must not choose all events.
        if (selection.contains.as_deref()).is_some_and(|it| it.trim().is_empty()) {
            return Err(Failure::usage("--contains is empty: give a text"));
        }
        if self.ids.is_empty() && !self.names_object() && selection == Selection::default() {
            return Err(Failure::usage(
                "say which events to erase: by their ids, or with a filter such as --contains ann@example.com",
            ));
        }
        let qualified = self.objects.names().find(|it| it.contains('/'));
        if let Some(name) = qualified.filter(|_| self.all_namespaces) {
            return Err(Failure::usage(format!(
                "{name} names a namespace: remove -A, or give only the name"
            )));
        }
        Ok(selection)
    }
}

/// One run of the command.
struct Erasing<'a> {
    args: &'a Args,
    teams: Vec<Team>,
    coverage: Coverage,
    /// False if a flag can match a shared event in one namespace, and miss its copy in another.
    has_all_sharers: bool,
    began_at: Timestamp,
    /// The API server's address.
    cluster: Option<String>,
    /// Numbers of the copies that the first search has looked at, and on which `--where` has failed.
    searched: u64,
    unjudged: u64,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let selection = args.selection(streams)?;
    let mut erasing = Box::pin(Erasing::connect(args, environment, streams)).await?;
    erasing.list(&selection, streams).await?;
    if !erasing.is_confirmed(streams)? {
        writeln!(streams.err, "Nothing was erased. --yes skips the question.")?;
        return Ok(Exit::Failure);
    }
    let mut purged = Purged::default();
    if !args.dry_run {
        erasing.erase(&selection, streams).await?;
        let filter = args.ids.is_empty().then_some(&selection);
        for team in &mut erasing.teams {
            Box::pin(team.verify(filter, args.undelivered, streams)).await?;
        }
        // Also if nothing has matched: without `keepFor`, no filter finds a delivered event.
        if let Some(team) = erasing.teams.first_mut() {
            purged = purge::purge(&mut team.finder, streams).await?;
        }
    }
    erasing.finish(&purged, streams)
}

/// Returns the name and the UID of each.
async fn all_namespaces(api: &kube::Client) -> Result<Vec<(String, String)>, Failure> {
    let name = |it: &serde_json::Value| {
        Some(
            ["/metadata/name", "/metadata/uid"]
                .map(|at| cluster::text_at(it, at).to_owned())
                .into(),
        )
    };
    let path = NamespaceObject::url_path(&(), None);
    Ok(cluster::list(api, "namespaces", &path, name).await?)
}

impl<'a> Erasing<'a> {
    async fn connect(
        args: &'a Args,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let mut own = args.cluster.namespace(args.objects.names(), environment)?;
        // A namespace without Ingestors can still have the dead letters of deleted ones.
        let (names, uids) = if args.all_namespaces {
            all_namespaces(&own.api).await?.into_iter().unzip()
        } else {
            (vec![own.name.clone()], BTreeSet::new())
        };
        let mut request = CoverageRequest {
            has_publishers: args.all_namespaces && !args.names_object(),
            namespace_uids: args.all_namespaces.then_some(uids),
        };
        own.name = names.first().cloned().unwrap_or(own.name);
        let gateways = args.cluster.gateways(&own, LEVELS, environment).await?;
        let survey = gateways.survey().await;
        let mut erasing = Self {
            args,
            teams: Vec::new(),
            coverage: Coverage::default(),
            has_all_sharers: request.has_publishers,
            began_at: Timestamp::from_millisecond(SystemClock.now().0)?,
            cluster: args.cluster.server(environment),
            searched: 0,
            unjudged: 0,
        };
        erasing.note_unreached(&gateways, &survey, streams)?;
        let only = (!args.all_namespaces).then_some(&*own.name);
        let mut ingestors: BTreeMap<String, Vec<IngestorInfo>> = BTreeMap::new();
        for ingestor in list_ingestors(&own.api, only).await? {
            let of_namespace = ingestors.entry(ingestor.namespace.clone()).or_default();
            of_namespace.push(ingestor);
        }
        for name in names {
            let journals = match gateways.for_namespace(&name, LEVELS).await {
                Ok(gateways) => gateways.journals(survey.clone(), Silent::Fails).await,
                Err(failure) => {
                    let why = failure.in_one_line();
                    writeln!(streams.err, "error: namespace {name} is left out: {why}")?;
                    erasing
                        .coverage
                        .gaps
                        .insert(Gap::Unanswered(format!("namespace {name}")));
                    continue;
                }
            };
            let (own_ingestors, api) = (ingestors.remove(&name), own.api.clone());
            let namespace = Namespace { name, api };
            let own_ingestors = own_ingestors.unwrap_or_default();
            let mut team = Team::new(Finder::new(
                namespace,
                journals,
                own_ingestors,
                &Filter::of_objects(&args.objects),
            ));
            team.finder.note_gaps().await;
            erasing
                .coverage
                .ask(&mut team.finder, &request, streams)
                .await?;
            request.namespace_uids = None;
            erasing.teams.push(team);
        }
        Box::pin(erasing.add_deleted_namespaces(&gateways, &own.api, environment, streams)).await?;
        Ok(erasing)
    }

    fn note_unreached(
        &mut self,
        gateways: &Gateways,
        survey: &Survey,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        // Even if another gateway has adopted its journal, its cache remains.
        for (gateway, failure) in gateways.transports.iter().zip(&survey.failures) {
            if let Some((pod, failure)) = gateway.pod().zip(failure.as_ref()) {
                let why = one_line(&base::text::error_chain(failure));
                writeln!(
                    streams.err,
                    "error: the volume of gateway {pod} is left out: {why}"
                )?;
                self.coverage
                    .gaps
                    .insert(Gap::Unanswered(format!("the volume of gateway {pod}")));
            }
        }
        for journal in gateways.journals_elsewhere(survey) {
            self.coverage.gaps.insert(Gap::Elsewhere {
                journal: journal.to_owned(),
            });
        }
        Ok(())
    }

    /// Returns the namespaces to which a publisher of this run may have passed events meanwhile.
    fn subscribers(&mut self) -> impl Iterator<Item = &mut Team> {
        let is_of_all = self.args.all_namespaces;
        let teams = self.teams.iter_mut();
        teams.filter(move |team| is_of_all && team.subscribes())
    }

    async fn list(
        &mut self,
        selection: &Selection,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let (args, outcomes) = (self.args, self.args.outcomes());
        for team in &mut self.teams {
            if args.ids.is_empty() {
                team.choose(selection, &outcomes, |_| true, streams).await?;
            }
            team.choose_by_ids(args.ids.iter().map(String::as_str), streams)
                .await?;
            self.searched += team.finder.report.searched;
            self.unjudged += team.finder.report.unjudged;
        }
        self.note_vain_search(selection);
        // A team's copy of a retried event has a later time.
        self.has_all_sharers &= selection.until.is_none();
        for team in self.subscribers() {
            team.choose(selection, &outcomes, |_| true, streams).await?;
        }
        for team in &mut self.teams {
            team.finder.report.notes.summarize_failures();
            team.finder.print_notes(streams)?;
            let may_be_typo = args.objects.names().next().is_some() && !args.all_namespaces;
            if may_be_typo && team.is_empty() && team.finder.report.is_complete() {
                team.finder.explain_empty_result()?;
                team.finder.print_notes(streams)?;
            }
            team.find_undelivered(streams).await?;
        }
        Ok(())
    }

    fn namespaces(&self) -> String {
        match self.teams.as_slice() {
            [team] => format!("the namespace {}", team.finder.namespace.name),
            teams => format!("{} namespaces", teams.len()),
        }
    }

    fn note_vain_search(&mut self, selection: &Selection) {
        if !self.teams.iter().all(Team::is_empty) {
            return;
        }
        let has_chosen = |Team { finder, .. }: &Team| {
            let destination = finder.destination.as_ref().filter(|it| *it != OBSERVATIONS);
            let mut ingestors = finder.webhook_ingestors(&finder.ingestor);
            ingestors.any(|it| destination.is_none_or(|name| it.destinations.contains(name)))
        };
        let has_names = self.args.objects.names().next().is_some();
        if (self.searched == 0 || has_names) && !self.teams.iter().any(has_chosen) {
            self.coverage.gaps.insert(Gap::NoIngestor {
                namespaces: self.namespaces(),
            });
        }
        // `--where` sees only the events that have the text.
        if self.unjudged > 0 && (self.unjudged >= self.searched || selection.contains.is_some()) {
            self.coverage.gaps.insert(Gap::FilterFailed);
        }
    }

    /// Returns the number of events that are erased, and of the undelivered ones among them.
    fn counts(&self) -> (usize, usize) {
        let erased = self
            .teams
            .iter()
            .flat_map(|it| it.erased(self.args.undelivered));
        let undelivered = erased
            .clone()
            .filter(|(_, it)| !it.never_reached.is_empty());
        (erased.count(), undelivered.count())
    }

    fn is_confirmed(&self, streams: &mut Streams<'_>) -> Result<bool, Failure> {
        let (args, (count, undelivered)) = (self.args, self.counts());
        let mut by_ingestor: BTreeMap<_, usize> = BTreeMap::new();
        for team in &self.teams {
            for (event, chosen) in team.erased(args.undelivered) {
                let ingestor = format!("{}/{}", team.finder.namespace.name, event.ingestor);
                for destination in &chosen.never_reached {
                    let id = one_line(&event.event_id);
                    writeln!(
                        streams.err,
                        "{id} of {ingestor} never reached {destination}"
                    )?;
                }
                *by_ingestor.entry(ingestor).or_default() += 1;
            }
        }
        if count == 0 {
            return Ok(true);
        }
        let parts = by_ingestor
            .iter()
            .map(|(name, it)| format!("{it} of {name}"));
        let will = if args.dry_run { "would" } else { "will" };
        let summary = format!(
            "This {will} erase {} for good ({}), {undelivered} of them undelivered.",
            count_events(count),
            parts.collect::<Vec<_>>().join(", ")
        );
        if args.yes || args.dry_run {
            writeln!(streams.err, "{summary}")?;
            return Ok(true);
        }
        Ok(confirms(streams, &format!("{summary} Continue?"))?)
    }

    async fn erase(
        &mut self,
        selection: &Selection,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let (undelivered, outcomes) = (self.args.undelivered, self.args.outcomes());
        for team in &mut self.teams {
            team.erase(undelivered, streams).await?;
        }
        // No publisher has these events any more, but it may have passed them on since they were listed.
        let erased = self.teams.iter().flat_map(|it| it.erased(undelivered));
        let ids: BTreeSet<_> = erased.map(|(event, _)| event.event_id.clone()).collect();
        for team in self.subscribers().filter(|_| !ids.is_empty()) {
            let is_confirmed = |id: &str| ids.contains(id);
            team.choose(selection, &outcomes, is_confirmed, streams)
                .await?;
            team.erase(undelivered, streams).await?;
        }
        Ok(())
    }
}
