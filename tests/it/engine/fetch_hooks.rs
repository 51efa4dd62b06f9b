//! Wraps a journal so that a test notices or delays each fetch of events.

use std::{fmt, future::ready, sync::Arc};

use base::{Holder, IngestorUid, Position};
use futures::{FutureExt as _, future::BoxFuture};
use journal::{Fetched, SubscriptionError, wal::Wal};
use reports::Source;

use super::rig::local;
use crate::interceptor::{Call, Interceptor, intercept};

struct Hooks<B, A> {
    before: B,
    after: A,
}

/// Returns a journal that calls `before` ahead of each fetch, with the position after which the fetch begins.
pub(super) fn tapped(
    journal: &Arc<Wal>,
    before: impl Fn(&IngestorUid, Option<Position>) + Send + Sync + 'static,
) -> Arc<dyn Source> {
    let after = || ready(()).boxed();
    intercept(local(Arc::clone(journal) as _), Hooks { before, after })
}

/// Returns a journal that holds the result of each fetch back until the future from `after` has finished.
pub(super) fn delayed(
    journal: &Arc<Wal>,
    after: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
) -> Arc<dyn Source> {
    let before = |_: &IngestorUid, _| {};
    intercept(local(Arc::clone(journal) as _), Hooks { before, after })
}

impl<B, A> fmt::Debug for Hooks<B, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooks")
    }
}

impl<B, A> Interceptor for Hooks<B, A>
where
    B: Fn(&IngestorUid, Option<Position>) + Send + Sync + 'static,
    A: Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static,
{
    fn pass(&self, call: Call<'_>) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        if let Call::Fetch(ingestor, after) = call {
            (self.before)(ingestor, after);
        }
        ready(Ok(())).boxed()
    }

    fn fetched(&self, _holder: &Holder, _fetched: &Fetched) -> BoxFuture<'_, ()> {
        (self.after)()
    }
}
