//! Keeps a connection to one other region, asks the region again and again whether it takes events, and hands
//! events over to it.

use std::{sync::Arc, time::Duration};

use futures::stream;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore, watch},
    time::error::Elapsed,
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, transport::Channel};
use tracing::{debug, info};

use super::{
    codec::{self, Handed, Outcome},
    health::{HealthTracker, PROBE_INTERVAL, PROBE_TIMEOUT, RegionHealth, hand_over_timeout},
    metrics::Metrics,
    pb,
};
use base::time::Clock;
use peer::{Credentials, Expected};

/// Maximum number of bytes of events that may wait for the answers of one other region. Further events are treated
/// as if the region didn't answer.
const MAX_PENDING_BYTES: usize = 64 * 1_024 * 1_024;

/// Maximum number of bytes that an event takes in memory beside its body.
const EVENT_OVERHEAD: usize = 64 * 1_024;

/// Time for which an event waits for a new connection to the other region if the old one is lost: long enough to
/// reach another gateway of the region while its first one restarts.
const RECONNECT_WAIT: Duration = Duration::from_millis(500);

/// Number of times that an event is sent to another region. The second attempt uses another connection, since the
/// first one was lost. If both attempts have stored the event, its id makes sure that only one Observation results.
const ATTEMPTS: usize = 2;

#[derive(Debug)]
pub(super) struct Link {
    pub(super) region: peer::Region,
    /// Address (`host:port`) at which the other region's gateways are.
    pub(super) address: String,
    credentials: Arc<Credentials>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    health: Mutex<HealthTracker>,
    connection: watch::Sender<Option<Connection>>,
    /// Notified when an event finds the connection to the other region lost.
    lost: Notify,
    waiting: Semaphore,
    /// Ends the task [`Link::probe_regularly`], which asks the other region again and again whether it takes events.
    pub(super) stop: CancellationToken,
}

/// A connection to one gateway of another region.
#[derive(Clone, Debug)]
struct Connection {
    /// Random number that distinguishes this connection from earlier and later ones to the region.
    number: u64,
    /// Uptime of the other region's gateway when it last answered, in milliseconds. Each event that is sent to that
    /// gateway contains this number. That gateway compares it with its uptime when the event arrives, and so
    /// notices an event that was held up in a broken connection and comes too late.
    served: u64,
    client: pb::region_client::RegionClient<Channel>,
}

/// Result of handing an event over to another region.
#[derive(Debug)]
pub(super) enum Answer {
    Answered(Outcome),
    /// The event was not handed over, for this reason: there is no connection to the region, it was lost, or the
    /// region reports an error.
    Failed(String),
    /// No answer of the region came in time, or too many events wait for its answers already.
    Silence,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

impl Link {
    pub(super) fn new(
        region: peer::Region,
        address: String,
        (credentials, clock): (Arc<Credentials>, Arc<dyn Clock>),
        metrics: Metrics,
        stop: CancellationToken,
    ) -> Self {
        Self {
            region,
            address,
            credentials,
            clock,
            metrics,
            health: Mutex::default(),
            connection: watch::Sender::new(None),
            lost: Notify::new(),
            waiting: Semaphore::new(MAX_PENDING_BYTES),
            stop,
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
        let asking = async {
            let mut reconnect = false;
            loop {
                tokio::select! {
                    () = tokio::time::sleep(PROBE_INTERVAL) => {}
                    () = self.lost.notified() => reconnect = true,
                }
                reconnect = self.probe(reconnect).await;
            }
        };
        self.stop.run_until_cancelled(asking).await;
    }

    /// Asks the region once whether it takes events; `reconnect`: over a new connection. Returns whether the next
    /// question should go over a new one, because that may reach another gateway.
    pub(super) async fn probe(&self, reconnect: bool) -> bool {
        let before = self.health();
        self.health.lock().record_probe(self.clock.instant());
        let known = self.connection.borrow().clone().filter(|_| !reconnect);
        let asking = async {
            let mut connection = match known {
                Some(connection) => connection,
                None => self.connect().await?,
            };
            let response = connection.client.stand(pb::StandRequest {}).await?;
            let response = response.into_inner();
            connection.served = response.served;
            Ok::<_, AnyError>((connection, response))
        };
        let asked = tokio::time::timeout(PROBE_TIMEOUT, asking).await;
        let again = match asked.unwrap_or_else(|late| Err(late.into())) {
            Ok((connection, response)) => {
                let answer = response
                    .refuses
                    .map_or(Ok(()), |why| Err(codec::printable(&why)));
                self.health
                    .lock()
                    .record_answer(self.clock.instant(), answer);
                self.connection.send_replace(Some(connection));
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
        self.report_health(before);
        again
    }

    fn report_health(&self, before: RegionHealth) {
        let (name, now) = (&self.region.name, self.health());
        self.metrics.set_health(name, now);
        if now == before {
            return;
        }
        match self.refusal_reason() {
            Some(why) => info!(region = %name, %why, "another region gets no events"),
            None if now == RegionHealth::Returning => {
                info!(region = %name, "another region answers again");
            }
            None => info!(region = %name, "another region accepts events"),
        }
    }

    async fn connect(&self) -> Result<Connection, AnyError> {
        let expected = Expected::gateways_of([self.region.clone()]);
        let channel = peer::dial(&self.address, &self.credentials, &expected).await?;
        let client = pb::region_client::RegionClient::new(channel);
        Ok(Connection {
            number: rand::random(),
            served: 0,
            client: client
                .max_decoding_message_size(codec::MESSAGE)
                .max_encoding_message_size(codec::MESSAGE),
        })
    }

    /// Hands an event over to the region, and waits until it is on a disk there.
    pub(super) async fn hand_over(&self, event: &Handed) -> Answer {
        let size = event.body.len().saturating_add(EVENT_OVERHEAD);
        let begun = self.clock.instant();
        let permits = u32::try_from(size).unwrap_or(u32::MAX);
        let answer = match self.waiting.try_acquire_many(permits) {
            Err(_full) => Answer::Silence,
            Ok(_permits) => {
                let sending =
                    tokio::time::timeout(hand_over_timeout(event.body.len()), self.send(event));
                sending.await.unwrap_or(Answer::Silence)
            }
        };
        let outcome = match &answer {
            Answer::Answered(outcome) => Some(outcome),
            Answer::Failed(_) | Answer::Silence => None,
        };
        match &answer {
            Answer::Answered(Outcome::Stored { .. } | Outcome::Conflict) => {}
            Answer::Answered(Outcome::Refused(why)) | Answer::Failed(why) => {
                debug!(region = %self.region.name, event = %event.event_id, %why, "an event isn't stored there");
            }
            Answer::Silence => {
                debug!(region = %self.region.name, event = %event.event_id, "no answer in time");
            }
        }
        self.metrics.count_handed_over(&self.region.name, outcome);
        let took = self.clock.instant().saturating_duration_since(begun);
        self.metrics.seconds.observe(took.as_secs_f64());
        answer
    }

    async fn send(&self, event: &Handed) -> Answer {
        let mut failed = None;
        let mut why = "it can't be reached".to_owned();
        for _ in 0..ATTEMPTS {
            let Some(connection) = self.wait_for_connection(failed).await else {
                break;
            };
            let pieces = codec::split_event(event, connection.served);
            let mut client = connection.client;
            match client.hand_over(stream::iter(pieces)).await {
                Ok(response) => {
                    return match codec::decode_outcome(response.into_inner()) {
                        Ok(outcome) => Answer::Answered(outcome),
                        Err(error) => Answer::Failed(error.to_string()),
                    };
                }
                Err(status) if is_answer(&status) => {
                    return Answer::Failed(codec::printable(status.message()));
                }
                Err(status) => {
                    why = codec::printable(status.message());
                    failed = Some(connection.number);
                    self.mark_lost(connection.number);
                }
            }
        }
        Answer::Failed(why)
    }

    /// Returns the present connection to the region, or waits up to [`RECONNECT_WAIT`] for a new one if there is
    /// none. The connection with the number `lost` doesn't count, because it was interrupted. `None`: no connection
    /// was made in time.
    async fn wait_for_connection(&self, lost: Option<u64>) -> Option<Connection> {
        let mut connections = self.connection.subscribe();
        let next = connections.wait_for(|connection| {
            let number = connection.as_ref().map(|connection| connection.number);
            number.is_some() && number != lost
        });
        let next = tokio::time::timeout(RECONNECT_WAIT, next).await;
        next.ok()?.ok()?.clone()
    }

    fn mark_lost(&self, number: u64) {
        self.connection.send_if_modified(|connection| {
            let is_it = connection
                .as_ref()
                .is_some_and(|connection| connection.number == number);
            if is_it {
                *connection = None;
            }
            is_it
        });
        self.lost.notify_one();
    }
}

/// Describes why a region gave no answer, for the operator of this one.
fn describe_failure(error: &AnyError) -> String {
    let text = if error.is::<Elapsed>() {
        format!("nothing came within {PROBE_TIMEOUT:?}")
    } else if let Some(status) = error.downcast_ref::<Status>() {
        status.message().to_owned()
    } else {
        super::explained(&**error)
    };
    codec::printable(&text)
}

/// Returns whether an error is an answer of the region's gateway, and not a broken connection.
fn is_answer(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::InvalidArgument
            | Code::ResourceExhausted
            | Code::Unimplemented
            | Code::PermissionDenied
    )
}
