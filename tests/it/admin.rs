//! Tests the admin port of a gateway: probes, metrics, and the dead letters (events that could not be processed)
//! through the command line.

use std::{net::SocketAddr, sync::Arc};

use admin::token::Token;
use axum::{body::Body, extract::ConnectInfo, http::Request};
use base::{
    Event, IngestorUid, LetterId, Millis, Origin, PackedHeaders, PayloadDigest, RecordId,
    SpecDigest, tasks::Tasks, time::SystemClock,
};
use history::dead_letters::{self, Events};
use http::StatusCode;
use journal::{
    Subscription,
    port::{Endpoints as _, Log as _},
    wal::{self, Wal},
};
use lifecycle::journal_metrics::JournalMetrics;
use ops::{
    admin_port::{self, Admin, Probes},
    escaped::is_terminal_control,
    metrics,
    ready::Readiness,
};
use reports::testing::{FakeFacts, serving};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tower::ServiceExt as _;

use crate::{
    command::{Output, zen_fabric},
    common::{
        PATIENCE, assert_contains,
        journal::{accepted, dead_letter, event, fetch_all, subscribe_all},
        web::Sender,
    },
};

/// Text of an error message with characters that change a terminal: its colour, in two encodings, and the direction
/// of the text. The command line must not print them as they are.
const SENT: &str = "normalize.severity stayed absent\u{1b}[31m \u{9b}31m \u{202e}gnp.exe";

fn uid() -> IngestorUid {
    IngestorUid("uid-of-github".into())
}

/// A simulated process with a journal, a gateway and an admin port.
struct AdminPort {
    data: tempfile::TempDir,
    journal: Arc<Wal>,
    facts: Arc<FakeFacts>,
    readiness: Readiness,
    tasks: Tasks,
    address: SocketAddr,
    token: Token,
}

impl AdminPort {
    async fn start() -> Self {
        let data = tempfile::tempdir().unwrap();
        let options = wal::Options {
            segment_bytes: 1 << 20,
            total_bytes: 64 << 20,
            share_bytes: 16 << 20,
            letter_bytes: 16 << 20,
            ..wal::Options::default()
        };
        let journal =
            Wal::open(&data.path().join("journal"), options, Arc::new(SystemClock)).unwrap();
        let facts = Arc::<FakeFacts>::default();
        let readiness = Readiness::new();
        let registry = metrics::registry().unwrap();
        let collector = JournalMetrics::new(journal.clone()).unwrap();
        registry.register(Box::new(collector)).unwrap();
        let tasks = Tasks::new();
        let server = Admin::bind([127, 0, 0, 1].into(), 0).await.unwrap();
        let address = server.address();
        let token = Token::write(data.path(), address).unwrap();
        let probes = Probes {
            readiness: readiness.clone(),
            registry,
        };
        let letters = Events {
            journal: journal.clone(),
            facts: facts.clone(),
        };
        let router = admin_port::probes(probes).merge(dead_letters::routes(letters, token.clone()));
        server.serve(router, &tasks);
        Self {
            data,
            journal,
            facts,
            readiness,
            tasks,
            address,
            token,
        }
    }

    /// Stores a spec for the Ingestor `team-a/github`, and lets the gateway serve it.
    async fn put_spec(&self, severity: &str) -> SpecDigest {
        let spec = serde_json::json!({
            "ingestor": { "uid": uid().to_string(), "namespace": "team-a", "namespaceUid": "n", "name": "github" },
            "normalize": {
                "category": { "value": "security" },
                "eventType": { "value": "push" },
                "severity": { "value": severity },
            },
            "dedup": { "strategy": "event" },
        });
        self.facts.set(&uid(), Some(serving(1)));
        let text = spec.to_string().into();
        self.journal.put_spec(&uid(), text).await.unwrap()
    }

    async fn accept(&self, event_id: &str) -> RecordId {
        let event = Event {
            event_id: event_id.into(),
            payload: PayloadDigest([0xab; 32]),
            accepted_at: Millis(1_700_000_000_000),
            headers: PackedHeaders::new(&[("x-github-event", "push")]),
            query: "a=b".into(),
            ..event(&uid(), self.put_spec("low").await, r#"{"n":1}"#)
        };
        accepted(self.journal.append(&event.into(), None).await)
    }

    /// Accepts the event `delivery-1`, and ends it as a dead letter. Also returns the core that did that.
    async fn add_dead_letter(&self, reason: &str) -> (RecordId, Arc<dyn Subscription>) {
        let record = self.accept("delivery-1").await;
        let core = subscribe_all(&*self.journal).await;
        let ended = dead_letter(record, reason, SENT);
        core.commit(&uid(), vec![ended]).await.unwrap();
        (record, core)
    }

    /// Runs `zen-fabric events …` on this process's data directory.
    async fn events(&self, line: &str) -> Output {
        let dir = self.data.path().display();
        zen_fabric(&format!("events --data-dir {dir} {line}")).await
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }

    async fn get(&self, path: &str, authorization: Option<&str>) -> (u16, String) {
        let mut request = Request::get(format!("http://{}{path}", self.address));
        if let Some(value) = authorization {
            request = request.header("authorization", value);
        }
        let request = request.body(Default::default()).unwrap();
        let answer = Sender::new().send(request).await.unwrap();
        (answer.status, answer.text())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readiness_says_what_it_waits_for() {
    let port = AdminPort::start().await;
    let gate = port.readiness.gate("routes");
    assert_eq!(port.get("/livez", None).await.0, StatusCode::OK);
    let (status, text) = port.get("/readyz", None).await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(text, "waiting for routes: starting\n");
    gate.open();
    assert_eq!(port.get("/readyz", None).await.0, StatusCode::OK);
    port.tasks.stop(PATIENCE).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_and_tallies_add_up() {
    let port = AdminPort::start().await;
    port.add_dead_letter("FieldMissing").await;
    port.accept("delivery-2").await;
    let (_, text) = port.get("/metrics", None).await;
    for line in [
        "zen_fabric_events_accepted{origin=\"request\"} 2",
        "zen_fabric_events_ended{end=\"dead_lettered\"} 1",
        "zen_fabric_journal_backlog_records 1",
        "zen_fabric_journal_available 1",
    ] {
        assert!(text.contains(line), "{line}\n{text}");
    }
    let (status, text) = port.get("/tallies", Some(&port.token.bearer())).await;
    assert_eq!(status, StatusCode::OK);
    let tallies: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(tallies["total"]["requests"], 2);
    assert_eq!(tallies["items"][0]["ingestor"]["name"], "team-a/github");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_letters_need_token_and_loopback() {
    let port = AdminPort::start().await;
    let bearer = port.token.bearer();
    let secret = bearer.strip_prefix("Bearer ").unwrap();
    for wrong in [None, Some("Bearer nonsense"), Some("Bearer "), Some(secret)] {
        for path in ["/events", "/tallies", "/events/00000001/1/0"] {
            let (status, text) = port.get(path, wrong).await;
            assert_eq!(status, StatusCode::UNAUTHORIZED, "{path} {wrong:?}");
            assert!(!text.contains(secret));
        }
    }
    // From another machine the right token is of no use: it would have traveled in the open.
    let letters = Events {
        journal: port.journal.clone(),
        facts: port.facts.clone(),
    };
    let router = dead_letters::routes(letters, port.token.clone());
    for (peer, want) in [
        ("192.0.2.7:4000", StatusCode::FORBIDDEN),
        ("[2001:db8::1]:4000", StatusCode::FORBIDDEN),
        ("127.0.0.1:4000", StatusCode::OK),
        ("[::ffff:127.0.0.1]:4000", StatusCode::OK),
    ] {
        let peer: SocketAddr = peer.parse().unwrap();
        let mut request = Request::get("/events").header("authorization", &bearer);
        request.extensions_mut().unwrap().insert(ConnectInfo(peer));
        let request = request.body(Body::empty()).unwrap();
        let answer = router.clone().oneshot(request).await.unwrap();
        assert_eq!(answer.status(), want, "{peer}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_letter_is_replayed_once() {
    let port = AdminPort::start().await;
    let listed = port.events("list").await;
    listed.complains(0, "`zen-fabric get events` also lists");
    assert_eq!(listed.out, "No dead letters.\n");

    let (record, core) = port.add_dead_letter("FieldMissing").await;
    let today = port.put_spec("high").await;

    let id = format!("{record}/0");
    let out = port.events("list").await.ok();
    for part in [&id, "team-a/github", "FieldMissing"] {
        assert_contains(&out, part);
    }
    let why = "a message can't write to the terminal";
    assert!(!out.contains(is_terminal_control), "{why}");
    let out = port.events(&format!("show {id}")).await.ok();
    assert!(!out.contains(is_terminal_control), "{why}");
    let shown: serde_json::Value = serde_json::from_str(&out).unwrap();
    assert_eq!(shown["message"], SENT);
    assert_eq!(shown["body"], r#"{"n":1}"#);
    assert_eq!(shown["eventId"], "delivery-1");

    let replay = async |flags: &str| port.events(&format!("replay {flags} {id}")).await;
    replay("").await.prints(0, "delivery-1 queued again");
    let records = fetch_all(&core, &uid()).await;
    assert_eq!(records.len(), 1);
    let event = &records[0].event;
    assert_eq!(event.spec, today);
    assert_eq!(event.accepted_at, Millis(1_700_000_000_000));
    let letter = LetterId { record, index: 0 };
    assert_eq!(event.origin, Origin::Replay { letter });
    assert_eq!(&event.body[..], br#"{"n":1}"#);

    replay("").await.complains(1, "replayed before");
    replay("--force").await.ok();
    assert_eq!(port.journal.tally(&uid()).replays, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reused_key_gets_new_id() {
    let port = AdminPort::start().await;
    port.add_dead_letter(dead_letters::KEY_REUSED).await;
    let first = port.events("replay --all").await;
    first.prints(0, "delivery-1~abababab queued again");
    assert_eq!(port.events("replay --all").await.ok(), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_replay_for_deleted_ingestor() {
    let port = AdminPort::start().await;
    let (record, _) = port.add_dead_letter("FieldMissing").await;
    port.facts.set(&uid(), None);
    let replayed = port.events(&format!("replay {record}/0")).await;
    replayed.complains(1, "disabled, deleted");
    let shown = port.events(&format!("show {}/99/0", record.log)).await;
    shown.complains(1, "there is no dead letter");
    assert_eq!(port.journal.tally(&uid()).replays, 0);
}

/// Sends an HTTP request on a connection that stays open, and returns the first line of the answer.
async fn ask(stream: &mut TcpStream, path: &str, host: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = vec![0; 1_024];
    let length = stream.read(&mut answer).await.unwrap();
    let answer = String::from_utf8_lossy(&answer[..length]);
    answer.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn foreign_host_reads_no_metrics() {
    let port = AdminPort::start().await;
    let address = port.address.to_string();
    for (path, host, answer) in [
        ("/metrics", "evil.example:8081", "421 Misdirected Request"),
        ("/metrics", "localhost:8081", "200 OK"),
        ("/metrics", &address, "200 OK"),
        ("/livez", "evil.example:8081", "200 OK"),
    ] {
        let mut stream = port.connect().await;
        let status_line = ask(&mut stream, path, host).await;
        assert_eq!(status_line, format!("HTTP/1.1 {answer}"), "{path} {host}");
    }
}

#[derive(Debug)]
struct NoRegions;

impl admin::regions::Regions for NoRegions {
    fn all(&self) -> Vec<admin::regions::Region> {
        Vec::new()
    }
}

#[tokio::test]
async fn foreign_host_reads_no_state() {
    let readiness = Readiness::new();
    let gate = readiness.gate("journal");
    gate.shut("it is being read");
    let registry = metrics::registry().unwrap();
    let router = admin_port::probes(Probes {
        readiness,
        registry,
    })
    .merge(admin::regions::open(Arc::new(NoRegions)))
    .merge(admin_port::openapi_route("{}".to_owned()));
    let get = async |path: &str, host: &str| {
        let peer = ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1)));
        let request = Request::get(path).header("host", host).extension(peer);
        let request = request.body(Body::empty()).unwrap();
        let (head, body) = router.clone().oneshot(request).await.unwrap().into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        (
            head.status.as_u16(),
            String::from_utf8(body.into()).unwrap(),
        )
    };
    for path in ["/regions", "/openapi.json"] {
        assert_eq!(get(path, "localhost").await.0, 200, "{path}");
        assert_eq!(get(path, "site.example").await.0, 421, "{path}");
    }
    for path in ["/readyz", "/readyz?verbose"] {
        assert_contains(&get(path, "localhost").await.1, "it is being read");
        let answer = get(path, "site.example").await;
        assert_eq!(answer, (503, "not ready\n".to_owned()), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_goes_only_to_its_own_port() {
    let (port, other) = (AdminPort::start().await, AdminPort::start().await);
    let own = format!("--admin-url http://localhost:{}/", port.address.port());
    port.events(&format!("list {own}")).await.ok();
    let data = port.data.path().display();
    let flags = format!("--data-dir {data} --admin-url http://{}", other.address);
    for command in ["events list", "retire", "retire --undo"] {
        let output = zen_fabric(&format!("{command} {flags}")).await;
        output.fails(1, "the admin token is sent only to");
    }
}

#[tokio::test]
async fn probe_passes_idle_connections() {
    let port = AdminPort::start().await;
    let mut kept = Vec::new();
    for _ in 0..300 {
        let mut stream = port.connect().await;
        assert_eq!(ask(&mut stream, "/livez", "pod").await, "HTTP/1.1 200 OK");
        kept.push(stream);
    }
    // Those that had to make way are the oldest.
    let stays = kept.iter_mut().skip(100);
    for stream in stays {
        assert_eq!(ask(stream, "/livez", "pod").await, "HTTP/1.1 200 OK");
    }
}
