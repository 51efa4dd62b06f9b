//! Structural schemas: which fields an object of a kind may have, and with which values.
//!
//! An object passes through in this order, as on a real API server: [`Schema::prune`] drops what
//! the schema doesn't know, [`Schema::fill_defaults`] adds what it prescribes, [`Schema::check`]
//! finds the faults of structure, and [`Schema::check_rules`] those that CEL rules find.

mod check;
mod convert;
mod default;
mod formats;
mod parse;
mod prune;
mod rules;
mod types;

use std::collections::BTreeMap;

use serde_json::Value;

use self::rules::Rule;
use super::refusal::FieldError;

/// Maximum depth of nesting in a schema. Deeper schemas are refused, so that every walk over a schema is bounded.
const MAX_DEPTH: usize = 64;

/// One node of a structural schema.
#[derive(Debug, Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "OpenAPI's own flags, each independent of the others"
)]
pub(super) struct Schema {
    /// The JSON type; `None` if any type is allowed.
    kind: Option<Json>,
    nullable: bool,
    int_or_string: bool,
    preserve: bool,
    embedded: bool,
    properties: BTreeMap<String, Self>,
    additional: Additional,
    items: Option<Box<Self>>,
    default: Option<Box<Value>>,
    /// Bounds of the value, such as `minimum`; `None` for most nodes. They are boxed to keep a node without bounds
    /// small.
    bounds: Option<Box<Bounds>>,
    list: List,
    rules: Vec<Rule>,
    /// Which CEL rules this node or anything below it has. It shows which parts of the schema needn't be checked.
    ruled: RuleKinds,
}

/// Kinds of CEL rules at or below a node of a CRD's schema: none, plain ones, or some that compare the new value with
/// the old one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum RuleKinds {
    /// There are no CEL rules.
    #[default]
    Not,
    /// There are CEL rules, and all of them look only at the new value. If a write doesn't change the value, they
    /// needn't run, because they have accepted it before.
    Values,
    /// There are CEL rules, and some of them compare the new value with the old one. These must run even if a write
    /// doesn't change the value.
    Transitions,
}

/// Meaning of the schema keyword `additionalProperties`.
#[derive(Debug, Default)]
enum Additional {
    #[default]
    None,
    Any,
    Each(Box<Schema>),
}

/// Schema keyword `x-kubernetes-list-type`: how the entries of a list are identified.
#[derive(Debug, Default, PartialEq, Eq)]
enum List {
    #[default]
    Atomic,
    Set,
    Map(Vec<String>),
}

/// The JSON types of `OpenAPI`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Json {
    Object,
    Array,
    String,
    Integer,
    Number,
    Boolean,
}

#[derive(Debug, Default)]
struct Bounds {
    required: Vec<String>,
    enumeration: Vec<Value>,
    pattern: Option<regex::Regex>,
    format: Option<String>,
    minimum: Option<Limit>,
    maximum: Option<Limit>,
    multiple_of: Option<f64>,
    length: Range,
    items: Range,
    properties: Range,
    all_of: Vec<Schema>,
    any_of: Vec<Schema>,
    one_of: Vec<Schema>,
    not: Option<Box<Schema>>,
}

#[derive(Debug)]
struct Limit {
    value: f64,
    /// The `minimum` or `maximum` of a number as it is written in the CRD, for error messages.
    shown: String,
    exclusive: bool,
}

#[derive(Debug, Default)]
struct Range {
    min: Option<u64>,
    max: Option<u64>,
}

impl Json {
    const ALL: [(&'static str, Self); 6] = [
        ("object", Self::Object),
        ("array", Self::Array),
        ("string", Self::String),
        ("integer", Self::Integer),
        ("number", Self::Number),
        ("boolean", Self::Boolean),
    ];

    fn parse(name: &str) -> Option<Self> {
        Self::ALL
            .iter()
            .find_map(|(text, kind)| (*text == name).then_some(*kind))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Object => "object",
            Self::Array => "array",
            Self::String => "string",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Boolean => "boolean",
        }
    }
}

impl Schema {
    /// Returns a schema that accepts anything.
    #[must_use]
    pub(super) fn anything() -> Self {
        Self {
            preserve: true,
            ..Self::default()
        }
    }

    /// Reads an `OpenAPI` schema. `path` is its place in the CRD, for messages.
    ///
    /// # Errors
    /// The schema is unusable. Each error has the path of a wrong field.
    pub(super) fn parse(raw: &Value, path: &str) -> Result<Self, Vec<FieldError>> {
        let mut errors = Vec::new();
        let position = parse::NodePosition {
            depth: 0,
            form: parse::Form::Structural,
        };
        let schema = parse::node(raw, path, position, &mut errors);
        if errors.is_empty() {
            Ok(schema)
        } else {
            Err(errors)
        }
    }

    /// Reads the schema of a built-in kind, which a generator made from the published types. It can't have errors
    /// that must be refused, and not all of its nodes name their type.
    #[must_use]
    pub(super) fn generated(raw: &Value) -> Self {
        let position = parse::NodePosition {
            depth: 0,
            form: parse::Form::Loose,
        };
        parse::node(raw, "", position, &mut Vec::new())
    }

    /// Returns the schema of the field `name`, if this schema declares the field.
    #[must_use]
    pub(super) fn property(&self, name: &str) -> Option<&Self> {
        self.properties.get(name)
    }

    /// Returns whether there is a CEL rule at this node or anywhere below it.
    #[must_use]
    pub(super) const fn has_rules(&self) -> bool {
        !matches!(self.ruled, RuleKinds::Not)
    }

    fn bounds(&self) -> Option<&Bounds> {
        self.bounds.as_deref()
    }
}

/// Returns the path of the field `name` below `path`.
fn join(path: &str, name: &str) -> String {
    if path.is_empty() {
        name.to_owned()
    } else {
        format!("{path}.{name}")
    }
}

#[cfg(test)]
mod tests;
