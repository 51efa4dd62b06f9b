//! Tests what becomes of waiting events when their objects are deleted, or when nobody wants them.

use super::*;

impl Shop {
    /// Starts with three events that wait for the Destination `billing`, whose service is down.
    async fn with_backlog(replicas: u8) -> (Self, Service) {
        let (shop, service) = (Self::start(replicas).await, Service::start(Some("")));
        shop.destination("billing", json!({ "url": service.url }))
            .await;
        shop.ingestor(json!([{ "name": "billing" }])).await;
        for n in 0..3 {
            shop.post("", &[], &format!("[{n}]")).await;
        }
        service.first_refused().await;
        (shop, service)
    }

    pub(super) async fn set_entries(&self, entries: Value) {
        let patch = json!({ "spec": { "output": { "destinations": entries } } });
        self.api::<Ingestor>()
            .await
            .merge_patch("hook", patch)
            .await;
    }

    /// Renames the Destination `billing`, which makes dead letters of its three events.
    async fn rename_billing(&self, name: &str, service: &Service) {
        self.destination(name, json!({ "url": service.url })).await;
        self.set_entries(json!([{ "name": name }])).await;
        self.api::<Destination>()
            .await
            .delete_named("billing")
            .await;
        self.until_entry("billing", |entry| entry.dead_lettered == 3)
            .await;
    }

    pub(super) async fn restart(self) -> Self {
        let Self { dir, dev } = self;
        dev.kill();
        let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
        Self { dir, dev }
    }
}

#[tokio::test]
async fn events_go_on_when_pruned_objects_come_back() {
    let (shop, service) = Shop::with_backlog(1).await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.api::<Destination>()
        .await
        .delete_named("billing")
        .await;
    let labels = r#"destination="billing",namespace="shop""#;
    shop.until_metric(&format!(
        r#"blocked{{{labels},reason="DestinationMissing"}} 1"#
    ))
    .await;
    shop.until_metric(&format!("forward_destination_backlog{{{labels}}} 3"))
        .await;
    service.mend();
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    service.until_it_has(3).await;
    assert!(shop.dead_letters().await.is_empty());
}

#[tokio::test]
async fn the_destination_shows_the_backlog_of_a_deleted_ingestor() {
    let (shop, service) = Shop::with_backlog(2).await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let destinations = shop.api::<Destination>().await;
    let status = async || json!(destinations.get("billing").await.unwrap().status);
    eventually("the Destination counts them", async || {
        let status = status().await;
        status["orphanedBacklog"] == 3 && status["conditions"][1]["reason"] == "ReceiverFails"
    })
    .await;
    let checked = shop.dev.run("check --timeout=1s", "").await;
    checked.prints(1, "events of a deleted Ingestor wait: 500");
    service.mend();
    service.until_it_has(3).await;
    eventually("none is left", async || {
        status().await["orphanedBacklog"].is_null()
    })
    .await;
}

#[tokio::test]
async fn dead_letters_of_a_deleted_ingestor_are_replayed_by_name() {
    let (shop, service) = Shop::with_backlog(1).await;
    shop.rename_billing("payments", &service).await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.dev.until_printed("the journal has forgotten it").await;
    let shop = shop.restart().await;
    service.mend();
    let replay = "replay --all --destination shop/billing";
    shop.events(replay)
        .await
        .complains(1, "names the Destination shop/billing: add it");
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    assert_eq!(shop.events(replay).await.ok().lines().count(), 3);
    service.until_it_has(3).await;
    shop.until_entry("billing", |entry| entry.sent == 3).await;
}

#[tokio::test]
async fn dead_letters_follow_a_renamed_destination() {
    let (shop, service) = Shop::with_backlog(1).await;
    shop.rename_billing("payments", &service).await;
    service.mend();
    shop.events("replay --all --to payments")
        .await
        .complains(2, "needs --destination");
    let replay = "replay --all --destination shop/billing --to";
    shop.events(&format!("{replay} other/payments"))
        .await
        .complains(2, "only the Destination's name");
    shop.events(&format!("{replay} typo"))
        .await
        .complains(1, "shop/typo");
    shop.events(&format!("{replay} payments")).await.ok();
    let arrived = service.until_it_has(3).await;
    let first_id = &service.first_refused().await["webhook-id"];
    assert!(
        arrived
            .iter()
            .any(|(headers, _)| headers["webhook-id"] == first_id)
    );
    shop.until_entry("payments", |entry| entry.sent == 3).await;
}

#[tokio::test]
async fn discard_removes_replayed_dead_letters_although_nothing_waits() {
    let (shop, service) = Shop::with_backlog(1).await;
    shop.rename_billing("payments", &service).await;
    let letters = shop.dead_letters().await;
    let show = format!("show {}", letters[0]["id"].as_str().unwrap());
    let replay = "replay --all --destination shop/billing --to payments";
    shop.events(replay).await.ok();
    let discard = "discard --destination shop/billing";
    let unconfirmed = shop.events(discard).await;
    unconfirmed.complains(1, "Nothing was discarded");
    shop.events(&show).await.ok();

    let discarded = shop.events(&format!("{discard} --yes")).await.ok();
    assert_contains(&discarded, "shop/billing, and 3 replayed dead letters");
    let shop = shop.restart().await;
    shop.events(&show).await.complains(1, "no dead letter");
    service.mend();
    service.until_it_has(3).await;
}

#[tokio::test]
async fn discard_asks_first_and_the_status_counts_what_it_removed() {
    let (shop, service) = Shop::with_backlog(1).await;
    shop.rename_billing("payments", &service).await;
    shop.set_entries(json!([{ "name": "billing" }])).await;
    shop.until_entry("billing", |entry| {
        entry.reason.as_deref() == Some("DestinationMissing")
    })
    .await;
    shop.post("", &[], "[3]").await;
    let discard = "discard --destination shop/billing";
    let counts = "1 waiting event and 3 dead letters of shop/billing";
    assert_eq!(
        shop.events(&format!("{discard} --dry-run")).await.ok(),
        format!("would discard {counts}\n")
    );
    shop.events(discard)
        .await
        .complains(1, "Nothing was discarded");
    let of_other = shop
        .events("discard --destination other/billing --yes")
        .await
        .ok();
    assert_contains(&of_other, "0 waiting events and 0 dead letters");
    assert_eq!(
        shop.events(&format!("{discard} --yes")).await.ok(),
        format!("discarded {counts}\n")
    );

    let shop = shop.restart().await;
    assert!(shop.dead_letters().await.is_empty());
    service.mend();
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.post("", &[], "[4]").await;
    let entry = shop.until_entry("billing", |entry| entry.sent == 1).await;
    assert_eq!(
        (entry.dropped, entry.discarded_dead_letters, entry.backlog),
        (1, 3, 0)
    );
    assert_eq!(service.bodies(), BTreeSet::from(["[4]".into()]));
}

#[tokio::test]
async fn discard_can_keep_the_waiting_events() {
    let (shop, service) = (Shop::start(1).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[0]").await;
    let refused = service.first_refused().await;
    shop.post("", &[], "[1]").await;
    let id = refused["webhook-id"].to_str().unwrap();
    shop.zen(&format!("cancel -n shop --destination billing {id}"))
        .await
        .ok();

    let discarded = shop
        .events("discard --destination shop/billing --dead-letters-only --yes")
        .await;
    assert_eq!(discarded.ok(), "discarded 1 dead letter of shop/billing\n");
    assert!(shop.dead_letters().await.is_empty());
    service.mend();
    shop.until_entry("billing", |it| {
        (it.sent, it.dropped, it.discarded_dead_letters) == (1, 0, 1)
    })
    .await;
}

#[tokio::test]
async fn services_that_hang_hold_up_no_other_queue() {
    let (shop, quick) = (Shop::start(1).await, Service::start(None));
    let hanging = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", hanging.local_addr().unwrap());
    for name in ["a", "b"] {
        shop.destination(
            name,
            json!({ "url": url, "concurrency": 256, "timeout": "60s", "pace": "Fixed" }),
        )
        .await;
    }
    shop.destination("quick", json!({ "url": quick.url })).await;
    shop.ingestor(
        json!([{ "name": "a" }, { "name": "b" }, { "name": "quick", "when": "body.last" }]),
    )
    .await;
    let connections = Arc::new(Mutex::new(Vec::new()));
    let held = Arc::clone(&connections);
    let accepting = tokio::spawn(async move {
        while let Ok(connection) = hanging.accept().await {
            held.lock().unwrap().push(connection);
        }
    });
    for _ in 0..10 {
        futures::future::join_all((0..30).map(|_| shop.post("", &[], r#"{"last":false}"#))).await;
    }
    until("requests hang", || connections.lock().unwrap().len() >= 300).await;
    shop.post("", &[], r#"{"last":true}"#).await;
    quick.until_it_has(1).await;
    // No timeout has made room for it.
    let metrics = shop.dev.process.ask("/metrics").await.text();
    assert_contains(&metrics, "forward_attempts_total{result=\"failed\"} 0\n");
    accepting.abort();
}
