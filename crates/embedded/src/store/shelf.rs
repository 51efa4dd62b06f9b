//! Holds the objects of one resource, and the history of their latest changes.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
};

use bytes::Bytes;

use super::Limits;

/// The objects of one resource by `namespace/name`, with the history of their changes.
#[derive(Clone, Debug, Default)]
pub(super) struct Shelf {
    objects: BTreeMap<Box<str>, Stored>,
    history: VecDeque<Event>,
    /// An upper bound for the size of the `history`, in bytes. The state of an object after one change is also its
    /// state before the next; it is in memory only once, but counts twice.
    weight: usize,
    /// Number and bytes of the changes since all watches of the resource were last woken, see [`Shelf::record`].
    passed: (usize, usize),
    /// Oldest `resourceVersion` from which the history is complete. A watch can't begin before it.
    floor: u64,
}

/// An object in the form of its storage version.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    pub(super) bytes: Bytes,
    /// The kind's [`Kind::epoch`](crate::kind::Kind::epoch) when the object was written. If it differs from the
    /// present one, the CRD has changed since.
    pub(super) epoch: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) revision: u64,
    pub(super) key: Box<str>,
    /// The object's new state, or the last state of a removed object.
    pub(super) after: Stored,
    pub(super) before: Option<Stored>,
    pub(super) gone: bool,
}

impl Event {
    fn weight(&self) -> usize {
        let before = self.before.as_ref().map_or(0, |before| before.bytes.len());
        // An entry of the history takes roughly 200 bytes besides the objects.
        self.after.bytes.len() + before + 200
    }
}

impl Shelf {
    pub(super) fn new(floor: u64) -> Self {
        Self {
            floor,
            ..Self::default()
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Stored> {
        self.objects.get(key)
    }

    pub(super) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(super) fn floor(&self) -> u64 {
        self.floor
    }

    /// Returns the objects whose key begins with `prefix`, from key `start` on.
    pub(super) fn range<'s, 'p>(
        &'s self,
        prefix: &'p str,
        start: &str,
    ) -> impl Iterator<Item = (&'s str, &'s Stored)> + use<'s, 'p> {
        self.objects
            .range::<str, _>((Bound::Included(start.max(prefix)), Bound::Unbounded))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(key, stored)| (&**key, stored))
    }

    /// Writes or removes an object, and adds the change to the history that watches read. Returns whether to wake
    /// all watches of the resource, and not only those that select this object. That is so whenever another half of
    /// the history is new, so that no watch sleeps until changes that it needs are dropped.
    pub(super) fn record(
        &mut self,
        revision: u64,
        key: Box<str>,
        after: Stored,
        gone: bool,
        limits: Limits,
    ) -> bool {
        let before = if gone {
            self.objects.remove(&key)
        } else {
            self.objects.insert(key.clone(), after.clone())
        };
        let event = Event {
            revision,
            key,
            after,
            before,
            gone,
        };
        let weight = event.weight();
        self.weight = self.weight.saturating_add(weight);
        while self.history.len() >= limits.events.max(1)
            || (self.weight > limits.bytes && !self.history.is_empty())
        {
            self.forget();
        }
        self.history.push_back(event);
        let (changes, bytes) = self.passed;
        let (changes, bytes) = (changes.saturating_add(1), bytes.saturating_add(weight));
        let half = changes >= limits.events / 2 || bytes >= limits.bytes / 2;
        self.passed = if half { (0, 0) } else { (changes, bytes) };
        half
    }

    fn forget(&mut self) {
        if let Some(event) = self.history.pop_front() {
            self.weight = self.weight.saturating_sub(event.weight());
            self.floor = event.revision;
        }
    }

    /// Writes or removes an object that was read from disk, without adding the change to the history for watches.
    pub(super) fn restore(&mut self, key: Box<str>, stored: Option<Stored>) {
        match stored {
            Some(stored) => self.objects.insert(key, stored),
            None => self.objects.remove(&key),
        };
    }

    /// Deletes the history of changes. New watches can then begin only at `revision` or later.
    pub(super) fn clear_history(&mut self, revision: u64) {
        self.history.clear();
        self.weight = 0;
        self.floor = revision;
    }

    /// Returns the changes in the history after the `resourceVersion` `revision`.
    pub(super) fn since(&self, revision: u64) -> impl Iterator<Item = &Event> {
        let from = self
            .history
            .partition_point(|event| event.revision <= revision);
        self.history.range(from..)
    }

    /// Returns what each object was like at the `resourceVersion` `revision`, if it has changed since; `None`: the
    /// object didn't exist then. `revision` must not be older than `floor`, with which the history begins.
    pub(super) fn undo(&self, revision: u64) -> BTreeMap<&str, Option<&Stored>> {
        let mut then = BTreeMap::new();
        for event in self.since(revision) {
            then.entry(&*event.key).or_insert(event.before.as_ref());
        }
        then
    }
}
