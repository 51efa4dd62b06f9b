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
//! [`Parts`](crate::Parts) takes both apart again, so that code holds the parts that it uses and any other
//! engine can stand behind them. The parts may lie in different places: [`Local`](crate::Local) has the
//! queues from a log, and what it tells of endpoints from their gateway, too.

use std::{borrow::Cow, fmt, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::watch;

use crate::{
    AppendError, Appended, DeadLetter, Ended, Epoch, Event, Holder, IngestorUid, KeyHash, LetterId,
    LetterSummary, LogId, Millis, News, NewsCursor, RecordId, Share, SpecDigest, SpecText, Stats,
    Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, NotTaken},
    changes::{Cursor, Since},
    facts::Facts,
    outgoing::{Answer, NotSent, Sending, StoredObservations},
};

/// Name of [`IngestorStates`] in earlier releases.
#[doc(hidden)]
pub use IngestorStates as Standing;

/// Copies borrowed headers into the form in which an [`Event`] contains them.
#[must_use]
pub fn owned(headers: &[(&str, Cow<'_, str>)]) -> Vec<(Box<str>, Box<str>)> {
    let headers = headers.iter();
    headers
        .map(|(name, value)| ((*name).into(), (&**value).into()))
        .collect()
}

/// Durable storage of accepted events, and of the decision specs by which they are processed (the settings of their
/// Ingestors). The journal in the folder `wal` implements it.
///
/// Every method may be called from any task; the futures are cancel-safe, and a cancelled append
/// may still become durable.
pub trait Log: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    /// Stores `text`, the newest decision spec of `ingestor`, durably. New events are processed by it from then on.
    /// The text is kept as long as the Ingestor exists or a stored event names the spec.
    fn put_spec(
        &self,
        ingestor: &IngestorUid,
        text: Arc<str>,
    ) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;

    /// Returns the decision spec by which new events of `ingestor` are processed, so that a restarted gateway
    /// continues with it.
    fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;

    /// Forgets a deleted Ingestor, so that its decision spec and its idempotency keys can be dropped. Its
    /// unfinished events and their counts stay until they are processed, and its dead letters until they are too
    /// old.
    fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;

    /// Stores `event` durably. If two events with the same idempotency key come at the same moment, only one is
    /// stored. The call for the other one waits until the first is durable, and then returns that the journal
    /// already has the event.
    fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;

    /// Stores an event like [`Log::append`], with these headers instead of those in `event`. So the headers of most
    /// requests needn't be copied.
    fn append_with(
        self: Arc<Self>,
        event: Event,
        headers: &[(&str, Cow<'_, str>)],
    ) -> BoxFuture<'static, Result<Appended, AppendError>> {
        let headers = owned(headers);
        async move { self.append(Event { headers, ..event }).await }.boxed()
    }

    /// Returns whether an event with this idempotency key came before, whatever its payload. If so, [`Log::append`]
    /// would write nothing.
    fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;

    /// Opens a subscription for the core `holder`. The core gets events only after it has claimed buckets. Nothing
    /// is written to disk.
    fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;

    /// Returns the highest epoch of any bucket, or 0 if no core ever claimed one.
    fn highest_epoch(&self) -> Epoch;

    /// Waits until an event is processed, and returns its outcome. Returns `None` if the event was processed so
    /// long ago that the journal has forgotten its outcome. The outcome's `observation` is set only if the call
    /// already waited when the event was processed.
    fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<Ended>>;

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

    /// Returns the Ingestors whose event counts have changed since the call that returned `cursor`, with their
    /// counts at one moment, and the cursor for the next call. `None` instead of counts: the journal has nothing of
    /// that Ingestor any more. An implementation that records no changes returns [`Since::All`]: all counts may
    /// have changed.
    fn tallies_since(&self, cursor: Cursor) -> (Cursor, Since<(IngestorUid, Option<Tally>)>);

    fn share(&self, ingestor: &IngestorUid) -> Share;
}

/// Accepts events that come from inside the cluster, such as changes of Kubernetes objects, and not from a webhook
/// request. Only the core that owns an Ingestor's bucket may append them.
pub trait Intake: Send + Sync + fmt::Debug + 'static {
    /// Stores the events of a source, such as a watch of Kubernetes objects, durably and in their order. They are
    /// processed by the Ingestor's current settings (the decision spec in force). Events that the journal has
    /// already are not written again.
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, NotTaken>>;

    /// Sends Observations to the receiver of a Destination, through the gateway to which the journal belongs. This
    /// default implementation is for a journal without a gateway, and sends nothing.
    fn send(&self, _sending: Sending) -> BoxFuture<'_, Result<Answer, NotSent>> {
        async { Err(NotSent::Unsupported) }.boxed()
    }

    /// Tells the gateway how many Observations are stored, for its page. A report that gets lost isn't repeated.
    fn report_stored(&self, _stored: StoredObservations) -> BoxFuture<'_, ()> {
        async {}.boxed()
    }
}

/// Keeps dead letters: events that could not be processed, as a whole or in part. They can be replayed until they
/// are too old or make room for newer ones.
pub trait Letters: Send + Sync + fmt::Debug + 'static {
    /// Lists dead letters, oldest first, without their events; the next page starts after `after`.
    /// Bodies are read one at a time, so a long page takes time but little memory.
    fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;

    /// Returns one dead letter with its whole event.
    fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;

    /// Returns the dead letters of an event that were not replayed yet. If a replay of the event failed again, its
    /// dead letters are included.
    fn unsettled(&self, record: RecordId) -> Vec<LetterId>;

    /// Appends `event`, whose origin is [`Origin::Replay`](base::Origin::Replay), and marks the dead letter that it
    /// replays as replayed, in one atomic write. Without `force`, a dead letter that was replayed before gives
    /// [`AppendError::AlreadyReplayed`].
    fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
}

/// The event queues of a journal, as a core reaches them, perhaps over the network. The core claims, fetches and
/// commits through a [`Subscription`].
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

/// Event counts and states of a gateway's Ingestors, as cores read them. For a gateway in another process, they are
/// those that the core received last.
pub trait IngestorStates: Send + Sync + fmt::Debug + 'static {
    /// Returns the name of the gateway's Pod, if it is known.
    fn gateway(&self) -> Option<Arc<str>>;

    /// Returns the event counts of all Ingestors, taken in one snapshot.
    fn tallies(&self) -> Vec<(IngestorUid, Tally)>;

    /// Returns how many events of one Ingestor were accepted, how many wait, and how many had each outcome. All
    /// numbers are zero if the Ingestor had no events.
    fn tally(&self, ingestor: &IngestorUid) -> Tally;

    /// Returns the state of an Ingestor at the gateway. `None`: the gateway doesn't know the Ingestor.
    fn facts(&self, ingestor: &IngestorUid) -> Option<Facts>;

    /// Returns the state of each Ingestor at the gateway. The order is undefined.
    fn all_facts(&self) -> Vec<(IngestorUid, Facts)>;

    /// Returns the Ingestors whose event counts or states at the gateway ([`Facts`]) changed since an earlier call.
    /// `cursor` is the mark that the earlier call returned.
    fn news(&self, cursor: NewsCursor) -> News;

    /// Returns a counter that rises whenever the gateway's [`Facts`] of an Ingestor change.
    fn changes(&self) -> watch::Receiver<u64>;

    /// Returns the decision spec by which an Ingestor's new events are processed. `None`: there is none, or the
    /// gateway can't be asked now.
    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>>;
}
