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
    ui::{Context, Viewer},
};
use api::{GROUP, Ingestor, names::is_subdomain, session::Level};
use base::time::SystemClock;
use command::{
    Environment, Exit, Failure, Streams,
    cluster::{self, text_at},
    output::Format,
};
use ops::admin::token::Token;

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
    let levels = Levels {
        needed: Level::Events,
        wanted: Level::Resend,
    };
    let namespace = args.team.namespace.as_deref();
    args.team.warn_if_dev_answers(environment, streams)?;
    let first = Team::connect(&args.team, namespace, levels, environment).await?;
    let others = first
        .beside(&other_namespaces(args, &first).await?, levels)
        .await?;
    let teams = Arc::new(Teams { first, others });
    let team = &teams.first;
    let namespaces: Vec<_> = teams.all().map(|it| it.namespace.clone()).collect();
    let (user, level) = team.user();
    let names = team.journals.iter().map(journal_name);
    let stored = team.journals.iter().filter(|journal| journal.is_stored());
    let context = Context {
        user,
        namespaces: namespaces.clone(),
        level,
        levels: teams
            .all()
            .map(|it| (it.namespace.clone(), it.user().1))
            .collect(),
        may_suspend_in: join_all(teams.all().map(if_may_suspend))
            .await
            .into_iter()
            .flatten()
            .collect(),
        gateways: names.map(str::to_owned).collect(),
        stored_journals: stored.map(journal_name).map(str::to_owned).collect(),
        store_problem: None,
        is_admin_port: false,
    };
    let token = Token::random()?;
    let link = token.link(&format!("http://{}", listener.local_addr()?));
    match args.output {
        Format::Text => writeln!(
            streams.out,
            "The events of {} are at this link, until you press Ctrl-C:\n\n  {link}",
            team.namespace
        )?,
        Format::Json => streams.print_json_line(&json!({ "link": link }))?,
    }
    streams.out.flush()?;
    let viewer = Viewer {
        context: Box::new(move || context.clone()),
        namespaces: Some(namespaces),
        client: team.api.clone(),
        clock: Arc::new(SystemClock),
    };
    tokio::select! {
        served = proxy::serve(listener, token, viewer, Arc::<Teams>::clone(&teams)) => served?,
        failure = team.watch_gateways() => return Err(failure),
    }
    Ok(Exit::Success)
}

/// Returns the namespaces of `--also`. Without any flag, they are those with Ingestors, if the user may list all.
async fn other_namespaces(args: &Args, first: &Team) -> Result<Vec<String>, Failure> {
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
    names.remove(&first.namespace);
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
    first: Team,
    others: Vec<Team>,
}

impl Teams {
    fn all(&self) -> impl Iterator<Item = &Team> {
        std::iter::once(&self.first).chain(&self.others)
    }
}

impl Gateways for Teams {
    fn set_enabled(&self, change: EnabledChange) -> BoxFuture<'_, Result<Vec<String>, String>> {
        let namespace = Namespace {
            name: change.namespace,
            api: self.first.api.clone(),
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
            .all()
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
