//! Tests whom a hosted console believes.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use signatures::Signer;

use super::{
    login::{Issuer, claims, unix_seconds},
    start,
};
use crate::common::assert_contains;

#[tokio::test]
async fn everything_but_healthz_needs_a_token_with_the_right_signature_issuer_audience_and_time() {
    let (hosted, issuer, api) = start(json!({})).await;
    assert_eq!(
        hosted.send("GET /healthz", &[], &Value::Null).await.status,
        200
    );
    let plain = [
        ("x-forwarded-email", "ann@example.com"),
        ("x-forwarded-user", "ann@example.com"),
        ("x-forwarded-groups", "sre"),
        ("x-auth-request-email", "ann@example.com"),
    ];
    for line in [
        "GET /",
        "GET /web/page.js",
        "GET /n/shop/remediations/door",
        "GET /api/me",
        "GET /metrics",
        "GET /healthz/../api/me",
        "POST /api/namespaces/shop/events/search",
    ] {
        let answer = hosted.send(line, &plain, &Value::Null).await;
        assert_eq!(answer.status, 401, "{line}");
        assert_contains(&answer.text(), "no token in the header Authorization");
        assert_eq!(answer.header("cache-control"), Some("no-store"), "{line}");
    }

    let signed_by = |signer: Signer| signer.token(Some("key"), &claims(json!({}))).unwrap();
    let unsigned = [json!({ "alg": "none", "kid": "key" }), claims(json!({}))];
    let unsigned = unsigned.map(|part| URL_SAFE_NO_PAD.encode(part.to_string()) + ".");
    let with_public_key_as_secret = Signer::read(issuer.jwks().as_bytes()).unwrap();
    let (with, now) = (|patch| issuer.token_with(patch), unix_seconds());
    for (token, reason) in [
        (signed_by(Issuer::start().signer()), "signature is wrong"),
        (signed_by(with_public_key_as_secret), "HS256 is never"),
        (unsigned.concat(), "algorithm"),
        ("opaque".to_owned(), "no signed JSON Web Token"),
        (with(json!({ "iss": "https://example.org" })), "issuer"),
        (with(json!({ "aud": "kubernetes" })), "audience"),
        (with(json!({ "exp": now - 60 })), "your login has expired"),
        (with(json!({ "exp": null })), "no time of expiry"),
        (with(json!({ "nbf": now + 3_000 })), "isn't valid yet"),
    ] {
        let answer = hosted.get(&token, "/api/me").await;
        assert_eq!(answer.status, 401, "{reason}");
        assert_contains(answer.json()["detail"].as_str().unwrap(), reason);
    }
    let valid = with(json!({}));
    let bearer = format!("Bearer {valid}");
    let twice = [("authorization", bearer.as_str()); 2];
    assert_eq!(hosted.send("GET /", &twice, &Value::Null).await.status, 401);
    assert!(api.requests_for_people().is_empty());

    let me = hosted.get(&valid, "/api/me").await.json();
    assert_eq!(me["name"], "ann@example.com");
    assert_eq!(me["namespaces"], json!(["shop"]));
    assert_eq!(hosted.get(&valid, "/web/page.js").await.status, 200);
    let counted = r#"zen_fabric_ui_refusals_total{reason="wrong_audience"} 1"#;
    assert_contains(&hosted.admin("/metrics").await, counted);
    assert_contains(&hosted.process.output(), "ui.login.audience");
}

#[tokio::test]
async fn a_person_needs_a_visible_name_a_verified_address_and_a_listed_group() {
    let (hosted, issuer, api) = start(json!({})).await;
    for (patch, reason) in [
        (json!({ "email": null }), "no name"),
        (json!({ "email": "" }), "no name"),
        (json!({ "email": "a".repeat(255) }), "no name"),
        (json!({ "email": "ann @example.com" }), "no name"),
        (json!({ "email": "ann\r\n@example.com" }), "no name"),
        (json!({ "email": "\u{430}nn@example.com" }), "no name"),
        (json!({ "email_verified": false }), "hasn't verified"),
        (json!({ "groups": null }), "in none of the console's groups"),
        (json!({ "groups": ["oncall", "system:masters"] }), "in none"),
    ] {
        let token = issuer.token_with(patch.clone());
        for path in ["/", "/api/me"] {
            let answer = hosted.get(&token, path).await;
            assert_eq!(answer.status, 403, "{patch}");
            assert_contains(&answer.text(), reason);
        }
    }
    assert!(api.requests_for_people().is_empty());
    let longest = issuer.token(&"a".repeat(254), &["sre"]);
    assert_eq!(hosted.get(&longest, "/api/me").await.status, 200);
}

#[tokio::test]
async fn a_proxy_without_groups_sends_its_token_in_its_own_header() {
    let (hosted, issuer, _api) = start(json!({
        "login": { "header": "Cf-Access-Jwt-Assertion", "trustAddresses": true },
        "groups": { "support": { "people": ["*@example.com"] } },
    }))
    .await;
    let token = issuer.token_with(json!({ "groups": null, "email_verified": null }));
    let header = [("cf-access-jwt-assertion", token.as_str())];
    let answer = hosted.send("GET /api/me", &header, &Value::Null).await;
    assert_eq!(answer.json()["name"], "ann@example.com");
    assert_eq!(hosted.get(&token, "/api/me").await.status, 401);
}
