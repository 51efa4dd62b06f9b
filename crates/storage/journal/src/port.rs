//! Defines the traits that an implementation of the journal provides, one for each of its tasks.
//!
//! ```text
//!            where the log lies                  where cores work on it
//!  Journal = Log                       Source = Queues         append, claim, fetch, commit
//!          + Endpoints                        + IngestorStates what is known of each endpoint
//!          + Intake                           + Intake         events that no request brings
//!          + Letters
//! ```
//!
//! A type with all parts of a side is a [`Journal`](crate::Journal) or a [`Source`](crate::Source).
//! [`Parts`](crate::Parts) splits both again, so that code holds only what it uses, of any engine. The parts may be in
//! different places: [`Local`](crate::Local) has its queues from a log, and Ingestors' states from the gateway.

use std::{borrow::Cow, fmt, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::watch;

use crate::{
    AppendError, Appended, Appender, Appending, DeadLetter, Epoch, Event, EventOutcome, Holder,
    IngestorUid, KeyHash, LetterId, LetterSummary, LogId, Millis, News, NewsCursor, RecordId,
    Share, SpecDigest, SpecText, Stats, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    facts::IngestorState,
    forward::ForwardQueues,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};
use base::{BorrowedEvent, PackedEvent, unpacked};

/// Converts borrowed HTTP headers into the owned name-value pairs that an [`Event`] stores.
#[must_use]
pub fn owned(headers: &[(&str, Cow<'_, str>)]) -> Vec<(Box<str>, Box<str>)> {
    let headers = headers.iter();
    headers
        .map(|(name, value)| ((*name).into(), (&**value).into()))
        .collect()
}

/// Returns the answer of a journal without forward queues to [`Log::append_group`].
pub(crate) fn no_forward_queues() -> Appending {
    let why = "this journal has no queues for Destinations";
    async { Err(AppendError::Disk(why.to_owned())) }.boxed()
}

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

    /// Stores `event` durably. Of two concurrent events with the same idempotency key, only one is stored. The other
    /// call waits until that one is durable, and then reports a repeated delivery.
    fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;

    /// Stores an event like [`Log::append`], with `headers` instead of its own, so that they usually needn't be copied.
    fn append_with(self: Arc<Self>, event: Event, headers: &[(&str, Cow<'_, str>)]) -> Appending {
        let headers = owned(headers);
        async move { self.append(Event { headers, ..event }).await }.boxed()
    }

    /// Stores `event` like [`Log::append`], together with its `copies` for forward queues: all of them, or none. A
    /// repeated delivery stores no copy. The copies get the positions directly in front of the event's, in their order.
    fn append_group(self: Arc<Self>, _copies: &[Event], _event: &Event) -> Appending {
        no_forward_queues()
    }

    /// Stores a group like [`Log::append_group`], for an `event` whose spec filters everything. The journal may end the
    /// event as filtered in the same write, so that no core has to fetch it.
    fn append_filtered_group(self: Arc<Self>, copies: &[Event], event: &Event) -> Appending {
        self.append_group(copies, event)
    }

    /// Stores a group like [`Log::append_group`] or [`Log::append_filtered_group`], without a copy of each header.
    fn append_packed_group(
        self: Arc<Self>,
        copies: &[PackedEvent],
        event: &BorrowedEvent<'_>,
        is_filtered: bool,
    ) -> Appending {
        let copies: Vec<_> = copies.iter().map(unpacked).collect();
        if is_filtered {
            self.append_filtered_group(&copies, &unpacked(event))
        } else {
            self.append_group(&copies, &unpacked(event))
        }
    }

    /// Returns the way by which gateways store events. `None`: they call the methods above.
    fn appender(&self) -> Option<Arc<dyn Appender>> {
        None
    }

    /// Opens the queues in which copies wait for Destinations. `None`: this journal has none.
    fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>> {
        None
    }

    /// Returns whether this idempotency key came before, with any payload. If so, [`Log::append`] writes nothing.
    fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;

    /// Opens a subscription for the core `holder`, without a write. It serves events only once buckets are claimed.
    fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;

    /// Returns the highest epoch of any bucket, or 0 if no core ever claimed one.
    fn highest_epoch(&self) -> Epoch;

    /// Waits until an event is processed, and returns its outcome. `None`: the journal has forgotten the outcome. The
    /// outcome's `observation` is set only if the call already waited when the event was processed.
    fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;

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
    /// nothing of that Ingestor any more. An implementation that records no changes returns [`ChangeSet::All`].
    fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>);

    fn share(&self, ingestor: &IngestorUid) -> Share;
}

/// Accepts events from inside the cluster, such as changed objects, from the core that owns the Ingestor's bucket.
pub trait Intake: Send + Sync + fmt::Debug + 'static {
    /// Stores the events of a source, such as a watch, durably and in order. They are processed by the Ingestor's
    /// current decision spec. Events that the journal has already are not written again.
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>>;

    /// Sends Observations to a Destination through the journal's gateway. The default has no gateway and sends nothing.
    fn send(&self, _sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        async { Err(NotSent::no_gateway()) }.boxed()
    }

    /// Passes shares and bounds to the journal's gateway, also while it drains. The default has no gateway.
    fn pace(&self, _request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        async { Err(NotSent::no_gateway()) }.boxed()
    }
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

/// A journal's event queues, perhaps remote. A core claims, fetches and commits through a [`Subscription`].
pub trait Queues: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    /// Opens a subscription for the core `holder`. The core gets events only after it has claimed buckets.
    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>>;

    /// Returns the highest epoch that the journal has stored for any bucket. If the object `ShardMap` is lost, the
    /// cores create a new one with higher epochs, so that the journal accepts the new owners.
    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>>;

    /// Returns whether the journal belongs to this process. The process ends when such a journal closes. Any other
    /// journal belongs to a gateway in another process, and may be reachable again later.
    fn is_local(&self) -> bool;
}

/// Event counts and states of a gateway's Ingestors, as cores read them. Of a remote gateway: those received last.
pub trait IngestorStates: Send + Sync + fmt::Debug + 'static {
    /// Returns the name of the gateway's Pod, if it is known.
    fn gateway(&self) -> Option<Arc<str>>;

    /// Returns false while the connection to a remote gateway is broken, so that its states may be outdated.
    fn is_connected(&self) -> bool {
        true
    }

    /// Returns the event counts of all Ingestors, taken in one snapshot.
    fn tallies(&self) -> Vec<(IngestorUid, Tally)>;

    /// Returns how many events of one Ingestor were accepted, wait, and had each outcome: zeros if it had none.
    fn tally(&self, ingestor: &IngestorUid) -> Tally;

    /// Returns the state of an Ingestor at the gateway. `None`: the gateway doesn't know the Ingestor.
    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;

    /// Returns the state of each Ingestor at the gateway. The order is undefined.
    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)>;

    /// Returns the Ingestors whose event counts or states changed since the call that returned `cursor`.
    fn news(&self, cursor: NewsCursor) -> News;

    /// Returns a counter that rises whenever the state of an Ingestor at the gateway changes.
    fn changes(&self) -> watch::Receiver<u64>;

    /// Returns the decision spec for an Ingestor's new events. `None`: there is none, or the gateway can't be asked.
    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>>;
}
