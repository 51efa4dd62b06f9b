//! Tests webhook senders that identify themselves by a client certificate: for each endpoint, over TLS, and behind
//! a proxy that ends TLS.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use gateway::Options;
use serde_json::{Value, json};

use super::{
    tls::{Identity, Tls},
    world::{BODY, GITHUB, SECRET, World, exchange, loopback, request, sign},
};
use crate::common::{eventually, tls::ClientCa};

const PATH: &str = "/hooks/team/mutual";

/// Sends a webhook request over a new TLS connection, and returns the status of the answer.
async fn send(
    world: &World,
    tls: &Tls,
    identity: Option<&Identity>,
    path: &str,
    headers: &[(&str, &str)],
) -> u16 {
    let mut stream = tls.connect(world, identity).await.unwrap();
    let request = request("POST", path, headers, BODY);
    exchange(&mut stream, &request).await.status
}

fn webhook(names: &[&str]) -> Value {
    json!({ "auth": [{ "mtls": { "ca": { "secretRef": { "name": "ca" } }, "dnsNames": names } }] })
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_opens_only_its_endpoint() {
    let tls = Tls::new();
    let world = World::with_options(tls.options()).await;
    let authority = ClientCa::new();
    world.secret("ca", &[("ca.crt", &authority.pem)]).await;
    world.github().await;
    world.serve("mutual", webhook(&["a.example.test"])).await;
    let sends = async |identity: Option<&Identity>| send(&world, &tls, identity, PATH, &[]).await;
    let identity = authority.issue("a.example.test");
    assert_eq!(sends(Some(&identity)).await, 202);
    assert_eq!(sends(None).await, 401);
    let other_name = authority.issue("b.example.test");
    assert_eq!(sends(Some(&other_name)).await, 401);
    let next_authority = ClientCa::new();
    let foreign = next_authority.issue("a.example.test");
    assert_eq!(sends(Some(&foreign)).await, 401);

    // Nobody else needs a certificate, and one opens nothing else.
    let signature = sign(SECRET, BODY);
    let signed = [("X-Hub-Signature-256", signature.as_str())];
    assert_eq!(send(&world, &tls, None, GITHUB, &signed).await, 202);
    let other = send(&world, &tls, Some(&identity), GITHUB, &[]).await;
    assert_eq!(other, 401);

    // A gateway caches accepted certificates. The cache must not outlive their authority.
    world.secret("ca", &[("ca.crt", &next_authority.pem)]).await;
    let is_rejected = async || sends(Some(&identity)).await == 401;
    eventually("the old authority is gone", is_rejected).await;
    assert_eq!(sends(Some(&foreign)).await, 202);
}

#[tokio::test(flavor = "multi_thread")]
async fn header_counts_only_from_proxy() {
    let authority = ClientCa::new();
    let (certificate, _) = authority.issue("a.example.test");
    let value = format!(":{}:", STANDARD.encode(certificate.der()));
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
        let world = World::with_options(options).await;
        world.secret("ca", &[("ca.crt", &authority.pem)]).await;
        world.serve("mutual", webhook(&[])).await;
        let answer = world.post(PATH, &header, BODY).await;
        assert_eq!(answer.status, status, "{proxies}");
        assert_eq!(world.post(PATH, &[], BODY).await.status, 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_certificate_is_not_the_clients() {
    let tls = Tls::new();
    let options = Options {
        trusted_proxies: vec!["127.0.0.0/8".parse().unwrap()],
        ..tls.options()
    };
    let world = World::with_options(options).await;
    let authority = ClientCa::new();
    world.secret("ca", &[("ca.crt", &authority.pem)]).await;
    world.serve("mutual", webhook(&[])).await;
    let identity = authority.issue("proxy.example.test");
    let forwarded = [("X-Forwarded-For", "192.0.2.7")];
    let sends = async |headers: &[_]| send(&world, &tls, Some(&identity), PATH, headers).await;
    assert_eq!(sends(&forwarded).await, 401);
    assert_eq!(sends(&[]).await, 202, "a sender in a network of proxies");
}
