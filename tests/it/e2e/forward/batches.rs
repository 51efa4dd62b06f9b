//! Tests that `split` makes an event of each entry of a batch.

use super::*;

const SENDERS_SECRET: &str = "a secret of the sender";
const SERVICES_SECRET: &str = "a secret of the service";

/// Returns the body of a batch. Its envelope and its entries' `attempt` differ with `attempt`.
fn batch(attempt: u32, entries: &[(&str, &str)]) -> String {
    let entry = |(customer, kind): &(&str, &str)| {
        format!(
            r#"{{"type":"{kind}", "customer":"{customer}","attempt":{attempt},"id":25000000000000000001}}"#
        )
    };
    let entries = Vec::from_iter(entries.iter().map(entry)).join(",");
    format!(r#"{{"delivery":{attempt},"events":[{entries}]}}"#)
}

fn parts(attempt: u32, entries: &[(&str, &str)]) -> BTreeSet<Bytes> {
    let part = |entry: &(&str, &str)| batch(attempt, &[*entry]).into();
    entries.iter().map(part).collect()
}

impl Shop {
    /// Creates the Ingestor for batches that are signed as GitHub signs, with the other fields of its spec.
    async fn batch_ingestor(&self, mut spec: Value) {
        self.secret("sender", json!({ "value": SENDERS_SECRET }))
            .await;
        let webhook = json!({
            "auth": [{ "github": { "secretRef": { "name": "sender" } } }],
            "split": { "at": "/events", "ignore": ["attempt"] },
            "idempotency": { "byContent": true },
            "eventTypeFrom": ["/events/0/type"],
        });
        spec["source"] = json!({ "webhook": webhook });
        let manifest = ingestor_manifest("shop", "hook", spec);
        self.api::<Ingestor>().await.create_from(manifest).await;
        self.until_condition("Ready=True").await;
    }

    async fn post_signed_with(&self, secret: &str, body: &str) -> Answer {
        let signature = sign::github(secret.as_bytes(), body.as_bytes());
        self.try_post("", &[("x-hub-signature-256", &signature)], body)
            .await
    }

    async fn post_signed(&self, body: &str) -> Answer {
        let answer = self.post_signed_with(SENDERS_SECRET, body).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
        answer
    }

    async fn until_refused(&self, reason: &str, count: i64) -> String {
        self.until_status(&format!("{count} are refused as {reason}"), |status| {
            let mut refusals = status.refused_requests.into_iter();
            Some(
                refusals
                    .find(|it| it.reason == reason && it.count == count)?
                    .message,
            )
        })
        .await
    }
}

const FIRST_BATCH: [(&str, &str); 3] = [("ann", "opened"), ("bob", "bounced"), ("cat", "opened")];
const NEW_ENTRY: (&str, &str) = ("dan", "clicked");

#[tokio::test]
async fn each_entry_of_a_batch_is_an_event_of_its_own() {
    let (shop, service) = (Shop::start(1).await, Service::start(Some("bounced")));
    shop.secret("service", json!({ "value": SERVICES_SECRET }))
        .await;
    let sign = json!({ "github": { "secretRef": { "name": "service" } } });
    shop.destination("mail", json!({ "url": service.url, "sign": sign }))
        .await;
    let entry = json!({ "name": "mail", "key": "body.events[0].customer" });
    let output = json!({ "destinations": [entry], "keepFor": "1h" });
    shop.batch_ingestor(json!({ "normalize": null, "output": output }))
        .await;

    refused_batches_are_counted(&shop).await;
    entries_have_their_own_keys_and_retries(&shop, &service).await;
    another_grouping_adds_only_what_is_missing(&shop).await;

    // So the refused batches have left nothing.
    let entry = shop
        .until_entry("mail", |it| it.sent >= 4 && it.backlog == 0)
        .await;
    assert_eq!(entry.queued, 4);
    let expected = &parts(1, &FIRST_BATCH) | &parts(2, &[NEW_ENTRY]);
    assert_eq!(service.bodies(), expected);
    for (kind, count) in [
        ("opened", 2),
        ("bounced", 1),
        ("clicked", 1),
        ("refused", 0),
    ] {
        eventually(&format!("{count} events are {kind}"), async || {
            shop.on_page(json!({ "type": kind })).await.len() == count
        })
        .await;
    }
}

async fn refused_batches_are_counted(shop: &Shop) {
    let forged = batch(1, &[("eve", "refused"), ("mal", "refused")]);
    shop.try_post("", &[], &forged).await.is_problem(401);
    let answer = shop.post_signed_with("another secret", &forged).await;
    answer.is_problem(401);

    let customers = Vec::from_iter((0..10_001).map(|it| it.to_string()));
    let entries = Vec::from_iter(customers.iter().map(|it| (it.as_str(), "refused")));
    let answer = shop
        .post_signed_with(SENDERS_SECRET, &batch(1, &entries))
        .await;
    answer.is_problem(413);

    shop.until_refused("missing_signature", 1).await;
    shop.until_refused("bad_signature", 1).await;
    assert_contains(&shop.until_refused("batch_too_large", 1).await, "entries");
}

async fn entries_have_their_own_keys_and_retries(shop: &Shop, service: &Service) {
    let answer = shop.post_signed(&batch(1, &FIRST_BATCH)).await;
    assert!(!answer.is_replay());
    assert_eq!(answer.header("location"), None);
    service.until_it_has(2).await;
    let refused = service.first_refused().await;
    assert_eq!(
        service.bodies(),
        parts(1, &[FIRST_BATCH[0], FIRST_BATCH[2]])
    );

    service.mend();
    let arrived = service.until_it_has(3).await;
    let mut ids = BTreeSet::new();
    for (headers, body) in &arrived {
        let customer = &serde_json::from_slice::<Value>(body).unwrap()["events"][0]["customer"];
        assert_eq!(headers["zen-key"], customer.as_str().unwrap());
        let signature = sign::github(SERVICES_SECRET.as_bytes(), body);
        assert_eq!(headers["x-hub-signature-256"], signature);
        assert_contains(headers["zen-event-id"].to_str().unwrap(), "field/entry-");
        assert_eq!(
            headers["webhook-id"] == refused["webhook-id"],
            customer == "bob"
        );
        ids.insert(&headers["webhook-id"]);
    }
    assert_eq!(ids.len(), 3);
}

async fn another_grouping_adds_only_what_is_missing(shop: &Shop) {
    let [ann, bob, cat] = FIRST_BATCH;
    let answer = shop
        .post_signed(&batch(2, &[cat, NEW_ENTRY, ann, NEW_ENTRY]))
        .await;
    assert!(!answer.is_replay());
    assert!(
        shop.post_signed(&batch(3, &[NEW_ENTRY, bob]))
            .await
            .is_replay()
    );
}

#[tokio::test]
async fn a_repeat_sends_the_dead_letters_of_a_batch_once_and_in_their_order() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.destination("mail", json!({ "url": service.url }))
        .await;
    let entries =
        |when: &str| json!([{ "name": "mail", "key": "'all'", "ordered": true, "when": when }]);
    let output = json!({ "destinations": entries("body.missing == 1") });
    shop.batch_ingestor(json!({ "normalize": null, "output": output }))
        .await;
    // Tokio interrupts a task after 128 steps.
    let customers = Vec::from_iter((0..150).map(|n| format!("cus_{n}")));
    let list = Vec::from_iter(customers.iter().map(|it| (it.as_str(), "opened")));
    shop.post_signed(&batch(1, &list)).await;
    shop.set_entries(entries("true")).await;
    eventually("the mended `when` is in force", async || {
        shop.post_signed(&batch(1, &[NEW_ENTRY])).await;
        !service.accepted().is_empty()
    })
    .await;
    for attempt in [2, 3] {
        shop.post_signed(&batch(attempt, &list)).await;
    }
    shop.until_entry("mail", |it| it.sent > 150 && it.backlog == 0)
        .await;
    let arrived = Vec::from_iter(service.accepted().into_iter().map(|(_, body)| body));
    let sent = Vec::from_iter(list.iter().map(|it| Bytes::from(batch(1, &[*it]))));
    assert_eq!(arrived[1..], sent);
}

#[tokio::test]
async fn a_repeat_maps_the_dead_letters_of_a_batch_again_once() {
    let shop = Shop::start(1).await;
    let mapping = |expression: &str| json!({ "normalize": { "eventType": { "value": null, "expression": expression } } });
    shop.batch_ingestor(mapping("body.events[0].missing")).await;
    let customers = Vec::from_iter((0..40).map(|n| format!("cus_{n}")));
    let list = Vec::from_iter(customers.iter().map(|it| (it.as_str(), "opened")));
    shop.post_signed(&batch(1, &list)).await;
    let have_failed = |status: IngestorStatus| status.counters.filter(|it| it.dead_lettered == 40);
    shop.until_status("all have failed", have_failed).await;

    let mended = json!({ "spec": mapping("body.events[0].type") });
    shop.api::<Ingestor>()
        .await
        .merge_patch("hook", mended)
        .await;
    let observations = shop.api::<api::Observation>().await;
    eventually("the mended mapping is in force", async || {
        shop.post_signed(&batch(1, &[NEW_ENTRY])).await;
        !observations.items().await.is_empty()
    })
    .await;
    for (attempt, was_known) in [(2, false), (3, true)] {
        let answer = shop.post_signed(&batch(attempt, &list)).await;
        assert_eq!(
            answer
                .headers
                .iter()
                .any(|(name, _)| name == "idempotency-replayed"),
            was_known
        );
    }
    let are_observed = |status: IngestorStatus| status.counters.filter(|it| it.observed == 41);
    shop.until_status("all are observed", are_observed).await;
    assert_eq!(observations.items().await.len(), 41);
}

#[tokio::test]
async fn each_entry_becomes_an_observation() {
    let shop = Shop::start(1).await;
    let event_type = json!({ "value": null, "expression": "body.events[0].type" });
    shop.batch_ingestor(json!({ "normalize": { "eventType": event_type } }))
        .await;
    shop.post_signed(&batch(1, &FIRST_BATCH)).await;
    shop.post_signed(&batch(2, &[FIRST_BATCH[1], NEW_ENTRY]))
        .await;

    let finished = |status: IngestorStatus| status.counters.filter(|it| it.observed >= 4);
    assert_eq!(
        shop.until_status("all are observed", finished)
            .await
            .accepted,
        4
    );
    let observations = shop.api::<api::Observation>().await.items().await;
    let mut types = Vec::from_iter(observations.into_iter().map(|it| it.spec.event_type));
    types.sort();
    assert_eq!(types, ["bounced", "clicked", "opened", "opened"]);
}

#[tokio::test]
async fn a_batch_that_cannot_be_split_is_withheld_from_a_receiver_of_some_entries() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.destination("mail", json!({ "url": service.url }))
        .await;
    let when = "body.events.exists(it, it.customer == 'ann')";
    let output = json!({ "destinations": [{ "name": "mail", "when": when }] });
    shop.batch_ingestor(json!({ "normalize": null, "output": output }))
        .await;

    shop.post_signed(&batch(1, &FIRST_BATCH).replace("]}", ",]}"))
        .await;
    shop.until_dead_letter("WhenFailed").await;
    let message = shop.until_condition("Degraded=True ExpressionErrors").await;
    assert_contains(&message, "several entries");
    shop.zen("retry -n shop --failed --yes")
        .await
        .complains(1, "still fails");

    shop.post_signed(&batch(2, &FIRST_BATCH)).await;
    service.until_it_has(1).await;
    assert_eq!(service.bodies(), parts(2, &FIRST_BATCH[..1]));
}
