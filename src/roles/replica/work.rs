//! Connects a replica's coordination to its engine.

use futures::{FutureExt as _, future::BoxFuture};

use ::{engine::start as engine, fleet::Work};
use base::{Bucket, Epoch};
use coordination::names::Holder;

/// Passes the decisions of the coordination on to this replica's engine.
#[derive(Debug)]
pub(super) struct EngineWork(pub(super) engine::Handle);

impl Work for EngineWork {
    /// Tells the engine the identity, `pod#incarnation`, under which it claims buckets from now on.
    fn became(&self, holder: Holder) {
        self.0.set_holder(Some(base::Holder::from(&holder)));
    }

    fn own(&self, buckets: &[(Bucket, Epoch)]) {
        self.0.own(buckets);
    }

    fn release(&self, buckets: &[(Bucket, Epoch)]) {
        self.0.release(buckets);
    }

    fn drop_buckets(&self, buckets: &[Bucket]) {
        self.0.drop_buckets(buckets);
    }

    /// Allows or forbids the engine to start writes.
    fn gate(&self, open: bool) {
        self.0.gate(open);
    }

    /// Tells the engine which buckets it would take over if their owners died, so that it keeps their caches filled.
    fn standby(&self, buckets: Vec<Bucket>) {
        self.0.standby(buckets);
    }

    /// Returns the highest epochs that the journals and the Ingestors' statuses have stored.
    fn survey(&self) -> BoxFuture<'_, Vec<Epoch>> {
        self.0.survey().boxed()
    }
}
