//! Tests an Ingestor that watches objects, on a real API server with the shipped roles. If a right is missing, the
//! Ingestor's condition names it and says how to grant it, and the watch then works.

use std::collections::BTreeSet;

use cluster::RealCluster;
use serde_json::{Value, json};

use crate::{
    bench::{Bench, config_map, text},
    identities::{apply, install_with_roles},
    webhook::Fabric,
};

fn follower() -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "metadata": { "name": "follower" },
        "spec": {
            "source": { "informer": {
                "version": "v1", "resource": "configmaps", "labelSelector": "follow=yes",
            } },
            "normalize": {
                "category": { "value": "operations" }, "severity": { "value": "info" },
                "eventType": { "value": "config_changed" },
                "details": { "kind": { "expression": "body.kind" } },
            },
        },
    })
}

/// Waits until the condition `Ready` of the Ingestor at `path` has this reason, and returns its message.
async fn wait_for_ready_reason(t: &Bench, path: &str, reason: &str) -> String {
    t.eventually("the condition says so", async || {
        let ingestor = t.get(path).await.ok();
        let conditions = ingestor["status"]["conditions"].as_array()?;
        let ready = conditions.iter().find(|item| item["type"] == "Ready")?;
        (ready["reason"] == reason).then(|| text(&ready["message"]))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn condition_grants_missing_right() {
    // The engine would write into the statuses of other tests' Ingestors.
    let cluster = RealCluster::start().await.unwrap();
    let t = &install_with_roles(&cluster).await;
    let fabric = Fabric::start(&cluster).await;
    t.post(&t.zen("ingestors"), &follower()).await.created();

    let path = format!("{}/follower", t.zen("ingestors"));
    let grant = wait_for_ready_reason(t, &path, "Forbidden").await;
    assert!(grant.starts_with(&format!("# {}/zen-source may not list", t.namespace)));
    apply(t, &grant, None).await;
    wait_for_ready_reason(t, &path, "AsExpected").await;
    t.eventually("the source has begun", async || {
        let ingestor = t.get(&path).await.ok();
        ingestor["status"]["source"]["version"].as_str().map(drop)
    })
    .await;
    let mut expected = BTreeSet::new();
    for (name, label) in [("a", "yes"), ("b", "no"), ("c", "yes")] {
        let mut object = config_map(name);
        object["metadata"]["labels"] = json!({ "follow": label });
        let made = t.post(&t.core("configmaps"), &object).await.created();
        if label == "yes" {
            let metadata = &made["metadata"];
            let (uid, version) = (text(&metadata["uid"]), text(&metadata["resourceVersion"]));
            expected.insert(format!("object/{uid}/{version}"));
        }
    }
    t.eventually("both are observed, and nothing else", async || {
        let all = t.get(&t.zen("observations")).await.ok();
        let all = all["items"].as_array()?.iter();
        let ours = all.filter(|item| item["spec"]["source"] == "follower");
        let ids = ours.map(|item| {
            assert_eq!(item["spec"]["details"]["kind"], "ConfigMap");
            text(&item["metadata"]["annotations"]["zen.io/event-id"])
        });
        (ids.collect::<BTreeSet<_>>() == expected).then_some(())
    })
    .await;
    fabric.stop().await;
}
