//! Kills each member of a cluster of three under load.

use cluster::brokers::{Broker, Kind, Mode, Topic};
use serde_json::json;

use super::{
    ONE_KAFKA, Shop, event_ids,
    faults::{Ledger, NAME, pick},
    patiently,
};

async fn survives_the_loss_of_members(kind: Kind, kills: usize) {
    let parent = std::env::temp_dir();
    let cluster = Broker::start_cluster(kind, Mode::Open, 3, &parent)
        .await
        .unwrap();
    patiently("the cluster has a leader", async || {
        let created = cluster[0].create(NAME, Topic::default()).await;
        created.map_err(|error| error.to_string())
    })
    .await;
    let addresses: Vec<&str> = cluster.iter().map(|it| it.address.as_str()).collect();
    let shop = Shop::start(&addresses).await;
    let spec = match kind {
        Kind::Kafka => {
            json!({ "kafka": { "brokers": addresses, "topic": NAME, "plaintext": true } })
        }
        Kind::Nats => {
            json!({ "nats": { "servers": addresses, "subject": NAME, "plaintext": true } })
        }
    };
    shop.forward(NAME, spec).await;
    let ledger = Ledger::default();
    for member in cluster.iter().rev().take(kills) {
        let killing = async {
            shop.until_sending().await;
            member.kill().unwrap();
            shop.until_sending().await;
        };
        ledger.under_load(&shop, killing).await;
        ledger.repeat_unanswered(&shop).await;
        member.restart().await.unwrap();
    }
    let acknowledged = ledger.acknowledged.take();
    let count = i64::try_from(acknowledged.len()).unwrap();
    let entry = shop
        .until_entry(NAME, |it| it.sent >= count && it.backlog == 0)
        .await;
    assert_eq!(entry.dead_lettered, 0);
    let stored = patiently("the cluster can be read", async || {
        cluster[0]
            .read(NAME)
            .await
            .map_err(|error| error.to_string())
    })
    .await;
    let stored = event_ids(&stored);
    let lost: Vec<_> = acknowledged.difference(&stored).collect();
    assert!(
        lost.is_empty(),
        "of {count} events, these are lost: {lost:?}"
    );
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn three_kafka_brokers_lose_no_event() {
    let _alone = ONE_KAFKA.lock().await;
    survives_the_loss_of_members(Kind::Kafka, pick(3, 1)).await;
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn three_nats_servers_lose_no_event() {
    survives_the_loss_of_members(Kind::Nats, pick(3, 1)).await;
}
