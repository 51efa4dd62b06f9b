//! Tests gateways whose store is down.

use std::time::Duration;

use api::Ingestor;
use serde_json::json;

use super::{
    fleet::Fleet,
    service::{NAMESPACE, ORDERED, PLAIN, offer},
};
use crate::common::eventually;

const BOTH: &[usize] = &[0, 1];

/// Longer than the 10 s after which a journal without renewals is adopted.
const PAST_ADOPTION: Duration = Duration::from_secs(12);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn with_prefer_events_pass_an_outage_and_a_scale_down_leaves_only_ordered_ones_on_the_volume()
{
    let mut fleet = Fleet::start("prefer", 2, "").await;
    let mut epochs = Vec::new();
    for gateway in &fleet.gateways {
        epochs.push(gateway.until_available().await);
        gateway.link.silence();
    }
    // The first request to each gateway waits for its commit in vain.
    let during = fleet.send(PLAIN, BOTH, 6).await;
    fleet.service.until_it_has(&during).await;
    tokio::time::sleep(PAST_ADOPTION).await;
    for gateway in &fleet.gateways {
        gateway.until_metric("zen_fabric_store_available 0").await;
        assert!(gateway.store().await["problem"].is_string());
        assert_eq!(gateway.process().ask("/readyz").await.status, 200);
    }

    fleet.service.go_down();
    let stranded = fleet.send(ORDERED, &[1], 3).await;
    let moving = fleet.send(PLAIN, &[1], 3).await;
    for gateway in &fleet.gateways {
        gateway.link.mend();
    }
    for (gateway, epoch) in fleet.gateways.iter().zip(epochs) {
        assert_eq!(gateway.until_available().await, epoch);
    }
    let stored = fleet.send(PLAIN, &[1], 3).await;
    fleet.gateways[1].stop().await;
    fleet.service.come_back();
    fleet.service.until_it_has(&[moving, stored].concat()).await;
    until_backlog(&fleet, 3).await;
    assert!(!fleet.service.arrivals().contains(&stranded[0]));

    fleet.start_gateways(&[1], "").await;
    fleet.service.until_it_has(&stranded).await;
    until_backlog(&fleet, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_new_key_flows_in_an_outage_while_one_with_stored_events_waits() {
    let mut fleet = Fleet::without_gateways("lapsed", 3).await;
    // The events up to number 6 have the old key.
    let entry = json!({ "name": "service", "key": "body.n <= 6 ? 'old' : 'new'", "ordered": true });
    let spec = json!({ "output": { "destinations": [entry] } });
    fleet.change::<Ingestor>(ORDERED, spec).await;
    fleet.start_gateways(&[0, 1, 2], "").await;
    for gateway in &fleet.gateways {
        gateway.until_available().await;
    }
    fleet.service.go_down();
    let mut old = fleet.send(ORDERED, &[0, 1, 2], 3).await;
    fleet.gateways[2].stop().await;
    fleet.until_adopted(2, BOTH).await;
    until_backlog(&fleet, 3).await;

    for gateway in &fleet.gateways {
        gateway.link.silence();
    }
    // The first write at each gateway stays in doubt.
    old.extend(fleet.send(ORDERED, BOTH, 3).await);
    tokio::time::sleep(PAST_ADOPTION).await;
    fleet.service.come_back();
    let new = fleet.send(ORDERED, BOTH, 4).await;
    fleet.service.gets_in_order(&new).await;
    assert_eq!(fleet.service.requests_for(&old), 0);

    for gateway in &fleet.gateways {
        gateway.link.mend();
    }
    fleet.service.gets_in_order(&old).await;
}

/// Waits until the ordered Ingestor's status has so many events that aren't sent.
async fn until_backlog(fleet: &Fleet, events: i64) {
    let ingestors = fleet.cluster.api::<Ingestor>(NAMESPACE);
    eventually(&format!("the backlog is {events}"), async || {
        let status = ingestors.get(ORDERED).await.unwrap().status;
        let entries = status.map(|it| it.destinations).unwrap_or_default();
        entries.iter().any(|it| it.backlog == events)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn with_require_senders_get_503_and_with_prefer_an_outage_prevents_no_restart() {
    let mut fleet = Fleet::start("require", 1, "--store-mode=require").await;
    let mut sent = fleet.send(ORDERED, &[0], 2).await;
    fleet.service.gets_in_order(&sent).await;

    let gateway = &fleet.gateways[0];
    gateway.link.silence();
    // One request waits for its commit in vain, and the next is refused at once.
    for number in [1_000, 1_001] {
        offer(gateway.url(), PLAIN, number).await.is_problem(503);
    }
    let metrics = gateway.process().ask("/metrics").await.text();
    let mut refusals = metrics
        .lines()
        .filter(|it| it.contains(r#"reason="journal_unavailable""#));
    assert!(refusals.any(|it| !it.ends_with(" 0")), "{metrics}");
    eventually("it is unready", async || {
        let answer = gateway.process().ask("/readyz").await;
        answer.status == 503 && answer.text().contains("journal")
    })
    .await;
    assert_eq!(gateway.process().ask("/livez").await.status, 200);
    assert_eq!(gateway.store().await["localWaiting"], 0);

    gateway.link.mend();
    gateway.until_available().await;
    let is_ready = async || gateway.process().ask("/readyz").await.status == 200;
    eventually("it is ready", is_ready).await;
    sent.extend(fleet.send(ORDERED, &[0], 2).await);
    fleet.service.gets_in_order(&sent).await;

    fleet.service.go_down();
    let stored = fleet.send(PLAIN, &[0], 2).await;
    fleet.gateways[0].kill();
    fleet.gateways[0].link.refuse();
    fleet.service.come_back();
    fleet.start_gateways(&[0], "--store-mode=prefer").await;
    let local = fleet.send(PLAIN, &[0], 2).await;
    fleet.service.until_it_has(&local).await;
    fleet.gateways[0].link.mend();
    fleet.service.until_it_has(&stored).await;
}
