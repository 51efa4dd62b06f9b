//! Tests the way from `zen-fabric init` to a service, for each sender that has cases.

use std::collections::BTreeMap;

use base::time::{Clock as _, SystemClock};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use k8s_openapi::api::core::v1::ConfigMap;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};

use super::*;
use crate::{command::Files, repository::read, senders::case_files};

/// Secret of the Destinations that can't sign with their sender's.
pub(super) const SIGNING_SECRET: &str = "whsec_bmV3LTNIZjV5QjhqRDJzTjdrVzRnWDlh";

impl Shop {
    /// Applies what `init` prints for the sender of a file of cases. Returns the key with which `send` signs.
    async fn init(&self, file: &Value, service: &Recorder) -> String {
        let (name, case) = (file["sender"].as_str().unwrap(), &file["cases"][0]);
        let secret = case["secrets"][0].as_str().unwrap_or_default();
        let algorithm = case["config"]["algorithm"].as_str();
        let of_key_pair = algorithm.filter(|_| file["scheme"] == "publicKey");
        self.connect(name, secret, of_key_pair, service).await
    }

    /// Applies what `init` prints for a sender, with this secret or else a new key pair of the algorithm. Returns the
    /// key with which `send` signs.
    pub(super) async fn connect(
        &self,
        name: &str,
        secret: &str,
        algorithm: Option<&str>,
        service: &Recorder,
    ) -> String {
        let mut key = secret.to_owned();
        if let Some(algorithm) = algorithm {
            let is_ed25519 = algorithm == "ed25519";
            let pair = KeyPair::generate_for(if is_ed25519 {
                &PKCS_ED25519
            } else {
                &PKCS_ECDSA_P256_SHA256
            })
            .unwrap();
            let map = json!({ "metadata": { "name": format!("{name}-webhook") }, "data": { "key": pair.public_key_pem() } });
            self.api::<ConfigMap>().await.create_from(map).await;
            key = pair.serialize_pem();
        } else {
            self.secret(&format!("{name}-webhook"), json!({ "secret": key }))
                .await;
        }
        self.secret(
            &format!("{name}-signing"),
            json!({ "secret": SIGNING_SECRET }),
        )
        .await;
        let manifest = zen_fabric(&format!(
            "init --sender {name} -n shop --to {}/{name}",
            service.url
        ))
        .await
        .quiet();
        let objects: Vec<Value> = serde_saphyr::from_multiple(&manifest).unwrap();
        let [ingestor, destination] = objects.try_into().unwrap();
        self.api::<Destination>()
            .await
            .create_from(destination)
            .await;
        self.api::<Ingestor>().await.create_from(ingestor).await;
        key
    }

    pub(super) async fn until_ready(&self, name: &str) {
        let ingestors = self.api::<Ingestor>().await;
        eventually(&format!("{name} is ready"), async || {
            let conditions = ingestors
                .get(name)
                .await
                .unwrap()
                .status
                .unwrap_or_default()
                .conditions;
            conditions
                .iter()
                .any(|it| it.type_ == "Ready" && it.status == "True")
        })
        .await;
    }

    /// Sends the body of a sender's first case with a fresh signature, once its Ingestor is ready.
    async fn send_as(&self, file: &Value, key: &str) -> Output {
        let name = file["sender"].as_str().unwrap();
        self.until_ready(name).await;
        let folder = Files::new();
        let (body, key) = (
            folder.write("body", body_of(file)),
            folder.write("key", key),
        );
        let url = format!("{}/hooks/shop/{name}", self.dev.ready.gateway);
        zen_fabric(&format!(
            "send --sender {name} --url {url} --secret-file {key} --data @{body}"
        ))
        .await
    }
}

fn body_of(file: &Value) -> Vec<u8> {
    STANDARD
        .decode(file["cases"][0]["body_b64"].as_str().unwrap())
        .unwrap()
}

#[tokio::test]
async fn every_sender_becomes_ready_and_is_forwarded() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let mut keys = Vec::new();
    let files = case_files();
    for file in &files {
        keys.push(shop.init(file, &service).await);
    }
    for (file, key) in files.iter().zip(&keys) {
        let (name, count) = (file["sender"].as_str().unwrap(), service.requests().len());
        let sent = shop.send_as(file, key).await;
        if name == "paypal" {
            sent.fails(2, "only PayPal has the key");
            continue;
        }
        sent.ok();
        let request = service.request(count).await;
        assert_eq!(request.uri(), &*format!("/{name}"));
        assert_eq!(request.headers()["zen-method"], "POST");
        assert!(!format!("{:?}", request.headers()).contains(key), "{name}");
        // `send` writes these senders' signatures into the body.
        if !["adyen", "mailgun"].contains(&name) {
            assert_eq!(request.body(), &body_of(file), "{name}");
        }
    }
    // The libraries for Node.js accept other forms too, but those for Go don't.
    let forwarded = service.requests();
    let header = |name: &str| {
        let value = forwarded.iter().find_map(|it| it.headers().get(name));
        value.unwrap().to_str().unwrap().to_owned()
    };
    assert_contains(&header("workos-signature"), ", v1=");
    assert!(header("x-orb-timestamp").ends_with(".000000"));
    let report = shop.dev.run("check", "").await;
    assert_contains(
        &(report.out + &report.err),
        "Ingestor shop/mailgun accepts unsigned bodies",
    );
}

#[tokio::test]
#[ignore = "needs receivers: make test-long"]
async fn the_library_of_each_sender_accepts_its_forwarded_sample() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let calls: BTreeMap<String, String> =
        serde_json::from_str(&read("tools/pins/receivers/verify.json")).unwrap();
    for (count, (name, call)) in calls.iter().enumerate() {
        let key = shop.connect(name, SIGNING_SECRET, None, &service).await;
        shop.until_ready(name).await;
        let url = format!("{}/hooks/shop/{name}", shop.dev.ready.gateway);
        zen_fabric(&format!("send --sender {name} --url {url} --secret {key}"))
            .await
            .ok();
        let request = service.request(count).await;
        // Paddle allows 5 s, which loading a library can take on a busy machine. So the clock shows the arrival.
        let arrived_at = SystemClock.now().0;
        let script = format!(
            "{{ const key = {}; globalThis.Date = class extends Date {{
                 constructor(...given) {{ super(...(given.length ? given : [{arrived_at}])); }}
                 static now() {{ return {arrived_at}; }}
               }};
               return {call}; }}",
            json!(key)
        );
        assert_eq!(
            libraries::judge(&service, &request, &script),
            true,
            "{name}"
        );
    }
    assert_eq!(service.requests().len(), calls.len());
}

#[tokio::test]
async fn the_method_is_forwarded_and_no_sender_can_fake_it() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    let webhook = json!({ "auth": [{ "none": {} }], "methods": ["POST", "PUT"] });
    shop.ingestor_with(webhook, json!([{ "name": "billing" }]))
        .await;
    for (index, method) in ["POST", "PUT"].into_iter().enumerate() {
        let url = format!("{}/hooks/shop/hook", shop.dev.ready.gateway);
        zen_fabric(&format!(
            "send --url {url} --method {method} --header 'zen-method: PATCH'"
        ))
        .await
        .ok();
        let request = service.request(index).await;
        assert_eq!(
            (
                request.method().as_str(),
                request.headers()["zen-method"].to_str().unwrap()
            ),
            ("POST", method)
        );
    }
}
