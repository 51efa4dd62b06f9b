//! The receiver by which a team shares the events of its webhook with other namespaces.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    IngestorSpec,
    ingestor::Forward,
    limits::{EXPRESSION, LABEL, SUBDOMAIN},
    schema::{DNS_LABEL, rule},
};

/// Maximum number of entries in `subscribers.namespaces`, and in `status.subscribers`.
pub const MAX_LISTED_SUBSCRIBERS: usize = 1_000;

/// Number of one namespace's subscribers that a Destination admits, the oldest first.
pub const SUBSCRIBERS_PER_NAMESPACE: usize = 4;

/// Maximum number of a selector's labels, of its expressions, and of one expression's values.
const MAX_TERMS: usize = 64;

/// Maximum length of a label's key: a prefix, `/` and a name.
const LABEL_KEY: usize = SUBDOMAIN + 1 + LABEL;

/// The namespaces whose Ingestors may subscribe to a Destination, and the events that each gets.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.namespaces) || has(self.namespaceSelector)",
    "say who may subscribe: set namespaces or namespaceSelector. `namespaceSelector: {}` admits all",
)]))]
#[non_exhaustive]
pub struct Subscribers {
    /// Names of namespaces that are admitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = MAX_LISTED_SUBSCRIBERS),
        inner(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL)),
        extend("x-kubernetes-list-type" = "set")
    )]
    pub namespaces: Option<Vec<String>>,
    /// Admits further namespaces by their labels; `{}` admits all. Use labels that teams can't set themselves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace_selector: Option<NamespaceSelector>,
    /// CEL expression over `body`, `headers`, `query`, `subscriber.namespace` and `subscriber.labels`. A team gets an event only where it is true. If it fails, that team doesn't get the event, which becomes a dead letter. Default: every event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub when: Option<String>,
}

/// A label selector of Kubernetes. A Namespace must meet all of its terms.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct NamespaceSelector {
    /// Labels that the Namespace must have, with these values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = MAX_TERMS, "additionalProperties" = { "type": "string", "maxLength": LABEL }))]
    pub match_labels: BTreeMap<String, String>,
    /// Further requirements for the Namespace's labels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_TERMS), extend("x-kubernetes-list-type" = "atomic"))]
    pub match_expressions: Vec<LabelRequirement>,
}

/// A requirement for one label.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "(self.operator == 'In' || self.operator == 'NotIn') == (has(self.values) && self.values.size() > 0)",
    "In and NotIn need values, and Exists and DoesNotExist take none",
)]))]
#[non_exhaustive]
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
#[non_exhaustive]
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

impl Subscribers {
    /// Returns whether the list or the selector has a namespace.
    #[must_use]
    pub fn admits(&self, namespace: &str, labels: &BTreeMap<String, String>) -> bool {
        let mut listed = self.namespaces.iter().flatten();
        let selector = self.namespace_selector.as_ref();
        listed.any(|it| it == namespace) || selector.is_some_and(|it| it.matches(labels))
    }

    /// Returns why an Ingestor's entry can't name a Destination with `subscribers`, in words that follow the entry.
    #[must_use]
    pub fn fault_of_entry(ingestor: &IngestorSpec, entry: &Forward) -> Option<&'static str> {
        let webhook = ingestor.source.webhook.as_ref();
        let after = webhook.and_then(|it| it.response.after.as_ref());
        if ingestor.source.subscription.is_some() {
            Some(
                "is a subscriber's, which can't share its events again: subscribe to the first Destination instead",
            )
        } else if after.is_some_and(|it| **it == *entry.name) {
            Some(
                "is named by response.after, so one team that is behind would fail every sender: remove response.after",
            )
        } else if entry.when.is_some() || entry.key.is_some() {
            Some(
                "can have only name and whenFull: move `when` to the Destination's subscribers.when, and leave `key` and `ordered` to each team. Events for which its `when` is false aren't kept",
            )
        } else {
            None
        }
    }
}

impl NamespaceSelector {
    fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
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
        wanted.all(|(key, value)| labels.get(key) == Some(value))
            && self.match_expressions.iter().all(is_met)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn admits(subscribers: Value, labels: Value) -> bool {
        let subscribers: Subscribers = serde_json::from_value(subscribers).unwrap();
        subscribers.admits("shop", &serde_json::from_value(labels).unwrap())
    }

    #[test]
    fn the_list_or_the_selector_admits_a_namespace() {
        assert!(admits(json!({ "namespaces": ["shop"] }), json!({})));
        assert!(!admits(json!({ "namespaces": [] }), json!({})));
        assert!(admits(json!({ "namespaceSelector": {} }), json!({})));
        let both =
            json!({ "namespaces": ["hr"], "namespaceSelector": { "matchLabels": { "a": "1" } } });
        assert!(admits(both.clone(), json!({ "a": "1" })));
        assert!(!admits(both, json!({ "a": "2" })));
    }

    #[test]
    fn expressions_match_as_in_kubernetes() {
        for (operator, expected) in [
            ("In", [true, false, false]),
            ("NotIn", [false, true, true]),
            ("Exists", [true, true, false]),
            ("DoesNotExist", [false, false, true]),
        ] {
            let term = json!({ "key": "a", "operator": operator, "values": ["1"] });
            let subscribers = json!({ "namespaceSelector": { "matchExpressions": [term] } });
            let labels = [json!({ "a": "1" }), json!({ "a": "2" }), json!({})];
            let admitted = labels.map(|it| admits(subscribers.clone(), it));
            assert_eq!(admitted, expected, "{operator}");
        }
    }
}
