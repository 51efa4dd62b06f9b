//! Stores the objects of the embedded API with their versions, and applies the rules by which they change.
//!
//! It does no I/O and has no clock, randomness or threads of its own. [`Store::apply`] answers one request at one
//! moment, [`Store::take_changes`] returns what must be made durable, and [`Store::changes`] what a watch shows. The
//! server in this module and the simulated cluster use this very store.
//!
//! One counter gives the versions for all resources, as in etcd. Each resource remembers its latest
//! changes within [`Limits`]; a watch or a list of an older version is answered 410.

mod admit;
mod collection;
mod delete;
mod expiry;
mod labels;
mod list;
mod persist;
mod request;
mod strategy;
mod watch;
mod write;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use bytes::Bytes;
use serde::Serialize as _;
use serde_json::{Value, json};

use self::{
    collection::{Collection, StoredObject},
    expiry::EventWrites,
};
pub use self::{
    request::{
        Action, Answer, AsOf, Body, DeleteOptions, EventType, FieldValidation, ListOptions, Page,
        Request, RequestContext, Subresource, Target, WatchEvent, WriteOptions,
    },
    watch::Watch,
};
use super::{
    definition,
    kind::{BuiltIn, Kind},
    meta,
    refusal::Refusal,
    registry::Registry,
    value::ValueExt as _,
};

/// Limits for the history of changes that the store keeps of each resource, for watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of changes in the history. The server sustains several thousand writes a second, so this is
    /// the history of about a second. A watch that works is less than that behind.
    pub events: usize,
    /// Maximum size of the history in bytes. Each change counts with the whole object before it and after it.
    pub bytes: usize,
}

impl Default for Limits {
    /// Returns the default limits for each resource's watch history: 4,096 changes (`events`) and 8 MiB.
    fn default() -> Self {
        Self {
            events: 4096,
            bytes: 8 * 1024 * 1024,
        }
    }
}

/// A change of a stored object, which is to be made durable.
#[derive(Clone, Debug)]
pub struct ObjectChange {
    /// The `resourceVersion` that the change gave the object.
    pub revision: u64,
    /// Name under which the store keeps all objects of this resource, such as `observations.zen.watcher.io`.
    pub shelf: Arc<str>,
    /// Key of the object in the store: `namespace/name`, or only the name for a cluster-wide object.
    pub key: Box<str>,
    /// The object's new state as JSON; `None` if it was removed.
    pub object: Option<Bytes>,
    /// If true, wake all watches of the resource, and not only those that select the object. This is done now and then,
    /// so that each watch reads the history of changes before the oldest ones are dropped from it.
    pub for_all: bool,
}

/// Selects the watches to wake after a change of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wakeup {
    pub(super) resource: Arc<str>,
    /// Key of the changed object, `namespace/name`; `None` wakes every watch of the resource.
    pub(super) key: Option<Box<str>>,
}

impl ObjectChange {
    /// Returns the watches to wake for this change of a resource (`shelf` is its name): those that select the object's
    /// `key`, or all (`key: None`) if `for_all` is set. A changed CRD also wakes all watches of its custom resource.
    pub(super) fn wakeups(&self) -> impl Iterator<Item = Wakeup> {
        let defined_resource = (&*self.shelf == CRD_RESOURCE).then(|| Wakeup {
            resource: Arc::from(&*self.key),
            key: None,
        });
        let changed_object = Wakeup {
            resource: Arc::clone(&self.shelf),
            key: (!self.for_all).then(|| self.key.clone()),
        };
        std::iter::once(changed_object).chain(defined_resource)
    }
}

/// Holds all objects. A clone is an independent store that begins with the same objects.
#[derive(Clone, Debug)]
pub struct Store {
    limits: Limits,
    revision: u64,
    /// The `resourceVersion` at which this store was opened. The history has no older changes.
    opened_revision: u64,
    registry: Registry,
    collections: BTreeMap<Arc<str>, Collection>,
    /// Namespaces and CRDs that were deleted, and that are removed once none of their objects is left.
    terminating: BTreeSet<Box<str>>,
    event_writes: EventWrites,
    pending_changes: Vec<ObjectChange>,
}

pub(super) const NAMESPACES: &str = "namespaces";
pub(super) const CRD_RESOURCE: &str = "customresourcedefinitions.apiextensions.k8s.io";

impl Store {
    /// Returns a store without objects.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            // Begin at 1 as etcd does, because a version of 0 means "any".
            revision: 1,
            opened_revision: 0,
            registry: Registry::new(),
            collections: BTreeMap::new(),
            terminating: BTreeSet::new(),
            event_writes: EventWrites::default(),
            pending_changes: Vec::new(),
        }
    }

    /// Creates the namespaces that every cluster has, if they are missing.
    pub fn create_default_namespaces(&mut self, context: &RequestContext) {
        for (entropy_offset, name) in [(0, "default"), (1, "kube-system")] {
            let target = Target {
                version: "v1".to_owned(),
                plural: NAMESPACES.to_owned(),
                ..Target::default()
            };
            let entropy = context.entropy.wrapping_add(entropy_offset);
            let object =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
            let action = Action::Create(object, WriteOptions::default());
            // The only possible refusal is that the namespace exists already.
            drop(self.apply(
                &RequestContext {
                    entropy,
                    ..*context
                },
                Request { target, action },
            ));
        }
    }

    /// Returns the newest `resourceVersion`.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    #[must_use]
    pub(super) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns a custom kind's schema from its CRD, with all descriptions. The field `shelf` has the CRD's name.
    #[must_use]
    pub fn raw_schema(&self, kind: &Kind) -> Option<Value> {
        let definition = self.stored_crd(&kind.shelf)?;
        let mut versions = definition.field("spec").items("versions").iter();
        let version = versions.find(|version| *version.field("name") == kind.version)?;
        version.pointer("/schema/openAPIV3Schema").cloned()
    }

    /// Returns how many objects the store has, over all resources.
    #[must_use]
    pub fn count(&self) -> usize {
        self.collections.values().map(Collection::len).sum()
    }

    /// Returns the kind of the resource that a request is for.
    ///
    /// # Errors
    /// The kind is not served, or its objects don't have the requested subresource (404).
    pub fn kind(&self, target: &Target) -> Result<Arc<Kind>, Refusal> {
        let kind = self
            .registry
            .get(&target.group, &target.version, &target.plural)
            .ok_or_else(|| Refusal::no_resource(&target.group))?;
        if target.namespace.is_some() && !kind.namespaced {
            return Err(Refusal::unknown_path());
        }
        let has_subresource = match target.part {
            Subresource::Whole => true,
            Subresource::Status => kind.status,
            Subresource::Finalize => kind.is(BuiltIn::Namespace),
        };
        if !has_subresource {
            return Err(Refusal::no_subresource(kind, target.name()));
        }
        Ok(Arc::clone(kind))
    }

    /// Carries out one API request, such as a create or a list.
    ///
    /// # Errors
    /// The request is refused. Nothing has changed then.
    pub fn apply(&mut self, context: &RequestContext, request: Request) -> Result<Answer, Refusal> {
        let Request { target, action } = request;
        let kind = self.kind(&target)?;
        let lacks_namespace = kind.namespaced && target.namespace.is_none();
        match action {
            Action::List(list) => {
                let page = self.list_page(&kind, &target, &list)?.encode(&kind);
                Ok(Answer::new(200, Body::List(page)))
            }
            _ if lacks_namespace => Err(Refusal::method_not_allowed()),
            Action::DeleteCollection(list, delete) => {
                self.delete_collection(context, &kind, &target, &list, &delete)
            }
            Action::Create(..) if target.name.is_some() || target.part != Subresource::Whole => {
                Err(Refusal::method_not_allowed())
            }
            Action::Create(object, write) => {
                self.create(context, &kind, target.namespace.as_deref(), object, &write)
            }
            _ if target.name.is_none() => Err(Refusal::method_not_allowed()),
            Action::Get(Some(version)) if version > self.revision => {
                Err(Refusal::version_too_large(version, self.revision))
            }
            Action::Get(_) => {
                let object = encode_for_client(&kind, self.existing(&kind, &target)?);
                Ok(Answer::new(200, Body::Object(object)))
            }
            Action::Update(object, write) => self.update(context, &kind, &target, object, &write),
            Action::Patch(patch, write) => self.patch(context, &kind, &target, &patch, &write),
            Action::Delete(delete) => self.delete(context, &kind, &target, &delete),
        }
    }

    /// Returns the stored object that a request is for, or the refusal 404.
    fn existing(&self, kind: &Kind, target: &Target) -> Result<&StoredObject, Refusal> {
        let stored = self.stored(kind, &target.key());
        stored.ok_or_else(|| Refusal::not_found(kind, target.name()))
    }

    /// Returns the keys and objects of a resource whose key begins with `prefix`.
    fn objects(&self, resource: &str, prefix: &str) -> impl Iterator<Item = (&str, &StoredObject)> {
        let collection = self.collections.get(resource).into_iter();
        collection.flat_map(move |objects| objects.range(prefix, ""))
    }

    /// Returns the stored object with this key, `namespace/name`. `kind.shelf` is the resource's name in the store.
    fn stored(&self, kind: &Kind, key: &str) -> Option<&StoredObject> {
        self.collections.get(&kind.shelf)?.get(key)
    }

    fn stored_crd(&self, name: &str) -> Option<Value> {
        Some(decode(
            &self.collections.get(CRD_RESOURCE)?.get(name)?.bytes,
        ))
    }

    /// Gives an object the next `resourceVersion`, and returns it as JSON.
    fn encode_with_next_revision(&mut self, object: &mut Value) -> Bytes {
        self.revision = self.revision.saturating_add(1);
        meta::set(object, "resourceVersion", self.revision.to_string());
        encode(object)
    }

    /// Stores an object, which must be in its storage API version, under its resource name (`shelf`) and `key`. Returns
    /// it as stored, with a new `resourceVersion`.
    fn put(&mut self, kind: &Kind, key: &str, mut object: Value) -> Bytes {
        let bytes = self.encode_with_next_revision(&mut object);
        // The epoch is the revision of the CRD that validated the object. A write in another API version was
        // validated by another schema, so it gets 0: reads then prune and default the object again.
        let epoch = if kind.version == kind.storage_version {
            kind.epoch
        } else {
            0
        };
        let stored = StoredObject {
            bytes: bytes.clone(),
            epoch,
        };
        let (resource, is_removed) = (&kind.shelf, false);
        let has_crd_changed = &**resource == CRD_RESOURCE && self.has_crd_changed(key, &object);
        self.record_change(resource, key, stored, is_removed);
        if has_crd_changed {
            self.register_crd(&object);
        }
        bytes
    }

    /// Removes an object from its resource (`shelf` is its name), and returns its last state with a new
    /// `resourceVersion`. The watch history keeps that state with the revision of the kind's CRD (`epoch`).
    fn remove(&mut self, kind: &Kind, key: &str, mut object: Value) -> Bytes {
        let bytes = self.encode_with_next_revision(&mut object);
        let stored = StoredObject {
            bytes: bytes.clone(),
            epoch: kind.epoch,
        };
        let (resource, is_removed) = (&kind.shelf, true);
        self.record_change(resource, key, stored, is_removed);
        if &**resource == CRD_RESOURCE {
            // Stop serving the kinds that this CRD defined.
            self.registry.replace(key, Vec::new());
        }
        bytes
    }

    /// Writes or removes an object, and queues the change for watches and for the disk. Each time half of the
    /// resource's history is new, all its watches are woken, so that idle ones don't fall out of it.
    fn record_change(
        &mut self,
        resource: &Arc<str>,
        key: &str,
        stored: StoredObject,
        is_removed: bool,
    ) {
        let revision = self.revision;
        let object = (!is_removed).then(|| stored.bytes.clone());
        let wakes_all_watches = self
            .collections
            .entry(Arc::clone(resource))
            .or_insert_with(|| Collection::new(self.opened_revision))
            .record(revision, key.into(), stored, is_removed, self.limits);
        self.pending_changes.push(ObjectChange {
            revision,
            shelf: Arc::clone(resource),
            key: key.into(),
            object,
            for_all: wakes_all_watches,
        });
    }

    /// Returns whether a CRD's spec or conditions changed. Only then must its watches end and objects be rechecked.
    fn has_crd_changed(&self, key: &str, crd: &Value) -> bool {
        let old = self.stored_crd(key).unwrap_or_default();
        let differs = |pointer: &str| old.pointer(pointer) != crd.pointer(pointer);
        differs("/spec") || differs("/status/conditions")
    }

    /// Registers the kinds that a CRD defines, so that they are served. If the CRD is not `Established`, none are.
    fn register_crd(&mut self, crd: &Value) {
        let Some(resource) = definition::resource_name(crd) else {
            return;
        };
        let epoch = self.registry.next_epoch();
        let kinds = if definition::is_established(crd) {
            definition::defined_kinds(crd, epoch).unwrap_or_default()
        } else {
            Vec::new()
        };
        self.registry.replace(&resource, kinds);
    }
}

fn encode(object: &Value) -> Bytes {
    let mut text = Vec::with_capacity(256);
    let mut serializer = serde_json::Serializer::with_formatter(&mut text, GoNumbers);
    // Formatting a tree of JSON values into a vector never fails.
    if object.serialize(&mut serializer).is_err() {
        text.clear();
    }
    Bytes::from(text.into_boxed_slice())
}

/// Writes whole numbers without a fraction, as Go does, so that an integer field's `5.0` is `5` for every reader.
struct GoNumbers;

impl serde_json::ser::Formatter for GoNumbers {
    fn write_f64<W: ?Sized + io::Write>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        // Go writes larger numbers with an exponent.
        if value.fract() == 0.0 && value.abs() < 1e21 {
            write!(writer, "{value:.0}")
        } else {
            serde_json::ser::CompactFormatter.write_f64(writer, value)
        }
    }
}

fn decode(bytes: &Bytes) -> Value {
    // Only what `encode` wrote is ever stored, so this never fails.
    serde_json::from_slice(bytes).unwrap_or_default()
}

/// Returns a stored object in its storage version. If the CRD has changed since the write (the epochs differ), the
/// object is pruned and defaulted by the current schema.
fn decode_stored(kind: &Kind, stored: &StoredObject) -> Value {
    let mut object = decode(&stored.bytes);
    if kind.is_custom() && kind.epoch != stored.epoch {
        kind.schema.prune(&mut object);
        kind.schema.fill_defaults(&mut object);
    }
    object
}

/// Returns a stored object in the API version of `kind`.
fn decode_for_client(kind: &Kind, stored: &StoredObject) -> Value {
    let mut object = decode_stored(kind, stored);
    if kind.is(BuiltIn::Event) {
        strategy::to_events_group(&mut object);
    } else if kind.version != kind.storage_version {
        object.set("apiVersion", kind.api_version());
        kind.schema.prune(&mut object);
        kind.schema.fill_defaults(&mut object);
    }
    object
}

/// Returns whether the stored bytes can be sent without conversion. This needs the storage version, and a CRD that is
/// unchanged since the write (same epoch). Events of `events.k8s.io` are always converted from the core group's form.
fn is_served_as_stored(kind: &Kind, stored: &StoredObject) -> bool {
    let is_same_schema = kind.epoch == stored.epoch && kind.version == kind.storage_version;
    is_same_schema && !kind.is(BuiltIn::Event)
}

/// Returns a stored object as JSON in the API version of `kind`. If it is stored in that form, its bytes are shared.
fn encode_for_client(kind: &Kind, stored: &StoredObject) -> Bytes {
    if is_served_as_stored(kind, stored) {
        stored.bytes.clone()
    } else {
        encode(&decode_for_client(kind, stored))
    }
}

#[cfg(test)]
pub(crate) mod tests;
