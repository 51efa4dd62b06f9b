//! Limits the number of URLs from which the gateway regularly fetches keys for the Ingestors of one namespace.

use std::collections::HashMap;

use parking_lot::Mutex;

/// Maximum number of URLs with keys for the Ingestors of one namespace, which leaves room for other namespaces. A
/// team has a handful of issuers.
pub(super) const MAX_PER_NAMESPACE: usize = 64;

#[derive(Debug, Default)]
pub(super) struct UrlQuota(Mutex<HashMap<String, usize>>);

/// Guard that counts one URL from which the gateway regularly fetches keys for a namespace, until the guard is
/// dropped.
#[derive(Debug)]
pub(super) struct UrlPermit<'a> {
    all: &'a UrlQuota,
    namespace: &'a str,
}

impl UrlQuota {
    /// Counts another URL with senders' keys for a namespace. `None`: it already has the maximum
    /// ([`MAX_PER_NAMESPACE`]).
    pub(super) fn try_acquire<'a>(&'a self, namespace: &'a str) -> Option<UrlPermit<'a>> {
        let mut all = self.0.lock();
        let followed = all.entry(namespace.to_owned()).or_default();
        if *followed >= MAX_PER_NAMESPACE {
            return None;
        }
        *followed += 1;
        drop(all);
        Some(UrlPermit {
            all: self,
            namespace,
        })
    }
}

impl Drop for UrlPermit<'_> {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        if let Some(followed) = all.get_mut(self.namespace) {
            *followed -= 1;
            if *followed == 0 {
                all.remove(self.namespace);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_limit_leaves_room_for_others() {
        let shares = UrlQuota::default();
        let taken: Vec<_> = (0..MAX_PER_NAMESPACE)
            .map(|_| shares.try_acquire("a"))
            .collect();
        assert!(taken.iter().all(Option::is_some));
        assert!(shares.try_acquire("a").is_none());
        assert!(shares.try_acquire("b").is_some());
        drop(taken);
        assert!(shares.try_acquire("a").is_some());
        assert!(shares.0.lock().is_empty());
    }
}
