//! Tests the gateway against known vulnerabilities of similar webhook receivers. `docs/dev/vulnerabilities.md` has the table.

use std::time::Duration;

use base::time::{Clock as _, SystemClock};
use serde_json::{Value, json};
use verify::SCHEMES;

use super::{
    http2::{self, Sender},
    keys::{self, Key},
    raw_http2::{CONTINUATION, END_HEADERS, END_STREAM, HEADERS, RST_STREAM, RawHttp2, header},
    schemes,
    world::{BODY, GITHUB, World, loopback},
};

/// The gateway refuses a signature of which only the beginning is right. In CVE-2024-21491, that passed for the whole.
#[tokio::test(flavor = "multi_thread")]
async fn truncated_signature_is_refused() {
    let world = World::new().await;
    let own = SCHEMES.iter().filter(|it| schemes::has_keys_in_secret(it));
    for scheme in own.filter(|scheme| scheme.about.secret.is_some()) {
        let (_, path, entry) = schemes::endpoint(&world, scheme).await;
        let good = schemes::signed(&world, scheme, &path, "delivery-1-of-the-test");
        let hidden = scheme.headers(&entry).filter(|header| !header.stored);
        for hidden in hidden {
            let place = good.iter().position(|(name, _)| *name == hidden.name);
            let Some(place) = place else {
                continue;
            };
            let whole = good[place].1.len();
            // Without its padding, base64 says the same.
            let padded = good[place].1.ends_with('=');
            for length in [whole - 1, whole - 2, whole - 4, whole / 2, 8, 3, 0] {
                if padded && length == whole - 1 {
                    continue;
                }
                let mut cut = good.clone();
                cut[place].1.truncate(length);
                let answer = schemes::post(&world, &path, &cut).await;
                let name = scheme.about.name;
                let what = format!("{name}: {} of {length} characters", hidden.name);
                assert!(matches!(answer.status, 400 | 401), "{what}: {answer:?}");
            }
        }
        let answer = schemes::post(&world, &path, &good).await;
        // Slack and Twilio want 200.
        assert!(matches!(answer.status, 200 | 202), "{}", scheme.about.name);
    }
}

/// Creates a webhook endpoint that accepts tokens only with these claims.
async fn serve_tokens(world: &World, key: &Key, claims: &Value) {
    keys::config_map(world, &keys::jwks(&[key])).await;
    let source = json!({ "keys": { "configMapRef": { "name": "keys" } }, "claims": claims });
    let webhook = keys::webhook(&source);
    world.serve("token", webhook).await;
}

/// The gateway refuses a token of another account of the same issuer. In CVE-2026-40109, the token of any account
/// of a large issuer opened the endpoint.
#[tokio::test(flavor = "multi_thread")]
async fn foreign_account_is_refused() {
    let (world, key) = (World::new().await, Key::new("a"));
    let claims = json!([{ "name": "email", "values": ["push@ours.example.test"] }]);
    serve_tokens(&world, &key, &claims).await;
    for (more, status) in [
        (json!({ "email": "push@ours.example.test" }), 202),
        (json!({ "email": "push@theirs.example.test" }), 401),
        (json!({ "email": { "push@ours.example.test": 1 } }), 401),
        (json!({}), 401),
    ] {
        let answer = keys::send(&world, &key.token(&more)).await;
        assert_eq!(answer.status, status, "{more}");
    }
}

/// The gateway refuses a token whose expiry or other time is no number. In CVE-2026-25537, such a time counted as
/// absent.
#[tokio::test(flavor = "multi_thread")]
async fn non_numeric_time_is_refused() {
    let (world, key) = (World::new().await, Key::new("a"));
    serve_tokens(&world, &key, &json!([])).await;
    let later = SystemClock.now().0 / 1_000 + 300;
    let text = later.to_string();
    assert_eq!(keys::send(&world, &key.token(&json!({}))).await.status, 202);
    for wrong in [
        json!(text),
        json!([later]),
        json!(true),
        json!({}),
        json!(null),
    ] {
        for claim in ["exp", "nbf"] {
            let token = key.token(&json!({ claim: wrong }));
            let answer = keys::send(&world, &token).await;
            assert_eq!(answer.status, 401, "{claim}: {wrong}");
        }
    }
}

/// The gateway disconnects a client that opens HTTP/2 streams and resets them at once. In CVE-2023-44487, that cost
/// the server more than the client.
#[tokio::test(flavor = "multi_thread")]
async fn rapid_reset_is_disconnected() {
    let mut options = loopback();
    // A ping without an answer ends the connection after this time, too.
    options.limits.body_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let mut other = Sender::connect(&world).await;
    let post = header(GITHUB);
    let cancel = 8_u32.to_be_bytes();
    let resets = |count: u32| {
        let streams = (0..count).map(|n| 2 * n + 1);
        let frames = streams.flat_map(|stream| {
            [
                (HEADERS, END_HEADERS, stream, &post[..]),
                (RST_STREAM, 0, stream, &cancel[..]),
            ]
        });
        frames.collect::<Vec<_>>()
    };
    // A few are a sender's right.
    let mut few = RawHttp2::connect(&world).await;
    few.write(&resets(5)).await.unwrap();
    few.post(101, GITHUB).await;
    few.frame(|frame| frame.kind == HEADERS && frame.stream == 101)
        .await;
    let mut many = RawHttp2::connect(&world).await;
    drop(many.write(&resets(5_000)).await);
    many.closed().await;
    let answer = other.send(http2::delivery("d", BODY)).await;
    assert_eq!(answer.status, 202);
}

/// The gateway ends a connection whose HTTP/2 header goes on in ever more frames. In CVE-2024-27316, the server
/// kept them all in memory.
#[tokio::test(flavor = "multi_thread")]
async fn continuation_flood_is_cut_off() {
    let mut options = loopback();
    // Time alone is not what ends it.
    options.limits.header_timeout = Duration::from_hours(1);
    options.limits.idle_timeout = Duration::from_hours(1);
    let (world, _) = World::with_github(options).await;
    let post = header(GITHUB);
    // A field `x` of 120 bytes, without compression, as often as a frame has room for it.
    let field = [&[0, 1, b'x', 120][..], &[b'v'; 120]].concat();
    let piece = field.repeat(132);

    let mut few = RawHttp2::connect(&world).await;
    let pieces = [
        (HEADERS, END_STREAM, 1, &post[..]),
        (CONTINUATION, 0, 1, &field[..]),
        (CONTINUATION, END_HEADERS, 1, &field[..]),
    ];
    few.write(&pieces).await.unwrap();
    few.frame(|frame| frame.kind == HEADERS && frame.stream == 1)
        .await;

    let mut many = RawHttp2::connect(&world).await;
    many.write(&pieces[..1]).await.unwrap();
    let mut sent = 0;
    let more = [(CONTINUATION, 0, 1, &piece[..])];
    while many.write(&more).await.is_ok() {
        sent += piece.len();
        // Far more than sockets hold.
        assert!(sent < 64 << 20, "the gateway reads on");
    }
    many.closed().await;
    world.until_metric("gateway_connections", 1).await;
}
