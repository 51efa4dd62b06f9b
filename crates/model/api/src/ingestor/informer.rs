//! Settings of a source that follows the Kubernetes objects of one kind, and the stored progress of such a source.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::logs::LoggedLines;
use crate::{
    limits::{EXPRESSION, LABEL, SAFE_INTEGER, SUBDOMAIN},
    schema::{self, DNS_LABEL, DNS_SUBDOMAIN, rule},
};

/// Objects of one kind that the Ingestor follows. Each version of an object that it sees is one event, whose `body` is the object.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    rule(
        "self.resource != 'secrets' || (has(self.group) && self.group != '')",
        "Secrets can't be followed: Observations would copy what they hold",
    ),
    rule(
        "!has(self.group) || self.group != 'zen.watcher.io'",
        "kinds of zen.watcher.io can't be followed: each event would make the next one",
    ),
]))]
pub struct Informer {
    /// The API group, such as `apps`; absent: the core group.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(schema_with = "group")]
    pub group: String,
    /// The version of the group, such as `v1`.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub version: String,
    /// The kind's plural name in lower case, as in RBAC rules: `deployments`.
    #[schemars(length(min = 1, max = LABEL), regex(pattern = DNS_LABEL))]
    pub resource: String,
    /// Whether to follow the objects of all namespaces, and not only of the Ingestor's own. Required for kinds without namespaces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_namespaces: bool,
    /// Label selector of the objects, such as `app=web,tier!=cache`. Absent: all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = EXPRESSION))]
    pub label_selector: String,
    /// Field selector of the objects, such as `type=Warning`, for fields that the API server can select. Absent: all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = EXPRESSION))]
    pub field_selector: String,
    /// Whether objects that already exist when the Ingestor starts watching count as events.
    #[serde(default)]
    pub initial: Initial,
    /// Whether an event is also made when an object is deleted or stops matching the selectors. `body` is then the object's last state, and `headers.change` is `deleted`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletions: bool,
    /// Up to eight names, each with a CEL expression over `body`. An update is then an event only if one of their values differs. `headers.change` is `created`, `updated` or `unknown`, and an update's `headers.changes` reads like `replicas: 2 → 3`. A name that ends in `.*` takes a list of `[key, value]` pairs, each compared alone: `image[web]: a → b`. `headers.manager` names the field manager that made the change, if that is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "on_change_of")]
    pub on_change_of: BTreeMap<String, String>,
}

/// Bounds the memory for each watched object.
const MAX_COMPARED_VALUES: usize = 8;

fn on_change_of(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object", "maxProperties": MAX_COMPARED_VALUES,
        "additionalProperties": { "type": "string", "minLength": 1, "maxLength": EXPRESSION },
        "x-kubernetes-validations": [rule(
            "self.all(name, name.matches('^[A-Za-z0-9_.-]{1,63}([.][*])?$'))",
            "names must be up to 63 letters, digits, `_`, `.` and `-`, and may end in `.*`",
        )],
    })
}

/// Treatment of objects that exist already when an Ingestor starts to follow them.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Initial {
    /// Objects that exist already are no events. Only their later changes are.
    #[default]
    Skip,
    /// Each object that exists already is an event.
    Emit,
}

/// Returns the schema of an API group's name: a DNS subdomain, or empty for the core group.
fn group(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "string",
        "maxLength": SUBDOMAIN,
        "pattern": format!("^$|{DNS_SUBDOMAIN}"),
    })
}

/// Maximum length of an object's `resourceVersion`, in characters: the digits of 2^64.
const MAX_VERSION: usize = 20;

/// Maximum length of a list's continue token, in characters. It has the next page's first key, as base64.
const MAX_TOKEN: usize = 4_096;

/// Progress in following objects or logs of the cluster. It starts anew when the settings of what is followed change.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Followed {
    /// Digest of the settings to which this progress belongs. When they change, progress is reset.
    #[schemars(length(max = 64))]
    pub of: String,
    /// Resource version up to which all changes are processed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_VERSION), regex(pattern = "^[0-9]+$"))]
    pub version: Option<String>,
    /// Time at which this progress was reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub time: Option<String>,
    /// Progress in the list of all objects, which is read page by page before the changes are watched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list: Option<Listed>,
    /// Progress in the logs of containers. Absent if objects are followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lines: Option<LoggedLines>,
    /// Id of the gateway's journal that stores the events, as eight hexadecimal digits. This journal recognises events that are sent again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub log: Option<String>,
    /// Number of object versions or log lines that the source has seen.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub seen: i64,
    /// Number of periods in which changes may have been missed.
    #[serde(default)]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub gaps: i64,
    /// Last period in which changes may have been missed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_gap: Option<Gap>,
    /// Time since which the progress is behind the changes or log lines of the cluster. Absent: it is up to date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub behind_since: Option<String>,
}

/// Progress in a list of objects that is read page by page.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Listed {
    /// `resourceVersion` of the list's first page. After the last page, all changes since this version are watched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_VERSION), regex(pattern = "^[0-9]+$"))]
    pub version: Option<String>,
    /// The API server's continue token for the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MAX_TOKEN))]
    pub token: Option<String>,
}

/// A period in which changes of the followed objects, or lines of the followed logs, may have been missed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Gap {
    /// Kind of changes or log lines that may have been missed.
    pub missed: Missed,
    /// Start of the period. Nothing was missed before it.
    #[schemars(schema_with = "schema::timestamp")]
    pub since: String,
    /// End of the period. Nothing was missed after it.
    #[schemars(schema_with = "schema::timestamp")]
    pub until: String,
}

/// Kind of changes or log lines that may have been missed.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Missed {
    /// Between the times `since` and `until` of the gap, objects changed several times, and only their newest
    /// version was seen.
    #[default]
    Replaced,
    /// The API server went back to an earlier state, for example from a backup. Changes around that time may be missing.
    Restored,
    /// Objects may have been deleted between the times `since` and `until`, and no event reports it.
    Deletions,
    /// Objects or log lines were larger than an event may be, and are missing.
    TooLarge,
    /// Log lines are missing because their log was rotated away, or their container removed, before they were read.
    Lines,
    /// More than 500 containers match, and the log lines of the others are missing.
    Containers,
}
