//! Reads structural schemas from their `OpenAPI` form.

use serde_json::Value;

use super::{
    Additional, Bounds, Json, Limit, List, MAX_DEPTH, Range, RuleKinds, Schema,
    rules::{self, Rule},
};
use crate::{
    refusal::FieldError,
    value::{ValueExt as _, join_path},
};

/// Position of a node in a CRD's schema: its depth, and whether it must fulfil the rules for structural schemas.
#[derive(Clone, Copy)]
pub(super) struct NodePosition {
    depth: usize,
    form: Form,
}

/// Strictness for a node of a CRD's schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The node is part of the schema's structure: it must name its type, and may have defaults and CEL rules.
    Structural,
    /// The node is inside of `allOf` or the like, or was generated from Go types. It needs no type.
    Loose,
}

impl NodePosition {
    pub(super) fn root(form: Form) -> Self {
        Self { depth: 0, form }
    }
    fn below(self) -> Self {
        Self {
            depth: self.depth.saturating_add(1),
            ..self
        }
    }

    fn branch(self) -> Self {
        Self {
            form: Form::Loose,
            ..self
        }
    }
}

/// Reads a node of a CRD's schema and everything below it.
pub(super) fn node(
    raw: &Value,
    path: &str,
    position: NodePosition,
    errors: &mut Vec<FieldError>,
) -> Schema {
    if position.depth > MAX_DEPTH {
        let why = format!("must not nest more than {MAX_DEPTH} levels");
        errors.push(FieldError::invalid_text(path, "", why));
        return Schema::default();
    }
    if raw.get("$ref").is_some() {
        // Only generated schemas of built-in kinds have references, where a type contains itself.
        return Schema {
            preserve: true,
            ..Schema::default()
        };
    }
    let kind = node_type(raw, path, position.form, errors);
    let below = position.below();
    let properties = raw
        .entries("properties")
        .map(|(name, child)| {
            let at = format!("{path}.properties[{name}]");
            (name.clone(), node(child, &at, below, errors))
        })
        .collect();
    let additional = additional(raw, path, below, errors);
    let items_path = format!("{path}.items");
    let items = raw.get("items").filter(|items| items.is_object());
    if kind == Some(Json::Array) && items.is_none() {
        errors.push(FieldError::required(&items_path, "must be specified"));
    }
    let items = items.map(|items| Box::new(node(items, &items_path, below, errors)));
    let mut schema = Schema {
        kind,
        nullable: raw.is_true("nullable"),
        int_or_string: raw.is_true("x-kubernetes-int-or-string"),
        preserve: raw.is_true("x-kubernetes-preserve-unknown-fields"),
        embedded: raw.is_true("x-kubernetes-embedded-resource"),
        properties,
        additional,
        items,
        default: raw.get("default").map(|value| Box::new(value.clone())),
        bounds: node_bounds(raw, path, below, errors).map(Box::new),
        list: node_list(raw, path, errors),
        rules: rules::parse(raw, path, errors),
        ruled: RuleKinds::Not,
    };
    let children = schema.properties.values().chain(schema.items.as_deref());
    schema.ruled = children
        .chain(schema.additional.schema())
        .map(|child| child.ruled)
        .chain(schema.rules.iter().map(Rule::ruled))
        .max()
        .unwrap_or_default();
    rules::verify(&schema, position.depth == 0, path, errors);
    check_default(&schema, path, errors);
    schema
}

fn additional(
    raw: &Value,
    path: &str,
    below: NodePosition,
    errors: &mut Vec<FieldError>,
) -> Additional {
    match raw.get("additionalProperties") {
        None | Some(Value::Bool(false)) => Additional::None,
        Some(each) if each.as_object().is_some_and(|map| !map.is_empty()) => {
            let path = format!("{path}.additionalProperties");
            Additional::Each(Box::new(node(each, &path, below, errors)))
        }
        Some(_) => Additional::Any,
    }
}

/// Refuses a default value in a CRD's schema that the schema itself doesn't allow. It would make every object
/// invalid that gets the default.
fn check_default(schema: &Schema, path: &str, errors: &mut Vec<FieldError>) {
    let Some(default) = &schema.default else {
        return;
    };
    let path = format!("{path}.default");
    let mut pruned = (**default).clone();
    for field in schema.prune_below(&mut pruned) {
        let why = "must not have unknown fields";
        errors.push(FieldError::invalid(join_path(&path, &field), default, why));
    }
    schema.check_node(default, None, &path, errors);
}

fn node_type(raw: &Value, path: &str, form: Form, errors: &mut Vec<FieldError>) -> Option<Json> {
    let (name, path) = (raw.text("type"), format!("{path}.type"));
    if name.is_empty() {
        let needs_no_type = raw.is_true("x-kubernetes-int-or-string")
            || raw.is_true("x-kubernetes-preserve-unknown-fields");
        if !needs_no_type && form == Form::Structural {
            let why = "must not be empty for specified object fields";
            errors.push(FieldError::required(path, why));
        }
        return None;
    }
    let json_type = Json::ALL.into_iter().find(|known| known.name() == name);
    if json_type.is_none() {
        let allowed = Json::ALL.map(|known| known.name().to_owned());
        errors.push(FieldError::not_supported(path, &name.into(), &allowed));
    }
    json_type
}

fn node_list(raw: &Value, path: &str, errors: &mut Vec<FieldError>) -> List {
    match raw.get("x-kubernetes-list-type").and_then(Value::as_str) {
        Some("set") => List::Set,
        Some("map") => {
            let keys: Vec<String> = raw.texts("x-kubernetes-list-map-keys");
            if keys.is_empty() {
                errors.push(FieldError::required(
                    format!("{path}.x-kubernetes-list-map-keys"),
                    "must not be empty if x-kubernetes-list-type is map",
                ));
            }
            List::Map(keys)
        }
        Some(_) | None => List::Atomic,
    }
}

/// Schema keywords that bound a value. A node with any of them gets [`Bounds`].
const NAMES: [&str; 18] = [
    "required",
    "enum",
    "pattern",
    "format",
    "minimum",
    "maximum",
    "multipleOf",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minProperties",
    "maxProperties",
    "allOf",
    "anyOf",
    "oneOf",
    "not",
    "uniqueItems",
];

fn node_bounds(
    raw: &Value,
    path: &str,
    position: NodePosition,
    errors: &mut Vec<FieldError>,
) -> Option<Bounds> {
    if !NAMES.iter().any(|name| raw.get(name).is_some()) {
        return None;
    }
    let mut branches = |name: &str| -> Vec<Schema> {
        raw.items(name)
            .iter()
            .enumerate()
            .map(|(at, child)| {
                let path = format!("{path}.{name}[{at}]");
                node(child, &path, position.branch(), errors)
            })
            .collect()
    };
    let (all_of, any_of, one_of) = (branches("allOf"), branches("anyOf"), branches("oneOf"));
    let not = raw
        .get("not")
        .filter(|not| not.is_object())
        .map(|not| Box::new(node(not, &format!("{path}.not"), position.branch(), errors)));
    Some(Bounds {
        required: raw.texts("required"),
        enumeration: raw.items("enum").to_vec(),
        pattern: pattern(raw, path, errors),
        format: raw.get("format").and_then(Value::as_str).map(str::to_owned),
        minimum: limit(raw, "minimum", "exclusiveMinimum"),
        maximum: limit(raw, "maximum", "exclusiveMaximum"),
        multiple_of: raw.get("multipleOf").and_then(Value::as_f64),
        length: range(raw, "minLength", "maxLength"),
        items: range(raw, "minItems", "maxItems"),
        properties: range(raw, "minProperties", "maxProperties"),
        all_of,
        any_of,
        one_of,
        not,
    })
}

fn pattern(raw: &Value, path: &str, errors: &mut Vec<FieldError>) -> Option<regex::Regex> {
    let text = raw.get("pattern")?.as_str()?;
    regex::Regex::new(text)
        .inspect_err(|error| {
            let why = format!("must be a valid regular expression, but isn't: {error}");
            let path = format!("{path}.pattern");
            errors.push(FieldError::invalid_text(path, text, why));
        })
        .ok()
}

fn limit(raw: &Value, name: &str, exclusive: &str) -> Option<Limit> {
    let value = raw.get(name)?;
    let number = value.as_f64()?;
    // Go prints a float that is a whole number without a fraction.
    let shown = value
        .as_i64()
        .map_or_else(|| number.to_string(), |whole| whole.to_string());
    Some(Limit {
        value: number,
        shown,
        exclusive: raw.is_true(exclusive),
    })
}

fn range(raw: &Value, min: &str, max: &str) -> Range {
    let number = |name: &str| {
        let value = raw.get(name)?;
        value.as_u64().or_else(|| {
            // schemars writes some of these bounds as floats.
            let text = value.as_f64()?.to_string();
            text.parse().ok()
        })
    };
    Range {
        min: number(min),
        max: number(max),
    }
}
