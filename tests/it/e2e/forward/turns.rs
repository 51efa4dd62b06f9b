//! Tests with the guides' manifests that keys take turns, and that a changed URL doesn't wait for the old one.

use cluster::samples;
use testbed::server::Server;

use super::*;

/// Returns the objects of the first manifest below a heading, for the namespace `shop` and a service at this URL.
fn objects_of_guide(page: &str, heading: &str, url: &str) -> Vec<Value> {
    let text = samples::text(page);
    let (_, section) = text.split_once(heading).unwrap();
    let (_, block) = section.split_once("```yaml\n").unwrap();
    let (manifest, _) = block.split_once("```").unwrap();
    let manifest = manifest
        .replace("namespace: demo", "namespace: shop")
        .replace("http://localhost:3000", url);
    serde_saphyr::from_multiple(&manifest).unwrap()
}

#[tokio::test]
async fn a_quiet_customers_event_passes_the_backlog_of_a_noisy_one() {
    const NOISY: usize = 300;
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    let heading = "## Let customers take turns";
    let objects = objects_of_guide("docs/order.md", heading, &service.url);
    let [mut ingestor, destination] = objects.try_into().unwrap();
    ingestor["metadata"]["name"] = "hook".into();
    let key = "a-key-that-only-this-test-has";
    shop.secret("imports", json!({ "key": key })).await;
    let destinations = shop.api::<Destination>().await;
    destinations.create_from(destination).await;
    shop.api::<Ingestor>().await.create_from(ingestor).await;
    shop.until_condition("Ready=True").await;
    let post = async |customer: &str, number: usize| {
        let body = json!({ "customer": customer, "number": number }).to_string();
        shop.post("", &[("x-api-key", key)], &body).await;
    };
    for number in 0..NOISY {
        post("noisy", number).await;
    }
    // At the manifest's rate, the backlog is older than a second by then.
    service.until_it_has(10).await;
    post("quiet", 0).await;
    let earlier = service.accepted().len();
    let place = found("the quiet customer's event has arrived", async || {
        let mut requests = service.accepted().into_iter();
        requests.position(|(headers, _)| headers["zen-key"] == "quiet")
    })
    .await;
    // All requests of `concurrency` may have been under way.
    assert!(place <= earlier + 40, "place {place}, after {earlier}");

    let unlimited = json!({ "spec": { "http": { "rateLimit": null } } });
    destinations.merge_patch("crm", unlimited).await;
    shop.until_entry("crm", |it| it.sent == 301).await;
    assert_eq!(service.bodies().len(), NOISY + 1);
}

#[tokio::test]
async fn requests_that_hang_at_the_old_url_are_cut_off_and_sent_to_the_new_one() {
    let hanging_ids = Arc::new(Mutex::new(Vec::new()));
    let ids = Arc::clone(&hanging_ids);
    let hang = move |headers: HeaderMap| {
        ids.lock().unwrap().push(headers["webhook-id"].clone());
        std::future::pending::<()>()
    };
    let old = Server::start(axum::Router::new().fallback(hang), None).unwrap();
    let (shop, new) = (Shop::start(1).await, Service::start(None));
    let http = json!({ "url": old.url(), "timeout": "60s", "concurrency": 1 });
    shop.destination("billing", http).await;
    let output = json!({ "destinations": [{ "name": "billing" }], "keepFor": "1h" });
    let spec = json!({ "normalize": null, "output": output });
    let manifest = ingestor_manifest("shop", "hook", spec);
    shop.api::<Ingestor>().await.create_from(manifest).await;
    shop.secret("stripe", json!({ "secret": "whsec_example" }))
        .await;
    shop.until_condition("Ready=True").await;
    for body in ["[1]", "[2]"] {
        shop.post("", &[], body).await;
    }
    let first = async || hanging_ids.lock().unwrap().first().cloned();
    let id = found("a request hangs", first).await;

    let objects = objects_of_guide("docs/forward.md", "## Change the URL", &new.url);
    let [moved] = objects.try_into().unwrap();
    let destinations = shop.api::<Destination>().await;
    destinations.merge_patch("billing", moved).await;
    let arrived = new.until_it_has(2).await;
    assert!(arrived.iter().any(|(it, _)| it["webhook-id"] == id));
    let describe = format!("describe event {} -n shop", id.to_str().unwrap());
    eventually("the history has the request that was cut off", async || {
        let described = shop.dev.run(&describe, "").await;
        described.out.contains("spec.http.url was changed")
    })
    .await;
}
