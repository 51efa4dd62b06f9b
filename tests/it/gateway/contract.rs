//! Tests the documented rules for webhook requests one by one. A wrong request gets a problem document
//! (`application/problem+json`), and nothing of it reaches the journal.

use journal::wal;
use serde_json::json;

use super::world::{SECRET, World, github, github_with, loopback, sign, text_body};
use crate::common::{assert_contains, web::Answer};

const BODY: &[u8] = br#"{"ref":"refs/heads/main"}"#;

#[tokio::test(flavor = "multi_thread")]
async fn signed_event_is_stored() {
    let (world, uid) = World::with_github(loopback()).await;
    let answer = world.deliver("d-1", BODY).await;
    assert_eq!(answer.status, 202, "{answer:?}");
    let document = json!({ "id": "github/d-1", "status": "accepted" });
    assert_eq!(answer.json(), document);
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
    let (world, uid) = World::with_github(loopback()).await;
    let encoded = "aXQncyBhIHNlY3JldCB0byBldmVyeWJvZHk=";
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    let headers = [
        ("X-GitHub-Event", "push"),
        ("X-Kept", "something that is no secret to anybody"),
        ("Authorization", "Bearer hunter2"),
        ("Cookie", "session=hunter2"),
        ("Proxy-Authorization", "Basic hunter2"),
        ("traceparent", trace),
        // These repeat the endpoint's secret.
        ("X-Webhook-Secret", SECRET),
        ("X-Forwarded-Authorization", &format!("Bearer {SECRET}")),
        ("X-GitHub-Encoded-Secret", encoded),
    ];
    let path = "/hooks/team/github?a=b%20c&token=it%27s+a+secret+to+everybody&d=e";
    let answer = world.post_signed(path, &headers, BODY).await;
    assert_eq!(answer.status, 202);
    let records = world.records(&uid).await;
    let event = &records[0].event;
    assert_eq!(&event.body[..], BODY);
    assert_eq!(&*event.query, "a=b%20c&d=e");
    assert_eq!(event.traceparent.as_deref(), Some(trace));
    let text = format!("{:?}", event.headers);
    assert_contains(&text, r#"("x-github-event", "push")"#);
    assert_contains(&text, "no secret to anybody");
    for credential in ["hunter2", SECRET, encoded, &sign(SECRET, BODY)] {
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
    let (world, _) = World::with_github(loopback()).await;
    world.journal.close().await;
    world.deliver("x", BODY).await.is_problem(503);
}

#[tokio::test(flavor = "multi_thread")]
async fn largest_body_is_stored() {
    let world = World::as_configured().await;
    let webhook = github_with("maxBodyBytes", 26_214_400);
    let uid = world.serve("github", webhook).await;
    let body = text_body(26_214_400);
    assert_eq!(world.deliver("largest", &body).await.status, 202);
    let records = world.records(&uid).await;
    assert!(records[0].event.body == body, "the body is another");
    let head = "POST /hooks/team/github HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 26214401\r\n\r\n";
    world.raw(head.as_bytes()).await.is_problem(413);
}
