//! `zen-fabric get events`: lists a namespace's events with the state of each delivery.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _},
    time::Duration,
};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;

use super::{
    EventFlags, Note, ObjectFlags,
    filter::Filter,
    find::{Finder, Query},
    ingestors::{IngestorInfo, list_ingestors},
    parse_name,
    print::{Format, Printer},
};
use crate::{
    history::notes::Notes,
    journals::Silent,
    namespace::{Namespace, NamespaceFlags},
    session::Levels,
};
use admin::history::{KeptRequest, Outcome};
use api::session::Level;
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, connection::split_kind};

/// Shortest pause between two searches of `--watch`. After a slow one it is four times as long as that took.
const WATCH_PAUSE: Duration = Duration::from_secs(2);

/// Time by which an event may be found later than a newer one, as when its gateway's store is slow.
const WATCH_OVERLAP: Duration = Duration::from_secs(10);

/// Interval at which `--watch` looks for new Ingestors and gateways, and for those that didn't answer.
const RECONNECT_EVERY: Duration = Duration::from_mins(1);

/// Number of namespaces that `-A` searches at once. A port takes 128 requests of all users.
const PARALLEL_NAMESPACES: usize = 16;

/// The arguments of `zen-fabric get`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    kind: Kind,
    #[command(flatten)]
    cluster: NamespaceFlags,
}

#[derive(clap::Subcommand, Debug)]
enum Kind {
    /// List the newest events, oldest first; on a terminal, a text search prints the newest first. Without keepFor, only failed ones and those that wait for a Destination are known
    #[command(alias = "event")]
    Events(EventsArgs),
}

#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct EventsArgs {
    /// The same as --ingestor; destination/NAME is the same as --destination
    #[arg(value_name = "INGESTOR", conflicts_with = "ingestor")]
    name: Option<String>,
    /// List the events of all namespaces that have Ingestors
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Only events that were given up: dead letters
    #[arg(long)]
    failed: bool,
    /// Only events that are queued, or still being retried
    #[arg(long)]
    waiting: bool,
    #[command(flatten)]
    objects: ObjectFlags,
    #[command(flatten)]
    filter: EventFlags,
    /// Maximum number of events to list, with --watch only at first; 0: all
    #[arg(long, alias = "tail", default_value_t = 100)]
    limit: usize,
    /// Keep running, and print events that are new or whose state has changed
    #[arg(short, long)]
    watch: bool,
    /// Print a table, one with more columns, a line of JSON or a YAML document for each event, or only the ids
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// Leave out the table's first line
    #[arg(long, hide_short_help = true)]
    no_headers: bool,
    /// Print JSON with headers, query and body, as `zen-fabric send` and `validate --try` take it
    #[arg(long)]
    payloads: bool,
}

/// The searches of one command: one for each namespace.
struct Listing<'a> {
    args: &'a EventsArgs,
    filter: &'a Filter,
    finders: Vec<Finder>,
    notes: Notes,
    /// True if a namespace couldn't be searched at all.
    lacks_namespace: bool,
}

pub async fn run(
    Args {
        kind: Kind::Events(args),
        cluster,
    }: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    if args.payloads && args.output == Format::Name {
        return Err(Failure::usage(
            "-o name prints no payloads: remove it, or --payloads",
        ));
    }
    let filter = &Filter {
        outcomes: args.outcomes(),
        ..Filter::from_flags(&args.objects()?, &args.filter, streams)?
    };
    let mut query = Query {
        selection: filter.selection.clone(),

        payloads: args.payloads,
        // One more shows whether any is left out.
        limit: (args.limit > 0).then(|| args.limit.saturating_add(1)),
        ..Query::default()
    };
    let levels = if args.payloads || query.selection.condition.is_some() {
        Levels::exactly(Level::Payloads)
    } else {
        Levels::LISTING
    };
    let mut listing = Box::pin(Listing::connect(
        args,
        filter,
        cluster,
        levels,
        environment,
        streams,
    ))
    .await?;
    let mut printer = args.printer();
    // A caller with streams of its own has its own variables too.
    let is_on_terminal =
        environment.iter().any(|(name, _)| name == "TERM") && io::stdout().is_terminal();
    let (mut events, is_cut) = listing
        .list_first(&query, is_on_terminal, &mut printer, streams)
        .await?;
    if !args.watch {
        return Ok(Exit::from_success(listing.is_complete()));
    }
    query.limit = None;
    if is_cut {
        query.selection.since = events.first().map(|it| it.accepted_at);
    }
    let (mut connected_at, mut took) = (SystemClock.instant(), Duration::ZERO);
    loop {
        tokio::time::sleep(WATCH_PAUSE.max(4 * took)).await;
        if SystemClock.instant() >= connected_at + RECONNECT_EVERY {
            // The notes on connecting have been printed at the start.
            let mut unheard = Streams {
                input: &mut io::empty(),
                out: &mut io::sink(),
                told: Box::new(io::sink()),
                err: &mut io::sink(),
            };
            let connecting =
                Listing::connect(args, filter, cluster, levels, environment, &mut unheard).await;
            listing.finders = connecting?.finders;
            connected_at = SystemClock.instant();
        }
        query.selection.since = query.selection.since.max(args.watched_since(&events));
        let began_at = SystemClock.instant();
        events = listing.search(&query, streams).await?;
        took = SystemClock.instant().saturating_duration_since(began_at);
        printer.print(&events, streams)?;
    }
}

impl<'a> Listing<'a> {
    async fn connect(
        args: &'a EventsArgs,
        filter: &'a Filter,
        cluster: &NamespaceFlags,
        levels: Levels,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<Self, Failure> {
        let mut listing = Self {
            args,
            filter,
            finders: Vec::new(),
            notes: Notes::default(),
            lacks_namespace: false,
        };
        if !args.all_namespaces {
            listing
                .finders
                .push(Finder::connect(cluster, filter, levels, environment, streams).await?);
            return Ok(listing);
        }
        if let Some(name) = filter.names().find(|it| it.contains('/')) {
            return Err(Failure::usage(format!(
                "{name} names a namespace: remove -A, or give only the name"
            )));
        }
        let api = cluster.namespace([], environment)?.api;
        let namespace = |name: &str| Namespace {
            name: name.to_owned(),
            api: api.clone(),
        };
        let mut by_namespace: BTreeMap<String, Vec<IngestorInfo>> = BTreeMap::new();
        for ingestor in list_ingestors(&api, None).await? {
            by_namespace
                .entry(ingestor.namespace.clone())
                .or_default()
                .push(ingestor);
        }
        let Some(first) = by_namespace.keys().next().map(|it| namespace(it)) else {
            return Ok(listing);
        };
        let gateways = cluster.gateways(&first, levels, environment).await?;
        let survey = gateways.survey().await;
        let connect = async |(name, ingestors): (String, Vec<IngestorInfo>)| {
            let own = gateways
                .for_namespace(&name, levels)
                .await
                .map_err(|failure| (name.clone(), failure))?;
            let journals = own.journals(survey.clone(), Silent::Fails).await;
            Ok::<_, (String, Failure)>(
                Finder::new(namespace(&name), journals, ingestors, filter).with_progress(),
            )
        };
        let mut finders = stream::iter(by_namespace)
            .map(connect)
            .buffered(PARALLEL_NAMESPACES);
        while let Some(finder) = finders.next().await {
            match finder {
                Ok(mut finder) => {
                    finder.note_gaps().await;
                    finder.print_notes(streams)?;
                    listing.finders.push(finder);
                }
                Err((name, failure)) => {
                    writeln!(
                        streams.err,
                        "error: namespace {name} is left out: {}",
                        failure.in_one_line()
                    )?;
                    listing.lacks_namespace = true;
                }
            }
        }
        Ok(listing)
    }

    fn is_complete(&self) -> bool {
        !self.lacks_namespace && self.finders.iter().all(Finder::is_complete)
    }

    /// Prints the newest events with all notes. Returns them, and whether the limit has left any out.
    async fn list_first(
        &mut self,
        query: &Query,
        is_on_terminal: bool,
        printer: &mut Printer,
        streams: &mut Streams<'_>,
    ) -> Result<(Vec<KeptRequest>, bool), Failure> {
        let (args, since) = (self.args, query.selection.since);
        let about_text = self
            .finders
            .iter()
            .find_map(|it| it.about_text_search(query));
        Note::print_all(about_text.as_slice(), streams)?;
        let prints_at_once = args.is_text_search(query) && is_on_terminal;
        let mut events = match self.finders.first_mut().filter(|_| prints_at_once) {
            Some(finder) => {
                let events = Box::pin(finder.print_newest_first(query, printer, streams)).await?;
                self.notes.absorb(&mut finder.report.notes);
                events
            }
            None => self.search(query, streams).await?,
        };
        self.notes.summarize(since);
        self.notes.print(streams)?;
        let is_cut = args.limit > 0 && events.len() > args.limit;
        if is_cut {
            events.drain(..events.len() - args.limit);
            writeln!(
                streams.err,
                "note: only the newest {} are listed; --limit 0 lists all",
                args.limit
            )?;
        }
        if !prints_at_once {
            printer.print(&events, streams)?;
        }
        self.notes.summarize_failures();
        self.notes.print(streams)?;
        if events.is_empty() && self.is_complete() {
            let mut only = self.finders.first_mut().filter(|_| !args.all_namespaces);
            if let Some(finder) = &mut only {
                finder.explain_empty_result()?;
                finder.print_notes(streams)?;
            }
            self.notes.explain_empty_result(since);
            self.notes.print(streams)?;
            match only {
                Some(finder) => writeln!(
                    streams.err,
                    "No events found in the namespace {}.",
                    finder.namespace.name
                )?,
                None => writeln!(streams.err, "No events found.")?,
            }
            if args.failed && !args.waiting {
                writeln!(
                    streams.err,
                    "note: --failed lists only events that were given up. --waiting lists those that keep failing and are still retried"
                )?;
            }
        }
        Ok((events, is_cut))
    }

    /// Returns the events of all namespaces, the oldest first.
    async fn search(
        &mut self,
        query: &Query,
        streams: &mut Streams<'_>,
    ) -> Result<Vec<KeptRequest>, Failure> {
        let outcomes = &self.filter.outcomes;
        let search = async |finder: &mut Finder| {
            let events = finder.list(query, outcomes).await?;
            Ok::<_, Failure>((events, finder.take_notes()))
        };
        let searches = stream::iter(&mut self.finders)
            .map(search)
            .buffered(PARALLEL_NAMESPACES);
        let (mut all, mut told) = (Vec::new(), Vec::new());
        for (events, warnings) in searches.try_collect::<Vec<_>>().await? {
            all.extend(events);
            // A gateway that doesn't answer fails in each namespace.
            if !told.contains(&warnings) {
                Note::print_all(&warnings, streams)?;
                told.push(warnings);
            }
        }
        for finder in &mut self.finders {
            self.notes.absorb(&mut finder.report.notes);
        }
        all.sort_by_key(|it| it.accepted_at);
        Ok(all)
    }
}

impl EventsArgs {
    fn objects(&self) -> Result<ObjectFlags, Failure> {
        let mut objects = self.objects.clone();
        let Some(text) = &self.name else {
            return Ok(objects);
        };
        let (kind, flag) = match split_kind(text) {
            (Some("destination"), _) if objects.destination.is_none() => {
                ("destination", &mut objects.destination)
            }
            _ => ("ingestor", &mut objects.ingestor),
        };
        *flag =
            Some(parse_name(kind, text).map_err(|why| Failure::usage(format!("{text:?}: {why}")))?);
        Ok(objects)
    }

    /// Returns whether it may read the whole history of one namespace.
    const fn is_text_search(&self, Query { selection, .. }: &Query) -> bool {
        let is_plain = !(self.watch || self.all_namespaces || self.failed || self.waiting);
        is_plain && (selection.contains.is_some() || selection.condition.is_some())
    }

    fn printer(&self) -> Printer {
        Printer {
            format: if self.payloads && self.output != Format::Yaml {
                Format::Json
            } else {
                self.output
            },
            has_namespaces: self.all_namespaces,
            needs_head: !self.no_headers,
            ..Printer::default()
        }
    }

    /// Returns the time from which `--watch` searches next: that of the newest `--limit` events, whose states may change.
    fn watched_since(&self, oldest_first: &[KeptRequest]) -> Option<Timestamp> {
        let oldest_watched = oldest_first.iter().nth_back(self.limit.checked_sub(1)?)?;
        let overlap_begins = oldest_first
            .last()?
            .accepted_at
            .checked_sub(WATCH_OVERLAP)
            .ok()?;
        Some(oldest_watched.accepted_at.min(overlap_begins))
    }

    /// Returns the outcomes that the flags ask for. Empty: any.
    fn outcomes(&self) -> Vec<Outcome> {
        let flags = [
            (self.waiting, Outcome::Waiting),
            (self.failed, Outcome::Failed),
        ];
        let chosen = flags.into_iter().filter(|(is_set, _)| *is_set);
        chosen.map(|(_, outcome)| outcome).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;

    #[test]
    fn a_watch_keeps_the_newest_events_and_all_recent_ones_in_view() {
        let matches = EventsArgs::augment_args(clap::Command::new("events"))
            .get_matches_from(["events", "--tail=2"]);
        let args = EventsArgs::from_arg_matches(&matches).unwrap();
        let event = |second: &i64| {
            let at = Timestamp::from_second(*second).unwrap();
            let json = serde_json::json!({ "id": "", "ingestor": "", "gateway": "", "eventId": "", "acceptedAt": at, "bytes": 0 });
            serde_json::from_value(json).unwrap()
        };
        let since = |seconds: &[i64]| {
            args.watched_since(&Vec::from_iter(seconds.iter().map(event)))
                .map(|it| it.as_second())
        };
        assert_eq!(since(&[100]), None);
        assert_eq!(since(&[1, 50, 100]), Some(50));
        assert_eq!(since(&[98, 99, 100]), Some(90));
    }
}
