//! Tests `zen-fabric recover` between two fleets, each with an API, a service and a prefix of its own.

use std::time::Duration;

use api::{Destination, Ingestor};
use serde_json::{Value, json};

use super::{
    fleet::{Fleet, REQUIRE},
    service::{ORDERED, PLAIN},
};
use crate::common::{assert_contains, eventually};

async fn until_external(fleet: &Fleet, state: &str) {
    eventually(&format!("the external store is {state}"), async || {
        fleet.gateways[0].store().await["external"][0]["state"] == state
    })
    .await;
}

/// Returns the id by which commands know the event with this number.
fn id_of(events: &[Value], number: u64) -> &str {
    let has_number = |it: &&Value| {
        it["eventId"]
            .as_str()
            .unwrap()
            .ends_with(&format!("/{number}"))
    };
    events.iter().find(has_number).unwrap()["id"]
        .as_str()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_lost_regions_events_join_the_live_queue_in_order_and_its_return_repeats_none() {
    let (mut eu, mut us) = tokio::join!(
        Fleet::without_gateways("eu", 2),
        Fleet::without_gateways("us", 1)
    );
    for fleet in [&eu, &us] {
        let placed =
            json!({ "placement": { "regions": ["eu", "us"] }, "output": { "keepFor": "1h" } });
        fleet.change::<Ingestor>(ORDERED, placed).await;
        fleet.service.go_down();
    }
    // Regions share the list. Only us places this Ingestor.
    let stores = "--external-store=eu=s3://zen/eu --external-store=us=s3://zen/us";
    us.change::<Ingestor>(PLAIN, json!({ "placement": { "regions": ["eu", "us"] } }))
        .await;
    let flags = format!("--region=eu --history-bytes=64MiB {REQUIRE}");
    eu.start_gateways(&[0, 1], &flags).await;
    us.start_gateways(&[0], &format!("--region=us {stores}"))
        .await;
    let (lost, unplaced) = (
        eu.send_with_retries(ORDERED, &[0, 1], 12).await,
        eu.send_with_retries(PLAIN, &[0], 2).await,
    );
    us.sent = 100;
    let earlier = us.send(ORDERED, &[0], 2).await;

    until_external(&us, "Live").await;
    let epoch = eu.gateways[0].until_available().await;
    us.run(0, "recover eu --yes")
        .await
        .fails(1, "still holds journal gateway-");
    us.run(0, "recover us --yes")
        .await
        .fails(1, "no external store of that name, only: eu.");
    assert_eq!(eu.gateways[0].until_available().await, epoch);

    for gateway in &mut eu.gateways {
        gateway.destroy().await;
    }
    let recovered = us.run(0, "recover eu --yes").await;
    recovered.prints(1, "stay: its placement doesn't allow us");
    recovered.prints(
        1,
        "moved 12 events from eu. What remains there: waiting: 2, dead letters: 0",
    );
    let later = us.send(ORDERED, &[0], 2).await;
    us.until_counts(ORDERED, (16, 0, 16)).await;
    assert_eq!(us.events(0, "--waiting").await.len(), 16);
    us.service.come_back();
    us.service
        .gets_in_order(&[earlier, lost.clone(), later].concat())
        .await;
    us.until_counts(ORDERED, (16, 16, 0)).await;
    us.gateways[0]
        .until_metric(r#"zen_fabric_store_events_moved_total{source="external"} 12"#)
        .await;

    eu.service.come_back();
    eu.start_gateways(&[0, 1], "--region=eu --history-bytes=64MiB")
        .await;
    eu.service.until_it_has(&unplaced).await;
    eu.until_counts(ORDERED, (12, 12, 0)).await;
    assert_eq!(
        (eu.service.requests_for(&lost), us.service.requests()),
        (0, 16)
    );
    eu.until_seen_at_home(0, 1).await;
    eu.until_seen_at_home(1, 0).await;
    // Its history doesn't know what has become of them.
    let at_source = eu.events(0, &format!("--ingestor {ORDERED}")).await;
    assert!(!at_source.is_empty());
    for event in at_source {
        assert_eq!(event["deliveries"][0]["outcome"], "unknown", "{event}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_replacement_gets_waiting_events_and_on_request_dead_letters_but_never_cancelled_or_expired_ones()
 {
    let (mut old, mut new) = tokio::join!(
        Fleet::start("old", 1, REQUIRE),
        Fleet::without_gateways("new", 1)
    );
    new.service.go_down();
    new.start_gateways(&[0], "--external-store=old=s3://zen/old")
        .await;
    let until_failed = async |old: &Fleet, count| {
        eventually("events have failed", async || {
            old.events(0, "--failed").await.len() == count
        })
        .await;
    };
    old.service.go_down();
    let cancelled = old.send_with_retries(PLAIN, &[0], 1).await;
    old.run(0, "cancel --all --yes").await.ok();
    old.change::<Destination>("service", json!({ "http": { "expireAfter": "5s" } }))
        .await;
    let expired = old.send_with_retries(PLAIN, &[0], 1).await;
    until_failed(&old, 2).await;
    old.change::<Destination>(
        "service",
        json!({ "http": { "expireAfter": null, "giveUpOn": [422] } }),
    )
    .await;
    old.service.refuse();
    let failed = old.send_with_retries(PLAIN, &[0], 2).await;
    until_failed(&old, 4).await;
    old.service.go_down();
    let waiting = old.send_with_retries(PLAIN, &[0], 3).await;
    old.gateways[0].stop().await;

    let plan = new
        .run(0, "recover old --ignore-placement --dry-run -o json")
        .await
        .ok();
    let plan: Value = serde_json::from_str(&plan).unwrap();
    assert_eq!(
        [&plan["moved"], &plan["waiting"], &plan["deadLetters"]],
        [0, 3, 2]
    );
    // Nobody answers the question.
    new.run(0, "recover old --ignore-placement")
        .await
        .complains(1, "Nothing was moved");
    let moved = new
        .run(0, "recover old --ignore-placement --yes")
        .await
        .ok();
    assert_contains(
        &moved,
        "moved 3 events from old. What remains there: waiting: 0, dead letters: 2",
    );
    let listed = new.events(0, "--waiting").await;
    assert_eq!(listed.len(), 3);
    new.run(0, &format!("cancel {}", id_of(&listed, waiting[0])))
        .await
        .ok();
    new.service.come_back();
    new.service.until_it_has(&waiting[1..]).await;
    assert_eq!(new.service.requests_for(&failed), 0);

    let moved = new
        .run(0, "recover old --ignore-placement --dead-letters --yes")
        .await
        .ok();
    assert_contains(
        &moved,
        "moved 2 events from old. What remains there: waiting: 0, dead letters: 0",
    );
    new.service.until_it_has(&failed).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(
        new.service
            .requests_for(&[cancelled[0], expired[0], waiting[0]]),
        0
    );
    assert_eq!(new.service.requests(), 4);
    assert!(!new.gateways[0].data.join("external/gateway-0").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn an_entry_that_drops_its_oldest_events_drops_none_for_a_move() {
    let (mut eu, mut us) = tokio::join!(
        Fleet::without_gateways("lossless", 1),
        Fleet::without_gateways("lossy", 1)
    );
    let entry = json!({ "name": "service", "whenFull": "DropOldest" });
    let webhook = json!({ "maxBodyBytes": 1_024 });
    let spec = json!({ "source": { "webhook": webhook }, "output": { "destinations": [entry] } });
    us.change::<Ingestor>(PLAIN, spec).await;
    eu.service.go_down();
    eu.start_gateways(&[0], REQUIRE).await;
    let flags =
        "--external-store=eu=s3://zen/lossless --journal-share-bytes=160KiB --max-body-bytes=1KiB";
    us.start_gateways(&[0], flags).await;
    let waiting = eu.send_with_retries(PLAIN, &[0], 600).await;
    eu.gateways[0].destroy().await;
    let recovered = us.run(0, "recover eu --yes --ignore-placement").await;
    recovered.prints(0, "moved 600 events");
    us.service.until_it_has(&waiting).await;
}
