//! The JSON of the routes `undelivered`, `retry` and `cancel`. They work on the waiting events and the dead letters in
//! a journal, so they need no history. The crate `history` serves them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::history::{KeptRequest, Selection};

/// Number of ids of a [`ChangeRequest`] that a gateway looks at.
pub const MAX_IDS: usize = 1_000;

/// Begins the message of a dead letter that is cancelled because another with its `webhook-id` was retried.
pub const TWIN_RETRIED: &str = "its twin was retried";

/// Asks for a namespace's next waiting events, the newest first, or its next dead letters, the oldest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct ListRequest {
    /// Its `outcome` must be `waiting` or `failed`, and its `ids` empty. An empty `ingestor` means all.
    pub selection: Selection,
    /// Name of a Destination, or `observations`.
    pub destination: Option<String>,
    /// The id of an event, of a delivery, or a `webhook-id`.
    pub id: Option<String>,
    /// [`ListAnswer::next`] of the previous answer.
    pub cursor: Option<String>,
    pub payloads: bool,
    /// Asks for so many dead letters at a time, those of the newest events first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<usize>,
}

impl ListRequest {
    #[must_use]
    pub const fn searches_payloads(&self) -> bool {
        self.selection.condition.is_some() || self.selection.contains.is_some()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ListAnswer {
    /// Each has one delivery. A replayed dead letter is listed only if its id was asked for, and has none. One whose
    /// event has arrived after all has the outcome `sent`, and `retry` refuses it.
    pub events: Vec<KeptRequest>,
    /// Absent: there are no more events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Number of events on which `where` has failed.
    pub failures: u64,
    /// For an erasure, the number of events that the filter has looked at.
    pub searched: u64,
    /// True if an event was within the selection's times, but not within its `list_range`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_passed_over: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_failure: Option<String>,
}

/// Asks to retry or to cancel the deliveries with these ids.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeRequest {
    pub ids: Vec<String>,
    /// Name of the Destination that gets retried dead letters in place of their own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Sends withheld copies without asking `when`.
    #[serde(rename = "ignoreWhen", skip_serializing_if = "std::ops::Not::not")]
    pub ignores_when: bool,
    /// Cancels dead letters with the remark [`TWIN_RETRIED`].
    #[serde(rename = "asTwins", skip_serializing_if = "std::ops::Not::not")]
    pub as_twins: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ChangeAnswer {
    /// The result for each of the first ids, and for at least one. The caller asks again for the others.
    pub results: Vec<ChangeResult>,
    pub warnings: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ChangeResult {
    Done,
    /// The namespace has no such waiting event or unreplayed dead letter any more.
    Gone,
    /// The present `when` is false for a withheld copy, so its dead letter is cancelled instead of retried.
    NotSelected,
    Refused(String),
}

/// Returns the id that the sender shows: `evt_1` for the event `stripe/evt_1`.
#[must_use]
pub fn senders_id(event_id: &str) -> &str {
    event_id.split_once('/').map_or(event_id, |(_, id)| id)
}

/// Returns whether `text` is an event's id, with or without the part that says where it came from.
#[must_use]
pub fn is_event_id(event_id: &str, text: &str) -> bool {
    event_id == text || senders_id(event_id) == text
}
