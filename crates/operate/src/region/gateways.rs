//! Asks gateways what they know of the regions: at their admin ports, and in a cluster through its API server.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use bytes::Bytes;
use futures::future::join_all;
use http::Request;
use http_body_util::Full;
use kube::Client;

use super::{DrainMarker, FleetFlags};
use crate::{
    admin_pods::{self, AdminPod},
    http as web, replicas,
};
use command::{
    Environment, Exit, Failure, Streams,
    output::{self, Format},
};
use ops::{
    admin::{gateway::Status, regions::Region, token::URL_FILE},
    kube::failure::{Cause, Failure as ApiFailure, Verb},
};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    #[command(flatten)]
    flags: FleetFlags,
    /// Ask the gateway with this data directory, such as that of `dev`, instead of a cluster's gateways
    #[arg(long, value_name = "DIR", conflicts_with_all = ["kubeconfig", "namespace", "fleet"])]
    data_dir: Option<PathBuf>,
    /// Ask the gateway at this admin URL; may be given several times
    #[arg(long, value_name = "URL", conflicts_with_all = ["kubeconfig", "namespace", "fleet", "data_dir"])]
    admin_url: Vec<String>,
    /// Print text or JSON
    #[arg(short, long, value_enum, default_value_t = Format::Text)]
    output: Format,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Failed(#[from] ApiFailure),
    #[error(
        "no gateway runs in namespace {0}: they are found by the labels app.kubernetes.io/name=zen-fabric and app.kubernetes.io/component=gateway. --data-dir asks the one of `dev`, and --admin-url any other"
    )]
    NoGateway(String),
    #[error(
        "no gateway can be asked through the API server, which needs the right to get pods/proxy. Use `kubectl port-forward` and --admin-url instead"
    )]
    NoProxy(#[source] ApiFailure),
    #[error(
        "the gateway {0} knows no regions: it runs without --regions, or its release is too old"
    )]
    NoRegions(String),
    #[error("the gateway {gateway} answered {status}")]
    Status {
        gateway: String,
        status: http::StatusCode,
    },
    #[error("read {}: does the gateway run?", path.display())]
    Url {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

/// Regions that each gateway knows, by the gateway's name or URL. A gateway that was started without `--regions`
/// knows none.
pub(super) type KnownRegions = BTreeMap<String, Vec<Region>>;

/// Prints which regions accept events, by the answer of each gateway. The exit code is that of success only if
/// every gateway answers, and says that all regions accept events.
pub(super) async fn status(
    args: &Args,
    environment: &Environment,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let (known, failures) = if args.admin_url.is_empty() && args.data_dir.is_none() {
        let cluster = args.flags.connect(environment).await?;
        match ask_pods(&cluster.client, &cluster.names.namespace).await {
            Err(Error::NoRegions(gateway)) => {
                (KnownRegions::from([(gateway, Vec::new())]), Vec::new())
            }
            asked => asked?,
        }
    } else {
        (ask_urls(args, environment).await?, Vec::new())
    };
    match args.output {
        Format::Json => streams.print_json(&known)?,
        Format::Text => write!(streams.out, "{}", table(&known))?,
    }
    for failure in &failures {
        writeln!(streams.err, "a gateway doesn't answer: {failure}")?;
    }
    let all_accept = known.values().flatten().all(|region| region.takes);
    Ok(Exit::of(all_accept && failures.is_empty()))
}

/// Returns the regions that the gateways of a cluster know; `None`: no gateway could be asked.
///
/// # Errors
/// The gateways know no regions, so that they can't forward events.
pub(super) async fn known_regions(
    client: &Client,
    namespace: &str,
) -> Result<Option<KnownRegions>, Failure> {
    match ask_pods(client, namespace).await {
        Ok((known, _)) => Ok(Some(known)),
        Err(error @ Error::NoRegions(_)) => Err(error.into()),
        // Outside of a cluster gateways are no Pods, and not everyone may ask them.
        Err(_) => Ok(None),
    }
}

/// Returns whether any other region accepts events, as the gateways know.
pub(super) fn other_region_accepts(known: &KnownRegions) -> bool {
    let mut others = known.values().flatten().filter(|region| !region.own);
    others.any(|region| region.takes)
}

/// Returns the name that the gateways have for the region in which they run.
pub(super) fn own_region(known: &KnownRegions) -> Option<Arc<str>> {
    let mut own = known.values().flatten().filter(|region| region.own);
    own.next().map(|region| region.name.as_str().into())
}

/// Returns the number of regions that the gateways know.
pub(super) fn region_count(known: &KnownRegions) -> usize {
    known.values().map(Vec::len).max().unwrap_or(0)
}

/// Returns reasons to doubt that the drained region is empty: a gateway still accepts events, or more than `pinned_backlog`
/// events wait in the gateways. `pinned_backlog` is the number of waiting events of Ingestors that no other region serves;
/// with `None`, waiting events aren't checked. Gateways that can't be asked are left out.
pub(super) async fn reasons_to_doubt(
    marker: &DrainMarker,
    pinned_backlog: Option<u64>,
) -> Vec<String> {
    let gateways = admin_pods::list_running(&marker.client, &marker.namespace, "gateway").await;
    let gateways = gateways.unwrap_or_default();
    let requests = gateways.iter().map(|gateway| async move {
        let regions = ask_pod(&marker.client, gateway).await.unwrap_or_default();
        let status = gateway.get_via_proxy(&marker.client, "/gateway").await.ok();
        (gateway, regions, status)
    });
    let (mut doubts, mut waiting) = (Vec::new(), 0);
    for (gateway, regions, status) in join_all(requests).await {
        if regions.iter().any(|region| region.own && region.takes) {
            doubts.push(format!(
                "the gateway {} still accepts events, because it doesn't see the {}. Check its right to read that (deploy/rbac/gateway.yaml)",
                gateway.name,
                marker.object_name()
            ));
        }
        let status = status.and_then(|text| serde_json::from_slice::<Status>(&text).ok());
        waiting += status.map_or(0, |status| status.waiting);
    }
    if let Some(unreported) =
        pinned_backlog.and_then(|pinned_backlog| waiting.checked_sub(pinned_backlog))
        && unreported > 0
    {
        doubts.push(format!(
            "{unreported} events wait in gateways, and no Ingestor's status shows them: check whether cores run and reach the gateways (zen-fabric check)"
        ));
    }
    doubts
}

async fn ask_urls(args: &Args, environment: &Environment) -> Result<KnownRegions, Failure> {
    let mut urls = args.admin_url.clone();
    if urls.is_empty() {
        let path = replicas::data_dir(args.data_dir.as_deref(), environment)?.join(URL_FILE);
        let read = std::fs::read_to_string(&path);
        urls.push(read.map_err(|source| Error::Url { path, source })?);
    }
    let client = web::Client::new(None)?;
    let mut known = KnownRegions::new();
    for url in urls {
        let gateway = url.trim().trim_end_matches('/').to_owned();
        let request = Request::get(format!("{gateway}/regions")).body(Full::new(Bytes::new()))?;
        let answer = client.send(request).await?;
        match answer.status() {
            http::StatusCode::OK => {
                known.insert(gateway, serde_json::from_slice(answer.body())?);
            }
            http::StatusCode::NOT_FOUND => {
                known.insert(gateway, Vec::new());
            }
            status => return Err(Error::Status { gateway, status }.into()),
        }
    }
    Ok(known)
}

/// Asks all gateways of a cluster which regions they know. Returns their answers, and the failures of the gateways
/// that didn't answer. Fails if no gateway answers.
async fn ask_pods(
    client: &Client,
    namespace: &str,
) -> Result<(KnownRegions, Vec<ApiFailure>), Error> {
    let gateways = match admin_pods::list_running(client, namespace, "gateway").await {
        // The API of `dev` has no Pods.
        Err(failure) if failure.cause.code() == Some(404) => Vec::new(),
        listed => listed?,
    };
    let (mut known, mut failures) = (KnownRegions::new(), Vec::new());
    // At once: each that doesn't answer takes seconds.
    let answers = join_all(gateways.iter().map(|gateway| ask_pod(client, gateway))).await;
    for (gateway, answer) in gateways.into_iter().zip(answers) {
        match answer {
            Ok(regions) => {
                known.insert(gateway.name, regions);
            }
            Err(failure) if is_without_regions(&failure) => {
                return Err(Error::NoRegions(gateway.name));
            }
            Err(failure) => failures.push(failure),
        }
    }
    match failures.pop() {
        None if known.is_empty() => Err(Error::NoGateway(namespace.to_owned())),
        Some(failure) if known.is_empty() => Err(Error::NoProxy(failure)),
        last => {
            failures.extend(last);
            Ok((known, failures))
        }
    }
}

async fn ask_pod(client: &Client, gateway: &AdminPod) -> Result<Vec<Region>, ApiFailure> {
    let text = gateway.get_via_proxy(client, "/regions").await?;
    serde_json::from_slice(&text).map_err(|error| ApiFailure {
        verb: Verb::Get,
        object: format!("the regions that {} knows", gateway.name),
        cause: Cause::Garbled(error.to_string()),
    })
}

/// Returns whether the gateway itself has answered that it has no page `/regions`: it was started without
/// `--regions`. An API server that doesn't find the Pod says so in a `Status`.
fn is_without_regions(failure: &ApiFailure) -> bool {
    matches!(&failure.cause, Cause::Refused { code: 404, reason, .. } if reason.is_empty())
}

fn table(known: &KnownRegions) -> String {
    if known.values().all(Vec::is_empty) {
        let text = "there is only this region: its gateways run without --regions";
        return format!("{text}\n");
    }
    let mut rows = vec![["GATEWAY", "REGION", "TAKES EVENTS"].map(str::to_owned)];
    for (gateway, regions) in known {
        rows.extend(regions.iter().map(|region| {
            let own = if region.own { " (its own)" } else { "" };
            let takes = match &region.why {
                None if region.takes => "yes".to_owned(),
                None => "not yet: it has only just come back".to_owned(),
                Some(why) => format!("no: {why}"),
            };
            [gateway.clone(), format!("{}{own}", region.name), takes]
        }));
    }
    output::table(&rows)
}

#[cfg(test)]
mod tests {
    use http::Response;
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    /// Returns a client of a simulated API server that has these Pods and forwards requests to the first one. This
    /// Pod answers with `regions`, and says that 5 events wait in its journal. Requests must name its port by
    /// number (9001), not by name.
    fn server(pods: &Value, regions: &Value) -> Client {
        let (pods, regions) = (pods.clone(), regions.clone());
        let service = tower::service_fn(move |request: Request<Body>| {
            let (code, body) = match request.uri().path() {
                "/api/v1/namespaces/zen/pods" if pods.is_null() => (404, String::new()),
                "/api/v1/namespaces/zen/pods" => (200, json!({ "items": pods }).to_string()),
                "/api/v1/namespaces/zen/pods/gw-0:9001/proxy/regions" if regions.is_null() => {
                    (404, String::new())
                }
                "/api/v1/namespaces/zen/pods/gw-0:9001/proxy/regions" => (200, regions.to_string()),
                "/api/v1/namespaces/zen/pods/gw-0:9001/proxy/gateway" => {
                    let status = Status {
                        waiting: 5,
                        ..Status::default()
                    };
                    (200, serde_json::to_string(&status).unwrap())
                }
                _ => (503, "no endpoint".to_owned()),
            };
            let response = Response::builder()
                .status(code)
                .body(Body::from(body.into_bytes()));
            std::future::ready(Ok::<_, std::io::Error>(response.unwrap()))
        });
        Client::new(service, "default")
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
        let client = server(&both, &regions);
        let (known, silent) = ask_pods(&client, "zen").await.unwrap();
        assert_eq!(known["gw-0"].len(), 2);
        assert_eq!(silent.len(), 1, "the others are told all the same");
        assert!(!other_region_accepts(&known));
        assert_eq!(own_region(&known).as_deref(), Some("eu"));
        assert_eq!(region_count(&known), 2);

        let regions = json!([region("us", false, true)]);
        let client = server(&both, &regions);
        let found = known_regions(&client, "zen").await.unwrap();
        assert!(other_region_accepts(&found.unwrap()));

        for pods in [json!([]), Value::Null] {
            let client = server(&pods, &Value::Null);
            let error = ask_pods(&client, "zen").await.unwrap_err();
            assert!(error.to_string().contains("no gateway runs"), "{error}");
            assert_eq!(known_regions(&client, "zen").await.unwrap(), None);
        }

        let client = server(&both, &Value::Null);
        let failure = known_regions(&client, "zen").await.unwrap_err();
        assert!(failure.to_string().contains("--regions"), "{failure}");
    }

    #[tokio::test]
    async fn gateway_with_events_casts_doubt() {
        let doubts = async |takes: bool, stay| {
            let regions = json!([{ "name": "eu", "own": true, "takes": takes }]);
            let client = server(&json!([pod("gw-0"), pod("gw-1")]), &regions);
            reasons_to_doubt(&DrainMarker::new(client, "zen", "f"), stay).await
        };
        let none = Vec::<String>::new();
        assert_eq!(doubts(false, Some(5)).await, none);
        assert_eq!(doubts(false, None).await, none, "nobody can tell");
        let untold = doubts(false, Some(2)).await;
        assert!(untold[0].starts_with("3 events wait"), "{untold:?}");
        let unseen = doubts(true, None).await;
        assert!(
            unseen[0].contains("configmap zen/f-region-drained"),
            "{unseen:?}"
        );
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
        let only = KnownRegions::from([("gw-0".to_owned(), Vec::new())]);
        assert!(table(&only).starts_with("there is only this region"));
        let known = KnownRegions::from([("gw-0".to_owned(), regions)]);
        assert_eq!(
            table(&known),
            "\
GATEWAY  REGION        TAKES EVENTS
gw-0     ap            not yet: it has only just come back
gw-0     eu (its own)  yes
gw-0     us            no: it is drained
"
        );
    }
}
