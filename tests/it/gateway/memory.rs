//! Tests that the memory for request bodies is bounded, and that the gateway counts each body for as long as it
//! needs the body.

use std::time::Duration;

use gateway::Options;
use tokio::io::AsyncWriteExt as _;

use super::{
    http2::{self, Sender},
    stalling_disk::StallingDisk,
    world::{GITHUB, World, loopback, signed, text_body},
};
use crate::common::until;

/// Maximum size in bytes of one request body: a quarter of the memory that the gateway has for bodies with the
/// options of [`small`].
const BODY_BYTES: usize = 16 * 1_024;

/// Returns options for a gateway that has memory for only four request bodies. A single sender address may use all
/// of it.
fn small() -> Options {
    let mut options = loopback();
    options.limits.body_bytes = BODY_BYTES;
    options.limits.bodies_bytes = 4 * BODY_BYTES;
    options.limits.bodies_bytes_per_address = 4 * BODY_BYTES;
    options
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_holds_no_body() {
    let mut options = small();
    options.limits.wait = Duration::from_hours(1);
    let (world, uid) = World::with_github(options).await;
    let body = text_body(BODY_BYTES);
    let mut waiting = Vec::new();
    // Nobody works on events here: all of them wait.
    for n in 1..=8 {
        let id = n.to_string();
        let headers = [("X-GitHub-Delivery", id.as_str()), ("Prefer", "wait=3600")];
        let mut stream = world.connect().await;
        let bytes = signed(GITHUB, &headers, &body);
        stream.write_all(&bytes).await.unwrap();
        waiting.push(stream);
        until("the event is durable", || world.tally(&uid).requests == n).await;
    }
    world.until_metric("gateway_waiting", 8).await;
    world.until_metric("gateway_bodies_bytes", 0).await;
    assert_eq!(waiting.len(), 8, "none of them has hung up");
}

#[tokio::test(flavor = "multi_thread")]
async fn body_counts_until_durable() {
    let disk = StallingDisk::default();
    let world = World::with_disk(disk.disk(), small()).await;
    let uid = world.github().await;
    let body = text_body(BODY_BYTES);
    let mut sender = Sender::connect(&world).await;
    let stalled = disk.stall();
    for n in 1..=4_u64 {
        let mut request = Box::pin(sender.send(http2::delivery(&n.to_string(), &body)));
        let read = 16_384 * n;
        tokio::select! {
            answer = &mut request => panic!("{answer:?}"),
            () = world.until_metric("gateway_body_bytes_total", read) => {}
        }
        drop(request);
        world.until_metric("gateway_hung_up_total", n).await;
    }
    let refused = sender.send(http2::delivery("5", &body)).await;
    refused.is_problem(503);
    assert_eq!(refused.json()["title"], "Overloaded");
    drop(stalled);
    until("all are durable", || world.tally(&uid).requests == 4).await;
    world.until_metric("gateway_bodies_bytes", 0).await;
    assert_eq!(sender.send(http2::delivery("6", &body)).await.status, 202);
    world.until_requests("accepted", 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_address_has_its_share() {
    let mut options = small();
    options.limits.bodies_bytes_per_address = BODY_BYTES;
    options.trusted_proxies = vec!["127.0.0.0/8".parse().unwrap()];
    let (world, _) = World::with_github(options).await;
    let body = text_body(BODY_BYTES);
    let from = |client| signed(GITHUB, &[("X-Forwarded-For", client)], &body);
    let mut held = world.connect().await;
    let bytes = from("192.0.2.1");
    held.write_all(&bytes[..bytes.len() - 1]).await.unwrap();
    let read = BODY_BYTES as u64 - 1;
    world.until_metric("gateway_bodies_bytes", read).await;
    let refused = world.raw(&from("192.0.2.1")).await;
    refused.is_problem(503);
    assert_eq!(refused.json()["title"], "Overloaded");
    // Addresses share 4,096 places: another one is refused only where it falls on the same place,
    // which two others don't both do.
    let one = world.raw(&from("192.0.2.2")).await;
    let other = world.raw(&from("192.0.2.3")).await;
    assert!(one.status == 202 || other.status == 202, "{other:?}");
}
