//! The selector that admits namespaces to a shared webhook. One without terms admits all, so no slip may lose a term.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::{
    limits::{LABEL, SUBDOMAIN},
    schema::rule,
};

/// Maximum number of a selector's labels, of its expressions, and of one expression's values.
const MAX_TERMS: usize = 64;

/// Maximum length of a label's key: a prefix, `/` and a name.
const LABEL_KEY: usize = SUBDOMAIN + 1 + LABEL;

const OTHER_FIELD: &str = "can have only matchLabels and matchExpressions, and neither may be null";
const NULL_LABEL: &str =
    "a label in matchLabels has no value: give it one, or write '' for an empty one";
const NO_TERMS: &str = "has no terms, which would admit every namespace: add one, or write `namespaceSelector: {}` to admit all";

/// A label selector of Kubernetes. A Namespace must meet all of its terms.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
// An API server would prune unknown fields and nulls before any rule sees them. Only `dyn` lets a rule count them.
#[schemars(extend("x-kubernetes-preserve-unknown-fields" = true, "x-kubernetes-validations" = [
    rule(
        "dyn(self).size() == (has(self.matchLabels) && dyn(self.matchLabels) != null ? 1 : 0) + (has(self.matchExpressions) && dyn(self.matchExpressions) != null ? 1 : 0)",
        OTHER_FIELD,
    ),
    rule(
        "!has(self.matchLabels) || dyn(self.matchLabels) == null || self.matchLabels.all(key, dyn(self.matchLabels[key]) != null)",
        NULL_LABEL,
    ),
    rule(
        "dyn(self).size() == 0 || has(self.matchLabels) && dyn(self.matchLabels) != null && self.matchLabels.size() > 0 || has(self.matchExpressions) && dyn(self.matchExpressions) != null && self.matchExpressions.size() > 0",
        NO_TERMS,
    ),
]))]
pub struct NamespaceSelector {
    /// Labels that the Namespace must have, with these values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("nullable" = true, "maxProperties" = MAX_TERMS, "additionalProperties" = { "type": "string", "nullable": true, "maxLength": LABEL }))]
    pub match_labels: BTreeMap<String, String>,
    /// Further requirements for the Namespace's labels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_TERMS), extend("nullable" = true, "x-kubernetes-list-type" = "atomic"))]
    pub match_expressions: Vec<LabelRequirement>,
    /// Why it is invalid, and its fields as they were written.
    #[serde(skip)]
    invalid: Option<(String, Map<String, Value>)>,
}

/// A requirement for one label.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "(self.operator == 'In' || self.operator == 'NotIn') == (has(self.values) && self.values.size() > 0)",
    "In and NotIn need values, and Exists and DoesNotExist take none",
)]))]
pub struct LabelRequirement {
    /// Key of the label.
    #[schemars(length(min = 1, max = LABEL_KEY))]
    pub key: String,
    /// Relation of the label to `values`.
    pub operator: LabelOperator,
    /// Values for `In` and `NotIn`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = MAX_TERMS),
        inner(length(max = LABEL)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub values: Vec<String>,
}

/// Relation of a label to the values of a requirement.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum LabelOperator {
    /// The label has one of the values.
    In,
    /// The label is missing, or has none of the values.
    NotIn,
    /// The label has any value.
    Exists,
    /// The label is missing.
    DoesNotExist,
}

impl NamespaceSelector {
    /// Returns why a stored selector can't be used. It then admits nobody.
    #[must_use]
    pub fn fault(&self) -> Option<&str> {
        self.invalid.as_ref().map(|(why, _)| why.as_str())
    }

    /// Returns whether it is a literal `{}`.
    #[must_use]
    pub fn admits_all(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a sentence to the fault.
    pub(super) fn with_advice(mut self, advice: &str) -> Self {
        if let Some((why, _)) = &mut self.invalid {
            *why = format!("{why}. {advice}");
        }
        self
    }

    fn parse(fields: &Map<String, Value>) -> Result<Self, String> {
        let mut selector = Self::default();
        for (name, value) in fields {
            let unreadable = |error: serde_json::Error| format!("{name}: {error}");
            match (name.as_str(), value) {
                ("matchLabels", Value::Object(labels)) if labels.values().any(Value::is_null) => {
                    return Err(NULL_LABEL.to_owned());
                }
                ("matchLabels", Value::Object(_)) => {
                    selector.match_labels = BTreeMap::deserialize(value).map_err(unreadable)?;
                }
                ("matchExpressions", Value::Array(_)) => {
                    selector.match_expressions = Vec::deserialize(value).map_err(unreadable)?;
                }
                _ => return Err(OTHER_FIELD.to_owned()),
            }
        }
        if selector.admits_all() && !fields.is_empty() {
            return Err(NO_TERMS.to_owned());
        }
        Ok(selector)
    }

    pub(super) fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let is_met = |term: &LabelRequirement| {
            let value = labels.get(&term.key);
            let is_listed = value.is_some_and(|it| term.values.contains(it));
            match term.operator {
                LabelOperator::In => is_listed,
                LabelOperator::NotIn => !is_listed,
                LabelOperator::Exists => value.is_some(),
                LabelOperator::DoesNotExist => value.is_none(),
            }
        };
        let mut wanted = self.match_labels.iter();
        self.invalid.is_none()
            && wanted.all(|(key, value)| labels.get(key) == Some(value))
            && self.match_expressions.iter().all(is_met)
    }
}

/// An invalid selector is read too, so that its Destination can get a status.
impl<'de> Deserialize<'de> for NamespaceSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = Map::deserialize(deserializer)?;
        Ok(Self::parse(&fields).unwrap_or_else(|why| Self {
            invalid: Some((why, fields)),
            ..Self::default()
        }))
    }
}

/// An invalid selector is written as it was read. Without its fields, it would admit all.
impl Serialize for NamespaceSelector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = self.invalid.clone().map(|(_, it)| it).unwrap_or_default();
        if !self.match_labels.is_empty() {
            fields.insert("matchLabels".to_owned(), json!(self.match_labels));
        }
        if !self.match_expressions.is_empty() {
            fields.insert("matchExpressions".to_owned(), json!(self.match_expressions));
        }
        fields.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_slip_admits_nobody_and_is_written_back_unchanged() {
        let labels = [("team".to_owned(), "a".to_owned())].into();
        for (stored, why) in [
            (json!({ "matchLabels": {} }), NO_TERMS),
            (json!({ "matchExpressions": [] }), NO_TERMS),
            (json!({ "matchLabels": null }), OTHER_FIELD),
            (json!({ "team": "a" }), OTHER_FIELD),
            (
                json!({ "matchLabels": { "team": "a", "tier": null } }),
                NULL_LABEL,
            ),
        ] {
            let selector = NamespaceSelector::deserialize(&stored).unwrap();
            assert_eq!(selector.fault(), Some(why), "{stored}");
            assert!(!selector.matches(&labels) && !selector.admits_all());
            assert_eq!(json!(selector), stored);
        }
    }
}
