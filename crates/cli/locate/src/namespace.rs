//! Chooses cluster and namespace as kubectl does, and finds a way to all gateways that the user's permissions allow.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde_json::json;

use crate::{
    fleet::FleetClient,
    gateways::start_relays,
    journals::Gateways,
    process::Transport,
    replicas,
    session::{Levels, is_allowed},
    teams_port,
};
use admin::token::TOKEN_FILE;
use api::names::is_subdomain;
use command::{
    Environment, Failure,
    connection::{ClusterAccess, ClusterFlags, qualified_name},
    dev_cluster::{DEV_KUBECONFIG, TrialCluster, embedded_api_flags},
};
use ops::kube::kubeconfig::Selection;

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Cluster")]
pub struct NamespaceFlags {
    /// Namespace of the Ingestors and Destinations [default: that of the kubeconfig's context]
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    namespace: Option<String>,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Namespace of the gateways' Pods [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, global = true, value_name = "NAMESPACE", hide_short_help = true)]
    fleet_namespace: Option<String>,
    /// Ask the gateway with this data directory, such as a `zen-fabric dev` that uses a real cluster; may be given several times
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Vec<PathBuf>,
}

pub struct Namespace {
    pub name: String,
    pub api: kube::Client,
}

impl fmt::Debug for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Namespace").field(&self.name).finish()
    }
}

impl NamespaceFlags {
    /// `objects` are names from the command line. One that is written `NAMESPACE/NAME` chooses the namespace.
    pub fn namespace<'a>(
        &'a self,
        objects: impl IntoIterator<Item = &'a String>,
        environment: &Environment,
    ) -> Result<Namespace, Failure> {
        let mut name = self.namespace.as_deref();
        for object in objects {
            qualified_name(object, name)?;
            name = name.or_else(|| Some(object.split_once('/')?.0));
        }
        let api = self.chosen_cluster()?.connect(environment);
        let (api, _) = api.map_err(|error| with_dev_advice(error.into(), environment))?;
        let name = name.unwrap_or_else(|| api.default_namespace()).to_owned();
        if !is_subdomain(&name) {
            let why = format!("{name:?} is not the name of a namespace");
            return Err(Failure::usage(why));
        }
        Ok(Namespace { name, api })
    }

    fn chosen_cluster(&self) -> Result<ClusterFlags, Failure> {
        let Some(data_dir) = self.data_dir.first() else {
            return Ok(self.cluster.clone());
        };
        if let Some(trial) = TrialCluster::read(data_dir)? {
            return Ok(trial.flags(&self.cluster));
        }
        let embedded = embedded_api_flags(data_dir).filter(|_| !self.cluster.names_cluster());
        Ok(embedded.unwrap_or_else(|| self.cluster.clone()))
    }

    /// Returns the API server's host and port.
    pub fn server(&self, environment: &Environment) -> Option<String> {
        let (_, url) = self.chosen_cluster().ok()?.connect(environment).ok()?;
        let url: http::Uri = url.parse().ok()?;
        // The part in front of an `@` is a login.
        url.authority()?
            .as_str()
            .rsplit('@')
            .next()
            .map(str::to_owned)
    }

    pub async fn gateways(
        &self,
        namespace: &Namespace,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Gateways, Failure> {
        let mut data_dirs = self.data_dir.clone();
        if data_dirs.is_empty() {
            data_dirs.extend(self.data_dir_of_dev(environment));
        }
        let transports = if data_dirs.is_empty() {
            self.pods(&namespace.name, levels, environment).await?
        } else {
            let all = data_dirs
                .iter()
                .map(|dir| Transport::of_data_dir(dir, None));
            all.collect::<Result<_, _>>()?
        };
        Ok(Gateways {
            transports: transports.into_iter().map(Arc::new).collect(),
            namespace: Some(namespace.name.clone()),
            api: data_dirs.is_empty().then(|| namespace.api.clone()),
        })
    }

    /// Reaches the same gateways at their admin ports, which also know deleted namespaces.
    pub async fn admin_ports(
        &self,
        gateways: &Gateways,
        environment: &Environment,
    ) -> Result<Gateways, Failure> {
        let mut transports = gateways.transports.clone();
        if transports.iter().any(|it| it.teams_port().is_some()) {
            let fleet_namespace = self.fleet_namespace.as_deref();
            let fleet = FleetClient::connect(&self.cluster, fleet_namespace, None, environment)?;
            let relays =
                start_relays(&fleet, &self.cluster, "--fleet-namespace", environment).await?;
            transports = relays.into_iter().map(Arc::new).collect();
        }
        Ok(Gateways {
            transports,
            namespace: gateways.namespace.clone(),
            api: gateways.api.clone(),
        })
    }

    /// Returns the data directory of the `zen-fabric dev` whose API server the kubeconfig names. `None`: it names
    /// another.
    fn data_dir_of_dev(&self, environment: &Environment) -> Option<PathBuf> {
        let ClusterAccess::Kubeconfig(chosen) = self.cluster.access(environment)? else {
            return None;
        };
        let server = |selection: &Selection| Some(selection.connect().ok()?.1);
        let is_chosen = |dir: &PathBuf| {
            let own = Selection {
                files: vec![dir.join(DEV_KUBECONFIG)],
                context: None,
            };
            dir.join(TOKEN_FILE).exists()
                && server(&own).is_some_and(|it| Some(it) == server(&chosen))
        };
        let beside = chosen.files.iter().filter_map(|file| file.parent());
        let default = replicas::data_dir(None, environment).ok();
        beside.map(Path::to_owned).chain(default).find(is_chosen)
    }

    /// Uses the port for teams. Where the chart has none, or none for this user, an administrator uses `kubectl exec`.
    async fn pods(
        &self,
        namespace: &str,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Vec<Transport>, Failure> {
        let fleet_namespace = self.fleet_namespace.as_deref();
        let fleet = FleetClient::connect(&self.cluster, fleet_namespace, None, environment)?;
        let failure = match Box::pin(teams_port::connect(&fleet, namespace, levels)).await {
            Ok(ports) => return Ok(ports.into_iter().map(Transport::Teams).collect()),
            Err(failure) => failure,
        };
        let exec = json!({ "namespace": fleet.namespace(), "verb": "create", "resource": "pods", "subresource": "exec" });
        if !is_allowed(&fleet.client, exec).await.unwrap_or_default() {
            return Err(failure);
        }
        start_relays(&fleet, &self.cluster, "--fleet-namespace", environment).await
    }
}

fn with_dev_advice(failure: Failure, environment: &Environment) -> Failure {
    match replicas::data_dir(None, environment).map(|dir| dir.join(DEV_KUBECONFIG)) {
        Ok(file) if file.exists() => {
            let (why, file) = (failure.in_one_line(), file.display());
            format!("{why}. For `zen-fabric dev`, run: export KUBECONFIG={file}").into()
        }
        Ok(_) | Err(_) => failure,
    }
}
