//! Merge patches for the spec of an Ingestor that tests of several subjects use.

use serde_json::{Value, json};

/// Counts all events of a type in one Observation.
pub(super) fn counting() -> Value {
    json!({ "dedup": { "strategy": "aggregate", "fields": ["eventType"], "window": "24h" } })
}

/// Limits the Observations per minute, so that a test can act while events still wait. 0 pauses the Ingestor.
pub(super) fn paced(per_minute: impl Into<Value>) -> Value {
    json!({ "output": { "observation": { "maxPerMinute": per_minute.into() } } })
}

/// Filters every event out, so that it costs no write but the status's.
pub(super) fn dropping_all() -> Value {
    json!({ "filters": [{ "name": "none", "keepIf": "false" }] })
}

/// Lets Observations be removed a minute after their creation.
pub(super) fn expiring() -> Value {
    json!({ "output": { "observation": { "ttlSecondsAfterCreation": 60 } } })
}
