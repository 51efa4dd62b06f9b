//! Watches the metadata of Services, so that their cluster IPs can be used without DNS (ADR 0073).

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Service;
use kube::{
    Api, ResourceExt as _,
    core::PartialObjectMeta,
    runtime::watcher::{Event, watcher},
};

use super::{ObjectCache, Slot};
use crate::{forward::Forwarder, target::own_service::ServiceWatch};
use base::condition::Condition;
use ops::kube::{
    client,
    trouble::{self, LogThrottle},
};

/// Wait after a failed watch. Each new one lists all Services, and until then delivery needs DNS.
const FAILED_RETRY: Duration = Duration::from_secs(2);

/// Wait after a refused watch. An earlier role allows only `get`, and each refusal is a line in the audit log. From 30 s
/// on, [`LogThrottle`] would take each refusal for a new one.
const REFUSED_RETRY: Duration = Duration::from_secs(25);

impl Slot<Service> {
    /// Follows a reading that began after `seen` changes.
    pub(super) fn watch_since(self: &Arc<Self>, seen: u64, has_watch: Condition) -> ServiceWatch {
        let slot = Arc::clone(self);
        let is_current = move || has_watch.holds() && slot.changes.load(Relaxed) == seen;
        let slot = Arc::clone(self);
        ServiceWatch {
            is_current: Condition::new(is_current),
            is_deleted: Condition::new(move || slot.changes_at_deletion.load(Relaxed) > seen),
        }
    }
}

impl ObjectCache {
    pub(super) fn has_service_watch(&self, namespace: &str) -> Condition {
        let (scopes, own) = (Arc::clone(&self.service_scopes), Some(namespace.to_owned()));
        Condition::new(move || {
            let scopes = scopes.lock();
            scopes.contains(&None) || scopes.contains(&own)
        })
    }

    pub(super) fn note_service_event(
        &self,
        scope: Option<&String>,
        event: Event<PartialObjectMeta<Service>>,
    ) {
        match event {
            Event::Init | Event::InitApply(_) => {}
            Event::InitDone => {
                // Any of them may have changed while there was no watch.
                for ((namespace, _), slot) in self.services.in_use() {
                    if scope.is_none_or(|it| *it == namespace) {
                        slot.changes.fetch_add(1, Relaxed);
                    }
                }
                self.service_scopes.lock().insert(scope.cloned());
            }
            Event::Apply(it) => {
                let (namespace, name) = (it.namespace().unwrap_or_default(), it.name_any());
                self.services.note_change(&namespace, Some(name.as_str()));
            }
            Event::Delete(it) => {
                let name = (it.namespace().unwrap_or_default(), it.name_any());
                if let Some(slot) = self.services.get(&name) {
                    let changes = slot.changes.fetch_add(1, Relaxed) + 1;
                    slot.changes_at_deletion.store(changes, Relaxed);
                }
            }
        }
    }
}

/// Reports the changes of the Services in one namespace, or in all, to the gateway's cache.
pub(in crate::forward) async fn watch_services(gateway: &Forwarder, scope: Option<String>) -> ! {
    let (cache, client) = (&gateway.objects, gateway.client.clone());
    let api: Api<PartialObjectMeta<Service>> = match &scope {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let mut log_throttle = LogThrottle::default();
    loop {
        let mut events = pin!(watcher(api.clone(), client::watch_config()));
        let mut pause = FAILED_RETRY;
        while let Some(event) = events.next().await {
            match event {
                Ok(event) => cache.note_service_event(scope.as_ref(), event),
                Err(error) => {
                    log_throttle.log_interruption("Services", &error, gateway.clock.instant());
                    if matches!(trouble::code(&error), Some(403 | 404)) {
                        pause = REFUSED_RETRY;
                    }
                    // A watch that resumes doesn't say when it has caught up. A new list does.
                    break;
                }
            }
        }
        cache.service_scopes.lock().remove(&scope);
        tokio::time::sleep(pause).await;
    }
}
