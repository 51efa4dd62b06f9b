//! Defines the part of an Ingestor's status that counts the open findings whose workloads lack a report.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits::{LABEL, SAFE_INTEGER, SUBDOMAIN};

/// Maximum length of a workload's kind, namespace and name with their separators.
const WORKLOAD: usize = 2 * LABEL + SUBDOMAIN + 2;

/// Open findings whose workload has no report, as during a rescan or after a failed one.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Unscanned {
    /// Number of these findings.
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub findings: i64,
    /// The ten workloads that have lacked a report for longest, such as `Deployment shop/web`.
    #[schemars(
        length(max = Unscanned::WORKLOADS),
        inner(length(max = WORKLOAD)),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub workloads: Vec<String>,
    /// Why one of the workloads can't be read. Its findings aren't renewed, and end as `Unreported`. Absent: all can be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = Unscanned::UNREADABLE_CHARS))]
    pub unreadable: Option<String>,
}

impl Unscanned {
    /// Number of workloads that are named: enough to see what they have in common.
    pub const WORKLOADS: usize = 10;

    /// Maximum length of `unreadable`. A refusal by RBAC has about 300 characters.
    pub const UNREADABLE_CHARS: usize = 512;
}
