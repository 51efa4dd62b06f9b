//! Holds the teams' manifests, and serves them to each gateway as an API server does.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use http::{Request, Response, Uri};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

use base::IngestorUid;

/// The team that causes the load, and the one that must not notice.
pub(super) const SHOP: &str = "shop";
pub(super) const BANK: &str = "bank";

/// The Ingestor that each team has.
pub(super) const HOOK: &str = "hook";

/// The bank's other Ingestors: one that is ordered by the customer, one without a history, and one with `reply`.
pub(super) const ORDERS: &str = "orders";
pub(super) const UNKEPT: &str = "unkept";
pub(super) const BOT: &str = "bot";

/// Those of the scenes: one for [`SERVICE`] and [`AUDIT`], one for [`ONCE`], and one for the largest bodies.
pub(super) const PAIR: &str = "pair";
pub(super) const COMMAND: &str = "command";
pub(super) const BULK: &str = "bulk";
pub(super) const LARGEST_BODY: usize = 25 << 20;

/// The bank's other Destinations. The `retryOn` of the second forbids repeats.
pub(super) const AUDIT: &str = "audit";
pub(super) const ONCE: &str = "once";

/// The bank's publisher and its Destination, and their subscribers. The second is ordered, and is pruned at times.
pub(super) const SHARED: &str = "shared";
pub(super) const STEADY: &str = "steady";
pub(super) const MOODY: &str = "moody";

/// The `when` of [`ORDERS`], which every event passes.
pub(super) const VALID_WHEN: &str = "headers['content-type'] == 'text/plain'";

/// The Destination that each team has, and the status for which it gives an event up.
pub(super) const SERVICE: &str = "service";
pub(super) const REJECTED: u16 = 422;

pub(super) const API_KEY: &str = "0123456789abcdef0123456789abcdef";
const API_KEY_BASE64: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

/// Resource, namespace and name.
type Key = (String, String, String);

#[derive(Default)]
pub(super) struct Cluster {
    pub(super) number: u32,
    objects: Mutex<BTreeMap<Key, Value>>,
    /// The lines of all watches. Their number is the `resourceVersion`.
    changes: watch::Sender<Vec<(Key, String)>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Access {
    #[default]
    Works,
    WatchesLag,
    Down,
}

/// One gateway's way to the API server.
#[derive(Default)]
pub(super) struct ApiLink {
    pub(super) access: watch::Sender<Access>,
    pub(super) lists: AtomicUsize,
}

fn key(resource: &str, namespace: &str, name: &str) -> Key {
    (resource.into(), namespace.into(), name.into())
}

impl Cluster {
    /// Clusters with different numbers have the same names, and no UID in common.
    pub(super) fn with_teams(number: u32) -> Arc<Self> {
        let cluster = Arc::new(Self {
            number,
            ..Self::default()
        });
        for name in ["kube-system", SHOP, BANK] {
            let metadata = json!({ "annotations": { "zen.io/reply-from": "service.test" } });
            let namespace =
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": metadata });
            cluster.create(key("namespaces", "", name), namespace);
        }
        for team in [SHOP, BANK] {
            let secret =
                json!({ "apiVersion": "v1", "kind": "Secret", "data": { "key": API_KEY_BASE64 } });
            cluster.create(key("secrets", team, "key"), secret);
            let url = format!("https://service.test/{team}");
            let spec = json!({ "http": { "url": url, "giveUpOn": [REJECTED] } });
            let destination =
                json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "spec": spec });
            cluster.create(key("destinations", team, SERVICE), destination);
            cluster.create_ingestor(team, HOOK);
        }
        for (name, retry_on) in [(AUDIT, "AnyFailure"), (ONCE, "ConnectFailure")] {
            let url = format!("https://{name}.test/{BANK}");
            let spec = json!({ "http": { "url": url, "retryOn": retry_on } });
            let destination =
                json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "spec": spec });
            cluster.create(key("destinations", BANK, name), destination);
        }
        cluster.create_ingestor(BANK, ORDERS);
        cluster.create_ingestor(BANK, UNKEPT);
        cluster
    }

    pub(super) fn create_ingestor(&self, namespace: &str, name: &str) {
        let auth = json!({ "apiKey": { "header": "X-Api-Key", "secretRef": { "name": "key", "key": "key" } } });
        let mut webhook = json!({ "auth": [auth], "maxBodyBytes": 8 << 20 });
        let mut entry = json!({ "name": SERVICE });
        if name == SHARED {
            entry["name"] = SHARED.into();
        } else if [ORDERS, MOODY].contains(&name) {
            entry["ordered"] = true.into();
            entry["key"] = "headers['customer']".into();
            entry["when"] = VALID_WHEN.into();
        } else if name == COMMAND {
            entry["name"] = ONCE.into();
        } else if name == BULK {
            webhook["maxBodyBytes"] = LARGEST_BODY.into();
        } else if name == BOT {
            webhook["response"] = json!({ "after": SERVICE, "timeout": "1s" });
            webhook["reply"] =
                json!({ "fallback": { "contentType": "text/plain", "body": "later" } });
        }
        let output =
            json!({ "destinations": [entry], "keepFor": (name != UNKEPT).then_some("1h") });
        let source = if [STEADY, MOODY].contains(&name) {
            json!({ "subscription": { "namespace": BANK, "destination": SHARED } })
        } else {
            json!({ "webhook": webhook })
        };
        let spec = json!({ "source": source, "output": output });
        let ingestor =
            json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "spec": spec });
        self.create(key("ingestors", namespace, name), ingestor);
    }

    /// No core writes statuses here, so the Destination's names both subscribers for good.
    pub(super) fn share(&self, subscribers: &[&str]) {
        let names: Vec<_> = [STEADY, MOODY].map(|it| format!("{BANK}/{it}")).into();
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "spec": { "subscribers": { "namespaces": [BANK] } }, "status": { "subscribers": names },
        });
        self.create(key("destinations", BANK, SHARED), destination);
        for name in subscribers.iter().chain(&[SHARED]) {
            self.create_ingestor(BANK, name);
        }
    }

    pub(super) fn has_ingestor(&self, name: &str) -> bool {
        self.uid("ingestors", BANK, name).is_some()
    }

    pub(super) fn admit_only(&self, namespace: &str) {
        self.change(
            key("destinations", BANK, SHARED),
            "/spec/subscribers/namespaces/0",
            namespace,
        );
    }

    pub(super) fn set_when_of_orders(&self, when: &str) {
        self.change(
            key("ingestors", BANK, ORDERS),
            "/spec/output/destinations/0/when",
            when,
        );
    }

    /// Creates an ordered Ingestor for [`SERVICE`] whose endpoint is invalid, and returns its UID.
    pub(super) fn create_refused_ingestor(&self) -> IngestorUid {
        let entry = json!({ "name": SERVICE, "ordered": true, "key": "headers['customer']" });
        let source = json!({ "webhook": { "auth": [{}] } });
        let spec = json!({ "source": source, "output": { "destinations": [entry] } });
        let ingestor =
            json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "spec": spec });
        self.create(key("ingestors", SHOP, "refused"), ingestor);
        self.uid("ingestors", SHOP, "refused").unwrap()
    }

    pub(super) fn set_destinations(&self, ingestor: &str, names: &[&str]) {
        let entries = Vec::from_iter(names.iter().map(|it| json!({ "name": it })));
        let key = key("ingestors", BANK, ingestor);
        self.change(key, "/spec/output/destinations", entries);
    }

    pub(super) fn let_drop_oldest(&self, ingestor: &str) {
        let entry = json!({ "name": SERVICE, "whenFull": "DropOldest" });
        let key = key("ingestors", BANK, ingestor);
        self.change(key, "/spec/output/destinations/0", entry);
    }

    /// Lets one of the bank's Ingestors take batches, with no rate limit to speak of.
    pub(super) fn split_batches_of(&self, ingestor: &str) {
        let key = key("ingestors", BANK, ingestor);
        let mut webhook = self.objects.lock()[&key]["spec"]["source"]["webhook"].clone();
        webhook["split"] = json!({ "at": "/events", "ignore": ["attempt"] });
        webhook["idempotency"] = json!({ "byContent": true });
        webhook["rateLimit"] = json!({ "requestsPerSecond": 100_000, "burst": 100_000 });
        self.change(key, "/spec/source/webhook", webhook);
    }

    pub(super) fn order_by_entrys_customer(&self, ingestor: &str) {
        let entry = json!({ "name": SERVICE, "ordered": true, "key": "body.events[0].customer" });
        let key = key("ingestors", BANK, ingestor);
        self.change(key, "/spec/output/destinations/0", entry);
    }

    /// Returns whether the events of one of the bank's Ingestors must run only once.
    pub(super) fn takes_commands(&self, ingestor: &str) -> bool {
        let last = if ingestor == SHARED { STEADY } else { ingestor };
        let objects = self.objects.lock();
        let object = objects.get(&key("ingestors", BANK, last));
        let destination = object.and_then(|it| it.pointer("/spec/output/destinations/0/name"));
        ingestor == BOT || destination.is_some_and(|it| it == ONCE)
    }

    fn change(&self, key: Key, field: &str, value: impl Into<Value>) {
        let mut objects = self.objects.lock();
        let object = objects.get_mut(&key).unwrap();
        *object.pointer_mut(field).unwrap() = value.into();
        let generation = &mut object["metadata"]["generation"];
        *generation = (generation.as_u64().unwrap() + 1).into();
        self.announce("MODIFIED", key, object);
    }

    pub(super) fn uid(&self, resource: &str, namespace: &str, name: &str) -> Option<IngestorUid> {
        let objects = self.objects.lock();
        let uid = &objects.get(&key(resource, namespace, name))?["metadata"]["uid"];
        Some(IngestorUid(uid.as_str()?.into()))
    }

    pub(super) fn delete_ingestor(&self, namespace: &str, name: &str) {
        let key = key("ingestors", namespace, name);
        let mut object = self.objects.lock().remove(&key).unwrap();
        self.announce("DELETED", key, &mut object);
    }

    fn create(&self, key: Key, mut object: Value) {
        let uid = format!(
            "{:08}-0000-4000-8000-{:012}",
            self.number,
            self.changes.borrow().len()
        );
        let namespace = Some(&key.1).filter(|it| !it.is_empty());
        let annotations = object["metadata"]["annotations"].take();
        object["metadata"] =
            json!({ "namespace": namespace, "name": key.2, "uid": uid, "generation": 1 });
        object["metadata"]["annotations"] = annotations;
        object["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z".into();
        self.announce("ADDED", key.clone(), &mut object);
        self.objects.lock().insert(key, object);
    }

    fn announce(&self, kind: &str, key: Key, object: &mut Value) {
        self.changes.send_modify(|lines| {
            object["metadata"]["resourceVersion"] = (lines.len() + 1).to_string().into();
            lines.push((
                key,
                format!("{}\n", json!({ "type": kind, "object": object })),
            ));
        });
    }

    pub(super) fn client(self: &Arc<Self>, link: &Arc<ApiLink>) -> Client {
        let (cluster, link) = (Arc::clone(self), Arc::clone(link));
        let service = tower::service_fn(move |request: Request<Body>| {
            let (cluster, link, uri) = (
                Arc::clone(&cluster),
                Arc::clone(&link),
                request.uri().clone(),
            );
            async move {
                tokio::time::sleep(Duration::from_millis(1)).await;
                let (status, body) = cluster.respond(&uri, &link).await;
                Response::builder()
                    .status(status)
                    .body(Body::from(body.into_bytes()))
            }
        });
        Client::new(service, "default")
    }

    async fn respond(&self, uri: &Uri, link: &ApiLink) -> (u16, String) {
        let path: Vec<_> = uri.path().split('/').skip_while(|it| *it != "v1").collect();
        let wanted = match path[1..] {
            [resource] => key(resource, "", ""),
            [resource, name] => key(resource, "", name),
            [_, namespace, resource] => key(resource, namespace, ""),
            [_, namespace, resource, name] => key(resource, namespace, name),
            _ => panic!("unexpected request for {uri}"),
        };
        let is_wanted = |it: &Key| it.0 == wanted.0 && (wanted.1.is_empty() || it.1 == wanted.1);
        if let Some(version) = watched_version(uri) {
            let news = |lines: &[(Key, String)]| -> String {
                let own = lines[version..].iter().filter(|(key, _)| is_wanted(key));
                own.map(|(_, line)| line.as_str()).collect()
            };
            drop(
                self.changes
                    .subscribe()
                    .wait_for(|it| !news(it).is_empty())
                    .await,
            );
            drop(
                link.access
                    .subscribe()
                    .wait_for(|it| *it == Access::Works)
                    .await,
            );
            return (200, news(&self.changes.borrow()));
        }
        link.lists.fetch_add(wanted.2.is_empty().into(), Relaxed);
        let failure = |code: u16, reason: &str| {
            let status = json!({
                "kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": reason,
                "details": { "kind": wanted.0 },
            });
            (code, status.to_string())
        };
        if *link.access.borrow() == Access::Down {
            return failure(503, "ServiceUnavailable");
        }
        let (objects, version) = (self.objects.lock(), self.changes.borrow().len());
        if !wanted.2.is_empty() {
            let found = objects.get(&wanted).map(|it| (200, it.to_string()));
            return found.unwrap_or_else(|| failure(404, "NotFound"));
        }
        let items = objects.iter().filter(|(key, _)| is_wanted(key));
        let items: Vec<_> = items.map(|(_, object)| object).collect();
        let list =
            json!({ "metadata": { "resourceVersion": version.to_string() }, "items": items });
        (200, list.to_string())
    }
}

fn watched_version(uri: &Uri) -> Option<usize> {
    let mut pairs = uri
        .query()
        .filter(|it| it.contains("watch=true"))?
        .split('&');
    pairs.find_map(|it| it.strip_prefix("resourceVersion=")?.parse().ok())
}
