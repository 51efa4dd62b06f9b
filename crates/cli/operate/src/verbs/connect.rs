//! Chooses cluster and namespace as kubectl does, and finds a way to all gateways that the user's permissions allow.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use kube::Resource as _;
use serde_json::{Value, json};

use crate::{
    fleet::FleetClient,
    gateways::start_relays,
    journals::Gateways,
    process::Transport,
    replicas,
    session::{Levels, is_allowed},
    teams_port,
};
use api::{Ingestor, names::is_subdomain};
use command::{
    Environment, Failure,
    cluster::{self, text_at},
    connection::{ClusterAccess, ClusterFlags, qualified_name},
};
use ops::{admin::token::TOKEN_FILE, kube::kubeconfig::Selection};

/// Name of the kubeconfig in the data directory of `zen-fabric dev`.
const DEV_KUBECONFIG: &str = "kubeconfig";

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Cluster")]
pub(super) struct NamespaceFlags {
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

pub(crate) struct Namespace {
    pub(crate) name: String,
    pub(crate) api: kube::Client,
}

/// The fields of an Ingestor that the commands need.
pub(super) struct IngestorInfo {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) has_webhook: bool,
    pub(super) has_history: bool,
    /// The regions of `placement`, which are none for any. `None`: it has no `placement`.
    pub(super) regions: Option<Vec<String>>,
    pub(super) destinations: Vec<String>,
    /// The host of each Destination's service, as far as the status has it.
    pub(super) hosts: BTreeMap<String, String>,
    /// Empty without `placement.failover`.
    pub(super) failover_destination: String,
}

impl IngestorInfo {
    pub(super) fn qualified_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

impl NamespaceFlags {
    /// `objects` are names from the command line. One that is written `NAMESPACE/NAME` chooses the namespace.
    pub(super) fn namespace<'a>(
        &'a self,
        objects: impl IntoIterator<Item = &'a String>,
        environment: &Environment,
    ) -> Result<Namespace, Failure> {
        let mut name = self.namespace.as_deref();
        for object in objects {
            qualified_name(object, name)?;
            name = name.or_else(|| Some(object.split_once('/')?.0));
        }
        let of_data_dir = self.data_dir.first().map(|dir| dir.join(DEV_KUBECONFIG));
        let cluster = match of_data_dir.filter(|file| file.exists()) {
            kubeconfig @ Some(_) if !self.cluster.names_cluster() => ClusterFlags {
                kubeconfig,
                context: None,
            },
            Some(_) | None => self.cluster.clone(),
        };
        let api = cluster.connect(environment);
        let api = api.map_err(|error| with_dev_advice(error.into(), environment))?;
        let name = name.unwrap_or_else(|| api.default_namespace()).to_owned();
        if !is_subdomain(&name) {
            let why = format!("{name:?} is not the name of a namespace");
            return Err(Failure::usage(why));
        }
        Ok(Namespace { name, api })
    }

    pub(super) async fn gateways(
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

    /// Returns the data directory of the `zen-fabric dev` whose API server the kubeconfig names. `None`: it names
    /// another.
    fn data_dir_of_dev(&self, environment: &Environment) -> Option<PathBuf> {
        let ClusterAccess::Kubeconfig(chosen) = self.cluster.access(environment)? else {
            return None;
        };
        let server = |selection: &Selection| Some(selection.connect(environment).ok()?.1);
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

impl Namespace {
    pub(super) async fn ingestors(&self) -> Result<Vec<IngestorInfo>, Failure> {
        list_ingestors(&self.api, Some(&self.name)).await
    }
}

/// Lists the Ingestors of a namespace, or of all.
pub(super) async fn list_ingestors(
    api: &kube::Client,
    namespace: Option<&str>,
) -> Result<Vec<IngestorInfo>, Failure> {
    let parse = |ingestor: &Value| {
        let text = |pointer| text_at(ingestor, pointer).to_owned();
        let items = |pointer| {
            ingestor
                .pointer(pointer)
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
        };
        let name = |entry: &Value| text_at(entry, "/name").to_owned();
        let host = |entry: &Value| Some((name(entry), entry.get("to")?.as_str()?.to_owned()));
        let regions = items("/spec/placement/regions").filter_map(Value::as_str);
        Some(IngestorInfo {
            namespace: text("/metadata/namespace"),
            name: text("/metadata/name"),
            has_webhook: ingestor.pointer("/spec/source/webhook").is_some(),
            has_history: ingestor.pointer("/spec/output/keepFor").is_some(),
            regions: ingestor
                .pointer("/spec/placement")
                .map(|_| regions.map(str::to_owned).collect()),
            destinations: items("/spec/output/destinations").map(name).collect(),
            hosts: items("/status/destinations").filter_map(host).collect(),
            failover_destination: text("/spec/placement/failover/destination"),
        })
    };
    let object = format!("ingestors in {}", namespace.unwrap_or("all namespaces"));
    Ok(cluster::list(api, &object, &Ingestor::url_path(&(), namespace), parse).await?)
}
