//! Makes a whole journal usable through the smaller traits of its parts, for code that needs only some of them.

use std::{borrow::Cow, sync::Arc};

use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::{
    AppendError, Appended, Appender, Appending, DeadLetter, Epoch, Event, EventOutcome, Holder,
    IngestorUid, Journal, KeyHash, LetterId, LetterSummary, LogId, Millis, News, NewsCursor,
    RecordId, Share, Source, SpecDigest, SpecText, Stats, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    facts::IngestorState,
    forward::ForwardQueues,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
    port::{Endpoints, IngestorStates, Intake, Letters, Log, Queues},
};
use base::{BorrowedEvent, PackedEvent};

/// Adapts a [`Journal`] or a [`Source`] (a journal as cores see it) to the narrower traits of [`port`](crate::port).
#[derive(Debug)]
pub struct Parts<T: ?Sized>(pub Arc<T>);

/// Implements trait methods for `Parts`. Each calls the wrapped journal's or source's method of the same name.
macro_rules! as_the_whole_does {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $answer:ty;)*) => {
        $(fn $name(&self $(, $argument: $type)*) -> $answer {
            self.0.$name($($argument),*)
        })*
    };
    ($(fn $name:ident(self: Arc<Self> $(, $argument:ident: $type:ty)*);)*) => {
        $(fn $name(self: Arc<Self> $(, $argument: $type)*) -> Appending {
            Arc::clone(&self.0).$name($($argument),*)
        })*
    };
}

#[deny(clippy::missing_trait_methods)]
impl Log for Parts<dyn Journal> {
    as_the_whole_does! {
        fn append_with(self: Arc<Self>, event: Event, headers: &[(&str, Cow<'_, str>)]);
        fn append_group(self: Arc<Self>, copies: &[Event], event: &Event);
        fn append_filtered_group(self: Arc<Self>, copies: &[Event], event: &Event);
        fn append_packed_group(self: Arc<Self>, copies: &[PackedEvent], event: &BorrowedEvent<'_>, is_filtered: bool);
    }

    as_the_whole_does! {
        fn log(&self) -> LogId;
        fn put_spec(&self, ingestor: &IngestorUid, text: Arc<str>) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;
        fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;
        fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;
        fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;
        fn appender(&self) -> Option<Arc<dyn Appender>>;
        fn forward_queues(&self) -> Option<Arc<dyn ForwardQueues>>;
        fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;
        fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;
        fn highest_epoch(&self) -> Epoch;
        fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;
        fn stats(&self) -> Stats;
        fn close(&self) -> BoxFuture<'_, ()>;
    }
}

impl Endpoints for Parts<dyn Journal> {
    as_the_whole_does! {
        fn tally(&self, ingestor: &IngestorUid) -> Tally;
        fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        fn tallies_since(&self, cursor: Cursor) -> (Cursor, ChangeSet<(IngestorUid, Option<Tally>)>);
        fn share(&self, ingestor: &IngestorUid) -> Share;
    }
}

impl Letters for Parts<dyn Journal> {
    as_the_whole_does! {
        fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;
        fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;
        fn unsettled(&self, record: RecordId) -> Vec<LetterId>;
        fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
    }
}

impl Queues for Parts<dyn Source> {
    as_the_whole_does! {
        fn log(&self) -> LogId;
        fn open(&self, holder: Holder) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>>;
        fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>>;
        fn is_local(&self) -> bool;
    }
}

#[deny(clippy::missing_trait_methods)]
impl IngestorStates for Parts<dyn Source> {
    as_the_whole_does! {
        fn gateway(&self) -> Option<Arc<str>>;
        fn is_connected(&self) -> bool;
        fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        fn tally(&self, ingestor: &IngestorUid) -> Tally;
        fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState>;
        fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)>;
        fn news(&self, heard: NewsCursor) -> News;
        fn changes(&self) -> watch::Receiver<u64>;
        fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>>;
    }
}

#[deny(clippy::missing_trait_methods)]
impl Intake for Parts<dyn Source> {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        self.0.append(batch)
    }

    fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        self.0.send(sending)
    }

    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        self.0.pace(request)
    }
}
