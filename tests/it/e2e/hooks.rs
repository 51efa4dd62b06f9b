//! Tests `register` as users see it, against mocks of GitHub and GitLab on the loopback interface.

mod gitea;

use std::{
    convert::Infallible,
    io::{Read as _, Write as _},
    net::TcpStream,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use api::{
    Destination, Ingestor, Observation,
    ingestor::HookProvider::{self, Gitea, Github, Gitlab},
};
use axum::{Router, body::Body, response::IntoResponse as _};
use base::time::SystemClock;
use bytes::Bytes;
use http::{HeaderMap, Request, Uri};
use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{Api, Client};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use verify::sign;

use super::dev::{Dev, Sender, found};
use crate::{
    common::{
        self, PATIENCE,
        api::{ApiExt as _, Namespaced, ingestor_manifest},
        assert_contains, eventually, until,
    },
    hooks::{
        provider::{Delivery, Provider, TOKEN},
        recover, register, secret,
    },
};

/// Returns the first number, or the second if `ZEN_HOOKS_FULL` asks for those of `docs/dev/hooks.md`.
fn short_or_full(short: usize, full: usize) -> usize {
    std::env::var_os("ZEN_HOOKS_FULL").map_or(short, |_| full)
}

/// An HTTP server on a free port. It ends when this is dropped.
struct Server {
    url: String,
    serving: JoinHandle<()>,
}

impl Server {
    async fn start(router: Router) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            serving: tokio::spawn(async move { axum::serve(listener, router).await.unwrap() }),
        }
    }

    /// Serves a mock whose deliveries go to the hooks' real URLs.
    async fn of_provider(kind: HookProvider) -> (Self, Provider) {
        let provider = Provider::new(kind, Arc::new(SystemClock));
        provider.state().endpoint = Box::new(deliver);
        let mock = provider.clone();
        let router = Router::new().fallback(async move |request: Request<Body>| {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, 1 << 20).await.unwrap();
            let answer = mock.state().answer(&Request::from_parts(head, body));
            answer.map(Body::from)
        });
        (Self::start(router).await, provider)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Sends a delivery with the headers of both GitHub and GitLab, and returns the status of the answer.
fn deliver(delivery: &Delivery) -> u16 {
    let Delivery {
        secret,
        guid,
        event,
        body,
        ..
    } = delivery;
    let url: Uri = delivery.url.parse().unwrap();
    let (host, target) = (url.authority().unwrap(), url.path_and_query().unwrap());
    let (signature, length) = (sign::github(secret.as_bytes(), body.as_bytes()), body.len());
    let request = format!(
        "POST {target} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-type: application/json\r\n\
         x-github-event: {event}\r\nx-github-delivery: {guid}\r\nx-hub-signature-256: {signature}\r\n\
         x-gitlab-event: {event}\r\nx-gitlab-token: {secret}\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    let mut stream = TcpStream::connect(host.as_str()).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer[9..12].parse().unwrap()
}

/// The namespace `shop`, in which each Ingestor has a Secret of its name.
struct Shop(Client);

impl Shop {
    async fn new(client: Client) -> Self {
        common::namespace(&client, "shop").await;
        Self(client)
    }

    /// Starts `dev`, which may send tokens to `hosts` alone.
    async fn in_dev(hosts: &str) -> (TempDir, Dev, Self) {
        let dir = tempfile::tempdir().unwrap();
        let dev = Dev::start_as(&dir.path().join("data"), |command| {
            command.env("ZEN_FABRIC_HOOK_INTERVAL", "500ms");
            command.args(["--replicas=1", &format!("--hook-hosts={hosts}")])
        })
        .await;
        let shop = Self::new(dev.client().await).await;
        (dir, dev, shop)
    }

    fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.0.clone(), "shop")
    }

    async fn set_secret(&self, name: &str, values: Value) {
        let fields = json!({ "stringData": values });
        self.api::<Secret>().upsert(name, fields).await;
    }

    /// Creates the Secret, and the Ingestor with this merge patch of its spec.
    async fn create(&self, name: &str, token: &str, register: Value, patch: Value) {
        let values = json!({ "hook-token": token, "hook-secret": secret(0), "other": "not for the provider" });
        self.set_secret(name, values).await;
        let scheme = register.get("gitlab").map_or("github", |_| "gitlabToken");
        let auth = json!([{ scheme: { "secretRef": { "name": name } } }]);
        let source = json!({ "source": { "webhook": { "auth": auth, "register": register } } });
        let mut manifest = ingestor_manifest("shop", name, source);
        json_patch::merge(&mut manifest["spec"], &patch);
        self.api::<Ingestor>().create_from(manifest).await;
    }

    async fn change_webhook(&self, name: &str, webhook: Value) {
        let patch = json!({ "spec": { "source": { "webhook": webhook } } });
        self.api::<Ingestor>().merge_patch(name, patch).await;
    }

    async fn status(&self, name: &str) -> Value {
        json!(self.api::<Ingestor>().get(name).await.unwrap().status)
    }

    /// Waits until `HookHealthy` is about the present spec, and has this reason and this part in its message.
    async fn until_hook(&self, name: &str, reason: &str, part: &str) -> Condition {
        let mut last = None;
        found(&format!("{name} says {reason}: {part}"), async || {
            let ingestor = self.api::<Ingestor>().get(name).await.unwrap();
            let mut conditions = ingestor.status?.conditions.into_iter();
            let hook = conditions.find(|it| it.type_ == "HookHealthy")?;
            if last.replace(hook.clone()).as_ref() != Some(&hook) {
                println!("{name}: {}: {}", hook.reason, hook.message);
            }
            let is_current = hook.observed_generation == ingestor.metadata.generation;
            (is_current && hook.reason == reason && hook.message.contains(part)).then_some(hook)
        })
        .await
    }

    /// Returns the specs of the Observations of a type.
    async fn observed(&self, event_type: &str) -> Vec<Value> {
        let observations = self.api::<Observation>().items().await;
        let specs = observations.into_iter().map(|it| json!(it.spec));
        specs.filter(|it| it["eventType"] == event_type).collect()
    }

    /// Waits until all of at least `count` accepted events are processed, and returns the Ingestor's counters.
    async fn until_processed(&self, name: &str, count: usize) -> Value {
        found("the events are processed", async || {
            let status = self.status(name).await;
            let accepted = status["counters"]["accepted"].as_u64()?;
            (accepted >= count as u64 && status["backlog"] == 0).then(|| status["counters"].clone())
        })
        .await
    }
}

#[tokio::test]
async fn a_hook_at_github_feeds_a_service_also_after_an_outage() {
    let (github, provider) = Server::of_provider(Github).await;
    let received = Arc::new(Mutex::new(Vec::<HeaderMap>::new()));
    let record = Arc::clone(&received);
    let service = Router::new().fallback(async move |it| record.lock().unwrap().push(it));
    let service = Server::start(service).await;
    let (_dir, dev, shop) = Shop::in_dev(&github.url).await;
    let leaking = json!({ "apiKey": { "header": "x-key", "secretRef": { "name": "hook", "key": "hook-token" } } });
    for (name, sign) in [("billing", Value::Null), ("leak", leaking)] {
        let spec = json!({ "spec": { "http": { "url": service.url, "sign": sign } } });
        shop.api::<Destination>().upsert(name, spec).await;
    }
    let destinations = json!([{ "name": "billing" }, { "name": "leak" }]);
    let forwarding = json!({ "normalize": null, "output": { "destinations": destinations } });
    let register = register(Github, &github.url, &["push"]);
    shop.create("hook", TOKEN, register, forwarding).await;
    shop.until_hook("hook", "AsExpected", "hook 101 of").await;

    // The first is stored, but GitHub misses the answer. The second never arrives.
    provider.state().endpoint = Box::new(|it| {
        deliver(it);
        0
    });
    provider.state().push("stored");
    provider.state().endpoint = Box::new(|_| 0);
    provider.state().push("missed");
    provider.state().endpoint = Box::new(deliver);
    let count = || received.lock().unwrap().len();
    until("the missed event is forwarded", || count() == 2).await;

    provider.state().changes_bytes = true;
    provider.state().endpoint = Box::new(|it| {
        deliver(it);
        0
    });
    provider.state().push("rewritten");
    provider.state().endpoint = Box::new(deliver);
    until("other bytes are another event", || count() == 4).await;
    let received = received.lock().unwrap().clone();
    let ids = received.iter().map(|headers| headers["webhook-id"].clone());
    assert_eq!(ids.collect::<std::collections::HashSet<_>>().len(), 4);
    assert!(received.iter().all(|it| it["x-github-event"] == "push"));
    assert!(received.iter().all(|it| !it.contains_key("zen-query")));

    let url = provider.state().hook().url.clone();
    let forged = Sender::new().push(&url, TOKEN, "forged", "{}").await;
    assert_eq!(forged.unwrap().status, 401);
    let status = found("the Destination is refused the token", async || {
        let status = shop.status("hook").await.to_string();
        status.contains("goes to no Destination").then_some(status)
    })
    .await;
    for shown in [status, dev.output(), format!("{received:?}")] {
        assert!(!shown.contains(TOKEN) && !shown.contains(&secret(0)));
    }
    let sent = format!("{:?}", provider.state().requests);
    assert!(sent.contains(&secret(0)) && !sent.contains("not for the provider"));

    shop.set_secret("hook", json!({ "hook-token": "wrong-token-0123" }))
        .await;
    shop.until_hook("hook", "Refused", "put a valid token")
        .await;
    let answer = Sender::new().push(&url, &secret(0), "later", "{}").await;
    assert_eq!(answer.unwrap().status, 202);
    assert_eq!(shop.observed("hook_failing").await.len(), 1);
}

/// The recovery runs on a test clock. All that its endpoint has stored is then sent to a real one.
#[tokio::test]
async fn recovered_deliveries_make_one_observation_each() {
    let failures = short_or_full(70, 7_000);
    let simulation = std::thread::spawn(move || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        runtime.block_on(recover(failures as u32, false)).0
    });
    let deliveries = simulation.join().unwrap();
    assert!(deliveries.len() >= failures + failures / 14);
    let (_dir, dev, shop) = Shop::in_dev("").await;
    let register = register(Github, "http://127.0.0.1:1", &["push"]);
    shop.create("hook", TOKEN, register, json!({})).await;
    shop.until_hook("hook", "Refused", "send no token").await;
    let (sender, url) = (Sender::new(), dev.ready.gateway.clone());
    let url = format!("{url}/hooks/shop/hook");
    for it in &deliveries {
        let answer = sender.push(&url, &it.secret, &it.guid, &it.body).await;
        assert!(answer.unwrap().status < 300);
    }
    let counters = shop.until_processed("hook", failures).await;
    println!("{} deliveries: {counters}", deliveries.len());
    assert_eq!(shop.observed("test").await.len(), failures);
}

#[tokio::test]
async fn a_disabled_hook_at_gitlab_is_enabled_by_a_test_that_is_no_event() {
    let (gitlab, provider) = Server::of_provider(Gitlab).await;
    let (_dir, dev, shop) = Shop::in_dev(&gitlab.url).await;
    let register = register(Gitlab, &gitlab.url, &["push"]);
    shop.create("hook", TOKEN, register, json!({})).await;
    shop.until_hook("hook", "AsExpected", "sends push").await;
    provider.state().endpoint = Box::new(|_| 0);
    (0..4).for_each(|_| provider.state().push("lost"));
    shop.until_hook("hook", "DeliveriesFailed", "has disabled it")
        .await;
    provider.state().endpoint = Box::new(deliver);
    until("it is enabled", || !provider.state().is_disabled(101)).await;
    provider.state().push("real");
    assert_eq!(shop.until_processed("hook", 1).await["accepted"], 1);
    assert_eq!(shop.observed("test").await.len(), 1);
    assert_eq!(shop.observed("hook_failing").await.len(), 1);
    assert!(shop.status("hook").await["registration"]["lastLoss"].is_string());
    let checked = dev.run("check", "").await;
    assert_contains(&format!("{checked:?}"), "shop/hook has missed deliveries");
}

#[tokio::test]
async fn wrong_settings_and_broken_providers_give_clear_conditions() {
    let (github, _provider) = Server::of_provider(Github).await;
    let unlisted = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let unlisted_url = format!("http://{}", unlisted.local_addr().unwrap());
    let highest_page = Arc::new(AtomicUsize::new(0));
    let pages = Arc::clone(&highest_page);
    let broken = Router::new().fallback(async move |url: Uri| match url.path().split('/').nth(1) {
        Some("html") => "<html>Sign in</html>".into_response(),
        Some("endless") => {
            let chunk = || Ok::<_, Infallible>(Bytes::from_static(&[b' '; 8_192]));
            Body::from_stream(futures::stream::repeat_with(chunk)).into_response()
        }
        _ => {
            let page = url.query().unwrap().rsplit('=').next().unwrap();
            pages.fetch_max(page.parse().unwrap(), Ordering::Relaxed);
            ([("link", "</>; rel=\"next\"")], r#"[{"id":1}]"#).into_response()
        }
    });
    let broken = Server::start(broken).await;
    let (_dir, _dev, shop) = Shop::in_dev(&format!("{},{}", github.url, broken.url)).await;
    let at = |url: &str| register(Github, url, &["push"]);
    for name in ["html", "endless", "pages"] {
        let register = at(&format!("{}/{name}", broken.url));
        shop.create(name, TOKEN, register, json!({})).await;
    }
    shop.create("unlisted", TOKEN, at(&unlisted_url), json!({}))
        .await;
    let auth =
        |key| json!({ "auth": [{ "github": { "secretRef": { "name": "key", "key": key } } }] });
    let other_key = json!({ "source": { "webhook": auth("other") } });
    shop.create("key", TOKEN, at(&github.url), other_key).await;

    for (name, reason, part) in [
        ("html", "ProviderUnavailable", "with the JSON of its API"),
        ("endless", "ProviderUnavailable", "more than 1048576 bytes"),
        ("pages", "ProviderUnavailable", "more than 10 pages"),
        ("unlisted", "Refused", "add it to their --hook-hosts"),
        ("key", "SecretUnusable", "name it in secretRef.key"),
    ] {
        assert_eq!(shop.until_hook(name, reason, part).await.status, "False");
        assert_eq!(shop.status(name).await["conditions"][1]["status"], "True");
    }
    assert_eq!(highest_page.load(Ordering::Relaxed), 10);
    unlisted.set_nonblocking(true).unwrap();
    assert!(unlisted.accept().is_err(), "it got a connection");

    shop.change_webhook("key", auth("hook-secret")).await;
    shop.until_hook("key", "AsExpected", "sends push").await;
    shop.change_webhook("html", json!({ "register": null }))
        .await;
    eventually("the hook leaves the status", async || {
        let status = shop.status("html").await.to_string();
        !status.contains("registration") && !status.contains("HookHealthy")
    })
    .await;
    let notifications = shop.observed("hook_failing").await;
    let ended = notifications.iter().filter(|it| it["ended"] == true);
    assert_eq!((notifications.len(), ended.count()), (7, 2));
}
