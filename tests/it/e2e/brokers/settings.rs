//! Tests the optional fields of `kafka` and `nats`, and brokers whose settings aren't the defaults.

use cluster::brokers::{Broker, Kind, Mode, PASSWORD, Topic};
use serde_json::{Value, json};

use super::{BODY, ONE_KAFKA, Shop, event_ids, patiently, start};
use crate::common::assert_contains;

fn spec_with(broker: &Broker, topic: &str, fields: Value) -> Value {
    let mut spec = broker.destination_spec(topic);
    json_patch::merge(&mut spec, &fields);
    spec
}

fn own_headers() -> Value {
    json!([
        { "name": "x-shop", "value": "ours" },
        { "name": "x-customer", "expression": "body.?customer" },
        { "name": "x-token", "secretRef": { "name": "shop", "key": "password" } },
    ])
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn kafka_gets_compressed_batches_with_own_headers_in_new_partitions() {
    let _alone = ONE_KAFKA.lock().await;
    let kafka = start(Kind::Kafka, Mode::Open).await;
    kafka.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&kafka.address]).await;
    shop.secrets_for(&kafka).await;
    let compressions = ["gzip", "lz4", "none", "snappy"];
    for name in compressions {
        let fields =
            json!({ "compression": name, "headers": own_headers(), "maxRequestBytes": 20_000 });
        shop.forward(name, spec_with(&kafka, "hooks", json!({ "kafka": fields })))
            .await;
        shop.post(
            name,
            "large",
            &json!({ "padding": "x".repeat(20_000) }).to_string(),
        )
        .await;
        shop.post(name, name, BODY).await;
    }
    for name in compressions {
        shop.until_sent(name, 1, 1).await;
    }
    let letter = &shop.dead_letters("none").await[0];
    assert_contains(
        letter["message"].as_str().unwrap(),
        "exceed maxRequestBytes",
    );
    let stored = kafka.read("hooks").await.unwrap();
    assert_eq!(Vec::from_iter(event_ids(&stored)), compressions);
    for record in &stored {
        let headers = ["x-shop", "x-customer", "x-token"].map(|name| &record.headers[name]);
        assert_eq!(headers, ["ours", "cus_1", PASSWORD]);
        assert_eq!(record.body, BODY);
    }

    kafka.set_partitions("hooks", 6).await.unwrap();
    let mut number = 0;
    patiently("a new partition is used", async || {
        for _ in 0..20 {
            number += 1;
            let body = json!({ "customer": number }).to_string();
            shop.post("none", &number.to_string(), &body).await;
        }
        tokio::time::sleep(std::time::Duration::from_secs(5)).await;
        let lengths = kafka.partition_lengths("hooks").await.unwrap();
        let is_used = lengths.iter().skip(3).any(|length| *length > 0);
        is_used.then_some(()).ok_or_else(|| format!("{lengths:?}"))
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn a_quota_of_kafka_makes_no_duplicates() {
    let _alone = ONE_KAFKA.lock().await;
    let kafka = start(Kind::Kafka, Mode::Open).await;
    kafka.create("hooks", Topic::default()).await.unwrap();
    kafka.set_quota(150_000).await.unwrap();
    let shop = Shop::start(&[&kafka.address]).await;
    shop.forward(
        "hooks",
        spec_with(&kafka, "hooks", json!({ "enabled": false })),
    )
    .await;
    // Kafka lets ten seconds of the quota pass at once. The rest takes longer than the producer waits for a batch.
    let body = json!({ "padding": "x".repeat(40_000) }).to_string();
    for number in 0..200 {
        shop.post("hooks", &number.to_string(), &body).await;
    }
    shop.enable("hooks").await;
    shop.until_sent("hooks", 200, 0).await;
    let lengths = kafka.partition_lengths("hooks").await.unwrap();
    assert_eq!(lengths.iter().sum::<usize>(), 200);
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn a_wrong_advertised_address_is_named() {
    let _alone = ONE_KAFKA.lock().await;
    let kafka = start(Kind::Kafka, Mode::Misadvertised).await;
    let shop = Shop::start(&[&kafka.address]).await;
    shop.forward("hooks", kafka.destination_spec("hooks")).await;
    for text in ["the brokers that it advertises don't", &kafka.sasl_address] {
        shop.until_not_ready("hooks", "Unreachable", text).await;
    }
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn nats_gets_a_subject_from_the_event_and_a_bad_one_holds_up_no_other() {
    let nats = start(Kind::Nats, Mode::Open).await;
    nats.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&nats.address]).await;
    shop.secrets_for(&nats).await;
    let fields = json!({ "tokens": "body.type.split('.')", "headers": own_headers() });
    shop.forward(
        "hooks",
        spec_with(&nats, "hooks", json!({ "nats": fields })),
    )
    .await;
    for (id, kind) in [("wildcard", "ok.>"), ("uncovered", "other.paid")] {
        shop.post("hooks", id, &json!({ "type": kind }).to_string())
            .await;
    }
    let mut good = 0;
    patiently("both bad events are given up", async || {
        good += 1;
        let body = r#"{"type":"ok.paid","customer":"cus_1"}"#;
        shop.post("hooks", &good.to_string(), body).await;
        let letters = shop.dead_letters("hooks").await;
        (letters.len() == 2)
            .then_some(())
            .ok_or_else(|| format!("{letters:?}"))
    })
    .await;
    shop.until_sent("hooks", good, 2).await;
    let letters = json!(shop.dead_letters("hooks").await).to_string();
    assert_contains(&letters, "spec.nats.tokens failed: token 2 has `*`, `>`");
    assert_contains(
        &letters,
        "no JetStream stream for the subject hooks with an event's tokens",
    );
    for message in nats.read("hooks").await.unwrap() {
        assert_eq!(message.subject, "hooks.ok.paid");
        let headers = ["x-shop", "x-customer"].map(|name| &message.headers[name]);
        assert_eq!(headers, ["ours", "cus_1"]);
    }
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn nats_with_handshake_first_needs_its_field() {
    let nats = start(Kind::Nats, Mode::HandshakeFirst).await;
    nats.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&nats.address]).await;
    shop.secrets_for(&nats).await;
    let tls =
        json!({ "ca": { "secretRef": { "name": "ca" } }, "clientSecretRef": { "name": "client" } });
    for (name, is_first) in [("with", true), ("without", false)] {
        let fields = json!({ "plaintext": null, "tls": tls, "secretRef": { "name": "shop" }, "handshakeFirst": is_first });
        shop.forward(name, spec_with(&nats, "hooks", json!({ "nats": fields })))
            .await;
        shop.post(name, name, BODY).await;
    }
    shop.until_sent("with", 1, 0).await;
    shop.until_not_ready("without", "Unreachable", "spec.nats.handshakeFirst")
        .await;
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn a_stream_without_acknowledgements_is_not_called_unreachable() {
    let nats = start(Kind::Nats, Mode::Open).await;
    let silent = Topic {
        has_no_ack: true,
        ..Topic::default()
    };
    nats.create("hooks", silent).await.unwrap();
    let shop = Shop::start(&[&nats.address]).await;
    shop.forward("hooks", nats.destination_spec("hooks")).await;
    shop.post("hooks", "1", BODY).await;
    shop.until_not_ready("hooks", "ReceiverFails", "no_ack")
        .await;
}
