//! Tests that each field of an Ingestor's `webhook` changes the gateway's behavior as documented.

use reports::facts::IngestorState;
use serde_json::json;

use super::world::{BODY, World, request};

#[tokio::test(flavor = "multi_thread")]
async fn methods_are_those_that_are_served() {
    let world = World::new().await;
    let webhook = json!({ "auth": [{ "none": {} }], "methods": ["PUT", "PATCH"] });
    world.serve("a", webhook).await;
    for (method, status) in [("PUT", 202), ("PATCH", 202), ("POST", 405)] {
        let request = request(method, "/hooks/team/a", &[], BODY);
        let answer = world.raw(&request).await;
        assert_eq!(answer.status, status, "{method}");
        let allow = (status == 405).then_some("PUT, PATCH");
        assert_eq!(answer.header("allow"), allow);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_header_names_the_delivery() {
    let world = World::new().await;
    let webhook = json!({
        "auth": [{ "none": {} }], "idempotency": { "header": "X-Delivery" },
    });
    let uid = world.serve("a", webhook).await;
    for (delivery, key, replayed) in [
        ("one", "k1", None),
        ("one", "k2", Some("true")),
        ("two", "k1", None),
    ] {
        let headers = [("X-Delivery", delivery), ("Idempotency-Key", key)];
        let answer = world.post("/hooks/team/a", &headers, BODY).await;
        assert_eq!(answer.status, 202);
        assert_eq!(answer.json()["id"], format!("header/{delivery}"));
        assert_eq!(answer.header("idempotency-replayed"), replayed);
    }
    assert_eq!(world.tally(&uid).requests, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_key_selects_one_value() {
    let world = World::new().await;
    // As `openssl rand -hex 20` makes them.
    let ours = "6f1d0a9c4be27358e0c9b1a4d2f7863e5a0c9d41";
    let other = "c03b7e5f9a1264d8b7e0f3c5a98d12467be90f3a";
    world
        .secret("two", &[("ours", ours), ("other", other)])
        .await;
    let with = |reference| json!({ "auth": [{ "github": { "secretRef": reference } }] });
    let status = async |secret: &str| world.post_with_secret(secret).await.status;
    let named = with(json!({ "name": "two", "key": "ours" }));
    world.serve("github", named).await;
    assert_eq!((status(ours).await, status(other).await), (202, 401));
    let all = with(json!({ "name": "two" }));
    let is_served = |facts: &IngestorState| facts.generation == Some(2);
    world.ingestor("github", all, is_served).await;
    assert_eq!((status(ours).await, status(other).await), (202, 202));
}
