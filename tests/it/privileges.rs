//! Tests that the right to write Ingestors only gives a user Observations, and no way to run a Pod.

use std::{collections::BTreeSet, fs, path::Path};

use serde_json::Value;
use zen_fabric::api::crds;

/// Fields with which other kinds define Pods: what runs, as whom, and with what. An Ingestor must have none of
/// them.
const OF_PODS: [&str; 9] = [
    "args",
    "command",
    "containers",
    "env",
    "image",
    "podTemplate",
    "securityContext",
    "serviceAccountName",
    "volumes",
];

/// Collects the names of all properties in the JSON schema of a custom resource.
fn properties(schema: &Value, found: &mut BTreeSet<String>) {
    match schema {
        Value::Object(fields) => {
            // `secretRef.key` is a text or a list of texts, which no type of a schema says.
            assert!(
                schema["x-kubernetes-preserve-unknown-fields"] != true
                    || schema["items"]["type"] == "string",
                "anything may stand there: {schema}"
            );
            if let Some(named) = fields.get("properties").and_then(Value::as_object) {
                found.extend(named.keys().cloned());
            }
            fields.values().for_each(|field| properties(field, found));
        }
        Value::Array(items) => items.iter().for_each(|item| properties(item, found)),
        _ => {}
    }
}

/// An Ingestor has no field that could run a Pod. In another product (GHSA-hmp7-x699-cvhq), a user who could write
/// an event source could run a privileged Pod.
#[test]
fn ingestor_has_no_pod_fields() {
    let crds = crds();
    let ingestors = crds.iter().find(|crd| crd.spec.names.kind == "Ingestor");
    let schema = serde_json::to_value(&ingestors.unwrap().spec.versions).unwrap();
    let mut found = BTreeSet::new();
    properties(&schema, &mut found);
    assert!(found.contains("webhook"), "{found:?}");
    let wrong: Vec<_> = OF_PODS
        .iter()
        .filter(|name| found.contains(**name))
        .collect();
    assert_eq!(wrong, Vec::<&&str>::new());
}

/// Gateways and cores may write only Events, Leases, Observations, ShardMaps, and the statuses of Ingestors and
/// Destinations. No object of these kinds can run a Pod.
#[test]
fn roles_write_only_own_kinds() {
    let rbac = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/rbac");
    let mut written = BTreeSet::new();
    for file in ["gateway.yaml", "core.yaml", "secrets.yaml"] {
        let text = fs::read_to_string(rbac.join(file)).unwrap();
        let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
        let rules = objects.iter().filter_map(|it| it["rules"].as_array());
        for rule in rules.flatten() {
            let list = |field: &str| -> Vec<String> {
                serde_json::from_value(rule[field].clone()).unwrap()
            };
            if list("verbs") == ["impersonate"] {
                // A source reads with the rights that its namespace was given, and these alone.
                assert_eq!(list("resourceNames"), ["zen-source"]);
                continue;
            }
            let reads = |verb: &String| ["get", "list", "watch"].contains(&verb.as_str());
            if !list("verbs").iter().all(reads) {
                written.extend(list("resources"));
            }
        }
    }
    let theirs = [
        "destinations/status",
        "events",
        "ingestors/status",
        "leases",
        "observations",
        "shardmaps",
    ];
    assert_eq!(written, theirs.map(str::to_owned).into());
}

/// The admission policy lets only cores write the fields of an Ingestor's status, and misses none of them.
/// Administrators follow what a status says, so nobody else may write it. The fields that `zen-fabric abandon` also
/// writes have rules of their own.
#[test]
fn policy_covers_every_status_field() {
    let crds = crds();
    let ingestors = crds.iter().find(|crd| crd.spec.names.kind == "Ingestor");
    let schema = serde_json::to_value(&ingestors.unwrap().spec.versions[0].schema).unwrap();
    let status = &schema["openAPIV3Schema"]["properties"]["status"]["properties"];
    let policy = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/admission/fence.yaml");
    let policy = fs::read_to_string(policy).unwrap();
    for field in status.as_object().unwrap().keys() {
        let same = format!("object.?status.?{field} == oldObject.?status.?{field}");
        let own = ["backlog", "waiting"].contains(&field.as_str());
        assert!(own || policy.contains(&same), "{field}");
    }
}
