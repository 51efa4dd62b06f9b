//! Tests that the gateway stores a repeated delivery only once, and that a sender can wait for the Observation with
//! `Prefer: wait`.

use base::Record;
use journal::EventOutcome;
use serde_json::json;

use super::world::{GITHUB, World, loopback};
use crate::common::{
    assert_contains,
    journal::{fetch_all, observed, subscribe_all},
};

const BODY: &[u8] = br#"{"n":1}"#;
const OTHER: &[u8] = br#"{"n":2}"#;

#[tokio::test(flavor = "multi_thread")]
async fn repeat_is_stored_once() {
    let (world, uid) = World::with_github(loopback()).await;
    let first = world.deliver("d-1", BODY).await;
    let second = world.deliver("d-1", BODY).await;
    assert_eq!((first.status, second.status), (202, 202));
    assert_eq!(first.json(), second.json());
    assert_eq!(first.header("location"), second.header("location"));
    assert!(!first.is_replay());
    assert!(second.is_replay());
    let key = [("Idempotency-Key", "k")];
    let named = world.post_signed(GITHUB, &key, BODY).await;
    assert_eq!(named.status, 202);
    let conflict = world.post_signed(GITHUB, &key, OTHER).await;
    conflict.is_problem(409);
    assert_eq!(world.tally(&uid).requests, 2);
    assert_eq!(world.counter("gateway_requests_total", "replayed"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_bodies_are_one_delivery() {
    let world = World::new().await;
    let webhook = json!({ "auth": [{ "none": {} }], "idempotency": { "byContent": true } });
    let uid = world.serve("content", webhook).await;
    let path = "/hooks/team/content";
    for (body, replayed) in [(BODY, None), (BODY, Some("true")), (OTHER, None)] {
        let answer = world.post(path, &[], body).await;
        assert_eq!(answer.header("idempotency-replayed"), replayed);
    }
    assert_eq!(world.tally(&uid).requests, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn waiter_gets_the_observation() {
    let (world, uid) = World::with_github(loopback()).await;
    let headers = [("X-GitHub-Delivery", "w-1"), ("Prefer", "wait=10")];
    let subscription = subscribe_all(&*world.journal).await;
    let commit = async {
        let ready = subscription.ready().await.unwrap();
        assert_eq!(ready, [uid.clone()]);
        let records = fetch_all(&subscription, &uid).await;
        let end = |record: &Record| EventOutcome {
            observation: Some("github-xyz".into()),
            ..observed(record.id)
        };
        let ends = records.iter().map(end).collect();
        subscription.commit(&uid, ends).await.unwrap();
    };
    let (answer, ()) = tokio::join!(world.post_signed(GITHUB, &headers, BODY), commit);
    assert_eq!(answer.status, 201, "{answer:?}");
    assert_eq!(answer.header("preference-applied"), Some("wait=10"));
    assert_contains(answer.header("location").unwrap(), "/observations/github-");

    let replayed = world.post_signed(GITHUB, &headers, BODY).await;
    assert_eq!(replayed.status, 201);
    assert!(replayed.is_replay());
}

#[tokio::test(flavor = "multi_thread")]
async fn wait_ends_as_accepted() {
    let (world, _) = World::with_github(loopback()).await;
    let headers = [("Prefer", "wait=1")];
    let answer = world.post_signed(GITHUB, &headers, BODY).await;
    assert_eq!(answer.status, 202);
    assert_eq!(answer.header("preference-applied"), Some("wait=1"));
}
