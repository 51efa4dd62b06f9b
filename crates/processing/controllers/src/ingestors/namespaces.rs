//! Caches the UIDs and the labels of namespaces. Whoever misses one here asks the API server.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use k8s_openapi::api::core::v1::Namespace;
use kube::{core::PartialObjectMeta, runtime::watcher::Event};
use parking_lot::RwLock;

#[derive(Debug, Default)]
pub struct Namespaces {
    by_name: RwLock<HashMap<String, Cached>>,
}

#[derive(Debug)]
struct Cached {
    uid: Arc<str>,
    labels: Arc<BTreeMap<String, String>>,
}

impl Namespaces {
    pub fn apply(&self, event: Event<PartialObjectMeta<Namespace>>) {
        let mut by_name = self.by_name.write();
        match event {
            Event::Init => by_name.clear(),
            Event::InitDone => {}
            Event::Apply(namespace) | Event::InitApply(namespace) => {
                let meta = namespace.metadata;
                if let (Some(name), Some(uid)) = (meta.name, meta.uid) {
                    let (uid, labels) = (uid.into(), meta.labels.unwrap_or_default().into());
                    by_name.insert(name, Cached { uid, labels });
                }
            }
            Event::Delete(namespace) => {
                if let Some(name) = namespace.metadata.name {
                    by_name.remove(&name);
                }
            }
        }
    }

    /// Clears the cache of namespaces after their watch has failed, since it may be out of date.
    pub fn forget(&self) {
        self.by_name.write().clear();
    }

    #[must_use]
    pub fn uid(&self, name: &str) -> Option<Arc<str>> {
        Some(Arc::clone(&self.by_name.read().get(name)?.uid))
    }

    pub(crate) fn labels(&self, name: &str) -> Option<Arc<BTreeMap<String, String>>> {
        Some(Arc::clone(&self.by_name.read().get(name)?.labels))
    }

    /// Returns whether the watch has shown that the namespace has this UID.
    #[must_use]
    pub fn is(&self, name: &str, uid: &str) -> bool {
        let by_name = self.by_name.read();
        by_name.get(name).is_some_and(|known| *known.uid == *uid)
    }
}
