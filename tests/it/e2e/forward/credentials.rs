//! Tests `oauth2` and `tls` of a Destination.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::Json;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rustls::{
    RootCertStore, ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::WebPkiClientVerifier,
};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::common::{
    tls::ClientCa,
    web::{dripping, late},
};

const CLIENT_SECRET: &str = "Zq8/the+client:s3cret";

/// Starts a token endpoint whose tokens are numbered from 0.
pub(super) async fn token_endpoint() -> Recorder {
    let count = AtomicUsize::new(0);
    recorder(move |_| {
        let token = format!("Kx7v-t0ken-{}", count.fetch_add(1, Relaxed));
        Json(json!({ "access_token": token, "token_type": "bearer", "expires_in": 3_600 }))
    })
}

impl Shop {
    async fn oauth2(&self, url: &str) -> Value {
        self.secret(
            "client",
            json!({ "client-id": "shop", "client-secret": CLIENT_SECRET }),
        )
        .await;
        json!({ "url": url, "secretRef": { "name": "client" }, "scope": "read write", "audience": "billing" })
    }
}

fn tls_recorder<R: IntoResponse>(
    tls: TlsAcceptor,
    answer: impl Fn(&Request<Bytes>) -> R + Send + 'static,
) -> Recorder {
    Recorder::start(Some(tls), answer).unwrap()
}

#[tokio::test]
async fn one_token_serves_until_it_is_refused_and_is_never_shown() {
    let (shop, tokens) = (Shop::start(1).await, token_endpoint().await);
    let service = recorder(|request| {
        let headers = request.headers();
        let is_revoked =
            request.body() == "[50]" && headers["authorization"] == "Bearer Kx7v-t0ken-0";
        let echo = format!(
            "{:?} {:?} {CLIENT_SECRET}",
            headers["authorization"], headers["x-key"]
        );
        (
            if is_revoked {
                StatusCode::UNAUTHORIZED
            } else {
                StatusCode::OK
            },
            echo,
        )
    });
    shop.secret("key", json!({ "value": "Jw4m-api-key" })).await;
    let headers = json!([{ "name": "x-key", "secretRef": { "name": "key" } }]);
    let oauth2 = shop.oauth2(&tokens.url).await;
    shop.destination(
        "billing",
        json!({ "url": service.url, "oauth2": oauth2, "headers": headers }),
    )
    .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for number in 0..50 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    shop.until_entry("billing", |entry| entry.sent == 50).await;
    let [asked] = &tokens.requests()[..] else {
        panic!("not one request for a token");
    };
    assert_eq!(
        asked.body(),
        "grant_type=client_credentials&scope=read+write&audience=billing"
    );
    let login = STANDARD.encode("shop:Zq8%2Fthe%2Bclient%3As3cret");
    assert_eq!(asked.headers()["authorization"], format!("Basic {login}"));

    shop.post("", &[], "[50]").await;
    shop.until_entry("billing", |entry| entry.sent == 51).await;
    assert_eq!(tokens.requests().len(), 2);

    let echo = recorder(|request| {
        let headers = request.headers();
        let echo = format!(
            "{:?} {:?} {CLIENT_SECRET}",
            headers["authorization"], headers["x-key"]
        );
        (StatusCode::FORBIDDEN, echo)
    });
    let patch = json!({ "spec": { "http": { "url": echo.url } } });
    shop.api::<Destination>()
        .await
        .merge_patch("billing", patch)
        .await;
    let to = Some(echo.address.to_string());
    shop.until_entry("billing", |entry| entry.to == to).await;
    shop.post("", &[], "{}").await;
    assert_eq!(
        shop.until_reason("billing", "ReceiverFails").await,
        "403 Forbidden"
    );
    assert_eq!(
        shop.last_refusal("billing").await["response"],
        r#""…" "…" …"#
    );
    assert!(
        !["Kx7v", "Jw4m", "Zq8"]
            .iter()
            .any(|part| shop.dev.output().contains(part))
    );
}

#[tokio::test]
async fn events_wait_without_a_token() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let error = json!({ "error": "invalid_client", "error_description": CLIENT_SECRET });
    let refusing = recorder(move |_| (StatusCode::UNAUTHORIZED, Json(error.clone())));
    let oauth2 = shop.oauth2(&refusing.url).await;
    shop.destination("billing", json!({ "url": service.url, "oauth2": oauth2 }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "{}").await;
    assert_contains(
        &shop.until_reason("billing", "TokenRefused").await,
        "answers 401 Unauthorized, invalid_client; check",
    );
    assert_eq!(service.connections(), 0);

    let tokens = token_endpoint().await;
    let patch = json!({ "spec": { "http": { "oauth2": { "url": tokens.url } } } });
    shop.api::<Destination>()
        .await
        .merge_patch("billing", patch)
        .await;
    assert_eq!(
        service.request(0).await.headers()["authorization"],
        "Bearer Kx7v-t0ken-0"
    );
}

#[tokio::test]
async fn a_slow_token_is_awaited_and_an_endless_one_is_explained() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let megabyte: &'static str = " ".repeat(1 << 20).leak();
    let tokens = recorder(move |_| dripping(std::iter::repeat(megabyte)));
    let oauth2 = shop.oauth2(&tokens.url).await;
    shop.destination("billing", json!({ "url": service.url, "oauth2": oauth2 }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "{}").await;
    assert_contains(
        &shop.until_reason("billing", "TokenRefused").await,
        "answers 200 OK, but its body breaks off, stalls, or has more than 65536 bytes",
    );
    tokens.answer_with(|_| late(r#"{"access_token":"slow"}"#));
    let request = service.request(0).await;
    assert_eq!(request.headers()["authorization"], "Bearer slow");
}

/// Returns the TLS side of a service with a certificate of `ca`, which demands one of the same authority.
fn mutual_tls(ca: &ClientCa) -> TlsAcceptor {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_slice(ca.pem.as_bytes()).unwrap())
        .unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
    let (certificate, key) = ca.issue("127.0.0.1");
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_client_cert_verifier(clients.build().unwrap())
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        );
    Arc::new(config.unwrap()).into()
}

#[tokio::test]
async fn tls_names_the_authority_and_the_client_and_each_fault_says_what_to_write() {
    let (shop, ca, plain) = (Shop::start(1).await, ClientCa::new(), accepting_recorder());
    let service = tls_recorder(mutual_tls(&ca), |_| StatusCode::OK);
    let (certificate, key) = ca.issue("gateway");
    let values =
        json!({ "ca.crt": ca.pem, "tls.crt": certificate.pem(), "tls.key": key.serialize_pem() });
    shop.secret("tls", values).await;
    shop.secret("broken", json!({ "ca.crt": "no certificate" }))
        .await;
    let trusting = |name: &str| json!({ "ca": { "secretRef": { "name": name } } });
    let mut whole = trusting("tls");
    whole["clientSecretRef"] = json!({ "name": "tls" });
    let (url, by_name) = (&service.url, service.url.replace("127.0.0.1", "localhost"));
    let cases = [
        ("whole", json!({ "url": url, "tls": whole }), ""),
        (
            "untrusted",
            json!({ "url": url }),
            "name it in spec.http.tls.ca",
        ),
        (
            "other-name",
            json!({ "url": by_name, "tls": whole }),
            "subjectAltName",
        ),
        (
            "broken",
            json!({ "url": url, "tls": trusting("broken") }),
            "ca.crt: it is not a PEM",
        ),
        (
            "plain",
            json!({ "url": format!("https://{}", plain.address) }),
            "doesn't speak TLS",
        ),
        (
            "anonymous",
            json!({ "url": url, "tls": trusting("tls") }),
            "tls.clientSecretRef",
        ),
    ];
    for (name, http, _) in &cases {
        shop.destination(name, http.clone()).await;
    }
    shop.ingestor(
        cases
            .iter()
            .map(|(name, ..)| json!({ "name": name }))
            .collect(),
    )
    .await;
    shop.post("", &[], "{}").await;
    shop.until_entry("whole", |entry| entry.sent == 1).await;
    for (name, _, advice) in &cases[1..] {
        shop.until_entry(name, |entry| {
            entry.message.as_ref().is_some_and(|it| it.contains(advice))
        })
        .await;
    }
    assert_eq!(service.requests().len(), 1);
}

#[tokio::test]
async fn a_token_endpoint_may_have_its_own_ca_and_its_own_form_of_login() {
    let (shop, ca, service) = (Shop::start(1).await, ClientCa::new(), accepting_recorder());
    let unencoded = format!("Basic {}", STANDARD.encode(format!("shop:{CLIENT_SECRET}")));
    let tokens = tls_recorder(mutual_tls(&ca), move |request| {
        if request
            .headers()
            .get("authorization")
            .is_some_and(|it| *it == unencoded)
        {
            // A lifetime of zero makes the gateway ask once more.
            (
                StatusCode::OK,
                Json(json!({ "access_token": "t0ken", "expires_in": 0 })),
            )
        } else {
            (
                StatusCode::BAD_REQUEST,
                Json(json!({ "error": "invalid_client" })),
            )
        }
    });
    let (certificate, key) = ca.issue("gateway");
    let values =
        json!({ "ca.crt": ca.pem, "tls.crt": certificate.pem(), "tls.key": key.serialize_pem() });
    shop.secret("tls", values).await;
    let mut oauth2 = shop.oauth2(&tokens.url).await;
    shop.destination("untrusted", json!({ "url": service.url, "oauth2": oauth2 }))
        .await;
    oauth2["tls"] =
        json!({ "ca": { "secretRef": { "name": "tls" } }, "clientSecretRef": { "name": "tls" } });
    shop.destination("billing", json!({ "url": service.url, "oauth2": oauth2 }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }, { "name": "untrusted" }]))
        .await;
    shop.post("", &[], "{}").await;

    assert_eq!(
        service.request(0).await.headers()["authorization"],
        "Bearer t0ken"
    );
    let [_encoded, in_body, _unencoded, _remembered] = &tokens.requests()[..] else {
        panic!("not four requests for a token");
    };
    assert!(
        in_body
            .body()
            .ends_with(b"&client_id=shop&client_secret=Zq8%2Fthe%2Bclient%3As3cret")
    );
    assert!(!in_body.headers().contains_key("authorization"));
    assert_contains(
        &shop.until_reason("untrusted", "TokenRefused").await,
        "spec.http.oauth2.tls",
    );
}
