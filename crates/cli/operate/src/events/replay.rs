//! `zen-fabric events replay`: queues the events of dead letters again.

use std::collections::BTreeSet;

use super::{by_gateway, destination_of, one_line, parse_destination};
use crate::{gateways::answer_of, process::Client, terminal::count_events};
use admin::wire::{BatchReplay, LetterName, Page, Replayed, Summary};
use base::letter_kind::LetterKind;
use command::{Exit, Failure, Streams, output::Format};

/// Number of dead letters that `--all` reads at once.
const PAGE_SIZE: usize = 500;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Ids of the dead letters, log/position/index, as `list` prints them
    #[arg(required_unless_present = "all")]
    ids: Vec<LetterName>,
    /// Replay every dead letter that was not replayed before, except expired and cancelled ones
    #[arg(long, conflicts_with_all = ["ids", "force"])]
    all: bool,
    /// With --all: only the dead letters of forwarded events that this Destination didn't get. With --namespace, its
    /// name is enough
    #[arg(long, requires = "all", conflicts_with = "ids", value_name = "NAMESPACE/NAME", value_parser = parse_destination)]
    pub(super) destination: Option<String>,
    /// Send forwarded events to this Destination of their namespace instead. An Ingestor there must name it
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    to: Option<String>,
    /// Also replay dead letters that were replayed before
    #[arg(long)]
    force: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('/') {
        return Err(
            "write only the Destination's name, such as billing: events stay in their namespace",
        );
    }
    Ok(text.to_owned())
}

struct Replay<'a, 'b> {
    args: &'a Args,
    /// `--destination` with its namespace.
    destination: Option<String>,
    format: Format,
    streams: &'a mut Streams<'b>,
    exit: Exit,
    warnings: BTreeSet<String>,
    /// Number of expired and cancelled events that `--all` has left out.
    left_out: usize,
}

pub(super) async fn run(
    args: &Args,
    destination: Option<String>,
    clients: &[Client],
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    if args.all && args.to.is_some() && args.destination.is_none() {
        return Err(Failure::usage(
            "--all with --to needs --destination, which says whose dead letters are meant",
        ));
    }
    let mut replay = Replay {
        args,
        destination,
        format,
        streams,
        exit: Exit::Success,
        warnings: BTreeSet::new(),
        left_out: 0,
    };
    if args.all {
        for client in clients {
            replay.all_of(client).await?;
        }
    } else {
        for (client, ids) in
            by_gateway(clients, &args.ids, &mut replay.exit, replay.streams).await?
        {
            replay.these(client, ids).await?;
        }
    }
    for warning in &replay.warnings {
        writeln!(replay.streams.err, "warning: {}", one_line(warning))?;
    }
    if replay.left_out > 0 {
        writeln!(
            replay.streams.err,
            "note: {} left out: expired or cancelled. Such an event is replayed only by its id",
            count_events(replay.left_out)
        )?;
    }
    Ok(replay.exit)
}

impl Replay<'_, '_> {
    /// Replays every dead letter that wasn't replayed before, or only those of `--destination`. All are listed first,
    /// or replays that fail again would be replayed without end.
    async fn all_of(&mut self, client: &Client) -> Result<(), Failure> {
        let destination = self.destination.clone();
        let destination = destination.as_deref();
        let is_wanted = |letter: &Summary| {
            !letter.replayed
                && (destination.is_none() || destination_of(letter).as_deref() == destination)
        };
        let (mut ids, left_out_before) = (Vec::new(), self.left_out);
        let mut cursor: Option<String> = None;
        loop {
            let page = client.list(cursor.as_deref(), PAGE_SIZE).await;
            let Some(Page { items, next }) = answer_of(client, page, &mut self.exit, self.streams)?
            else {
                return Ok(());
            };
            for letter in items.into_iter().filter(is_wanted) {
                if LetterKind::of_reason(&letter.reason).is_unhandled() {
                    ids.push(letter.id);
                } else {
                    self.left_out += 1;
                }
            }
            match next {
                Some(next) => cursor = Some(next),
                None => break,
            }
        }
        for page in ids.chunks(PAGE_SIZE) {
            if !self.these(client, page.to_vec()).await? {
                break;
            }
        }
        if let Some(destination) =
            destination.filter(|_| ids.is_empty() && self.left_out == left_out_before)
        {
            let gateway = client.name().unwrap_or("this gateway");
            writeln!(
                self.streams.err,
                "{gateway} has no dead letter of {destination} that wasn't replayed"
            )?;
        }
        Ok(())
    }

    /// Replays these dead letters. One that is refused stops no other. Returns false if the gateway doesn't answer.
    async fn these(&mut self, client: &Client, ids: Vec<String>) -> Result<bool, Failure> {
        let mut request = BatchReplay::default();
        (request.ids, request.force) = (ids, self.args.force);
        request.to.clone_from(&self.args.to);
        while !request.ids.is_empty() {
            let answer = client.replay_batch(&request).await;
            let Some(answer) = answer_of(client, answer, &mut self.exit, self.streams)? else {
                return Ok(false);
            };
            self.warnings.extend(answer.warnings);
            let count = answer.results.len().min(request.ids.len());
            for (id, result) in request.ids.drain(..count).zip(answer.results) {
                self.print(&id, result)?;
            }
        }
        Ok(true)
    }

    fn print(&mut self, id: &str, result: Result<Replayed, String>) -> Result<(), Failure> {
        match result {
            Ok(Replayed { record, event_id }) if self.format == Format::Json => {
                let line = serde_json::json!({ "id": id, "record": record, "eventId": event_id });
                self.streams.print_json_line(&line)?;
            }
            Ok(Replayed { event_id, .. }) => {
                let event_id = one_line(&event_id);
                writeln!(
                    self.streams.out,
                    "{event_id} queued again, from the dead letter {id}"
                )?;
            }
            Err(why) => {
                writeln!(self.streams.err, "{id} not replayed: {}", one_line(&why))?;
                if why != admin::wire::NotSelected::False.to_string() {
                    self.exit = Exit::Failure;
                }
            }
        }
        Ok(())
    }
}
