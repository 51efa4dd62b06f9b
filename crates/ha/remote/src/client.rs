//! Lets a core read a gateway's journal over the network. After a break, the connection is made again by itself.

mod answers;
mod backoff;
mod link;
pub(crate) mod listed;
mod queue;
mod table;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Status, service::interceptor::InterceptedService, transport::Channel};
use tracing::{info, warn};

use self::{
    backoff::Backoff,
    link::RemoteSubscription,
    listed::{Listed, Selector},
    table::StateTable,
};
use super::{LOG_METADATA, MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, codec, pb};
use base::{Epoch, Holder, IngestorUid, LogId, SpecDigest, tasks::Tasks};
use journal::{
    SpecText, Subscription, SubscriptionError, Tally,
    batch::{Batch, BatchCounts, BatchError, SourceEvent},
    port::Intake,
};
use reports::{
    Deliveries, IngestorStates, News, NewsCursor, Queues,
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};

type Client = pb::journal_client::JournalClient<InterceptedService<Channel, Selector>>;

/// Time limit for a gateway's first message or answer. A slow disk needs far less, and a dead gateway is noticed soon.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    #[error("ask the gateway for its log: {0}")]
    Refused(#[source] Status),
    #[error("ask the gateway for its log: no answer within {} s", CALL_TIMEOUT.as_secs())]
    Silent,
}

/// A core's client for one gateway's journal. The connection ends when it and all its subscriptions are dropped.
#[derive(Debug)]
pub struct Remote {
    shared: Arc<Shared>,
    stop_guard: Arc<DropGuard>,
}

#[derive(Debug)]
struct Shared {
    client: Client,
    journal_id: LogId,
    listed: Listed,
    /// Name of the gateway's Pod; `None` if it has sent none, or an invalid one.
    gateway: Option<Arc<str>>,
    states: Mutex<StateTable>,
    state_changes: watch::Sender<u64>,
    is_reachable: watch::Sender<bool>,
    /// Ends the connection when this client and its subscriptions are dropped, or the gateway has another journal.
    stop: CancellationToken,
    /// Id of the journal that the gateway has now, if it restarted with another one than before.
    new_log_id: OnceLock<LogId>,
    tasks: Tasks,
}

/// Connects to a gateway's local journal without asking for the list of its journals.
#[cfg(any(test, feature = "testing"))]
pub async fn connect(channel: Channel, tasks: &Tasks) -> Result<Arc<Remote>, ConnectError> {
    let listed = Listed {
        key: listed::JournalKey::default(),
        activity: watch::channel(listed::Activity::default()).1,
    };
    connect_to(channel, listed, tasks).await
}

/// Connects to a journal that the gateway behind `channel` has `listed`. Waits until the gateway has sent the event
/// counts and states of all its Ingestors. If the connection breaks later, it is restored automatically.
pub(crate) async fn connect_to(
    channel: Channel,
    listed: Listed,
    tasks: &Tasks,
) -> Result<Arc<Remote>, ConnectError> {
    let selector = Selector::of(&listed.key).map_err(ConnectError::Refused)?;
    let client = Client::new(InterceptedService::new(channel, selector))
        .max_decoding_message_size(MAX_RESPONSE_BYTES)
        .max_encoding_message_size(MAX_REQUEST_BYTES);
    let mut watch_client = client.clone();
    let snapshot = async {
        let mut updates = watch_client.watch(pb::WatchRequest {}).await?.into_inner();
        let mut states = StateTable::default();
        let mut gateway = None;
        let journal_id = loop {
            let update = updates.message().await?;
            let update = update.ok_or_else(|| Status::unavailable("nothing was told"))?;
            let journal_id = LogId(update.log);
            gateway = gateway.or_else(|| codec::pod(&update.gateway));
            // The snapshot may take several messages. `apply` returns true for the last one.
            if states.apply(update).map_err(malformed_status)? {
                break journal_id;
            }
        };
        Ok((journal_id, gateway, states, updates))
    };
    let snapshot = tokio::time::timeout(CALL_TIMEOUT, snapshot).await;
    let (journal_id, gateway, states, updates) = snapshot
        .map_err(|_elapsed| ConnectError::Silent)?
        .map_err(ConnectError::Refused)?;
    let stop = tasks.token().child_token();
    let shared = Arc::new(Shared {
        client,
        journal_id,
        listed,
        gateway,
        states: Mutex::new(states),
        state_changes: watch::Sender::new(0),
        is_reachable: watch::Sender::new(true),
        stop: stop.clone(),
        new_log_id: OnceLock::new(),
        tasks: tasks.clone(),
    });
    let task_shared = Arc::clone(&shared);
    tasks.spawn("journal source", async move {
        let watch = task_shared.watch_states(updates);
        task_shared.stop.run_until_cancelled(watch).await;
    });
    Ok(Arc::new(Remote {
        shared,
        stop_guard: Arc::new(stop.drop_guard()),
    }))
}

/// Creates the error of a call that comes after this client has ended.
fn stopped_error() -> SubscriptionError {
    SubscriptionError::Unreachable("the source is over".to_owned())
}

/// Awaits a call to the gateway. Returns an error text if the call takes longer than `CALL_TIMEOUT`.
async fn with_timeout<T>(call: impl Future<Output = T>) -> Result<T, String> {
    let answer = tokio::time::timeout(CALL_TIMEOUT, call).await;
    answer.map_err(|_elapsed| "no answer in time".to_owned())
}

fn describe(status: &Status) -> String {
    format!("{}: {}", status.code(), status.message())
}

fn stream_ended() -> Status {
    Status::unavailable("the gateway ended the stream")
}

fn malformed_status(error: codec::Malformed) -> Status {
    Status::data_loss(error.to_string())
}

/// Converts the failure of a gRPC call to the gateway into the error that the user of the journal gets.
fn unreachable_error(status: &Status) -> SubscriptionError {
    SubscriptionError::Unreachable(describe(status))
}

impl Shared {
    /// Receives the gateway's updates (`pb::Standing`) of its Ingestors' event counts and states, and reconnects after
    /// each break. The first stream updates the current table; a later one fills a new table, which replaces it. Ends
    /// when the gateway has restarted with another journal, for example on a new disk.
    async fn watch_states(&self, first_stream: tonic::Streaming<pb::Standing>) {
        let mut updates = Some(first_stream);
        let mut backoff = Backoff::default();
        loop {
            let retry_delay = tokio::time::sleep(backoff.next_delay(rand::random()));
            let reason = match updates.take() {
                Some(updates) => self.receive_states(updates, None).await,
                None => match self.reopen_watch().await {
                    Ok(updates) => {
                        backoff = Backoff::default();
                        self.receive_states(updates, Some(StateTable::default()))
                            .await
                    }
                    Err(status) => status,
                },
            };
            if self.stop.is_cancelled() {
                return;
            }
            if self.is_reachable.send_replace(false) {
                warn!(log = %self.journal_id, status = %reason, "a gateway can't be reached; it is tried again");
            }
            retry_delay.await;
        }
    }

    /// Reopens the gRPC stream on which the gateway sends its Ingestors' event counts and states (`pb::Standing`).
    async fn reopen_watch(&self) -> Result<tonic::Streaming<pb::Standing>, Status> {
        let mut client = self.client.clone();
        let response = tokio::time::timeout(CALL_TIMEOUT, client.watch(pb::WatchRequest {})).await;
        let response = response.map_err(|_elapsed| Status::deadline_exceeded("no answer"))??;
        Ok(response.into_inner())
    }

    /// Stores the gateway's updates (`pb::Standing`) of its Ingestors' event counts and states, and returns why the
    /// stream ended. `new_table` is given only after a reconnect: it collects the first complete update, and then
    /// replaces the old table.
    async fn receive_states(
        &self,
        mut updates: tonic::Streaming<pb::Standing>,
        mut new_table: Option<StateTable>,
    ) -> Status {
        loop {
            let update = match updates.message().await {
                Ok(Some(update)) => update,
                Ok(None) => return stream_ended(),
                Err(status) => return status,
            };
            if LogId(update.log) != self.journal_id {
                self.on_journal_replaced(LogId(update.log));
                return Status::unavailable("the gateway has another log");
            }
            let changes_states = new_table.is_some() || StateTable::changes_states(&update);
            let is_complete = match &mut new_table {
                Some(states) => states.apply(update),
                None => self.states.lock().apply(update),
            };
            match is_complete {
                Err(error) => return malformed_status(error),
                Ok(false) => {}
                Ok(true) => {
                    if let Some(states) = new_table.take() {
                        self.states.lock().replace(states);
                        self.is_reachable.send_replace(true);
                        info!(log = %self.journal_id, "a gateway can be reached again");
                    }
                    if changes_states {
                        self.state_changes.send_modify(|count| *count += 1);
                    }
                }
            }
        }
    }

    /// Records that the gateway has restarted with the new journal `log`, and stops this client.
    fn on_journal_replaced(&self, log: LogId) {
        if log != self.journal_id && self.new_log_id.set(log).is_ok() {
            warn!(log = %self.journal_id, now = %log, "a gateway came back with another log");
            self.stop.cancel();
        }
    }

    fn ensure_running(&self) -> Result<(), SubscriptionError> {
        if self.stop.is_cancelled() {
            return Err(stopped_error());
        }
        Ok(())
    }
}

impl Remote {
    /// Returns a watch channel that says whether the gateway is reachable.
    #[must_use]
    pub fn reachability(&self) -> watch::Receiver<bool> {
        self.shared.is_reachable.subscribe()
    }

    /// Ends the connection, and the appends that wait for an answer.
    pub(crate) fn close(&self) {
        self.shared.is_reachable.send_replace(false);
        self.shared.stop.cancel();
    }

    /// Waits until the gateway has another journal, for example after a restart with a new disk, and returns the id
    /// of that journal. From then on all calls to the old one fail.
    pub async fn wait_for_new_journal(&self) -> LogId {
        self.shared.stop.cancelled().await;
        match self.shared.new_log_id.get() {
            Some(log) => *log,
            // The client was stopped for another reason, so no new journal will come.
            None => std::future::pending().await,
        }
    }
}

impl Queues for Remote {
    fn log(&self) -> LogId {
        self.shared.journal_id
    }

    fn open(
        &self,
        holder: Holder,
    ) -> BoxFuture<'_, Result<Arc<dyn Subscription>, SubscriptionError>> {
        async move {
            self.shared.ensure_running()?;
            let (shared, guard) = (Arc::clone(&self.shared), Arc::clone(&self.stop_guard));
            let subscription = RemoteSubscription::open(shared, guard, holder).await?;
            Ok(subscription as Arc<dyn Subscription>)
        }
        .boxed()
    }

    fn highest_epoch(&self) -> BoxFuture<'_, Result<Epoch, SubscriptionError>> {
        let mut client = self.shared.client.clone();
        async move {
            self.shared.ensure_running()?;
            let answer = with_timeout(client.highest_epoch(pb::HighestEpochRequest {})).await;
            let answer = answer.map_err(SubscriptionError::Unreachable)?;
            let answer = answer.map_err(|status| unreachable_error(&status))?;
            codec::parse_epoch(answer.into_inner().epoch)
                .map_err(|error| SubscriptionError::Unreachable(error.to_string()))
        }
        .boxed()
    }

    fn is_local(&self) -> bool {
        false
    }
}

impl IngestorStates for Remote {
    fn gateway(&self) -> Option<Arc<str>> {
        self.shared.gateway.clone()
    }

    fn is_connected(&self) -> bool {
        *self.shared.is_reachable.borrow()
    }

    /// Returns the event counts (accepted, waiting, and by outcome) of all Ingestors, as the gateway last sent them.
    fn tallies(&self) -> Vec<(IngestorUid, Tally)> {
        let states = self.shared.states.lock();
        let all = states.tallies.iter();
        all.map(|(uid, tally)| (uid.clone(), *tally)).collect()
    }

    fn tally(&self, ingestor: &IngestorUid) -> Tally {
        let states = self.shared.states.lock();
        states.tallies.get(ingestor).copied().unwrap_or_default()
    }

    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        self.shared.states.lock().facts.get(ingestor).cloned()
    }

    fn all_facts(&self) -> Vec<(IngestorUid, IngestorState)> {
        let facts = self.shared.states.lock().facts.clone();
        facts.into_iter().collect()
    }

    /// Returns which Ingestors' event counts (`tallies`) and states (`facts`) changed since the cursor `since`. One
    /// change log covers both, so both parts of the next cursor (`heard`) are equal.
    fn news(&self, since: NewsCursor) -> News {
        let mut states = self.shared.states.lock();
        let (cursor, changed) = states.changes.since(since.tallies);
        let tallies = changed.clone().map(|uid| {
            let tally = states.tallies.get(&uid).copied();
            (uid, tally)
        });
        let facts = changed.map(|uid| {
            let facts = states.facts.get(&uid).cloned();
            (uid, facts)
        });
        News {
            heard: NewsCursor {
                tallies: cursor,
                facts: cursor,
            },
            tallies,
            facts,
        }
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.shared.state_changes.subscribe()
    }

    fn spec_in_force(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Option<SpecText>> {
        let ingestor = ingestor.0.as_ref().to_owned();
        let mut client = self.shared.client.clone();
        async move {
            let answer = with_timeout(client.in_force(pb::InForceRequest { ingestor })).await;
            let response = answer.ok()?.ok()?.into_inner();
            let text = Arc::<str>::from(response.text?);
            Some(SpecText {
                digest: SpecDigest::of(&text),
                text,
            })
        }
        .boxed()
    }
}

impl Intake for Remote {
    /// Sends events from a source inside the cluster to the gateway's journal. Oversized ones are dropped and counted.
    fn append_all(&self, mut batch: Batch) -> BoxFuture<'_, Result<BatchCounts, BatchError>> {
        let mut client = self.shared.client.clone();
        async move {
            let count_before = batch.events.len();
            let fits = |event: &SourceEvent| event.body.len() <= codec::MAX_SOURCE_BODY;
            batch.events.retain(fits);
            let too_large = u64::try_from(count_before - batch.events.len()).unwrap_or(u64::MAX);
            let running = self.shared.ensure_running();
            running.map_err(|error| BatchError::Unreachable(error.to_string()))?;
            let messages = futures::stream::iter(codec::from_batch(batch));
            let appending = with_timeout(client.append(messages));
            let answer = self.shared.stop.run_until_cancelled(appending).await;
            let answer = answer.unwrap_or_else(|| Err(stopped_error().to_string()));
            let mut counts = match answer.map_err(BatchError::Unreachable)? {
                Ok(response) => codec::parse_append_response(response.into_inner()),
                Err(status) => Err(BatchError::Unreachable(describe(&status))),
            }?;
            counts.too_large = counts.too_large.saturating_add(too_large);
            Ok(counts)
        }
        .boxed()
    }
}

impl Deliveries for Remote {
    /// Asks the remote gateway to send Observations to a Destination, and returns the receiver's HTTP answer.
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        let mut client = self.shared.client.clone();
        async move {
            let response = self.call_gateway(client.send(codec::from_sending(request)));
            codec::parse_send_response(response.await?)
        }
        .boxed()
    }

    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        let mut client = self.shared.client.clone();
        async move {
            // Gateways of 0.7.0 ignore the id, and a broken connection may come back with another journal.
            if !self.is_connected() {
                return Err(NotSent::Unreachable("the connection is broken".to_owned()));
            }
            let mut request = tonic::Request::new(codec::from_pace_request(request));
            request
                .metadata_mut()
                .insert(LOG_METADATA, self.log().0.into());
            let response = self.call_gateway(client.pace(request));
            let answer = codec::parse_pace_answer(response.await?);
            answer.map_err(|malformed| NotSent::Unreachable(malformed.to_string()))
        }
        .boxed()
    }
}

impl Remote {
    /// Awaits a call about Destinations.
    async fn call_gateway<T>(
        &self,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, NotSent> {
        let running = self.shared.ensure_running();
        running.map_err(|error| NotSent::Unreachable(error.to_string()))?;
        match with_timeout(call).await.map_err(NotSent::Unreachable)? {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(NotSent::Unreachable(status.to_string())),
        }
    }
}
