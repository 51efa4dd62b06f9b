//! Tries mappings on events and dead letters that the console fetches from a gateway.

use api::Ingestor;
use kube::Api;
use serde_json::{Value, json};

use super::changes::Shop;
use crate::common::{
    self,
    api::{ApiExt as _, ingestor_manifest},
    assert_contains,
};

fn severity(expression: &str) -> Value {
    json!({ "severity": { "value": null, "expression": expression } })
}

fn results(tried: &Value) -> Vec<String> {
    let cases = tried["cases"].as_array().into_iter().flatten();
    let words = |it: &Value| {
        ["name", "before", "after"]
            .map(|key| it[key].as_str().unwrap_or("-"))
            .join(" ")
    };
    cases.map(words).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_mapping_is_tried_and_its_dead_letters_are_retried() {
    let shop = Shop::start().await;
    let (client, console) = (shop.dev.client().await, &shop.console);
    common::namespace(&client, "shop").await;
    let ingestors = Api::<Ingestor>::namespaced(client, "shop");
    let corrected = "body.?level.orValue('low')";
    for (name, keep_for) in [
        ("with-history", json!("1h")),
        ("without-history", Value::Null),
    ] {
        let spec =
            json!({ "normalize": severity("body.level"), "output": { "keepFor": keep_for } });
        ingestors
            .create_from(ingestor_manifest("shop", name, spec))
            .await;
        for id in ["bad_1", "bad_2"] {
            shop.post("shop", name, id, json!({ "of": name })).await;
        }
        let path = format!("/api/namespaces/shop/ingestors/{name}/try");
        let flags = format!("--failed --ingestor {name}");
        shop.until_listed("shop", &flags, "observations failed", 2)
            .await;
        let failing = ["bad_2 fails fails", "bad_1 fails fails"];
        let tried = console
            .until(&path, Some(&json!({})), |it| results(it) == failing)
            .await;
        assert!(
            tried["retry"].is_null() && tried["isInForce"] == true,
            "{tried}"
        );

        let text = tried["inForce"]
            .as_str()
            .unwrap()
            .replace("body.level", corrected);
        let edit = json!({ "text": text, "chosen": "bad_1" });
        let working = ["bad_2 fails works", "bad_1 fails works"];
        let tried = console
            .until(&path, Some(&edit), |it| results(it) == working)
            .await;
        assert!(
            tried["retry"].is_null() && tried["cases"][1]["isChosen"] == true,
            "{tried}"
        );
        assert_contains(tried["observation"].as_str().unwrap(), "severity: low");

        ingestors
            .merge_patch(
                name,
                json!({ "spec": { "normalize": severity(corrected) } }),
            )
            .await;
        let is_offered =
            |it: &Value| it["retry"]["action"] == json!({ "verb": "retry", "unavailable": null });
        let retry = console.until(&path, Some(&edit), is_offered).await["retry"].take();
        let line = format!("retry {flags} --destination observations --dry-run -o json");
        let counted: Value = serde_json::from_str(&shop.run("shop", &line).await.ok()).unwrap();
        assert_eq!([&retry["count"], &counted["events"]], [2, 2]);
        assert_eq!(
            console
                .change("shop", "retry", retry["filter"].clone())
                .await["events"],
            2
        );
        console
            .until(&path, Some(&edit), |it| it["retry"].is_null())
            .await;
    }
    let names = json!(["with-history", "without-history"]);
    console
        .until("/api/namespaces/shop/mappings", None, |it| {
            it["ingestors"] == names
        })
        .await;

    let path = "/api/namespaces/shop/ingestors/with-history/try";
    let narrowed = json!({ "filter": { "where": "body.id == 'bad_1'" } });
    console
        .until(path, Some(&narrowed), |it| {
            results(it) == ["bad_1 works works"]
        })
        .await;
    let too_long = json!({ "text": "#".repeat(70_000) });
    for (path, body, complaint) in [
        (path, too_long, "more than 65536 bytes"),
        (
            "/api/namespaces/shop/ingestors/typo/try",
            json!({}),
            "shop/typo",
        ),
    ] {
        let complains = |it: &Value| {
            it["detail"]
                .as_str()
                .is_some_and(|it| it.contains(complaint))
        };
        console.until_any(path, Some(&body), complains).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mapping_is_tried_on_each_entry_of_a_split_batch() {
    let shop = Shop::start().await;
    let client = shop.dev.client().await;
    common::namespace(&client, "shop").await;
    let webhook = json!({ "split": { "at": "/events" }, "idempotency": { "byContent": true } });
    let spec = json!({
        "source": { "webhook": webhook },
        "normalize": severity("body.events[0].level"), "output": { "keepFor": "1h" },
    });
    Api::<Ingestor>::namespaced(client, "shop")
        .create_from(ingestor_manifest("shop", "mail", spec))
        .await;
    let batch = json!({ "events": [{ "level": "low" }, {}, { "level": "high" }] });
    shop.post("shop", "mail", "batch", batch).await;
    let path = "/api/namespaces/shop/ingestors/mail/try";
    let heading = "This mapping fails on 1 of 3 events. It is the mapping in force.";
    shop.console
        .until(path, Some(&json!({})), |it| it["heading"] == heading)
        .await;
}
