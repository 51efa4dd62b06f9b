//! Tests that the gateway keeps nothing of requests that have ended, however they ended.

use std::time::Duration;

use endpoint::limits::Quota;
use tokio::io::AsyncWriteExt as _;

use super::{
    bad_requests::{cases, serve_strict},
    http2::{self, Sender},
    world::{BODY, GITHUB, World, loopback, signed},
};
use crate::common::until;

/// Returns the gateway's metrics that could grow with the number of requests: bodies, connections, waiting senders,
/// failing addresses.
fn levels(world: &World) -> [u64; 4] {
    [
        "gateway_bodies_bytes",
        "gateway_connections",
        "gateway_waiting",
        "gateway_failing_addresses",
    ]
    .map(|name| world.metric(name))
}

/// Sends requests to the gateway that end before their answer: broken off, reset or invalid.
async fn misbehave(world: &World, round: usize) {
    let id = format!("waits-{round}");
    let headers = [("X-GitHub-Delivery", id.as_str()), ("Prefer", "wait=1")];
    let whole = signed(GITHUB, &headers, BODY);
    for bytes in [
        &whole[..],
        &whole[..whole.len() - 1],
        &whole[..40],
        b"NONSENSE\r\n\r\n",
    ] {
        for resets in [false, true] {
            let mut stream = world.connect().await;
            stream.write_all(bytes).await.unwrap();
            if resets {
                stream.set_zero_linger().unwrap();
            }
        }
    }
    let mut sender = Sender::connect(world).await;
    let broken_off = sender.send(http2::delivery(&format!("off-{round}"), BODY));
    drop(tokio::time::timeout(Duration::from_millis(1), broken_off).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn ended_requests_leave_nothing() {
    let mut options = loopback();
    options.limits.body_timeout = Duration::from_millis(500);
    // Else the last rounds would only meet the limit of failing requests.
    options.limits.address = Quota::new(1_000_000, 1_000_000);
    let world = World::with_options(options).await;
    serve_strict(&world).await;
    assert_eq!(levels(&world), [0; 4]);
    for round in 0..12 {
        let mut sender = Sender::connect(&world).await;
        for case in cases() {
            world.raw(&case.http1()).await;
            if let Some(request) = case.http2() {
                sender.send(request).await;
            }
        }
        misbehave(&world, round).await;
        let id = format!("fine-{round}");
        assert_eq!(world.deliver(&id, BODY).await.status, 202);
    }
    // One address has failed, however often; it is forgotten when it owes nothing.
    until("nothing is left", || {
        let [bodies, connections, waiting, failing] = levels(&world);
        (bodies, connections, waiting) == (0, 0, 0) && failing <= 1
    })
    .await;
}
