//! Reads the fields of a Zen Watcher object, and takes those out of it that have a counterpart in Zen Fabric.

use serde_json::{Map, Value};

use super::UnmappedField;

/// Fields of Zen Watcher's objects that have no counterpart in Zen Fabric, each with a text that says what takes its
/// place. If a field contains others, only the outer one is reported.
const REPLACEMENTS: [(&str, &str); 21] = [
    (
        "informer.resyncPeriod",
        "each change is an event, once; nothing is repeated",
    ),
    ("webhook.port", "all endpoints share the gateway's port"),
    (
        "webhook.tls",
        "the gateway has one certificate for all endpoints",
    ),
    ("webhook.bufferSize", "events wait in the gateway's journal"),
    ("logs.pollInterval", "new Pods are seen at once"),
    (
        "normalization.fieldMapping",
        "read it from the body, by an expression such as body.?field",
    ),
    (
        "logs.sinceSeconds",
        "lines count from when the source begins",
    ),
    (
        "ttl.min",
        "ttlSecondsAfterCreation is the same for all Observations of an Ingestor",
    ),
    (
        "ttl.max",
        "ttlSecondsAfterCreation is the same for all Observations of an Ingestor",
    ),
    (
        "optimization",
        "filters come before dedup; alerts are in the chart",
    ),
    ("processing.order", "filters come before dedup"),
    ("thresholds", "alerts are in the chart"),
    (
        "errorHandling",
        "what can't be processed waits as a dead letter: see `zen-fabric events`",
    ),
    ("destinations", "events go out as Observations"),
    (
        "deduplication",
        "events are equal, or they aren't: see spec.dedup",
    ),
    (
        "processing.dedup",
        "events are equal, or they aren't: see spec.dedup",
    ),
    ("dedup", "events are equal, or they aren't: see spec.dedup"),
    ("adapter", "spec.source says where it came from"),
    ("fingerprint", "names of Observations tell equal events"),
    ("processedAt", "consumers set status.processed"),
    ("expiresAt", "set ttlSecondsAfterCreation"),
];

#[derive(Clone, Debug)]
pub(super) struct Fields(Value);

/// Sets a field of an object of Zen Fabric that is made from an object of Zen Watcher.
pub(super) fn set(object: &mut Map<String, Value>, name: &str, value: impl Into<Value>) {
    object.insert(name.to_owned(), value.into());
}

/// Returns whether a value is null, an empty text, or made of such values.
pub(super) fn is_empty_value(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.iter().all(is_empty_value),
        Value::Object(fields) => fields.values().all(is_empty_value),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

impl Fields {
    pub(super) fn new(object: Value) -> Self {
        Self(object)
    }

    fn get_mut(&mut self, path: &str) -> Option<&mut Value> {
        self.0.pointer_mut(&format!("/{}", path.replace('.', "/")))
    }

    /// Returns the text at a path of the Zen Watcher object that is converted, and leaves the field in the object.
    /// At the end, the user is told of every field that is left, because it has no counterpart in Zen Fabric.
    pub(super) fn peek_text(&self, path: &str) -> Option<&str> {
        let value = self.0.pointer(&format!("/{}", path.replace('.', "/")))?;
        value.as_str()
    }

    /// Returns whether the old object, which is converted for Zen Fabric, has a value at a path such as
    /// `informer.gvr.group`. Empty values don't count.
    pub(super) fn has(&self, path: &str) -> bool {
        let value = self.0.pointer(&format!("/{}", path.replace('.', "/")));
        value.is_some_and(|value| !is_empty_value(value))
    }

    /// Adds a field to the object that is converted, one of Zen Watcher, or replaces it there.
    pub(super) fn insert(&mut self, name: &str, value: Value) {
        if let Value::Object(fields) = &mut self.0 {
            fields.insert(name.to_owned(), value);
        }
    }

    /// Removes the field at a path of the Zen Watcher object, such as `informer.gvr.group` or `sources.0.name`, and
    /// returns its value.
    pub(super) fn take(&mut self, path: &str) -> Option<Value> {
        let value = self.get_mut(path)?.take();
        (!is_empty_value(&value)).then_some(value)
    }

    /// Converts the value at a path of the old object, which comes from Zen Watcher, by the function `read`. If that
    /// succeeds, the field is removed from the object. Otherwise it stays, and the user is told that it has no
    /// counterpart in Zen Fabric.
    pub(super) fn take_with<T>(
        &mut self,
        path: &str,
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<T> {
        let value = self.get_mut(path)?;
        let converted = convert(value)?;
        *value = Value::Null;
        Some(converted)
    }

    pub(super) fn take_text(&mut self, path: &str) -> Option<String> {
        let text = self.take_with(path, |value| value.as_str().map(str::to_owned))?;
        (!text.is_empty()).then_some(text)
    }

    pub(super) fn take_number(&mut self, path: &str) -> Option<f64> {
        self.take_with(path, Value::as_f64)
    }

    pub(super) fn take_bool(&mut self, path: &str) -> Option<bool> {
        self.take_with(path, Value::as_bool)
    }

    /// Removes a list of texts from the object that is converted, one of Zen Watcher, and returns the list. It is empty
    /// if the object has no such list.
    pub(super) fn take_texts(&mut self, path: &str) -> Vec<String> {
        let texts = |value: &Value| {
            let items = value.as_array()?.iter();
            items.map(|item| item.as_str().map(str::to_owned)).collect()
        };
        self.take_with(path, texts).unwrap_or_default()
    }

    /// Returns the fields that the conversion has left in the object of Zen Watcher, because they have no counterpart
    /// in Zen Fabric.
    pub(super) fn unmapped(&self) -> Vec<UnmappedField> {
        let mut unmapped = Vec::new();
        collect_unmapped(&self.0, "", &mut unmapped);
        unmapped
    }
}

fn collect_unmapped(value: &Value, path: &str, unmapped: &mut Vec<UnmappedField>) {
    if is_empty_value(value) {
        return;
    }
    let replacement = REPLACEMENTS
        .iter()
        .find(|(replacement, _)| *replacement == path);
    let child_path = |name: &str| {
        if path.is_empty() {
            name.to_owned()
        } else {
            format!("{path}.{name}")
        }
    };
    match (replacement, value) {
        (None, Value::Object(fields)) => {
            for (name, value) in fields {
                collect_unmapped(value, &child_path(name), unmapped);
            }
        }
        (None, Value::Array(items)) if items.iter().any(Value::is_object) => {
            for (index, value) in items.iter().enumerate() {
                collect_unmapped(value, &format!("{path}[{index}]"), unmapped);
            }
        }
        _ => unmapped.push(UnmappedField {
            field: format!("spec.{path}"),
            advice: replacement.map_or("nothing does the same", |(_, why)| why),
        }),
    }
}
