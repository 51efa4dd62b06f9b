//! Tests that kept requests are sent again, to a receiver or through the mapping.

use api::Observation;

use super::*;
use crate::command::{Files, zen_fabric_with};

#[tokio::test]
async fn a_resend_goes_to_one_receiver_with_new_ids_or_the_same() {
    let shop = Shop::start_with(&[]).await;
    let (billing, audit) = (Service::start(None), Service::start(None));
    shop.destination("billing", json!({ "url": billing.url }))
        .await;
    shop.destination("audit", json!({ "url": audit.url })).await;
    shop.keeping(forwarding_to(
        json!([{ "name": "billing" }, { "name": "audit" }]),
    ))
    .await;
    for n in 0..3 {
        shop.post("", &[], &format!("[{n}]")).await;
    }
    billing.until_it_has(3).await;
    audit.until_it_has(3).await;
    shop.change(json!({ "output": { "destinations": [{ "name": "billing", "when": "body[0] > 0" }, { "name": "audit" }] } })).await;
    let dry = shop
        .history("resend --since 1h --to billing --dry-run")
        .await;
    dry.complains(0, "1 events are left out");
    assert_eq!(dry.out, "would resend 2 events to billing\n");

    let newest = shop.listed("--limit 1").await.remove(0);
    let mut count = 3;
    let mut resend = async |flags: &str| {
        let output = shop
            .history(&format!(
                "resend {} --to billing {flags}",
                text(&newest, "id")
            ))
            .await;
        assert!(output.ok().ends_with("resent 1 event to billing\n"));
        count += 1;
        until("it has come again", || billing.accepted().len() == count).await;
        let (headers, body) = billing.accepted().pop().unwrap();
        assert_eq!(
            (&*body, &headers["zen-event-id"]),
            (&b"[2]"[..], &text(&newest, "eventId").parse().unwrap())
        );
        (
            headers["webhook-id"].clone(),
            headers.get("zen-resend").cloned(),
        )
    };
    let (first_headers, _) = billing
        .accepted()
        .into_iter()
        .find(|(_, body)| body == "[2]")
        .unwrap();
    assert_eq!(
        resend("--same-id").await,
        (first_headers["webhook-id"].clone(), None)
    );
    let named = resend("--run fix-1").await;
    assert_eq!(named.1.as_ref().unwrap(), "fix-1");
    assert_eq!(resend("--run fix-1").await, named);
    let random = resend("").await;
    assert!(random.0 != named.0 && ![random.0, named.0].contains(&first_headers["webhook-id"]));
    shop.history("resend 00000001/9 --to billing")
        .await
        .complains(1, "has no event 00000001/9");
    shop.until_entry("billing", |entry| entry.sent == 7).await;
    assert_eq!(
        (audit.accepted().len(), shop.listed("").await.len()),
        (3, 3)
    );
}

#[tokio::test]
async fn a_resend_waits_while_its_queue_is_long() {
    let (shop, service) = (Shop::start_with(&[]).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.keeping(json!({ "normalize": null })).await;
    shop.post_hundreds(14).await;
    shop.change(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    let mending = async {
        shop.until_entry("billing", |entry| entry.backlog > 1_000)
            .await;
        let request = json!({ "selection": { "ingestor": "shop/hook" }, "to": "billing" });
        let answer = shop.page("/history/resend", Some(request)).await;
        assert_eq!(answer["waitsFor"], "1024 events wait for billing");
        service.mend();
    };
    let (output, ()) = tokio::join!(shop.history("resend --since 1h --to billing"), mending);
    output.prints(0, "resent 1400 events to billing\n");
    service.until_it_has(1_400).await;
}

#[tokio::test]
async fn a_resend_says_that_events_were_deleted_while_it_waited() {
    let shop = Shop::start_with(&["--history-bytes=1MiB"]).await;
    let service = Service::start(Some(""));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.keeping(json!({ "normalize": null })).await;
    shop.post_hundreds(14).await;
    shop.change(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    let filling = async {
        shop.until_entry("billing", |entry| entry.backlog > 1_000)
            .await;
        for n in 0..30 {
            shop.post("", &[], &json!([n, common::filler(60_000)]).to_string())
                .await;
        }
        eventually("the first events are gone", async || {
            shop.listed("").await.len() < 30
        })
        .await;
        service.mend();
    };
    let (output, ()) = tokio::join!(shop.history("resend --since 1h --to billing"), filling);
    output.complains(1, "were deleted before their turn came");
    output.prints(1, "resent 1024 events to billing\n");
}

#[tokio::test]
async fn a_mended_filter_is_tried_on_the_history_and_gets_its_missing_observations() {
    let shop = Shop::start_with(&[]).await;
    let filter = |keep_if: &str| json!({ "filters": [{ "name": "f", "keepIf": keep_if }] });
    shop.keeping(filter("body.n == 0")).await;
    for n in 0..4 {
        shop.post("", &[], &format!(r#"{{"n":{n}}}"#)).await;
    }
    let ended = async |count| {
        let counters = |status: IngestorStatus| {
            let counters = status.counters?;
            (counters.observed + counters.filtered + counters.deduplicated == count)
                .then_some(counters)
        };
        shop.until_status("all have ended", counters).await
    };
    assert_eq!(ended(4).await.observed, 1);
    let observations = shop.api::<Observation>().await;
    let before = observations.items().await.remove(0);

    let mut mended = ingestor_manifest("shop", "hook", filter("body.n < 3"));
    mended["spec"]["output"] =
        json!({ "destinations": [{ "name": "odd", "when": "int(body.n) % 2 == 1" }] });
    let files = Files::new();
    let validate = format!(
        "validate {} --try -",
        files.write("hook.json", mended.to_string())
    );
    let tried = zen_fabric_with(
        &validate,
        &[],
        &shop.history("list --payloads").await.quiet(),
    )
    .await;
    tried.prints(0, "# Ingestor shop/hook drops 1 of 4 events\n# Ingestor shop/hook forwards 2 of 4 events to odd\n");
    assert_eq!(tried.out.matches("kind: Observation").count(), 3);
    let bare = shop.history("list --json").await.quiet();
    zen_fabric_with(&validate, &[], &bare)
        .await
        .fails(2, "add --payloads");
    let payloads = shop.history("list --payloads").await.quiet();
    let try_on_history = async |manifest: &Value| {
        let file = files.write("other.json", manifest.to_string());
        zen_fabric_with(&format!("validate {file} --try -"), &[], &payloads).await
    };
    let mut other = mended.clone();
    other["spec"]["output"]["destinations"][0]["when"] = json!("body.missing");
    try_on_history(&other)
        .await
        .prints(0, "0 of 4 events to odd; its `when` or `key` fails on 4\n");
    other["metadata"]["name"] = json!("other");
    try_on_history(&other)
        .await
        .fails(2, "these events came to shop/hook");

    shop.change(filter("body.n < 3")).await;
    let resent = shop.history("resend --since 1h --to observations").await;
    assert_eq!(resent.ok(), "resent 4 events to observations\n");
    let counters = ended(8).await;
    assert_eq!((counters.accepted, counters.filtered), (8, 4));
    let after = observations.items().await;
    assert!(after.len() == 3 && after.contains(&before));

    shop.change(json!({ "dedup": { "strategy": "aggregate", "fields": ["eventType"] } }))
        .await;
    shop.history("resend --since 1h --to observations")
        .await
        .fails(2, "count events twice");
}
