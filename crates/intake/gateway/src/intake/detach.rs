//! Finishes storing an event whose sender has hung up.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use futures::future::BoxFuture;

use crate::journals::OpenJournal;
use endpoint::problem::Kind;

impl OpenJournal {
    /// Runs `storing` in the caller's task. If the caller is dropped first, it continues in a task of its own.
    pub(super) fn despite_hang_up<T: 'static>(
        &self,
        storing: BoxFuture<'static, T>,
        has_failed: fn(&T) -> bool,
    ) -> impl Future<Output = T> {
        DetachOnDrop {
            journal: self,
            storing: Some(storing),
            has_failed,
        }
    }
}

struct DetachOnDrop<'a, T: 'static> {
    journal: &'a OpenJournal,
    /// `None` once it has finished.
    storing: Option<BoxFuture<'static, T>>,
    has_failed: fn(&T) -> bool,
}

impl<T> Future for DetachOnDrop<'_, T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let Some(storing) = &mut self.storing else {
            return Poll::Pending;
        };
        let result = std::task::ready!(storing.as_mut().poll(cx));
        self.storing = None;
        Poll::Ready(result)
    }
}

impl<T> Drop for DetachOnDrop<'_, T> {
    fn drop(&mut self) {
        let Some(storing) = self.storing.take() else {
            return;
        };
        let (metrics, has_failed) = (self.journal.pools.metrics.clone(), self.has_failed);
        metrics.hung_up.inc();
        // The connection may be on the low-priority runtime for often refused senders. The append must outlive that
        // runtime, so it is spawned on the main one.
        let _runtime = self.journal.runtime.enter();
        self.journal
            .tasks
            .spawn_contained("gateway-append", async move {
                if has_failed(&storing.await) {
                    metrics.count_rejected(Kind::Aborted);
                }
            });
    }
}
