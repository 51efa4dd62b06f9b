//! `zen-fabric events`: lists, shows, replays and discards the dead letters of running gateways, over their admin ports.

mod discard;
mod replay;

use super::{
    gateways::{GatewayFlags, answer_of},
    history::describe::describe,
    process::{self, Client},
    session::Levels,
    terminal::ListFormat,
};
use admin::{
    history::{Delivery, KeptRequest, OBSERVATIONS, Outcome, Payload},
    wire::{Detail, LetterName, Page, Summary},
};
use api::session::Level;
use command::{
    Environment, Exit, Failure, Streams,
    output::{self, Format},
};

/// Least number of dead letters that `list` asks for at once. Its filters may leave few of them.
const MIN_PAGE_SIZE: usize = 100;

/// Number of characters that the table has of a message without `-o wide`. They are its last, with the response.
const MESSAGE_CHARS: usize = 80;

/// The arguments of `zen-fabric events`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Print text or JSON; `list` and `replay` print a line for each dead letter. `wide` lists whole messages
    /// [default: text; for `show`, json]
    #[arg(short, long, global = true, value_enum, ignore_case = true)]
    output: Option<ListFormat>,
    /// The same as --output json
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    gateways: GatewayFlags,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List the dead letters, oldest first
    List {
        /// Maximum number of dead letters to list
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Only those of this Ingestor. With --namespace, its name is enough
        #[arg(long, value_name = "NAMESPACE/NAME")]
        ingestor: Option<String>,
        /// Only those of forwarded events that this Destination didn't get. With --namespace, its name is enough
        #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_destination)]
        destination: Option<String>,
    },
    /// Show one dead letter with its event
    Show {
        /// Id of the dead letter, log/position/index, as `list` prints it
        id: LetterName,
    },
    /// Process dead letters again under the current spec of their Ingestor, or send them to their Destination again
    Replay(replay::Args),
    /// Delete the events that wait for a Destination, and its dead letters
    Discard(discard::Args),
}

impl Args {
    /// Returns the format for `list` and `show`, and that for the others.
    const fn formats(&self) -> (ListFormat, Format) {
        match (self.json, self.output, &self.command) {
            (true, ..) | (_, Some(ListFormat::Json), _) | (_, None, Command::Show { .. }) => {
                (ListFormat::Json, Format::Json)
            }
            (_, Some(output), _) => (output, Format::Text),
            (_, None, _) => (ListFormat::Text, Format::Text),
        }
    }
}

fn parse_destination(text: &str) -> Result<String, &'static str> {
    let is_complete = text.splitn(2, '/').all(|part| !part.is_empty());
    is_complete
        .then(|| text.to_owned())
        .ok_or("write the Destination's namespace and name, such as shop/billing")
}

/// Returns `namespace/name` of the Destination that didn't get a dead letter's event.
fn destination_of(letter: &Summary) -> Option<String> {
    let (namespace, _) = letter.ingestor.name.as_ref()?.split_once('/')?;
    Some(format!("{namespace}/{}", letter.destination.as_ref()?))
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let gateways = &args.gateways.with_context_namespace(environment)?;
    gateways.warn_if_dev_answers(environment, streams)?;
    let (levels, destination) = match &args.command {
        Command::List { destination, .. } => (Levels::LISTING, destination.as_ref()),
        Command::Show { .. } => (Levels::exactly(Level::Payloads), None),
        Command::Discard(_) if gateways.team().is_some() => {
            return Err(Failure::usage(
                "only administrators may discard events: ask one to run this with --all-gateways instead of --namespace, or use `zen-fabric cancel`",
            ));
        }
        Command::Replay(replay) => (Levels::exactly(Level::Resend), replay.destination.as_ref()),
        Command::Discard(discard) => (Levels::exactly(Level::Resend), Some(&discard.destination)),
    };
    let destination = destination.map(|text| gateways.qualified("--destination", text));
    let destination = destination.transpose()?;
    let (output, format) = args.formats();
    let clients = gateways.connect(levels, environment).await?.clients;
    let mut exit = Exit::Success;
    match &args.command {
        Command::List {
            limit, ingestor, ..
        } => {
            let ingestor = ingestor
                .as_ref()
                .map(|text| gateways.qualified("--ingestor", text));
            let ingestor = ingestor.transpose()?;
            let is_wanted = |letter: &Summary| {
                (ingestor.is_none() || letter.ingestor.name == ingestor)
                    && (destination.is_none() || destination_of(letter) == destination)
            };
            let mut dead_letters = Vec::new();
            for client in &clients {
                let listed = answer_of(
                    client,
                    oldest(client, *limit, is_wanted).await,
                    &mut exit,
                    streams,
                )?;
                dead_letters.extend(listed.into_iter().flatten());
            }
            if clients.len() > 1 {
                dead_letters.sort_by_cached_key(|it| it.at.parse::<jiff::Timestamp>().ok());
                dead_letters.truncate(*limit);
            }
            // Without an answer nobody knows that there are none.
            if exit == Exit::Success || !dead_letters.is_empty() {
                print(&dead_letters, *limit, output, streams)?;
            }
            let why_no_payloads = clients.iter().find_map(Client::why_no_payloads);
            if let Some(why) = why_no_payloads.filter(|_| !dead_letters.is_empty()) {
                writeln!(streams.err, "note: the messages are left out, since {why}")?;
            }
        }
        Command::Show { id } => {
            for (client, ids) in by_gateway(&clients, &[*id], &mut exit, streams).await? {
                show(client.show(&ids.concat()).await?, client, output, streams)?;
            }
        }
        Command::Replay(replay) => {
            exit = replay::run(replay, destination, &clients, format, streams).await?;
        }
        Command::Discard(discard) => {
            exit = discard::run(discard, &clients, format, streams).await?;
        }
    }
    Ok(exit)
}

/// Prints a dead letter as JSON, or in the layout of `describe event`.
fn show(
    detail: Detail,
    client: &Client,
    format: ListFormat,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    if format == ListFormat::Json {
        return streams.print_json(&detail);
    }
    let (letter, mut delivery) = (detail.summary, Delivery::default());
    delivery.destination = letter
        .destination
        .unwrap_or_else(|| OBSERVATIONS.to_owned());
    (delivery.outcome, delivery.id) = (Outcome::Failed, Some(letter.id.clone()));
    (delivery.reason, delivery.message) = (Some(letter.reason), Some(letter.message));
    delivery.result = letter
        .replayed
        .then(|| "It has been replayed since.".to_owned());
    let event = KeptRequest {
        id: letter.id,
        ingestor: letter.ingestor.name.unwrap_or(letter.ingestor.uid),
        gateway: crate::team::journal_name(client).to_owned(),
        event_id: letter.event_id,
        request_id: None,
        accepted_at: letter.accepted_at.parse()?,
        bytes: letter.body_bytes,
        event_type: None,
        deliveries: vec![delivery],
        payload: Some(Payload {
            headers: detail.headers,
            query: detail.query,
            body: detail.body,
            body_base64: detail.body_base64,
        }),
    };
    Ok(write!(streams.out, "{}", describe(event))?)
}

/// Returns the gateways that have some of these dead letters, each with their ids. An id begins with its journal's.
async fn by_gateway<'a>(
    clients: &'a [Client],
    ids: &[LetterName],
    exit: &mut Exit,
    streams: &mut Streams<'_>,
) -> Result<Vec<(&'a Client, Vec<String>)>, Failure> {
    let mut ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
    if let [only] = clients {
        return Ok(vec![(only, ids)]);
    }
    let mut found = Vec::new();
    for client in clients {
        if let Some(Some(log)) = answer_of(client, client.journal_id().await, exit, streams)? {
            let own: Vec<_> = ids.extract_if(.., |id| id.starts_with(&log)).collect();
            found.extend((!own.is_empty()).then_some((client, own)));
        }
    }
    for id in ids {
        writeln!(streams.err, "error: no gateway has the dead letter {id}")?;
        *exit = Exit::Failure;
    }
    Ok(found)
}

/// Returns a gateway's oldest wanted dead letters, at most `limit`.
async fn oldest(
    client: &Client,
    limit: usize,
    is_wanted: impl Fn(&Summary) -> bool,
) -> Result<Vec<Summary>, process::Error> {
    let mut dead_letters = Vec::new();
    let mut cursor = None;
    while dead_letters.len() < limit {
        let Page { items, next } = client
            .list(cursor.as_deref(), limit.max(MIN_PAGE_SIZE))
            .await?;
        cursor = next.filter(|_| !items.is_empty());
        let missing = limit - dead_letters.len();
        dead_letters.extend(items.into_iter().filter(&is_wanted).take(missing));
        if cursor.is_none() {
            break;
        }
    }
    Ok(dead_letters)
}

/// Prints dead letters as a table, or as lines of JSON.
fn print(
    dead_letters: &[Summary],
    limit: usize,
    format: ListFormat,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    if format == ListFormat::Json {
        for letter in dead_letters {
            streams.print_json_line(letter)?;
        }
    } else if !dead_letters.is_empty() {
        write!(streams.out, "{}", table(dead_letters, format))?;
    } else if limit > 0 {
        writeln!(streams.out, "No dead letters.")?;
        writeln!(
            streams.err,
            "note: `zen-fabric get events` also lists waiting and delivered events"
        )?;
    }
    Ok(())
}

/// Returns the end of a message that is too long for a table.
fn shorten(message: &str, format: ListFormat) -> String {
    let surplus = message.chars().count().saturating_sub(MESSAGE_CHARS);
    if surplus == 0 || format == ListFormat::Wide {
        return message.to_owned();
    }
    std::iter::once('…')
        .chain(message.chars().skip(surplus + 1))
        .collect()
}

fn table(dead_letters: &[Summary], format: ListFormat) -> String {
    let head = [
        "ID",
        "INGESTOR",
        "REASON",
        "REPLAYED",
        "FAILED-AT",
        "EVENT ID",
        "DESTINATION",
        "MESSAGE",
    ];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(dead_letters.iter().map(|letter| {
        let ingestor = &letter.ingestor;
        [
            letter.id.clone(),
            ingestor.name.as_ref().unwrap_or(&ingestor.uid).clone(),
            letter.reason.clone(),
            if letter.replayed { "yes" } else { "no" }.to_owned(),
            letter.at.clone(),
            one_line(&letter.event_id),
            letter.destination.as_deref().unwrap_or("-").to_owned(),
            one_line(&shorten(&letter.message, format)),
        ]
    }));
    output::table(&rows)
}

/// Replaces control characters by spaces: a dead letter's message may hold what a sender wrote.
pub(crate) fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn long_reason_widens_its_column() {
        let letter = |reason: &str| {
            let letter = json!({
                "id": "1/2/0", "ingestor": { "uid": "u" }, "reason": reason, "message": "why", "at": "then",
                "acceptedAt": "", "eventId": "", "replayed": false, "bodyBytes": 0,
            });
            serde_json::from_value(letter).unwrap()
        };
        let table = table(
            &[letter("KeyReused"), letter("AReasonOfMoreThan18Letters")],
            ListFormat::Text,
        );
        let lines: Vec<_> = table.lines().collect();
        let column = lines[0].find("REPLAYED");
        assert_eq!([lines[1].find("no"), lines[2].find("no")], [column; 2]);
    }
}
