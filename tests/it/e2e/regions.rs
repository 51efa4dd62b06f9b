//! Tests two regions, each a `zen-fabric dev` process with its own API, from the view of senders and operators. One
//! region is drained, and then one is lost.

use std::{fs, path::Path};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _, api::ListParams};
use serde_json::json;
use zen_fabric::api::{Ingestor, Observation, annotations::EVENT_ID};

use super::dev::{Dev, Sender, found};
use crate::{
    command::zen_fabric,
    common::{create, namespace},
};

const SECRET: &str = "0123456789abcdef";

async fn start(dir: &Path, region: &str) -> Dev {
    let file = format!("--regions={}", dir.join("regions.yaml").display());
    let region_flag = format!("--region={region}");
    let flags = ["--replicas=1", "--region-port=0", &file, &region_flag];
    Dev::start_with(&dir.join(region), &flags).await
}

/// Writes the regions file, which has the addresses of both regions.
fn name(dir: &Path, addresses: [&str; 2]) {
    let lines = ["eu", "us"].into_iter().zip(addresses);
    let lines = lines.map(|(region, at)| {
        format!("{region}: {{ address: '{at}', ca: {region}/region/tls.crt }}\n")
    });
    fs::write(dir.join("regions.yaml"), lines.collect::<String>()).unwrap();
}

/// Creates the objects that are the same in every region, such as the Ingestor.
async fn apply(dev: &Dev) {
    let client = dev.client().await;
    namespace(&client, "payments").await;
    let secret = json!({ "metadata": { "name": "hook" }, "stringData": { "secret": SECRET } });
    create::<Secret>(&client, "payments", secret).await;
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "github" },
        "spec": {
            "placement": { "regions": ["eu", "us"] },
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "hook" } } }] } },
            "normalize": {
                "category": { "value": "operations" }, "severity": { "value": "info" },
                "eventType": { "value": "test" },
            },
        },
    });
    create::<Ingestor>(&client, "payments", object).await;
    let ingestors = Api::namespaced(client, "payments");
    found("the Ingestor is served", async || {
        let now: Ingestor = ingestors.get("github").await.ok()?;
        now.status?.endpoint
    })
    .await;
}

/// Sends an event to a region until it is accepted, since the webhook endpoint may not be ready yet.
async fn send(to: &Dev, id: &str) {
    let (sender, url) = (
        Sender::new(),
        format!("{}/hooks/payments/github", to.ready.gateway),
    );
    found("the event is accepted", async || {
        let body = r#"{"n":1}"#.into();
        let answer = sender.github(&url, SECRET, "push", id, body).await.ok()?;
        (answer.status == 202).then_some(())
    })
    .await;
}

/// Waits until the region has an Observation of the event.
async fn seen(at: &Dev, id: &str) {
    let all: Api<Observation> = Api::namespaced(at.client().await, "payments");
    let wanted = format!("github/{id}");
    found(&format!("{id} has its Observation there"), async || {
        let all = all.list(&ListParams::default()).await.ok()?;
        let ids = all.items.iter().map(|one| one.annotations().get(EVENT_ID));
        ids.flatten().any(|id| *id == wanted).then_some(())
    })
    .await;
}

/// Waits until the output of `zen-fabric region status` contains `wanted`.
async fn status(at: &Dev, dir: &Path, wanted: &str) {
    let args = ["region", "status", "--data-dir", dir.to_str().unwrap()];
    found(wanted, async || {
        let (_, out, err) = zen_fabric(&args, &[], "").await;
        assert_eq!(err, "", "{}", at.output());
        let out = out.split_whitespace().collect::<Vec<_>>().join(" ");
        out.contains(wanted).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_go_to_the_next_region_while_one_is_drained_or_lost() {
    let dir = tempfile::tempdir().unwrap();
    let path = |region: &str| dir.path().join(region);
    // The file is read again once their addresses are known.
    name(dir.path(), ["127.0.0.1:1", "127.0.0.1:1"]);
    let eu = start(dir.path(), "eu").await;
    let us = start(dir.path(), "us").await;
    let at = |dev: &Dev| dev.ready.regions.clone().unwrap();
    name(dir.path(), [&at(&eu), &at(&us)]);
    apply(&eu).await;
    apply(&us).await;
    status(&us, &path("us"), "eu yes").await;
    status(&eu, &path("eu"), "us yes").await;
    send(&us, "first").await;
    seen(&eu, "first").await;

    let kubeconfig = eu.ready.kubeconfig.to_str().unwrap();
    let region = async |what: &str| {
        let args = ["region", what, "--kubeconfig", kubeconfig];
        let (exit, out, err) = zen_fabric(&args, &[], "").await;
        assert_eq!(exit, 0, "{out}{err}");
        out
    };
    let drained = region("drain").await;
    assert!(
        drained.contains("no events are left of the 1 Ingestors"),
        "{drained}"
    );
    assert!(
        drained.contains("demo/github"),
        "the sample has no other region: {drained}"
    );
    status(&us, &path("us"), "eu no: it is drained").await;
    send(&eu, "drained").await;
    seen(&us, "drained").await;
    region("undrain").await;
    status(&us, &path("us"), "eu yes").await;
    send(&us, "back").await;
    seen(&eu, "back").await;

    let other = us.ready.kubeconfig.to_str().unwrap();
    let flags = [
        "drill",
        "--kind=region",
        "--regions=eu,us",
        "--calm=1s",
        "--output=json",
    ];
    let places = ["--kubeconfig", kubeconfig, "--other-kubeconfig", other];
    let args = [&flags[..], &places, &["--events-namespace=payments"]].concat();
    let (exit, out, err) = zen_fabric(&args, &[], "").await;
    assert_eq!(exit, 0, "{out}{err}");
    let report: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(report["kind"], "region");
    for part in ["before", "during", "after"] {
        assert!(report[part]["accepted"].as_u64() > Some(0), "{part}: {out}");
    }

    eu.kill();
    send(&us, "lost").await;
    seen(&us, "lost").await;
    status(&us, &path("us"), "eu no: it doesn't answer").await;
}
