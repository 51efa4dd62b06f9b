//! Adds to the derived schemas what CRDs need: validation rules, and a form that every API server accepts.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};

use super::limits::{COUNTING, HOLDER, SUBDOMAIN};

/// Pattern of an RFC 1123 label, such as the names of Ingestors, webhook paths and sources.
pub(super) const DNS_LABEL: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
/// Pattern of an RFC 1123 subdomain: names of Secrets and Pods. [`super::names::is_subdomain`] checks the same.
pub(super) const DNS_SUBDOMAIN: &str =
    r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$";
/// Pattern of a key in a Secret's `data`.
const SECRET_KEY: &str = "^[-._a-zA-Z0-9]+$";
/// Maximum number of keys of one Secret that an entry of `auth` may list.
const SECRET_KEYS: usize = 16;
/// Pattern of an RFC 9110 token: names of header fields.
pub(super) const TOKEN: &str = r"^[-!#$%&'*+.^_`|~0-9A-Za-z]+$";
/// Pattern of a label's value, which may be empty.
pub(super) const LABEL_VALUE: &str = "^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$";
/// Pattern of an RFC 3339 time between the years 1000 and 2999. The format `date-time` alone also accepts texts
/// that no RFC 3339 parser reads, such as one with any character instead of the decimal point. In years outside
/// this range, some parsers fail when they apply the time zone.
const TIMESTAMP: &str = r"^[12][0-9]{3}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]{1,9})?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])$";
/// Maximum length of a time's text, in characters: that of the longest text that the pattern [`TIMESTAMP`] matches.
const TIMESTAMP_LENGTH: usize = 35;

/// Returns an entry for `x-kubernetes-validations`: a CEL expression, and the message for its failure.
pub(super) fn rule(expression: &str, message: &str) -> Value {
    json!({ "rule": expression, "message": message })
}

/// Returns a CEL rule for `x-kubernetes-validations` whose failure is reported at the nested field `field_path`.
pub(super) fn rule_at(field_path: &str, expression: &str, message: &str) -> Value {
    json!({ "rule": expression, "message": message, "fieldPath": field_path })
}

/// Adds a CEL rule to an object's schema: exactly one of its fields must be set.
pub(super) fn exactly_one(schema: &mut Schema) {
    let fields = schema.get("properties").and_then(Value::as_object);
    let names = fields.into_iter().flatten().map(|(name, _)| name.as_str());
    let names: Vec<&str> = names.collect();
    let has = names.iter().map(|name| format!("has(self.{name})"));
    let has: Vec<String> = has.collect();
    let rule = rule(
        &format!("[{}].filter(x, x).size() == 1", has.join(", ")),
        &format!("exactly one scheme must be set: {}", names.join(", ")),
    );
    schema.insert("x-kubernetes-validations".to_owned(), json!([rule]));
}

/// Returns the CEL rule that a field can't be changed once it is set.
pub(super) fn immutable() -> Value {
    rule("self == oldSelf", "is immutable")
}

/// Returns the CEL rule that an optional field can't be changed, added or removed later. The rule belongs to the
/// object that has the field: a rule on the field itself is not evaluated if the field is absent.
pub(super) fn immutable_optional(field: &str) -> Value {
    let expression = format!(
        "has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field})"
    );
    rule_at(&format!(".{field}"), &expression, "is immutable")
}

/// Returns the schema of a point in time.
pub(super) fn timestamp(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "format": "date-time",
        "pattern": TIMESTAMP,
        "maxLength": TIMESTAMP_LENGTH,
    })
}

/// Returns the schema of a status's `conditions`, with the bounds that Kubernetes documents for `Condition`.
pub(super) fn conditions(generator: &mut SchemaGenerator) -> Schema {
    let mut time = timestamp(generator);
    let description = "When `status` last changed.";
    time.insert("description".to_owned(), description.into());
    json_schema!({
        "type": "array",
        "maxItems": 16,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["type"],
        "items": {
            "type": "object",
            "description": "One aspect of the state.",
            "required": ["type", "status", "lastTransitionTime", "reason", "message"],
            "properties": {
                "type": {
                    "type": "string",
                    "description": "Which aspect, such as Accepted, Ready, Degraded, Reconciling or Stalled.",
                    "maxLength": 316,
                    "pattern": r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$",
                },
                "status": {
                    "type": "string",
                    "description": "Whether it holds.",
                    "enum": ["True", "False", "Unknown"],
                },
                "observedGeneration": {
                    "type": "integer",
                    "minimum": 0,
                    "description": "The generation of the spec that this is about.",
                },
                "lastTransitionTime": time,
                "reason": {
                    "type": "string",
                    "description": "Machine-readable reason, in one word.",
                    "minLength": 1,
                    "maxLength": 1024,
                    "pattern": "^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$",
                },
                "message": {
                    "type": "string",
                    "description": "Human-readable explanation.",
                    "maxLength": 32768,
                },
            },
        },
    })
}

/// Returns the schema of the status code with which an endpoint answers accepted events.
pub(super) fn response_status(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "enum": [200, 202, 204] })
}

const HOLDER_PATTERN: &str =
    r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*#[1-9][0-9]*$";

/// Returns the schema of a replica's name `pod#incarnation`, whose second part counts the starts of the replica.
pub(super) fn holder(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "minLength": 3, "maxLength": HOLDER, "pattern": HOLDER_PATTERN })
}

/// Returns the schema of a field whose value is one key of a Secret (a text) or a list of keys. The schema of a CRD
/// can't allow two types, so this one names no type. It has limits for texts and limits for lists, and only those
/// for the value's actual type are checked.
pub(super) fn secret_key(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "x-kubernetes-preserve-unknown-fields": true,
        "minLength": 1,
        "maxLength": SUBDOMAIN,
        "pattern": SECRET_KEY,
        "minItems": 1,
        "maxItems": SECRET_KEYS,
        "items": { "type": "string", "minLength": 1, "maxLength": SUBDOMAIN, "pattern": SECRET_KEY },
    })
}

/// Returns the schema of the counters in a `ShardMap` that may be 0: terms, versions and epochs.
pub(super) fn counter(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "minimum": 0, "maximum": COUNTING })
}

/// Returns the schema of a replica's incarnation, which counts the runs of the replica from 1.
pub(super) fn incarnation(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "integer", "minimum": 1, "maximum": COUNTING })
}

/// Adapts a derived schema to API servers, in place and at every depth. Removes `nullable`: the server then drops a
/// `null` before it sets defaults, so that neither CEL rules nor clients ever see one. Also removes formats that the
/// server warns about (`int64`, `uint32`, …), because the schemas have bounds instead.
pub(super) fn remove_unsupported(schema: &mut Value) {
    match schema {
        Value::Object(object) => {
            // A property may itself be named `nullable` or `format`, but its value is then an object.
            if object.get("nullable").is_some_and(Value::is_boolean) {
                object.remove("nullable");
            }
            let format = object.get("format").and_then(Value::as_str);
            if format.is_some_and(|format| format != "date-time") {
                object.remove("format");
            }
            // An object that preserves unknown fields preserves nulls too.
            if !object.contains_key("x-kubernetes-preserve-unknown-fields") {
                object.values_mut().for_each(remove_unsupported);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(remove_unsupported),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
