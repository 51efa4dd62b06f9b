//! Finds the gateways that `events` and `history` ask: the one of a data directory, or all Pods of a cluster, as an
//! administrator or as a team.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use http::StatusCode;

use crate::{
    admin_pods,
    fleet::FleetClient,
    journals::{Gateways, Journals, Silent},
    process::{self, Client, Transport},
    relay::PodRelay,
    replicas,
    session::Levels,
    team::TeamFlags,
    teams_port,
};
use admin::token::TOKEN_FILE;
use api::names::is_subdomain;
use command::{
    Environment, Exit, Failure, Streams,
    connection::{ClusterAccess, ClusterFlags, non_empty_variable, qualified_name},
};

#[derive(clap::Args, Clone, Debug)]
#[command(next_help_heading = "Which gateways")]
pub struct GatewayFlags {
    /// Data directory of the running process, with its admin token and URL [default: .zen-fabric/dev] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Admin URL of the process. It must reach the same port as the URL in the data directory
    #[arg(long, global = true, value_name = "URL")]
    admin_url: Option<String>,
    /// Ask each gateway of the cluster instead, by `kubectl exec`. Exits with 1 if one doesn't answer
    #[arg(long, global = true)]
    all_gateways: bool,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Ask only for the events of this namespace, with your rights there. With --all-gateways: the same as
    /// --fleet-namespace
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Namespace of the gateways' Pods [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, global = true, value_name = "NAMESPACE")]
    fleet_namespace: Option<String>,
    /// Users of kubectl type it, and get an error that says what to write instead.
    #[arg(short = 'A', long, global = true, hide = true)]
    all_namespaces: bool,
}

impl GatewayFlags {
    /// Returns the flags that mean a team's gateways, as far as these name them.
    pub fn of_team(flags: &TeamFlags, namespace: Option<&str>) -> Self {
        Self {
            data_dir: flags.data_dir.clone(),
            admin_url: None,
            all_gateways: false,
            cluster: flags.cluster.clone(),
            namespace: namespace.map(str::to_owned),
            fleet_namespace: flags.fleet_namespace.clone(),
            all_namespaces: false,
        }
    }

    /// Returns the flags with the namespace of the kubeconfig's context, if they would otherwise reach no gateway.
    pub fn with_context_namespace(&self, environment: &Environment) -> Result<Self, Failure> {
        let mut flags = self.clone();
        let has_local = self.data_dir.is_some()
            || self.admin_url.is_some()
            || !self.cluster.names_cluster() && replicas::data_dir(None, environment)?.exists();
        if self.namespace.is_none()
            && !self.all_gateways
            && !has_local
            && let Some(ClusterAccess::Kubeconfig(selection)) = self.cluster.access(environment)
            && let Ok((client, _)) = selection.connect()
            && client.default_namespace() != "default"
        {
            flags.namespace = Some(client.default_namespace().to_owned());
        }
        Ok(flags)
    }

    /// Warns if the data directory in this folder answers, although kubectl would ask a cluster.
    pub fn warn_if_dev_answers(
        &self,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let is_chosen = self.all_gateways
            || self.cluster.names_cluster()
            || self.data_dir.is_some()
            || self.admin_url.is_some()
            || non_empty_variable(environment, "ZEN_FABRIC_DATA_DIR").is_some();
        if is_chosen {
            return Ok(());
        }
        let data_dir = match self.team() {
            Some(_) => self.local_data_dir(environment)?,
            None => Some(replicas::data_dir(None, environment)?),
        };
        let is_of_cluster =
            |file: &&PathBuf| file.exists() && !file.with_file_name(TOKEN_FILE).exists();
        if let Some(data_dir) = data_dir.filter(|dir| dir.exists())
            && let Some(ClusterAccess::Kubeconfig(selection)) = self.cluster.access(environment)
            && let Some(file) = selection.files.iter().find(is_of_cluster)
        {
            writeln!(
                streams.err,
                "warning: this asks `zen-fabric dev` in {}, not the cluster of {}. For that, add --context or --kubeconfig",
                data_dir.display(),
                file.display()
            )?;
        }
        Ok(())
    }

    /// Returns the only namespace whose events are asked for. `None`: those of all.
    pub fn team(&self) -> Option<&str> {
        self.namespace.as_deref().filter(|_| !self.all_gateways)
    }

    /// Returns `NAMESPACE/NAME` of an object that the user has written as that, or as `NAME` with `--namespace`.
    pub fn qualified(&self, flag: &str, text: &str) -> Result<String, Failure> {
        qualified_name(text, self.team())?.ok_or_else(|| {
            let or_flag = if self.all_gateways {
                ""
            } else {
                ", or add --namespace"
            };
            Failure::usage(format!(
                "{flag}: write the namespace and the name, such as shop/{text}{or_flag}"
            ))
        })
    }

    /// Returns the journals that the flags mean: at least one. `levels` say which session a team needs.
    pub async fn connect(
        &self,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Journals, Failure> {
        let gateways = self.find(levels, environment).await?;
        let mut survey = gateways.survey().await;
        if gateways.api.is_none()
            && let Some(error) = survey.failures.iter_mut().find_map(Option::take)
        {
            return Err(failure_of_only_gateway(error, self.team()));
        }
        Ok(gateways.journals(survey, Silent::Fails).await)
    }

    /// Returns the gateways that the flags mean.
    pub async fn find(
        &self,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Gateways, Failure> {
        if self.all_namespaces {
            return Err(Failure::usage(
                "there is no --all-namespaces: administrators reach all namespaces with --all-gateways, and a team its own with --namespace",
            ));
        }
        // clap can't relate global flags that stand on both sides of a subcommand.
        let names_gateway = self.data_dir.is_some() || self.admin_url.is_some();
        let names_cluster = self.cluster.names_cluster();
        if self.all_gateways {
            if names_gateway {
                return Err(Failure::usage(
                    "--data-dir and --admin-url name one gateway: remove them, or --all-gateways",
                ));
            }
            return self.connect_to_all(environment).await;
        }
        let Some(namespace) = self.team() else {
            if names_cluster || self.fleet_namespace.is_some() {
                return Err(Failure::usage(
                    "--context, --kubeconfig and --fleet-namespace need --all-gateways, or --namespace",
                ));
            }
            let data_dir = replicas::data_dir(self.data_dir.as_deref(), environment)?;
            return self.connect_to_local(&data_dir);
        };
        if !is_subdomain(namespace) {
            let why = format!("--namespace: {namespace:?} is not the name of a namespace");
            return Err(Failure::usage(why));
        }
        if let Some(transport) = self.local_transport(environment)? {
            return Ok(self.gateways([transport], None));
        }
        self.connect_to_teams_ports(namespace, levels, environment)
            .await
    }

    /// Returns a team's gateways behind this very API server, even if the current folder has a data directory.
    pub async fn find_in_cluster(
        cluster: &ClusterFlags,
        namespace: &str,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Gateways, Failure> {
        let team = TeamFlags {
            namespace: None,
            cluster: cluster.clone(),
            fleet_namespace: None,
            data_dir: None,
        };
        let flags = Self::of_team(&team, Some(namespace));
        match flags.data_dir_of_kubeconfig(environment) {
            Some(data_dir) => flags.connect_to_local(&data_dir),
            None => {
                flags
                    .connect_to_teams_ports(namespace, levels, environment)
                    .await
            }
        }
    }

    /// Returns the data directory of `zen-fabric dev`, if the kubeconfig is the one in it.
    fn data_dir_of_kubeconfig(&self, environment: &Environment) -> Option<PathBuf> {
        if let Some(ClusterAccess::Kubeconfig(selection)) = self.cluster.access(environment)
            && let [kubeconfig] = selection.files.as_slice()
            && kubeconfig.with_file_name(TOKEN_FILE).exists()
        {
            return kubeconfig.parent().map(Path::to_owned);
        }
        None
    }

    async fn connect_to_teams_ports(
        &self,
        namespace: &str,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Gateways, Failure> {
        let fleet_namespace = self.fleet_namespace.as_deref();
        let fleet = FleetClient::connect(&self.cluster, fleet_namespace, None, environment)?;
        let ports = teams_port::connect(&fleet, namespace, levels).await?;
        Ok(self.gateways(ports.into_iter().map(Transport::Teams), Some(fleet.client)))
    }

    /// Returns the data directory of the process that a team means, such as `zen-fabric dev`. `None`: it means a
    /// cluster. Whether the process runs plays no part, so that no event is sent again in a cluster by mistake.
    pub fn local_data_dir(&self, environment: &Environment) -> Result<Option<PathBuf>, Failure> {
        let data_dir = replicas::data_dir(self.data_dir.as_deref(), environment)?;
        if self.data_dir.is_some() || self.admin_url.is_some() {
            return Ok(Some(data_dir));
        }
        if let Some(of_dev) = self.data_dir_of_kubeconfig(environment) {
            return Ok(Some(of_dev));
        }
        let is_set = |variable| non_empty_variable(environment, variable).is_some();
        let names_cluster = self.cluster.names_cluster()
            || is_set("ZEN_FABRIC_KUBECONFIG")
            || is_set("ZEN_FABRIC_CONTEXT");
        let is_meant = !names_cluster && (data_dir.exists() || is_set("ZEN_FABRIC_DATA_DIR"));
        Ok(is_meant.then_some(data_dir))
    }

    fn gateways(
        &self,
        transports: impl IntoIterator<Item = Transport>,
        api: Option<kube::Client>,
    ) -> Gateways {
        Gateways {
            transports: transports.into_iter().map(Arc::new).collect(),
            namespace: self.team().map(str::to_owned),
            api,
        }
    }

    /// Returns the way to the process of [`Self::local_data_dir`].
    pub(crate) fn local_transport(
        &self,
        environment: &Environment,
    ) -> Result<Option<Transport>, Failure> {
        if (self.data_dir.is_some() || self.admin_url.is_some()) && self.cluster.names_cluster() {
            return Err(Failure::usage(
                "--data-dir and --admin-url name one gateway: remove them, or --context and --kubeconfig",
            ));
        }
        let data_dir = self.local_data_dir(environment)?;
        data_dir.map(|it| self.transport_of(&it)).transpose()
    }

    fn connect_to_local(&self, data_dir: &Path) -> Result<Gateways, Failure> {
        Ok(self.gateways([self.transport_of(data_dir)?], None))
    }

    fn transport_of(&self, data_dir: &Path) -> Result<Transport, Failure> {
        match Transport::of_data_dir(data_dir, self.admin_url.as_deref()) {
            Err(source) if !data_dir.exists() => Err(NoDataDir { source }.into()),
            transport => Ok(transport?),
        }
    }

    async fn connect_to_all(&self, environment: &Environment) -> Result<Gateways, Failure> {
        let fleet_namespace = match (&self.fleet_namespace, &self.namespace) {
            (Some(one), Some(other)) if one != other => {
                return Err(Failure::usage(
                    "with --all-gateways, --namespace is the same as --fleet-namespace: remove it, or --all-gateways",
                ));
            }
            (one, other) => one.as_deref().or(other.as_deref()),
        };
        let fleet = FleetClient::connect(&self.cluster, fleet_namespace, None, environment)?;
        let relays = start_relays(&fleet, &self.cluster, "--namespace", environment).await?;
        Ok(self.gateways(relays, Some(fleet.client)))
    }
}

/// Starts `kubectl exec` for each gateway of a fleet. `namespace_flag` is the flag that names their namespace.
pub async fn start_relays(
    fleet: &FleetClient,
    cluster: &ClusterFlags,
    namespace_flag: &str,
    environment: &Environment,
) -> Result<Vec<Transport>, Failure> {
    let namespace = fleet.namespace();
    let pods = match admin_pods::list_names(fleet, "gateway").await {
        Err(failure) if failure.cause.code() == Some(404) => {
            return Err("this API server has no Pods, like that of `zen-fabric dev`: leave out --all-gateways".to_owned().into());
        }
        listed => listed?,
    };
    if pods.is_empty() {
        let advice = format!("name the gateways' namespace with {namespace_flag}");
        return Err(format!("there is no gateway Pod in {namespace}: {advice}").into());
    }
    // kubectl must take the cluster whose Pods were listed.
    let cluster = match cluster.access(environment) {
        Some(ClusterAccess::Kubeconfig(selection)) => Some(selection),
        Some(ClusterAccess::Pod) | None => None,
    };
    let start = |pod| match PodRelay::start(pod, namespace, cluster.as_ref(), environment) {
        Ok(relay) => Ok(Transport::Pod(Box::new(relay))),
        Err(error) => Err(format!("asking all gateways needs kubectl on the PATH: {error}").into()),
    };
    pods.into_iter().map(start).collect()
}

#[derive(Debug, thiserror::Error)]
#[error(
    "no gateway runs here; for those of a cluster, add --all-gateways, or -n with your namespace"
)]
struct NoDataDir {
    source: process::Error,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "--namespace asks the gateway of a data directory if there is one; for a cluster, add --context or --kubeconfig"
)]
struct NoLocalGateway {
    source: process::Error,
}

fn failure_of_only_gateway(error: process::Error, namespace: Option<&str>) -> Failure {
    if namespace.is_some() && matches!(error, process::Error::Http(_)) {
        return NoLocalGateway { source: error }.into();
    }
    error.into()
}

/// Returns the answer about a journal. The error of one among several is printed and sets `exit`, and the others go on.
pub fn answer_of<T>(
    client: &Client,
    result: Result<T, process::Error>,
    exit: &mut Exit,
    streams: &mut Streams<'_>,
) -> Result<Option<T>, Failure> {
    let error = match result {
        Ok(answer) => return Ok(Some(answer)),
        Err(error) => error,
    };
    let (source, why) = why_left_out(client, error)?;
    writeln!(streams.err, "error: {source} is left out: {why}")?;
    *exit = Exit::Failure;
    Ok(None)
}

/// Names a journal that has failed, and says why. It is an error if the other journals can't make up for it.
pub fn why_left_out(client: &Client, error: process::Error) -> Result<(String, String), Failure> {
    match (error.with_upgrade_advice(), client.name()) {
        // Only `history` leaves a check to the gateways, and all would say the same.
        (
            process::Error::Refused {
                status: StatusCode::BAD_REQUEST,
                detail,
            },
            _,
        ) => Err(Failure::usage(detail)),
        (error, None) => Err(failure_of_only_gateway(error, client.namespace())),
        (error, Some(name)) => Ok((
            format!("{} {name}", client.noun()),
            Failure::from(error).in_one_line(),
        )),
    }
}
