//! Sends forwarded events to `kafka` and `nats` Destinations. All queues of a Destination share one client.

mod messages;
mod pool;
pub(super) mod settings;
mod shaper;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use brokers::{Client, ErrorKind, Settings};
use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use tokio::{task::coop::unconstrained, time::timeout};

pub(super) use self::pool::{BrokerPool, MAX_CLIENTS};
use tracing::warn;

use self::{
    messages::{Explained, explain, explain_election, explain_subject},
    shaper::Shaper,
};
use super::{health::problem, secrets::Versions, send_result::SendResult};
use crate::pool::{Member, Permit};
use api::destination::DestinationReason;
use base::{Event, Millis, quote::Quote};
use delivery::{schedule::Failure, shape::Message};
use reports::facts::ForwardProblem;

/// Maximum number of events that one queue has under way.
pub(super) const MAX_UNDER_WAY: usize = 4_096;

/// Longest wait for a place among the gateway's clients. It covers the turn of a busy client.
const PLACE_WITHIN: Duration = Duration::from_secs(15);

/// Time for which a topic that took events may seem to be missing. A stream of NATS does so while it elects a leader.
const ELECTION_TIME: Duration = Duration::from_secs(30);

/// Longest time for connecting and logging in. Each address that doesn't answer takes NATS 5 s.
const CONNECT_WITHIN: Duration = Duration::from_secs(20);

/// Wait of an event whose key or expressions are at fault. It is given up at the second retry at the earliest.
const OWN_FAULT_RETRY: Duration = Duration::from_secs(5);

/// Number of sweeps, one a second, after which a busy client asks for new partitions.
const REFRESH_SWEEPS: u32 = 30;

/// Number of sweeps within which a broker must have stored another event for a timeout to mean that it is only slow.
const STORED_LATELY_SWEEPS: u32 = 20;

/// One version of a Destination and its Secrets.
pub(super) struct BrokerReceiver {
    settings: Arc<Settings>,
    shaper: Arc<Shaper>,
    versions: Versions,
    member: Arc<Member>,
    connection: Mutex<Option<Connection>>,
    has_connected: AtomicBool,
    has_stored: AtomicBool,
    /// Time since which the topic has been missing, and nothing was stored.
    missing_since: Mutex<Option<Millis>>,
    idle_sweeps: AtomicU32,
}

/// A client that is open or being opened. All events that come meanwhile wait for the same attempt.
type Connection = Shared<BoxFuture<'static, Result<Arc<OpenClient>, Explained>>>;

struct OpenClient {
    client: Client,
    /// Number of sweeps since it was opened.
    sweeps: AtomicU32,
    /// Value of `sweeps` at the last refresh.
    refreshed_at: AtomicU32,
    /// Value of `sweeps` when the broker last stored an event.
    stored_at: AtomicU32,
    _place: Permit,
}

impl OpenClient {
    async fn send(&self, message: Message, settings: &Settings) -> Result<(), brokers::Error> {
        let sweeps = || self.sweeps.load(Ordering::Relaxed);
        let claim_if_due = |last: u32| (sweeps() >= last + REFRESH_SWEEPS).then(sweeps);
        let refresh =
            self.refreshed_at
                .fetch_update(Ordering::Relaxed, Ordering::Relaxed, claim_if_due);
        if refresh.is_ok()
            && let Err(error) = self.client.refresh().await
        {
            warn!(cause = %explain(&error, settings).problem.message, "a topic's partitions can't be read, so new ones stay unused; trying again");
        }
        let mut result = self
            .client
            .send(message.copy, &message.subject_suffix)
            .await;
        match &mut result {
            Ok(()) => self.stored_at.store(sweeps(), Ordering::Relaxed),
            Err(error) if error.kind == ErrorKind::Timeout => {
                if sweeps() < self.stored_at.load(Ordering::Relaxed) + STORED_LATELY_SWEEPS {
                    error.kind = ErrorKind::Slow;
                }
            }
            Err(_) => {}
        }
        result
    }
}

/// Returns the result for an event that is given up if others succeed. If none does, the Destination or the entry is
/// wrong, and the queue waits instead of giving up all of them.
fn maybe_own_fault(problem: ForwardProblem, retry_after: Duration) -> SendResult {
    let failure = Failure {
        retry_after: Some(retry_after),
        ..Failure::default()
    };
    SendResult::Failed(failure, problem)
}

impl BrokerReceiver {
    fn new(settings: Settings, shaper: Shaper, versions: Versions, member: Arc<Member>) -> Self {
        Self {
            settings: Arc::new(settings),
            shaper: Arc::new(shaper),
            versions,
            member,
            connection: Mutex::new(None),
            has_connected: AtomicBool::new(false),
            has_stored: AtomicBool::new(false),
            missing_since: Mutex::new(None),
            idle_sweeps: AtomicU32::new(0),
        }
    }

    pub(super) fn host(&self) -> String {
        self.settings.addresses.first().cloned().unwrap_or_default()
    }

    /// Returns the bytes by which a message can be larger than its event.
    pub(super) fn max_growth_bytes(&self) -> u32 {
        u32::try_from(self.shaper.shape.max_growth_bytes()).unwrap_or(u32::MAX)
    }

    /// Connects unless that has worked before, so that a wrong password shows before the first event.
    pub(super) async fn check(&self) -> Result<(), Explained> {
        if !self.has_connected.load(Ordering::Relaxed) {
            self.client().await?;
            self.has_connected.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    pub(super) async fn send(
        &self,
        copy: Event,
        now: Millis,
        warning: &mut Option<String>,
        quote: &mut Option<Quote>,
    ) -> SendResult {
        let mut own_words = |explained: Explained| {
            *quote = explained.quote;
            explained.problem
        };
        let open = match self.client().await {
            Ok(open) => open,
            Err(failure) => return SendResult::Interrupted(own_words(failure)),
        };
        let message = match self.shaper.message(copy).await {
            Ok(message) => message,
            Err(why) => {
                return maybe_own_fault(
                    problem(DestinationReason::ExpressionErrors, &why),
                    OWN_FAULT_RETRY,
                );
            }
        };
        warning.clone_from(&message.warning);
        // One task polls thousands of these. Each time that Tokio's budget ran out, it would poll all others in vain.
        let Err(error) = unconstrained(open.send(message, &self.settings)).await else {
            self.has_stored.store(true, Ordering::Relaxed);
            *self.missing_since.lock() = None;
            return SendResult::Accepted;
        };
        let may_be_about_subject = matches!(
            error.kind,
            ErrorKind::TopicMissing | ErrorKind::Refused | ErrorKind::Unacknowledged
        );
        if may_be_about_subject && self.shaper.shape.has_tokens() {
            // Its stream may be electing a leader, while those of other subjects work.
            let problem = own_words(explain_subject(&error, &self.settings));
            return maybe_own_fault(problem, ELECTION_TIME / 2);
        }
        let problem = own_words(self.explain(&error, now));
        match error.kind {
            ErrorKind::TooLarge => SendResult::Rejected(problem),
            ErrorKind::KeyMissing => maybe_own_fault(problem, OWN_FAULT_RETRY),
            // Kafka drops only the repeats of the same producer.
            ErrorKind::Slow => SendResult::Interrupted(problem),
            ErrorKind::Unreachable
            | ErrorKind::AdvertisedUnreachable
            | ErrorKind::Timeout
            | ErrorKind::Unacknowledged
            | ErrorKind::Refused
            | ErrorKind::TopicMissing
            | ErrorKind::SecretUnusable
            | ErrorKind::Other => {
                // Some errors end a client for good, and a new one tells best what is wrong.
                self.close(&open);
                SendResult::Interrupted(problem)
            }
        }
    }

    fn explain(&self, error: &brokers::Error, now: Millis) -> Explained {
        if error.kind == ErrorKind::TopicMissing && self.has_stored.load(Ordering::Relaxed) {
            let missing_since = *self.missing_since.lock().get_or_insert(now);
            if now.since(missing_since) < ELECTION_TIME {
                return explain_election(&self.settings);
            }
        }
        explain(error, &self.settings)
    }

    fn open_client(&self) -> Option<Arc<OpenClient>> {
        self.connection.lock().as_ref()?.peek()?.clone().ok()
    }

    /// Lets the next event open a new client. This one closes when its events under way have ended.
    fn close(&self, open: &Arc<OpenClient>) {
        let is_current =
            |it: &mut Connection| matches!(it.peek(), Some(Ok(it)) if Arc::ptr_eq(it, open));
        self.connection.lock().take_if(is_current);
    }

    async fn client(&self) -> Result<Arc<OpenClient>, Explained> {
        self.idle_sweeps.store(0, Ordering::Relaxed);
        let connection = {
            let mut current = self.connection.lock();
            match current.as_ref().and_then(Shared::peek) {
                Some(Ok(open)) => return Ok(Arc::clone(open)),
                Some(Err(_)) => *current = None,
                None => {}
            }
            let connect = || connect(Arc::clone(&self.settings), Arc::clone(&self.member));
            current
                .get_or_insert_with(|| connect().boxed().shared())
                .clone()
        };
        connection.await
    }

    fn close_if_idle(&self, max_idle_sweeps: u32) {
        let mut connection = self.connection.lock();
        let is_in_use = connection.as_ref().is_some_and(|it| match it.peek() {
            Some(result) => result.as_ref().is_ok_and(|it| Arc::strong_count(it) > 1),
            None => it.strong_count() > Some(1),
        });
        if !is_in_use && self.idle_sweeps.fetch_add(1, Ordering::Relaxed) >= max_idle_sweeps - 1 {
            *connection = None;
        }
    }
}

async fn connect(
    settings: Arc<Settings>,
    member: Arc<Member>,
) -> Result<Arc<OpenClient>, Explained> {
    let Ok(place) = timeout(PLACE_WITHIN, member.take(1)).await else {
        let message = "the namespace's share of the gateway's clients for brokers is in use, so its Destinations take turns: let Ingestors share Destinations";
        return Err(Explained {
            problem: problem(DestinationReason::TooManyBrokers, message),
            quote: None,
        });
    };
    let connected = timeout(CONNECT_WITHIN, Client::connect(&settings)).await;
    let client = connected.unwrap_or_else(|_| {
        Err(brokers::Error {
            kind: ErrorKind::Unreachable,
            detail: format!("no answer within {CONNECT_WITHIN:?}"),
            quote: None,
        })
    });
    Ok(Arc::new(OpenClient {
        client: client.map_err(|error| explain(&error, &settings))?,
        sweeps: AtomicU32::new(0),
        refreshed_at: AtomicU32::new(0),
        stored_at: AtomicU32::new(0),
        _place: place,
    }))
}
