//! Tests the documented rules for webhook requests one by one. A wrong request gets a problem document
//! (`application/problem+json`), and nothing of it reaches the journal.

use serde_json::json;
use zen_fabric::{journal::wal, testing::seeded::Seeded};

use super::world::{GITHUB, SECRET, World, github, github_with, loopback, sign, text_body};
use crate::common::{assert_contains, assert_matches, web::Answer};

const BODY: &[u8] = br#"{"ref":"refs/heads/main"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn signed_event_is_stored() {
    let world = World::new().await;
    let uid = world.github().await;
    let answer = world.deliver("d-1", BODY).await;
    assert_eq!(answer.status, 202, "{answer:?}");
    assert_eq!(
        answer.json(),
        json!({ "id": "github/d-1", "status": "accepted" })
    );
    let location = answer.header("location").unwrap();
    let prefix = "/apis/zen.watcher.io/v1/namespaces/team/observations/github-";
    assert!(location.starts_with(prefix), "{location}");
    assert!(uuid::Uuid::parse_str(answer.header("x-request-id").unwrap()).is_ok());
    assert_eq!(answer.header("x-content-type-options"), Some("nosniff"));
    assert_eq!(world.tally(&uid).requests, 1);
    assert_eq!(world.tally(&uid).backlog, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn record_has_no_credentials() {
    let world = World::new().await;
    let uid = world.github().await;
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let headers = [
        ("X-GitHub-Event", "push"),
        ("Authorization", "Bearer hunter2"),
        ("Cookie", "session=hunter2"),
        ("Proxy-Authorization", "Basic hunter2"),
        ("traceparent", trace),
    ];
    let path = "/hooks/team/github?a=1&b=2";
    let answer = world.post_signed(path, &headers, BODY).await;
    assert_eq!(answer.status, 202);
    let records = world.records(&uid).await;
    let event = &records[0].event;
    assert_eq!(&event.body[..], BODY);
    assert_eq!(&*event.query, "a=1&b=2");
    assert_eq!(event.traceparent.as_deref(), Some(trace));
    let text = format!("{:?}", event.headers);
    assert_contains(&text, r#"("x-github-event", "push")"#);
    for credential in ["hunter2", &sign(SECRET, BODY)] {
        assert!(!text.contains(credential), "{text}");
    }
    assert_eq!(answer.json()["id"], *event.event_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn all_404s_look_alike() {
    let world = World::new().await;
    let disabled = world.serve("off", github()).await;
    world.edit("off", json!({ "enabled": false })).await;
    world.facts(&disabled, |facts| !facts.serving).await;
    let form = |answer: &Answer| {
        let mut document = answer.json();
        document["request_id"] = json!(null);
        let names = answer.headers.iter().map(|(name, _)| name.clone());
        (document, names.collect::<Vec<_>>())
    };
    let unknown = world.post("/hooks/team/unknown", &[], BODY).await;
    unknown.is_problem(404);
    for path in ["/hooks/team/off", "/hooks/nowhere/off", "/other"] {
        let answer = world.post(path, &[], BODY).await;
        assert_eq!(form(&answer), form(&unknown), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn uuid_request_id_is_kept() {
    let world = World::new().await;
    let id = "6f1c0c0e-8a52-4f0e-9a6e-3d6f2c1b0a99";
    let answer = world.post("/x", &[("X-Request-Id", id)], b"").await;
    assert_eq!(answer.header("x-request-id"), Some(id));
    assert_eq!(answer.json()["request_id"], id);
    let answer = world.post("/x", &[("X-Request-Id", "<script>")], b"").await;
    assert!(uuid::Uuid::parse_str(answer.header("x-request-id").unwrap()).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_listed_networks_may_send() {
    let world = World::new().await;
    let mut webhook = github_with("allowedCIDRs", json!(["192.0.2.0/24"]));
    world.serve("github", webhook.clone()).await;
    world.deliver("d", BODY).await.is_problem(403);
    webhook["allowedCIDRs"] = json!(["192.0.2.0/24", "127.0.0.0/8"]);
    world
        .ingestor("github", webhook, |facts| facts.generation == Some(2))
        .await;
    assert_eq!(world.deliver("d", BODY).await.status, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_endpoints_own_status_is_answered() {
    let world = World::new().await;
    for (status, empty) in [(200, false), (204, true)] {
        let webhook = github_with("response", json!({ "status": status }));
        let name = format!("s{status}");
        world.serve(&name, webhook).await;
        let path = format!("/hooks/team/{name}");
        let answer = world.post_signed(&path, &[], BODY).await;
        assert_eq!(answer.status, status);
        assert_eq!(answer.body.is_empty(), empty);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_share_answers_429() {
    let log = wal::Options {
        share_bytes: 8 * 1024,
        ..Default::default()
    };
    let world = World::with_log(loopback(), log).await;
    let uid = world.github().await;
    let mut last = world.deliver("0", BODY).await;
    for n in 1..200 {
        if last.status != 202 {
            break;
        }
        last = world.deliver(&n.to_string(), BODY).await;
    }
    last.is_problem(429);
    world.facts(&uid, |facts| facts.share_full).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn closed_journal_is_503() {
    let world = World::new().await;
    world.github().await;
    world.journal.close().await;
    world.deliver("x", BODY).await.is_problem(503);
}

#[tokio::test(flavor = "multi_thread")]
async fn random_bodies_are_counted() {
    let world = World::new().await;
    let types = [
        "application/json",
        "application/x-www-form-urlencoded",
        "text/plain",
    ];
    let webhook = github_with("contentTypes", json!(types));
    let uid = world.serve("github", webhook).await;
    let mut random = Seeded::new(1);
    for round in 0..150_usize {
        let body: Vec<u8> = (0..round).map(|_| random.bits() as u8).collect();
        let headers = [("Content-Type", types[round % 3])];
        let answer = world.post_signed(GITHUB, &headers, &body).await;
        assert_matches!(answer.status, 202 | 400);
    }
    let accepted = world.counter("gateway_requests_total", "accepted");
    let rejected = 150 - accepted;
    world.until_metric("gateway_rejected_total", rejected).await;
    assert_eq!(world.tally(&uid).requests, accepted);
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_body_is_stored() {
    let world = World::as_configured().await;
    let webhook = github_with("maxBodyBytes", 26_214_400);
    let uid = world.serve("github", webhook).await;
    let body = text_body(20 << 20);
    assert_eq!(world.deliver("large", &body).await.status, 202);
    let records = world.records(&uid).await;
    assert!(records[0].event.body == body, "the body is another");
    // The largest, to the byte; and one more.
    let body = text_body(26_214_400);
    assert_eq!(world.deliver("largest", &body).await.status, 202);
    let head = "POST /hooks/team/github HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 26214401\r\n\r\n";
    world.raw(head.as_bytes()).await.is_problem(413);
}
