//! Tests Secrets with several values of which the `auth` entry names none. A client that knows only a public value
//! must be refused.

use http::{
    Method, Uri,
    header::{CONTENT_TYPE, HOST},
};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};

use super::{scheme::FORM, *};

const KEY: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4e3b0c442";
const OTHER: &str = "pV7xkQ2mZr9TfW4uLs8HdJ3bNc6YgA1e5KoXi0Rt";

/// Names and contents of public values, such as account ids, that users put into a Secret beside the key for
/// signatures. Requests that are signed with them must be refused.
const PUBLIC: [(&str, &str); 20] = [
    ("account", "AC5ef8732a3c49700934481addd5ce1659"),
    ("app", "Iv23liAbCdEfGhIjKlMn"),
    ("pk", "pk_live_pV7xkQ2mZr9TfW4uLs8HdJ3b"),
    ("installation-id", "48213377"),
    ("account", "1234567890123456789012345678901234567890"),
    ("client-id", "Iv1.8a61f9b3a7aba766"),
    ("clientId", "Iv23liAbCdEfGhIjKlMn"),
    ("app", "Iv1.8a61f9b3a7aba766"),
    ("ACCOUNT_SID", "AC5ef8732a3c49700934481addd5ce1659"),
    ("tenant", "5a3c1f0e-7b1d-4c55-9f0e-2b8f6d1e9a77"),
    ("username", "git"),
    ("org", "acme-production-webhooks-of-europe"),
    ("email", "webhooks.production@hooks.example.test"),
    (
        "url",
        "https://hooks.example.test/8a61f9b3a7aba7668a61f9b3a7aba766",
    ),
    ("database", "db.example.test:5432"),
    ("token-name", "pV7xkQ2mZr9TfW4uLs8HdJ3b"),
    ("api-key", "AKIA8a61f9b3a7aba7668a61f9b3a7aba766"),
    (
        "settings",
        r#"{"installation":48213377,"app":"8a61f9b3a7ab"}"#,
    ),
    (
        "ca.crt",
        "-----BEGIN CERTIFICATE-----\nMIIBhTCCASugAwIBAgIQIRi6zePL6mKjOipn",
    ),
    ("der", "MIIBhTCCASug"),
];

fn held(values: &[(&str, &str)]) -> BTreeMap<String, SecretBytes> {
    let values = values.iter();
    let values = values.map(|(name, value)| ((*name).to_owned(), secret(value)));
    values.collect()
}

fn entry(scheme: &str) -> Auth {
    let secret = json!({ "name": "s" });
    let entry = match scheme {
        "jwt" => json!({
            "issuer": "https://issuer.example.test", "audiences": ["zen"],
            "keys": { "secretRef": secret }, "algorithms": ["HS256"],
        }),
        "httpSignature" => json!({ "keys": { "secretRef": secret } }),
        "apiKey" | "hmac" => json!({ "header": "X-Key", "secretRef": secret }),
        _ => json!({ "secretRef": secret }),
    };
    serde_json::from_value(json!({ scheme: entry })).unwrap()
}

/// Returns whether an endpoint with this Secret accepts a request that is signed with `value`. `None`: nobody can
/// sign with the value.
fn passes(auth: &Auth, held: &BTreeMap<String, SecretBytes>, value: &str) -> Option<bool> {
    let url: Uri = "https://hooks.example.test/hooks/team/in".parse().unwrap();
    let outgoing = Outgoing {
        method: &Method::POST,
        uri: &url,
        body: b"{}",
        content_type: FORM.as_bytes(),
        id: "delivery-1-of-the-test",
        request_id: "78bfb51f-9a0b-41c7-96d7-76ff504772a8",
        event: None,
        now: 1_900_000_000,
    };
    let scheme = Descriptor::find(auth).unwrap();
    let signed = scheme.sign(auth, value.as_bytes(), &outgoing).ok()?;
    let mut headers: HeaderMap = signed.into_iter().collect();
    headers.insert(HOST, HeaderValue::from_static("hooks.example.test"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(FORM));
    let place = EndpointInfo {
        namespace: "team",
        public_url: "https://hooks.example.test",
        ..EndpointInfo::default()
    };
    let request = Request {
        headers: &headers,
        body: b"{}",
        now: 1_900_000_000,
        method: &Method::POST,
        target: "/hooks/team/in",
        certificates: &[],
    };
    let verifier = Verifier::with_held(place, auth, held);
    Some(verifier.is_ok_and(|(verifier, _)| verifier.verify(request).is_ok()))
}

/// Returns the schemes that verify requests by a shared secret.
fn schemes() -> impl Iterator<Item = (Auth, fn(&str) -> String)> {
    let others = ["sns", "paypal", "publicKey", "mtls", "none"];
    let names = SCHEMES.iter().map(|scheme| scheme.about.name);
    names
        .filter(move |name| !others.contains(name))
        .map(|name| {
            let written: fn(&str) -> String = match name {
                "basic" => |value| format!("user:{value}"),
                _ => str::to_owned,
            };
            (entry(name), written)
        })
}

#[test]
fn public_values_never_sign() {
    for (auth, written) in schemes() {
        let key = written(KEY);
        let mut tried = 0;
        for (name, value) in PUBLIC {
            let held = held(&[("webhook-secret", &key), (name, value)]);
            assert_eq!(passes(&auth, &held, &key), Some(true), "{auth:?} {name}");
            let passes = passes(&auth, &held, value);
            assert_ne!(passes, Some(true), "{auth:?} {name}: {value}");
            tried += usize::from(passes.is_some());
        }
        assert!(tried > 0, "{auth:?}");
    }
}

#[test]
fn generated_keys_are_a_rotation() {
    let keys = [
        [KEY, OTHER],
        [KEY, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"],
        [
            "5a3c1f0e-7b1d-4c55-9f0e-2b8f6d1e9a77",
            "0d3c1f0e-7b1d-4c55-9f0e-2b8f6d1e9a78",
        ],
        ["5ff1a6c1f0a8d0c2b7b1f0d9", "0b1c2d3e4f5a69788796a5b4"],
    ];
    for (auth, written) in schemes() {
        for keys in keys {
            let [current, previous] = keys.map(written);
            let held = held(&[("current", &current), ("previous", &previous)]);
            for key in [&current, &previous] {
                // A scheme may need longer keys, or others.
                let alone = passes(&auth, &self::held(&[("key", key)]), key);
                assert_eq!(passes(&auth, &held, key), alone, "{auth:?} {key}");
            }
        }
    }
}

#[test]
fn user_lists_and_chosen_keys_count() {
    let users = held(&[("alice", "alice:wonderland"), ("bob", "bob:builder")]);
    assert_eq!(passes(&entry("basic"), &users, "bob:builder"), Some(true));
    let gitlab = held(&[("token", "a-key-that-somebody-chose"), ("username", "git")]);
    let passes = |value| passes(&entry("gitlabToken"), &gitlab, value);
    assert_eq!(passes("a-key-that-somebody-chose"), Some(true));
    assert_eq!(passes("git"), Some(false));
}

#[test]
fn keys_in_use_are_reported() {
    let app = held(&[
        ("webhook", KEY),
        ("installation-id", "48213377"),
        ("org", "acme-production"),
    ]);
    let with = |key: Value| -> Auth {
        serde_json::from_value(json!({ "github": { "secretRef": { "name": "s", "key": key } } }))
            .unwrap()
    };
    let told = |auth: &Auth, held| Verifier::with_held(EndpointInfo::default(), auth, held);
    let (_, counted) = told(&entry("github"), &app).unwrap();
    let several = counted.several.unwrap();
    assert_eq!(
        (&*several.keys, several.left_out),
        (&["webhook".to_owned()][..], 2)
    );
    assert!(several.to_string().contains("secretRef.key"), "{several}");
    let named = with(json!(["org", "webhook"]));
    assert_eq!(told(&named, &app).unwrap().1.several, None);
    assert_eq!(passes(&named, &app, "acme-production"), Some(true));
    assert_eq!(
        passes(&with(json!("webhook")), &app, "acme-production"),
        Some(false)
    );
    for (key, why) in [
        (json!(["a", "b"]), "no key a, b"),
        (json!(5), "a list of names"),
    ] {
        let closed = told(&with(key), &app).unwrap_err().to_string();
        assert!(closed.contains(why), "{closed}");
    }
    for name in ["secret", "value", "webhook-token"] {
        let rotating = held(&[(name, "weak-one"), (&format!("{name}-2"), "12345678")]);
        for key in ["weak-one", "12345678"] {
            assert_eq!(
                passes(&entry("github"), &rotating, key),
                Some(true),
                "{name}"
            );
        }
    }
    let hosts = held(&[
        ("secret", "weak-one"),
        ("host", "host-one"),
        ("host-2", "host-two"),
    ]);
    assert_eq!(passes(&entry("github"), &hosts, "host-one"), Some(false));
    let urls = held(&[("url", "https://a.test/"), ("url-2", "https://b.test/")]);
    assert!(told(&entry("github"), &urls).is_err());
    let unclear = held(&[("a", "acme-production"), ("b", "48213377")]);
    let closed = told(&entry("github"), &unclear).unwrap_err().to_string();
    assert!(closed.contains("2 of its values may be public"), "{closed}");
}

/// A value of a Secret that begins with a server's certificate isn't used to verify clients, even if the
/// certificate of the server's authority follows. Such an authority is often public, and issues certificates to
/// everybody.
#[test]
fn server_certificate_is_no_authority() {
    let (authority, _) = &*external_keys::MUTUAL;
    let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
    let mut server = CertificateParams::default();
    let name = &mut server.distinguished_name;
    name.push(DnType::CommonName, "hooks.example.test");
    let server = server.signed_by(&KeyPair::generate().unwrap(), &issuer);
    let auth: Auth =
        serde_json::from_value(json!({ "mtls": { "ca": { "secretRef": { "name": "s" } } } }))
            .unwrap();
    let chain = format!("{}{authority}", server.unwrap().pem());
    for (values, keys) in [
        (
            [("ca.crt", authority), ("tls.crt", authority)],
            &["ca.crt"][..],
        ),
        ([("ca.crt", authority), ("server.pem", &chain)], &["ca.crt"]),
        ([("new", authority), ("old", authority)], &["new", "old"]),
    ] {
        let held = held(&values.map(|(name, value)| (name, value.as_str())));
        let (_, counted) = Verifier::with_held(EndpointInfo::default(), &auth, &held).unwrap();
        assert_eq!(counted.several.unwrap().keys, keys);
    }
}
