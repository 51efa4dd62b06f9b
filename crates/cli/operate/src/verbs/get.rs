//! `zen-fabric get events`: lists a namespace's events with the state of each delivery.

use std::{collections::HashSet, time::Duration};

use jiff::Timestamp;

use super::{
    ObjectFlags,
    connect::NamespaceFlags,
    find::{Finder, MergedEvents, Query, UNDELIVERED},
    name_of,
};
use crate::{
    events::one_line,
    history::EventFlags,
    session::Levels,
    terminal::{ListFormat, or_dash},
};
use api::session::Level;
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, output::table_with};
use ops::{
    admin::history::{Delivery, KeptRequest, Outcome},
    undelivered::senders_id,
};

/// Shortest pause between two searches of `--watch`. After a slow one it is four times as long as that took.
const WATCH_PAUSE: Duration = Duration::from_secs(2);

/// Interval at which `--watch` looks for new Ingestors and gateways, and for those that didn't answer.
const RECONNECT_EVERY: Duration = Duration::from_mins(1);

const COLUMNS: [&str; 11] = [
    "ID",
    "INGESTOR",
    "TYPE",
    "DESTINATION",
    "STATE",
    "AGE",
    "ACCEPTED",
    "GATEWAY",
    "FAILURES",
    "NEXT-ATTEMPT",
    "MESSAGE",
];

/// Number of columns without `-o wide`.
const NARROW_COLUMNS: usize = 6;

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
    /// List the newest events, oldest first. Without keepFor, only waiting and failed ones are known
    #[command(alias = "event")]
    Events(EventsArgs),
}

#[derive(clap::Args, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct EventsArgs {
    /// The same as --ingestor
    #[arg(value_name = "INGESTOR", conflicts_with = "ingestor")]
    name: Option<String>,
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
    /// Maximum number of events to list; 0: all
    #[arg(long, alias = "tail", default_value_t = 100)]
    limit: usize,
    /// Keep running, and print events that are new or whose state has changed
    #[arg(short, long)]
    watch: bool,
    /// Print a table, one with more columns, or a line of JSON for each event
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = ListFormat::Text)]
    output: ListFormat,
    /// Print JSON with headers, query and body, as `zen-fabric send` and `validate --try` take it
    #[arg(long)]
    payloads: bool,
}

pub async fn run(
    Args {
        kind: Kind::Events(args),
        cluster,
    }: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut query = Query {
        selection: args.filter.selection(streams)?,
        id: None,
        payloads: args.payloads,
        // One more shows whether any is left out.
        limit: (args.limit > 0).then(|| args.limit.saturating_add(1)),
    };
    let levels = if args.payloads || query.selection.condition.is_some() {
        Levels::exactly(Level::Payloads)
    } else {
        Levels::LISTING
    };
    let mut objects = args.objects.clone();
    objects.ingestor = objects.ingestor.or_else(|| args.name.clone());
    let mut finder = Finder::connect(cluster, &objects, levels, environment, streams).await?;
    finder.since = query.selection.since;
    query.selection.ingestor.clone_from(&finder.ingestor);
    if let Some(why) = finder
        .why_no_payloads()
        .filter(|_| query.selection.contains.is_some())
    {
        writeln!(
            streams.err,
            "note: --contains looks only at ids, since {why}"
        )?;
    }
    let mut printer = Printer::default();
    printer.print(
        args.search(&mut finder, &query, streams).await?,
        args,
        streams,
    )?;
    finder.report.print_failures(streams)?;
    if printer.shown.is_empty() && finder.report.is_complete() {
        finder.explain_empty_result(streams)?;
        writeln!(
            streams.err,
            "No events found in the namespace {}.",
            finder.namespace.name
        )?;
    }
    if !args.watch {
        return Ok(Exit::from_success(finder.report.is_complete()));
    }
    let (mut connected_at, mut took) = (SystemClock.instant(), Duration::ZERO);
    loop {
        tokio::time::sleep(WATCH_PAUSE.max(4 * took)).await;
        if SystemClock.instant() >= connected_at + RECONNECT_EVERY {
            finder.journals =
                Box::pin(cluster.journals(&finder.namespace, levels, environment)).await?;
            finder.ingestors = finder.namespace.ingestors().await?;
            finder.report.left_out.clear();
            connected_at = SystemClock.instant();
        }
        let began_at = SystemClock.instant();
        let events = args.search(&mut finder, &query, streams).await?;
        took = SystemClock.instant().saturating_duration_since(began_at);
        printer.print(events, args, streams)?;
    }
}

impl EventsArgs {
    /// Returns the outcomes that the flags ask for. Empty: any.
    fn outcomes(&self) -> Vec<Outcome> {
        let flags = [
            (self.waiting, Outcome::Waiting),
            (self.failed, Outcome::Failed),
        ];
        let chosen = flags.into_iter().filter(|(is_set, _)| *is_set);
        chosen.map(|(_, outcome)| outcome).collect()
    }

    async fn search(
        &self,
        finder: &mut Finder,
        query: &Query,
        streams: &mut Streams<'_>,
    ) -> Result<Vec<KeptRequest>, Failure> {
        let (mut events, outcomes) = (MergedEvents::default(), self.outcomes());
        let mut add = |journal, event| {
            events.add(journal, event);
            if query.limit.is_some_and(|limit| events.by_key.len() > limit) {
                events.by_key.pop_first();
            }
        };
        if outcomes.is_empty() {
            finder.in_histories(query, streams, &mut add).await?;
            finder
                .in_journals(query, &UNDELIVERED, streams, add)
                .await?;
            return Ok(events.by_key.into_values().collect());
        }
        for outcome in &outcomes {
            let mut query = query.clone();
            query.selection.outcome = Some(*outcome);
            finder.in_histories(&query, streams, &mut add).await?;
        }
        finder.in_journals(query, &outcomes, streams, add).await?;
        finder.mark_delivered(&mut events, streams).await?;
        let narrow = |mut event: KeptRequest| {
            event.deliveries.retain(|it| outcomes.contains(&it.outcome));
            (!event.deliveries.is_empty()).then_some(event)
        };
        Ok(events.by_key.into_values().filter_map(narrow).collect())
    }
}

/// Prints the events that the previous search didn't have in the same state.
#[derive(Default)]
struct Printer {
    shown: HashSet<String>,
    /// All 0 until the head is printed.
    widths: [usize; COLUMNS.len()],
}

impl Printer {
    fn print(
        &mut self,
        mut events: Vec<KeptRequest>,
        args: &EventsArgs,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let fingerprint = |event: &KeptRequest| {
            let outcomes = event.deliveries.iter().map(|it| it.outcome.as_str());
            format!("{} {}", event.id, outcomes.collect::<String>())
        };
        let earlier = std::mem::replace(&mut self.shown, events.iter().map(fingerprint).collect());
        events.retain(|event| !earlier.contains(&fingerprint(event)));
        if args.limit > 0 && events.len() > args.limit {
            events.remove(0);
            writeln!(
                streams.err,
                "note: only the newest {} are listed; --limit 0 lists all",
                args.limit
            )?;
        }
        if args.payloads || args.output == ListFormat::Json {
            events
                .iter()
                .try_for_each(|it| streams.print_json_line(it))?;
        } else if !events.is_empty() {
            let now = Timestamp::from_millisecond(SystemClock.now().0)?;
            write!(streams.out, "{}", self.table(&events, args.output, now))?;
        }
        Ok(streams.out.flush()?)
    }

    fn table(&mut self, events: &[KeptRequest], format: ListFormat, now: Timestamp) -> String {
        let is_first = self.widths == [0; COLUMNS.len()];
        let mut rows = Vec::from_iter(is_first.then(|| COLUMNS.map(str::to_owned)));
        for event in events {
            rows.extend(event.deliveries.iter().map(|it| row(event, Some(it), now)));
            rows.extend(event.deliveries.is_empty().then(|| row(event, None, now)));
        }
        for row in &mut rows {
            if format != ListFormat::Wide {
                row.iter_mut().skip(NARROW_COLUMNS).for_each(String::clear);
            }
            for (width, cell) in self.widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        table_with(&rows, self.widths, "   ")
    }
}

fn row(
    event: &KeptRequest,
    delivery: Option<&Delivery>,
    now: Timestamp,
) -> [String; COLUMNS.len()] {
    let state = delivery.map(|it| match &it.reason {
        Some(reason) => format!("{} ({reason})", it.outcome.as_str()),
        None => it.outcome.as_str().to_owned(),
    });
    let age = match now.duration_since(event.accepted_at).as_secs().max(0) {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    };
    let next_attempt_at = delivery.and_then(|it| it.next_attempt_at);
    [
        one_line(senders_id(&event.event_id)),
        name_of(&event.ingestor).to_owned(),
        or_dash(event.event_type.as_deref().map(one_line)),
        or_dash(delivery.map(|it| &it.destination)),
        or_dash(state),
        age,
        format!("{:.3}", event.accepted_at),
        event.gateway.clone(),
        // Without a history, the number of a dead letter's attempts isn't known.
        or_dash(delivery.map(|it| it.failures).filter(|it| *it > 0)),
        or_dash(next_attempt_at.map(|at| format!("{at:.0}"))),
        or_dash(delivery.and_then(|it| it.message.as_deref()).map(one_line)),
    ]
}
