//! Tests `zen-fabric verify`, which checks a captured webhook request against an Ingestor's manifest, and explains
//! why the signature is wrong.

use std::{collections::BTreeMap, fs, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tempfile::TempDir;
use zen_fabric::{api::ingestor::HmacAlgorithm, gateway::sign};

use crate::{
    command::{zen_fabric, zen_fabric_with},
    common::{api::ingestor_manifest, assert_contains, tls::ClientCa},
};

const KEY: &str = "a-secret-of-the-test";
const NOW: &str = "2026-01-31T12:00:00Z";

/// A folder with the input of `zen-fabric verify`: a manifest that has the Ingestor `team/in` and a Secret `s` with
/// one value.
struct Inputs(TempDir);

impl Inputs {
    fn new(auth: &Value, value: impl AsRef<[u8]>) -> Self {
        let inputs = Self(tempfile::tempdir().unwrap());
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
        inputs.put("manifest", format!("{ingestor}\n{secret}"));
        inputs
    }

    fn put(&self, name: &str, text: impl AsRef<[u8]>) -> String {
        let path = self.0.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Runs `zen-fabric verify` on a captured request with these flags. Returns the exit code and the JSON output.
    async fn verify(&self, capture: impl AsRef<[u8]>, flags: &str) -> (i32, Value) {
        let (capture, at) = (self.put("capture", capture), self.0.path().display());
        let line = format!("verify {capture} --manifest {at}/manifest -o json {flags}");
        let output = zen_fabric(&line).await;
        let report = serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{output:?}"));
        (output.code, report)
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

/// Returns the name, the reason and the complete explanation of the first check that failed in the output of
/// `zen-fabric verify`.
fn first_failure(report: &Value) -> (String, String, String) {
    let checks = report["checks"].as_array().unwrap();
    let wrong = checks.iter().find(|check| check["ok"] == false).unwrap();
    let text = |name: &str| wrong[name].as_str().unwrap_or_default().to_owned();
    (
        text("check"),
        text("reason"),
        format!("{} {}", text("text"), text("advice")),
    )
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
    let (exit, report) = inputs.verify(capture, "").await;
    assert_eq!((exit, &report["accepted"]), (0, &json!(true)), "{report}");

    let refuses = async |capture: Vec<u8>, expected: [&str; 2], advice: &str| {
        let (exit, report) = inputs.verify(capture, "").await;
        let (check, reason, explanation) = first_failure(&report);
        assert_eq!((exit, [&*check, &*reason]), (1, expected), "{report}");
        assert_contains(&explanation, advice);
        assert!(!report.to_string().contains(KEY), "{report}");
    };
    let (bad, bytes) = (["signature", "bad_signature"], body.as_bytes());
    let old_key = message(&github("the-old-secret", body), target, bytes);
    refuses(old_key, bad, "compare the secret").await;
    let unsigned = message(&good[..1], target, bytes);
    let missing = ["signature", "missing_signature"];
    refuses(unsigned, missing, "no header X-Hub-Signature-256").await;
    let line_end = message(&good, target, format!("{body}\n").as_bytes());
    refuses(line_end, bad, "without the line end").await;
    let pretty = "{\n  \"b\": 1,\n  \"a\": \"é\"\n}".as_bytes();
    refuses(message(&good, target, pretty), bad, "without white space").await;
    let elsewhere = message(&good, "/hooks/team/other", bytes);
    refuses(elsewhere, ["route", "not_found"], "/hooks/team/in").await;
    let mut xml = good;
    xml[0].1 = "text/xml".to_owned();
    let xml = message(&xml, target, bytes);
    refuses(xml, ["contentType", "media_type"], "\"text/xml\"").await;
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
    let (exit, report) = inputs.verify(&dump, "").await;
    assert_eq!(exit, 0, "{report}");
    assert_eq!(report["at"], NOW);
    let (exit, report) = inputs.verify(dump.replace("simple", "complex"), "").await;
    assert_eq!((exit, &*first_failure(&report).1), (1, "bad_signature"));
}

#[tokio::test]
async fn uses_time_of_capture() {
    let inputs = Inputs::new(&json!({ "slack": { "secretRef": { "name": "s" } } }), KEY);
    let at: jiff::Timestamp = NOW.parse().unwrap();
    let time = at.as_second().to_string();
    let algorithm = HmacAlgorithm::Sha256;
    let pieces: [&[u8]; 4] = [b"v0:", time.as_bytes(), b":", b"{}"];
    let signature = sign::mac(algorithm, KEY.as_bytes(), &pieces);
    let signature = format!("v0={}", sign::hex(&signature));
    let headers = [
        ("X-Slack-Request-Timestamp", time),
        ("X-Slack-Signature", signature),
    ];
    let headers = headers.map(|(name, value)| (name.to_owned(), value));
    let capture = message(&headers, "/hooks/team/in", b"{}");
    let (exit, report) = inputs.verify(&capture, &format!("--at {NOW}")).await;
    assert_eq!(exit, 0, "{report}");
    let (exit, report) = inputs.verify(&capture, "--at 2026-01-31T12:10:00Z").await;
    let (_, reason, explanation) = first_failure(&report);
    assert_eq!((exit, &*reason), (1, "stale"), "{report}");
    assert_contains(&explanation, "signed 600 s ago, 300 s are allowed");
    assert_contains(&explanation, "only the time is wrong");
    let (_, report) = inputs.verify(&capture, "").await;
    assert_contains(&first_failure(&report).2, "--at");
}

#[tokio::test]
async fn finds_double_encoded_secret() {
    let inputs = Inputs::new(&by_github(), STANDARD.encode(KEY));
    let (exit, report) = inputs.verify(signed_with(KEY), "").await;
    assert_eq!(exit, 1);
    assert_contains(&first_failure(&report).2, "base64 once too often");
}

#[tokio::test]
async fn finds_unencoded_secret() {
    let plain = "abcdefgh12345678";
    let inputs = Inputs::new(&by_github(), STANDARD.decode(plain).unwrap());
    let capture = signed_with(plain);
    let (exit, report) = inputs.verify(&capture, "").await;
    assert_eq!(exit, 1);
    let (.., explanation) = first_failure(&report);
    assert_contains(&explanation, "plain text under `data`");
    // Whoever signs with another key hears what the gateway can say of the Secret.
    let capture = signed_with(KEY);
    let (_, report) = inputs.verify(&capture, "").await;
    assert_contains(&first_failure(&report).2, "holds no text");
}

#[tokio::test]
async fn explains_closed_endpoint() {
    let auth = json!({ "github": { "secretRef": { "name": "s", "key": "token" } } });
    let inputs = Inputs::new(&auth, KEY);
    let capture = signed_with(KEY);
    let (exit, report) = inputs.verify(&capture, "").await;
    let (check, reason, explanation) = first_failure(&report);
    assert_eq!((exit, &*check, &*reason), (1, "keys", "closed"));
    assert_contains(&explanation, "it has no key token");
}

#[tokio::test]
async fn unusable_input_exits_with_2() {
    let inputs = Inputs::new(&by_github(), KEY);
    let manifest = inputs.0.path().join("manifest");
    let manifest = manifest.to_str().unwrap();
    let curl = inputs.put(
        "curl",
        "> POST /hooks/team/in HTTP/1.1\n> Host: x\n> Content-Length: 2\n> \n",
    );
    let nothing = inputs.put("nothing", "hello");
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

/// Returns the configuration of a signature scheme for an Ingestor's field `auth`, and the contents of the files
/// with its keys. `case` is a request that a provider's SDK has signed.
fn entry(scheme: &str, case: &Value, file: &Value) -> (Value, Vec<Vec<u8>>) {
    let mut entry = case["config"].clone();
    if entry.is_null() {
        entry = json!({});
    }
    let source = json!({ "name": "s" });
    let keys = &case["keys"];
    let texts = match scheme {
        "jwt" => {
            entry["keys"] = json!({ "secretRef": source });
            let secret = keys["secret"].as_str().map(str::to_owned);
            vec![
                secret
                    .unwrap_or_else(|| keys["jwks"].to_string())
                    .into_bytes(),
            ]
        }
        "httpSignature" => {
            let keys = keys.as_object().unwrap().values();
            let key = |key: &Value| match key["pem"].as_str() {
                Some(pem) => pem.as_bytes().to_vec(),
                None => STANDARD
                    .decode(key["secret_b64"].as_str().unwrap())
                    .unwrap(),
            };
            let keys = keys.map(key).collect();
            entry = json!({ "keys": { "secretRef": source } });
            keys
        }
        "sns" => {
            let names = keys.as_object().unwrap().values();
            let pem = |name: &Value| {
                file["certificates"][name.as_str().unwrap()]
                    .as_str()
                    .unwrap()
            };
            names.map(|name| pem(name).as_bytes().to_vec()).collect()
        }
        _ => {
            entry["secretRef"] = source;
            let secrets = case["secrets"].as_array().unwrap();
            secrets
                .iter()
                .map(|it| it.as_str().unwrap().as_bytes().to_vec())
                .collect()
        }
    };
    (json!({ scheme: entry }), texts)
}

/// For each signature scheme, `zen-fabric verify` accepts a request of the provider's SDK, and refuses it with
/// another body or without its signature.
#[tokio::test]
async fn every_scheme_can_be_verified() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/vectors");
    for found in fs::read_dir(folder).unwrap() {
        let path = found.unwrap().path();
        if path.extension().is_none_or(|end| end != "json") {
            continue;
        }
        let file: Value = serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap();
        let scheme = file["scheme"].as_str().unwrap().trim_end_matches("-svix");
        let cases = file["cases"].as_array().unwrap();
        let case = cases
            .iter()
            .find(|case| case["expect"] == "accept")
            .unwrap();
        let (auth, keys) = entry(scheme, case, &file);
        let inputs = Inputs::new(&auth, KEY);
        let now = &case["now"];
        let mut flags =
            format!("--ingestor team/in --at {now} --public-url https://hooks.example.test");
        for (at, key) in keys.iter().enumerate() {
            flags += &format!(" --secret-file {}", inputs.put(&format!("key-{at}"), key));
        }
        let headers: Vec<(String, String)> =
            serde_json::from_value(case["headers"].clone()).unwrap();
        let body = STANDARD.decode(case["body_b64"].as_str().unwrap()).unwrap();
        let target = case["url"]
            .as_str()
            .unwrap()
            .replace("/hooks/team/sns", "/hooks/team/in");
        let (exit, report) = inputs
            .verify(message(&headers, &target, &body), &flags)
            .await;
        assert_eq!(exit, 0, "{scheme}: {report}");

        let mut unsigned = headers;
        unsigned.retain(|(name, _)| name == "Content-Type");
        let body = if scheme == "sns" { &b"{}"[..] } else { &body };
        let capture = message(&unsigned, &target, body);
        let (exit, report) = inputs.verify(capture, &flags).await;
        let (check, reason, _) = first_failure(&report);
        let expected = (1, "signature", "missing_signature");
        assert_eq!((exit, &*check, &*reason), expected, "{scheme}");
    }
}

#[tokio::test]
async fn reads_client_certificate() {
    let authority = ClientCa::new();
    let client = authority.issue("client.example.test").0.pem();
    let auth = json!({ "mtls": { "ca": { "secretRef": { "name": "s" } } } });
    let inputs = Inputs::new(&auth, &authority.pem);
    let capture = message(&[], "/hooks/team/in", b"{}");
    let flags = format!("--client-cert {}", inputs.put("client", client));
    let (exit, report) = inputs.verify(&capture, &flags).await;
    assert_eq!(exit, 0, "{report}");
    let (exit, report) = inputs.verify(&capture, "").await;
    assert_eq!((exit, &*first_failure(&report).1), (1, "missing_signature"));
}
