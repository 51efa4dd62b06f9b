//! Tests that Ingestors forward requests to services, with receivers on the loopback interface.

mod backlog;
mod batch_guide;
mod batches;
mod catalogue;
mod confirmed;
mod credentials;
mod dead_letters;
mod drill_sink;
mod dropping;
mod erasure;
mod fidelity;
mod history;
mod libraries;
mod listen;
mod on_call;
mod paced;
mod payloads;
mod repairs;
mod replies;
mod responses;
mod restored;
mod saturated;
mod senders;
mod shaped;
mod shared;
mod traced;
mod turns;
mod visibility;
mod withheld;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use admin::token::PAGE_FILE;
use api::{Destination, Ingestor, IngestorStatus, ingestor::ForwardStatus};
use axum::response::IntoResponse;
use bytes::Bytes;
use http::{HeaderMap, Request, StatusCode};
use http_body_util::Full;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::recorder::Recorder;
use verify::sign;

use super::dev::{Dev, Sender, found};
use crate::{
    command::{Output, zen_fabric},
    common::{
        self,
        api::{ApiExt as _, ingestor_manifest},
        assert_contains, eventually, until,
        web::Answer,
    },
};

/// A service that records the requests that it accepts.
struct Service {
    url: String,
    recorder: Recorder,
}

fn recorder<R: IntoResponse>(answer: impl Fn(&Request<Bytes>) -> R + Send + 'static) -> Recorder {
    Recorder::start(None, answer).unwrap()
}

fn accepting_recorder() -> Recorder {
    recorder(|_| StatusCode::NO_CONTENT)
}

trait RecorderExt {
    /// Waits for the request with this index.
    async fn request(&self, index: usize) -> Request<Bytes>;
}

impl RecorderExt for Recorder {
    async fn request(&self, index: usize) -> Request<Bytes> {
        let nth = async || self.requests().into_iter().nth(index);
        found("the service has the request", nth).await
    }
}

impl Service {
    /// Requests whose body contains this text get a 500. The empty text is an outage.
    fn start(fails_on: Option<&'static str>) -> Self {
        let recorder = recorder(|_| ());
        let url = format!("{}/in", recorder.url);
        let service = Self { url, recorder };
        service.fail_on(fails_on);
        service
    }

    fn fail_on(&self, text: Option<&'static str>) {
        self.recorder.answer_with(move |request| {
            if text.is_some_and(|text| String::from_utf8_lossy(request.body()).contains(text)) {
                return (StatusCode::INTERNAL_SERVER_ERROR, "out of\norder");
            }
            (StatusCode::NO_CONTENT, "")
        });
    }

    fn mend(&self) {
        self.fail_on(None);
    }

    fn accepted(&self) -> Vec<(HeaderMap, Bytes)> {
        let parts = self
            .recorder
            .accepted()
            .into_iter()
            .map(Request::into_parts);
        parts.map(|(head, body)| (head.headers, body)).collect()
    }

    fn refused(&self) -> Vec<HeaderMap> {
        let refused = self.recorder.refused().into_iter();
        refused.map(|it| it.into_parts().0.headers).collect()
    }

    fn bodies(&self) -> BTreeSet<Bytes> {
        self.accepted().into_iter().map(|(_, body)| body).collect()
    }

    async fn until_it_has(&self, count: usize) -> Vec<(HeaderMap, Bytes)> {
        until("the service has the events", || {
            self.bodies().len() >= count
        })
        .await;
        self.accepted()
    }

    async fn first_refused(&self) -> HeaderMap {
        let first = async || self.refused().first().cloned();
        found("the service has refused a request", first).await
    }
}

/// `dev` with an Ingestor `hook` in the namespace `shop`.
struct Shop {
    dir: TempDir,
    dev: Dev,
}

impl Shop {
    async fn start(replicas: u8) -> Self {
        Self::launch(&[&format!("--replicas={replicas}")]).await
    }

    /// Starts with one core and these flags.
    async fn start_with(flags: &[&str]) -> Self {
        Self::launch(&[flags, &["--replicas=1"]].concat()).await
    }

    async fn launch(flags: &[&str]) -> Self {
        let (dir, dev) = Dev::fresh(flags).await;
        common::namespace(&dev.client().await, "shop").await;
        Self { dir, dev }
    }

    async fn api<K: common::api::Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.dev.client().await, "shop")
    }

    async fn destination(&self, name: &str, http: Value) {
        let object = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": name }, "spec": { "http": http },
        });
        self.api::<Destination>().await.create_from(object).await;
    }

    /// Creates the Ingestor without `normalize`, and waits until it serves.
    async fn ingestor(&self, entries: Value) {
        self.ingestor_with(json!({ "auth": [{ "none": {} }] }), entries)
            .await;
    }

    async fn ingestor_with(&self, webhook: Value, entries: Value) {
        let output = json!({ "destinations": entries });
        let spec = json!({ "source": { "webhook": webhook }, "normalize": null, "output": output });
        let manifest = ingestor_manifest("shop", "hook", spec);
        self.api::<Ingestor>().await.create_from(manifest).await;
        self.until_condition("Ready=True").await;
    }

    async fn secret(&self, name: &str, values: Value) {
        let secret = json!({ "metadata": { "name": name }, "stringData": values });
        self.api::<Secret>().await.create_from(secret).await;
    }

    async fn post(&self, query: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        let answer = self.try_post(query, headers, body).await;
        assert_eq!(answer.status, 202, "{}", answer.text());
        answer
    }

    async fn try_post(&self, query: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        let url = format!("{}/hooks/shop/hook{query}", self.dev.ready.gateway);
        let request = Request::post(url).header("content-type", "application/json");
        let request = headers.iter().fold(request, |request, &(name, value)| {
            request.header(name, value)
        });
        let request = request.body(Full::from(body.to_owned())).unwrap();
        Sender::new().send(request).await.unwrap()
    }

    async fn until_status<T>(&self, what: &str, find: impl Fn(IngestorStatus) -> Option<T>) -> T {
        let ingestors = self.api::<Ingestor>().await;
        found(what, async || {
            find(ingestors.get("hook").await.unwrap().status?)
        })
        .await
    }

    /// Waits for a condition that begins like `Type=Status Reason`, and returns its message.
    async fn until_condition(&self, beginning: &str) -> String {
        self.until_status(beginning, |status| {
            let mut conditions = status.conditions.into_iter();
            let found = conditions.find(|it| {
                format!("{}={} {}", it.type_, it.status, it.reason).starts_with(beginning)
            });
            Some(found?.message)
        })
        .await
    }

    async fn until_entry(
        &self,
        name: &str,
        matches: impl Fn(&ForwardStatus) -> bool,
    ) -> ForwardStatus {
        let find = |status: IngestorStatus| {
            let mut entries = status.destinations.into_iter();
            let entry = entries.find(|it| it.name == name && matches(it))?;
            Some((entry, status.evicted_dead_letters.is_some()))
        };
        let (entry, has_lost_letters) = self
            .until_status(&format!("another status of {name}"), find)
            .await;
        let sum = entry.sent + entry.dead_lettered + entry.damaged + entry.dropped + entry.backlog;
        // A deleted dead letter counts twice.
        assert!(entry.queued == sum || has_lost_letters, "{entry:?}");
        entry
    }

    /// Waits until an entry has this reason, and returns its message.
    async fn until_reason(&self, name: &str, reason: &str) -> String {
        let entry = self
            .until_entry(name, |it| it.reason.as_deref() == Some(reason))
            .await;
        entry.message.unwrap()
    }

    async fn until_destination(&self, name: &str, reason: &str, sent: i64) -> Value {
        let destinations = self.api::<Destination>().await;
        found(&format!("{name} is {reason}"), async || {
            let status = json!(destinations.get(name).await.unwrap().status);
            (status["conditions"][1]["reason"] == reason && status["sent"] == sent)
                .then_some(status)
        })
        .await
    }

    /// Returns what `describe destination` knows of the last refusal, once there is one.
    async fn last_refusal(&self, name: &str) -> Value {
        let line = format!("describe destination {name} -n shop -o json");
        found(&line, async || {
            let shown = self.dev.run(&line, "").await.ok();
            let mut shown: Value = serde_json::from_str(&shown).unwrap();
            Some(shown["lastRefusal"].take()).filter(|it| !it.is_null())
        })
        .await
    }

    async fn until_metric(&self, line: &str) {
        eventually(line, async || {
            self.dev.process.ask("/metrics").await.text().contains(line)
        })
        .await;
    }

    /// Deletes the namespace with all its objects, and creates another one of the same name.
    async fn replace_namespace(&self) {
        let client = self.dev.client().await;
        let namespaces: Api<Namespace> = Api::all(client.clone());
        namespaces
            .delete("shop", &Default::default())
            .await
            .unwrap();
        eventually("the namespace is gone", async || {
            namespaces.get_opt("shop").await.unwrap().is_none()
        })
        .await;
        // Times of creation are whole seconds.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        common::namespace(&client, "shop").await;
    }

    async fn events(&self, line: &str) -> Output {
        let data = self.dir.path().join("data");
        zen_fabric(&format!("events {line} --data-dir {}", data.display())).await
    }

    /// Asks the admin port with the web UI's token.
    async fn page(&self, path: &str, body: Option<Value>) -> Value {
        let token = std::fs::read_to_string(self.dir.path().join("data").join(PAGE_FILE)).unwrap();
        let request = Request::builder()
            .method(if body.is_some() { "POST" } else { "GET" })
            .uri(format!("{}{path}", self.dev.ready.admin))
            .header("authorization", format!("Bearer {}", token.trim()))
            .header("content-type", "application/json");
        let body = Full::from(body.map(|it| it.to_string()).unwrap_or_default());
        let answer = Sender::new().send(request.body(body).unwrap()).await;
        answer.unwrap().json()
    }

    /// Returns the events of the Ingestor `hook` that the web UI gets for a selection, the newest first.
    async fn on_page(&self, selection: Value) -> Vec<Value> {
        let path = "/v1/namespaces/shop/ingestors/hook/payloads";
        let answer = self
            .page(path, Some(json!({ "selection": selection })))
            .await;
        let events = answer["events"].as_array();
        events.unwrap_or_else(|| panic!("{answer}")).clone()
    }

    async fn dead_letters(&self) -> Vec<Value> {
        let lines = self.events("list --json").await.ok();
        lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    async fn until_dead_letter(&self, reason: &str) -> Value {
        found(reason, async || {
            self.dead_letters()
                .await
                .into_iter()
                .find(|it| it["reason"] == reason)
        })
        .await
    }
}

#[tokio::test]
async fn the_request_arrives_as_it_came_and_makes_no_observation() {
    let (shop, service) = (Shop::start(2).await, Service::start(None));
    let secret =
        json!({ "metadata": { "name": "key" }, "stringData": { "value": "a long secret" } });
    shop.api::<Secret>().await.create_from(secret).await;
    let sign = json!({ "github": { "secretRef": { "name": "key" } } });
    shop.destination("billing", json!({ "url": service.url, "sign": sign }))
        .await;
    shop.until_destination("billing", "Unused", 0).await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let body = format!("{{ \"text\" : \"ä{}\" }}\n", "x".repeat((1 << 20) - 18));
    assert_eq!(body.len(), 1 << 20);
    let headers = [
        ("idempotency-key", "one"),
        ("x-github-delivery", "the sender's"),
        ("authorization", "Bearer secret"),
        ("x-forwarded-user", "admin"),
        ("zen-ingestor", "other/hook"),
    ];
    let answer = shop.post("?a=1", &headers, &body).await;
    assert_eq!(answer.header("location"), None);
    assert!(shop.post("?a=1", &headers, &body).await.is_replay());
    let (headers, arrived) = service.until_it_has(1).await.remove(0);
    assert!(arrived == body);
    assert_eq!(
        headers["x-hub-signature-256"],
        sign::github(b"a long secret", &arrived)
    );
    assert_eq!(headers["x-github-delivery"], "the sender's");
    assert_eq!(headers["zen-ingestor"], "shop/hook");
    assert_eq!(headers["zen-event-id"], "header/one");
    assert_eq!(headers["zen-query"], "a=1");
    assert!(!headers.contains_key("authorization") && !headers.contains_key("x-forwarded-user"));
    let entry = shop.until_entry("billing", |entry| entry.sent == 1).await;
    assert_eq!((entry.queued, entry.reason), (1, None));
    let finished =
        |status: IngestorStatus| status.counters.filter(|counters| counters.filtered == 1);
    assert_eq!(
        shop.until_status("the event is counted", finished)
            .await
            .accepted,
        1
    );
    let status = shop.until_destination("billing", "AsExpected", 1).await;
    assert_contains(&service.url, status["to"].as_str().unwrap());
    assert!(
        shop.api::<api::Observation>()
            .await
            .items()
            .await
            .is_empty()
    );
    assert_eq!(service.accepted().len(), 1);
}

#[tokio::test]
async fn a_third_output_lowers_the_largest_body_and_the_status_says_so() {
    let shop = Shop::start(1).await;
    let webhook = json!({ "auth": [{ "none": {} }], "maxBodyBytes": 25 << 20 });
    let entries = json!([{ "name": "a" }, { "name": "b" }, { "name": "c" }]);
    shop.ingestor_with(webhook, entries).await;
    assert_contains(
        &shop.until_condition("Accepted=True").await,
        "bodies above 22369621 bytes get 413",
    );
    let ingestor = shop.api::<Ingestor>().await.get("hook").await.unwrap();
    let endpoint = endpoint::routes::Endpoint::of(&ingestor).unwrap();
    assert_eq!(endpoint.max_body, 22_369_621);
}

#[tokio::test]
async fn when_chooses_for_each_destination_and_observations_go_on() {
    let shop = Shop::start(1).await;
    let (all, paid) = (Service::start(None), Service::start(None));
    shop.destination("all", json!({ "url": all.url })).await;
    shop.destination("paid", json!({ "url": paid.url })).await;
    let entries =
        json!([{ "name": "all" }, { "name": "paid", "when": "body.paid", "key": "body.?n" }]);
    let manifest = ingestor_manifest(
        "shop",
        "hook",
        json!({ "output": { "destinations": entries } }),
    );
    shop.api::<Ingestor>().await.create_from(manifest).await;
    shop.until_condition("Ready=True").await;
    let bodies = [r#"{"paid":false}"#, r#"{"paid":true,"n":7}"#, "{}"];
    for body in bodies {
        shop.post("", &[], body).await;
    }
    all.until_it_has(3).await;
    let arrived = paid.until_it_has(1).await;
    shop.until_dead_letter("WhenFailed").await;
    assert_eq!(paid.bodies(), BTreeSet::from([bodies[1].into()]));
    assert!(
        arrived
            .iter()
            .any(|(headers, _)| headers.get("zen-key").is_some_and(|key| key == "7"))
    );
    let message = shop.until_condition("Degraded=True ExpressionErrors").await;
    assert_contains(
        &message,
        "`when` of the Destination paid failed, so it doesn't get the event",
    );
    let observations = shop.api::<api::Observation>().await;
    eventually("all are Observations", async || {
        observations.items().await.len() == 3
    })
    .await;
}

#[tokio::test]
async fn an_outage_shows_everywhere_and_loses_nothing_even_if_the_gateway_is_killed() {
    let shop = Shop::start(1).await;
    let (works, fails) = (Service::start(None), Service::start(Some("")));
    shop.destination("works", json!({ "url": works.url })).await;
    shop.destination("fails", json!({ "url": fails.url, "giveUpAfter": "1s" }))
        .await;
    shop.ingestor(json!([{ "name": "works" }, { "name": "fails" }]))
        .await;
    for n in 0..50 {
        shop.post("", &[], &format!("[{n}]")).await;
    }
    works.until_it_has(50).await;
    let message = shop
        .until_condition("Degraded=True DestinationBehind")
        .await;
    assert_contains(
        &message,
        "ReceiverFails: 500 Internal Server Error. `zen-fabric describe destination fails -n shop`",
    );
    shop.until_entry("fails", |entry| entry.backlog == 50).await;
    let status = shop.until_destination("fails", "ReceiverFails", 0).await;
    assert!(status["source"]["behindSince"].is_string());
    shop.until_destination("works", "AsExpected", 50).await;
    let metrics = shop.dev.process.ask("/metrics").await.text();
    assert_contains(&metrics, "zen_fabric_forward_backlog 50\n");
    assert_contains(
        &metrics,
        "zen_fabric_forward_attempts_total{result=\"sent\"} 50\n",
    );
    assert_contains(
        &metrics,
        "behind_since_timestamp_seconds{destination=\"fails\",namespace=\"shop\"}",
    );
    let first_id = fails.first_refused().await["webhook-id"].clone();

    let Shop { dir, dev } = shop;
    dev.kill();
    fails.mend();
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
    let shop = Shop { dir, dev };
    let arrived = fails.until_it_has(50).await;
    assert!(
        arrived
            .iter()
            .any(|(headers, _)| headers["webhook-id"] == first_id)
    );
    shop.until_entry("fails", |entry| {
        entry.sent == 50 && entry.dead_lettered == 0
    })
    .await;
    shop.until_condition("Degraded=False").await;
    assert_eq!(works.accepted().len(), 50);
}

#[tokio::test]
async fn a_bad_event_becomes_a_dead_letter_that_can_be_sent_again() {
    let shop = Shop::start(1).await;
    let (billing, audit) = (
        Service::start(Some("poison")),
        Service::start(Some("poison")),
    );
    shop.destination(
        "billing",
        json!({ "url": billing.url, "giveUpAfter": "1s" }),
    )
    .await;
    shop.destination("audit", json!({ "url": audit.url, "giveUpAfter": "1s" }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }, { "name": "audit" }]))
        .await;
    shop.post("", &[], r#"["poison"]"#).await;
    let mut good = 0;
    let letters = found("both have given up", async || {
        good += 1;
        shop.post("", &[], &format!("[{good}]")).await;
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        Some(shop.dead_letters().await).filter(|letters| letters.len() == 2)
    })
    .await;
    let letter = letters
        .iter()
        .find(|letter| letter["destination"] == "billing")
        .unwrap();
    assert_eq!(letter["reason"], "ReceiverFailed");
    assert_eq!(letter["ingestor"]["name"], "shop/hook");
    assert_contains(
        letter["message"].as_str().unwrap(),
        "500 Internal Server Error",
    );
    assert_contains(
        &shop.until_condition("Degraded=True DeadLetters").await,
        "retry -n shop --destination ",
    );
    billing.until_it_has(good).await;

    billing.mend();
    audit.mend();
    shop.events("replay --all --destination billing")
        .await
        .complains(2, "such as shop/billing");
    shop.events("replay --all --destination other/billing")
        .await
        .complains(0, "no dead letter of other/billing");
    let holds = |count| {
        move |it: IngestorStatus| (it.journals.first()?.dead_letters == count).then_some(())
    };
    shop.until_status("both dead letters", holds(2)).await;
    let replayed = shop
        .events("replay --all --destination shop/billing")
        .await
        .ok();
    assert_eq!(replayed.lines().count(), 1);
    let arrived = billing.until_it_has(good + 1).await;
    assert_eq!(
        arrived.last().unwrap().0["webhook-id"],
        billing.first_refused().await["webhook-id"]
    );
    shop.until_status("one dead letter", holds(1)).await;
    let all = i64::try_from(good).unwrap();
    shop.until_entry("billing", |entry| {
        entry.sent == all + 1 && entry.dead_lettered == 1
    })
    .await;
    shop.until_entry("audit", |entry| {
        entry.sent == all && entry.queued == all + 1
    })
    .await;
}

#[tokio::test]
async fn events_wait_for_their_destination_even_after_their_ingestor_is_deleted() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[1]").await;
    let waits_for = async |reason: &str| {
        let matches =
            |entry: &ForwardStatus| entry.reason.as_deref() == Some(reason) && entry.backlog == 1;
        shop.until_entry("billing", matches).await.message.unwrap()
    };
    assert_eq!(
        waits_for("DestinationMissing").await,
        "there is no Destination shop/billing: create it, or correct the name in spec.output.destinations"
    );
    let sign = json!({ "stripe": { "secretRef": { "name": "key" } } });
    shop.destination("billing", json!({ "url": service.url, "sign": sign }))
        .await;
    assert_contains(&waits_for("SecretMissing").await, "shop/key");
    shop.until_destination("billing", "SecretMissing", 0).await;
    shop.api::<Ingestor>().await.delete_named("hook").await;
    let secret =
        json!({ "metadata": { "name": "key" }, "stringData": { "value": "whsec_a long secret" } });
    shop.api::<Secret>().await.create_from(secret).await;
    let (headers, _) = service.until_it_has(1).await.remove(0);
    assert!(headers.contains_key("stripe-signature"));
}

#[tokio::test]
async fn events_that_can_never_be_sent_become_dead_letters() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.destination("works", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "works" }, { "name": "typo" }]))
        .await;
    shop.post("", &[("zen-hops", "3")], "[1]").await;
    assert_eq!(shop.until_dead_letter("Loop").await["destination"], "works");
    let patch = json!({ "spec": { "output": { "destinations": [{ "name": "works" }] } } });
    shop.api::<Ingestor>()
        .await
        .merge_patch("hook", patch)
        .await;
    assert_eq!(
        shop.until_dead_letter("DestinationGone").await["destination"],
        "typo"
    );
    assert!(service.accepted().is_empty());
}

#[tokio::test]
async fn another_team_with_the_same_namespace_gets_no_event() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.ingestor(json!([{ "name": "billing" }])).await;
    shop.post("", &[], "[1]").await;
    shop.replace_namespace().await;
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.until_dead_letter("NamespaceReplaced").await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for to in ["", "--to billing"] {
        let replayed = shop
            .events(&format!("replay --all --destination shop/billing {to}"))
            .await;
        replayed.complains(
            1,
            "A namespace that was deleted and created again is another one",
        );
    }
    assert!(service.accepted().is_empty());
}

#[tokio::test]
async fn printed_commands_forward_the_sample_also_after_a_restart() {
    let (dir, mut dev) = Dev::fresh(&[]).await;
    dev.until_printed("localhost:3000").await;
    let output = dev.output();
    let quoted_after = |command: &str| -> Value {
        let (_, rest) = output.split_once(command).unwrap();
        serde_json::from_str(rest.split('\'').nth(1).unwrap()).unwrap()
    };
    let destinations = dev.api::<Destination>().await;
    destinations.create_from(quoted_after("  echo ")).await;
    let patch = Patch::Merge(quoted_after("patch ingestor github"));
    let ingestors = dev.api::<Ingestor>().await;
    let patched = ingestors
        .patch("github", &PatchParams::default(), &patch)
        .await;
    assert_eq!(patched.unwrap().spec.output.destinations.len(), 1);
    dev.stop().await;

    let dev = Dev::start(&dir.path().join("data")).await;
    assert_eq!(dev.push("1", r#"{"ref":"forwarded"}"#).await.status, 202);
    dev.until_printed(r#"│ {"ref":"forwarded"}"#).await;
    assert_contains(&dev.output(), "│ zen-ingestor: demo/github");
}

fn delivery_to<'a>(event: &'a Value, destination: &str) -> &'a Value {
    let mut deliveries = event["deliveries"].as_array().unwrap().iter();
    let delivery = deliveries.find(|it| it["destination"] == destination);
    delivery.unwrap_or_else(|| panic!("no delivery to {destination}: {event}"))
}

#[tokio::test]
async fn page_and_check_show_what_was_sent_and_what_waits() {
    let shop = Shop::start(1).await;
    let service = Service::start(Some("poison"));
    shop.destination("billing", json!({ "url": service.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    for body in ["{}", r#""poison""#] {
        shop.post("", &[], body).await;
    }
    eventually("the page has the counts", async || {
        let overview = shop.page("/api/namespaces/shop/overview", None).await;
        let target = &overview["flows"][0]["targets"][0];
        target["sent"] == 1 && target["waiting"] == 1
    })
    .await;
    let events = shop.on_page(json!({})).await;
    let outcomes = events
        .iter()
        .map(|it| &delivery_to(it, "billing")["outcome"]);
    assert_eq!(Vec::from_iter(outcomes), ["waiting", "sent"]);

    shop.until_condition("Degraded=True DestinationBehind")
        .await;
    let checked = shop.dev.run("check --timeout=1s", "").await;
    checked.prints(
        1,
        "forwarded events: 1 sent, 1 waiting (counts can be five minutes old)",
    );
    checked.prints(1, "events haven't reached the Destination billing");
    assert_eq!(checked.out.matches("FAIL ").count(), 1, "{}", checked.out);
}
