//! Queues the Secrets that a namespace's watch skipped while no Ingestor referenced them, and must now read again.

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

/// Resource version of each Secret that was read directly while a watch was running. Older versions that the watch
/// still reports must be ignored, or an endpoint would go back to a secret that was rotated out.
#[derive(Debug, Default)]
pub(super) struct DirectReads(HashMap<String, u64>);

impl DirectReads {
    pub(super) fn record(&mut self, name: &str, version: u64) {
        self.0.insert(name.to_owned(), version);
    }

    /// Returns whether a watch event is no newer than the version of the Secret that was read directly. A newer event
    /// means that the watch has caught up, so the recorded version is removed. Resource versions are compared as
    /// numbers, which they are in each API server over etcd. Any other counts as new.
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
