//! Tests `whenFull: DropOldest`: a dead Destination loses its own events, and nobody else's.

use super::*;

const EVENTS: i64 = 200;

fn body(number: i64) -> String {
    json!([number, common::filler(32 * 1_024)]).to_string()
}

#[tokio::test]
async fn dead_and_disabled_destinations_keep_only_their_newest_events() {
    // The events for each Destination are one and a half times the share.
    let flags = ["--journal-share-bytes=4MiB", "--max-body-bytes=1MiB"];
    let (shop, healthy) = (Shop::start_with(&flags).await, accepting_recorder());
    let dead = recorder(|_| StatusCode::BAD_GATEWAY);
    shop.destination("healthy", json!({ "url": healthy.url }))
        .await;
    for name in ["dead", "disabled"] {
        shop.destination(name, json!({ "url": dead.url })).await;
    }
    let patch = json!({ "spec": { "enabled": false } });
    shop.api::<Destination>()
        .await
        .merge_patch("disabled", patch)
        .await;
    let dropping = |name: &str| json!({ "name": name, "whenFull": "DropOldest" });
    shop.ingestor(json!([{ "name": "healthy" }, dropping("dead"), dropping("disabled")]))
        .await;
    shop.until_reason("disabled", "Disabled").await;
    for number in 0..EVENTS {
        shop.post("", &[], &body(number)).await;
        healthy.request(number.try_into().unwrap()).await;
    }
    assert_contains(
        &shop.until_condition("Degraded=True EventsDropped").await,
        "whenFull: DropOldest",
    );

    // A quarter of the share has room for 31 events.
    let is_trimmed = |entry: &ForwardStatus| entry.queued == EVENTS && entry.backlog == 31;
    for name in ["dead", "disabled"] {
        assert_eq!(
            shop.until_entry(name, is_trimmed).await.dropped,
            EVENTS - 31
        );
    }
    let labels = r#"destination="disabled",namespace="shop""#;
    shop.until_metric(&format!(
        "forward_dropped_total{{{labels}}} {}",
        EVENTS - 31
    ))
    .await;

    let shop = shop.restart().await;
    let before = dead.requests().len();
    dead.answer_with(|_| StatusCode::OK);
    assert_eq!(
        shop.until_entry("dead", |entry| entry.sent == 31)
            .await
            .dropped,
        EVENTS - 31
    );
    let arrived: BTreeSet<_> = dead.requests()[before..]
        .iter()
        .map(|it| it.body().clone())
        .collect();
    assert!(
        arrived
            == (EVENTS - 31..EVENTS)
                .map(|number| body(number).into())
                .collect()
    );
    assert_eq!(
        shop.until_entry("healthy", |entry| entry.sent == EVENTS)
            .await
            .dropped,
        0
    );
}
