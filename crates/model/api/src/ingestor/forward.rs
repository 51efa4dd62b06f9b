//! The Destinations to which an Ingestor forwards its events, and what its status says about each.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    destination::DestinationReason,
    duration,
    limits::{EXPRESSION, SAFE_INTEGER, SUBDOMAIN},
    schema::{self, DNS_SUBDOMAIN, rule},
};

/// Maximum number of entries in `output.destinations`. Each costs a copy of the event in one write to the journal.
pub const DESTINATIONS: usize = 8;

/// Maximum number of entries in `status.destinations`, which also lists removed entries while their events wait.
pub const DESTINATIONS_IN_STATUS: usize = 32;

/// Maximum length of `status.destinations[].message`, in characters.
pub const FORWARD_MESSAGE: usize = 1_024;

/// Reasons that forwarding gives to an Ingestor's conditions.
pub mod forward_reasons {
    /// An Ingestor is `Degraded`: its events have failed to reach a Destination for ten seconds.
    pub const DESTINATION_BEHIND: &str = "DestinationBehind";
    /// An Ingestor is `Degraded`: an entry with `whenFull: DropOldest` has lost events in the last ten minutes.
    pub const EVENTS_DROPPED: &str = "EventsDropped";
    /// An Ingestor is `Degraded`: in the last ten minutes, a Destination has sent a changed value, or a body that doesn't fit its type.
    pub const SHAPING_WARNING: &str = "ShapingWarning";
    /// An Ingestor is `Degraded`: a response of its service was kept from a sender in the last ten minutes.
    pub const REPLIES_WITHHELD: &str = "RepliesWithheld";
}

/// A Destination that gets the Ingestor's requests.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    schema::rule(
        "!has(self.ordered) || !self.ordered || has(self.key)",
        "ordered needs key: set one, such as body.customer, or 'all' in quotes for a single order of all events",
    ),
    schema::rule(
        "!has(self.ordered) || !self.ordered || !has(self.whenFull) || self.whenFull != 'DropOldest'",
        "ordered events can't have whenFull: DropOldest, which leaves gaps in their order: remove one of the two",
    ),
    schema::rule(
        "!has(self.waitForGateway) || (has(self.ordered) && self.ordered)",
        "waitForGateway is for ordered events: set ordered, or remove it",
    ),
]))]
pub struct Forward {
    /// Name of a Destination in the Ingestor's namespace that has `http`, `kafka`, `nats` or `subscribers`.
    #[schemars(
        length(min = 1, max = SUBDOMAIN),
        regex(pattern = DNS_SUBDOMAIN),
        extend("x-kubernetes-validations" = [rule(
            "self != 'observations'",
            "the name observations is reserved for the Ingestor's own Observations: rename the Destination",
        )])
    )]
    pub name: String,
    /// CEL expression over `body`, `headers` and `query`. Only if it is true, the event is forwarded. If it fails, as on a missing field that it reads without `.?`, the event becomes a dead letter. Default: every event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub when: Option<String>,
    /// CEL expression over `body`, `headers` and `query` that gives the event's key, at most 1 KiB. It is sent as the header `zen-key`, and is the key of Kafka's record. While events wait for an HTTP service, their keys take turns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub key: Option<String>,
    /// Policy for a backlog that outgrows the Ingestor's share of the journal. `Refuse` (default): senders get 429. `DropOldest`: this Destination loses its oldest events. All such entries together may use half of the share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when_full: Option<WhenFull>,
    /// Whether events with the same `key` arrive one at a time, in the order in which any gateway has accepted them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ordered: bool,
    /// Time after which ordered events overtake those of a gateway that is away, 2m to 168h. Default: they wait until it returns, or until `zen-fabric abandon`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("2m", "168h")])
    )]
    pub wait_for_gateway: Option<String>,
}

/// Policy for the backlog of a Destination that doesn't keep up.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// No event is lost: once the Ingestor's share is full, senders get 429.
    Refuse,
    /// The Destination loses its oldest events, and senders and other Destinations aren't affected.
    DropOldest,
}

impl Forward {
    /// Returns whether the entry has `whenFull: DropOldest`.
    #[must_use]
    pub fn drops_oldest(&self) -> bool {
        self.when_full == Some(WhenFull::DropOldest)
    }
}

/// Events that were queued for one Destination: queued = sent + deadLettered + damaged + dropped + lost + backlog. A dead letter that was deleted unhandled counts in both deadLettered and dropped.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ForwardStatus {
    /// Name of the Destination.
    #[schemars(length(min = 1, max = SUBDOMAIN))]
    pub name: String,
    /// Events that were stored for the Destination, replays included.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub queued: i64,
    /// Events that the receiver has accepted.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub sent: i64,
    /// Events that were given up. `zen-fabric retry` sends them again.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_lettered: i64,
    /// Events that were lost to disk damage; normally 0.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub damaged: i64,
    /// Events that `whenFull: DropOldest` or `zen-fabric events discard` has removed while they waited, and dead letters that were deleted unhandled.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dropped: i64,
    /// Dead letters that `zen-fabric events discard` has removed. They stay counted in `deadLettered`.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub discarded_dead_letters: i64,
    /// Events that waited in a gateway when `zen-fabric abandon` gave it up.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub lost: i64,
    /// Events that wait to be sent.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub backlog: i64,
    /// Oldest generation of the Destination that a gateway uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub observed_generation: Option<i64>,
    /// Host of the receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = FORWARD_MESSAGE))]
    pub to: Option<String>,
    /// Why events don't reach the receiver, or wait for `pace`, `rateLimit` or `ordered`, as a machine-readable word. Absent: they do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = FORWARD_MESSAGE))]
    pub reason: Option<String>,
    /// The receiver's HTTP status, or what keeps events from being sent. It has no text of a response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = FORWARD_MESSAGE))]
    pub message: Option<String>,
    /// Time since which the receiver has accepted none of the waiting events. It is set after ten seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub behind_since: Option<String>,
    /// The last `behindSince`, while events wait and none was accepted since, as during a suspension. If the receiver fails again, `behindSince` gets this time back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub was_behind_since: Option<String>,
    /// The `webhook-id` of an event that keeps breaking connections, and may crash the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = FORWARD_MESSAGE))]
    pub breaking_event: Option<String>,
    /// Time at which an event has last failed for good or expired. Cancelled events don't count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_dead_letter_time: Option<String>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
pub(super) const fn is_zero(count: &i64) -> bool {
    *count == 0
}

impl ForwardStatus {
    /// Removes the receiver's text that a core of 0.7.0 has left in `message`.
    #[must_use]
    pub fn without_quote(mut self) -> Self {
        if let (Some(reason), Some(message)) = (&self.reason, &mut self.message) {
            base::older_messages::remove_quote(reason, message);
        }
        self
    }

    /// Returns whether the receiver has failed for ten seconds, or nothing can be sent to it until somebody acts.
    #[must_use]
    pub fn is_not_working(&self) -> bool {
        let may_pass = [
            DestinationReason::EventsFailing,
            DestinationReason::ExpressionErrors,
            DestinationReason::GatewayMissing,
            DestinationReason::Paced,
            DestinationReason::RateLimited,
            DestinationReason::SubscriberBehind,
            DestinationReason::WaitingForTurn,
            DestinationReason::ReceiverFails,
            DestinationReason::Unreachable,
        ];
        let needs_somebody = self
            .reason
            .as_ref()
            .is_some_and(|reason| may_pass.iter().all(|passing| reason != passing));
        needs_somebody || self.behind_since.is_some()
    }
}

/// Sums over `status.destinations`, for the columns of `kubectl get`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ForwardTotals {
    /// Events that receivers have accepted. An event counts once for each Destination.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub sent: i64,
    /// Events that wait to be sent. An event counts once for each Destination.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub backlog: i64,
}
