//! Asks the gateways and cores, and reads the Ingestors for `zen-fabric status`. What doesn't answer becomes part of the result.

use std::time::Duration;

use futures::future::join_all;
use kube::Client;
use serde::Deserialize as _;
use serde_json::Value;

use super::overview::{ASK_THE_CLUSTER, GatewayAnswer, IngestorReport, Overview};
use crate::{
    admin_pods::{self, AdminPod},
    fleet::{FleetClient, list_ingestors},
    replicas::ReplicaFlags,
};
use admin::{fleet, gateway::Status};
use api::ingestor::Waiting;
use base::time::{Clock as _, SystemClock};
use command::{
    Environment, Failure,
    connection::{ClusterAccess, ClusterFlags},
    dev_cluster::{TrialCluster, embedded_api_flags},
};
use resources::health::ObjectProblem;

/// The processes' answers must not wait long for an API server that is down.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// All that `zen-fabric status` shows.
#[derive(Debug)]
pub struct Report {
    pub overview: Overview,
    /// The fleet as its cores see it, or why none has answered.
    pub cores: Result<fleet::Status, Failure>,
    /// Why single cores haven't answered.
    pub warnings: Vec<String>,
}

/// Asks the Pods of a cluster through its API server.
pub async fn of_cluster(fleet: &FleetClient) -> Report {
    let mut warnings = Vec::new();
    let (gateways, ingestors, cores) = tokio::join!(
        ask_pods(fleet),
        read_ingestors(&fleet.client),
        ask_cores(fleet, &mut warnings)
    );
    Report {
        overview: Overview::new(gateways.map_err(|failure| failure.in_one_line()), ingestors),
        cores: merge_cores(cores),
        warnings,
    }
}

pub(super) fn merge_cores(
    answers: Result<Vec<fleet::Status>, Failure>,
) -> Result<fleet::Status, Failure> {
    fleet::Status::merged(answers?).ok_or_else(|| "no core answers".into())
}

/// Asks the cores of a cluster through its API server. Without their admin tokens, they name no Ingestor.
async fn ask_cores(
    fleet: &FleetClient,
    warnings: &mut Vec<String>,
) -> Result<Vec<fleet::Status>, Failure> {
    let cores = match admin_pods::list_running(fleet, "core").await {
        // The API of `dev` has no Pods.
        Err(failure) if failure.cause.code() == Some(404) => Vec::new(),
        listed => listed?,
    };
    if cores.is_empty() {
        let namespace = fleet.namespace();
        return Err(format!("no core runs in the namespace {namespace}: name another with --namespace, or the data directory of `zen-fabric dev` with --data-dir. If {namespace} is a team's namespace, run `zen-fabric check -n {namespace}`").into());
    }
    let mut statuses = Vec::new();
    for answer in join_all(
        cores
            .iter()
            .map(|core| core.get_via_proxy(&fleet.client, "/fleet")),
    )
    .await
    {
        match answer {
            Ok(json) => statuses.push(serde_json::from_slice(&json)?),
            Err(failure) => warnings.push(failure.to_string()),
        }
    }
    Ok(statuses)
}

/// Asks the processes that the flags name. Ingestors are read only from an API server that surely is theirs.
pub(super) async fn of_processes(
    flags: &ReplicaFlags,
    is_one_core: bool,
    environment: &Environment,
) -> Result<Overview, Failure> {
    let dir = flags.asked_dir(environment)?;
    let trial = dir.as_deref().map(TrialCluster::read).transpose()?;
    let of_trial = trial.flatten().map(|it| it.flags(&ClusterFlags::default()));
    let of_dev = of_trial.or_else(|| dir.as_deref().and_then(embedded_api_flags));
    let cluster = of_dev.unwrap_or_default();
    let is_in_pod = dir.is_some() && cluster.access(environment) == Some(ClusterAccess::Pod);
    let mut ingestors = None;
    if (cluster.kubeconfig.is_some() || is_in_pod)
        && let Ok((client, _)) = cluster.connect(environment)
    {
        ingestors = Some(read_ingestors(&client).await);
    }
    let statuses = flags.gateway_statuses(environment).await?;
    if statuses.is_empty() && is_one_core {
        // Its first line already says how to ask the cluster.
        return Ok(Overview::of_core(ingestors.unwrap_or(Ok(Vec::new()))));
    }
    let mut ingestors = ingestors.unwrap_or_else(|| Err(ASK_THE_CLUSTER.to_owned()));
    if statuses.is_empty() {
        let why = format!("none answers here, so {ASK_THE_CLUSTER}");
        return Ok(Overview::new(Err(why), ingestors));
    }
    // Statuses name a gateway by its Pod and not by its URL, so its events would count twice.
    for ingestor in ingestors.iter_mut().flatten() {
        ingestor.waiting.retain(|it| it.missing_since.is_some());
    }
    let http = crate::http::Client::for_admin_ports()?;
    let mut gateways = Vec::new();
    for (url, status) in statuses {
        let metrics = admin_pods::get(&http, &url, "/metrics").await.ok();
        gateways.push(GatewayAnswer::new(url, Ok(status)).with_metrics(metrics.as_deref()));
    }
    Ok(Overview::new(Ok(gateways), ingestors))
}

async fn ask_pods(fleet: &FleetClient) -> Result<Vec<GatewayAnswer>, Failure> {
    let names = admin_pods::list_names(fleet, "gateway").await?;
    if names.is_empty() {
        return Err(format!("there is no gateway Pod in {}", fleet.namespace()).into());
    }
    let running = admin_pods::list_running(fleet, "gateway").await?;
    let ask = async |name: String| {
        let pod = running.iter().find(|pod| pod.name == name);
        let answer = ask_pod(&fleet.client, pod).await;
        let answer = answer.map_err(|failure| failure.in_one_line());
        let metrics = match pod {
            Some(pod) if answer.is_ok() => pod.get_via_proxy(&fleet.client, "/metrics").await.ok(),
            _ => None,
        };
        GatewayAnswer::new(name, answer).with_metrics(metrics.as_deref())
    };
    Ok(join_all(names.into_iter().map(ask)).await)
}

async fn ask_pod(client: &Client, pod: Option<&AdminPod>) -> Result<Status, Failure> {
    let pod = pod.ok_or("its Pod doesn't run, or is terminating")?;
    let answer = pod.get_via_proxy(client, "/gateway").await?;
    Ok(serde_json::from_slice(&answer)?)
}

async fn read_ingestors(client: &Client) -> Result<Vec<IngestorReport>, String> {
    let now = SystemClock.now();
    let report = |ingestor: &Value| {
        let waiting = ingestor.pointer("/status/waiting");
        let waiting = waiting.and_then(|it| Vec::<Waiting>::deserialize(it).ok());
        Some(IngestorReport {
            problems: ObjectProblem::all_of("Ingestor", ingestor, now),
            waiting: waiting.unwrap_or_default(),
        })
    };
    match tokio::time::timeout(LIST_TIMEOUT, list_ingestors(client, report)).await {
        Ok(listed) => listed.map_err(|failure| failure.to_string()),
        Err(_elapsed) => Err(format!(
            "the API server didn't list them within {LIST_TIMEOUT:?}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn dead_gateways_are_shown_with_their_last_counts() {
        let fleet = FleetClient::simulated(|_, path| {
            let pod = |name: &str, phase: &str| {
                json!({
                    "metadata": { "name": name },
                    "spec": { "containers": [{ "ports": [{ "name": "admin", "containerPort": 8081 }] }] },
                    "status": { "phase": phase, "podIP": "127.0.0.1" },
                })
            };
            let waiting = json!([{ "gateway": "gw-0", "log": "1", "events": 30 }]);
            let (code, items) = match path.rsplit('/').next().unwrap() {
                "pods" => (200, json!([pod("gw-0", "Running"), pod("gw-1", "Pending")])),
                "ingestors" => (200, json!([{ "status": { "waiting": waiting } }])),
                _ => (503, Value::Null),
            };
            std::future::ready(Ok((code, json!({ "items": items }).to_string())))
        });
        let text = of_cluster(&fleet).await.overview.to_string();
        for words in [
            "gateways  0 of 2 are ready",
            "store     unknown",
            "waiting   30 events are known",
            "gw-0     NoAnswer",
            "its Pod doesn't run",
        ] {
            assert!(text.contains(words), "{text}");
        }
    }
}
