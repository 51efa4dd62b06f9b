//! `zen-fabric listen`: copies the events that an Ingestor accepts to a URL on this machine.
//!
//! ```text
//!  a long poll for each journal ─▶ buffer ─▶ --where ─▶ sign ─▶ send, one at a time and once
//! ```

mod poll;
mod signing;

use std::{path::PathBuf, time::Duration};

use futures::future::{join, join_all};
use http::Uri;
use serde_json::json;

use self::poll::{Buffer, Item, Poller};
use crate::{
    events::one_line,
    http::Client,
    send::{self, deliver::RequestTemplate, sign},
    session::Levels,
    team::{Team, TeamFlags},
};
use api::{names::is_subdomain, session::Level};
use base::time::{Clock as _, SystemClock};
use command::{Environment, Exit, Failure, Streams, connection::qualified_name, output::Format};
use decide::forward::Condition;
use ops::admin::history::KeptRequest;
use verify::Descriptor;

/// Longest wait for the service's answer: it may stand at a breakpoint.
const ANSWER_TIMEOUT: Duration = Duration::from_hours(1);

/// The arguments of `zen-fabric listen`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Name of the Ingestor, or NAMESPACE/NAME
    ingestor: String,
    /// URL that gets each event, such as <http://localhost:3000/hook>
    #[arg(long, value_name = "URL")]
    to: Uri,
    /// Only events for which this CEL over `body`, `headers` and `query` is true
    #[arg(long = "where", value_name = "CEL", value_parser = Condition::new)]
    condition: Option<Condition>,
    /// Trust only the certificates of this PEM file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Print text, or a line of JSON for each event
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// Signature scheme [default: the Ingestor's first that has a shared secret]
    #[arg(long, value_parser = sign::scheme_parser(), help_heading = "Signature")]
    scheme: Option<&'static Descriptor>,
    /// File with the secret [default: ~/.config/zen-fabric/listen-secret, which is created once]
    #[arg(long, value_name = "FILE", help_heading = "Signature")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    options: sign::Options,
    #[command(flatten)]
    team: TeamFlags,
}

/// Sends the events to the service, and prints each result.
struct Forwarder<'a> {
    args: &'a Args,
    ingestor: &'a str,
    client: Client,
    template: RequestTemplate,
}

/// Copies events until the process is stopped.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let to = send::checked_url("--to", &args.to, "http://localhost:3000/hook")?;
    let (namespace, name) = namespace_and_name(args)?;
    let levels = Levels::exactly(Level::Payloads);
    let team = Team::connect(&args.team, namespace.as_deref(), levels, environment).await?;
    let (scheme, how_signed) = signing::choose(args, &team, &name, environment).await?;
    let forwarder = Forwarder {
        args,
        ingestor: &name,
        client: Client::new(args.ca_file.as_deref())?.waiting_for(ANSWER_TIMEOUT),
        template: RequestTemplate::post(to, scheme),
    };

    let (buffer, mut items) = Buffer::new();
    let new_poller = |journal| Poller::new(journal, &name, &buffer);
    let mut pollers: Vec<_> = team.journals.iter().map(new_poller).collect();
    let first_polls = join_all(pollers.iter_mut().map(Poller::poll)).await;
    let (all, answering) = (pollers.len(), first_polls.iter().flatten().count());
    if answering == 0 {
        let errors = first_polls.into_iter().filter_map(Result::err);
        let why = errors.collect::<Vec<_>>().join("; ");
        return Err(format!("cannot listen to {}/{name}: {why}", team.namespace).into());
    }
    let noun = team.journals.first().map_or("gateway", |it| it.noun());
    let plural = if all == 1 { "" } else { "s" };
    writeln!(
        streams.for_people(args.output),
        "Listening to {}/{name} at {answering} of {all} {noun}{plural}. {how_signed}",
        team.namespace
    )?;

    let forwarding = async {
        while let Some((item, _room)) = items.recv().await {
            match item {
                Item::Event(event) => forwarder.forward(&event, streams).await?,
                Item::Note(note) => writeln!(streams.err, "{note}")?,
                Item::End(failure) => return Err(failure),
            }
        }
        Ok(Exit::Success)
    };
    let watching = async { buffer.push(Item::End(team.watch_gateways().await)).await };
    let polling = join_all(pollers.into_iter().map(Poller::run));
    tokio::select! {
        exit = forwarding => exit,
        _never = join(polling, watching) => Ok(Exit::Success),
    }
}

/// Returns the namespace, if the user has named one, and the Ingestor's name.
fn namespace_and_name(args: &Args) -> Result<(Option<String>, String), Failure> {
    let qualified = qualified_name(&args.ingestor, args.team.namespace.as_deref())?;
    let (namespace, name) = match qualified.as_deref().and_then(|it| it.split_once('/')) {
        Some((namespace, name)) => (Some(namespace.to_owned()), name),
        None => (None, args.ingestor.as_str()),
    };
    if !is_subdomain(name) {
        let why = format!("{name:?} is not the name of an Ingestor, such as stripe or shop/stripe");
        return Err(Failure::usage(why));
    }
    Ok((namespace, name.to_owned()))
}

impl Forwarder<'_> {
    async fn forward(&self, kept: &KeptRequest, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let (event, event_id) = (kept.to_event()?, one_line(&kept.event_id));
        let condition = self.args.condition.as_ref();
        match condition.map(|it| it.matches(&event, self.ingestor)) {
            None | Some(Ok(true)) => {}
            Some(Ok(false)) => return Ok(()),
            Some(Err(why)) => {
                let why = one_line(&why);
                writeln!(
                    streams.err,
                    "left out {event_id}, since --where fails on it: {why}"
                )?;
                return Ok(());
            }
        }
        let began_at = SystemClock.instant();
        let sending = async {
            let now = SystemClock.now().0.div_euclid(1_000);
            let request = self.template.kept_request(&kept.ingestor, &event, now)?;
            Ok::<_, Failure>(self.client.send(request).await?.status().as_u16())
        };
        let status = sending.await.map_err(|failure| failure.in_one_line());
        let took = SystemClock.instant().saturating_duration_since(began_at);
        let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        if self.args.output == Format::Json {
            let (key, value) = match status {
                Ok(status) => ("status", json!(status)),
                Err(why) => ("error", json!(why)),
            };
            let line =
                json!({ "id": kept.id, "eventId": kept.event_id, "millis": millis, key: value });
            return streams.print_json_line(&line);
        }
        let result = match status {
            Ok(status) => format!("{status} in {millis} ms"),
            Err(why) => format!("failed: {}", one_line(&why)),
        };
        let time = kept.accepted_at.strftime("%H:%M:%S");
        let event_type = one_line(kept.event_type.as_deref().unwrap_or("-"));
        Ok(writeln!(
            streams.out,
            "{time}  {event_type}  {event_id}  {result}"
        )?)
    }
}
