//! Tests what `check` says after a restore has created a namespace anew, while the gateway kept its volume.

use serde_json::json;

use super::{Service, Shop};

#[tokio::test]
async fn check_reports_the_events_of_a_replaced_namespace_until_they_are_discarded() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[1]").await;
    shop.post("", &[], "[2]").await;
    shop.replace_namespace().await;
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.until_metric(
        r#"replaced_namespace_dead_letters{destination="billing",namespace="shop"} 2"#,
    )
    .await;

    let check = async |flags: &str| {
        let line = format!("check --metrics-url={} {flags}", shop.dev.ready.admin);
        shop.dev.run(&line, "").await
    };
    let loss = "(NamespaceReplaced), and 2 of its accepted events";
    check("--timeout=1s").await.prints(1, loss);
    check("--only-fleet").await.complains(0, loss);

    let discard = "discard --dead-letters-only --destination shop/billing --yes";
    shop.events(discard).await.ok();
    check("--timeout=1m").await.ok();
}
