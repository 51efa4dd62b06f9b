//! Keeps the Ingestors, namespaces and Secrets that the gateway has read, and computes the routes. Does no I/O.
//!
//! ```text
//!  Input ──apply──▶ what is dirty ──reconcile──▶ Actions, changed facts, a new table
//! ```
//!
//! Only entries that an input touches are computed again, and what is asked of all of them is kept with
//! each: so a thousand Ingestors applied one after the other cost a thousand times one.

mod entry;
mod hook;
mod input;
pub(crate) mod invalid_entry;
mod key_objects;
pub(crate) mod namespace_ages;
mod path_claims;
mod queue_specs;
pub mod secrets;
pub(crate) mod subscriptions;
#[cfg(test)]
mod tests;
mod verifiers;
mod x_keys;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use k8s_openapi::jiff::Timestamp;
use kube::core::ObjectMeta;

pub use self::input::{
    Action, Input, Listing, NamespaceRead, Settled, Unreadable, WatchedIngestor,
};
use self::{
    entry::Entry, key_objects::KeyCaches, namespace_ages::NamespaceAges,
    subscriptions::SubscriptionIndex,
};
use crate::catalog::secrets::{KeySource, SecretRead, WatchKey};
use api::{Ingestor, paths, tenant::TenantLimits};
use base::IngestorUid;
use endpoint::{routes::Table, tenant::Tenant};
use verify::EndpointInfo;

/// Namespace and name of a Kubernetes object, such as an Ingestor.
pub type Name = (String, String);

/// Ingestors, oldest first, by the namespace and path at which they want their endpoint. The oldest gets the path.
type PathClaims = BTreeMap<Name, BTreeSet<(Option<Timestamp>, String)>>;

/// Properties of a namespace in the cluster: its UID, and the limits that its endpoints share.
#[derive(Debug)]
struct Namespace {
    uid: String,
    created_at: Option<Timestamp>,
    tenant: Arc<Tenant>,
}

/// The Ingestors, namespaces and Secrets that the gateway knows, and the routes to endpoints that follow from them.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Catalog {
    public_url: String,
    any_host: bool,
    keeps_history: bool,
    entries: BTreeMap<Name, Entry>,
    pub(crate) namespace_ages: NamespaceAges,
    /// Ingestors that this gateway can't parse. An earlier version that it could parse stays in use.
    unparsable: BTreeMap<Name, IngestorUid>,
    /// Names of all Ingestors that exist, by UID, also of Ingestors that can't be parsed.
    by_uid: HashMap<IngestorUid, Name>,
    path_claims: PathClaims,
    namespaces: HashMap<String, Namespace>,
    /// Limits, such as the rate limit, for endpoints whose Namespace object the gateway hasn't read yet.
    default_limits: TenantLimits,
    key_objects: KeyCaches,
    subscriptions: SubscriptionIndex,
    /// Ingestors with `handshake: x`.
    x_ingestors: BTreeSet<Name>,
    /// Ingestors whose decision spec is being written to the journal.
    pending_spec_writes: BTreeSet<Name>,
    table: Table,
    /// Paths whose Ingestor has moved or was deleted since the last [`Catalog::reconcile`]. They may still be routed.
    vacated_paths: Vec<(Arc<str>, IngestorUid)>,
    /// Ingestors whose route and facts the next [`Catalog::reconcile`] computes again.
    dirty: BTreeSet<Name>,
    deleted_uids: Vec<IngestorUid>,
    /// Deleted Ingestors whose data the journal must still remove, each with the number of failed attempts.
    to_forget: Vec<(IngestorUid, u32)>,
    /// Namespaces whose initial list of Ingestors hasn't come yet. `None`: one cluster-wide list is awaited.
    pending_initial_list: Option<BTreeSet<String>>,
    namespaces_listed: bool,
    is_table_synced: bool,
}

impl Catalog {
    /// Creates an empty catalog. `public_url` is the part of endpoints' URLs before `/hooks`. Each namespace in `scope`
    /// awaits its initial list of Ingestors. An empty `scope` means all namespaces, and one cluster-wide list (`None`).
    #[must_use]
    pub fn new(public_url: &str, scope: &[String]) -> Self {
        Self {
            public_url: public_url.trim_end_matches('/').to_owned(),
            pending_initial_list: (!scope.is_empty()).then(|| scope.iter().cloned().collect()),
            ..Self::default()
        }
    }

    /// Sets the default tenant limits (rate, idempotency window), which apply until an endpoint's Namespace is read.
    #[must_use]
    pub fn allowing(self, tenant_limits: TenantLimits) -> Self {
        Self {
            default_limits: tenant_limits,
            ..self
        }
    }

    /// Sets whether a request's signature may be for any host. It may if the gateway has no configured public URL.
    #[must_use]
    pub fn at_any_host(self, any_host: bool) -> Self {
        Self { any_host, ..self }
    }

    /// Sets whether the gateway has a history for the Ingestors with `output.keepFor`.
    #[must_use]
    pub fn with_history(self, keeps_history: bool) -> Self {
        Self {
            keeps_history,
            ..self
        }
    }

    /// Records a watch event, fetched keys or the result of a journal call, and marks the affected Ingestors as dirty.
    /// The next [`Catalog::reconcile`] recomputes their routes.
    pub fn apply(&mut self, input: Input) {
        match input {
            Input::IngestorsListed(listed) => {
                self.pending_initial_list = Some(BTreeSet::new());
                self.replace_ingestors(None, listed);
            }
            Input::IngestorsListedIn(namespace, listed) => {
                if let Some(unlisted) = &mut self.pending_initial_list {
                    unlisted.remove(&namespace);
                }
                self.replace_ingestors(Some(&namespace), listed);
            }
            Input::IngestorApplied(found) => self.apply_ingestor(found),
            Input::IngestorUnreadable(unreadable) => self.keep_unreadable(unreadable),
            Input::IngestorDeleted(name) => self.delete_ingestor(&name),
            Input::NamespacesListed(listed) => {
                self.namespaces_listed = true;
                let listed: HashMap<_, _> = listed.into_iter().collect();
                self.namespaces.retain(|name, _| listed.contains_key(name));
                for (name, namespace) in listed {
                    self.apply_namespace(name, namespace);
                }
            }
            Input::NamespaceApplied(name, read) => self.apply_namespace(name, read),
            Input::NamespaceDeleted(name) => {
                self.namespaces.remove(&name);
            }
            Input::Secret(name, read) => self.put_key_object(KeySource::Secret, name, read),
            Input::SecretsListed(namespace, listed) => {
                self.replace_key_objects(KeySource::Secret, &namespace, listed);
            }
            Input::ConfigMap(name, read) => self.put_key_object(KeySource::ConfigMap, name, read),
            Input::ConfigMapsListed(namespace, listed) => {
                self.replace_key_objects(KeySource::ConfigMap, &namespace, listed);
            }
            Input::Url(name, read) => self.put_key_object(KeySource::Url, name, read),
            Input::SecretsForbidden(key) => {
                let objects = self.key_objects.get_mut(key.kind);
                self.dirty.extend(objects.record_forbidden(key));
            }
            // A write of the Ingestor's spec to the journal has ended. `put` is its digest, or `None` on failure.
            Input::SpecPut { ingestor, put } => {
                let queue_owner = ingestor.split_forward_queue().map(|(owner, _)| owner);
                if let Some(name) = self.by_uid.get(queue_owner.as_ref().unwrap_or(&ingestor))
                    && let Some(entry) = self.entries.get_mut(name)
                {
                    entry.record_stored_spec(put);
                    self.pending_spec_writes.remove(name);
                    self.dirty.insert(name.clone());
                }
            }
            // The journal failed to delete the data of a deleted Ingestor, so the deletion is queued again.
            Input::NotForgotten { ingestor, attempt } => {
                if !self.knows(&ingestor) {
                    self.to_forget.push((ingestor, attempt));
                }
            }
        }
    }

    /// Recomputes the route, the status data (`facts`) and the rate limit for in-cluster events (`sources`) of each
    /// changed Ingestor. Returns these with the journal calls to make, and the watches of keys to start or stop.
    #[must_use]
    pub fn reconcile(&mut self) -> Settled {
        let mut changes = Settled::default();
        let mut is_table_changed = self.is_table_synced != self.has_synced_ingestors();
        for uid in std::mem::take(&mut self.deleted_uids) {
            is_table_changed = true;
            // `None` tells the receivers to drop the Ingestor.
            changes.facts.push((uid.clone(), None));
            changes.sources.push((uid.clone(), None));
            changes.hooks.push((uid.clone(), None));
            let failed_attempts = 0;
            self.to_forget.push((uid, failed_attempts));
        }
        let forget_actions = std::mem::take(&mut self.to_forget).into_iter();
        let forget_actions =
            forget_actions.map(|(ingestor, attempt)| Action::Forget { ingestor, attempt });
        changes.actions.extend(forget_actions);
        for (path, uid) in std::mem::take(&mut self.vacated_paths) {
            self.table.remove(&path, &uid);
        }
        for name in std::mem::take(&mut self.dirty) {
            let owns_path = self.owns_its_path(&name);
            let key_conflict = self.x_key_conflict(&name);
            let namespace = self.namespaces.get(&name.0);
            let Some(entry) = self.entries.get_mut(&name) else {
                continue;
            };
            // Until a starting gateway has read the namespaces, each endpoint gets the default limits for itself.
            let tenant = namespace.map_or_else(
                || Arc::new(Tenant::new(self.default_limits)),
                |namespace| Arc::clone(&namespace.tenant),
            );
            entry.queue_specs.publishers_regions = self.subscriptions.regions_of(&name);
            if let Some((ingestor, text)) =
                namespace.and_then(|it| entry.begin_spec_write(&it.uid, it.created_at))
            {
                self.pending_spec_writes.insert(name.clone());
                changes.actions.push(Action::PutSpec { ingestor, text });
            }
            let source_tenant = entry.has_cluster_source().then(|| Arc::clone(&tenant));
            changes.sources.push((entry.uid.clone(), source_tenant));
            entry.key_conflict = key_conflict;
            let had_route = entry.route.is_some();
            let endpoint_info = EndpointInfo {
                public_url: &self.public_url,
                any_host: self.any_host,
                ..EndpointInfo::default()
            };
            let facts = entry.rebuild(owns_path, &self.key_objects, endpoint_info, &tenant);
            is_table_changed |= had_route || entry.route.is_some();
            match &entry.route {
                Some(route) => self.table.put(Arc::clone(&entry.path), Arc::clone(route)),
                None => self.table.remove(&entry.path, &entry.uid),
            }
            self.subscriptions
                .set_settings(&name, entry.subscriber_settings());
            let hook_job = entry.hook_job(&self.key_objects);
            changes.hooks.push((entry.uid.clone(), hook_job));
            if let Some(facts) = facts {
                changes.facts.push((entry.uid.clone(), Some(facts)));
            }
        }
        for (kind, objects) in KeySource::ALL.into_iter().zip(&mut self.key_objects.0) {
            let unread = objects.prune_and_take_unread().into_iter();
            changes.unread.extend(unread.map(|name| (kind, name)));
            changes
                .watches
                .extend(objects.references.take_watch_changes());
        }
        if is_table_changed {
            self.is_table_synced = self.has_synced_ingestors();
            changes.table = Some(self.table.synced(self.is_table_synced));
        }
        changes
    }

    /// Returns whether the gateway has read all Ingestors and namespaces.
    #[must_use]
    pub fn listed(&self) -> bool {
        self.has_synced_ingestors() && self.namespaces_listed
    }

    /// Returns the watch that reports changes of this Secret or `ConfigMap`, or fetches this URL regularly.
    #[must_use]
    pub fn watch_of(&self, kind: KeySource, (namespace, name): &Name) -> WatchKey {
        let references = &self.key_objects.get(kind).references;
        references.watch_of(namespace, name)
    }

    /// Returns whether a watch is for one object whose values are known.
    pub(crate) fn has_keys_of(&self, watch: &WatchKey) -> bool {
        self.key_objects.get(watch.kind).has_values(watch)
    }

    /// Returns why the gateway isn't ready yet, such as `Secrets are being read`. `None`: it is ready.
    #[must_use]
    pub fn waiting(&self) -> Option<&'static str> {
        if !self.has_synced_ingestors() {
            Some("Ingestors are being read")
        } else if !self.namespaces_listed {
            Some("namespaces are being read")
        } else if !self.pending_spec_writes.is_empty() {
            Some("decision specs are being recorded")
        } else if self.has_unread(KeySource::Secret) {
            Some("Secrets are being read")
        } else if self.has_unread(KeySource::ConfigMap) {
            Some("ConfigMaps are being read")
        } else if self.has_unread(KeySource::Url) {
            Some("keys are being fetched")
        } else {
            None
        }
    }

    fn has_unread(&self, kind: KeySource) -> bool {
        !self.key_objects.get(kind).not_yet_read.is_empty()
    }

    /// Returns whether an Ingestor with this UID exists, even if it can't be parsed.
    #[must_use]
    pub fn knows(&self, ingestor: &IngestorUid) -> bool {
        self.by_uid.contains_key(ingestor)
    }

    /// Returns whether every initial list of Ingestors has come. The set is `None` until a cluster-wide list has.
    fn has_synced_ingestors(&self) -> bool {
        self.pending_initial_list
            .as_ref()
            .is_some_and(BTreeSet::is_empty)
    }

    /// Replaces the Ingestors of one namespace, or of all, by those of a new list.
    fn replace_ingestors(&mut self, scope: Option<&str>, listing: Listing) {
        let known = self.entries.keys().chain(self.unparsable.keys());
        let in_scope = known.filter(|(namespace, _)| scope.is_none_or(|scope| namespace == scope));
        let mut deleted: BTreeSet<Name> = in_scope.cloned().collect();
        for found in &listing.found {
            deleted.remove(&name_of(&found.ingestor.metadata));
        }
        for unreadable in &listing.unreadable {
            deleted.remove(&unreadable.name);
        }
        for name in deleted {
            self.delete_ingestor(&name);
        }
        for unreadable in listing.unreadable {
            self.keep_unreadable(unreadable);
        }
        for found in listing.found {
            self.apply_ingestor(found);
        }
    }

    /// Records that an Ingestor exists although it can't be parsed, so that its route and its data stay.
    fn keep_unreadable(&mut self, unreadable: Unreadable) {
        let Unreadable { name, uid } = unreadable;
        self.delete_if_replaced(&name, &uid);
        self.by_uid.insert(uid.clone(), name.clone());
        self.unparsable.insert(name, uid);
    }

    /// Deletes an Ingestor from the catalog if another Ingestor, with the UID `uid`, has taken its name.
    fn delete_if_replaced(&mut self, name: &Name, uid: &IngestorUid) {
        let entry = self.entries.get(name).map(|entry| &entry.uid);
        let known = entry.or_else(|| self.unparsable.get(name));
        if known.is_some_and(|known| known != uid) {
            self.delete_ingestor(name);
        }
    }

    /// Adds or updates an Ingestor. Registers the URL path that it asks for, which the oldest claimant gets, and the
    /// Secrets, `ConfigMap`s and URLs with its verification keys. A path that it no longer wants is marked as vacated.
    fn apply_ingestor(&mut self, watched: WatchedIngestor) {
        let name = name_of(&watched.ingestor.metadata);
        let ingestor_name = name.1.clone();
        let uid = watched.ingestor.metadata.uid.clone().unwrap_or_default();
        let uid = IngestorUid(uid.into());
        self.delete_if_replaced(&name, &uid);
        self.unparsable.remove(&name);
        self.release_path_and_key_refs(&name);
        let subscribers = self
            .subscriptions
            .put(&name, Some((&uid, &watched.ingestor)));
        self.dirty.extend(subscribers);
        let entry = match self.entries.remove(&name) {
            Some(mut entry) => {
                let old_path = entry.served_path();
                entry.set_ingestor(watched.ingestor);
                self.vacated_paths
                    .extend(old_path.filter(|(path, _)| *path != entry.path));
                entry
            }
            None => Entry::new(uid.clone(), watched, self.keeps_history),
        };
        for (kind, object) in entry.key_references() {
            self.key_objects
                .get_mut(kind)
                .add_reference(object, &ingestor_name);
        }
        if let Some(path) = entry.wanted_path() {
            let claimants = self.path_claims.entry(path.clone()).or_default();
            claimants.insert((entry.created_at, ingestor_name));
            self.mark_claimants_dirty(&path);
        }
        self.by_uid.insert(uid, name.clone());
        self.entries.insert(name.clone(), entry);
        self.recheck_x_keys(&name);
        self.dirty.insert(name);
    }

    /// Removes an Ingestor, parsable or not, and queues the removal of its route and of its data in the journal.
    fn delete_ingestor(&mut self, name: &Name) {
        self.release_path_and_key_refs(name);
        self.pending_spec_writes.remove(name);
        self.dirty.extend(self.subscriptions.put(name, None));
        let mut deleted_uid = self.unparsable.remove(name);
        if let Some(entry) = self.entries.remove(name) {
            self.vacated_paths.extend(entry.served_path());
            deleted_uid = Some(entry.uid);
        }
        self.recheck_x_keys(name);
        if let Some(uid) = deleted_uid {
            self.by_uid.remove(&uid);
            self.deleted_uids.push(uid);
        }
    }

    /// Records a namespace's UID and limits, and marks its Ingestors as dirty if one of the two has changed.
    fn apply_namespace(&mut self, name: String, read: NamespaceRead) {
        let NamespaceRead { uid, allowance } = read;
        let created_at = self.namespace_ages.take(&name, &uid);
        let same_namespace = self.namespaces.get(&name).filter(|known| known.uid == uid);
        let created_at = created_at.or_else(|| same_namespace?.created_at);
        let tenant = match same_namespace {
            Some(known) if *known.tenant.allowance() == allowance => return,
            Some(known) => known.tenant.with(allowance),
            None => Tenant::new(allowance),
        };
        let entries_from = self.entries.range((name.clone(), String::new())..);
        let in_namespace = entries_from.take_while(|((namespace, _), _)| *namespace == name);
        self.dirty.extend(in_namespace.map(|(key, _)| key.clone()));
        let tenant = Arc::new(tenant);
        self.namespaces.insert(
            name,
            Namespace {
                uid,
                created_at,
                tenant,
            },
        );
    }

    /// Stores the content of a Secret, `ConfigMap` or URL, and marks the Ingestors that take keys from it as dirty.
    fn put_key_object(&mut self, kind: KeySource, name: Name, read: SecretRead) {
        let ingestors = self.key_objects.get_mut(kind).put(name, read);
        self.dirty.extend(ingestors);
    }

    /// Replaces a namespace's cached Secrets or `ConfigMap`s (verification keys), and marks their Ingestors as dirty.
    fn replace_key_objects(
        &mut self,
        kind: KeySource,
        namespace: &str,
        listed: BTreeMap<String, SecretRead>,
    ) {
        let ingestors = self
            .key_objects
            .get_mut(kind)
            .replace_namespace(namespace, listed);
        self.dirty.extend(ingestors);
    }
}

pub(crate) fn name_of(metadata: &ObjectMeta) -> Name {
    (
        metadata.namespace.clone().unwrap_or_default(),
        metadata.name.clone().unwrap_or_default(),
    )
}

/// Returns the namespace and the path at which an Ingestor wants its endpoint.
fn claimed_path(ingestor: &Ingestor) -> Option<Name> {
    paths::path_of(ingestor).map(|(namespace, path)| (namespace.to_owned(), path.to_owned()))
}
