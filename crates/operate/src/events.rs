//! `zen-fabric events`: lists, shows and replays the dead letters of a running process, over its admin port.

use std::path::PathBuf;

use super::{
    process::{self, Client},
    replicas,
};
use command::{Environment, Exit, Failure, Streams, output};
use ops::admin::wire::{LetterName, Page, Summary};

/// The arguments of `zen-fabric events`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Data directory of the running process, with its admin token and URL [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Admin URL of the process. It must lead to the same port as that in the data directory
    #[arg(long, global = true, value_name = "URL")]
    admin_url: Option<String>,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand, Debug)]
enum Command {
    /// List the dead letters, oldest first
    List {
        /// Most dead letters to list
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Print JSON, one dead letter per line
        #[arg(long)]
        json: bool,
    },
    /// Show one dead letter with its event
    Show {
        /// Id of the dead letter, log/position/index, as `list` prints it
        id: LetterName,
    },
    /// Process dead letters again under the current spec of their Ingestor, or send them to their Destination again
    Replay {
        /// Ids of the dead letters, log/position/index, as `list` prints them
        #[arg(required_unless_present = "all")]
        ids: Vec<LetterName>,
        /// Replay every dead letter that was not replayed before
        #[arg(long, conflicts_with_all = ["ids", "force"])]
        all: bool,
        /// With --all: only the dead letters of forwarded events that this Destination didn't get
        #[arg(long, requires = "all", conflicts_with = "ids", value_name = "NAMESPACE/NAME", value_parser = parse_destination)]
        destination: Option<String>,
        /// Replay also dead letters that were replayed before
        #[arg(long)]
        force: bool,
    },
}

fn parse_destination(text: &str) -> Result<String, &'static str> {
    match text.split_once('/') {
        Some((namespace, name)) if !namespace.is_empty() && !name.is_empty() => Ok(text.to_owned()),
        _ => Err("write the Destination's namespace and name, such as shop/billing"),
    }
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
    let data_dir = replicas::data_dir(args.data_dir.as_deref(), environment)?;
    let client = Client::new(&data_dir, args.admin_url.as_deref())?;
    match &args.command {
        Command::List { limit, json } => list(&client, *limit, *json, streams).await,
        Command::Show { id } => {
            streams.print_json(&client.show(&id.to_string()).await?)?;
            Ok(Exit::Success)
        }
        Command::Replay {
            all: true,
            destination,
            ..
        } => replay_all(&client, destination.as_deref(), streams).await,
        Command::Replay { ids, force, .. } => {
            let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
            replay(&client, &ids, *force, streams).await
        }
    }
}

/// Prints at most `limit` dead letters, as a table or as lines of JSON.
async fn list(
    client: &Client,
    limit: usize,
    json: bool,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut dead_letters = Vec::new();
    let mut cursor = None;
    while dead_letters.len() < limit {
        let Page { items, next } = client
            .list(cursor.as_deref(), limit - dead_letters.len())
            .await?;
        cursor = next.filter(|_| !items.is_empty());
        dead_letters.extend(items);
        if cursor.is_none() {
            break;
        }
    }
    if json {
        for letter in &dead_letters {
            writeln!(streams.out, "{}", serde_json::to_string(letter)?)?;
        }
    } else if !dead_letters.is_empty() {
        write!(streams.out, "{}", table(&dead_letters))?;
    } else if limit > 0 {
        writeln!(streams.out, "No dead letters.")?;
    }
    Ok(Exit::Success)
}

fn table(dead_letters: &[Summary]) -> String {
    let head = ["ID", "INGESTOR", "REASON", "REPLAYED", "AT", "MESSAGE"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(dead_letters.iter().map(|letter| {
        let ingestor = &letter.ingestor;
        [
            letter.id.clone(),
            ingestor.name.as_ref().unwrap_or(&ingestor.uid).clone(),
            letter.reason.clone(),
            if letter.replayed { "yes" } else { "no" }.to_owned(),
            letter.at.clone(),
            match &letter.destination {
                Some(name) => format!("to {name}: {}", one_line(&letter.message)),
                None => one_line(&letter.message),
            },
        ]
    }));
    let min_widths = [24, 24, 18, 8, 32, 0];
    output::table_with(&rows, min_widths, " ")
}

/// Replaces control characters by spaces: a dead letter's message may hold what a sender wrote.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// Replays these dead letters, and fails if any is refused.
async fn replay(
    client: &Client,
    ids: &[String],
    force: bool,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let mut exit = Exit::Success;
    for id in ids {
        match client.replay(id, force).await {
            Ok(replayed) => writeln!(
                streams.out,
                "{id} is reprocessed as record {} with event id {}",
                replayed.record,
                one_line(&replayed.event_id)
            )?,
            // A letter that can't be replayed doesn't stop the others.
            Err(process::Error::Refused { detail, .. }) => {
                writeln!(streams.err, "{id} not replayed: {}", one_line(&detail))?;
                exit = Exit::Failure;
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(exit)
}

/// Number of dead letters that `replay --all` reads at once.
const REPLAY_PAGE: usize = 500;

/// Replays every dead letter that wasn't replayed before, page by page, or only those of `destination`.
async fn replay_all(
    client: &Client,
    destination: Option<&str>,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let is_wanted = |letter: &Summary| {
        destination.is_none() || destination_of(letter).as_deref() == destination
    };
    let (mut exit, mut has_found_any) = (Exit::Success, false);
    let mut cursor: Option<String> = None;
    loop {
        let Page { items, next } = client.list(cursor.as_deref(), REPLAY_PAGE).await?;
        let pending = items
            .into_iter()
            .filter(|letter| !letter.replayed && is_wanted(letter));
        let ids: Vec<String> = pending.map(|letter| letter.id).collect();
        has_found_any |= !ids.is_empty();
        let force = false;
        if replay(client, &ids, force, streams).await? != Exit::Success {
            exit = Exit::Failure;
        }
        match next {
            Some(next) => cursor = Some(next),
            None => break,
        }
    }
    if let Some(destination) = destination.filter(|_| !has_found_any) {
        writeln!(
            streams.err,
            "this gateway has no dead letter of {destination} that wasn't replayed"
        )?;
    }
    Ok(exit)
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
        let table = table(&[letter("KeyReused"), letter("AReasonOfMoreThan18Letters")]);
        let lines: Vec<_> = table.lines().collect();
        let column = lines[0].find("REPLAYED");
        assert_eq!([lines[1].find("no"), lines[2].find("no")], [column; 2]);
    }
}
