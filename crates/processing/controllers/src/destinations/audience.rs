//! Notes on an open Observation which Destinations select it, so that they hear of its end (ADR 0103).
//!
//! The Destination's loop can't do that: it would cost a write for each Observation and Destination. So whichever core
//! writes the Observation evaluates the filters too, from its cache of all Destinations.

mod listeners;

use std::{cell::LazyCell, fmt, sync::Arc, time::Duration};

use ::delivery::{audience, event_inputs};
use kube::{Client, core::DeserializeGuard, runtime::watcher::Event};
use parking_lot::RwLock;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::listeners::{Listener, Listeners};
use super::labels::{Labels, namespace_of, read_labels};
use crate::ingestors::Namespaces;
use api::{
    Destination, Observation,
    annotations::AUDIENCE,
    observation::{Lifecycle, State},
};

/// Longest time for which the first writes of a core wait for its list of Destinations.
const FIRST_LIST_TIMEOUT: Duration = Duration::from_secs(5);

pub struct Audience {
    client: Client,
    namespaces: Arc<Namespaces>,
    listeners: RwLock<Listeners>,
    /// Cancelled when the first list of Destinations has ended, in whatever way.
    listed: CancellationToken,
}

impl fmt::Debug for Audience {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Audience").finish_non_exhaustive()
    }
}

impl Audience {
    #[must_use]
    pub fn new(client: Client, namespaces: Arc<Namespaces>) -> Self {
        Self {
            client,
            namespaces,
            listeners: RwLock::default(),
            listed: CancellationToken::new(),
        }
    }

    /// Applies an event of the watch of Destinations. `None`: the watch has failed.
    pub(super) fn apply(&self, event: Option<&Event<DeserializeGuard<Destination>>>) {
        if let Some(event) = event {
            self.listeners.write().apply(event);
        }
        if matches!(event, None | Some(Event::InitDone)) {
            self.listed.cancel();
        }
    }

    /// Adds the Destinations that select an open Observation to its annotation. Call it before each write.
    pub async fn record(&self, observation: &mut Observation) {
        let lifecycle = observation.spec.lifecycle.as_ref();
        if !lifecycle.is_some_and(Lifecycle::is_open) {
            return;
        }
        let listed = timeout(FIRST_LIST_TIMEOUT, self.listed.cancelled());
        if listed.await.is_err() {
            warn!(
                "the Destinations aren't listed yet; of what opens until then, they hear only the ends that they select"
            );
            self.listed.cancel();
        }
        let listeners = self.listeners_of(observation);
        let labels = if listeners.iter().any(|it| it.rules.uses_namespace_labels()) {
            self.labels_of(observation).await
        } else {
            None
        };
        extend(observation, &listeners, labels.as_ref());
    }

    /// Empties the audience of an ended finding that is about to reopen, since it has heard of that end. PagerDuty
    /// stays after `Unreported`: it has heard nothing, and its incident is still open.
    pub fn forget(&self, observation: &mut Observation) {
        let lifecycle = observation.spec.lifecycle.as_ref();
        let is_unreported = lifecycle.is_some_and(|it| it.is(State::Unreported));
        let mut staying = self.listeners_of(observation);
        staying.retain(|it| it.is_pager && is_unreported);
        let mut members = take_members(observation);
        retain_listeners(&mut members, &staying);
        put_members(observation, members);
    }

    fn listeners_of(&self, observation: &Observation) -> Vec<Arc<Listener>> {
        let namespace = observation.metadata.namespace.as_deref();
        self.listeners.read().of(namespace.unwrap_or_default())
    }

    /// `None`: they can't be read. That must not hold up a write, and a finding's next one tries again.
    async fn labels_of(&self, observation: &Observation) -> Option<Labels> {
        let Some(name) = observation.spec.resource.as_ref().and_then(namespace_of) else {
            return Some(Labels::default());
        };
        let read = Box::pin(read_labels(&self.client, &self.namespaces, name)).await;
        read.inspect_err(|failure| {
            warn!(%failure, "Destinations that use namespaceLabels hear of an Observation's end only if they select that too");
        })
        .ok()
    }
}

fn extend(observation: &mut Observation, listeners: &[Arc<Listener>], labels: Option<&Labels>) {
    let mut members = take_members(observation);
    if audience::is_full(&members) {
        retain_listeners(&mut members, listeners);
    }
    let (spec, no_labels) = (&observation.spec, Labels::default());
    let event = LazyCell::new(|| event_inputs(spec));
    for listener in listeners {
        let (rules, member) = (&listener.rules, &listener.member);
        let may_select =
            listener.has_rights && (labels.is_some() || !rules.uses_namespace_labels());
        if may_select
            && !audience::has(&members, member)
            && rules.selects(spec.severity, || &event, labels.unwrap_or(&no_labels))
        {
            audience::add(&mut members, member);
        }
    }
    drop(event);
    put_members(observation, members);
}

fn retain_listeners(members: &mut String, listeners: &[Arc<Listener>]) {
    audience::retain(members, |member| {
        listeners.iter().any(|it| it.member == member)
    });
}

fn take_members(observation: &mut Observation) -> String {
    let annotations = observation.metadata.annotations.as_mut();
    let members = annotations.and_then(|it| it.remove(AUDIENCE));
    members.unwrap_or_default()
}

fn put_members(observation: &mut Observation, members: String) {
    if !members.is_empty() {
        let annotations = observation.metadata.annotations.get_or_insert_default();
        annotations.insert(AUDIENCE.to_owned(), members);
    }
}

#[cfg(test)]
mod tests;
