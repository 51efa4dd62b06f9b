//! Tests the verification of JSON Web Tokens with tokens made by `PyJWT`, and with cases that those don't cover.

use aws_lc_rs::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _},
};
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::keys::{Source, read};

const NOW: i64 = 1_900_603_166;

fn rules() -> Rules {
    Rules {
        issuer: "https://issuer.example.test".to_owned(),
        audiences: vec!["zen-fabric".to_owned()],
        algorithms: vec![Algorithm::Rs256, Algorithm::Es256, Algorithm::EdDsa],
        skew_seconds: 120,
        ..Rules::default()
    }
}

/// Returns the token of a request in the test vectors: the text after `Bearer` in `Authorization`, if that header
/// occurs once.
fn token(case: &Value) -> Option<String> {
    let headers = case["headers"].as_array().unwrap();
    let mut values = headers.iter().filter(|h| h[0] == "Authorization");
    let value = values.next()?[1].as_str().unwrap();
    let (scheme, token) = value.split_once(' ').unwrap_or((value, ""));
    let once = values.next().is_none() && scheme.eq_ignore_ascii_case("bearer");
    once.then(|| token.to_owned())
}

#[test]
fn vectors_get_the_same_verdict() {
    let text = include_str!("../../../../../tests/data/vectors/jwt.json");
    let file: Value = serde_json::from_str(text).unwrap();
    let cases = file["cases"].as_array().unwrap();
    assert!(cases.len() >= 44);
    for case in cases {
        let id = &case["id"];
        let names = case["config"]["algorithms"].as_array().unwrap();
        let names = names.iter().map(|name| name.as_str().unwrap());
        let rules = Rules {
            algorithms: names
                .map(|name| Algorithm::from_jose(name).unwrap())
                .collect(),
            ..rules()
        };
        let keys = match case["keys"]["secret"].as_str() {
            Some(secret) => read(secret.as_bytes(), None, Source::Secret),
            None => read(
                case["keys"]["jwks"].to_string().as_bytes(),
                None,
                Source::Public,
            ),
        };
        let judge = TokenVerifier::new(rules, &keys.unwrap());
        let verdict = token(case).map(|token| judge.verify(&token, case["now"].as_i64().unwrap()));
        let reason = case["reason"].as_str();
        match (case["expect"].as_str().unwrap(), verdict) {
            ("accept", Some(Ok(_))) => {}
            ("reject", None) => {
                // What the header's form decides is judged before there is a token.
                let before = ["missing_signature", "malformed", "bad_signature"];
                assert!(before.contains(&reason.unwrap()), "{id}");
            }
            ("reject", Some(Err(why))) => {
                let expected = match reason.unwrap() {
                    "missing_claim" => "bad_claim",
                    other => other,
                };
                // Two are signed by nobody's key, and are also wrong in another way.
                let also = why == TokenError::BadSignature
                    && ["malformed", "unknown_key"].contains(&expected);
                assert!(
                    also || why.label() == expected,
                    "{id}: {why:?}, not {expected}"
                );
            }
            (expected, got) => panic!("{id}: expected {expected}, got {got:?}"),
        }
    }
}

/// Issuer of JSON Web Tokens for tests, with its own key.
struct Issuer(EcdsaKeyPair);

impl Issuer {
    fn new() -> Self {
        Self(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    fn key(&self) -> Key {
        let point = self.0.public_key().as_ref();
        let jwk = json!({
            "kty": "EC", "crv": "P-256", "kid": "k",
            "x": URL_SAFE_NO_PAD.encode(&point[1..33]), "y": URL_SAFE_NO_PAD.encode(&point[33..]),
        });
        let keys = read(jwk.to_string().as_bytes(), None, Source::Public);
        keys.unwrap().remove(0)
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = self
            .0
            .sign(&SystemRandom::new(), signed.as_bytes())
            .unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn claims(more: &Value) -> Value {
    let mut claims = json!({
        "iss": "https://issuer.example.test", "aud": "zen-fabric", "exp": NOW + 600,
    });
    let more = more.as_object().unwrap().clone();
    claims.as_object_mut().unwrap().extend(more);
    claims
}

#[test]
fn only_a_valid_token_gives_its_claims() {
    let issuer = Issuer::new();
    let verifier = TokenVerifier::new(rules(), &[issuer.key()]);
    let header = json!({ "alg": "ES256", "kid": "k" });
    let claims = claims(&json!({ "groups": ["sre"] }));
    let token = issuer.sign(&header, &claims);
    assert_eq!(verifier.verified_claims(&token, NOW), Ok(claims.clone()));
    let later = verifier.verified_claims(&token, NOW + 1_000);
    assert_eq!(later, Err(TokenError::Expired));
    let foreign = verifier.verified_claims(&Issuer::new().sign(&header, &claims), NOW);
    assert_eq!(foreign, Err(TokenError::BadSignature));
}

#[test]
fn claims_and_type_are_required() {
    let issuer = Issuer::new();
    let judged = |change: &dyn Fn(&mut Rules), typ: &str, more: Value| {
        let mut rules = rules();
        change(&mut rules);
        let token = issuer.sign(
            &json!({ "alg": "ES256", "kid": "k", "typ": typ }),
            &claims(&more),
        );
        TokenVerifier::new(rules, &[issuer.key()]).verify(&token, NOW)
    };
    let claim = |name: &str, value: &str| {
        let (name, value) = (name.to_owned(), value.to_owned());
        move |rules: &mut Rules| {
            rules
                .claims
                .push((name.clone(), vec!["x".into(), value.clone()]));
        }
    };
    assert!(
        judged(
            &claim("repository", "octo/hello"),
            "JWT",
            json!({ "repository": "octo/hello" })
        )
        .is_ok()
    );
    assert!(
        judged(
            &claim("groups", "a"),
            "JWT",
            json!({ "groups": ["b", "a"] })
        )
        .is_ok()
    );
    assert!(
        judged(
            &claim("email_verified", "true"),
            "JWT",
            json!({ "email_verified": true })
        )
        .is_ok()
    );
    for more in [
        json!({}),
        json!({ "repository": "octo/hello2" }),
        json!({ "repository": null }),
    ] {
        let refused = judged(&claim("repository", "octo/hello"), "JWT", more).unwrap_err();
        assert_eq!(refused, TokenError::BadClaim);
    }
    let typed = |rules: &mut Rules| rules.token_type = Some("at+jwt".into());
    assert!(judged(&typed, "application/AT+JWT", json!({})).is_ok());
    assert_eq!(judged(&typed, "JWT", json!({})), Err(TokenError::BadHeader));
    let tenant = |rules: &mut Rules| rules.tenant_claim = Some("team".into());
    let token = judged(&tenant, "JWT", json!({ "team": "a" })).unwrap();
    assert_eq!(token.tenant.as_deref(), Some("a"));
    assert_eq!(
        judged(&tenant, "JWT", json!({ "team": 7 })),
        Err(TokenError::BadClaim)
    );
    let once = |rules: &mut Rules| rules.requires_jti = true;
    assert_eq!(judged(&once, "JWT", json!({})), Err(TokenError::BadClaim));
    assert_eq!(
        judged(&once, "JWT", json!({ "jti": "a b" })),
        Err(TokenError::BadClaim)
    );
    assert_eq!(
        judged(&once, "JWT", json!({ "jti": "7" }))
            .unwrap()
            .id
            .as_deref(),
        Some("7")
    );
}

#[test]
fn cached_token_still_expires() {
    let issuer = Issuer::new();
    let judge = TokenVerifier::new(rules(), &[issuer.key()]);
    let token = issuer.sign(&json!({ "alg": "ES256" }), &claims(&json!({ "nbf": NOW })));
    for (at, expected) in [
        (NOW, Ok(())),
        (NOW + 720, Ok(())),
        (NOW + 721, Err(TokenError::Expired)),
        (NOW - 120, Ok(())),
        (NOW - 121, Err(TokenError::NotYetValid)),
    ] {
        assert_eq!(
            judge.verify(&token, at).map(|_| ()),
            expected,
            "{}",
            at - NOW
        );
    }
    let mut forged = token.into_bytes();
    let last = forged.len() - 10;
    forged[last] = if forged[last] == b'A' { b'B' } else { b'A' };
    let forged = String::from_utf8(forged).unwrap();
    assert_eq!(judge.verify(&forged, NOW), Err(TokenError::BadSignature));
}

#[test]
fn key_without_algorithm_takes_first_fitting() {
    let issuer = Issuer::new();
    let key = issuer.key();
    assert_eq!(
        key.pin(&rules().algorithms).unwrap().algorithm(),
        Algorithm::Es256
    );
    assert!(
        key.pin(&[Algorithm::Rs256, Algorithm::Hs256, Algorithm::Es384])
            .is_none()
    );
}

proptest! {
    #[test]
    fn arbitrary_text_is_no_token(text in "[a-zA-Z0-9_.-]{0,200}", header in "\\PC{0,40}") {
        let judge = TokenVerifier::new(rules(), &[Issuer::new().key()]);
        prop_assert!(judge.verify(&text, NOW).is_err());
        let dressed = format!("{}.{text}.", URL_SAFE_NO_PAD.encode(header));
        prop_assert!(judge.verify(&dressed, NOW).is_err());
    }
}
