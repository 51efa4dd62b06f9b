//! Defines the kind `Observation`: an event in a uniform format, whatever its sender was.

#![expect(
    clippy::duplicated_attributes,
    reason = "every printer column has a type and a description"
)]

mod lifecycle;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::lifecycle::{Lifecycle, OPEN_SELECTOR, State};
use super::{
    limits::{
        API_VERSION, APPLIED, EVENT_TYPE, LABEL, RESOURCE_NAME, SAFE_INTEGER, SUBDOMAIN,
        TTL_MAX_SECONDS, TTL_MIN_SECONDS,
    },
    schema::{self, immutable, immutable_optional, rule, rule_at},
};

/// Maximum number of entries in an Observation's `details`. Their size in bytes has a limit of its own.
const DETAILS_MEMBERS: usize = 1_024;

/// An event in a uniform format, whatever its sender was. Once it is written, only its `lifecycle`, the counts of an aggregate, and the severity and details of a finding change.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[kube(
    group = "zen.watcher.io",
    version = "v1",
    kind = "Observation",
    plural = "observations",
    namespaced,
    status = "ObservationStatus",
    shortname = "obs",
    category = "zen",
    derive = "PartialEq",
    doc = "A canonical event: what happened, how bad it is, and what it is about.",
    selectable = ".spec.severity",
    selectable = ".spec.category",
    selectable = ".spec.eventType",
    selectable = ".spec.lifecycle.state",
    selectable = ".spec.resource.namespace",
    printcolumn(
        name = "Severity",
        type_ = "string",
        description = "How bad it is.",
        json_path = ".spec.severity"
    ),
    printcolumn(
        name = "Category",
        type_ = "string",
        description = "The area that it concerns.",
        json_path = ".spec.category"
    ),
    printcolumn(
        name = "Event",
        type_ = "string",
        description = "What happened.",
        json_path = ".spec.eventType"
    ),
    printcolumn(
        name = "Kind",
        type_ = "string",
        description = "The kind of what it is about.",
        json_path = ".spec.resource.kind"
    ),
    printcolumn(
        name = "Resource",
        type_ = "string",
        description = "The name of what it is about.",
        json_path = ".spec.resource.name"
    ),
    printcolumn(
        name = "Resource-NS",
        type_ = "string",
        description = "The namespace of what it is about.",
        json_path = ".spec.resource.namespace"
    ),
    printcolumn(
        name = "Count",
        type_ = "integer",
        description = "How many events it stands for.",
        json_path = ".spec.count"
    ),
    printcolumn(
        name = "State",
        type_ = "string",
        description = "Open, or why it has ended. A plain event has no state.",
        json_path = ".spec.lifecycle.state"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        description = "When it was written.",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Source",
        type_ = "string",
        priority = 1,
        description = "Where it came from.",
        json_path = ".spec.source"
    ),
    printcolumn(
        name = "Detected",
        type_ = "date",
        priority = 1,
        description = "When it was detected.",
        json_path = ".spec.detectedAt"
    ),
    printcolumn(
        name = "Processed",
        type_ = "boolean",
        priority = 1,
        description = "Whether a consumer has dealt with it.",
        json_path = ".status.processed"
    ),
    printcolumn(
        name = "Summary",
        type_ = "string",
        description = "What it says.",
        json_path = ".spec.details.summary"
    )
)]
#[serde(rename_all = "camelCase")]
// Without this, etcd keeps a list of every field of `spec` in `managedFields`, as large as the event itself.
#[schemars(extend("x-kubernetes-map-type" = "atomic"))]
#[schemars(extend("x-kubernetes-validations" = [
    immutable_optional("ended"),
    immutable_optional("resource"),
    immutable_unless_updatable("severity"),
    immutable_unless_updatable("details"),
    immutable_optional("ttlSecondsAfterCreation"),
    rule_at(
        ".firstSeen",
        "!has(oldSelf.firstSeen) || (has(self.firstSeen) && self.firstSeen <= oldSelf.firstSeen)",
        "never rises and never goes",
    ),
    rule_at(
        ".lastSeen",
        "!has(oldSelf.lastSeen) || (has(self.lastSeen) && self.lastSeen >= oldSelf.lastSeen)",
        "never falls and never goes",
    ),
    rule_at(
        ".applied",
        "!has(oldSelf.applied) || has(self.applied)",
        "never goes",
    ),
]))]
pub struct ObservationSpec {
    /// Source of the event, usually the Ingestor's name.
    #[schemars(
        length(min = 1, max = LABEL),
        regex(pattern = schema::DNS_LABEL),
        extend("x-kubernetes-validations" = [immutable()])
    )]
    pub source: String,
    /// Area that the event concerns: security, compliance, infrastructure, performance, operations or cost.
    #[schemars(extend("x-kubernetes-validations" = [immutable()]))]
    pub category: Category,
    /// Severity of the event: critical, high, medium, low or info.
    pub severity: Severity,
    /// Type of the event, in lower-case letters, digits and `_`.
    #[schemars(
        length(min = 1, max = EVENT_TYPE),
        regex(pattern = "^[a-z0-9_]+$"),
        extend("x-kubernetes-validations" = [immutable()])
    )]
    pub event_type: String,
    /// Time at which the event was detected.
    #[schemars(
        schema_with = "schema::timestamp",
        extend("x-kubernetes-validations" = [immutable()])
    )]
    pub detected_at: Time,
    /// Whether the condition, such as an alert, has ended. False: it has begun. Absent: the sender doesn't say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<bool>,
    /// State of a finding, an alert, a proposal or a failing delivery. Absent in plain events.
    // No rule demands that it stays: 0.7.0 drops it in each update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifecycle: Option<Lifecycle>,
    /// The Kubernetes object or other thing that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Resource>,
    /// Further facts about the event in any form, at most 64 KiB.
    #[serde(default, skip_serializing_if = "serde_json::Map::is_empty")]
    #[schemars(schema_with = "details")]
    pub details: serde_json::Map<String, serde_json::Value>,
    /// Number of events that this Observation stands for: more than 1 if it is an aggregate. It never falls.
    #[serde(default = "default_count")]
    #[schemars(
        range(min = 1, max = SAFE_INTEGER),
        extend("x-kubernetes-validations" = [rule("self >= oldSelf", "never falls")])
    )]
    pub count: i64,
    /// Time at which the first event of an aggregate was accepted. It never moves forward.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub first_seen: Option<Time>,
    /// Time at which the last event of an aggregate was accepted. It never moves back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_seen: Option<Time>,
    /// For each gateway's journal, the last item that this aggregate has counted. No entry is removed or set back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = APPLIED),
        extend(
            "x-kubernetes-list-type" = "map",
            "x-kubernetes-list-map-keys" = ["log"],
            "x-kubernetes-validations" = [rule(
                "oldSelf.all(old, self.exists(new, new.log == old.log && (new.position > old.position || (new.position == old.position && new.index >= old.index))))",
                "no log leaves, and (position, index) never falls",
            )]
        )
    )]
    pub applied: Vec<Applied>,
    /// Seconds until this Observation is removed. They count from `lifecycle.endedAt`, or without it from the creation. An open finding, proposal or failing delivery stays until it ends. Absent: it stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = TTL_MIN_SECONDS, max = TTL_MAX_SECONDS))]
    pub ttl_seconds_after_creation: Option<u32>,
}

impl ObservationSpec {
    /// Returns the details by which a sender tells its alerts about one resource apart; `None` if there are none.
    #[must_use]
    pub fn alert_identity(&self) -> Option<serde_json::Value> {
        let detail = |name: &str| {
            let value = self.details.get(name);
            value.filter(|it| !it.is_null() && *it != "")
        };
        let by_labels = || Some(serde_json::json!([detail("alertname")?, detail("labels")]));
        detail("fingerprint").cloned().or_else(by_labels)
    }
}

impl Default for ObservationSpec {
    fn default() -> Self {
        Self {
            source: String::new(),
            category: Category::default(),
            severity: Severity::default(),
            event_type: String::new(),
            detected_at: Time(k8s_openapi::jiff::Timestamp::UNIX_EPOCH),
            ended: None,
            lifecycle: None,
            resource: None,
            details: serde_json::Map::default(),
            count: default_count(),
            first_seen: None,
            last_seen: None,
            applied: Vec::new(),
            ttl_seconds_after_creation: None,
        }
    }
}

/// Returns the CEL rule that a field changes only where `dedup.updateOn` may change it: with `lifecycle`, and without
/// `ended`.
fn immutable_unless_updatable(field: &str) -> serde_json::Value {
    let expression = format!(
        "(has(self.lifecycle) && !has(self.ended)) || (has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field}))"
    );
    rule_at(&format!(".{field}"), &expression, "is immutable")
}

/// Returns the schema of `details`, which may have any form. The writer cuts them to
/// [`super::limits::DETAILS_BYTES`], because a schema can't limit a size in bytes.
///
/// Their immutability has one gap: kube-apiserver sees no change if an update replaces top-level keys by the
/// same number of other keys. No CEL rule can prevent that, because rules can't see keys that have no schema. The
/// conformance suite tests this behaviour.
fn details(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "maxProperties": DETAILS_MEMBERS,
        "x-kubernetes-preserve-unknown-fields": true,
    })
}

const fn default_count() -> i64 {
    1
}

/// The Kubernetes object or other thing that an Observation is about, as the event's source names it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    /// API version of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = API_VERSION))]
    pub api_version: Option<String>,
    /// Kind of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = LABEL))]
    pub kind: Option<String>,
    /// Namespace of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = SUBDOMAIN))]
    pub namespace: Option<String>,
    /// Name of the object that the event is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = RESOURCE_NAME))]
    pub name: Option<String>,
}

/// The last item in one gateway's journal that an aggregated Observation has counted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Applied {
    /// Id of the journal that holds the event. Each gateway has one.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = schema::DNS_LABEL))]
    pub log: String,
    /// Position of the event in the gateway's journal.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub position: i64,
    /// Number of the item, if the event was split into several items.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub index: i64,
}

/// Subject of an Observation's event, such as security or performance.
#[derive(
    Serialize,
    Deserialize,
    JsonSchema,
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
)]
#[serde(rename_all = "lowercase")]
pub enum Category {
    /// Attacks, vulnerabilities, secrets, access.
    Security,
    /// Policies and audits.
    Compliance,
    /// Nodes, networks, storage.
    Infrastructure,
    /// Latency, saturation.
    Performance,
    /// Deployments, changes, incidents.
    #[default]
    Operations,
    /// Events about money, such as cloud bills and budgets.
    Cost,
}

/// Severity of an event.
#[derive(
    Serialize,
    Deserialize,
    JsonSchema,
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Act now.
    Critical,
    /// Act today.
    High,
    /// Act soon.
    Medium,
    /// Low severity: the event is worth knowing, but nobody has to act.
    Low,
    /// Lowest severity: the event is only kept for the record.
    #[default]
    Info,
}

/// State of an Observation in the systems that consume it, as these report it.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ObservationStatus {
    /// Whether a consumer has processed the Observation.
    #[serde(default)]
    pub processed: bool,
    /// Time at which a consumer last processed the Observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub last_processed_at: Option<Time>,
    /// Whether a consumer has finished copying the Observation to another system.
    #[serde(default)]
    pub synced: bool,
}
