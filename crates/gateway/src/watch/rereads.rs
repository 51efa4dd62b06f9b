//! Keeps the names of Secrets that the watch of a whole namespace must read again. The watch has skipped them,
//! because no Ingestor referenced them before.

use std::collections::{BTreeSet, HashMap};

use kube::core::ObjectMeta;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Names of Secrets that a watch is asked to read again. Each is listed once, however often it is asked for.
#[derive(Debug, Default)]
pub(crate) struct RereadQueue {
    names: Mutex<BTreeSet<String>>,
    pushed: Notify,
}

impl RereadQueue {
    pub(crate) fn push(&self, name: &str) {
        self.names.lock().insert(name.to_owned());
        self.pushed.notify_one();
    }

    /// Waits until the watch is asked to read a Secret again.
    pub(crate) async fn wait(&self) {
        self.pushed.notified().await;
    }

    pub(super) fn take(&self) -> BTreeSet<String> {
        std::mem::take(&mut *self.names.lock())
    }
}

/// Secrets that were read with requests of their own while a watch was running, with the resource version of each.
/// Older versions that the watch still reports must be ignored. Otherwise an endpoint would go back to a secret
/// that was rotated out.
#[derive(Debug, Default)]
pub(super) struct DirectReads(HashMap<String, u64>);

impl DirectReads {
    pub(super) fn record(&mut self, name: &str, version: u64) {
        self.0.insert(name.to_owned(), version);
    }

    /// Returns whether the watch reports a version of a Secret that isn't newer than the one that was already read.
    /// Resource versions are compared as numbers, which they are in each API server over etcd. One that isn't a
    /// number counts as new.
    pub(super) fn is_outdated(&mut self, reported: &ObjectMeta) -> bool {
        let name = reported.name.as_deref().unwrap_or_default();
        let Some(read_version) = self.0.get(name) else {
            return false;
        };
        let version = reported.resource_version.as_deref();
        let version = version.and_then(|version| version.parse::<u64>().ok());
        if version.is_some_and(|version| version <= *read_version) {
            return true;
        }
        self.0.remove(name);
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_up_to_direct_read_are_outdated() {
        let reported = |name: &str, version: &str| ObjectMeta {
            name: Some(name.to_owned()),
            resource_version: Some(version.to_owned()),
            ..ObjectMeta::default()
        };
        let mut reads = DirectReads::default();
        reads.record("a", 10);
        for (name, version, expected) in [
            ("b", "3", false),
            ("a", "9", true),
            ("a", "10", true),
            ("a", "11", false),
            ("a", "9", false),
        ] {
            let is_outdated = reads.is_outdated(&reported(name, version));
            assert_eq!(is_outdated, expected, "{name} {version}");
        }
    }
}
