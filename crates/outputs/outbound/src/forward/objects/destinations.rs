//! Watches the metadata of Destinations, to learn which of them must be read again.

use std::{collections::HashMap, pin::pin, sync::atomic::Ordering::Relaxed, time::Duration};

use futures::StreamExt as _;
use kube::{
    Api, ResourceExt as _,
    core::PartialObjectMeta,
    runtime::{
        WatchStreamExt as _,
        watcher::{Event, watcher},
    },
};

use super::{ObjectCache, ObjectName, Slot, settings_version};
use crate::forward::Forwarder;
use api::Destination;
use ops::kube::{
    client,
    trouble::{self, LogThrottle},
    waits::WatchBackoff,
};

/// Wait after a refused watch. With a role that allows only `get` and `list`, queues read every 10 s.
const REFUSED_RETRY: Duration = Duration::from_secs(30);

/// A Destination's [`settings_version`].
type Version = String;

fn name_of(destination: &PartialObjectMeta<Destination>) -> ObjectName {
    (
        destination.namespace().unwrap_or_default(),
        destination.name_any(),
    )
}

impl Slot<Destination> {
    /// Counts a change unless the last reading shows this version. `None`: the Destination doesn't exist.
    fn compare(&self, version: Option<&Version>) {
        let last = self.last.lock();
        let answer = last.as_ref().filter(|last| last.is_answer());
        let known = answer.map(|it| {
            it.result
                .as_ref()
                .ok()
                .map(|it| settings_version(&it.metadata))
        });
        if known.as_ref().map(Option::as_ref) != Some(version) {
            self.changes.fetch_add(1, Relaxed);
        }
    }
}

impl ObjectCache {
    fn note_destination(&self, name: &ObjectName, version: Option<&Version>) {
        if let Some(slot) = self.destinations.get(name) {
            slot.compare(version);
        }
    }

    fn note_destinations_listed(
        &self,
        scope: Option<&String>,
        listed: &HashMap<ObjectName, Version>,
    ) {
        for (name, slot) in self.destinations.in_use() {
            if scope.is_none_or(|namespace| *namespace == name.0) {
                slot.compare(listed.get(&name));
            }
        }
        self.watched_scopes.lock().insert(scope.cloned());
    }
}

/// Reports the changes of the Destinations in one namespace, or in all, to the gateway's cache.
pub(in crate::forward) async fn watch_destinations(
    gateway: &Forwarder,
    scope: Option<String>,
) -> ! {
    let (cache, client) = (&gateway.objects, gateway.client.clone());
    let api: Api<PartialObjectMeta<Destination>> = match &scope {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let mut log_throttle = LogThrottle::default();
    loop {
        let events = watcher(api.clone(), client::watch_config()).backoff(WatchBackoff::default());
        let mut events = pin!(events);
        let mut listed = HashMap::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(it)) => {
                    listed.insert(name_of(&it), settings_version(&it.metadata));
                }
                Ok(Event::InitDone) => {
                    cache.note_destinations_listed(scope.as_ref(), &std::mem::take(&mut listed));
                }
                Ok(Event::Apply(it)) => {
                    cache.note_destination(&name_of(&it), Some(&settings_version(&it.metadata)));
                }
                Ok(Event::Delete(it)) => cache.note_destination(&name_of(&it), None),
                Err(error) => {
                    log_throttle.log_interruption("Destinations", &error, gateway.clock.instant());
                    // After other errors the watch goes on where it was, and misses no change.
                    if matches!(trouble::code(&error), Some(403 | 404)) {
                        break;
                    }
                }
            }
        }
        cache.watched_scopes.lock().remove(&scope);
        tokio::time::sleep(REFUSED_RETRY).await;
    }
}
