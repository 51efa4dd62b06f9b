//! The receiver by which a team shares the events of its webhook with other namespaces.

use std::{collections::BTreeMap, time::Duration};

use kube::core::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::NamespaceSelector;
use crate::{
    Destination, IngestorSpec,
    ingestor::Forward,
    limits::{EXPRESSION, LABEL, SUBDOMAIN},
    schema::{DNS_LABEL, rule},
};

/// Maximum number of entries in `subscribers.namespaces`, and in `status.subscribers`.
pub const MAX_LISTED_SUBSCRIBERS: usize = 1_000;

/// Number of one namespace's subscribers that a Destination admits, the oldest first.
pub const SUBSCRIBERS_PER_NAMESPACE: usize = 4;

/// Time for which events wait for a subscriber that is away, so that neither a prune nor a typo loses any.
pub const AWAY_FOR: Duration = Duration::from_hours(1);

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The namespaces whose Ingestors may subscribe to a Destination, and the events that each gets.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "has(self.namespaces) || has(self.namespaceSelector)",
    "say who may subscribe: set namespaces or namespaceSelector. `namespaceSelector: {}` admits all",
), rule(
    "!has(self.allNamespaces) || !self.allNamespaces || has(self.namespaceSelector) && dyn(self.namespaceSelector).size() == 0",
    "allNamespaces is valid only beside `namespaceSelector: {}`: remove it, or empty the selector",
), rule(
    "!has(oldSelf.namespaceSelector) || dyn(oldSelf.namespaceSelector).size() == 0 || !has(self.namespaceSelector) || dyn(self.namespaceSelector).size() > 0 || has(self.allNamespaces) && self.allNamespaces",
    "this update removes all terms of namespaceSelector, which would admit every namespace: keep a term, or confirm it with `allNamespaces: true`",
)]))]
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
    /// Confirms that all namespaces are meant. An update needs it to turn a selector with terms into `{}`, and it is valid only beside `{}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub all_namespaces: Option<bool>,
    /// CEL expression over `body`, `headers`, `query`, `subscriber.namespace` and `subscriber.labels`. A team gets an event only where it is true. If it fails, that team doesn't get the event, which becomes a dead letter for it alone. Default: every event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub when: Option<String>,
}

/// A subscriber that was `Ready`, and isn't now.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct AwaySubscriber {
    /// `namespace/name` of the Ingestor.
    #[schemars(length(max = LABEL + 1 + SUBDOMAIN))]
    pub name: String,
    /// When it stopped being `Ready`.
    #[schemars(schema_with = "crate::schema::timestamp")]
    pub since: String,
}

impl Subscribers {
    /// Returns a Destination's `subscribers` as their owner has written them. A client-side `kubectl apply` removes
    /// nulls before the API server can refuse them, and so turns `matchLabels:` into a selector that admits all.
    #[must_use]
    pub fn of(destination: &Destination) -> Option<Self> {
        let mut subscribers = destination.spec.subscribers.clone()?;
        if let Some(stored) = &mut subscribers.namespace_selector
            && stored.admits_all()
            && let Some(applied) = invalid_applied_selector(&destination.metadata)
        {
            *stored = applied.with_advice(&format!("That is how it was last applied. If `{{}}` is meant, remove the annotation {LAST_APPLIED}"));
        }
        Some(subscribers)
    }

    /// Returns whether `kubectl apply` last had an invalid selector. That can change without a new generation.
    #[must_use]
    pub fn was_applied_with_slip(metadata: &ObjectMeta) -> bool {
        invalid_applied_selector(metadata).is_some()
    }

    /// Returns why the selector can't be used, with the field's path. All events wait then.
    #[must_use]
    pub fn selector_fault(&self) -> Option<String> {
        let why = self.namespace_selector.as_ref()?.fault()?;
        Some(format!("spec.subscribers.namespaceSelector: {why}"))
    }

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
        } else if after.is_some_and(|it| *it == entry.name) {
            Some(
                "is named by response.after, so one team that is behind would fail every sender: remove response.after",
            )
        } else if entry.when.is_some() || entry.key.is_some() {
            Some(
                "can have only name and whenFull: move `when` to the Destination's subscribers.when, and leave `key` and `ordered` to each team. All events wait until then, also those for which this `when` is false",
            )
        } else {
            None
        }
    }
}

fn invalid_applied_selector(metadata: &ObjectMeta) -> Option<NamespaceSelector> {
    let text = metadata.annotations.as_ref()?.get(LAST_APPLIED)?;
    let manifest: serde_json::Value = serde_json::from_str(text).ok()?;
    let fields = manifest.pointer("/spec/subscribers/namespaceSelector")?;
    NamespaceSelector::deserialize(fields)
        .ok()
        .filter(|it| it.fault().is_some())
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
