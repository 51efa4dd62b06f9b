//! `zen-fabric history`: finds the requests that gateways keep for an Ingestor, and sends them again.

pub(crate) mod describe;
mod list;
pub(crate) mod notes;
pub(crate) mod regions;
pub(crate) mod resend;
pub(crate) mod time;

use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use jiff::Timestamp;

use crate::{
    gateways::{GatewayFlags, answer_of},
    journals::Journals,
    note::Note,
    process::Client,
    session::Levels,
    verbs::EventFlags,
};
use admin::{
    history::{Outcome, Selection, parse_run_name},
    search_terms::trimmed,
    wire::parse_record_id,
};
use api::session::Level;
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, output::Format};

/// The arguments of `zen-fabric history`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(flatten)]
    gateways: GatewayFlags,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List the kept requests of an Ingestor with the outcome of each delivery, newest first
    List(ListArgs),
    /// Show one request with its headers, its body, and the attempts to deliver it
    Show(ShowArgs),
    /// Send requests again, oldest first: to one Destination, or to the Ingestor's Observations
    Resend(ResendArgs),
    /// Erase now what gateways still have of removed Ingestors, or of a removed keepFor
    Erase {
        /// Print text, or JSON
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
        output: Format,
    },
}

#[derive(clap::Args, Debug)]
struct ListArgs {
    #[command(flatten)]
    filter: FilterFlags,
    /// Maximum number of events to list; 0: all
    #[arg(long, alias = "tail", default_value_t = 100)]
    limit: usize,
    /// Print text, or JSON: a line for each event
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// The same as --output json
    #[arg(long)]
    json: bool,
    /// Print JSON with headers, query and body, as `zen-fabric validate --try` takes it
    #[arg(long)]
    payloads: bool,
}

#[derive(clap::Args, Debug)]
struct ShowArgs {
    /// The Ingestor, which has spec.output.keepFor. With --namespace, its name is enough
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_ingestor)]
    ingestor: String,
    /// Id of the event, log/position, as `list` prints it
    #[arg(value_parser = parse_id)]
    id: String,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// The same as --output json
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct ResendArgs {
    #[command(flatten)]
    filter: FilterFlags,
    /// Ids of the events, log/position, as `get events -o json` prints them. Without any, --since or --outcome is needed
    #[arg(value_name = "ID", value_parser = parse_id)]
    #[arg(conflicts_with_all = ["since", "until", "condition", "contains", "outcome"])]
    ids: Vec<String>,
    /// Name of an entry of the Ingestor's output.destinations, whose `when` applies; or `observations`
    #[arg(long, value_name = "NAME")]
    to: String,
    /// Only count the events
    #[arg(long)]
    dry_run: bool,
    /// Keep each event's first webhook-id, so that the receiver can drop duplicates
    #[arg(long, conflicts_with = "run")]
    same_id: bool,
    /// Name of the run, from which each event's new webhook-id is derived. Reuse it to repeat a run [default: random]
    #[arg(long, value_name = "NAME", value_parser = parse_run_name)]
    run: Option<String>,
    /// Print text, or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// The same as --output json
    #[arg(long)]
    json: bool,
}

#[derive(clap::Args, Debug)]
struct FilterFlags {
    /// The Ingestor, which has spec.output.keepFor. With --namespace, its name is enough
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_ingestor)]
    ingestor: String,
    #[command(flatten)]
    events: EventFlags,
    /// Only events with this outcome at any Destination; with `resend`, at the one of --to
    #[arg(long, value_parser = outcome_parser())]
    outcome: Option<Outcome>,
}

fn parse_ingestor(text: &str) -> Result<String, &'static str> {
    let is_complete = text.splitn(2, '/').all(|part| !part.is_empty());
    is_complete
        .then(|| text.to_owned())
        .ok_or("write the Ingestor's namespace and name, such as shop/stripe")
}

fn parse_id(text: &str) -> Result<String, &'static str> {
    let id = parse_record_id(trimmed(text)).map(|id| id.to_string());
    id.ok_or("write log/position, such as 7f3a0c11/4711; `history list --contains TEXT` finds an event by the sender's id, and `describe event` takes any id")
}

fn outcome_parser() -> impl TypedValueParser<Value = Outcome> {
    let named = |name: String| Outcome::ALL.into_iter().find(|it| it.as_str() == name);
    PossibleValuesParser::new(Outcome::ALL.map(Outcome::as_str))
        .map(move |name| named(name).unwrap_or_default())
}

impl FilterFlags {
    fn selection(
        &self,
        gateways: &GatewayFlags,
        streams: &mut Streams<'_>,
    ) -> Result<Selection, Failure> {
        let selection = self.events.selection(streams)?;
        Ok(Selection {
            ingestor: gateways.qualified("--ingestor", &self.ingestor)?,
            outcome: self.outcome,
            ..selection
        })
    }
}

impl Command {
    const fn levels(&self) -> Levels {
        match self {
            Self::List(list) if list.payloads || list.filter.events.condition.is_some() => {
                Levels::exactly(Level::Payloads)
            }
            Self::List(_) | Self::Show(_) => Levels::LISTING,
            Self::Resend(_) | Self::Erase { .. } => Levels::exactly(Level::Resend),
        }
    }
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let gateways = &args.gateways.with_context_namespace(environment)?;
    gateways.warn_if_dev_answers(environment, streams)?;
    let connecting = gateways.connect(args.command.levels(), environment);
    match &args.command {
        Command::List(list) => {
            let selection = list.filter.selection(gateways, streams)?;
            let clients = clients_for(&selection.ingestor, connecting.await?, streams).await?;
            list::list(&clients, selection, list, streams).await
        }
        Command::Show(show) => {
            let ingestor = gateways.qualified("--ingestor", &show.ingestor)?;
            let clients = clients_for(&ingestor, connecting.await?, streams).await?;
            list::show(&clients, &ingestor, show, streams).await
        }
        Command::Resend(resend) => {
            let has_filter =
                resend.filter.events.since.is_some() || resend.filter.outcome.is_some();
            if resend.ids.is_empty() && !has_filter {
                return Err(Failure::usage(
                    "say which events to send again: with --since, such as --since 2h, with --outcome, or by their IDs",
                ));
            }
            let mut selection = resend.filter.selection(gateways, streams)?;
            selection.ids.clone_from(&resend.ids);
            // Without an end, the run would send again what comes while it runs.
            let now = Timestamp::from_millisecond(SystemClock.now().0)?;
            let end = has_filter.then(|| now + Duration::from_millis(1));
            selection.until = selection.until.or(end).min(end);
            let clients = clients_for(&selection.ingestor, connecting.await?, streams).await?;
            resend::resend(&clients, selection, resend, streams).await
        }
        Command::Erase { .. } if gateways.team().is_some() => Err(Failure::usage(
            "only administrators may erase histories, of all namespaces at once: ask one to run this with --all-gateways",
        )),
        Command::Erase { output } => erase(&connecting.await?.clients, *output, streams).await,
    }
}

async fn clients_for(
    ingestor: &str,
    journals: Journals,
    streams: &mut Streams<'_>,
) -> Result<Vec<Client>, Failure> {
    Note::print_all(&skipped_journals(ingestor, &journals), streams)?;
    if let Some(note) = regions::note(ingestor, &journals).await {
        writeln!(streams.err, "note: {note}")?;
    }
    Ok(journals.clients)
}

/// Names the skipped journals that may have events of `ingestor`.
pub(crate) fn skipped_journals(ingestor: &str, journals: &Journals) -> Vec<Note> {
    let skipped = journals.skipped_histories.iter();
    let note = |journal: &str| {
        Note::Remark(format!(
            "journal {journal} is left out, since its gateway is absent. It has accepted events of {ingestor}, which its volume has until their keepFor is over"
        ))
    };
    let own = skipped.filter(|history| history.ingestor == ingestor);
    own.map(|history| note(&history.journal)).collect()
}

async fn erase(
    clients: &[Client],
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (mut bytes, mut exit) = (0, Exit::Success);
    for client in clients {
        let answer = answer_of(
            client,
            client.erase_removed_history().await,
            &mut exit,
            streams,
        )?;
        bytes += answer.unwrap_or_default();
    }
    match format {
        Format::Text => writeln!(streams.out, "erased {bytes} bytes of removed histories")?,
        Format::Json => streams.print_json(&serde_json::json!({ "erasedBytes": bytes }))?,
    }
    Ok(exit)
}
