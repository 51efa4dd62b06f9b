//! Defines a rule's `debounce`, and what the rule's status says of the Observations that wait because of it.

use std::{ops::RangeInclusive, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    duration,
    limits::{EXPRESSION, LABEL, SAFE_INTEGER, SUBDOMAIN},
    schema,
};

/// Shortest and longest `period`. Ten of the longest must end well before a rule gives an Observation up, after a day.
pub const PERIOD: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(1);

/// Maximum number of keys that wait in one rule. Their entries in its status then have about 80 KiB.
pub const MAX_WAITING_KEYS: usize = 256;

/// Reason of `Ready=True` while an Observation waits for a Job that has been running for long.
pub const PREVIOUS_JOB_RUNNING: &str = "PreviousJobRunning";

/// Settings by which a burst of Observations starts one Job.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Debounce {
    /// CEL expression over `event`, the Observation's `spec`. Only Observations with the same value supersede and wait for each other. Default: the Observation's `resource`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub key: Option<String>,
    /// How long a key must get no newer Observation before its Job starts, 1s to 1h. A burst that doesn't end starts a Job after ten periods.
    #[serde(default = "default_period")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "1h")])
    )]
    pub period: String,
}

fn default_period() -> String {
    "30s".to_owned()
}

/// The newest Observation of a key, whose Job hasn't started yet.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct WaitingObservation {
    /// Hash of the key. The key's Jobs have it in the label `zen.io/key`.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = schema::LABEL_VALUE))]
    pub key: String,
    /// Hash of the expression that gave the key.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = schema::LABEL_VALUE))]
    pub keyed_by: String,
    /// Name of the Observation.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = schema::DNS_SUBDOMAIN))]
    pub observation: String,
    /// Name that its Job will have.
    #[schemars(length(max = SUBDOMAIN))]
    pub job: String,
    /// Time at which its event was accepted, or its finding reopened. This decides which Observation is the newest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub received_at: Option<String>,
    /// Its annotation `zen.io/record`, whose numbers decide between Observations of the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = LABEL))]
    pub record: Option<String>,
    /// Number of Observations that it has superseded.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub supersedes: i64,
    /// Name of the unfinished Job for whose end it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = SUBDOMAIN))]
    pub waits_for: Option<String>,
}
