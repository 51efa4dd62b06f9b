//! Converts an `Observation` of Zen Watcher to one of Zen Fabric.

use serde_json::{Map, Value, json};

use super::{Converted, fields::Fields, mapping, user_metadata};

/// Converts an Observation of Zen Watcher to one of Zen Fabric. The old one may have either of two API versions: fields
/// that the second version has renamed are looked for under both names.
pub(super) fn convert(object: &Value) -> Converted {
    let mut old = Fields::new(object.get("spec").cloned().unwrap_or_default());
    let mut spec = Map::new();
    let mut put = |name: &str, value: Option<Value>| {
        if let Some(value) = value {
            spec.insert(name.to_owned(), value);
        }
    };
    let domain = old.take_text("domain");
    let category = old.take_text("category").or(domain);
    let category = category.map(|name| {
        if name == "custom" {
            "operations".to_owned()
        } else {
            name
        }
    });
    put("category", category.map(Value::from));
    let priority = old
        .take_number("priority")
        .map(mapping::severity_by_priority);
    let severity = old
        .take_text("severity")
        .map(|name| mapping::severity_by_name(&name));
    let severity = severity.or_else(|| priority.map(str::to_owned));
    put("severity", severity.map(Value::from));
    let kind = old.take_text("type");
    let event = old.take_text("eventType").or(kind);
    put(
        "eventType",
        event.map(|event| event.replace('-', "_").into()),
    );
    for name in ["source", "ttlSecondsAfterCreation"] {
        put(name, old.take(name));
    }
    // Older ones may lack it.
    let created_at = object.pointer("/metadata/creationTimestamp");
    let created_at = created_at.filter(|time| time.is_string()).cloned();
    put("detectedAt", old.take("detectedAt").or(created_at));
    let resources = old.take("resources");
    let mut resources = match resources {
        Some(Value::Array(all)) => all,
        _ => Vec::new(),
    };
    let resource = old.take("resource");
    let resource = resource.or_else(|| (!resources.is_empty()).then(|| resources.remove(0)));
    put("resource", resource);
    let mut details = match old.take("details") {
        Some(Value::Object(details)) => details,
        _ => Map::new(),
    };
    for name in ["title", "description", "raw"] {
        if let Some(value) = old.take(name) {
            details.entry(name).or_insert(value);
        }
    }
    if !resources.is_empty() {
        details.entry("resources").or_insert(resources.into());
    }
    put("details", (!details.is_empty()).then(|| details.into()));
    let mut metadata = user_metadata(object);
    if let Some(Value::Object(labels)) = metadata.get_mut("labels") {
        // Labels below zen.io/ are set by the fabric itself.
        labels.retain(|name, _| !name.starts_with("zen.io/"));
    }
    let object = json!({
        "apiVersion": "zen.watcher.io/v1",
        "kind": "Observation",
        "metadata": metadata,
        "spec": spec,
    });
    Converted {
        object,
        unmapped: old.unmapped(),
    }
}
