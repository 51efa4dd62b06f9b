//! Follows the guide `docs/batches.md`, while `listen` copies the events.

use super::*;
use crate::{
    command::{Files, zen_fabric_with},
    repository::read,
};

/// Returns the guide's first code block in this language.
fn block(language: &str) -> String {
    let page = read("docs/batches.md");
    let mut blocks = page.split("```").skip(1).step_by(2);
    let found = blocks.find_map(|it| it.strip_prefix(language));
    found.unwrap().trim().to_owned()
}

#[tokio::test]
async fn a_trial_the_service_and_a_listener_get_the_entries_that_the_guide_shows() {
    let shop = Shop::start(1).await;
    let (service, laptop) = (Service::start(None), Service::start(None));
    let manifest = block("yaml")
        .replace("namespace: demo", "namespace: shop")
        .replace("http://localhost:3000/bounces", &service.url);
    let objects: Vec<Value> = serde_saphyr::from_multiple(&manifest).unwrap();
    let [ingestor, destination] = objects.try_into().unwrap();
    let login = "mail:a-test-password";
    shop.secret("mail", json!({ "secret": login })).await;
    let destinations = shop.api::<Destination>().await;
    destinations.create_from(destination).await;
    shop.api::<Ingestor>().await.create_from(ingestor).await;
    shop.until_ready("mail").await;
    let flags = format!("shop/mail --to {} --destination bounces", laptop.url);
    let _listener = shop.listen("ann", &flags).await;

    let files = Files::new();
    let manifest = files.write("mail.yaml", manifest);
    let batch = files.write("batch.json", block("json"));
    let url = format!("{}/hooks/shop/mail", shop.dev.ready.gateway);
    let send = format!("send --url {url} --scheme basic --secret {login} --data {batch} --wait 9");
    let answer = zen_fabric(&send).await.quiet();
    assert!(answer.starts_with("202"), "{answer}");
    for header in ["location", "preference-applied", "idempotency-replayed"] {
        assert!(!answer.contains(header), "{answer}");
    }
    let shown = BTreeSet::from_iter(block("text").lines().map(|it| it.to_owned().into()));
    for receiver in [&service, &laptop] {
        receiver.until_it_has(shown.len()).await;
        assert_eq!(receiver.bodies(), shown);
    }

    let trial = format!("validate {manifest} --try {batch}");
    let tried = zen_fabric(&trial).await.ok();
    for (headers, body) in service.accepted() {
        assert_contains(&tried, str::from_utf8(&body).unwrap());
        assert_contains(&tried, headers["zen-event-id"].to_str().unwrap());
    }

    let export = found("the history has every entry", async || {
        let listed = shop.dev.run("get events mail -n shop --payloads", "").await;
        Some(listed.out).filter(|it| it.lines().count() == 3)
    })
    .await;
    zen_fabric_with(&format!("validate {manifest} --try -"), &[], &export)
        .await
        .prints(0, "forwards 2 of 3 events to bounces");
}
