//! Locks at which the backlog of one namespace doesn't hold up the others.

use std::{collections::HashMap, sync::Arc};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// A separate lock for each namespace.
#[derive(Debug, Default)]
pub struct NamespaceLocks(parking_lot::Mutex<HashMap<Box<str>, Arc<Mutex<()>>>>);

impl NamespaceLocks {
    #[must_use]
    pub fn of(&self, namespace: &str) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        if let Some(lock) = locks.get(namespace) {
            return Arc::clone(lock);
        }
        // Forgets the namespaces that neither hold their lock nor wait for it.
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        Arc::clone(locks.entry(namespace.into()).or_default())
    }
}

/// One lock that namespaces get round-robin. Only the first waiter of each namespace stands in the common queue, so it
/// waits for at most one turn of each other namespace.
#[derive(Debug, Default)]
pub struct FairLock {
    namespaces: NamespaceLocks,
    common: Arc<Mutex<()>>,
}

/// Holds a [`FairLock`] until it is dropped.
#[derive(Debug)]
pub struct FairGuard {
    _common: OwnedMutexGuard<()>,
    _of_namespace: OwnedMutexGuard<()>,
}

impl FairLock {
    pub async fn lock(&self, namespace: &str) -> FairGuard {
        FairGuard {
            _of_namespace: self.namespaces.of(namespace).lock_owned().await,
            _common: Arc::clone(&self.common).lock_owned().await,
        }
    }

    #[must_use]
    pub fn try_lock(&self, namespace: &str) -> Option<FairGuard> {
        Some(FairGuard {
            _of_namespace: self.namespaces.of(namespace).try_lock_owned().ok()?,
            _common: Arc::clone(&self.common).try_lock_owned().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, future::join_all};

    use super::*;

    #[tokio::test]
    async fn namespaces_take_turns_however_many_waiters_each_has() {
        let (lock, order) = (FairLock::default(), parking_lot::Mutex::new(String::new()));
        let work = async |namespace| {
            let _turn = lock.lock(namespace).await;
            order.lock().push_str(namespace);
            tokio::task::yield_now().await;
        };
        join_all(["a", "a", "a", "a", "b", "b", "c"].map(work)).await;
        assert_eq!(*order.lock(), "abcabaa");
    }

    #[test]
    fn a_waiter_that_gives_up_leaves_nothing_behind() {
        let lock = FairLock::default();
        let held = lock.try_lock("a").unwrap();
        assert!(lock.try_lock("b").is_none());
        assert!(lock.lock("b").now_or_never().is_none());
        drop(held);
        assert!(lock.try_lock("c").is_some());
        assert_eq!(lock.namespaces.0.lock().len(), 1);
    }
}
