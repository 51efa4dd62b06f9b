//! Tests that statuses, metrics, the log and `check` say what is true of a queue.

use api::ingestor::HmacAlgorithm;

use super::*;
use crate::repository::read;

const BILLING: &str = r#"destination="billing",namespace="shop""#;

#[tokio::test]
async fn one_failing_event_is_a_warning_and_an_outage_is_logged_twice() {
    let (shop, service) = (Shop::start(1).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], r#"["poison"]"#).await;
    shop.until_metric(&format!(r#"blocked{{{BILLING},reason="ReceiverFails"}} 1"#))
        .await;
    let events = shop.api::<k8s_openapi::api::events::v1::Event>().await;
    let has_event = async |reason: &str| {
        let all = events.list(&Default::default()).await.unwrap();
        all.iter().any(|it| it.reason.as_deref() == Some(reason))
    };
    eventually("the outage has an Event", async || {
        has_event("DeliveryFailing").await
    })
    .await;
    service.fail_on(Some("poison"));
    shop.post("", &[], "[1]").await;
    let message = shop.until_condition("Degraded=True EventsFailing").await;
    assert_contains(&message, "at the Destination billing (127.0.0.1:");
    assert_contains(&message, "), 1 event keeps failing");
    let status = shop.until_destination("billing", "AsExpected", 1).await;
    assert!(status["source"].is_null(), "{status}");
    shop.dev
        .run("check", "")
        .await
        .complains(0, "is degraded: EventsFailing");

    let metrics = shop.dev.process.ask("/metrics").await.text();
    assert!(!metrics.contains("destination_blocked{"), "{metrics}");
    for (name, value) in [
        ("backlog", 1),
        ("lag_seconds", 0),
        ("delivery_seconds_count", 1),
    ] {
        assert_contains(
            &metrics,
            &format!("forward_destination_{name}{{{BILLING}}} {value}\n"),
        );
    }
    assert_contains(
        &metrics,
        &format!(r#"attempts_total{{{BILLING},result="sent"}} 1"#),
    );
    assert!(!metrics.contains(&format!("oldest_seconds{{{BILLING}}} 0")));
    for line in ["events don't reach a Destination", "has recovered"] {
        assert_eq!(shop.dev.output().matches(line).count(), 1, "{line}");
    }
    eventually("its end has an Event", async || {
        has_event("DeliveryRecovered").await
    })
    .await;

    shop.dev.run("cancel --all --yes -n shop", "").await.ok();
    shop.until_condition("Degraded=False").await;
}

#[tokio::test]
async fn a_pause_is_normal_until_half_of_the_share_is_used() {
    let flags = ["--max-body-bytes=1MiB", "--journal-share-bytes=4MiB"];
    let (shop, service) = (Shop::start_with(&flags).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[0]").await;
    shop.until_metric("destination_behind_since_timestamp_seconds{")
        .await;
    let destinations = shop.api::<Destination>().await;
    destinations
        .merge_patch("billing", json!({ "spec": { "enabled": false } }))
        .await;
    shop.until_metric(&format!(r#"blocked{{{BILLING},reason="Disabled"}} 1"#))
        .await;
    shop.until_condition("Degraded=False").await;
    eventually("the alert's metric is gone", async || {
        !shop
            .dev
            .process
            .ask("/metrics")
            .await
            .text()
            .contains("behind_since_timestamp_seconds{")
    })
    .await;
    shop.dev
        .run("check", "")
        .await
        .prints(0, "0 sent, 1 waiting");
    let of_team = shop.dev.run("check -n shop", "").await;
    of_team.complains(0, "is suspended until `zen-fabric resume billing -n shop`");
    of_team.prints(0, "read the statuses of the namespace shop");
    let of_typo = shop.dev.run("check -n typo --timeout=1s", "").await;
    of_typo.prints(1, "neither a fleet nor an Ingestor in the namespace typo");

    service.mend();
    for n in 1..=24 {
        shop.post("", &[], &format!(r#"[{n}, "{}"]"#, common::filler(100_000)))
            .await;
    }
    let message = shop.until_condition("Degraded=True BacklogGrowing").await;
    assert_contains(&message, "Most wait for the Destination billing");
    shop.until_metric(r#"journal_share_used_ratio{ingestor="hook",namespace="shop"} 0.5"#)
        .await;
    assert!(service.accepted().is_empty());
    destinations
        .merge_patch("billing", json!({ "spec": { "enabled": true } }))
        .await;
    service.until_it_has(25).await;
    shop.until_condition("Degraded=False").await;
}

#[tokio::test]
async fn an_ingestor_says_when_it_loses_ids() {
    let shop = Shop::start_with(&["--journal-keys=32"]).await;
    let manifest = ingestor_manifest("shop", "hook", json!({}));
    shop.api::<Ingestor>().await.create_from(manifest).await;
    shop.until_condition("Ready=True").await;
    for number in 0..9 {
        shop.post("", &[("idempotency-key", &number.to_string())], "{}")
            .await;
    }
    shop.until_condition("Degraded=True IdsForgotten").await;
    shop.until_metric("journal_keys_evicted 1").await;
}

#[tokio::test]
async fn dead_letters_of_both_kinds_are_counted_and_need_no_room_of_their_own() {
    let shop = Shop::start_with(&["--journal-letter-bytes=1MiB"]).await;
    shop.destination("billing", json!({ "url": "http://127.0.0.1:1/" }))
        .await;
    let spec = json!({
        "normalize": { "eventType": { "value": null, "expression": "body.missing" } },
        "output": { "destinations": [{ "name": "billing", "when": "has(body.small)" }] },
    });
    shop.api::<Ingestor>()
        .await
        .create_from(ingestor_manifest("shop", "hook", spec))
        .await;
    shop.until_condition("Ready=True").await;
    shop.post("", &[("zen-hops", "3")], r#"{"small":1}"#).await;
    shop.until_dead_letter("Loop").await;
    for n in 0..4 {
        shop.post(
            "",
            &[],
            &format!(r#"{{"n":{n},"pad":"{}"}}"#, "x".repeat(400_000)),
        )
        .await;
    }
    shop.until_status("six dead letters", |status| {
        (status.dead_lettered == Some(6) && status.unhandled_dead_letters == Some(6)).then_some(())
    })
    .await;
    assert_eq!(shop.dead_letters().await.len(), 6);
    shop.until_metric(&format!("forward_destination_dead_letters{{{BILLING}}} 1"))
        .await;
    shop.until_dead_letter("Loop").await;
}

#[tokio::test]
async fn the_example_of_the_readme_reaches_the_service_with_stripes_signature() {
    let readme = read("README.md");
    let ((_dir, dev), service) = (Dev::fresh(&["--replicas=1"]).await, Service::start(None));
    let after = |text: &str, end| {
        readme
            .split_once(text)
            .unwrap()
            .1
            .split_once(end)
            .unwrap()
            .0
    };
    let secret = after("secret generic stripe --from-literal=secret=", "\n");
    let object = json!({ "metadata": { "name": "stripe" }, "stringData": { "secret": secret } });
    let secrets = dev.api::<Secret>().await;
    secrets.create_from(object).await;
    let manifests = after("```yaml\n", "```").replace("http://localhost:3000/stripe", &service.url);
    let (ingestor, destination) = manifests.split_once("---").unwrap();
    let parse = |yaml| serde_saphyr::from_str::<Value>(yaml).unwrap();
    dev.api::<Ingestor>()
        .await
        .create_from(parse(ingestor))
        .await;
    dev.api::<Destination>()
        .await
        .create_from(parse(destination))
        .await;
    let send = format!("send {}", after("zen-fabric send ", "\n"));
    let send = send.replace("http://127.0.0.1:8080", &dev.ready.gateway);
    eventually("the endpoint accepts it", async || {
        zen_fabric(&send).await.code == 0
    })
    .await;

    let is_signed_with = |secret: &str, (headers, body): &(HeaderMap, Bytes)| {
        let signature = headers["stripe-signature"].to_str().unwrap();
        let time = signature
            .strip_prefix("t=")
            .unwrap()
            .split(',')
            .next()
            .unwrap();
        let signed: [&[u8]; 3] = [time.as_bytes(), b".", body];
        let mac = sign::mac(HmacAlgorithm::Sha256, secret.as_bytes(), &signed);
        signature == format!("t={time},v1={}", base::text::hex(&mac))
    };
    assert!(is_signed_with(secret, &service.until_it_has(1).await[0]));

    // The watch that serves the endpoint also tells the queue of the new value.
    let rotated = "whsec_another_example";
    secrets
        .merge_patch("stripe", json!({ "stringData": { "secret": rotated } }))
        .await;
    let (send, mut number) = (send.replace(secret, rotated), 1);
    found("an event has the new signature", async || {
        number += 1;
        zen_fabric(&send.replace("evt_0", &format!("evt_{number}"))).await;
        service
            .accepted()
            .pop()
            .filter(|last| is_signed_with(rotated, last))
    })
    .await;
}

#[tokio::test]
async fn dead_letters_show_across_restarts_until_they_are_retried_or_cancelled() {
    let mut shop = Shop::start(1).await;
    let service = recorder(|_| StatusCode::UNPROCESSABLE_ENTITY);
    shop.destination("billing", json!({ "url": service.url, "giveUpOn": [422] }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for id in ["one", "two"] {
        shop.post("", &[("idempotency-key", id)], "[]").await;
    }
    let unhandled =
        |count| move |it: IngestorStatus| (it.unhandled_dead_letters == count).then_some(());
    shop.until_status("two dead letters", unhandled(Some(2)))
        .await;
    let cancelled = shop.zen("cancel --failed -n shop one").await;
    cancelled.prints(0, "one cancelled for billing");

    shop.dev.kill();
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &["--replicas=1"]).await;
    shop.until_metric(r#"unhandled_dead_letters{destination="billing",namespace="shop"} 1"#)
        .await;
    shop.until_status("one dead letter", unhandled(Some(1)))
        .await;
    eventually("check warns, and passes", async || {
        let check = shop.dev.run("check", "").await;
        check.code == 0 && check.err.contains("DeadLetters: 1 dead letter waits")
    })
    .await;

    let cancelled = shop.zen("cancel --failed -n shop --yes").await;
    assert_contains(&cancelled.err, "seen and not needed");
    cancelled.prints(0, "1 event cancelled for billing");
    shop.until_status("no dead letter", unhandled(None)).await;
    shop.until_condition("Degraded=False").await;
    assert_eq!(shop.dead_letters().await.len(), 2);
}
