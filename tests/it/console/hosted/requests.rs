//! Tests what becomes of the headers of a request to a hosted console.

use serde_json::{Value, json};

use super::{login::URL, start};
use crate::common::assert_contains;

const SEARCH: &str = "POST /api/namespaces/shop/events/search";

#[tokio::test]
async fn no_header_is_passed_on_and_no_token_cookie_or_search_text_is_logged() {
    let (hosted, issuer, api) = start(json!({ "logFilter": "debug" })).await;
    let token = issuer.token("ann@example.com", &["sre", "helpdesk", "system:masters"]);
    let foreign = issuer.token_with(json!({ "aud": "other" }));
    for token in [&token, &foreign] {
        let bearer = format!("Bearer {token}");
        let headers = [
            ("authorization", bearer.as_str()),
            ("origin", URL),
            ("zen-console", "1"),
            ("content-type", "application/json"),
            ("cookie", "login=private-cookie"),
            ("impersonate-user", "private-user"),
            ("impersonate-group", "private-group"),
            ("impersonate-extra-zen.watcher.io%2fperson", "private-name"),
            ("x-anything", "private-header"),
        ];
        hosted
            .send("GET /api/problems", &headers, &Value::Null)
            .await;
        let search = json!({ "filter": { "contains": "private-text" } });
        hosted.send(SEARCH, &headers, &search).await;
    }

    let (own, in_her_name): (Vec<_>, Vec<_>) = api
        .requests_for_people()
        .into_iter()
        .partition(|it| !it.headers().contains_key("impersonate-user"));
    assert!(own.iter().all(|it| it.uri().path() == "/api/v1/namespaces"));
    assert!(!in_her_name.is_empty());
    for request in &in_her_name {
        let values = |name: &str| Vec::from_iter(request.headers().get_all(name));
        assert_eq!(values("impersonate-user"), ["zen-fabric:ui"]);
        let groups = ["zen-fabric:ui:oncall", "zen-fabric:ui:support"];
        assert_eq!(values("impersonate-group"), groups);
        let person = values("impersonate-extra-zen.watcher.io%2fperson");
        assert_eq!(person, ["ann@example.com"]);
    }
    let log = hosted.process.output();
    assert_contains(&log, "wrong_audience");
    for seen in [format!("{:?}", api.server.requests()), log] {
        let parts = token.split('.').chain(foreign.split('.'));
        for secret in parts.chain(["private-"]) {
            assert!(!seen.contains(secret), "{secret}: {seen}");
        }
    }
}

#[tokio::test]
async fn a_post_needs_the_consoles_own_origin_and_there_is_no_cors() {
    let (hosted, issuer, api) = start(json!({})).await;
    let bearer = format!("Bearer {}", issuer.token("ann@example.com", &["sre"]));
    let send = async |line: &str, more: &[(&str, &str)]| {
        let mut headers = vec![("authorization", bearer.as_str())];
        headers.extend(more);
        let answer = hosted.send(line, &headers, &json!({})).await;
        let mut names = answer.headers.iter().map(|(name, _)| name);
        assert!(!names.any(|it| it.starts_with("access-control-")), "{line}");
        answer
    };
    let (json, marker) = (("content-type", "application/json"), ("zen-console", "1"));
    for origin in [
        "null",
        "http://zen.example.com",
        "https://zen.example.com:8443",
        "https://zen.example.com.example.org",
        "https://wiki.example.com",
    ] {
        let answer = send(SEARCH, &[json, marker, ("origin", origin)]).await;
        assert_eq!(answer.status, 403, "{origin}");
        assert_contains(&answer.text(), "the console's own page");
    }
    assert_eq!(send(SEARCH, &[json, marker]).await.status, 403);
    let preflight = [("origin", "https://wiki.example.com")];
    assert_eq!(send("OPTIONS /api/me", &preflight).await.status, 405);
    assert!(api.requests_for_people().is_empty());

    let (own, form) = (("origin", URL), ("content-type", "text/plain"));
    let decision = "POST /api/namespaces/shop/remediations/door/decision";
    assert_contains(&send(decision, &[own, json]).await.text(), "Zen-Console");
    assert_eq!(send(decision, &[own, marker, form]).await.status, 415);
    let complete = send(decision, &[own, marker, json]).await;
    assert_contains(&complete.text(), "missing field");
}
