//! Test environment with an embedded API, a journal and a gateway on a free port, and a client that sends raw requests.

use std::{net::SocketAddr, sync::Arc};

use api::Ingestor;
use base::{
    IngestorUid, Millis, Record,
    disk::Disk,
    tasks::Tasks,
    testing::clock::ManualClock,
    time::{Clock, SystemClock},
};
use embedded::Server;
use engine::start::{self, Engine, Ports};
use gateway::{Gateway, Handle, Options, Surroundings};
use journal::{
    Journal, Tally,
    wal::{self, Wal},
};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Api, Client, api::PostParams};
use ops::ready::Readiness;
use reports::{Local, facts::IngestorState};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
};
use verify::sign;

use crate::{
    common::{
        api::{ApiExt as _, Namespaced, ingestor_manifest, uid_of},
        counter, install,
        journal::{fetch_all, subscribe_all},
        soon, until,
        web::Answer,
    },
    contracts::documented,
};

/// The webhook secret of every Ingestor in these tests that sets no other.
pub(super) const SECRET: &str = "it's a secret to everybody";

/// Path of the Ingestor `github`, which most tests use.
pub(super) const GITHUB: &str = "/hooks/team/github";

/// Body of the events whose content doesn't matter.
pub(super) const BODY: &[u8] = b"{}";

/// Value for a header that a request must not have.
pub(super) const ABSENT: &str = "\0absent";

pub(super) struct World {
    pub(super) client: Client,
    pub(super) journal: Arc<dyn Journal>,
    pub(super) gateway: Handle,
    pub(super) registry: prometheus::Registry,
    pub(super) tasks: Tasks,
    pub(super) clock: Arc<dyn Clock>,
    _api: embedded::Handle,
    _dir: Option<TempDir>,
}

pub(super) fn loopback() -> Options {
    Options::loopback()
}

impl World {
    pub(super) async fn new() -> Self {
        Self::with_options(loopback()).await
    }

    /// Starts a gateway that serves the Ingestor `github`, and returns that Ingestor's UID, too.
    pub(super) async fn with_github(options: Options) -> (Self, IngestorUid) {
        let world = Self::with_options(options).await;
        let uid = world.github().await;
        (world, uid)
    }

    pub(super) async fn with_log(options: Options, log: wal::Options) -> Self {
        Self::in_folder(options, log, Arc::new(SystemClock)).await
    }

    pub(super) async fn with_options(options: Options) -> Self {
        Self::with_log(options, wal::Options::default()).await
    }

    /// Starts a gateway and a journal with the limits that the program has by default.
    pub(super) async fn as_configured() -> Self {
        let config = config::Config::default();
        let log = wal::Options {
            record_bytes: config.largest_record().as_usize(),
            ..wal::Options::default()
        };
        let options = Options {
            listen: loopback().listen,
            ..Options::from_config(&config.gateway)
        };
        Self::with_log(options, log).await
    }

    /// Starts a gateway that stores its events in this journal, with an API server of its own.
    pub(super) async fn with_journal(journal: Arc<dyn Journal>, options: Options) -> Self {
        Self::start(journal, options, Arc::new(SystemClock), None).await
    }

    /// Starts a gateway with this clock, with an API server of its own.
    pub(super) async fn with_clock(clock: Arc<dyn Clock>, options: Options) -> Self {
        Self::in_folder(options, wal::Options::default(), clock).await
    }

    /// Starts a gateway whose time stands still until the test advances it, so that no limit earns a token.
    pub(super) async fn frozen(options: Options) -> (Self, ManualClock) {
        let clock = ManualClock::at(Millis(1_795_428_005_000));
        let world = Self::with_clock(Arc::new(clock.clone()), options).await;
        (world, clock)
    }

    /// Starts a gateway whose journal is on this simulated disk.
    pub(super) async fn with_disk(disk: Arc<dyn Disk>, options: Options) -> Self {
        let journal = Wal::open_on(disk, wal::Options::default(), Arc::new(SystemClock), 1);
        Self::with_journal(journal.unwrap(), options).await
    }

    async fn in_folder(options: Options, log: wal::Options, clock: Arc<dyn Clock>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let journal = Wal::open(dir.path(), log, clock.clone()).unwrap();
        Self::start(journal, options, clock, Some(dir)).await
    }

    async fn start(
        journal: Arc<dyn Journal>,
        options: Options,
        clock: Arc<dyn Clock>,
        dir: Option<TempDir>,
    ) -> Self {
        let tasks = Tasks::new();
        let api = Server::in_memory(Arc::new(SystemClock), &tasks);
        let client = api.client();
        install(&client, &["team"]).await;
        let registry = prometheus::Registry::new();
        let readiness = Readiness::new();
        let with = Surroundings {
            client: client.clone(),
            journal: Arc::clone(&journal),
            clock: clock.clone(),
            registry: &registry,
            readiness: &readiness,
            tasks: &tasks,
        };
        let gateway = Gateway::start(options, with).await.unwrap();
        let world = Self {
            client,
            journal,
            gateway,
            registry,
            tasks,
            clock,
            _api: api,
            _dir: dir,
        };
        world.secret("hook", &[("current", SECRET)]).await;
        until("the gateway is ready", || {
            readiness.failing_checks().is_empty()
        })
        .await;
        world
    }

    /// Starts another gateway on the same API server and journal, and waits until it is ready.
    pub(super) async fn another_gateway(&self) -> Handle {
        let readiness = Readiness::new();
        let gateway = self.gateway_of(self.client.clone(), &readiness).await;
        until("it is ready", || readiness.failing_checks().is_empty()).await;
        gateway
    }

    /// Starts another gateway on the same journal, which reads the API server with `client`. Doesn't wait until the
    /// gateway is ready.
    pub(super) async fn gateway_of(&self, client: Client, readiness: &Readiness) -> Handle {
        let with = Surroundings {
            client,
            journal: Arc::clone(&self.journal),
            clock: self.clock.clone(),
            registry: &prometheus::Registry::new(),
            readiness,
            tasks: &self.tasks,
        };
        Gateway::start(loopback(), with).await.unwrap()
    }

    /// Starts a core that processes the events that the gateway accepts.
    pub(super) async fn engine(&self) {
        let ports = Ports {
            client: self.client.clone(),
            clock: self.clock.clone(),
        };
        let options = start::Options::new("core".to_owned(), 7);
        let (registry, readiness) = (&self.registry, Readiness::new());
        let engine = Engine::start(options, ports, registry, &readiness, &self.tasks).unwrap();
        let log = Local::new(Arc::clone(&self.journal), self.gateway.facts());
        engine.attach(Arc::new(log));
        engine.alone("core").await;
    }

    /// Creates a Secret with these values, or replaces all that it has.
    pub(super) async fn secret(&self, name: &str, values: &[(&str, &str)]) {
        let entry = |(key, value): &(&str, &str)| ((*key).to_owned(), ByteString((*value).into()));
        let api = self.api::<Secret>();
        let mut secret = api.entry(name).await.unwrap().or_insert(Secret::default);
        secret.get_mut().data = Some(values.iter().map(entry).collect());
        secret.commit(&PostParams::default()).await.unwrap();
    }

    /// Returns the API of a kind in the namespace `team`.
    pub(super) fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), "team")
    }

    pub(super) fn ingestors(&self) -> Api<Ingestor> {
        self.api()
    }

    /// Creates or changes an Ingestor, and waits until `done` accepts the gateway's report about it, such as
    /// "accepts events". Returns the Ingestor's UID.
    pub(super) async fn ingestor(
        &self,
        name: &str,
        webhook: Value,
        done: impl Fn(&IngestorState) -> bool,
    ) -> IngestorUid {
        let manifest = json!(ingestor(name, webhook));
        let uid = uid_of(&self.ingestors().upsert(name, manifest).await);
        self.facts(&uid, done).await;
        uid
    }

    /// Creates or changes an Ingestor, and waits until the gateway serves it.
    pub(super) async fn serve(&self, name: &str, webhook: Value) -> IngestorUid {
        self.ingestor(name, webhook, |facts| facts.serving).await
    }

    /// Changes the spec of an Ingestor, as a user would.
    pub(super) async fn edit(&self, name: &str, spec: Value) -> Ingestor {
        let patch = json!({ "spec": spec });
        self.ingestors().merge_patch(name, patch).await
    }

    /// Creates the Ingestor `github`, which most tests use, and waits until the gateway serves it.
    pub(super) async fn github(&self) -> IngestorUid {
        self.serve("github", github()).await
    }

    pub(super) async fn facts(&self, uid: &IngestorUid, done: impl Fn(&IngestorState) -> bool) {
        until_facts(&self.gateway, uid, done).await;
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.gateway.address()
    }

    pub(super) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address()).await.unwrap()
    }

    /// Sends raw bytes to the gateway over a new connection, and returns the answer.
    pub(super) async fn raw(&self, request: &[u8]) -> Answer {
        send_to(self.address(), request).await
    }

    pub(super) async fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        self.raw(&request("POST", path, headers, body)).await
    }

    /// Sends a webhook request that is signed like those of GitHub, and has these headers, too.
    pub(super) async fn post_signed(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Answer {
        self.raw(&signed(path, headers, body)).await
    }

    /// Sends a request to the Ingestor `github` that is signed with this secret.
    pub(super) async fn post_with_secret(&self, secret: &str) -> Answer {
        let headers = [("X-Hub-Signature-256", &*sign(secret, BODY))];
        self.post(GITHUB, &headers, BODY).await
    }

    /// Sends a signed delivery with this id to the Ingestor `github`.
    pub(super) async fn deliver(&self, id: &str, body: &[u8]) -> Answer {
        self.deliver_to(self.address(), id, body).await
    }

    pub(super) async fn deliver_to(&self, gateway: SocketAddr, id: &str, body: &[u8]) -> Answer {
        let request = signed(GITHUB, &[("X-GitHub-Delivery", id)], body);
        send_to(gateway, &request).await
    }

    pub(super) fn tally(&self, uid: &IngestorUid) -> Tally {
        self.journal.tally(uid)
    }

    pub(super) async fn records(&self, uid: &IngestorUid) -> Vec<Record> {
        fetch_all(&subscribe_all(&*self.journal).await, uid).await
    }

    pub(super) fn counter(&self, name: &str, label: &str) -> u64 {
        counter(&self.registry, name, label)
    }

    /// Returns the sum of a metric over all its labels.
    pub(super) fn metric(&self, name: &str) -> u64 {
        self.counter(name, "")
    }

    pub(super) async fn until_metric(&self, name: &str, value: u64) {
        until(&format!("{name} is {value}"), || self.metric(name) == value).await;
    }

    /// Waits until the gateway has counted so many requests with this outcome, such as `accepted`.
    pub(super) async fn until_requests(&self, outcome: &str, count: u64) {
        let counted = || self.counter("gateway_requests_total", outcome) == count;
        until(&format!("{count} requests are {outcome}"), counted).await;
    }

    /// Waits until the journal has no spec of this Ingestor any more.
    pub(super) async fn until_forgotten(&self, uid: &IngestorUid) {
        let forgotten = || self.journal.spec_in_force(uid).is_none();
        until("the Ingestor is forgotten", forgotten).await;
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

pub(super) fn github() -> Value {
    json!({ "auth": [{ "github": { "secretRef": { "name": "hook" } } }] })
}

/// Returns the webhook of [`github`] with another field.
pub(super) fn github_with(field: &str, value: impl Into<Value>) -> Value {
    let mut webhook = github();
    webhook[field] = value.into();
    webhook
}

pub(super) fn ingestor(name: &str, webhook: Value) -> Ingestor {
    let spec = json!({ "source": { "webhook": webhook } });
    let manifest = ingestor_manifest("team", name, spec);
    serde_json::from_value(manifest).unwrap()
}

/// Waits until `done` accepts what a gateway reports about an Ingestor.
pub(super) async fn until_facts(
    gateway: &Handle,
    uid: &IngestorUid,
    done: impl Fn(&IngestorState) -> bool,
) {
    let source = gateway.facts();
    let holds = || source.facts(uid).is_some_and(|facts| done(&facts));
    until(&format!("facts of {uid}"), holds).await;
}

/// Returns a JSON text of so many bytes.
pub(super) fn text_body(bytes: usize) -> Vec<u8> {
    format!("\"{}\"", "x".repeat(bytes - 2)).into_bytes()
}

pub(super) fn sign(secret: &str, body: &[u8]) -> String {
    sign::github(secret.as_bytes(), body)
}

/// Creates the bytes of a POST request that is signed like those of GitHub, and has these headers, too.
pub(super) fn signed(path: &str, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let signature = sign(SECRET, body);
    let signed = [("X-Hub-Signature-256", &*signature)];
    let headers = [&signed[..], headers].concat();
    request("POST", path, &headers, body)
}

/// Adds JSON as the `Content-Type` unless the headers have one, and removes headers with the value [`ABSENT`].
pub(super) fn with_content_type<'a>(headers: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let mut headers = headers.to_vec();
    let is_type = |(name, _): &(&str, &str)| name.eq_ignore_ascii_case("content-type");
    if !headers.iter().any(is_type) {
        headers.insert(0, ("Content-Type", "application/json"));
    }
    headers.retain(|(_, value)| *value != ABSENT);
    headers
}

pub(super) fn request(method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let mut text = format!(
        "{method} {path} HTTP/1.1\r\nHost: hooks.example.test\r\nContent-Length: {}\r\n",
        body.len()
    );
    for (name, value) in with_content_type(headers) {
        text.push_str(&format!("{name}: {value}\r\n"));
    }
    text.push_str("\r\n");
    [text.as_bytes(), body].concat()
}

/// Sends a request over a connection that stays open, and returns the answer.
pub(super) async fn exchange(stream: &mut impl Socket, request: &[u8]) -> Answer {
    stream.write_all(request).await.unwrap();
    answer(stream).await
}

pub(super) async fn send_to(gateway: SocketAddr, request: &[u8]) -> Answer {
    exchange(&mut TcpStream::connect(gateway).await.unwrap(), request).await
}

/// Sends a request with `Expect: 100-continue` up to its [`BODY`], and waits until the gateway asks for that. By then
/// the header has passed its checks.
pub(super) async fn send_head(stream: &mut TcpStream, request: &[u8]) {
    let head = request.strip_suffix(BODY).unwrap();
    stream.write_all(head).await.unwrap();
    let mut asked = [0; 25];
    stream.read_exact(&mut asked).await.unwrap();
    assert!(asked.starts_with(b"HTTP/1.1 100 Continue"));
}

/// Waits until the gateway has closed the connection.
pub(super) async fn closes(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    drop(soon("the gateway closes it", stream.read_to_end(&mut rest)).await);
}

/// A connection, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Socket for S {}

/// Reads one answer of the gateway, and asserts that the OpenAPI document describes it.
pub(super) async fn answer(stream: &mut impl Socket) -> Answer {
    let read = async {
        let mut bytes = Vec::new();
        let head = loop {
            if let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") {
                break end;
            }
            let count = stream.read_buf(&mut bytes).await.unwrap();
            assert!(count > 0, "closed within the header: {bytes:?}");
        };
        let text = String::from_utf8(bytes[..head].to_vec()).unwrap();
        let mut lines = text.split("\r\n");
        let status = lines.next().unwrap().split(' ').nth(1).unwrap();
        let status = status.parse().unwrap();
        let headers: Vec<(String, String)> = lines
            .map(|line| line.split_once(':').unwrap())
            .map(|(name, value)| (name.to_owned(), value.trim().to_owned()))
            .collect();
        let mut body = bytes.split_off(head + 4);
        let length = headers.iter().find(|(name, _)| name == "content-length");
        let length = length.map_or(0, |(_, value)| value.parse().unwrap());
        while body.len() < length {
            let count = stream.read_buf(&mut body).await.unwrap();
            assert!(count > 0, "closed within the body");
        }
        documented::assert_answer(status, &headers, &body);
        Answer {
            status,
            headers,
            body,
        }
    };
    soon("the gateway answers", read).await
}
