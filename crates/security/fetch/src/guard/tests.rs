//! Tests the HTTP client `SsrfGuard` against a TLS server on the loopback interface.

use std::{
    io::Write as _,
    net::{Ipv4Addr, SocketAddr},
    sync::atomic::{AtomicUsize, Ordering},
};

use futures::future::BoxFuture;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::{NullResolver, Query, Resolve};

const HOST: &str = "keys.example.test";

const BOUNDS: Bounds = Bounds {
    bytes: 1_000,
    time: Duration::from_secs(30),
};

/// DNS resolver for tests that finds every name at one address, and counts how often it was asked.
#[derive(Debug)]
struct FixedResolver {
    address: SocketAddr,
    lookups: AtomicUsize,
}

impl FixedResolver {
    fn new(address: SocketAddr) -> Arc<Self> {
        let lookups = AtomicUsize::new(0);
        Arc::new(Self { address, lookups })
    }
}

impl Resolve for FixedResolver {
    fn resolve<'a>(&'a self, _: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        self.lookups.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(Ok(vec![self.address])))
    }

    fn proxy(&self) -> Option<&Proxy> {
        None
    }
}

/// TLS server for tests whose response depends on the path, with everything that an HTTP client needs to reach it.
struct World {
    ca: tempfile::NamedTempFile,
    resolver: Arc<FixedResolver>,
    connections: Arc<AtomicUsize>,
    server: tokio::task::JoinHandle<()>,
}

impl Drop for World {
    fn drop(&mut self) {
        self.server.abort();
    }
}

fn response_for(path: &str) -> String {
    let redirect =
        |to: &str| format!("HTTP/1.1 302 Found\r\nlocation: {to}\r\ncontent-length: 0\r\n\r\n");
    let ok = |rest: &str| format!("HTTP/1.1 200 OK\r\n{rest}");
    match path {
        "/keys" | "/open" => ok("content-length: 4\r\n\r\nkeys"),
        "/failing" => "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n".to_owned(),
        "/until-closed" => ok("connection: close\r\n\r\nkeys"),
        "/moved" => redirect("/keys"),
        "/moved-whole" => redirect("https://keys.example.test/keys"),
        "/away" => redirect("https://other.example.test/keys"),
        "/circle" => redirect("/circle"),
        "/large" => ok("content-length: 1001\r\n\r\n") + &"x".repeat(1_001),
        "/endless" => ok("\r\n") + &"x".repeat(100_000),
        "/cut" => ok("content-length: 9\r\n\r\nkeys"),
        _ => "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n".to_owned(),
    }
}

impl World {
    async fn new() -> Self {
        let generated = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        let mut ca = tempfile::NamedTempFile::new().unwrap();
        ca.write_all(generated.cert.pem().as_bytes()).unwrap();
        let key = PrivateKeyDer::try_from(generated.signing_key.serialize_der()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![generated.cert.der().clone()], key)
            .unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        #[allow(clippy::disallowed_methods, reason = "it ends with its test")]
        let server = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                counter.fetch_add(1, Ordering::Relaxed);
                let Ok(mut stream) = acceptor.accept(socket).await else {
                    continue;
                };
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n")
                    && stream.read_buf(&mut head).await.unwrap_or(0) > 0
                {}
                let head = String::from_utf8(head).unwrap();
                let has_host = head.to_lowercase().contains("\nhost: keys.example.test\r");
                let path = head.split(' ').nth(1).unwrap_or_default();
                if path == "/silent" || !has_host {
                    std::future::pending::<()>().await;
                }
                drop(stream.write_all(response_for(path).as_bytes()).await);
                // Only this path is answered more than once, and its requests come in one piece.
                while path == "/open" && stream.read(&mut [0; 1_024]).await.unwrap_or(0) > 0 {
                    drop(stream.write_all(response_for(path).as_bytes()).await);
                }
                drop(stream.shutdown().await);
            }
        });
        Self {
            ca,
            resolver: FixedResolver::new(address),
            connections,
            server,
        }
    }

    fn guard(&self, allowed: &[&str]) -> SsrfGuard {
        SsrfGuard::new(Options {
            allowed: allowed.iter().map(|text| text.parse().unwrap()).collect(),
            ca: Some(self.ca.path().to_owned()),
            resolver: Arc::clone(&self.resolver) as _,
        })
    }

    fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

async fn get(guard: &SsrfGuard, path: &str) -> Result<Bytes, Error> {
    guard.get(&format!("https://{HOST}{path}"), BOUNDS).await
}

#[tokio::test]
async fn listed_host_is_fetched_within_bounds() {
    let world = World::new().await;
    let guard = world.guard(&["127.0.0.0/8"]);
    for path in ["/keys", "/until-closed", "/moved", "/moved-whole"] {
        assert_eq!(get(&guard, path).await.unwrap(), "keys", "{path}");
    }
    for (path, message) in [
        ("/away", "redirects to another host"),
        ("/circle", "redirects to another host, or too often"),
        ("/large", "more than 1000 bytes"),
        ("/endless", "more than 1000 bytes"),
        ("/cut", "broke off"),
        ("/none", "answered 404"),
    ] {
        let error = get(&guard, path).await.unwrap_err().to_string();
        assert!(error.contains(message), "{path}: {error}");
    }
    let short = Bounds {
        time: Duration::from_millis(300),
        ..BOUNDS
    };
    let silent = guard.get(&format!("https://{HOST}/silent"), short).await;
    assert!(matches!(silent, Err(Error::Timeout { .. })), "{silent:?}");
}

#[tokio::test]
async fn unlisted_address_is_never_connected() {
    let world = World::new().await;
    for allowed in [&[][..], &["10.0.0.0/8"], &["127.0.0.2/32"]] {
        let error = get(&world.guard(allowed), "/keys").await.unwrap_err();
        let text = error.to_string();
        assert!(text.contains("has a loopback address"), "{text}");
        assert!(!text.contains("127."), "{text}");
    }
    assert_eq!(world.connections(), 0);
    let lookups = world.resolver.lookups.load(Ordering::Relaxed);
    assert_eq!(lookups, 3, "each name is resolved once");
}

#[tokio::test]
async fn certificate_must_match_host() {
    let world = World::new().await;
    let guard = world.guard(&["127.0.0.0/8"]);
    let other = guard.get("https://other.example.test/keys", BOUNDS).await;
    assert!(matches!(other, Err(Error::Connect { .. })), "{other:?}");
}

#[tokio::test]
async fn changed_certificates_are_reloaded() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let mut generated = || {
        let generated = rcgen::generate_simple_self_signed([HOST.to_owned()]).unwrap();
        file.write_all(generated.cert.pem().as_bytes()).unwrap();
        file.path().to_owned()
    };
    let trust = TrustStore::new(Some(generated()));
    let first = trust.config().await.unwrap();
    assert!(Arc::ptr_eq(&first, &trust.config().await.unwrap()));
    generated();
    assert!(!Arc::ptr_eq(&first, &trust.config().await.unwrap()));
}

#[tokio::test]
async fn keep_alive_reuses_a_connection_unless_the_host_closes_it() {
    for (path, connections) in [
        ("open", 1),
        ("keys", 3),
        ("until-closed", 3),
        ("endless", 3),
    ] {
        let world = World::new().await;
        let (guard, mut keep_alive) = (world.guard(&["127.0.0.0/8"]), KeepAlive::default());
        for _ in 0..3 {
            let request = Request::post(format!("https://{HOST}/{path}"));
            let request = request.body(Full::default()).unwrap();
            let response = guard.send(request, BOUNDS, &[], &mut keep_alive);
            assert_eq!(response.await.unwrap().status(), 200, "{path}");
        }
        assert_eq!(world.connections(), connections, "{path}");
    }
}

/// Looks only at the decision, so that nothing is ever sent there.
#[tokio::test]
async fn metadata_services_are_refused_in_open_networks() {
    let target = Target::parse_https("https://keys.example.test").unwrap();
    let open = ["fd00::/8".parse().unwrap()];
    let permits = async |address: &str| {
        let address = SocketAddr::new(address.parse().unwrap(), 443);
        let guard = SsrfGuard::new(Options {
            resolver: FixedResolver::new(address),
            ..Options::default()
        });
        guard.allowed_addresses(&target, &open).await.is_ok()
    };
    assert!(permits("fd00::1").await);
    for address in ["fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254"] {
        assert!(!permits(address).await, "{address}");
    }
}

/// HTTP proxy that tunnels to one address whatever the request names, and records the heads of the requests.
struct TestProxy {
    url: http::Uri,
    heads: Arc<parking_lot::Mutex<Vec<String>>>,
    _serving: tokio::task::JoinSet<()>,
}

impl TestProxy {
    async fn to(address: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let heads = Arc::new(parking_lot::Mutex::new(Vec::new()));
        let recorded = Arc::clone(&heads);
        let mut serving = tokio::task::JoinSet::new();
        serving.spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") && client.read_buf(&mut head).await.unwrap() > 0
                {
                }
                let head = String::from_utf8(head).unwrap();
                recorded.lock().push(head.clone());
                // This is `user:password`.
                if !head.contains("Proxy-Authorization: Basic dXNlcjpwYXNzd29yZA==\r\n") {
                    client.write_all(b"HTTP/1.1 407 No\r\n\r\n").await.unwrap();
                    continue;
                }
                let mut server = TcpStream::connect(address).await.unwrap();
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
                drop(tokio::io::copy_bidirectional(&mut client, &mut server).await);
            }
        });
        Self {
            url: url.parse().unwrap(),
            heads,
            _serving: serving,
        }
    }

    fn guard(&self, world: &World, credentials: &str, resolver: Arc<dyn Resolve>) -> SsrfGuard {
        SsrfGuard::new(Options {
            allowed: vec!["127.0.0.1/32".parse().unwrap()],
            ca: Some(world.ca.path().to_owned()),
            resolver: Arc::new(Proxy::new(self.url.clone(), Some(credentials), resolver)),
        })
    }
}

#[tokio::test]
async fn proxy_reaches_names_that_only_it_resolves() {
    let world = World::new().await;
    let proxy = TestProxy::to(world.resolver.address).await;
    let guard = proxy.guard(&world, "user:password", Arc::new(NullResolver));
    assert_eq!(get(&guard, "/keys").await.unwrap(), "keys");
    assert!(proxy.heads.lock()[0].starts_with("CONNECT keys.example.test:443 HTTP/1.1\r\n"));

    let direct = get(&guard.direct(), "/keys").await;
    assert!(matches!(direct, Err(Error::Resolve { .. })), "{direct:?}");

    let guard = proxy.guard(&world, "user:wrong", Arc::new(NullResolver));
    let error = get(&guard, "/keys").await.unwrap_err().with_causes();
    assert!(
        error.contains("egress-proxy gives no connection"),
        "{error}"
    );
    assert!(error.contains("authorization required"), "{error}");
}

#[tokio::test]
async fn proxy_gets_no_private_address() {
    let world = World::new().await;
    let proxy = TestProxy::to(world.resolver.address).await;
    let allowed = proxy.guard(&world, "user:password", Arc::clone(&world.resolver) as _);
    assert_eq!(get(&allowed, "/keys").await.unwrap(), "keys");

    let other = FixedResolver::new(([127, 0, 0, 2], world.resolver.address.port()).into());
    let refused = get(&proxy.guard(&world, "user:password", other), "/keys").await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
    assert!(proxy.heads.lock().is_empty());
}

#[test]
fn public_addresses_are_for_the_proxy() {
    let addresses = |text: &str| Ok(vec![SocketAddr::new(text.parse().unwrap(), 443)]);
    assert!(is_for_proxy(&addresses("93.184.215.14")));
    assert!(!is_for_proxy(&addresses("10.0.0.1")));
}

#[tokio::test]
async fn proxy_gets_no_name_with_a_refused_address_among_others() {
    #[derive(Debug)]
    struct Mixed;
    impl Resolve for Mixed {
        fn resolve<'a>(&'a self, _: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
            let addresses = [[127, 0, 0, 1], [127, 0, 0, 2]].map(|ip| (ip, 1).into());
            Box::pin(std::future::ready(Ok(addresses.to_vec())))
        }

        fn proxy(&self) -> Option<&Proxy> {
            None
        }
    }
    let world = World::new().await;
    let proxy = TestProxy::to(world.resolver.address).await;
    let refused = get(&proxy.guard(&world, "", Arc::new(Mixed)), "/keys").await;
    assert!(matches!(refused, Err(Error::Refused { .. })), "{refused:?}");
}

#[tokio::test]
async fn a_5xx_closes_the_connection_and_puts_its_address_last() {
    let world = World::new().await;
    let guard = world.guard(&["127.0.0.0/8"]);
    let (own, other) = (
        world.resolver.address,
        SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
    );
    for (path, stays_open, next) in [("/missing", true, own), ("/failing", false, other)] {
        let request = Request::post(format!("https://{HOST}{path}")).body(Full::default());
        let keep_alive = &mut KeepAlive::default();
        guard
            .send(request.unwrap(), BOUNDS, &[], keep_alive)
            .await
            .unwrap();
        assert_eq!(keep_alive.connection.is_some(), stays_open);
        assert_eq!(
            guard
                .inner
                .failed_backends
                .choose(vec![own, other], SystemClock.instant())[0],
            next
        );
    }
}

#[tokio::test]
async fn a_confined_client_reaches_only_the_networks_of_the_request() {
    let world = World::new().await;
    let guard = world.guard(&["127.0.0.0/8"]).confined();
    for (network, connections) in [("127.0.0.2/32", 0), ("127.0.0.1/32", 1)] {
        let request = Request::get(format!("https://{HOST}/keys"));
        let request = request.body(Full::default()).unwrap();
        let networks = [network.parse().unwrap()];
        let keep_alive = &mut KeepAlive::default();
        let response = guard.send(request, BOUNDS, &networks, keep_alive).await;
        assert_eq!(response.is_ok(), connections == 1, "{response:?}");
        assert_eq!(world.connections.load(Ordering::Relaxed), connections);
    }
}

/// A name server that is down, after it has named this address.
#[derive(Debug)]
struct Outage(SocketAddr);

impl Resolve for Outage {
    fn resolve<'a>(&'a self, query: Query<'a>) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        if query.fallback.connected_to.is_some() {
            let keep = io::Error::from(io::ErrorKind::WouldBlock);
            return Box::pin(std::future::ready(Err(keep)));
        }
        if query.fallback.verifies_name {
            return Box::pin(std::future::ready(Ok(vec![self.0])));
        }
        Box::pin(std::future::ready(Err(io::Error::other("Try again"))))
    }

    fn proxy(&self) -> Option<&Proxy> {
        None
    }
}

#[tokio::test]
async fn only_https_asks_for_any_old_address_and_the_guard_still_judges_it() {
    let address = SocketAddr::from(([127, 0, 0, 1], 1));
    let guard = SsrfGuard::new(Options {
        resolver: Arc::new(Outage(address)),
        ..Options::default()
    });
    let networks = [IpNet::from(address.ip())];
    let [http, https] = ["http://a.test/", "https://a.test/"].map(|it| Target::parse(it).unwrap());
    let found = guard.allowed_addresses(&https, &networks).await;
    assert_eq!(found.unwrap(), [address]);
    let refused = guard.allowed_addresses(&https, &[]).await;
    assert!(matches!(refused, Err(Error::Refused { .. })));
    let plain = guard.allowed_addresses(&http, &networks).await;
    assert!(matches!(plain, Err(Error::Resolve { .. })));
}

#[tokio::test]
async fn an_expired_connection_is_replaced_only_when_dns_answers() {
    let world = World::new().await;
    let working = world.guard(&["127.0.0.0/8"]);
    let failing = SsrfGuard::new(Options {
        resolver: Arc::new(Outage(world.resolver.address)),
        ..Options::default()
    });
    let mut keep_alive = KeepAlive::default();
    for (guard, expires, expected) in [
        (&working, true, (1, false)),
        (&failing, true, (1, true)),
        (&working, false, (1, true)),
        (&working, true, (2, false)),
    ] {
        if expires {
            keep_alive.expire();
        }
        let request = Request::post(format!("https://{HOST}/open"));
        let request = request.body(Full::default()).unwrap();
        let response = guard.send(request, BOUNDS, &[], &mut keep_alive);
        assert_eq!(response.await.unwrap().status(), 200);
        assert_eq!((world.connections(), keep_alive.is_expired()), expected);
    }
    assert_eq!(world.resolver.lookups.load(Ordering::Relaxed), 2);
}
