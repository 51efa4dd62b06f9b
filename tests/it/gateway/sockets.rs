//! Tests slow, incomplete and malformed HTTP/1.1 requests on a raw socket.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::world::{
    BODY, GITHUB, SECRET, World, answer, closes, exchange, loopback, request, sign,
};
use crate::common::found;

/// First lines of a request to the Ingestor `github`.
const HEAD: &str =
    "POST /hooks/team/github HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n";

async fn impatient() -> World {
    let mut options = loopback();
    options.limits.header_timeout = Duration::from_millis(200);
    options.limits.body_timeout = Duration::from_millis(200);
    options.limits.idle_timeout = Duration::from_millis(400);
    let (world, _) = World::with_github(options).await;
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn partial_preface_times_out() {
    let mut options = loopback();
    options.limits.header_timeout = Duration::from_millis(200);
    options.limits.idle_timeout = Duration::from_hours(1);
    let world = World::with_options(options).await;
    for begun in [&b"P"[..], b"PRI * HTTP/2.0\r\n"] {
        let mut stream = world.connect().await;
        stream.write_all(begun).await.unwrap();
        closes(&mut stream).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_header_is_cut_off() {
    let mut options = loopback();
    options.limits.header_timeout = Duration::from_millis(200);
    options.limits.idle_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let mut stream = world.connect().await;
    stream.write_all(HEAD.as_bytes()).await.unwrap();
    closes(&mut stream).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_connection_times_out() {
    let world = impatient().await;
    let mut silent = world.connect().await;
    closes(&mut silent).await;
    let mut idle = world.connect().await;
    let unknown = request("POST", "/x", &[], b"");
    exchange(&mut idle, &unknown).await.is_problem(404);
    closes(&mut idle).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_body_is_answered_408() {
    let world = impatient().await;
    let mut stream = world.connect().await;
    let mut half = request("POST", GITHUB, &[], b"{}");
    half.pop();
    exchange(&mut stream, &half).await.is_problem(408);
    closes(&mut stream).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_body_is_400() {
    let (world, uid) = World::with_github(loopback()).await;
    let mut stream = world.connect().await;
    let mut half = request("POST", GITHUB, &[], BODY);
    half.pop();
    stream.write_all(&half).await.unwrap();
    // The sender has closed its half, and can still read.
    stream.shutdown().await.unwrap();
    answer(&mut stream).await.is_problem(400);
    closes(&mut stream).await;
    assert_eq!(world.counter("gateway_rejected_total", "aborted"), 1);
    assert_eq!(world.tally(&uid).requests, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn ambiguous_length_is_refused() {
    let (world, uid) = World::with_github(loopback()).await;
    let signature = sign(SECRET, BODY);
    let post = async |lengths: &str| {
        let head = format!("{HEAD}X-Hub-Signature-256: {signature}\r\n{lengths}");
        let text = head + "\r\n2\r\n{}\r\n0\r\n\r\n";
        world.raw(text.as_bytes()).await
    };
    for lengths in [
        "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 2\r\n",
        "Content-Length: 2\r\nContent-Length: 3\r\n",
        "Content-Length: +2\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: chunked, identity\r\n",
        "Transfer-Encoding: xchunked\r\n",
    ] {
        post(lengths).await.is_problem(400);
    }
    assert_eq!(world.tally(&uid).requests, 0);
    assert_eq!(post("Transfer-Encoding: chunked\r\n").await.status, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_gets_problem_document() {
    let world = World::new().await;
    let long = "v".repeat(100_000);
    let long = format!("POST /x HTTP/1.1\r\nHost: x\r\nX-Long: {long}\r\n\r\n");
    let many: String = (0..150).map(|n| format!("X-{n}: 1\r\n")).collect();
    let many = format!("POST /x HTTP/1.1\r\nHost: x\r\n{many}\r\n");
    for (text, status) in [
        ("NONSENSE\r\n\r\n", 400),
        ("POST /x HTTP/1.1\r\nBad Header: x\r\n\r\n", 400),
        ("POST /x HTTP/1.1\r\nHost: x\r\n folded: x\r\n\r\n", 400),
        ("POST /x HTTP/1.1\r\nHost : x\r\n\r\n", 400),
        ("POST /x HTTP/1.1\r\n\r\n", 400),
        (long.as_str(), 431),
        (many.as_str(), 431),
    ] {
        println!("{}", text.get(..40.min(text.len())).unwrap());
        let before = world.metric("gateway_rejected_total");
        world.raw(text.as_bytes()).await.is_problem(status);
        assert_eq!(world.metric("gateway_rejected_total"), before + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_counts_as_failure() {
    let mut options = loopback();
    options.limits.address = endpoint::limits::Quota::new(1, 3);
    let (world, _) = World::frozen(options).await;
    world.github().await;
    for _ in 0..3 {
        world.raw(b"NONSENSE\r\n\r\n").await.is_problem(400);
    }
    world.deliver("d", BODY).await.is_problem(429);
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_body_is_refused_early() {
    let (world, _) = World::with_github(loopback()).await;
    let text = format!("{HEAD}Content-Length: 999999999\r\nExpect: 100-continue\r\n\r\n");
    world.raw(text.as_bytes()).await.is_problem(413);
    // Like Python's `http.client` and many others, this client reads the answer only after it has written everything.
    // So the gateway must read on before it closes the connection.
    let large = "x".repeat(30 << 20);
    let answer = world.post(GITHUB, &[], large.as_bytes()).await;
    answer.is_problem(413);
    let chunk = format!("{:x}\r\n{large}", large.len());
    let text = format!("{HEAD}Transfer-Encoding: chunked\r\n\r\n{chunk}");
    world.raw(text.as_bytes()).await.is_problem(413);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_without_end_is_refused_and_takes_no_memory() {
    let (world, uid) = World::with_github(loopback()).await;
    let mut stream = world.connect().await;
    let head = format!("{HEAD}Transfer-Encoding: chunked\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    let (from_gateway, mut to_gateway) = stream.split();
    let chunk = format!("1000\r\n{}\r\n", " ".repeat(0x1000));
    let writing = async {
        while to_gateway.write_all(chunk.as_bytes()).await.is_ok() {}
        std::future::pending().await
    };
    let mut reader = tokio::io::join(from_gateway, tokio::io::sink());
    let answer = tokio::select! {
        answer = answer(&mut reader) => answer,
        never = writing => never,
    };
    answer.is_problem(413);
    // The connection is still open.
    world.until_metric("gateway_bodies_bytes", 0).await;
    assert_eq!(world.tally(&uid).requests, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn early_refusal_announces_close() {
    let (world, _) = World::with_github(loopback()).await;
    let post = |path: &str, more: &str| {
        format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\n{more}\r\n\r\n")
    };
    let (unknown, ours) = ("/hooks/team/unknown", GITHUB);
    for (path, body, status) in [
        (unknown, "Transfer-Encoding: chunked", 404),
        (ours, "Transfer-Encoding: chunked", 415),
        (unknown, "Content-Length: 100000", 404),
        (unknown, "Content-Length: 10\r\nExpect: 100-continue", 404),
    ] {
        let mut stream = world.connect().await;
        let text = post(path, body);
        let answer = exchange(&mut stream, text.as_bytes()).await;
        answer.is_problem(status);
        assert_eq!(answer.header("connection"), Some("close"), "{text}");
        closes(&mut stream).await;
    }
    // A small body is read, and the connection goes on.
    let mut stream = world.connect().await;
    for _ in 0..2 {
        let text = post(unknown, "Content-Length: 2") + "{}";
        let answer = exchange(&mut stream, text.as_bytes()).await;
        answer.is_problem(404);
        assert_eq!(answer.header("connection"), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_per_address_are_bounded() {
    let mut options = loopback();
    options.limits.connections_per_address = 2;
    let world = World::with_options(options).await;
    let (mut first, mut second) = (world.connect().await, world.connect().await);
    let unknown = request("POST", "/x", &[], b"");
    for stream in [&mut first, &mut second] {
        exchange(stream, &unknown).await.is_problem(404);
    }
    let mut third = world.connect().await;
    closes(&mut third).await;
    drop(first);
    let bytes = found("a place is free again", async || {
        let (mut stream, mut bytes) = (world.connect().await, [0; 12]);
        stream.write_all(&unknown).await.ok()?;
        stream.read_exact(&mut bytes).await.ok()?;
        Some(bytes)
    })
    .await;
    assert_eq!(&bytes, b"HTTP/1.1 404");
}
