//! Tests `zen-fabric validate --try`, which shows what files would do before they are applied.

use serde_json::{Value, json};
use zen_fabric::testing::samples;

use crate::{
    command::{Files, Output, zen_fabric},
    common::api::ingestor_manifest,
};

async fn try_out(manifests: &str, input: &str) -> Output {
    zen_fabric(&format!("validate {manifests} --try {input}")).await
}

fn sample(name: &str) -> String {
    samples::text(&format!("examples/{name}.yaml"))
}

#[tokio::test]
async fn capture_becomes_observation() {
    let files = Files::new();
    let ingestor = files.write("github.yaml", sample("github"));
    let event = samples::event("github");
    let line = |(name, value): (_, _)| format!("{name}: {value}\r\n");
    let headers: String = event.headers.clone().into_iter().map(line).collect();
    let body = String::from_utf8(event.body().to_vec()).unwrap();
    let request = |path: &str| format!("POST {path} HTTP/1.1\r\n{headers}\r\n{body}");
    let capture = files.write("push.http", request("/hooks/demo/github"));
    let Output { code, out, err } = try_out(&ingestor, &capture).await;
    assert_eq!((code, &*err), (0, "1 valid, 0 invalid\n"));
    let observation: Value = serde_saphyr::from_str(&out).unwrap();
    let golden: Vec<Value> =
        serde_saphyr::from_str(&samples::text("tests/data/events/github.golden.yaml")).unwrap();
    let mut expected = golden[0]["spec"].clone();
    // The capture doesn't say when it was sent.
    expected["detectedAt"] = "1970-01-01T00:00:00Z".into();
    assert_eq!(observation["spec"], expected);

    let elsewhere = files.write("other.http", request("/hooks/demo/other"));
    assert_eq!(try_out(&ingestor, &elsewhere).await.ok(), "");
}

fn observation(name: &str, severity: &str, resource: &str) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": { "name": format!("{name}-z0ctm1rwx5rvrmgrw5mg"), "namespace": "shop" },
        "spec": {
            "source": name, "category": "operations", "severity": severity, "eventType": "alert_firing",
            "detectedAt": "2026-12-21T00:00:00Z", "resource": { "kind": "Deployment", "name": resource },
            "details": { "alertname": "ServedCertificateExpired", "labels": { "deployment": resource } },
        },
    })
}

#[tokio::test]
async fn destinations_and_rules_show_matches() {
    let files = Files::new();
    let destination = sample("destinations/slack").replace("namespace: demo", "namespace: shop");
    let both = format!("{destination}---\n{}", sample("remediation/rule"));
    let both = files.write("both.yaml", &both);
    let observed = json!({ "apiVersion": "v1", "kind": "List", "items": [
        observation("alertmanager", "critical", "web"), observation("alertmanager", "low", "db"),
        observation("github", "high", "front"),
    ] });
    let expected = "\
Destination shop/oncall sends 2 of 3
alertmanager-z0ctm1rwx5rvrmgrw5mg  [critical] alert_firing: web
github-z0ctm1rwx5rvrmgrw5mg  [high] alert_firing: front
RemediationRule shop/old-certificate takes 2 of 3
alertmanager-z0ctm1rwx5rvrmgrw5mg  [critical] alert_firing: web  Deployment/web
alertmanager-z0ctm1rwx5rvrmgrw5mg  [low] alert_firing: db  Deployment/db
";
    // As `kubectl get --output` prints them.
    let json = files.write(
        "observed.json",
        serde_json::to_string_pretty(&observed).unwrap(),
    );
    let yaml = files.write("observed.yaml", serde_saphyr::to_string(&observed).unwrap());
    for observed in [json, yaml] {
        assert_eq!(try_out(&both, &observed).await.ok(), expected);
    }
}

#[tokio::test]
async fn objects_reach_their_ingestors() {
    let files = Files::new();
    let ingestor = files.write("rollouts.yaml", sample("cluster/failed-rollouts"));
    let deployment = samples::event("cluster/failed-rollouts").body();
    let observed = files.write("observed.json", deployment);
    let tried = try_out(&ingestor, &observed).await;
    tried.prints(0, "eventType: rollout_failed");
}

#[tokio::test]
async fn heading_says_what_an_ingestor_loses() {
    let files = Files::new();
    let spec = json!({
        "explode": "body.items", "filters": [{ "name": "some", "keepIf": "item != ''" }],
        "normalize": { "details": { "text": { "expression": "item" } } },
    });
    let ingestor = files.write("in.json", ingestor_manifest("demo", "in", spec).to_string());
    for (items, heading) in [
        (json!(["a", "", ""]), "drops 2 of 3 events"),
        (json!([]), "drops 1 of 1 event"),
        (json!(7), "fails on 1 of 1 event"),
        (
            json!(["", "x".repeat(70_000)]),
            "drops 1 and cuts the details of 1 of 2 events",
        ),
    ] {
        let head = "POST /hooks/demo/in HTTP/1.1\r\ncontent-type: application/json";
        let capture = files.write(
            "in.http",
            format!("{head}\r\n\r\n{}", json!({ "items": items })),
        );
        let out = try_out(&ingestor, &capture).await.ok();
        assert_eq!(
            out.lines().next().unwrap(),
            format!("# Ingestor demo/in {heading}")
        );
    }
}

#[tokio::test]
async fn unusable_input_is_reported() {
    let files = Files::new();
    let broken = sample("destinations/slack").replace("minSeverity: high", "minSeverity: loud");
    let broken = files.write("broken.yaml", &broken);
    let observed = files.write("observed.json", observation("a", "high", "b").to_string());
    try_out(&broken, &observed).await.fails(1, "minSeverity");
    let good = files.write("good.yaml", sample("destinations/slack"));
    let text = files.write("notes.txt", "buy milk");
    let no_capture = try_out(&good, &text).await;
    no_capture.complains(2, "notes.txt: the capture has");
    let missing = try_out(&good, "missing.json").await;
    missing.complains(2, "missing.json");
}

#[tokio::test]
async fn forwarded_request_is_not_called_dropped() {
    let files = Files::new();
    let entries = json!([{ "name": "all" }, { "name": "paid", "when": "body.paid" }]);
    let spec = json!({ "normalize": null, "output": { "destinations": entries } });
    let ingestor = files.write(
        "hook.json",
        ingestor_manifest("shop", "hook", spec).to_string(),
    );
    let request =
        "POST /hooks/shop/hook HTTP/1.1\r\ncontent-type: application/json\r\n\r\n{\"paid\":false}";
    let output = try_out(&ingestor, &files.write("request.http", request)).await;
    assert_eq!(
        output.out,
        "# the request is forwarded to the Destination all\n\
         # the Destination paid doesn't get the request: its `when` is false\n"
    );
}
