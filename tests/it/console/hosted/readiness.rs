//! Tests when a hosted console serves: with keys and its admission policy, and until it has stopped.

use std::fs;

use axum::response::Redirect;
use serde_json::{Value, json};

use super::{
    Api, binding,
    limits::OpenRequest,
    login::{Hosted, Issuer, settings},
    start,
};
use crate::{command::zen_fabric, common::assert_contains};

async fn assert_serves_nothing(hosted: &Hosted, token: &str, reason: &str) {
    for path in ["/", "/api/me"] {
        let answer = hosted.get(token, path).await;
        assert_eq!(answer.status, 503, "{path}");
        assert_contains(&answer.text(), reason);
    }
    let health = hosted.send("GET /healthz", &[], &Value::Null).await;
    assert_eq!(health.status, 503);
}

#[tokio::test]
async fn keys_come_only_from_their_url_without_redirects_and_without_them_the_pod_is_not_ready() {
    let (issuer, api) = (Issuer::start(), Api::start());
    issuer.server.answer_with(|_| Redirect::temporary("/moved"));
    let hosted = Hosted::spawn(&api.kubeconfig(), settings(&issuer, json!({})));
    hosted.wait_for_readiness("no redirect is followed").await;
    hosted.process.line_with("keysUrl gives no keys").await;
    let token = issuer.token("ann@example.com", &["sre"]);
    assert_serves_nothing(&hosted, &token, "no keys").await;
    let metrics = hosted.admin("/metrics").await;
    assert_contains(&metrics, r#"zen_fabric_ready{gate="keys"} 0"#);

    issuer.serve_keys();
    hosted.wait_for_readiness("ok").await;
    assert_eq!(hosted.get(&token, "/api/me").await.status, 200);
    let requests = issuer.server.requests();
    assert!(requests.iter().all(|it| it.uri().path() == "/keys"));
}

#[tokio::test]
async fn keys_need_https_with_a_trusted_certificate() {
    let (issuer, api) = (Issuer::start(), Api::start());
    let plain = format!("http://{}/keys", issuer.server.address);
    let plain = settings(&issuer, json!({ "login": { "keysUrl": plain } }));
    let file = api.dir.path().join("settings.yaml");
    fs::write(&file, plain.to_string()).unwrap();
    let (file, kubeconfig) = (file.display(), api.kubeconfig());
    let line = format!("ui --hosted={file} --kubeconfig={}", kubeconfig.display());
    let refused = zen_fabric(&line).await;
    refused.fails(2, "login.keysUrl must be the https://");

    let untrusted = settings(&issuer, json!({ "login": { "caFile": "" } }));
    let hosted = Hosted::spawn(&kubeconfig, untrusted);
    hosted.wait_for_readiness("certificate").await;
    assert!(issuer.server.requests().is_empty());
}

#[tokio::test]
async fn without_its_admission_policy_the_console_serves_nothing() {
    let (hosted, issuer, api) = start(json!({})).await;
    let token = issuer.token("ann@example.com", &["sre"]);
    let only_warns = binding(json!({ "spec": { "validationActions": ["Warn"] } }));
    let too_new = binding(json!({ "metadata": { "creationTimestamp": "2999-01-01T00:00:00Z" } }));
    for (binding, reason) in [
        (None, "or its binding is missing"),
        (Some(only_warns), "no binding that denies"),
        (Some(too_new), "may not apply it yet"),
    ] {
        api.set_binding(binding);
        hosted.wait_for_readiness(reason).await;
        assert_serves_nothing(&hosted, &token, reason).await;
    }
    assert!(api.requests_for_people().is_empty());
    api.set_binding(Some(binding(json!({}))));
    hosted.wait_for_readiness("ok").await;
    assert_eq!(hosted.get(&token, "/api/me").await.status, 200);
}

#[tokio::test]
async fn after_sigterm_an_open_request_is_answered() {
    let (mut hosted, issuer, _api) = start(json!({ "shutdownDelaySeconds": 0 })).await;
    let token = issuer.token("ann@example.com", &["sre"]);
    let open = OpenRequest::begin(&hosted, &token).await;
    hosted.process.child.terminate().unwrap();
    hosted.process.line_with("draining").await;
    assert!(open.finish().await.starts_with("HTTP/1.1 "));
    assert!(hosted.process.ended().await.success());
}
