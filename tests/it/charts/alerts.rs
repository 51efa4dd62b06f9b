//! Tests the chart's alerts and dashboard with Prometheus' own engine. Each alert fires when it should, and none
//! when all is well. Each has an entry in docs/runbooks.md.

use std::{
    collections::BTreeSet,
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use zen_fabric::testing::provided;

use super::{charts, objects::objects, output_of};
use crate::common::root;

/// Prometheus metrics of healthy gateways and cores, minute by minute. No alert may fire for them. After half an
/// hour a gateway is replaced, and its counters go on under another address, which must not look like new failures.
const WELL: &[&str] = &[
    r#"fleet_leader{pod="core-0"} 1x90"#,
    r#"fleet_leader{pod="core-1"} 0x90"#,
    r#"fleet_buckets{pod="core-0"} 512x90"#,
    r#"fleet_buckets{pod="core-1"} 512x90"#,
    r#"fleet_gate_open{pod="core-0"} 1x90"#,
    r#"engine_due_seconds{pod="core-0"} 2x90"#,
    r#"engine_observations{pod="core-0"} 400+1x90"#,
    r#"engine_observations_limit{pod="core-0"} 2000x90"#,
    r#"journal_live_bytes{pod="gateway-0"} 10x90"#,
    r#"journal_limit_bytes{pod="gateway-0"} 100x90"#,
    r#"journal_available{pod="gateway-0"} 1x90"#,
    r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 2x30 stale"#,
    r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x32 2x57"#,
    r#"events_ended{pod="gateway-0",instance="a",end="dead_lettered"} 7x30 stale"#,
    r#"events_ended{pod="gateway-0",instance="b",end="dead_lettered"} _x32 7x57"#,
    r#"peer_certificate_expires_timestamp_seconds{pod="core-0"} 600000x90"#,
    r#"gateway_certificate_expires_timestamp_seconds{pod="gateway-0"} 0x90"#,
    r#"peer_tls_reloads_total{pod="core-0",outcome="refused"} 1x90"#,
    r#"gateway_tls_reloads_total{pod="gateway-0",outcome="refused"} 0x90"#,
    r#"clock_offset_seconds{pod="core-0"} -1x90"#,
    r#"gateway_single_copies_total{pod="gateway-0"} 7x90"#,
    r#"source_behind_seconds{pod="core-0",exported_namespace="shop",ingestor="a"} 0x90"#,
    r#"source_missed_timestamp_seconds{pod="core-0",ingestor="a",missed="lines"} 1200x90"#,
    r#"source_missed_timestamp_seconds{pod="core-0",ingestor="a",missed="replaced"} 5000x90"#,
    r#"ready{pod="gateway-0",gate="gateway"} 1x90"#,
    r#"ready{pod="gateway-0",gate="journal"} 1x90"#,
    r#"ready{pod="gateway-1",gate="gateway"} 0x90"#,
    // Strangers send more requests than the sender, as many as it, or to an endpoint that has never accepted any.
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 0+9x90"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 5+9x90"#,
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="b"} 0+9x90"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="b"} 0x90"#,
    // Of a sender that seldom comes, two requests were refused.
    r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="c"} 0x50 1x20 2x20"#,
    r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="c"} 3x90"#,
    r#"region_up{pod="gateway-0",region="us"} 0x90"#,
    r#"region_up{pod="gateway-1",region="us"} 1x90"#,
    // Every second request is for an endpoint without a Secret, and four came while a gateway had too much to do.
    r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+9x90"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="closed"} 0+9x90"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0x60 4x30"#,
    r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+96x90"#,
    r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+100x90"#,
];

/// Cases in which an alert must fire: the alert's name, the metrics, and a label with its value that the alert must
/// have. Names of service-level alerts include their time window.
const ILL: &[(&str, &[&str], (&str, &str))] = &[
    // No core tells anything.
    ("ZenFabricNoLeader", &[], ("", "")),
    ("ZenFabricNoGateway", &[], ("", "")),
    // A core is no gateway, and one with a full journal takes no events.
    (
        "ZenFabricNoGateway",
        &[
            r#"ready{pod="core-0",gate="fleet"} 1x5"#,
            r#"ready{pod="gateway-0",gate="gateway"} 1x5"#,
            r#"ready{pod="gateway-0",gate="journal"} 0x5"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricEndpointClosed",
        &[
            r#"engine_closed_endpoint{pod="core-0",exported_namespace="shop",ingestor="a",reason="SecretForbidden"} 1x5"#,
            r#"engine_closed_endpoint{pod="core-1",exported_namespace="shop",ingestor="a",reason="SecretForbidden"} 1x5"#,
        ],
        ("reason", "SecretForbidden"),
    ),
    (
        "ZenFabricEndpointRefuses",
        &[
            r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 0x5 3+3x5"#,
            r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} 1+1x5 6x5"#,
        ],
        ("ingestor", "a"),
    ),
    // Within five minutes nothing, within an hour four requests of a sender that seldom comes.
    (
        "ZenFabricEndpointRefuses",
        &[
            r#"gateway_endpoint_rejected_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} _x10 1x14 2x14 3x14 4x10"#,
            r#"gateway_endpoint_accepted_total{pod="gateway-0",exported_namespace="shop",ingestor="a"} _x10 7x55"#,
        ],
        ("ingestor", "a"),
    ),
    (
        "ZenFabricBucketsWithoutOwner",
        &[r#"fleet_buckets{pod="core-0"} 1023x5"#],
        ("", ""),
    ),
    (
        "ZenFabricGateShut",
        &[r#"fleet_gate_open{pod="core-0"} 0x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricEventsLate",
        &[r#"engine_due_seconds{pod="core-0"} 301x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricGatewayGone",
        &[
            r#"engine_missing_events{pod="core-0",gateway="gateway-1"} 5x5"#,
            r#"engine_missing_events{pod="core-1",gateway="gateway-1"} 5x5"#,
        ],
        ("gateway", "gateway-1"),
    ),
    // An expired one has just made room.
    (
        "ZenFabricObservationsAtLimit",
        &[
            r#"engine_observations{pod="core-0"} 2000x5 1999"#,
            r#"engine_observations_limit{pod="core-0"} 2000x6"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricObservationsNearLimit",
        &[
            r#"engine_observations{pod="core-0"} 500+1x60"#,
            r#"engine_observations_limit{pod="core-0"} 1900x60"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricJournalFilling",
        &[
            r#"journal_live_bytes{pod="gateway-0"} 71x5"#,
            r#"journal_limit_bytes{pod="gateway-0"} 100x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricJournalUnavailable",
        &[r#"journal_available{pod="gateway-0"} 0x5"#],
        ("pod", "gateway-0"),
    ),
    // Found when the Pod was replaced.
    (
        "ZenFabricEventsDamaged",
        &[
            r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 0x30 stale"#,
            r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x32 3x20"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricDeadLetters",
        &[r#"events_ended{pod="gateway-0",instance="a",end="dead_lettered"} 7x30 8x20"#],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCertificateExpires",
        &[r#"peer_certificate_expires_timestamp_seconds{pod="core-0"} 172800x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricCertificateExpires",
        &[
            r#"peer_certificate_expires_timestamp_seconds{pod="gateway-0"} 900000x5"#,
            r#"gateway_certificate_expires_timestamp_seconds{pod="gateway-0"} 604800x5"#,
        ],
        ("pod", "gateway-0"),
    ),
    (
        "ZenFabricCertificateNotLoaded",
        &[r#"peer_tls_reloads_total{pod="core-0",outcome="refused"} 0x5 1x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricClockWrong",
        &[r#"clock_offset_seconds{pod="core-0"} -6x5"#],
        ("pod", "core-0"),
    ),
    (
        "ZenFabricSourcesBehind",
        &[
            r#"source_behind_seconds{pod="core-0",exported_namespace="shop",ingestor="a"} 0x5"#,
            r#"source_behind_seconds{pod="core-1",exported_namespace="shop",ingestor="b"} 60x5"#,
        ],
        ("ingestor", "b"),
    ),
    (
        "ZenFabricDestinationBehind",
        &[
            r#"destination_behind_since_timestamp_seconds{pod="core-0",exported_namespace="shop",destination="a"} 60x90"#,
            r#"destination_behind_since_timestamp_seconds{pod="core-1",exported_namespace="shop",destination="b"} 5000x90"#,
        ],
        ("destination", "a"),
    ),
    (
        "ZenFabricChangesMissed",
        &[
            r#"source_missed_timestamp_seconds{pod="core-0",exported_namespace="shop",ingestor="a",missed="lines"} 60x5"#,
        ],
        ("exported_namespace", "shop"),
    ),
    (
        "ZenFabricRegionAway",
        &[r#"region_up{pod="gateway-0",region="us"} 0x5"#],
        ("region", "us"),
    ),
    (
        "ZenFabricSingleCopies",
        &[r#"gateway_single_copies_total{pod="gateway-0"} 0x5 1+1x5"#],
        ("", ""),
    ),
    (
        "ZenFabricAnswersBudgetBurn 1h",
        &[
            r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+95x60"#,
            r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0+5x60"#,
        ],
        ("", ""),
    ),
    ("ZenFabricAnswersBudgetBurn 3d", SLOW_BURN, ("", "")),
    (
        "ZenFabricLatencyBudgetBurn 1h",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+2x60"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+10x60"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricLatencyBudgetBurn 3d",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0+9x400"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0+10x400"#,
        ],
        ("", ""),
    ),
    (
        "ZenFabricBacklogBudgetBurn 1h",
        &[r#"engine_due_seconds{pod="core-0"} 0x50 90x10"#],
        ("", ""),
    ),
    // Events wait on the volume of a gateway that is gone.
    (
        "ZenFabricBacklogBudgetBurn 3d",
        &[
            r#"engine_due_seconds{pod="core-0"} 0x400"#,
            r#"engine_missing_events{pod="core-0",gateway="gateway-1"} _x390 5x10"#,
        ],
        ("", ""),
    ),
];

/// Prometheus metrics of a gateway that refuses one request in a hundred.
const SLOW_BURN: &[&str] = &[
    r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+99x400"#,
    r#"gateway_rejected_total{pod="gateway-0",reason="draining"} 0+1x400"#,
];

/// Service-level alerts with metrics for which they must not fire.
const SILENT: &[(&str, &[&str])] = &[
    ("ZenFabricAnswersBudgetBurn 1h", SLOW_BURN),
    // An outage that is over.
    (
        "ZenFabricAnswersBudgetBurn 1h",
        &[
            r#"gateway_requests_total{pod="gateway-0",outcome="accepted"} 0+9x60"#,
            r#"gateway_rejected_total{pod="gateway-0",reason="overloaded"} 0x30 0+50x10 500x20"#,
        ],
    ),
    // All events were late, but there were few.
    (
        "ZenFabricLatencyBudgetBurn 3d",
        &[
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="0.25"} 0x400"#,
            r#"engine_end_to_end_seconds_bucket{pod="core-0",le="+Inf"} 0x397 1+1x3"#,
        ],
    ),
];

/// Evaluates Prometheus alert rules and queries with `tools/promql`.
fn ask(rules: &str, queries: &[Value]) -> Value {
    let mut child = Command::new(provided::find("promql").unwrap())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let questions = json!({ "rules": rules, "queries": queries }).to_string();
    let mut input = child.stdin.take().unwrap();
    input.write_all(questions.as_bytes()).unwrap();
    drop(input);
    let answer = output_of(&child.wait_with_output().unwrap()).unwrap();
    serde_json::from_str(&answer).unwrap()
}

fn query(expression: &str, series: &[&str]) -> Value {
    let series = series.iter().map(|line| {
        let line = line.replacen('{', r#"{namespace="zen-system","#, 1);
        format!("zen_fabric_{line}")
    });
    json!({ "expression": expression, "series": series.collect::<Vec<_>>() })
}

/// Returns the Prometheus rule groups of the chart.
fn rules() -> Value {
    let text = charts().template(&["--set=monitoring.rules.enabled=true"]);
    let mut all = objects(&text.unwrap()).into_iter();
    let mut rules = all.find(|it| it["kind"] == "PrometheusRule").unwrap();
    rules["spec"].take()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// Returns the name of an alert, followed by its time window if it has one, such as `1h`.
fn title(alert: &Value) -> String {
    let window = alert["labels"]["window"].as_str();
    let window = window.map_or(String::new(), |window| format!(" {window}"));
    format!("{}{window}", text(&alert["alert"]))
}

#[test]
#[ignore = "needs helm and promql: make test-all"]
fn alerts_fire_only_when_due() {
    let rules = rules();
    let all = rules["groups"][0]["rules"].as_array().unwrap();
    let find = |name: &str| all.iter().find(|one| title(one) == name).unwrap();
    let ill = ILL
        .iter()
        .map(|(name, series, _)| query(text(&find(name)["expr"]), series));
    let well = all.iter().map(|one| query(text(&one["expr"]), WELL));
    let silent = SILENT.iter();
    let silent = silent.map(|(name, series)| query(text(&find(name)["expr"]), series));
    let queries: Vec<Value> = ill.chain(well).chain(silent).collect();
    let answer = ask(&rules.to_string(), &queries);
    assert_eq!(answer["problems"], json!([]));
    let results = answer["results"].as_array().unwrap();
    for ((name, _, (label, about)), result) in ILL.iter().zip(results) {
        let found = result["found"].as_array().unwrap();
        assert_eq!(found.len(), 1, "{name}: {result}");
        assert_eq!(
            found[0][label].as_str().unwrap_or_default(),
            *about,
            "{name}"
        );
        // By it Alertmanager finds the team.
        let named = found[0]
            .get("namespace")
            .or_else(|| find(name)["labels"].get("namespace"));
        assert_eq!(named, Some(&json!("zen-system")), "{name}");
    }
    let named: Vec<String> = all.iter().map(title).collect();
    let silent = SILENT.iter().map(|(name, _)| *name);
    let silent = named.iter().map(String::as_str).chain(silent);
    for (name, result) in silent.zip(&results[ILL.len()..]) {
        assert_eq!(*result, json!({ "found": [] }), "{name}");
    }
    let tried: BTreeSet<&str> = ILL.iter().map(|(name, ..)| *name).collect();
    let named: BTreeSet<&str> = named.iter().map(String::as_str).collect();
    assert_eq!(tried, named);
}

/// Returns the files in a folder and its subfolders that have this extension.
pub(super) fn files(folder: &Path, end: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, end));
        } else if path.extension().is_some_and(|it| it == end) {
            found.push(path);
        }
    }
    found
}

/// Prometheus metrics during an upgrade of a region, each with the expected result of the query in `worse.promql`.
/// An empty result lets the upgrade continue in further regions, and any other stops it.
const WORSE: &[(&[&str], &str)] = &[
    (WELL, ""),
    (
        &[r#"events_ended{pod="gateway-0",end="dead_lettered"} 0x80 1x10"#],
        "dead letters",
    ),
    (
        &[
            r#"events_ended{pod="gateway-0",instance="a",end="damaged"} 0x80 stale"#,
            r#"events_ended{pod="gateway-0",instance="b",end="damaged"} _x82 3x8"#,
        ],
        "damaged",
    ),
    (
        &[r#"engine_fenced_total{pod="core-0"} 0x80 4x10"#],
        "refused",
    ),
    (
        &[
            r#"engine_end_to_end_seconds_bucket{le="0.1"} 0+10x75 750x15"#,
            r#"engine_end_to_end_seconds_bucket{le="0.5"} 0+10x90"#,
            r#"engine_end_to_end_seconds_bucket{le="+Inf"} 0+10x90"#,
        ],
        "p95",
    ),
];

#[test]
#[ignore = "needs promql: make test-all"]
fn worse_region_is_found() {
    let asked = fs::read_to_string(root().join("deploy/regions/worse.promql")).unwrap();
    let queries: Vec<Value> = WORSE
        .iter()
        .map(|(series, _)| query(&asked, series))
        .collect();
    let answer = ask("groups: []", &queries);
    for ((_, expected), result) in WORSE.iter().zip(answer["results"].as_array().unwrap()) {
        let found = result["found"].as_array().unwrap();
        assert_eq!(found.len(), usize::from(!expected.is_empty()), "{result}");
        let why = found.first().map_or("", |one| text(&one["why"]));
        assert!(why.contains(expected), "{expected}: {result}");
    }
}

/// Returns the PromQL expressions of the Grafana dashboard and the documentation.
fn expressions() -> Vec<String> {
    let dashboard = fs::read(root().join("charts/zen-fabric/files/dashboard.json")).unwrap();
    let dashboard: Value = serde_json::from_slice(&dashboard).unwrap();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let mut found: Vec<String> = targets
        .map(|target| text(&target["expr"]).replace("$__rate_interval", "5m"))
        .collect();
    assert!(found.len() > 10);
    for path in files(&root().join("docs"), "md") {
        let text = fs::read_to_string(path).unwrap();
        let blocks = text.split("```promql\n").skip(1);
        found.extend(blocks.map(|block| block.split("```").next().unwrap().to_owned()));
    }
    found
}

#[test]
#[ignore = "needs promql: make test-all"]
fn promql_expressions_are_valid() {
    let expressions = expressions();
    let queries: Vec<Value> = expressions.iter().map(|one| query(one, &[])).collect();
    let answer = ask("groups: []", &queries);
    for (expression, result) in expressions
        .iter()
        .zip(answer["results"].as_array().unwrap())
    {
        assert_eq!(*result, json!({ "found": [] }), "{expression}");
    }
}

#[test]
#[ignore = "needs helm: make test-all"]
fn each_alert_has_a_runbook() {
    let rules = rules();
    let mut names = BTreeSet::new();
    for alert in rules["groups"][0]["rules"].as_array().unwrap() {
        let name = text(&alert["alert"]);
        let url = format!("docs/runbooks.md#{}", name.to_lowercase());
        assert_eq!(alert["annotations"]["runbook_url"], url);
        names.insert(name);
    }
    let runbooks = fs::read_to_string(root().join("docs/runbooks.md")).unwrap();
    let entries = runbooks.lines().filter_map(|line| line.strip_prefix("## "));
    assert_eq!(entries.collect::<BTreeSet<_>>(), names);
}
