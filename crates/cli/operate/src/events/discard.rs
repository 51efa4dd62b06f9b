//! `zen-fabric events discard`: deletes the events that wait for a Destination, and its dead letters.

use serde_json::json;

use super::parse_destination;
use crate::{gateways::answer_of, process::Client, terminal::confirms};
use admin::wire::{Discard, Discarded};
use command::{Exit, Failure, Streams, output::Format};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// The Destination, which need not exist any more
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_destination)]
    pub(super) destination: String,
    /// Delete only the dead letters, and keep the events that wait
    #[arg(long)]
    dead_letters_only: bool,
    /// Count the events and dead letters, and delete nothing. An event with a second copy counts twice
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Delete them without asking for confirmation
    #[arg(long)]
    yes: bool,
}

/// Sums over gateways.
#[derive(Default, PartialEq, Eq)]
struct Counts {
    events: u64,
    dead_letters: u64,
    /// Number of further dead letters, which were replayed.
    replayed: u64,
}

impl Counts {
    const fn add(&mut self, answer: &Discarded) {
        self.events += answer.events;
        self.dead_letters += answer.dead_letters;
        self.replayed += answer.replayed_dead_letters;
    }

    fn describe(&self, args: &Args) -> String {
        let plural = |count| if count == 1 { "" } else { "s" };
        let Self {
            events,
            dead_letters,
            replayed,
        } = *self;
        let replayed = match replayed {
            0 => String::new(),
            count => format!(", and {count} replayed dead letter{}", plural(count)),
        };
        let letters = format!(
            "{dead_letters} dead letter{} of {}{replayed}",
            plural(dead_letters),
            args.destination
        );
        if args.dead_letters_only {
            return letters;
        }
        format!("{events} waiting event{} and {letters}", plural(events))
    }
}

/// Deletes only what it has counted before it asks. Events that come meanwhile stay.
pub(super) async fn run(
    args: &Args,
    clients: &[Client],
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (destination, mut exit) = (&args.destination, Exit::Success);
    let mut request = Discard::default();
    request.destination.clone_from(destination);
    request.dead_letters_only = args.dead_letters_only;
    let (mut found, mut limits) = (Counts::default(), Vec::new());
    for client in clients {
        let counted = client.discard(&request).await;
        if let Some(counted) = answer_of(client, counted, &mut exit, streams)? {
            found.add(&counted);
            limits.push((client, counted.up_to));
        }
    }
    let (mut counts, mut verb) = (found, "would discard");
    if !args.dry_run {
        let consequence = if args.dead_letters_only {
            "The waiting events stay."
        } else {
            "Only requests under way may still arrive."
        };
        let question = format!("Discard {}? {consequence}", counts.describe(args));
        if !args.yes && counts != Counts::default() && !confirms(streams, &question)? {
            writeln!(
                streams.err,
                "Nothing was discarded. --yes discards without asking."
            )?;
            return Ok(Exit::Failure);
        }
        (counts, verb) = (Counts::default(), "discarded");
        for (client, up_to) in limits {
            request.up_to = Some(up_to);
            while let Some(answer) =
                answer_of(client, client.discard(&request).await, &mut exit, streams)?
            {
                counts.add(&answer);
                if answer.is_complete {
                    break;
                }
            }
        }
    }
    match format {
        Format::Text => writeln!(streams.out, "{verb} {}", counts.describe(args))?,
        Format::Json => streams.print_json(&json!({
            "destination": destination, "events": counts.events, "deadLetters": counts.dead_letters,
            "replayedDeadLetters": counts.replayed, "dryRun": args.dry_run,
        }))?,
    }
    Ok(exit)
}
