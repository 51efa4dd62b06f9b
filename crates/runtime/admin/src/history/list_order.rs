//! Defines the order in which events are listed, so that a gateway can leave out what a page doesn't need.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A position in the list of events, which has nothing to do with a position in a journal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventListPosition {
    pub time: Timestamp,
    /// Orders the events of one millisecond. Empty: before all of them.
    pub key: String,
}

/// A part of that list. Unlike a span of time, it can divide a batch, whose entries share a millisecond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EventListRange {
    /// The first position that is included.
    pub from: Option<EventListPosition>,
    /// The first position that is no longer included.
    pub before: Option<EventListPosition>,
}

impl EventListPosition {
    /// Returns an event's position, which its copies share. `ingestor` is a name without its namespace.
    #[must_use]
    pub fn of(accepted_at: Timestamp, ingestor: &str, event_id: &str) -> Self {
        Self {
            time: accepted_at,
            key: format!("{ingestor} {event_id}"),
        }
    }
}

impl EventListRange {
    #[must_use]
    pub fn contains(&self, position: &EventListPosition) -> bool {
        self.from.as_ref().is_none_or(|from| from <= position)
            && self.before.as_ref().is_none_or(|before| position < before)
    }
}
