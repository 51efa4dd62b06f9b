//! What an Ingestor's status remembers of failing deliveries, so that any core can go on to report them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FORWARD_MESSAGE, forward::is_zero};
use crate::{
    limits::{SAFE_INTEGER, SUBDOMAIN},
    schema,
};

/// Event type of the Observations that `failingAfter` asks for.
pub const DELIVERY_FAILING: &str = "delivery_failing";

/// A time in which the deliveries to one Destination fail.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Incident {
    /// Name of the Destination.
    #[schemars(length(min = 1, max = SUBDOMAIN))]
    pub name: String,
    /// `Pending`: behind for less than `failingAfter`. `Opening`: the first Observation is due. `Open`: it was created. `Ending`: the second one is due.
    pub phase: IncidentPhase,
    /// Time since which the entry was behind or its oldest event had waited, across restarts of gateways. Absent: dead letters opened the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub behind_since: Option<String>,
    /// When the incident was opened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub opened_at: Option<String>,
    /// Why it was opened, as a machine-readable word.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = FORWARD_MESSAGE))]
    pub reason: String,
    /// Number of waiting events or new dead letters when it was opened.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub count: i64,
    /// Time since which the entry has neither been behind nor got a dead letter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub healthy_since: Option<String>,
    /// The entry's `deadLettered` when the incident ended. Later dead letters open the next one.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_lettered: i64,
}

/// How far an incident has been reported.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IncidentPhase {
    /// The entry has been behind for less than `failingAfter`.
    #[default]
    Pending,
    /// The Observation about the beginning is due.
    Opening,
    /// The beginning was reported.
    Open,
    /// The Observation about the end is due.
    Ending,
}
