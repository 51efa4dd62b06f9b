//! Tests that the gateway stores a repeated delivery only once, and that a sender can wait for the Observation with
//! `Prefer: wait`.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::json;
use sha2::Sha256;
use zen_fabric::{
    journal::{Ended, Record},
    ops::time::{Clock as _, SystemClock},
};

use super::world::{GITHUB, SECRET, World, sign};
use crate::common::{
    assert_contains,
    journal::{fetch_all, observed, subscribe_all},
};

const BODY: &[u8] = br#"{"n":1}"#;
const OTHER: &[u8] = br#"{"n":2}"#;

#[tokio::test(flavor = "multi_thread")]
async fn repeat_is_stored_once() {
    let world = World::new().await;
    let uid = world.github().await;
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
async fn concurrent_repeats_are_stored_once() {
    let world = World::new().await;
    let uid = world.github().await;
    let all = futures::future::join_all((0..32).map(|_| world.deliver("same", BODY))).await;
    assert!(all.iter().all(|answer| answer.status == 202));
    let fresh = all.iter().filter(|answer| !answer.is_replay());
    assert_eq!(fresh.count(), 1);
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn signed_id_beats_header() {
    let world = World::new().await;
    let key = STANDARD.encode(b"a key of twenty-four bytes");
    world
        .secret("standard", &[("key", &format!("whsec_{key}"))])
        .await;
    let webhook = json!({ "auth": [
        { "standardWebhooks": { "secretRef": { "name": "standard" } } },
        { "github": { "secretRef": { "name": "hook" } } },
    ] });
    let uid = world.serve("both", webhook).await;
    let now = SystemClock.now().0 / 1_000;
    let mut mac = Hmac::<Sha256>::new_from_slice(b"a key of twenty-four bytes").unwrap();
    mac.update(format!("msg_1.{now}.").as_bytes());
    mac.update(BODY);
    let signature = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
    let now = now.to_string();
    let signed = |key| {
        [
            ("webhook-id", "msg_1"),
            ("webhook-timestamp", now.as_str()),
            ("webhook-signature", signature.as_str()),
            ("Idempotency-Key", key),
        ]
    };
    let hub = sign(SECRET, BODY);
    let burning = [("X-Hub-Signature-256", &*hub), ("Idempotency-Key", "msg_1")];
    let burnt = world.post("/hooks/team/both", &burning, OTHER).await;
    burnt.is_problem(401);
    let burnt = world.post("/hooks/team/both", &burning, BODY).await;
    assert_eq!(burnt.json()["id"], "header/msg_1");

    let first = world.post("/hooks/team/both", &signed("one"), BODY).await;
    assert!(!first.is_replay());
    assert_eq!(first.json()["id"], "standardWebhooks/msg_1");
    let again = world.post("/hooks/team/both", &signed("two"), BODY).await;
    assert!(again.is_replay());
    assert_eq!(world.tally(&uid).requests, 2);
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
    let world = World::new().await;
    let uid = world.github().await;
    let headers = [("X-GitHub-Delivery", "w-1"), ("Prefer", "wait=10")];
    let subscription = subscribe_all(&*world.journal).await;
    let commit = async {
        let ready = subscription.ready().await.unwrap();
        assert_eq!(ready, [uid.clone()]);
        let records = fetch_all(&subscription, &uid).await;
        let end = |record: &Record| Ended {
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
    let world = World::new().await;
    world.github().await;
    let headers = [("Prefer", "wait=1")];
    let answer = world.post_signed(GITHUB, &headers, BODY).await;
    assert_eq!(answer.status, 202);
    assert_eq!(answer.header("preference-applied"), Some("wait=1"));
}
