//! Caches the Secrets, `ConfigMap`s and URLs with the verification keys that Ingestors reference.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Catalog, Name};
use crate::catalog::secrets::{KeySource, References, SecretRead, WatchKey};

/// Takes the place of an Ingestor's name in the references of Destinations. No object has it.
const DESTINATIONS: &str = ".destinations";

impl Catalog {
    /// Sets whether each Secret and `ConfigMap` gets a watch of its own, however many a namespace has.
    pub(crate) fn with_watches_by_name(mut self, is_by_name: bool) -> Self {
        for cache in self.key_objects.0.iter_mut().filter(|_| is_by_name) {
            cache.references.always_by_name();
        }
        self
    }

    /// Has the watches of keys cover the Secrets of Destinations too. Often an Ingestor uses the same one.
    pub(crate) fn replace_destination_secrets(
        &mut self,
        before: &BTreeSet<Name>,
        after: &BTreeSet<Name>,
    ) {
        let secrets = self.key_objects.get_mut(KeySource::Secret);
        for name in after.difference(before) {
            secrets.add_reference(name.clone(), DESTINATIONS);
        }
        for name in before.difference(after) {
            secrets.remove_reference(name.clone(), DESTINATIONS);
        }
    }
}

/// Cached verification keys of one kind of source: Secrets, `ConfigMap`s or URLs.
#[derive(Debug)]
pub(super) struct KeyCache {
    pub(super) references: References,
    pub(super) contents: HashMap<Name, SecretRead>,
    /// Objects that Ingestors reference and that haven't been read yet.
    pub(super) not_yet_read: BTreeSet<Name>,
    /// Objects that an Ingestor has begun or ceased to reference since [`KeyCache::prune_and_take_unread`].
    changed_references: BTreeSet<Name>,
}

/// Secrets, `ConfigMap`s and URLs with the keys that verify senders' requests, separately for each of these kinds.
#[derive(Debug)]
pub(super) struct KeyCaches(pub(super) [KeyCache; 3]);

impl Default for KeyCaches {
    fn default() -> Self {
        Self(KeySource::ALL.map(KeyCache::new))
    }
}

impl KeyCaches {
    /// Returns the cached verification keys of one kind of source.
    pub(super) const fn get(&self, kind: KeySource) -> &KeyCache {
        let [secrets, config_maps, urls] = &self.0;
        match kind {
            KeySource::Secret => secrets,
            KeySource::ConfigMap => config_maps,
            KeySource::Url => urls,
        }
    }

    pub(super) const fn get_mut(&mut self, kind: KeySource) -> &mut KeyCache {
        let [secrets, config_maps, urls] = &mut self.0;
        match kind {
            KeySource::Secret => secrets,
            KeySource::ConfigMap => config_maps,
            KeySource::Url => urls,
        }
    }
}

impl KeyCache {
    /// Creates an empty cache for the Secrets, `ConfigMap`s or URLs (by `kind`) that hold verification keys.
    fn new(kind: KeySource) -> Self {
        Self {
            references: References::new(kind),
            contents: HashMap::new(),
            not_yet_read: BTreeSet::new(),
            changed_references: BTreeSet::new(),
        }
    }

    /// Records that an Ingestor takes verification keys from this Secret, `ConfigMap` or URL.
    pub(super) fn add_reference(&mut self, object: Name, ingestor: &str) {
        let (namespace, name) = &object;
        self.references.add(namespace, name, ingestor);
        if !self.contents.contains_key(&object) {
            self.not_yet_read.insert(object.clone());
        }
        self.changed_references.insert(object);
    }

    /// Records that an Ingestor no longer takes verification keys from this Secret, `ConfigMap` or URL.
    pub(super) fn remove_reference(&mut self, object: Name, ingestor: &str) {
        let (namespace, name) = &object;
        let was_last_reference = self.references.remove(namespace, name, ingestor);
        if was_last_reference {
            self.not_yet_read.remove(&object);
        }
        self.changed_references.insert(object);
    }

    /// Returns whether a watch is for one object whose values are cached.
    pub(super) fn has_values(&self, watch: &WatchKey) -> bool {
        let name = watch.name.clone().map(|it| (watch.namespace.clone(), it));
        let content = name.and_then(|name| self.contents.get(&name));
        matches!(content, Some(SecretRead::Values(_)))
    }

    fn is_referenced(&self, (namespace, name): &Name) -> bool {
        self.references.users(namespace, name).next().is_some()
    }

    /// Caches the keys in a Secret, `ConfigMap` or URL if Ingestors reference it. Returns the names of these Ingestors.
    pub(super) fn put(&mut self, name: Name, content: SecretRead) -> Vec<Name> {
        let (namespace, object) = &name;
        let ingestors = self.references.users(namespace, object).cloned();
        let ingestors: Vec<_> = ingestors
            .map(|ingestor| (namespace.clone(), ingestor))
            .collect();
        if ingestors.is_empty() {
            // Nobody references the object. A stale value must not remain for an Ingestor that references it again.
            self.contents.remove(&name);
            return ingestors;
        }
        self.not_yet_read.remove(&name);
        self.contents.insert(name, content);
        ingestors
    }

    /// Replaces the cached Secrets or `ConfigMap`s of a namespace by a full list from the API server. A referenced
    /// object that isn't listed is cached as missing. Returns the (namespace, name) of each referencing Ingestor.
    pub(super) fn replace_namespace(
        &mut self,
        namespace: &str,
        mut listed: BTreeMap<String, SecretRead>,
    ) -> Vec<Name> {
        // Evicts objects that just lost their last reference, so that a later reference can't find outdated keys.
        for name @ (object_namespace, _) in &self.changed_references {
            if object_namespace == namespace && !self.is_referenced(name) {
                self.contents.remove(name);
            }
        }
        let names: Vec<_> = self.references.of_namespace(namespace).cloned().collect();
        let mut ingestors = Vec::new();
        for name in names {
            let read = listed.remove(&name).unwrap_or(SecretRead::Missing);
            ingestors.extend(self.put((namespace.to_owned(), name), read));
        }
        ingestors
    }

    /// Handles a 403 for a watch of Secrets or `ConfigMap`s. A watch with a `name` marks that object as forbidden, and
    /// returns its Ingestors. A watch of a whole namespace is replaced by one watch per object (`only_by_name`).
    pub(super) fn record_forbidden(&mut self, watch: WatchKey) -> Vec<Name> {
        if let Some(object) = watch.name {
            self.put((watch.namespace, object), SecretRead::Forbidden)
        } else {
            self.references.only_by_name(&watch.namespace);
            Vec::new()
        }
    }

    /// Drops the objects that no Ingestor references any more. Returns those that are newly referenced and unread.
    pub(super) fn prune_and_take_unread(&mut self) -> BTreeSet<Name> {
        let mut unread = BTreeSet::new();
        for name in std::mem::take(&mut self.changed_references) {
            if !self.is_referenced(&name) {
                self.contents.remove(&name);
            } else if !self.contents.contains_key(&name) {
                unread.insert(name);
            }
        }
        unread
    }
}
