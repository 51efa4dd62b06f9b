//! Tests that gateways can be lost with their disks, or freeze.

use std::time::Duration;

use api::Ingestor;
use rustix::process::Signal;

use super::{
    fleet::{Fleet, REQUIRE},
    ring::ring_flags,
    service::{NAMESPACE, ORDERED},
};
use crate::common::eventually;

const ALL: &[usize] = &[0, 1, 2];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn events_arrive_in_order_after_the_loss_of_one_gateway_and_of_all() {
    let mut fleet = Fleet::start("loss", 3, REQUIRE).await;
    // Without a ring, only a core knows the new journal until then, and none may own the Destination yet.
    fleet.until_seen_at_home(0, 1).await;
    fleet.service.go_down();
    let mut sent = fleet.send_with_retries(ORDERED, ALL, 12).await;
    assert_eq!(fleet.gateways[0].store().await["localWaiting"], 0);
    fleet.gateways[0].destroy().await;
    fleet.service.come_back();
    sent.extend(fleet.send_with_retries(ORDERED, &[1, 2], 4).await);
    fleet.until_adopted(0, &[1, 2]).await;
    fleet.service.gets_in_order(&sent).await;
    assert_eq!(fleet.service.requests(), sent.len());

    // It returns with an empty disk.
    fleet.start_gateways(&[0], REQUIRE).await;
    fleet.gateways[0].until_available().await;
    sent.extend(fleet.send_with_retries(ORDERED, ALL, 6).await);
    fleet.service.gets_in_order(&sent).await;

    fleet.service.go_down();
    sent.extend(fleet.send_with_retries(ORDERED, ALL, 12).await);
    for gateway in &mut fleet.gateways {
        gateway.destroy().await;
    }
    fleet.service.come_back();
    fleet.start_gateways(&[1], REQUIRE).await;
    sent.extend(fleet.send_with_retries(ORDERED, &[1], 2).await);
    fleet.until_adopted(0, &[1]).await;
    fleet.until_adopted(2, &[1]).await;
    fleet.service.gets_in_order(&sent).await;

    let ingestors = fleet.cluster.api::<Ingestor>(NAMESPACE);
    let mut printed = Vec::new();
    eventually("the status counts each event once", async || {
        let ingestor = ingestors.get(ORDERED).await.unwrap();
        let status = ingestor.status.unwrap_or_default();
        if status.journals != printed {
            eprintln!("{}", serde_json::json!(status));
            printed = status.journals;
        }
        let all = sent.len() as i64;
        status
            .destinations
            .iter()
            .any(|it| (it.queued, it.sent, it.backlog) == (all, all, 0))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_gateway_that_freezes_or_loses_the_store_is_replaced_until_it_is_back() {
    let mut fleet = Fleet::start("freeze", 2, "").await;
    fleet.until_seen_at_home(0, 1).await;
    let first_epoch = fleet.gateways[0].until_available().await;
    fleet.service.go_down();
    let mut sent = fleet.send(ORDERED, &[0, 1], 10).await;
    fleet.gateways[0].signal(Signal::STOP);
    fleet.service.come_back();
    fleet.until_adopted(0, &[1]).await;
    fleet.service.gets_in_order(&sent).await;
    let adopter = &fleet.gateways[1];
    adopter
        .until_metric(r#"zen_fabric_store_journals{state="Adopted"} 1"#)
        .await;

    fleet.gateways[0].signal(Signal::CONT);
    assert!(fleet.gateways[0].until_available().await > first_epoch);
    sent.extend(fleet.send(ORDERED, &[0, 1], 4).await);
    // Only the request that was open when it froze may come again, even after newer events.
    assert_eq!(fleet.service.until_it_has(&sent).await, sent);
    assert!(fleet.service.requests() <= sent.len() + 1);

    fleet.service.go_down();
    let mut sent = fleet.send(ORDERED, &[0, 1], 6).await;
    fleet.gateways[1].link.refuse();
    fleet.until_adopted(1, &[0]).await;
    // These go to the local journal of the one, and to the stored journal of the other.
    sent.extend(fleet.send(ORDERED, &[1, 0], 4).await);
    fleet.service.come_back();
    fleet.service.gets_in_order(&sent).await;
    fleet.gateways[1].link.mend();
    fleet.gateways[1].until_available().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-long"]
async fn a_new_journal_that_no_survivor_has_listed_keeps_its_place_in_the_order() {
    let (mut fleet, ring) = (Fleet::without_gateways("unlisted", 3).await, ring_flags(3));
    for survivor in [0, 1] {
        fleet.start_gateways(&[survivor], &ring[survivor]).await;
    }
    fleet.until_seen_at_home(0, 1).await;
    fleet.until_seen_at_home(1, 0).await;
    for survivor in &fleet.gateways[..2] {
        survivor.link.refuse();
        survivor.until_metric("zen_fabric_store_available 0").await;
    }
    fleet.service.go_down();
    let flags = format!("{} {REQUIRE}", ring[2]);
    fleet.start_gateways(&[2], &flags).await;
    eventually("a survivor has probed the new gateway", async || {
        let ring = fleet.gateways[0].process().ask("/ring").await;
        ring.text().contains("gateway-2")
    })
    .await;
    fleet.gateways[2].until_available().await;
    // So no status lists the events.
    fleet.kill_core();
    let mut sent = fleet.send_with_retries(ORDERED, &[2], 3).await;
    fleet.gateways[2].kill();
    drop(fleet.start_another_core().await);
    sent.extend(fleet.send_with_retries(ORDERED, &[0, 1], 2).await);
    fleet.service.come_back();
    let ingestors = fleet.cluster.api::<Ingestor>(NAMESPACE);
    eventually("the new core has found the later events", async || {
        let status = ingestors.get(ORDERED).await.unwrap().status;
        let mut entries = status.iter().flat_map(|it| &it.destinations);
        entries.any(|it| it.queued > 0)
    })
    .await;
    // An event that could overtake would be sent by now.
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(fleet.service.arrivals(), [0; 0]);

    for survivor in &fleet.gateways[..2] {
        survivor.link.mend();
    }
    fleet.service.gets_in_order(&sent).await;
}
