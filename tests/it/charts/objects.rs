//! Converts the Kubernetes objects that Helm renders to one line per value, so that tests compare their meaning and
//! not their format.

use std::collections::BTreeSet;

use serde_json::Value;

/// Parses all Kubernetes objects in the YAML that Helm has rendered.
pub(super) fn objects(text: &str) -> Vec<Value> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
    documents.into_iter().filter(Value::is_object).collect()
}

/// Returns the object of a kind and name in the YAML that Helm has rendered.
pub(super) fn find(text: &str, kind: &str, name: &str) -> Option<Value> {
    let mut all = objects(text).into_iter();
    all.find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
}

/// Returns the spec of the gateways' `StatefulSet`.
pub(super) fn gateways(text: &str) -> Value {
    find(text, "StatefulSet", "zen-fabric-gateway").unwrap()["spec"].take()
}

/// Returns kind and name of a Kubernetes object, such as `Deployment zen-fabric-core`.
fn name(object: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let metadata = &object["metadata"];
    let name = format!("{} {}", text(&object["kind"]), text(&metadata["name"]));
    match metadata["namespace"].as_str() {
        None | Some("zen-system") => name,
        Some(other) => format!("{name} in {other}"),
    }
}

/// Returns one line for each value in rendered YAML: the object, the path, the value. Items of a list are identified by
/// name and not by index, so that a new item adds only its own lines. The labels that every object has are left out.
pub(super) fn lines(text: &str) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for mut object in objects(text) {
        if let Some(labels) = object["metadata"]["labels"].as_object_mut() {
            labels.retain(|name, _| {
                !name.starts_with("app.kubernetes.io/") && name != "helm.sh/chart"
            });
        }
        walk(&name(&object), &object, &mut lines);
    }
    lines
}

fn walk(path: &str, value: &Value, lines: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                let dot = if path.contains(" /") { "." } else { " /" };
                walk(&format!("{path}{dot}{name}"), value, lines);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for (index, item) in items.iter().enumerate() {
                let key = match (item["name"].as_str(), item.is_object()) {
                    (Some(name), _) => name.to_owned(),
                    (None, true) => index.to_string(),
                    (None, false) => String::new(),
                };
                walk(&format!("{path}[{key}]"), item, lines);
            }
        }
        _ => {
            lines.insert(format!("{path}: {value}"));
        }
    }
}
