//! Caches the current Ingestors and namespaces, from the events of their watches. It does no I/O.

mod index;
mod namespaces;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use kube::{core::DeserializeGuard, runtime::watcher::Event};
use parking_lot::RwLock;
use tokio::sync::watch;
use tracing::warn;

use self::index::{IngestorIndex, Name};
pub use self::namespaces::Namespaces;
use api::{Ingestor, condition::ConditionType, paths::Owner};
use base::{Bucket, IngestorUid};
use journal::changes::{ChangeSet, Cursor};

/// Cache of the Ingestors that the watch has shown. Readers never wait for the watch.
#[derive(Debug, Default)]
pub struct Ingestors {
    cache: RwLock<Cache>,
    version: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Cache {
    index: IngestorIndex,
    /// Ingestors of a list that is being received. They replace the known ones when the list is complete.
    listing: Option<BTreeMap<IngestorUid, Arc<Ingestor>>>,
    is_complete: bool,
    destination_watchers: HashMap<Name, watch::Sender<()>>,
}

impl Ingestors {
    /// Applies an event of the watch of Ingestors. Returns the Ingestors that were deleted.
    ///
    /// An object that can't be read (written by another release) doesn't stop the watch: its last version stays.
    pub fn apply(&self, event: Event<DeserializeGuard<Ingestor>>) -> Vec<IngestorUid> {
        let mut cache = self.cache.write();
        let deleted = cache.apply(event);
        for destination in std::mem::take(&mut cache.index.changed_destinations) {
            if let Some(watcher) = cache.destination_watchers.get(&destination) {
                watcher.send_replace(());
            }
        }
        drop(cache);
        self.version.send_modify(|version| *version += 1);
        deleted
    }

    #[must_use]
    pub fn get(&self, uid: &IngestorUid) -> Option<Arc<Ingestor>> {
        self.cache.read().index.by_uid.get(uid).cloned()
    }

    /// Returns the Ingestor that owns the URL path for which `ingestor` asks, if that is another one.
    #[must_use]
    pub fn conflict(&self, ingestor: &Ingestor) -> Option<Owner> {
        self.cache.read().index.paths.conflict(ingestor).cloned()
    }

    /// Returns the next cursor, and the Ingestors that were changed, deleted or lost their URL path since `cursor`.
    #[must_use]
    pub fn since(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        self.cache.write().index.changes.since(cursor)
    }

    /// Returns all Ingestors in order of UID. It copies them, so call it rarely.
    #[must_use]
    pub fn all(&self) -> Vec<(IngestorUid, Arc<Ingestor>)> {
        let cache = self.cache.read();
        let pairs = cache.index.by_uid.iter();
        pairs
            .map(|(uid, it)| (uid.clone(), Arc::clone(it)))
            .collect()
    }

    /// Returns the Ingestors of one namespace, in order of name.
    #[must_use]
    pub fn in_namespace(&self, namespace: &str) -> Vec<Arc<Ingestor>> {
        self.cache
            .read()
            .index
            .in_namespace(namespace)
            .cloned()
            .collect()
    }

    /// Returns the Ingestors that name a Destination in their spec or in their status.
    pub(crate) fn of_destination(&self, namespace: &str, name: &str) -> Vec<Arc<Ingestor>> {
        let index = &self.cache.read().index;
        let related = index.of_destination(namespace, name);
        related
            .filter(|it| it.metadata.namespace.as_deref() == Some(namespace))
            .cloned()
            .collect()
    }

    /// Returns a receiver that notices changes of the Ingestors that name a Destination or subscribe to it.
    pub(crate) fn changes_of_destination(
        &self,
        namespace: &str,
        name: &str,
    ) -> watch::Receiver<()> {
        let watchers = &mut self.cache.write().destination_watchers;
        watchers.retain(|_, watcher| !watcher.is_closed());
        let destination = (Some(namespace.to_owned()), Some(name.to_owned()));
        watchers.entry(destination).or_default().subscribe()
    }

    /// Returns whether each subscriber of a Destination is `Ready`, by `namespace/name`.
    pub(crate) fn subscribers(&self, namespace: &str, name: &str) -> BTreeMap<String, bool> {
        let describe = |ingestor: &Arc<Ingestor>| {
            let (source, meta) = (
                ingestor.spec.source.subscription.as_ref()?,
                &ingestor.metadata,
            );
            let mut conditions = ingestor.status.as_ref()?.conditions.iter();
            let ready = conditions.find(|it| it.type_ == ConditionType::Ready.as_str())?;
            let is_current = ready.observed_generation == meta.generation;
            let is_own = source.namespace == namespace && source.destination == name;
            let title = format!("{}/{}", meta.namespace.as_ref()?, meta.name.as_ref()?);
            is_own.then_some((title, is_current && ready.status == "True"))
        };
        let index = &self.cache.read().index;
        index
            .of_destination(namespace, name)
            .filter_map(describe)
            .collect()
    }

    /// Returns the Ingestors that belong to some buckets, bucket by bucket.
    #[must_use]
    pub fn of_buckets(&self, buckets: &BTreeSet<Bucket>) -> Vec<IngestorUid> {
        let index = &self.cache.read().index;
        let uids = buckets.iter().filter_map(|it| index.by_bucket.get(it));
        uids.flatten().cloned().collect()
    }

    /// Returns the number of Ingestors in each bucket that has any.
    #[must_use]
    pub fn by_bucket(&self) -> BTreeMap<Bucket, u32> {
        let count = |uids: &BTreeSet<_>| u32::try_from(uids.len()).unwrap_or(u32::MAX);
        let cache = self.cache.read();
        let buckets = cache.index.by_bucket.iter();
        buckets.map(|(id, uids)| (*id, count(uids))).collect()
    }

    /// Returns whether the first list of Ingestors was received completely.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.cache.read().is_complete
    }

    /// Returns a receiver that notices every event of the watch. [`Ingestors::since`] says what has changed.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }
}

impl Cache {
    /// Applies an event of the watch. Returns the Ingestors that were deleted.
    fn apply(&mut self, event: Event<DeserializeGuard<Ingestor>>) -> Vec<IngestorUid> {
        match event {
            Event::Init => {
                self.listing = Some(BTreeMap::new());
                Vec::new()
            }
            Event::InitApply(object) => {
                self.put(object);
                Vec::new()
            }
            Event::InitDone => self.finish_list(),
            Event::Apply(object) => self.put(object).into_iter().collect(),
            Event::Delete(object) => {
                let uid = match object.0 {
                    Ok(ingestor) => ingestor.metadata.uid,
                    Err(invalid) => invalid.metadata.uid,
                };
                let Some(uid) = uid else { return Vec::new() };
                let uid = IngestorUid(uid.into());
                self.index.remove(&uid);
                vec![uid]
            }
        }
    }

    /// Stores an Ingestor (during a relist, in the pending list). Returns the UID of a replaced one of the same name.
    fn put(&mut self, object: DeserializeGuard<Ingestor>) -> Option<IngestorUid> {
        match object.0 {
            Ok(ingestor) => {
                let uid = IngestorUid(ingestor.metadata.uid.as_deref()?.into());
                let ingestor = Arc::new(ingestor);
                if let Some(listing) = &mut self.listing {
                    listing.insert(uid, ingestor);
                    None
                } else {
                    self.index.put(uid, ingestor)
                }
            }
            Err(invalid) => {
                let (namespace, name) = (invalid.metadata.namespace, invalid.metadata.name);
                warn!(?namespace, ?name, error = %invalid.error, "ingestor can't be read; the last known version stays in force");
                let uid = IngestorUid(invalid.metadata.uid?.into());
                if let Some(listing) = &mut self.listing
                    && let Some(before) = self.index.by_uid.get(&uid)
                {
                    listing.insert(uid, Arc::clone(before));
                }
                None
            }
        }
    }

    /// Replaces the cached Ingestors when a relist of the watch is complete. Returns the UIDs of deleted Ingestors.
    fn finish_list(&mut self) -> Vec<IngestorUid> {
        self.is_complete = true;
        let Some(listing) = self.listing.take() else {
            return Vec::new();
        };
        let mut deleted: Vec<_> = self.index.by_uid.keys().cloned().collect();
        deleted.retain(|uid| !listing.contains_key(uid));
        for uid in &deleted {
            self.index.remove(uid);
        }
        for (uid, ingestor) in listing {
            let displaced_namesake = self.index.put(uid, ingestor);
            deleted.extend(displaced_namesake);
        }
        deleted
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn object(name: &str, uid: &str, severity: &Value) -> DeserializeGuard<Ingestor> {
        serde_json::from_value(json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
            "metadata": { "name": name, "namespace": "team", "uid": uid },
            "spec": {
                "source": {},
                "normalize": {
                    "category": { "value": "security" }, "severity": severity,
                    "eventType": { "value": "x" },
                },
            },
        }))
        .unwrap()
    }

    fn good(name: &str, uid: &str) -> DeserializeGuard<Ingestor> {
        object(name, uid, &json!({ "value": "low" }))
    }

    fn uids(of: &[&str]) -> Vec<IngestorUid> {
        of.iter().map(|uid| IngestorUid((*uid).into())).collect()
    }

    fn list(ingestors: &Ingestors, objects: Vec<DeserializeGuard<Ingestor>>) -> Vec<IngestorUid> {
        ingestors.apply(Event::Init);
        for object in objects {
            assert!(ingestors.apply(Event::InitApply(object)).is_empty());
        }
        ingestors.apply(Event::InitDone)
    }

    #[test]
    fn relist_drops_ingestors_when_complete() {
        let ingestors = Ingestors::default();
        assert!(!ingestors.is_complete());
        assert!(list(&ingestors, vec![good("a", "1"), good("b", "2")]).is_empty());
        ingestors.apply(Event::Init);
        assert!(ingestors.get(&IngestorUid("2".into())).is_some());
        ingestors.apply(Event::InitApply(good("a", "1")));
        assert_eq!(ingestors.apply(Event::InitDone), uids(&["2"]));
        assert_eq!(ingestors.all().len(), 1);
    }

    #[test]
    fn unreadable_update_keeps_last_version() {
        let ingestors = Ingestors::default();
        list(&ingestors, vec![good("a", "1")]);
        let strange = || object("a", "1", &json!(7));
        assert!(strange().0.is_err());
        assert!(ingestors.apply(Event::Apply(strange())).is_empty());
        assert!(list(&ingestors, vec![strange()]).is_empty());
        assert!(ingestors.get(&IngestorUid("1".into())).is_some());
    }

    #[test]
    fn recreated_ingestor_replaces_the_old_one() {
        let ingestors = Ingestors::default();
        list(&ingestors, vec![good("a", "1")]);
        assert_eq!(ingestors.apply(Event::Apply(good("a", "2"))), uids(&["1"]));
        assert_eq!(ingestors.apply(Event::Delete(good("a", "2"))), uids(&["2"]));
        assert!(ingestors.all().is_empty());
    }

    #[test]
    fn a_change_wakes_only_the_destinations_of_its_ingestor() {
        let sending_to = |destination: &str| {
            let mut ingestor = good("a", "1").0.unwrap();
            ingestor.spec.output.destinations =
                serde_json::from_value(json!([{ "name": destination }])).unwrap();
            DeserializeGuard(Ok(ingestor))
        };
        let ingestors = Ingestors::default();
        let mut watchers =
            ["billing", "audit"].map(|name| ingestors.changes_of_destination("team", name));
        for (event, expected) in [
            (Event::Apply(sending_to("billing")), [true, false]),
            (Event::Apply(sending_to("billing")), [true, false]),
            (Event::Apply(good("b", "2")), [false, false]),
            (Event::Apply(sending_to("audit")), [true, true]),
            (Event::Delete(sending_to("audit")), [false, true]),
        ] {
            ingestors.apply(event);
            let woken = watchers
                .each_mut()
                .map(|it| it.borrow_and_update().has_changed());
            assert_eq!(woken, expected);
        }
    }
}
