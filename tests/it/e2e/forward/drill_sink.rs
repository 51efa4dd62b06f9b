//! Tests where the host `drill.invalid` leads.

use api::Ingestor;
use serde_json::json;

use super::Shop;
use crate::common::{
    api::{ApiExt as _, ingestor_manifest},
    assert_contains,
};

#[tokio::test]
async fn the_host_of_drills_leads_only_to_the_sink_of_the_own_namespace() {
    let shop = Shop::start(1).await;
    let cases = [
        (
            "foreign",
            "demo/zen-fabric-drill-sink",
            "AddressRefused",
            "reserved for drills",
        ),
        (
            "other",
            "shop/hook",
            "AddressRefused",
            "reserved for drills",
        ),
        ("own", "shop/zen-fabric-drill-sink", "ReceiverFails", "404"),
    ];
    for (name, path, ..) in cases {
        let url = format!("http://drill.invalid/hooks/{path}");
        shop.destination(name, json!({ "url": url })).await;
    }
    shop.ingestor(json!(cases.map(|(name, ..)| json!({ "name": name }))))
        .await;
    shop.post("", &[], "{}").await;
    for (name, _, reason, message) in cases {
        assert_contains(&shop.until_reason(name, reason).await, message);
    }
}

#[tokio::test]
async fn the_listener_serves_no_sink_that_could_hold_its_connections() {
    let shop = Shop::start(1).await;
    shop.secret("key", json!({ "key": "0123456789abcdef0123456789abcdef" }))
        .await;
    let login = json!({ "apiKey": { "header": "X-Key", "secretRef": { "name": "key" } } });
    let url = "http://drill.invalid/hooks/shop/zen-fabric-drill-sink";
    shop.destination("sink", json!({ "url": url, "sign": login }))
        .await;
    let spec = json!({
        "source": { "webhook": { "auth": [login], "response": { "after": "slow" } } },
        "output": { "destinations": [{ "name": "slow" }] },
    });
    let (ingestors, name) = (shop.api::<Ingestor>().await, "zen-fabric-drill-sink");
    ingestors
        .create_from(ingestor_manifest("shop", name, spec))
        .await;
    shop.ingestor(json!([{ "name": "sink" }])).await;
    shop.post("", &[], "{}").await;
    assert_contains(&shop.until_reason("sink", "ReceiverFails").await, "404");

    let patch = json!({ "spec": { "source": { "webhook": { "response": null } } } });
    ingestors.merge_patch(name, patch).await;
    shop.until_entry("sink", |entry| entry.sent == 1).await;
}
