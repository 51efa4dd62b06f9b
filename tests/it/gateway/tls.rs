//! Tests webhooks over TLS, with HTTP/1.1 and HTTP/2, and the replacement of the gateway's certificate while it runs.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use gateway::{Options, TlsFiles};
use http_body_util::Full;
use hyper::client::conn::http2::handshake;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rcgen::{Certificate, KeyPair};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName},
};
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt as _, net::TcpStream};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::world::{BODY, GITHUB, SECRET, World, closes, exchange, loopback, sign, signed};
use crate::common::{PATIENCE, eventually, until, web::Answer};

/// A folder with a gateway's certificate and key, and clients that trust this certificate.
pub(super) struct Tls {
    dir: TempDir,
    trusted: CertificateDer<'static>,
}

/// Certificate and private key of a webhook sender.
pub(super) type Identity = (Certificate, KeyPair);

impl Tls {
    pub(super) fn new() -> Self {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("tls.crt"), made.cert.pem()).unwrap();
        fs::write(dir.path().join("tls.key"), made.signing_key.serialize_pem()).unwrap();
        let trusted = made.cert.der().clone();
        Self { dir, trusted }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(super) fn options(&self) -> Options {
        let (certificate, key) = (self.file("tls.crt"), self.file("tls.key"));
        Options {
            tls: Some(TlsFiles { certificate, key }),
            ..loopback()
        }
    }

    /// Opens a connection for HTTP/1.1 to the gateway, with a client certificate if there is one.
    pub(super) async fn connect(&self, world: &World, identity: Option<&Identity>) -> Connected {
        self.negotiate(world, b"http/1.1", identity).await
    }

    async fn negotiate(
        &self,
        world: &World,
        alpn: &[u8],
        identity: Option<&Identity>,
    ) -> Connected {
        let mut roots = RootCertStore::empty();
        roots.add(self.trusted.clone()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots);
        let mut config = match identity {
            None => config.with_no_client_auth(),
            Some((certificate, key)) => {
                let chain = vec![certificate.der().clone()];
                let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
                config.with_client_auth_cert(chain, key).unwrap()
            }
        };
        config.alpn_protocols = vec![alpn.to_vec()];
        let name = ServerName::try_from("localhost").unwrap();
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(name, world.connect().await).await
    }
}

type Connected = std::io::Result<TlsStream<TcpStream>>;

#[tokio::test(flavor = "multi_thread")]
async fn serves_http_1_and_2() {
    let tls = Tls::new();
    let (world, uid) = World::with_github(tls.options()).await;
    assert!(world.gateway.url().starts_with("https://"));
    let mut stream = tls.connect(&world, None).await.unwrap();
    let answered = exchange(&mut stream, &signed(GITHUB, &[], BODY)).await;
    assert_eq!(answered.status, 202);
    assert!(answered.header("strict-transport-security").is_some());

    let stream = TokioIo::new(tls.negotiate(&world, b"h2", None).await.unwrap());
    let (mut sender, connection) = handshake(TokioExecutor::new(), stream).await.unwrap();
    let sending = async {
        for (path, status) in [(GITHUB, 202), ("/hooks/team/unknown", 404)] {
            let request = http::Request::post(format!("https://localhost{path}"))
                .header("content-type", "application/json")
                .header("x-hub-signature-256", sign(SECRET, BODY))
                .body(Full::new(Bytes::from_static(BODY)))
                .unwrap();
            let response = sender.send_request(request).await.unwrap();
            assert_eq!(Answer::read(response).await.status, status);
        }
        assert_eq!(world.tally(&uid).requests, 2);
        // A drain tells the client to go away.
        world.gateway.drain(PATIENCE).await;
    };
    let ((), ended) = tokio::join!(sending, connection);
    ended.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_handshake_is_cut_off() {
    let tls = Tls::new();
    let mut options = tls.options();
    options.limits.header_timeout = Duration::from_millis(200);
    let world = World::with_options(options).await;
    let mut slow = world.connect().await;
    // The head of a record that announces a ClientHello of 512 bytes.
    slow.write_all(&[22, 3, 1, 2, 0]).await.unwrap();
    closes(&mut slow).await;
    let failed = || world.metric("gateway_tls_handshakes_failed_total");
    until("it is counted", || failed() == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_reloads_unless_bad() {
    let (first, second, third) = (Tls::new(), Tls::new(), Tls::new());
    let world = World::with_options(first.options()).await;
    let is_served = async |tls: &Tls| tls.connect(&world, None).await.is_ok();
    let install = |tls: &Tls, name| fs::copy(tls.file(name), first.file(name)).unwrap();
    let reloads = |outcome| world.counter("gateway_tls_reloads_total", outcome);
    assert!(is_served(&first).await);

    // A renewal that replaces one file after the other is nothing to report while it is half done.
    install(&second, "tls.crt");
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    assert!(is_served(&first).await);
    install(&second, "tls.key");
    until("the renewal is read", || reloads("loaded") > 0).await;
    assert!(is_served(&second).await);
    assert_eq!(reloads("refused"), 0);

    fs::write(first.file("tls.crt"), "no certificate").unwrap();
    until("the bad file is refused", || reloads("refused") > 0).await;
    assert!(is_served(&second).await);

    install(&third, "tls.crt");
    install(&third, "tls.key");
    eventually("the new one is served", async || is_served(&third).await).await;
}
