//! Tests that the gateway serves connections with refused requests, or from senders over a limit, after all others.

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    http2::{self, Sender},
    tls::Tls,
    world::{
        BODY, GITHUB, SECRET, Socket, World, exchange, github_with, loopback, request, send_head,
        sign, signed,
    },
};
use crate::common::PATIENCE;

/// Number of refused requests that the test sends in a row on one connection. After fewer than that, the gateway
/// moves the connection to its thread for refused senders, which takes no time from others.
const MANY: usize = 20;

/// Metric with the number of connections on that thread.
const IN_SLOW_LANE: &str = "gateway_connections_apart";

/// Sends an HTTP request over a connection that stays open, and returns the status of the answer.
async fn send(stream: &mut impl Socket, headers: &[(&str, &str)]) -> u16 {
    let request = request("POST", GITHUB, headers, BODY);
    exchange(stream, &request).await.status
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_sender_moves_until_it_signs() {
    let tls = Tls::new();
    let (world, uid) = World::with_github(tls.options()).await;
    let connect = async || tls.connect(&world, None).await.unwrap();
    let (mut stranger, mut sender) = (connect().await, connect().await);
    let signature = sign(SECRET, BODY);
    let signed = [("X-Hub-Signature-256", signature.as_str())];
    for round in 1..=3 {
        for _ in 0..MANY {
            assert_eq!(send(&mut stranger, &[]).await, 401);
            assert_eq!(send(&mut sender, &signed).await, 202);
        }
        world.until_metric(IN_SLOW_LANE, 1).await;
        assert_eq!(send(&mut stranger, &signed).await, 202);
        world.until_metric(IN_SLOW_LANE, 0).await;
        let sent = u64::try_from(round * (MANY + 1)).unwrap();
        assert_eq!(world.tally(&uid).requests, sent);
    }
    assert_eq!(world.metric("gateway_connections"), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_answers_keep_order() {
    const TURNS: usize = 20;
    let tls = Tls::new();
    let (world, uid) = World::with_github(tls.options()).await;
    let signed = |more| signed(GITHUB, &[more], BODY);
    let refused = request("POST", GITHUB, &[], BODY).repeat(9);
    let turn = [refused, signed(("X-Turn", "1"))].concat();
    let all = [turn.repeat(TURNS), signed(("Connection", "close"))].concat();
    let stream = tls.connect(&world, None).await.unwrap();
    let (mut reader, mut writer) = tokio::io::split(stream);
    let mut answers = Vec::new();
    let (written, read) = tokio::join!(writer.write_all(&all), reader.read_to_end(&mut answers));
    written.unwrap();
    read.unwrap();
    let answers = String::from_utf8(answers).unwrap();
    let statuses: Vec<&str> = answers
        .split("HTTP/1.1 ")
        .skip(1)
        .map(|answer| &answer[..3])
        .collect();
    let turn = [&["401"; 9][..], &["202"]].concat();
    assert_eq!(statuses, [turn.repeat(TURNS), vec!["202"]].concat());
    assert_eq!(world.tally(&uid).requests, TURNS as u64 + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_finishes_slow_lane() {
    let (world, uid) = World::with_github(loopback()).await;
    let (mut idle, mut under_way) = (world.connect().await, world.connect().await);
    for stream in [&mut idle, &mut under_way] {
        for _ in 0..MANY {
            assert_eq!(send(stream, &[]).await, 401);
        }
    }
    world.until_metric(IN_SLOW_LANE, 2).await;
    let request = signed(GITHUB, &[("Expect", "100-continue")], BODY);
    send_head(&mut under_way, &request).await;
    let finishing = async {
        assert_eq!(idle.read(&mut [0]).await.unwrap(), 0, "closed");
        assert_eq!(exchange(&mut under_way, BODY).await.status, 202);
    };
    tokio::join!(world.gateway.drain(PATIENCE), finishing);
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn http_2_moves_too() {
    let (world, _) = World::with_github(loopback()).await;
    let mut sender = Sender::connect(&world).await;
    for _ in 0..MANY {
        let unsigned = http2::request("POST", GITHUB, &[], BODY);
        sender.send(unsigned).await.is_problem(401);
    }
    world.until_metric(IN_SLOW_LANE, 1).await;
    let signed = http2::delivery("d", BODY);
    assert_eq!(sender.send(signed).await.status, 202);
    world.until_metric(IN_SLOW_LANE, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limited_sender_moves() {
    let (world, _) = World::frozen(loopback()).await;
    let webhook = github_with("rateLimit", json!({ "requestsPerSecond": 1, "burst": 2 }));
    world.serve("github", webhook).await;
    let signature = sign(SECRET, BODY);
    let signed = [("X-Hub-Signature-256", signature.as_str())];
    let (mut loud, mut idle) = (world.connect().await, world.connect().await);
    assert_eq!(send(&mut idle, &signed).await, 202);
    assert_eq!(send(&mut loud, &signed).await, 202);
    assert_eq!(send(&mut loud, &signed).await, 429);
    world.until_metric(IN_SLOW_LANE, 1).await;
    assert_eq!(send(&mut loud, &signed).await, 429);
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_never_moves() {
    let mut options = loopback();
    options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    let (world, _) = World::with_github(options).await;
    let mut proxy = world.connect().await;
    for _ in 0..MANY {
        let stranger = [("X-Forwarded-For", "192.0.2.1")];
        assert_eq!(send(&mut proxy, &stranger).await, 401);
        assert_eq!(world.metric(IN_SLOW_LANE), 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_address_begins_there() {
    let (world, _) = World::frozen(loopback()).await;
    world.github().await;
    for _ in 0..60 {
        world.post(GITHUB, &[], BODY).await.is_problem(401);
    }
    world.until_metric("gateway_connections", 0).await;
    let first = world.connect().await;
    world.until_metric(IN_SLOW_LANE, 1).await;
    assert_eq!(world.deliver("d", BODY).await.status, 202);
    let second = world.connect().await;
    world.until_metric("gateway_connections", 2).await;
    world.until_metric(IN_SLOW_LANE, 1).await;
    drop((first, second));
}
