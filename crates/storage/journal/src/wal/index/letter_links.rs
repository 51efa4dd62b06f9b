//! Finds the dead letters of one event, and those of its replays, without a look at any others.
//!
//! A sender's repeat asks for both under the journal's lock, once for each entry of a batch. The entries share their
//! time of acceptance, so only the id tells them apart.

use std::collections::BTreeSet;

use super::DeadLetters;

/// A hash of an event's id. A sender can make two ids share one, which costs only the reading of a needless letter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::wal) struct IdHash(u32);

impl IdHash {
    pub(in crate::wal) fn of(event_id: &str) -> Self {
        Self(crc32c::crc32c(event_id.as_bytes()))
    }
}

/// Each pair ends with the position of an event with dead letters.
#[derive(Debug, Default)]
pub(super) struct Links {
    by_id: BTreeSet<(IdHash, u64)>,
    /// Only replays, each by the position of the event that it has replayed.
    by_origin: BTreeSet<(u64, u64)>,
}

impl Links {
    pub(super) fn add(&mut self, position: u64, letters: &DeadLetters) {
        self.by_id.insert((letters.id_hash, position));
        if let Some(origin) = letters.replay_of {
            self.by_origin.insert((origin, position));
        }
    }

    /// `letters` must be as they were added.
    pub(super) fn remove(&mut self, position: u64, letters: &DeadLetters) {
        self.by_id.remove(&(letters.id_hash, position));
        if let Some(origin) = letters.replay_of {
            self.by_origin.remove(&(origin, position));
        }
    }

    /// Returns the positions whose event may have this id, the lowest first.
    pub(super) fn with_id(&self, event_id: &str) -> impl Iterator<Item = u64> + use<'_> {
        let hash = IdHash::of(event_id);
        let found = self.by_id.range((hash, 0)..=(hash, u64::MAX));
        found.map(|(_, position)| *position)
    }

    /// Returns the positions of the failed replays of the event at `origin`. One that lies in front of it has replayed
    /// an event of another journal.
    pub(super) fn replays_of(&self, origin: u64) -> impl Iterator<Item = u64> + use<'_> {
        let found = self.by_origin.range((origin, origin)..=(origin, u64::MAX));
        let positions = found.map(|(_, position)| *position);
        positions.filter(move |position| *position > origin)
    }
}
