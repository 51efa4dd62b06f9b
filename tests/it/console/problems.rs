//! Compares the first page, the overview and the fleet with `zen-fabric check` and `zen-fabric status`.

use std::{collections::BTreeSet, fs};

use api::{Destination, Ingestor};
use axum::{
    Json, Router,
    body::Body,
    extract::{Path, Request},
    response::Response,
    routing::{get, post},
};
use http::StatusCode;
use http_body_util::Full;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::Console;
use crate::{
    command::zen_fabric,
    common::{
        api::{ApiExt as _, ingestor_manifest},
        eventually,
        web::Sender,
    },
    e2e::{
        dev::Dev,
        process::{Process, send_signal},
    },
};

const OVERVIEW: &str = "/api/namespaces/demo/overview";

/// Serves `router` until the test ends, and returns its URL.
async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    url
}

async fn create_destination(dev: &Dev, name: &str, spec: Value) {
    let manifest = json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name }, "spec": spec });
    dev.api::<Destination>().await.create_from(manifest).await;
}

/// Creates the Destination `billing`, whose service answers 503, and Ingestors that forward to it.
async fn forward_to_a_failing_service(dev: &Dev, ingestors: &[&str]) {
    let url = serve(Router::new().route("/", post(async || StatusCode::SERVICE_UNAVAILABLE))).await;
    create_destination(dev, "billing", json!({ "http": { "url": url } })).await;
    for name in ingestors {
        let spec = json!({
            "source": { "webhook": { "idempotency": { "field": "/id" } } },
            "normalize": null, "output": { "destinations": [{ "name": "billing" }] },
        });
        dev.api::<Ingestor>()
            .await
            .create_from(ingestor_manifest("demo", name, spec))
            .await;
    }
}

/// An event that has passed three Destinations becomes a dead letter at once.
async fn send(dev: &Dev, ingestor: &str, id: u32, hops: u8) {
    eventually("the event is accepted", async || {
        let request = Request::post(format!("{}/hooks/demo/{ingestor}", dev.ready.gateway));
        let request = request
            .header("content-type", "application/json")
            .header("zen-hops", hops.to_string());
        let request = request.body(Full::from(json!({ "id": format!("evt_{id}") }).to_string()));
        let answer = Sender::new().send(request.unwrap()).await.unwrap();
        matches!(answer.status, 200 | 202)
    })
    .await;
}

fn list<'a>(answer: &'a Value, field: &str) -> &'a [Value] {
    answer[field].as_array().map_or(&[], Vec::as_slice)
}

fn named<'a>(answer: &'a Value, field: &str, name: &str) -> &'a Value {
    list(answer, field)
        .iter()
        .find(|it| it["name"] == name)
        .unwrap_or(&Value::Null)
}

/// Returns an answer's problems as `check` prints them.
fn as_lines(answer: &Value) -> BTreeSet<String> {
    let line = |problem: &Value| {
        let [level, title, reason, message] = ["level", "title", "reason", "message"]
            .map(|it| problem[it].as_str().unwrap_or_default());
        match level {
            "failure" => format!("FAIL  {title}: {reason}: {message}"),
            "warning" => format!("note: {title}: {reason}: {message}"),
            _ => format!("{level}: {message}"),
        }
    };
    list(answer, "problems").iter().map(line).collect()
}

/// Waits until a route has exactly the failures and notes about objects that a command prints, and returns its answer.
async fn until_same(
    dev: &Dev,
    command: &str,
    console: &Console,
    path: &str,
    count: usize,
) -> Value {
    crate::common::found(command, async || {
        let checked = dev.run(command, "").await;
        let printed = checked.out.lines().chain(checked.err.lines());
        let printed = printed.filter(|it| !it.starts_with("ok ") && it.contains(" demo/"));
        let printed = BTreeSet::from_iter(printed.map(str::to_owned));
        let answer = console.get(path).await.json();
        println!("{printed:#?} {:#?}", as_lines(&answer));
        (printed.len() == count && printed == as_lines(&answer)).then_some(answer)
    })
    .await
}

#[tokio::test]
async fn the_problems_are_those_of_check_and_the_rows_add_up_to_status() {
    let (dir, dev, console) = Console::in_dev(&[]).await;
    forward_to_a_failing_service(&dev, &["orders", "idle"]).await;
    create_destination(
        &dev,
        "pager",
        json!({ "slack": { "secretRef": { "name": "none" } } }),
    )
    .await;
    let suspended = json!({ "http": { "url": serve(Router::new()).await }, "enabled": false });
    create_destination(&dev, "vault", suspended).await;
    for (id, hops) in [(1, 3), (2, 0), (3, 0), (3, 0)] {
        send(&dev, "orders", id, hops).await;
    }

    // Two failures, the dead letter, the suspension and the repeat.
    let has_all = |it: &Value| as_lines(it).len() == 5 && it["problems"][1]["level"] == "failure";
    console.until("/api/problems", None, has_all).await;
    let page = until_same(&dev, "check --timeout=0s", &console, "/api/problems", 5).await;
    let links = list(&page, "problems")
        .iter()
        .map(|it| json!([it["link"]["to"], it["link"]["name"]]));
    let expected = [
        ["destination", "billing"],
        ["destination", "pager"],
        ["lettersOfIngestor", "orders"],
        ["refusals", "orders"],
        ["destination", "vault"],
    ];
    assert_eq!(Value::from_iter(links), json!(expected));
    until_same(&dev, "check -n demo --timeout=0s", &console, OVERVIEW, 5).await;

    let is_current = |it: &Value| it["doubt"].is_null();
    let overview = console
        .until(&format!("{OVERVIEW}?range=24h"), None, is_current)
        .await;
    for (ingestor, state) in [("orders", "Degraded"), ("idle", "Ready")] {
        let flow = named(&overview, "flows", ingestor);
        assert_eq!(
            [&flow["state"], &flow["targets"][0]["state"]],
            [state, "Failing"]
        );
    }
    assert_eq!(
        named(&overview, "destinations", "pager")["state"],
        "Failing"
    );
    assert_eq!(list(&overview["charts"]["requests"], "good").len(), 24);
    assert_eq!(overview["totals"]["deadLetters"], 1);

    dev.api::<Ingestor>().await.delete_named("orders").await;
    let is_deleted = |it: &Value| named(it, "flows", "orders")["state"] == "Missing";
    let overview = console.until(OVERVIEW, None, is_deleted).await;
    let line = format!(
        "status -o json --data-dir {}",
        dir.path().join("data").display()
    );
    let status: Value = serde_json::from_str(&zen_fabric(&line).await.ok()).unwrap();
    let row = &named(&overview, "flows", "orders")["targets"][0];
    assert_eq!(
        [
            &status["waiting"],
            &overview["totals"]["waiting"],
            &row["waiting"]
        ],
        [2; 3]
    );
}

#[tokio::test]
async fn a_resumed_destination_never_shows_as_failing() {
    let (_dir, dev, console) = Console::in_dev(&[]).await;
    forward_to_a_failing_service(&dev, &["orders"]).await;
    let state = |it: &Value| named(it, "destinations", "billing")["state"].clone();
    console
        .until(OVERVIEW, None, |it| state(it) == "Ready")
        .await;
    for (verb, end) in [("suspend", "Suspended"), ("resume", "Ready")] {
        dev.run(&format!("{verb} billing -n demo"), "").await.ok();
        let has_ended = |it: &Value| {
            assert!(
                [end, "Updating", "Unknown"]
                    .iter()
                    .any(|allowed| state(it) == *allowed),
                "{it}"
            );
            assert!(
                list(it, "problems")
                    .iter()
                    .all(|it| it["level"] != "failure"),
                "{it}"
            );
            state(it) == end && it["doubt"].is_null()
        };
        console.until(OVERVIEW, None, has_ended).await;
    }
}

/// Stops processes until it is dropped. A stopped core wouldn't notice the end of `dev`.
struct Frozen(Vec<u32>);

impl Frozen {
    fn new(pids: Vec<u32>) -> Self {
        for pid in &pids {
            send_signal(*pid, Signal::STOP).unwrap();
        }
        Self(pids)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        for pid in &self.0 {
            send_signal(*pid, Signal::CONT).ok();
        }
    }
}

#[tokio::test]
async fn without_a_core_nothing_is_ready_and_the_gateway_tells_what_fails() {
    let (_dir, dev, console) = Console::in_dev(&["--replicas=2"]).await;
    forward_to_a_failing_service(&dev, &["orders"]).await;
    let state = |it: &Value| named(it, "destinations", "billing")["state"].clone();
    console
        .until(OVERVIEW, None, |it| state(it) == "Ready")
        .await;

    let frozen = Frozen::new(dev.children().iter().map(|it| it.pid).collect());
    send(&dev, "orders", 1, 0).await;
    let fails =
        |it: &Value| it["doubt"].is_string() && it["problems"][0]["title"] == "Deliveries fail";
    let overview = console.until(OVERVIEW, None, fails).await;
    assert!(!overview.to_string().contains("\"Ready\""), "{overview}");
    assert_eq!(state(&overview), "Unknown");
    let names_the_lease = |it: &Value| it["doubt"].to_string().contains("hasn't renewed its Lease");
    console.until("/api/problems", None, names_the_lease).await;
    let fleet = console
        .until("/api/fleet", None, |it| it["leader"]["isAlive"] == false)
        .await;
    assert!(
        list(&fleet, "cores")
            .iter()
            .map(|it| &it["state"])
            .eq(["Unknown"; 2]),
        "{fleet}"
    );
    assert!(
        !fleet.to_string().contains("have a running core"),
        "{fleet}"
    );

    drop(frozen);
    console
        .until(OVERVIEW, None, |it| it["doubt"].is_null())
        .await;
}

/// Serves the API of `dev`, with two gateways' Pods and a core's. Each that runs is `dev`'s admin port.
async fn api_with_pods(dev: &Dev) -> String {
    let pods = async |request: Request| {
        let pod = |name: &str, phase: &str| {
            json!({
                "metadata": { "name": name }, "status": { "phase": phase, "podIP": "127.0.0.1" },
                "spec": { "containers": [{ "ports": [{ "name": "admin", "containerPort": 8081 }] }] },
            })
        };
        Json(if request.uri().query().unwrap().contains("core") {
            json!({ "items": [pod("core-0", "Running")] })
        } else {
            json!({ "items": [pod("gateway-0", "Running"), pod("gateway-1", "Pending")] })
        })
    };
    let (admin, client) = (dev.ready.admin.clone(), dev.client().await);
    let proxy = async move |Path((_, route)): Path<(String, String)>| {
        Sender::new()
            .get(&format!("{admin}/{route}"))
            .await
            .unwrap()
            .body
    };
    let pass_on = async move |request: Request| -> Response {
        let request = Request::get(request.uri()).body(kube::client::Body::empty());
        client.send(request.unwrap()).await.unwrap().map(Body::new)
    };
    let router = Router::new()
        .route("/api/v1/namespaces/zen-system/pods", get(pods))
        .route(
            "/api/v1/namespaces/zen-system/pods/{pod}/proxy/{route}",
            get(proxy),
        )
        .fallback(get(pass_on));
    serve(router).await
}

#[tokio::test]
async fn the_fleet_is_that_of_status() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{ "name": "test", "cluster": { "server": api_with_pods(&dev).await } }],
        "users": [{ "name": "test", "user": {} }],
        "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
    });
    let file = dir.path().join("kubeconfig");
    fs::write(&file, kubeconfig.to_string()).unwrap();
    let flag = format!("--kubeconfig {}", file.display());
    let ui = Process::command(
        &dir.path().join("home"),
        &format!("ui -n demo -o json {flag}"),
    );
    let console = Console::of_ui(ui).await;

    let is_whole =
        |it: &Value| it["leader"]["isAlive"] == true && it["gateways"][0]["state"] == "Ready";
    eventually("the page has each line of status", async || {
        let fleet = console.until("/api/fleet", None, is_whole).await;
        let status = zen_fabric(&format!("status {flag}")).await.out;
        let printed = status.split_whitespace().collect::<Vec<_>>().join(" ");
        let text = |row: &Value, fields: &[&str]| {
            let cell = |field: &&str| match &row[*field] {
                Value::String(text) => text.clone(),
                Value::Null => "-".to_owned(),
                number => number.to_string(),
            };
            Vec::from_iter(fields.iter().map(cell))
                .join(" ")
                .trim()
                .to_owned()
        };
        let columns = [
            "name",
            "state",
            "waiting",
            "deadLetters",
            "copiesTo",
            "remark",
        ];
        let mut shown =
            Vec::from_iter(list(&fleet, "gateways").iter().map(|it| text(it, &columns)));
        shown.extend(
            list(&fleet, "cores")
                .iter()
                .map(|it| text(it, &["state", "zone", "build", "buckets"])),
        );
        shown.extend(
            list(&fleet, "facts")
                .iter()
                .map(|it| it[1].as_str().unwrap().to_owned()),
        );
        let shown = Vec::from_iter(shown.iter().map(|it| it.replace("  ", " ")));
        println!("{status}{shown:#?}");
        // Two gateways, the core, the store, the waiting events, the buckets and the Observations.
        shown.len() == 7 && shown.iter().all(|it| printed.contains(it))
    })
    .await;
}
