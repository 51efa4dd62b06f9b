//! Tests the routes against an API server in memory, which answers in pages.

use std::{
    collections::{BTreeMap, HashSet},
    time::{Duration, Instant},
};

use axum::http::{self, Request};
use parking_lot::Mutex;
use serde_json::json;
use tower::ServiceExt as _;

use super::*;
use crate::ui::Context;
use api::session::Level;
use base::{
    Millis,
    time::{Clock, SystemClock},
};

/// Serves the same objects at every path. It is also the clock, on which each answer takes a second.
#[derive(Debug)]
struct Cluster {
    objects: Vec<Value>,
    refusal: Mutex<Option<u16>>,
    requests: Mutex<usize>,
    started: Instant,
    elapsed: Mutex<Duration>,
}

impl Clock for Cluster {
    fn now(&self) -> Millis {
        Millis(0).plus(*self.elapsed.lock())
    }

    fn instant(&self) -> Instant {
        self.started + *self.elapsed.lock()
    }

    fn own(&self) -> Millis {
        self.now()
    }
}

impl Cluster {
    fn respond(&self, uri: &http::Uri) -> (u16, Value) {
        *self.requests.lock() += 1;
        *self.elapsed.lock() += Duration::from_secs(1);
        if let Some(code) = *self.refusal.lock() {
            let status = json!({ "status": "Failure", "code": code, "message": "refused", "details": { "kind": "observations" } });
            return (code, status);
        }
        let Some(query) = uri.query() else {
            return (200, self.objects[0].clone());
        };
        let position = query.split_once("continue=%2B");
        let start: usize = position.map_or(0, |(_, number)| number.parse().unwrap());
        let end = self.objects.len().min(start + 500);
        let remaining = self.objects.len() - end;
        let metadata = match remaining {
            0 => json!({ "continue": "" }),
            _ => json!({ "continue": format!("+{end}"), "remainingItemCount": remaining }),
        };
        let items = &self.objects[start..end];
        (200, json!({ "metadata": metadata, "items": items }))
    }
}

fn viewer_of(objects: Vec<Value>) -> (Viewer, Arc<Cluster>) {
    let cluster = Arc::new(Cluster {
        objects,
        refusal: Mutex::default(),
        requests: Mutex::default(),
        started: SystemClock.instant(),
        elapsed: Mutex::default(),
    });
    let served = Arc::clone(&cluster);
    let service = tower::service_fn(move |request: Request<kube::client::Body>| {
        let (status, answer) = served.respond(request.uri());
        let body = kube::client::Body::from(answer.to_string().into_bytes());
        std::future::ready(http::Response::builder().status(status).body(body))
    });
    let context = || Context {
        user: "ada".to_owned(),
        namespaces: vec!["shop".to_owned()],
        level: Level::Events,
        levels: BTreeMap::new(),
        may_suspend_in: Vec::new(),
        gateways: Vec::new(),
        stored_journals: Vec::new(),
        store_problem: None,
        gateway_problem: None,
        is_admin_port: false,
    };
    let viewer = Viewer {
        context: Box::new(context),
        namespaces: None,
        cluster_flags: Some(Vec::new()),
        client: kube::Client::new(service, "default"),
        clock: Arc::<Cluster>::clone(&cluster),
    };
    (viewer, cluster)
}

fn serve(objects: Vec<Value>) -> (Router, Arc<Cluster>) {
    let (viewer, cluster) = viewer_of(objects);
    (viewer.routes(), cluster)
}

async fn send(router: &Router, uri: &str) -> Response {
    let request = Request::get(uri).body(axum::body::Body::empty()).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

async fn json_of(response: Response) -> Value {
    assert_eq!(response.status(), StatusCode::OK);
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    serde_json::from_slice(&body.unwrap()).unwrap()
}

async fn ask(router: &Router, route: &str, query: &str) -> Value {
    json_of(send(router, &format!("/ui/{route}?namespace=shop&{query}")).await).await
}

/// Returns one field of each row of an answer.
fn column(answer: &Value, pointer: &str) -> Vec<Value> {
    let rows = answer["found"]["rows"].as_array().unwrap().iter();
    rows.map(|row| row.pointer(pointer).unwrap().clone())
        .collect()
}

/// A higher number is detected later, up to 59.
fn finding(number: usize, severity: &str, id: &str, resource: &str) -> Value {
    let (namespace, name) = resource.split_once('/').unwrap();
    let source = if id.starts_with("CVE") {
        "trivy"
    } else {
        "falco"
    };
    json!({
        "metadata": { "name": format!("o{number}") },
        "spec": {
            "source": source, "severity": severity, "eventType": "found",
            "detectedAt": format!("2026-03-01T10:00:{:02}Z", number % 60),
            "resource": { "kind": "Deployment", "namespace": namespace, "name": name },
            "details": { "id": id, "summary": "Überlauf in OpenSSL" },
        },
    })
}

fn scan() -> Vec<Value> {
    vec![
        finding(0, "high", "CVE-1", "shop/web"),
        finding(1, "low", "CVE-1", "shop/web"),
        finding(2, "high", "CVE-1", "bank/web"),
        finding(3, "critical", "", "/node"),
        finding(4, "high", "CVE-2", "shop/api"),
    ]
}

fn many(count: usize) -> Vec<Value> {
    let numbered = |number| finding(number, "low", "CVE-1", &format!("team-{number}/web"));
    (0..count).map(numbered).collect()
}

#[tokio::test]
async fn filters_and_orders_need_no_further_list() {
    let (router, cluster) = serve(scan());
    for (query, names) in [
        ("", vec!["o3", "o4", "o2", "o0", "o1"]),
        ("newestFirst=true", vec!["o4", "o3", "o2", "o1", "o0"]),
        ("severity=high&resourceNamespace=shop", vec!["o4", "o0"]),
        ("resourceNamespace=(none)", vec!["o3"]),
        ("source=falco", vec!["o3"]),
        ("finding=CVE-2", vec!["o4"]),
        ("text=BANK+%C3%BCberlauf", vec!["o2"]),
        ("eventType=other", vec![]),
    ] {
        let answer = ask(&router, "observations", query).await;
        assert_eq!(column(&answer, "/first/name"), names, "{query}");
    }
    assert_eq!(*cluster.requests.lock(), 1);
    ask(&router, "observations", "maxAge=0").await;
    assert_eq!(*cluster.requests.lock(), 2);
}

#[tokio::test]
async fn what_has_ended_is_hidden_and_open_means_the_selector() {
    let mut objects = scan();
    objects[0]["spec"]["lifecycle"] = json!({ "state": "Open" });
    objects[1]["spec"]["lifecycle"] = json!({ "state": "Fixed" });
    // 0.7.0 has written these two.
    objects[2]["metadata"]["labels"] = json!({ "zen.io/absent": "true" });
    objects[4]["spec"]["ended"] = true.into();
    let (router, _) = serve(objects);
    for (query, names) in [
        ("", vec!["o3", "o0"]),
        ("states=open", vec!["o0"]),
        ("states=all", vec!["o3", "o4", "o2", "o0", "o1"]),
        ("states=all&text=fixed", vec!["o1"]),
    ] {
        let answer = ask(&router, "observations", query).await;
        assert_eq!(column(&answer, "/first/name"), names, "{query}");
        let counts = answer["found"]["severities"].as_object().unwrap().values();
        let counted: u64 = counts.filter_map(Value::as_u64).sum();
        assert_eq!(counted, names.len() as u64, "{query}");
    }
}

#[tokio::test]
async fn a_count_says_what_a_click_on_it_shows() {
    let (router, _) = serve(scan());
    let query = "severity=high&resourceNamespace=shop";
    let answer = ask(&router, "observations", query).await;
    let found = &answer["found"];
    assert_eq!(found["severities"], json!({ "high": 2, "low": 1 }));
    assert_eq!(
        found["sources"]["values"],
        json!([["trivy", { "high": 2 }]])
    );
    let namespaces = json!([["shop", { "high": 2 }], ["bank", { "high": 1 }]]);
    assert_eq!(found["namespaces"]["values"], namespaces);
}

#[tokio::test]
async fn a_group_is_one_finding_across_workloads() {
    let (router, _) = serve(scan());
    let answer = ask(&router, "observations", "grouped=true").await;
    assert_eq!(
        column(&answer, "/first/finding"),
        ["found", "CVE-1", "CVE-2"]
    );
    assert_eq!(column(&answer, "/observations"), [1, 3, 1]);
    assert_eq!(column(&answer, "/resources"), [1, 2, 1]);
}

#[tokio::test]
async fn first_rows_come_before_the_list_ends_and_pages_have_all() {
    let (router, _) = serve(many(700));
    let first = ask(&router, "observations", "").await;
    assert_eq!(first["listing"]["state"], "reading");
    assert_eq!(first["listing"]["remaining"], 200);
    assert_eq!(column(&first, "/first/name").len(), 100);
    assert_eq!(first["found"]["namespaces"]["omitted"], 400);
    let mut names = HashSet::new();
    for offset in (0..700).step_by(100) {
        let answer = ask(&router, "observations", &format!("offset={offset}")).await;
        assert_eq!(answer["listing"]["state"], "complete");
        names.extend(column(&answer, "/first/name").iter().map(Value::to_string));
    }
    assert_eq!(names.len(), 700);
}

#[tokio::test]
async fn an_abandoned_list_starts_again() {
    let (router, cluster) = serve(many(700));
    ask(&router, "observations", "").await;
    *cluster.elapsed.lock() += Duration::from_secs(600);
    let answer = ask(&router, "observations", "").await;
    assert_eq!(answer["listing"]["listed"], 500);
    assert_eq!(answer["listing"]["beganAt"], 601_000);
}

#[tokio::test]
async fn a_failed_list_never_looks_complete() {
    for (code, state) in [(403, "forbidden"), (410, "incomplete")] {
        let (router, cluster) = serve(many(700));
        ask(&router, "observations", "").await;
        *cluster.refusal.lock() = Some(code);
        let answer = ask(&router, "observations", "").await;
        assert_eq!(answer["listing"]["state"], state);
        assert_eq!(answer["found"]["total"], 500);
        let problem = answer["listing"]["problem"].as_str().unwrap();
        assert!(problem.contains("observations of shop"), "{problem}");
    }
}

#[tokio::test]
async fn namespaces_share_a_limit_in_bytes() {
    let (viewer, cluster) = viewer_of(many(100));
    let listings = Listings::<ObservationRow>::new(&Arc::new(viewer), 10_000);
    for namespace in ["shop", "bank", "shop"] {
        let query = ListQuery {
            namespace: namespace.to_owned(),
            max_age: None,
        };
        let answer = json_of(listings.answer(query, |rows| json!(rows.len())).await).await;
        assert_eq!(answer["listing"]["state"], "incomplete");
        assert!((10..100).contains(&answer["found"].as_u64().unwrap()));
    }
    assert_eq!(*cluster.requests.lock(), 3, "each displaces the other");
}

#[tokio::test]
async fn rows_are_short_and_details_are_whole() {
    let title = "é".repeat(5_000);
    let mut odd = finding(0, "info", "", "shop/web");
    odd["spec"]["details"] = json!({ "id": 9_007_199_254_740_993_u64, "title": title });
    odd["spec"]["detectedAt"] = json!("9999-12-31T23:59:59Z");
    let (router, cluster) = serve(vec![odd]);
    let list = ask(&router, "observations", "").await;
    let excerpt = format!("{}…", "é".repeat(200));
    assert_eq!(column(&list, "/first/summary"), [excerpt]);
    let open = ask(&router, "observation", "name=o0").await;
    let details = json!([["id", "9007199254740993"], ["title", title]]);
    assert_eq!(open["details"], details);
    *cluster.refusal.lock() = Some(404);
    assert_eq!(ask(&router, "observation", "name=o0").await, Value::Null);
}

#[tokio::test]
async fn the_link_reaches_only_the_offered_namespaces() {
    let (router, cluster) = serve(scan());
    for route in [
        "observations",
        "observation",
        "remediations",
        "remediation",
        "rules",
    ] {
        let answer = send(&router, &format!("/ui/{route}?namespace=bank&name=o0")).await;
        assert_eq!(answer.status(), StatusCode::NOT_FOUND, "{route}");
    }
    let answer = send(&router, "/ui/observation?namespace=shop&name=../x").await;
    assert_eq!(answer.status(), StatusCode::BAD_REQUEST);
    assert_eq!(*cluster.requests.lock(), 0);
}

#[tokio::test]
async fn a_gateway_of_a_cluster_has_no_such_routes() {
    let (mut viewer, _) = viewer_of(scan());
    viewer.cluster_flags = None;
    let answer = send(&viewer.routes(), "/ui/observations?namespace=shop").await;
    assert_eq!(answer.status(), StatusCode::NOT_FOUND);
}

fn remediation(hour: u8, phase: &str) -> Value {
    let at = format!("2026-03-01T{hour}:00:00Z");
    json!({
        "metadata": { "name": format!("r{hour}"), "creationTimestamp": at },
        "spec": {
            "action": { "patch": "data: { password: hunter2 }" },
            "event": { "eventType": "shell", "details": { "summary": "A shell was opened" } },
        },
        "status": {
            "phase": phase, "proposedAt": at,
            "changes": [{ "path": "/data/password", "after": "\"…\"" }],
        },
    })
}

#[tokio::test]
async fn proposals_come_first_with_their_cause_and_expiry() {
    let (router, _) = serve(vec![
        remediation(10, "Denied"),
        remediation(12, "Proposed"),
        remediation(11, "Proposed"),
        remediation(13, "Succeeded"),
    ]);
    let all = ask(&router, "remediations", "text=opened").await;
    assert_eq!(column(&all, "/name"), ["r11", "r12", "r13", "r10"]);
    assert_eq!(column(&all, "/expiresAt")[0], "2026-03-02T11:00:00Z");
    let denied = ask(&router, "remediations", "phase=Denied").await;
    assert_eq!(column(&denied, "/expiresAt"), [Value::Null]);
    assert_eq!(denied["found"]["phases"]["Proposed"], 2);
}

#[tokio::test]
async fn a_cause_without_a_summary_is_its_title_or_message() {
    for details in [
        json!({ "title": "A shell", "message": "Another text" }),
        json!({ "summary": "", "message": "A shell" }),
    ] {
        let mut proposal = remediation(10, "Proposed");
        proposal["spec"]["event"]["details"] = details;
        let (router, _) = serve(vec![proposal]);
        let answer = ask(&router, "remediations", "").await;
        assert_eq!(column(&answer, "/summary"), ["A shell"]);
    }
}

#[tokio::test]
async fn a_patch_stays_hidden_and_is_undone_only_if_it_was_made() {
    for was_made in [false, true] {
        let mut failed = remediation(10, "Failed");
        if was_made {
            failed["status"]["changedAt"] = json!("2026-03-01T10:05:00Z");
        }
        let (router, _) = serve(vec![failed]);
        let open = ask(&router, "remediation", "name=r10").await;
        assert_eq!(open["changes"][0]["path"], "/data/password");
        assert_eq!(open["canUndo"], was_made);
        assert!(!open.to_string().contains("hunter2"));
    }
}

#[tokio::test]
async fn full_rules_and_missed_alerts_come_first() {
    let rule = |name: &str, reason: &str, missed: u64| {
        let ready = json!({ "type": "Ready", "status": "True", "reason": reason, "message": "20 are open" });
        json!({ "metadata": { "name": name }, "status": { "missed": missed, "conditions": [ready] } })
    };
    let (router, _) = serve(vec![
        rule("calm", "Ready", 0),
        rule("flooded", "Ready", 9),
        rule("full", "LimitReached", 0),
    ]);
    let answer = ask(&router, "rules", "").await;
    assert_eq!(column(&answer, "/name"), ["full", "flooded", "calm"]);
    assert_eq!(column(&answer, "/missed"), [0, 9, 0]);
    assert_eq!(column(&answer, "/limit")[0], "20 are open");
}
