//! Reads each Destination, Namespace and Secret once for all queues, and again when a watch says that it has changed.
//!
//! The gateway's control loop watches Namespaces and Secrets anyway, and reports their changes here.

mod destinations;
mod listing;
mod probe;
mod services;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use k8s_openapi::api::core::v1::{Namespace, Secret, Service};
use kube::{Client, Resource, api::ObjectMeta};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

pub(super) use self::destinations::watch_destinations;
pub use self::probe::{DestinationProbe, NamespaceProbe};
pub(super) use self::services::watch_services;
use crate::target::{RELOAD_EVERY, own_service::ServiceWatch};
use api::{Destination, destination::Subscribers};
use base::{QueueId, time::Clock};
use ops::kube::{call, failure::Failure};

/// Time for which a failed read answers for all queues.
const FAILURE_SHARED_FOR: Duration = Duration::from_secs(2);

/// A 403 answers for a tenth of the time for which the object has been forbidden, and at most for this long. Each
/// refused read is a line in the cluster's audit log.
const MAX_REFUSAL_SHARED_FOR: Duration = Duration::from_secs(30);

/// Longest wait for a Service that was read before. The first event after a pause waits as long.
const SERVICE_REREAD_TIMEOUT: Duration = Duration::from_secs(2);

/// Namespace and name of an object. The first is empty for a Namespace.
pub type ObjectName = (String, String);

/// The objects that forward queues use. Each is kept while a queue does.
#[derive(Default)]
pub struct ObjectCache {
    destinations: Slots<Destination>,
    namespaces: Slots<Namespace>,
    secrets: Slots<Secret>,
    services: Slots<Service>,
    /// The namespaces whose Destinations a watch covers. `None` stands for all.
    watched_scopes: Mutex<BTreeSet<Option<String>>>,
    /// The same for Services, but only while the watch has had no error.
    service_scopes: Arc<Mutex<BTreeSet<Option<String>>>>,
    secrets_to_watch: watch::Sender<BTreeSet<ObjectName>>,
    first_uses: Mutex<HashMap<QueueId, Weak<Instant>>>,
    /// Held during a list of Destinations.
    list_turn: tokio::sync::Mutex<()>,
    /// Number of pages that all such lists have got. While it rises, waiting for a list is worthwhile.
    listed_pages: AtomicU64,
}

struct Slots<K>(Mutex<BTreeMap<ObjectName, Weak<Slot<K>>>>);

struct Slot<K> {
    /// Number of changes that watches have reported.
    changes: AtomicU64,
    /// Set only for Services: `changes` after the last deletion.
    changes_at_deletion: AtomicU64,
    /// Set only for Destinations: `changes` before the last list.
    changes_at_list: Mutex<Option<u64>>,
    /// Held during a read, so that others wait for it instead of reading too.
    read_turn: tokio::sync::Mutex<()>,
    /// `None` during a read that replaces an outdated one.
    last: Mutex<Option<Reading<K>>>,
    /// Set only for Services. Their watch counts only while it works, so this serves while the API server fails.
    last_answer: Mutex<Option<Reading<K>>>,
}

#[derive(Clone)]
struct Reading<K> {
    result: Result<Arc<K>, Failure>,
    changes_before: u64,
    began_at: Instant,
    ended_at: Instant,
    /// Time of the first in an unbroken series of 403s that ends with this reading.
    forbidden_since: Option<Instant>,
}

/// Returns whether the API server says that an object doesn't exist. A 404 that names no resource only says that the
/// server doesn't serve the kind, as while it starts.
pub(super) fn is_absent(failure: &Failure) -> bool {
    failure.cause.is_object_missing()
}

impl<K> Reading<K> {
    /// Returns whether the API server has shown the object, or said that there is none.
    fn is_answer(&self) -> bool {
        self.result.as_ref().err().is_none_or(is_absent)
    }

    fn is_current(&self, changes: u64, is_watched: bool, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.ended_at);
        if !self.is_answer() {
            let forbidden_for = self
                .ended_at
                .saturating_duration_since(self.forbidden_since.unwrap_or(self.ended_at));
            return age < (forbidden_for / 10).clamp(FAILURE_SHARED_FOR, MAX_REFUSAL_SHARED_FOR);
        }
        self.changes_before == changes && (is_watched || age < RELOAD_EVERY)
    }
}

impl<K: Clone> Slot<K> {
    fn usable_reading(
        &self,
        is_watched: bool,
        not_before: Option<Instant>,
        now: Instant,
    ) -> Option<Reading<K>> {
        let is_usable = |last: &Reading<K>| {
            let is_new_enough = !last.is_answer() || Some(last.began_at) >= not_before;
            is_new_enough && last.is_current(self.changes.load(Relaxed), is_watched, now)
        };
        self.last.lock().clone().filter(is_usable)
    }
}

impl<K> Default for Slots<K> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K> Slots<K> {
    fn get_or_add(&self, name: ObjectName) -> Arc<Slot<K>> {
        let mut slots = self.0.lock();
        let known = slots.entry(name).or_default();
        known.upgrade().unwrap_or_else(|| {
            let slot = Arc::new(Slot {
                changes: AtomicU64::new(0),
                changes_at_deletion: AtomicU64::new(0),
                changes_at_list: Mutex::new(None),
                read_turn: tokio::sync::Mutex::default(),
                last: Mutex::new(None),
                last_answer: Mutex::new(None),
            });
            *known = Arc::downgrade(&slot);
            slot
        })
    }

    fn get(&self, name: &ObjectName) -> Option<Arc<Slot<K>>> {
        self.0.lock().get(name)?.upgrade()
    }

    /// Returns the slots that queues use, and forgets the others.
    fn in_use(&self) -> Vec<(ObjectName, Arc<Slot<K>>)> {
        let mut slots = self.0.lock();
        slots.retain(|_, slot| slot.strong_count() > 0);
        let with_name =
            |(name, slot): (&ObjectName, &Weak<_>)| Some((name.clone(), slot.upgrade()?));
        slots.iter().filter_map(with_name).collect()
    }

    /// Records a change of one object of a namespace, or of all.
    fn note_change(&self, namespace: &str, name: Option<&str>) {
        let slots = self.0.lock();
        let from = (namespace.to_owned(), name.unwrap_or_default().to_owned());
        let changed = slots
            .range(from..)
            .take_while(|((its_namespace, its_name), _)| {
                its_namespace == namespace && name.is_none_or(|name| name == its_name)
            });
        for slot in changed.filter_map(|(_, slot)| slot.upgrade()) {
            slot.changes.fetch_add(1, Relaxed);
        }
    }
}

impl fmt::Debug for ObjectCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ObjectCache").finish_non_exhaustive()
    }
}

impl ObjectCache {
    /// Records that a Namespace may have changed. `None`: any may have.
    pub fn note_namespace_change(&self, name: Option<&str>) {
        self.namespaces.note_change("", name);
    }

    /// Records that a Secret may have changed. `None`: any of the namespace may have.
    pub fn note_secret_change(&self, namespace: &str, name: Option<&str>) {
        self.secrets.note_change(namespace, name);
    }

    /// Returns the Secrets whose changes the caller must report, beginning with the first reading of a new watch.
    #[must_use]
    pub fn secrets_to_watch(&self) -> watch::Receiver<BTreeSet<ObjectName>> {
        self.secrets_to_watch.subscribe()
    }

    /// Returns the time since which a queue is open in any journal. Objects that were read later are its own, so an
    /// adopted journal needs no API server for a queue that the local one has too.
    pub(super) fn first_use_by(&self, queue: &QueueId, now: Instant) -> Arc<Instant> {
        let mut first_uses = self.first_uses.lock();
        let known = first_uses.entry(queue.clone()).or_default();
        let first_use = known.upgrade().unwrap_or_else(|| Arc::new(now));
        *known = Arc::downgrade(&first_use);
        first_use
    }

    /// Forgets what no queue uses, and updates the Secrets to watch. A watch of one that can't be read would fail too.
    pub(super) fn sweep(&self) {
        self.first_uses.lock().retain(|_, it| it.strong_count() > 0);
        self.destinations.in_use();
        self.namespaces.in_use();
        self.services.in_use();
        let secrets = self.secrets.in_use();
        self.secrets_to_watch.send_if_modified(|watched| {
            let readable = secrets.into_iter().filter(|(name, slot)| {
                let last = slot.last.lock();
                last.as_ref()
                    .map_or_else(|| watched.contains(name), Reading::is_answer)
            });
            let wanted = readable.map(|(name, _)| name).collect();
            std::mem::replace(watched, wanted) != *watched
        });
    }
}

/// The objects from which a queue's receiver was made, each as a function that tells whether it has changed since.
#[derive(Default)]
pub(super) struct UsedObjects(Vec<Box<dyn Fn() -> bool + Send + Sync>>);

impl UsedObjects {
    pub(super) fn have_changed(&self) -> bool {
        self.0.iter().any(|has_changed| has_changed())
    }
}

/// Reads the objects of one namespace for one lookup.
pub(super) struct ObjectReader<'a> {
    cache: &'a ObjectCache,
    client: &'a Client,
    clock: &'a dyn Clock,
    pub(super) namespace: &'a str,
    /// The namespace that a list of Destinations covers. `None` stands for all.
    list_scope: Option<&'a str>,
    pub(super) used: UsedObjects,
    /// Set once a Service was read.
    pub(super) service_watch: Option<ServiceWatch>,
    /// UID and version of the Destination and of each Secret that was found.
    pub(super) versions: Vec<String>,
    /// Objects that were read before this time may belong to an earlier namespace of the same name.
    pub(super) not_before: Option<Instant>,
    /// When the newest of the objects so far was read.
    newest_read_at: Option<Instant>,
}

impl<'a> ObjectReader<'a> {
    pub(super) fn new(gateway: &'a super::Forwarder, namespace: &'a str) -> Self {
        let mut reader = Self::of_cache(
            &gateway.objects,
            &gateway.client,
            &*gateway.clock,
            namespace,
        );
        if gateway.namespaces.is_empty() {
            reader.list_scope = None;
        }
        reader
    }

    fn of_cache(
        cache: &'a ObjectCache,
        client: &'a Client,
        clock: &'a dyn Clock,
        namespace: &'a str,
    ) -> Self {
        Self {
            cache,
            client,
            clock,
            namespace,
            list_scope: Some(namespace),
            used: UsedObjects::default(),
            service_watch: None,
            versions: Vec::new(),
            not_before: None,
            newest_read_at: None,
        }
    }

    pub(super) async fn destination(&mut self, name: &str) -> Result<Arc<Destination>, Failure> {
        let name = (self.namespace.to_owned(), name.to_owned());
        let slot = self.cache.destinations.get_or_add(name.clone());
        self.list_if_many_are_unread(&slot).await;
        let is_watched = {
            let scopes = self.cache.watched_scopes.lock();
            scopes.contains(&None) || scopes.contains(&Some(self.namespace.to_owned()))
        };
        self.read(&self.cache.destinations, name, is_watched, self.not_before)
            .await
    }

    pub(super) async fn secret(&mut self, name: &str) -> Result<Arc<Secret>, Failure> {
        let name = (self.namespace.to_owned(), name.to_owned());
        let is_watched = self.cache.secrets_to_watch.borrow().contains(&name);
        self.read(&self.cache.secrets, name, is_watched, self.not_before)
            .await
    }

    pub(super) async fn service(&mut self, name: String) -> Result<Arc<Service>, Failure> {
        let name = (self.namespace.to_owned(), name);
        let slot = self.cache.services.get_or_add(name.clone());
        let earlier = slot.last_answer.lock().clone();
        let has_watch = self.cache.has_service_watch(self.namespace);
        let is_watched = has_watch.holds();
        let reading = self.current_reading(&slot, &name, is_watched, self.not_before);
        let reading = match earlier.filter(|it| Some(it.began_at) >= self.not_before) {
            None => reading.await,
            Some(earlier) => tokio::time::timeout(SERVICE_REREAD_TIMEOUT, reading)
                .await
                .ok()
                .filter(|it| it.is_answer() || it.forbidden_since.is_some())
                .unwrap_or(earlier),
        };
        if reading.is_answer() {
            *slot.last_answer.lock() = Some(reading.clone());
        }
        self.service_watch = Some(slot.watch_since(reading.changes_before, has_watch));
        self.note_use(slot, &reading);
        let service = reading.result?;
        // Controllers annotate Services, which is no reason to retry all events at once.
        if let Some(version) = self.versions.last_mut() {
            *version = service.metadata.uid.clone().unwrap_or_default();
        }
        Ok(service)
    }

    /// Returns the Namespace as it was after the other objects were read. So its UID proves whose they are, however
    /// far its watch lags.
    pub(super) async fn namespace(&mut self) -> Result<Arc<Namespace>, Failure> {
        let name = (String::new(), self.namespace.to_owned());
        let is_watched = true;
        self.read(
            &self.cache.namespaces,
            name,
            is_watched,
            self.newest_read_at,
        )
        .await
    }

    async fn read<K>(
        &mut self,
        slots: &Slots<K>,
        name: ObjectName,
        is_watched: bool,
        not_before: Option<Instant>,
    ) -> Result<Arc<K>, Failure>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned + Clone + Send + Sync + 'static,
    {
        let slot = slots.get_or_add(name.clone());
        let reading = self
            .current_reading(&slot, &name, is_watched, not_before)
            .await;
        self.note_use(slot, &reading);
        reading.result
    }

    fn note_use<K>(&mut self, slot: Arc<Slot<K>>, reading: &Reading<K>)
    where
        K: Resource + Send + Sync + 'static,
    {
        if let Ok(object) = &reading.result {
            if object.meta().namespace.is_some() {
                self.versions.push(settings_version(object.meta()));
            }
            self.newest_read_at = self.newest_read_at.max(Some(reading.ended_at));
        }
        let seen = reading.changes_before;
        self.used
            .0
            .push(Box::new(move || slot.changes.load(Relaxed) != seen));
    }

    async fn current_reading<K>(
        &self,
        slot: &Slot<K>,
        (namespace, name): &ObjectName,
        is_watched: bool,
        not_before: Option<Instant>,
    ) -> Reading<K>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned + Clone + Send + Sync + 'static,
    {
        if let Some(known) = slot.usable_reading(is_watched, not_before, self.clock.instant()) {
            return known;
        }
        let _turn = slot.read_turn.lock().await;
        let (changes_before, began_at) = (slot.changes.load(Relaxed), self.clock.instant());
        if let Some(known) = slot.usable_reading(is_watched, not_before, began_at) {
            return known;
        }
        let forbidden_since = slot.last.lock().as_ref().and_then(|it| it.forbidden_since);
        // A reading that is too early only for this queue still serves the others, also if the API server is down.
        let is_outdated =
            |it: &mut Reading<K>| !it.is_current(changes_before, is_watched, began_at);
        slot.last.lock().take_if(is_outdated);
        let namespace = Some(&**namespace).filter(|it| !it.is_empty());
        let result = call::get::<K>(self.client, namespace, name).await;
        let is_forbidden = result
            .as_ref()
            .is_err_and(|it| it.cause.code() == Some(403));
        let reading = Reading {
            forbidden_since: forbidden_since.or(Some(began_at)).filter(|_| is_forbidden),
            result: result.map(without_managed_fields).map(Arc::new),
            changes_before,
            began_at,
            ended_at: self.clock.instant(),
        };
        let mut last = slot.last.lock();
        if last.is_none() || reading.is_answer() || is_forbidden {
            *last = Some(reading.clone());
        }
        reading
    }
}

/// Returns a text that changes with an object's settings. Where the kind has a generation, a new status leaves it alone.
fn settings_version(metadata: &ObjectMeta) -> String {
    let generation = metadata.generation.map(|it| it.to_string());
    let version = generation.as_ref().or(metadata.resource_version.as_ref());
    // Only Destinations have a generation here, so no Secret's annotation is parsed.
    let has_slip = generation.is_some() && Subscribers::was_applied_with_slip(metadata);
    format!("{:?} {version:?} {has_slip}", metadata.uid)
}

/// They are often larger than the rest of the object.
fn without_managed_fields<K: Resource>(mut object: K) -> K {
    object.meta_mut().managed_fields = None;
    object
}
