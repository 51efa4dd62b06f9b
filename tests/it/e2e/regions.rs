//! Tests two regions, each a `zen-fabric dev` process with its own API, from the view of senders and operators. One
//! region is drained, and then one is lost.

mod drills;

mod failover;

use std::{fs, path::Path};

use api::{Ingestor, Observation, annotations::EVENT_ID};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::{dev::Dev, process::closed_port};
use crate::{
    command::{Output, zen_fabric},
    common::{
        api::{ApiExt as _, ingestor_manifest},
        assert_contains, create, eventually, found, namespace,
        web::Sender,
    },
};

const SECRET: &str = "0123456789abcdef";

async fn start(dir: &Path, region: &str) -> Dev {
    let file = format!("--regions={}", dir.join("regions.yaml").display());
    let region_flag = format!("--region={region}");
    let flags = ["--replicas=1", "--region-port=0", &file, &region_flag];
    Dev::start_with(&dir.join(region), &flags).await
}

async fn start_both(dir: &Path) -> (Dev, Dev) {
    // The file is read again once their addresses are known.
    let nobody = closed_port();
    write_addresses(dir, [&nobody, &nobody]);
    let eu = start(dir, "eu").await;
    let us = start(dir, "us").await;
    let at = |dev: &Dev| dev.ready.regions.clone().unwrap();
    write_addresses(dir, [&at(&eu), &at(&us)]);
    (eu, us)
}

/// Writes the regions file, which has the addresses of both regions.
fn write_addresses(dir: &Path, addresses: [&str; 2]) {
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
    let auth = json!({ "github": { "secretRef": { "name": "hook" } } });
    let spec = json!({
        "placement": { "regions": ["eu", "us"] }, "source": { "webhook": { "auth": [auth] } },
    });
    let object = ingestor_manifest("payments", "github", spec);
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
    let url = format!("{}/hooks/payments/github", to.ready.gateway);
    eventually("the event is accepted", async || {
        let answer = Sender::new().push(&url, SECRET, id, r#"{"n":1}"#).await;
        answer.is_ok_and(|answer| answer.status == 202)
    })
    .await;
}

/// Waits until the region has an Observation of the event.
async fn until_observed(at: &Dev, id: &str) {
    let all: Api<Observation> = Api::namespaced(at.client().await, "payments");
    let wanted = format!("github/{id}");
    found(&format!("{id} has its Observation there"), async || {
        let items = all.items().await;
        let ids = items.iter().map(|item| item.annotations().get(EVENT_ID));
        ids.flatten().any(|id| *id == wanted).then_some(())
    })
    .await;
}

/// Waits until the output of `zen-fabric region status` contains `wanted`.
async fn until_status_has(at: &Dev, dir: &Path, wanted: &str) {
    let line = format!("region status --data-dir {}", dir.display());
    found(wanted, async || {
        let Output { out, err, .. } = zen_fabric(&line).await;
        assert_eq!(err, "", "{}", at.output());
        let out = out.split_whitespace().collect::<Vec<_>>().join(" ");
        out.contains(wanted).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_fail_over_to_next_region() {
    let dir = tempfile::tempdir().unwrap();
    let path = |region: &str| dir.path().join(region);
    let (eu, us) = start_both(dir.path()).await;
    apply(&eu).await;
    apply(&us).await;
    until_status_has(&us, &path("us"), "eu yes").await;
    until_status_has(&eu, &path("eu"), "us yes").await;
    send(&us, "first").await;
    until_observed(&eu, "first").await;
    let search = "history list --ingestor demo/github --data-dir";
    let searched = zen_fabric(&format!("{search} {}", path("us").display())).await;
    searched.complains(0, "its events may be stored in eu");

    let drained = eu.run("region drain", "").await.ok();
    assert_contains(&drained, "no events are left of the 1 Ingestors");
    // The sample has no other region.
    assert_contains(&drained, "demo/github");
    until_status_has(&us, &path("us"), "eu no: it is drained").await;
    send(&eu, "drained").await;
    until_observed(&us, "drained").await;
    eu.run("region undrain", "").await.ok();
    until_status_has(&us, &path("us"), "eu yes").await;
    send(&us, "back").await;
    until_observed(&eu, "back").await;

    let drill = format!(
        "drill --kind=region --regions=eu,us --calm=1s --output=json \
         --events-namespace=payments --other-kubeconfig {}",
        us.ready.kubeconfig.display()
    );
    let out = eu.run(&drill, "").await.ok();
    let report: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(report["kind"], "region");
    assert_eq!(report["forwarding"]["lost"], 0, "{out}");
    assert!(report["forwarding"]["acknowledged"].as_u64() > Some(0));
    for part in ["before", "during", "after"] {
        assert!(report[part]["accepted"].as_u64() > Some(0), "{part}: {out}");
    }

    eu.kill();
    send(&us, "lost").await;
    until_observed(&us, "lost").await;
    until_status_has(&us, &path("us"), "eu no: it doesn't answer").await;
}
