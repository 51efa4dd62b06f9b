//! Knows when namespaces were created, so that an Ingestor's events stay with the namespace that they were accepted for.
//!
//! The watch of namespaces can report a new one of the same name before that of Ingestors reports the deletions.

use std::{collections::HashMap, sync::Arc};

use k8s_openapi::jiff::Timestamp;
use parking_lot::Mutex;

/// The UID and the time of creation of each namespace. Its watch writes them before it sends an `Input`.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamespaceAges(Arc<Mutex<HashMap<String, (String, Timestamp)>>>);

impl NamespaceAges {
    pub(crate) fn note(&self, name: &str, uid: &str, created_at: Timestamp) {
        let age = (uid.to_owned(), created_at);
        self.0.lock().insert(name.to_owned(), age);
    }

    /// Returns the time once, so that this holds only what the catalog hasn't read yet.
    pub(super) fn take(&self, name: &str, uid: &str) -> Option<Timestamp> {
        let mut ages = self.0.lock();
        ages.get(name).filter(|(noted, _)| noted == uid)?;
        Some(ages.remove(name)?.1)
    }
}
