//! Tests how long delivered payloads stay on disk, and that the log says who has read or sent which event.

use super::*;
use crate::common::has_text;

#[tokio::test]
async fn a_delivered_payload_leaves_the_journal_behind_a_backlog() {
    let flags = [
        "--replicas=1",
        "--journal-purge-within=10s",
        "--max-body-bytes=256KiB",
        "--journal-segment-bytes=1MiB",
    ];
    let (mut shop, service) = (Shop::launch(&flags).await, Service::start(None));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([
        { "name": "billing", "when": "has(body.mail)" },
        { "name": "later", "when": "!has(body.mail)" },
    ]))
    .await;
    for number in 0..30 {
        let body = json!({ "waits": number, "padding": common::filler(100_000) });
        shop.post("", &[], &body.to_string()).await;
    }
    shop.post("", &[], r#"{"mail":"ann@example.com"}"#).await;
    service.until_it_has(1).await;
    let data = shop.dir.path().join("data");
    let journal = data.join("journal");
    until("no file has the delivered payload", || {
        has_text(&journal, r#""waits":29"#) && !has_text(&journal, "ann@example.com")
    })
    .await;

    shop.dev.kill();
    shop.dev = Dev::start_with(&data, &flags).await;
    shop.destination("later", json!({ "url": service.url }))
        .await;
    assert_eq!(service.until_it_has(31).await.len(), 31);
}

#[tokio::test]
async fn each_read_and_change_is_logged_with_the_events_ref() {
    let shop = Shop::start(1).await;
    let output = json!({ "destinations": [{ "name": "billing" }], "keepFor": "1h" });
    let manifest = ingestor_manifest(
        "shop",
        "hook",
        json!({ "normalize": null, "output": output }),
    );
    shop.api::<Ingestor>().await.create_from(manifest).await;
    shop.until_condition("Ready=True").await;
    shop.post("", &[("idempotency-key", "order-of-ann")], "{}")
        .await;
    let data = shop.dir.path().join("data");
    let run = async |line: &str| zen_fabric(&format!("{line} --data-dir {}", data.display())).await;
    let described = run("describe event order-of-ann -n shop -o json")
        .await
        .ok();
    let described: Value = serde_json::from_str(&described).unwrap();
    let refs = format!("refs={}", described["ref"]);

    for (line, route) in [
        ("retry order-of-ann -n shop --yes", "retry"),
        ("cancel order-of-ann -n shop --yes", "cancel"),
        ("events list", "letters"),
        ("events replay LETTER", "replay"),
        ("history list --ingestor shop/hook --payloads", "payloads"),
        (
            "history resend --ingestor shop/hook --to billing --since 1h",
            "resend",
        ),
    ] {
        // `--all` would leave the cancelled event out.
        let letter = shop.dead_letters().await.pop().unwrap_or_default();
        let line = &line.replace("LETTER", letter["id"].as_str().unwrap_or_default());
        let before = shop.dev.output().len();
        run(line).await;
        let route = format!(r#"route="{route}""#);
        let parts = [r#"user="admin-token""#, r#"ingestor="hook""#, &route, &refs];
        until(line, || {
            let log = shop.dev.output();
            let mut lines = log.get(before..).unwrap_or_default().lines();
            lines.any(|it| parts.iter().all(|part| it.contains(part)))
        })
        .await;
    }
    assert!(!shop.dev.output().contains("order-of-ann"));
}
