//! Tests the fields by which a Destination shapes its requests, and `giveUpOn`.

use super::*;

#[tokio::test]
async fn a_shaped_put_is_signed_last_and_sent_once() {
    let shop = Shop::start(1).await;
    let service = recorder(|_| "x".repeat(1 << 20));
    shop.secret("key", json!({ "value": "a long secret" }))
        .await;
    shop.secret("billing", json!({ "token": "an API key", "other": "x" }))
        .await;
    let hmac = json!({ "secretRef": { "name": "key" }, "header": "x-signature", "template": "{method} {path} {body}" });
    let http = json!({
        "url": format!("{}/v1?team=shop", service.url),
        "method": "PUT",
        "path": "['customers', body.customer]",
        "query": "{'order': query.order}",
        "headers": [
            { "name": "x-team", "value": "shop" },
            { "name": "x-api-key", "secretRef": { "name": "billing", "key": "token" } },
            { "name": "x-type", "expression": "body.type" },
        ],
        "body": "{'id': body.id}",
        "sign": { "hmac": hmac },
    });
    shop.destination("billing", http).await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let event = r#"{"id":7,"customer":"a b","type":"paid"}"#;
    shop.post("?order=1%262", &[("x-sender", "1")], event).await;

    shop.until_entry("billing", |entry| entry.sent == 1).await;
    let [request] = &service.requests()[..] else {
        panic!("not one request");
    };
    let signed = r#"PUT /v1/customers/a%20b?team=shop&order=1%262 {"id":7}"#;
    let body = String::from_utf8_lossy(request.body());
    assert_eq!(
        format!("{} {} {body}", request.method(), request.uri()),
        signed
    );
    let headers = request.headers();
    let signature = sign::github(b"a long secret", signed.as_bytes());
    assert_eq!(headers["x-signature"], signature["sha256=".len()..]);
    assert_eq!(
        ["x-team", "x-api-key", "x-type"].map(|name| &headers[name]),
        ["shop", "an API key", "paid"]
    );
    assert!(!headers.contains_key("x-sender") && !headers.contains_key("zen-query"));

    let event = r#"{"id":[25000000000000000001,1e999],"customer":"a","type":"paid"}"#;
    shop.post("?order=2", &[], event).await;
    assert_eq!(
        service.request(1).await.body(),
        r#"{"id":[25000000000000000001,"Infinity"]}"#
    );
    assert_contains(
        &shop.until_condition("Degraded=True ShapingWarning").await,
        "at the Destination billing, spec.http.body: a number may have changed",
    );
}

#[tokio::test]
async fn events_that_can_not_be_shaped_wait_for_a_corrected_expression() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let set_path = async |path: &str| {
        let patch = json!({ "spec": { "http": { "path": path } } });
        shop.api::<Destination>()
            .await
            .merge_patch("billing", patch)
            .await;
    };
    shop.destination("billing", json!({ "url": service.url, "path": "[body.id" }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for id in ["..", "a/b", "%2e", "a\nb"] {
        shop.post("", &[], &json!({ "id": id }).to_string()).await;
    }
    assert_contains(
        &shop.until_reason("billing", "InvalidExpression").await,
        "spec.http.path: line 1",
    );
    set_path("[body.id]").await;
    assert_contains(
        &shop.until_reason("billing", "ExpressionErrors").await,
        "spec.http.path failed: segment 1",
    );
    assert_eq!(service.connections(), 0);
    set_path("[size(body.id)]").await;
    shop.until_entry("billing", |entry| entry.sent == 4).await;
}

#[tokio::test]
async fn a_service_that_rejects_everything_causes_five_dead_letters() {
    let shop = Shop::start(1).await;
    let service = recorder(|_| (StatusCode::UNPROCESSABLE_ENTITY, "no such customer"));
    shop.destination("billing", json!({ "url": service.url, "giveUpOn": [422] }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for number in 0..40 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    assert_contains(
        &shop.until_reason("billing", "ReceiverFails").await,
        "it has rejected five events",
    );
    let letter = shop.until_dead_letter("ReceiverRejected").await;
    assert_eq!(
        letter["message"],
        "422 Unprocessable Entity: no such customer"
    );

    shop.until_entry("billing", |entry| entry.dead_lettered == 5)
        .await;
    let shop = shop.restart().await;
    let before = service.requests().len();
    until("more than five are rejected after the restart", || {
        service.requests().len() > before + 5
    })
    .await;
    service.answer_with(|_| StatusCode::OK);
    let entry = shop.until_entry("billing", |entry| entry.sent == 35).await;
    assert_eq!(entry.dead_lettered, 5);

    service.answer_with(|_| StatusCode::UNPROCESSABLE_ENTITY);
    shop.post("", &[], "{}").await;
    shop.until_entry("billing", |entry| entry.dead_lettered == 6)
        .await;
}

#[tokio::test]
async fn after_a_restart_the_rejections_of_other_ingestors_count_too() {
    let shop = Shop::start(1).await;
    let service = recorder(|_| StatusCode::UNPROCESSABLE_ENTITY);
    shop.destination("billing", json!({ "url": service.url, "giveUpOn": [422] }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for number in 0..5 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    shop.until_entry("billing", |entry| entry.dead_lettered == 5)
        .await;
    // Its successor has another UID, and so another queue.
    shop.api::<Ingestor>().await.delete_named("hook").await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for number in 5..25 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    let shop = shop.restart().await;
    let before = service.requests().len();
    until("more than five are rejected after the restart", || {
        service.requests().len() > before + 5
    })
    .await;
    service.answer_with(|_| StatusCode::OK);
    let is_done = |it: &ForwardStatus| it.sent + it.dead_lettered == 20;
    assert_eq!(shop.until_entry("billing", is_done).await.dead_lettered, 0);
}
