//! Returns the changes of the object store that must be made durable, and rebuilds a store from such changes.

use std::sync::Arc;

use serde_json::Value;

use super::{
    At, DEFINITIONS, ObjectChange, Store,
    collection::{Collection, Stored},
    decode_stored, encode,
};

impl Store {
    /// Returns the changes since the last call, in order. They must be made durable before any
    /// client sees them.
    #[must_use]
    pub fn take_changes(&mut self) -> Vec<ObjectChange> {
        std::mem::take(&mut self.changes)
    }

    /// Returns all objects as changes, CRDs first, from which [`Store::restore`] can rebuild the store. An object that
    /// is older than its CRD's last change (the epochs differ) is pruned and defaulted by the current schema.
    #[must_use]
    pub fn snapshot(&self) -> Vec<ObjectChange> {
        let mut changes = Vec::with_capacity(self.count());
        let definitions: Arc<str> = DEFINITIONS.into();
        let others = self
            .collections
            .keys()
            .filter(|resource| **resource != definitions);
        for resource in std::iter::once(&definitions).chain(others) {
            let kind = self
                .registry
                .iter()
                .find(|kind| kind.shelf == *resource && kind.version == kind.storage_version);
            for (key, stored) in self.objects(resource, "") {
                let object = match kind {
                    Some(kind) if kind.epoch != stored.epoch => {
                        encode(&decode_stored(kind, stored))
                    }
                    _ => stored.bytes.clone(),
                };
                changes.push(ObjectChange {
                    revision: self.revision,
                    shelf: Arc::clone(resource),
                    key: key.into(),
                    object: Some(object),
                    for_all: false,
                });
            }
        }
        changes
    }

    /// Applies a change that was read from disk, to rebuild the store. `change.shelf` is the resource's name. A change
    /// of a CRD also registers or removes the kinds that it defines.
    pub fn restore(&mut self, change: ObjectChange) {
        self.revision = self.revision.max(change.revision);
        self.opened_revision = self.revision;
        if &*change.shelf == DEFINITIONS {
            match change
                .object
                .as_deref()
                .map(serde_json::from_slice::<Value>)
            {
                Some(Ok(definition)) => self.define(&definition),
                Some(Err(_)) | None => self.registry.replace(&change.key, Vec::new()),
            }
        }
        let kind = self.registry.by_resource(&change.shelf);
        let epoch = kind.map_or(0, |kind| kind.epoch);
        let objects = self
            .collections
            .entry(change.shelf)
            .or_insert_with(|| Collection::new(self.opened_revision));
        let stored = change.object.map(|bytes| Stored { bytes, epoch });
        objects.restore(change.key, stored);
    }

    /// Ends the rebuilding of the store from disk. From now on the store remembers the latest changes for watches,
    /// and deletions that were under way continue. `revision` is the last `resourceVersion` that was on disk.
    pub fn opened(&mut self, at: &At, revision: u64) {
        self.revision = self.revision.max(revision);
        self.opened_revision = self.revision;
        for shelf in self.collections.values_mut() {
            shelf.clear_history(self.opened_revision);
        }
        self.restore_events(at);
        self.resume_deletions(at);
    }
}
