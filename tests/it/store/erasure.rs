//! Tests that an erasure reaches the store, and the cache of a gateway that was away.

use api::Ingestor;
use serde_json::json;

use super::{fleet::Fleet, service::PLAIN};
use crate::common::{eventually, has_text};

const FLAGS: &str = "--history-bytes=64MiB";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn no_cache_and_no_object_keeps_an_erased_event() {
    let mut fleet = Fleet::start("erasure", 2, FLAGS).await;
    let keeping = json!({ "output": { "keepFor": "1h" } });
    fleet.change::<Ingestor>(PLAIN, keeping).await;
    fleet.gateways[0].until_available().await;
    eventually("the history has an event", async || {
        fleet.send(PLAIN, &[0], 1).await;
        has_text(
            &fleet.gateways[0].data.join("store/gateway-0/history"),
            r#"{"n":"#,
        )
    })
    .await;
    let sent = fleet.send(PLAIN, &[0], 3).await;
    fleet.service.until_it_has(&sent).await;
    let [erased, kept] = [sent[0], sent[2]].map(|number| format!(r#"{{"n":{number}}}"#));
    fleet.until_seen_at_home(1, 0).await;
    let count = fleet.events(0, "").await.len();
    fleet.gateways[0].kill();
    fleet.until_adopted(0, &[1]).await;

    let erase = format!("erase --contains {erased} --undelivered --yes");
    fleet
        .run(1, &format!("{erase} --dry-run"))
        .await
        .complains(1, "the volume of the absent gateway gateway-0");
    fleet
        .run(1, &format!("{erase} --cleared gateway-0"))
        .await
        .prints(0, "erased 1 event\npurged 3 of 3 journals");
    assert!(!has_text(&fleet.gateways[1].data, &erased));
    assert!(has_text(&fleet.gateways[0].data, &erased));

    // All that the returning gateway has now comes from the store. The mode is `prefer`, the chart's default.
    fleet.gateways[1].destroy().await;
    fleet.start_gateways(&[0], FLAGS).await;
    fleet.gateways[0].until_available().await;
    assert!(!has_text(&fleet.gateways[0].data, &erased));
    fleet.until_adopted(1, &[0]).await;
    assert_eq!(fleet.events(0, "").await.len(), count - 1);
    let data = &fleet.gateways[0].data;
    assert!(has_text(data, &kept) && !has_text(data, &erased));

    // A gateway that stops leaves nothing behind.
    fleet.start_gateways(&[1], FLAGS).await;
    fleet.until_seen_at_home(1, 0).await;
    fleet.gateways[0].stop().await;
    fleet.until_adopted(0, &[1]).await;
    assert!(!has_text(&fleet.gateways[0].data, &kept));
    fleet.run(1, &erase).await.prints(0, "erased 0 events");
}
