use std::time::Duration;

use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use super::*;
use crate::roles::dev::sample::{ensure_namespace, install_crds};
use ops::metrics;

fn map(version: u64, epochs: &Value) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ShardMap",
        "metadata": { "name": "zen-fabric", "namespace": "zen-system" },
        "spec": {
            "term": 1, "version": version, "leader": "core-0#1", "buckets": 1024,
            "members": [{ "name": "core-0", "incarnation": 1, "weight": 100, "state": "Active" }],
            "assignments": [{ "owner": "core-0#1", "epochs": epochs }],
        },
    })
}

async fn create(api: &Api<DynamicObject>, version: u64) {
    let map = map(version, &json!({ "1": "0-1023" }));
    let map = serde_json::from_value(map).unwrap();
    api.create(&PostParams::default(), &map).await.unwrap();
}

#[tokio::test]
async fn follows_recreated_map_and_counts_rejections() {
    let tasks = Tasks::new();
    let server = embedded::Server::in_memory(Arc::new(SystemClock), &tasks);
    let client = server.client();
    install_crds(&client).await.unwrap();
    ensure_namespace(&client, "zen-system").await.unwrap();
    let registry = Registry::new();
    let fleet = config::Fleet::default();
    let mut newest = start_watch(client.clone(), &fleet, &registry, &tasks).unwrap();
    let kind = ApiResource::erase::<ShardMap>(&());
    let maps: Api<DynamicObject> = Api::namespaced_with(client, "zen-system", &kind);
    let is_counted = || {
        let text = String::from_utf8(metrics::text(&registry).unwrap()).unwrap();
        text.contains("shard_map_refused_total{reason=\"unreadable\"} 1")
    };
    let version = |newest: &MapWatch| newest.borrow().as_ref().map(|map| map.version);

    create(&maps, 5).await;
    newest.wait_for(Option::is_some).await.unwrap();
    let gone = DeleteParams::default();
    maps.delete("zen-fabric", &gone).await.unwrap();
    // As from a backup of an earlier day: another object, with a lower version.
    create(&maps, 3).await;
    let restored = newest.wait_for(|map| map.as_ref().is_some_and(|map| map.version == 3));
    drop(restored.await.unwrap());

    // A bucket twice: the schema can't see that.
    let invalid = Patch::Merge(map(6, &json!({ "1": "0-1023", "2": "7" })));
    let params = PatchParams::default();
    maps.patch("zen-fabric", &params, &invalid).await.unwrap();
    let counting = async {
        while !is_counted() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let counted = tokio::time::timeout(Duration::from_secs(60), counting);
    counted.await.expect("the rejection is counted");
    assert_eq!(version(&newest), Some(3));

    maps.delete("zen-fabric", &gone).await.unwrap();
    create(&maps, 1_029).await;
    let made = newest.wait_for(|map| map.as_ref().is_some_and(|map| map.version == 1_029));
    drop(made.await.unwrap());
    tasks.token().cancel();
}
