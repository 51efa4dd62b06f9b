//! Sends signed events at a steady rate, and notes in the ledger each event and its answer.
//!
//! Event n is due at start + n / rate, whatever became of those before it. One
//! that is not acknowledged is not sent again, so that the ledger says exactly what a sender was told.

use std::{sync::Arc, time::Duration};

use axum::body::Bytes;
use base::tasks::Tasks;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use tokio::sync::Semaphore;
use verify::sign;

use crate::{
    clock::Moment,
    endpoints::SECRET,
    error::{Attempt as _, BoxError, Result},
    ledger::{DeliveryId, SharedLedger},
};

/// Longest wait for the answer to a request, the same as GitHub's for its webhooks.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Body of every event, unless a load has its own. Events then differ only in their delivery ids.
const BODY: &[u8] = br#"{"ref":"refs/heads/main","repository":{"full_name":"load/repository"},"sender":{"login":"load"}}"#;

/// Interval at which the sender checks which events are due.
const TICK: Duration = Duration::from_millis(2);

/// Maximum number of sent events that wait for an answer at the same time. It is reached only if the gateways give
/// no answer for several seconds. Further events are then not sent, but counted as refused.
const IN_FLIGHT: usize = 2_048;

/// HTTP client that sends events as GitHub does, over connections that stay open.
#[derive(Clone, Debug)]
pub struct HttpClient(Client<HttpConnector, Full<Bytes>>);

impl Default for HttpClient {
    fn default() -> Self {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        Self(Client::builder(TokioExecutor::new()).build(connector))
    }
}

impl HttpClient {
    /// Sends the signed event with this number to a webhook URL. Returns why it was not accepted, or `None` if it was.
    pub async fn send(&self, url: &str, number: u64) -> Option<String> {
        self.send_body(url, number, Bytes::from_static(BODY)).await
    }

    /// Like [`HttpClient::send`], with another body.
    pub async fn send_body(&self, url: &str, number: u64, body: Bytes) -> Option<String> {
        let request = Request::post(url)
            .header(header::CONTENT_TYPE, "application/json")
            .header("x-github-event", "push")
            .header("x-github-delivery", DeliveryId(number).to_string())
            .header(
                "x-hub-signature-256",
                sign::github(SECRET.as_bytes(), &body),
            )
            .body(Full::new(body));
        let answer = async { Ok::<_, BoxError>(self.request(request?).await?.0) };
        match tokio::time::timeout(TIMEOUT, answer).await {
            Ok(Ok(StatusCode::ACCEPTED)) => None,
            Ok(Ok(status)) => Some(status.to_string()),
            Ok(Err(error)) => Some(match error.source() {
                Some(cause) => cause.to_string(),
                None => error.to_string(),
            }),
            Err(_late) => Some("no answer in time".to_owned()),
        }
    }

    /// Sends an unsigned event to a webhook URL; returns the HTTP status of the answer. It is 401 as soon as the
    /// endpoint is served.
    pub async fn status_unsigned(&self, url: &str) -> Result<StatusCode> {
        let answer = async {
            self.request(Request::post(url).body(Full::from("{}"))?)
                .await
        };
        let answer = tokio::time::timeout(TIMEOUT, answer).await;
        let answer = answer.attempt(format!("wait for an answer of {url}"))?;
        answer
            .attempt(format!("ask {url}"))
            .map(|(status, _)| status)
    }

    /// Sends a GET request to a URL; returns the body of the answer.
    pub async fn get(&self, url: &str) -> Result<String> {
        let answer = async { self.request(Request::get(url).body(Full::default())?).await };
        let answer = tokio::time::timeout(TIMEOUT, answer).await;
        let answer = answer.attempt(format!("wait for an answer of {url}"))?;
        answer.attempt(format!("ask {url}")).map(|(_, text)| text)
    }

    /// Returns the value of a series, such as `name{label="value"}`, at an admin port; `None` if it has no such series.
    pub async fn metric(&self, admin_url: &str, series: &str) -> Result<Option<u64>> {
        let metrics = self.get(&format!("{admin_url}/metrics")).await?;
        let value = |line: &str| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok();
        Ok(metrics.lines().find_map(value))
    }

    /// Sends an HTTP request and reads the complete answer, because only then can the connection be used again.
    async fn request(
        &self,
        request: Request<Full<Bytes>>,
    ) -> std::result::Result<(StatusCode, String), BoxError> {
        let response = self.0.request(request).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }
}

/// Load generator that sends events until [`Load::stop`].
#[derive(Debug)]
pub struct Load {
    tasks: Tasks,
}

/// Client and endpoint with which a task sends one event.
#[derive(Clone, Debug)]
struct Sender {
    post: HttpClient,
    hooks: Arc<str>,
    bodies: Arc<[Bytes]>,
    ledger: SharedLedger,
    in_flight: Arc<Semaphore>,
}

impl Load {
    /// Starts to send `per_second` events a second. `hooks` is the URL to which the name of an Ingestor is
    /// appended: `http://127.0.0.1:8080/hooks/load/`.
    pub fn start(hooks: &str, ledger: &SharedLedger, per_second: u32) -> Self {
        Self::with_bodies(hooks, ledger, per_second, vec![BODY.to_vec()])
    }

    /// Like [`Load::start`]. An event's number, modulo the number of `bodies`, says which of them it has.
    pub fn with_bodies(
        hooks: &str,
        ledger: &SharedLedger,
        per_second: u32,
        bodies: Vec<Vec<u8>>,
    ) -> Self {
        let sender = Sender {
            post: HttpClient::default(),
            hooks: hooks.into(),
            bodies: bodies.into_iter().map(Bytes::from).collect(),
            ledger: SharedLedger::clone(ledger),
            in_flight: Arc::new(Semaphore::new(IN_FLIGHT)),
        };
        let tasks = Tasks::new();
        let (stop, group) = (tasks.token(), tasks.clone());
        tasks.spawn("load", async move {
            stop.run_until_cancelled(sender.send_at_rate(per_second, &group))
                .await;
        });
        Self { tasks }
    }

    /// Stops to send events, and waits for the answers to those already sent.
    pub async fn stop(&self) {
        // An event that is not answered by then is not acknowledged, and the ledger says no more.
        self.tasks.stop(2 * TIMEOUT).await.ok();
    }
}

impl Sender {
    async fn send_at_rate(&self, per_second: u32, tasks: &Tasks) -> ! {
        let mut ticks = tokio::time::interval(TICK);
        let (start, mut sent) = (Moment::now(), 0);
        loop {
            ticks.tick().await;
            let due = start.elapsed().as_micros() * u128::from(per_second) / 1_000_000;
            while sent < due {
                sent += 1;
                self.send_one(tasks);
            }
        }
    }

    fn send_one(&self, tasks: &Tasks) {
        let (number, key) = self.ledger.lock().send(Moment::now());
        let Ok(permit) = Arc::clone(&self.in_flight).try_acquire_owned() else {
            let why = "not sent: too many in flight".to_owned();
            self.ledger.lock().answer(number, Moment::now(), Some(why));
            return;
        };
        let index = usize::try_from(number).unwrap_or_default();
        let body = self.bodies.get(index % self.bodies.len().max(1));
        let (sender, body) = (self.clone(), body.cloned().unwrap_or_default());
        tasks.spawn_contained("event", async move {
            let url = format!("{}{key}", sender.hooks);
            let rejection = sender.post.send_body(&url, number, body).await;
            sender
                .ledger
                .lock()
                .answer(number, Moment::now(), rejection);
            drop(permit);
        });
    }
}
