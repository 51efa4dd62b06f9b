//! Converts an `Observation` of Zen Watcher to one of Zen Fabric.

use serde_json::{Map, Value, json};

use super::{Converted, fields::Fields, mapping, metadata};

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
    let domain = old.text("domain");
    let category = old.text("category").or(domain);
    let category = category.map(|name| {
        if name == "custom" {
            "operations".to_owned()
        } else {
            name
        }
    });
    put("category", category.map(Value::from));
    let priority = old.number("priority").map(mapping::severity_by_priority);
    let severity = old
        .text("severity")
        .map(|name| mapping::severity_by_name(&name));
    let severity = severity.or_else(|| priority.map(str::to_owned));
    put("severity", severity.map(Value::from));
    let kind = old.text("type");
    let event = old.text("eventType").or(kind);
    put(
        "eventType",
        event.map(|event| event.replace('-', "_").into()),
    );
    for name in ["source", "ttlSecondsAfterCreation"] {
        put(name, old.take(name));
    }
    // Older ones may lack it.
    let made = object.pointer("/metadata/creationTimestamp");
    let made = made.filter(|time| time.is_string()).cloned();
    put("detectedAt", old.take("detectedAt").or(made));
    let several = old.take("resources");
    let mut several = match several {
        Some(Value::Array(all)) => all,
        _ => Vec::new(),
    };
    let about = old.take("resource");
    let about = about.or_else(|| (!several.is_empty()).then(|| several.remove(0)));
    put("resource", about);
    let mut details = match old.take("details") {
        Some(Value::Object(details)) => details,
        _ => Map::new(),
    };
    for name in ["title", "description", "raw"] {
        if let Some(value) = old.take(name) {
            details.entry(name).or_insert(value);
        }
    }
    if !several.is_empty() {
        details.entry("resources").or_insert(several.into());
    }
    put("details", (!details.is_empty()).then(|| details.into()));
    let mut metadata = metadata(object);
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
