//! Tests the status 503, with which the gateway reports a problem of its own and says when the sender should try
//! again.

use kube::Client;
use serde_json::json;
use zen_fabric::{gateway::JOURNAL, journal::facts::Refusal, ops::ready::Readiness};

use super::{
    raw_http2::{DATA, GOAWAY, RawHttp2},
    world::{BODY, GITHUB, World, github, ingestor, request, send_to},
};
use crate::common::{
    PATIENCE,
    api::{ApiExt as _, uid_of},
    found, until,
};

#[tokio::test(flavor = "multi_thread")]
async fn starting_gateway_is_503() {
    let world = World::new().await;
    let mute = tower::service_fn(|_: http::Request<kube::client::Body>| {
        std::future::pending::<Result<http::Response<kube::client::Body>, std::io::Error>>()
    });
    let readiness = Readiness::new();
    let mute = Client::new(mute, "default");
    let gateway = world.gateway_of(mute, &readiness).await;
    let answer = world.deliver_to(gateway.address(), "d", BODY).await;
    answer.is_problem(503);
    assert_eq!(answer.json()["title"], "Starting");
    assert!(!readiness.waiting().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_first_spec_closes_endpoint() {
    let world = World::new().await;
    let mut object = json!(ingestor("github", github()));
    object["spec"]["filters"] = json!([{ "name": "f", "keepIf": "body." }]);
    let uid = uid_of(&world.ingestors().create_from(object).await);
    let refused = |refused: &Option<Refusal>| matches!(refused, Some(Refusal::Expression(_)));
    world.facts(&uid, |facts| refused(&facts.refused)).await;
    // Until its Secret is read, the endpoint only says that it is starting.
    let answer = found("it is closed", async || {
        let answer = world.deliver("d", BODY).await;
        answer.is_problem(503);
        (answer.json()["title"] != "Starting").then_some(answer)
    })
    .await;
    assert_eq!(answer.json()["title"], "The endpoint is closed");
    assert_eq!(world.tally(&uid).requests, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_follows_the_journal() {
    let world = World::new().await;
    let readiness = Readiness::new();
    let journal = readiness.gate(JOURNAL);
    let gateway = world.gateway_of(world.client.clone(), &readiness).await;
    let probe = request("GET", "/healthz", &[], b"");
    let health = async || send_to(gateway.address(), &probe).await;
    journal.open();
    until("it is ready", || readiness.waiting().is_empty()).await;
    assert_eq!(health().await.status, 200);
    journal.shut("it is full");
    let ill = health().await;
    ill.is_problem(503);
    assert_eq!(ill.json()["title"], "Not able to store events");
    journal.open();
    assert_eq!(health().await.status, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_during_drain_is_503() {
    let world = World::new().await;
    world.github().await;
    let mut client = RawHttp2::connect(&world).await;
    client.post(1, "/hooks/team/unknown").await;
    let answer = client.frame(|frame| frame.kind == DATA).await;
    assert!(String::from_utf8_lossy(&answer.payload).contains("404"));
    let draining = world.gateway.drain(PATIENCE);
    let sending = async {
        // The gateway says that it goes, and waits for the answer to a ping before it refuses
        // streams: this client gives none, so what it sends was sent before it could know.
        client.frame(|frame| frame.kind == GOAWAY).await;
        client.post(3, GITHUB).await;
        let answer = client
            .frame(|frame| frame.kind == DATA && frame.stream == 3)
            .await;
        let problem: serde_json::Value = serde_json::from_slice(&answer.payload).unwrap();
        assert_eq!(problem["status"], 503);
        assert_eq!(problem["title"], "Shutting down");
        assert!(problem["retry_after"].is_u64());
        drop(client);
    };
    tokio::join!(draining, sending);
}
