//! Defines how a core takes events from a journal, whether that is in its own process or in a gateway's.
//!
//! ```text
//!  Subscription ──claim(bucket, epoch)──▶ ready, fetch, commit
//!               ◀──Fenced(bucket)──────── another claimed it
//! ```
//!
//! A core has one subscription per log. It gains and loses each bucket independently, under an epoch of its own.

use std::{fmt, sync::Arc};

use futures::future::BoxFuture;

use crate::{EventOutcome, Fenced, FetchLimit, Fetched, SubscriptionError};
use base::{Bucket, Epoch, IngestorUid, LogId, Millis, Position, SpecDigest};

/// Request of a core to take over one bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub bucket: Bucket,
    /// `None`: the journal chooses a new epoch, the same for all claims of one call of [`Subscription::claim`].
    pub epoch: Option<Epoch>,
}

/// A core's subscription to a journal: the queues of the Ingestors whose buckets the core has claimed. Dropping the
/// subscription ends it. The journal still remembers the epoch of each bucket, and refuses calls of earlier owners.
///
/// The futures are cancel-safe; a cancelled claim or commit may still be carried out.
pub trait Subscription: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    /// Claims buckets for this core. The journal stores core and epoch before it serves a bucket's events, and then
    /// refuses lower epochs, and other cores with the same epoch. If this core already has the bucket, it continues
    /// without a pause, and outcomes that are just being stored count under the new epoch.
    ///
    /// Returns the refused claims, for which nothing was changed; all others succeeded.
    fn claim(&self, claims: Vec<Claim>) -> BoxFuture<'_, Result<Vec<Fenced>, SubscriptionError>>;

    /// Gives up buckets. This subscription gets no further events of them, and only commits that are under way are
    /// finished. The journal keeps the bucket's epoch and this core's name until another core claims the bucket.
    fn release(&self, buckets: &[Bucket]);

    /// Returns the epoch of this core's claim to the bucket. `None`: this subscription doesn't have the bucket.
    fn epoch(&self, bucket: Bucket) -> Option<Epoch>;

    /// Waits until new events are stored for Ingestors in this core's buckets, and returns these Ingestors. After
    /// the core has claimed a bucket, all Ingestors in it that have unfinished events are returned, too.
    ///
    /// If another core has claimed a bucket, this fails once with [`SubscriptionError::Fenced`]. The bucket has left
    /// this subscription by then. The other buckets go on, and the caller calls this again.
    fn ready(&self) -> BoxFuture<'_, Result<Vec<IngestorUid>, SubscriptionError>>;

    /// Returns an Ingestor's unfinished events in order, from behind `after`, or from the oldest if that is `None`.
    fn fetch(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>>;

    /// Fetches as [`Self::fetch`] does, within the journal's limit for the memory of large events. The body of a large
    /// event counts until it is dropped, and the subscription's next large event waits for that.
    fn fetch_metered(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>>;

    /// Returns the text of a decision spec. Each unfinished event has the digest of the spec that must process it.
    fn spec(
        &self,
        digest: SpecDigest,
    ) -> BoxFuture<'_, Result<Option<Arc<str>>, SubscriptionError>>;

    /// Returns when the oldest unfinished event of an Ingestor was accepted. Cores use this time to delete expired
    /// Observations only when no unfinished event can still change them.
    fn oldest(
        &self,
        ingestor: &IngestorUid,
    ) -> BoxFuture<'_, Result<Option<Millis>, SubscriptionError>>;

    /// Stores the outcome of each of these events durably, together with the dead letters and the event counts. An
    /// event that already has an outcome keeps it, so a repeated commit changes nothing.
    fn commit(
        &self,
        ingestor: &IngestorUid,
        outcomes: Vec<EventOutcome>,
    ) -> BoxFuture<'_, Result<(), SubscriptionError>>;
}
