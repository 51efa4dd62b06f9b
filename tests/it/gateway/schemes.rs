//! Tests each signature scheme as its webhook sender uses it, from the Secret to the journal, and the test requests
//! (handshakes) that some providers send first.

use std::sync::Arc;

use api::ingestor::Auth;
use base::{
    IngestorUid,
    time::{Clock as _, SystemClock},
};
use ops::clock::FleetClock;
use serde_json::{Value, json};
use verify::{Descriptor, SCHEMES};

use super::world::{GITHUB, SECRET, World, github, loopback, request, sign};
use crate::common::{proof, until, web::Answer};

const FORM: &str = "application/x-www-form-urlencoded";
const BODY: &[u8] = b"CallSid=CA1&From=%2B1415&Body=a+b";

/// Signature schemes whose keys can come from another place than a Secret, such as a URL. [`super::keys`],
/// [`super::client_certificates`], [`super::sns`] and [`super::sender_cases`] test them.
const KEYS_FROM_ELSEWHERE: [&str; 6] =
    ["jwt", "httpSignature", "mtls", "sns", "paypal", "publicKey"];

/// Headers with the signature and with its time, for senders that sign `v0:TIME:BODY`.
pub(super) const SLACK: [&str; 2] = ["X-Slack-Signature", "X-Slack-Request-Timestamp"];
const ZOOM: [&str; 2] = ["x-zm-signature", "x-zm-request-timestamp"];

/// Sends a request that is signed like those of Slack and Zoom.
pub(super) async fn post_v0(
    world: &World,
    path: &str,
    names: [&str; 2],
    secret: &str,
    body: &str,
) -> Answer {
    let now = (SystemClock.now().0 / 1_000).to_string();
    let signature = sign(secret, format!("v0:{now}:{body}").as_bytes()).replace("sha256=", "v0=");
    let headers = [(names[0], &*signature), (names[1], &*now)];
    world.post(path, &headers, body.as_bytes()).await
}

pub(super) fn scheme(name: &str) -> &'static Descriptor {
    let mut all = SCHEMES.iter();
    all.find(|scheme| scheme.about.name == name).unwrap()
}

pub(super) fn has_keys_in_secret(scheme: &Descriptor) -> bool {
    !KEYS_FROM_ELSEWHERE.contains(&scheme.about.name)
}

/// Creates a webhook endpoint that requires this signature scheme, with its Secret. Returns the Ingestor's UID, the
/// endpoint's path and the Ingestor's entry in `auth`.
pub(super) async fn endpoint(world: &World, scheme: &Descriptor) -> (IngestorUid, String, Auth) {
    let name = scheme.about.name.to_ascii_lowercase();
    let (entry, secret) = entry(scheme);
    world.secret(&name, &[("current", secret)]).await;
    let webhook = json!({ "auth": [entry.clone()], "contentTypes": [FORM, "application/json"] });
    let uid = world.serve(&name, webhook).await;
    let entry = serde_json::from_value(entry).unwrap();
    (uid, format!("/hooks/team/{name}"), entry)
}

/// Returns the configuration of a signature scheme for an Ingestor's field `auth`, and the content of the Secret to
/// which it refers.
fn entry(scheme: &Descriptor) -> (Value, &'static str) {
    let name = scheme.about.name;
    let secret = match name {
        "standardWebhooks" => "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "basic" => "user:a password",
        _ => "a-secret-of-the-test",
    };
    let mut config = json!({ "header": "X-Sent" });
    if scheme.about.secret.is_some() {
        config["secretRef"] = json!({ "name": name.to_ascii_lowercase() });
    }
    (json!({ name: config }), secret)
}

/// Returns the headers of a webhook request that is signed with this scheme.
pub(super) fn signed(
    world: &World,
    scheme: &Descriptor,
    path: &str,
    id: &str,
) -> Vec<(String, String)> {
    let (entry, secret) = entry(scheme);
    let entry: Auth = serde_json::from_value(entry).unwrap();
    let url = format!("{}{path}", world.gateway.url());
    proof(&entry, secret, SystemClock.now(), &url, id, (FORM, BODY))
}

pub(super) async fn post(world: &World, path: &str, headers: &[(String, String)]) -> Answer {
    let mut given = vec![("Content-Type", FORM)];
    given.extend(headers.iter().map(|(name, value)| (&**name, &**value)));
    world.post(path, &given, BODY).await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_scheme_admits_only_its_sender() {
    let world = World::new().await;
    for scheme in SCHEMES.iter().filter(|scheme| has_keys_in_secret(scheme)) {
        let (_, secret) = entry(scheme);
        let (uid, path, entry) = endpoint(&world, scheme).await;
        let name = scheme.about.name;
        let headers = signed(&world, scheme, &path, "delivery-1-of-the-test");
        if scheme.about.secret.is_some() {
            post(&world, &path, &[]).await.is_problem(401);
        }
        let first = post(&world, &path, &headers).await;
        // A person may see what these answer to a form.
        let is_seen = ["slack", "twilio"].contains(&scheme.about.name);
        let expected = if is_seen { 200 } else { 202 };
        assert_eq!(first.status, expected, "{name}: {}", first.text());
        let again = post(&world, &path, &headers).await;
        assert_eq!(again.header("idempotency-replayed"), Some("true"), "{name}");
        let records = world.records(&uid).await;
        assert_eq!(records.len(), 1, "{name}");
        let kept = format!("{:?}", records[0].event.headers);
        assert!(!kept.contains(secret), "{name}: {kept}");
        for header in scheme.headers(&entry).filter(|header| !header.stored) {
            assert!(!kept.contains(&*header.name), "{name}: {kept}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn basic_asks_for_the_password_and_counts_only_wrong_ones() {
    let world = World::new().await;
    let (_, path, _) = endpoint(&world, scheme("basic")).await;
    let asked = post(&world, &path, &[]).await;
    asked.is_problem(401);
    assert_eq!(
        asked.header("www-authenticate"),
        Some(r#"Basic realm="webhook""#)
    );
    let wrong = [("authorization".to_owned(), "Basic YTpi".to_owned())];
    post(&world, &path, &wrong).await.is_problem(401);
    assert_eq!(world.counter("gateway_rejected_total", "unauthorized"), 1);

    let (_, path, _) = endpoint(&world, scheme("github")).await;
    let refused = post(&world, &path, &[]).await;
    assert_eq!(refused.header("www-authenticate"), Some("Webhook"));
}

#[tokio::test(flavor = "multi_thread")]
async fn envelope_errors_reveal_no_tenant() {
    let world = World::new().await;
    let scheme = scheme("zen");
    let (_, path, _) = endpoint(&world, scheme).await;
    let good = signed(&world, scheme, &path, "delivery-1-of-the-test");
    let changed = |name: &str, to: &str| {
        let mut headers = good.clone();
        let header = headers.iter_mut().find(|(known, _)| known == name);
        header.unwrap().1 = to.to_owned();
        headers
    };
    for (name, to, status) in [
        ("x-zen-contract-version", "v2", 400),
        ("x-request-id", "1", 400),
        ("x-tenant-id", "other", 401),
        ("x-zen-nonce", "short", 401),
        ("x-signature", &"0".repeat(64), 401),
    ] {
        let answer = post(&world, &path, &changed(name, to)).await;
        answer.is_problem(status);
    }
    // The sender has the key, and signs for the namespace that its URL names.
    let auth = json!({ "zen": { "secretRef": { "name": "zen" }, "tenant": "somebody" } });
    let webhook = json!({ "auth": [auth], "contentTypes": [FORM, "application/json"] });
    world.serve("tenant", webhook).await;
    let path = "/hooks/team/tenant";
    let headers = signed(&world, scheme, path, "delivery-2-of-the-test");
    post(&world, path, &headers).await.is_problem(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn re_signed_event_is_observed_once() {
    let world = World::new().await;
    world.engine().await;
    let scheme = scheme("zen");
    let (uid, path, _) = endpoint(&world, scheme).await;
    let send = async |nonce: &str, name: &str| {
        let mut headers = signed(&world, scheme, &path, nonce);
        headers.push(("X-Idempotency-Key".to_owned(), name.to_owned()));
        post(&world, &path, &headers).await
    };
    let first = send("nonce-1-of-the-test", "order-7").await;
    assert_eq!(first.json()["id"], "event/order-7", "{first:?}");
    let again = send("nonce-2-of-the-test", "order-7").await;
    assert_eq!(again.status, 202);
    assert_eq!(again.header("location"), first.header("location"));
    until("one of them is known", || {
        let tally = world.tally(&uid);
        (tally.observed, tally.deduplicated) == (1, 1)
    })
    .await;
    // The name isn't signed: whoever changes it has the same delivery.
    let captured = send("nonce-1-of-the-test", "order-8").await;
    assert!(captured.is_replay());
    assert_eq!(captured.json()["id"], "event/order-7");
    send("nonce-3-of-the-test", "a b").await.is_problem(400);
}

/// Creates an Ingestor that answers the `handshake` (test request) of this webhook provider, and returns its path.
async fn serve_handshake(world: &World, handshake: &str, auth: Value) -> String {
    let name = handshake.to_ascii_lowercase();
    let webhook = json!({ "auth": [auth], "handshake": handshake });
    world.serve(&name, webhook).await;
    format!("/hooks/team/{name}")
}

#[tokio::test(flavor = "multi_thread")]
async fn handshakes_leave_no_event() {
    let world = World::new().await;
    let path = serve_handshake(&world, "meta", github()["auth"][0].clone()).await;
    let query = "?hub.mode=subscribe&hub.verify_token=x&hub.challenge=1158201444";
    let challenge = |path: &str| request("GET", &format!("{path}{query}"), &[], b"");
    let answer = world.raw(&challenge(&path)).await;
    assert_eq!((answer.status, &*answer.text()), (200, "1158201444"));
    // Where nobody asked for it, a question is a request like any other.
    world.github().await;
    world.raw(&challenge(GITHUB)).await.is_problem(405);
    // This one is a POST, and is answered before the checks of media type and signature.
    let path = serve_handshake(&world, "microsoftGraph", github()["auth"][0].clone()).await;
    let path = format!("{path}?validationToken=Validation%3A+a");
    let text = [("Content-Type", "text/plain")];
    let answer = world.raw(&request("POST", &path, &text, b"")).await;
    assert_eq!((answer.status, &*answer.text()), (200, "Validation: a"));
    assert_eq!(world.counter("gateway_requests_total", "handshake"), 2);
    assert_eq!(world.counter("gateway_requests_total", "accepted"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn handshake_is_fresh_by_either_clock() {
    // The API server's clock is an hour behind the machine's, which is right.
    let clock = FleetClock::new(Arc::new(SystemClock));
    clock.set(3_600_000);
    let world = World::with_clock(Arc::new(clock), loopback()).await;
    let auth = json!({ "slack": { "secretRef": { "name": "hook" } } });
    let path = serve_handshake(&world, "slack", auth).await;
    let body = r#"{"type":"url_verification","challenge":"3eZbrw1a"}"#;
    let answer = post_v0(&world, &path, SLACK, SECRET, body).await;
    let challenge = json!({ "challenge": "3eZbrw1a" });
    assert_eq!((answer.status, answer.json()), (200, challenge));
    let forged = post_v0(&world, &path, SLACK, "another secret", body).await;
    forged.is_problem(401);
}

#[tokio::test(flavor = "multi_thread")]
async fn signed_handshakes_need_the_key() {
    let world = World::new().await;
    let zoom = json!({ "hmac": {
        "secretRef": { "name": "hook" }, "header": "x-zm-signature", "prefix": "v0=",
        "template": "v0:{timestamp}:{body}", "timestampHeader": "x-zm-request-timestamp",
    } });
    let path = serve_handshake(&world, "zoom", zoom).await;
    let body = r#"{"event":"endpoint.url_validation","payload":{"plainToken":"qgg8vlvZRS6U"}}"#;
    let answer = post_v0(&world, &path, ZOOM, SECRET, body).await;
    let encrypted = sign(SECRET, b"qgg8vlvZRS6U").replace("sha256=", "");
    let tokens = json!({ "plainToken": "qgg8vlvZRS6U", "encryptedToken": encrypted });
    assert_eq!((answer.status, answer.json()), (200, tokens));
    let forged = post_v0(&world, &path, ZOOM, "another secret", body).await;
    forged.is_problem(401);
    let path = serve_handshake(&world, "github", github()["auth"][0].clone()).await;
    let ping = [("X-GitHub-Event", "ping")];
    assert_eq!(world.post_signed(&path, &ping, b"{}").await.status, 200);
    assert_eq!(world.counter("gateway_requests_total", "accepted"), 0);
}
