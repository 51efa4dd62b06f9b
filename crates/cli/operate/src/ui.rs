//! `zen-fabric ui`: serves the web UI of a user's namespaces on this machine, with the events of all gateways.

use std::{collections::BTreeSet, net::Ipv4Addr, sync::Arc};

use bytes::Bytes;
use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use http::{Method, StatusCode};
use kube::Resource as _;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::{
    namespace::Namespace,
    session::{Levels, is_allowed},
    team::{Team, TeamFlags, journal_name},
    verbs::suspend::set_enabled,
};
use ::page::{
    proxy::{self, EnabledChange, Gateways},
    ui::{Context, Viewer, cluster_flags},
};
use admin::token::Token;
use api::{GROUP, Ingestor, Observation, names::is_subdomain, session::Level};
use base::time::SystemClock;
use command::{
    Environment, Exit, Failure, Streams,
    cluster::{self, text_at},
    output::Format,
};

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
    #[command(flatten)]
    team: TeamFlags,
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
    let (first, flags) = args
        .team
        .locate(args.team.namespace.as_deref(), environment)?;
    let others = other_namespaces(args, &first).await?;
    let connecting = Box::pin(connect(args, &first.name, &others, environment));
    let (teams, gateway_problem) = match connecting.await {
        Ok(teams) => (teams, None),
        Err(failure) => {
            if failure.exit() == Exit::Usage || !can_list_observations(&first).await {
                return Err(failure);
            }
            let why = failure.in_one_line();
            writeln!(
                streams.err,
                "warning: the page shows Observations and remediations, but no events: {why}"
            )?;
            (Vec::new(), Some(why))
        }
    };
    let subject = if teams.is_empty() {
        "Observations"
    } else {
        "events"
    };
    let teams = Arc::new(Teams {
        api: first.api.clone(),
        connected: teams,
    });
    let namespaces = [vec![first.name.clone()], others].concat();
    let context = teams.context(namespaces.clone(), gateway_problem).await;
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
    let viewer = Viewer {
        context: Box::new(move || context.clone()),
        namespaces: Some(namespaces),
        cluster_flags: Some(cluster_flags(
            flags.kubeconfig.as_deref(),
            flags.context.as_deref(),
        )),
        client: first.api,
        clock: Arc::new(SystemClock),
    };
    tokio::select! {
        served = proxy::serve(listener, token, viewer, Arc::<Teams>::clone(&teams)) => served?,
        failure = teams.watch_gateways() => return Err(failure),
    }
    Ok(Exit::Success)
}

/// Connects to the gateways for each namespace.
async fn connect(
    args: &Args,
    first: &str,
    others: &[String],
    environment: &Environment,
) -> Result<Vec<Team>, Failure> {
    let levels = Levels {
        needed: Level::Events,
        wanted: Level::Resend,
    };
    let first = Team::connect(&args.team, Some(first), levels, environment).await?;
    let mut teams = first.beside(others, levels).await?;
    teams.insert(0, first);
    Ok(teams)
}

/// Returns whether the page has something to show without gateways.
async fn can_list_observations(namespace: &Namespace) -> bool {
    let path = Observation::url_path(&(), Some(&namespace.name));
    let uri = format!("{path}?limit=1");
    let listed = cluster::get(&namespace.api, "observations".to_owned(), uri).await;
    listed.is_ok()
}

/// Returns the namespaces of `--also`. Without any flag, they are those with Ingestors, if the user may list all.
async fn other_namespaces(args: &Args, first: &Namespace) -> Result<Vec<String>, Failure> {
    let mut names = args.also.iter().cloned().collect::<BTreeSet<_>>();
    if let Some(name) = names.iter().find(|it| !is_subdomain(it)) {
        return Err(Failure::usage(format!(
            "--also: {name:?} is not the name of a namespace"
        )));
    }
    if names.is_empty() && args.team.namespace.is_none() {
        let namespace_of =
            |ingestor: &Value| Some(text_at(ingestor, "/metadata/namespace").to_owned());
        let path = Ingestor::url_path(&(), None);
        names.extend(
            cluster::list(&first.api, "ingestors", &path, namespace_of)
                .await
                .unwrap_or_default(),
        );
    }
    names.remove(&first.name);
    Ok(names.into_iter().collect())
}

/// Returns the team's namespace, unless the user may not edit its Destinations. The API of `dev` has no permissions.
async fn if_may_suspend(team: &Team) -> Option<String> {
    let patch = json!({ "namespace": team.namespace, "verb": "patch", "group": GROUP, "resource": "destinations" });
    let may = is_allowed(&team.api, patch)
        .await
        .unwrap_or_else(|failure| failure.cause.code() == Some(404));
    may.then(|| team.namespace.clone())
}

struct Teams {
    api: kube::Client,
    /// A team for each namespace, or none if the gateways can't be asked.
    connected: Vec<Team>,
}

impl Teams {
    async fn context(&self, namespaces: Vec<String>, gateway_problem: Option<String>) -> Context {
        let may_suspend_in = join_all(self.connected.iter().map(if_may_suspend)).await;
        let first = self.connected.first();
        let without_session = || ("Your kubeconfig".to_owned(), Level::Events);
        let (user, level) = first.map_or_else(without_session, Team::user);
        let journals = first
            .map(|team| team.journals.as_slice())
            .unwrap_or_default();
        let names = journals.iter().map(journal_name);
        let stored = journals.iter().filter(|journal| journal.is_stored());
        let teams = self.connected.iter();
        Context {
            user,
            namespaces,
            level,
            levels: teams
                .map(|it| (it.namespace.clone(), it.user().1))
                .collect(),
            may_suspend_in: may_suspend_in.into_iter().flatten().collect(),
            gateways: names.map(str::to_owned).collect(),
            stored_journals: stored.map(journal_name).map(str::to_owned).collect(),
            store_problem: None,
            gateway_problem,
            is_admin_port: false,
        }
    }

    async fn watch_gateways(&self) -> Failure {
        match self.connected.first() {
            Some(team) => team.watch_gateways().await,
            None => std::future::pending().await,
        }
    }
}

impl Gateways for Teams {
    fn set_enabled(&self, change: EnabledChange) -> BoxFuture<'_, Result<Vec<String>, String>> {
        let namespace = Namespace {
            name: change.namespace,
            api: self.api.clone(),
        };
        Box::pin(async move {
            let is_dry_run = false;
            let warnings =
                set_enabled(&namespace, &change.destination, change.enabled, is_dry_run).await;
            warnings.map_err(|failure| failure.in_one_line())
        })
    }

    fn exchange(
        &self,
        namespace: &str,
        gateway: &str,
        method: Method,
        path: String,
        json: String,
    ) -> Option<BoxFuture<'_, Result<(StatusCode, Bytes), String>>> {
        let mut journals = self
            .connected
            .iter()
            .find(|it| it.namespace == namespace)?
            .journals
            .iter();
        let journal = journals.find(|it| journal_name(it) == gateway)?;
        let exchanging = async move {
            let answer = journal.exchange(method, &path, json).await;
            answer.map_err(|error| Failure::from(error).in_one_line())
        };
        Some(exchanging.boxed())
    }
}
