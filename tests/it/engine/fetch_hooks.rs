//! Wraps a journal so that a test notices or delays each fetch of events.

use std::{fmt, future::ready, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use zen_fabric::journal::{
    Fetched, Holder, IngestorUid, Position, Source, SubscriptionError, wal::Wal,
};

use super::rig::local;
use crate::interceptor::{Call, Interceptor, intercept};

/// Wraps a journal, and calls a function before each read of events. The function gets the Ingestor, and the
/// position in the journal after which the read begins.
struct Tap<F>(F);

/// Wraps a journal, and delays the result of each read of events. After the read it calls the function `F`, which
/// returns a future, and gives the result when this future has finished.
struct Delay<F>(F);

/// Returns a journal that calls `on_fetch` before each read of events. `on_fetch` gets the Ingestor, and the
/// position in the journal after which the read begins.
pub(super) fn tapped(
    journal: &Arc<Wal>,
    on_fetch: impl Fn(&IngestorUid, Option<Position>) + Send + Sync + 'static,
) -> Arc<dyn Source> {
    intercept(local(Arc::clone(journal) as _), Tap(on_fetch))
}

/// Returns a journal that delays the result of each read of events. It calls `until` after the read, and waits for
/// the returned future.
pub(super) fn delayed(
    journal: &Arc<Wal>,
    until: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
) -> Arc<dyn Source> {
    intercept(local(Arc::clone(journal) as _), Delay(until))
}

impl<F> fmt::Debug for Tap<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tap")
    }
}

impl<F> fmt::Debug for Delay<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Delay")
    }
}

impl<F: Fn(&IngestorUid, Option<Position>) + Send + Sync + 'static> Interceptor for Tap<F> {
    fn pass(&self, call: Call<'_>) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        if let Call::Fetch(ingestor, after) = call {
            (self.0)(ingestor, after);
        }
        ready(Ok(())).boxed()
    }
}

impl<F: Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static> Interceptor for Delay<F> {
    fn fetched(&self, _holder: &Holder, _fetched: &Fetched) -> BoxFuture<'_, ()> {
        (self.0)()
    }
}
