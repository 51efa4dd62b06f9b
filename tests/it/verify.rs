//! Tests `zen-fabric verify`, which checks a captured webhook request against an Ingestor's manifest, and explains
//! why the signature is wrong.

use std::{collections::BTreeMap, fs, path::Path};

use api::ingestor::HmacAlgorithm;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use verify::sign;

use crate::{
    command::{Files, zen_fabric, zen_fabric_with},
    common::{api::ingestor_manifest, assert_contains, tls::ClientCa},
};

const KEY: &str = "a-secret-of-the-test";
const BAD: &str = "signature: bad_signature";
const UNSIGNED: &str = "signature: missing_signature";
const NOW: &str = "2026-01-31T12:00:00Z";

/// Files for `zen-fabric verify`: a manifest with the Ingestor `team/in` and a Secret `s` with one value.
struct Inputs(Files);

impl Inputs {
    fn new(auth: &Value, value: impl AsRef<[u8]>) -> Self {
        let files = Files::new();
        let types = [
            "application/json",
            "text/plain",
            "application/x-www-form-urlencoded",
        ];
        let spec = json!({ "source": { "webhook": { "auth": [auth], "contentTypes": types } } });
        let ingestor = ingestor_manifest("team", "in", spec);
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "s", "namespace": "team" },
            "data": { "value": STANDARD.encode(value) },
        });
        files.write("manifest", format!("{ingestor}\n{secret}"));
        Self(files)
    }

    /// Runs `zen-fabric verify` on a captured request with these flags. Returns the exit code and the JSON output.
    async fn verify(&self, capture: impl AsRef<[u8]>, flags: &str) -> (i32, Value) {
        let (capture, manifest) = (self.0.write("capture", capture), self.0.path("manifest"));
        let line = format!("verify {capture} --manifest {manifest} -o json {flags}");
        let output = zen_fabric(&line).await;
        let report = serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{output:?}"));
        (output.code, report)
    }

    /// Asserts that the request is accepted, and returns the report.
    async fn accepts(&self, capture: impl AsRef<[u8]>, flags: &str) -> Value {
        let (exit, report) = self.verify(capture, flags).await;
        assert_eq!((exit, &report["accepted"]), (0, &json!(true)), "{report}");
        report
    }

    /// Asserts that the request is refused at this `check: reason`, and returns the explanation.
    async fn refuses(&self, capture: impl AsRef<[u8]>, flags: &str, expected: &str) -> String {
        let (exit, report) = self.verify(capture, flags).await;
        assert!(!report.to_string().contains(KEY), "{report}");
        let checks = report["checks"].as_array().unwrap();
        let failed = checks.iter().find(|check| check["ok"] == false).unwrap();
        let text = |name: &str| failed[name].as_str().unwrap_or_default();
        let refusal = format!("{}: {}", text("check"), text("reason"));
        assert_eq!((exit, &*refusal), (1, expected), "{report}");
        format!("{} {}", text("text"), text("advice"))
    }
}

fn message(headers: &[(String, String)], target: &str, body: &[u8]) -> Vec<u8> {
    let mut text = format!("POST {target} HTTP/1.1\r\nHost: hooks.example.test\r\n");
    for (name, value) in headers {
        text.push_str(&format!("{name}: {value}\r\n"));
    }
    [text.as_bytes(), b"\r\n", body].concat()
}

/// Returns the headers of a webhook request that GitHub has signed with this key.
fn github(key: &str, body: &str) -> Vec<(String, String)> {
    let signature = sign::github(key.as_bytes(), body.as_bytes());
    let fields = [
        ("Content-Type", "application/json"),
        ("X-GitHub-Delivery", "d-1"),
        ("X-Hub-Signature-256", &signature),
    ];
    fields
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .to_vec()
}

/// Returns a captured request of GitHub that is signed with this key.
fn signed_with(key: &str) -> Vec<u8> {
    message(&github(key, "{}"), "/hooks/team/in", b"{}")
}

fn by_github() -> Value {
    json!({ "github": { "secretRef": { "name": "s" } } })
}

#[tokio::test]
async fn explains_failures() {
    let inputs = Inputs::new(&by_github(), KEY);
    let body = r#"{"b":1,"a":"é"}"#;
    let good = github(KEY, body);
    let target = "/hooks/team/in";
    let capture = message(&good, target, body.as_bytes());
    inputs.accepts(capture, "").await;

    let refuses = async |capture: Vec<u8>, expected: &str, advice: &str| {
        assert_contains(&inputs.refuses(capture, "", expected).await, advice);
    };
    let bytes = body.as_bytes();
    let old_key = message(&github("the-old-secret", body), target, bytes);
    refuses(old_key, BAD, "compare the secret").await;
    let unsigned = message(&good[..1], target, bytes);
    refuses(unsigned, UNSIGNED, "no header X-Hub-Signature-256").await;
    let line_end = message(&good, target, format!("{body}\n").as_bytes());
    refuses(line_end, BAD, "without the line end").await;
    let pretty = "{\n  \"b\": 1,\n  \"a\": \"é\"\n}".as_bytes();
    refuses(message(&good, target, pretty), BAD, "without white space").await;
    let elsewhere = message(&good, "/hooks/team/other", bytes);
    refuses(elsewhere, "route: not_found", "/hooks/team/in").await;
    let mut xml = good;
    xml[0].1 = "text/xml".to_owned();
    let xml = message(&xml, target, bytes);
    refuses(xml, "contentType: media_type", "\"text/xml\"").await;
}

#[tokio::test]
async fn accepts_github_api_dump() {
    let inputs = Inputs::new(&by_github(), KEY);
    let headers: BTreeMap<_, _> = github(KEY, r#"{"zen":"Keep it simple.","hook_id":7}"#)
        .into_iter()
        .collect();
    let headers = serde_json::to_string(&headers).unwrap();
    let url = "https://hooks.example.test/hooks/team/in";
    let dump = format!(
        r#"{{ "id": 1, "delivered_at": "{NOW}", "url": "{url}",
             "request": {{ "headers": {headers}, "payload": {{ "zen": "Keep it simple.", "hook_id": 7 }} }} }}"#
    );
    assert_eq!(inputs.accepts(&dump, "").await["at"], NOW);
    let changed = dump.replace("simple", "complex");
    inputs.refuses(changed, "", BAD).await;
}

#[tokio::test]
async fn uses_time_of_capture() {
    let inputs = Inputs::new(&json!({ "slack": { "secretRef": { "name": "s" } } }), KEY);
    let at: jiff::Timestamp = NOW.parse().unwrap();
    let time = at.as_second().to_string();
    let algorithm = HmacAlgorithm::Sha256;
    let pieces: [&[u8]; 4] = [b"v0:", time.as_bytes(), b":", b"{}"];
    let signature = sign::mac(algorithm, KEY.as_bytes(), &pieces);
    let signature = format!("v0={}", base::text::hex(&signature));
    let headers = [
        ("X-Slack-Request-Timestamp", time),
        ("X-Slack-Signature", signature),
    ];
    let headers = headers.map(|(name, value)| (name.to_owned(), value));
    let capture = message(&headers, "/hooks/team/in", b"{}");
    inputs.accepts(&capture, &format!("--at {NOW}")).await;
    let (later, stale) = ("--at 2026-01-31T12:10:00Z", "signature: stale");
    let explanation = inputs.refuses(&capture, later, stale).await;
    assert_contains(&explanation, "signed 600 s ago, 300 s are allowed");
    assert_contains(&explanation, "only the time is wrong");
    assert_contains(&inputs.refuses(&capture, "", stale).await, "--at");
}

#[tokio::test]
async fn finds_wrongly_encoded_secret() {
    let plain = "abcdefgh12345678";
    let decoded = STANDARD.decode(plain).unwrap();
    for (value, key, advice) in [
        (STANDARD.encode(KEY).into(), KEY, "base64 once too often"),
        (decoded.clone(), plain, "plain text under `data`"),
        // Whoever signs with another key hears what the gateway can say of the Secret.
        (decoded, KEY, "holds no text"),
    ] {
        let inputs = Inputs::new(&by_github(), value);
        assert_contains(&inputs.refuses(signed_with(key), "", BAD).await, advice);
    }
}

#[tokio::test]
async fn explains_closed_endpoint() {
    let auth = json!({ "github": { "secretRef": { "name": "s", "key": "token" } } });
    let inputs = Inputs::new(&auth, KEY);
    let explanation = inputs.refuses(signed_with(KEY), "", "keys: closed").await;
    assert_contains(&explanation, "it has no key token");
}

#[tokio::test]
async fn unusable_input_exits_with_2() {
    let inputs = Inputs::new(&by_github(), KEY);
    let manifest = &inputs.0.path("manifest");
    let curl = inputs.0.write(
        "curl",
        "> POST /hooks/team/in HTTP/1.1\n> Host: x\n> Content-Length: 2\n> \n",
    );
    let nothing = inputs.0.write("nothing", "hello");
    let of_curl = format!("verify {curl} --manifest {manifest}");
    for (line, why) in [
        (of_curl.clone(), "--data"),
        (format!("verify {nothing} --manifest {manifest}"), "curl -v"),
        (of_curl.replace(manifest, "/nowhere --data {}"), "/nowhere"),
        ("verify".to_owned(), "required"),
    ] {
        zen_fabric(&line).await.fails(2, why);
    }
    // With the body, and a secret that is given by hand, it can.
    let environment = [("ZEN_VERIFY_SECRET", "another-secret")];
    let signature = sign::github(b"another-secret", b"{}");
    let line = format!("{of_curl} --data {{}} --header 'X-Hub-Signature-256: {signature}'");
    let out = zen_fabric_with(&line, &environment, "").await.ok();
    assert!(out.ends_with("A gateway accepts this request.\n"), "{out}");
}

/// Returns the entry of `auth` and the keys for `case`, a request that a provider's SDK has signed.
fn auth_and_keys(scheme: &str, case: &Value, file: &Value) -> (Value, Vec<Vec<u8>>) {
    let mut auth = case["config"].clone();
    if auth.is_null() {
        auth = json!({});
    }
    let source = json!({ "name": "s" });
    let keys = &case["keys"];
    let bytes = |text: &Value| text.as_str().unwrap().as_bytes().to_vec();
    let texts = match scheme {
        "jwt" => {
            auth["keys"] = json!({ "secretRef": source });
            let jwks = keys["jwks"].to_string();
            vec![keys["secret"].as_str().unwrap_or(&jwks).into()]
        }
        "httpSignature" => {
            auth = json!({ "keys": { "secretRef": source } });
            let key = |key: &Value| match &key["pem"] {
                Value::Null => STANDARD.decode(bytes(&key["secret_b64"])).unwrap(),
                pem => bytes(pem),
            };
            keys.as_object().unwrap().values().map(key).collect()
        }
        "sns" => {
            let pem = |name: &Value| bytes(&file["certificates"][name.as_str().unwrap()]);
            keys.as_object().unwrap().values().map(pem).collect()
        }
        _ => {
            auth["secretRef"] = source;
            let secrets = case["secrets"].as_array().unwrap();
            secrets.iter().map(bytes).collect()
        }
    };
    (json!({ scheme: auth }), texts)
}

/// For each scheme, a request of the provider's SDK is accepted, and refused without its signature.
#[tokio::test]
async fn every_scheme_can_be_verified() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/vectors");
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_none_or(|end| end != "json") {
            continue;
        }
        let file: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        let scheme = file["scheme"].as_str().unwrap().trim_end_matches("-svix");
        let mut cases = file["cases"].as_array().unwrap().iter();
        let case = cases.find(|case| case["expect"] == "accept").unwrap();
        let (auth, keys) = auth_and_keys(scheme, case, &file);
        let inputs = Inputs::new(&auth, KEY);
        let now = &case["now"];
        let mut flags =
            format!("--ingestor team/in --at {now} --public-url https://hooks.example.test");
        for (at, key) in keys.iter().enumerate() {
            flags += &format!(
                " --secret-file {}",
                inputs.0.write(&format!("key-{at}"), key)
            );
        }
        let headers: Vec<(String, String)> =
            serde_json::from_value(case["headers"].clone()).unwrap();
        let body = STANDARD.decode(case["body_b64"].as_str().unwrap()).unwrap();
        let url = case["url"].as_str().unwrap();
        let target = url.replace("/hooks/team/sns", "/hooks/team/in");
        let capture = message(&headers, &target, &body);
        inputs.accepts(capture, &flags).await;

        let mut unsigned = headers;
        unsigned.retain(|(name, _)| name == "Content-Type");
        let body = if scheme == "sns" { &b"{}"[..] } else { &body };
        let capture = message(&unsigned, &target, body);
        inputs.refuses(capture, &flags, UNSIGNED).await;
    }
}

#[tokio::test]
async fn reads_client_certificate() {
    let authority = ClientCa::new();
    let client = authority.issue("client.example.test").0.pem();
    let auth = json!({ "mtls": { "ca": { "secretRef": { "name": "s" } } } });
    let inputs = Inputs::new(&auth, &authority.pem);
    let capture = message(&[], "/hooks/team/in", b"{}");
    let flags = format!("--client-cert {}", inputs.0.write("client", client));
    inputs.accepts(&capture, &flags).await;
    inputs.refuses(&capture, "", UNSIGNED).await;
}

#[tokio::test]
async fn a_batch_is_judged_by_its_entries() {
    let inputs = Inputs::new(&by_github(), KEY);
    let manifest = fs::read_to_string(inputs.0.path("manifest")).unwrap();
    let splitting = r#""webhook":{"split":{},"idempotency":{"byContent":true},"#;
    let manifest = manifest.replace(r#""webhook":{"#, splitting);
    inputs.0.write("manifest", manifest);
    let capture = |body: &str| message(&github(KEY, body), "/hooks/team/in", body.as_bytes());
    for (body, part) in [
        ("[1,2,1]", "its 3 entries become 2 events"),
        ("[1]", "the first is field/entry-"),
        ("[]", "its id is github/d-1"),
        ("{}", "the request stays one event"),
    ] {
        let report = inputs.accepts(capture(body), "").await;
        assert_contains(&report.to_string(), part);
    }
    let too_many = capture(&json!(vec![0; 10_001]).to_string());
    let why = inputs.refuses(too_many, "", "split: batch_too_large").await;
    assert_contains(&why, "smaller batches");
}
