//! Tests webhook senders that identify themselves by a client certificate: for each endpoint, over TLS, and behind
//! a proxy that ends TLS.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use zen_fabric::gateway::Options;

use super::{
    tls::{Identity, certificate, connect_as, options},
    world::{GITHUB, SECRET, World, answer, found, loopback, request, sign},
};

const BODY: &[u8] = b"{}";
const PATH: &str = "/hooks/team/mutual";

/// A certificate authority that issues client certificates for webhook senders.
struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Self {
            pem,
            issuer: Issuer::new(params, key),
        }
    }

    fn identity(&self, name: &str) -> Identity {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::DnsName(name.try_into().unwrap())];
        let key = KeyPair::generate().unwrap();
        let made = params.signed_by(&key, &self.issuer).unwrap();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        (made.der().clone(), key)
    }
}

/// Sends a webhook request over a new TLS connection, and returns the status of the answer.
async fn send(
    world: &World,
    trusted: &CertificateDer<'static>,
    identity: Option<&Identity>,
    path: &str,
    headers: &[(&str, &str)],
) -> u16 {
    let stream = connect_as(world, trusted, b"http/1.1", identity).await;
    let mut stream = stream.unwrap();
    let sent = request("POST", path, headers, BODY);
    stream.write_all(&sent).await.unwrap();
    answer(&mut stream).await.status
}

fn webhook(names: &[&str]) -> Value {
    json!({ "auth": [{ "mtls": { "ca": { "secretRef": { "name": "ca" } }, "dnsNames": names } }] })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_of_the_authority_opens_its_endpoint_alone() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = certificate(dir.path());
    let world = World::of(options(dir.path())).await;
    let (old, new) = (Authority::new(), Authority::new());
    world.secret("ca", &[("ca.crt", &old.pem)]).await;
    world.github().await;
    world.serve("mutual", webhook(&["a.example.test"])).await;
    let sends =
        async |identity: Option<&Identity>| send(&world, &trusted, identity, PATH, &[]).await;
    let identity = old.identity("a.example.test");
    assert_eq!(sends(Some(&identity)).await, 202);
    assert_eq!(sends(None).await, 401);
    assert_eq!(sends(Some(&old.identity("b.example.test"))).await, 401);
    let next = new.identity("a.example.test");
    assert_eq!(sends(Some(&next)).await, 401);

    // Nobody else needs a certificate, and one opens nothing else.
    let signature = sign(SECRET, BODY);
    let signed = [("X-Hub-Signature-256", signature.as_str())];
    assert_eq!(send(&world, &trusted, None, GITHUB, &signed).await, 202);
    let other = send(&world, &trusted, Some(&identity), GITHUB, &[]).await;
    assert_eq!(other, 401);

    let becomes = async |identity: &Identity, status: u16| {
        found("the authority is changed", async || {
            (sends(Some(identity)).await == status).then_some(())
        })
        .await;
    };
    world
        .secret("ca", &[("ca.crt", &format!("{}{}", old.pem, new.pem))])
        .await;
    becomes(&next, 202).await;
    assert_eq!(sends(Some(&identity)).await, 202);
    world.secret("ca", &[("ca.crt", &new.pem)]).await;
    becomes(&identity, 401).await;
    assert_eq!(sends(Some(&next)).await, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_in_a_header_counts_only_from_a_proxy_that_is_told_to_set_it() {
    let authority = Authority::new();
    let (certificate, _) = authority.identity("a.example.test");
    let value = format!(":{}:", STANDARD.encode(&certificate));
    let header = [("Client-Cert", value.as_str())];
    let name = Some(http::HeaderName::from_static("client-cert"));
    for (client_cert_header, proxies, status) in [
        (name.clone(), "127.0.0.0/8", 202),
        (name, "192.0.2.0/24", 401),
        (None, "127.0.0.0/8", 401),
    ] {
        let options = Options {
            client_cert_header,
            trusted_proxies: vec![proxies.parse().unwrap()],
            ..loopback()
        };
        let world = World::of(options).await;
        world.secret("ca", &[("ca.crt", &authority.pem)]).await;
        world.serve("mutual", webhook(&[])).await;
        assert_eq!(
            world.post(PATH, &header, BODY).await.status,
            status,
            "{proxies}"
        );
        assert_eq!(world.post(PATH, &[], BODY).await.status, 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_certificate_of_a_proxy_is_not_that_of_its_clients() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = certificate(dir.path());
    let options = Options {
        trusted_proxies: vec!["127.0.0.0/8".parse().unwrap()],
        ..options(dir.path())
    };
    let world = World::of(options).await;
    let authority = Authority::new();
    world.secret("ca", &[("ca.crt", &authority.pem)]).await;
    world.serve("mutual", webhook(&[])).await;
    let identity = authority.identity("proxy.example.test");
    let forwarded = [("X-Forwarded-For", "192.0.2.7")];
    let sends = async |headers: &[_]| send(&world, &trusted, Some(&identity), PATH, headers).await;
    assert_eq!(sends(&forwarded).await, 401);
    assert_eq!(sends(&[]).await, 202, "a sender in a network of proxies");
}
