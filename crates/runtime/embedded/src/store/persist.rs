//! Returns the changes of the object store that must be made durable, and rebuilds a store from such changes.

use std::sync::Arc;

use serde_json::Value;

use super::{
    CRD_RESOURCE, ObjectChange, RequestContext, Store,
    collection::{Collection, StoredObject},
    decode_stored, encode,
};

impl Store {
    /// Returns the changes since the last call, in order. They must be made durable before any client sees them.
    #[must_use]
    pub fn take_changes(&mut self) -> Vec<ObjectChange> {
        std::mem::take(&mut self.pending_changes)
    }

    /// Returns all objects as changes, CRDs first, from which [`Store::restore`] can rebuild the store. An object that
    /// was written under an older revision (`epoch`) of its CRD is pruned and defaulted by the current schema. `shelf`
    /// is the resource's name. `for_all` (wake all watches) is off, since a snapshot only goes to disk.
    #[must_use]
    pub fn snapshot(&self) -> Vec<ObjectChange> {
        let mut changes = Vec::with_capacity(self.count());
        let crd_resource: Arc<str> = CRD_RESOURCE.into();
        let others = self
            .collections
            .keys()
            .filter(|resource| **resource != crd_resource);
        for resource in std::iter::once(&crd_resource).chain(others) {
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

    /// Applies a change from disk to the resource named `change.shelf`. The watch history begins after it
    /// (`opened_revision`), and the object counts as valid under the current revision (`epoch`) of its CRD.
    pub fn restore(&mut self, change: ObjectChange) {
        self.revision = self.revision.max(change.revision);
        self.opened_revision = self.revision;
        if &*change.shelf == CRD_RESOURCE {
            match change
                .object
                .as_deref()
                .map(serde_json::from_slice::<Value>)
            {
                Some(Ok(definition)) => self.register_crd(&definition),
                // The CRD is deleted or unreadable, so its kinds are unregistered.
                Some(Err(_)) | None => self.registry.replace(&change.key, Vec::new()),
            }
        }
        let kind = self.registry.by_resource(&change.shelf);
        let epoch = kind.map_or(0, |kind| kind.epoch);
        let objects = self
            .collections
            .entry(change.shelf)
            .or_insert_with(|| Collection::new(self.opened_revision));
        let stored = change.object.map(|bytes| StoredObject { bytes, epoch });
        objects.replace(&change.key, stored);
    }

    /// Ends the rebuilding of the store from disk. From now on the store remembers the latest changes for watches,
    /// and deletions that were under way continue. `revision` is the last `resourceVersion` that was on disk.
    pub fn finish_restore(&mut self, context: &RequestContext, revision: u64) {
        self.revision = self.revision.max(revision);
        self.opened_revision = self.revision;
        for collection in self.collections.values_mut() {
            collection.clear_history(self.opened_revision);
        }
        self.restart_event_ttls(context);
        self.resume_deletions(context);
    }
}
