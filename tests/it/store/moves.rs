//! Tests planned changes of a fleet: gateways that stop and return, and a store that is turned on and off.

use super::{
    fleet::{Fleet, REQUIRE},
    service::{ORDERED, PLAIN},
};
use crate::common::eventually;

const ALL: &[usize] = &[0, 1, 2];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn three_gateways_become_one_and_three_while_the_service_is_down() {
    let mut fleet = Fleet::start("scale", 3, REQUIRE).await;
    fleet.service.go_down();
    let mut sent = fleet.send_with_retries(ORDERED, ALL, 9).await;
    fleet.gateways[2].stop().await;
    fleet.until_adopted(2, &[0, 1]).await;
    sent.extend(fleet.send_with_retries(ORDERED, &[0, 1], 4).await);
    fleet.gateways[1].stop().await;
    fleet.until_adopted(1, &[0]).await;
    fleet.until_adopted(2, &[0]).await;
    sent.extend(fleet.send_with_retries(ORDERED, &[0], 2).await);
    eventually("the last gateway has all events", async || {
        let status = fleet.gateways[0].process().ask("/gateway").await.json();
        status["waiting"] == sent.len()
    })
    .await;

    // One of the two returns without its volume.
    fleet.gateways[2].destroy().await;
    fleet.start_gateways(&[1, 2], "").await;
    for gateway in &fleet.gateways {
        gateway.until_available().await;
    }
    sent.extend(fleet.send_with_retries(ORDERED, ALL, 6).await);
    fleet.service.come_back();
    fleet.service.gets_in_order(&sent).await;

    // Nobody waits for the local journals of gateways that have left.
    fleet.gateways[2].stop().await;
    fleet.gateways[1].stop().await;
    sent.extend(fleet.send_with_retries(ORDERED, &[0], 2).await);
    fleet.service.gets_in_order(&sent).await;
    assert_eq!(fleet.service.requests(), sent.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn the_store_is_turned_on_off_and_on_with_a_backlog() {
    let mut fleet = Fleet::without_gateways("on-off", 1).await;
    fleet.service.go_down();
    fleet.start_without_store(0).await;
    assert!(fleet.gateways[0].store().await.is_null());
    let mut sent = fleet.send(ORDERED, &[0], 3).await;

    fleet.gateways[0].stop().await;
    fleet.start_gateways(&[0], "").await;
    sent.extend(fleet.send(ORDERED, &[0], 4).await);
    until_waiting(&fleet, 3, 4).await;

    fleet.gateways[0].stop().await;
    fleet.start_gateways(&[0], "--store-mode=drain").await;
    sent.extend(fleet.send(ORDERED, &[0], 2).await);
    until_waiting(&fleet, 5, 4).await;
    fleet.service.come_back();
    fleet.service.gets_in_order(&sent).await;
    until_waiting(&fleet, 0, 0).await;

    fleet.service.go_down();
    let mut plain = fleet.send(PLAIN, &[0], 2).await;
    fleet.gateways[0].stop().await;
    fleet.start_without_store(0).await;
    plain.extend(fleet.send(PLAIN, &[0], 2).await);

    fleet.gateways[0].stop().await;
    fleet.start_gateways(&[0], "").await;
    sent.extend(fleet.send(ORDERED, &[0], 3).await);
    until_waiting(&fleet, 0, 7).await;
    fleet.service.come_back();
    fleet.service.until_it_has(&plain).await;
    fleet.service.gets_in_order(&sent).await;
    assert_eq!(fleet.service.requests(), sent.len() + plain.len());
}

/// Waits until the only gateway reports so many waiting events in its local journal, and in its stored one.
async fn until_waiting(fleet: &Fleet, local: u64, stored: u64) {
    let what = format!("{local} local events and {stored} stored ones wait");
    eventually(&what, async || {
        let store = fleet.gateways[0].store().await;
        store["localWaiting"] == local && store["journals"][0]["waiting"] == stored
    })
    .await;
}
