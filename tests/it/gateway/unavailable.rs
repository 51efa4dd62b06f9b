//! Tests the status 503, with which the gateway reports a problem of its own and says when the sender should try again.

use std::time::Duration;

use gateway::JOURNAL;
use kube::{Client, core::Status};
use ops::ready::Readiness;

use super::{
    raw_http2::{DATA, GOAWAY, RawHttp2},
    world::{BODY, GITHUB, World, github, loopback, request, send_to},
};
use crate::common::{
    PATIENCE,
    api::{Switch, switched},
    soon, until,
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
    assert!(!readiness.failing_checks().is_empty());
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
    until("it is ready", || readiness.failing_checks().is_empty()).await;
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
    let (world, _) = World::with_github(loopback()).await;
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

/// The API server doesn't accept the gateway's credentials any more.
#[tokio::test(flavor = "multi_thread")]
async fn unseen_endpoint_is_503() {
    let (world, _) = World::with_github(loopback()).await;
    let switch = Switch::default();
    let refusal = Status::failure("Unauthorized", "Unauthorized").with_code(401);
    let client = switched(world.client.clone(), &switch, Some(refusal));
    let readiness = Readiness::new();
    let gateway = world.gateway_of(client, &readiness).await;
    let ready = || readiness.failing_checks().is_empty();
    until("the gateway is ready", ready).await;
    let unknown = async |status| {
        let waiting = async {
            loop {
                let post = request("POST", "/hooks/team/another", &[], b"{}");
                let answer = send_to(gateway.address(), &post).await;
                if answer.status == status {
                    return answer;
                }
                // Each wrong answer counts against this address.
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        soon("another status than before", waiting).await
    };
    unknown(404).await;

    switch.set_connected(false);
    // Its watch ends with this, and it isn't shown what it is.
    world.serve("another", github()).await;
    let answer = unknown(503).await;
    assert_eq!(answer.json()["title"], "Not able to look up endpoints");
    assert!(answer.header("retry-after").is_some());
    // Endpoints that it knows are still served.
    let known = world.deliver_to(gateway.address(), "d", b"{}").await;
    assert_eq!(known.status, 202);

    switch.set_connected(true);
    unknown(401).await;
}
