//! Wraps a journal so that a test can observe and delay a core's calls to it, or let them fail.

use std::{
    fmt,
    future::{pending, ready},
    sync::Arc,
};

use base::{Bucket, Epoch, Holder, IngestorUid, LogId, Millis, Position, SpecDigest};
use futures::{FutureExt as _, future::BoxFuture};
use journal::{
    Claim, EventOutcome, Fenced, FetchLimit, Fetched, SpecText, Subscription, SubscriptionError,
    Tally,
    batch::{Batch, BatchCounts, BatchError},
    port::Intake,
};
use reports::{
    Deliveries, IngestorStates, News, NewsCursor, Queues, Source,
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};
use tokio::sync::watch;

/// A core's call to a journal.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Call<'c> {
    Open,
    Append,
    Claim,
    Ready,
    /// Reads the events of this Ingestor that follow this position in the journal.
    Fetch(&'c IngestorUid, Option<Position>),
    Spec,
    Oldest,
    Commit,
}

/// Intercepts a core's calls to a journal and the journal's answers. Each method's default changes nothing.
pub(crate) trait Interceptor: fmt::Debug + Send + Sync + 'static {
    /// Holds back a core's call to the journal until the returned future has finished. If the future returns an
    /// error, the call fails with it and does not reach the journal.
    fn pass(&self, _call: Call<'_>) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        ready(Ok(())).boxed()
    }

    /// Waits until the simulated connection to the journal breaks, and returns the error for calls that still wait.
    fn breaks(&self) -> BoxFuture<'_, SubscriptionError> {
        pending().boxed()
    }

    /// Holds back a journal's answer with events for the core `holder`. The core gets the events when the returned
    /// future has finished.
    fn fetched(&self, _holder: &Holder, _fetched: &Fetched) -> BoxFuture<'_, ()> {
        ready(()).boxed()
    }

    /// Returns the name of the gateway's Pod to which the journal belongs. `None`: the journal is in the core's own
    /// process.
    fn gateway(&self) -> Option<Arc<str>> {
        None
    }
}

#[derive(Debug)]
struct InterceptedSource {
    source: Arc<dyn Source>,
    interceptor: Arc<dyn Interceptor>,
}

#[derive(Debug)]
struct InterceptedSubscription {
    subscription: Arc<dyn Subscription>,
    holder: Holder,
    interceptor: Arc<dyn Interceptor>,
}

/// Returns a journal whose calls and answers `interceptor` intercepts.
pub(crate) fn intercept(source: Arc<dyn Source>, interceptor: impl Interceptor) -> Arc<dyn Source> {
    let interceptor = Arc::new(interceptor);
    Arc::new(InterceptedSource {
        source,
        interceptor,
    })
}

impl Queues for InterceptedSource {
    fn log(&self) -> LogId {
        self.source.log()
    }

    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>> {
        async move {
            self.interceptor.pass(Call::Open).await?;
            let subscription = InterceptedSubscription {
                subscription: self.source.open(holder.clone()).await?,
                holder,
                interceptor: Arc::clone(&self.interceptor),
            };
            Ok(Arc::new(subscription) as Arc<dyn Subscription>)
        }
        .boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>> {
        self.source.highest_epoch()
    }

    fn is_local(&self) -> bool {
        self.interceptor.gateway().is_none() && self.source.is_local()
    }
}

impl IngestorStates for InterceptedSource {
    fn gateway(&self) -> Option<Arc<str>> {
        self.interceptor.gateway()
    }

    fn is_connected(&self) -> bool {
        self.source.is_connected()
    }

    fn tallies(&self) -> Vec<(IngestorUid, Tally)> {
        self.source.tallies()
    }

    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        self.source.tally(ingestor)
    }

    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        self.source.facts(ingestor)
    }

    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)> {
        self.source.all_facts()
    }

    fn news(&self, cursor: NewsCursor) -> News {
        self.source.news(cursor)
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.source.changes()
    }

    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>> {
        self.source.spec_in_force(ingestor)
    }
}

impl Intake for InterceptedSource {
    fn append_all(&self, batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        async move {
            let passed = self.interceptor.pass(Call::Append).await;
            passed.map_err(|error| BatchError::Unreachable(error.to_string()))?;
            self.source.append_all(batch).await
        }
        .boxed()
    }
}

impl Deliveries for InterceptedSource {
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        self.source.send(request)
    }

    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        self.source.pace(request)
    }
}

impl Subscription for InterceptedSubscription {
    fn log(&self) -> LogId {
        self.subscription.log()
    }
    fn claim(&self, claims: Vec<Claim>) -> BoxFuture<'_, Result<Vec<Fenced>, SubscriptionError>> {
        async move {
            self.interceptor.pass(Call::Claim).await?;
            self.subscription.claim(claims).await
        }
        .boxed()
    }
    fn release(&self, buckets: &[Bucket]) {
        self.subscription.release(buckets);
    }
    fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.subscription.epoch(bucket)
    }
    fn ready(&self) -> BoxFuture<'_, Result<Vec<IngestorUid>, SubscriptionError>> {
        async move {
            self.interceptor.pass(Call::Ready).await?;
            tokio::select! {
                ready = self.subscription.ready() => ready,
                error = self.interceptor.breaks() => Err(error),
            }
        }
        .boxed()
    }
    fn fetch(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        let passing = self.interceptor.pass(Call::Fetch(ingestor, after));
        let ingestor = ingestor.clone();
        async move {
            passing.await?;
            let fetched = self.subscription.fetch(&ingestor, after, limit).await?;
            self.interceptor.fetched(&self.holder, &fetched).await;
            Ok(fetched)
        }
        .boxed()
    }
    fn fetch_metered(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.fetch(ingestor, after, limit)
    }
    fn spec(
        &self,
        digest: SpecDigest,
    ) -> BoxFuture<'_, Result<Option<Arc<str>>, SubscriptionError>> {
        async move {
            self.interceptor.pass(Call::Spec).await?;
            self.subscription.spec(digest).await
        }
        .boxed()
    }
    fn oldest(
        &self,
        ingestor: &IngestorUid,
    ) -> BoxFuture<'_, Result<Option<Millis>, SubscriptionError>> {
        let ingestor = ingestor.clone();
        async move {
            self.interceptor.pass(Call::Oldest).await?;
            self.subscription.oldest(&ingestor).await
        }
        .boxed()
    }
    fn commit(
        &self,
        ingestor: &IngestorUid,
        ends: Vec<EventOutcome>,
    ) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        let ingestor = ingestor.clone();
        async move {
            self.interceptor.pass(Call::Commit).await?;
            self.subscription.commit(&ingestor, ends).await
        }
        .boxed()
    }
}
