//! Tests that the history says what became of each delivery, and what the service answered.

use std::time::Duration;

use axum::Router;
use tokio::sync::Notify;

use super::*;

impl Shop {
    async fn until_outcome(&self, text: &str, destination: &str, outcome: &str) -> Value {
        found(
            &format!("{text} is {outcome} at {destination}"),
            async || {
                let event = self.listed(&format!("--contains {text}")).await.pop()?;
                let mut deliveries = event["deliveries"].as_array()?.iter();
                let is_there = deliveries
                    .any(|it| it["destination"] == destination && it["outcome"] == outcome);
                is_there.then_some(event)
            },
        )
        .await
    }

    async fn shown(&self, event: &Value) -> Value {
        let output = self
            .history(&format!("show {} --json", text(event, "id")))
            .await;
        json_lines(&output.ok()).remove(0)
    }

    fn files_of_attempts(&self) -> usize {
        let entries = fs::read_dir(self.data().join("history")).unwrap().flatten();
        entries
            .filter(|it| {
                it.path().extension() == Some("attempts".as_ref())
                    && it.metadata().is_ok_and(|it| it.len() > 0)
            })
            .count()
    }

    /// Posts an event on which the service fails, and others until it is a dead letter.
    async fn post_until_given_up(&self, body: &str, text: &str) {
        self.post("", &[], body).await;
        found("the event is given up", async || {
            self.post("", &[], &format!("[{}]", rand::random::<u64>()))
                .await;
            self.listed(&format!("--outcome failed --contains {text}"))
                .await
                .pop()
        })
        .await;
    }
}

#[tokio::test]
async fn attempts_show_with_their_answers_and_outlast_a_kill() {
    let shop = Shop::start_with(&[]).await;
    let answers = [(200, "ok"), (503, "still \u{1b}[31mbusy"), (503, "busy")];
    let answers = Arc::new(Mutex::new(answers.to_vec()));
    let answer = move || async move {
        let (status, text) = answers.lock().unwrap().pop().unwrap_or((200, "again"));
        (StatusCode::from_u16(status).unwrap(), text)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
    shop.destination("billing", json!({ "url": url })).await;
    shop.keeping(forwarding_to(
        json!([{ "name": "billing" }, { "name": "crm", "when": "false" }]),
    ))
    .await;
    shop.post("", &[], r#"{"type":"invoice.paid","name":"J\u00f6rg"}"#)
        .await;
    let listed = shop.until_outcome("jörg", "billing", "sent").await;
    let outcomes = json!([
        { "destination": "billing", "outcome": "sent", "failures": 2, "lastStatus": 200 },
        { "destination": "crm", "outcome": "skipped", "failures": 0 },
    ]);
    assert_eq!(
        (text(&listed, "type"), &listed["deliveries"]),
        ("invoice.paid", &outcomes)
    );
    shop.until_entry("billing", |entry| entry.sent == 1).await;
    // A search begins with a round of the recorder.
    let table = shop.history("list").await.ok();
    assert!(
        table.contains("invoice.paid") && table.ends_with("  billing=sent,crm=skipped\n"),
        "{table}"
    );

    let shop = shop.restart().await;
    shop.until_outcome("jörg", "billing", "sent").await;
    let shown = shop.shown(&listed).await;
    let attempts = shown["deliveries"][0]["attempts"].as_array().unwrap();
    let brief: Vec<_> = attempts
        .iter()
        .map(|it| json!([it["number"], it["status"], it["answer"]]))
        .collect();
    assert_eq!(
        json!(brief),
        json!([
            [1, 503, "busy"],
            [2, 503, "still  [31mbusy"],
            [3, 200, "ok"]
        ])
    );
    let for_people = shop.history(&format!("show {}", text(&listed, "id"))).await;
    for_people.prints(0, "Delivery to billing: sent, 2 failed attempts\n");
    for_people.prints(0, " ms: busy\n");

    shop.history("resend --since 1h --to shop/billing --json")
        .await
        .ok();
    let resent = found("the resend is on record", async || {
        shop.shown(&listed).await["deliveries"][0]["attempts"]
            .get(3)
            .cloned()
    })
    .await;
    assert_eq!(
        json!([resent["number"], resent["resent"], resent["answer"]]),
        json!([1, true, "again"])
    );
    assert_ne!(resent["webhookId"], attempts[0]["webhookId"]);
    for attempt in [&attempts[0], &resent] {
        shop.until_outcome(text(attempt, "webhookId"), "billing", "sent")
            .await;
    }

    assert_eq!(shop.files_of_attempts(), 1);
    shop.change(json!({ "output": { "keepFor": null } })).await;
    let erase = format!("history erase --data-dir {}", shop.data().display());
    eventually("the attempts are erased", async || {
        zen_fabric(&erase).await.code == 0 && shop.files_of_attempts() == 0
    })
    .await;
}

#[tokio::test]
async fn an_answer_that_comes_while_the_gateway_stops_is_on_record() {
    let shop = Shop::start_with(&[]).await;
    let (arrived, may_answer) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let signals = (arrived.clone(), may_answer.clone());
    let answer = move || async move {
        signals.0.notify_one();
        signals.1.notified().await;
        "late"
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
    shop.destination("billing", json!({ "url": url })).await;
    shop.keeping(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    shop.post("", &[], r#"["slow"]"#).await;
    arrived.notified().await;
    // An answer that misses the grace is no fault: the event is then sent again, and answered by the next signal.
    let answering = tokio::spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            may_answer.notify_one();
        }
    });
    let Shop { dir, mut dev } = shop;
    dev.stop().await;
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
    let shop = Shop { dir, dev };
    let event = shop.until_outcome("slow", "billing", "sent").await;
    assert_eq!(
        shop.shown(&event).await["deliveries"][0]["attempts"][0]["answer"],
        "late"
    );
    answering.abort();
}

#[tokio::test]
async fn a_replay_waits_and_is_sent_and_a_discarded_event_is_never_sent() {
    let (shop, service) = (Shop::start_with(&[]).await, Service::start(Some("poison")));
    shop.destination(
        "billing",
        json!({ "url": service.url, "giveUpAfter": "1s" }),
    )
    .await;
    shop.keeping(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    shop.post_until_given_up(r#"["poison"]"#, "poison").await;
    let failed = shop.until_outcome("poison", "billing", "failed").await;
    let shown = shop.history(&format!("show {}", text(&failed, "id"))).await;
    shown.prints(0, "ms: out of order\n        given up");
    let letters = shop
        .events("list --ingestor shop/hook --destination shop/billing")
        .await;
    letters.prints(0, &format!("{}  billing ", text(&failed, "eventId")));
    assert_eq!(
        shop.events("list --destination shop/crm").await.ok(),
        "No dead letters.\n"
    );
    assert_eq!(
        shop.history("resend --since 1h --outcome failed --to billing --dry-run")
            .await
            .ok(),
        "would resend 1 event to billing\n"
    );

    let destinations = shop.api::<Destination>().await;
    let enable = async |is_enabled: bool| {
        destinations
            .merge_patch("billing", json!({ "spec": { "enabled": is_enabled } }))
            .await;
        shop.until_entry("billing", |entry| entry.reason.is_none() == is_enabled)
            .await;
    };
    service.mend();
    enable(false).await;
    shop.events("replay --all").await.ok();
    assert_eq!(
        shop.listed("--outcome waiting --contains poison")
            .await
            .len(),
        1
    );
    let resend = "resend --since 1h --outcome waiting --contains nothing --to billing";
    assert_contains(&shop.history(resend).await.err, "each arrives twice");
    enable(true).await;
    shop.until_outcome("poison", "billing", "sent").await;

    enable(false).await;
    shop.post("", &[], r#"["unwanted"]"#).await;
    shop.until_outcome("unwanted", "billing", "waiting").await;
    shop.events("discard --destination shop/billing --yes")
        .await
        .ok();
    shop.until_outcome("unwanted", "billing", "unknown").await;
}

#[tokio::test]
async fn an_event_stays_failed_when_its_dead_letter_has_expired() {
    let shop = Shop::start_with(&["--journal-letter-age=1s"]).await;
    let service = Service::start(Some("poison"));
    shop.destination(
        "billing",
        json!({ "url": service.url, "giveUpAfter": "1s" }),
    )
    .await;
    shop.keeping(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    shop.post_until_given_up(r#"["poison"]"#, "poison").await;
    shop.post("", &[("zen-hops", "3")], r#"["looped"]"#).await;
    shop.until_entry("billing", |entry| entry.dead_lettered == 2)
        .await;
    eventually("the dead letters have expired", async || {
        shop.dead_letters().await.is_empty()
    })
    .await;
    assert_eq!(shop.listed("--outcome failed").await.len(), 2);
    let failed = shop.until_outcome("poison", "billing", "failed").await;
    let on_page = shop.on_page(json!({ "ids": [failed["id"]] })).await;
    let delivery = delivery_to(&on_page[0], "billing");
    assert_eq!(delivery["outcome"], "failed");
    assert_contains(text(&delivery["attempts"][0], "answer"), "out of\norder");
}

#[tokio::test]
async fn observations_have_a_result_and_an_empty_list_says_why() {
    let shop = Shop::start_with(&[]).await;
    shop.keeping(
        json!({ "normalize": { "eventType": { "value": null, "expression": "body.kind" } } }),
    )
    .await;
    shop.post("", &[("idempotency-key", "1")], r#"{"kind":"mapped"}"#)
        .await;
    shop.post("", &[("idempotency-key", "2")], r#"{"other":"unmapped"}"#)
        .await;
    for (text, outcome, result) in [
        ("kind", "sent", "Observation: "),
        ("other", "failed", "Not processed: eventType"),
    ] {
        let event = shop.until_outcome(text, "observations", outcome).await;
        assert_contains(
            shop.shown(&event).await["deliveries"][0]["result"]
                .as_str()
                .unwrap(),
            result,
        );
    }
    let wrong_type = Request::post(format!("{}/hooks/shop/hook", shop.dev.ready.gateway))
        .header("content-type", "image/png");
    let refused = Sender::new()
        .send(wrong_type.body(Full::from("x")).unwrap())
        .await;
    assert_eq!(refused.unwrap().status, 415);
    let empty = shop.history("list --contains absent").await;
    empty.complains(0, "has all events of shop/hook only since");
    empty.complains(0, "has refused requests, which aren't kept");
    shop.history("list --since yesterday")
        .await
        .complains(0, "--since is taken as UTC");
    shop.history("list --since 2999-01-01T00:00Z")
        .await
        .fails(2, "in the future");
    shop.history("list -A").await.fails(2, "--all-gateways");
}

#[tokio::test]
async fn without_keep_for_a_team_gets_the_events_in_memory() {
    let (shop, service) = (Shop::start_with(&[]).await, Service::start(None));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for body in ["[1]", "[22]"] {
        shop.post("", &[], body).await;
    }
    shop.until_entry("billing", |entry| entry.sent == 2).await;
    let listed = shop.history("list -n shop --json --outcome sent").await;
    listed.complains(0, "only some recent events in memory");
    let events = json_lines(&listed.out);
    assert_eq!(
        events.iter().map(|it| &it["bytes"]).collect::<Vec<_>>(),
        [4, 3]
    );
    shop.history(&format!("show -n shop {}", text(&events[1], "id")))
        .await
        .prints(0, "[1]\n\nDelivery to billing: sent\n");
    shop.history("list").await.fails(1, "spec.output.keepFor");
}
