//! Returns the changes of the object store that must be made durable, and rebuilds a store from such changes.

use std::sync::Arc;

use serde_json::Value;

use super::{
    At, DEFINITIONS, ObjectChange, Store, encode,
    shelf::{Shelf, Stored},
    storage_form,
};

impl Store {
    /// Returns the changes since the last call, in order. They must be made durable before any
    /// client sees them.
    #[must_use]
    pub fn take_changes(&mut self) -> Vec<ObjectChange> {
        std::mem::take(&mut self.changes)
    }

    /// Returns all objects as changes, CRDs first, for a snapshot from which [`Store::restore`] can rebuild the
    /// store.
    #[must_use]
    pub fn snapshot(&self) -> Vec<ObjectChange> {
        let mut changes = Vec::with_capacity(self.count());
        let first: Arc<str> = DEFINITIONS.into();
        let others = self.shelves.keys().filter(|shelf| **shelf != first);
        for shelf in std::iter::once(&first).chain(others) {
            let kind = self
                .registry
                .iter()
                .find(|kind| kind.shelf == *shelf && kind.version == kind.storage_version);
            let Some(found) = self.shelves.get(shelf) else {
                continue;
            };
            for (key, stored) in found.range("", "") {
                let object = kind.map_or_else(
                    || stored.bytes.clone(),
                    |kind| {
                        if kind.epoch == stored.epoch {
                            stored.bytes.clone()
                        } else {
                            encode(&storage_form(kind, stored))
                        }
                    },
                );
                changes.push(ObjectChange {
                    revision: self.revision,
                    shelf: Arc::clone(shelf),
                    key: key.into(),
                    object: Some(object),
                    for_all: false,
                });
            }
        }
        changes
    }

    /// Applies a change of an object that was read from disk, to rebuild the store.
    pub fn restore(&mut self, change: ObjectChange) {
        self.revision = self.revision.max(change.revision);
        self.opened = self.revision;
        if &*change.shelf == DEFINITIONS {
            let object = change
                .object
                .as_ref()
                .and_then(|bytes| serde_json::from_slice::<Value>(bytes).ok());
            match object {
                Some(object) => self.define(&object),
                None => self.forget_definition(&change.key),
            }
        }
        let epoch = self
            .registry
            .iter()
            .find(|kind| kind.shelf == change.shelf)
            .map_or(0, |kind| kind.epoch);
        let opened = self.opened;
        let objects = self
            .shelves
            .entry(change.shelf)
            .or_insert_with(|| Shelf::new(opened));
        let stored = change.object.map(|bytes| Stored { bytes, epoch });
        objects.restore(change.key, stored);
    }

    fn forget_definition(&mut self, key: &str) {
        self.registry.replace(key, Vec::new());
    }

    /// Ends the rebuilding of the store from disk. From now on the store remembers the latest changes for watches,
    /// and deletions that were under way continue. `revision` is the last `resourceVersion` that was on disk.
    pub fn opened(&mut self, at: &At, revision: u64) {
        self.revision = self.revision.max(revision);
        self.opened = self.revision;
        for shelf in self.shelves.values_mut() {
            shelf.clear_history(self.opened);
        }
        self.restore_events(at);
        self.resume_deletions(at);
    }
}
