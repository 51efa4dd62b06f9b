//! Defines all that a core needs of a gateway and its journal, which may be in another process.

use std::{fmt, sync::Arc};

use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::{
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};
use base::{Epoch, Holder, IngestorUid, LogId};
use journal::{
    SpecText, Subscription, SubscriptionError, Tally,
    changes::{ChangeSet, Cursor},
    port::Intake,
};

/// A gateway's journal as a core sees it.
pub trait Source: Queues + IngestorStates + Intake + Deliveries {}

impl<T: Queues + IngestorStates + Intake + Deliveries> Source for T {}

/// Marks which changes of Ingestors' event counts and states a reader has seen. The default has seen none.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewsCursor {
    pub tallies: Cursor,
    pub facts: Cursor,
}

/// Ingestors whose event counts or states at the gateway ([`IngestorState`]) changed since a core last asked.
#[derive(Debug)]
pub struct News {
    /// Mark for the reader's next call, which then returns only later changes.
    pub heard: NewsCursor,
    /// Ingestors with new event counts. `None`: the journal has nothing of the Ingestor any more.
    pub tallies: ChangeSet<(IngestorUid, Option<Tally>)>,
    /// Ingestors with a new state. `None`: the gateway doesn't know the Ingestor any more.
    pub facts: ChangeSet<(IngestorUid, Option<IngestorState>)>,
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
    fn is_connected(&self) -> bool;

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

/// The calls of the core that owns a Destination to the gateway that sends to it.
pub trait Deliveries: Send + Sync + fmt::Debug + 'static {
    /// Sends Observations to a Destination.
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>>;

    /// Passes shares and bounds to the gateway, also while it drains.
    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>>;
}
