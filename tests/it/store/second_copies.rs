//! Tests that no 2xx rests on one volume while the store is away.

use std::fs;

use http::Request;
use http_body_util::Full;
use kube::api::{DeleteParams, PostParams};
use serde_json::json;

use super::{
    fleet::{Fleet, offer_until_stored},
    ring::fleet_with_ring,
    service::{NAMESPACE, PLAIN, offer},
};
use crate::common::{api::ingestor_manifest, eventually, web::Sender};
use api::{Destination, Ingestor};

pub(super) async fn take_the_store_away(fleet: &Fleet) {
    for gateway in &fleet.gateways {
        gateway.link.refuse();
    }
    for gateway in &fleet.gateways {
        gateway.until_metric("zen_fabric_store_available 0").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn the_events_of_an_outage_outlive_the_volume_that_accepted_them() {
    const LARGE: u64 = 1_000;
    let mut fleet = fleet_with_ring("copies", &[""; 3]).await;
    take_the_store_away(&fleet).await;
    fleet.service.go_down();
    let mut sent = fleet.send_with_retries(PLAIN, &[0], 5).await;
    // It has no id, and travels in pieces.
    let url = format!("{}/hooks/{NAMESPACE}/{PLAIN}", fleet.gateways[0].url());
    let body = json!({ "n": LARGE, "text": "x".repeat(900 << 10) }).to_string();
    let request = Request::post(url).header("content-type", "application/json");
    let answer = Sender::new()
        .send(request.body(Full::from(body)).unwrap())
        .await
        .unwrap();
    assert_eq!(answer.status, 202, "{}", answer.text());
    sent.push(LARGE);

    fleet.gateways[0].kill();
    fs::remove_dir_all(&fleet.gateways[0].data).unwrap();
    fleet.service.come_back();
    fleet.service.until_it_has(&sent).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_lone_gateway_keeps_an_event_and_promises_it_only_once_it_is_delivered() {
    let fleet = fleet_with_ring("lone", &[""]).await;
    take_the_store_away(&fleet).await;
    let gateway = &fleet.gateways[0];
    fleet.service.go_down();
    for _attempt in 0..2 {
        offer(gateway.url(), PLAIN, 1).await.is_problem(503);
    }
    gateway
        .until_metric(r#"zen_fabric_gateway_local_answers_total{result="refused"} 2"#)
        .await;
    assert_eq!(gateway.process().ask("/readyz").await.status, 200);

    fleet.service.come_back();
    fleet.service.until_it_has(&[1]).await;
    let repeat = offer_until_stored(gateway.url(), PLAIN, 1).await;
    assert!(
        repeat.status == 202 && repeat.is_replay(),
        "{}",
        repeat.text()
    );
    assert_eq!(fleet.service.requests(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_command_gets_no_copy_while_its_destination_is_pruned() {
    let mut fleet = fleet_with_ring("pruned", &[""; 2]).await;
    let command = json!({ "http": { "retryOn": "ConnectFailure" } });
    fleet.change::<Destination>("service", command).await;
    take_the_store_away(&fleet).await;
    let exempt =
        |count| format!(r#"zen_fabric_gateway_local_answers_total{{result="exempt"}} {count}"#);
    let has_metric = async |fleet: &Fleet, line: &str| {
        let metrics = fleet.gateways[0].process().ask("/metrics").await.text();
        metrics.lines().any(|it| it == line)
    };
    // Until the gateway has read the change, events finish.
    while !has_metric(&fleet, &exempt(1)).await {
        let sent = fleet.send_with_retries(PLAIN, &[0], 1).await;
        fleet.service.until_it_has(&sent).await;
    }
    let destinations = fleet.cluster.api::<Destination>(NAMESPACE);
    destinations
        .delete("service", &DeleteParams::default())
        .await
        .unwrap();
    let ingestors = fleet.cluster.api::<Ingestor>(NAMESPACE);
    eventually("the Destination is missing", async || {
        let status = ingestors.get(PLAIN).await.unwrap().status;
        json!(status).to_string().contains("DestinationMissing")
    })
    .await;
    fleet.send(PLAIN, &[0], 2).await;
    assert!(has_metric(&fleet, &exempt(3)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs SeaweedFS: make test-ignored"]
async fn a_sender_that_waits_learns_its_observation_in_an_outage() {
    let fleet = fleet_with_ring("waiting", &[""]).await;
    let spec = json!({
        "normalize": { "details": { "n": { "expression": "body.n" } } },
        "dedup": { "strategy": "fingerprint", "fields": ["details.n"] },
    });
    let manifest = ingestor_manifest(NAMESPACE, "alerts", spec);
    fleet
        .cluster
        .api::<Ingestor>(NAMESPACE)
        .create(
            &PostParams::default(),
            &serde_json::from_value(manifest).unwrap(),
        )
        .await
        .unwrap();
    take_the_store_away(&fleet).await;
    let url = format!("{}/hooks/{NAMESPACE}/alerts", fleet.gateways[0].url());
    // On a busy machine the Observation can take too long for the gate, which then refuses the sender.
    for number in 0..100 {
        let request = Request::post(&url)
            .header("content-type", "application/json")
            .header("prefer", "wait=10")
            .body(Full::from(json!({ "n": number }).to_string()));
        let answer = Sender::new().send(request.unwrap()).await.unwrap();
        if answer.status < 300 {
            assert_eq!(answer.status, 201, "{}", answer.text());
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
    panic!("no event was accepted");
}
