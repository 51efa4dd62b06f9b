//! Defines the kind `EventSession`, by which a command proves to gateways what its user may do in a namespace.

use std::{fmt, time::Duration};

use kube::CustomResource;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::schema::rule;

/// Time after its creation for which a session is valid, and so for which a removed right may go on working.
pub const LIFETIME: Duration = Duration::from_mins(5);

/// Length of a session's name: the first hex digits of the SHA-256 of its secret.
pub const NAME_DIGITS: usize = 40;

/// Maximum length of a user's name. Those from OIDC begin with the issuer's URL.
const USER_LENGTH: usize = 512;

/// Who has opened a session, and for what.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "EventSession",
    plural = "eventsessions",
    namespaced,
    derive = "PartialEq",
    attr = "non_exhaustive",
    doc = "Lets whoever knows its secret ask gateways for the events of this namespace, for five minutes. Commands such as `zen-fabric get events` create it, and a core deletes it.",
    validation = Rule::new(format!("self.metadata.name.matches('^[0-9a-f]{{{NAME_DIGITS}}}$')"))
        .message("the name is the hash of a secret"),
    printcolumn(
        name = "User",
        type_ = "string",
        description = "Who has opened it.",
        json_path = ".spec.user"
    ),
    printcolumn(
        name = "Level",
        type_ = "string",
        description = "What it allows.",
        json_path = ".spec.level"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        description = "When it was created.",
        json_path = ".metadata.creationTimestamp"
    )
)]
#[schemars(extend("x-kubernetes-validations" = [rule("self == oldSelf", "a session can't be changed")]))]
pub struct EventSessionSpec {
    /// Name of the user who creates the session, as the API server knows it. Gateways log it.
    #[schemars(length(max = USER_LENGTH))]
    pub user: String,
    /// What the session allows: to list `events`, also to read their `payloads`, also to `resend` them, or also to `erase` them.
    #[schemars(schema_with = "level_schema")]
    pub level: Level,
}

impl EventSessionSpec {
    /// Returns the spec of a session of `user`.
    #[must_use]
    pub const fn new(user: String, level: Level) -> Self {
        Self { user, level }
    }
}

/// What somebody may do with the events of a namespace. Each level includes those before it.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    /// List events and dead letters, without what senders and receivers have written.
    Events,
    /// Read what senders and receivers have written.
    Payloads,
    /// Send events again.
    Resend,
    /// Erase events for good.
    Erase,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Events => "events",
            Self::Payloads => "payloads",
            Self::Resend => "resend",
            Self::Erase => "erase",
        })
    }
}

fn level_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "enum": [Level::Events, Level::Payloads, Level::Resend, Level::Erase] })
}
