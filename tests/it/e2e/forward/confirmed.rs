//! Tests `response.after`: a sender gets its 2xx only once a Destination has the event.

use super::*;

impl Shop {
    /// Starts with an Ingestor that answers after `archive`, and also forwards to `other`.
    async fn answering_after(flags: &[&str], archive: Value, timeout: &str) -> (Self, Recorder) {
        let (shop, other) = (Self::start_with(flags).await, accepting_recorder());
        shop.destination("archive", archive).await;
        shop.destination("other", json!({ "url": other.url })).await;
        let webhook = json!({ "auth": [{ "none": {} }], "response": { "after": "archive", "timeout": timeout } });
        let entries =
            json!([{ "name": "archive", "when": "!has(body.skip)" }, { "name": "other" }]);
        shop.ingestor_with(webhook, entries).await;
        (shop, other)
    }

    async fn deliver(&self, id: &str) -> Answer {
        self.try_post("", &[("idempotency-key", id)], "{}").await
    }

    /// Repeats a delivery, as its sender would, until it gets a 2xx.
    async fn deliver_until_accepted(&self, id: &str) -> Answer {
        found("a 2xx", async || {
            Some(self.deliver(id).await).filter(|it| it.status == 202)
        })
        .await
    }
}

#[track_caller]
fn assert_not_delivered(answer: &Answer) {
    answer.is_problem(503);
    assert_eq!(answer.json()["title"], "Not delivered yet");
    assert_eq!(answer.header("retry-after"), Some("5"));
}

#[tokio::test]
async fn a_2xx_means_that_the_destination_has_the_event() {
    let archive = accepting_recorder();
    let (shop, _other) = Shop::answering_after(&[], json!({ "url": archive.url }), "10s").await;
    for count in 1..=20 {
        shop.post("", &[], "{}").await;
        assert_eq!(archive.requests().len(), count);
    }
    archive.answer_with(|_| StatusCode::BAD_GATEWAY);
    let unwanted = shop
        .post("", &[("prefer", "wait=10")], r#"{"skip":true}"#)
        .await;
    assert_eq!(unwanted.header("preference-applied"), None);
}

#[tokio::test]
async fn a_repeat_waits_for_the_first_copy_also_after_a_restart() {
    let archive = accepting_recorder();
    let (shop, _other) = Shop::answering_after(&[], json!({ "url": archive.url }), "1s").await;
    shop.deliver_until_accepted("early").await;
    archive.answer_with(|_| StatusCode::BAD_GATEWAY);
    for _ in 0..2 {
        assert_not_delivered(&shop.deliver("late").await);
    }
    shop.until_metric(r#"rejected_total{reason="not_delivered"}"#)
        .await;

    let shop = shop.restart().await;
    assert!(shop.deliver_until_accepted("early").await.is_replay());
    assert_not_delivered(&shop.deliver("late").await);
    archive.answer_with(|_| StatusCode::OK);
    assert!(shop.deliver_until_accepted("late").await.is_replay());
    for name in ["archive", "other"] {
        assert_eq!(
            shop.until_entry(name, |entry| entry.sent == 2).await.queued,
            2
        );
    }
}

#[tokio::test]
async fn a_copy_that_was_given_up_is_stored_anew_for_that_destination_alone() {
    let archive = recorder(|_| StatusCode::UNPROCESSABLE_ENTITY);
    let http = json!({ "url": archive.url, "giveUpOn": [422] });
    let (shop, other) = Shop::answering_after(&[], http, "10s").await;
    assert_not_delivered(&shop.deliver("one").await);
    shop.until_entry("archive", |entry| entry.dead_lettered == 1)
        .await;
    archive.answer_with(|_| StatusCode::OK);
    for _ in 0..2 {
        assert_eq!(shop.deliver("one").await.status, 202);
    }
    let ids: Vec<_> = archive
        .requests()
        .iter()
        .map(|it| it.headers()["webhook-id"].clone())
        .collect();
    assert!(
        matches!(&ids[..], [first, second] if first == second),
        "{ids:?}"
    );
    shop.until_entry("other", |entry| entry.sent == 1).await;
    assert_eq!(other.requests().len(), 1);
}

#[tokio::test]
async fn a_namespace_waits_in_half_of_the_places_and_delays_no_shutdown() {
    let archive = recorder(|_| StatusCode::BAD_GATEWAY);
    let (shop, other) =
        Shop::answering_after(&["--max-waiters=2"], json!({ "url": archive.url }), "10s").await;
    let (first, second) = (
        Box::pin(shop.deliver("first")),
        Box::pin(shop.deliver("second")),
    );
    let (refused, waiting) = futures::future::select(first, second).await.factor_first();
    assert_not_delivered(&refused);
    other.request(1).await;
    shop.dev.until_printed("half of --max-waiters").await;
    shop.dev.signal(rustix::process::Signal::TERM);
    assert_not_delivered(&waiting.await);
}
