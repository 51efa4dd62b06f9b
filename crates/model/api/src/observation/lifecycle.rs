//! The state of an Observation that can be open: a finding, an alert, a proposal or a failing delivery (ADR 0103).

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    limits::{LABEL, SUBDOMAIN},
    schema::{self, immutable, rule_at},
};

/// Field selector for everything that is open.
pub const OPEN_SELECTOR: &str = "spec.lifecycle.state=Open";

/// Whether a finding, an alert, a proposal or a failing delivery is open, and why it has ended.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [rule_at(
    ".endedAt",
    "has(self.endedAt) == (self.state != 'Open')",
    "must be set exactly if the state isn't Open",
)]))]
pub struct Lifecycle {
    /// Names the thing that is open. All its Observations and messages have it, and so does the label `zen.io/alert-id`.
    #[schemars(
        length(min = 1, max = LABEL),
        extend("x-kubernetes-validations" = [immutable()])
    )]
    pub id: String,
    /// `Open`, or the evidence by which it has ended. A finding ends as `Fixed`, `Gone`, `Accepted`, `Replaced` or `Unreported`, an alert as `Resolved` or `Replaced`, and a proposal as `Decided`, `Withdrawn` or `Expired`. Later releases may add states.
    #[schemars(length(min = 1, max = LABEL))]
    pub state: String,
    /// When it was first open. Repeats and a reopening don't change that.
    #[schemars(schema_with = "schema::timestamp")]
    pub opened_at: Time,
    /// When it has ended. Absent: it is open.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub ended_at: Option<Time>,
    /// When it has last changed in a way of which Destinations tell. Absent: only its creation was news.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub changed_at: Option<MicroTime>,
    /// The filter or the user that has ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = SUBDOMAIN))]
    pub by: Option<String>,
}

/// The values of [`Lifecycle::state`] that this release writes. The field is a string, so that it can read later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum State {
    /// Nothing has ended it.
    Open,
    /// A report has examined a finding's scope, and lacks it.
    Fixed,
    /// A finding's workload or container has vanished.
    Gone,
    /// A filter drops the finding.
    Accepted,
    /// Another mapping has made the finding, or a later Observation stands for the alert.
    Replaced,
    /// Nothing has reported the finding for its period. That is no evidence, and resolves no incident.
    Unreported,
    /// The alert's sender has ended it.
    Resolved,
    /// Somebody has approved or denied the proposal.
    Decided,
    /// The proposal's cause has ended.
    Withdrawn,
    /// Nobody has decided the proposal in time.
    Expired,
}

impl State {
    /// Returns the value as it is stored.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "Open",
            Self::Fixed => "Fixed",
            Self::Gone => "Gone",
            Self::Accepted => "Accepted",
            Self::Replaced => "Replaced",
            Self::Unreported => "Unreported",
            Self::Resolved => "Resolved",
            Self::Decided => "Decided",
            Self::Withdrawn => "Withdrawn",
            Self::Expired => "Expired",
        }
    }
}

impl Lifecycle {
    /// Returns the life cycle of something that has just begun.
    #[must_use]
    pub fn open(id: String, opened_at: Time) -> Self {
        Self {
            id,
            state: State::Open.as_str().to_owned(),
            opened_at,
            ended_at: None,
            changed_at: None,
            by: None,
        }
    }

    /// Ends it. That is no news unless the caller also sets `changed_at`.
    #[must_use]
    pub fn ended(self, state: State, at: Time) -> Self {
        Self {
            state: state.as_str().to_owned(),
            ended_at: Some(at),
            ..self
        }
    }

    /// Returns whether it has this state.
    #[must_use]
    pub fn is(&self, state: State) -> bool {
        self.state == state.as_str()
    }

    /// Returns whether [`OPEN_SELECTOR`] lists it.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.is(State::Open)
    }
}
