//! Tests changes of Secrets and Ingestors while the gateway runs.

use k8s_openapi::api::core::v1::Secret;
use reports::facts::{IngestorState, SecretState::Missing};
use serde_json::json;

use super::world::{BODY, SECRET, World, loopback};
use crate::common::{api::ApiExt as _, eventually, found, until};

#[tokio::test(flavor = "multi_thread")]
async fn secret_rotates_without_restart() {
    let (world, _) = World::with_github(loopback()).await;
    let status = async |secret: &str| world.post_with_secret(secret).await.status;
    let becomes = async |secret: &str, expected: u16| {
        let answers = async || status(secret).await == expected;
        eventually("the change is live", answers).await;
    };
    // As `openssl rand -hex 20` makes them.
    let old = "6f1d0a9c4be27358e0c9b1a4d2f7863e5a0c9d41";
    let new = "c03b7e5f9a1264d8b7e0f3c5a98d12467be90f3a";
    world.secret("hook", &[("old", old)]).await;
    becomes(old, 202).await;
    world.secret("hook", &[("old", old), ("new", new)]).await;
    becomes(new, 202).await;
    assert_eq!(status(old).await, 202);
    world.secret("hook", &[("new", new)]).await;
    becomes(old, 401).await;
    assert_eq!(status(new).await, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_secret_closes_endpoint() {
    let world = World::new().await;
    let webhook = json!({ "auth": [{ "github": { "secretRef": { "name": "later" } } }] });
    let is_missing =
        |facts: &IngestorState| matches!(&facts.secret, Missing { name } if name == "later");
    let uid = world.ingestor("github", webhook, is_missing).await;
    world.deliver("d", BODY).await.is_problem(503);
    world.secret("later", &[("key", "")]).await;
    world.secret("later", &[("key", SECRET)]).await;
    world.facts(&uid, |facts| facts.serving).await;
    assert_eq!(world.deliver("d", BODY).await.status, 202);
    world.api::<Secret>().delete_named("later").await;
    world.facts(&uid, is_missing).await;
    let answer = world.deliver("e", BODY).await;
    answer.is_problem(503);
    assert_eq!(answer.json()["title"], "The endpoint is closed");
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_secret_is_read() {
    let world = World::new().await;
    let names: Vec<String> = (0..10).map(|n| format!("early-{n}")).collect();
    for name in &names {
        world.secret(name, &[("key", SECRET)]).await;
    }
    let webhook =
        |secret: &str| json!({ "auth": [{ "github": { "secretRef": { "name": secret } } }] });
    // One after the other: the tenth comes when one watch of the namespace has listed all Secrets.
    let mut last = None;
    for name in &names {
        last = Some(world.serve(name, webhook(name)).await);
    }
    // Nine other Ingestors stay, and the watch with them. The Secret of the tenth is let go, and read again later.
    let (name, uid) = (&names[9], last.unwrap());
    world.ingestors().delete_named(name).await;
    until("it is gone", || world.gateway.facts().facts(&uid).is_none()).await;
    world.serve(name, webhook(name)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replay_keeps_its_location() {
    let (world, uid) = World::with_github(loopback()).await;
    let first = world.deliver("one", BODY).await;
    let location = first.header("location").unwrap();
    let change = async |spec: serde_json::Value| {
        let before = world.journal.spec_in_force(&uid).unwrap();
        world.edit("github", spec).await;
        let has_changed = || world.journal.spec_in_force(&uid).unwrap() != before;
        until("it is in force", has_changed).await;
    };
    for n in 0..9 {
        change(json!({ "normalize": { "eventType": { "value": format!("test_{n}") } } })).await;
    }
    // Under this spec an Observation's name isn't known beforehand, and the answer to a new event has no `Location`.
    change(json!({ "dedup": { "strategy": "fingerprint", "fields": ["eventType"] } })).await;
    let unnamed = found("the new spec is served", async || {
        let id = uuid::Uuid::new_v4().to_string();
        let answer = world.deliver(&id, BODY).await;
        answer.header("location").is_none().then_some(id)
    })
    .await;
    let restarted = world.another_gateway().await;
    for gateway in [world.address(), restarted.address()] {
        let replay = world.deliver_to(gateway, "one", BODY).await;
        assert!(replay.is_replay());
        assert_eq!(replay.header("location"), Some(location));
        let replay = world.deliver_to(gateway, &unnamed, BODY).await;
        assert!(replay.is_replay());
        assert_eq!(replay.header("location"), None);
    }
}
