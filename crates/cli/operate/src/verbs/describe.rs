//! `zen-fabric describe`, and its kind `event`: one event with its payload, its attempts, and what happens to it next.

use super::{
    ObjectFlags,
    filter::Filter,
    find::Finder,
    last_refusal,
    lookup::{Acceptance, Extent},
};
use crate::{history::describe::describe, namespace::NamespaceFlags, session::Levels};
use admin::{audit::ref_of, history::KeptRequest};
use command::{Environment, Exit, Failure, Streams, output::Format};

/// The arguments of `zen-fabric describe`.
#[derive(clap::Args, Debug)]
pub struct Args {
    #[command(subcommand)]
    kind: Kind,
    #[command(flatten)]
    cluster: NamespaceFlags,
}

#[derive(clap::Subcommand, Debug)]
enum Kind {
    /// Show an event's payload, each attempt with its response, and the time of the next one
    #[command(alias = "events")]
    Event {
        /// Any id of the event: the sender's, a webhook-id, a request id, or that of a dead letter or the history
        #[arg(value_parser = admin::search_terms::parse_event_id)]
        id: String,
        #[command(flatten)]
        objects: ObjectFlags,
        /// Print text, or JSON: a line for each time that a gateway has accepted the event
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
        output: Format,
    },
    /// Show the last response with which a Destination's receiver refused an event or a notification
    #[command(alias = "destinations")]
    Destination(last_refusal::Args),
}

/// An event with the name that the audit log has for it.
#[derive(serde::Serialize)]
struct WithRef {
    #[serde(flatten)]
    event: KeptRequest,
    r#ref: String,
}

pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (id, objects, output) = match &args.kind {
        Kind::Event {
            id,
            objects,
            output,
        } => (id, objects, output),
        Kind::Destination(destination) => {
            return last_refusal::run(destination, &args.cluster, environment, streams).await;
        }
    };
    let mut finder = Finder::connect(
        &args.cluster,
        &Filter::of_objects(objects),
        Levels::LISTING,
        environment,
        streams,
    )
    .await?;
    let events = finder.describe(id, Extent::Whole).await;
    finder.print_notes(streams)?;
    for Acceptance { heading, event } in events?.into_result()? {
        let heading = heading.map(|it| format!("\n{it}:\n\n")).unwrap_or_default();
        match output {
            Format::Json => streams.print_json_line(&WithRef {
                r#ref: ref_of(&event.event_id),
                event,
            })?,
            Format::Text => write!(streams.out, "{heading}{}", describe(event))?,
        }
    }
    if let Some(why) = finder.why_no_payloads() {
        writeln!(
            streams.err,
            "note: the payload and the responses' bodies are left out, since {why}"
        )?;
    }
    Ok(Exit::from_success(finder.is_complete()))
}
