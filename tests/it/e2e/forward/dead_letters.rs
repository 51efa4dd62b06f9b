//! Tests that unhandled dead letters stay, get louder, and are sent only when somebody asks for them.

use super::*;

const BILLING: &str = r#"destination="billing",namespace="shop""#;

/// Starts a shop whose service rejects each event with `bad` in it, and so makes a dead letter of it at once.
async fn rejecting(flags: &[&str], mut http: Value) -> (Shop, Service) {
    let (shop, service) = (Shop::start_with(flags).await, Service::start(Some("bad")));
    http["url"] = service.url.clone().into();
    shop.destination("billing", http).await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    (shop, service)
}

fn gives_up() -> Value {
    json!({ "giveUpAfter": "1s" })
}

impl Shop {
    async fn until_unhandled(&self, count: i64) {
        let has_them = |status: IngestorStatus| {
            (status.unhandled_dead_letters.unwrap_or(0) == count).then_some(())
        };
        self.until_status(&format!("{count} unhandled dead letters"), has_them)
            .await;
    }

    /// Other events must succeed meanwhile, or the failures count as an outage.
    async fn fail(&self, ids: &[&str]) {
        for id in ids {
            self.post_as(id, &format!(r#"["bad","{id}"]"#)).await;
        }
        eventually("they are given up", async || {
            self.post("", &[], "[]").await;
            self.dead_letters().await.len() >= ids.len()
        })
        .await;
    }

    /// Makes a dead letter without a request.
    async fn looped(&self, body: &str) -> Answer {
        self.try_post("", &[("zen-hops", "3")], body).await
    }
}

fn has(service: &Service, id: &str) -> bool {
    service
        .bodies()
        .iter()
        .any(|it| String::from_utf8_lossy(it).contains(id))
}

#[tokio::test]
async fn a_cancelled_event_is_sent_only_when_it_is_meant() {
    let (shop, service) = rejecting(&[], gives_up()).await;
    shop.fail(&["failed", "refund", "redelivered"]).await;
    shop.zen("cancel -n shop --failed refund").await.ok();
    service.mend();
    for id in ["refund", "redelivered", "redelivered"] {
        shop.post_as(id, &format!(r#"["bad","{id}"]"#)).await;
    }
    shop.until_unhandled(1).await;
    shop.zen("retry -n shop --failed --yes")
        .await
        .complains(0, "1 event left out: already cancelled");
    shop.events("replay --all")
        .await
        .complains(0, "1 event left out");
    shop.until_unhandled(0).await;
    shop.until_entry("billing", |it| it.backlog == 0).await;
    eventually("both arrive", async || {
        has(&service, "failed") && has(&service, "redelivered")
    })
    .await;
    let arrivals = service.accepted().into_iter();
    assert_eq!(arrivals.filter(|(_, body)| body.len() > 2).count(), 2);

    shop.zen("retry -n shop --cancelled --yes")
        .await
        .prints(0, "1 event");
    eventually("it arrives", async || has(&service, "refund")).await;
}

#[tokio::test]
async fn a_senders_repeat_does_not_run_a_command_twice() {
    let (shop, service) = rejecting(&[], json!({ "retryOn": "ConnectFailure" })).await;
    shop.fail(&["deploy"]).await;
    service.mend();
    shop.post_as("deploy", r#"["bad","deploy"]"#).await;
    assert_eq!(shop.dead_letters().await[0]["replayed"], false);
    assert!(!has(&service, "deploy"));
}

#[tokio::test]
async fn dead_letters_that_fill_the_share_are_named_and_can_be_cancelled() {
    let (shop, _service) = rejecting(
        &["--journal-share-bytes=2MiB", "--max-body-bytes=256KiB"],
        gives_up(),
    )
    .await;
    let body = format!(r#"["{}"]"#, common::filler(100_000));
    for _ in 0..12 {
        shop.looped(&body).await;
    }
    let message = shop
        .until_condition("Degraded=True DeadLettersOverdue")
        .await;
    assert_contains(&message, "dead letters take 50 %");
    shop.dev
        .run("check", "")
        .await
        .prints(1, "DeadLettersOverdue");
    eventually("the share is full", async || {
        shop.looped(&body).await.status == 429
    })
    .await;
    let message = shop.until_condition("Degraded=True BacklogFull").await;
    assert_contains(
        &message,
        "`zen-fabric retry --failed -n shop --ingestor hook`",
    );
    shop.until_entry("billing", |it| it.backlog == 0).await;
    shop.zen("retry -n shop --failed --yes").await.ok();
    eventually("they have failed again, and are cancelled", async || {
        shop.zen("cancel -n shop --failed --yes").await.ok();
        shop.try_post("", &[], &body).await.status == 202
    })
    .await;
}

#[tokio::test]
async fn dead_letters_of_a_deleted_ingestor_are_reported_until_their_namespace_goes() {
    let (shop, _service) = rejecting(&[], gives_up()).await;
    let ingestors = shop.api::<Ingestor>().await;
    let orphaned = r#"orphaned_dead_letters{ingestor="hook",namespace="shop",overdue="false"}"#;
    let unhandled = |count| format!("destination_unhandled_dead_letters{{{BILLING}}} {count}");
    for id in ["first", "second"] {
        shop.post("", &[("zen-hops", "3"), ("idempotency-key", id)], "[]")
            .await;
    }
    shop.until_unhandled(2).await;
    ingestors.delete("hook", &Default::default()).await.unwrap();
    shop.until_metric(&format!("{orphaned} 2")).await;
    shop.until_metric(&unhandled(2)).await;
    let check = format!("check --metrics-url={}", shop.dev.ready.admin);
    shop.dev
        .run(&check, "")
        .await
        .complains(0, "shop/hook is deleted");
    let destinations = shop.api::<Destination>().await;
    let until_destination_has = async |count| {
        eventually("the Destination counts them", async || {
            let status = destinations.get("billing").await.unwrap().status;
            status.is_some_and(|it| it.orphaned_dead_letters == count)
        })
        .await;
    };
    until_destination_has(Some(2)).await;
    shop.dev
        .run("check", "")
        .await
        .complains(0, "has dead letters of deleted Ingestors");
    shop.zen("cancel -n shop --failed --ingestor hook first")
        .await
        .ok();
    shop.until_metric(&format!("{orphaned} 1")).await;

    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.until_unhandled(1).await;
    until_destination_has(None).await;
    shop.replace_namespace().await;
    shop.until_metric(&unhandled(0)).await;
}
