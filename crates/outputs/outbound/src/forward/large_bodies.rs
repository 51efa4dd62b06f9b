//! Lets expressions read one large body at a time, on a thread that may block.

use std::sync::Arc;

use base::locks::FairLock;

/// Intake has its own lock, so that retries delay no sender.
#[derive(Clone, Default)]
pub(super) struct LargeBodyLock(pub(super) Arc<FairLock>);

impl LargeBodyLock {
    /// Runs `shape` in a turn of its namespace. The turn lasts to its end, also if the caller stops waiting.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        namespace: &str,
        shape: impl FnOnce() -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        let turn = self.0.lock(namespace).await;
        let shaping = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            shape()
        });
        shaping.await.map_err(|error| error.to_string())?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use futures::{FutureExt as _, future::join_all};

    use super::*;

    #[tokio::test]
    async fn a_body_waits_for_one_of_another_namespaces_backlog() {
        let (lock, shaped) = (LargeBodyLock::default(), Arc::new(AtomicUsize::new(0)));
        let shape = |namespace| {
            let shaped = Arc::clone(&shaped);
            lock.run(namespace, move || Ok(shaped.fetch_add(1, Relaxed)))
        };
        let held = lock.0.lock("other").await;
        let mut all = join_all(["bank"; 20].into_iter().chain(["shop"]).map(shape));
        assert!((&mut all).now_or_never().is_none());
        drop(held);
        assert_eq!(all.await.pop(), Some(Ok(1)));
    }
}
