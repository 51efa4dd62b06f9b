//! Defines the order in which events are listed, so that a gateway can leave out what a page doesn't need.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// A place in the order of events.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Place {
    pub time: Timestamp,
    /// Orders the events of one millisecond. Empty: before all of them.
    pub key: String,
}

/// A part of that order. Unlike a span of time, it can divide a batch, whose entries share a millisecond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Places {
    /// The first place that is included.
    pub from: Option<Place>,
    /// The first place that is no longer included.
    pub before: Option<Place>,
}

impl Place {
    /// Returns an event's place, which its copies share. `ingestor` is a name without its namespace.
    #[must_use]
    pub fn of(accepted_at: Timestamp, ingestor: &str, event_id: &str) -> Self {
        Self {
            time: accepted_at,
            key: format!("{ingestor} {event_id}"),
        }
    }
}

impl Places {
    #[must_use]
    pub fn contains(&self, place: &Place) -> bool {
        self.from.as_ref().is_none_or(|from| from <= place)
            && self.before.as_ref().is_none_or(|before| place < before)
    }
}
