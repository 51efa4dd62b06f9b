//! Tests the requests that Destinations send, with receivers on the loopback interface.

mod ends;
mod handover;
mod links;
mod when;

use api::{Destination, DestinationStatus, Ingestor, Observation};
use http::{HeaderMap, Request, StatusCode};
use http_body_util::Full;
use k8s_openapi::api::{
    core::v1::{Namespace, Secret},
    events::v1::Event,
};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use testbed::recorder::Recorder;

use super::dev::{Dev, Sender, found};
use crate::{
    common::{
        self,
        api::{ApiExt as _, ingestor_manifest},
        until,
    },
    contracts::documented,
};

/// A webhook receiver for Observations.
struct Receiver {
    url: String,
    recorder: Recorder,
}

impl Receiver {
    fn new() -> Self {
        let recorder = Recorder::start(None, |_| ()).unwrap();
        let url = format!("{}/in", recorder.url);
        let receiver = Self { url, recorder };
        receiver.answer_with(StatusCode::OK);
        receiver
    }

    /// The body of each answer is longer than `zen-fabric` reads.
    fn answer_with(&self, usual: StatusCode) {
        self.recorder.answer_with(move |request| {
            let body = String::from_utf8_lossy(request.body());
            let status = if body.contains("poison") {
                StatusCode::BAD_REQUEST
            } else if body.contains("crash") {
                StatusCode::INTERNAL_SERVER_ERROR
            } else {
                usual
            };
            (status, "so it is. ".repeat(2_000))
        });
    }

    fn headers(&self, index: usize) -> HeaderMap {
        self.recorder.accepted()[index].headers().clone()
    }

    fn bodies(&self) -> Vec<Value> {
        let accepted = self.recorder.accepted().into_iter();
        accepted
            .map(|it| serde_json::from_slice(it.body()).unwrap())
            .collect()
    }

    /// Returns the names of the Observations that the receiver has accepted, in their order.
    fn names(&self) -> Vec<Value> {
        let name = |body: &Value| body["data"]["metadata"]["name"].clone();
        self.bodies().iter().map(name).collect()
    }
}

async fn create(dev: &Dev, name: &str, spec: Value) {
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": name }, "spec": spec,
    });
    dev.api::<Destination>().await.create_from(object).await;
}

async fn create_secret(dev: &Dev, name: &str, value: &str) {
    let secret = json!({ "metadata": { "name": name }, "stringData": { "value": value } });
    dev.api::<Secret>().await.create_from(secret).await;
}

/// The fields of all receivers of Observations.
const KINDS: [&str; 4] = ["webhook", "slack", "teams", "pagerDuty"];

/// Creates a Destination with a new receiver. Its name is `kind` in lower case.
async fn create_of_kind(dev: &Dev, kind: &str, mut spec: Value) -> Receiver {
    let receiver = Receiver::new();
    let (url, name) = (&receiver.url, kind.to_lowercase());
    create_secret(dev, &name, url).await;
    spec[kind]["secretRef"] = json!({ "name": name });
    if kind == "pagerDuty" {
        list_receiver(dev, url).await;
        spec[kind]["url"] = json!(url);
    }
    create(dev, &name, spec).await;
    receiver
}

/// Creates an Ingestor, for which `spec` is a merge patch. Returns its URL.
async fn create_ingestor(dev: &Dev, name: &str, spec: Value) -> String {
    let ingestor = ingestor_manifest("demo", name, spec);
    dev.api::<Ingestor>().await.create_from(ingestor).await;
    format!("{}/hooks/demo/{name}", dev.ready.gateway)
}

/// Allows the Destinations of the namespace `demo` to send to the host of `url`, whatever kind of host it is.
async fn list_receiver(dev: &Dev, url: &str) {
    let host = url.split('/').nth(2).unwrap();
    let listed = json!({ "metadata": { "annotations": { "zen.io/deliver-to": host } } });
    let namespaces: Api<Namespace> = Api::all(dev.client().await);
    namespaces.merge_patch("demo", listed).await;
}

fn observation(name: &str, severity: &str, text: &str) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": { "name": name },
        "spec": {
            "source": "test", "category": "operations", "severity": severity,
            "eventType": "test", "detectedAt": "2026-01-01T00:00:00Z",
            "details": { "text": text },
        },
    })
}

async fn observe(dev: &Dev, name: &str, severity: &str) -> Observation {
    let object = observation(name, severity, "<!channel>");
    dev.observations().await.create_from(object).await
}

/// Waits until the status of a Destination `matches`, and returns it.
async fn until_status(
    dev: &Dev,
    name: &str,
    matches: impl Fn(&DestinationStatus) -> bool,
) -> DestinationStatus {
    let destinations = dev.api::<Destination>().await;
    let status = async || destinations.get(name).await.unwrap().status;
    let matching = async || status().await.filter(&matches);
    found(&format!("{name} has another status"), matching).await
}

async fn until_sent(dev: &Dev, name: &str, count: i64) -> DestinationStatus {
    until_status(dev, name, |status| status.sent == count).await
}

/// Waits until the condition `Ready`, written as `Status Reason: message`, contains `text`.
async fn until_ready_says(dev: &Dev, name: &str, text: &str) -> DestinationStatus {
    let says = |status: &DestinationStatus| {
        let ready = status.conditions.iter().find(|it| it.type_ == "Ready");
        let ready = ready.map(|it| format!("{} {}: {}", it.status, it.reason, it.message));
        ready.is_some_and(|ready| ready.contains(text))
    };
    until_status(dev, name, says).await
}

fn behind_since(status: &DestinationStatus) -> Option<&String> {
    status.source.as_ref()?.behind_since.as_ref()
}

#[tokio::test]
async fn webhook_gets_new_severe_observations() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let receiver = Receiver::new();
    observe(&dev, "before", "critical").await;
    let url = &receiver.url;
    let spec = json!({
        "webhook": { "url": url }, "minSeverity": "high", "when": "event.eventType != 'x'",
    });
    create(&dev, "hook", spec).await;
    let first = observe(&dev, "first", "high").await;
    observe(&dev, "second", "medium").await;
    observe(&dev, "third", "critical").await;
    let hook = until_sent(&dev, "hook", 2).await;
    assert_eq!(receiver.names(), ["first", "third"]);
    let headers = receiver.headers(0);
    let event = receiver.bodies().remove(0);
    assert_eq!(event["id"], first.uid().unwrap());
    documented::assert_observation(&event);
    assert_eq!(headers["webhook-id"], *first.uid().unwrap());
    assert_eq!(headers["content-type"], "application/cloudevents+json");
    assert!(url.contains(&hook.to.unwrap()));
    // Later changes of an Observation aren't sent.
    let change = json!({ "metadata": { "labels": { "a": "b" } } });
    dev.observations().await.merge_patch("first", change).await;
    observe(&dev, "fourth", "high").await;
    until_sent(&dev, "hook", 3).await;
    assert_eq!(receiver.names(), ["first", "third", "fourth"]);
}

#[tokio::test]
async fn rejected_observations_hold_up_no_other() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new();
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    let large = observation("large", "info", &"x".repeat(950 * 1_024));
    dev.observations().await.create_from(large).await;
    let hook = until_status(&dev, "hook", |status| status.refused.is_some()).await;
    assert_eq!(hook.refused.unwrap().last, "demo/large");
    observe(&dev, "poison", "info").await;
    until_ready_says(&dev, "hook", "answered 400").await;
    until_ready_says(&dev, "hook", "(Observation demo/poison)").await;
    observe(&dev, "next", "info").await;
    let refused = |status: &DestinationStatus| status.refused.as_ref().map_or(0, |it| it.count);
    let hook = until_status(&dev, "hook", |status| refused(status) == 2).await;
    assert_eq!(hook.refused.unwrap().last, "demo/poison");
    assert_eq!(receiver.names(), ["next"]);
}

/// Creates a webhook Destination, the Observations `bad`, and two others. Checks that only those two arrive, and that
/// each of `bad` is counted and gets a Kubernetes Event.
async fn assert_gets_past(bad: &[&str]) {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let receiver = Receiver::new();
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    for name in bad.iter().chain(&["next", "last"]) {
        observe(&dev, name, "info").await;
    }
    let hook = until_sent(&dev, "hook", 2).await;
    assert_eq!(receiver.names(), ["next", "last"]);
    assert_eq!(behind_since(&hook), None);
    assert_eq!(hook.refused.unwrap().count, bad.len() as i64);
    let events = dev.api::<Event>().await;
    for name in bad {
        let note = format!("Observation demo/{name} is skipped: ");
        let names_it = |event: &Event| event.note.as_ref().unwrap().starts_with(&note);
        let event = found(&note, async || {
            events.items().await.into_iter().find(names_it)
        })
        .await;
        assert_eq!(event.regarding.unwrap().name.unwrap(), "hook");
    }
    let metrics = format!("{}/metrics", dev.ready.admin);
    let metrics = Sender::new().get(&metrics).await.unwrap().text();
    let counted = format!("zen_fabric_destination_refused_total {}\n", bad.len());
    common::assert_contains(&metrics, &counted);
    let note = "note: Destination demo/hook has skipped Observations";
    dev.run("check", "").await.complains(0, note);
}

#[tokio::test]
async fn webhook_gets_past_one_server_error() {
    assert_gets_past(&["crash"]).await;
}

#[tokio::test]
async fn webhook_gets_past_three_refusals_in_a_row() {
    assert_gets_past(&["poison-1", "poison-2", "poison-3"]).await;
}

#[tokio::test]
async fn dead_receiver_is_reported_after_takeover() {
    let (dir, dev) = Dev::fresh(&["--replicas=3"]).await;
    let receiver = Receiver::new();
    receiver.answer_with(StatusCode::SERVICE_UNAVAILABLE);
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    observe(&dev, "first", "info").await;
    let before = until_ready_says(&dev, "hook", "False ReceiverFails").await;
    assert!(behind_since(&before).is_some());
    dev.kill();
    let tries = receiver.recorder.refused().len();
    let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=3"]).await;
    until("it is tried again", || {
        receiver.recorder.refused().len() > tries
    })
    .await;
    let after = until_ready_says(&dev, "hook", "False ReceiverFails").await;
    assert_eq!(behind_since(&after), behind_since(&before));
    receiver.answer_with(StatusCode::OK);
    assert_eq!(behind_since(&until_sent(&dev, "hook", 1).await), None);
    assert_eq!(receiver.names(), ["first"]);
}

#[tokio::test]
async fn an_outage_keeps_its_beginning_through_a_suspension() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let receiver = Receiver::new();
    receiver.answer_with(StatusCode::SERVICE_UNAVAILABLE);
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    observe(&dev, "first", "info").await;
    let before = until_ready_says(&dev, "hook", "False ReceiverFails").await;
    dev.run("suspend demo/hook", "").await.ok();
    until_ready_says(&dev, "hook", "True Disabled").await;
    dev.run("resume demo/hook", "").await.ok();
    let after = until_ready_says(&dev, "hook", "False ReceiverFails").await;
    assert!(behind_since(&before).is_some());
    assert_eq!(behind_since(&after), behind_since(&before));
}

#[tokio::test]
async fn slacks_200_with_an_error_or_a_page_is_a_failure() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let slack = Receiver::new();
    let refusal = r#"{"ok":false,"error":"not_authed","text":"ann@example.com"}"#;
    slack.recorder.answer_with(move |_| refusal);
    create_secret(&dev, "chat", &slack.url).await;
    create(
        &dev,
        "chat",
        json!({ "slack": { "secretRef": { "name": "chat" } } }),
    )
    .await;
    observe(&dev, "first", "high").await;
    let status = until_ready_says(&dev, "chat", "answered 200 with the error not_authed").await;
    assert_eq!(
        (status.sent, &*status.conditions[1].reason),
        (0, "ReceiverRefuses")
    );
    assert!(!format!("{status:?}").contains("ann@"));
    dev.run("describe destination demo/chat", "")
        .await
        .prints(0, refusal);

    slack.recorder.answer_with(|_| "<!DOCTYPE html>");
    let status = until_ready_says(&dev, "chat", "answered 200, but hasn't posted").await;
    assert_eq!(status.sent, 0);
    slack.recorder.answer_with(|_| axum::response::Html("ok"));
    until_sent(&dev, "chat", 1).await;
}

#[tokio::test]
async fn slacks_refusal_counts_even_if_it_is_slow_and_cut_off() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let slack = Receiver::new();
    let cut_off = r#"{"ok":false,"err"#;
    slack
        .recorder
        .answer_with(move |_| common::web::late(cut_off));
    create_secret(&dev, "chat", &slack.url).await;
    let spec = json!({ "slack": { "secretRef": { "name": "chat" } }, "every": "2s" });
    create(&dev, "chat", spec).await;
    let is_refused = |status: &DestinationStatus| {
        let mut conditions = status.conditions.iter();
        conditions.any(|it| it.reason == "ReceiverRefuses")
    };
    // A busy machine can stall the body before it tells anything, and the message then counts as sent.
    for sent in 0..3 {
        observe(&dev, &format!("number-{sent}"), "high").await;
        if is_refused(&until_status(&dev, "chat", |it| it.sent > sent || is_refused(it)).await) {
            return;
        }
    }
    panic!("three refused messages count as sent");
}

#[tokio::test]
async fn chat_needs_secret_and_gets_digests() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new();
    let spec = json!({ "slack": { "secretRef": { "name": "chat" } }, "every": "2s" });
    create(&dev, "chat", spec).await;
    let status = until_ready_says(&dev, "chat", "False SecretMissing").await;
    let message = &status.conditions[1].message;
    assert_eq!(message, "there is no Secret demo/chat: create it");
    create_secret(&dev, "chat", &receiver.url).await;
    until_ready_says(&dev, "chat", "True AsExpected").await;
    for number in 0..30 {
        observe(&dev, &format!("number-{number}"), "low").await;
    }
    until_sent(&dev, "chat", 30).await;
    let messages = receiver.bodies();
    assert!(messages.len() < 10, "{} messages", messages.len());
    let text = messages[0]["blocks"][0]["text"]["text"].as_str().unwrap();
    assert!(text.contains("<!channel>") && !messages[0]["text"].to_string().contains("<!"));
    // An Observation that the chat can't show comes again without texts of senders.
    let unshowable = observation("unshowable", "high", "poison");
    dev.observations().await.create_from(unshowable).await;
    until_sent(&dev, "chat", 31).await;
    let last = receiver.bodies().pop().unwrap().to_string();
    assert!(last.contains("demo/unshowable") && !last.contains("poison"));
    let spec = json!({ "teams": { "secretRef": { "name": "chat" } }, "every": "1s" });
    create(&dev, "teams", spec).await;
    until_ready_says(&dev, "teams", "True AsExpected").await;
    observe(&dev, "for-teams", "high").await;
    until_sent(&dev, "teams", 1).await;
    let mut cards = receiver.bodies();
    cards.retain(|body| body["type"] == "message");
    assert_eq!(cards.len(), 1);
    let content_type = &cards[0]["attachments"][0]["contentType"];
    assert_eq!(content_type, "application/vnd.microsoft.card.adaptive");
    // The sample Destination sends to the terminal.
    dev.until_printed("[low] test").await;
}

/// An Ingestor accepts the signed webhooks of a Destination if the signature is configured in the same way in both.
#[tokio::test]
async fn signed_webhook_passes_matching_ingestor() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let sign = json!({ "standardWebhooks": { "secretRef": { "name": "shared" } } });
    create_secret(&dev, "shared", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").await;
    let event_type = json!({ "value": null, "expression": "'came_' + body.data.metadata.name" });
    let spec = json!({
        "source": { "webhook": { "auth": [sign] } }, "normalize": { "eventType": event_type },
    });
    let url = create_ingestor(&dev, "other", spec).await;
    let spec = json!({ "webhook": { "url": url, "sign": sign }, "minSeverity": "high" });
    create(&dev, "away", spec).await;
    observe(&dev, "first", "high").await;
    until_sent(&dev, "away", 1).await;
    found("it has come", async || {
        let mut all = dev.observed().await.into_iter();
        all.find(|one| one.spec.event_type == "came_first")
    })
    .await;
}

#[tokio::test]
async fn pagerduty_gets_singles_and_batches_are_lists() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let (pager, list) = (Receiver::new(), Receiver::new());
    create_secret(&dev, "pager", "R0").await;
    let pager_duty = json!({
        "secretRef": { "name": "pager" }, "url": pager.url,
        "resolveIf": "event.severity == 'info'",
    });
    let spec = json!({ "pagerDuty": pager_duty, "minSeverity": "critical" });
    create(&dev, "pager", spec).await;
    until_ready_says(&dev, "pager", "isn't PagerDuty").await;
    list_receiver(&dev, &pager.url).await;
    let spec = json!({ "webhook": { "url": list.url, "batch": 100 } });
    create(&dev, "list", spec).await;
    for (name, severity) in [("down", "critical"), ("odd", "medium"), ("up", "info")] {
        observe(&dev, name, severity).await;
    }
    until_sent(&dev, "pager", 2).await;
    until_sent(&dev, "list", 3).await;
    let events = pager.bodies();
    let actions = events.iter().map(|event| &event["event_action"]);
    assert!(actions.eq(["trigger", "resolve"]));
    assert_eq!(events[0]["dedup_key"], events[1]["dedup_key"]);
    assert_eq!(events[0]["routing_key"], "R0");
    let lists = list.bodies();
    let events = lists.iter().flat_map(|list| list.as_array().unwrap());
    let names = events.map(|event| &event["subject"]);
    assert!(names.eq(["down", "odd", "up"]));
}

/// Creates an alert, and returns the key of the next event that PagerDuty gets.
async fn next_incident_key(dev: &Dev, pager: &Receiver) -> String {
    let count = pager.bodies().len();
    observe(dev, &format!("alert-{count}"), "critical").await;
    let event = found("PagerDuty gets it", async || {
        pager.bodies().get(count).cloned()
    })
    .await;
    event["dedup_key"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn clusters_without_names_share_no_incident() {
    let mut keys = Vec::new();
    for _ in 0..2 {
        let (dir, dev) = Dev::fresh(&["--replicas=1"]).await;
        let pager = create_of_kind(&dev, "pagerDuty", json!({})).await;
        let key = next_incident_key(&dev, &pager).await;
        dev.kill();
        let dev = Dev::start_with(&dir.path().join("data"), &["--replicas=1"]).await;
        assert_eq!(next_incident_key(&dev, &pager).await, key);
        keys.push(key);
    }
    assert_ne!(keys[0], keys[1]);
}

#[tokio::test]
async fn a_clusters_name_begins_the_users_incident_key() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1", "--cluster-name=Prod_1.eu"]).await;
    let spec = json!({ "pagerDuty": { "key": "event.eventType" } });
    let pager = create_of_kind(&dev, "pagerDuty", spec).await;
    assert_eq!(next_incident_key(&dev, &pager).await, "Prod_1.eu/test");
}

#[tokio::test]
async fn all_namespaces_sends_those_of_others() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new();
    let spec = json!({ "webhook": { "url": receiver.url }, "allNamespaces": true });
    create(&dev, "all", spec).await;
    create(&dev, "own", json!({ "webhook": { "url": receiver.url } })).await;
    until_ready_says(&dev, "own", "True AsExpected").await;
    let client = dev.client().await;
    common::namespace(&client, "other").await;
    common::create::<Observation>(&client, "other", observation("theirs", "info", "")).await;
    until_sent(&dev, "all", 1).await;
    observe(&dev, "ours", "info").await;
    until_sent(&dev, "all", 2).await;
    until_sent(&dev, "own", 1).await;
    assert_eq!(receiver.names().len(), 3);
}

#[tokio::test]
async fn event_loop_ends_after_few_hops() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let url = create_ingestor(&dev, "round", json!({})).await;
    create(&dev, "back", json!({ "webhook": { "url": url } })).await;
    observe(&dev, "first", "info").await;
    let back = until_status(&dev, "back", |status| status.refused.is_some()).await;
    assert!(back.refused.unwrap().answer.contains("3 Destinations"));
    assert_eq!(back.sent, 3);
}

#[tokio::test]
async fn custom_body_goes_to_secret_url() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new();
    create_secret(&dev, "hook", &receiver.url).await;
    let body = "{'text': event.details.text, 'ok': event.severity != 'high'}";
    let webhook = json!({ "secretRef": { "name": "hook" }, "body": body });
    create(&dev, "hook", json!({ "webhook": webhook })).await;
    observe(&dev, "first", "high").await;
    let hook = until_sent(&dev, "hook", 1).await;
    assert_eq!(hook.to.as_deref(), receiver.url.split('/').nth(2));
    let expected = json!({ "text": "<!channel>", "ok": false });
    assert_eq!(receiver.bodies(), [expected]);
    let content_type = &receiver.headers(0)["content-type"];
    assert_eq!(content_type, "application/json");
}

/// Returns for each alert in a message whether it is over, in the message's order.
fn ends(message: &Value) -> Vec<bool> {
    let titles = ["/text", "/summary", "/payload/summary"];
    let mut titles = titles.iter().filter_map(|at| message.pointer(at)?.as_str());
    match titles.next() {
        Some(titles) => titles.lines().map(|it| it.starts_with("[ok]")).collect(),
        None => vec![message["data"]["spec"]["ended"] == true],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alert_changes_arrive_in_order_despite_kills() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let mut receivers = Vec::new();
    for kind in KINDS {
        receivers.push(create_of_kind(&dev, kind, json!({ "every": "1s" })).await);
    }
    let spec = json!({
        "normalize": {
            "severity": { "value": "critical" }, "ended": { "expression": "body.ended" },
            "details": { "summary": { "value": "DiskFull" } },
        },
        "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" },
    });
    let url = create_ingestor(&dev, "alerts", spec).await;
    let sender = Sender::new();
    let mut history = Vec::new();
    let mut cores = dev.children().into_iter();
    loop {
        let core = cores.next();
        // The last alert shows that nothing came twice before it.
        let changes = if core.is_some() { 2 } else { 1 };
        for ended in [false, true].into_iter().take(changes) {
            let body = json!({ "ended": ended, "number": history.len() }).to_string();
            found("the alert is accepted", async || {
                let request = Request::post(&url).header("content-type", "application/json");
                let request = request.body(Full::from(body.clone())).unwrap();
                let answer = sender.send(request).await.unwrap();
                (answer.status == StatusCode::ACCEPTED).then_some(())
            })
            .await;
            history.push(ended);
        }
        if let Some(core) = &core {
            super::replicas::kill(core.pid);
        }
        for receiver in &receivers {
            until("the receiver has all changes", || {
                let bodies = receiver.bodies();
                let received: Vec<bool> = bodies.iter().flat_map(ends).collect();
                assert!(received.len() <= history.len(), "{bodies:?}");
                received == history
            })
            .await;
        }
        if core.is_none() {
            return;
        }
    }
}

#[tokio::test]
async fn slow_receivers_take_limited_memory() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    // Connections wait in the listener's backlog, and get no answer.
    let deaf = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/in", deaf.local_addr().unwrap());
    list_receiver(&dev, &url).await;
    // These messages exceed the 32 MiB of one namespace: each has 850 KB as an Observation, and as much as a body.
    let names: Vec<_> = (0..24).map(|n| format!("d{n}")).collect();
    for name in &names {
        create(&dev, name, json!({ "webhook": { "url": url } })).await;
    }
    for name in &names {
        until_ready_says(&dev, name, "True").await;
    }
    let large = observation("large", "high", &"x".repeat(850_000));
    dev.observations().await.create_from(large).await;
    let destinations = dev.api::<Destination>().await;
    let is_any_busy = async || {
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        let statuses = destinations
            .items()
            .await
            .into_iter()
            .filter_map(|it| it.status);
        let mut conditions = statuses.flat_map(|status| status.conditions);
        conditions.any(|it| it.reason == "GatewayBusy")
    };
    common::eventually("one waits for memory", is_any_busy).await;
    dev.kill();
}

#[tokio::test]
async fn resend_since_sends_stored_observations_again_with_their_ids() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let receiver = Receiver::new();
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    observe(&dev, "early", "high").await;
    // Creation times have whole seconds.
    tokio::time::sleep(std::time::Duration::from_millis(1_100)).await;
    let late = observe(&dev, "late", "high").await;
    until_sent(&dev, "hook", 2).await;
    let since = json!(late.metadata.creation_timestamp);
    let destinations = dev.api::<Destination>().await;
    let patch = json!({ "spec": { "webhook": { "resendSince": since } } });
    destinations.merge_patch("hook", patch).await;
    let status = until_sent(&dev, "hook", 3).await;
    assert_eq!(json!(status.resent_since), since);
    // Another change of the spec starts the loop anew, and sends nothing again.
    let patch = json!({ "spec": { "minSeverity": "low" } });
    destinations.merge_patch("hook", patch).await;
    observe(&dev, "next", "high").await;
    until_sent(&dev, "hook", 4).await;
    assert_eq!(receiver.names(), ["early", "late", "late", "next"]);
    assert_eq!(receiver.headers(2)["webhook-id"], *late.uid().unwrap());
}

#[tokio::test]
async fn a_dead_letter_pages_the_team_and_causes_no_second_notice() {
    let (_dir, dev) = Dev::fresh(&[
        "--replicas=1",
        "--region=eu",
        "--ui-url=https://zen.example.com",
    ])
    .await;
    let (pager, service) = (Receiver::new(), Receiver::new());
    service.answer_with(StatusCode::UNPROCESSABLE_ENTITY);
    create_secret(&dev, "pager", "R0").await;
    list_receiver(&dev, &pager.url).await;
    let pager_duty = json!({ "secretRef": { "name": "pager" }, "url": pager.url });
    create(&dev, "pager", json!({ "pagerDuty": pager_duty })).await;
    let http = json!({ "url": service.url, "giveUpOn": [422] });
    create(&dev, "billing", json!({ "http": http })).await;
    let output = json!({ "destinations": [{ "name": "billing" }] });
    let spec = json!({ "failingAfter": "1h", "normalize": null, "output": output });
    let url = create_ingestor(&dev, "shop", spec).await;
    create(&dev, "back", json!({ "webhook": { "url": url } })).await;
    found("the event is accepted", async || {
        let request = Request::post(&url).header("content-type", "application/json");
        let request = request.body(Full::from(r#"{"card":"private"}"#)).unwrap();
        let answer = Sender::new().send(request).await.unwrap();
        (answer.status == StatusCode::ACCEPTED).then_some(())
    })
    .await;

    until("the team is paged", || !pager.bodies().is_empty()).await;
    let page = pager.bodies()[0].to_string();
    for part in [
        "billing has 1 new dead letter",
        "zen-fabric retry --failed -n demo --destination billing",
        "eu/demo/shop/billing",
        "https://zen.example.com/n/demo/destinations/billing",
    ] {
        assert!(page.contains(part), "{page}");
    }
    assert!(
        !page.contains("private") && !page.contains("so it is"),
        "{page}"
    );
    let back = until_status(&dev, "back", |status| status.refused.is_some()).await;
    assert!(back.refused.unwrap().answer.contains("could cause another"));

    // A recovery would take at least a minute.
    let patch = json!({ "spec": { "failingAfter": null } });
    dev.api::<Ingestor>().await.merge_patch("shop", patch).await;
    until("the incident is resolved", || pager.bodies().len() > 1).await;
    let events = pager.bodies();
    let actions = events.iter().map(|event| &event["event_action"]);
    assert!(actions.eq(["trigger", "resolve"]));
    assert_eq!(events[0]["dedup_key"], events[1]["dedup_key"]);
}
