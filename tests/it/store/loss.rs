//! Tests that gateways can be lost with their disks, or freeze.

use api::Ingestor;
use rustix::process::Signal;

use super::{
    fleet::{Fleet, REQUIRE},
    service::{NAMESPACE, ORDERED},
};
use crate::common::eventually;

const ALL: &[usize] = &[0, 1, 2];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn events_arrive_in_order_after_the_loss_of_one_gateway_and_of_all() {
    let mut fleet = Fleet::start("loss", 3, REQUIRE).await;
    // Without a ring, until then only a core knows the new journal, and none may own the Destination yet.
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
