//! Tests mutual TLS between gateways and cores: which certificates are accepted, who refuses the others, and how
//! certificates are replaced.

use std::{sync::Arc, time::Duration};

use axum::{Extension, Router, routing::get};
use base::tasks::Tasks;
use http_body_util::BodyExt as _;
use peer::{
    Bounds, Credentials, ExpectedPeer, Files, PeerIdentity, Region, Role, ca::Dev, refusal::Reason,
};
use prometheus::Registry;
use rustls::{
    ClientConfig,
    client::danger::{ServerCertVerified, ServerCertVerifier},
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsConnector;
use tonic::{body::Body, transport::Channel};
use tower::{Service as _, ServiceExt as _};

use crate::common::{PATIENCE, assert_contains, assert_matches, counter, soon, tls::PeerCa, until};

const FREE_PORT: &str = "127.0.0.1:0";

fn any_core() -> ExpectedPeer {
    ExpectedPeer::role(Role::Core)
}

fn identity(fleet: &str, role: Role, pod: &str) -> PeerIdentity {
    PeerIdentity::new(fleet, role, Some(pod)).unwrap()
}

/// Test environment of a simulated gateway or core: its certificate, its metrics and its background tasks.
struct Process {
    credentials: Arc<Credentials>,
    registry: Registry,
    tasks: Tasks,
}

impl Process {
    async fn with(files: Files) -> Self {
        let registry = Registry::new();
        let credentials = Credentials::load(files, &registry).await.unwrap();
        let tasks = Tasks::new();
        credentials.follow(&tasks);
        Self {
            credentials,
            registry,
            tasks,
        }
    }

    async fn issued(ca: &Dev, who: &PeerIdentity) -> Self {
        Self::with(ca.issue(who).unwrap()).await
    }

    /// Returns a core of the fleet `f`.
    async fn core(ca: &Dev, pod: &str) -> Self {
        Self::issued(ca, &identity("f", Role::Core, pod)).await
    }

    /// Serves the route `/who`, which names the caller, and returns the address.
    async fn serve(&self, allowed: ExpectedPeer) -> String {
        let address = testbed::ports::reserve_address().unwrap().to_string();
        self.serve_at(&address, allowed, Bounds::default()).await
    }

    async fn serve_at(&self, address: &str, allowed: ExpectedPeer, bounds: Bounds) -> String {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let who = |Extension(peer): Extension<PeerIdentity>| async move {
            let region = peer.region.as_ref().map(|region| format!(" of {region}"));
            format!("{peer}{}", region.unwrap_or_default())
        };
        let routes = Router::new().route("/who", get(who));
        let credentials = Arc::clone(&self.credentials);
        let (routes, tasks) = (routes.into(), &self.tasks);
        peer::serve(listener, credentials, allowed, routes, tasks, bounds);
        address
    }

    fn counter(&self, name: &str, label: &str) -> u64 {
        counter(&self.registry, name, &format!("\"{label}\""))
    }

    /// Waits until this process has refused exactly one peer for this reason.
    async fn until_refused(&self, why: Reason) {
        until(why.label(), || self.refused(why) == 1).await;
    }

    fn refused(&self, why: Reason) -> u64 {
        self.counter("peer_refused_total", why.label())
    }
}

async fn ask(channel: &mut Channel) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    let request = http::Request::get("http://peer/who").body(Body::empty())?;
    let answer = channel.ready().await?.call(request).await?;
    let body = answer.into_body().collect().await?.to_bytes();
    Ok(String::from_utf8(body.to_vec())?)
}

#[tokio::test(flavor = "multi_thread")]
async fn server_admits_only_expected_peer() {
    let (PeerCa { ca, dir: _dir }, other) = (PeerCa::new(), PeerCa::new());
    let server = Process::issued(&ca, &identity("f", Role::Gateway, "gw-0")).await;
    let only = ExpectedPeer::pod(Role::Core, "core-0");
    let address = server.serve(only).await;
    let gateway = ExpectedPeer::pod(Role::Gateway, "gw-0");
    let right = Process::core(&ca, "core-0").await;
    let mut channel = peer::connect(&address, &right.credentials, &gateway);
    let named = ask(&mut channel).await.unwrap();
    assert_eq!(named, "spiffe://zen-fabric/f/core/core-0");

    let core_0 = identity("f", Role::Core, "core-0");
    let core_1 = identity("f", Role::Core, "core-1");
    let core_2 = identity("f", Role::Core, "core-2");
    let gateway_1 = identity("f", Role::Gateway, "gw-1");
    for (files, why) in [
        (ca.issue(&core_1), Reason::Pod),
        (ca.issue(&gateway_1), Reason::Role),
        (ca.issue_expired(&core_2), Reason::Expired),
    ] {
        let stranger = Process::with(files.unwrap()).await;
        // The server has the last word in TLS 1.3: the refusal is told with the first answer.
        let mut channel = peer::connect(&address, &stranger.credentials, &gateway);
        ask(&mut channel).await.unwrap_err();
        server.until_refused(why).await;
    }
    let others = [
        (&ca, identity("g", Role::Core, "core-0"), Reason::Fleet),
        (&other.ca, core_0, Reason::UnknownIssuer),
    ];
    for (issuer, who, why) in others {
        // The product would not speak to this server: the roots or the fleet differ both ways.
        assert_closed_for(&address, Some(&issuer.issue(&who).unwrap())).await;
        server.until_refused(why).await;
    }
    assert_closed_for(&address, None).await;
    server.until_refused(Reason::NoCertificate).await;
    let mut plain = TcpStream::connect(&address).await.unwrap();
    plain.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    let mut rest = Vec::new();
    plain.read_to_end(&mut rest).await.unwrap();
    assert!(!String::from_utf8_lossy(&rest).contains("HTTP"));
    server.until_refused(Reason::NotTls).await;
    // The right one stays.
    assert_eq!(ask(&mut channel).await.unwrap(), named);
}

/// Connects to a gateway or core as a client that accepts every server certificate and sends the certificate in
/// `files`. Asserts that the server closes the connection.
async fn assert_closed_for(address: &str, files: Option<&Files>) {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap();
    let builder = builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAnyServer(provider)));
    let config = match files {
        Some(files) => {
            let certificate = CertificateDer::from_pem_file(&files.certificate).unwrap();
            let key = PrivateKeyDer::from_pem_file(&files.key).unwrap();
            builder
                .with_client_auth_cert(vec![certificate], key)
                .unwrap()
        }
        None => builder.with_no_client_auth(),
    };
    let socket = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from("x.invalid").unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    if let Ok(mut stream) = connector.connect(name, socket).await {
        let mut byte = [0];
        let refused = soon("the server ends it", stream.read(&mut byte)).await;
        assert!(refused.is_err() || matches!(refused, Ok(0)));
    }
}

#[derive(Debug)]
struct AcceptAnyServer(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: rustls::pki_types::UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    peer::checks_proof!(0);
}

/// A gateway recognises gateways of other regions by the certificate authority of each region, even if two regions
/// use the same fleet name.
#[tokio::test(flavor = "multi_thread")]
async fn regions_are_known_by_ca() {
    let dir = tempfile::tempdir().unwrap();
    let authority = |name: &str| Dev::kept(&dir.path().join(name)).unwrap();
    let region = |name: &str| Region::read(name, &dir.path().join(name).join("tls.crt"));
    let [eu, us, ap] = ["eu", "us", "ap"].map(authority);
    let gateway = PeerIdentity::new("f", Role::Gateway, None).unwrap();
    let server = Process::issued(&eu, &gateway).await;
    let allowed = ExpectedPeer::gateways_of([region("us").unwrap()]);
    let address = server.serve(allowed).await;
    let at_eu = ExpectedPeer::gateways_of([region("eu").unwrap()]);

    let other_fleet = PeerIdentity::new("g", Role::Gateway, None).unwrap();
    for (who, fleet) in [(&gateway, "f"), (&other_fleet, "g")] {
        let caller = Process::issued(&us, who).await;
        let mut channel = peer::connect(&address, &caller.credentials, &at_eu);
        let named = ask(&mut channel).await.unwrap();
        assert_eq!(named, format!("spiffe://zen-fabric/{fleet}/gateway of us"));
    }
    for (issuer, who, why) in [
        (&ap, &gateway, Reason::UnknownIssuer),
        // Its own fleet uses other ports.
        (&eu, &gateway, Reason::UnknownIssuer),
        (&us, &identity("f", Role::Core, "core-0"), Reason::Role),
    ] {
        let before = server.refused(why);
        let stranger = Process::issued(issuer, who).await;
        let mut channel = peer::connect(&address, &stranger.credentials, &at_eu);
        ask(&mut channel).await.unwrap_err();
        until("it is counted", || server.refused(why) > before).await;
    }
    let caller = Process::issued(&us, &gateway).await;
    let at_ap = ExpectedPeer::gateways_of([region("ap").unwrap()]);
    let error = peer::open(&address, &caller.credentials, &at_ap).await;
    let error = error.unwrap_err();
    assert_eq!(error.reason, Reason::UnknownIssuer);
    assert_contains(&error.to_string(), "gateway of region ap");
    std::fs::write(dir.path().join("ap/tls.crt"), "nothing").unwrap();
    assert!(region("ap").unwrap_err().to_string().contains("authority"));
}

#[tokio::test(flavor = "multi_thread")]
async fn client_refuses_unexpected_server() {
    let (PeerCa { ca, dir: _dir }, other) = (PeerCa::new(), PeerCa::new());
    let client = Process::core(&ca, "core-0").await;
    let expected = ExpectedPeer::pod(Role::Core, "core-1");
    let right = identity("f", Role::Core, "core-1");
    let issue = |fleet, role, pod| ca.issue(&identity(fleet, role, pod)).unwrap();
    for (files, why) in &[
        (issue("f", Role::Core, "core-2"), Reason::Pod),
        (issue("f", Role::Gateway, "core-1"), Reason::Role),
        (issue("g", Role::Core, "core-1"), Reason::Fleet),
        (other.ca.issue(&right).unwrap(), Reason::UnknownIssuer),
        (ca.issue_expired(&right).unwrap(), Reason::Expired),
    ] {
        let server = Process::with(files.clone()).await;
        let address = server.serve(any_core()).await;
        let opened = peer::open(&address, &client.credentials, &expected).await;
        assert_eq!(opened.unwrap_err().reason, *why);
        assert_eq!(client.counter("peer_connects_failed_total", why.label()), 1);
    }
    let address = testbed::ports::reserve_address().unwrap().to_string();
    let opened = peer::dial(&address, &client.credentials, &expected).await;
    assert_eq!(opened.unwrap_err().reason, Reason::Unreachable);
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_rotates_without_disconnect() {
    let PeerCa { ca, dir: _dir } = PeerCa::new();
    let who = identity("f", Role::Core, "core-1");
    let server = Process::issued(&ca, &who).await;
    let address = server.serve(any_core()).await;
    let client = Process::core(&ca, "core-0").await;
    let shown = async || {
        let stream = peer::open(&address, &client.credentials, &any_core()).await;
        let stream = stream.unwrap();
        stream.get_ref().1.peer_certificates().unwrap()[0].clone()
    };
    let channel = peer::dial(&address, &client.credentials, &any_core()).await;
    let mut channel = channel.unwrap();
    ask(&mut channel).await.unwrap();
    let before = shown().await;
    let reloads = |outcome| server.counter("peer_tls_reloads_total", outcome);

    let files = ca.issue(&who).unwrap();
    until("the new one is read", || reloads("loaded") > 0).await;
    assert_ne!(shown().await, before);
    ask(&mut channel).await.unwrap();

    let after = shown().await;
    std::fs::write(&files.certificate, "no certificate").unwrap();
    until("the bad one is refused", || reloads("refused") > 0).await;
    assert_eq!(shown().await, after);
    let refused = reloads("refused");
    let another = ca.issue(&identity("f", Role::Core, "core-7")).unwrap();
    std::fs::copy(&another.key, &files.key).unwrap();
    std::fs::copy(&another.certificate, &files.certificate).unwrap();
    until("another's is refused", || reloads("refused") > refused).await;
    assert_eq!(shown().await, after);
    ask(&mut channel).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_handshake_is_cut_off() {
    let PeerCa { ca, dir: _dir } = PeerCa::new();
    let server = Process::core(&ca, "core-1").await;
    let bounds = Bounds {
        handshake: Duration::from_millis(100),
        ..Bounds::default()
    };
    let address = server.serve_at(FREE_PORT, any_core(), bounds).await;
    let mut silent = TcpStream::connect(address).await.unwrap();
    drop(soon("it is closed", silent.read_to_end(&mut Vec::new())).await);
    server.until_refused(Reason::Slow).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_block_no_peer() {
    let PeerCa { ca, dir: _dir } = PeerCa::new();
    let server = Process::core(&ca, "core-1").await;
    let bounds = Bounds {
        // None of them ends by itself while the test runs.
        handshake: PATIENCE * 10,
        ..Bounds::default()
    };
    let address = server.serve_at(FREE_PORT, any_core(), bounds).await;
    let mut silent = Vec::new();
    for _ in 0..bounds.pending {
        silent.push(TcpStream::connect(&address).await.unwrap());
    }
    let good = Process::core(&ca, "core-0").await;
    // They were accepted in the order in which they came, so that all places are taken now.
    let mut channel = peer::connect(&address, &good.credentials, &any_core());
    soon("it waits for nobody", ask(&mut channel))
        .await
        .unwrap();
    // The oldest has given way, and only it.
    assert_eq!(server.refused(Reason::Crowded), 1);
    assert_eq!(server.refused(Reason::Slow), 0);
    let oldest = silent.remove(0).read(&mut [0]).await;
    assert_matches!(oldest, Ok(0) | Err(_));
}

#[tokio::test(flavor = "multi_thread")]
async fn channel_reconnects_after_stop() {
    let PeerCa { ca, dir: _dir } = PeerCa::new();
    let client = Process::core(&ca, "core-0").await;
    let server = Process::core(&ca, "core-1").await;
    let address = server.serve(any_core()).await;
    let mut channel = peer::connect(&address, &client.credentials, &any_core());
    ask(&mut channel).await.unwrap();
    // A connection that says nothing stands as well.
    let idle = peer::open(&address, &client.credentials, &any_core()).await;
    let idle = idle.unwrap();
    server.tasks.stop(PATIENCE).await.unwrap();
    drop(idle);
    assert!(ask(&mut channel).await.is_err());

    let next = Process::core(&ca, "core-1").await;
    next.serve_at(&address, any_core(), Bounds::default()).await;
    let answered = async { while ask(&mut channel).await.is_err() {} };
    soon("the peer is found again", answered).await;
}

#[tokio::test]
async fn bad_files_are_named() {
    let PeerCa { ca, dir } = PeerCa::new();
    let issue = |pod| ca.issue(&identity("f", Role::Core, pod)).unwrap();
    let load = async |files: &Files| {
        let loaded = Credentials::load(files.clone(), &Registry::new()).await;
        loaded.unwrap_err().to_string()
    };
    let mut files = issue("core-0");
    files.key = issue("core-1").key;
    assert_contains(&load(&files).await, "can't be used");
    let plain = rcgen::generate_simple_self_signed(["core-0".to_owned()]).unwrap();
    files.certificate = dir.path().join("plain.crt");
    std::fs::write(&files.certificate, plain.cert.pem()).unwrap();
    assert_contains(&load(&files).await, "plain.crt names no peer of a fleet");
    files.ca = "/nowhere/ca.crt".into();
    assert_eq!(load(&files).await, "read /nowhere/ca.crt");
}
