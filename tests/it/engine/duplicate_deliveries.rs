//! Tests webhook deliveries that two gateways have both accepted: they count as one event.

use std::time::Duration;

use api::Observation;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    gateways::Gateways,
    rig::{Rig, ends},
    specs::counting,
};
use crate::common::journal::delivery_key;

/// Starts two gateways and an engine, with an Ingestor that makes an item of each text in the list `items`.
async fn two_gateways(dedup: Value) -> Gateways {
    let mut spec = json!({
        "explode": "body.items",
        "normalize": { "eventType": { "expression": "item" } },
        "filters": [{ "name": "no-noise", "keepIf": "item != 'noise'" }],
    });
    json_patch::merge(&mut spec, &dedup);
    let mut bench = Gateways::new(2, spec).await;
    bench.sole_engine().await;
    bench
}

/// Adds an event to a gateway's journal, and waits until it is processed.
async fn deliver(bench: &Gateways, gateway: usize, id: u8, items: &[&str]) {
    let (id, body) = (format!("e{id}"), json!({ "items": items }));
    let mut event = bench.event(gateway, &id, &body).await;
    event.key = Some(delivery_key(id));
    bench.accept(gateway, event).await;
    bench.finished_in(gateway).await;
}

/// Returns the field `count` and the event type of each Observation, such as "20 push".
async fn counted(rig: &Rig) -> Vec<String> {
    let line = |one: &Observation| format!("{} {}", one.spec.count, one.spec.event_type);
    let mut all: Vec<_> = rig.observations().await.iter().map(line).collect();
    all.sort();
    all
}

#[tokio::test(start_paused = true)]
async fn aggregate_counts_delivery_once() {
    let bench = two_gateways(counting()).await;
    for id in 0..20 {
        deliver(&bench, 0, id, &["push", "tag", "noise"]).await;
        deliver(&bench, 1, id, &["push", "tag", "noise"]).await;
    }
    assert_eq!(counted(&bench).await, ["20 push", "20 tag"]);
    // The first one made the Observation, and the others were added to it.
    assert_eq!(ends(bench.tally(0)), (1, 19, 0));
    assert_eq!(ends(bench.tally(1)), (0, 20, 0));
    // The same id with another payload is another event.
    deliver(&bench, 0, 20, &["push"]).await;
    deliver(&bench, 1, 20, &["tag"]).await;
    assert_eq!(counted(&bench).await, ["21 push", "21 tag"]);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn fingerprint_ignores_late_duplicate() {
    let dedup = json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "10s" });
    let bench = two_gateways(json!({ "dedup": dedup })).await;
    deliver(&bench, 0, 1, &["push"]).await;
    sleep(Duration::from_secs(30)).await;
    deliver(&bench, 1, 1, &["push"]).await;
    assert_eq!(counted(&bench).await.len(), 1);
    deliver(&bench, 1, 2, &["push"]).await;
    assert_eq!(counted(&bench).await.len(), 2, "another delivery");
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn dead_letter_is_processed_again() {
    let mut bench = two_gateways(counting()).await;
    // An empty text is no type of event.
    deliver(&bench, 0, 1, &[""]).await;
    assert_eq!(ends(bench.tally(0)), (0, 0, 1));
    let mended = json!({ "normalize": { "eventType": { "default": "unknown" } } });
    bench.ingestor = bench.edit("github", &mended).await;
    deliver(&bench, 1, 1, &[""]).await;
    assert_eq!(counted(&bench).await, ["1 unknown"]);
    bench.close().await;
}
