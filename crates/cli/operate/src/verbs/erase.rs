//! `zen-fabric erase` (ADR 0061). It erases only the events that it has counted before it asks.
//!
//! ```text
//!  list ─▶ ask every journal what is undelivered ─▶ question ─▶ erase ─▶ purge ─▶ what remains
//! ```

mod purge;
mod team;

use std::collections::{BTreeMap, BTreeSet};

use clap::builder::NonEmptyStringValueParser;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace as NamespaceObject;
use kube::Resource as _;
use serde_json::json;

use self::{purge::Purged, team::Team};
use super::{
    ObjectFlags,
    find::Finder,
    ingestors::{IngestorInfo, list_ingestors},
};
use crate::{
    events::one_line,
    history::EventFlags,
    journals::Silent,
    namespace::{Namespace, NamespaceFlags},
    session::Levels,
    terminal::{confirms, count_events},
};
use api::session::Level;
use command::{Environment, Exit, Failure, Streams, cluster, output::Format};
use ops::admin::history::{Outcome, Selection};

const LEVELS: Levels = Levels::exactly(Level::Erase);

/// What no erasure reaches. The guide says what to do about each.
const NOT_ERASED: [&str; 10] = [
    "Observations",
    "receivers",
    "brokers",
    "statuses",
    "logs",
    "backups",
    "removed histories",
    "deleted namespaces",
    "other regions",
    "external stores",
];

/// The arguments of `zen-fabric erase`.
#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub struct Args {
    /// Any id of an event, such as the sender's. It chooses all events of one Ingestor that have the same sender's id
    #[arg(value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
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

    fn selection(&self, streams: &mut Streams<'_>) -> Result<Selection, Failure> {
        let selection = self.filter.selection(streams)?;
        // An unset shell variable must not choose all events.
        if (selection.contains.as_deref()).is_some_and(|it| it.trim().is_empty()) {
            return Err(Failure::usage("--contains is empty: give a text"));
        }
        let names_object = self.objects.names().next().is_some()
            || self.objects.event_type.is_some()
            || !self.outcomes().is_empty();
        if self.ids.is_empty() && !names_object && selection == Selection::default() {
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
    /// True if a gateway or a namespace couldn't be asked at all.
    has_gaps: bool,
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
        // Also if nothing has matched: without `keepFor`, no filter finds a delivered event.
        if let Some(team) = erasing.teams.first_mut() {
            purged = purge::purge(&mut team.finder, streams).await?;
        }
    }
    erasing.finish(&purged, streams)
}

async fn all_namespaces(api: &kube::Client) -> Result<Vec<String>, Failure> {
    let name = |it: &serde_json::Value| Some(cluster::text_at(it, "/metadata/name").to_owned());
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
        let names = if args.all_namespaces {
            all_namespaces(&own.api).await?
        } else {
            vec![own.name.clone()]
        };
        own.name = names.first().cloned().unwrap_or(own.name);
        let gateways = args.cluster.gateways(&own, LEVELS, environment).await?;
        let survey = gateways.survey().await;
        let mut erasing = Self {
            args,
            teams: Vec::new(),
            has_gaps: false,
        };
        // Even if another gateway has adopted its journal, its cache remains.
        for (gateway, failure) in gateways.transports.iter().zip(&survey.failures) {
            if let Some((pod, failure)) = gateway.pod().zip(failure.as_ref()) {
                let why = one_line(&base::text::error_chain(failure));
                writeln!(
                    streams.err,
                    "error: the volume of gateway {pod} is left out: {why}"
                )?;
                erasing.has_gaps = true;
            }
        }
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
                    erasing.has_gaps = true;
                    continue;
                }
            };
            let (own_ingestors, api) = (ingestors.remove(&name), own.api.clone());
            let namespace = Namespace { name, api };
            let own_ingestors = own_ingestors.unwrap_or_default();
            let finder = Finder::new(namespace, journals, own_ingestors, &args.objects);
            finder.note_gaps(streams).await?;
            erasing.teams.push(Team::new(finder));
        }
        Ok(erasing)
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
            for id in &args.ids {
                team.choose_by_id(id, streams).await?;
            }
        }
        for team in self.subscribers() {
            team.choose(selection, &outcomes, |_| true, streams).await?;
        }
        for team in &mut self.teams {
            team.finder.report.notes.print_failures(streams)?;
            let may_be_typo = args.objects.names().next().is_some() && !args.all_namespaces;
            if may_be_typo && team.is_empty() && team.finder.report.is_complete() {
                team.finder.explain_empty_result(streams)?;
            }
            team.find_undelivered(streams).await?;
        }
        Ok(())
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

    fn ids_stay_until(&self, purged: &Purged) -> Option<Timestamp> {
        let expiry = self.teams.iter().filter_map(|it| it.ids_expire_at).max()?;
        let until = expiry.checked_add(purged.within).ok()?;
        Timestamp::from_second(until.as_second() + 1).ok()
    }

    fn finish(&self, purged: &Purged, streams: &mut Streams<'_>) -> Result<Exit, Failure> {
        let (args, (count, undelivered)) = (self.args, self.counts());
        let mut staying = 0;
        for team in &self.teams {
            staying += team.print_staying(args.undelivered, streams)?;
        }
        let is_complete = !self.has_gaps
            && staying == 0
            && purged.count == purged.journals
            && self.teams.iter().all(|it| it.finder.report.is_complete());
        let others = (!args.all_namespaces).then_some("the copies of publishers and subscribers");
        let not_erased: Vec<_> = NOT_ERASED.into_iter().chain(others).collect();
        let until = self.ids_stay_until(purged);
        if args.output == Format::Json {
            streams.print_json(&json!({
                "events": count,
                "undelivered": undelivered,
                "staying": staying,
                "dryRun": args.dry_run,
                "complete": is_complete,
                "journals": purged.journals,
                "purgedJournals": purged.count,
                "idsStayUntil": until,
                "notErased": not_erased,
            }))?;
        } else if args.dry_run {
            writeln!(streams.out, "{} would be erased", count_events(count))?;
        } else {
            let how = if is_complete {
                ""
            } else {
                ", but not all is gone: see the errors, and run the command again"
            };
            writeln!(streams.out, "erased {}{how}", count_events(count))?;
            writeln!(
                streams.out,
                "purged {} of {} journals",
                purged.count, purged.journals
            )?;
            let how_long = until.map_or_else(
                || "for idempotency.window, and then until the next purge".to_owned(),
                |until| format!("until {until} at most"),
            );
            writeln!(streams.out, "senders' ids stay {how_long}")?;
            writeln!(streams.out, "not erased: {}", not_erased.join(", "))?;
        }
        Ok(Exit::from_success(is_complete))
    }
}
