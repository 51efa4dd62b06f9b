//! Tests who sees the text of a service's response, and what is remembered of failures through a pause or a restart.

use super::*;

#[tokio::test]
async fn each_waiting_event_has_its_own_last_response_without_a_history() {
    let shop = Shop::start(1).await;
    let service = recorder(|request| {
        let body = String::from_utf8_lossy(request.body());
        (StatusCode::CONFLICT, format!("no customer {body}"))
    });
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let run = async |line: &str| shop.dev.run(&format!("{line} -n shop"), "").await;
    run("describe destination billing")
        .await
        .prints(0, "Last refusal: none");
    run("describe destination typo")
        .await
        .fails(1, "there is no Destination typo");

    let customers = [("one", "[\"ann\"]"), ("two", "[\"bob\"]")];
    for (id, body) in customers {
        shop.post("", &[("idempotency-key", id)], body).await;
    }
    for (id, body) in customers {
        let line = format!("Last response: 409: no customer {body}");
        eventually(&line, async || {
            run(&format!("describe event {id}"))
                .await
                .out
                .contains(&line)
        })
        .await;
    }
    assert_eq!(
        shop.until_reason("billing", "ReceiverFails").await,
        "409 Conflict"
    );
    run("describe destination billing")
        .await
        .prints(0, "Response:     no customer [");

    run("erase one two --undelivered --yes").await.ok();
    run("describe destination billing")
        .await
        .prints(0, "Last refusal: none");
}

#[tokio::test]
async fn an_outage_keeps_its_beginning_through_a_suspension_and_a_restart() {
    let (shop, service) = (Shop::start(1).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "{}").await;
    let is_behind = |entry: &ForwardStatus| entry.behind_since.is_some();
    let since = shop.until_entry("billing", is_behind).await.behind_since;
    shop.dev.run("suspend shop/billing", "").await.ok();
    shop.until_reason("billing", "Disabled").await;
    shop.until_destination("billing", "Disabled", 0).await;

    let shop = shop.restart().await;
    shop.dev.run("resume shop/billing", "").await.ok();
    assert_eq!(
        shop.until_entry("billing", is_behind).await.behind_since,
        since
    );
    let status = shop.until_destination("billing", "ReceiverFails", 0).await;
    assert_eq!(status["source"]["behindSince"], json!(since));

    service.mend();
    let entry = shop
        .until_entry("billing", |it| it.sent == 1 && !is_behind(it))
        .await;
    assert_eq!(entry.was_behind_since, None);
}

#[tokio::test]
async fn refused_requests_stay_counted_through_a_restart() {
    let mut shop = Shop::start(1).await;
    let key = "0123456789abcdef0123456789abcdef";
    shop.secret("key", json!({ "secret": key })).await;
    let auth = json!({ "apiKey": { "header": "X-Key", "secretRef": { "name": "key" } } });
    shop.ingestor_with(json!({ "auth": [auth] }), json!([{ "name": "billing" }]))
        .await;
    for total in [3, 6] {
        eventually("the endpoint is served", async || {
            shop.try_post("", &[("X-Key", key)], "{}").await.status == 202
        })
        .await;
        for _ in 0..3 {
            let answer = shop.try_post("", &[("X-Key", "the-old-key")], "{}").await;
            assert_eq!(answer.status, 401);
        }
        let has_all = |status: IngestorStatus| {
            let mut entries = status.refused_requests.into_iter();
            entries.find(|it| it.count == total)
        };
        shop.until_status("the refusals are counted", has_all).await;
        shop = shop.restart().await;
    }
}
