//! Converts JSON to the values that CEL rules see.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use cel::{Key, Value as Cel, times};
use serde_json::Value;

use super::{Additional, Json, Schema};

/// Converts a JSON value by its schema: `date-time` becomes a timestamp, `duration` a duration,
/// `byte` bytes and `number` a double.
pub(super) fn to_cel(value: &Value, schema: &Schema, root: bool) -> Cel {
    part_to_cel(value, schema, root, |_| true)
}

/// Converts a JSON value for CEL rules as [`to_cel`] does, but leaves out those fields of an object for which
/// `asked` returns false. `asked` gets each field's name as CEL rules write it, with escapes for characters that
/// CEL doesn't allow in names.
pub(super) fn part_to_cel(
    value: &Value,
    schema: &Schema,
    root: bool,
    asked: impl Fn(&str) -> bool,
) -> Cel {
    match value {
        Value::Object(map) => {
            let is_map = !matches!(schema.additional, Additional::None);
            let mut cel = Vec::new();
            for (name, child) in map {
                let key = if is_map { name.clone() } else { escape(name) };
                if !asked(&key) {
                    continue;
                }
                let child = match (schema.properties.get(name), &schema.additional) {
                    // Of an object's metadata, rules see only the name.
                    (_, Additional::None) if root && name == "metadata" => name_fields(child),
                    (Some(below), _) => to_cel(child, below, false),
                    (None, Additional::Each(each)) => to_cel(child, each, false),
                    (None, Additional::None | Additional::Any) => untyped_to_cel(child),
                };
                cel.push((Key::String(key.into()), child));
            }
            Cel::map(cel)
        }
        Value::Array(list) => {
            let convert = |item| match &schema.items {
                Some(items) => to_cel(item, items, false),
                None => untyped_to_cel(item),
            };
            Cel::list(list.iter().map(convert).collect())
        }
        Value::String(text) => {
            let format = schema.bounds().and_then(|bounds| bounds.format.as_deref());
            format
                .and_then(|format| formatted_to_cel(format, text))
                .unwrap_or_else(|| untyped_to_cel(value))
        }
        Value::Number(number) if schema.kind == Some(Json::Number) => {
            Cel::Double(number.as_f64().unwrap_or(f64::NAN))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => untyped_to_cel(value),
    }
}

fn name_fields(metadata: &Value) -> Cel {
    let names = ["name", "generateName"].into_iter();
    let found = names.filter_map(|name| Some((name, untyped_to_cel(metadata.get(name)?))));
    Cel::record(found.collect())
}

fn formatted_to_cel(format: &str, text: &str) -> Option<Cel> {
    match format {
        "date-time" => times::rfc3339(text).map(Cel::Timestamp),
        "duration" => times::duration(text).map(Cel::Duration),
        "byte" => STANDARD
            .decode(text)
            .ok()
            .map(|bytes| Cel::Bytes(bytes.into())),
        _ => None,
    }
}

/// Converts a JSON value for which there is no schema to a CEL value.
fn untyped_to_cel(value: &Value) -> Cel {
    match value {
        Value::Null => Cel::Null,
        Value::Bool(flag) => Cel::Bool(*flag),
        Value::Number(number) => number
            .as_i64()
            .map(Cel::Int)
            .or_else(|| number.as_u64().map(Cel::Uint))
            .unwrap_or_else(|| Cel::Double(number.as_f64().unwrap_or(f64::NAN))),
        Value::String(text) => Cel::text(text),
        Value::Array(list) => Cel::list(list.iter().map(untyped_to_cel).collect()),
        Value::Object(map) => {
            let entries = map.iter();
            Cel::record(
                entries
                    .map(|(name, child)| (name.as_str(), untyped_to_cel(child)))
                    .collect(),
            )
        }
    }
}

/// Returns a property's name as an identifier in CEL, escaped by Kubernetes' rules.
pub(super) fn escape(name: &str) -> String {
    let reserved = matches!(
        name,
        "true"
            | "false"
            | "null"
            | "in"
            | "as"
            | "break"
            | "const"
            | "continue"
            | "else"
            | "for"
            | "function"
            | "if"
            | "import"
            | "let"
            | "loop"
            | "package"
            | "namespace"
            | "return"
            | "var"
            | "void"
            | "while"
    );
    if reserved {
        return format!("__{name}__");
    }
    if !name.contains(['.', '-', '/']) && !name.contains("__") {
        return name.to_owned();
    }
    name.replace("__", "__underscores__")
        .replace('.', "__dot__")
        .replace('-', "__dash__")
        .replace('/', "__slash__")
}
