//! Tests `rateLimit` and `ordered` with one gateway. The chaos scenarios `order` and `rate-limit` have three.

use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;

use super::*;

impl Service {
    /// Returns the field `n` of the accepted events of a customer, in the order of their arrival.
    fn numbers_of(&self, customer: &str) -> Vec<u64> {
        let bodies = self.accepted().into_iter();
        let bodies = bodies.map(|(_, body)| serde_json::from_slice::<Value>(&body).unwrap());
        bodies
            .filter(|it| it["customer"] == customer)
            .map(|it| it["n"].as_u64().unwrap())
            .collect()
    }
}

impl Shop {
    async fn ordered_by_customer(replicas: u8, service: &Service) -> Self {
        let shop = Self::start(replicas).await;
        shop.destination("billing", json!({ "url": service.url }))
            .await;
        shop.ingestor(json!([{ "name": "billing", "key": "body.customer", "ordered": true }]))
            .await;
        shop
    }

    async fn until_order_is_broken(&self) {
        let events = self.api::<Event>().await;
        eventually("the Destination has an Event", async || {
            let events = events.list(&ListParams::default()).await.unwrap();
            events
                .iter()
                .any(|it| it.reason.as_deref() == Some("OrderBroken"))
        })
        .await;
    }

    /// Sends four events each of `ann` and `bob`. The second of `ann` has the text `poison`.
    async fn post_with_poison(&self) {
        for n in 1..=4 {
            for customer in ["ann", "bob"] {
                let note = if (customer, n) == ("ann", 2) {
                    "poison"
                } else {
                    ""
                };
                let body = json!({ "customer": customer, "n": n, "note": note });
                self.post("", &[], &body.to_string()).await;
            }
        }
    }
}

#[tokio::test]
async fn a_failing_event_holds_up_only_its_key_also_over_a_kill() {
    let service = Service::start(Some("poison"));
    let mut shop = Shop::ordered_by_customer(2, &service).await;
    shop.post_with_poison().await;
    shop.until_entry("billing", |it| it.sent == 5).await;
    assert_eq!(service.numbers_of("ann"), [1]);
    assert_eq!(service.numbers_of("bob"), [1, 2, 3, 4]);

    shop.dev.kill();
    service.mend();
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &["--replicas=1"]).await;
    service.until_it_has(8).await;
    assert_eq!(service.numbers_of("ann"), [1, 2, 3, 4]);
}

#[tokio::test]
async fn the_status_names_the_event_that_blocks_a_key_and_cancel_gives_it_up() {
    let service = Service::start(Some("poison"));
    let shop = Shop::ordered_by_customer(1, &service).await;
    shop.post_with_poison().await;
    let refused = service.first_refused().await;
    let command = format!(
        "cancel -n shop --destination billing {}",
        refused["webhook-id"].to_str().unwrap()
    );
    let names_it = |it: &ForwardStatus| it.message.as_ref().is_some_and(|it| it.contains(&command));
    shop.until_entry("billing", names_it).await;
    shop.zen("cancel -n shop --destination billing other")
        .await
        .complains(1, "found no event other");
    shop.zen(&command).await.prints(0, "cancelled for billing");
    shop.until_entry("billing", |it| it.sent == 7 && it.dead_lettered == 1)
        .await;
    assert_eq!(service.numbers_of("ann"), [1, 3, 4]);

    let letter = shop.until_dead_letter("Skipped").await;
    service.mend();
    shop.events(&format!("replay {}", letter["id"].as_str().unwrap()))
        .await
        .ok();
    service.until_it_has(8).await;
    assert_eq!(service.numbers_of("ann"), [1, 3, 4, 2]);
}

#[tokio::test]
async fn removing_ordered_sends_the_waiting_events() {
    let service = Service::start(Some("poison"));
    let shop = Shop::ordered_by_customer(1, &service).await;
    shop.post_with_poison().await;
    shop.until_entry("billing", |it| it.sent == 5).await;
    let unordered = json!({ "spec": { "output": { "destinations": [{ "name": "billing" }] } } });
    shop.api::<Ingestor>()
        .await
        .merge_patch("hook", unordered)
        .await;
    shop.until_entry("billing", |it| it.sent == 7 && it.backlog == 1)
        .await;
    shop.until_order_is_broken().await;
}

#[tokio::test]
async fn a_successor_without_ordered_is_reported() {
    let service = Service::start(Some(""));
    let shop = Shop::ordered_by_customer(1, &service).await;
    shop.post_with_poison().await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.until_order_is_broken().await;
}

#[tokio::test]
async fn order_outlasts_a_prune_and_a_restart() {
    let service = Service::start(Some(""));
    let shop = Shop::ordered_by_customer(1, &service).await;
    shop.post_with_poison().await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.api::<Destination>()
        .await
        .delete_named("billing")
        .await;
    let shop = shop.restart().await;

    // The deleted Ingestor's events get their turn without a successor.
    service.fail_on(Some("poison"));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    service.until_it_has(5).await;

    shop.ingestor(json!([{ "name": "billing", "key": "body.customer", "ordered": true }]))
        .await;
    for customer in ["ann", "bob"] {
        shop.post(
            "",
            &[],
            &json!({ "customer": customer, "n": 5 }).to_string(),
        )
        .await;
    }
    shop.until_reason("billing", "WaitingForTurn").await;
    service.until_it_has(6).await;
    assert_eq!(service.numbers_of("ann"), [1]);
    assert_eq!(service.numbers_of("bob"), [1, 2, 3, 4, 5]);
    service.mend();
    service.until_it_has(10).await;
    assert_eq!(service.numbers_of("ann"), [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn cancel_finds_an_event_behind_megabytes_of_another_key() {
    let service = Service::start(Some(""));
    let shop = Shop::ordered_by_customer(1, &service).await;
    for n in 0..5 {
        let body = json!({ "customer": "ann", "n": n, "text": "x".repeat(600_000) });
        shop.post("", &[], &body.to_string()).await;
    }
    shop.post("", &[], r#"{"customer":"bob"}"#).await;
    let refused = found("the second key is tried", async || {
        let refused = service.refused();
        refused.iter().find(|it| it["zen-key"] == "bob").cloned()
    })
    .await;
    let id = refused["webhook-id"].to_str().unwrap();
    shop.zen(&format!("cancel -n shop --destination billing {id}"))
        .await
        .ok();
    shop.until_entry("billing", |it| (it.dead_lettered, it.backlog) == (1, 5))
        .await;
}

#[tokio::test]
async fn events_wait_for_a_rate_limit_without_a_failure_until_it_is_raised() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    let limit = json!({ "rate": 1, "period": "1h" });
    shop.destination("billing", json!({ "url": service.url, "rateLimit": limit }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for n in 0..20 {
        shop.post("", &[], &json!({ "n": n }).to_string()).await;
    }
    shop.until_reason("billing", "RateLimited").await;
    shop.until_metric(r#"paced{destination="billing",namespace="shop",reason="RateLimited"} 1"#)
        .await;
    shop.until_destination("billing", "AsExpected", 1).await;
    shop.until_condition("Degraded=False").await;
    shop.dev.run("check", "").await.ok();
    assert_eq!(service.accepted().len(), 1);

    let raised = json!({ "spec": { "http": { "rateLimit": { "rate": 5, "period": null, "concurrency": 1 } } } });
    shop.api::<Destination>()
        .await
        .merge_patch("billing", raised)
        .await;
    shop.until_entry("billing", |it| it.sent == 20 && it.reason.is_none())
        .await;
    assert_eq!(service.accepted().len(), 20);
}
