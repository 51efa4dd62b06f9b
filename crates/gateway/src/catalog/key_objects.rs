//! Keeps the objects with keys that Ingestors reference (Secrets, `ConfigMap`s and URLs), as far as the gateway has
//! read them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::Name;
use crate::secrets::{KeySource, References, SecretRead, WatchKey};

/// Objects of one kind, such as Secrets, that hold keys.
#[derive(Debug)]
pub(super) struct KeyObjects {
    pub(super) references: References,
    pub(super) contents: HashMap<Name, SecretRead>,
    /// Objects that Ingestors reference and that haven't been read yet.
    pub(super) unread: BTreeSet<Name>,
    /// Objects that an Ingestor has begun or ceased to reference since [`KeyObjects::prune_and_take_unread`].
    changed_references: BTreeSet<Name>,
}

/// Secrets, `ConfigMap`s and URLs with the keys that verify senders' requests, separately for each of these kinds.
#[derive(Debug)]
pub(super) struct AllKeyObjects(pub(super) [KeyObjects; 3]);

impl Default for AllKeyObjects {
    fn default() -> Self {
        Self(KeySource::ALL.map(KeyObjects::new))
    }
}

impl AllKeyObjects {
    pub(super) const fn get(&self, kind: KeySource) -> &KeyObjects {
        let [secrets, config_maps, urls] = &self.0;
        match kind {
            KeySource::Secret => secrets,
            KeySource::ConfigMap => config_maps,
            KeySource::Url => urls,
        }
    }

    pub(super) const fn get_mut(&mut self, kind: KeySource) -> &mut KeyObjects {
        let [secrets, config_maps, urls] = &mut self.0;
        match kind {
            KeySource::Secret => secrets,
            KeySource::ConfigMap => config_maps,
            KeySource::Url => urls,
        }
    }
}

impl KeyObjects {
    fn new(kind: KeySource) -> Self {
        Self {
            references: References::new(kind),
            contents: HashMap::new(),
            unread: BTreeSet::new(),
            changed_references: BTreeSet::new(),
        }
    }

    pub(super) fn add_reference(&mut self, object: Name, ingestor: &str) {
        self.references.add(&object.0, &object.1, ingestor);
        if !self.contents.contains_key(&object) {
            self.unread.insert(object.clone());
        }
        self.changed_references.insert(object);
    }

    pub(super) fn remove_reference(&mut self, object: Name, ingestor: &str) {
        if self.references.remove(&object.0, &object.1, ingestor) {
            self.unread.remove(&object);
        }
        self.changed_references.insert(object);
    }

    fn is_referenced(&self, (namespace, name): &Name) -> bool {
        self.references.users(namespace, name).next().is_some()
    }

    /// Stores the content of an object, if Ingestors reference it. Returns these Ingestors.
    pub(super) fn put(&mut self, name: Name, content: SecretRead) -> Vec<Name> {
        let (namespace, object) = &name;
        let users = self.references.users(namespace, object).cloned();
        let users: Vec<_> = users.map(|user| (namespace.clone(), user)).collect();
        if users.is_empty() {
            // Nobody references the object. A stale value must not remain for an Ingestor that references it again.
            self.contents.remove(&name);
            return users;
        }
        self.unread.remove(&name);
        self.contents.insert(name, content);
        users
    }

    /// Stores the content of all objects with keys in a namespace, such as its Secrets, and returns the Ingestors
    /// that reference them. Objects that are absent from the list don't exist.
    pub(super) fn list(
        &mut self,
        namespace: &str,
        mut listed: BTreeMap<String, SecretRead>,
    ) -> Vec<Name> {
        // Stale values of unreferenced objects must not remain for an Ingestor that references them again.
        for name @ (object_namespace, _) in &self.changed_references {
            if object_namespace == namespace && !self.is_referenced(name) {
                self.contents.remove(name);
            }
        }
        let names = self.references.of_namespace(namespace);
        let names: Vec<_> = names.cloned().collect();
        let users = names.into_iter().flat_map(|name| {
            let read = listed.remove(&name).unwrap_or(SecretRead::Missing);
            self.put((namespace.to_owned(), name), read)
        });
        users.collect()
    }

    /// Records that the API server refuses a watch of Secrets or `ConfigMap`s, and returns the Ingestors that lack an
    /// object because of it. A refused watch of a whole namespace is replaced by watches of single objects.
    pub(super) fn record_forbidden(&mut self, key: WatchKey) -> Vec<Name> {
        if let Some(object) = key.name {
            self.put((key.namespace, object), SecretRead::Forbidden)
        } else {
            self.references.only_by_name(&key.namespace);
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
