//! Entries in an Ingestor's status for the gateways in which accepted events wait. They stay known even if the
//! gateway is gone, and the core that read its journal as well.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::IngestorStatus;
use crate::{limits::SAFE_INTEGER, schema};

/// Accepted events of an Ingestor that wait in one gateway's journal.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Waiting {
    /// Name of the gateway's Pod.
    #[schemars(length(max = 253))]
    pub gateway: String,
    /// Id of the gateway's journal, which is on the volume of the gateway's Pod.
    #[schemars(length(min = 1, max = 16))]
    pub log: String,
    /// Number of the Ingestor's events in the journal that weren't processed when the gateway last answered.
    /// An event that waited to be forwarded counts once for each Destination. With `missingSince`, dead letters count too.
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub events: i64,
    /// Time since which the gateway hasn't answered. Absent: it is responding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp")]
    pub missing_since: Option<String>,
}

/// A gateway that doesn't answer, and the events that wait in it.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Missing {
    /// Name of the gateway's Pod.
    pub gateway: String,
    /// Time since which the gateway hasn't answered, as RFC 3339.
    pub since: String,
    /// Number of events that wait in the gateway, of all Ingestors together.
    pub events: i64,
}

/// Returns the unreachable ("missing") gateways in whose journals events wait, sorted by name. Each Ingestor's
/// `status.waiting` has its backlog in each gateway, and these are summed up.
#[must_use]
pub fn missing<'a>(statuses: impl IntoIterator<Item = &'a IngestorStatus>) -> Vec<Missing> {
    let mut by_gateway: BTreeMap<&str, Missing> = BTreeMap::new();
    for waiting in statuses.into_iter().flat_map(|status| &status.waiting) {
        let Some(since) = &waiting.missing_since else {
            continue;
        };
        let missing = by_gateway
            .entry(&waiting.gateway)
            .or_insert_with(|| Missing {
                gateway: waiting.gateway.clone(),
                since: since.clone(),
                events: 0,
            });
        missing.events = missing.events.saturating_add(waiting.events);
        // Keep the earliest time. The timestamps share one format, so they compare as strings.
        if *since < missing.since {
            missing.since.clone_from(since);
        }
    }
    by_gateway.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_events_are_summed_by_gateway() {
        let waits = |gateway: &str, log: &str, events, since: Option<&str>| Waiting {
            gateway: gateway.into(),
            log: log.into(),
            events,
            missing_since: since.map(str::to_owned),
        };
        let status = |waiting| IngestorStatus {
            waiting,
            ..IngestorStatus::default()
        };
        let (one, two) = ("2026-01-01T00:00:01Z", "2026-01-01T00:00:02Z");
        let first = vec![waits("b", "1", 3, Some(two)), waits("a", "2", 1, None)];
        let second = vec![waits("b", "1", 4, Some(one)), waits("c", "3", 5, Some(two))];
        let all = [first, second, Vec::new()].map(status);
        let found = missing(&all);
        let found = found.iter().map(|it| (&*it.gateway, it.events, &*it.since));
        assert_eq!(found.collect::<Vec<_>>(), [("b", 7, one), ("c", 5, two)]);
    }
}
