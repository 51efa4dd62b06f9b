//! Subscribes a core to a gateway's journal. After a break it reconnects, and reclaims its buckets at the same epochs.

mod calls;
mod state;

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Status, Streaming};
use tracing::debug;

use self::state::State;
use super::{
    Backoff, CALL_TIMEOUT, Shared, malformed_status,
    queue::{CloseOnDrop, SendQueue},
    stopped_error, stream_ended, unreachable_error,
};
use crate::{
    MAX_CALLS, MAX_FETCHES,
    codec::{self, Malformed},
    pb::{self, ask::What as CoreMessage, tell::What as GatewayMessage},
};
use base::{Bucket, Epoch, Holder, IngestorUid, LogId, Millis, Position, SpecDigest};
use journal::{Claim, EventOutcome, Fenced, FetchLimit, Fetched, Subscription, SubscriptionError};

/// Maximum number of Ingestors with unfetched events. No gateway has so many, so one that reports more is dropped.
const MAX_READY_INGESTORS: usize = 100_000;

/// A core's subscription to the journal of a gateway. Dropping it ends the connection.
#[derive(Debug)]
pub(super) struct RemoteSubscription {
    connection: Arc<Connection>,
    _stop_guard: DropGuard,
    /// Keeps the connection to the gateway open as long as this subscription exists.
    _client_guard: Arc<DropGuard>,
}

#[derive(Debug)]
struct Connection {
    shared: Arc<Shared>,
    holder: Holder,
    state: Mutex<State>,
    state_changed: Notify,
    fetch_permits: Semaphore,
    call_permits: Semaphore,
    /// Notified when the gateway has not answered a request in time. The connection is then replaced by a new one.
    timed_out: Notify,
    stop: CancellationToken,
}

/// Result of the first attempt to connect to the gateway; `None` while the attempt lasts.
type FirstAttempt = Option<Result<(), SubscriptionError>>;

impl RemoteSubscription {
    /// Opens a subscription to the gateway's journal, and waits for the first attempt to connect.
    pub(super) async fn open(
        shared: Arc<Shared>,
        client_guard: Arc<DropGuard>,
        holder: Holder,
    ) -> Result<Arc<Self>, SubscriptionError> {
        let stop = shared.stop.child_token();
        let connection = Arc::new(Connection {
            holder,
            state: Mutex::default(),
            state_changed: Notify::new(),
            fetch_permits: Semaphore::new(MAX_FETCHES),
            call_permits: Semaphore::new(MAX_CALLS - MAX_FETCHES),
            timed_out: Notify::new(),
            stop: stop.clone(),
            shared,
        });
        let subscription = Arc::new(Self {
            connection: Arc::clone(&connection),
            _stop_guard: stop.drop_guard(),
            _client_guard: client_guard,
        });
        let (first_attempt, mut attempt_result) = watch::channel(None);
        let tasks = connection.shared.tasks.clone();
        tasks.spawn("journal link", async move {
            let connecting = connection.keep_connected(&first_attempt);
            connection.stop.run_until_cancelled(connecting).await;
            connection.disconnect(&stopped_error());
        });
        let result = attempt_result.wait_for(Option::is_some).await;
        let result = result.map_err(|_gone| stopped_error())?.clone();
        if let Some(Err(error)) = result {
            return Err(error);
        }
        Ok(subscription)
    }
}

impl Connection {
    /// Connects to the gateway, processes its messages, and reconnects after each break, until the subscription ends.
    async fn keep_connected(&self, first_attempt: &watch::Sender<FirstAttempt>) {
        let mut backoff = Backoff::default();
        while !self.stop.is_cancelled() {
            let retry_delay = tokio::time::sleep(backoff.next_delay(rand::random()));
            let queue = CloseOnDrop(Arc::default());
            let reason = match self.connect(&queue.0).await {
                Ok(messages) => {
                    backoff = Backoff::default();
                    // `open` waits only for the result of the first attempt.
                    first_attempt.send_if_modified(|first| first.replace(Ok(())).is_none());
                    self.receive(messages).await
                }
                Err(status) => status,
            };
            drop(queue);
            let error = unreachable_error(&reason);
            debug!(log = %self.shared.journal_id, %error, "a subscription's connection ended");
            self.disconnect(&error);
            let has_never_opened = first_attempt.borrow().is_none();
            if has_never_opened {
                // The caller gets this error instead of a subscription, so nobody needs a retry.
                first_attempt.send_replace(Some(Err(error)));
                return;
            }
            retry_delay.await;
        }
    }

    /// Forgets the current connection, and fails all calls that wait for an answer with `error`.
    fn disconnect(&self, error: &SubscriptionError) {
        let mut state = self.state.lock();
        state.outbox = None;
        state.reclaim = None;
        state.pending_calls.fail_all(error);
    }

    /// Opens the subscription's gRPC stream under this core's identity (`holder`), and returns the gateway's messages
    /// (`pb::Tell`). Checks that the gateway's journal id (`log`) is unchanged, and reclaims the core's buckets.
    async fn connect(&self, queue: &Arc<SendQueue>) -> Result<Streaming<pb::Tell>, Status> {
        let holder = self.holder.0.as_ref().to_owned();
        queue.try_push(CoreMessage::Open(pb::Open { holder }));
        let connecting = async {
            let mut client = self.shared.client.clone();
            let response = client.follow(Arc::clone(queue).stream()).await?;
            let mut messages = response.into_inner();
            let Some(GatewayMessage::Opened(opened)) = next_message(&mut messages).await? else {
                return Err(malformed_status(Malformed(
                    "a subscription begins with `opened`",
                )));
            };
            if LogId(opened.log) != self.shared.journal_id {
                self.shared.on_journal_replaced(LogId(opened.log));
                return Err(Status::unavailable("the gateway has another log"));
            }
            self.claim_again(queue, &mut messages).await?;
            Ok(messages)
        };
        tokio::time::timeout(CALL_TIMEOUT, connecting)
            .await
            .map_err(|_elapsed| Status::deadline_exceeded("no answer"))?
    }

    /// Reclaims this core's buckets after a reconnect, and processes the gateway's messages (`pb::Tell`) until it
    /// answers. `state.reclaim` keeps the request's id (`call`) and the new send queue, which the answer activates.
    async fn claim_again(
        &self,
        queue: &Arc<SendQueue>,
        messages: &mut Streaming<pb::Tell>,
    ) -> Result<(), Status> {
        let (reply, mut answer) = oneshot::channel();
        let message = {
            let mut state = self.state.lock();
            let call = state.pending_calls.register(reply, None);
            state.reclaim = Some((call, Arc::clone(queue)));
            let held = state.held_buckets.iter();
            let claims = held.map(|(bucket, epoch)| codec::claim_at(*bucket, *epoch));
            let claims = claims.collect();
            pb::ClaimBuckets { call, claims }
        };
        queue.try_push(CoreMessage::Claim(message));
        loop {
            let next = next_message(messages).await?.ok_or_else(stream_ended)?;
            self.handle(next).map_err(malformed_status)?;
            match answer.try_recv() {
                Ok(Ok(_)) => return Ok(()),
                Ok(Err(error)) => return Err(Status::unavailable(error.to_string())),
                Err(oneshot::error::TryRecvError::Empty) => {}
                Err(oneshot::error::TryRecvError::Closed) => return Err(stream_ended()),
            }
        }
    }

    /// Processes the gateway's messages until the connection ends or a call times out, and returns why it stopped.
    async fn receive(&self, mut messages: Streaming<pb::Tell>) -> Status {
        loop {
            let next = tokio::select! {
                next = next_message(&mut messages) => next,
                () = self.timed_out.notified() => {
                    let why = format!("no answer to a call within {} s", CALL_TIMEOUT.as_secs());
                    return Status::deadline_exceeded(why);
                }
            };
            let handled = match next {
                Ok(Some(message)) => self.handle(message),
                Ok(None) => return stream_ended(),
                Err(status) => return status,
            };
            if let Err(error) = handled {
                return malformed_status(error);
            }
        }
    }

    /// Processes a message from the gateway: Ingestors with new events (`Ready`), a bucket that another core took
    /// (`Lost`), the result of claiming buckets (`Claimed`), or the response to another pending request.
    fn handle(&self, message: GatewayMessage) -> Result<(), Malformed> {
        let mut state = self.state.lock();
        match message {
            GatewayMessage::Ready(ready) => {
                for uid in ready.ingestors {
                    state
                        .ready_ingestors
                        .insert(codec::parse_ingestor_uid(uid)?);
                }
                if state.ready_ingestors.len() > MAX_READY_INGESTORS {
                    return Err(Malformed("more queues than any gateway has"));
                }
            }
            GatewayMessage::Lost(fenced) => {
                state.handle_lost(codec::parse_fenced(fenced)?, &self.holder);
            }
            GatewayMessage::Claimed(claimed) => state.handle_claimed(claimed, &self.holder)?,
            answer @ (GatewayMessage::Opened(_)
            | GatewayMessage::Records(_)
            | GatewayMessage::Part(_)
            | GatewayMessage::Committed(_)
            | GatewayMessage::Spec(_)
            | GatewayMessage::Oldest(_)
            | GatewayMessage::Failed(_)) => return state.pending_calls.handle(answer),
        }
        drop(state);
        self.state_changed.notify_waiters();
        Ok(())
    }
}

/// Returns the gateway's next message without its protobuf envelope. `None`: the stream has ended. An empty envelope is
/// an error.
async fn next_message(
    messages: &mut Streaming<pb::Tell>,
) -> Result<Option<GatewayMessage>, Status> {
    let empty = || malformed_status(Malformed("nothing is told"));
    let message = messages.message().await?;
    message
        .map(|envelope| envelope.what.ok_or_else(empty))
        .transpose()
}

impl Subscription for RemoteSubscription {
    fn log(&self) -> LogId {
        self.connection.shared.journal_id
    }

    fn claim(&self, claims: Vec<Claim>) -> BoxFuture<'_, Result<Vec<Fenced>, SubscriptionError>> {
        self.connection.claim(claims).boxed()
    }

    /// Gives up buckets (shards), and tells the gateway. Each is also recorded as fenced, with this core as its last
    /// owner, so that later requests for it fail locally even before the gateway knows of the release.
    fn release(&self, buckets: &[Bucket]) {
        let mut state = self.connection.state.lock();
        for bucket in buckets {
            if let Some(epoch) = state.held_buckets.remove(bucket) {
                let fenced = Fenced {
                    bucket: *bucket,
                    epoch,
                    holder: self.connection.holder.clone(),
                };
                state.fenced_buckets.insert(*bucket, fenced);
            }
        }
        let is_kept = |uid: &IngestorUid| !buckets.contains(&Bucket::of(uid));
        state.ready_ingestors.retain(is_kept);
        if let Some(outbox) = &state.outbox {
            outbox.release(buckets);
        }
    }

    fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.connection
            .state
            .lock()
            .held_buckets
            .get(&bucket)
            .copied()
    }

    fn ready(&self) -> BoxFuture<'_, Result<Vec<IngestorUid>, SubscriptionError>> {
        self.connection.ready().boxed()
    }

    fn fetch(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.connection
            .fetch(ingestor.clone(), after, limit)
            .boxed()
    }

    /// The gateway meters each fetch of a remote core.
    fn fetch_metered(
        &self,
        ingestor: &IngestorUid,
        after: Option<Position>,
        limit: FetchLimit,
    ) -> BoxFuture<'_, Result<Fetched, SubscriptionError>> {
        self.fetch(ingestor, after, limit)
    }

    /// Fetches the text of the decision spec (an Ingestor's mapping) with this digest. `None`: it isn't kept any more.
    fn spec(
        &self,
        digest: SpecDigest,
    ) -> BoxFuture<'_, Result<Option<Arc<str>>, SubscriptionError>> {
        self.connection.spec(digest).boxed()
    }

    /// Returns the time at which an Ingestor's oldest unprocessed event was accepted. `None`: its queue is empty.
    fn oldest(
        &self,
        ingestor: &IngestorUid,
    ) -> BoxFuture<'_, Result<Option<Millis>, SubscriptionError>> {
        self.connection.oldest(ingestor.clone()).boxed()
    }

    fn commit(
        &self,
        ingestor: &IngestorUid,
        outcomes: Vec<EventOutcome>,
    ) -> BoxFuture<'_, Result<(), SubscriptionError>> {
        self.connection.commit(ingestor.clone(), outcomes).boxed()
    }
}
