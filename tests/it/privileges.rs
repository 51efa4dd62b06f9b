//! Tests that the right to write Ingestors only gives a user Observations, and no way to run a Pod.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{
    crds::{schema_nodes, schema_of},
    repository::read,
};

/// Fields with which other kinds define Pods: what runs, as whom, and with what. An Ingestor must have none of them.
const POD_FIELDS: [&str; 9] = [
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

/// An Ingestor has no field that could run a Pod. In another product (GHSA-hmp7-x699-cvhq), a user who could write
/// an event source could run a privileged Pod.
#[test]
fn ingestor_has_no_pod_fields() {
    let nodes = schema_nodes("Ingestor");
    assert!(nodes.iter().any(|(path, _)| path.ends_with(".webhook")));
    for (path, node) in nodes {
        let name = path.rsplit('.').next().unwrap();
        assert!(!POD_FIELDS.contains(&name), "{path}");
        // `secretRef.key` is a text or a list of texts, which no type of a schema says.
        let is_open = node["x-kubernetes-preserve-unknown-fields"] == true;
        let is_text = node["items"]["type"] == "string";
        assert!(!is_open || is_text, "anything may stand at {path}");
    }
}

/// Gateways and cores may write only Events, Leases, Observations, ShardMaps, and the statuses of Ingestors and
/// Destinations. No object of these kinds can run a Pod.
#[test]
fn roles_write_only_own_kinds() {
    let mut written = BTreeSet::new();
    for file in ["gateway.yaml", "core.yaml", "secrets.yaml"] {
        let text = read(format!("deploy/rbac/{file}"));
        let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
        let rules = objects.iter().filter_map(|role| role["rules"].as_array());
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
    let expected = [
        "destinations/status",
        "events",
        "ingestors/status",
        "leases",
        "observations",
        "shardmaps",
    ];
    assert_eq!(written, expected.map(str::to_owned).into());
}

/// The admission policy lets only cores write the fields of an Ingestor's status, and misses none of them.
/// Administrators follow what a status says, so nobody else may write it. The fields that `zen-fabric abandon` also
/// writes have rules of their own.
#[test]
fn policy_covers_every_status_field() {
    let status = &schema_of("Ingestor")["properties"]["status"]["properties"];
    let policy = read("deploy/admission/fence.yaml");
    for field in status.as_object().unwrap().keys() {
        let same = format!("object.?status.?{field} == oldObject.?status.?{field}");
        let has_own_rule = ["backlog", "waiting"].contains(&field.as_str());
        assert!(has_own_rule || policy.contains(&same), "{field}");
    }
}
