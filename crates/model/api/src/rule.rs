//! Defines the kind `RemediationRule`, which selects Observations and describes the remediations or Jobs for them.

pub mod debounce;

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::debounce::{Debounce, MAX_WAITING_KEYS, WaitingObservation};
use super::{
    Owner,
    ingestor::Followed,
    limits::{API_VERSION, EVENT_TYPE, EXPRESSION, LABEL, SAFE_INTEGER, SUBDOMAIN},
    owner::{FENCE, FENCED},
    remediation::{
        Action, DELETE_MESSAGE, DELETE_RULE, KIND, RESTART_MESSAGE, RESTART_RULE, VERSION, Verify,
        allowed_target_rule,
    },
    schema::{self, DNS_LABEL, DNS_SUBDOMAIN, rule, rule_at},
};

/// Maximum number of namespaces that a `RemediationRule` may name. It can change objects only in these.
const NAMESPACES: usize = 64;

/// Maximum number of variables that a rule gives to its Jobs.
const MAX_ENV_VARIABLES: usize = 32;

/// CEL rule for the action `run`. Its Jobs have the rule's name in a label.
const RUN: &str = "!has(self.spec.action.run) || self.metadata.name.size() <= 63";
const RUN_NAME: &str = "the name of a rule with the action run can have at most 63 characters";

/// Makes remediations for certain Observations: a selection of these Observations, and the change to propose.
#[derive(
    CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq,
)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "RemediationRule",
    plural = "remediationrules",
    namespaced,
    status = "RemediationRuleStatus",
    shortname = "rrule",
    category = "zen",
    derive = "PartialEq",
    doc = "Creates a ZenAgentRemediation or a Job for each Observation that it matches.",
    validation = Rule::new(FENCE).message(FENCED).field_path(".status.owner"),
    validation = Rule::new(RUN).message(RUN_NAME),
    printcolumn(
        name = "Ready",
        type_ = "string",
        description = "Whether it is watching Observations.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Approval",
        type_ = "string",
        description = "Whether somebody has to approve each remediation.",
        json_path = ".spec.approval"
    ),
    printcolumn(
        name = "Made",
        type_ = "integer",
        description = "Remediations or Jobs that it has made.",
        json_path = ".status.made"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        description = "When it was created.",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        priority = 1,
        description = "Why it is or isn't watching Observations.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule_at(".action", RESTART_RULE, RESTART_MESSAGE),
    rule_at(".verify", DELETE_RULE, DELETE_MESSAGE),
    rule_at(
        ".target",
        "!has(self.action.run) || (self.target.apiVersion == 'batch/v1' && self.target.kind == 'CronJob' && !has(self.target.namespaces) && !(has(self.target.allNamespaces) && self.target.allNamespaces))",
        "run needs a CronJob of batch/v1 in the rule's namespace",
    ),
    rule_at(
        ".approval",
        "!has(self.action.run) || (has(self.approval) && self.approval == 'Automatic' && !has(self.verify))",
        "must be Automatic for run, without verify: nobody is asked about a Job",
    ),
]))]
pub struct RemediationRuleSpec {
    /// Ingestor and event type of the Observations to which the rule applies.
    #[serde(rename = "match")]
    pub matches: Match,
    /// CEL expression over `event`, the Observation's `spec`. If it is false or fails, the rule makes no remediation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub when: Option<String>,
    /// The object that the rule's remediations change.
    #[schemars(extend("x-kubernetes-validations" = [allowed_target_rule()]))]
    pub target: RuleTarget,
    /// The change that the rule's remediations make, or the Job that the rule starts.
    #[schemars(extend("x-kubernetes-validations" = [rule(
        "[has(self.restart), has(self.patch), has(self.delete), has(self.run)].filter(x, x).size() == 1",
        "exactly one action must be set: restart, patch, delete, run",
    )]))]
    pub action: RuleAction,
    /// Check whether the change has helped. Absent: the change is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<Verify>,
    /// Whether somebody has to approve each remediation. To write `Automatic`, you need the right to approve.
    #[serde(default)]
    pub approval: Mode,
    /// Maximum number of the rule's remediations that start without an approval within an hour, or of its Jobs. Further remediations wait for an approval, and further Jobs at most a day. Default: 3 remediations, and any number of Jobs.
    #[serde(default, skip_serializing_if = "is_unset")]
    #[schemars(range(min = 1, max = 1_000))]
    pub per_hour: u32,
    /// Maximum number of the rule's open remediations. At this limit, Observations wait at most a day if the rule needs approval, and an automatic rule gives them up. Jobs are limited by `atOnce` instead. Default: 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 200))]
    pub max_open: Option<u32>,
}

/// Number of remediations of a rule without `perHour` that may start without an approval in an hour.
pub const DEFAULT_PER_HOUR: u32 = 3;

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_unset(per_hour: &u32) -> bool {
    *per_hour == 0
}

impl RemediationRuleSpec {
    /// Returns how many remediations may start without an approval in an hour: `per_hour`, or the default if that is 0,
    /// which stands for an absent field.
    #[must_use]
    pub const fn remediations_per_hour(&self) -> u32 {
        if is_unset(&self.per_hour) {
            DEFAULT_PER_HOUR
        } else {
            self.per_hour
        }
    }
}

/// What a rule does for each Observation. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleAction {
    /// Change of the target, unless `run` is set.
    #[serde(flatten)]
    pub change: Action,
    /// Starts a Job from the target, a `CronJob`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<RunJob>,
}

/// Settings of the Jobs that a rule starts.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RunJob {
    /// Environment variables for all containers of the Job. Each value is a CEL expression over `event`, the Observation's `spec`. A list or a map becomes JSON. Null or an absent value keeps the template's variable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "env_schema")]
    pub env: BTreeMap<String, String>,
    /// Maximum number of unfinished Jobs of the rule. Further Observations wait, at most a day.
    #[serde(default = "default_at_once")]
    #[schemars(range(min = 1, max = 1_000))]
    pub at_once: u32,
    /// Starts one Job for a burst of Observations with the same key: that of the newest, once the key's previous Job has ended. Absent: each Observation starts a Job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub debounce: Option<Debounce>,
}

impl Default for RunJob {
    fn default() -> Self {
        Self {
            env: BTreeMap::default(),
            at_once: default_at_once(),
            debounce: None,
        }
    }
}

/// Returns how many unfinished Jobs a rule may have, by default.
const fn default_at_once() -> u32 {
    10
}

/// Returns the schema of a Job's `env`: names with CEL expressions of at most `EXPRESSION` characters as values.
fn env_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object", "maxProperties": MAX_ENV_VARIABLES,
        "additionalProperties": { "type": "string", "minLength": 1, "maxLength": EXPRESSION },
        "x-kubernetes-validations": [rule(
            "self.all(name, name.matches('^[A-Za-z_][A-Za-z0-9_]*$'))",
            "names must be letters, digits and underscores, and begin with no digit",
        )],
    })
}

/// Ingestor and event type of the Observations to which a rule applies.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Match {
    /// Name of the Ingestor that makes the Observations, in the rule's namespace.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub ingestor: String,
    /// Event type of the Observations. Default: every type, except for Observations with `ended: true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EVENT_TYPE), regex(pattern = "^[a-z0-9_]+$"))]
    pub event_type: Option<String>,
}

/// The object that a rule's remediations change.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RuleTarget {
    /// API version of the object, such as `apps/v1`.
    #[schemars(length(min = 2, max = API_VERSION), regex(pattern = VERSION))]
    pub api_version: String,
    /// Kind of the object, such as `Deployment`.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = KIND))]
    pub kind: String,
    /// Name of the object. Default: that of `event.resource`, if this has the same kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [rule(
        "has(self.value) != has(self.expression)",
        "exactly one must be set: value, expression",
    )]))]
    pub name: Option<Name>,
    /// Namespaces in which the changed object may be. `event.resource.namespace` chooses one of them. Default: the rule's own namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = NAMESPACES), inner(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL)))]
    pub namespaces: Vec<String>,
    /// Whether `event.resource.namespace` may choose any namespace. Those that begin with `kube-`, and that of Zen Fabric, must also be listed in `namespaces`. Changes still need an administrator's grant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_namespaces: bool,
}

/// Name of the changed object: a fixed one, or one from the event.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Name {
    /// The fixed name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub value: Option<String>,
    /// CEL expression over `event` that gives the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub expression: Option<String>,
}

/// Whether the remediations that a `RemediationRule` makes need an approval.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Each remediation waits for an approval.
    #[default]
    Required,
    /// Remediations start without an approval: the author of the rule has approved them in advance.
    Automatic,
}

/// State of the rule, as Zen Fabric reports it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RemediationRuleStatus {
    /// Generation of the spec that this status describes; -1 until a core has seen the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = -1))]
    pub observed_generation: Option<i64>,
    /// Number of remediations or Jobs that the rule has made.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub made: i64,
    /// Number of Observations for which the rule created nothing, because the object has a remediation already, because a newer one took their place (`superseded`), or because the rule gave them up (`missed`).
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub passed_over: i64,
    /// Number of Observations that started no Job, because `debounce` chose a newer one with the same key. They also count in `passedOver`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub superseded: Option<i64>,
    /// With `debounce`, the Observation of each key whose Job has yet to start. At 256 keys, the rule reads no further until one has left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_WAITING_KEYS))]
    pub waiting: Vec<WaitingObservation>,
    /// Number of Observations that the rule gave up: they waited for a day, were deleted during `debounce`, found an automatic rule full, still waited when the rule became automatic, or came in a trial of `dev`. They also count in `passedOver`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub missed: Option<i64>,
    /// Time at which the rule last gave up an Observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_missed_time: Option<String>,
    /// Value of `spec.approval` that a core last applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<Mode>,
    /// Time at which the rule stopped asking for approval. It gives up Observations that are older.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub automatic_since: Option<String>,
    /// Number of Observations for which the rule created nothing, because a CEL expression failed or gave no usable value, the target was gone or out of the rule's scope, or the API server refused the event's values.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub failed: i64,
    /// True if `spec.perHour` is the 3 that an earlier build gave to each rule without one. It doesn't limit Jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_hour_defaulted: Option<bool>,
    /// Position in the stream of Observations up to which the rule has processed them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Followed>,
    /// The rule has processed all Observations that were created or reopened up to this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub handled_until: Option<String>,
    /// The core that applies the rule and writes this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// Conditions of the types Accepted and Ready, and Reconciling or Stalled while the spec isn't applied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}
