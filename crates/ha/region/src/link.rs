//! Keeps a connection to one other region, probes whether the region takes events, and hands events over to it.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use futures::stream;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::error::Elapsed,
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, transport::Channel};
use tracing::{debug, info};

use super::{
    Dependencies,
    codec::{self, ForwardedEvent, Outcome, Terms},
    compare::Comparison,
    health::{HealthTracker, PROBE_INTERVAL, PROBE_TIMEOUT, RegionHealth},
    metrics::Metrics,
    pb,
};
use base::{pool::FairPool, time::Clock};
use peer::{Credentials, ExpectedPeer, Region};

/// Maximum bytes of events that await one region's answers. A namespace that is alone gets half, which is two of the
/// largest bodies. Further events count as unanswered.
const MAX_PENDING_BYTES: u32 = 128 * 1_024 * 1_024;

/// Maximum number of bytes that an event takes in memory beside its body.
const EVENT_OVERHEAD: usize = 64 * 1_024;

/// Time for which an event waits for a new connection to the other region if the old one is lost: long enough to
/// reach another gateway of the region while its first one restarts.
const RECONNECT_WAIT: Duration = Duration::from_millis(500);

/// Number of times that an event is sent to another region. The second attempt uses another connection, since the
/// first one was lost. If both attempts have stored the event, its id makes sure that only one Observation results.
const ATTEMPTS: usize = 2;

/// Least time that must be left for a second attempt: more than a round trip between continents and a commit. With less,
/// the region would store the event while this gateway gives up, and stores it too.
const MIN_TIME_FOR_REPEAT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct RegionLink {
    pub(super) region: Region,
    /// Address (`host:port`) at which the other region's gateways are.
    pub(super) address: String,
    credentials: Arc<Credentials>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    health: Mutex<HealthTracker>,
    connection: watch::Sender<Option<Connection>>,
    connection_lost: Notify,
    pending_bytes: FairPool,
    pub(super) comparison: ArcSwap<Comparison>,
    /// Ends the task [`RegionLink::probe_regularly`].
    pub(super) stop: CancellationToken,
}

/// A connection to one gateway of another region.
#[derive(Clone, Debug)]
struct Connection {
    /// Random number that distinguishes this connection from earlier and later ones to the region.
    id: u64,
    /// Last reported uptime of the other gateway. Each event echoes it, so that the gateway notices a held-up one.
    uptime_millis: u64,
    client: pb::region_client::RegionClient<Channel>,
}

/// Result of handing an event over to another region.
#[derive(Debug)]
pub(super) enum HandOverResult {
    Answered(Outcome),
    /// The event wasn't handed over, for this reason: a missing or lost connection, or an error of the region.
    Failed(String),
    /// No answer of the region came in time, or too many events wait for its answers already.
    NoAnswer,
}

pub(super) type AnyError = Box<dyn std::error::Error + Send + Sync>;

impl RegionLink {
    /// Creates the client that probes one remote region and hands events over to it. The first probe connects it.
    pub(super) fn new(
        region: &Region,
        address: &str,
        deps: &Dependencies,
        metrics: &Metrics,
    ) -> Self {
        Self {
            region: region.clone(),
            address: address.to_owned(),
            credentials: Arc::clone(&deps.credentials),
            clock: Arc::clone(&deps.clock),
            metrics: metrics.clone(),
            health: Mutex::default(),
            connection: watch::Sender::new(None),
            connection_lost: Notify::new(),
            pending_bytes: FairPool::new(MAX_PENDING_BYTES),
            comparison: ArcSwap::default(),
            stop: deps.tasks.token().child_token(),
        }
    }

    pub(super) fn health(&self) -> RegionHealth {
        let now = self.clock.instant();
        self.health.lock().health(now)
    }

    /// Returns how long the region has taken no events. `None`: it takes them.
    pub(super) fn unavailable_for(&self) -> Option<Duration> {
        let now = self.clock.instant();
        self.health.lock().unavailable_for(now)
    }

    /// Returns why the region gets no events. `None`: it takes them.
    pub(super) fn refusal_reason(&self) -> Option<String> {
        let now = self.clock.instant();
        self.health.lock().refusal_reason(now)
    }

    /// Asks the region again and again whether it takes events, until the link is stopped.
    pub(super) async fn probe_regularly(self: Arc<Self>) {
        let probing = async {
            let mut reconnect = false;
            loop {
                tokio::select! {
                    () = tokio::time::sleep(PROBE_INTERVAL) => {}
                    () = self.connection_lost.notified() => reconnect = true,
                }
                reconnect = self.probe(reconnect).await;
            }
        };
        self.stop.run_until_cancelled(probing).await;
    }

    /// Sends one health probe (the RPC `Stand`), over a new connection if `reconnect` is set. The response has the
    /// gateway's uptime (`served`), and its reason if it `refuses` events. Returns whether the next probe should
    /// reconnect, which may reach another of the region's gateways.
    pub(super) async fn probe(&self, reconnect: bool) -> bool {
        let previous_health = self.health();
        self.health.lock().record_probe(self.clock.instant());
        let existing = self.connection.borrow().clone().filter(|_| !reconnect);
        let probing = async {
            let mut connection = match existing {
                Some(connection) => connection,
                None => self.connect().await?,
            };
            let response = connection.client.stand(pb::StandRequest::default()).await?;
            let response = response.into_inner();
            connection.uptime_millis = response.served;
            Ok::<_, AnyError>((connection, response))
        };
        let result = tokio::time::timeout(PROBE_TIMEOUT, probing).await;
        let should_reconnect = match result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok((connection, response)) => {
                let refusal = response.refuses.as_deref().map(codec::printable);
                let (now, answer) = (self.clock.instant(), refusal.map_or(Ok(()), Err));
                self.health.lock().record_answer(now, answer);
                self.connection.send_replace(Some(connection));
                // `alone`: only the gateway that answered refuses events or is stopping.
                response.alone
            }
            Err(error) => {
                let why = describe_failure(&error);
                debug!(region = %self.region.name, why, "no answer from another region");
                self.health.lock().record_failure(why);
                self.connection.send_replace(None);
                true
            }
        };
        self.report_health(previous_health);
        should_reconnect
    }

    fn report_health(&self, previous: RegionHealth) {
        let (name, current) = (&self.region.name, self.health());
        self.metrics.set_health(name, current);
        if current == previous {
            return;
        }
        match self.refusal_reason() {
            Some(why) => info!(region = %name, %why, "another region gets no events"),
            None if current == RegionHealth::Recovering => {
                info!(region = %name, "another region answers again");
            }
            None => info!(region = %name, "another region accepts events"),
        }
    }

    async fn connect(&self) -> Result<Connection, AnyError> {
        let expected = ExpectedPeer::gateways_of([self.region.clone()]);
        let channel = peer::dial(&self.address, &self.credentials, &expected).await?;
        let client = pb::region_client::RegionClient::new(channel);
        Ok(Connection {
            id: rand::random(),
            uptime_millis: 0,
            client: client
                .max_decoding_message_size(codec::MAX_MESSAGE_BYTES)
                .max_encoding_message_size(codec::MAX_MESSAGE_BYTES),
        })
    }

    pub(super) async fn client(&self) -> Option<pb::region_client::RegionClient<Channel>> {
        Some(self.wait_for_connection(None).await?.client)
    }

    /// Hands an event over to the region, waits until it is on disk there, and records metrics. `NoAnswer` means a
    /// timeout, or that the event wasn't sent because too many bytes are in flight. The time taken is subtracted from
    /// `time_left`.
    pub(super) async fn hand_over(
        &self,
        event: &ForwardedEvent,
        terms: Terms,
        time_left: &mut Duration,
    ) -> HandOverResult {
        let size = event.body.len().saturating_add(EVENT_OVERHEAD);
        let started_at = self.clock.instant();
        let permits = u32::try_from(size).unwrap_or(u32::MAX);
        let answer = match self.pending_bytes.try_take_in(&event.namespace, permits) {
            None => HandOverResult::NoAnswer,
            Some(_) if time_left.is_zero() => HandOverResult::NoAnswer,
            Some(_permits) => {
                let sending = self.send(event, terms, started_at + *time_left);
                let sent = tokio::time::timeout(*time_left, sending).await;
                sent.unwrap_or(HandOverResult::NoAnswer)
            }
        };
        let outcome = match &answer {
            HandOverResult::Answered(outcome) => Some(outcome),
            HandOverResult::Failed(_) | HandOverResult::NoAnswer => None,
        };
        match &answer {
            HandOverResult::Answered(Outcome::Stored { .. } | Outcome::Conflict) => {}
            HandOverResult::Answered(Outcome::Refused(why)) | HandOverResult::Failed(why) => {
                debug!(region = %self.region.name, event = %event.event_id, %why, "an event isn't stored there");
            }
            HandOverResult::NoAnswer => {
                debug!(region = %self.region.name, event = %event.event_id, "no answer in time");
            }
        }
        self.metrics.count_handed_over(&self.region.name, outcome);
        let duration = self.clock.instant().saturating_duration_since(started_at);
        *time_left = time_left.saturating_sub(duration);
        self.metrics
            .hand_over_duration
            .observe(duration.as_secs_f64());
        answer
    }

    /// Sends an event to the region. If the connection breaks, the event is sent once more over a new connection.
    async fn send(
        &self,
        event: &ForwardedEvent,
        terms: Terms,
        deadline: Instant,
    ) -> HandOverResult {
        let mut broken_connection_id = None;
        let mut why = "it can't be reached".to_owned();
        for _ in 0..ATTEMPTS {
            let Some(connection) = self.wait_for_connection(broken_connection_id).await else {
                break;
            };
            if broken_connection_id.is_some()
                && self.clock.instant() + MIN_TIME_FOR_REPEAT > deadline
            {
                break;
            }
            // The receiver's last reported uptime is echoed back, so that it can detect an event that was held up.
            let chunks = codec::split_event(event, terms, connection.uptime_millis);
            let mut client = connection.client;
            match client.hand_over(stream::iter(chunks)).await {
                Ok(response) => {
                    return match codec::decode_outcome(response.into_inner()) {
                        Ok(outcome) => HandOverResult::Answered(outcome),
                        Err(error) => HandOverResult::Failed(error.to_string()),
                    };
                }
                Err(status) if is_gateway_error(&status) => {
                    return HandOverResult::Failed(codec::printable(status.message()));
                }
                Err(status) => {
                    why = codec::printable(status.message());
                    broken_connection_id = Some(connection.id);
                    self.mark_lost(connection.id);
                }
            }
        }
        HandOverResult::Failed(why)
    }

    /// Returns a connection to the region other than `lost_id`, and waits up to [`RECONNECT_WAIT`] for one.
    async fn wait_for_connection(&self, lost_id: Option<u64>) -> Option<Connection> {
        let mut connections = self.connection.subscribe();
        let next = connections.wait_for(|connection| {
            let id = connection.as_ref().map(|connection| connection.id);
            id.is_some() && id != lost_id
        });
        let next = tokio::time::timeout(RECONNECT_WAIT, next).await;
        next.ok()?.ok()?.clone()
    }

    /// Drops the connection with this id unless it was already replaced, and wakes the probe task to reconnect.
    fn mark_lost(&self, id: u64) {
        self.connection.send_if_modified(|connection| {
            let lost = connection.take_if(|connection| connection.id == id);
            lost.is_some()
        });
        self.connection_lost.notify_one();
    }
}

/// Describes why another gateway gave no answer to a probe.
pub(super) fn describe_failure(error: &AnyError) -> String {
    let text = if error.is::<Elapsed>() {
        format!("nothing came within {PROBE_TIMEOUT:?}")
    } else if let Some(status) = error.downcast_ref::<Status>() {
        status.message().to_owned()
    } else {
        base::text::error_chain(&**error)
    };
    codec::printable(&text)
}

/// Returns whether an error is an answer of the other gateway, and not a broken connection.
pub(super) fn is_gateway_error(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::InvalidArgument
            | Code::ResourceExhausted
            | Code::Unimplemented
            | Code::PermissionDenied
    )
}
