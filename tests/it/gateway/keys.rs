//! Tests tokens and signed requests whose public keys the gateway reads from a URL or a `ConfigMap`.

use std::{sync::Arc, time::Duration};

use base::{
    testing::clock::ManualClock,
    time::{Clock as _, SystemClock},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use k8s_openapi::api::core::v1::ConfigMap;
use rcgen::{KeyPair, PKCS_ED25519};
use reports::facts::{IngestorState, SecretState};
use serde_json::{Value, json};
use signatures::Signer;

use super::{
    issuer::{HOST, Issuer},
    world::{BODY, World, github},
};
use crate::common::{api::ApiExt as _, eventually, web::Answer};

const PATH: &str = "/hooks/team/token";

/// Key pair with which a simulated token issuer signs, and the key's id.
pub(super) struct Key(&'static str, KeyPair);

impl Key {
    pub(super) fn new(id: &'static str) -> Self {
        Self(id, KeyPair::generate_for(&PKCS_ED25519).unwrap())
    }

    fn jwk(&self) -> Value {
        let x = URL_SAFE_NO_PAD.encode(self.1.public_key_raw());
        json!({ "kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": self.0, "x": x })
    }

    pub(super) fn token(&self, more: &Value) -> String {
        let now = SystemClock.now().0 / 1_000;
        let mut claims = json!({
            "iss": "https://issuer.example.test", "aud": "zen", "exp": now + 600, "team": "team",
        });
        let more = more.as_object().unwrap().clone();
        claims.as_object_mut().unwrap().extend(more);
        let signer = Signer::read(self.1.serialize_pem().as_bytes()).unwrap();
        signer.token(Some(self.0), &claims).unwrap()
    }
}

pub(super) fn jwks(keys: &[&Key]) -> String {
    let keys: Vec<_> = keys.iter().map(|key| key.jwk()).collect();
    json!({ "keys": keys }).to_string()
}

pub(super) fn webhook(more: &Value) -> Value {
    let mut jwt = json!({
        "issuer": "https://issuer.example.test", "audiences": ["zen"], "tenantClaim": "team",
        "keys": { "url": format!("https://{HOST}/jwks") },
    });
    let more = more.as_object().unwrap().clone();
    jwt.as_object_mut().unwrap().extend(more);
    json!({ "auth": [{ "jwt": jwt }] })
}

pub(super) async fn send(world: &World, token: &str) -> Answer {
    let value = format!("Bearer {token}");
    world.post(PATH, &[("Authorization", &value)], BODY).await
}

#[tokio::test(flavor = "multi_thread")]
async fn issuer_keys_verify_and_rotate() {
    let (issuer, old, new) = (Issuer::new().await, Key::new("old"), Key::new("new"));
    issuer.publish("/jwks", Some(jwks(&[&old])));
    let clock = ManualClock::at(SystemClock.now());
    let world = World::with_clock(Arc::new(clock.clone()), issuer.options()).await;
    let once = webhook(&json!({ "singleUse": true }));
    let uid = world.serve("token", once).await;

    let good = old.token(&json!({ "jti": "1" }));
    assert_eq!(send(&world, &good).await.status, 202);
    let again = send(&world, &good).await;
    assert!(again.is_replay());
    let records = world.records(&uid).await;
    let mut stored = records[0].event.headers.pairs();
    assert!(stored.all(|(name, _)| name != "authorization"));

    let past = SystemClock.now().0 / 1_000 - 200;
    let (unsigned, _) = good.rsplit_once('.').unwrap();
    for (token, status) in [
        (old.token(&json!({ "jti": "2", "exp": past })), 401),
        (old.token(&json!({ "jti": "2", "aud": "other" })), 401),
        (old.token(&json!({ "jti": "2", "team": "others" })), 403),
        (Key::new("old").token(&json!({ "jti": "2" })), 401),
        (format!("{unsigned}."), 401),
        ("x".to_owned(), 401),
    ] {
        send(&world, &token).await.is_problem(status);
    }
    world.post(PATH, &[], BODY).await.is_problem(401);
    assert_eq!(issuer.asked("/jwks"), 1);

    // An unknown key makes the gateway ask again, but not twice within half a minute.
    issuer.publish("/jwks", Some(jwks(&[&old, &new])));
    let next = new.token(&json!({ "jti": "3" }));
    send(&world, &next).await.is_problem(401);
    assert_eq!(issuer.asked("/jwks"), 1);
    clock.advance(Duration::from_secs(31));
    assert_eq!(send(&world, &next).await.status, 202);
    let unknown = Key::new("unknown").token(&json!({ "jti": "4" }));
    send(&world, &unknown).await.is_problem(401);
    assert_eq!(issuer.asked("/jwks"), 2);

    // Keys that were fetched go on counting while their URL is away.
    issuer.publish("/jwks", None);
    clock.advance(Duration::from_secs(31));
    send(&world, &unknown).await.is_problem(503);
    let known = old.token(&json!({ "jti": "5" }));
    assert_eq!(send(&world, &known).await.status, 202);
    assert_eq!(world.tally(&uid).requests, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_keys_close_endpoint() {
    let (issuer, key) = (Issuer::new().await, Key::new("a"));
    let world = World::with_options(issuer.options()).await;

    let missing = lacks_keys("answered 404");
    let uid = world.ingestor("token", webhook(&json!({})), missing).await;
    let token = key.token(&json!({}));
    send(&world, &token).await.is_problem(503);
    // Who is verified in another way isn't shut out, and who isn't is to come again.
    let mut both = webhook(&json!({}));
    both["auth"] = json!([both["auth"][0], github()["auth"][0]]);
    world.serve("token", both).await;
    assert_eq!(world.post_signed(PATH, &[], BODY).await.status, 202);
    send(&world, &token).await.is_problem(503);
    world.post(PATH, &[], BODY).await.is_problem(401);
    issuer.publish("/other", Some(jwks(&[&key])));
    let other = webhook(&json!({ "keys": { "url": format!("https://{HOST}/other") } }));
    let is_served = |facts: &IngestorState| facts.serving && facts.generation == Some(3);
    world.ingestor("token", other, is_served).await;
    assert_eq!(send(&world, &token).await.status, 202);
    assert_eq!(world.tally(&uid).requests, 2);
}

/// Returns whether a gateway reports that it has no keys, for a reason with this text.
fn lacks_keys(text: &str) -> impl Fn(&IngestorState) -> bool {
    move |facts| matches!(&facts.secret, SecretState::NoKeys { why } if why.contains(text))
}

pub(super) async fn config_map(world: &World, text: &str) {
    let data = json!({ "data": { "jwks.json": text } });
    world.api::<ConfigMap>().upsert("keys", data).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn config_map_keys_rotate() {
    let world = World::new().await;
    let (old, new) = (Key::new("old"), Key::new("new"));
    let source = webhook(&json!({ "keys": { "configMapRef": { "name": "keys" } } }));
    let missing = lacks_keys("ConfigMap keys doesn't exist");
    let uid = world.ingestor("token", source, missing).await;
    send(&world, &old.token(&json!({}))).await.is_problem(503);
    config_map(&world, &jwks(&[&old])).await;
    world.facts(&uid, |facts| facts.serving).await;
    assert_eq!(send(&world, &old.token(&json!({}))).await.status, 202);
    config_map(&world, &jwks(&[&new])).await;
    let counts = async || send(&world, &new.token(&json!({}))).await.status == 202;
    eventually("the new key counts", counts).await;
    send(&world, &old.token(&json!({}))).await.is_problem(401);
}
