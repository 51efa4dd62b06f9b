//! Defines the traits of a journal, one for each of its tasks. Code holds only the one that it uses.

use std::{fmt, sync::Arc};

use futures::future::BoxFuture;

use crate::{
    AppendError, Appended, Appending, CompressedBody, DeadLetter, EventOutcome, LetterSummary,
    Share, SpecText, Stats, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    forward::ForwardQueues,
    remains::{Remainder, StoredGroup},
};
use base::{
    Epoch, Event, Group, Holder, IngestorUid, KeyHash, LetterId, LogId, Millis, RecordId,
    SpecDigest,
};

/// A gateway's whole journal.
pub trait Journal: Log + Endpoints + Intake + Letters {}

impl<T: Log + Endpoints + Intake + Letters> Journal for T {}

/// Durable storage of accepted events, and of the decision specs by which they are processed. `wal` implements it.
///
/// Any task may call any method. The futures are cancel-safe, and a cancelled append may still become durable.
pub trait Log: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    /// Stores `text`, the newest decision spec of `ingestor`, durably. New events are processed by it from then on.
    /// The text is kept as long as the Ingestor exists or a stored event names the spec.
    fn put_spec(
        &self,
        ingestor: &IngestorUid,
        text: Arc<str>,
    ) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;

    /// Returns the decision spec for new events of `ingestor`, so that a restarted gateway continues with it.
    fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;

    /// Forgets a deleted Ingestor, so that its decision spec and idempotency keys can be dropped. Its unfinished events
    /// and their counts stay until they are processed, and its dead letters until they are too old.
    fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;

    /// Stores an event with its copies durably: all of them, or none. Copies that have the plain bytes of `compressed`
    /// aren't compressed again.
    ///
    /// Of two concurrent events with the same idempotency key, only one is stored. The other call waits until that one
    /// is durable, and then reports a repeated delivery.
    fn append(&self, group: &Group, compressed: Option<&CompressedBody>) -> Appending;

    /// Stores groups as [`Log::append`] does, in their order, and begins none after a refusal. A repeated delivery is
    /// no refusal, whatever its payload. Returns a result for each group that was begun.
    ///
    /// A crash or a refusal leaves the first groups. Appends of others wait while these are staged.
    fn append_in_order(
        &self,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>>;

    /// Like [`Log::append_in_order`], for requests of one Ingestor, but a crash or a refusal leaves all new groups or
    /// none. A refusal is the only result. It costs a second sync, and is only for a journal on a volume.
    fn append_whole_list(
        &self,
        groups: &[Group],
    ) -> BoxFuture<'static, Vec<Result<Appended, AppendError>>>;

    /// Returns whether the journal compresses the bodies of copies, so that a [`CompressedBody`] saves it that work.
    fn compresses_bodies(&self) -> bool;

    /// Opens the queues in which copies wait for Destinations.
    fn forward_queues(&self) -> Arc<dyn ForwardQueues>;

    /// Returns whether this idempotency key came before, with any payload. If so, [`Log::append`] writes nothing.
    fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;

    /// Opens a subscription for the core `holder`, without a write. It serves events only once buckets are claimed.
    fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;

    /// Returns the highest epoch of any bucket, or 0 if no core ever claimed one.
    fn highest_epoch(&self) -> Epoch;

    /// Waits until an event is processed, and returns its outcome. `None`: the journal has forgotten the outcome. The
    /// outcome's `observation` is set only if the call already waited when the event was processed.
    fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;

    /// Returns the records of an event that wait, or are dead letters which never give way. `None`: the journal is
    /// closing, so none of them ends any more.
    fn remains(&self, event: StoredGroup<'_>) -> Option<Vec<Remainder>>;

    fn stats(&self) -> Stats;

    /// Makes all accepted events durable and closes the journal; later appends fail with [`AppendError::Closing`].
    fn close(&self) -> BoxFuture<'_, ()>;
}

/// Event counts and journal usage of each Ingestor.
pub trait Endpoints: Send + Sync + fmt::Debug + 'static {
    /// Returns the event counts of one Ingestor: all zeros for one that was never seen.
    fn tally(&self, ingestor: &IngestorUid) -> Tally;

    /// Returns the event counts of all Ingestors, taken in one snapshot.
    fn tallies(&self) -> Vec<(IngestorUid, Tally)>;

    /// Returns the next cursor, and a snapshot of the event counts that changed since `cursor`. `None`: the journal has
    /// nothing of that Ingestor any more.
    fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>);

    fn share(&self, ingestor: &IngestorUid) -> Share;
}

/// Accepts events from inside the cluster, such as changed objects, from the core that owns the Ingestor's bucket.
pub trait Intake: Send + Sync + fmt::Debug + 'static {
    /// Stores the events of a source, such as a watch, durably and in order. They are processed by the Ingestor's
    /// current decision spec. Events that the journal has already are not written again.
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>>;
}

/// Keeps dead letters: events that failed wholly or in part. They can be replayed until they expire or are evicted.
pub trait Letters: Send + Sync + fmt::Debug + 'static {
    /// Lists dead letters, oldest first, without their events; the next page starts after `after`.
    /// Bodies are read one at a time, so a long page takes time but little memory.
    fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;

    /// Returns one dead letter with its whole event.
    fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;

    /// Returns the dead letters of an event that were not replayed yet, including those of replays that failed again.
    fn unsettled(&self, record: RecordId) -> Vec<LetterId>;

    /// Appends `event`, an [`Origin::Replay`](base::Origin::Replay), and atomically marks its dead letter as replayed.
    /// Without `force`, a dead letter that was replayed before gives [`AppendError::AlreadyReplayed`].
    fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
}
