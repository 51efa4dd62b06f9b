//! Defines what an Ingestor's status says about its room in the gateways' journals.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{limits::SAFE_INTEGER, schema};

/// Reason of the condition `Degraded` while waiting events take half of the Ingestor's share of a journal.
pub const BACKLOG_GROWING: &str = "BacklogGrowing";

/// Reason of the condition `Degraded` while `status.evictedDeadLetters` is recent.
pub const DEAD_LETTERS_EVICTED: &str = "DeadLettersEvicted";

/// Reason of the condition `Degraded` while an unhandled dead letter is a week old, or failed events take half of the
/// Ingestor's share of a journal.
pub const DEAD_LETTERS_OVERDUE: &str = "DeadLettersOverdue";

/// Reason of the condition `Degraded` while a gateway forgets ids of deliveries before their window ends.
pub const IDS_FORGOTTEN: &str = "IdsForgotten";

/// Dead letters that gateways have deleted before anybody handled them: for lack of room, or at `--journal-letter-age`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct EvictedDeadLetters {
    /// Number of these dead letters.
    #[schemars(range(min = 1, max = SAFE_INTEGER))]
    pub count: i64,
    /// When the last one was deleted.
    #[schemars(schema_with = "schema::timestamp")]
    pub last_time: String,
}

/// Says what to do about the unhandled dead letters that `filter` selects, such as `--ingestor stripe`.
#[must_use]
pub fn dead_letters_advice(count: i64, namespace: &str, filter: &str) -> String {
    let letters = if count == 1 {
        "dead letter waits"
    } else {
        "dead letters wait"
    };
    format!(
        "{count} {letters}: `zen-fabric retry --failed -n {namespace} {filter}` sends them again, and `cancel` in place of `retry` marks them as not needed"
    )
}
