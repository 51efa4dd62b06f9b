//! Verifies requests by all schemes, with the settings and keys of the tests' cases.
//!
//! Parts: the id of a case, the request's target, a line `name:value` for each header, the body, a text with keys, and
//! the two halves of a token. The request is verified as it is, and again with a right signature where we can sign.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::{Arc, LazyLock},
};

use ::signatures::{
    certificate::{self, CertificateDer},
    keys,
};
use api::ingestor::{Auth, HmacAlgorithm};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine as _};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use serde_json::{Value, json};
use verify::{Descriptor, EndpointInfo, Outgoing, Request, SCHEMES, SecretBytes, Verifier};

const PUBLIC_URL: &str = "https://hooks.example.test";

/// A case of `tests/data/vectors` or `tests/data/senders` whose settings are valid.
pub struct Case {
    pub json: Value,
    /// By name.
    pub keys: Vec<(String, Vec<u8>)>,
    auth: Auth,
    verifier: Verifier,
}

pub static CASES: LazyLock<BTreeMap<String, Case>> = LazyLock::new(|| {
    let mut cases = BTreeMap::new();
    let folders = ["tests/data/vectors", "tests/data/senders"].map(crate::in_tree);
    for path in folders.iter().flat_map(|it| crate::paths_in(it)) {
        let Ok(file) = serde_json::from_slice::<Value>(&fs::read(path).unwrap()) else {
            continue;
        };
        let scheme = text(&file["scheme"]).trim_end_matches("-svix");
        let valid = items(&file["cases"]).filter_map(|case| Case::new(scheme, &file, case));
        cases.extend(valid.map(|case| (text(&case.json["id"]).to_owned(), case)));
        // No file has this scheme, and any certificate will do as its authority.
        if let Some((_, pem)) = fields(&file["certificates"]).next() {
            let case = json!({ "id": "mtls", "url": "/", "now": 1_900_000_000, "secrets": [pem] });
            cases.extend(Case::new("mtls", &file, &case).map(|it| ("mtls".to_owned(), it)));
        }
    }
    let schemes = cases.values().map(|it| it.verifier.about().name);
    let covered: BTreeSet<_> = schemes.chain(["none"]).collect();
    for scheme in SCHEMES.iter().map(|it| it.about.name) {
        assert!(covered.contains(scheme), "{scheme} has no case");
    }
    cases
});

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the data of a case's Secret.
fn keys_of(case: &Value) -> Vec<(String, Vec<u8>)> {
    let secrets = items(&case["secrets"]).map(|it| (String::new(), text(it).into()));
    let keys = fields(&case["keys"]).map(|(name, key)| match name.as_str() {
        "jwks" => (String::new(), key.to_string().into()),
        "secret" => (String::new(), text(key).into()),
        _ => {
            if let Some(key) = key.as_str().or(key["pem"].as_str()) {
                (name.clone(), key.into())
            } else {
                let secret = BASE64_STANDARD.decode(text(&key["secret_b64"]));
                (name.clone(), secret.unwrap_or_default())
            }
        }
    });
    secrets.chain(keys).collect()
}

fn auth_of(scheme: &str, case: &Value) -> Option<Auth> {
    let mut entry = Value::Object(case["config"].as_object().cloned().unwrap_or_default());
    let reference = json!({ "name": "keys" });
    match scheme {
        "paypal" | "sns" => {}
        "jwt" | "publicKey" => entry["keys"] = json!({ "secretRef": reference }),
        "mtls" => entry["ca"] = json!({ "secretRef": reference }),
        "httpSignature" => {
            let required = items(&entry["requiredComponents"]);
            let components: Vec<_> = required.filter(|it| **it != "content-digest").collect();
            entry = json!({ "keys": { "secretRef": reference }, "components": components });
        }
        _ => entry["secretRef"] = reference,
    }
    serde_json::from_value(json!({ scheme: entry })).ok()
}

impl Case {
    fn new(scheme: &str, file: &Value, case: &Value) -> Option<Self> {
        let (auth, keys) = (auth_of(scheme, case)?, keys_of(case));
        let secrets: Vec<SecretBytes> = (keys.iter().filter(|_| scheme != "sns"))
            .map(|(_, key)| Arc::new(key.clone().into()))
            .collect();
        let values: Vec<_> = keys.iter().map(|it| &*it.0).zip(&secrets).collect();
        let endpoint = EndpointInfo {
            namespace: "team",
            public_url: PUBLIC_URL,
            ..EndpointInfo::default()
        };
        let verifier = Verifier::of(endpoint, &auth, &values).ok()?;
        let named =
            fields(&case["keys"]).map(|(url, name)| (url, &file["certificates"][text(name)]));
        for (url, pem) in named.chain(fields(&case["fetched"])) {
            let _ = verifier.learn(url, text(pem).as_bytes());
        }
        Some(Self {
            json: case.clone(),
            keys,
            auth,
            verifier,
        })
    }

    fn now(&self) -> i64 {
        self.json["now"].as_i64().unwrap_or_default()
    }

    /// Returns whether the request is accepted.
    fn verify(&self, target: &str, headers: &HeaderMap, body: &[u8]) -> bool {
        let request = Request {
            headers,
            body,
            now: self.now(),
            method: &Method::POST,
            target,
            certificates: &[CertificateDer::from(body)],
        };
        let _ = self.verifier.wish(&request);
        let _ = self.verifier.lacks(&request);
        let _ = self.verifier.respond(request, target);
        let _ = self.verifier.repeats(body);
        let is_accepted = self.verifier.judge(request).is_ok();
        assert!(
            !is_accepted || self.verifier.may_accept(headers),
            "a gateway reads no body if it may not accept the headers"
        );
        is_accepted
    }

    /// Returns the headers with which the case's sender would sign.
    fn signed(&self, target: &str, headers: &HeaderMap, body: &[u8]) -> Option<HeaderMap> {
        let content_type = headers.get(header::CONTENT_TYPE);
        let outgoing = Outgoing {
            method: &Method::POST,
            uri: &format!("{PUBLIC_URL}{target}").parse::<Uri>().ok()?,
            body,
            content_type: content_type.map_or(b"", HeaderValue::as_bytes),
            id: "delivery-1-of-the-fuzzer",
            request_id: "78bfb51f-9a0b-41c7-96d7-76ff504772a8",
            event: None,
            now: self.now(),
        };
        let secret = &self.keys.first()?.1;
        let signed = Descriptor::find(&self.auth)?.sign(&self.auth, secret, &outgoing);
        let mut headers = headers.clone();
        headers.extend(signed.ok()?.into_iter().collect::<HeaderMap>());
        Some(headers)
    }

    /// Returns the header with a token of this header and these claims.
    fn bearer(&self, halves: [&[u8]; 2]) -> Option<HeaderMap> {
        let signed = halves.map(|it| BASE64_URL_SAFE_NO_PAD.encode(it)).join(".");
        let secret = &self.keys.first().filter(|_| self.auth.jwt.is_some())?.1;
        let mac = verify::sign::mac(HmacAlgorithm::Sha256, secret, &[signed.as_bytes()]);
        let value = format!("Bearer {signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(mac));
        Some(HeaderMap::from_iter([(
            header::AUTHORIZATION,
            value.parse().ok()?,
        )]))
    }
}

fn header_of(line: &[u8]) -> Option<(HeaderName, HeaderValue)> {
    let mut halves = line.splitn(2, |byte| *byte == b':');
    let name = HeaderName::from_bytes(halves.next()?).ok()?;
    Some((name, HeaderValue::from_bytes(halves.next()?).ok()?))
}

pub fn run(input: &[u8]) {
    is_accepted(input);
}

/// Returns whether the request is accepted with the signature that it has.
pub fn is_accepted(input: &[u8]) -> bool {
    let [id, target, lines, body, key_text, token_header, claims] = crate::first_parts(input);
    keys::read(key_text, None, keys::Source::Secret).ok();
    certificate::authorities(key_text).ok();
    let id = String::from_utf8_lossy(id).into_owned();
    let Some((_, case)) = CASES.range(id..).next() else {
        return false;
    };
    let target = String::from_utf8_lossy(target);
    let lines = lines.split(|byte| *byte == b'\n');
    let headers: HeaderMap = lines.filter_map(header_of).collect();
    let signed = case.signed(&target, &headers, body);
    for headers in signed.iter().chain(&case.bearer([token_header, claims])) {
        case.verify(&target, headers, body);
    }
    case.verify(&target, &headers, body)
}
