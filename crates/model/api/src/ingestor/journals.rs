//! Each journal's part of an Ingestor's counts. The status keeps it, so that the sums go on when a journal is gone.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Counters, DESTINATIONS_IN_STATUS, forward::is_zero};
use crate::limits::{SAFE_INTEGER, SUBDOMAIN};

/// Maximum number of entries in `status.journals`. With the most Destinations, they still fit into an object of etcd.
pub const JOURNALS_IN_STATUS: usize = 64;

/// Events of an Ingestor in one gateway's journal, as of the gateway's last answer.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct JournalCounts {
    /// Id of the journal, or `earlier` for the sum of the journals that are no longer listed.
    #[schemars(length(min = 1, max = 16))]
    pub log: String,
    /// Name of the gateway's Pod.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = SUBDOMAIN))]
    pub gateway: String,
    /// The journal's part of `status.counters`.
    pub counters: Counters,
    /// Events that no core has processed.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub backlog: i64,
    /// Dead letters that the journal holds, and that weren't replayed.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_letters: i64,
    /// Dead letters that were deleted for lack of room.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub evicted_dead_letters: i64,
    /// The journal's part of `status.destinations`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = DESTINATIONS_IN_STATUS))]
    pub destinations: Vec<QueueCounts>,
    /// Whether `status.waiting` lists the journal with `missingSince`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missing: bool,
    /// Whether the gateway has come back with another journal, as after the loss of its volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// Whether its events were given up. They count in `status.lost`, unless the journal returns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub abandoned: bool,
}

/// Events that one journal has queued for one Destination.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct QueueCounts {
    /// Name of the Destination.
    #[schemars(length(min = 1, max = SUBDOMAIN))]
    pub name: String,
    /// Events that were stored for the Destination.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub queued: i64,
    /// Events that the receiver has accepted.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub sent: i64,
    /// Events that became dead letters.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dead_lettered: i64,
    /// Events that were lost to disk damage.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub damaged: i64,
    /// Events that were removed while they waited.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub dropped: i64,
    /// Dead letters that were discarded.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub discarded_dead_letters: i64,
    /// Events that were not sent yet.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = SAFE_INTEGER))]
    pub backlog: i64,
}

impl JournalCounts {
    /// Returns the number of events that wait for a core, or for a Destination. An event counts once for each.
    #[must_use]
    pub fn unfinished(&self) -> i64 {
        let copies = self.destinations.iter().map(|queue| queue.backlog);
        copies.fold(self.backlog, i64::saturating_add)
    }

    /// Returns the number of events that wait for the Destination of this name.
    #[must_use]
    pub fn backlog_for(&self, destination: &str) -> i64 {
        let queue = self.destinations.iter().find(|it| it.name == destination);
        queue.map_or(0, |queue| queue.backlog)
    }
}
