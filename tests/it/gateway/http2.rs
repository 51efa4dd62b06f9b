//! HTTP/2 client for tests that can cancel single requests, and tests of the gateway with it.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use base::time::{Clock as _, SystemClock};
use bytes::Bytes;
use futures::StreamExt as _;
use http::Request;
use http_body_util::{Full, StreamBody};
use hyper::{
    body::Frame,
    client::conn::http2::{SendRequest, handshake},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;

use super::{
    raw_http2::{HEADERS, RawHttp2},
    world::{GITHUB, SECRET, World, loopback, sign, with_content_type},
};
use crate::common::{eventually, proof, soon, until, web::Answer};

#[derive(Clone)]
pub(super) struct Sender(SendRequest<Full<Bytes>>);

impl Sender {
    /// Opens an unencrypted HTTP/2 connection to the gateway, by prior knowledge.
    pub(super) async fn connect(world: &World) -> Self {
        let stream = world.connect().await;
        // A body follows its header at once, and not with the acknowledgement of it.
        stream.set_nodelay(true).unwrap();
        let stream = TokioIo::new(stream);
        let (sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
        // It ends with its senders, or with the gateway.
        tokio::spawn(async move { drop(connection.await) });
        Self(sender)
    }

    /// Waits until the gateway has closed the HTTP/2 connection.
    pub(super) async fn closed(&mut self) {
        let is_closed = async || self.0.ready().await.is_err() || self.0.is_closed();
        eventually("the gateway closes the connection", is_closed).await;
    }

    /// Sends an HTTP/2 request and returns the answer. Dropping the future cancels the request.
    pub(super) async fn send(&mut self, request: Request<Full<Bytes>>) -> Answer {
        let answering = async {
            self.0.ready().await.unwrap();
            Answer::read(self.0.send_request(request).await.unwrap()).await
        };
        soon("the gateway answers", answering).await
    }
}

/// Creates an HTTP/2 request. `Content-Type` is JSON unless the headers say otherwise.
pub(super) fn request(
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Request<Full<Bytes>> {
    let uri = format!("http://hooks.example.test{path}");
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in with_content_type(headers) {
        request = request.header(name, value);
    }
    request.body(Full::from(body.to_vec())).unwrap()
}

/// Creates a signed webhook request like those of GitHub.
pub(super) fn delivery(id: &str, body: &[u8]) -> Request<Full<Bytes>> {
    let signature = sign(SECRET, body);
    let headers = [
        ("X-GitHub-Delivery", id),
        ("X-Hub-Signature-256", &signature),
    ];
    request("POST", GITHUB, &headers, body)
}

#[tokio::test(flavor = "multi_thread")]
async fn open_requests_take_limited_memory() {
    let mut options = loopback();
    options.limits.body_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let mut answers = futures::stream::FuturesUnordered::new();
    // 3,000 of these requests exceed the 16 MiB of one address. Their bodies never come.
    for _ in 0..30 {
        let stream = TokioIo::new(world.connect().await);
        let (mut sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
        tokio::spawn(async move { drop(connection.await) });
        for _ in 0..100 {
            let body = futures::stream::pending::<Result<Frame<Bytes>, Infallible>>();
            let request = request("POST", GITHUB, &[], b"");
            sender.ready().await.unwrap();
            answers.push(sender.send_request(request.map(|_| StreamBody::new(body))));
        }
    }
    let first = soon("one is refused", answers.next()).await;
    let refused = Answer::read(first.unwrap().unwrap()).await;
    refused.is_problem(503);
    assert_eq!(refused.json()["title"], "Overloaded");
}

#[tokio::test(flavor = "multi_thread")]
async fn header_limit_holds() {
    let (world, _) = World::with_github(loopback()).await;
    let mut sender = Sender::connect(&world).await;
    let body = b"{}";
    let signature = sign(SECRET, body);
    // With the signature, the media type and what the client adds, 62 fields at most.
    let names: Vec<String> = (0..58).map(|n| format!("x-number-{n}")).collect();
    let with = |bytes: usize| {
        let value = "v".repeat(bytes / names.len());
        let mut headers = vec![("X-Hub-Signature-256", signature.as_str())];
        headers.extend(names.iter().map(|name| (name.as_str(), value.as_str())));
        request("POST", GITHUB, &headers, body)
    };
    assert_eq!(sender.send(with(31_000)).await.status, 202);
    sender.send(with(33_000)).await.is_problem(431);
    sender.send(with(40_000)).await.is_problem(431);
    assert_eq!(sender.send(with(10)).await.status, 202);
    let rejected = world.counter("gateway_rejected_total", "headers_too_large");
    assert_eq!(rejected, 2);
}

/// The gateway reads the rest of a body that is too large before it ends the stream. Some clients, such as curl,
/// lose the answer otherwise.
#[tokio::test(flavor = "multi_thread")]
async fn oversized_body_is_read_out() {
    const PIECES: usize = 30;
    let (world, _) = World::with_github(loopback()).await;
    let sent = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&sent);
    let pieces = futures::stream::iter(0..PIECES).map(move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        Ok::<_, Infallible>(Frame::data(Bytes::from(vec![b'x'; 1 << 20])))
    });
    let stream = TokioIo::new(world.connect().await);
    let (mut sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(async move { drop(connection.await) });
    let request = delivery("d", b"").map(|_| StreamBody::new(pieces));
    let answer = sender.send_request(request).await.unwrap();
    assert_eq!(answer.status(), 413);
    until("all is sent", || sent.load(Ordering::Relaxed) == PIECES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endless_header_times_out() {
    let mut options = loopback();
    options.limits.header_timeout = Duration::from_secs(1);
    options.limits.idle_timeout = Duration::from_hours(1);
    // A ping without an answer ends the connection after this time, too.
    options.limits.body_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let mut idle = Sender::connect(&world).await;
    let mut stuck = RawHttp2::connect(&world).await;
    // A HEADERS frame that announces more.
    stuck.write(&[(HEADERS, 0, 1, &[0x82])]).await.unwrap();
    stuck.closed().await;
    // It was opened before the other, and has the time of one without a request.
    assert_eq!(idle.send(delivery("d", b"{}")).await.status, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn signature_covers_authority() {
    const PATH: &str = "/hooks/team/signed";
    let world = World::new().await;
    let secret = "a shared secret of 32 bytes at least";
    world.secret("shared", &[("one", secret)]).await;
    let entry = json!({ "httpSignature": { "keys": { "secretRef": { "name": "shared" } } } });
    let webhook = json!({ "auth": [entry.clone()] });
    let uid = world.serve("signed", webhook).await;
    let entry = serde_json::from_value(entry).unwrap();
    let (now, id) = (SystemClock.now(), "nonce-1-of-the-test");
    let url = format!("http://hooks.example.test{PATH}");
    let proof = proof(&entry, secret, now, &url, id, ("application/json", b"{}"));
    let headers = proof.iter().map(|(name, value)| (&**name, &**value));
    let headers: Vec<_> = headers.collect();
    let mut sender = Sender::connect(&world).await;
    let answer = sender.send(request("POST", PATH, &headers, b"{}")).await;
    assert_eq!(answer.status, 202, "{answer:?}");
    let records = world.records(&uid).await;
    let mut kept = records[0].event.headers.pairs();
    let host = kept.find(|(name, _)| *name == "host");
    assert_eq!(host.unwrap().1, "hooks.example.test");
}
