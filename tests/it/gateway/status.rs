//! Tests how an Ingestor's status, events and metrics report refused requests to its owner, and how the status
//! changes once a wrong mapping is corrected.

use std::time::{Duration, Instant};

use k8s_openapi::api::events::v1::Event;
use kube::{
    Api,
    api::{ListParams, PostParams},
};
use serde_json::json;
use zen_fabric::api::{Ingestor, IngestorStatus, ingestor::RefusedRequests};

use super::world::{GITHUB, PATIENCE, World, ingestor, sign};

const BODY: &[u8] = br#"{"ref":"refs/heads/main"}"#;

impl World {
    /// Waits until the status of an Ingestor is as `done` requires, and returns it.
    async fn status(&self, name: &str, done: impl Fn(&IngestorStatus) -> bool) -> IngestorStatus {
        let began = Instant::now();
        loop {
            let status = self.ingestors().get(name).await.unwrap().status;
            let status = status.unwrap_or_default();
            if done(&status) {
                return status;
            }
            assert!(began.elapsed() < PATIENCE, "{status:#?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Sends a webhook request that is signed with a wrong secret, and returns the request id in the answer.
    async fn forge(&self) -> String {
        let signature = sign("the-old-secret", BODY);
        let headers = [("X-Hub-Signature-256", &*signature)];
        let answer = self.post(GITHUB, &headers, BODY).await;
        answer.is_problem(401);
        assert_eq!(answer.json()["detail"], "the request was not verified");
        answer.header("x-request-id").unwrap().to_owned()
    }
}

fn of<'a>(status: &'a IngestorStatus, reason: &str) -> Option<&'a RefusedRequests> {
    status
        .refused_requests
        .iter()
        .find(|one| one.reason == reason)
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_requests_reach_status_events_and_metrics() {
    let world = World::new().await;
    world.github().await;
    world.engine().await;
    let before = world.counter("gateway_unverified_total", "bad_signature");
    world.forge().await;
    world.forge().await;
    let id = world.forge().await;
    let kind = [("Content-Type", r#"text/"><b>"#)];
    world.post(GITHUB, &kind, BODY).await.is_problem(415);
    let long = [("X-Long", &*"v".repeat(40_000))];
    let answer = world.post(GITHUB, &long, BODY).await;
    answer.is_problem(431);
    let all = |status: &IngestorStatus| {
        of(status, "bad_signature").is_some_and(|one| one.count == 3)
            && of(status, "media_type").is_some()
            && of(status, "headers_too_large").is_some()
    };
    let status = world.status("github", all).await;
    let forged = of(&status, "bad_signature").unwrap();
    assert_eq!((&*forged.client, &forged.request_id), ("127.0.0.1", &id));
    assert!(forged.message.contains("X-Hub-Signature-256"), "{forged:?}");
    let typed = &of(&status, "media_type").unwrap().message;
    assert!(typed.contains(r#""text/\"><b>""#), "{typed}");
    let counted = world.counter("gateway_unverified_total", "bad_signature") - before;
    assert_eq!(counted, 3);
    let of_endpoint = r#"ingestor="github",namespace="team""#;
    assert_eq!(
        world.counter("gateway_endpoint_rejected_total", of_endpoint),
        5
    );
    let events: Api<Event> = Api::namespaced(world.client.clone(), "team");
    let told = |event: &Event| event.reason.as_deref() == Some("RequestsRefused");
    let began = Instant::now();
    loop {
        // It comes once the status is written.
        let events = events.list(&ListParams::default()).await.unwrap().items;
        if events.iter().any(told) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{events:#?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_refused_requests_costs_few_writes() {
    let world = World::new().await;
    world.github().await;
    world.engine().await;
    world
        .status("github", |status| !status.conditions.is_empty())
        .await;
    let (began, writes) = (Instant::now(), world.counters("engine_status_writes_total"));
    let mut sent = 0;
    while began.elapsed() < Duration::from_secs(6) {
        let answer = world.post(GITHUB, &[], BODY).await;
        // So many fail that the address has to wait, which is a reason of its own.
        assert!(matches!(answer.status, 401 | 429), "{answer:?}");
        sent += 1;
    }
    let all = |status: &IngestorStatus| {
        let counts = status.refused_requests.iter().map(|one| one.count);
        counts.sum::<i64>() == sent
    };
    world.status("github", all).await;
    let writes = world.counters("engine_status_writes_total") - writes;
    // One every five seconds; the endpoint may have been taken up meanwhile.
    let most = began.elapsed().as_secs() / 5 + 2;
    assert!(writes <= most, "{writes} writes for {sent} requests");
}

/// Returns an Ingestor that takes the severity of its Observations from the body, by this CEL expression.
fn mapped(expression: &str) -> Ingestor {
    let webhook = json!({ "auth": [{ "none": {} }] });
    let mut object = serde_json::to_value(ingestor("mapped", webhook)).unwrap();
    object["spec"]["normalize"]["severity"] = json!({ "expression": expression });
    serde_json::from_value(object).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_condition_about_a_mapping_goes_when_the_mapping_is_mended() {
    let world = World::new().await;
    world.engine().await;
    let (api, first) = (world.ingestors(), mapped("body.severity"));
    api.create(&PostParams::default(), &first).await.unwrap();
    let says = async |kind: &str, value: &str, reason: &str| {
        let is = |status: &IngestorStatus| {
            let mut all = status.conditions.iter();
            all.any(|it| it.type_ == kind && it.status == value && it.reason == reason)
        };
        world.status("mapped", is).await;
    };
    says("Ready", "True", "AsExpected").await;
    let send = async || world.post("/hooks/team/mapped", &[], b"{}").await.status;
    assert_eq!(send().await, 202);
    says("Degraded", "True", "DeadLetters").await;

    let mend = async |expression: &str| {
        let spec = json!(mapped(expression).spec);
        world.edit("mapped", spec).await;
    };
    mend("'info'").await;
    says("Degraded", "False", "AsExpected").await;

    mend("body.").await;
    says("Accepted", "False", "InvalidExpression").await;
    mend("'low'").await;
    says("Accepted", "True", "AsExpected").await;
}
