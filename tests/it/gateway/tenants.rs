//! Tests the limits that an operator sets for a namespace (tenant), and that its events don't impair other namespaces.

use std::time::Duration;

use api::tenant;
use endpoint::limits::Quota;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

use super::world::{BODY, GITHUB, World, github, github_with, loopback, request};
use crate::common::{api::ApiExt as _, assert_contains, soon, web::Answer};

async fn annotate(world: &World, annotations: Value) {
    let api: Api<Namespace> = Api::all(world.client.clone());
    let patch = json!({ "metadata": { "annotations": annotations } });
    api.merge_patch("team", patch).await;
}

async fn deliver(world: &World, endpoint: &str, id: &str) -> Answer {
    let path = format!("/hooks/team/{endpoint}");
    let headers = [("X-GitHub-Delivery", id)];
    world.post_signed(&path, &headers, BODY).await
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoints_share_namespace_limit() {
    let (world, clock) = World::frozen(loopback()).await;
    let uid = world.github().await;
    world.serve("other", github()).await;
    annotate(&world, json!({ (tenant::RATE): "1", (tenant::BURST): "3" })).await;
    // The annotation is in force when somebody is refused; what was accepted before was free.
    let mut number = 0;
    let refused = loop {
        let answer = deliver(&world, "github", &number.to_string()).await;
        number += 1;
        if answer.status != 202 {
            break answer;
        }
        assert!(number < 10_000, "the limit is not in force");
    };
    refused.is_problem(429);
    assert_eq!(refused.header("ratelimit"), Some("\"tenant\";r=0;t=1"));
    let policy = refused.header("ratelimit-policy");
    assert_eq!(policy, Some("\"tenant\";q=3;w=3"));
    let reported = world.gateway.facts().facts(&uid).unwrap().refused_requests;
    let numbers = "1 requests a second, 3 at once, for all its endpoints";
    assert!(reported[0].detail.contains(numbers), "{reported:?}");
    deliver(&world, "other", "a").await.is_problem(429);
    assert_eq!(world.counter("gateway_rejected_total", "tenant_limited"), 2);
    // Who signs nothing spends nothing.
    clock.advance(Duration::from_secs(1));
    let unsigned = world.post("/hooks/team/other", &[], BODY).await;
    unsigned.is_problem(401);
    assert_eq!(deliver(&world, "other", "b").await.status, 202);
    deliver(&world, "github", "c").await.is_problem(429);
    // An unreadable value is no limit: the gateway's own holds, which has none.
    annotate(&world, json!({ (tenant::RATE): "one" })).await;
    let accepted = async { while deliver(&world, "github", "d").await.status != 202 {} };
    soon("the limit is gone", accepted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn namespace_sets_replay_window() {
    let mut options = loopback();
    options.limits.tenant.window = Duration::from_hours(2);
    let (world, clock) = World::frozen(options).await;
    let webhook = github_with("idempotency", json!({ "window": "10s" }));
    let uid = world.serve("github", webhook).await;
    assert_eq!(deliver(&world, "github", "a").await.status, 202);
    clock.advance(Duration::from_hours(1));
    assert!(deliver(&world, "github", "a").await.is_replay());
    assert_eq!(world.tally(&uid).requests, 1);
    clock.advance(Duration::from_hours(2));
    assert!(!deliver(&world, "github", "a").await.is_replay());
}

#[tokio::test(flavor = "multi_thread")]
async fn failures_count_per_tenant() {
    let mut options = loopback();
    options.limits.address = Quota::new(1, 3);
    let (world, _) = World::frozen(options).await;
    world.github().await;
    for _ in 0..20 {
        let unknown = world.post("/hooks/others/x", &[], BODY).await;
        unknown.is_problem(404);
    }
    assert_eq!(deliver(&world, "github", "a").await.status, 202);
    for _ in 0..3 {
        let unsigned = world.post(GITHUB, &[], BODY).await;
        unsigned.is_problem(401);
    }
    deliver(&world, "github", "b").await.is_problem(429);
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_leave_room_for_others() {
    let mut options = loopback();
    options.limits.body_bytes = 1_000;
    options.limits.bodies_bytes_per_tenant = 1_000;
    let (world, _) = World::with_github(options).await;
    let forged = [("X-Hub-Signature-256", "sha256=00")];
    let held = request("POST", GITHUB, &forged, &[b' '; 900]);
    let mut first = world.connect().await;
    first.write_all(&held[..held.len() - 1]).await.unwrap();
    world.until_metric("gateway_bodies_bytes", 899).await;
    let refused = world.raw(&held).await;
    refused.is_problem(503);
    let problem = refused.json();
    assert_contains(problem["detail"].as_str().unwrap(), "for this namespace");
    // An unsigned body takes none of it.
    let unsigned = world.post(GITHUB, &[], &[b' '; 900]).await;
    unsigned.is_problem(401);
}
