//! Tests that the entries of a batch are listed, found, resent and erased one by one.

use super::*;

const ANN: &str = "ann@example.com";

impl Shop {
    async fn splitting(entries: Value) -> Self {
        let shop = Self::start_with(&[]).await;
        let webhook = json!({
            "auth": [{ "none": {} }], "split": {}, "idempotency": { "byContent": true },
            "eventTypeFrom": ["/0/event"],
        });
        let output = json!({ "destinations": entries });
        let spec = json!({ "source": { "webhook": webhook }, "normalize": null, "output": output });
        shop.keeping(spec).await;
        shop
    }

    /// Returns the request's id.
    async fn post_batch(&self, entries: impl Iterator<Item = Value>) -> String {
        let body = Value::from_iter(entries).to_string();
        let answer = found("the batch is accepted", async || {
            Some(self.try_post("", &[], &body).await).filter(|it| it.status == 202)
        });
        answer.await.header("x-request-id").unwrap().to_owned()
    }

    /// Repeats `get events` until it has an answer from a history that has caught up.
    async fn events_of(&self, flags: &str) -> Vec<Value> {
        let line = format!("get events -n shop -o json {flags}");
        let ask = async || Some(self.zen(&line).await).filter(|it| it.code == 0);
        json_lines(&found(&line, ask).await.out)
    }
}

fn ids_of(events: &[Value]) -> Vec<&str> {
    events.iter().map(|it| text(it, "eventId")).collect()
}

#[tokio::test]
async fn an_entry_is_found_resent_and_erased_without_its_siblings() {
    let entries = json!([{ "name": "mail" }, { "name": "absent" }]);
    let shop = Shop::splitting(entries).await;
    let service = recorder(|request| {
        let is_bounce = String::from_utf8_lossy(request.body()).contains("bounce");
        let status = StatusCode::from_u16(if is_bounce { 422 } else { 200 });
        (status.unwrap(), request.body().clone())
    });
    shop.destination("mail", json!({ "url": service.url, "giveUpOn": [422] }))
        .await;
    let others = (0..10).map(|n| (format!("bob{n}@example.com"), "open"));
    let all = others.chain(["open", "bounce"].map(|event| (ANN.to_owned(), event)));
    let batch = all.map(|(email, event)| json!({ "email": email, "event": event }));
    let request = shop.post_batch(batch).await;
    shop.post_batch([json!({ "email": "eve@example.com" })].into_iter())
        .await;
    shop.until_entry("mail", |it| it.sent == 12 && it.dead_lettered == 1)
        .await;

    let listed = shop.events_of(&format!("--contains {request}")).await;
    assert_eq!(BTreeSet::from_iter(ids_of(&listed)).len(), 12);
    assert_eq!(shop.events_of("--type bounce").await.len(), 1);
    for verb in ["describe event", "resend", "erase -y"] {
        let refused = shop.zen(&format!("{verb} {request} -n shop")).await;
        refused.fails(1, "it is a batch of 12 entries");
        refused.complains(1, "and 2 more");
    }
    let bob = shop.events_of("--contains bob7@").await;
    let id = ids_of(&bob)[0];
    let described = shop.zen(&format!("describe event {id} -n shop")).await.ok();
    assert!(described.contains(&request) && !described.contains(ANN));
    let resend = format!("resend {id} --destination mail -n shop");
    shop.zen(&resend).await.prints(0, "queued for mail");
    let body = r#"[{"email":"bob7@example.com","event":"open"}]"#;
    let is_resent = |it: &Request<Bytes>| it.headers().contains_key("zen-resend");
    let copy = async || service.requests().into_iter().find(is_resent);
    assert_eq!(found("the copy arrives", copy).await.body(), body);

    // A customer's number can be part of another entry's digest.
    let digits = &id[id.len() - 8..];
    assert!(
        shop.events_of(&format!("--contains {digits}"))
            .await
            .is_empty()
    );
    assert!(shop.has_on_disk(ANN));
    let erase = format!("erase -n shop --contains {ANN} --undelivered --yes");
    shop.zen(&erase).await.prints(0, "erased 2 events");
    assert!(!shop.has_on_disk(ANN) && !shop.has_on_disk("bounce"));
    assert_eq!(shop.events_of("--waiting").await.len(), 11);

    let later = accepting_recorder();
    shop.destination("absent", json!({ "url": later.url }))
        .await;
    shop.zen("retry --waiting -y -n shop").await;
    shop.until_entry("absent", |it| it.sent == 11).await;
    let has_ann = |it: &Request<Bytes>| String::from_utf8_lossy(it.body()).contains(ANN);
    assert!(!later.requests().iter().any(has_ann));
}
