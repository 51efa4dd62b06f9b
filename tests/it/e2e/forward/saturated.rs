//! Tests what statuses and `check` say of a service that is saturated, or that an event crashes.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use testbed::server::Server;

use super::*;

#[tokio::test]
async fn one_worker_is_down_and_then_saturated() {
    let worker = Arc::new(tokio::sync::Mutex::new(()));
    let work = move |_: Bytes| {
        let worker = Arc::clone(&worker);
        async move {
            let _busy = worker.lock().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let mut service = Server::start(axum::Router::new().fallback(work), None).unwrap();
    service.kill();
    let shop = Shop::start(1).await;
    shop.destination("billing", json!({ "url": service.url() }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    // The backlog outlasts the test.
    for number in 0..200 {
        shop.post("", &[], &format!("[{number}]")).await;
    }
    shop.until_destination("billing", "Unreachable", 0).await;
    assert_eq!(shop.dev.run("check", "").await.code, 1);

    service.restart().unwrap();
    let slow = "the service responds slowly, so a gateway sends it ";
    let entry = shop.until_entry("billing", |it| says(it, slow)).await;
    assert_eq!(entry.reason.as_deref(), Some("Paced"));
    assert!(!entry.is_not_working(), "{entry:?}");
    shop.until_metric(r#"paced{destination="billing",namespace="shop",reason="Paced"} 1"#)
        .await;
    let note = format!("Destination shop/billing is saturated: Paced: {slow}");
    eventually("check notes the window, and passes", async || {
        let check = shop.dev.run("check", "").await;
        check.code == 0 && check.err.contains(&note)
    })
    .await;
}

#[tokio::test]
async fn an_event_that_breaks_connections_is_named_with_its_cancel_command() {
    let breaks = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&breaks);
    let service = recorder(move |request| {
        if request.body().starts_with(br#"["poison""#) {
            counted.fetch_add(1, Ordering::SeqCst);
            // Ends the connection's task without a response, and prints nothing.
            std::panic::resume_unwind(Box::new(()));
        }
        StatusCode::NO_CONTENT
    });
    let shop = Shop::start(1).await;
    // A hold takes a quarter of this time. No event follows the one that blames the poison, so only the command gives it up.
    let http = json!({ "url": service.url, "giveUpAfter": "16s" });
    shop.destination("billing", http).await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[1]").await;
    shop.until_entry("billing", |it| it.sent == 1).await;
    shop.post("", &[], r#"["poison"]"#).await;
    eventually("the poison is repeated", async || {
        breaks.load(Ordering::SeqCst) >= 2
    })
    .await;
    shop.post("", &[], "[2]").await;

    let entry = shop
        .until_entry("billing", |it| it.breaking_event.is_some())
        .await;
    let id = entry.breaking_event.unwrap();
    let notice = format!("`zen-fabric cancel -n shop --destination billing {id}` gives it up");
    let notice = notice.as_str();
    eventually("check names the event", async || {
        let check = shop.dev.run("check", "").await;
        check.out.contains(notice) || check.err.contains(notice)
    })
    .await;

    let command = notice.split('`').nth(1).unwrap();
    let line = command.strip_prefix("zen-fabric ").unwrap();
    shop.dev.run(line, "").await.ok();
    shop.until_dead_letter("Skipped").await;
    shop.post("", &[], "[3]").await;
    shop.until_destination("billing", "AsExpected", 3).await;
}

fn says(entry: &ForwardStatus, part: &str) -> bool {
    entry.message.as_ref().is_some_and(|it| it.contains(part))
}
