//! Tests that forwarded events follow the health of their Destination, and that regions report other manifests.

use std::sync::atomic::{AtomicU64, Ordering};

use api::{Destination, Ingestor};
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Dev, start_both};
use crate::{
    common::{api::ApiExt as _, assert_contains, eventually, found, namespace, web::Sender},
    store::service::{NAMESPACE, PLAIN, Service, offer},
};

struct Region {
    dev: Dev,
    service: Service,
    ingestors: Api<Ingestor>,
    destinations: Api<Destination>,
}

impl Region {
    async fn new(dev: Dev) -> Self {
        let client = dev.client().await;
        namespace(&client, NAMESPACE).await;
        let region = Self {
            dev,
            service: Service::start(&client).await,
            ingestors: Api::namespaced(client.clone(), NAMESPACE),
            destinations: Api::namespaced(client, NAMESPACE),
        };
        let failover = json!({ "destination": "service", "after": "10s", "returnAfter": "10s" });
        region
            .edit(json!({ "placement": { "regions": ["eu", "us"], "failover": failover } }))
            .await;
        region
    }

    async fn edit(&self, spec: Value) {
        self.ingestors
            .merge_patch(PLAIN, json!({ "spec": spec }))
            .await;
    }

    async fn enable_destination(&self, enabled: bool) {
        self.destinations
            .merge_patch("service", json!({ "spec": { "enabled": enabled } }))
            .await;
    }

    /// Waits for a condition such as `Ready=True AsExpected`, and returns its message.
    async fn until_condition(&self, wanted: &str) -> String {
        found(wanted, async || {
            let status = self.ingestors.get(PLAIN).await.unwrap().status?;
            let mut conditions = status.conditions.into_iter();
            let condition =
                conditions.find(|it| format!("{}={} {}", it.type_, it.status, it.reason) == wanted);
            Some(condition?.message)
        })
        .await
    }

    async fn send(&self) -> u64 {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let answer = offer(&self.dev.ready.gateway, PLAIN, number).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
        number
    }

    /// Sends events until one reaches the service in `other`. On a busy machine, a region can count as silent for a while.
    async fn until_events_reach(&self, other: &Self) {
        let mut sent = Vec::new();
        eventually("an event arrives in that region", async || {
            sent.push(self.send().await);
            other.service.arrivals().iter().any(|it| sent.contains(it))
        })
        .await;
    }

    async fn metrics(&self) -> String {
        let url = format!("{}/metrics", self.dev.ready.admin);
        Sender::new().get(&url).await.unwrap().text()
    }
}

async fn two_regions() -> (TempDir, Region, Region) {
    let dir = tempfile::tempdir().unwrap();
    let (eu, us) = start_both(dir.path()).await;
    let (eu, us) = (Region::new(eu).await, Region::new(us).await);
    for region in [&eu, &us] {
        region.until_condition("RegionsAgree=True AsExpected").await;
    }
    (dir, eu, us)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_events_leave_a_failing_service_and_return() {
    let (_dir, eu, us) = two_regions().await;
    eu.service.go_down();
    let waiting = eu.send().await;
    eu.until_condition("FailingOver=True DestinationDown").await;
    eu.until_events_reach(&us).await;
    us.until_events_reach(&us).await;
    assert!(
        offer(&eu.dev.ready.gateway, PLAIN, waiting)
            .await
            .is_replay()
    );

    eu.service.come_back();
    eu.service.until_it_has(&[waiting]).await;
    eu.until_condition("FailingOver=False AsExpected").await;
    us.until_events_reach(&eu).await;
    assert!(!us.service.arrivals().contains(&waiting));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pause_moves_events_unless_all_regions_are_down() {
    let (_dir, eu, us) = two_regions().await;
    eu.enable_destination(false).await;
    assert_contains(
        &eu.until_condition("FailingOver=True DestinationDown").await,
        "service is paused",
    );
    eu.until_events_reach(&us).await;

    us.destinations.delete_named("service").await;
    assert_contains(
        &us.until_condition("FailingOver=True DestinationDown").await,
        "service is missing",
    );
    let waiting = eu.send().await;
    eu.enable_destination(true).await;
    eu.service.until_it_has(&[waiting]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drift_shows_in_both_regions_and_prevents_failover() {
    let (_dir, eu, us) = two_regions().await;
    us.edit(
        json!({ "output": { "destinations": [{ "name": "service", "when": "body.n >= 0" }] } }),
    )
    .await;
    for (region, other) in [(&eu, "us"), (&us, "eu")] {
        let message = region
            .until_condition("RegionsAgree=False ManifestsDiffer")
            .await;
        assert_contains(&message, &format!("the region {other} differs in output"));
        assert_contains(
            &region.metrics().await,
            r#"region_drift{ingestor="plain",namespace="team-a"} 1"#,
        );
        region.until_condition("Degraded=False AsExpected").await;
    }
    eu.enable_destination(false).await;
    eu.until_condition("FailingOver=True DestinationDown").await;
    let waiting = eu.send().await;
    eu.enable_destination(true).await;
    eu.service.until_it_has(&[waiting]).await;
    us.until_events_reach(&eu).await;
    eventually("the event is counted", async || {
        !eu.metrics().await.contains("region_drifted_events_total 0")
    })
    .await;

    us.ingestors.delete_named(PLAIN).await;
    eu.until_condition("RegionsAgree=False IngestorMissing")
        .await;
    us.dev.kill();
    eu.until_condition("RegionsAgree=Unknown NotCompared").await;
    assert!(!eu.metrics().await.contains("region_drift{"));
}
