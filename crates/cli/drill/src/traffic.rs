//! Sends a drill's events at a steady rate, and watches which Observations come of them.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderValue, Request, StatusCode, Uri};
use http_body_util::Full;
use kube::{
    Api, Client, ResourceExt as _,
    core::PartialObjectMeta,
    runtime::{
        WatchStreamExt as _,
        watcher::{Event, watcher},
    },
};
use parking_lot::Mutex;
use secrecy::SecretString;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{
    fixture::{self, Fixture},
    forwarding::KEYS,
    ledger::Ledger,
};
use api::{Observation, annotations::EVENT_ID, drill};
use base::{
    tasks::Tasks,
    time::{Clock as _, SystemClock},
};
use command::{Failure, output::printable};
use locate::http::{Client as Http, Error as NoAnswer};
use operate::send::{
    deliver::{self, RequestTemplate},
    sign::Scheme,
};
use ops::kube::{client, waits::WatchBackoff};

/// How long the drill waits for the answer to an event, as GitHub does.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the gateways may take, after the first of them, to accept events for the drill's Ingestor.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// Length of the time without any refused event that must pass before the drill's measurement begins.
const QUIET_PERIOD: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(
        "cannot send an event to {0}: --url names another address, --ca a certificate to trust"
    )]
    Unreachable(String, #[source] Box<NoAnswer>),
    #[error(
        "{url} doesn't accept events: {why}. Is it the address of this fleet's gateways (--url)?"
    )]
    Refused { url: String, why: String },
    #[error(
        "senders are refused before anything was done: in {WARM_UP_TIMEOUT:?} there were no {QUIET_PERIOD:?} in which every event was accepted; the last answer was {0}"
    )]
    NeverQuiet(String),
    #[error(
        "events are accepted, and no Observation was seen within {WARM_UP_TIMEOUT:?}{}", .0.as_ref().map(|why| format!(": {why}")).unwrap_or_default()
    )]
    NoObservation(Option<String>),
}

/// Sends the test events of a drill and watches for their Observations. Both end when this is dropped.
pub(super) struct Traffic {
    shared: Arc<Shared>,
    tasks: Tasks,
    stop_sending: CancellationToken,
    /// Number of the first event that must reach the sink, or why forwarding isn't measured.
    pub(super) forwarded_from: Result<usize, String>,
}

/// What a [`Traffic`] has recorded. It can still be read when that has ended.
pub(super) struct Recording(Arc<Shared>);

impl Recording {
    pub(super) fn ledger(&self) -> Ledger {
        self.0.ledger.lock().clone()
    }
}

struct Shared {
    http: Http,
    uri: Uri,
    secret: SecretString,
    /// Prefix of the ids of the drill's events.
    run_id: String,
    started_at: Instant,
    ledger: Mutex<Ledger>,
    /// Number of the newest event that has become an Observation, by the index of the cluster.
    newest_observed: Mutex<BTreeMap<usize, usize>>,
    /// Reason why the watch for Observations last broke off. `None`: it never did.
    watch_error: Mutex<Option<String>>,
}

/// Returns the signed request for an event. Its id is also in the body, which is how the sink learns it.
pub(super) fn event_request(
    uri: &Uri,
    secret: &SecretString,
    run_id: &str,
    number: usize,
) -> Result<Request<Full<Bytes>>, Failure> {
    let id = format!("{run_id}-{number}");
    let body = json!({ "drill": true, "event": id, "key": (number % KEYS).to_string() });
    let template = RequestTemplate {
        event: Some(HeaderValue::from_static("drill")),
        body: body.to_string().into(),
        ..RequestTemplate::post(uri.clone(), Scheme::github(secret.clone()))
    };
    template.request(&id, SystemClock.now().0.div_euclid(1_000))
}

impl Shared {
    fn elapsed(&self) -> Duration {
        SystemClock
            .instant()
            .saturating_duration_since(self.started_at)
    }

    /// Sends one event and records the outcome. Returns the status and body of the response. `Err(None)`: the request
    /// timed out, or couldn't be built.
    async fn send(&self) -> Result<(StatusCode, String), Option<NoAnswer>> {
        let number = self.ledger.lock().record_request(self.elapsed());
        let Ok(request) = event_request(&self.uri, &self.secret, &self.run_id, number) else {
            // This doesn't happen: the drill's ids and signatures are valid header values.
            return Err(None);
        };
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, self.http.send(request)).await;
        let (outcome, refusal) = match answer {
            Ok(Ok(answer)) => {
                let status = answer.status();
                let refusal = (!status.is_success()).then(|| deliver::status_text(status));
                let text = String::from_utf8_lossy(answer.body()).into_owned();
                (Ok((status, text)), refusal)
            }
            Ok(Err(error)) => {
                let why = error_kind(&error).to_owned();
                (Err(Some(error)), Some(why))
            }
            Err(_elapsed) => (
                Err(None),
                Some(format!("no answer within {ANSWER_TIMEOUT:?}")),
            ),
        };
        self.ledger
            .lock()
            .record_answer(number, self.elapsed(), refusal);
        outcome
    }

    /// Returns the number of an event by its id, if it is one of this drill. `None`: it is another event.
    fn event_number(&self, event_id: &str) -> Option<usize> {
        let (_, id) = event_id.rsplit_once('/')?;
        fixture::event_number(&self.run_id, id)
    }

    fn record_observation(&self, event_id: &str, uid: &str) {
        if let Some(number) = self.event_number(event_id) {
            let mut ledger = self.ledger.lock();
            ledger.record_observation(number, uid, self.elapsed());
        }
    }

    /// Raises a cluster's high-water mark: the highest number of an event that has become an Observation there.
    fn record_arrival(&self, cluster_index: usize, event_id: &str) {
        if let Some(number) = self.event_number(event_id) {
            let mut newest = self.newest_observed.lock();
            let newest = newest.entry(cluster_index).or_default();
            *newest = number.max(*newest);
        }
    }

    /// Sends `per_second` events a second. Each is sent at its time, whether or not those before were answered.
    async fn send_at_rate(self: Arc<Self>, per_second: u32, tasks: Tasks) -> ! {
        let mut ticks = tokio::time::interval(Duration::from_secs(1) / per_second.max(1));
        loop {
            ticks.tick().await;
            let shared = Arc::clone(&self);
            // `ANSWER_TIMEOUT` bounds the number of these tasks.
            tasks.spawn_contained("event", async move {
                drop(shared.send().await);
            });
        }
    }

    /// Watches the drill's Observations in the cluster with the index `cluster`, and records when each is first seen.
    async fn watch(self: Arc<Self>, cluster: usize, client: Client, namespace: String) {
        let api: Api<PartialObjectMeta<Observation>> = Api::namespaced(client, &namespace);
        let config = client::watch_config().labels(&fixture::selector(drill::NAME));
        let mut stream = std::pin::pin!(watcher(api, config).backoff(WatchBackoff::default()));
        while let Some(event) = stream.next().await {
            match event {
                Ok(Event::Apply(object) | Event::InitApply(object)) => {
                    let id = object.annotations().get(EVENT_ID);
                    let id = id.map_or("", String::as_str);
                    self.record_observation(id, &object.uid().unwrap_or_default());
                    self.record_arrival(cluster, id);
                }
                Ok(Event::Delete(_) | Event::Init | Event::InitDone) => {}
                Err(error) => {
                    let why = Failure::from(error).in_one_line();
                    *self.watch_error.lock() = Some(why);
                }
            }
        }
    }
}

/// Describes why an event got no answer, in the same words each time, so that errors can be counted.
fn error_kind(error: &NoAnswer) -> &'static str {
    match error {
        NoAnswer::Request { source, .. } if source.is_connect() => "no connection",
        NoAnswer::Handshake { .. } => "no connection",
        NoAnswer::Request { .. } => "the connection broke",
        NoAnswer::Answer { .. } | NoAnswer::TooLong { .. } => "the answer broke off",
        NoAnswer::Timeout { .. } => "no answer in time",
    }
}

impl Traffic {
    /// Creates the sender, which sends nothing yet. The events' ids will begin with `run_id`.
    pub(super) fn new(http: Http, uri: Uri, secret: SecretString, run_id: &str) -> Self {
        Self {
            stop_sending: CancellationToken::new(),
            shared: Arc::new(Shared {
                http,
                uri,
                secret,
                run_id: run_id.to_owned(),
                started_at: SystemClock.instant(),
                ledger: Mutex::default(),
                newest_observed: Mutex::default(),
                watch_error: Mutex::default(),
            }),
            forwarded_from: Err("--no-forward is set".to_owned()),
            tasks: Tasks::new(),
        }
    }

    /// Returns the time since the drill's sender was created. All times in the `Ledger` count from there.
    pub(super) fn elapsed(&self) -> Duration {
        self.shared.elapsed()
    }

    pub(super) fn url(&self) -> String {
        self.shared.uri.to_string()
    }

    /// Returns a copy of the record of all events that the drill has sent so far.
    pub(super) fn ledger(&self) -> Ledger {
        self.shared.ledger.lock().clone()
    }

    pub(super) fn recording(&self) -> Recording {
        Recording(Arc::clone(&self.shared))
    }

    /// Sends one event after the other until one is accepted, so that a wrong address is reported at once.
    pub(super) async fn send_until_accepted(&self) -> Result<(), Error> {
        loop {
            let why = match self.shared.send().await {
                Ok((status, _)) if status.is_success() => return Ok(()),
                // This gateway doesn't know the endpoint yet.
                Ok((StatusCode::NOT_FOUND | StatusCode::SERVICE_UNAVAILABLE, _))
                    if self.elapsed() < WARM_UP_TIMEOUT =>
                {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                Ok((status, text)) => {
                    format!("{} {}", deliver::status_text(status), printable(&text))
                }
                // An error without a source is a timeout.
                Err(None) => format!("no answer within {ANSWER_TIMEOUT:?}"),
                Err(Some(source)) => return Err(Error::Unreachable(self.url(), source.into())),
            };
            return Err(Error::Refused {
                url: self.url(),
                why,
            });
        }
    }

    /// Starts to send events and to watch for their Observations. Each fixture is the drill's test Ingestor in one
    /// cluster. Returns once Observations appear and no event has been refused for [`QUIET_PERIOD`].
    pub(super) async fn warm_up(&self, fixtures: &[Fixture], per_second: u32) -> Result<(), Error> {
        for (index, fixture) in fixtures.iter().enumerate() {
            let (shared, stop) = (Arc::clone(&self.shared), self.tasks.token());
            let watching = shared.watch(index, fixture.client.clone(), fixture.namespace.clone());
            self.tasks.spawn("observations", async move {
                stop.run_until_cancelled(watching).await;
            });
        }
        let (shared, stop) = (Arc::clone(&self.shared), self.stop_sending.clone());
        let sending = shared.send_at_rate(per_second, self.tasks.clone());
        self.tasks.spawn("senders", async move {
            stop.run_until_cancelled(sending).await;
        });
        let deadline = self.elapsed() + WARM_UP_TIMEOUT;
        // The time since the first events, in which none was sent, doesn't count as quiet.
        tokio::time::sleep(QUIET_PERIOD).await;
        while self.elapsed() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            let ledger = self.shared.ledger.lock();
            let mut events = ledger.events().iter();
            let has_observation = events.any(|event| !event.observations.is_empty());
            if has_observation && ledger.time_since_refusal(self.elapsed()) >= QUIET_PERIOD {
                return Ok(());
            }
        }
        Err(self.warm_up_error())
    }

    /// Returns why the warm-up timed out: events were still being refused, or else no Observation appeared.
    fn warm_up_error(&self) -> Error {
        let ledger = self.shared.ledger.lock();
        let mut newest_first = ledger.events().iter().rev();
        match newest_first.find_map(|event| event.refusal()) {
            Some(why) if ledger.time_since_refusal(self.elapsed()) < QUIET_PERIOD => {
                Error::NeverQuiet(why.to_owned())
            }
            Some(_) | None => Error::NoObservation(self.shared.watch_error.lock().clone()),
        }
    }

    /// Returns whether an event that was sent after `since` has become an Observation in the cluster with this index.
    pub(super) fn has_arrived(&self, cluster: usize, since: Duration) -> bool {
        let newest = self.shared.newest_observed.lock();
        let number = newest.get(&cluster).copied();
        let ledger = self.shared.ledger.lock();
        let event = number.and_then(|number| ledger.events().get(number));
        event.is_some_and(|event| event.sent_at >= since)
    }

    /// Stops sending, waits at most `max_wait` until every accepted event has its Observation, and records them all.
    pub(super) async fn finish(
        &self,
        fixtures: &[Fixture],
        max_wait: Duration,
    ) -> Result<(), Failure> {
        self.stop_sending.cancel();
        let deadline = self.elapsed() + ANSWER_TIMEOUT + max_wait;
        while self.elapsed() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            let ledger = self.shared.ledger.lock();
            let mut events = ledger.events().iter();
            if events.all(|event| event.answer.is_some() && !event.lacks_observation()) {
                break;
            }
        }
        // The watch may have missed some.
        for fixture in fixtures {
            for (uid, event_id) in fixture.list_observations().await? {
                self.shared.record_observation(&event_id, &uid);
            }
        }
        Ok(())
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.stop_sending.cancel();
        self.tasks.token().cancel();
    }
}
