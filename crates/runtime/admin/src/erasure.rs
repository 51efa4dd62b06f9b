//! The JSON of the routes `coverage`, `erase` and `purge` (ADR 0061). Each request can be repeated.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use futures::future::BoxFuture;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::sessions::Scope;

/// Query by which a list also has retried dead letters, expired events and those that wait for a core.
pub const ERASABLE_QUERY: &str = "erasable";

/// The query parameter by which an erasure at the admin port means the deleted namespace with this UID.
pub const DELETED_UID_QUERY: &str = "deletedUid";

pub const MAX_EVENTS: usize = 1_000;

/// All copies of an event have the same time of acceptance and the same id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EventName {
    pub accepted_at: Timestamp,
    /// Without the namespace.
    pub ingestor: String,
    pub event_id: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct EraseRequest {
    pub events: Vec<EventName>,
    /// False: an event with a waiting copy or an unretried dead letter stays whole.
    pub undelivered: bool,
    pub dry_run: bool,
    /// [`EraseAnswer::next`] of the previous answer.
    pub cursor: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EraseAnswer {
    /// What was undelivered when the request began.
    pub undelivered: BTreeSet<OpenDelivery>,
    /// Time until which the journal recognizes a sender's retry of these events.
    pub ids_expire_at: Option<Timestamp>,
    /// Absent: no file of the history has the events any more.
    pub next: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OpenDelivery {
    /// Index in [`EraseRequest::events`].
    pub event: usize,
    /// Name of a Destination, or `observations`.
    pub destination: String,
    /// True if a core has yet to make its Observation. Such an event is never erased.
    pub awaits_core: bool,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct PurgeRequest {
    /// [`PurgeAnswer::up_to`] of the previous answer. Absent: all that the journal has now.
    pub up_to: Option<u32>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PurgeAnswer {
    /// Number of the last segment that is removed.
    pub up_to: u32,
    /// True if asking again would change nothing.
    pub has_ended: bool,
    /// Longest time for reading the rest, without the upload to a store.
    pub seconds_left: u64,
    pub purge_within_seconds: u64,
    /// A sentence for each place that may still have erased bytes.
    pub remains: Vec<String>,
}

/// Asks a journal what a search of the namespace's present Ingestors would miss.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct CoverageRequest {
    /// True if the erasure also searches the publishers.
    pub has_publishers: bool,
    /// All namespaces that exist, if the erasure is of all.
    pub namespace_uids: Option<BTreeSet<String>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "they are fields of the JSON")]
pub struct CoverageAnswer {
    /// The caller, as the audit log names them.
    pub user: String,
    /// Names of Ingestors that may be gone, and whose histories an erasure can still search.
    pub histories: BTreeSet<String>,
    /// Equals `has_unknown_history`. A command of 0.7.0 heeds that only together with this.
    pub has_ownerless_history: bool,
    /// The namespaces that have left events or histories and aren't in the request: their names by their UIDs.
    pub deleted_namespaces: BTreeMap<String, String>,
    /// True if a removed history doesn't say whose it is.
    pub has_unknown_history: bool,
    /// True if a publisher has an event from before the request that the namespace may still get.
    pub is_owed_events: bool,
    pub is_bucket_versioned: bool,
    /// The gateway from which the journal was adopted, if its volume may have payloads.
    pub absent_volume: Option<String>,
}

/// Knows the copies of a namespace's events outside its own queues and histories.
pub trait OutsideCopies: Send + Sync + fmt::Debug {
    fn is_owed_events<'a>(&'a self, scope: &'a Scope) -> BoxFuture<'a, bool>;

    fn is_bucket_versioned(&self) -> bool;

    /// See [`CoverageAnswer::absent_volume`].
    fn absent_volume(&self) -> BoxFuture<'_, Result<Option<String>, String>>;
}

/// Removes the old files of one journal on request.
pub trait Purging: Send + Sync + fmt::Debug {
    /// Begins or continues a purge, and returns at once.
    fn poll(&self, request: PurgeRequest) -> PurgeAnswer;
}
