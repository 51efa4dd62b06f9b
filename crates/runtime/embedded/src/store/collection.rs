//! Holds the objects of one resource, and the history of their latest changes.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Bound,
    sync::Arc,
};

use bytes::Bytes;

use super::{Limits, labels::LabelIndex};
use crate::selector::Selector;

/// The objects of one resource by `namespace/name`, with the history of their changes.
#[derive(Clone, Debug, Default)]
pub(super) struct Collection {
    objects: BTreeMap<Arc<str>, StoredObject>,
    labels: LabelIndex,
    history: VecDeque<HistoryEntry>,
    /// An upper bound for the size of the `history`, in bytes. The state of an object after one change is also its
    /// state before the next; it is in memory only once, but counts twice.
    history_bytes: usize,
    /// Number and bytes of the changes since all watches of the resource were last woken, see [`Collection::record`].
    since_full_wakeup: (usize, usize),
    /// Oldest `resourceVersion` from which the history is complete. A watch can't begin before it.
    history_start: u64,
}

/// An object in the form of its storage version.
#[derive(Clone, Debug)]
pub(super) struct StoredObject {
    pub(super) bytes: Bytes,
    /// The kind's [`Kind::epoch`](crate::kind::Kind::epoch) when the object was written. If it differs from the
    /// present one, the CRD has changed since.
    pub(super) epoch: u64,
}

#[derive(Clone, Debug)]
pub(super) struct HistoryEntry {
    pub(super) revision: u64,
    pub(super) key: Box<str>,
    /// The object's new state, or the last state of a removed object.
    pub(super) after: StoredObject,
    pub(super) before: Option<StoredObject>,
    pub(super) is_removed: bool,
}

impl HistoryEntry {
    /// Estimates the memory that this entry takes, in bytes.
    fn size(&self) -> usize {
        let before = self.before.as_ref().map_or(0, |before| before.bytes.len());
        // An entry of the history takes roughly 200 bytes besides the objects.
        self.after.bytes.len() + before + 200
    }
}

impl Collection {
    pub(super) fn new(history_start: u64) -> Self {
        Self {
            history_start,
            ..Self::default()
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&StoredObject> {
        self.objects.get(key)
    }

    pub(super) fn len(&self) -> usize {
        self.objects.len()
    }

    pub(super) fn history_start(&self) -> u64 {
        self.history_start
    }

    /// Returns the objects whose key begins with `prefix`, from key `start` on.
    pub(super) fn range<'s, 'p>(
        &'s self,
        prefix: &'p str,
        start: &str,
    ) -> impl Iterator<Item = (&'s str, &'s StoredObject)> + use<'s, 'p> {
        self.objects
            .range::<str, _>((Bound::Included(start.max(prefix)), Bound::Unbounded))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .map(|(key, stored)| (&**key, stored))
    }

    /// Returns those objects of [`Self::range`] that the selector may match.
    pub(super) fn candidates<'s: 'p, 'p>(
        &'s self,
        selector: &Selector,
        prefix: &'p str,
        start: &str,
    ) -> Box<dyn Iterator<Item = (&'s str, &'s StoredObject)> + 'p> {
        let Some((label, values)) = selector.required_label() else {
            return Box::new(self.range(prefix, start));
        };
        let keys = self.labels.keys(label, values, start.max(prefix));
        let keys = keys.take_while(move |key| key.starts_with(prefix));
        Box::new(keys.filter_map(move |key| Some((key, self.get(key)?))))
    }

    /// Writes an object, or with `None` removes it, without adding the change to the history for watches. Returns the
    /// object as it was before.
    pub(super) fn replace(
        &mut self,
        key: &str,
        after: Option<StoredObject>,
    ) -> Option<StoredObject> {
        let known = self.objects.get_key_value(key);
        let key = known.map_or_else(|| key.into(), |(key, _)| Arc::clone(key));
        let before = known.map(|(_, it)| &*it.bytes);
        self.labels
            .update(&key, before, after.as_ref().map(|it| &*it.bytes));
        match after {
            Some(after) => self.objects.insert(key, after),
            None => self.objects.remove(&key),
        }
    }

    /// Writes or removes an object, and adds the change to the history that watches read. Returns true if all watches
    /// of the resource must be woken. That happens each time half of the history is new, so that idle watches advance
    /// before their position drops out of the history.
    pub(super) fn record(
        &mut self,
        revision: u64,
        key: Box<str>,
        after: StoredObject,
        is_removed: bool,
        limits: Limits,
    ) -> bool {
        let before = self.replace(&key, (!is_removed).then(|| after.clone()));
        let entry = HistoryEntry {
            revision,
            key,
            after,
            before,
            is_removed,
        };
        let size = entry.size();
        self.history_bytes = self.history_bytes.saturating_add(size);
        while self.history.len() >= limits.events.max(1)
            || (self.history_bytes > limits.bytes && !self.history.is_empty())
        {
            self.drop_oldest();
        }
        self.history.push_back(entry);
        let (changes, bytes) = self.since_full_wakeup;
        let (changes, bytes) = (changes.saturating_add(1), bytes.saturating_add(size));
        let wakes_all = changes >= limits.events / 2 || bytes >= limits.bytes / 2;
        self.since_full_wakeup = if wakes_all { (0, 0) } else { (changes, bytes) };
        wakes_all
    }

    fn drop_oldest(&mut self) {
        if let Some(entry) = self.history.pop_front() {
            self.history_bytes = self.history_bytes.saturating_sub(entry.size());
            self.history_start = entry.revision;
        }
    }

    /// Deletes the history of changes. New watches can then begin only at `revision` or later.
    pub(super) fn clear_history(&mut self, revision: u64) {
        self.history.clear();
        self.history_bytes = 0;
        self.history_start = revision;
    }

    /// Returns the changes in the history after the `resourceVersion` `revision`.
    pub(super) fn changes_after(&self, revision: u64) -> impl Iterator<Item = &HistoryEntry> {
        let first_index = self
            .history
            .partition_point(|entry| entry.revision <= revision);
        self.history.range(first_index..)
    }

    /// Returns what each object was like at the `resourceVersion` `revision`, if it has changed since; `None`: the
    /// object didn't exist then. `revision` must not be older than `history_start`.
    pub(super) fn states_at(&self, revision: u64) -> BTreeMap<&str, Option<&StoredObject>> {
        let mut states = BTreeMap::new();
        for entry in self.changes_after(revision) {
            states.entry(&*entry.key).or_insert(entry.before.as_ref());
        }
        states
    }
}
