//! Tests that the first commands of somebody on call name an incident.

use rustix::process::Signal;

use super::*;
use crate::e2e::process::send_signal;

async fn run_status(shop: &Shop, flags: &str) -> Output {
    zen_fabric(&format!(
        "status --data-dir {}/data {flags}",
        shop.dir.path().display()
    ))
    .await
}

#[tokio::test]
async fn dropped_repeats_and_a_wrong_key_are_named() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    let key = "0123456789abcdef0123456789abcdef";
    shop.secret("key", json!({ "secret": key })).await;
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    let auth = json!({ "apiKey": { "header": "X-Key", "secretRef": { "name": "key" } } });
    let webhook = json!({ "auth": [auth], "idempotency": { "field": "/id" } });
    shop.ingestor_with(webhook, json!([{ "name": "billing" }]))
        .await;
    for kind in ["created", "created", "paid", "shipped"] {
        let body = json!({ "id": "evt_0", "type": kind }).to_string();
        shop.post("", &[("X-Key", key)], &body).await;
    }
    let all_three = |status: IngestorStatus| status.dropped_repeats.filter(|it| it.count == 3);
    let repeats = shop
        .until_status("the repeats are counted", all_three)
        .await;
    assert_eq!((repeats.with_other_body, &*repeats.last_id), (2, "evt_0"));

    shop.until_status("the event is counted", |it| it.last_event_time)
        .await;
    // Statuses have whole seconds, and the refusals must be later than the event.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    for _ in 0..3 {
        let answer = shop.try_post("", &[("X-Key", "the-old-key")], "{}").await;
        assert_eq!(answer.status, 401);
    }
    let all_three =
        |status: IngestorStatus| status.refused_requests.into_iter().find(|it| it.count == 3);
    shop.until_status("the refusals are counted", all_three)
        .await;
    let refusing = "Ingestor shop/hook only refuses requests";
    for line in ["check", "check -n shop"] {
        let checked = shop.dev.run(line, "").await;
        checked.complains(
            0,
            "dropped 3 repeated deliveries, 2 of them with another body",
        );
        checked.complains(0, refusing);
    }
    eventually("status names the refusals", async || {
        run_status(&shop, "").await.out.contains(refusing)
    })
    .await;
}

#[tokio::test]
async fn status_counts_the_events_of_a_failing_service() {
    let (shop, service) = (Shop::start(1).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for number in 0..6 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    eventually("status names them and their service", async || {
        let text = run_status(&shop, "").await.out;
        text.contains("waiting   6 events") && text.contains("can't deliver to shop/billing")
    })
    .await;
    eventually("the JSON has them beside the cores", async || {
        let json: Value =
            serde_json::from_str(&run_status(&shop, "-o json").await.out).unwrap_or_default();
        json["waiting"] == 6 && json["members"].is_array()
    })
    .await;
}

#[tokio::test]
async fn a_failing_service_is_named_while_no_core_runs() {
    let (shop, service) = (Shop::start(2).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for core in shop.dev.children() {
        send_signal(core.pid, Signal::STOP).unwrap();
    }
    for number in 0..6 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    eventually("the team's check names it", async || {
        let checked = shop.dev.run("check -n shop --timeout=1s", "").await;
        checked.code == 1
            && checked
                .out
                .contains("FAIL  deliveries to billing fail, and 6 events wait")
    })
    .await;
    eventually("status shows the gateway before it fails", async || {
        let shown = run_status(&shop, "").await;
        shown.code == 1 && shown.out.starts_with("gateways  ")
    })
    .await;
}

#[tokio::test]
async fn status_of_a_teams_namespace_points_to_check() {
    let shop = Shop::start(1).await;
    let status = shop.dev.run("status -n shop", "").await;
    status.complains(1, "run `zen-fabric check -n shop`");
}
