//! Serves a journal and its gateway's facts to a core in the same process, or to the server for remote ones.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    Deliveries, IngestorStates, News, NewsCursor, Queues,
    facts::{FactSource, IngestorState},
    outgoing::{Answer, NotSent, SendRequest, Sender},
    pace::{Ask, PaceAnswer, PaceRequest, Paced, Subject},
};
use base::{BUCKETS, Bucket, DestinationUid, Epoch, Holder, IngestorUid, LogId, Millis};
use journal::{
    Journal, SpecText, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError},
    port::Intake,
};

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
    /// By bucket: the highest epoch under which an owner has passed bounds.
    ordering_epochs: Arc<[AtomicU64]>,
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
            ordering_epochs: (0..BUCKETS).map(|_| AtomicU64::new(0)).collect(),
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
    pub fn pacing(self, paced: Arc<dyn Paced>) -> Self {
        let paced = Some(paced);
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

    /// Only the owner deals a rate limit. Marks need no lock, so a former owner may pass them on until a later one does.
    async fn may_ask(&self, holder: &Holder, ask: &Ask) -> bool {
        let owned = self.check_owner(&ask.destination, holder, ask.epoch).await;
        let bucket = usize::from(Bucket::of(&ask.destination).0);
        let (Subject::Order(_, bounds), Some(latest)) =
            (&ask.subject, self.ordering_epochs.get(bucket))
        else {
            return owned.is_ok();
        };
        match owned {
            Ok(()) => {
                if bounds.is_some() {
                    latest.fetch_max(ask.epoch.0, Ordering::Relaxed);
                }
                true
            }
            Err(NotSent::Closing) => false,
            Err(_fenced) => ask.epoch.0 >= latest.load(Ordering::Relaxed),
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

    fn is_connected(&self) -> bool {
        true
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

impl Intake for Local {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        if self.draining.is_cancelled() {
            return async { Err(BatchError::Closing) }.boxed();
        }
        self.journal.append_all(batch)
    }
}

impl Deliveries for Local {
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
                if self.may_ask(&request.holder, &ask).await {
                    asks.push(ask);
                }
            }
            Ok(paced.pace(asks))
        }
        .boxed()
    }
}
