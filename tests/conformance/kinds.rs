//! Tests this project's own kinds: the objects that an API server accepts and refuses, and how users find and see them.
//!
//! The cases are in the tables of `tests/data/kinds`, which also describe their form.

use std::sync::LazyLock;

use cluster::samples;
use regex::Regex;
use serde_json::{Value, json};

use crate::bench::{Answer, Bench, DEFINITIONS, from_yaml, name_of, names, text, unique};

const INGESTORS: &str = include_str!("../../crds/zen.watcher.io_ingestors.yaml");
pub(crate) const OBSERVATIONS: &str = include_str!("../../crds/zen.watcher.io_observations.yaml");
const SHARD_MAPS: &str = include_str!("../../crds/zen.watcher.io_shardmaps.yaml");
const DESTINATIONS: &str = include_str!("../../crds/zen.watcher.io_destinations.yaml");
const REMEDIATION_RULES: &str = include_str!("../../crds/zen.watcher.io_remediationrules.yaml");
const REMEDIATIONS: &str = include_str!("../../crds/zen.watcher.io_zenagentremediations.yaml");
const EVENT_SESSIONS: &str = include_str!("../../crds/zen.watcher.io_eventsessions.yaml");
const EVENT_SESSION_TABLE: &str = include_str!("../data/kinds/eventsession.yaml");
const DESTINATION_TABLE: &str = include_str!("../data/kinds/destination.yaml");
const INGESTOR_TABLE: &str = include_str!("../data/kinds/ingestor.yaml");
const OBSERVATION_TABLE: &str = include_str!("../data/kinds/observation.yaml");
const REMEDIATION_RULE_TABLE: &str = include_str!("../data/kinds/remediationrule.yaml");
const REMEDIATION_TABLE: &str = include_str!("../data/kinds/zenagentremediation.yaml");
const SHARD_MAP_TABLE: &str = include_str!("../data/kinds/shardmap.yaml");

/// Creates the `CustomResourceDefinition`s of this project in the API server.
pub(crate) async fn install(t: &Bench) {
    for file in [INGESTORS, OBSERVATIONS, SHARD_MAPS] {
        t.install(&from_yaml(file)).await;
    }
}

async fn create(t: &Bench, plural: &str, object: &Value) -> Answer {
    let path = format!("{}?fieldValidation=Strict", t.zen(plural));
    t.post(&path, object).await
}

/// Builds the object for one test case in a table: the table's base object with the changes in `patch`.
/// Placeholders such as `{x*N}` are expanded, and the object gets a unique name unless the patch sets one.
fn object(base: &Value, patch: &Value) -> Value {
    let mut object = base.clone();
    object["metadata"]["name"] = unique("row").into();
    if !patch.is_null() {
        json_patch::merge(&mut object, patch);
    }
    expand_placeholders(&mut object);
    object
}

/// Replaces every `{x*N}` in the strings of a JSON value by N times `x`, for test cases with long texts. The text
/// `{null}` becomes a null, which a merge patch can't carry.
fn expand_placeholders(value: &mut Value) {
    static TIMES: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\{(.)\*(\d+)\}").unwrap());
    match value {
        Value::String(text) if text == "{null}" => *value = Value::Null,
        Value::String(text) => {
            *text = TIMES
                .replace_all(text, |found: &regex::Captures<'_>| {
                    found[1].repeat(found[2].parse().unwrap())
                })
                .into_owned();
        }
        Value::Array(items) => items.iter_mut().for_each(expand_placeholders),
        Value::Object(fields) => {
            *fields = std::mem::take(fields)
                .into_iter()
                .map(|(name, mut field)| {
                    let mut name = Value::String(name);
                    expand_placeholders(&mut name);
                    expand_placeholders(&mut field);
                    (text(&name), field)
                })
                .collect();
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Compares the API server's answer with the expected one in `row`, a test case of the table. Returns how they
/// differ, or `None`.
fn mismatch(row: &Value, answer: &Answer) -> Option<String> {
    let complaint = match (&row["refused"], &row["unknown"]) {
        (Value::String(field), _) => {
            let status = answer.json();
            let fields: Vec<String> = status["details"]["causes"]
                .as_array()
                .into_iter()
                .flatten()
                .map(|cause| text(&cause["field"]))
                .collect();
            let message = text(&status["message"]);
            (answer.code != 422
                || !fields.iter().any(|found| found.starts_with(field))
                || !message.contains(&text(&row["says"])))
            .then(|| format!("refusal of {field:?} saying {:?}", text(&row["says"])))
        }
        (_, Value::String(field)) => (answer.code != 400
            || !answer
                .text
                .contains(&format!("unknown field \\\"{field}\\\"")))
        .then(|| format!("strict refusal of {field:?}")),
        _ => (!matches!(answer.code, 200 | 201)).then(|| "acceptance".to_owned()),
    };
    complaint.map(|expected| format!("{}: expected {expected}: {answer}", row["name"]))
}

async fn check_table(t: &Bench, plural: &str, table: &str) {
    install(t).await;
    let table: Value = from_yaml(table);
    let mut verdicts = Vec::new();
    for row in table["creates"].as_array().unwrap() {
        let body = object(&table["base"], &row["set"]);
        verdicts.push(mismatch(row, &create(t, plural, &body).await));
    }
    for row in table["updates"].as_array().into_iter().flatten() {
        let old = object(&table["base"], &row["from"]);
        let old = create(t, plural, &old).await.created();
        let mut new = object(&table["base"], &row["to"]);
        for field in ["name", "resourceVersion"] {
            new["metadata"][field] = old["metadata"][field].clone();
        }
        let path = format!("{}/{}", t.zen(plural), name_of(&new));
        verdicts.push(mismatch(row, &t.put(&path, &new).await));
    }
    for row in table["statuses"].as_array().into_iter().flatten() {
        let mut made = create(t, plural, &object(&table["base"], &Value::Null))
            .await
            .created();
        let path = format!("{}/{}/status", t.zen(plural), name_of(&made));
        made["status"] = row["from"].clone();
        let mut held = t.put(&path, &made).await.ok();
        match &row["to"] {
            Value::Null => drop(held.as_object_mut().unwrap().remove("status")),
            status => held["status"] = status.clone(),
        }
        verdicts.push(mismatch(row, &t.put(&path, &held).await));
    }
    assert!(verdicts.len() > 10, "the table is read");
    let mismatches: Vec<String> = verdicts.into_iter().flatten().collect();
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

/// The API server accepts and refuses Ingestors as the table of test cases says: sources, verification, durations,
/// networks, labels.
pub(crate) async fn ingestor_table(t: &Bench) {
    check_table(t, "ingestors", INGESTOR_TABLE).await;
}

/// The API server accepts and refuses Observations as the table of test cases says: limits, fields that must not
/// change, and the rules for an Observation that counts several events (an aggregate).
pub(crate) async fn observation_table(t: &Bench) {
    check_table(t, "observations", OBSERVATION_TABLE).await;
}

/// The API server accepts and refuses ShardMaps (the owners of all buckets) as the table of test cases says: their
/// format, and the changes that an update may make.
pub(crate) async fn shard_map_table(t: &Bench) {
    check_table(t, "shardmaps", SHARD_MAP_TABLE).await;
}

/// The API server accepts and refuses EventSessions as the table of test cases says: names, levels, and no change.
pub(crate) async fn event_session_table(t: &Bench) {
    t.install(&from_yaml(EVENT_SESSIONS)).await;
    check_table(t, "eventsessions", EVENT_SESSION_TABLE).await;
}

/// The API server accepts and refuses Destinations as the table of test cases says: receivers, signatures, durations.
pub(crate) async fn destination_table(t: &Bench) {
    t.install(&from_yaml(DESTINATIONS)).await;
    check_table(t, "destinations", DESTINATION_TABLE).await;
}

/// The API server accepts and refuses rules for remediations as the table of test cases says: actions and targets.
pub(crate) async fn remediation_rule_table(t: &Bench) {
    t.install(&from_yaml(REMEDIATION_RULES)).await;
    check_table(t, "remediationrules", REMEDIATION_RULE_TABLE).await;
}

/// The API server accepts and refuses remediations as the table of test cases says: actions, targets, and fields that
/// must not change.
pub(crate) async fn remediation_table(t: &Bench) {
    t.install(&from_yaml(REMEDIATIONS)).await;
    check_table(t, "zenagentremediations", REMEDIATION_TABLE).await;
}

pub(crate) fn observation(details: &Value) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": { "name": unique("obs") },
        "spec": {
            "source": "github", "category": "security", "severity": "high",
            "eventType": "github_push", "detectedAt": "2026-11-23T10:00:00Z", "details": details,
        },
    })
}

/// Creates an Observation whose field `details` is `from`, and tries to change that field to `to`. Returns the API
/// server's answer to the change.
pub(crate) async fn change_details(t: &Bench, from: &Value, to: &Value) -> Answer {
    install(t).await;
    let mut object = create(t, "observations", &observation(from))
        .await
        .created();
    assert_eq!(
        object["spec"]["details"], *from,
        "stored as they were given"
    );
    object["spec"]["details"] = to.clone();
    let name = name_of(&object);
    t.put(&format!("{}/{name}", t.zen("observations")), &object)
        .await
}

/// The API server refuses changes of an Observation's free-form field `details`, even if only a nested value or a
/// value's type changes. This test leaves out some changes that a real API server wrongly accepts, see
/// `details_at_the_top_may_be_renamed`.
pub(crate) async fn details_are_compared_deeply(t: &Bench) {
    let changes = [
        (json!({ "a": "x" }), json!({ "a": "y" })),
        (json!({ "a": 1 }), json!({ "a": "1" })),
        (json!({ "a": true }), json!({ "a": "true" })),
        (json!({ "a": true }), json!({ "a": false })),
        (json!({ "a": 0 }), json!({ "a": false })),
        (json!({ "a": 1 }), json!({ "a": 1.5 })),
        (json!({ "a": [] }), json!({ "a": {} })),
        (json!({ "a": [1, 2] }), json!({ "a": [2, 1] })),
        (json!({ "a": [1] }), json!({ "a": [1, 1] })),
        (json!({ "a": { "b": 1 } }), json!({ "a": { "c": 1 } })),
        (json!({ "a": null }), json!({ "a": 0 })),
        (json!({ "a": null }), json!({ "a": "" })),
        (json!({ "a": null }), json!({})),
        (json!({ "a": { "b": null } }), json!({ "a": {} })),
        (json!({ "a": [null] }), json!({ "a": [] })),
        (json!({ "a": "" }), json!({})),
        (
            json!({ "a": 9_007_199_254_740_992_i64 }),
            json!({ "a": 9_007_199_254_740_993_i64 }),
        ),
    ];
    let mut leaks = Vec::new();
    for (from, to) in changes {
        let answer = change_details(t, &from, &to).await;
        if answer.code != 422 {
            leaks.push(format!("{from} → {to}: {}", answer.code));
        }
    }
    assert_eq!(leaks, Vec::<String>::new());
    let same = json!({ "a": 1, "b": { "c": [1], "d": null } });
    let unchanged = change_details(t, &same, &same).await.ok();
    assert_eq!(unchanged["metadata"]["generation"], 1);
}

/// Consumers of an Observation may write its status, but nobody can change its spec.
pub(crate) async fn observation_status_is_free(t: &Bench) {
    install(t).await;
    let body = observation(&json!({}));
    let made = create(t, "observations", &body).await.created();
    let path = t.zen(&format!("observations/{}/status", name_of(&made)));
    for processed in [true, false] {
        let patch = json!({ "status": { "processed": processed } });
        let after = t.merge(&path, &patch).await.ok();
        assert_eq!(after["status"]["processed"], processed);
        assert_eq!(after["spec"], made["spec"]);
    }
}

/// Observations can be selected by their selectable fields, also in combination. One without a state has no state's value.
pub(crate) async fn observations_are_selectable(t: &Bench) {
    install(t).await;
    for (name, severity, event) in [
        ("a", "high", "push"),
        ("b", "low", "push"),
        ("c", "high", "fork"),
    ] {
        let mut body = observation(&json!({}));
        body["metadata"]["name"] = name.into();
        body["spec"]["severity"] = severity.into();
        body["spec"]["eventType"] = event.into();
        if name == "b" {
            body["spec"]["resource"] = json!({ "namespace": "shop" });
            body["spec"]["lifecycle"] =
                json!({ "id": "b", "state": "Open", "openedAt": "2026-11-23T10:00:00Z" });
        }
        create(t, "observations", &body).await.created();
    }
    for (selector, expected) in [
        ("spec.severity%3Dhigh", vec!["a", "c"]),
        ("spec.eventType%3Dpush", vec!["a", "b"]),
        ("spec.resource.namespace%3Dshop", vec!["b"]),
        ("spec.lifecycle.state%3DOpen", vec!["b"]),
        ("spec.lifecycle.state%21%3DOpen", vec!["a", "c"]),
        (
            "spec.category%3Dsecurity%2Cspec.severity%3Dhigh%2Cspec.eventType%3Dpush",
            vec!["a"],
        ),
    ] {
        let path = format!("{}?fieldSelector={selector}", t.zen("observations"));
        assert_eq!(names(&t.get(&path).await.ok()), expected, "{selector}");
    }
}

/// The API server stores the default values of an Ingestor's fields in the object, so that a reader sees what applies.
pub(crate) async fn ingestor_defaults(t: &Bench) {
    install(t).await;
    let table: Value = from_yaml(INGESTOR_TABLE);
    let made = create(t, "ingestors", &object(&table["base"], &json!({})))
        .await
        .created();
    let spec = &made["spec"];
    assert_eq!(spec["enabled"], true);
    let webhook = &spec["source"]["webhook"];
    assert_eq!(webhook["methods"], json!(["POST"]));
    assert_eq!(webhook["contentTypes"], json!(["application/json"]));
    assert_eq!(webhook["maxBodyBytes"], 1_048_576);
}

/// The kinds of this project have short names for kubectl, and the category `zen` for `kubectl get zen`.
pub(crate) async fn are_found_by_short_names(t: &Bench) {
    install(t).await;
    let list = t.get("/apis/zen.watcher.io/v1").await.ok();
    for resource in list["resources"].as_array().unwrap() {
        // Only commands use sessions. Most users may not list them, which would make `kubectl get zen` fail.
        if !text(&resource["name"]).contains('/') && resource["kind"] != "EventSession" {
            assert_eq!(resource["categories"], json!(["zen"]), "{resource}");
            assert!(resource["shortNames"].is_array(), "{resource}");
        }
    }
}

/// The API server accepts this project's `CustomResourceDefinition`s without a warning, and their CEL rules stay
/// within its cost limits.
pub(crate) async fn definitions_bring_no_warnings(t: &Bench) {
    install(t).await;
    for file in [INGESTORS, OBSERVATIONS, SHARD_MAPS] {
        let mut definition: Value = from_yaml(file);
        let path = format!("{DEFINITIONS}/{}", name_of(&definition));
        let found = t.get(&path).await.ok();
        definition["metadata"]["resourceVersion"] = found["metadata"]["resourceVersion"].clone();
        let asked = format!("{path}?dryRun=All&fieldValidation=Strict");
        let answer = t.put(&asked, &definition).await;
        assert_eq!(answer.warnings(), Vec::<String>::new());
        answer.ok();
    }
}

/// Every sample manifest in `examples/` can be applied without a warning.
pub(crate) async fn samples_are_taken(t: &Bench) {
    install(t).await;
    let all = samples::SAMPLES.iter().chain(&samples::SOURCES);
    for name in all.chain(&["quickstart"]) {
        let mut sample = samples::manifest(name);
        sample["metadata"]["namespace"] = t.namespace.clone().into();
        sample["metadata"]["name"] = unique("sample").into();
        let answer = create(t, "ingestors", &sample).await;
        assert_eq!(answer.warnings(), Vec::<String>::new(), "{name}");
        answer.created();
    }
}
