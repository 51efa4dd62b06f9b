//! Asks gateways what they know of the regions: at their admin ports, and in a cluster through its API server.

use std::sync::Arc;

use futures::future::join_all;
use kube::Client;

use super::{DrainMarker, FleetFlags};
use crate::{
    admin_pods::{self, AdminPod},
    fleet::FleetClient,
    gateway_views::{self, AdminPorts, Views},
    journals::{Asked, Lists},
    terminal,
};
use admin::{gateway::Status, regions::Region};
use command::{Environment, Exit, Failure, Streams, output::Format};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    #[command(flatten)]
    flags: FleetFlags,
    #[command(flatten)]
    ports: AdminPorts,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    NotAsked(#[from] gateway_views::Error),
    #[error(
        "the gateway {0} knows no regions: it runs without --regions, or its release is too old"
    )]
    NoRegions(String),
}

const ROUTE: &str = "/regions";

/// Regions that each gateway knows, by its name or URL; none if it was started without `--regions`.
pub(super) type RegionsByGateway = Views<Region>;

/// Prints which regions accept events. Succeeds only if every gateway answers, and says that all regions do.
pub(super) async fn status(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (known, failures) = if args.ports.is_empty() {
        match ask_pods(&args.flags.connect(environment)?).await {
            Err(Error::NoRegions(gateway)) => {
                (RegionsByGateway::from([(gateway, Vec::new())]), Vec::new())
            }
            asked => asked?,
        }
    } else {
        args.ports.ask(ROUTE, environment).await?
    };
    match args.output {
        Format::Json => streams.print_json(&known)?,
        Format::Text => write!(streams.out, "{}", regions_table(&known))?,
    }
    for failure in &failures {
        writeln!(streams.err, "a gateway doesn't answer: {failure}")?;
    }
    let all_accept = known.values().flatten().all(|region| region.takes);
    Ok(Exit::from_success(all_accept && failures.is_empty()))
}

/// Returns the regions that the fleet's gateways know; `None`: no gateway could be asked. Fails if they know no
/// regions, so that they can't forward events.
pub(super) async fn known_regions(
    fleet: &FleetClient,
) -> Result<Option<RegionsByGateway>, Failure> {
    match ask_pods(fleet).await {
        Ok((known, _)) => Ok(Some(known)),
        Err(error @ Error::NoRegions(_)) => Err(error.into()),
        // Other errors are normal: gateways may run outside of Pods, or the user may lack `pods/proxy`.
        Err(_) => Ok(None),
    }
}

/// Returns whether any other region accepts events, as the gateways know.
pub(super) fn other_region_accepts(known: &RegionsByGateway) -> bool {
    let mut others = known.values().flatten().filter(|region| !region.own);
    others.any(|region| region.takes)
}

/// Returns the name that the gateways have for the region in which they run.
pub(super) fn own_region(known: &RegionsByGateway) -> Option<Arc<str>> {
    let mut regions = known.values().flatten().filter(|region| region.own);
    regions.next().map(|region| region.name.as_str().into())
}

/// Returns the number of regions that the gateways know.
pub(super) fn region_count(known: &RegionsByGateway) -> usize {
    known.values().map(Vec::len).max().unwrap_or(0)
}

/// Returns the statuses of all running gateways. `None`: there is none, or one can't be asked.
pub(super) async fn all_statuses(fleet: &FleetClient) -> Option<Vec<Status>> {
    let gateways = admin_pods::list_running(fleet, "gateway").await;
    let gateways = gateways.ok().filter(|all| !all.is_empty())?;
    let requests = gateways.iter().map(|it| fetch_status(&fleet.client, it));
    join_all(requests).await.into_iter().collect()
}

async fn fetch_status(client: &Client, gateway: &AdminPod) -> Option<Status> {
    let text = gateway.get_via_proxy(client, "/gateway").await.ok()?;
    serde_json::from_slice(&text).ok()
}

/// Returns signs that the drained region isn't empty: a gateway still accepts events, a stored journal isn't served, or
/// the gateways' backlogs exceed `expected_backlog`, that of Ingestors that can't fail over (`None`: unknown).
/// Unreachable gateways are skipped.
pub(super) async fn signs_of_events_left(
    fleet: &FleetClient,
    expected_backlog: Option<u64>,
) -> Vec<String> {
    let gateways = admin_pods::list_running(fleet, "gateway").await;
    let gateways = gateways.unwrap_or_default();
    let requests = gateways.iter().map(|gateway| async move {
        let regions = gateway_views::fetch::<Region>(&fleet.client, gateway, ROUTE)
            .await
            .unwrap_or_default();
        (gateway, regions, fetch_status(&fleet.client, gateway).await)
    });
    let (mut doubts, mut backlog, mut lists) = (Vec::new(), 0, Vec::new());
    for (gateway, regions, status) in join_all(requests).await {
        let own_region_accepts = regions.iter().any(|region| region.own && region.takes);
        if own_region_accepts {
            doubts.push(format!(
                "the gateway {} still accepts events, because it doesn't see the {}. Check its right to read that (deploy/rbac/gateway.yaml)",
                gateway.name,
                DrainMarker { fleet }.object_name()
            ));
        }
        backlog += status.as_ref().map_or(0, |status| status.waiting);
        lists.push(status.and_then(|status| status.store));
    }
    doubts.extend(Lists(lists).unserved(Asked::All));
    if let Some(unreported) = expected_backlog.and_then(|expected| backlog.checked_sub(expected))
        && unreported > 0
    {
        doubts.push(format!(
            "{unreported} events wait in gateways, and no Ingestor's status shows them: check whether cores run and reach the gateways (zen-fabric check)"
        ));
    }
    doubts
}

/// Asks the fleet's gateways which regions they know. Returns the answers, at least one, and the others' failures.
async fn ask_pods(fleet: &FleetClient) -> Result<(RegionsByGateway, Vec<Failure>), Error> {
    let (known, failures) = gateway_views::ask_pods(fleet, ROUTE).await?;
    if let Some((gateway, _)) = known.iter().find(|(_, regions)| regions.is_empty()) {
        return Err(Error::NoRegions(gateway.clone()));
    }
    Ok((known, failures))
}

/// Formats a row for each gateway and region: whether that region accepts ("takes") events, or why not.
fn regions_table(known: &RegionsByGateway) -> String {
    if known.values().all(Vec::is_empty) {
        return "there is only this region: its gateways run without --regions\n".to_owned();
    }
    let mut rows = Vec::new();
    for (gateway, regions) in known {
        rows.extend(regions.iter().map(|region| {
            let suffix = if region.own { " (its own)" } else { "" };
            let accepts = match &region.why {
                None if region.takes => "yes".to_owned(),
                None => "not yet: it has only just come back".to_owned(),
                Some(refusal_reason) => format!("no: {refusal_reason}"),
            };
            [gateway.clone(), format!("{}{suffix}", region.name), accepts]
        }));
    }
    terminal::table(["GATEWAY", "REGION", "TAKES EVENTS"], rows)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Simulates a fleet with these Pods, of which only `gw-0` answers: with `regions`, and that 5 events wait in it.
    /// `Value::Null` stands for a 404.
    fn fleet(pods: &Value, regions: &Value) -> FleetClient {
        let (pods, regions) = (pods.clone(), regions.clone());
        let status = Status {
            waiting: 5,
            ..Status::default()
        };
        FleetClient::simulated(move |_, path| {
            let answer = match path.strip_prefix("/api/v1/namespaces/zen/pods") {
                Some("") if pods.is_null() => (404, String::new()),
                Some("") => (200, json!({ "items": pods }).to_string()),
                Some("/gw-0:9001/proxy/regions") if regions.is_null() => (404, String::new()),
                Some("/gw-0:9001/proxy/regions") => (200, regions.to_string()),
                Some("/gw-0:9001/proxy/gateway") => (200, json!(status).to_string()),
                _ => (503, "no endpoint".to_owned()),
            };
            std::future::ready(Ok(answer))
        })
    }

    fn pod(name: &str) -> Value {
        let ports = json!([{ "name": "hooks", "containerPort": 8080 }, { "name": "admin", "containerPort": 9001 }]);
        json!({
            "metadata": { "name": name }, "status": { "phase": "Running", "podIP": "127.0.0.1" },
            "spec": { "containers": [{}, { "ports": ports }] },
        })
    }

    #[tokio::test]
    async fn gateways_are_asked_via_pod_proxy() {
        let region = |name, own, takes| json!({ "name": name, "own": own, "takes": takes });
        let regions = json!([region("eu", true, true), region("us", false, false)]);
        let both = json!([pod("gw-0"), pod("gw-1")]);
        let (known, silent) = ask_pods(&fleet(&both, &regions)).await.unwrap();
        assert_eq!(known["gw-0"].len(), 2);
        assert_eq!(silent.len(), 1, "the others are told all the same");
        assert!(!other_region_accepts(&known));
        assert_eq!(own_region(&known).as_deref(), Some("eu"));
        assert_eq!(region_count(&known), 2);

        let regions = json!([region("us", false, true)]);
        let known = known_regions(&fleet(&both, &regions)).await.unwrap();
        assert!(other_region_accepts(&known.unwrap()));

        for pods in [json!([]), Value::Null] {
            let fleet = fleet(&pods, &Value::Null);
            let error = ask_pods(&fleet).await.unwrap_err();
            assert!(error.to_string().contains("no gateway runs"), "{error}");
            assert_eq!(known_regions(&fleet).await.unwrap(), None);
        }

        let failure = known_regions(&fleet(&both, &Value::Null)).await;
        let failure = failure.unwrap_err();
        assert!(failure.to_string().contains("--regions"), "{failure}");
    }

    #[tokio::test]
    async fn gateway_with_events_casts_doubt() {
        let doubts = async |takes: bool, pinned_backlog| {
            let regions = json!([{ "name": "eu", "own": true, "takes": takes }]);
            let fleet = fleet(&json!([pod("gw-0"), pod("gw-1")]), &regions);
            signs_of_events_left(&fleet, pinned_backlog).await
        };
        let none = Vec::<String>::new();
        assert_eq!(doubts(false, Some(5)).await, none);
        assert_eq!(doubts(false, None).await, none, "nobody can tell");
        let text = doubts(false, Some(2)).await.remove(0);
        assert!(text.starts_with("3 events wait"), "{text}");
        let text = doubts(true, None).await.remove(0);
        assert!(text.contains("configmap zen/f-region-drained"), "{text}");
    }

    #[tokio::test]
    async fn unserved_journal_casts_doubt() {
        let journal = json!({ "name": "gw-1", "holder": "gw-1", "epoch": 1, "waiting": 3, "state": "Unserved" });
        let mut status = json!(Status::default());
        status["store"] = json!({ "available": true, "localWaiting": 0, "journals": [journal] });
        let fleet = FleetClient::simulated(move |_, path| {
            let answer = match path.rsplit('/').next() {
                Some("pods") => json!({ "items": [pod("gw-0")] }),
                Some("gateway") => status.clone(),
                _ => json!([]),
            };
            std::future::ready(Ok((200, answer.to_string())))
        });
        let doubts = signs_of_events_left(&fleet, Some(0)).await;
        assert!(doubts[0].starts_with("journal gw-1 is not served"));
    }

    #[test]
    fn table_shows_why_a_region_refuses() {
        let region = |name: &str, takes, why: Option<&str>| Region {
            name: name.to_owned(),
            own: name == "eu",
            takes,
            why: why.map(str::to_owned),
        };
        let regions = vec![
            region("ap", false, None),
            region("eu", true, None),
            region("us", false, Some("it is drained")),
        ];
        let only = RegionsByGateway::from([("gw-0".to_owned(), Vec::new())]);
        assert!(regions_table(&only).starts_with("there is only this region"));
        let known = RegionsByGateway::from([("gw-0".to_owned(), regions)]);
        assert_eq!(
            regions_table(&known),
            "\
GATEWAY  REGION        TAKES EVENTS
gw-0     ap            not yet: it has only just come back
gw-0     eu (its own)  yes
gw-0     us            no: it is drained
"
        );
    }
}
