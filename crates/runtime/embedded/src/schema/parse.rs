//! Reads structural schemas from their `OpenAPI` form.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use regex::Regex;
use serde_json::Value;

use super::{
    AdditionalProperties, Constraints, CountRange, JsonType, Limit, ListType, MAX_DEPTH, RuleKinds,
    Schema,
    rules::{self, Rule},
};
use crate::{
    refusal::FieldError,
    value::{ValueExt as _, join_path},
};

/// Context of a node in a CRD's schema: its depth, and whether it must fulfil the rules for structural schemas.
#[derive(Clone, Copy)]
pub(super) struct SchemaContext {
    depth: usize,
    strictness: Strictness,
}

/// Strictness for a node of a CRD's schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Strictness {
    /// The node is part of the schema's structure: it must name its type, and may have defaults and CEL rules.
    Structural,
    /// The node is inside of `allOf` or the like, or was generated from Go types. It needs no type.
    TypeOptional,
}

impl SchemaContext {
    pub(super) fn root(strictness: Strictness) -> Self {
        Self {
            depth: 0,
            strictness,
        }
    }

    fn child(self) -> Self {
        Self {
            depth: self.depth.saturating_add(1),
            ..self
        }
    }

    /// Returns the context for a schema in `allOf`, `anyOf`, `oneOf` or `not`, which needn't declare a `type`.
    fn for_combinator(self) -> Self {
        Self {
            strictness: Strictness::TypeOptional,
            ..self
        }
    }
}

/// Reads a node of a CRD's schema and everything below it.
pub(super) fn node(
    raw: &Value,
    path: &str,
    position: SchemaContext,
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
            preserves_unknown: true,
            ..Schema::default()
        };
    }
    let json_type = parse_type(raw, path, position.strictness, errors);
    let child_position = position.child();
    let properties = raw
        .entries("properties")
        .map(|(name, child)| {
            let child_path = format!("{path}.properties[{name}]");
            (
                name.clone(),
                node(child, &child_path, child_position, errors),
            )
        })
        .collect();
    let additional = parse_additional(raw, path, child_position, errors);
    let items_path = format!("{path}.items");
    let items = raw.get("items").filter(|items| items.is_object());
    if json_type == Some(JsonType::Array) && items.is_none() {
        errors.push(FieldError::required(&items_path, "must be specified"));
    }
    let items = items.map(|items| Box::new(node(items, &items_path, child_position, errors)));
    let mut schema = Schema {
        json_type,
        nullable: raw.is_true("nullable"),
        int_or_string: raw.is_true("x-kubernetes-int-or-string"),
        preserves_unknown: raw.is_true("x-kubernetes-preserve-unknown-fields"),
        is_embedded_resource: raw.is_true("x-kubernetes-embedded-resource"),
        properties,
        additional_properties: additional,
        items,
        default: raw.get("default").map(|value| Box::new(value.clone())),
        constraints: parse_constraints(raw, path, child_position, errors).map(Box::new),
        list_type: parse_list_type(raw, path, errors),
        rules: rules::parse(raw, path, errors),
        rule_kinds: RuleKinds::None,
    };
    // Note which kinds of CEL rules this subtree has, so that validation can skip subtrees.
    let children = schema.properties.values().chain(schema.items.as_deref());
    schema.rule_kinds = children
        .chain(schema.additional_properties.schema())
        .map(|child| child.rule_kinds)
        .chain(schema.rules.iter().map(Rule::kind))
        .max()
        .unwrap_or_default();
    let is_root = position.depth == 0;
    rules::check_types(&schema, is_root, path, errors);
    check_default(&schema, path, errors);
    schema
}

/// Parses `additionalProperties` of a schema's node: absent or `false`, a schema for each value, or any value.
fn parse_additional(
    raw: &Value,
    path: &str,
    child_position: SchemaContext,
    errors: &mut Vec<FieldError>,
) -> AdditionalProperties {
    match raw.get("additionalProperties") {
        None | Some(Value::Bool(false)) => AdditionalProperties::None,
        Some(value_schema) if value_schema.as_object().is_some_and(|map| !map.is_empty()) => {
            let path = format!("{path}.additionalProperties");
            AdditionalProperties::Each(Box::new(node(value_schema, &path, child_position, errors)))
        }
        Some(_) => AdditionalProperties::Any,
    }
}

/// Refuses a default that its own schema doesn't allow, since it would make every object invalid that gets it.
fn check_default(schema: &Schema, path: &str, errors: &mut Vec<FieldError>) {
    let Some(default) = &schema.default else {
        return;
    };
    let path = format!("{path}.default");
    let mut pruned = (**default).clone();
    for field in schema.prune_part(&mut pruned) {
        let why = "must not have unknown fields";
        errors.push(FieldError::invalid(join_path(&path, &field), default, why));
    }
    schema.check_node(default, None, &path, errors);
}

/// Reads the `type` of a schema's node; `None` if it has none, or an unknown one.
fn parse_type(
    raw: &Value,
    path: &str,
    strictness: Strictness,
    errors: &mut Vec<FieldError>,
) -> Option<JsonType> {
    let (name, path) = (raw.text("type"), format!("{path}.type"));
    if name.is_empty() {
        let needs_no_type = raw.is_true("x-kubernetes-int-or-string")
            || raw.is_true("x-kubernetes-preserve-unknown-fields");
        if !needs_no_type && strictness == Strictness::Structural {
            let why = "must not be empty for specified object fields";
            errors.push(FieldError::required(path, why));
        }
        return None;
    }
    let json_type = JsonType::ALL.into_iter().find(|known| known.name() == name);
    if json_type.is_none() {
        let allowed = JsonType::ALL.map(|known| known.name().to_owned());
        errors.push(FieldError::not_supported(path, &name.into(), &allowed));
    }
    json_type
}

/// Parses `x-kubernetes-list-type` of a schema's node, and the keys of a list of the type `map`.
fn parse_list_type(raw: &Value, path: &str, errors: &mut Vec<FieldError>) -> ListType {
    match raw.get("x-kubernetes-list-type").and_then(Value::as_str) {
        Some("set") => ListType::Set,
        Some("map") => {
            let keys: Vec<String> = raw.texts("x-kubernetes-list-map-keys");
            if keys.is_empty() {
                errors.push(FieldError::required(
                    format!("{path}.x-kubernetes-list-map-keys"),
                    "must not be empty if x-kubernetes-list-type is map",
                ));
            }
            ListType::Map(keys)
        }
        Some(_) | None => ListType::Atomic,
    }
}

/// Schema keywords that bound a value. A node with any of them gets [`Bounds`].
const CONSTRAINT_KEYWORDS: [&str; 18] = [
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

/// Reads the keywords that bound the values of a schema's node; `None` if it has none.
fn parse_constraints(
    raw: &Value,
    path: &str,
    position: SchemaContext,
    errors: &mut Vec<FieldError>,
) -> Option<Constraints> {
    if !CONSTRAINT_KEYWORDS
        .iter()
        .any(|name| raw.get(name).is_some())
    {
        return None;
    }
    let mut branches = |name: &str| -> Vec<Schema> {
        raw.items(name)
            .iter()
            .enumerate()
            .map(|(index, child)| {
                let path = format!("{path}.{name}[{index}]");
                node(child, &path, position.for_combinator(), errors)
            })
            .collect()
    };
    let (all_of, any_of, one_of) = (branches("allOf"), branches("anyOf"), branches("oneOf"));
    let not = raw.get("not").filter(|not| not.is_object()).map(|not| {
        Box::new(node(
            not,
            &format!("{path}.not"),
            position.for_combinator(),
            errors,
        ))
    });
    Some(Constraints {
        required: raw.texts("required"),
        enumeration: raw.items("enum").to_vec(),
        pattern: parse_pattern(raw, path, errors),
        format: raw.get("format").and_then(Value::as_str).map(str::to_owned),
        minimum: parse_limit(raw, "minimum", "exclusiveMinimum"),
        maximum: parse_limit(raw, "maximum", "exclusiveMaximum"),
        multiple_of: raw.get("multipleOf").and_then(Value::as_f64),
        length: parse_range(raw, "minLength", "maxLength"),
        item_count: parse_range(raw, "minItems", "maxItems"),
        property_count: parse_range(raw, "minProperties", "maxProperties"),
        all_of,
        any_of,
        one_of,
        not,
    })
}

/// Compiles the `pattern` of a schema's node, if it has one. An invalid regular expression is added to `errors`.
fn parse_pattern(raw: &Value, path: &str, errors: &mut Vec<FieldError>) -> Option<Regex> {
    let text = raw.get("pattern")?.as_str()?;
    compile(text)
        .inspect_err(|error| {
            let why = format!("must be a valid regular expression, but isn't: {error}");
            let path = format!("{path}.pattern");
            errors.push(FieldError::invalid_text(path, text, why));
        })
        .ok()
}

/// Compiles a pattern once for all schemas. Few patterns occur many times, and compiling each anew would be four fifths
/// of the time that reading a CRD takes.
fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    /// More than twice the patterns of this project's CRDs. Further ones are compiled each time.
    const MAX_KEPT: usize = 128;
    static KEPT: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());

    if let Some(regex) = KEPT.lock().get(pattern) {
        return Ok(regex.clone());
    }
    let regex = Regex::new(pattern)?;
    let mut kept = KEPT.lock();
    if kept.len() < MAX_KEPT {
        kept.insert(pattern.to_owned(), regex.clone());
    }
    Ok(regex)
}

/// Reads the `minimum` or `maximum` of a schema's node.
fn parse_limit(raw: &Value, keyword: &str, exclusive_keyword: &str) -> Option<Limit> {
    let value = raw.get(keyword)?;
    let number = value.as_f64()?;
    // Go prints a float that is a whole number without a fraction.
    let text = value
        .as_i64()
        .map_or_else(|| number.to_string(), |integer| integer.to_string());
    Some(Limit {
        value: number,
        text,
        exclusive: raw.is_true(exclusive_keyword),
    })
}

/// Reads a pair of keywords of a schema's node, such as `minLength` and `maxLength`.
fn parse_range(raw: &Value, min_keyword: &str, max_keyword: &str) -> CountRange {
    let number = |name: &str| {
        let value = raw.get(name)?;
        value.as_u64().or_else(|| {
            // schemars writes some of these bounds as floats.
            let text = value.as_f64()?.to_string();
            text.parse().ok()
        })
    };
    CountRange {
        min: number(min_keyword),
        max: number(max_keyword),
    }
}
