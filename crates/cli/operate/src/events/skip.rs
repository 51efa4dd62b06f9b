//! `zen-fabric events skip`: makes a dead letter of an event that holds up the later ones of its key.

use serde_json::json;

use super::parse_destination;
use crate::{gateways::answer_of, process::Client};
use command::{Exit, Failure, Streams, output::Format};
use ops::admin::wire::Skip;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// The Destination for which the event waits
    #[arg(long, value_name = "NAMESPACE/NAME", value_parser = parse_destination)]
    pub(super) destination: String,
    /// The event's header webhook-id, as the Ingestor's status names it
    #[arg(value_name = "WEBHOOK-ID")]
    webhook_id: String,
}

pub(super) async fn run(
    Args {
        destination,
        webhook_id,
    }: &Args,
    clients: &[Client],
    format: Format,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (mut request, mut exit) = (Skip::default(), Exit::Success);
    request.destination.clone_from(destination);
    request.webhook_id.clone_from(webhook_id);
    // A sender's repeat has the same id at another gateway.
    let (mut skipped, mut has_unread_events) = (0, false);
    for client in clients {
        request.from = None;
        while let Some(answer) = answer_of(client, client.skip(&request).await, &mut exit, streams)?
        {
            request.from = answer.continue_from;
            if request.from.is_none() {
                skipped += u32::from(answer.is_skipped);
                has_unread_events |= answer.has_unread_events;
                break;
            }
        }
    }
    if skipped == 0 {
        let searched = if has_unread_events {
            "among the oldest"
        } else {
            "one of those"
        };
        return Err(format!(
            "the event {webhook_id} isn't {searched} that wait for {destination} in the gateways that have answered: take the id from the Ingestor's status.destinations"
        ).into());
    }
    match format {
        Format::Text => writeln!(
            streams.out,
            "skipped {webhook_id}: it is now a dead letter of {destination}"
        )?,
        Format::Json => streams.print_json(
            &json!({ "destination": destination, "webhookId": webhook_id, "skipped": skipped }),
        )?,
    }
    Ok(exit)
}
