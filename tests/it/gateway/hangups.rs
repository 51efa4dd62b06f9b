//! Tests webhook senders that close the connection before the journal has stored their event.

use base::IngestorUid;
use futures::{FutureExt as _, future::BoxFuture};

use super::{
    http2::{Sender, delivery},
    stalling_disk::{Stalled, StallingDisk},
    world::{BODY, World, loopback},
};
use crate::common::{soon, web::Answer};

/// Starts a gateway whose journal hangs: it writes no event to disk, and so the gateway answers no sender. The
/// journal works again when the test drops the returned `Stalled`.
async fn stalled() -> (World, IngestorUid, StallingDisk, Stalled) {
    let disk = StallingDisk::default();
    let world = World::with_disk(disk.disk(), loopback()).await;
    let uid = world.github().await;
    let stalled = disk.stall();
    (world, uid, disk, stalled)
}

/// Sends an event, waits until the gateway has read its body, and returns the future answer, which the journal
/// still delays. `nth` is the event's number in the test, counted from 1: the gateway has read this event when it
/// has read the bytes of `nth` bodies.
async fn send_until_read<'a>(
    world: &World,
    sender: &'a mut Sender,
    id: &str,
    nth: u64,
) -> BoxFuture<'a, Answer> {
    let mut answering = sender.send(delivery(id, BODY)).boxed();
    let read = nth * BODY.len() as u64;
    tokio::select! {
        answer = &mut answering => panic!("answered before it is durable: {answer:?}"),
        () = world.until_metric("gateway_body_bytes_total", read) => {}
    }
    answering
}

#[tokio::test(flavor = "multi_thread")]
async fn hangup_is_counted_once() {
    let (world, uid, _, held) = stalled().await;
    let mut sender = Sender::connect(&world).await;
    for n in 1..=20 {
        drop(send_until_read(&world, &mut sender, &n.to_string(), n).await);
        world.until_metric("gateway_hung_up_total", n).await;
    }
    drop(held);
    assert_eq!(sender.send(delivery("last", BODY)).await.status, 202);
    world.until_requests("accepted", 21).await;
    assert_eq!(world.tally(&uid).requests, 21);
    assert_eq!(world.counter("gateway_requests_total", "replayed"), 0);
    assert_eq!(world.metric("gateway_rejected_total"), 0);
    // An event that was accepted in the sender's absence is remembered as any other.
    assert!(sender.send(delivery("7", BODY)).await.is_replay());
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_gets_replay_after_hangup() {
    let (world, uid, _, held) = stalled().await;
    let (mut first, mut second) = (Sender::connect(&world).await, Sender::connect(&world).await);
    let answering = send_until_read(&world, &mut first, "same", 1).await;
    let waiting = send_until_read(&world, &mut second, "same", 2).await;
    drop(answering);
    world.until_metric("gateway_hung_up_total", 1).await;
    drop(held);
    let answer = waiting.await;
    assert_eq!(answer.status, 202);
    assert!(answer.is_replay());
    world.until_requests("accepted", 1).await;
    world.until_requests("replayed", 1).await;
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_append_is_no_replay() {
    for hangs_up in [false, true] {
        let (world, uid, disk, held) = stalled().await;
        let (mut first, mut second) =
            (Sender::connect(&world).await, Sender::connect(&world).await);
        let answering = send_until_read(&world, &mut first, "same", 1).await;
        let waiting = send_until_read(&world, &mut second, "same", 2).await;
        let mut answering = Some(answering);
        if hangs_up {
            answering = None;
            world.until_metric("gateway_hung_up_total", 1).await;
        }
        disk.fail_once();
        drop(held);
        if let Some(answering) = answering {
            answering.await.is_problem(503);
        }
        // The journal may be at work again, or not yet: either way, what failed was not stored, and
        // this is no replay of it.
        let answer = waiting.await;
        assert_eq!(answer.header("idempotency-replayed"), None, "{answer:?}");
        let mut third = Sender::connect(&world).await;
        let mut accepted = answer;
        let trying = async {
            while accepted.status == 503 {
                accepted = third.send(delivery("same", BODY)).await;
            }
        };
        soon("the journal works again", trying).await;
        assert_eq!(accepted.status, 202, "{accepted:?}");
        assert!(!accepted.is_replay());
        assert_eq!(world.tally(&uid).requests, 1);
        assert!(third.send(delivery("same", BODY)).await.is_replay());
    }
}
