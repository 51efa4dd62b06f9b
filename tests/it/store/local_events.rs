//! Tests how events get from a gateway's volume into its stored journal: from the local journal, and from a cache.

use std::fs;

use api::Ingestor;
use serde_json::json;

use super::{
    fleet::Fleet,
    service::{ORDERED, PLAIN},
};
use crate::common::{assert_contains, eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn an_outages_events_move_into_the_store_and_stay_one_event_each() {
    let mut fleet = Fleet::without_gateways("local", 1).await;
    fleet
        .change::<Ingestor>(PLAIN, json!({ "output": { "keepFor": "1h" } }))
        .await;
    fleet.start_gateways(&[0], "--history-bytes=64MiB").await;
    fleet.service.go_down();
    fleet.gateways[0].link.refuse();
    fleet.gateways[0]
        .until_metric("zen_fabric_store_available 0")
        .await;
    let plain = fleet.send(PLAIN, &[0], 4).await;
    let ordered = fleet.send(ORDERED, &[0], 2).await;
    fleet.gateways[0].link.mend();
    fleet.gateways[0]
        .until_metric(r#"zen_fabric_store_events_moved_total{source="local"} 4"#)
        .await;
    assert_eq!(fleet.gateways[0].store().await["localWaiting"], 2);

    let of_plain = format!("--ingestor {PLAIN}");
    let listed = fleet.events(0, &of_plain).await;
    assert_eq!(listed.len(), 4, "{listed:?}");
    assert!(
        listed
            .iter()
            .all(|it| it["deliveries"][0]["outcome"] == "waiting"),
        "{listed:?}"
    );
    fleet
        .run(0, &format!("cancel {} {of_plain}", plain[0]))
        .await
        .ok();

    fleet.service.come_back();
    fleet.service.until_it_has(&plain[1..]).await;
    fleet.service.gets_in_order(&ordered).await;
    eventually("the history knows each outcome", async || {
        let listed = fleet.events(0, &of_plain).await;
        let count = |outcome| {
            listed
                .iter()
                .filter(|it| it["deliveries"][0]["outcome"] == outcome)
                .count()
        };
        (listed.len(), count("sent"), count("failed")) == (4, 3, 1)
    })
    .await;
    assert_eq!(fleet.service.requests(), 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_cache_that_is_set_aside_is_delivered_once() {
    let mut fleet = Fleet::start("cache-before", 1, "").await;
    fleet.service.go_down();
    let sent = fleet.send(PLAIN, &[0], 5).await;
    fleet.gateways[0].stop().await;
    // The store has lost the journal.
    let data = fleet.gateways[0].data.clone();
    fs::create_dir(data.join("set-aside")).unwrap();
    fs::rename(
        data.join("store/gateway-0"),
        data.join("set-aside/gateway-0.1"),
    )
    .unwrap();
    fleet.prefix = "cache-after";
    fleet.service.come_back();
    fleet.start_gateways(&[0], "").await;

    fleet
        .run(0, "recover --cache ../store/gateway-0")
        .await
        .fails(1, "no such cache");
    fleet
        .run(0, "recover --cache gateway-0.1 --only team-b")
        .await
        .fails(1, "know no team-b");
    for count in [5, 0] {
        let printed = fleet.run(0, "recover --cache gateway-0.1 --yes").await.ok();
        assert_contains(
            &printed,
            &format!("moved {count} events from the cache gateway-0.1"),
        );
    }
    fleet.service.until_it_has(&sent).await;
    assert_eq!(fleet.service.requests(), sent.len());
}
