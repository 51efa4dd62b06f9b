//! Combines all parts of a journal, and all parts of what a core needs of a journal, in one trait each.
//!
//! The traits in [`port`](crate::port) document the methods. A type that implements them gets these traits too. A type
//! may also implement [`Journal`] or [`Source`] itself, and leave out the methods with a default.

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
    port::{Endpoints, IngestorStates, Intake, Letters, Log, Queues, no_forward_queues, owned},
};
use base::{BorrowedEvent, PackedEvent, unpacked};

/// A gateway's journal: [`Log`], [`Endpoints`], [`Intake`] and [`Letters`] in one trait.
pub trait Journal: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    fn put_spec(
        &self,
        ingestor: &IngestorUid,
        text: Arc<str>,
    ) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;

    fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;

    /// Appends `event` with `headers` instead of its own. They are passed borrowed so that a journal can encode them
    /// without a copy; this default copies them.
    fn append_with(self: Arc<Self>, event: Event, headers: &[(&str, Cow<'_, str>)]) -> Appending {
        let headers = owned(headers);
        async move { self.append(Event { headers, ..event }).await }.boxed()
    }

    /// Stores an event with its copies, as [`Log::append_group`] does. The default refuses them.
    fn append_group(self: Arc<Self>, _copies: &[Event], _event: &Event) -> Appending {
        no_forward_queues()
    }

    /// Stores an event with its copies, as [`Log::append_filtered_group`] does.
    fn append_filtered_group(self: Arc<Self>, copies: &[Event], event: &Event) -> Appending {
        self.append_group(copies, event)
    }

    /// Stores an event with its copies, as [`Log::append_packed_group`] does.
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

    fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>> {
        None
    }

    /// Returns whether this idempotency key came before. The default, for a journal that can't tell, is false.
    fn remembers(&self, _ingestor: &IngestorUid, _key: &KeyHash, _now: Millis) -> bool {
        false
    }

    /// Stores events from a source inside the cluster, such as changed Kubernetes objects. The default refuses them. It
    /// is for a journal that can't check whether the calling core owns the Ingestor's bucket.
    fn append_all(&self, _batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        async { Err(BatchError::Closing) }.boxed()
    }

    fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;

    fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;

    fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;

    fn tally(&self, ingestor: &IngestorUid) -> Tally;

    fn tallies(&self) -> Vec<(IngestorUid, Tally)>;

    /// Returns the event counts that changed since the cursor. The default tracks nothing: any may have changed.
    fn tallies_since(&self, _cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>) {
        (Cursor::default(), ChangeSet::All)
    }

    fn share(&self, ingestor: &IngestorUid) -> Share;

    fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;

    fn highest_epoch(&self) -> Epoch;

    fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;

    fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;

    /// Returns an event's dead letters that were not replayed yet. The default can't tell, and returns none.
    fn unsettled(&self, _record: RecordId) -> Vec<LetterId> {
        Vec::new()
    }

    fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;

    fn stats(&self) -> Stats;

    fn close(&self) -> BoxFuture<'_, ()>;
}

/// Implements methods of `Journal` or `Source`. Each calls the same method of the smaller trait named before it.
macro_rules! as_a_part_does {
    ($($part:ident: fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $answer:ty;)*) => {
        $(fn $name(&self $(, $argument: $type)*) -> $answer {
            $part::$name(self $(, $argument)*)
        })*
    };
    ($($part:ident: fn $name:ident(self: Arc<Self> $(, $argument:ident: $type:ty)*);)*) => {
        $(fn $name(self: Arc<Self> $(, $argument: $type)*) -> Appending {
            $part::$name(self $(, $argument)*)
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl<T: Log + Endpoints + Intake + Letters> Journal for T {
    as_a_part_does! {
        Log: fn append_with(self: Arc<Self>, event: Event, headers: &[(&str, Cow<'_, str>)]);
        Log: fn append_group(self: Arc<Self>, copies: &[Event], event: &Event);
        Log: fn append_filtered_group(self: Arc<Self>, copies: &[Event], event: &Event);
        Log: fn append_packed_group(self: Arc<Self>, copies: &[PackedEvent], event: &BorrowedEvent<'_>, is_filtered: bool);
    }

    as_a_part_does! {
        Log: fn log(&self) -> LogId;
        Log: fn put_spec(&self, ingestor: &IngestorUid, text: Arc<str>) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;
        Log: fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;
        Log: fn appender(&self) -> Option<Arc<dyn Appender>>;
        Log: fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>>;
        Log: fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;
        Intake: fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>>;
        Log: fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;
        Log: fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;
        Log: fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;
        Endpoints: fn tally(&self, ingestor: &IngestorUid) -> Tally;
        Endpoints: fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        Endpoints: fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>);
        Endpoints: fn share(&self, ingestor: &IngestorUid) -> Share;
        Log: fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;
        Log: fn highest_epoch(&self) -> Epoch;
        Letters: fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;
        Letters: fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;
        Letters: fn unsettled(&self, record: RecordId) -> Vec<LetterId>;
        Letters: fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
        Log: fn stats(&self) -> Stats;
        Log: fn close(&self) -> BoxFuture<'_, ()>;
    }
}

/// Everything that a core needs of a journal: [`Queues`], [`IngestorStates`] and [`Intake`] in one trait.
pub trait Source: Send + Sync + fmt::Debug + 'static {
    fn log(&self) -> LogId;

    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>>;

    fn tallies(&self) -> Vec<(IngestorUid, Tally)>;

    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        let found = self.tallies().into_iter().find(|(uid, _)| uid == ingestor);
        found.map(|(_, tally)| tally).unwrap_or_default()
    }

    /// Returns which Ingestors' event counts (`tallies`) and states at the gateway (`facts`) changed since `cursor`,
    /// and the next cursor (`heard`). This default tracks no changes, so it reports that all may have changed.
    fn news(&self, cursor: NewsCursor) -> News {
        News {
            heard: cursor,
            tallies: ChangeSet::All,
            facts: ChangeSet::All,
        }
    }

    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;

    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)>;

    fn changes(&self) -> watch::Receiver<u64>;

    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>>;

    /// Stores events from inside the cluster durably, as [`Intake::append_all`] does. This default implementation
    /// refuses them. It is for a journal that can't check whether the calling core owns the Ingestor's bucket.
    fn append(&self, _batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        async { Err(BatchError::Closing) }.boxed()
    }

    /// Lets the gateway send Observations to a Destination, as [`Intake::send`] does. The default sends nothing.
    fn send(&self, _sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        async { Err(NotSent::no_gateway()) }.boxed()
    }

    /// Passes shares and bounds to the gateway, as [`Intake::pace`] does. The default has no gateway.
    fn pace(&self, _request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        async { Err(NotSent::no_gateway()) }.boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>>;

    fn gateway(&self) -> Option<Arc<str>> {
        None
    }

    fn is_connected(&self) -> bool {
        true
    }

    fn is_local(&self) -> bool {
        false
    }
}

#[deny(clippy::missing_trait_methods)]
impl<T: Queues + IngestorStates + Intake> Source for T {
    as_a_part_does! {
        Queues: fn log(&self) -> LogId;
        Queues: fn open(&self, holder: Holder) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>>;
        IngestorStates: fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        IngestorStates: fn tally(&self, ingestor: &IngestorUid) -> Tally;
        IngestorStates: fn news(&self, heard: NewsCursor) -> News;
        IngestorStates: fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;
        IngestorStates: fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)>;
        IngestorStates: fn changes(&self) -> watch::Receiver<u64>;
        IngestorStates: fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>>;
        Intake: fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>>;
        Intake: fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>>;
        Queues: fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>>;
        IngestorStates: fn gateway(&self) -> Option<Arc<str>>;
        IngestorStates: fn is_connected(&self) -> bool;
        Queues: fn is_local(&self) -> bool;
    }

    fn append(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        Intake::append_all(self, batch)
    }
}
