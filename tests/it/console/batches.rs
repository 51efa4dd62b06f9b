//! Pages through the entries of batches, which share their times and lie between each other in the journal.

use std::{collections::BTreeSet, ops::Range};

use api::Ingestor;
use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};

use super::Console;
use crate::{
    common::{self, api::ingestor_manifest, eventually, found, web::Sender},
    e2e::dev::Dev,
};

async fn post_batch(dev: &Dev, numbers: Range<u32>) {
    let batch = Value::from_iter(numbers.map(|n| json!({ "n": n, "event": "open" })));
    eventually("the batch is accepted", async || {
        let request = Request::post(format!("{}/hooks/shop/hook", dev.ready.gateway))
            .header("content-type", "application/json")
            .body(Full::from(batch.to_string()));
        Sender::new().send(request.unwrap()).await.unwrap().status == 202
    })
    .await;
}

async fn printed(dev: &Dev, flags: &str) -> Vec<Value> {
    let line = format!("get events -n shop -o json {flags}");
    let ask = async || Some(dev.run(&line, "").await).filter(|it| it.code == 0);
    let output = found(&line, ask).await.out;
    let lines = output.lines();
    lines.map(|it| serde_json::from_str(it).unwrap()).collect()
}

fn ids_of(events: &[Value]) -> Vec<&str> {
    let ids = events.iter().map(|it| it["eventId"].as_str().unwrap());
    ids.collect()
}

#[tokio::test]
#[ignore = "pages through 1,500 events three times: make test-long"]
async fn pages_neither_skip_nor_repeat_the_entries_of_simultaneous_batches() {
    let (_dir, dev, console) = Console::in_dev(&["--replicas=1"]).await;
    let client = dev.client().await;
    common::namespace(&client, "shop").await;
    let webhook =
        json!({ "split": {}, "idempotency": { "byContent": true }, "eventTypeFrom": ["/0/event"] });
    let output = json!({ "keepFor": "1h", "destinations": [{ "name": "absent" }] });
    let spec = json!({ "source": { "webhook": webhook }, "normalize": null, "output": output });
    common::create::<Ingestor>(&client, "shop", ingestor_manifest("shop", "hook", spec)).await;
    let batches = [0..1_000, 1_000..1_300, 1_300..1_500];
    futures::future::join_all(batches.map(|numbers| post_batch(&dev, numbers))).await;
    let all = printed(&dev, "--limit 0").await;
    let ids = ids_of(&all);
    assert_eq!((ids.len(), BTreeSet::from_iter(&ids).len()), (1_500, 1_500));

    let waiting = json!({ "outcomes": ["waiting"] });
    for (filter, flags) in [(json!({}), ""), (waiting, "--waiting")] {
        assert_eq!(ids_of(&console.rows(&filter).await), ids);
        let newest = printed(&dev, flags).await;
        assert_eq!(ids_of(&newest), ids[1_400..]);
        // Only the history knows the type.
        assert!(newest.iter().all(|it| it["type"] == "open"));
    }

    let path = format!("/api/namespaces/shop/events/{}", ids[0].replace('/', "%2F"));
    let is_found = |it: &Value| it["acceptances"][0].is_object();
    let event = console.until(&path, None, is_found).await;
    let entry = &event["acceptances"][0];
    assert_eq!(entry["isEntry"], true);
    let is_sibling = |it: &&Value| it["requestId"] == entry["requestId"];
    let siblings = Vec::from_iter(all.iter().filter(is_sibling).cloned());
    let linked = console.rows(&json!({ "id": entry["requestId"] })).await;
    assert_eq!(ids_of(&linked), ids_of(&siblings));

    // A command changes nothing while a history lags, so it is repeated.
    eventually("all entries are dead letters", async || {
        dev.run("cancel -n shop --all --yes", "").await;
        printed(&dev, "--waiting").await.is_empty()
    })
    .await;
    let failed = json!({ "outcomes": ["failed"] });
    assert_eq!(ids_of(&console.rows(&failed).await), ids);
    assert_eq!(ids_of(&printed(&dev, "--failed").await), ids[1_400..]);
}
