//! Settings of an Ingestor that decide what an event becomes: `normalize`, `filters`, `dedup` and `output`.

use std::{collections::BTreeMap, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::forward::{DESTINATIONS, Forward};
use crate::{
    duration,
    limits::{
        CONSTANT, DETAIL_NAME, DETAILS, EXPRESSION, FINGERPRINT_FIELDS, LABEL, LABELS, MAP_ENTRIES,
        QUALIFIED_NAME, TTL_MAX_SECONDS, TTL_MIN_SECONDS,
    },
    schema::{DNS_LABEL, LABEL_VALUE, rule},
};

/// Source of a field's value: a constant or a CEL expression. Exactly one of `value` and `expression` is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule(
        "has(self.value) != has(self.expression)",
        "exactly one of value and expression must be set",
    ),
    rule(
        "has(self.expression) || (!has(self.map) && !has(self.default))",
        "map and default go with expression: a value is taken as it is",
    ),
]))]
pub struct Field {
    /// A constant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = CONSTANT))]
    pub value: Option<String>,
    /// A CEL expression over `headers`, `headerValues`, `query`, `body`, `item`, `source` and `now`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub expression: Option<String>,
    /// Replacements for the expression's result: a result that equals a key becomes its value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "replacements_schema")]
    pub map: BTreeMap<String, String>,
    /// Value that is used if the expression fails, or gives null or nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = CONSTANT))]
    pub default: Option<String>,
}

/// Returns the schema of `normalize.<field>.map`, a lookup table that translates the results of the field's expression.
/// `MAP_ENTRIES` limits its size, and `CONSTANT` is the maximum length of a constant value.
fn replacements_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "maxProperties": MAP_ENTRIES,
        "additionalProperties": { "type": "string", "maxLength": CONSTANT },
    })
}

/// Mapping of an event to the fields of its Observation.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Normalize {
    /// Source of the Observation. Default: the Ingestor's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Field>,
    /// Area that the event concerns: security, compliance, infrastructure, performance, operations or cost. Common synonyms are accepted.
    pub category: Field,
    /// Severity of the event: critical, high, medium, low or info. Common synonyms are accepted.
    pub severity: Field,
    /// Type of the event, in lower-case letters, digits and `_`.
    pub event_type: Field,
    /// Time at which the event was detected, in any common format. Default: the time at which it was accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_at: Option<Field>,
    /// Whether the condition has ended: `true` for the end of an alert, and `false` for its beginning. Not allowed with the strategy `aggregate`. Absent: the sender doesn't say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<Field>,
    /// The Kubernetes object or other thing that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<ResourceFields>,
    /// Further facts about the event, in any form.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend(
        "maxProperties" = DETAILS,
        "x-kubernetes-validations" = [rule(
            &format!("self.all(name, name.size() >= 1 && name.size() <= {DETAIL_NAME})"),
            &format!("a name must have 1 to {DETAIL_NAME} characters"),
        )]
    ))]
    pub details: BTreeMap<String, Field>,
}

impl Default for Normalize {
    fn default() -> Self {
        Self::none()
    }
}

impl Normalize {
    /// Returns the value that stands for an absent `normalize`. The CRD admits no field without a source.
    #[must_use]
    pub fn none() -> Self {
        Self {
            source: None,
            category: Field::default(),
            severity: Field::default(),
            event_type: Field::default(),
            detected_at: None,
            ended: None,
            resource: None,
            details: BTreeMap::new(),
        }
    }

    /// Returns whether `normalize` is absent, so that the Ingestor makes no Observations.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == Self::none()
    }
}

/// The Kubernetes object or other thing that an event is about.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ResourceFields {
    /// API version of the object that the event is about, such as `apps/v1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_version: Option<Field>,
    /// Kind of the object that the event is about, such as `Deployment`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Field>,
    /// Namespace of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Field>,
    /// Name of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Field>,
}

/// A condition that an event must meet. Events that don't meet it are dropped.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Filter {
    /// A name for metrics and messages, unique among the filters.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// A CEL expression that gives true for events to keep.
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub keep_if: String,
}

/// Rules by which events count as duplicates.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = [rule(
    "!has(self.untilAbsentFor) || self.strategy == 'fingerprint'",
    "untilAbsentFor needs the strategy fingerprint",
), rule(
    "has(self.untilAbsentFor) || (!has(self.scope) && !has(self.updateOn))",
    "scope and updateOn are for findings: set untilAbsentFor, or remove them",
)]))]
pub struct Dedup {
    /// How many Observations the events make. `event`: one for each event id; `fingerprint`: one for each fingerprint and window; `aggregate`: the same, and it counts its events. A delivery that two gateways accepted counts once, with the exceptions in docs/contract.md.
    pub strategy: Strategy,
    /// Values that make up the fingerprint: names of fields of the Observation, or CEL expressions. Within a window, events with equal values are duplicates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = FINGERPRINT_FIELDS),
        inner(length(min = 1, max = EXPRESSION)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub fields: Vec<String>,
    /// Length of the dedup window, 10s to 24h. Only events within one window can be duplicates. Windows follow one another without overlap, and the time of acceptance decides to which one an event belongs.
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("10s", "24h")])
    )]
    pub window: String,
    /// Keep one Observation, a finding, for each fingerprint. It ends as `Unreported` if nothing has reported it for this period, 10s to 30d. It overrides `window`. Choose at least twice the time between two scans. An informer then reads all its objects again four times in each period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("10s", "30d")])
    )]
    pub until_absent_for: Option<String>,
    /// CEL expression over `body` that names what a watched report has examined, such as a workload's container. A finding is `Fixed` once a report with its scope lacks it, and stays open while its workload has no report. If it gives no value, nothing is `Fixed`. Absent: the scope is the report's namespace and name, and the findings of a deleted report end as `Unreported`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub scope: Option<String>,
    /// Fields that a finding follows: `severity`, `details` or `details.NAME`. If one differs in a report with a later `detectedAt`, the finding takes that report's `severity` and `details`. Absent: it keeps those of its first report.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = FINGERPRINT_FIELDS),
        inner(length(min = 1, max = EXPRESSION)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub update_on: Vec<String>,
    /// Drop an event whose `normalize.ended` is true, unless the newest stored Observation of its alert is a beginning. An alert is named by its `resource`, and by `details.fingerprint` or else `details.alertname` with `details.labels`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub require_beginning: bool,
}

impl Default for Dedup {
    fn default() -> Self {
        Self {
            strategy: Strategy::Event,
            fields: Vec::new(),
            window: "10m".to_owned(),
            until_absent_for: None,
            scope: None,
            update_on: Vec::new(),
            require_beginning: false,
        }
    }
}

/// Method by which events are recognised as duplicates.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub enum Strategy {
    /// Events with the same id make one Observation.
    #[default]
    Event,
    /// Of the events with the same fingerprint in one dedup window, only the first makes an Observation. The others
    /// are duplicates.
    Fingerprint,
    /// Events with the same fingerprint make one Observation in each window, which counts them.
    Aggregate,
}

/// Outputs of an Ingestor.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Output {
    /// How long Observations are kept, how they are labelled, and how fast they are written.
    #[serde(default)]
    pub observation: ObservationOutput,
    /// Destinations that get each request, at least once, and in order only with `ordered`. Only for a webhook or its subscriber.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = DESTINATIONS),
        extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"])
    )]
    pub destinations: Vec<Forward>,
    /// Time for which gateways keep each request, 1m to 720h, such as `72h`. `zen-fabric history` finds them and sends them again. Only for a webhook or its subscriber. If you remove it, the kept requests stay until they expire, unless the chart's `gateway.keepRemovedHistory` is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1m", "720h")])
    )]
    pub keep_for: Option<String>,
}

impl Output {
    /// Returns `keepFor`. `None`: the Ingestor has no history.
    #[must_use]
    pub fn retention(&self) -> Option<Duration> {
        duration::parse(self.keep_for.as_ref()?).ok()
    }
}

/// How long Observations are kept, how they are labelled, and how fast they are written.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ObservationOutput {
    /// Seconds after its creation until an Observation is removed, at least 60. Absent: it stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = TTL_MIN_SECONDS, max = TTL_MAX_SECONDS))]
    pub ttl_seconds_after_creation: Option<u32>,
    /// Labels of every Observation. The prefix `zen.io/` is reserved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "labels_schema")]
    pub labels: BTreeMap<String, String>,
    /// Maximum number of Observations that are created or updated per minute; further events wait in the journal. Absent: no limit. 0: nothing is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 6_000_000))]
    pub max_per_minute: Option<u32>,
}

/// Returns the schema of the labels for Observations: at most `LABELS` entries. Keys have at most `QUALIFIED_NAME`
/// characters. Values have at most `LABEL`, and match the pattern `LABEL_VALUE`.
fn labels_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "maxProperties": LABELS,
        "additionalProperties": { "type": "string", "maxLength": LABEL, "pattern": LABEL_VALUE },
        "x-kubernetes-validations": [
            rule(
                &format!("self.all(key, key.size() <= {QUALIFIED_NAME} && !format.qualifiedName().validate(key).hasValue())"),
                "a key must be a qualified name: an optional DNS subdomain and a slash, then 1 to 63 letters, digits, dashes, underscores and dots",
            ),
            rule(
                "self.all(key, !key.startsWith('zen.io/'))",
                "keys with the prefix zen.io/ are the fabric's own",
            ),
        ],
    })
}
