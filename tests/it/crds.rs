//! Checks that the CRD files in `crds/` match the Rust types from which they are generated.

use api::{crd_files, crds};
use serde_json::{Value, json};

use crate::repository::{files, read};

#[test]
fn files_match_the_code() {
    let generated = crd_files().unwrap();
    for file in &generated {
        let path = format!("crds/{}", file.name);
        let advice = "run `zen-fabric crd --out crds`";
        assert!(read(&path) == file.text, "{path} is out of date: {advice}");
    }
    assert_eq!(files("crds", "yaml").len(), generated.len());
}

#[test]
fn files_read_back_equal() {
    for (crd, file) in crds().iter().zip(crd_files().unwrap()) {
        let parsed: Value = serde_saphyr::from_str(&file.text).unwrap();
        let written = serde_json::to_value(crd).unwrap();
        assert_eq!(numbers_as_floats(parsed), numbers_as_floats(written));
    }
}

/// Converts all numbers in a schema to floats, so that two schemas can be compared. Otherwise they would differ,
/// because YAML readers turn a limit of `60.0` into the integer 60.
fn numbers_as_floats(value: Value) -> Value {
    match value {
        Value::Number(number) => number.as_f64().into(),
        Value::Array(items) => items.into_iter().map(numbers_as_floats).collect(),
        Value::Object(object) => object
            .into_iter()
            .map(|(name, value)| (name, numbers_as_floats(value)))
            .collect(),
        other => other,
    }
}

/// Returns the schema in the CRD of a kind.
pub(crate) fn schema_of(kind: &str) -> Value {
    let crd = crds().into_iter().find(|crd| crd.spec.names.kind == kind);
    json!(crd.unwrap().spec.versions[0].schema)["openAPIV3Schema"].take()
}

/// Returns every part of a kind's schema with its path, such as `Ingestor.spec.filters[].name`.
pub(crate) fn schema_nodes(kind: &str) -> Vec<(String, Value)> {
    let (mut nodes, mut pending) = (Vec::new(), vec![(kind.to_owned(), schema_of(kind))]);
    while let Some((path, schema)) = pending.pop() {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            pending.push((format!("{path}.{name}"), field.clone()));
        }
        for keyword in ["items", "additionalProperties"] {
            if schema[keyword].is_object() {
                pending.push((format!("{path}[]"), schema[keyword].clone()));
            }
        }
        nodes.push((path, schema));
    }
    nodes
}

/// Returns the CEL rules of one part of a schema.
pub(crate) fn rules_of(schema: &Value) -> impl Iterator<Item = &Value> {
    let rules = schema["x-kubernetes-validations"].as_array();
    rules.into_iter().flatten()
}

#[test]
fn every_field_is_explained_and_bounded() {
    let mut complaints = Vec::new();
    let kinds = crds().into_iter().map(|crd| crd.spec.names.kind);
    for (path, node) in kinds.flat_map(|kind| schema_nodes(&kind)) {
        let has = |keyword: &str| node.get(keyword).is_some();
        let bounded = match node["type"].as_str() {
            Some("string") => has("maxLength") || has("enum"),
            Some("array") => has("maxItems"),
            Some("integer") => (has("minimum") && has("maximum")) || has("enum"),
            Some("object") => has("properties") || has("maxProperties") || path.ends_with(".none"),
            Some("boolean") => true,
            // A text or a list.
            None => has("maxLength") && has("maxItems"),
            _ => false,
        };
        if !bounded && !path.ends_with("observedGeneration") {
            complaints.push(format!("{path} has no bound"));
        }
        if !has("description") && !path.ends_with("[]") && path.contains('.') {
            complaints.push(format!("{path} has no description"));
        }
        if rules_of(&node).any(|rule| !rule["message"].is_string()) {
            complaints.push(format!("{path} has a rule without a message"));
        }
        for keyword in ["nullable", "$ref", "anyOf", "oneOf", "allOf", "not"] {
            // Its rules must see a null to refuse it.
            let keeps_null = keyword == "nullable" && path.contains(".namespaceSelector.");
            if has(keyword) && !keeps_null {
                complaints.push(format!("{path} has {keyword}"));
            }
        }
    }
    assert!(complaints.is_empty(), "{complaints:#?}");
}
