//! `zen-fabric ui`: serves the console on this machine, with the rights of the user's kubeconfig.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
};

use futures::future::try_join_all;
use serde_json::json;
use tokio::net::TcpListener;

use crate::{
    caller::{Caller, Identity, Kind, Offer, Shared},
    pasted::Pasted,
    routes,
};
use admin::token::Token;
use api::{Ingestor, Observation, names::is_subdomain};
use base::{tasks::Tasks, time::SystemClock};
use command::{
    Environment, Exit, Failure, Streams, cluster, connection::ClusterAccess, output::Format,
    user::own_name,
};
use locate::{fleet::FleetClient, following, namespace::Namespace, team::TeamFlags};

/// The arguments of `zen-fabric ui`.
#[derive(clap::Args, Debug)]
pub struct Args {
    /// Port on 127.0.0.1 at which the page is served; 0 takes a free one
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Print the link as text or JSON
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Format::Text)]
    output: Format,
    /// Further namespaces to switch to, with commas between them [default: without -n, all whose Ingestors you may list]
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',')]
    also: Vec<String>,
    /// Serve everybody whom a login proxy lets in, with the settings in this file. The chart does that for ui.enabled
    #[arg(long, value_name = "FILE", conflicts_with_all = ["port", "output", "also", "namespace", "data_dir"])]
    pub hosted: Option<PathBuf>,
    #[command(flatten)]
    pub team: TeamFlags,
}

/// Serves the page until the process is stopped.
pub async fn run(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let port = args.port;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
    let listener = listener.map_err(|error| {
        format!("cannot listen at 127.0.0.1:{port}: {error}. Choose another --port, or 0")
    })?;
    args.team.warn_if_dev_answers(environment, streams)?;
    let (caller, first) = Box::pin(connect(args, environment)).await?;
    let subject = match caller.sighting(&first.name).await {
        Ok(_) => "events",
        Err(error @ following::Error::NoNamespace(_)) => return Err(error.into()),
        Err(error) if can_list::<Observation>(&first.api, Some(&first.name)).await => {
            writeln!(
                streams.err,
                "warning: the page shows Observations and remediations, but no events: {error}"
            )?;
            "Observations"
        }
        Err(error) => return Err(error.into()),
    };
    let token = Token::random()?;
    let link = token.link(&format!("http://{}", listener.local_addr()?));
    match args.output {
        Format::Text => writeln!(
            streams.out,
            "The {subject} of {} are at this link, until you press Ctrl-C:\n\n  {link}",
            first.name
        )?,
        Format::Json => streams.print_json_line(&json!({ "link": link }))?,
    }
    streams.out.flush()?;
    let router = routes::behind_token(token, caller);
    let service = router.into_make_service_with_connect_info::<SocketAddr>();
    axum::serve(listener, service).await?;
    Ok(Exit::Success)
}

/// Returns the kubeconfig's user, and the namespace with which the page starts.
async fn connect(args: &Args, environment: &Environment) -> Result<(Caller, Namespace), Failure> {
    let team = &args.team;
    let (first, flags) = team.locate(team.namespace.as_deref(), environment)?;
    let fleet = FleetClient::connect(&flags, team.fleet_namespace.as_deref(), None, environment)?;
    let gateways = team.gateway_access(&first, &fleet.names, environment)?;
    let selection = match flags.access(environment) {
        Some(ClusterAccess::Kubeconfig(selection)) => Some(selection.with_fixed_context()?),
        Some(ClusterAccess::Pod) | None => None,
    };
    let (namespaces, name) = tokio::join!(offer(args, &first), own_name(&first.api));
    let name = name.unwrap_or_else(|_| "Your kubeconfig".to_owned());
    let identity = Identity {
        key: name.clone(),
        name,
        kind: Kind::Kubeconfig,
        api: first.api.clone(),
        namespaces: namespaces?,
        gateways,
        pasted: Pasted::on_this_machine(selection.as_ref()),
        cluster: selection.and_then(|it| it.context),
    };
    let shared = Shared::new(Arc::new(SystemClock), Tasks::new(), fleet.names);
    Ok((Caller::new(identity, &Arc::new(shared)), first))
}

/// Returns the namespaces that the flags name. Without any flag, they are all, if the user may list all Ingestors.
async fn offer(args: &Args, first: &Namespace) -> Result<Offer, Failure> {
    let others = args.also.iter().filter(|it| **it != first.name);
    let others: BTreeSet<_> = others.collect();
    let named = others.iter().map(|name| ("--also", *name));
    let named = named.chain([("--namespace", &first.name)]);
    try_join_all(named.map(|(flag, name)| require_namespace(&first.api, flag, name))).await?;
    let has_flags = args.team.namespace.is_some() || !args.also.is_empty();
    if !has_flags && can_list::<Ingestor>(&first.api, None).await {
        let first = Some(first.name.clone());
        return Ok(Offer::Any { first });
    }
    let names = std::iter::once(&first.name).chain(others);
    Ok(Offer::Named(names.cloned().collect()))
}

/// Fails if the API server says that there is no such namespace. Many users may not ask.
async fn require_namespace(api: &kube::Client, flag: &str, name: &str) -> Result<(), Failure> {
    if !is_subdomain(name) {
        let why = format!("{flag}: {name:?} is not the name of a namespace");
        return Err(Failure::usage(why));
    }
    let uri = format!("/api/v1/namespaces/{name}");
    match cluster::get(api, format!("namespace {name}"), uri).await {
        Err(failure) if failure.cause.is_object_missing() => {
            Err(format!("there is no namespace {name}: check {flag}").into())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

async fn can_list<K: kube::Resource<DynamicType = ()>>(
    api: &kube::Client,
    namespace: Option<&str>,
) -> bool {
    let uri = format!("{}?limit=1", K::url_path(&(), namespace));
    let listed = cluster::get(api, K::plural(&()).into_owned(), uri).await;
    listed.is_ok()
}
