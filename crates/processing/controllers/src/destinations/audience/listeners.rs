//! Caches the compiled filters of all Destinations of Observations, from the events of their watch. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use ::delivery::{Rules, audience};
use kube::{
    core::{DeserializeGuard, ObjectMeta},
    runtime::watcher::Event,
};

use api::{Destination, condition::ConditionType, destination::DestinationReason};

/// Stands in a key for the namespace of a Destination that watches all.
const EVERYWHERE: &str = "";

/// The namespace that a Destination watches, and its own `namespace/name`.
type Key = (String, String);

#[derive(Debug)]
pub(super) struct Listener {
    pub(super) member: String,
    pub(super) rules: Arc<Rules>,
    pub(super) is_pager: bool,
    /// False until the status shows the grants that `namespaceLabels` and `allNamespaces` need. Otherwise a tenant
    /// could read other teams' labels from an audience, or have its `when` run at each of their writes.
    pub(super) has_rights: bool,
    uid: Option<String>,
    generation: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Listeners {
    by_key: BTreeMap<Key, Arc<Listener>>,
    /// The Destinations that the present list hasn't had so far.
    unlisted: BTreeSet<String>,
}

impl Listeners {
    pub(super) fn apply(&mut self, event: &Event<DeserializeGuard<Destination>>) {
        match event {
            Event::Init => self.unlisted = self.by_key.keys().map(|it| it.1.clone()).collect(),
            Event::InitDone => {
                let deleted = std::mem::take(&mut self.unlisted);
                self.by_key.retain(|(_, title), _| !deleted.contains(title));
            }
            Event::Apply(DeserializeGuard(Ok(it))) | Event::InitApply(DeserializeGuard(Ok(it))) => {
                self.put(it);
            }
            Event::Delete(DeserializeGuard(Ok(it))) => drop(self.remove(&it.metadata)),
            // No loop runs for a Destination that can't be read.
            Event::Apply(DeserializeGuard(Err(it)))
            | Event::InitApply(DeserializeGuard(Err(it)))
            | Event::Delete(DeserializeGuard(Err(it))) => drop(self.remove(&it.metadata)),
        }
    }

    /// Returns the Destinations that watch a namespace. Its own come first, so that no others crowd them out.
    pub(super) fn of(&self, namespace: &str) -> Vec<Arc<Listener>> {
        let watching = [namespace, EVERYWHERE].into_iter().flat_map(|watched| {
            let from_first = self.by_key.range((watched.to_owned(), String::new())..);
            from_first.take_while(move |(key, _)| key.0 == watched)
        });
        watching.map(|(_, it)| Arc::clone(it)).collect()
    }

    fn remove(&mut self, meta: &ObjectMeta) -> Option<(Key, Arc<Listener>)> {
        let (namespace, name) = names_of(meta);
        let title = format!("{namespace}/{name}");
        self.unlisted.remove(&title);
        let mut keys = [namespace, EVERYWHERE].into_iter();
        keys.find_map(|it| self.by_key.remove_entry(&(it.to_owned(), title.clone())))
    }

    fn put(&mut self, destination: &Destination) {
        let (meta, spec) = (&destination.metadata, &destination.spec);
        let former = self.remove(meta).filter(|(_, it)| it.uid == meta.uid);
        if spec.gets_forwarded_events() {
            return;
        }
        // Most events only bring a new status.
        let unchanged = former
            .as_ref()
            .filter(|(_, it)| it.generation == meta.generation);
        let rules = unchanged.map(|(_, it)| Arc::clone(&it.rules));
        let Some(rules) = rules.or_else(|| Rules::new(spec).ok().map(Arc::new)) else {
            return;
        };
        let (needs_labels, needs_all) = (rules.uses_namespace_labels(), spec.all_namespaces);
        let had_rights = former.is_some_and(|((watched, _), it)| {
            it.has_rights
                && (!needs_labels || it.rules.uses_namespace_labels())
                && (!needs_all || watched == EVERYWHERE)
        });
        let (namespace, name) = names_of(meta);
        let listener = Listener {
            member: audience::member(namespace, name),
            rules,
            is_pager: spec.pager_duty.is_some(),
            has_rights: !(needs_labels || needs_all)
                || shows_rights(destination).unwrap_or(had_rights),
            uid: meta.uid.clone(),
            generation: meta.generation,
        };
        let watched = if needs_all { EVERYWHERE } else { namespace };
        let key = (watched.to_owned(), format!("{namespace}/{name}"));
        self.by_key.insert(key, Arc::new(listener));
    }
}

fn names_of(meta: &ObjectMeta) -> (&str, &str) {
    let [namespace, name] = [&meta.namespace, &meta.name].map(Option::as_deref);
    (namespace.unwrap_or_default(), name.unwrap_or_default())
}

/// Returns whether a Destination's loop can read what it needs. `None`: no loop has tried that with this spec.
fn shows_rights(destination: &Destination) -> Option<bool> {
    let mut conditions = destination.status.as_ref()?.conditions.iter();
    let ready = conditions.find(|it| it.type_ == ConditionType::Ready.as_str())?;
    let is_denied = ready.reason == DestinationReason::Forbidden
        || ready.reason == DestinationReason::SourceUnavailable;
    let is_current = ready.observed_generation == destination.metadata.generation;
    (is_current && destination.spec.enabled).then_some(!is_denied)
}
