//! Tests the verification of requests: with requests made by the providers' own SDKs, with unusable secrets, and
//! with configurations that contradict themselves.

mod endpoint_info;
mod external_keys;
mod several;
mod table;

use std::{
    collections::{BTreeSet, HashMap},
    fs,
    path::Path,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{HeaderMap, HeaderValue};
use proptest::prelude::*;
use secrecy::SecretSlice;
use serde::Deserialize;
use serde_json::{Value, json};

use super::*;

#[derive(Deserialize)]
struct File {
    scheme: String,
    /// Certificates of the test vectors, by name. Test cases refer to these names.
    #[serde(default)]
    certificates: Value,
    cases: Vec<Case>,
}

impl File {
    fn scheme(&self) -> &str {
        self.scheme.trim_end_matches("-svix")
    }
}

#[derive(Deserialize)]
struct Case {
    id: String,
    expect: String,
    reason: Option<String>,
    #[serde(default)]
    config: serde_json::Map<String, Value>,
    now: i64,
    method: String,
    url: String,
    headers: Vec<(String, String)>,
    body_b64: String,
    #[serde(default)]
    secrets: Vec<String>,
    #[serde(default)]
    keys: Value,
    group: Option<String>,
}

pub(super) fn secret(text: &str) -> SecretBytes {
    Arc::new(SecretSlice::from(text.as_bytes().to_vec()))
}

fn headers(pairs: &[(String, String)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.append(
            HeaderName::from_bytes(name.as_bytes()).unwrap(),
            HeaderValue::from_bytes(value.as_bytes()).unwrap(),
        );
    }
    headers
}

fn auth(scheme: &str, config: &serde_json::Map<String, Value>) -> Auth {
    let mut entry = config.clone();
    if scheme != "none" {
        entry.insert("secretRef".to_owned(), json!({ "name": "s" }));
    }
    serde_json::from_value(json!({ scheme: entry })).unwrap()
}

/// Returns the id by which a repeated delivery is recognised: a signed one, or else the one that the provider sends
/// unsigned.
fn identity(accepted: &Accepted<'_>, headers: &HeaderMap, body: &[u8]) -> Option<String> {
    let signed = accepted.signed_id.as_deref().map(str::to_owned);
    let time = accepted.signed_time.map(|time| format!("{time} {body:?}"));
    let unsigned = accepted.unsigned_id.and_then(|name| headers.get(name));
    let unsigned = unsigned.map(|value| value.to_str().unwrap().to_owned());
    signed.or(time).or(unsigned)
}

/// Returns how a gateway would treat the request of a test case. Among the cases with the same `group`, the first
/// request with an id is accepted. A later one with this id is a duplicate if its body is the same, and otherwise a
/// conflict.
fn case_verdict(
    case: &Case,
    file: &File,
    seen: &mut HashMap<(String, String), Vec<u8>>,
) -> &'static str {
    let secrets: Vec<_> = case.secrets.iter().map(|text| secret(text)).collect();
    let body = STANDARD.decode(&case.body_b64).unwrap();
    let headers = headers(&case.headers);
    let request = Request {
        headers: &headers,
        body: &body,
        now: case.now,
        method: &case.method.parse().unwrap(),
        target: &case.url,
        certificates: &[],
    };
    let scheme = file.scheme();
    let verifier = external_keys::verifier(scheme, case, &file.certificates);
    let own = || Verifier::new(&auth(scheme, &case.config), &secrets);
    let verifier = match verifier.unwrap_or_else(own) {
        Ok(verifier) => verifier,
        Err(AuthError::Configuration(_)) => return "refused_configuration",
        Err(AuthError::Secret { .. }) => return "closed",
    };
    if verifier.wish(&request).is_some() {
        return "accept";
    }
    let security = verifier.security_headers();
    let may_accept = verifier.may_accept(&headers);
    let accepted = match verify(&[verifier], &security, request) {
        Ok(accepted) => accepted,
        Err(why) => return why.label(),
    };
    // A gateway looks at no body of which this says that it is in vain.
    assert!(may_accept, "{}", case.id);
    let identity = identity(&accepted, &headers, &body);
    let Some(key) = case.group.clone().zip(identity) else {
        return "accept";
    };
    match seen.insert(key, body.clone()) {
        None => "accept",
        Some(before) if before == body => "duplicate",
        Some(_) => "conflict",
    }
}

/// Returns whether the verdict is what the test case expects. Only reasons that a sender can see are compared.
fn is_expected(case: &Case, verdict: &str) -> bool {
    match (case.expect.as_str(), case.reason.as_deref()) {
        // A secret that is empty is none: the endpoint is closed.
        ("reject", _) if verdict == "closed" => case.secrets.iter().all(String::is_empty),
        ("reject", Some("tenant_mismatch")) => verdict == "other_tenant",
        ("reject", Some(why @ ("refused_configuration" | "unsupported_version" | "conflict"))) => {
            verdict == why
        }
        ("reject", _) => Rejected::ALL.iter().any(|why| why.label() == verdict),
        (expect, _) => verdict == expect,
    }
}

#[test]
fn sdk_vectors_get_the_same_verdict() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/vectors");
    let (mut wrong, mut tried) = (Vec::new(), BTreeSet::new());
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "json") {
            continue;
        }
        let file: File = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        let mut seen = HashMap::new();
        for case in &file.cases {
            let verdict = case_verdict(case, &file, &mut seen);
            if !is_expected(case, verdict) {
                let (expect, reason) = (&case.expect, &case.reason);
                wrong.push(format!("{}: {expect} {reason:?}: {verdict}", case.id));
            }
        }
        tried.insert(file.scheme().to_owned());
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    let mut signed = SCHEMES
        .iter()
        .filter(|scheme| scheme.about.secret.is_some());
    // A certificate is in no request, so the table has its cases. Those of `publicKey` are in `tests/data/senders`.
    tried.extend(["mtls", "publicKey"].map(str::to_owned));
    assert!(signed.all(|scheme| tried.contains(scheme.about.name)));
}

fn github(secrets: &[&str]) -> Result<Verifier, AuthError> {
    let secrets: Vec<_> = secrets.iter().map(|text| secret(text)).collect();
    Verifier::new(&auth("github", &serde_json::Map::new()), &secrets)
}

fn hmac(config: &Value) -> Result<Verifier, AuthError> {
    let config = config.as_object().unwrap();
    Verifier::new(&auth("hmac", config), &[secret("long enough")])
}

#[test]
fn short_secret_is_invalid() {
    for (secrets, why) in [
        (&[][..], Unfit::Absent),
        (&[""], Unfit::Short(8)),
        (&["short"], Unfit::Short(8)),
        (&["\n\n\n\n\n\n\n\n\n"], Unfit::Short(8)),
    ] {
        let Err(AuthError::Secret { scheme, unfit }) = github(secrets) else {
            panic!("{secrets:?}");
        };
        assert_eq!((scheme, unfit), ("github", why), "{secrets:?}");
    }
    assert!(github(&["", "long enough"]).is_ok());
}

#[test]
fn placeholder_is_no_secret() {
    let unusable = |secrets: &[&str]| github(secrets).unwrap_err().to_string();
    let said = unusable(&["<the webhook's secret>\n"]);
    assert!(said.contains("placeholder"), "{said}");
    // Schemes that take short secrets, too.
    let slack: Auth =
        serde_json::from_value(json!({ "slack": { "secretRef": { "name": "s" } } })).unwrap();
    assert!(Verifier::new(&slack, &[secret("<the app's signing secret>")]).is_err());
    // Beside a real one it does no harm, and what only looks like one is a key.
    assert_eq!(
        github(&["<the webhook's secret>", "a real secret"])
            .unwrap()
            .keys(),
        1
    );
    assert_eq!(github(&["<Xk3$9a/Qz>"]).unwrap().keys(), 1);
}

#[test]
fn wrong_secret_format_is_explained() {
    let private = rcgen::KeyPair::generate().unwrap().serialize_pem();
    for (scheme, text, why) in [
        ("basic", "no-colon-in-here", "no colon"),
        ("basic", "somebody:", "password is empty"),
        ("basic", "somebody:sha256:abc", "64 hexadecimal digits"),
        ("standardWebhooks", "whsec_not base64", "no base64"),
        ("standardWebhooks", "whsec_c2hvcnQ=", "less than 8 bytes"),
        (
            "standardWebhooks",
            "whsk_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
            "private key",
        ),
        ("apiKey", "sha256:abc", "64 hexadecimal digits"),
        ("gitlabToken", "sha256:abc", "64 hexadecimal digits"),
        ("jwt", &private, "private key"),
        (
            "jwt",
            "a-shared-secret-of-more-than-32-bytes",
            "none of `algorithms`",
        ),
        (
            "httpSignature",
            "too-short-to-be-shared",
            "32 are the least",
        ),
        ("mtls", "no certificate at all", "no certificate in PEM"),
    ] {
        let source = json!({ "secretRef": { "name": "s" } });
        let config = json!({
            "header": "X-Key", "keys": source, "ca": source, "issuer": "i", "audiences": ["a"],
        });
        let entry = auth(scheme, config.as_object().unwrap());
        let refused = Verifier::new(&entry, &[secret(text)]).unwrap_err();
        let AuthError::Secret { unfit, .. } = &refused else {
            panic!("{refused}");
        };
        assert!(matches!(unfit, Unfit::Format { .. }), "{scheme}: {refused}");
        assert!(refused.to_string().contains(why), "{scheme}: {refused}");
        assert!(!refused.to_string().contains(text), "{refused}");
    }
}

#[test]
fn password_may_be_stored_hashed() {
    // printf %s sesame-open | sha256sum
    let hash = base::text::hex(&<[u8; 32]>::from(<sha2::Sha256 as sha2::Digest>::digest(
        b"sesame-open",
    )));
    let entry = auth("basic", &serde_json::Map::new());
    let stored = secret(&format!("ali:sha256:{hash}"));
    let verifier = Verifier::new(&entry, &[stored]).unwrap();
    let verdict = |credentials: &str| {
        let mut headers = HeaderMap::new();
        let value = format!("Basic {}", STANDARD.encode(credentials));
        headers.insert("authorization", value.parse().unwrap());
        let message = Message {
            headers: &headers,
            body: b"",
            now: 0,
        };
        verifier.verify(&message).is_ok()
    };
    assert!(verdict("ali:sesame-open"));
    assert!(!verdict(&format!("ali:sha256:{hash}")));
    assert!(!verdict("bob:sesame-open"));
    assert!(!verdict("ali:sesame"));
}

#[test]
fn user_and_password_may_have_separate_keys() {
    let values = [("username", "ali\n"), ("password", "sesame:open")];
    let values = values.map(|(key, value)| (key.to_owned(), secret(value)));
    let values = values.into_iter().collect();
    let joined = basic::credentials_from_secret(&values).unwrap();
    assert_eq!(trimmed_secret(&joined), b"ali:sesame:open");
    assert!(basic::credentials_from_secret(&[("user".to_owned(), secret("ali"))].into()).is_none());
}

#[test]
fn api_key_may_omit_auth_scheme() {
    let verdict = |name: &'static str, stored: &str, sent: &str| {
        let config = json!({ "header": name });
        let entry = auth("apiKey", config.as_object().unwrap());
        let verifier = Verifier::new(&entry, &[secret(stored)]).unwrap();
        let mut headers = HeaderMap::new();
        headers.insert(name, sent.parse().unwrap());
        let message = Message {
            headers: &headers,
            body: b"",
            now: 0,
        };
        verifier.verify(&message).is_ok()
    };
    for (stored, sent, accepted) in [
        ("a-long-token", "Bearer a-long-token", true),
        ("a-long-token", "a-long-token", true),
        ("Bearer a-long-token", "Bearer a-long-token", true),
        ("a-long-token", "Bearer another-token", false),
        ("a-long-token", "Bearer ", false),
        ("a-long-token", "a-long-token Bearer", false),
    ] {
        let verdict = verdict("authorization", stored, sent);
        assert_eq!(verdict, accepted, "{stored}: {sent}");
    }
    assert!(!verdict("x-key", "a-long-token", "Bearer a-long-token"));
}

#[test]
fn contradictory_configuration_is_refused() {
    for config in [
        json!({ "header": "X-Sig", "algorithm": "sha1" }),
        json!({ "header": "X-Sig", "template": "{timestamp}.{body}" }),
        json!({ "header": "X-Sig", "timestampHeader": "X-Ts" }),
        json!({ "header": "X-Sig", "template": "{id}.{body}" }),
        json!({ "header": "X-Sig", "idHeader": "X-Id" }),
        json!({ "header": "X-Sig", "idHeader": "x-sig", "template": "{id}{body}" }),
        json!({ "header": "X-Sig", "timestampHeader": "x-sig", "template": "{timestamp}{body}" }),
        json!({ "header": "X-Sig", "idHeader": "X-T", "timestampHeader": "x-t", "template": "{timestamp}{id}{body}" }),
        json!({ "header": "X-Sig", "template": "fixed" }),
        json!({ "header": "X-Sig", "template": "{nonce}{body}" }),
        json!({ "header": "X Sig" }),
        json!({}),
        json!({ "signatureField": "/s" }),
        json!({ "signatureField": "/s", "template": "{field:/a}" }),
        json!({ "signatureField": "/s", "template": "{field:a}", "allowUnsignedBody": true }),
        json!({ "header": "X-Sig", "timestampField": "/t" }),
    ] {
        let refused = matches!(hmac(&config), Err(AuthError::Configuration(_)));
        assert!(refused, "{config}");
    }
    assert!(hmac(&json!({ "header": "X-Sig" })).is_ok());
}

/// Signs `text`, replaces `{}` in the headers `given` by the signature, and returns whether an endpoint with this
/// `config` accepts the request.
fn accepts(config: &Value, text: &str, given: &[(&str, &str)], now: i64) -> bool {
    let algorithm = match config["algorithm"].as_str() {
        Some("sha1") => api::ingestor::HmacAlgorithm::Sha1,
        _ => api::ingestor::HmacAlgorithm::Sha256,
    };
    let signature = sign::mac(algorithm, b"long enough", &[text.as_bytes()]);
    let signature = match config["encoding"].as_str() {
        Some("base64") => STANDARD.encode(signature),
        _ => base::text::hex(&signature),
    };
    let given = given.iter();
    let given = given.map(|(name, value)| ((*name).to_owned(), value.replace("{}", &signature)));
    let headers = headers(&given.collect::<Vec<_>>());
    let request = Request {
        headers: &headers,
        body: b"body",
        now,
        method: &http::Method::POST,
        target: "/hooks/team/in",
        certificates: &[],
    };
    hmac(config).unwrap().verify(request).is_ok()
}

#[test]
fn hmac_verifies_other_providers() {
    let now = 1_900_000_000;
    let shared = json!({
        "header": "Mux-Signature", "timestampHeader": "Mux-Signature", "prefix": "v1=",
        "template": "{timestamp}.{body}",
    });
    let both = [("mux-signature", "t=1900000000,v1={}")];
    assert!(accepts(&shared, "1900000000.body", &both, now));
    assert!(!accepts(&shared, "1900000001.body", &both, now));
    assert!(!accepts(&shared, "1900000000.body", &both, now + 301));
    let named = json!({
        "header": "Paddle-Signature", "timestampHeader": "Paddle-Signature", "prefix": "h1=",
        "timestampPrefix": "ts=", "template": "{timestamp}:{body}",
    });
    let both = [("paddle-signature", "ts=1900000000;h1={}")];
    assert!(accepts(&named, "1900000000:body", &both, now));
    let whole = json!({ "header": "X-Sig", "prefix": "key=1,sig=" });
    assert!(accepts(&whole, "body", &[("x-sig", "key=1,sig={}")], now));
    assert!(!accepts(&whole, "body", &[("x-sig", "sig={}")], now));
    let timed = json!({
        "header": "X-Sig", "timestampHeader": "X-Ts", "template": "{timestamp}{body}",
        "encoding": "base64",
    });
    for time in ["1900000000", "1900000000123", "2030-03-17T17:46:40Z"] {
        let headers = [("x-sig", "{}"), ("x-ts", time)];
        assert!(
            accepts(&timed, &format!("{time}body"), &headers, now),
            "{time}"
        );
        assert!(
            !accepts(&timed, &format!("{time}body"), &headers, now - 400),
            "{time}"
        );
    }
    let trello = json!({
        "header": "X-Trello-Webhook", "algorithm": "sha1", "allowSha1": true, "encoding": "base64",
        "template": "{body}{url}", "publicUrl": "https://hooks.example.test/",
    });
    let url = "https://hooks.example.test/hooks/team/in";
    assert!(accepts(
        &trello,
        &format!("body{url}"),
        &[("x-trello-webhook", "{}")],
        now
    ));
    let method = json!({ "header": "X-Sig", "template": "{method}{path}{body}" });
    assert!(accepts(
        &method,
        "POST/hooks/team/inbody",
        &[("x-sig", "{}")],
        now
    ));
}

#[test]
fn id_is_read_from_json_body() {
    for (body, id) in [
        (r#"{"id":"evt_1"}"#, Some("evt_1")),
        (
            r#" {"data":{"id":"inner"},"id":"evt_1","x":[]}"#,
            Some("evt_1"),
        ),
        (r#"{"id":"evt_1","id":"evt_2"}"#, Some("evt_2")),
        ("\u{feff}{\"id\":\"evt_1\"}", Some("evt_1")),
        (r#"{"data":{"id":"inner"}}"#, None),
        (r#"{"id":7}"#, None),
        (r#"{"id":""}"#, None),
        (r#"{"id":"a\nb"}"#, None),
        (r#"{"id":"a b"}"#, None),
        (r#"["id"]"#, None),
        ("id=evt_1", None),
        ("", None),
    ] {
        assert_eq!(id_from_json(body.as_bytes(), "id"), id, "{body}");
    }
}

proptest! {
    #[test]
    fn hex_round_trips(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
        let text = base::text::hex(&bytes);
        let mut out = vec![0; bytes.len()];
        prop_assert_eq!(decode_lower_hex(text.as_bytes(), &mut out), Some(()));
        prop_assert_eq!(&out, &bytes);
        let upper = text.to_uppercase();
        prop_assert_eq!(decode_lower_hex(upper.as_bytes(), &mut out).is_some(), upper == text);
        prop_assert_eq!(&*read::decode_hex(upper.as_bytes()).unwrap(), &bytes);
        for longer in [text.clone() + "0", text + "00"] {
            prop_assert_eq!(decode_lower_hex(longer.as_bytes(), &mut out), None);
        }
    }
}
