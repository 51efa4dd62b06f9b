//! Serves a gateway's journal to the cores of the fleet.
//!
//! For each core, the gateway holds at most one decoded message, `MAX_CALLS` calls, the records of `MAX_FETCHES`
//! fetches, and a few unsent messages. A core that takes nothing for half a minute is disconnected.

mod append;
pub mod journals;
mod outbox;
mod session;
mod sessions;
mod state_feed;
#[cfg(test)]
mod tests;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures::stream::BoxStream;
use prometheus::Registry;
use tokio::{
    sync::Semaphore,
    time::{Interval, MissedTickBehavior, interval_at},
};
use tonic::{Request, Response, Status, Streaming};
use tracing::debug;

use self::{outbox::Outbox, sessions::Sessions, state_feed::StateFeed};
use super::{
    MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, codec,
    limit::SourceLimit,
    metrics::{Metrics, RefusalReason},
    pb,
    view::{self, MapView},
};
use base::{Bucket, Holder, tasks::Tasks};
use journal::SubscriptionError;
use peer::PeerIdentity;
use reports::{Source, pace::Subject};

/// Maximum number of messages that wait to be sent on one connection: 4 MiB, with at most 256 KiB each as usual.
const SEND_QUEUE_LENGTH: usize = 16;

/// Maximum number of cores that can watch the states of a gateway's Ingestors at the same time. A fleet has at most
/// 25 cores; the rest is room for connections that broke without the gateway noticing yet.
const MAX_WATCHERS: usize = 256;

#[derive(Clone, Debug)]
pub struct Served {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    journal: Arc<dyn Source>,
    shard_map: Arc<dyn MapView>,
    state_feed: StateFeed,
    sessions: Sessions,
    watcher_permits: Arc<Semaphore>,
    /// Limits how many events from sources inside the cluster the cores may store in the journal.
    source_limit: Arc<dyn SourceLimit>,
    /// Limits how many batches of events from cores are stored at once.
    batch_permits: Semaphore,
    metrics: Metrics,
    tasks: Tasks,
}

fn limited_service<T>(journal: T) -> pb::journal_server::JournalServer<T> {
    pb::journal_server::JournalServer::new(journal)
        .max_decoding_message_size(MAX_REQUEST_BYTES)
        .max_encoding_message_size(MAX_RESPONSE_BYTES)
}

impl Served {
    /// Serves one of a gateway's [`journals::Journals`] to cores. They may append events from sources inside the
    /// cluster within `source_limit`. The work for them runs in `tasks`.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn new(
        source_limit: Arc<dyn SourceLimit>,
        journal: Arc<dyn Source>,
        shard_map: Arc<dyn MapView>,
        registry: &Registry,
        tasks: &Tasks,
    ) -> Result<Self, prometheus::Error> {
        let shared = Arc::new(Shared {
            state_feed: StateFeed::new(Arc::clone(&journal)),
            journal,
            shard_map,
            source_limit,
            sessions: Sessions::default(),
            watcher_permits: Arc::new(Semaphore::new(MAX_WATCHERS)),
            batch_permits: Semaphore::new(append::MAX_BATCHES),
            metrics: Metrics::register(registry)?,
            tasks: tasks.clone(),
        });
        Ok(Self { shared })
    }
}

/// Returns ticks that begin at once, and then keep step with all others since `origin`. So a gateway wakes once for all
/// cores, however many there are.
fn shared_ticks(origin: Instant, period: Duration) -> Interval {
    if crate::is_off('f') {
        let mut ticks = tokio::time::interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        return ticks;
    }
    let mut ticks = interval_at(origin.into(), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Returns the identity that a core's certificate proved.
fn peer_identity<T>(request: &Request<T>) -> Result<PeerIdentity, Status> {
    let peer = request.extensions().get::<PeerIdentity>().cloned();
    peer.ok_or_else(|| Status::unauthenticated("the journal is served over mutual TLS alone"))
}

/// Returns the gRPC status with which the whole connection to a core ends if the journal fails.
fn to_status(error: &SubscriptionError) -> Status {
    Status::unavailable(error.to_string())
}

#[tonic::async_trait]
impl pb::journal_server::Journal for Served {
    type FollowStream = BoxStream<'static, Result<pb::Tell, Status>>;
    type WatchStream = BoxStream<'static, Result<pb::Standing, Status>>;

    /// Serves one core's subscription in a task of its own. The core claims, fetches and commits over this stream.
    async fn follow(
        &self,
        request: Request<Streaming<pb::Ask>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let peer = peer_identity(&request)?;
        let requests = request.into_inner();
        let (outbox, messages) = Outbox::new(SEND_QUEUE_LENGTH);
        let (shared, tasks) = (Arc::clone(&self.shared), &self.shared.tasks);
        let stop = tasks.token();
        tasks.spawn_contained("journal subscription", async move {
            let result = tokio::select! {
                () = stop.cancelled() => Err(Status::unavailable("the gateway stops")),
                () = outbox.closed() => Ok(()),
                result = session::run(&shared, &peer, requests, &outbox) => result,
            };
            if let Err(status) = result {
                debug!(%peer, %status, "a subscription ends");
                outbox.end(status);
            }
        });
        Ok(Response::new(messages))
    }

    /// Streams the event counts and states of all Ingestors to a core: first a snapshot, and then the changes.
    async fn watch(
        &self,
        request: Request<pb::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        peer_identity(&request)?;
        let permit = Arc::clone(&self.shared.watcher_permits).try_acquire_owned();
        let permit = permit.map_err(|_full| Status::resource_exhausted("too many watch"))?;
        let (outbox, messages) = Outbox::new(1);
        let (shared, tasks) = (Arc::clone(&self.shared), &self.shared.tasks);
        let stop = tasks.token();
        tasks.spawn_contained("journal watch", async move {
            let _permit = permit;
            let result = tokio::select! {
                () = stop.cancelled() => Ok(()),
                () = outbox.closed() => Ok(()),
                result = shared.state_feed.send_updates(&outbox) => result,
            };
            if let Err(status) = result {
                outbox.end(status);
            }
        });
        Ok(Response::new(messages))
    }

    /// Handles the gRPC request for the text of an Ingestor's current decision spec (its mapping and filters).
    async fn in_force(
        &self,
        request: Request<pb::InForceRequest>,
    ) -> Result<Response<pb::InForceResponse>, Status> {
        let peer = peer_identity(&request)?;
        let ingestor = codec::parse_ingestor_uid(request.into_inner().ingestor);
        let ingestor = ingestor.map_err(|error| self.shared.reject_malformed(&peer, error))?;
        let spec = self.shared.journal.spec_in_force(&ingestor).await;
        let text = spec.map(|spec| spec.text.as_ref().to_owned());
        Ok(Response::new(pb::InForceResponse { text }))
    }

    async fn highest_epoch(
        &self,
        request: Request<pb::HighestEpochRequest>,
    ) -> Result<Response<pb::HighestEpochResponse>, Status> {
        peer_identity(&request)?;
        let epoch = self.shared.journal.highest_epoch().await;
        let epoch = epoch.map_err(|error| to_status(&error))?.0;
        Ok(Response::new(pb::HighestEpochResponse { epoch }))
    }

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<pb::AppendResponse>, Status> {
        let peer = peer_identity(&request)?;
        let response = append::run(&self.shared, &peer, request.into_inner()).await?;
        Ok(Response::new(response))
    }

    /// Sends Observations to a Destination for a core, unless the `ShardMap` gives its bucket to another core.
    async fn send(
        &self,
        request: Request<pb::SendRequest>,
    ) -> Result<Response<pb::SendResponse>, Status> {
        let peer = peer_identity(&request)?;
        let send_request = codec::sending(request.into_inner());
        let send_request =
            send_request.map_err(|error| self.shared.reject_malformed(&peer, error))?;
        self.shared.check_holder(&peer, &send_request.holder)?;
        let bucket = Bucket::of(&send_request.destination);
        let owner = self.shared.shard_map.bucket(bucket);
        let result = match view::fenced_by_shard_map(
            owner,
            &send_request.holder,
            bucket,
            send_request.epoch,
        ) {
            Some(fenced) => Err(fenced.into()),
            None => self.shared.journal.send(send_request).await,
        };
        let response = codec::from_sent(result);
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(response))
    }

    /// Answers a core's asks. Those about a rate limit are left out if the `ShardMap` gives their bucket to another core.
    async fn pace(
        &self,
        request: Request<pb::PaceRequest>,
    ) -> Result<Response<pb::PaceResponse>, Status> {
        let peer = peer_identity(&request)?;
        let request = codec::parse_pace_request(request.into_inner());
        let mut request = request.map_err(|error| self.shared.reject_malformed(&peer, error))?;
        self.shared.check_holder(&peer, &request.holder)?;
        request.asks.retain(|ask| {
            let bucket = Bucket::of(&ask.destination);
            let owner = self.shared.shard_map.bucket(bucket);
            matches!(ask.subject, Subject::Order(..))
                || view::fenced_by_shard_map(owner, &request.holder, bucket, ask.epoch).is_none()
        });
        let answer = self.shared.journal.pace(request).await;
        let answer = answer.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(codec::from_pace_answer(answer)))
    }
}

impl Shared {
    /// Checks that the Pod in a core's identity (`pod#incarnation`) is the one that its TLS certificate names, if any.
    fn check_holder(&self, peer: &PeerIdentity, holder: &Holder) -> Result<(), Status> {
        let pod = holder.0.split('#').next().unwrap_or_default();
        match &peer.pod {
            Some(certified_pod) if **certified_pod != *pod => {
                let why = format!("the certificate is of pod {certified_pod}, not of {pod}");
                self.metrics
                    .count_refusal(peer, RefusalReason::Holder, &why);
                Err(Status::permission_denied(why))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Counts a core's message that breaks a rule of the protocol, and returns the gRPC status that says so.
    fn reject_malformed(&self, peer: &PeerIdentity, error: codec::Malformed) -> Status {
        let why = error.to_string();
        self.metrics
            .count_refusal(peer, RefusalReason::Malformed, &why);
        Status::invalid_argument(why)
    }
}
