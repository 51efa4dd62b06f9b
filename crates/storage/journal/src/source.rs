//! Gives a core access to a journal: to one in the core's own process, or to that of a gateway over the network.
//!
//! ```text
//!  Source ──open(holder)──▶ Subscription ──claim(bucket, epoch)──▶ ready, fetch, commit
//!                                        ◀──Fenced(bucket)──────── another claimed it
//! ```
//!
//! A core has one subscription per log. It gains and loses each bucket independently, under an epoch of its own.

use std::{fmt, future::ready, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub use super::whole::Source;
use super::{
    EventOutcome, Fenced, FetchLimit, Fetched, Journal, SpecText, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    changes::{ChangeSet, Cursor},
    facts::{FactSource, IngestorState},
    outgoing::{Answer, NotSent, SendRequest, Sender},
    pace::{PaceAnswer, PaceRequest, Paced},
    port::{IngestorStates, Intake, Queues},
};
use base::{
    Bucket, DestinationUid, Epoch, Holder, IngestorUid, LogId, Millis, Position, SpecDigest,
};

/// Request of a core to take over one bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    pub bucket: Bucket,
    /// `None`: the journal chooses a new epoch, the same for all claims of one call of [`Subscription::claim`].
    pub epoch: Option<Epoch>,
}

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
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.fetch(ingestor, after, limit)
    }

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

/// A journal in this process, as a core in the same process reads it.
#[derive(Clone, Debug)]
pub struct Local {
    journal: Arc<dyn Journal>,
    state_source: Arc<dyn FactSource>,
    gateway: Option<Arc<str>>,
    /// Cancelled when the gateway accepts no more events.
    draining: CancellationToken,
    destination_sender: Option<Arc<dyn Sender>>,
    paced: Option<Arc<dyn Paced>>,
}

impl Local {
    /// Creates the interface through which a core reads a `journal` in its own process. `state_source` has the
    /// gateway's state of each Ingestor. Nothing is sent to Destinations until [`Local::sending`] sets a sender.
    #[must_use]
    pub fn new(journal: Arc<dyn Journal>, state_source: Arc<dyn FactSource>) -> Self {
        Self {
            journal,
            state_source,
            gateway: None,
            draining: CancellationToken::new(),
            destination_sender: None,
            paced: None,
        }
    }

    /// Sets the sender through which the journal's gateway sends Observations to Destinations.
    #[must_use]
    pub fn sending(self, sender: Arc<dyn Sender>) -> Self {
        let sender = Some(sender);
        Self {
            destination_sender: sender,
            ..self
        }
    }

    /// Sets the part of the gateway that takes shares of rate limits, and the bounds of ordered queues.
    #[must_use]
    pub fn pacing(self, paced: Option<Arc<dyn Paced>>) -> Self {
        Self { paced, ..self }
    }

    /// Checks that a core still owns a Destination's bucket. Destinations are sharded by UID like Ingestors.
    async fn check_owner(
        &self,
        destination: &DestinationUid,
        holder: &Holder,
        epoch: Epoch,
    ) -> Result<(), NotSent> {
        // An empty batch writes nothing.
        let check = Batch {
            ingestor: destination.clone(),
            holder: holder.clone(),
            epoch,
            accepted_at: Millis(0),
            events: Vec::new(),
        };
        match self.journal.append_all(check).await {
            Err(BatchError::Fenced(fenced)) => Err(fenced.into()),
            Err(BatchError::Closing) => Err(NotSent::Closing),
            _ => Ok(()),
        }
    }

    /// Sets the token that is cancelled when the gateway drains. Cores can then neither append nor send through it.
    #[must_use]
    pub fn until(self, draining: CancellationToken) -> Self {
        Self { draining, ..self }
    }

    /// Sets the name of the Pod whose gateway has this journal. Cores know the gateway by this name.
    #[must_use]
    pub fn of_gateway(self, pod: Arc<str>) -> Self {
        let gateway = Some(pod);
        Self { gateway, ..self }
    }
}

impl Queues for Local {
    fn log(&self) -> LogId {
        self.journal.log()
    }

    /// Subscribes the core with the identity `holder` to the event queues of the journal in this process.
    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>> {
        ready(self.journal.subscribe(holder)).boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>> {
        ready(Ok(self.journal.highest_epoch())).boxed()
    }

    fn is_local(&self) -> bool {
        true
    }
}

impl IngestorStates for Local {
    fn gateway(&self) -> Option<Arc<str>> {
        self.gateway.clone()
    }

    fn tallies(&self) -> Vec<(IngestorUid, Tally)> {
        self.journal.tallies()
    }

    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        self.journal.tally(ingestor)
    }

    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        self.state_source.facts(ingestor)
    }

    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)> {
        self.state_source.all()
    }

    /// Returns which Ingestors' event counts (`tallies`) and states at the gateway (`facts`) changed since `cursor`.
    /// The caller passes the result's `heard` as its next cursor.
    fn news(&self, cursor: NewsCursor) -> News {
        let (counts_cursor, changed_counts) = self.journal.tallies_since(cursor.tallies);
        let (states_cursor, changed_states) = self.state_source.since(cursor.facts);
        News {
            heard: NewsCursor {
                tallies: counts_cursor,
                facts: states_cursor,
            },
            tallies: changed_counts,
            facts: changed_states,
        }
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.state_source.changes()
    }

    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>> {
        ready(self.journal.spec_in_force(ingestor)).boxed()
    }
}

#[deny(clippy::missing_trait_methods)]
impl Intake for Local {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        if self.draining.is_cancelled() {
            return async { Err(BatchError::Closing) }.boxed();
        }
        self.journal.append_all(batch)
    }

    /// Sends Observations to a Destination through this process's gateway, if the calling core still owns it.
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        async move {
            let sender = self
                .destination_sender
                .as_ref()
                .ok_or_else(NotSent::no_gateway)?;
            if self.draining.is_cancelled() {
                return Err(NotSent::Closing);
            }
            self.check_owner(&request.destination, &request.holder, request.epoch)
                .await?;
            sender.send(request).await
        }
        .boxed()
    }

    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        async move {
            let paced = self.paced.as_ref().ok_or_else(NotSent::no_gateway)?;
            let mut asks = Vec::with_capacity(request.asks.len());
            for ask in request.asks {
                let owned = self.check_owner(&ask.destination, &request.holder, ask.epoch);
                if owned.await.is_ok() {
                    asks.push(ask);
                }
            }
            Ok(paced.pace(asks))
        }
        .boxed()
    }
}
