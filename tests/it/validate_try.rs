//! Tests `zen-fabric validate --try`, which shows what files would do before they are applied.

use cluster::samples;
use serde_json::{Value, json};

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
alertmanager-z0ctm1rwx5rvrmgrw5mg  [critical] alert_firing: Deployment web
github-z0ctm1rwx5rvrmgrw5mg  [high] alert_firing: Deployment front
RemediationRule shop/old-certificate takes 2 of 3
alertmanager-z0ctm1rwx5rvrmgrw5mg  [critical] alert_firing: Deployment web  Deployment/web
alertmanager-z0ctm1rwx5rvrmgrw5mg  [low] alert_firing: Deployment db  Deployment/db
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
    let broken = sample("destinations/slack").replace("  when:", "  minSeverity: loud\n  when:");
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

#[tokio::test]
async fn shows_the_request_that_a_destination_would_get() {
    let files = Files::new();
    let sample = crate::common::root().join("examples/destinations/oauth2.yaml");
    let try_invoice = async |id: &str| {
        let invoice = json!({ "id": id, "amount_paid": 900, "currency": "eur" });
        let event = json!({ "type": "invoice.paid", "data": { "object": invoice } });
        try_out(
            sample.to_str().unwrap(),
            &files.write("event.json", event.to_string()),
        )
        .await
    };
    let shown = try_invoice("in_1").await;
    for line in [
        "#   PUT https://ledger.example.com/v1/invoices/in_1\n",
        "#   authorization: <token of oauth2>\n",
        "#\n#   {\"amount\":900,\"currency\":\"eur\"}\n",
    ] {
        shown.prints(0, line);
    }
    try_invoice("..").await.prints(
        0,
        "ledger would get no request: spec.http.path failed: segment 2",
    );
}

/// Returns the files of an Ingestor `shop/in` whose Observations have the payload's `name`, and of further objects.
fn manifests(files: &Files, spec: Value, more: &[(&str, Value)]) -> String {
    let mut ingestor = ingestor_manifest("shop", "in", spec);
    ingestor["spec"]["normalize"]["details"] = json!({ "name": { "expression": "body.?name" } });
    let object = |(kind, spec): &(&str, Value)| {
        let name = spec
            .as_object()
            .unwrap()
            .keys()
            .next_back()
            .unwrap()
            .to_lowercase();
        let metadata = json!({ "name": name, "namespace": "shop" });
        json!({ "apiVersion": "zen.watcher.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
    };
    let all: Vec<_> = more.iter().map(object).chain([ingestor]).collect();
    files.write(
        "all.json",
        json!({ "apiVersion": "v1", "kind": "List", "items": all }).to_string(),
    )
}

fn names(output: &str) -> Vec<String> {
    let observations: Vec<Value> = serde_saphyr::from_multiple(output).unwrap();
    let name = |it: &Value| it["spec"]["details"]["name"].as_str().unwrap().to_owned();
    observations.iter().map(name).collect()
}

#[tokio::test]
async fn payloads_and_captures_are_told_apart() {
    let files = Files::new();
    let ingestor = manifests(&files, json!({}), &[]);
    let delivery = |name| json!({ "headers": { "content-type": "application/json" }, "body": { "name": name } });
    let head = "POST /hooks/shop/in HTTP/1.1\r\nhost: a.test\r\n";
    let mut gzip = flate2::write::GzEncoder::new(
        format!("{head}content-encoding: gzip\r\n\r\n").into_bytes(),
        Default::default(),
    );
    std::io::Write::write_all(&mut gzip, br#"{"name":"a"}"#).unwrap();
    let chunks = "transfer-encoding: chunked\r\n\r\n8\r\n{\"name\":\r\n4\r\n\"a\"}\r\n0\r\n\r\n";
    for (input, expected) in [
        (r#"{"name":"a"}"#.into(), &["a"][..]),
        (r#"{"name":"a","body":"text"}"#.into(), &["a"]),
        (r#"{"name":"a","apiVersion":"v1"}"#.into(), &["a"]),
        (
            r#"{"name":"a","apiVersion":"a.test/v1","kind":"Report"}"#.into(),
            &["a"],
        ),
        (r#"{"name":"a"} {"name":"a"}"#.into(), &["a", "a"]),
        (
            json!([delivery("a"), delivery("b")])
                .to_string()
                .into_bytes(),
            &["a", "b"],
        ),
        (format!("{head}{chunks}").into_bytes(), &["a"]),
        (gzip.finish().unwrap(), &["a"]),
    ] {
        let output = try_out(&ingestor, &files.write("input", input)).await.ok();
        assert_eq!(names(&output), expected, "{output}");
    }
    for (input, why) in [
        ("", "has no payload"),
        (
            r#"{"apiVersion":"v1","kind":"List","items":[]}"#,
            "has no payload",
        ),
        (r#"{"name":"#, "begins like JSON and is none"),
    ] {
        try_out(&ingestor, &files.write("input", input))
            .await
            .fails(2, why);
    }
    let empty = files.write("empty.yaml", "# nothing\n");
    zen_fabric(&format!("validate {empty}"))
        .await
        .prints(2, "has no objects");
}

#[tokio::test]
async fn selectors_and_namespace_choose_the_objects() {
    let files = Files::new();
    let informer = json!({
        "version": "v1", "resource": "events", "fieldSelector": "type=Warning", "labelSelector": "team in (shop)",
    });
    let ingestor = manifests(
        &files,
        json!({ "source": { "webhook": null, "informer": informer } }),
        &[],
    );
    let event = |name, kind, team, namespace| {
        let metadata = json!({ "namespace": namespace, "labels": { "team": team } });
        json!({ "apiVersion": "v1", "kind": "Event", "metadata": metadata, "type": kind, "name": name }).to_string()
    };
    let events = [
        event("followed", "Warning", "shop", "shop"),
        event("normal", "Normal", "shop", "shop"),
        event("unlabelled", "Warning", "billing", "shop"),
        event("elsewhere", "Warning", "shop", "billing"),
    ];
    let tried = try_out(&ingestor, &files.write("events", events.join("\n"))).await;
    tried.prints(0, "follows 1 of 4 objects");
    assert_eq!(names(&tried.out), ["followed"]);
}

#[tokio::test]
async fn duplicates_are_dropped_unless_an_alert_changes() {
    let files = Files::new();
    let spec = json!({
        "dedup": { "strategy": "fingerprint", "fields": ["details.name"] },
        "normalize": { "ended": { "expression": "body.ended" } },
    });
    let ingestor = manifests(&files, spec, &[]);
    let events = [
        ("a", false),
        ("a", false),
        ("b", false),
        ("a", true),
        ("a", false),
    ];
    let events = events.map(|(name, ended)| json!({ "name": name, "ended": ended }).to_string());
    let tried = try_out(&ingestor, &files.write("events", events.join("\n"))).await;
    tried.prints(0, "finds duplicates in 1 of 5 events");
    assert_eq!(names(&tried.out), ["a", "b", "a", "a"]);
}

#[tokio::test]
async fn bodies_keys_and_variables_are_shown() {
    let files = Files::new();
    let rule = json!({
        "match": { "ingestor": "in" }, "target": { "apiVersion": "batch/v1", "kind": "CronJob", "name": { "value": "scan" } },
        "action": { "run": { "env": { "NAME": "event.details.name" }, "debounce": { "key": "[event.details.name, 1]" } } }, "approval": "Automatic",
    });
    let objects = [
        (
            "Destination",
            json!({ "webhook": { "url": "https://a.test", "body": "{'text': event.details.name}" } }),
        ),
        (
            "Destination",
            json!({ "pagerDuty": { "secretRef": { "name": "a" }, "key": "event.details.name" } }),
        ),
        ("RemediationRule", rule),
    ];
    let all = manifests(&files, json!({}), &objects);
    let payloads = files.write("payloads", r#"{"name":"a"} {}"#);
    let tried = try_out(&all, &payloads).await;
    // The output is a sample again.
    let again = try_out(&all, &files.write("made.yaml", &tried.out)).await;
    for part in [
        "Destination shop/webhook sends 1 of 2",
        r#"  body: {"text":"a"}"#,
        "Destination shop/pagerduty sends 2 of 2",
        r#"  key: "a""#,
        "`pagerDuty.key` failed",
        "RemediationRule shop/target takes 1 of 2",
        r#"  env.NAME: "a""#,
        r#"  debounce.key: ["a",1]"#,
        "it starts no Job: action.run.env.NAME",
    ] {
        tried.prints(0, part);
        again.prints(0, part);
    }
    let json = try_out(&all, &format!("{payloads} -o json")).await.ok();
    let json: Value = serde_json::from_str(&json).unwrap();
    assert_eq!(
        json["trial"]["reactions"][0]["matches"][0]["values"]["body"]["text"],
        "a"
    );
}

#[tokio::test]
async fn equal_heartbeats_are_warned_of() {
    let files = Files::new();
    let webhook = json!({ "idempotency": { "byContent": true } });
    let ingestor = manifests(
        &files,
        json!({ "silentAfter": "7d", "source": { "webhook": webhook } }),
        &[],
    );
    let output = zen_fabric(&format!("validate {ingestor}")).await;
    output.prints(0, "a sender of equal heartbeats is reported as silent");
}

/// Returns an Ingestor that splits the list `events`, and makes an Observation of each entry.
fn splitting_ingestor() -> String {
    let split = json!({ "at": "/events", "ignore": ["attempt"] });
    let event_type = json!({ "value": null, "expression": "body.events[0].type" });
    let spec = json!({
        "source": { "webhook": { "split": split, "idempotency": { "byContent": true } } },
        "normalize": { "eventType": event_type },
    });
    ingestor_manifest("shop", "mail", spec).to_string()
}

#[tokio::test]
async fn each_entry_of_a_batch_is_tried_once() {
    let files = Files::new();
    let ingestor = files.write("mail.json", splitting_ingestor());
    let batches = r#"
        {"events":[{"type":"sent","attempt":0},{"type":"opened","attempt":0},{}]}
        {"events":[{"attempt":1,"type":"opened"},{"type":"bounced","attempt":0}]}"#;
    let tried = try_out(&ingestor, &files.write("batches.json", batches)).await;
    tried.prints(0, "finds duplicates in 1 and fails on 1 of 5 events");
    tried.prints(0, "# entry 3 of 3, field/entry-");
    let observations: Vec<Value> = serde_saphyr::from_multiple(&tried.out).unwrap();
    let types = Vec::from_iter(observations.iter().map(|it| &it["spec"]["eventType"]));
    assert_eq!(types, ["sent", "opened", "bounced"]);
}

#[tokio::test]
async fn a_batch_that_was_stored_whole_is_split_by_the_tried_manifest() {
    let files = Files::new();
    let stored = json!({
        "id": "log/1", "ingestor": "shop/mail", "gateway": "local", "eventId": "a", "bytes": 46,
        "acceptedAt": "2026-01-01T00:00:00Z", "headers": [["content-type", "application/json"]], "query": "",
        "body": r#"{"events":[{"type":"sent"},{"type":"opened"}]}"#,
    });
    let ingestor = files.write("mail.json", splitting_ingestor());
    let tried = try_out(&ingestor, &files.write("events.jsonl", stored.to_string())).await;
    assert_eq!(tried.ok().matches("kind: Observation").count(), 2);
}

#[tokio::test]
async fn a_trial_refuses_too_many_entries_and_keeps_an_empty_list_whole() {
    let files = Files::new();
    let ingestor = files.write("mail.json", splitting_ingestor());
    for (count, part) in [(10_001, "10000"), (0, "normalize.eventType")] {
        let batch = json!({ "events": vec![0; count] }).to_string();
        let tried = try_out(&ingestor, &files.write("batch.json", batch)).await;
        tried.prints(0, "fails on 1 of 1 event\n");
        tried.prints(0, part);
    }
}
