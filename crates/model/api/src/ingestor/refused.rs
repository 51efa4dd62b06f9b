//! Entries for refused requests in an Ingestor's status. They tell its owner the reason, which the sender isn't told.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{limits::SAFE_INTEGER, schema};

/// Requests that were refused for one reason.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct RefusedRequests {
    /// Reason of the refusals, as metrics and logs name it, such as `bad_signature`.
    #[schemars(length(min = 1, max = 64))]
    pub reason: String,
    /// Number of refused requests. It doesn't fall when a gateway restarts.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub count: i64,
    /// Time of the last refused request. A week later the entry is removed.
    #[schemars(schema_with = "schema::timestamp")]
    pub last_time: String,
    /// Explanation of what was wrong with the last refused request.
    #[schemars(length(max = REFUSED_MESSAGE))]
    pub message: String,
    /// Address from which the last refused request came.
    #[schemars(length(max = 64))]
    pub client: String,
    /// Id of the last refused request, as its sender got it in `X-Request-Id`. The gateway's log has it, too.
    #[serde(rename = "requestID")]
    #[schemars(length(max = 64))]
    pub request_id: String,
    /// The gateways' own counters, as far as `count` includes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = REFUSAL_COUNTERS),
        extend("x-kubernetes-list-type" = "atomic")
    )]
    pub counted: Vec<CountedRefusals>,
}

/// Requests that one gateway has refused for one reason, between its start and its end.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
pub struct CountedRefusals {
    /// Id of the gateway's counter.
    #[schemars(length(min = 1, max = 16))]
    pub id: String,
    /// The counter's highest reading.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub count: i64,
}

/// Maximum number of counters for one reason: two for each journal of 64 gateways with a store.
pub const REFUSAL_COUNTERS: usize = 256;

/// Maximum length of the message about a refused request in an Ingestor's status, in characters.
pub const REFUSED_MESSAGE: usize = 512;
