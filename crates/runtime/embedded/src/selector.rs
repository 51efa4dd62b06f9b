//! Parses the label and field selectors of API requests, and finds the objects that they match.

use serde_json::Value;

use super::{
    jsonpath::JsonPath,
    kind::{BuiltIn, Kind, Traits},
    names,
    refusal::Refusal,
    value::ValueExt as _,
};

/// Selects the objects of a list, a watch or the deletion of a collection.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Selector {
    labels: Vec<LabelRule>,
    fields: Vec<FieldRule>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum LabelRule {
    In(String, Vec<String>),
    NotIn(String, Vec<String>),
    Exists(String),
    Absent(String),
}

#[derive(Clone, Debug, PartialEq)]
struct FieldRule {
    path: JsonPath,
    is_equal: bool,
    value: String,
}

impl Selector {
    /// Parses a kind's label and field selectors. Empty texts select everything, and a `name` only that object.
    ///
    /// # Errors
    /// A selector can't be understood, or names a field by which objects of this kind can't be selected (400).
    pub(super) fn parse(
        kind: &Kind,
        name: Option<&str>,
        labels: &str,
        fields: &str,
    ) -> Result<Self, Refusal> {
        let labels = parse_label_selector(labels)
            .map_err(|why| Refusal::bad_request(format!("unable to parse requirement: {why}")))?;
        let mut fields = split_escaped(fields)
            .iter()
            .map(|term| parse_field_term(term, |label| field_path(kind, label)))
            .collect::<Result<Vec<_>, _>>()
            .map_err(Refusal::bad_request)?;
        fields.extend(name.map(|name| FieldRule {
            path: JsonPath::from_fields("metadata.name"),
            is_equal: true,
            value: name.to_owned(),
        }));
        Ok(Self { labels, fields })
    }

    /// Returns whether the selector matches every object.
    #[must_use]
    pub(super) fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.fields.is_empty()
    }

    /// Returns whether the selector matches an object.
    #[must_use]
    pub(super) fn matches(&self, object: &Value) -> bool {
        let labels = object.field("metadata").field("labels");
        let has_value_in =
            |key: &str, values: &[String]| values.iter().any(|value| labels.field(key) == value);
        let labels_match = self.labels.iter().all(|rule| match rule {
            LabelRule::In(key, values) => has_value_in(key, values),
            LabelRule::NotIn(key, values) => !has_value_in(key, values),
            LabelRule::Exists(key) => labels.field(key).is_string(),
            LabelRule::Absent(key) => !labels.field(key).is_string(),
        });
        labels_match && self.fields.iter().all(|rule| rule.matches(object))
    }

    /// Returns the only object name that the selector can match, or `None` if it doesn't select by name.
    #[must_use]
    pub(super) fn required_name(&self) -> Option<&str> {
        let name = JsonPath::from_fields("metadata.name");
        let mut rules = self.fields.iter();
        let rule = rules.find(|rule| rule.is_equal && rule.path == name)?;
        Some(&rule.value)
    }

    /// Returns a label that each matching object has, with the values that it may have.
    #[must_use]
    pub(super) fn required_label(&self) -> Option<(&str, &[String])> {
        self.labels.iter().find_map(|rule| match rule {
            LabelRule::In(key, values) => Some((key.as_str(), values.as_slice())),
            LabelRule::NotIn(..) | LabelRule::Exists(_) | LabelRule::Absent(_) => None,
        })
    }
}

impl FieldRule {
    fn matches(&self, object: &Value) -> bool {
        let actual = match self.path.first(object) {
            Some(Value::String(text)) => text.clone(),
            Some(Value::Null) | None => String::new(),
            Some(other) => other.to_string(),
        };
        (actual == self.value) == self.is_equal
    }
}

/// Parses one term of a field selector, such as `type!=Opaque`. `path_of` finds the field of its left side.
fn parse_field_term(
    term: &str,
    path_of: impl Fn(&str) -> Option<JsonPath>,
) -> Result<FieldRule, String> {
    let (label, value) = ["!=", "==", "="]
        .into_iter()
        .find_map(|operator| term.split_once(operator))
        .ok_or_else(|| format!("invalid selector: '{term}'; can't understand '{term}'"))?;
    let label = label.trim();
    let path = path_of(label).ok_or_else(|| format!("field label not supported: {label}"))?;
    Ok(FieldRule {
        path,
        is_equal: !term.contains("!="),
        value: value.to_owned(),
    })
}

/// Returns the path in the object for a field selector's left side, `label`. `None`: that field isn't selectable.
fn field_path(kind: &Kind, label: &str) -> Option<JsonPath> {
    if matches!(label, "metadata.name" | "metadata.namespace") {
        return Some(JsonPath::from_fields(label));
    }
    let is_label = |path: &String| path.trim_start_matches('.') == label;
    if kind.selectable.iter().any(is_label) {
        return JsonPath::parse(label).ok();
    }
    let Traits::BuiltIn(built_in) = kind.traits else {
        return None;
    };
    let path = match (built_in, label) {
        (BuiltIn::Namespace, "status.phase") => "status.phase",
        (BuiltIn::Namespace, "name") => "metadata.name",
        (BuiltIn::Secret, "type") => "type",
        (BuiltIn::CoreEvent | BuiltIn::Event, label) => event_path(label)?,
        _ => return None,
    };
    Some(JsonPath::from_fields(path))
}

/// Returns the path of the field by which a selector for Kubernetes Events selects. Two API groups serve Events
/// with different field names, such as `involvedObject` and `regarding`. Both names lead to the same path, since
/// Events are stored in the form of the core group.
fn event_path(label: &str) -> Option<&'static str> {
    Some(match label {
        "involvedObject.kind" | "regarding.kind" => "involvedObject.kind",
        "involvedObject.namespace" | "regarding.namespace" => "involvedObject.namespace",
        "involvedObject.name" | "regarding.name" => "involvedObject.name",
        "involvedObject.uid" | "regarding.uid" => "involvedObject.uid",
        "involvedObject.apiVersion" | "regarding.apiVersion" => "involvedObject.apiVersion",
        "involvedObject.resourceVersion" | "regarding.resourceVersion" => {
            "involvedObject.resourceVersion"
        }
        "involvedObject.fieldPath" | "regarding.fieldPath" => "involvedObject.fieldPath",
        "reason" => "reason",
        "type" => "type",
        "reportingComponent" | "reportingController" => "reportingComponent",
        "source" => "source.component",
        _ => return None,
    })
}

/// Splits a field selector at commas that are not escaped by a backslash.
fn split_escaped(text: &str) -> Vec<String> {
    let (mut terms, mut term) = (Vec::new(), String::new());
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        match char {
            '\\' => term.extend(chars.next()),
            ',' => terms.push(std::mem::take(&mut term)),
            other => term.push(other),
        }
    }
    terms.push(term);
    terms.retain(|term| !term.trim().is_empty());
    terms
}

/// Returns whether an object of any kind matches a label and a field selector. Without the kind's schema, each field
/// counts as selectable.
///
/// # Errors
/// A selector can't be understood.
pub fn selects(object: &Value, labels: &str, fields: &str) -> Result<bool, String> {
    let is_core_event = object.field("kind") == "Event" && object.field("apiVersion") == "v1";
    let path_of = |label: &str| {
        let path = event_path(label).filter(|_| is_core_event);
        Some(JsonPath::from_fields(path.unwrap_or(label)))
    };
    let terms = split_escaped(fields);
    let fields = terms.iter().map(|term| parse_field_term(term, path_of));
    let selector = Selector {
        labels: parse_label_selector(labels)?,
        fields: fields.collect::<Result<_, _>>()?,
    };
    Ok(selector.matches(object))
}

/// Returns the error that an API server gives for the label selector `selector`, or `None` if it parses.
#[must_use]
pub fn unreadable(selector: &str) -> Option<String> {
    // Real API servers accept the operators `<` and `>`, which this parser lacks, so such selectors pass.
    let compares_numbers = selector.contains(['<', '>']);
    parse_label_selector(selector)
        .err()
        .filter(|_| !compares_numbers)
}

fn parse_label_selector(text: &str) -> Result<Vec<LabelRule>, String> {
    let terms = split_outside_parens(text).into_iter().map(str::trim);
    terms
        .filter(|term| !term.is_empty())
        .map(parse_label_term)
        .collect()
}

/// Splits a label selector into its terms: at commas, except those within `in (a,b)`.
fn split_outside_parens(text: &str) -> Vec<&str> {
    let mut depth = 0_i32;
    text.split(|char| {
        match char {
            '(' => depth = depth.saturating_add(1),
            ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        char == ',' && depth == 0
    })
    .collect()
}

/// Parses one term of a label selector, such as `!app` or `tier in (web,db)`.
fn parse_label_term(term: &str) -> Result<LabelRule, String> {
    if let Some(key) = term.strip_prefix('!') {
        return Ok(LabelRule::Absent(parse_label_key(key)?));
    }
    if let Some((key, value)) = term.split_once("!=") {
        return Ok(LabelRule::NotIn(
            parse_label_key(key)?,
            vec![parse_label_value(value)?],
        ));
    }
    if let Some((key, value)) = term.split_once("==").or_else(|| term.split_once('=')) {
        return Ok(LabelRule::In(
            parse_label_key(key)?,
            vec![parse_label_value(value)?],
        ));
    }
    if let Some((head, list)) = term.split_once('(') {
        let list = list
            .strip_suffix(')')
            .ok_or_else(|| format!("found '{term}', expected: ')'"))?;
        let values = list
            .split(',')
            .map(parse_label_value)
            .collect::<Result<Vec<_>, _>>()?;
        let mut words = head.split_whitespace();
        return match (words.next(), words.next(), words.next()) {
            (Some(key), Some("in"), None) => Ok(LabelRule::In(parse_label_key(key)?, values)),
            (Some(key), Some("notin"), None) => Ok(LabelRule::NotIn(parse_label_key(key)?, values)),
            _ => Err(format!("found '{head}', expected: in, notin")),
        };
    }
    Ok(LabelRule::Exists(parse_label_key(term)?))
}

fn parse_label_key(text: &str) -> Result<String, String> {
    let key = text.trim();
    match names::qualified_name_errors(key).first() {
        None => Ok(key.to_owned()),
        Some(why) => Err(format!("key: Invalid value: {key:?}: {why}")),
    }
}

fn parse_label_value(text: &str) -> Result<String, String> {
    let value = text.trim();
    match names::label_value_error(value) {
        None => Ok(value.to_owned()),
        Some(why) => Err(format!("values[0]: Invalid value: {value:?}: {why}")),
    }
}
