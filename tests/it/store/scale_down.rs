//! Tests ordered events that an outage of the store has left on the volumes of gateways that then stop as planned.

use std::time::Duration;

use api::{Destination, Ingestor};
use serde_json::json;

use super::{
    fleet::Fleet,
    ring::fleet_with_ring,
    second_copies::take_the_store_away,
    service::{NAMESPACE, ORDERED},
};
use crate::common::eventually;

/// Three gateways accept ordered events while the store and the service are down. The store returns, the gateways from
/// `remaining` on stop, and the core is replaced before the service returns. Ordered events stay on their
/// volumes, so their key waits until those gateways are brought back.
async fn scale_down_after_an_outage(prefix: &'static str, remaining: usize) {
    let all = [0, 1, 2];
    let (staying, leaving) = all.split_at(remaining);
    let mut fleet = fleet_with_ring(prefix, &[""; 3]).await;
    fleet.service.go_down();
    let mut sent = fleet.send_with_retries(ORDERED, &all, 3).await;
    take_the_store_away(&fleet).await;
    // Each gateway accepts some of them, and keeps copies of others.
    sent.extend(fleet.send_with_retries(ORDERED, &all, 18).await);
    for gateway in &fleet.gateways {
        gateway.link.mend();
    }
    for gateway in &fleet.gateways {
        gateway.until_available().await;
    }
    sent.extend(fleet.send_with_retries(ORDERED, &all, 3).await);

    for &gateway in leaving.iter().rev() {
        fleet.gateways[gateway].stop().await;
    }
    fleet.replace_core().await;
    sent.extend(fleet.send_with_retries(ORDERED, staying, 2).await);
    fleet.service.come_back();
    let destinations = fleet.cluster.api::<Destination>(NAMESPACE);
    eventually("the status has the lanes that wait", async || {
        let status = destinations.get("service").await.unwrap().status;
        let mut awaited = status.iter().flat_map(|it| &it.awaited_journals);
        awaited.any(|it| it.held_lanes.as_ref().is_some_and(|lanes| lanes != "0"))
    })
    .await;
    // An event that could overtake would be sent by now: the service's backoff is still short.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(sent.starts_with(&fleet.service.arrivals()));

    fleet.start_gateways(leaving, "").await;
    fleet.service.gets_in_order(&sent).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn all_events_arrive_in_order_after_one_gateway_has_left() {
    scale_down_after_an_outage("one-leaves", 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-long"]
async fn all_events_arrive_in_order_after_two_gateways_have_left() {
    scale_down_after_an_outage("two-leave", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_stopped_gateway_holds_up_only_its_own_keys_after_a_change_of_cores() {
    const OTHER_KEY_FROM: u64 = 1_000;
    // Without a ring, no other gateway gets a copy.
    let mut fleet = Fleet::without_gateways("own-keys", 2).await;
    let key = format!("body.n < {OTHER_KEY_FROM} ? 'held' : 'other'");
    let entry = json!({ "name": "service", "key": key, "ordered": true });
    let spec = json!({ "output": { "destinations": [entry] } });
    fleet.change::<Ingestor>(ORDERED, spec).await;
    fleet.start_gateways(&[0, 1], "").await;
    let calm = fleet.send(ORDERED, &[0, 1], 2).await;
    fleet.service.gets_in_order(&calm).await;

    // The store stays away for this gateway, so the events can't leave its volume.
    fleet.service.go_down();
    let leaving = &fleet.gateways[1];
    leaving.link.refuse();
    leaving.until_metric("zen_fabric_store_available 0").await;
    let mut held = fleet.send(ORDERED, &[1], 3).await;
    fleet.gateways[1].stop().await;
    fleet.until_adopted(1, &[0]).await;
    fleet.replace_core().await;

    held.extend(fleet.send(ORDERED, &[0], 2).await);
    fleet.sent = OTHER_KEY_FROM;
    let others = fleet.send(ORDERED, &[0], 3).await;
    fleet.service.come_back();
    fleet.service.gets_in_order(&others).await;
    assert_eq!(fleet.service.requests_for(&held), 0);

    fleet.gateways[1].link.mend();
    fleet.start_gateways(&[1], "").await;
    fleet.service.gets_in_order(&held).await;
}
