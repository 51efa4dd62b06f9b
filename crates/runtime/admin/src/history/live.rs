//! The JSON of the long poll `POST ingestors/NAME/live`, by which `zen-fabric listen` gets new events.

use serde::{Deserialize, Serialize};

use super::KeptRequest;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LiveRequest {
    /// [`LiveAnswer::cursor`] of the previous answer. Absent: the answer comes at once, and has no events.
    pub cursor: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveAnswer {
    /// The events that came since the cursor, with their payloads, the oldest first.
    pub events: Vec<KeptRequest>,
    pub cursor: String,
    /// Number of events that came since the cursor, and that the gateway had no time or room to keep.
    pub skipped: u64,
    /// Id of the gateway's buffer. After a change, an unknown number of events may be missing.
    pub tap: String,
}
