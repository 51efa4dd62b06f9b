//! Tests the requests that Destinations send, with receivers on the loopback interface.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU16, Ordering},
};

use axum::{Router, extract::State, routing::any};
use http::{HeaderMap, Request, StatusCode};
use http_body_util::Full;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use zen_fabric::api::{Destination, DestinationStatus, Ingestor, Observation};

use super::dev::{Dev, Sender, found};
use crate::{common, contracts::documented};

/// A webhook receiver for Observations. It answers with a configurable status, and records the requests that it
/// accepts.
struct Receiver {
    url: String,
    requests: Arc<Requests>,
    serving: tokio::task::JoinHandle<()>,
}

#[derive(Default)]
struct Requests {
    status: AtomicU16,
    accepted: Mutex<Vec<(HeaderMap, Value)>>,
    refused: Mutex<Vec<Value>>,
}

/// Answers a request with which a Destination delivers Observations. The body of the answer is longer than
/// `zen-fabric` reads.
async fn receive(
    State(requests): State<Arc<Requests>>,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, String) {
    (judge(&requests, headers, &body), "so it is. ".repeat(2_000))
}

fn judge(requests: &Requests, headers: HeaderMap, body: &str) -> StatusCode {
    let body: Value = serde_json::from_str(body).unwrap();
    let status = StatusCode::from_u16(requests.status.load(Ordering::SeqCst)).unwrap();
    let is_poison = body.to_string().contains("poison");
    if status.is_success() && !is_poison {
        requests.accepted.lock().unwrap().push((headers, body));
        return status;
    }
    requests.refused.lock().unwrap().push(body);
    if is_poison {
        StatusCode::BAD_REQUEST
    } else {
        status
    }
}

impl Receiver {
    async fn new() -> Self {
        let requests = Arc::new(Requests::default());
        requests.status.store(200, Ordering::SeqCst);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/in", listener.local_addr().unwrap());
        let router = Router::new()
            .route("/in", any(receive))
            .with_state(Arc::clone(&requests));
        let serving = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self {
            url,
            requests,
            serving,
        }
    }

    fn answer_with(&self, status: u16) {
        self.requests.status.store(status, Ordering::SeqCst);
    }

    /// Returns the names of the Observations that the receiver has accepted, in their order.
    fn names(&self) -> Vec<String> {
        let accepted = self.requests.accepted.lock().unwrap();
        let names = accepted
            .iter()
            .map(|(_, body)| &body["data"]["metadata"]["name"]);
        names
            .map(|name| name.as_str().unwrap().to_owned())
            .collect()
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn destinations(dev: &Dev) -> Api<Destination> {
    Api::namespaced(dev.client().await, "demo")
}

async fn create(dev: &Dev, name: &str, spec: Value) {
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": name }, "spec": spec,
    });
    common::create::<Destination>(&dev.client().await, "demo", object).await;
}

/// Allows the Destinations of the namespace `demo` to send to the host of `url`, whatever kind of host it is.
async fn list_receiver(dev: &Dev, url: &str) {
    let host = url.split('/').nth(2).unwrap();
    let listed = json!({ "metadata": { "annotations": { "zen.io/deliver-to": host } } });
    let namespaces: Api<Namespace> = Api::all(dev.client().await);
    let patched = namespaces
        .patch("demo", &PatchParams::default(), &Patch::Merge(listed))
        .await;
    patched.unwrap();
}

async fn observe(dev: &Dev, name: &str, severity: &str) -> Observation {
    observe_in(dev, "demo", name, severity, "<!channel>").await
}

async fn observe_in(
    dev: &Dev,
    namespace: &str,
    name: &str,
    severity: &str,
    text: &str,
) -> Observation {
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": { "name": name },
        "spec": {
            "source": "test", "category": "operations", "severity": severity,
            "eventType": "test", "detectedAt": "2026-01-01T00:00:00Z",
            "details": { "text": text },
        },
    });
    common::create(&dev.client().await, namespace, object).await
}

/// Waits until `is` accepts the status of a Destination, and returns the status. `is` gets the status, and its
/// condition Ready as a text.
async fn status(
    dev: &Dev,
    name: &str,
    is: impl Fn(&DestinationStatus, &str) -> bool,
) -> DestinationStatus {
    let destinations = destinations(dev).await;
    found(&format!("{name} has another status"), async || {
        let status = destinations.get(name).await.unwrap().status?;
        let ready = status.conditions.iter().find(|one| one.type_ == "Ready")?;
        let says = format!("{} {}: {}", ready.status, ready.reason, ready.message);
        is(&status, &says).then_some(status)
    })
    .await
}

#[tokio::test]
async fn webhook_gets_new_severe_observations() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let receiver = Receiver::new().await;
    observe(&dev, "before", "critical").await;
    let url = &receiver.url;
    let spec = json!({
        "webhook": { "url": url }, "minSeverity": "high", "when": "event.eventType != 'x'",
    });
    create(&dev, "hook", spec).await;
    let first = observe(&dev, "first", "high").await;
    observe(&dev, "second", "medium").await;
    observe(&dev, "third", "critical").await;
    let hook = status(&dev, "hook", |status, _| status.sent == 2).await;
    assert_eq!(receiver.names(), ["first", "third"]);
    let (headers, event) = receiver.requests.accepted.lock().unwrap()[0].clone();
    assert_eq!(event["id"], first.uid().unwrap());
    documented::assert_observation(&event);
    assert_eq!(headers["webhook-id"], *first.uid().unwrap());
    assert_eq!(headers["content-type"], "application/cloudevents+json");
    assert!(url.contains(&hook.to.unwrap()));
    // Later changes of an Observation aren't sent.
    let change = Patch::Merge(json!({ "metadata": { "labels": { "a": "b" } } }));
    let observations = dev.observations().await;
    let changed = observations
        .patch("first", &PatchParams::default(), &change)
        .await;
    changed.unwrap();
    observe(&dev, "fourth", "high").await;
    status(&dev, "hook", |status, _| status.sent == 3).await;
    assert_eq!(receiver.names(), ["first", "third", "fourth"]);
}

#[tokio::test]
async fn rejected_message_is_reported_and_resent() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new().await;
    receiver.answer_with(503);
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    observe(&dev, "first", "info").await;
    let behind = |status: &DestinationStatus| {
        let source = status.source.as_ref();
        source.is_some_and(|source| source.behind_since.is_some())
    };
    status(&dev, "hook", |status, _| behind(status)).await;
    receiver.answer_with(200);
    let hook = status(&dev, "hook", |status, _| status.sent == 1).await;
    assert!(!behind(&hook));
    // Observations that the receiver or a gateway never takes hold up no other.
    observe_in(&dev, "demo", "large", "info", &"x".repeat(950 * 1_024)).await;
    let hook = status(&dev, "hook", |status, _| status.refused.is_some()).await;
    assert_eq!(hook.refused.unwrap().last, "demo/large");
    observe(&dev, "poison", "info").await;
    status(&dev, "hook", |_, ready| ready.contains("answered 400")).await;
    observe(&dev, "next", "info").await;
    let refused = |status: &DestinationStatus| status.refused.as_ref().map_or(0, |it| it.count);
    let hook = status(&dev, "hook", |status, _| refused(status) == 2).await;
    assert_eq!(hook.refused.unwrap().last, "demo/poison");
    assert_eq!(receiver.names(), ["first", "next"]);
}

#[tokio::test]
async fn dead_receiver_is_reported_after_takeover() {
    let (dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new().await;
    receiver.answer_with(503);
    create(&dev, "hook", json!({ "webhook": { "url": receiver.url } })).await;
    observe(&dev, "first", "info").await;
    let behind_since = |status: DestinationStatus| status.source.unwrap().behind_since;
    let fails = |_: &DestinationStatus, ready: &str| ready.starts_with("False ReceiverFails");
    let before = behind_since(status(&dev, "hook", fails).await);
    assert!(before.is_some());
    dev.kill();
    let tries = receiver.requests.refused.lock().unwrap().len();
    let dev = Dev::start(&dir.path().join("data")).await;
    found("it is tried again", async || {
        (receiver.requests.refused.lock().unwrap().len() > tries).then_some(())
    })
    .await;
    let after = status(&dev, "hook", fails).await;
    assert_eq!(behind_since(after), before);
    receiver.answer_with(200);
    let after = status(&dev, "hook", |status, _| status.sent == 1).await;
    assert_eq!(behind_since(after), None);
}

#[tokio::test]
async fn chat_needs_secret_and_gets_digests() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new().await;
    let spec = json!({ "slack": { "secretRef": { "name": "chat" } }, "every": "2s" });
    create(&dev, "chat", spec).await;
    status(&dev, "chat", |_, ready| {
        ready == "False SecretMissing: there is no Secret demo/chat: create it"
    })
    .await;
    let secret = json!({ "metadata": { "name": "chat" }, "stringData": { "url": receiver.url } });
    common::create::<Secret>(&dev.client().await, "demo", secret).await;
    status(&dev, "chat", |_, ready| ready.starts_with("True")).await;
    for number in 0..30 {
        observe(&dev, &format!("number-{number}"), "low").await;
    }
    status(&dev, "chat", |status, _| status.sent == 30).await;
    let accepted = receiver.requests.accepted.lock().unwrap().clone();
    assert!(accepted.len() < 10, "{} messages", accepted.len());
    let text = accepted[0].1["blocks"][0]["text"]["text"].as_str().unwrap();
    assert!(text.contains("<!channel>") && !accepted[0].1["text"].to_string().contains("<!"));
    // An Observation that the chat can't show comes again without texts of senders.
    observe_in(&dev, "demo", "unshowable", "high", "poison").await;
    status(&dev, "chat", |status, _| status.sent == 31).await;
    let last = receiver
        .requests
        .accepted
        .lock()
        .unwrap()
        .last()
        .unwrap()
        .1
        .to_string();
    assert!(last.contains("demo/unshowable") && !last.contains("poison"));
    let spec = json!({ "teams": { "secretRef": { "name": "chat" } }, "every": "1s" });
    create(&dev, "teams", spec).await;
    status(&dev, "teams", |_, ready| ready.starts_with("True")).await;
    observe(&dev, "for-teams", "high").await;
    status(&dev, "teams", |status, _| status.sent == 1).await;
    let accepted = receiver.requests.accepted.lock().unwrap().clone();
    let cards = accepted
        .iter()
        .filter(|(_, body)| body["type"] == "message");
    let cards: Vec<_> = cards.map(|(_, body)| &body["attachments"][0]).collect();
    assert_eq!(cards.len(), 1);
    assert_eq!(
        cards[0]["contentType"],
        "application/vnd.microsoft.card.adaptive"
    );
    // The sample Destination sends to the terminal.
    found("dev prints it", async || {
        dev.output().contains("[low] test").then_some(())
    })
    .await;
}

/// An Ingestor accepts the signed webhooks of a Destination if the signature is configured in the same way in both.
#[tokio::test]
async fn signed_webhook_passes_matching_ingestor() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let sign = json!({ "standardWebhooks": { "secretRef": { "name": "shared" } } });
    let secret = json!({
        "metadata": { "name": "shared" },
        "stringData": { "key": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" },
    });
    common::create::<Secret>(&dev.client().await, "demo", secret).await;
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "other" },
        "spec": {
            "source": { "webhook": { "auth": [sign] } },
            "normalize": {
                "category": { "value": "operations" }, "severity": { "value": "info" },
                "eventType": { "expression": "'came_' + body.data.metadata.name" },
            },
        },
    });
    common::create::<Ingestor>(&dev.client().await, "demo", ingestor).await;
    let url = format!("{}/hooks/demo/other", dev.ready.gateway);
    let webhook = json!({ "url": url, "sign": sign });
    create(
        &dev,
        "away",
        json!({ "webhook": webhook, "minSeverity": "high" }),
    )
    .await;
    observe(&dev, "first", "high").await;
    status(&dev, "away", |status, _| status.sent == 1).await;
    found("it has come", async || {
        let mut all = dev.observed().await.into_iter();
        all.find(|one| one.spec.event_type == "came_first")
    })
    .await;
}

#[tokio::test]
async fn pagerduty_gets_singles_and_batches_are_lists() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let (pager, list) = (Receiver::new().await, Receiver::new().await);
    let secret = json!({ "metadata": { "name": "pager" }, "stringData": { "key": "R0" } });
    common::create::<Secret>(&dev.client().await, "demo", secret).await;
    let pager_duty = json!({
        "secretRef": { "name": "pager" }, "url": pager.url,
        "resolveIf": "event.severity == 'info'",
    });
    create(
        &dev,
        "pager",
        json!({ "pagerDuty": pager_duty, "minSeverity": "critical" }),
    )
    .await;
    status(&dev, "pager", |_, ready| ready.contains("isn't PagerDuty")).await;
    list_receiver(&dev, &pager.url).await;
    create(
        &dev,
        "list",
        json!({ "webhook": { "url": list.url, "batch": 100 } }),
    )
    .await;
    for (name, severity) in [("down", "critical"), ("odd", "medium"), ("up", "info")] {
        observe(&dev, name, severity).await;
    }
    status(&dev, "pager", |status, _| status.sent == 2).await;
    status(&dev, "list", |status, _| status.sent == 3).await;
    let events = pager.requests.accepted.lock().unwrap().clone();
    let actions = events.iter().map(|(_, event)| &event["event_action"]);
    assert!(actions.eq(["trigger", "resolve"]));
    assert_eq!(events[0].1["dedup_key"], events[1].1["dedup_key"]);
    assert_eq!(events[0].1["routing_key"], "R0");
    let lists = list.requests.accepted.lock().unwrap().clone();
    let events = lists.iter().flat_map(|(_, list)| list.as_array().unwrap());
    let names = events.map(|event| &event["subject"]);
    assert!(names.eq(["down", "odd", "up"]));
}

#[tokio::test]
async fn all_namespaces_sends_those_of_others() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new().await;
    let spec = json!({ "webhook": { "url": receiver.url }, "allNamespaces": true });
    create(&dev, "all", spec).await;
    create(&dev, "own", json!({ "webhook": { "url": receiver.url } })).await;
    status(&dev, "own", |_, ready| ready.starts_with("True")).await;
    common::namespace(&dev.client().await, "other").await;
    observe_in(&dev, "other", "theirs", "info", "").await;
    status(&dev, "all", |status, _| status.sent == 1).await;
    observe(&dev, "ours", "info").await;
    status(&dev, "all", |status, _| status.sent == 2).await;
    status(&dev, "own", |status, _| status.sent == 1).await;
    assert_eq!(receiver.names().len(), 3);
}

#[tokio::test]
async fn event_loop_ends_after_few_hops() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "round" },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "normalize": {
                "category": { "value": "operations" }, "severity": { "value": "info" },
                "eventType": { "value": "round" },
            },
        },
    });
    common::create::<Ingestor>(&dev.client().await, "demo", ingestor).await;
    let url = format!("{}/hooks/demo/round", dev.ready.gateway);
    create(&dev, "back", json!({ "webhook": { "url": url } })).await;
    observe(&dev, "first", "info").await;
    let back = status(&dev, "back", |status, _| status.refused.is_some()).await;
    assert!(back.refused.unwrap().answer.contains("3 Destinations"));
    assert_eq!(back.sent, 3);
}

#[tokio::test]
async fn custom_body_goes_to_secret_url() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let receiver = Receiver::new().await;
    let secret = json!({ "metadata": { "name": "hook" }, "stringData": { "url": receiver.url } });
    common::create::<Secret>(&dev.client().await, "demo", secret).await;
    let body = "{'text': event.details.text, 'ok': event.severity != 'high'}";
    let webhook = json!({ "secretRef": { "name": "hook" }, "body": body });
    create(&dev, "hook", json!({ "webhook": webhook })).await;
    observe(&dev, "first", "high").await;
    let hook = status(&dev, "hook", |status, _| status.sent == 1).await;
    assert_eq!(hook.to.as_deref(), receiver.url.split('/').nth(2));
    let (headers, body) = receiver.requests.accepted.lock().unwrap()[0].clone();
    assert_eq!(body, json!({ "text": "<!channel>", "ok": false }));
    assert_eq!(headers["content-type"], "application/json");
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
    let client = dev.client().await;
    let mut receivers = Vec::new();
    for kind in ["webhook", "slack", "teams", "pagerDuty"] {
        let receiver = Receiver::new().await;
        let (url, name) = (&receiver.url, kind.to_lowercase());
        let secret = json!({ "metadata": { "name": name }, "stringData": { "value": url } });
        common::create::<Secret>(&client, "demo", secret).await;
        let mut to = json!({ "secretRef": { "name": name } });
        if kind == "pagerDuty" {
            list_receiver(&dev, url).await;
            to["url"] = json!(url);
        }
        create(&dev, &name, json!({ kind: to, "every": "1s" })).await;
        receivers.push(receiver);
    }
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "alerts" },
        "spec": {
            "source": { "webhook": { "auth": [{ "none": {} }] } },
            "normalize": {
                "category": { "value": "performance" }, "severity": { "value": "critical" },
                "eventType": { "value": "disk_full" }, "ended": { "expression": "body.ended" },
                "details": { "summary": { "value": "DiskFull" } },
            },
            "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" },
        },
    });
    common::create::<Ingestor>(&client, "demo", ingestor).await;
    let url = format!("{}/hooks/demo/alerts", dev.ready.gateway);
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
            found("the receiver hears it", async || {
                let accepted = receiver.requests.accepted.lock().unwrap().clone();
                let heard: Vec<bool> = accepted.iter().flat_map(|(_, body)| ends(body)).collect();
                assert!(heard.len() <= history.len(), "{accepted:?}");
                (heard == history).then_some(())
            })
            .await;
        }
        if core.is_none() {
            return;
        }
    }
}
