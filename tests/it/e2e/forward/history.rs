//! Tests that requests are kept, found and sent again, with the commands that users run.

mod deliveries;
mod entries;
mod gateways;
mod resend;
mod staging;
mod verbs;

use std::{fs, path::PathBuf};

use super::*;
use crate::e2e::process::Installation;

impl Shop {
    /// Creates the Ingestor with `keepFor` and this merge patch of its spec.
    async fn create_keeping(&self, patch: Value) {
        let mut spec = json!({ "output": { "keepFor": "1h" } });
        json_patch::merge(&mut spec, &patch);
        let mut manifest = ingestor_manifest("shop", "hook", spec);
        json_patch::merge(&mut manifest["spec"], &patch);
        self.api::<Ingestor>().await.create_from(manifest).await;
    }

    async fn keeping(&self, patch: Value) {
        self.create_keeping(patch).await;
        self.until_condition("Ready=True").await;
        self.until_status("the history begins", |status| status.history?.since)
            .await;
    }

    /// Changes the Ingestor, and waits until the gateway has loaded that.
    async fn change(&self, spec: Value) {
        let ingestors = self.api::<Ingestor>().await;
        ingestors.merge_patch("hook", json!({ "spec": spec })).await;
        let generation = ingestors.get("hook").await.unwrap().metadata.generation;
        self.until_status("the change is in force", |status| {
            let accepted = status.conditions.first()?;
            (accepted.observed_generation == generation && accepted.status == "True").then_some(())
        })
        .await;
    }

    async fn post_hundreds(&self, count: u32) {
        for part in 0..count {
            let bodies: Vec<_> = (0..100).map(|n| format!("[{part},{n}]")).collect();
            futures::future::join_all(bodies.iter().map(|body| self.post("", &[], body))).await;
        }
    }

    fn data(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    async fn history(&self, line: &str) -> Output {
        let data = self.data();
        zen_fabric(&format!(
            "history {line} --ingestor shop/hook --data-dir {}",
            data.display()
        ))
        .await
    }

    async fn listed(&self, flags: &str) -> Vec<Value> {
        json_lines(&self.history(&format!("list --json {flags}")).await.ok())
    }

    /// Returns the files of the history that have events.
    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.data().join("history")).unwrap().flatten();
        let entries = entries.filter(|entry| entry.metadata().is_ok_and(|it| it.len() > 0));
        let paths = entries.map(|entry| entry.path());
        paths.filter(|path| path.extension().is_none()).collect()
    }
}

fn json_lines(text: &str) -> Vec<Value> {
    let lines = text.lines();
    lines
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn text<'a>(event: &'a Value, field: &str) -> &'a str {
    event[field].as_str().unwrap()
}

fn forwarding_to(entries: Value) -> Value {
    json!({ "normalize": null, "output": { "destinations": entries } })
}

const SECOND_GATEWAY: &str = "--history-bytes=64MiB --receiver-networks=127.0.0.0/8";

fn numbered_body(number: u64) -> String {
    format!("{{ \"n\" : {number} }}\n")
}

/// Sends the event with this number, and returns the answer's status. `None`: there was no answer.
async fn post_number(url: &str, number: u64) -> Option<u16> {
    let request = Request::post(url)
        .header("content-type", "application/json")
        .header("idempotency-key", number);
    let answer = Sender::new()
        .send(request.body(Full::from(numbered_body(number))).unwrap())
        .await;
    Some(answer.ok()?.status)
}

#[tokio::test]
async fn requests_are_listed_shown_and_searched() {
    let shop = Shop::start_with(&["--keep-removed-history=false"]).await;
    shop.keeping(json!({ "normalize": null })).await;
    let headers = [
        ("idempotency-key", "one"),
        ("authorization", "Bearer secret"),
    ];
    let first_body = "{ \"customer\" : \"cus_1\", \"text\": \"\u{202e}\" }\n";
    let answer = shop.post("?a=1", &headers, first_body).await;
    assert!(shop.post("?a=1", &headers, first_body).await.is_replay());
    for body in [r#"{"customer":"cus_2"}"#, "[3]"] {
        shop.post("", &[], body).await;
    }
    let listed = shop.listed("").await;
    assert_eq!(
        listed.iter().map(|it| &it["bytes"]).collect::<Vec<_>>(),
        [3, 20, first_body.len()]
    );
    let (first, id) = (&listed[2], text(&listed[2], "id"));
    assert_eq!(
        (text(first, "eventId"), &first["body"]),
        ("header/one", &Value::Null)
    );

    let shown = json_lines(&shop.history(&format!("show {id} --json")).await.quiet()).remove(0);
    assert_eq!(
        (text(&shown, "body"), text(&shown, "query")),
        (first_body, "a=1")
    );
    assert!(!shown.to_string().contains("secret") && !shown.to_string().contains("\":request-id"));
    let for_people = shop.history(&format!("show {id}")).await;
    for_people.prints(0, "idempotency-key: one\n");
    for_people.prints(0, r#""text": "\u202e""#);

    let by_where = shop
        .history("list --json --where 'body.customer == \"cus_1\"'")
        .await;
    by_where.complains(0, "an expression has failed on 1 events");
    assert_eq!(json_lines(&by_where.out), [first.clone()]);
    let request_id = answer.header("x-request-id").unwrap();
    assert_eq!(
        shop.listed(&format!("--contains {request_id}")).await,
        [first.clone()]
    );
    let cut = shop.history("list --limit 2").await;
    cut.complains(0, "stopped at 2 events");
    assert!(
        cut.out.starts_with("ID ") && cut.out.lines().count() == 3,
        "{}",
        cut.out
    );
    shop.history("list --since 2h")
        .await
        .complains(0, "has all events of shop/hook only since");

    shop.history("list --where 'body.'")
        .await
        .fails(2, "where: ");
    shop.history("list --since 26.12.2026")
        .await
        .fails(2, "such as 90m");
    shop.history("list --since 1h --until 2h")
        .await
        .fails(2, "isn't before --until");
    shop.history("show 00000001/9")
        .await
        .fails(1, "has no event 00000001/9");
    shop.history("resend --to billing")
        .await
        .fails(2, "with --since");
    shop.history("resend --since 1h --to observations")
        .await
        .fails(2, "has no normalize");
    shop.history("resend --since 1h --to billing")
        .await
        .complains(2, "has no entry billing");
    let other = format!(
        "history list --ingestor shop/typo --data-dir {}",
        shop.data().display()
    );
    zen_fabric(&other)
        .await
        .fails(1, "no Ingestor shop/typo with spec.output.keepFor");
    let without_token = Request::post(format!("{}/history/search", shop.dev.ready.admin));
    let refused = Sender::new()
        .send(without_token.body(Full::from("{}")).unwrap())
        .await;
    assert_eq!(refused.unwrap().status, 401);

    let bytes = |status: IngestorStatus| status.history.filter(|it| it.bytes > 0);
    assert_eq!(
        shop.until_status("the status has bytes", bytes)
            .await
            .reason,
        None
    );
    shop.change(json!({ "output": { "keepFor": null, "destinations": [{ "name": "x" }] } }))
        .await;
    until("the files are deleted", || shop.files().is_empty()).await;
    let without = |status: IngestorStatus| status.history.is_none().then_some(());
    shop.until_status("the status has no history", without)
        .await;
}

#[tokio::test]
async fn a_removed_history_can_come_back_until_it_is_erased() {
    let shop = Shop::start_with(&[]).await;
    shop.keeping(json!({})).await;
    let remove = async || {
        shop.change(json!({ "output": { "keepFor": null } })).await;
        let without = |status: IngestorStatus| status.history.is_none().then_some(());
        shop.until_status("the status has no history", without)
            .await;
    };
    let erase = async || {
        let line = format!("history erase -o json --data-dir {}", shop.data().display());
        let answer = found("the gateway isn't busy", async || {
            Some(zen_fabric(&line).await).filter(|it| it.code == 0)
        })
        .await;
        serde_json::from_str::<Value>(&answer.out).unwrap()["erasedBytes"]
            .as_u64()
            .unwrap()
    };
    shop.post("", &[], "{}").await;
    until("the event is in a file", || shop.files().len() == 1).await;
    remove().await;
    shop.change(json!({ "output": { "keepFor": "1h" } })).await;
    shop.until_status("the history is back", |status| status.history?.since)
        .await;
    assert_eq!(erase().await, 0);
    assert_eq!(shop.listed("").await.len(), 1);

    let service = Service::start(None);
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    let ingestors = shop.api::<Ingestor>().await;
    ingestors.delete("hook", &Default::default()).await.unwrap();
    shop.keeping(json!({ "output": { "destinations": [{ "name": "billing" }] } }))
        .await;
    shop.post("", &[], "[2]").await;
    assert_eq!(shop.listed("").await.len(), 2);
    shop.history("resend --since 1h --to billing --contains {}")
        .await
        .ok();
    service.until_it_has(2).await;
    eventually("the old Ingestor's event has its outcome", async || {
        shop.listed("").await[1]["deliveries"][0]["outcome"] == "sent"
    })
    .await;

    remove().await;
    assert!(erase().await > 0);
    assert!(shop.files().is_empty());
}

#[tokio::test]
async fn damage_is_named_by_the_commands_the_status_and_check() {
    let shop = Shop::start_with(&[]).await;
    shop.keeping(json!({})).await;
    for n in 0..5 {
        shop.post("", &[], &format!("[{n}]")).await;
    }
    assert_eq!(shop.listed("").await.len(), 5);
    let file = shop.files().remove(0);
    let mut bytes = fs::read(&file).unwrap();
    bytes[40] ^= 1;
    bytes.pop();
    fs::write(&file, bytes).unwrap();
    let listed = found("the file has left the searches' cache", async || {
        Some(shop.history("list --payloads").await).filter(|it| !it.err.is_empty())
    })
    .await;
    listed.complains(0, file.file_name().unwrap().to_str().unwrap());
    let bodies: Vec<_> = json_lines(&listed.out)
        .iter()
        .map(|it| it["body"].clone())
        .collect();
    assert_eq!(bodies, ["[3]", "[2]", "[1]"]);
    let resent = shop.history("resend --since 1h --to observations").await;
    resent.complains(1, "2 of 5 events");
    resent.prints(1, "resent 3 events");
    assert_contains(
        &shop.until_condition("Degraded=True HistoryFailed").await,
        "2 of 5 events",
    );
    shop.dev
        .run("check --timeout=1s", "")
        .await
        .prints(1, "HistoryFailed");
}

#[tokio::test]
async fn a_full_history_refuses_no_sender_and_spares_other_namespaces() {
    let shop = Shop::start_with(&["--history-bytes=1MiB"]).await;
    let quiet = json!({ "spec": { "output": { "keepFor": "1h" } } });
    let ingestors = shop.dev.api::<Ingestor>().await;
    ingestors.merge_patch("github", quiet).await;
    eventually("the quiet history begins", async || {
        let status = shop.dev.ingestor().await.status;
        status.and_then(|status| status.history?.since).is_some()
    })
    .await;
    assert_eq!(shop.dev.push("1", "{}").await.status, 202);
    shop.keeping(json!({ "normalize": null })).await;
    for n in 0..40 {
        shop.post("", &[], &json!([n, common::filler(60_000)]).to_string())
            .await;
    }
    assert_contains(
        &shop.until_condition("Degraded=True HistoryFull").await,
        "gateway.historyBytes",
    );
    assert!((8..18).contains(&shop.listed("").await.len()));
    let line = format!(
        "history list --json --ingestor demo/github --data-dir {}",
        shop.data().display()
    );
    assert_eq!(zen_fabric(&line).await.quiet().lines().count(), 1);
}

#[tokio::test]
async fn without_a_history_an_ingestor_serves_only_if_it_has_another_output() {
    let shop = Shop::start_with(&["--history-bytes=0"]).await;
    shop.create_keeping(json!({ "normalize": null })).await;
    assert_contains(
        &shop.until_condition("Ready=False HistoryOff").await,
        "--history-bytes",
    );
    let url = format!("{}/hooks/shop/hook", shop.dev.ready.gateway);
    assert_eq!(post_number(&url, 0).await, Some(503));
    shop.history("list").await.fails(1, "gateway.historyBytes");
    shop.change(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    shop.post("", &[], "{}").await;
    let reason = |status: IngestorStatus| status.history?.reason;
    assert_eq!(shop.until_status("a reason", reason).await, "HistoryOff");
    assert!(!shop.data().join("history").exists());
}

#[tokio::test]
async fn an_unwritable_history_holds_up_neither_senders_nor_retire() {
    let (shop, service) = (Shop::start_with(&[]).await, Service::start(None));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.keeping(forwarding_to(json!([{ "name": "billing" }])))
        .await;
    let installation = Installation::new(&shop.dev.ready.kubeconfig).await;
    // A file in the folder's place stops root, too.
    fs::create_dir(installation.data("gateway")).unwrap();
    fs::write(installation.data("gateway").join("history"), "").unwrap();
    let mut gateway = installation.gateway(SECOND_GATEWAY, &[]);
    let ready: Value = gateway.ready().await;
    let core_flags = format!(
        "--pod-name=core-0 --pod-uid=uid --peer-port=0 --namespace=shop --gateways={}",
        text(&ready, "journal")
    );
    let _core = installation.start("core", &core_flags, &[]);
    for n in 0..20 {
        let url = format!("{}/hooks/shop/hook", text(&ready, "gateway"));
        assert_eq!(post_number(&url, n).await, Some(202));
    }
    service.until_it_has(20).await;
    let list = installation.run("history list --ingestor shop/hook").await;
    list.fails(1, "the history's folder can't be used");
    installation
        .run("retire --timeout 1m")
        .await
        .prints(0, "the gateway can be removed");
    assert_contains(
        &gateway.ask("/metrics").await.text(),
        "zen_fabric_history_lost_total 20\n",
    );
}

#[tokio::test]
async fn the_page_has_true_outcomes_answers_and_finds_payloads() {
    let (shop, service) = (Shop::start_with(&[]).await, Service::start(Some("")));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.keeping(json!({
        "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" },
        "output": { "destinations": [{ "name": "billing", "when": "body.paid" }] },
    }))
    .await;
    let mut request_ids = Vec::new();
    // The journal remembers how an event has ended only under its key.
    for (key, body) in [
        ("first", r#"{"paid":false}"#),
        ("second", r#"{"paid":false,"customer":"cus_1"}"#),
        ("third", r#"{"paid":true}"#),
    ] {
        request_ids.push(
            shop.post("", &[("idempotency-key", key)], body)
                .await
                .header("x-request-id")
                .unwrap()
                .to_owned(),
        );
    }
    shop.until_entry("billing", |entry| entry.reason.is_some())
        .await;
    shop.until_status("all have ended", |it| {
        it.counters.filter(|it| it.observed + it.deduplicated == 3)
    })
    .await;
    let listed = shop.on_page(json!({})).await;
    let outcomes = listed
        .iter()
        .map(|it| &delivery_to(it, "billing")["outcome"]);
    assert_eq!(Vec::from_iter(outcomes), ["waiting", "skipped", "skipped"]);
    for (term, index) in [("CUS_1", 1), (request_ids[0].as_str(), 2)] {
        let events = shop.on_page(json!({ "contains": term })).await;
        let ids = Vec::from_iter(events.iter().map(|it| &it["id"]));
        assert_eq!(ids, [&listed[index]["id"]], "{term}");
    }

    let opened = async |index: usize| {
        let selection = json!({ "ids": [listed[index]["id"]] });
        shop.on_page(selection).await.remove(0)
    };
    for (index, result) in [(1, "Counted: "), (2, "Observation: ")] {
        let event = opened(index).await;
        assert_contains(text(delivery_to(&event, "observations"), "result"), result);
    }
    eventually("the page has the service's answer", async || {
        delivery_to(&opened(0).await, "billing")["attempts"][0]["status"] == 500
    })
    .await;
}
