//! Tests the gateway's limits for each webhook endpoint and sender address, and for connections, HTTP/2 streams and
//! waiting senders.

use std::time::Duration;

use serde_json::json;
use tokio::io::AsyncWriteExt as _;

use super::{
    raw_http2::{RST_STREAM, RawHttp2},
    world::{
        BODY, GITHUB, World, answer, exchange, github_with, loopback, request, send_head, signed,
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn forgeries_spend_no_endpoint_limit() {
    let (world, _) = World::frozen(loopback()).await;
    let webhook = github_with("rateLimit", json!({ "requestsPerSecond": 1, "burst": 2 }));
    world.serve("github", webhook).await;
    for _ in 0..5 {
        world.post(GITHUB, &[], BODY).await.is_problem(401);
    }
    assert_eq!(world.metric("gateway_verify_seconds_count"), 5);
    assert_eq!(world.deliver("a", BODY).await.status, 202);
    assert_eq!(world.deliver("b", BODY).await.status, 202);
    let limited = world.deliver("c", BODY).await;
    limited.is_problem(429);
    assert_eq!(limited.header("retry-after"), Some("1"));
    let policy = limited.header("ratelimit-policy");
    assert_eq!(policy, Some("\"endpoint\";q=2;w=2"));
    assert_eq!(limited.header("ratelimit"), Some("\"endpoint\";r=0;t=1"));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_forgeries_are_limited() {
    let mut options = loopback();
    options.limits.address = endpoint::limits::Quota::new(1, 3);
    let (world, _) = World::frozen(options).await;
    world.github().await;
    let headers = [("Expect", "100-continue")];
    let whole = request("POST", GITHUB, &headers, BODY);
    let mut forged = Vec::new();
    for _ in 0..40 {
        let mut stream = world.connect().await;
        send_head(&mut stream, &whole).await;
        forged.push(stream);
    }
    for stream in &mut forged {
        let status = exchange(stream, BODY).await.status;
        assert!(matches!(status, 401 | 429), "{status}");
    }
    // Each forged request was answered before the next had its body, so that few were verified.
    let verified = world.metric("gateway_unverified_total");
    assert_eq!(verified, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiters_are_bounded() {
    let mut options = loopback();
    options.limits.waiters = 1;
    options.limits.wait = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let waits = |id| {
        let headers = [("X-GitHub-Delivery", id), ("Prefer", "wait=3600")];
        signed(GITHUB, &headers, BODY)
    };
    let mut first = world.connect().await;
    first.write_all(&waits("1")).await.unwrap();
    world.until_metric("gateway_waiting", 1).await;
    let second = world.raw(&waits("2")).await;
    assert_eq!(second.status, 202);
    assert_eq!(second.header("preference-applied"), None);
    // The first still waits: the second was not answered because its time was over.
    assert_eq!(world.metric("gateway_waiting"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_are_bounded() {
    let mut options = loopback();
    options.limits.connections = 2;
    options.limits.connections_per_address = 10;
    let world = World::with_options(options).await;
    let unknown = request("POST", "/x", &[], b"");
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut stream = world.connect().await;
        exchange(&mut stream, &unknown).await.is_problem(404);
        open.push(stream);
    }
    let mut third = world.connect().await;
    third.write_all(&unknown).await.unwrap();
    for stream in &mut open {
        exchange(stream, &unknown).await.is_problem(404);
    }
    assert_eq!(world.metric("gateway_connections"), 2);
    assert_eq!(world.metric("gateway_connections_total"), 2);
    drop(open);
    answer(&mut third).await.is_problem(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_are_bounded() {
    let mut options = loopback();
    options.limits.streams = 3;
    options.limits.body_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let mut client = RawHttp2::connect(&world).await;
    // None of them ends: the body is still to come.
    for stream in [1, 3, 5, 7] {
        client.begin(stream, GITHUB).await;
    }
    let refused = client.frame(|frame| frame.kind == RST_STREAM).await;
    assert_eq!(refused.stream, 7);
    // REFUSED_STREAM: not processed, so it may be sent again.
    assert_eq!(refused.payload, [0, 0, 0, 7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn trusted_proxy_names_client() {
    let mut options = loopback();
    options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    let world = World::with_options(options).await;
    let webhook = github_with("allowedCIDRs", json!(["192.0.2.0/24"]));
    world.serve("github", webhook).await;
    for (forwarded, status) in [("192.0.2.7", 202), ("203.0.113.9", 403)] {
        let headers = [("X-Forwarded-For", forwarded)];
        let answer = world.post_signed(GITHUB, &headers, BODY).await;
        assert_eq!(answer.status, status, "{forwarded}");
    }
    world.deliver("no header", BODY).await.is_problem(403);
}
