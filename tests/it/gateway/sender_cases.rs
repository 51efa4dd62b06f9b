//! Sends the cases of `tests/data/senders` to a gateway, and tests that X's handshake signs no event.

use std::collections::BTreeSet;

use base::{IngestorUid, testing::clock::ManualClock, time::Clock as _};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use endpoint::limits::Quota;
use flate2::{Compression, write::GzEncoder};
use gateway::Options;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};

use super::{
    issuer::{Issuer, PAYPAL},
    world::{World, exchange, loopback, request},
};
use crate::{
    common::{
        self,
        api::{create, ingestor_manifest, uid_of},
        web::Answer,
    },
    senders::{case_files, headers_of, keys_of},
};

/// A gateway for the cases of one sender.
struct Stage {
    world: World,
    clock: ManualClock,
    paypal: Issuer,
    /// The `group` of the last case, and its Ingestor.
    served: Option<(Value, IngestorUid)>,
    /// Number of endpoints that were created.
    endpoints: usize,
}

impl Stage {
    async fn start(first_case: &Value) -> Self {
        let paypal = Issuer::new().await;
        let public_url = Some("https://hooks.example.test".to_owned());
        let clock = ManualClock::at(base::Millis(first_case["now"].as_i64().unwrap() * 1_000));
        let options = Options {
            public_url,
            ..paypal.options()
        };
        let world = World::with_clock(std::sync::Arc::new(clock.clone()), options).await;
        let namespace = namespace_and_path(first_case).0;
        if namespace != "team" {
            common::namespace(&world.client, namespace).await;
        }
        Self {
            world,
            clock,
            paypal,
            served: None,
            endpoints: 0,
        }
    }

    /// Gives the case's URL a new Ingestor, unless the case continues its group. `None`: the API refuses it.
    async fn serve(&mut self, file: &Value, case: &Value) -> Option<IngestorUid> {
        if let Some((group, uid)) = &self.served
            && group.is_string()
            && *group == case["group"]
        {
            return Some(uid.clone());
        }
        let (namespace, path) = namespace_and_path(case);
        let ingestors =
            kube::Api::<api::Ingestor>::namespaced(self.world.client.clone(), namespace);
        if let Some((_, uid)) = self.served.take() {
            ingestors.delete(path, &Default::default()).await.unwrap();
            self.world.until_forgotten(&uid).await;
        }
        self.endpoints += 1;
        let (name, keys) = (format!("keys-{}", self.endpoints), keys_of(case));
        let has_keys = !keys.is_empty();
        if has_keys {
            let secret = json!({ "metadata": { "name": name }, "stringData": keys });
            create::<k8s_openapi::api::core::v1::Secret>(&self.world.client, namespace, secret)
                .await;
        }
        let mut config = case["config"].as_object().cloned().unwrap_or_default();
        let reference =
            json!({ "name": name, "key": has_keys.then(|| keys.keys().collect::<Vec<_>>()) });
        let scheme = file["scheme"].as_str().unwrap();
        match scheme {
            "paypal" => None,
            "publicKey" => config.insert("keys".to_owned(), json!({ "secretRef": reference })),
            _ => config.insert("secretRef".to_owned(), reference),
        };
        let mut webhook = file["webhook"].clone();
        webhook["auth"] = json!([{ scheme: config }]);
        let manifest =
            ingestor_manifest(namespace, path, json!({ "source": { "webhook": webhook } }));
        let manifest = serde_json::from_value(manifest).unwrap();
        let uid = uid_of(
            &ingestors
                .create(&Default::default(), &manifest)
                .await
                .ok()?,
        );
        let opens = has_keys || scheme == "paypal";
        self.world.facts(&uid, |facts| facts.serving == opens).await;
        self.served = Some((case["group"].clone(), uid.clone()));
        Some(uid)
    }

    async fn send(&self, case: &Value) -> Answer {
        assert_eq!(self.clock.now().0 / 1_000, case["now"].as_i64().unwrap());
        for (url, certificate) in case["fetched"].as_object().into_iter().flatten() {
            if let Some((_, path)) = url.split_once(&format!("https://{PAYPAL}/")) {
                self.paypal
                    .publish(&format!("/{path}"), certificate.as_str().map(str::to_owned));
            }
        }
        let text = |field: &str| case[field].as_str().unwrap();
        let body = STANDARD.decode(text("body_b64")).unwrap();
        self.world
            .raw(&request(
                text("method"),
                text("url"),
                &headers_of(case),
                &body,
            ))
            .await
    }

    async fn run(&mut self, file: &Value, case: &Value) {
        let (id, expect) = (&case["id"], case["expect"].as_str().unwrap());
        let Some(uid) = self.serve(file, case).await else {
            return assert_eq!(case["reason"], "refused_configuration", "{id}");
        };
        let stored_before = self.world.tally(&uid).requests;
        let asked_before = self.paypal.requests();
        let answer = self.send(case).await;
        let is_as_expected = match expect {
            "accept" | "answer" => answer.status < 300 && !answer.is_replay(),
            "duplicate" => answer.status < 300 && answer.is_replay(),
            "no_answer" => (400..500).contains(&answer.status),
            _ => answer.status == 401 && case["reason"] != "refused_configuration",
        };
        assert!(is_as_expected, "{id}: {answer:?} {}", answer.text());
        assert_answer(&answer, &case["answer"], id);
        let stored = self.world.tally(&uid).requests - stored_before;
        let of_single = u64::from(expect == "accept");
        assert_eq!(stored, case["events"].as_u64().unwrap_or(of_single), "{id}");
        if expect == "accept"
            && file["webhook"]["idempotency"]["byContent"] == true
            && file["scheme"] == "publicKey"
        {
            let mut replayed = case.clone();
            replayed["headers"]
                .as_array_mut()
                .unwrap()
                .push(json!(["Idempotency-Key", "new"]));
            assert!(self.send(&replayed).await.is_replay(), "{id}");
        }
        if case["fetches"] == 0 {
            assert_eq!(self.paypal.requests(), asked_before, "{id}");
        }
        if let Some(key) = case["never_stored"].as_str() {
            let event = self.world.records(&uid).await.remove(0).event;
            assert!(
                !format!("{:?} {}", event.headers, event.query).contains(key),
                "{id}"
            );
        }
    }
}

fn namespace_and_path(case: &Value) -> (&str, &str) {
    let path = case["url"].as_str().unwrap().split('?').next().unwrap();
    path.strip_prefix("/hooks/")
        .unwrap()
        .split_once('/')
        .unwrap()
}

#[track_caller]
fn assert_answer(answer: &Answer, expected: &Value, id: &Value) {
    for (field, expected) in expected.as_object().into_iter().flatten() {
        let actual = match field.as_str() {
            "status" => json!(answer.status),
            "content_type" => json!(
                answer
                    .header("content-type")
                    .and_then(|it| it.split(';').next())
            ),
            "body" => json!(answer.text()),
            "json" => answer.json(),
            _ => {
                let names = expected.as_object().unwrap().keys();
                names
                    .map(|name| (name.clone(), json!(answer.header(name))))
                    .collect()
            }
        };
        assert_eq!(actual, *expected, "{id}: {field}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_case_gets_its_answer() {
    for file in case_files() {
        let cases = file["cases"].as_array().unwrap();
        let mut stage = Stage::start(&cases[0]).await;
        for case in cases {
            stage.run(&file, case).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_answer_to_a_token_of_x_signs_an_event() {
    const ALPHABET: &[u8] = b"AZaz0123456789+/=_-{}\"[] \x1f";
    let mut options = loopback();
    options.limits.address = Quota::new(1_000_000, 1_000_000);
    let world = World::with_options(options).await;
    let hmac = json!({ "secretRef": { "name": "hook" }, "header": "X-Sig", "encoding": "base64", "prefix": "sha256=" });
    let form = "application/x-www-form-urlencoded";
    let webhook = json!({ "auth": [{ "hmac": hmac }], "handshake": "x", "contentTypes": ["application/json", form] });
    let uid = world.serve("x", webhook).await;
    let mut rng = StdRng::seed_from_u64(74);
    let mut statuses = BTreeSet::new();
    for round in 0..1_000 {
        let length = rng.random_range(1..8);
        let token: Vec<u8> = (0..length)
            .map(|_| ALPHABET[rng.random_range(0..ALPHABET.len())])
            .collect();
        let escaped: String = token.iter().map(|byte| format!("%{byte:02X}")).collect();
        let mut stream = world.connect().await;
        let asked = exchange(
            &mut stream,
            &request(
                "GET",
                &format!("/hooks/team/x?crc_token={escaped}"),
                &[],
                b"",
            ),
        )
        .await;
        if asked.status != 200 {
            continue;
        }
        let (header, body) = match round % 3 {
            0 => (("Content-Type", "application/json"), token),
            1 => (
                ("Content-Type", form),
                format!("payload={escaped}").into_bytes(),
            ),
            _ => {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                std::io::Write::write_all(&mut encoder, &token).unwrap();
                (("Content-Encoding", "gzip"), encoder.finish().unwrap())
            }
        };
        let answer = asked.json();
        let headers = [
            ("X-Sig", answer["response_token"].as_str().unwrap()),
            header,
        ];
        statuses.insert(
            exchange(
                &mut stream,
                &request("POST", "/hooks/team/x", &headers, &body),
            )
            .await
            .status,
        );
    }
    assert_eq!(statuses, BTreeSet::from([401]));
    assert_eq!(world.tally(&uid).requests, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_in_the_query_is_not_stored_with_the_header_of_a_proxy() {
    let world = World::new().await;
    world.secret("key", &[("secret", "a+key/with=signs")]).await;
    let auth = json!({ "apiKey": { "secretRef": { "name": "key" }, "query": "key" } });
    let uid = world.serve("list", json!({ "auth": [auth] })).await;
    let target = "/hooks/team/list?a=1&key=a%2Bkey%2Fwith%3Dsigns";
    assert_eq!(
        world
            .post(target, &[("X-Request-Uri", target)], b"{}")
            .await
            .status,
        202
    );
    let event = world.records(&uid).await.remove(0).event;
    assert_eq!(&*event.query, "a=1");
    assert!(
        !format!("{:?}", event.headers).contains("signs"),
        "{:?}",
        event.headers
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_topic_of_one_shopify_action_is_an_event() {
    let world = World::new().await;
    world.secret("key", &[("secret", "a long secret")]).await;
    let auth = json!({ "shopify": { "secretRef": { "name": "key" } } });
    let uid = world.serve("shop", json!({ "auth": [auth] })).await;
    let signature = verify::sign::mac(Default::default(), b"a long secret", &[b"{}"]);
    let signature = STANDARD.encode(signature);
    for (delivery, is_retry) in [("created", false), ("paid", false), ("paid", true)] {
        let headers = [
            ("X-Shopify-Hmac-Sha256", &*signature),
            ("X-Shopify-Event-Id", "one-action"),
            ("X-Shopify-Webhook-Id", delivery),
        ];
        let answer = world.post("/hooks/team/shop", &headers, b"{}").await;
        assert_eq!((answer.status, answer.is_replay()), (202, is_retry));
    }
    assert_eq!(world.tally(&uid).requests, 2);
}
