//! Tests `zen-fabric dev` with a store.

use std::{fs, path::Path, time::Duration};

use api::Ingestor;
use cluster::store::ENVIRONMENT;
use serde_json::{Value, json};

use super::{
    fleet::{REQUIRE, offer_until_stored},
    service::{NAMESPACE, ORDERED, PLAIN, Service, offer},
    shared_store,
};
use crate::{
    command::zen_fabric,
    common::{api::ingestor_manifest, create, eventually, found, namespace},
    e2e::dev::Dev,
};

/// The history's last 2 s may be lost with a gateway.
const HISTORY_LAG: Duration = Duration::from_secs(3);

/// Waits until a command on the data directory lists so many items, and returns their ids.
async fn until_listed(command: &str, data: &Path, count: usize) -> Vec<Value> {
    let line = format!("{command} --json --data-dir {}", data.display());
    found(command, async || {
        let listed = zen_fabric(&line).await.ok();
        let id = |line: &str| serde_json::from_str::<Value>(line).unwrap()["id"].take();
        let ids: Vec<_> = listed.lines().map(id).collect();
        (ids.len() == count).then_some(ids)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn events_dead_letters_and_history_survive_a_kill_and_a_deleted_cache() {
    let (store, dir) = (shared_store().await, tempfile::tempdir().unwrap());
    let (link, data) = (store.link().await.unwrap(), dir.path().join("data"));
    let start = async || {
        let flags = store.flags(&link, "dev");
        Dev::start_as(&data, |it| it.arg(REQUIRE).args(flags).envs(ENVIRONMENT)).await
    };
    let dev = start().await;
    let client = dev.client().await;
    namespace(&client, NAMESPACE).await;
    let service = Service::start(&client).await;
    service.go_down();
    // No event has this field, so each becomes a dead letter.
    let spec = json!({
        "normalize": { "severity": { "value": null, "expression": "body.level" } },
        "output": { "keepFor": "1h" },
    });
    create::<Ingestor>(
        &client,
        NAMESPACE,
        ingestor_manifest(NAMESPACE, "kept", spec),
    )
    .await;
    let ingestors = kube::Api::<Ingestor>::namespaced(client, NAMESPACE);
    eventually("the history begins", async || {
        let status = ingestors.get("kept").await.unwrap().status;
        status.and_then(|status| status.history?.since).is_some()
    })
    .await;

    let events = [
        (ORDERED, 1),
        (ORDERED, 2),
        (ORDERED, 3),
        ("kept", 4),
        ("kept", 5),
    ];
    for (ingestor, number) in events {
        assert_eq!(
            offer_until_stored(&dev.ready.gateway, ingestor, number)
                .await
                .status,
            202
        );
    }
    let history = format!("history list --ingestor {NAMESPACE}/kept");
    let letters = until_listed("events list", &data, 2).await;
    let kept = until_listed(&history, &data, 2).await;
    tokio::time::sleep(HISTORY_LAG).await;
    assert_eq!(
        offer_until_stored(&dev.ready.gateway, ORDERED, 6)
            .await
            .status,
        202
    );

    dev.kill();
    fs::remove_dir_all(data.join("store")).unwrap();
    service.come_back();
    let mut dev = start().await;
    service.gets_in_order(&[1, 2, 3, 6]).await;
    assert_eq!(until_listed("events list", &data, 2).await, letters);
    assert_eq!(until_listed(&history, &data, 2).await, kept);
    assert!(
        offer_until_stored(&dev.ready.gateway, ORDERED, 6)
            .await
            .is_replay()
    );
    dev.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_change_fails_in_an_outage_and_holds_up_no_other_command() {
    let (store, dir) = (shared_store().await, tempfile::tempdir().unwrap());
    let (link, data) = (store.link().await.unwrap(), dir.path().join("data"));
    let flags = store.flags(&link, "commands");
    let mut dev = Dev::start_as(&data, |it| {
        it.args(["--replicas=1", REQUIRE])
            .args(flags)
            .envs(ENVIRONMENT)
    })
    .await;
    let client = dev.client().await;
    namespace(&client, NAMESPACE).await;
    let service = Service::start(&client).await;
    service.go_down();
    eventually("an event is accepted", async || {
        offer(&dev.ready.gateway, PLAIN, 1).await.status == 202
    })
    .await;
    let run = async |line: &str| {
        zen_fabric(&format!(
            "{line} -n {NAMESPACE} --data-dir {}",
            data.display()
        ))
        .await
    };

    link.silence();
    run("cancel --all --yes")
        .await
        .complains(1, "may take effect when the store is back");
    assert!(run("get events --waiting").await.ok().contains(PLAIN));
    run("cancel --all --yes")
        .await
        .complains(1, "nothing was changed");
    link.mend();
    eventually("the first change takes effect", async || {
        run("get events --failed").await.out.contains(PLAIN)
    })
    .await;
    dev.stop().await;
}
