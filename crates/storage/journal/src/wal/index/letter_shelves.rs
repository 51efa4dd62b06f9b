//! Sorts the events with dead letters by queue, kind and age, and adds up their sizes.

use std::collections::{BTreeMap, BTreeSet};

use super::DeadLetters;
use base::{Millis, letter_kind::LetterKind};

/// Time of the failure and position of an event with dead letters. The oldest sorts first.
pub(super) type LetterAge = (Millis, u64);

#[derive(Debug, Default)]
pub(super) struct Shelves {
    /// Least bytes that a dead letter counts towards a share, which bounds their number, and so this index.
    min_charge: u64,
    /// Those that were retried or erased.
    pub(super) retried: BTreeSet<LetterAge>,
    /// The others, by the id of the Ingestor or forward queue. None is empty.
    pub(super) by_queue: BTreeMap<u32, QueueLetters>,
    /// Bytes of all that count towards no share.
    pub(super) pool_bytes: u64,
    pub(super) when_invalid_count: u64,
}

#[derive(Debug, Default)]
pub(super) struct QueueLetters {
    /// None is empty.
    pub(super) by_kind: BTreeMap<LetterKind, Shelf>,
    /// The latest time of any that was added and wasn't cancelled. It stays when that one goes.
    pub(super) last_given_up_at: Option<Millis>,
}

#[derive(Debug, Default)]
pub(super) struct Shelf {
    pub(super) bytes: u64,
    pub(super) by_age: BTreeSet<LetterAge>,
}

impl Shelves {
    pub(super) fn new(min_charge: u64) -> Self {
        Self {
            min_charge,
            ..Self::default()
        }
    }

    pub(super) fn shelf(&self, queue: u32, kind: LetterKind) -> Option<&Shelf> {
        self.by_queue.get(&queue)?.by_kind.get(&kind)
    }

    pub(super) fn bytes_of(&self, queue: u32, kind: LetterKind) -> u64 {
        self.shelf(queue, kind).map_or(0, |it| it.bytes)
    }

    pub(super) fn oldest(&self, queue: u32, kind: LetterKind) -> Option<LetterAge> {
        self.shelf(queue, kind)?.by_age.first().copied()
    }

    /// Returns each shelf with its queue and its kind.
    pub(super) fn all(&self) -> impl Iterator<Item = (u32, LetterKind, &Shelf)> {
        self.by_queue.iter().flat_map(|(queue, letters)| {
            let shelves = letters.by_kind.iter();
            shelves.map(|(kind, shelf)| (*queue, *kind, shelf))
        })
    }

    /// Returns the bytes that an event adds to its shelf, and those that it adds to the pool.
    fn sizes(&self, letters: &DeadLetters) -> (u64, u64) {
        let bytes = u64::from(letters.location.len);
        if letters.kind.is_in_share() && letters.unreplayed_count() > 0 {
            (bytes.max(self.min_charge), 0)
        } else {
            (bytes, bytes)
        }
    }

    pub(super) fn add(&mut self, position: u64, letters: &DeadLetters) {
        let (age, (bytes, in_pool)) = ((letters.failed_at, position), self.sizes(letters));
        self.pool_bytes += in_pool;
        if letters.unreplayed_count() == 0 {
            self.retried.insert(age);
            return;
        }
        self.when_invalid_count += u64::from(letters.kind == LetterKind::WhenInvalid);
        let queue = self.by_queue.entry(letters.ingestor).or_default();
        let shelf = queue.by_kind.entry(letters.kind).or_default();
        shelf.bytes += bytes;
        shelf.by_age.insert(age);
        if letters.kind != LetterKind::Cancelled {
            queue.last_given_up_at = queue.last_given_up_at.max(Some(letters.failed_at));
        }
    }

    /// `letters` must be as they were added.
    pub(super) fn remove(&mut self, position: u64, letters: &DeadLetters) {
        let (age, (bytes, in_pool)) = ((letters.failed_at, position), self.sizes(letters));
        self.pool_bytes -= in_pool;
        if self.retried.remove(&age) {
            return;
        }
        self.when_invalid_count -= u64::from(letters.kind == LetterKind::WhenInvalid);
        let Some(queue) = self.by_queue.get_mut(&letters.ingestor) else {
            return;
        };
        if let Some(shelf) = queue.by_kind.get_mut(&letters.kind) {
            shelf.by_age.remove(&age);
            shelf.bytes -= bytes;
        }
        queue.by_kind.retain(|_, shelf| !shelf.by_age.is_empty());
        if queue.by_kind.is_empty() {
            self.by_queue.remove(&letters.ingestor);
        }
    }
}
