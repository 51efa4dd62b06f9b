//! Runs `get`, `describe` and `retry` for a subscriber, as a user who has one RoleBinding.

use serde_json::{Value, json};

use super::{
    network::RECEIVER,
    world::{World, id_of, json_lines, mark},
};
use crate::common::{api::ingestor_manifest, found};

fn apply_destination(world: &World, namespace: &str, spec: Value) {
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": "teams", "namespace": namespace }, "spec": spec,
    });
    world.apply(&destination.to_string());
}

fn apply_ingestor(world: &World, namespace: &str, name: &str, source: Value) {
    let output = json!({ "keepFor": "1h", "destinations": [{ "name": "teams" }] });
    let spec = json!({ "source": source, "normalize": null, "output": output });
    world.apply(&ingestor_manifest(namespace, name, spec).to_string());
}

fn service_at(path: &str) -> Value {
    json!({ "http": { "url": format!("http://{RECEIVER}:8080/{path}"), "giveUpOn": [404] } })
}

async fn listed(world: &World, user: &str, what: &str) -> Vec<Value> {
    let line = format!("get events -o json {what}");
    json_lines(&world.run(user, &line).await.out)
}

pub(super) async fn a_subscriber_sees_and_retries_only_its_own_events(world: &World) {
    world.create_namespace("platform");
    let subscribers = json!({ "subscribers": { "namespaces": ["shop", "bank"] } });
    apply_destination(world, "platform", subscribers);
    apply_ingestor(world, "platform", "hook", json!({}));
    for team in ["shop", "bank"] {
        apply_destination(world, team, service_at("unknown"));
        let subscription = json!({ "namespace": "platform", "destination": "teams" });
        let source = json!({ "webhook": null, "subscription": subscription });
        apply_ingestor(world, team, "shared", source);
    }
    let first_failed = async |user, team| {
        // No core runs, so no status says from when the subscriber gets events.
        found("the team has a dead letter", async || {
            world.post(0, "platform", "0").await;
            let failed = listed(
                world,
                user,
                &format!("-n {team} --ingestor shared --failed"),
            )
            .await;
            failed.first().map(id_of)
        })
        .await
    };
    let of_bank = first_failed("banker", "bank").await;
    let own = first_failed("token-resend", "shop").await;
    let of_publisher = id_of(&listed(world, "admin", "-n platform").await[0]);

    let as_team = async |line: String| world.run("token-resend", &line).await;
    let described = as_team(format!("describe event {own} -n shop")).await.ok();
    assert!(described.contains(&mark("platform")) && !described.contains("bank"));
    for (namespace, id) in [("platform", of_publisher), ("bank", of_bank)] {
        let listing = as_team(format!("get events -n {namespace}")).await;
        listing.fails(1, "ask its admin for a RoleBinding");
        let described = as_team(format!("describe event {id} -n shop")).await;
        described.fails(1, "found no event");
    }

    world.received.lock().unwrap().clear();
    apply_destination(world, "shop", service_at("in"));
    let arrived = found("the retried event arrives", async || {
        as_team(format!("retry {own} -n shop --yes")).await;
        world.received.lock().unwrap().first().cloned()
    })
    .await;
    assert!(arrived.contains(&mark("platform")));
}
