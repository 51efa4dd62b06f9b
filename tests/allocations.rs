//! Counts the allocations that a gateway makes to verify, store, sign and deliver an event.
//!
//! It is a program of its own, because it replaces the allocator and runs `zen-fabric dev` in its process. The sender
//! and the receiver allocate nothing while events are counted.

#![allow(
    clippy::disallowed_methods,
    clippy::pedantic,
    clippy::restriction,
    reason = "a test fails by panicking, and reads as a scenario"
)]

use std::{
    alloc::System,
    fs,
    io::{self, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::mpsc::{self, Receiver},
    thread::{self, JoinHandle},
    time::Duration,
};

use kube::{Client, config::Kubeconfig};
use rustix::process::{Signal, getpid, kill_process};
use serde_json::{Value, json};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use verify::sign;
use zen_fabric::cli::{self, Exit, Streams};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The count is about 57. The rest is room for machines on which fewer events share a sync.
const MAX_ALLOCATIONS: usize = 65;

/// Events that are sent at once in each round.
const CONNECTIONS: usize = 32;

/// The core and the API allocate too, now and then. So the round with the fewest allocations counts.
const ROUNDS: usize = 100;

/// On a busy machine rounds are slow, and fewer of them are undisturbed. So they go on while the count is too high.
const MAX_ROUNDS: usize = 500;

const SECRET: &str = "a secret of this test";

const PATIENCE: Duration = Duration::from_mins(2);

/// The last byte of each request and response, which stands nowhere else in them.
const END: u8 = b'}';

#[test]
fn a_forwarded_event_takes_few_allocations() {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    provider.install_default().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let (dev, ready) = start_dev(folder.path());
    let (service, arrivals) = start_service();
    create_objects(ready["kubeconfig"].as_str().unwrap(), service);
    let gateway = ready["gateway"].as_str().unwrap();
    let gateway = gateway.trim_start_matches("http://");
    wait_for("the endpoint", || {
        is_accepted(&mut send(connect(gateway), &request(0))).then_some(())
    });
    arrivals.recv_timeout(PATIENCE).unwrap();

    let connections = [(); CONNECTIONS].map(|()| connect(gateway));
    let requests = Vec::from_iter((1..=MAX_ROUNDS * CONNECTIONS).map(request));
    let mut region = Region::new(ALLOCATOR);
    let count_round = |requests: &[Vec<u8>]| {
        for (connection, request) in connections.iter().zip(requests) {
            send(connection, request);
        }
        for mut connection in &connections {
            assert!(is_accepted(&mut connection));
            arrivals.recv_timeout(PATIENCE).unwrap();
        }
        let change = region.change_and_reset();
        let allocations = change.allocations + change.reallocations;
        (
            allocations / CONNECTIONS,
            change.bytes_allocated / CONNECTIONS,
        )
    };
    // The first round doesn't finish the work of an earlier one, as all others do.
    let mut counts = requests.chunks(CONNECTIONS).map(count_round).skip(1);
    let mut fewest = counts.by_ref().take(ROUNDS).min().unwrap();
    if fewest.0 > MAX_ALLOCATIONS {
        fewest = counts.find(|it| it.0 <= MAX_ALLOCATIONS).unwrap_or(fewest);
    }
    let (allocations, bytes) = fewest;

    kill_process(getpid(), Signal::TERM).unwrap();
    drop(connections);
    assert_eq!(dev.join().unwrap(), Exit::Success);
    println!("a forwarded event of 1 KiB takes {allocations} allocations with {bytes} bytes");
    assert!(allocations <= MAX_ALLOCATIONS, "{allocations}");
}

fn wait_for<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let pause = Duration::from_millis(100);
    for _ in 0..PATIENCE.as_millis() / pause.as_millis() {
        if let Some(found) = find() {
            return found;
        }
        thread::sleep(pause);
    }
    panic!("{what} isn't ready after {PATIENCE:?}");
}

/// Returns the thread of `zen-fabric dev`, which ends on SIGTERM, and the content of its ready file.
fn start_dev(folder: &Path) -> (JoinHandle<Exit>, Value) {
    let ready_file = folder.join("ready.json");
    // Only `dev` keeps recent events in memory by default.
    let line =
        "zen-fabric dev --replicas=1 --gateway-port=0 --admin-port=0 --api-port=0 --recent-bytes=0";
    let mut args = Vec::from_iter(line.split(' ').map(Into::into));
    args.extend(["--data-dir".into(), folder.join("data").into_os_string()]);
    args.extend(["--ready-file".into(), ready_file.clone().into_os_string()]);
    let environment = vec![("ZEN_FABRIC_HOOK_HOSTS".to_owned(), String::new())];
    let dev = thread::Builder::new().stack_size(8 << 20).spawn(move || {
        let mut streams = Streams {
            input: &mut io::empty(),
            out: &mut io::sink(),
            told: Box::new(io::sink()),
            err: &mut io::stderr(),
        };
        cli::run(args, environment, &mut streams)
    });
    let ready = wait_for("dev", || {
        serde_json::from_slice(&fs::read(&ready_file).ok()?).ok()
    });
    (dev.unwrap(), ready)
}

/// Starts a service that accepts each request. The channel gets a message for each.
fn start_service() -> (SocketAddr, Receiver<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (arrived, arrivals) = mpsc::sync_channel(CONNECTIONS);
    thread::spawn(move || {
        for mut connection in listener.incoming().flatten() {
            let arrived = arrived.clone();
            thread::spawn(move || {
                while read_message(&mut connection, &mut [0; 4_096]).is_some() {
                    let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
                    connection.write_all(response).unwrap();
                    arrived.send(()).unwrap();
                }
            });
        }
    });
    (address, arrivals)
}

fn create_objects(kubeconfig: &str, service: SocketAddr) {
    let scheme = json!({ "github": { "secretRef": { "name": "counted" } } });
    let rate = json!({ "requestsPerSecond": 1_000_000, "burst": 1_000_000 });
    let secret = json!({ "kind": "Secret", "stringData": { "secret": SECRET } });
    let destination = json!({
        "kind": "Destination",
        "spec": { "http": { "url": format!("http://{service}/"), "sign": scheme } },
    });
    let ingestor = json!({
        "kind": "Ingestor",
        "spec": {
            "source": { "webhook": { "auth": [scheme], "rateLimit": rate } },
            "output": { "destinations": [{ "name": "counted" }] },
        },
    });
    let objects = [
        ("api", "v1", "secrets", secret),
        ("apis", "zen.watcher.io/v1", "destinations", destination),
        ("apis", "zen.watcher.io/v1", "ingestors", ingestor),
    ];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::try_from(Kubeconfig::read_from(kubeconfig).unwrap()).unwrap();
        for (root, version, plural, mut object) in objects {
            object["apiVersion"] = version.into();
            object["metadata"] = json!({ "name": "counted" });
            let request =
                http::Request::post(format!("/{root}/{version}/namespaces/demo/{plural}"))
                    .header("content-type", "application/json")
                    .body(object.to_string().into_bytes());
            client.request_text(request.unwrap()).await.unwrap();
        }
    });
}

/// Returns a request with the headers of `make load`.
fn request(number: usize) -> Vec<u8> {
    let body = format!(r#"{{"filling":"{}"}}"#, "x".repeat(1_010));
    let signature = sign::github(SECRET.as_bytes(), body.as_bytes());
    let request = format!(
        "POST /hooks/demo/counted HTTP/1.1\r\nX-GitHub-Delivery: {number:036}\r\nHost: localhost\r\n\
         Content-Type: application/json\r\nX-GitHub-Event: push\r\nX-Hub-Signature-256: {signature}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    request.into_bytes()
}

fn connect(address: &str) -> TcpStream {
    let connection = TcpStream::connect(address).unwrap();
    connection.set_read_timeout(Some(PATIENCE)).unwrap();
    connection
}

fn send<C: io::Write>(mut connection: C, request: &[u8]) -> C {
    connection.write_all(request).unwrap();
    connection
}

fn is_accepted(connection: &mut impl io::Read) -> bool {
    let buffer = &mut [0; 4_096];
    read_message(connection, buffer).is_some_and(|it| it.starts_with(b"HTTP/1.1 202"))
}

/// `None`: the connection has ended.
fn read_message<'a>(connection: &mut impl io::Read, buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let mut length = 0;
    while !buffer[..length].contains(&END) {
        let read = connection.read(&mut buffer[length..]);
        length += read.ok().filter(|count| *count > 0)?;
    }
    Some(&buffer[..length])
}
