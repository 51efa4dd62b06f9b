//! Defines the kind `ZenAgentRemediation`: one change of one object, which somebody approves.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{
    Owner, duration,
    limits::{API_VERSION, EXPRESSION, LABEL, POD_UID, SUBDOMAIN},
    owner::{FENCE, FENCED},
    schema::{self, DNS_LABEL, DNS_SUBDOMAIN, immutable, immutable_optional, rule, rule_at},
};

/// Maximum length of a remediation's patch in characters, and of all its changes together in bytes.
pub const PATCH: usize = 32 * 1_024;

/// Maximum number of values that one remediation changes.
pub const CHANGES: usize = 128;

/// Maximum length of a remediation's `status.plan`, in characters. That is a digest of the planned changes: whoever
/// approves or rejects them names it, so that the decision is valid for these changes only.
const PLAN: usize = 64;

/// Maximum length of the name of a user who decides on a remediation, in characters.
const USER: usize = 1_024;

/// Maximum length of a change's description in one line, in characters.
pub const SHORT: usize = 128;

/// Maximum length of the JSON pointer to a value that a remediation changes, in characters.
const PATH: usize = 4_096;

/// Pattern of the API version of the object that is changed, such as `apps/v1`. It becomes a part of a URL.
pub(super) const VERSION: &str = "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?v[0-9][a-z0-9]*$";

pub(super) const KIND: &str = "^[A-Za-z][A-Za-z0-9]*$";

/// CEL rule that allows the action `restart` only for workloads.
pub(super) const RESTART_RULE: &str = "!has(self.action.restart) || (self.target.apiVersion == 'apps/v1' && self.target.kind in ['Deployment', 'StatefulSet', 'DaemonSet'])";
pub(super) const RESTART_MESSAGE: &str =
    "restart is for a Deployment, StatefulSet or DaemonSet of apps/v1";
/// CEL rule that allows no `verify` for the action `delete`.
pub(super) const DELETE_RULE: &str = "!has(self.action.delete) || !has(self.verify)";
pub(super) const DELETE_MESSAGE: &str =
    "is not for delete, which has succeeded when the object is gone";

/// One change of one object in the cluster, such as a restart of a Deployment.
#[derive(
    CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq,
)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "ZenAgentRemediation",
    plural = "zenagentremediations",
    namespaced,
    status = "RemediationStatus",
    shortname = "zarem",
    category = "zen",
    derive = "PartialEq",
    doc = "One change of one object: it is shown, approved, made once, verified, and can be undone.",
    validation = Rule::new(FENCE).message(FENCED).field_path(".status.owner"),
    printcolumn(
        name = "Phase",
        type_ = "string",
        description = "The phase that it has reached.",
        json_path = ".status.phase"
    ),
    printcolumn(
        name = "Target",
        type_ = "string",
        description = "The object that is changed.",
        json_path = ".status.target"
    ),
    printcolumn(
        name = "Change",
        type_ = "string",
        description = "What is changed.",
        json_path = ".status.change"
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
        description = "Why it is in its phase.",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    immutable_optional("verify"),
    immutable_optional("rule"),
    immutable_optional("event"),
    rule_at(".action", RESTART_RULE, RESTART_MESSAGE),
    rule_at(".verify", DELETE_RULE, DELETE_MESSAGE),
]))]
pub struct ZenAgentRemediationSpec {
    /// The object that the remediation changes.
    #[schemars(extend("x-kubernetes-validations" = [immutable(), allowed_target_rule()]))]
    pub target: Target,
    /// The change that the remediation makes.
    #[schemars(extend("x-kubernetes-validations" = [immutable(), rule(
        "[has(self.restart), has(self.patch), has(self.delete)].filter(x, x).size() == 1",
        "exactly one action must be set: restart, patch, delete",
    )]))]
    pub action: Action,
    /// Check whether the change has helped. Absent: the change is not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<Verify>,
    /// Decision to approve, deny or undo the change. `zen-fabric approve` writes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<Approval>,
    /// The `RemediationRule` that has made this remediation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<MadeBy>,
    /// `spec` of the Observation for which the rule has made this remediation.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "event")]
    pub event: Map<String, Value>,
}

/// Returns the schema of `spec.event`, the copy of an Observation's `spec`: an object with any fields.
fn event(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object", "maxProperties": 64, "x-kubernetes-preserve-unknown-fields": true,
    })
}

/// Returns the CEL rule that forbids two kinds of targets for remediations: Zen Fabric's own kinds, and Secrets. A
/// remediation's status shows the changed values, so it would leak a Secret.
pub(super) fn allowed_target_rule() -> Value {
    rule(
        "!(self.apiVersion == 'v1' && self.kind == 'Secret') && !self.apiVersion.startsWith('zen.watcher.io/')",
        "must be neither a Secret nor of a kind of zen.watcher.io",
    )
}

/// The object in the cluster that a remediation changes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    /// API version of the object, such as `apps/v1`.
    #[schemars(length(min = 2, max = API_VERSION), regex(pattern = VERSION))]
    pub api_version: String,
    /// Kind of the object, such as `Deployment`.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = KIND))]
    pub kind: String,
    /// Name of the object.
    #[schemars(length(min = 1, max = SUBDOMAIN), regex(pattern = DNS_SUBDOMAIN))]
    pub name: String,
    /// Namespace of the object. Default: that of the remediation. Kinds without namespaces ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub namespace: Option<String>,
}

/// A change of an object. Exactly one field is set.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Action {
    /// Restarts the Pods, as `kubectl rollout restart` does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<Nothing>,
    /// A JSON merge patch, written as YAML, such as `spec: { replicas: 5 }`. Lists are replaced as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(min = 1, max = PATCH),
        extend("x-kubernetes-validations" = [rule(
            "self.contains(':')",
            "must be an object in YAML, such as `spec: { replicas: 5 }`",
        )])
    )]
    pub patch: Option<String>,
    /// Deletes the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete: Option<Nothing>,
}

/// The value `{}`, for a field that has no settings and only needs to be present, such as `delete`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[schemars(extend("maxProperties" = 0))]
pub struct Nothing {}

/// Check whether a remediation's change has helped.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Verify {
    /// CEL expression over `object`, the changed object in its current state. It must become true.
    #[schemars(length(min = 1, max = EXPRESSION))]
    pub expression: String,
    /// Time within which the expression must become true, at most 1h.
    #[serde(default = "default_within")]
    #[schemars(
        length(min = 2, max = duration::MAX_LENGTH),
        regex(pattern = duration::PATTERN),
        extend("x-kubernetes-validations" = [duration::bounds_rule("1s", "1h")])
    )]
    pub within: String,
}

/// Returns the default time within which a remediation's `verify` expression must become true.
fn default_within() -> String {
    "10m".to_owned()
}

/// A decision on a remediation.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Approval {
    /// Approve, Deny or Undo.
    pub decision: Decision,
    /// Value of `status.plan` when the user decided. If the plan has changed since, nothing is done.
    #[schemars(length(max = PLAN))]
    pub plan: String,
    /// Name of the user who decided, as the API server knows it.
    #[schemars(length(min = 1, max = USER))]
    pub by: String,
}

/// Decision on a remediation.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decision {
    /// Make the remediation's change.
    Approve,
    /// Never make the remediation's change.
    #[default]
    Deny,
    /// Restore the values from before the change.
    Undo,
}

/// The `RemediationRule` that has made a remediation.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MadeBy {
    /// Name of the rule.
    #[schemars(length(min = 1, max = SUBDOMAIN))]
    pub name: String,
    /// UID of the rule.
    #[schemars(length(min = 1, max = POD_UID))]
    pub uid: String,
    /// Generation of the rule when it made the remediation. If the rule has changed since, the change needs an approval.
    #[schemars(range(min = 0, max = super::limits::SAFE_INTEGER))]
    pub generation: i64,
}

base::with_names! {
    /// Phase of a remediation.
    #[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Phase: as_str {
        /// The remediation waits for a decision.
        Proposed,
        /// The change is being made, or verified.
        Running,
        /// The change is made and verified.
        Succeeded,
        /// The change can't be made, hasn't helped, or was reverted.
        Failed,
        /// A user has denied the remediation.
        Denied,
        /// Nobody has decided within 24 hours.
        Expired,
        /// The values from before the change are restored.
        Undone,
    }
}

/// State of the remediation, as Zen Fabric reports it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RemediationStatus {
    /// Generation of the spec whose decision (`approval`) is carried out or was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub observed_generation: Option<i64>,
    /// Phase of the remediation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The object to change, as `Kind/name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub target: Option<String>,
    /// Description of the change in one line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2 * SHORT))]
    pub change: Option<String>,
    /// Digest of the object's UID and of the changes. A decision is valid only for the digest that it names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PLAN))]
    pub plan: Option<String>,
    /// UID of the object. If the object is deleted and created again, the new one isn't changed without a new plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = POD_UID))]
    pub target_uid: Option<String>,
    /// Every value that the change sets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = CHANGES))]
    pub changes: Vec<FieldChange>,
    /// Names Flux or Argo CD if it manages the object, and so may revert the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub warning: Option<String>,
    /// User who has approved the change. Absent: a rule has approved it in advance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = USER))]
    pub approved_by: Option<String>,
    /// Time at which the change was proposed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub proposed_at: Option<String>,
    /// Time at which the change began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub began_at: Option<String>,
    /// Time at which the change was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub changed_at: Option<String>,
    /// Time at which the remediation succeeded, failed or ended otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub ended_at: Option<String>,
    /// The core that makes the change and writes this status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// Condition of the type Ready: whether everything needed for the remediation is in order, and if not, what is missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// A value in an object that a remediation changes.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FieldChange {
    /// JSON pointer to the value in the object, such as `/spec/replicas`.
    #[schemars(length(max = PATH))]
    pub path: String,
    /// Value before the change, as JSON with `…` in place of texts that may be secrets. Absent: there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PATCH))]
    pub before: Option<String>,
    /// Value after the change, as JSON with `…` in place of texts that may be secrets. Absent: the value is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = PATCH))]
    pub after: Option<String>,
}

impl std::fmt::Display for FieldChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let before = self.before.as_deref().unwrap_or("none");
        let after = self.after.as_deref().unwrap_or("none");
        write!(f, "{}: {before} → {after}", self.path)
    }
}
