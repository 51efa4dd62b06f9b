//! Tests how an Ingestor's status, events and metrics report refused requests to its owner, and how the status
//! changes once a wrong mapping is corrected.

use std::time::{Duration, Instant};

use api::{IngestorStatus, ingestor::RefusedRequests};
use k8s_openapi::api::events::v1::Event;
use serde_json::{Value, json};

use super::world::{BODY, GITHUB, World, loopback};
use crate::common::{
    api::{ApiExt as _, ingestor_manifest},
    assert_contains, assert_matches, eventually, found,
};

impl World {
    /// Waits until the status of an Ingestor is as `done` requires, and returns it.
    async fn status(&self, name: &str, done: impl Fn(&IngestorStatus) -> bool) -> IngestorStatus {
        let matching = async || {
            let status = self.ingestors().get(name).await.unwrap().status;
            status.filter(&done)
        };
        found("the status is as expected", matching).await
    }

    /// Sends a webhook request that is signed with a wrong secret, and returns the request id in the answer.
    async fn forge(&self) -> String {
        let answer = self.post_with_secret("the-old-secret").await;
        answer.is_problem(401);
        assert_eq!(answer.json()["detail"], "the request was not verified");
        answer.header("x-request-id").unwrap().to_owned()
    }
}

fn refusals<'a>(status: &'a IngestorStatus, reason: &str) -> Option<&'a RefusedRequests> {
    let mut entries = status.refused_requests.iter();
    entries.find(|entry| entry.reason == reason)
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_reported() {
    let (world, _) = World::with_github(loopback()).await;
    world.engine().await;
    world.forge().await;
    world.forge().await;
    let id = world.forge().await;
    let kind = [("Content-Type", r#"text/"><b>"#)];
    world.post(GITHUB, &kind, BODY).await.is_problem(415);
    let long = [("X-Long", &*"v".repeat(40_000))];
    let answer = world.post(GITHUB, &long, BODY).await;
    answer.is_problem(431);
    let all = |status: &IngestorStatus| {
        refusals(status, "bad_signature").is_some_and(|one| one.count == 3)
            && refusals(status, "media_type").is_some()
            && refusals(status, "headers_too_large").is_some()
    };
    let status = world.status("github", all).await;
    let forged = refusals(&status, "bad_signature").unwrap();
    assert_eq!((&*forged.client, &forged.request_id), ("127.0.0.1", &id));
    assert!(forged.message.contains("X-Hub-Signature-256"), "{forged:?}");
    let typed = &refusals(&status, "media_type").unwrap().message;
    assert_contains(typed, r#""text/\"><b>""#);
    let counted = world.counter("gateway_unverified_total", "bad_signature");
    assert_eq!(counted, 3);
    let of_endpoint = r#"ingestor="github",namespace="team""#;
    let rejected = world.counter("gateway_endpoint_rejected_total", of_endpoint);
    assert_eq!(rejected, 5);
    // It comes once the status is written.
    let is_ours = |event: &Event| event.reason.as_deref() == Some("RequestsRefused");
    let exists = async || world.api::<Event>().items().await.iter().any(is_ours);
    eventually("an Event tells of the refusals", exists).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_cost_few_writes() {
    let (world, _) = World::with_github(loopback()).await;
    world.engine().await;
    let has_conditions = |status: &IngestorStatus| !status.conditions.is_empty();
    world.status("github", has_conditions).await;
    let (began, writes) = (Instant::now(), world.metric("engine_status_writes_total"));
    let mut sent = 0;
    while began.elapsed() < Duration::from_secs(6) {
        let answer = world.post(GITHUB, &[], BODY).await;
        // So many fail that the address has to wait, which is a reason of its own.
        assert_matches!(answer.status, 401 | 429);
        sent += 1;
    }
    let all = |status: &IngestorStatus| {
        let counts = status.refused_requests.iter().map(|one| one.count);
        counts.sum::<i64>() == sent
    };
    world.status("github", all).await;
    let writes = world.metric("engine_status_writes_total") - writes;
    // One every five seconds; the endpoint may have been taken up meanwhile.
    let most = began.elapsed().as_secs() / 5 + 2;
    assert!(writes <= most, "{writes} writes for {sent} requests");
}

/// Returns a spec that takes the severity of Observations from the body, by this CEL expression.
fn severity_by(expression: &str) -> Value {
    json!({ "normalize": { "severity": { "value": null, "expression": expression } } })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mended_mapping_is_accepted_and_its_dead_letters_still_show() {
    let world = World::new().await;
    world.engine().await;
    let first = ingestor_manifest("team", "mapped", severity_by("body.severity"));
    world.ingestors().create_from(first).await;
    let until_condition = async |kind: &str, value: &str, reason: &str| {
        let is = |status: &IngestorStatus| {
            let mut all = status.conditions.iter();
            all.any(|it| it.type_ == kind && it.status == value && it.reason == reason)
        };
        world.status("mapped", is).await;
    };
    until_condition("Ready", "True", "AsExpected").await;
    let send = async || world.post("/hooks/team/mapped", &[], b"{}").await.status;
    assert_eq!(send().await, 202);
    until_condition("Degraded", "True", "DeadLetters").await;

    let mend = async |expression: &str| world.edit("mapped", severity_by(expression)).await;
    mend("body.").await;
    until_condition("Accepted", "False", "InvalidExpression").await;
    mend("'low'").await;
    until_condition("Accepted", "True", "AsExpected").await;
    until_condition("Degraded", "True", "DeadLetters").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn event_that_is_taken_for_a_challenge_is_counted() {
    let world = World::with_options(loopback()).await;
    let webhook =
        json!({ "auth": [{ "none": {} }], "challenge": { "echo": { "field": "/code" } } });
    world.serve("echo", webhook).await;
    let headers = [("Content-Type", "application/json")];
    let answer = world
        .post("/hooks/team/echo", &headers, br#"{"code":"sale"}"#)
        .await;
    assert_eq!(answer.status, 200);
    world.engine().await;
    world
        .status("echo", |status| status.handshakes == Some(1))
        .await;
}
