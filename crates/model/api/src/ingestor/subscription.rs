//! The source by which an Ingestor gets the events that another team shares.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    recipes::POINTER_LENGTH,
    webhook::{TYPE_SOURCE, TYPE_SOURCES},
};
use crate::{
    limits::{LABEL, SUBDOMAIN},
    schema::{DNS_LABEL, DNS_SUBDOMAIN},
};

/// Reasons in the conditions of subscribers and publishers.
pub mod subscription_reasons {
    /// A subscriber isn't `Ready`: no Ingestor feeds its Destination, or that doesn't admit it.
    pub const NOT_SHARED: &str = "NotShared";
    /// A subscriber has no room for more events, so they wait in the publisher's queue. Both are `Degraded`.
    pub const SUBSCRIBER_BEHIND: &str =
        crate::destination::DestinationReason::SubscriberBehind.as_str();
    /// A subscriber is `Degraded`: its publisher has given up events for it, which only the owner can send.
    pub const EVENTS_WITHHELD: &str = "EventsWithheld";
    /// A subscriber is `Degraded`: its publisher accepts no events, or passes none on.
    pub const PUBLISHER_STOPPED: &str = "PublisherStopped";
}

/// A Destination with `subscribers`, from which the Ingestor gets its events.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    /// Namespace of the Destination.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub namespace: String,
    /// Name of the Destination. Its `subscribers` must admit this Ingestor's namespace.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub destination: String,
    /// Where the sender names an event's type, as for a webhook. Default: well-known headers, then `/type`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = TYPE_SOURCES),
        inner(length(min = 1, max = POINTER_LENGTH), regex(pattern = TYPE_SOURCE)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub event_type_from: Vec<String>,
}

impl Subscription {
    /// Returns what a subscriber's `status.endpoint` shows in the place of a URL.
    #[must_use]
    pub fn as_endpoint(&self) -> String {
        format!("subscription:{}/{}", self.namespace, self.destination)
    }
}
