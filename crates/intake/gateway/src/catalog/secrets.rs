//! Tracks the Secrets, `ConfigMap`s and URLs that Ingestors reference, and decides which to watch. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use verify::SecretBytes;

/// Kind of object that holds keys to verify requests with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeySource {
    #[default]
    Secret,
    ConfigMap,
    /// The gateway fetches the keys from a URL. Fields for the name of a Secret or `ConfigMap` then hold the URL.
    Url,
}

impl KeySource {
    pub const ALL: [Self; 3] = [Self::Secret, Self::ConfigMap, Self::Url];
}

/// Result of reading a Secret, a `ConfigMap` or a URL.
#[derive(Clone, Debug)]
pub enum SecretRead {
    /// Decoded values of the object. They are wiped from memory when their last user drops them.
    Values(BTreeMap<String, SecretBytes>),
    /// The API server says that no object has this name.
    Missing,
    /// The gateway has no right to read the object.
    Forbidden,
    /// The URL gives no keys, for the reason in this text.
    Away(String),
}

/// Identifies a watch of one Secret, `ConfigMap` or URL, or of all Secrets or `ConfigMap`s in a namespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatchKey {
    pub kind: KeySource,
    pub namespace: String,
    /// Name of the watched object. `None`: the whole namespace is watched, and only referenced objects are kept.
    pub name: Option<String>,
}

/// Maximum number of Secrets per namespace that are watched one by one, which reads no other Secret and works with
/// `resourceNames` in a role. For more, one watch of the whole namespace costs the API server less.
const MAX_NAMED_WATCHES: usize = 8;

/// Secrets, `ConfigMap`s or URLs that Ingestors reference, and the tasks that watch them or fetch them regularly.
#[derive(Debug, Default)]
pub struct References {
    kind: KeySource,
    /// Names of the Ingestors that reference each Secret, by namespace and Secret.
    secrets_by_namespace: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    /// Namespaces in which the gateway may watch Secrets only by name.
    by_name_only: BTreeSet<String>,
    /// True if that holds for all namespaces.
    is_always_by_name: bool,
    /// Watches that must run now, so that the gateway learns of changes of all referenced Secrets.
    watches: BTreeSet<WatchKey>,
    /// Watches that have become necessary or superfluous since the last [`References::take_watch_changes`].
    changed_watches: BTreeSet<WatchKey>,
}

impl References {
    /// Creates an empty index of which Ingestors reference which Secrets, `ConfigMap`s or URLs (by `kind`).
    #[must_use]
    pub fn new(kind: KeySource) -> Self {
        Self {
            kind,
            // URLs can't be watched as a group, so each has its own task.
            is_always_by_name: kind == KeySource::Url,
            ..Self::default()
        }
    }

    /// Gives each Secret a watch of its own, however many there are. No reference may have been added yet.
    pub(crate) const fn always_by_name(&mut self) {
        self.is_always_by_name = true;
    }

    /// Records that an Ingestor references a Secret of its namespace.
    pub fn add(&mut self, namespace: &str, secret: &str, ingestor: &str) {
        let secrets = self
            .secrets_by_namespace
            .entry(namespace.to_owned())
            .or_default();
        if let Some(users) = secrets.get_mut(secret) {
            users.insert(ingestor.to_owned());
            return;
        }
        let users = BTreeSet::from([ingestor.to_owned()]);
        secrets.insert(secret.to_owned(), users);
        let old_count = secrets.len() - 1;
        self.update_watches(namespace, secret, old_count);
    }

    /// Removes an Ingestor's reference to a Secret. Returns true if nobody references the Secret any more.
    pub fn remove(&mut self, namespace: &str, secret: &str, ingestor: &str) -> bool {
        let Some(secrets) = self.secrets_by_namespace.get_mut(namespace) else {
            return true;
        };
        let Some(users) = secrets.get_mut(secret) else {
            return true;
        };
        users.remove(ingestor);
        if !users.is_empty() {
            return false;
        }
        secrets.remove(secret);
        let old_count = secrets.len() + 1;
        self.update_watches(namespace, secret, old_count);
        if self
            .secrets_by_namespace
            .get(namespace)
            .is_some_and(BTreeMap::is_empty)
        {
            self.secrets_by_namespace.remove(namespace);
        }
        true
    }

    /// Updates the watches of Secrets after a Secret got its first reference or lost its last one. Either only its
    /// own watch comes or goes, or the namespace switches between one watch for each Secret and one watch for all.
    fn update_watches(&mut self, namespace: &str, secret: &str, old_count: usize) {
        let count = self
            .secrets_by_namespace
            .get(namespace)
            .map_or(0, BTreeMap::len);
        let by_name = self.is_watched_by_name(namespace, count);
        if by_name != self.is_watched_by_name(namespace, old_count) {
            self.replace_watches(namespace, by_name);
        } else if by_name {
            self.set_watch_needed(self.watch_key(namespace, Some(secret)), count > old_count);
        }
    }

    /// Replaces the watch of all Secrets in a namespace by one watch per referenced Secret, or the reverse.
    fn replace_watches(&mut self, namespace: &str, by_name: bool) {
        let watches_from = self.watches.range(self.watch_key(namespace, None)..);
        let old_watches = watches_from.take_while(|key| key.namespace == namespace);
        for key in old_watches.cloned().collect::<Vec<_>>() {
            self.set_watch_needed(key, false);
        }
        if by_name {
            for name in self.of_namespace(namespace).cloned().collect::<Vec<_>>() {
                self.set_watch_needed(self.watch_key(namespace, Some(&name)), true);
            }
        } else {
            self.set_watch_needed(self.watch_key(namespace, None), true);
        }
    }

    fn watch_key(&self, namespace: &str, name: Option<&str>) -> WatchKey {
        WatchKey {
            kind: self.kind,
            namespace: namespace.to_owned(),
            name: name.map(str::to_owned),
        }
    }

    /// Adds or removes a watch of referenced Secrets, and queues a change for [`References::take_watch_changes`].
    fn set_watch_needed(&mut self, key: WatchKey, needed: bool) {
        let changed = if needed {
            self.watches.insert(key.clone())
        } else {
            self.watches.remove(&key)
        };
        if changed {
            self.changed_watches.insert(key);
        }
    }

    /// Returns the names of the Ingestors that reference a Secret.
    pub fn users(&self, namespace: &str, secret: &str) -> impl Iterator<Item = &String> {
        let secrets = self.secrets_by_namespace.get(namespace);
        let users = secrets.and_then(|secrets| secrets.get(secret));
        users.into_iter().flatten()
    }

    /// Returns the names of the referenced Secrets in a namespace.
    pub fn of_namespace(&self, namespace: &str) -> impl Iterator<Item = &String> {
        let secrets = self.secrets_by_namespace.get(namespace);
        secrets.into_iter().flat_map(BTreeMap::keys)
    }

    /// Records that the gateway may not watch all Secrets of the namespace, so that each Secret is watched by name.
    pub fn only_by_name(&mut self, namespace: &str) {
        if self.by_name_only.insert(namespace.to_owned()) {
            self.replace_watches(namespace, true);
        }
    }

    /// Returns which watch covers a Secret: its own, or that of its whole namespace if many are referenced there.
    #[must_use]
    pub fn watch_of(&self, namespace: &str, secret: &str) -> WatchKey {
        let secret_count = self
            .secrets_by_namespace
            .get(namespace)
            .map_or(0, BTreeMap::len);
        let by_name = self.is_watched_by_name(namespace, secret_count);
        self.watch_key(namespace, by_name.then_some(secret))
    }

    /// Returns whether each Secret of a namespace has a watch of its own if `count` Secrets are referenced.
    fn is_watched_by_name(&self, namespace: &str, count: usize) -> bool {
        count <= MAX_NAMED_WATCHES
            || self.is_always_by_name
            || self.by_name_only.contains(namespace)
    }

    /// Returns the watches of Secrets that are needed at present.
    #[must_use]
    pub const fn watches(&self) -> &BTreeSet<WatchKey> {
        &self.watches
    }

    /// Returns the watches whose need may have changed since the last call, each with whether it is needed now.
    pub fn take_watch_changes(&mut self) -> BTreeMap<WatchKey, bool> {
        let changed = std::mem::take(&mut self.changed_watches).into_iter();
        let with_need = |key: WatchKey| (key.clone(), self.watches.contains(&key));
        changed.map(with_need).collect()
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;

    /// Returns the watches of Secrets that are needed, computed from all references from scratch.
    fn all_watches(references: &References) -> BTreeSet<WatchKey> {
        let mut watches = BTreeSet::new();
        for (namespace, secrets) in &references.secrets_by_namespace {
            let key =
                |name: Option<&String>| references.watch_key(namespace, name.map(String::as_str));
            if references.is_watched_by_name(namespace, secrets.len()) {
                watches.extend(secrets.keys().map(|name| key(Some(name))));
            } else {
                watches.insert(key(None));
            }
        }
        watches
    }

    #[test]
    fn incremental_watches_equal_recomputed_ones() {
        let mut random = StdRng::seed_from_u64(13);
        let mut references = References::default();
        let mut running = BTreeSet::new();
        for step in 0..20_000 {
            let mut some = |most: u32| random.random_range(0..most).to_string();
            let (namespace, secret, ingestor) = (some(4), some(16), some(3));
            // Now more come, now more go, so that each namespace passes the limit both ways.
            let adds = random.random_ratio(if step / 500 % 2 == 0 { 4 } else { 1 }, 5);
            if adds {
                references.add(&namespace, &secret, &ingestor);
            } else {
                references.remove(&namespace, &secret, &ingestor);
            }
            if step == 15_000 {
                references.only_by_name(&namespace);
            }
            let all = all_watches(&references);
            assert_eq!(*references.watches(), all);
            if step % 5 == 0 {
                for (key, needed) in references.take_watch_changes() {
                    if needed {
                        running.insert(key);
                    } else {
                        running.remove(&key);
                    }
                }
                assert_eq!(running, all);
            }
        }
    }

    #[test]
    fn many_secrets_share_a_namespace_watch() {
        let mut references = References::default();
        for n in 0..MAX_NAMED_WATCHES {
            references.add("team", &format!("secret-{n}"), "ingestor");
        }
        assert_eq!(references.watches().len(), MAX_NAMED_WATCHES);
        references.add("team", "one-more", "ingestor");
        let whole = references.watch_key("team", None);
        assert_eq!(*references.watches(), BTreeSet::from([whole]));
        references.only_by_name("team");
        assert_eq!(references.watches().len(), MAX_NAMED_WATCHES + 1);
    }

    #[test]
    fn each_url_has_its_own_watch() {
        let mut references = References::new(KeySource::Url);
        for n in 0..3 * MAX_NAMED_WATCHES {
            references.add("team", &format!("https://{n}.example.test"), "ingestor");
        }
        assert_eq!(references.watches().len(), 3 * MAX_NAMED_WATCHES);
    }

    #[test]
    fn watch_ends_with_last_reference() {
        let mut references = References::default();
        references.add("team", "s", "a");
        references.add("team", "s", "b");
        assert!(!references.remove("team", "s", "a"));
        assert_eq!(references.users("team", "s").collect::<Vec<_>>(), ["b"]);
        assert!(references.remove("team", "s", "b"));
        assert!(references.watches().is_empty());
    }

    #[test]
    fn by_name_no_number_of_secrets_makes_a_watch_of_all() {
        let mut references = References::new(KeySource::Secret);
        references.always_by_name();
        for number in 0..100 {
            references.add("team", &number.to_string(), "hook");
        }
        let watches = references.take_watch_changes();
        assert_eq!(watches.len(), 100);
        assert!(watches.keys().all(|watch| watch.name.is_some()));
    }
}
