//! An Ingestor's `source`: where its events come from.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Informer, Logs, Subscription, Webhook};
use crate::schema::rule;

/// Source of an Ingestor's events. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "[has(self.webhook), has(self.informer), has(self.logs), has(self.subscription)].filter(x, x).size() == 1",
    "exactly one source must be set: webhook, informer, logs, subscription",
)]))]
pub struct Source {
    /// An HTTP endpoint, `/hooks/<namespace>/<path>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<Webhook>,
    /// Objects of the cluster, as they change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub informer: Option<Informer>,
    /// Log lines of Pods in the Ingestor's namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<Logs>,
    /// Events of another Ingestor's webhook, which its owner shares through a Destination with `subscribers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<Subscription>,
}
