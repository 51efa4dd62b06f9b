//! Tests `zen-fabric erase` by searching the gateway's files.

use testbed::server::Server;
use tokio::sync::Semaphore;

use super::*;
use crate::common::has_text;

const ANN: &str = "ann@example.com";

/// Quotes each body in its response. It refuses those with `refused`, and answers those with `slow` only by a permit.
struct Quoting {
    server: Server,
    arrived: Arc<Mutex<usize>>,
    permits: Arc<Semaphore>,
}

impl Quoting {
    fn start() -> Self {
        let (arrived, permits) = (Arc::new(Mutex::new(0)), Arc::new(Semaphore::new(0)));
        let state = (Arc::clone(&arrived), Arc::clone(&permits));
        let receive = async move |body: String| {
            *state.0.lock().unwrap() += 1;
            if body.contains("slow") {
                state.1.acquire().await.unwrap().forget();
            }
            let is_refused = body.contains("refused") || body.contains("slow");
            let status = StatusCode::from_u16(if is_refused { 422 } else { 200 });
            (status.unwrap(), body)
        };
        let server = Server::start(axum::Router::new().fallback(receive), None).unwrap();
        Self {
            server,
            arrived,
            permits,
        }
    }

    async fn until_it_has(&self, count: usize) {
        let has_them = || *self.arrived.lock().unwrap() >= count;
        until("the service has the requests", has_them).await;
    }
}

impl Shop {
    async fn with_quoting_service(keep_for: Option<&str>) -> (Self, Quoting) {
        let (shop, service) = (Self::start(1).await, Quoting::start());
        let http = json!({ "url": service.server.url(), "giveUpOn": [422] });
        shop.destination("billing", http).await;
        let entries =
            json!([{ "name": "billing" }, { "name": "later", "when": "has(body.waits)" }]);
        let output = json!({ "destinations": entries, "keepFor": keep_for });
        let spec = json!({ "normalize": null, "output": output });
        let manifest = ingestor_manifest("shop", "hook", spec);
        shop.api::<Ingestor>().await.create_from(manifest).await;
        shop.until_condition("Ready=True").await;
        (shop, service)
    }

    async fn send(&self, id: &str, body: Value) {
        self.post("", &[("idempotency-key", id)], &body.to_string())
            .await;
    }

    /// Leaves out the embedded API's files, whose statuses quote responses.
    pub(super) fn has_on_disk(&self, text: &str) -> bool {
        let data = self.dir.path().join("data");
        ["journal", "history"]
            .iter()
            .any(|it| has_text(&data.join(it), text))
    }

    async fn listed_ids(&self) -> BTreeSet<String> {
        let listed = self.zen("get events -n shop -o json").await.ok();
        let id = |line| serde_json::from_str::<Value>(line).unwrap()["eventId"].take();
        listed
            .lines()
            .map(|it| id(it).as_str().unwrap().to_owned())
            .collect()
    }
}

#[tokio::test]
async fn a_customers_events_leave_every_file_and_others_stay() {
    let (mut shop, service) = Shop::with_quoting_service(Some("1h")).await;
    for (name, mail) in [("ann", ANN), ("bob", "bob@example.com")] {
        for kind in ["sent", "refused", "waits"] {
            shop.send(&format!("{kind}-{name}"), json!({ kind: mail }))
                .await;
        }
    }
    shop.until_entry("billing", |it| it.sent == 4 && it.dead_lettered == 2)
        .await;
    shop.zen("retry refused-ann -n shop").await.ok();
    shop.until_entry("billing", |it| it.dead_lettered == 3)
        .await;
    let erase = format!("erase -n shop --contains {ANN}");

    shop.zen("erase -n shop --yes")
        .await
        .fails(2, "say which events");
    shop.zen("erase -n shop --yes --contains=")
        .await
        .fails(2, "is empty");
    shop.zen(&format!("{erase} --undelivered"))
        .await
        .complains(1, "Nothing was erased");
    let tried = shop.zen(&format!("{erase} --undelivered --dry-run")).await;
    tried.complains(0, "header/waits-ann of shop/hook never reached later");
    assert_eq!(shop.listed_ids().await.len(), 6);

    let careful = shop.zen(&format!("{erase} --yes")).await;
    careful.prints(1, "erased 1 event");
    careful.complains(1, "header/refused-ann of shop/hook stays");
    assert_eq!(shop.listed_ids().await.len(), 5);

    shop.send("slow-ann", json!({ "slow": ANN })).await;
    service.until_it_has(8).await;
    let erased = shop.zen(&format!("{erase} --undelivered --yes")).await;
    erased.prints(
        0,
        "erased 3 events\npurged 1 of 1 journals\nsenders' ids stay until 20",
    );
    assert!(!shop.has_on_disk(ANN) && shop.has_on_disk("bob@example.com"));
    let refs = admin::audit::ref_of("header/slow-ann");
    let log = shop.dev.output();
    assert!(
        log.lines()
            .any(|it| it.contains(r#"route="erase""#) && it.contains(&refs))
    );
    assert!(!log.contains(ANN));

    service.permits.add_permits(1);
    let repeat = shop
        .post(
            "",
            &[("idempotency-key", "sent-ann")],
            &json!({ "sent": ANN }).to_string(),
        )
        .await;
    assert!(repeat.is_replay());
    shop.send("last", json!({ "refused": "zoe" })).await;
    until("a later attempt is stored", || {
        shop.has_on_disk(r#"\"zoe\""#)
    })
    .await;
    shop.dev.kill();
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &["--replicas=1"]).await;
    shop.until_condition("Ready=True").await;
    let others = ["last", "refused-bob", "sent-bob", "waits-bob"].map(|it| format!("header/{it}"));
    assert_eq!(shop.listed_ids().await, BTreeSet::from(others));
    assert_eq!(shop.dead_letters().await.len(), 2);
    assert!(!shop.has_on_disk(ANN));
}

#[tokio::test]
async fn an_address_inside_compressed_bodies_is_found_and_erased() {
    let (shop, _service) = Shop::with_quoting_service(Some("1h")).await;
    for (name, mail) in [("ann", ANN), ("bob", "bob@example.com")] {
        for kind in ["sent", "refused", "waits"] {
            // LZ4 replaces the second domain by a reference.
            let text = format!(
                "info@example.com {} {mail} {}",
                ".".repeat(60_000),
                "-".repeat(99)
            );
            shop.send(&format!("{kind}-{name}"), json!({ kind: text }))
                .await;
        }
    }
    shop.until_entry("billing", |it| it.sent == 4 && it.dead_lettered == 2)
        .await;
    let data = shop.dir.path().join("data");
    until("the history has the last event", || {
        has_text(&data.join("history"), "waits-bob")
    })
    .await;
    for folder in ["journal", "history"] {
        assert!(has_text(
            &data.join(folder),
            &format!("{} {ANN}", ".".repeat(99))
        ));
    }
    let files = std::fs::read_dir(data.join("history")).unwrap();
    let bytes: u64 = files.map(|it| it.unwrap().metadata().unwrap().len()).sum();
    assert!(bytes < 60_000, "the bodies are plain, in {bytes} bytes");

    let erase = format!("erase -n shop --contains {ANN} --undelivered --yes");
    shop.zen(&erase).await.prints(0, "erased 3 events\n");
    assert!(!shop.has_on_disk(ANN) && shop.has_on_disk("bob@example.com"));
    assert_eq!(shop.listed_ids().await.len(), 3);
}

#[tokio::test]
async fn without_a_history_delivered_and_retried_events_go_too() {
    let (shop, service) = Shop::with_quoting_service(None).await;
    shop.send("sent", json!({ "sent": ANN })).await;
    shop.send("refused", json!({ "refused": ANN })).await;
    shop.until_entry("billing", |it| it.sent == 1 && it.dead_lettered == 1)
        .await;
    let other = Service::start(None);
    let patch = json!({ "spec": { "http": { "url": other.url } } });
    shop.api::<Destination>()
        .await
        .merge_patch("billing", patch)
        .await;
    eventually("the dead letter is delivered", async || {
        shop.zen("retry -n shop --failed --yes").await;
        !other.accepted().is_empty()
    })
    .await;
    shop.until_entry("billing", |it| it.sent == 2).await;
    drop(service);

    shop.zen("erase unknown -n shop --yes")
        .await
        .complains(0, "found no event unknown");
    assert!(shop.has_on_disk(ANN), "the retried dead letter has it");
    shop.zen("erase refused -n shop --yes")
        .await
        .prints(0, "erased 1 event\n");
    assert!(!shop.has_on_disk(ANN));
}

#[tokio::test]
async fn an_erasure_that_could_search_nothing_fails_and_its_record_says_so() {
    let (shop, _service) = Shop::with_quoting_service(Some("1h")).await;
    shop.send("sent", json!({ "mail": ANN })).await;
    shop.until_entry("billing", |it| it.sent == 1).await;
    let erase = async |flags: &str| shop.zen(&format!("erase --yes -o json {flags}")).await;
    erase(&format!("-n default --contains {ANN}"))
        .await
        .complains(1, "nothing to search");
    erase("-n shop --where body.mial==1")
        .await
        .complains(1, "--where has failed on every event");
    erase("-A --ingestor typo")
        .await
        .complains(1, "nothing to search");
    erase("-n shop --contains nobody").await.ok();

    let text = erase(&format!("-n shop --contains \u{feff}{ANN}"))
        .await
        .ok();
    let record: Value = serde_json::from_str(&text).unwrap();
    let fields = ["events", "searched", "filterFailures", "user", "namespaces"];
    assert_eq!(
        json!(fields.map(|it| &record[it])),
        json!([1, 1, 0, "admin-token", ["shop"]])
    );
    assert!(record["startedAt"].is_string() && !text.contains(ANN));
}

#[tokio::test]
async fn a_removed_history_is_erased_also_after_a_restart() {
    let mut shop = Shop::start_with(&[]).await;
    let spec = json!({ "normalize": null, "output": { "keepFor": "1h" } });
    let ingestors = shop.api::<Ingestor>().await;
    ingestors
        .create_from(ingestor_manifest("shop", "hook", spec))
        .await;
    shop.until_condition("Ready=True").await;
    shop.send("1", json!({ "mail": ANN })).await;
    shop.send("2", json!({ "mail": "bob@example.com" })).await;
    assert_eq!(shop.listed_ids().await.len(), 2);
    ingestors.delete_named("hook").await;
    // After its purge, only the history knows whose it is.
    shop.zen("erase -n shop --contains nobody --yes").await.ok();
    shop.dev.kill();
    shop.dev = Dev::start(&shop.dir.path().join("data")).await;

    let erase = format!("erase --contains {ANN} --yes -n");
    shop.zen(&format!("{erase} default"))
        .await
        .prints(1, "erased 0 events");
    shop.zen(&format!("{erase} shop"))
        .await
        .prints(0, "erased 1 event\n");
    assert!(!shop.has_on_disk(ANN) && shop.has_on_disk("bob@example.com"));
}

#[tokio::test]
async fn an_erasure_of_all_namespaces_searches_deleted_ones() {
    let (shop, service) = Shop::with_quoting_service(None).await;
    shop.send("1", json!({ "refused": ANN })).await;
    shop.send("2", json!({ "refused": "bob@example.com" }))
        .await;
    service.until_it_has(2).await;
    shop.until_entry("billing", |it| it.dead_lettered == 2)
        .await;
    shop.replace_namespace().await;
    shop.zen(&format!("erase -A --contains {ANN} --undelivered --yes"))
        .await
        .prints(0, "erased 1 event");
    assert!(!shop.has_on_disk(ANN) && shop.has_on_disk("bob@example.com"));
}
