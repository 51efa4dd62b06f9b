//! Tests how long the gateway takes to use a changed Secret: at most two seconds, as the documentation promises.
//! The time of the tests is simulated.

use std::io;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use http::{Request, Response};
use http_body_util::StreamBody;
use hyper::body::Frame;
use k8s_openapi::ByteString;
use kube::{client::Body, core::Status};
use parking_lot::{Mutex, MutexGuard};
use secrecy::ExposeSecret as _;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::*;
use crate::catalog::secrets::KeySource;

/// Maximum time until a changed Secret is used, as the documentation promises.
const PROMISED: Duration = Duration::from_secs(2);

/// Response time of the test's API server. Three responses, and the gateway's waits between them, fit into the two
/// seconds after which a changed Secret must be used ([`PROMISED`]).
const ANSWER: Duration = Duration::from_millis(100);

/// API server for tests with one Secret, whose value is the number of its changes.
#[derive(Clone)]
struct Server(Arc<Mutex<State>>);

struct State {
    mode: Mode,
    version: u64,
    /// Oldest resource version that the test's API server still has. Watches that start before it get status 410.
    oldest: u64,
    /// Cancelled to end the open watches of the test's API server.
    breaks: CancellationToken,
    requests: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Serves,
    Refuses,
    Away,
}

type Frames = BoxStream<'static, io::Result<Frame<Bytes>>>;

/// Fate of the resource versions from before an outage of the test's API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum History {
    Kept,
    Compacted,
}

impl Server {
    fn new(mode: Mode) -> Self {
        Self(Arc::new(Mutex::new(State {
            mode,
            version: 1,
            oldest: 1,
            breaks: CancellationToken::new(),
            requests: 0,
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    fn stop(&self) {
        let mut state = self.state();
        state.mode = Mode::Away;
        std::mem::take(&mut state.breaks).cancel();
    }

    /// Ends the open watches, and refuses all requests, as a server does that hasn't read its roles yet.
    fn restart(&self) {
        self.stop();
        self.state().mode = Mode::Refuses;
    }

    /// Makes the test's API server available again, changes the Secret at once, and returns its new version.
    fn resume_with_change(&self, history: History) -> u64 {
        let mut state = self.state();
        state.mode = Mode::Serves;
        state.version += 1;
        if history == History::Compacted {
            state.oldest = state.version;
        }
        state.version
    }

    fn client(&self) -> Client {
        let server = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let server = server.clone();
            async move {
                tokio::time::sleep(ANSWER).await;
                server.answer(request.uri().query().unwrap_or_default())
            }
        });
        Client::new(service, "default")
    }

    fn answer(&self, query: &str) -> io::Result<Response<StreamBody<Frames>>> {
        let mut state = self.state();
        state.requests += 1;
        match state.mode {
            Mode::Away => return Err(io::Error::other("away")),
            Mode::Refuses => {
                let status = Status::failure("no", "Forbidden").with_code(403);
                return Ok(json_response(403, &json!(status)));
            }
            Mode::Serves => {}
        }
        let version = state.version;
        if !query.contains("watch=true") {
            let list = json!({
                "kind": "SecretList", "apiVersion": "v1",
                "metadata": { "resourceVersion": version.to_string() },
                "items": [secret(version)],
            });
            return Ok(json_response(200, &list));
        }
        let from = query
            .split('&')
            .find_map(|part| part.strip_prefix("resourceVersion="));
        let from: u64 = from.unwrap().parse().unwrap();
        let event = (from < version).then(|| {
            let event = if from < state.oldest {
                let status = Status::failure("too old", "Expired").with_code(410);
                json!({ "type": "ERROR", "object": status })
            } else {
                json!({ "type": "MODIFIED", "object": secret(version) })
            };
            Ok(Frame::data(Bytes::from(format!("{event}\n"))))
        });
        let broken = state.breaks.clone().cancelled_owned();
        let end = stream::once(async move {
            broken.await;
            Err(io::Error::other("broken off"))
        });
        Ok(response(200, stream::iter(event).chain(end).boxed()))
    }
}

fn json_response(status: u16, body: &Value) -> Response<StreamBody<Frames>> {
    let frame = Frame::data(Bytes::from(body.to_string()));
    response(status, stream::iter([Ok(frame)]).boxed())
}

fn response(status: u16, frames: Frames) -> Response<StreamBody<Frames>> {
    let response = Response::builder().status(status);
    let response = response.header("content-type", "application/json");
    response.body(StreamBody::new(frames)).unwrap()
}

fn value(version: u64) -> String {
    format!("secret number {version}")
}

fn secret(version: u64) -> Value {
    json!({
        "kind": "Secret", "apiVersion": "v1",
        "metadata": {
            "name": "hook", "namespace": "team", "uid": "u",
            "resourceVersion": version.to_string(),
        },
        "data": { "key": ByteString(value(version).into_bytes()) },
    })
}

/// A watch of the Secret in the test's API server, and the messages by which it reports the Secret's content.
struct Watched {
    server: Server,
    inputs: mpsc::Receiver<Input>,
    rereads: Arc<RereadQueue>,
    _task: JoinSet<()>,
}

impl Watched {
    fn new(mode: Mode) -> Self {
        Self::of_secret(Some("hook"), mode)
    }

    /// Starts a watch of one Secret in the test's API server, or of all Secrets in the namespace.
    fn of_secret(name: Option<&str>, mode: Mode) -> Self {
        let has_keys = false;
        Self::start(name, mode, has_keys)
    }

    fn start(name: Option<&str>, mode: Mode, has_keys: bool) -> Self {
        Self::start_at(Server::new(mode), ("team", name), has_keys, Arc::default())
    }

    fn start_at(
        server: Server,
        (namespace, name): (&str, Option<&str>),
        has_keys: bool,
        budget: Arc<RetryBudget>,
    ) -> Self {
        let (sender, inputs) = mpsc::channel(16);
        let (rereads, mut task) = (Arc::<RereadQueue>::default(), JoinSet::new());
        let key = WatchKey {
            kind: KeySource::Secret,
            namespace: namespace.to_owned(),
            name: name.map(str::to_owned),
        };
        let queue = Arc::clone(&rereads);
        task.spawn(watch_keys::<Secret>(
            server.client(),
            key,
            sender,
            queue,
            WatchStart {
                has_keys,
                watches_by_name: 1,
            },
            budget,
        ));
        Self {
            server,
            inputs,
            rereads,
            _task: task,
        }
    }

    /// Waits until the watch reports this version of the Secret, for [`PROMISED`] at most.
    async fn expect_version(&mut self, version: u64, what: &str) {
        let wanted = value(version);
        let looking = async {
            while let Some(input) = self.inputs.recv().await {
                if let Input::Secret(_, SecretRead::Values(values)) = input
                    && values["key"].expose_secret() == wanted.as_bytes()
                {
                    return;
                }
            }
        };
        let looked = tokio::time::timeout(PROMISED, looking).await;
        assert!(looked.is_ok(), "version {version} is not live: {what}");
    }

    /// Lets time pass, and returns whether the watch reports meanwhile that its right is missing.
    async fn is_forbidden_within(&mut self, seconds: u64) -> bool {
        let inputs = self.run_for(Duration::from_secs(seconds)).await;
        let is_forbidden = |input| matches!(input, Input::SecretsForbidden(_));
        inputs.into_iter().any(is_forbidden)
    }

    /// Lets time pass, and returns the inputs that the watch sends meanwhile.
    async fn run_for(&mut self, time: Duration) -> Vec<Input> {
        let inputs = stream::poll_fn(|cx| self.inputs.poll_recv(cx));
        inputs.take_until(tokio::time::sleep(time)).collect().await
    }
}

/// Returns how long simulated outages and refusals last. Some end early in a wait between two retries, some late.
fn outage_lengths() -> impl Iterator<Item = Duration> {
    let early = (0..80).map(|n| Duration::from_millis(n * 37));
    early.chain((0..40).map(|n| Duration::from_secs(60) + Duration::from_millis(n * 53)))
}

#[tokio::test(start_paused = true)]
async fn change_after_outage_is_live_in_time() {
    for history in [History::Kept, History::Compacted] {
        for outage in outage_lengths() {
            let mut watched = Watched::new(Mode::Serves);
            watched.expect_version(1, "at the start").await;
            watched.run_for(Duration::from_secs(5)).await;
            watched.server.stop();
            watched.run_for(outage).await;
            let version = watched.server.resume_with_change(history);
            let what = format!("{history:?} after {outage:?}");
            watched.expect_version(version, &what).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn granted_secret_is_live_in_time() {
    for refused in outage_lengths() {
        let mut watched = Watched::new(Mode::Refuses);
        watched.run_for(refused).await;
        let version = watched.server.resume_with_change(History::Kept);
        let what = format!("after {refused:?}");
        watched.expect_version(version, &what).await;
    }
}

#[tokio::test(start_paused = true)]
async fn forbidden_secret_is_retried_every_second() {
    let mut watched = Watched::new(Mode::Refuses);
    watched.run_for(Duration::from_mins(1)).await;
    let asked = watched.server.state().requests;
    assert!((40..=62).contains(&asked), "{asked} times in a minute");
}

#[tokio::test(start_paused = true)]
async fn requested_secret_is_read_in_time() {
    for name in [Some("hook"), None] {
        let mut watched = Watched::of_secret(name, Mode::Serves);
        watched.run_for(PROMISED).await;
        for _ in 0..10 {
            watched.rereads.push("hook");
            watched.expect_version(1, "read again").await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn many_requested_secrets_cause_a_list() {
    let mut watched = Watched::of_secret(None, Mode::Serves);
    watched.run_for(PROMISED).await;
    for (many, lists) in [(1, 0), (MAX_SINGLE_READS, 0), (MAX_SINGLE_READS + 1, 1)] {
        for number in 0..many {
            watched.rereads.push(&format!("s{number}"));
        }
        let inputs = watched.run_for(Duration::from_secs(5)).await;
        let is_list = |input: &&Input| matches!(input, Input::SecretsListed(..));
        let listed = inputs.iter().filter(is_list).count();
        let read = inputs.len() - listed;
        assert_eq!((listed, read), (lists, if lists == 0 { many } else { 0 }));
    }
}

#[tokio::test(start_paused = true)]
async fn keys_outlast_the_refusals_of_a_starting_server() {
    let mut watched = Watched::new(Mode::Serves);
    watched.expect_version(1, "at the start").await;
    for _ in 0..3 {
        watched.server.restart();
        assert!(!watched.is_forbidden_within(55).await);
        // The time of an outage doesn't count as refused.
        watched.server.stop();
        assert!(!watched.is_forbidden_within(300).await);
        watched.server.restart();
        assert!(!watched.is_forbidden_within(5).await);
        let version = watched.server.resume_with_change(History::Kept);
        watched.expect_version(version, "after the start").await;
    }
}

#[tokio::test(start_paused = true)]
async fn revoked_right_counts_after_a_minute_until_it_is_back() {
    let mut watched = Watched::new(Mode::Serves);
    watched.expect_version(1, "at the start").await;
    watched.server.restart();
    assert!(!watched.is_forbidden_within(60).await);
    assert!(watched.is_forbidden_within(10).await);
    watched.server.state().mode = Mode::Serves;
    watched.expect_version(1, "unchanged").await;
}

#[tokio::test(start_paused = true)]
async fn watch_of_a_namespace_and_its_successors_share_the_minute() {
    let mut whole = Watched::of_secret(None, Mode::Serves);
    whole.run_for(PROMISED).await;
    whole.server.restart();
    assert!(!whole.is_forbidden_within(30).await);
    assert!(whole.is_forbidden_within(5).await);
    let has_keys = true;
    let mut successor = Watched::start(Some("hook"), Mode::Refuses, has_keys);
    assert!(!successor.is_forbidden_within(30).await);
    assert!(successor.is_forbidden_within(5).await);
}

#[tokio::test(start_paused = true)]
async fn right_that_was_never_there_is_reported_at_once() {
    assert!(Watched::new(Mode::Refuses).is_forbidden_within(1).await);
}

#[tokio::test(start_paused = true)]
async fn secret_that_stays_forbidden_is_retried_less_often() {
    let mut watched = Watched::new(Mode::Refuses);
    watched.run_for(Duration::from_hours(1)).await;
    watched.server.state().requests = 0;
    watched.run_for(Duration::from_mins(5)).await;
    let asked = watched.server.state().requests;
    assert!((9..=14).contains(&asked), "{asked} times in five minutes");
}

#[tokio::test(start_paused = true)]
async fn forbidden_secrets_share_a_budget_in_which_namespaces_take_turns() {
    let (server, budget) = (Server::new(Mode::Refuses), Arc::<RetryBudget>::default());
    let start = |server, namespace| {
        Watched::start_at(
            server,
            (namespace, Some("hook")),
            false,
            Arc::clone(&budget),
        )
    };
    let mut many: Vec<_> = (0..50).map(|_| start(server.clone(), "team")).collect();
    let mut other = start(Server::new(Mode::Refuses), "shop");
    other.run_for(Duration::from_secs(30)).await;
    let retries = server.state().requests - 50;
    assert!((60..=120).contains(&retries), "{retries} in 30 s");
    let version = other.server.resume_with_change(History::Kept);
    other
        .expect_version(version, "beside 50 forbidden ones")
        .await;

    // At four a second, they would take 12 s.
    let version = server.resume_with_change(History::Kept);
    tokio::time::sleep(50 * ANSWER).await;
    let all = many
        .iter_mut()
        .map(|it| it.expect_version(version, "after one grant for all"));
    futures::future::join_all(all).await;
}
