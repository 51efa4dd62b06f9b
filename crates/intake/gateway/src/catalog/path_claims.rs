//! Decides which Ingestor gets a path that several want: the oldest.

use std::collections::BTreeSet;

use super::{Catalog, Name, entry::Entry};

impl Catalog {
    /// Removes an Ingestor's claim to its URL path, and its references to Secrets, `ConfigMap`s and URLs with keys.
    pub(super) fn release_path_and_key_refs(&mut self, name: &Name) {
        let Some(entry) = self.entries.get(name) else {
            return;
        };
        let (_, ingestor) = name;
        for (kind, object) in entry.key_references() {
            self.key_objects
                .get_mut(kind)
                .remove_reference(object, ingestor);
        }
        if let Some(path) = entry.wanted_path() {
            if let Some(claimants) = self.path_claims.get_mut(&path) {
                claimants.remove(&(entry.created_at, ingestor.clone()));
            }
            self.mark_claimants_dirty(&path);
        }
    }

    /// Marks the Ingestors as dirty that may have won or lost this path, and forgets a path that none wants.
    pub(super) fn mark_claimants_dirty(&mut self, path: &Name) {
        if let Some(claims) = self.path_claims.get(path) {
            // The first claimant owns the path, so only the first two can have won or lost it.
            let names = claims.iter().take(2).map(|(_, name)| name.clone());
            self.dirty.extend(names.map(|name| (path.0.clone(), name)));
            if claims.is_empty() {
                self.path_claims.remove(path);
            }
        }
    }

    /// Returns whether the Ingestor is the oldest of those that want the same endpoint path.
    pub(super) fn owns_its_path(&self, name: &Name) -> bool {
        let claim = self.entries.get(name).and_then(Entry::wanted_path);
        let claims = claim.and_then(|path| self.path_claims.get(&path));
        claims
            .and_then(BTreeSet::first)
            .is_some_and(|(_, owner)| *owner == name.1)
    }
}
