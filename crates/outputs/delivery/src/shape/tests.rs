mod fidelity;

use serde_json::{Value as Json, json};

use super::*;
use base::{IngestorUid, Millis, Origin, PayloadDigest, SpecDigest};

fn shape(mut spec: Json) -> Result<Shape, InvalidField> {
    if spec.get("url").is_none() {
        spec["url"] = json!("https://a.test/v1/?team=shop");
    }
    Shape::new(&serde_json::from_value(spec).unwrap())
}

fn copy(body: &Json) -> Event {
    let headers = [
        ("content-type", "application/json; charset=utf-8"),
        ("x_team", "the sender's"),
        ("x-event", "push"),
        ("webhook-id", "id-1"),
        ("zen-ingestor", "shop/hook"),
        ("zen-query", "order=a%26b"),
    ];
    Event {
        ingestor: IngestorUid("uid/billing".into()),
        spec: SpecDigest([0; 32]),
        event_id: "1".into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: Millis(0),
        origin: Origin::Request,
        traceparent: None,
        headers: headers.into_iter().collect(),
        query: "".into(),
        body: body.to_string().into(),
    }
}

fn request(spec: Json, body: Json) -> Result<Request<Bytes>, String> {
    let secrets = [HeaderValue::from_static("s3cret")];
    shape(spec).unwrap().request(&copy(&body), &secrets)
}

fn header_lines(request: &Request<Bytes>) -> Vec<String> {
    let headers = request.headers().iter();
    headers
        .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
        .collect()
}

#[test]
fn without_fields_the_request_is_the_senders() {
    let request = request(json!({}), json!({ "a": 1 })).unwrap();
    assert_eq!(request.method(), "POST");
    assert_eq!(request.uri(), "https://a.test/v1/?team=shop");
    assert_eq!(request.headers().len(), 6);
    assert_eq!(request.body(), r#"{"a":1}"#);
}

#[test]
fn path_and_query_are_appended_and_encoded() {
    for (url, shaped) in [
        (
            "https://a.test/v1/?team=shop",
            "https://a.test/v1/hook/7/%C3%A4%20%3F%23%40?team=shop&order=a%26b",
        ),
        (
            "https://a.test",
            "https://a.test/hook/7/%C3%A4%20%3F%23%40?order=a%26b",
        ),
    ] {
        let spec = json!({ "url": url, "path": "[source, body.n, body.name]", "query": "query" });
        let request = request(spec, json!({ "n": 7, "name": "ä ?#@" })).unwrap();
        assert_eq!(request.uri(), shaped);
    }
    for (query, shaped) in [("queryValues", "order=a%26b"), ("{'a': [1, 2]}", "a=1&a=2")] {
        let request = request(json!({ "query": query }), json!({})).unwrap();
        assert_eq!(request.uri().query(), Some(&*format!("team=shop&{shaped}")));
    }
    let nothing = json!({ "path": "[]", "query": "{'a': body.?a}" });
    assert_eq!(
        request(nothing, json!({})).unwrap().uri(),
        "https://a.test/v1/?team=shop"
    );
}

#[test]
fn a_senders_text_can_not_leave_the_url() {
    let long = "ä".repeat(400);
    for segment in ["", ".", "..", "..;x", "a/b", "a\\b", "%2e", "a\nb", &long] {
        let error = request(json!({ "path": "[body.a]" }), json!({ "a": segment })).unwrap_err();
        assert!(error.starts_with("spec.http.path"), "{segment}: {error}");
    }
    for segment in [json!(null), json!(1.5), json!(["a"])] {
        let error = request(json!({ "path": "[body.a]" }), json!({ "a": segment })).unwrap_err();
        assert!(error.contains("not a string or an integer"), "{error}");
    }
    for name in ["team", "TEAM", "team[]"] {
        let error = request(json!({ "query": "body" }), json!({ name: "other" })).unwrap_err();
        assert!(error.contains("spec.http.url has"), "{error}");
    }
}

#[test]
fn headers_replace_and_remove_the_senders() {
    let headers = json!([
        { "name": "X-Team", "value": "shop" },
        { "name": "x-key", "secretRef": { "name": "key" } },
        { "name": "x-type", "expression": "body.type" },
        { "name": "x-event", "expression": "null" },
    ]);
    let shaped = request(json!({ "headers": headers }), json!({ "type": 5 })).unwrap();
    assert_eq!(
        header_lines(&shaped)[4..],
        ["x-team: shop", "x-key: s3cret", "x-type: 5"]
    );
    for value in ["a\r\nx-admin: 1", &"a".repeat(4_097)] {
        let error = request(json!({ "headers": headers }), json!({ "type": value })).unwrap_err();
        assert!(
            error.starts_with("spec.http.headers[2].expression failed"),
            "{error}"
        );
    }
}

#[test]
fn another_body_has_none_of_the_senders_headers() {
    let headers = json!([{ "name": "x-kind", "expression": "headers['x-event']" }]);
    let spec = json!({ "body": "{'id': body.id}", "headers": headers });
    let shaped = request(spec, json!({ "id": 1, "card": "4242" })).unwrap();
    assert_eq!(shaped.body(), r#"{"id":1}"#);
    assert_eq!(
        header_lines(&shaped),
        [
            "webhook-id: id-1",
            "zen-ingestor: shop/hook",
            "content-type: application/json",
            "x-kind: push"
        ]
    );
}

#[test]
fn work_and_sizes_are_limited() {
    let text = |bytes| json!({ "text": "a".repeat(bytes) });
    let error = |body: &str, event| request(json!({ "body": body }), event).unwrap_err();
    assert!(error("[body.text, body.text]", text(70_000)).contains("select less"));
    assert!(error("body.text", text(1 << 20)).contains("read at most 1048576"));
    assert!(
        error("body.map(a, body.map(b, a))", json!(vec![0; 400]))
            .contains("than 100000 operations")
    );
    assert!(error("1 + size(body)", json!(vec![0; 200_001])).contains("read at most 200000"));
    assert!(request(json!({ "body": "body" }), text(1_000_000)).is_ok());
    assert!(request(json!({ "path": "[headers['x-event']]" }), text(2 << 20)).is_ok());
}

#[test]
fn a_field_that_can_not_work_is_named() {
    let named = |names: &[&str]| {
        let headers: Vec<_> = names
            .iter()
            .map(|name| json!({ "name": name, "value": "" }))
            .collect();
        json!({ "headers": headers, "sign": { "github": { "secretRef": { "name": "key" } } } })
    };
    let oauth2 = json!({ "url": "https://id.test/", "secretRef": { "name": "client" } });
    let api_key =
        json!({ "apiKey": { "header": "Authorization", "secretRef": { "name": "key" } } });
    for (spec, field, why) in [
        (json!({ "path": "['a'" }), "path", "column"),
        (
            json!({ "body": "headers['X-Event']" }),
            "body",
            "lower case",
        ),
        (named(&["Host"]), "headers[0].name", "gateways and proxies"),
        (
            named(&["x_forwarded_for"]),
            "headers[0].name",
            "gateways and proxies",
        ),
        (named(&["x-a", "X_A"]), "headers[1].name", "twice"),
        (
            named(&["x-hub-signature-256"]),
            "headers[0].name",
            "set by sign",
        ),
        (
            json!({ "headers": [{ "name": "a", "value": "\n" }] }),
            "headers[0].value",
            "control",
        ),
        (
            json!({ "oauth2": oauth2, "sign": api_key }),
            "oauth2",
            "as sign does",
        ),
    ] {
        let invalid = shape(spec).unwrap_err();
        assert_eq!(invalid.field, format!("spec.http.{field}"));
        assert!(invalid.why.contains(why), "{invalid:?}");
    }
}

fn message(fields: Json, body: Json) -> Result<Message, String> {
    let mut spec = json!({ "servers": ["nats:4222"], "subject": "hooks" });
    spec.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let shape = MessageShape::for_nats(&serde_json::from_value(spec).unwrap());
    let shape = shape.map_err(|it| format!("{}: {}", it.field, it.why))?;
    shape.message(copy(&body), &[])
}

#[test]
fn a_senders_text_is_one_literal_token_of_a_subject() {
    let suffix = |token: Json| {
        let message = message(json!({ "tokens": "['eu', body.a]" }), json!({ "a": token }));
        message.map(|it| it.subject_suffix)
    };
    assert_eq!(suffix(json!("Zoë-$1")).unwrap(), ".eu.Zoë-$1");
    assert_eq!(suffix(json!(7)).unwrap(), ".eu.7");
    for bad in [
        "",
        "a.b",
        "*",
        ">",
        "a b",
        "a\r\nPUB x 0",
        "\u{a0}",
        &"x".repeat(1_024),
    ] {
        let why = suffix(json!(bad)).unwrap_err();
        assert!(
            why.starts_with("spec.nats.tokens failed: "),
            "{bad:?}: {why}"
        );
    }
    assert!(suffix(json!(null)).is_err());
}

#[test]
fn a_messages_own_headers_replace_the_senders_but_none_of_the_broker() {
    let headers = |name: &str| json!({ "headers": [{ "name": name, "value": "shop" }] });
    let copy = message(headers("X-Team"), json!({})).unwrap().copy;
    assert_eq!(forward::header(&copy, "x-team"), Some("shop"));
    assert_eq!(forward::header(&copy, "x_team"), None);
    for name in ["Nats-Msg-Id", "Nats-Rollup", "webhook-id", "zen-key"] {
        let why = message(headers(name), json!({})).unwrap_err();
        assert!(why.starts_with("spec.nats.headers[0].name: "), "{why}");
    }
}

#[test]
fn an_authors_constants_are_not_bound_by_the_guards_against_senders() {
    let event = || json!({ "id": 7, "empty": "", "parts": ["a", "b"], "filter[shop]": 2 });
    for (path, shaped) in [
        ("[body.id]", "/v1/7"),
        ("[body.id, '']", "/v1/7/"),
        ("['/x/y/'] + body.parts + ['']", "/v1/x/y/a/b/"),
        (
            "body.id > 0 ? ['a%2Fb', 'c?/'] : ['d', '']",
            "/v1/a%2Fb/c%3F/",
        ),
    ] {
        assert_eq!(
            request(json!({ "path": path }), event())
                .unwrap()
                .uri()
                .path(),
            shaped
        );
    }
    for path in [
        "['a', body.empty]",
        "['a'] + [body.empty] + ['b']",
        "[?body.?none, 'a', body.empty]",
        "body.id > 0 ? [body.empty] : ['']",
    ] {
        let error = request(json!({ "path": path }), event()).unwrap_err();
        assert!(
            error.contains("only in a string literal"),
            "{path}: {error}"
        );
    }
    let with_query = |query| {
        request(
            json!({ "url": "https://a.test/?filter%5Bshop%5D=1", "query": query }),
            event(),
        )
    };
    let both = with_query("{'filter[order]': body.id}").unwrap();
    assert_eq!(
        both.uri().query(),
        Some("filter%5Bshop%5D=1&filter%5Border%5D=7")
    );
    assert!(
        with_query("body")
            .unwrap_err()
            .contains("has \"filter[shop]\"")
    );
    let dotted = message(json!({ "tokens": "['eu.west', body.id]" }), event());
    assert_eq!(dotted.unwrap().subject_suffix, ".eu.west.7");
}

#[test]
fn an_author_may_describe_the_request_but_not_its_caller() {
    let may_set = |name| shape(json!({ "headers": [{ "name": name, "value": "a" }] })).is_ok();
    for name in [
        "X-Forwarded-Proto",
        "prefer",
        "x-http-method-override",
        "CF-Access-Client-Id",
    ] {
        assert!(may_set(name), "{name}");
    }
    for name in [
        "x-forwarded-user",
        "content-length",
        "l5d-dst-override",
        "zen-hops",
    ] {
        assert!(!may_set(name), "{name}");
    }
}

#[test]
fn a_body_fits_its_declared_type_or_has_a_warning() {
    let form = "application/x-www-form-urlencoded";
    for (content_type, body, sent, warns) in [
        (
            form,
            Some("{'To': body.a, 'n': [1, 2], 'x': null}"),
            "To=%2B%C3%A4&n=1&n=2",
            false,
        ),
        (form, Some("{'a': {'b': 1}}"), r#"{"a":{"b":1}}"#, true),
        (form, None, r#"{"a":"+ä"}"#, true),
        ("text/plain", Some("body.a"), "+ä", false),
        ("text/plain; charset=latin1", Some("body.a"), "+ä", true),
        ("application/octet-stream", Some("b'ab'"), "ab", false),
        ("application/xml", Some("[1]"), "[1]", true),
        ("application/x-amz-json-1.1", Some("[1]"), "[1]", false),
        ("application/vnd.api+json", Some("body.a"), "\"+ä\"", false),
    ] {
        let spec =
            json!({ "body": body, "headers": [{ "name": "Content-Type", "value": content_type }] });
        let shaped = request(spec, json!({ "a": "+ä" })).unwrap();
        assert_eq!(shaped.body(), sent);
        assert_eq!(
            shaped.extensions().get::<Warning>().is_some(),
            warns,
            "{content_type} {body:?}"
        );
    }
}
