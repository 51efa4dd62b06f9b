//! Tests webhook requests as real senders write them: compressed, as a form, with a mistake in a header, or
//! repeated after the Ingestor's mapping was corrected.

use std::io::Write as _;

use api::Observation;
use base::IngestorUid;
use flate2::{Compression, write::GzEncoder};
use journal::Tally;
use reports::facts::IngestorState;
use serde_json::json;

use super::world::{ABSENT, GITHUB, SECRET, World, github_with, loopback, sign, text_body};
use crate::common::{api::ApiExt as _, until};

const BODY: &[u8] = br#"{"a":1}"#;

fn gzip(body: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(body).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn compressed_body_is_verified() {
    let (world, uid) = World::with_github(loopback()).await;
    let post = async |signature: String, body: &[u8]| {
        let signature = ("X-Hub-Signature-256", &*signature);
        let headers = [("Content-Encoding", "gzip"), signature];
        world.post(GITHUB, &headers, &gzip(body)).await
    };
    // Signed before it was compressed, and after.
    for signed in [BODY, &gzip(BODY)] {
        assert_eq!(post(sign(SECRET, signed), BODY).await.status, 202);
    }
    let forged = sign("another secret", BODY);
    post(forged, BODY).await.is_problem(401);
    // A few bytes that stand for very many are unpacked only for whom signed these few.
    let many = text_body(1_000_000);
    post(sign(SECRET, &many), &many).await.is_problem(401);
    let records = world.records(&uid).await;
    assert_eq!(records.len(), 2);
    for record in records {
        assert_eq!(&record.event.body[..], BODY);
        let mut names = record.event.headers.pairs().map(|(name, _)| name);
        assert!(!names.any(|name| name == "content-encoding" || name == "content-length"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unpacked_size_is_bounded() {
    let world = World::new().await;
    let webhook = github_with("maxBodyBytes", json!(1_000));
    world.serve("github", webhook).await;
    let post = async |body: &[u8], coding: &str| {
        let headers = [("Content-Encoding", coding)];
        world.post_signed(GITHUB, &headers, body).await
    };
    assert_eq!(post(&gzip(&text_body(1_000)), "gzip").await.status, 202);
    let body = gzip(&text_body(1_001));
    post(&body, "gzip").await.is_problem(413);
    post(&body[..body.len() / 2], "gzip").await.is_problem(400);
    let other = post(BODY, "br").await;
    other.is_problem(415);
    assert_eq!(other.header("accept-encoding"), Some("gzip, zstd, deflate"));
}

#[tokio::test(flavor = "multi_thread")]
async fn harmless_header_mistakes_pass() {
    let (world, uid) = World::with_github(loopback()).await;
    let mistakes: [&[(&str, &str)]; 12] = [
        &[("Content-Type", "application/json charset=utf-8")],
        &[("Content-Type", "application/json, charset=UTF-8")],
        &[("Content-Type", "\"application/json\"")],
        &[
            ("Content-Type", "application/json"),
            ("Content-Type", "Application/JSON;charset=utf-8"),
        ],
        &[("Content-Type", "text/json")],
        // Argo CD's notifications have none.
        &[("Content-Type", ABSENT)],
        &[("Content-Type", "")],
        &[("Content-Type", "json")],
        &[("Content-Type", ""), ("Content-Type", "application/json")],
        &[("Content-Encoding", "UTF-8")],
        &[("Content-Encoding", "")],
        // A proxy has unpacked the body, and left the header.
        &[("Content-Encoding", "gzip")],
    ];
    for mistake in mistakes {
        let answer = world.post_signed(GITHUB, mistake, BODY).await;
        assert_eq!(answer.status, 202, "{mistake:?}: {answer:?}");
    }
    for record in world.records(&uid).await {
        let mut headers = record.event.headers.pairs();
        let json = |value: &str| value.to_ascii_lowercase().contains("json") && value != "json";
        assert!(headers.any(|(name, value)| name == "content-type" && json(value)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn form_payload_may_be_signed() {
    let world = World::new().await;
    let webhook = github_with("contentTypes", json!(["application/x-www-form-urlencoded"]));
    world.serve("github", webhook).await;
    let form = b"payload=%7B%22a%22%3A1%7D";
    let post = async |form: &[u8], signed: &[u8]| {
        let signature = sign(SECRET, signed);
        let headers = [
            ("Content-Type", "application/x-www-form-urlencoded"),
            ("X-Hub-Signature-256", signature.as_str()),
        ];
        world.post(GITHUB, &headers, form).await.status
    };
    // GitHub signs what it sends, Gitea the text within.
    assert_eq!(post(form, form).await, 202);
    assert_eq!(post(form, BODY).await, 202);
    assert_eq!(post(form, b"{}").await, 401);
    // Whatever else stands in the form would not be signed.
    assert_eq!(post(&[form, &b"&b=2"[..]].concat(), BODY).await, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn other_body_is_another_event() {
    let (world, uid) = World::with_github(loopback()).await;
    let (app, repository) = (BODY, br#"{"a":1,"installation":{}}"#);
    let first = world.deliver("d-1", app).await;
    let second = world.deliver("d-1", repository).await;
    assert_eq!((first.status, second.status), (202, 202));
    assert_eq!(first.json()["id"], "github/d-1");
    let id = second.json()["id"].as_str().unwrap().to_owned();
    assert!(id.starts_with("github/d-1~"), "{id}");
    assert_ne!(first.header("location"), second.header("location"));
    for (body, before) in [(app, &first), (&repository[..], &second)] {
        let again = world.deliver("d-1", body).await;
        assert!(again.is_replay());
        assert_eq!(again.json(), before.json());
        assert_eq!(again.header("location"), before.header("location"));
    }
    assert_eq!(world.tally(&uid).requests, 2);
}

/// Takes the event type of an Ingestor's events by this CEL expression, and waits until the gateway does so.
async fn map_by(world: &World, name: &str, uid: &IngestorUid, expression: &str) {
    let field = json!({ "value": null, "expression": expression });
    let edited = world.edit(name, json!({ "normalize": { "eventType": field } }));
    let generation = edited.await.metadata.generation;
    let is_in_force = |facts: &IngestorState| facts.generation == generation;
    world.facts(uid, is_in_force).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_is_redelivered_once() {
    let world = World::new().await;
    world.engine().await;
    let uid = world.github().await;
    let map = async |expression: &str| map_by(&world, "github", &uid, expression).await;
    let dead = |count| move |tally: &Tally| tally.dead_lettered == count && tally.backlog == 0;
    map("body.kind").await;
    let body = br#"{"type":"opened"}"#;
    let first = world.deliver("d-1", body).await;
    assert_eq!(first.status, 202);
    until("a dead letter", || dead(1)(&world.tally(&uid))).await;
    // The mapping is still wrong, and the next one, too.
    map("body.sort").await;
    assert!(!world.deliver("d-1", body).await.is_replay());
    until("another dead letter", || dead(2)(&world.tally(&uid))).await;
    map("body.type").await;
    let mended = world.deliver("d-1", body).await;
    assert_eq!(mended.json(), first.json());
    assert!(!mended.is_replay());
    until("an observation", || world.tally(&uid).observed == 1).await;
    assert!(world.deliver("d-1", body).await.is_replay());
    let tally = world.tally(&uid);
    assert_eq!((tally.requests, tally.replays, tally.observed), (1, 2, 1));
    let made = world.api::<Observation>().items().await;
    assert_eq!(made.len(), 1);
    let location = mended.header("location").unwrap();
    assert!(location.ends_with(made[0].metadata.name.as_deref().unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn rewritten_delivery_is_the_same() {
    let world = World::new().await;
    world.engine().await;
    let webhook = json!({ "auth": [{ "gitlabToken": { "secretRef": { "name": "hook" } } }] });
    let uid = world.serve("gitlab", webhook).await;
    let map = async |expression: &str| map_by(&world, "gitlab", &uid, expression).await;
    // GitLab's log, from which it sends again, has no e-mail addresses.
    let send = async |email: &str| {
        let body = format!(r#"{{"object_kind":"push","user_email":"{email}"}}"#);
        let headers = [("X-Gitlab-Token", SECRET), ("Idempotency-Key", "d-1")];
        let path = "/hooks/team/gitlab";
        world.post(path, &headers, body.as_bytes()).await
    };
    map("body.kind").await;
    assert_eq!(send("a@example.test").await.status, 202);
    until("a dead letter", || world.tally(&uid).dead_lettered == 1).await;
    map("body.object_kind").await;
    let mended = send("[REDACTED]").await;
    assert_eq!(mended.status, 202, "{mended:?}");
    assert!(!mended.is_replay());
    until("an observation", || world.tally(&uid).observed == 1).await;
    assert!(send("[REDACTED]").await.is_replay());
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn unpacked_body_frees_memory() {
    let world = World::as_configured().await;
    let webhook = github_with("maxBodyBytes", json!(26_214_400));
    world.serve("github", webhook).await;
    let sent = gzip(&text_body(26_214_400));
    let headers = [("Content-Encoding", "gzip")];
    for _ in 0..3 {
        let answer = world.post_signed(GITHUB, &headers, &sent).await;
        assert_eq!(answer.status, 202, "{answer:?}");
    }
    world.until_metric("gateway_bodies_bytes", 0).await;
}
