//! `zen-fabric listen`: copies the events that an Ingestor accepts to a URL on this machine.
//!
//! ```text
//!  a long poll for each journal ─▶ buffer ─▶ --where ─▶ shape ─▶ sign ─▶ send, one at a time and once
//! ```

mod address;
mod destination;
mod forwarder;
mod poll;
mod signing;

use std::path::PathBuf;

use futures::future::{join, join_all};
use http::{HeaderName, HeaderValue};
use kube::Resource as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::{
    address::Address,
    destination::Destination,
    forwarder::Forwarder,
    poll::{Buffer, Item, Poller},
};
use crate::{
    events::one_line,
    send::sign,
    session::Levels,
    team::{Team, TeamFlags},
};
use api::{Ingestor, names::is_subdomain, session::Level};
use command::{
    Environment, Exit, Failure, Streams, cluster, connection::qualified_name, output::Format,
    request::parse_header,
};
use decide::forward::Condition;
use verify::Descriptor;

/// The arguments of `zen-fabric listen`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Name of the Ingestor, or NAMESPACE/NAME
    ingestor: String,
    /// URL that gets each event, such as localhost:3000/hook. A port alone, such as 3000, gets the Destination's path
    #[arg(long, value_name = "URL|PORT", value_parser = Address::parse)]
    to: Address,
    /// Send just what this Destination gets, with its `when`, method, path and body [default: every event as it came,
    /// with the signature, query and headers of the Ingestor's first HTTP Destination]
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,
    /// An extra request header; may be given several times
    #[arg(long = "header", value_name = "NAME: VALUE", value_parser = parse_header)]
    headers: Vec<(HeaderName, HeaderValue)>,
    /// Only events for which this CEL over `body`, `headers` and `query` is true
    #[arg(long = "where", value_name = "CEL", value_parser = Condition::new)]
    condition: Option<Condition>,
    /// Trust only the certificates of this PEM file
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Print text, or a line of JSON for each event
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// Signature scheme [default: the Destination's, or else the Ingestor's first that has a shared secret]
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

/// Copies events until the process is stopped.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (namespace, name) = namespace_and_name(args)?;
    let levels = Levels::exactly(Level::Payloads);
    args.team.warn_if_dev_answers(environment, streams)?;
    let team = Team::connect(&args.team, namespace.as_deref(), levels, environment).await?;
    let ingestor = read_ingestor(&team, &name).await?;
    let mut warnings = Vec::new();
    let destination = match &args.destination {
        Some(named) => Some(Destination::named(&team, &ingestor, named).await?),
        None => Destination::first(&team, &ingestor, &mut warnings).await,
    };
    let (scheme, how_signed) = signing::choose(
        args,
        &ingestor,
        destination.as_ref(),
        environment,
        &mut warnings,
    )?;
    let forwarder = Box::new(Forwarder::new(args, &name, destination, scheme)?);
    warnings.extend(forwarder.warnings());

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
    if let Some(sentence) = forwarder.describe() {
        writeln!(streams.err, "{sentence}")?;
    }
    for warning in warnings {
        writeln!(streams.err, "warning: {}", one_line(&warning))?;
    }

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

async fn read_ingestor(team: &Team, name: &str) -> Result<Value, Failure> {
    let namespace = &team.namespace;
    let uri = format!("{}/{name}", Ingestor::url_path(&(), Some(namespace)));
    let title = format!("Ingestor {namespace}/{name}");
    let ingestor = cluster::get_optional(&team.api, title.clone(), uri).await?;
    let ingestor =
        ingestor.ok_or_else(|| format!("there is no {title}: check its name, and --namespace"))?;
    let sources = ["/spec/source/webhook", "/spec/source/subscription"];
    if sources.iter().all(|it| ingestor.pointer(it).is_none()) {
        let why = "its source is no webhook or subscription, so it gets no requests";
        return Err(format!("cannot listen to the {title}: {why}").into());
    }
    Ok(ingestor)
}

/// Returns the items of an object's list that this release can read.
fn known_items<T: DeserializeOwned>(object: &Value, pointer: &str) -> Vec<T> {
    let list = object.pointer(pointer).and_then(Value::as_array);
    let items = list.into_iter().flatten();
    items.filter_map(|it| T::deserialize(it).ok()).collect()
}
