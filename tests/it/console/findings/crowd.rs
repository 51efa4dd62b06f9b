//! Measures a hosted console at which 20 people look at 100,000 Observations.
//!
//! The console is the real program, with signed tokens. The API server is a mock, which allows everything, generates
//! Trivy's findings page by page, and notes when each list begins.

use std::{
    collections::HashMap,
    fs,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use axum::{
    Json, Router,
    extract::{Path, Query, State},
    routing::{get, post},
};
use base::time::{Clock as _, SystemClock};
use futures::future::join_all;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::console::hosted::login::{Hosted, Issuer};

const PEOPLE: usize = 20;
const OBSERVATIONS: usize = 100_000;
const MAX_MIB: u64 = 1_024;

/// Each person goes on until they have seen the rows of this many lists. So two are read behind old rows.
const LISTS_SEEN: usize = 3;

/// Time for a whole run. It suffices for a program without optimization.
const TIME_LIMIT: Duration = Duration::from_mins(15);

struct ApiServer {
    namespaces: usize,
    /// When each namespace's lists have begun.
    lists: Mutex<HashMap<String, Vec<Instant>>>,
}

/// A finding of Trivy of about 1.3 KiB. There are 2,000 vulnerabilities, in 1,000 workloads of 50 namespaces.
fn finding(number: usize) -> String {
    let (id, workload) = (
        format!("CVE-2026-{}", 10_000 + number * 7 % 2_000),
        number / 100,
    );
    let severity = ["critical", "high", "medium", "medium"][number % 4];
    let (at, team) = ("2026-03-01T10:00:00Z", workload % 50);
    let summary = format!(
        "{id} in libexample-runtime: libexample: a heap buffer overflow in the parser of nested archives lets a remote attacker run code"
    );
    format!(
        r#"{{"apiVersion":"zen.watcher.io/v1","kind":"Observation","metadata":{{"name":"trivy-{number:020}","uid":"{number:036}","resourceVersion":"{number}","creationTimestamp":"{at}",
        "labels":{{"zen.io/source":"trivy","zen.io/alert-id":"{number:020}"}},
        "annotations":{{"zen.io/received-at":"{at}","zen.io/record":"0000000a/{workload}/0","zen.io/payload-sha256":"{number:064}","zen.io/scope":"{workload:016}","zen.io/until-absent-for":"48h"}}}},
        "spec":{{"source":"trivy","category":"security","severity":"{severity}","eventType":"vulnerability_found","detectedAt":"{at}","count":1,
        "lifecycle":{{"id":"{number:020}","state":"Open","openedAt":"{at}"}},
        "resource":{{"kind":"Deployment","namespace":"product-team-{team}","name":"checkout-service-{workload}"}},
        "details":{{"id":"{id}","summary":"{summary}","title":"{summary}","package":"libexample-runtime","installedVersion":"1.2.3-4","fixedVersion":"1.2.4-1",
        "image":"product-team-{team}/checkout-service","container":"server","url":"https://avd.aquasec.com/nvd/{id}"}}}}}}"#
    )
}

async fn page(
    State(server): State<Arc<ApiServer>>,
    Path(namespace): Path<String>,
    Query(query): Query<HashMap<String, usize>>,
) -> String {
    let start = query.get("continue").copied().unwrap_or(0);
    if start == 0 {
        let mut lists = server.lists.lock().unwrap();
        lists
            .entry(namespace)
            .or_default()
            .push(SystemClock.instant());
    }
    let total = OBSERVATIONS / server.namespaces;
    let end = total.min(start + query["limit"]);
    let token = if end < total {
        end.to_string()
    } else {
        String::new()
    };
    let items = Vec::from_iter((start..end).map(finding)).join(",");
    format!(r#"{{"metadata":{{"continue":"{token}"}},"items":[{items}]}}"#)
}

fn routes(server: Arc<ApiServer>) -> Router {
    let named = |number| json!({ "metadata": { "name": format!("team-{number}") } });
    let namespaces = json!({ "items": Vec::from_iter((0..server.namespaces).map(named)) });
    let policy_or_binding = json!({
        "metadata": { "creationTimestamp": "2020-01-01T00:00:00Z" },
        "spec": { "policyName": "zen-fabric-ui", "validationActions": ["Deny"] },
    });
    let allowed = json!({ "status": { "allowed": true } });
    Router::new()
        .route("/api/v1/namespaces", get(Json(namespaces)))
        .route(
            "/apis/admissionregistration.k8s.io/v1/{*object}",
            get(Json(policy_or_binding)),
        )
        .route(
            "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
            post(Json(allowed)),
        )
        .route(
            "/apis/zen.watcher.io/v1/namespaces/{namespace}/observations",
            get(page),
        )
        .with_state(server)
}

/// Asks as the page does, with the pauses that the console names. After the first complete list, each must be complete.
async fn look(hosted: &Hosted, token: &str, person: usize, namespaces: usize) {
    let filters = [
        json!({}),
        json!({ "severity": "critical" }),
        json!({ "lines": "byFinding" }),
        json!({ "text": "checkout-service-7 overflow" }),
    ];
    let line = format!(
        "POST /api/namespaces/team-{}/search/observations",
        person % namespaces
    );
    let complete =
        json!({ "state": "complete", "listed": OBSERVATIONS / namespaces, "remaining": null });
    let mut times: Vec<Value> = Vec::new();
    while times.len() < LISTS_SEEN {
        let answer = hosted
            .call(token, &line, &filters[person % filters.len()])
            .await
            .json();
        if !times.is_empty() || answer["listing"]["state"] != "reading" {
            assert_eq!(answer["listing"], complete, "{:.500}", answer.to_string());
            assert!(answer["found"]["page"]["total"].as_u64().unwrap() > 0);
            times.push(answer["asOf"].clone());
            times.dedup();
        }
        tokio::time::sleep(Duration::from_millis(answer["pollAfter"].as_u64().unwrap())).await;
    }
}

fn peak_mib(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let peak = status
        .lines()
        .find_map(|it| it.strip_prefix("VmHWM:"))
        .unwrap();
    peak.trim_end_matches("kB").trim().parse::<u64>().unwrap() / 1_024
}

async fn measure(namespaces: usize) {
    let lists = Mutex::default();
    let server = Arc::new(ApiServer { namespaces, lists });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let kubeconfig = dir.path().join("kubeconfig");
    let url = format!("http://{}", listener.local_addr().unwrap());
    let config = json!({
        "clusters": [{ "name": "mock", "cluster": { "server": url } }],
        "users": [{ "name": "mock", "user": {} }],
        "contexts": [{ "name": "mock", "context": { "cluster": "mock", "user": "mock" } }],
        "current-context": "mock",
    });
    fs::write(&kubeconfig, config.to_string()).unwrap();
    let serving = axum::serve(listener, routes(Arc::clone(&server))).into_future();
    let looking = async {
        let issuer = Issuer::start();
        let hosted = Hosted::start(&kubeconfig, &issuer, json!({})).await;
        let people = (0..PEOPLE).map(async |person: usize| {
            let group = ["sre", "helpdesk"][person % 2];
            let token = issuer.token(&format!("person-{person}@example.com"), &[group]);
            look(&hosted, &token, person, namespaces).await;
        });
        let all = tokio::time::timeout(TIME_LIMIT, join_all(people));
        all.await.expect("each person sees complete lists");
        peak_mib(hosted.process.pid())
    };
    let peak = tokio::select! {
        peak = looking => peak,
        ended = serving => panic!("{ended:?}"),
    };
    let lists = server.lists.lock().unwrap();
    let gaps = lists
        .values()
        .flat_map(|it| it.windows(2).map(|pair| pair[1] - pair[0]));
    let (gap, count) = (
        gaps.min().unwrap(),
        lists.values().map(Vec::len).sum::<usize>(),
    );
    println!(
        "{namespaces} namespaces: {peak} MiB at most; {count} lists, those of a namespace at least {gap:.1?} apart"
    );
    assert!(peak < MAX_MIB);
    // A first page may wait for its turn, so the mock can see a gap that is shorter by that wait.
    for begun in lists.values() {
        let span = *begun.last().unwrap() - begun[0];
        assert!(begun.len() as f64 <= (span.as_secs_f64() / 60.0).round() + 1.0);
    }
}

#[tokio::test]
#[ignore = "takes minutes: make load-console"]
async fn twenty_people_share_one_namespace() {
    measure(1).await;
}

#[tokio::test]
#[ignore = "takes minutes: make load-console"]
async fn twenty_people_have_a_namespace_each() {
    measure(PEOPLE).await;
}
