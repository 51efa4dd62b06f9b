//! Tests each kind of wrong webhook request over HTTP/1.1 and HTTP/2. It gets the documented status and a problem
//! document, and the journal stores nothing.

use base::IngestorUid;
use serde_json::json;

use super::{
    http2::{self, Sender},
    world::{GITHUB, SECRET, World, github_with, request, sign},
};
use crate::common::web::Answer;

const BODY: &[u8] = br#"{"ref":"refs/heads/main"}"#;

/// A wrong webhook request, with the status with which the gateway must refuse it.
pub(super) struct Case {
    name: &'static str,
    status: u16,
    method: &'static str,
    path: String,
    headers: Vec<(String, String)>,
    body: Vec<u8>,
    /// True if the request can be written only in HTTP/1.1, and not in HTTP/2 too.
    only_http1: bool,
}

impl Case {
    /// Creates a correct webhook request. The methods below introduce a fault.
    fn new(name: &'static str, status: u16) -> Self {
        Self {
            name,
            status,
            method: "POST",
            path: GITHUB.to_owned(),
            headers: vec![("X-Hub-Signature-256".to_owned(), sign(SECRET, BODY))],
            body: BODY.to_vec(),
            only_http1: false,
        }
    }

    fn path(mut self, path: &str) -> Self {
        path.clone_into(&mut self.path);
        self
    }

    fn method(mut self, method: &'static str) -> Self {
        self.method = method;
        self
    }

    fn with(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    fn unsigned(mut self) -> Self {
        self.headers.clear();
        self
    }

    /// Sets the body of the webhook request, and signs it correctly.
    fn body(mut self, body: &[u8]) -> Self {
        self.headers = vec![("X-Hub-Signature-256".to_owned(), sign(SECRET, body))];
        self.body = body.to_vec();
        self
    }

    fn only_http1(mut self) -> Self {
        self.only_http1 = true;
        self
    }

    fn headers(&self) -> Vec<(&str, &str)> {
        let headers = self.headers.iter();
        headers
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect()
    }

    pub(super) fn http1(&self) -> Vec<u8> {
        request(self.method, &self.path, &self.headers(), &self.body)
    }

    pub(super) fn http2(&self) -> Option<http::Request<http_body_util::Full<bytes::Bytes>>> {
        let request = http2::request(self.method, &self.path, &self.headers(), &self.body);
        (!self.only_http1).then_some(request)
    }
}

/// Returns one test case for each kind of wrong webhook request.
pub(super) fn cases() -> Vec<Case> {
    let new = Case::new;
    let good = sign(SECRET, BODY);
    let deep = [vec![b'['; 65], vec![b']'; 65]].concat();
    let many = (0..70).fold(new("many headers", 431), |case, n| {
        case.with(&format!("X-Number-{n}"), "1")
    });
    vec![
        new("unknown path", 404).path("/hooks/team/other"),
        new("wrong namespace", 404).path("/hooks/other/github"),
        new("outside of hooks", 404).path("/"),
        new("encoded path", 404).path("/hooks/team/git%68ub"),
        new("method", 405).method("PUT"),
        new("get", 405).method("GET").body(b"").unsigned(),
        new("media type", 415).with("Content-Type", "application/xml"),
        new("two media types", 415)
            .with("Content-Type", "application/json")
            .with("Content-Type", "text/plain"),
        new("encoding", 415).with("Content-Encoding", "br"),
        new("too large", 413).body(&[b'x'; 1025]),
        new("no signature", 401).unsigned(),
        new("wrong signature", 401)
            .unsigned()
            .with("X-Hub-Signature-256", &sign("wrong", BODY)),
        new("signature twice", 401).with("X-Hub-Signature-256", &good),
        new("no json", 400).body(b"{"),
        new("empty json", 400).body(b""),
        new("no utf-8", 400).body(b"\"\xff\""),
        new("too deep", 400).body(&deep),
        new("bad key", 400).with("Idempotency-Key", "a b"),
        new("key twice", 400)
            .with("Idempotency-Key", "a")
            .with("Idempotency-Key", "b"),
        new("two hosts", 400).with("Host", "other").only_http1(),
        new("long target", 414).path(&format!("{GITHUB}?{}", "q".repeat(9_000))),
        new("long header", 431).with("X-Long", &"v".repeat(40_000)),
        many,
    ]
}

/// Creates the Ingestor `github` with a low limit for the size of a body.
pub(super) async fn serve_strict(world: &World) -> IngestorUid {
    let mut webhook = github_with("maxBodyBytes", 1024);
    webhook["contentTypes"] = json!(["application/json", "text/plain"]);
    world.serve("github", webhook).await
}

fn assert_refused(case: &Case, answer: &Answer) {
    println!("{}: {}", case.name, answer.status);
    answer.is_problem(case.status);
    if case.status == 401 {
        let detail = &answer.json()["detail"];
        assert_eq!(detail, "the request was not verified", "{}", case.name);
    }
    let nosniff = answer.header("x-content-type-options");
    assert_eq!(nosniff, Some("nosniff"), "{}", case.name);
}

#[tokio::test(flavor = "multi_thread")]
async fn are_refused_and_not_stored() {
    let world = World::new().await;
    let uid = serve_strict(&world).await;
    let mut sent = 0;
    let mut sender = Sender::connect(&world).await;
    for case in cases() {
        assert_refused(&case, &world.raw(&case.http1()).await);
        sent += 1;
        if let Some(request) = case.http2() {
            assert_refused(&case, &sender.send(request).await);
            sent += 1;
        }
    }
    assert_eq!(world.tally(&uid).requests, 0);
    assert_eq!(world.metric("gateway_requests_total"), 0);
    assert_eq!(world.metric("gateway_rejected_total"), sent);
    assert_eq!(world.deliver("fine", BODY).await.status, 202);
    let fine = sender.send(http2::delivery("fine-too", BODY)).await;
    assert_eq!(fine.status, 202);
}
