//! Defines the part of an Ingestor's status that counts repeated deliveries.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{limits::SAFE_INTEGER, schema};

/// Maximum length of the id of a repeated delivery in an Ingestor's status, in characters.
pub const REPEAT_ID: usize = 256;

/// Requests that were acknowledged and dropped, because their id had been accepted before.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DroppedRepeats {
    /// Number of repeats that the running gateways have counted since they started. It falls when a gateway restarts.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub count: i64,
    /// Number of those whose body differed from that of the first delivery. The sender may be using one id for different events.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub with_other_body: i64,
    /// The sender's id of the last repeat.
    #[serde(rename = "lastID")]
    #[schemars(length(max = REPEAT_ID))]
    pub last_id: String,
    /// Time of the last repeat. A week later the counts are removed from the status.
    #[schemars(schema_with = "schema::timestamp")]
    pub last_time: String,
}
