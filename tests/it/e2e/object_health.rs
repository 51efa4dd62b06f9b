//! Tests that `zen-fabric check`, the page and statuses name the Ingestors, Destinations and rules that don't work.

use std::path::Path;

use api::{Destination, Ingestor, IngestorStatus, RemediationRule};
use cluster::samples;
use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};

use super::dev::{Dev, Sender, found};
use crate::{
    common::{
        api::{ApiExt as _, ingestor_manifest},
        eventually,
    },
    console::Console,
};

/// Waits until the first page has so many failures and warnings, and returns each as `level: title`.
async fn until_page_counts(dev: &Dev, dir: &Path, failures: usize, warnings: usize) -> Vec<String> {
    let console = Console::of_admin_port(&dev.ready.admin, &dir.join("data"));
    let lines = |page: &Value, level: &str| {
        let problems = page["problems"].as_array().unwrap().iter();
        let problems = problems.filter(|it| it["level"] == level);
        Vec::from_iter(problems.map(|it| format!("{level}: {}", it["title"].as_str().unwrap())))
    };
    let has_counts = |page: &Value| {
        ["failure", "warning", "updating"].map(|it| lines(page, it).len())
            == [failures, warnings, 0]
    };
    let page = console.until("/api/problems", None, has_counts).await;
    [lines(&page, "failure"), lines(&page, "warning")].concat()
}

/// Waits until an Ingestor's condition `Ready` is true, with this reason.
async fn until_ready_with(dev: &Dev, name: &str, reason: &str) -> IngestorStatus {
    let ingestors = dev.api::<Ingestor>().await;
    found(reason, async || {
        let status = ingestors.get(name).await.unwrap().status?;
        let ready = status.conditions.iter().find(|it| it.type_ == "Ready")?;
        (ready.status == "True" && ready.reason == reason).then_some(status)
    })
    .await
}

#[tokio::test]
async fn check_and_page_name_what_does_not_work() {
    let (dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let filter = |text: &str| json!({ "filters": [{ "name": "paid", "keepIf": text }] });
    let ingestors = dev.api::<Ingestor>().await;
    ingestors
        .create_from(ingestor_manifest("demo", "orders", filter("body.paid")))
        .await;
    until_ready_with(&dev, "orders", "AsExpected").await;
    until_page_counts(&dev, dir.path(), 0, 0).await;

    ingestors
        .merge_patch("orders", json!({ "spec": filter("body.") }))
        .await;
    until_ready_with(&dev, "orders", "InvalidExpression").await;
    let destinations = dev.api::<Destination>().await;
    let chat = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": "chat" }, "spec": { "slack": { "secretRef": { "name": "none" } } },
    });
    destinations.create_from(chat).await;
    let rule = samples::text("examples/remediation/rule.yaml");
    let rule = serde_saphyr::from_str(&rule.replace("namespace: shop", "namespace: demo"));
    let rules = dev.api::<RemediationRule>().await;
    rules.create_from(rule.unwrap()).await;
    let lines = until_page_counts(&dev, dir.path(), 3, 0).await;
    let expected = [
        "failure: Ingestor demo/orders has a spec that isn't applied",
        "failure: Destination demo/chat isn't ready",
        "failure: RemediationRule demo/old-certificate has a spec that isn't applied",
    ];
    assert_eq!(lines, expected);
    let checked = dev.run("check --timeout=1s", "").await;
    for line in [
        "FAIL  Ingestor demo/orders has a spec that isn't applied: InvalidExpression: filters",
        "FAIL  Destination demo/chat isn't ready: SecretMissing: there is no Secret demo/none",
        "FAIL  RemediationRule demo/old-certificate has a spec that isn't applied: IngestorMissing",
    ] {
        checked.prints(1, line);
    }

    ingestors
        .merge_patch("orders", json!({ "spec": filter("body.paid") }))
        .await;
    destinations
        .merge_patch("chat", json!({ "spec": { "enabled": false } }))
        .await;
    rules.delete_named("old-certificate").await;
    until_page_counts(&dev, dir.path(), 0, 0).await;
    let checked = dev.run("check", "").await;
    checked.prints(0, "all enabled Ingestors, Destinations and rules work");
}

/// Sends a small and a large event to the Ingestor `orders`, and waits until `count` Observations were cut.
async fn send_until_cut(dev: &Dev, count: i64) {
    for size in [100, 81_000] {
        eventually("the event is accepted", async || {
            let request = Request::post(format!("{}/hooks/demo/orders", dev.ready.gateway));
            let request = request.header("content-type", "application/json");
            let body = Full::from(json!({ "note": "x".repeat(size) }).to_string());
            let answer = Sender::new().send(request.body(body).unwrap()).await;
            answer.unwrap().status == 202
        })
        .await;
    }
    let truncated = found("the cut is counted", async || {
        let status = until_ready_with(dev, "orders", "DetailsTruncated").await;
        status.truncated.filter(|it| it.count == count)
    })
    .await;
    let last = dev.observations().await.get(&truncated.last).await.unwrap();
    assert!(last.spec.details.contains_key("zenTruncated"));
}

#[tokio::test]
async fn cut_details_are_counted_across_restarts() {
    let (dir, mut dev) = Dev::fresh(&["--replicas=1"]).await;
    let spec = json!({ "normalize": { "details": { "payload": { "expression": "body" } } } });
    let orders = ingestor_manifest("demo", "orders", spec);
    dev.api::<Ingestor>().await.create_from(orders).await;
    send_until_cut(&dev, 1).await;
    let lines = until_page_counts(&dev, dir.path(), 0, 1).await;
    assert_eq!(lines, ["warning: Ingestor demo/orders is degraded"]);
    let note = "note: Ingestor demo/orders is degraded: DetailsTruncated";
    dev.run("check", "").await.complains(0, note);
    dev.stop().await;
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
    send_until_cut(&dev, 2).await;
}
