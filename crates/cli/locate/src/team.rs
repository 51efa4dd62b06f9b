//! Connects the commands that run until they are stopped, `listen` and `ui`, to one namespace at all gateways.

use std::{path::PathBuf, sync::Arc, time::Duration};

use futures::future::join_all;

use crate::{
    following::GatewayAccess,
    gateways::GatewayFlags,
    journals::{self, Gateways, Silent},
    namespace::Namespace,
    process::Client,
    session::Levels,
    teams_port::TeamsPort,
};
use command::{
    Environment, Exit, Failure, Streams,
    connection::ClusterFlags,
    dev_cluster::{TrialCluster, embedded_api_flags},
};
use wire::FleetNames;

/// Interval at which each gateway is asked whether it is there.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// Namespace in which `zen-fabric dev` has its sample Ingestor.
const SAMPLE_NAMESPACE: &str = "demo";

#[derive(clap::Args, Debug)]
#[command(next_help_heading = "Which gateways")]
pub struct TeamFlags {
    /// Namespace of the Ingestors [default: that of the kubeconfig's context; with `dev`, demo]
    #[arg(short, long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    #[command(flatten)]
    pub cluster: ClusterFlags,
    /// Namespace of the gateways' Pods [default: zen-system] [env: `ZEN_FABRIC_NAMESPACE`]
    #[arg(long, value_name = "NAMESPACE")]
    pub fleet_namespace: Option<String>,
    /// Data directory of `zen-fabric dev` [default: .zen-fabric/dev, if it exists and no cluster is named] [env:
    /// `ZEN_FABRIC_DATA_DIR`]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

impl TeamFlags {
    /// Returns `namespace`, or else that of the kubeconfig's context, and the flags that name its cluster. It asks no
    /// gateway.
    pub fn locate(
        &self,
        namespace: Option<&str>,
        environment: &Environment,
    ) -> Result<(Namespace, ClusterFlags), Failure> {
        let data_dir = GatewayFlags::of_team(self, None).local_data_dir(environment)?;
        let trial = data_dir.as_deref().map(TrialCluster::read).transpose()?;
        let (cluster, is_dev) = match (
            trial.flatten(),
            data_dir.as_deref().and_then(embedded_api_flags),
        ) {
            (Some(trial), _) => (trial.flags(&self.cluster), false),
            (None, Some(embedded)) => (embedded, true),
            (None, None) => (self.cluster.clone(), false),
        };
        let (api, _) = cluster.connect(environment)?;
        let namespace = namespace.unwrap_or_else(|| match api.default_namespace() {
            "default" if is_dev => SAMPLE_NAMESPACE,
            of_context => of_context,
        });
        let name = namespace.to_owned();
        Ok((Namespace { name, api }, cluster))
    }

    /// Returns the way to the gateways of what [`Self::locate`] has found. It asks none.
    pub fn gateway_access(
        &self,
        namespace: &Namespace,
        fleet: &FleetNames,
        environment: &Environment,
    ) -> Result<GatewayAccess, Failure> {
        let flags = GatewayFlags::of_team(self, Some(&namespace.name));
        Ok(match flags.local_transport(environment) {
            Err(failure) if failure.exit() == Exit::Usage => return Err(failure),
            Err(failure) => GatewayAccess::Closed(failure.in_one_line()),
            Ok(Some(transport)) => GatewayAccess::AdminPort(Arc::new(transport)),
            Ok(None) => GatewayAccess::TeamsPorts {
                api: namespace.api.clone(),
                fleet: fleet.clone(),
            },
        })
    }

    /// Warns if the data directory in this folder answers, although kubectl would ask a cluster.
    pub fn warn_if_dev_answers(
        &self,
        environment: &Environment,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        // It is the same for every namespace.
        GatewayFlags::of_team(self, Some(SAMPLE_NAMESPACE))
            .warn_if_dev_answers(environment, streams)
    }
}

/// A namespace, with the ways to its objects and to its events.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Team {
    pub namespace: String,
    pub api: kube::Client,
    /// A client for each journal. Without a store, each gateway has one.
    pub journals: Vec<Client>,
    gateways: Gateways,
}

impl Team {
    /// Connects to `namespace`, or else to that of the kubeconfig's context.
    pub async fn connect(
        flags: &TeamFlags,
        namespace: Option<&str>,
        levels: Levels,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let (Namespace { name, api }, _) = flags.locate(namespace, environment)?;
        let gateways = GatewayFlags::of_team(flags, Some(&name));
        let gateways = gateways.find(levels, environment).await?;
        let survey = gateways.survey().await;
        Ok(Self {
            namespace: name,
            journals: gateways
                .journals(survey, Silent::IsAskedAgain)
                .await
                .clients,
            gateways,
            api,
        })
    }

    fn ports(&self) -> impl Iterator<Item = &TeamsPort> {
        let transports = self.gateways.transports.iter();
        transports.filter_map(|gateway| gateway.teams_port())
    }

    /// Keeps track of which gateways answer. Ends if the fleet gets other gateways or a further journal, whose events
    /// would be missing, or if the user must log in again.
    pub async fn watch_gateways(&self) -> Failure {
        let known: Vec<_> = self.ports().map(|port| port.pod.as_str()).collect();
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            join_all(self.gateways.transports.iter().map(|it| it.refresh())).await;
            if let Some(port) = self.ports().next() {
                match port.read_pod_names().await {
                    Ok(pods) if pods != known => {
                        let pods = pods.join(", ");
                        return format!("the gateways are now {pods}: start this command again")
                            .into();
                    }
                    // The client has already tried to renew the login.
                    Err(failure) if failure.is_unauthorized() => return failure,
                    Ok(_) | Err(_) => {}
                }
            }
            let names = self.gateways.journal_names(&self.gateways.survey().await);
            let is_known = |name: &String| self.journals.iter().any(|it| journal_name(it) == name);
            if !names.iter().all(is_known) {
                let names = names.join(", ");
                return format!("the journals are now {names}: start this command again").into();
            }
        }
    }
}

/// Returns the name under which a journal is shown. Without a store, it is that of its gateway.
pub fn journal_name(client: &Client) -> &str {
    client.name().unwrap_or(journals::LOCAL)
}
