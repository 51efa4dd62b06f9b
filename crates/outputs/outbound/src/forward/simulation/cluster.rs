//! Holds the teams' manifests, and serves their Destinations and Namespaces as an API server does.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use http::{Request, Response, Uri};
use kube::{Client, client::Body};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::Mistake;
use api::{annotations::REPLY_FROM, decision::Identity, ingestor::Forward};

pub(super) const TEAMS: [&str; 2] = ["shop", "bank"];

/// The namespace whose events show whether the others hold anybody up.
pub(super) const BYSTANDER: &str = "bystander";

/// Names of the Destinations, which also say what their entries have.
pub(super) const ORDERED: &str = "ordered";
pub(super) const AWAITED: &str = "awaited";
pub(super) const DROPPING: &str = "dropping";

/// The Destination whose senders get replies, and whose events expire.
pub(super) const REPLYING: DestinationName = (TEAMS[0], AWAITED);
pub(super) const EXPIRE_AFTER: Duration = Duration::from_secs(10);

/// The Destinations of scenarios. Their Ingestors have no other entry.
pub(super) const APP: DestinationName = ("app", "plain");
pub(super) const ORDERED_APP: DestinationName = ("ordered-app", ORDERED);

/// Namespace and name.
pub(super) type DestinationName = (&'static str, &'static str);

/// Namespace and number.
pub(super) type IngestorName = (&'static str, usize);

#[derive(Clone, Debug, Default)]
pub(super) struct DestinationSettings {
    pub(super) uid: String,
    pub(super) generation: u64,
    pub(super) is_paused: bool,
    pub(super) rate: Option<u32>,
    /// The path of its URL.
    pub(super) url_number: u32,
    /// Replaces the `spec.http` of the histories.
    pub(super) http: Option<Value>,
}

pub(super) fn ingestor_count((namespace, name): DestinationName) -> usize {
    match (namespace, name) {
        APP | ORDERED_APP => 20,
        _ if namespace == APP.0 || namespace == ORDERED_APP.0 || name == APP.1 => 0,
        (BYSTANDER, AWAITED) => 1,
        (BYSTANDER, _) => 0,
        (_, DROPPING) => 4,
        _ => 2,
    }
}

pub(super) fn entries_of((namespace, number): IngestorName) -> Vec<Forward> {
    let entry = |name| {
        let when_full = if name == DROPPING {
            "DropOldest"
        } else {
            "Refuse"
        };
        let entry = json!({ "name": name, "key": "headers.key", "ordered": name == ORDERED, "whenFull": when_full });
        serde_json::from_value(entry).unwrap()
    };
    let names = [ORDERED, AWAITED, DROPPING, APP.1].into_iter();
    names
        .filter(|name| number < ingestor_count((namespace, name)))
        .map(entry)
        .collect()
}

#[derive(Default)]
pub(super) struct Cluster {
    pub(super) ingestors: Mutex<BTreeMap<IngestorName, Identity>>,
    pub(super) destinations: Mutex<BTreeMap<DestinationName, DestinationSettings>>,
    /// The lines of a watch of Destinations. Their number is the `resourceVersion`.
    changes: watch::Sender<Vec<String>>,
}

fn manifest(
    (namespace, name): DestinationName,
    settings: &DestinationSettings,
    version: usize,
) -> Value {
    let expires = (namespace, name) == REPLYING && !Mistake::QueueIgnoresExpiry.is_planted();
    let mut manifest = json!({
        "apiVersion": "zen.watcher.io/v1",
        "kind": "Destination",
        "metadata": {
            "namespace": namespace, "name": name, "uid": settings.uid,
            "generation": settings.generation, "resourceVersion": version.to_string(),
        },
        "spec": {
            "enabled": !settings.is_paused,
            "http": {
                "url": format!("https://service.test/{}", settings.url_number),
                "concurrency": 8, "timeout": "5s",
                "giveUpAfter": "20s", "giveUpOn": [422],
                "expireAfter": expires.then(|| format!("{EXPIRE_AFTER:?}")),
                "rateLimit": settings.rate.map(|rate| json!({ "rate": rate })),
            },
        },
    });
    if let Some(http) = &settings.http {
        manifest["spec"]["http"] = http.clone();
    }
    manifest
}

impl Cluster {
    pub(super) fn create_ingestor(&self, name @ (namespace, number): IngestorName, uid: String) {
        let suffix = if Mistake::SuccessorHasItsOwnOrder.is_planted() {
            &uid
        } else {
            ""
        };
        let identity = Identity {
            name: format!("hook-{number}{suffix}"),
            namespace: namespace.to_owned(),
            namespace_uid: namespace.to_owned(),
            uid,
        };
        self.ingestors.lock().insert(name, identity);
    }

    pub(super) fn put_destination(&self, name: DestinationName, mut settings: DestinationSettings) {
        settings.generation += 1;
        self.announce("MODIFIED", name, &settings);
        self.destinations.lock().insert(name, settings);
    }

    pub(super) fn delete_destination(&self, name: DestinationName) -> DestinationSettings {
        let settings = self.destinations.lock().remove(&name).unwrap();
        self.announce("DELETED", name, &settings);
        settings
    }

    fn announce(&self, kind: &str, name: DestinationName, settings: &DestinationSettings) {
        self.changes.send_modify(|lines| {
            let object = manifest(name, settings, lines.len() + 1);
            lines.push(format!("{}\n", json!({ "type": kind, "object": object })));
        });
    }

    pub(super) fn client(self: &Arc<Self>) -> Client {
        let cluster = Arc::clone(self);
        let service = tower::service_fn(move |request: Request<Body>| {
            let (cluster, uri) = (Arc::clone(&cluster), request.uri().clone());
            async move {
                tokio::time::sleep(Duration::from_millis(1)).await;
                let (status, body) = match watched_version(&uri) {
                    Some(version) => (200, cluster.changes_after(version).await),
                    None => cluster.get(uri.path()),
                };
                Response::builder()
                    .status(status)
                    .body(Body::from(body.into_bytes()))
            }
        });
        Client::new(service, "default")
    }

    async fn changes_after(&self, version: usize) -> String {
        let mut changes = self.changes.subscribe();
        changes
            .wait_for(|lines| lines.len() > version)
            .await
            .unwrap()[version..]
            .concat()
    }

    fn get(&self, path: &str) -> (u16, String) {
        let (destinations, version) = (self.destinations.lock(), self.changes.borrow().len());
        let to_manifest =
            |(name, settings): (&DestinationName, _)| manifest(*name, settings, version);
        let found = match path.split('/').collect::<Vec<_>>()[..] {
            [.., "namespaces", name] => {
                let annotations = json!({ REPLY_FROM: "service.test:443" });
                Some(
                    json!({ "metadata": { "name": name, "uid": name, "annotations": annotations } }),
                )
            }
            [.., namespace, "destinations", name] => destinations
                .iter()
                .find(|(it, _)| **it == (namespace, name))
                .map(to_manifest),
            [.., "destinations"] => {
                let items: Vec<_> = destinations.iter().map(to_manifest).collect();
                Some(
                    json!({ "metadata": { "resourceVersion": version.to_string() }, "items": items }),
                )
            }
            _ => panic!("unexpected request for {path}"),
        };
        let absent = json!({
            "kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound", "message": "not found",
            "details": { "kind": "destinations" },
        });
        found.map_or((404, absent.to_string()), |it| (200, it.to_string()))
    }
}

fn watched_version(uri: &Uri) -> Option<usize> {
    let query = uri.query().filter(|it| it.contains("watch=true"))?;
    query
        .split('&')
        .find_map(|it| it.strip_prefix("resourceVersion=")?.parse().ok())
}
