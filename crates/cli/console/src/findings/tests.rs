//! Tests the routes against an API server in memory, which answers in pages. Time is paused, so minutes take no time.

mod lists;
mod observations;
mod remediations;

use std::collections::HashSet;

use axum::{
    Extension,
    body::Body,
    http::{self, Request},
};
use parking_lot::Mutex;
use serde_json::json;
use tower::ServiceExt as _;

use super::*;
use crate::{
    caller::{Identity, Kind, Offer, Shared},
    pasted::Pasted,
};
use base::{Millis, tasks::Tasks, testing::clock::RuntimeClock};
use locate::following::GatewayAccess;
use wire::FleetNames;

const NOW: Millis = Millis(1_772_400_000_000);

/// Serves the same objects for every namespace and kind, except for Ingestors.
#[derive(Default)]
struct Cluster {
    objects: Vec<Value>,
    ingestors: Vec<Value>,
    /// People without any right.
    strangers: HashSet<&'static str>,
    /// Verbs that nobody has.
    forbidden_verbs: HashSet<&'static str>,
    /// Pages that begin at this object or later get a broken connection.
    breaks_at: Option<usize>,
    /// Time that each page takes.
    delay: Duration,
    /// Number of lists that were begun.
    lists: usize,
    patches: Vec<Value>,
    /// Takes the first object's place between a read and a patch.
    rival: Option<Value>,
}

fn status(code: u16) -> (u16, Value) {
    let details = json!({ "kind": "objects" });
    let status =
        json!({ "status": "Failure", "code": code, "message": "refused", "details": details });
    (code, status)
}

impl Cluster {
    fn respond(&mut self, person: &str, uri: &http::Uri, body: Value) -> Option<(u16, Value)> {
        let is_stranger = self.strangers.contains(person);
        let name = uri.path().rsplit('/').next().unwrap();
        Some(match (name, uri.query()) {
            ("selfsubjectaccessreviews", _) => {
                let verb = body["spec"]["resourceAttributes"]["verb"].as_str().unwrap();
                let allowed = !is_stranger && !self.forbidden_verbs.contains(verb);
                (201, json!({ "status": { "allowed": allowed } }))
            }
            ("selfsubjectreviews", _) => {
                let user = json!({ "username": person });
                (201, json!({ "status": { "userInfo": user } }))
            }
            _ if is_stranger => status(403),
            ("ingestors", _) => (200, json!({ "metadata": {}, "items": self.ingestors })),
            (_, Some(query)) => (200, self.page(query)?),
            (_, None) if !body.is_null() => self.patch(body),
            (_, None) => {
                let mut objects = self.objects.iter();
                let object = objects.find(|it| it["metadata"]["name"] == name);
                object.map_or(status(404), |it| (200, it.clone()))
            }
        })
    }

    fn page(&mut self, query: &str) -> Option<Value> {
        let (limit, start) = query.split_once("&continue=%2B").unwrap_or((query, "0"));
        let limit: usize = limit.trim_start_matches("limit=").parse().unwrap();
        let start: usize = start.parse().unwrap();
        if self.breaks_at.is_some_and(|at| start >= at) {
            return None;
        }
        self.lists += usize::from(start == 0 && limit > 1);
        let end = self.objects.len().min(start + limit);
        let metadata = match self.objects.len() - end {
            0 => json!({ "continue": "" }),
            remaining => json!({ "continue": format!("+{end}"), "remainingItemCount": remaining }),
        };
        Some(json!({ "metadata": metadata, "items": self.objects[start..end] }))
    }

    fn patch(&mut self, patch: Value) -> (u16, Value) {
        if let Some(rival) = self.rival.take() {
            self.objects[0] = rival;
        }
        let version = &self.objects[0]["metadata"]["resourceVersion"];
        let named = patch["metadata"].get("resourceVersion");
        if named.is_some_and(|it| it != version) {
            return status(409);
        }
        self.patches.push(patch);
        (
            200,
            json!({ "metadata": { "generation": 2, "resourceVersion": version } }),
        )
    }
}

struct World {
    cluster: Arc<Mutex<Cluster>>,
    shared: Arc<Shared>,
}

fn fleet() -> FleetNames {
    FleetNames {
        namespace: "zen-system".into(),
        release: "zen-fabric".into(),
        owned: false,
    }
}

impl World {
    fn of(objects: Vec<Value>) -> Self {
        let clock = Arc::new(RuntimeClock::at(NOW));
        let cluster = Cluster {
            objects,
            ..Cluster::default()
        };
        Self {
            cluster: Arc::new(Mutex::new(cluster)),
            shared: Arc::new(Shared::new(clock, Tasks::new(), fleet())),
        }
    }

    fn person(&self, name: &'static str) -> Person {
        self.person_of_kind(name, Kind::Hosted)
    }

    fn person_of_kind(&self, name: &'static str, kind: Kind) -> Person {
        let cluster = Arc::clone(&self.cluster);
        let service = tower::service_fn(move |request: Request<kube::client::Body>| {
            let cluster = Arc::clone(&cluster);
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect_bytes().await.unwrap();
                let delay = cluster.lock().delay;
                if head.uri.query().is_some() {
                    tokio::time::sleep(delay).await;
                }
                let body = serde_json::from_slice(&body).unwrap_or_default();
                let answer = cluster.lock().respond(name, &head.uri, body);
                let broken = "peer closed connection: https://docs.rs/rustls/latest";
                let (status, answer) = answer.ok_or_else(|| std::io::Error::other(broken))?;
                let body = kube::client::Body::from(answer.to_string().into_bytes());
                Ok::<_, std::io::Error>(
                    http::Response::builder().status(status).body(body).unwrap(),
                )
            }
        });
        let api = kube::Client::new(service, "default");
        let identity = Identity {
            name: name.to_owned(),
            key: name.to_owned(),
            kind,
            api: api.clone(),
            cluster: None,
            namespaces: Offer::Named(vec!["shop".to_owned(), "cart".to_owned()]),
            gateways: GatewayAccess::TeamsPorts {
                api,
                fleet: fleet(),
            },
            pasted: Pasted {
                zen_fabric: "/bin/zf --context=eu".to_owned(),
                kubectl: "kubectl --context=eu".to_owned(),
                ..Pasted::default()
            },
        };
        Person(Arc::new(Caller::new(identity, &self.shared)))
    }
}

struct Person(Arc<Caller>);

impl Person {
    /// Sends a GET, or with a `body` a POST. `path` begins with the namespace.
    async fn send(&self, path: &str, body: Option<Value>) -> (u16, Value) {
        let request = Request::builder()
            .method(if body.is_some() { "POST" } else { "GET" })
            .uri(format!("/api/namespaces/{path}"))
            .header("content-type", "application/json")
            .body(Body::from(body.unwrap_or_default().to_string()));
        let router = routes().layer(Extension(Arc::clone(&self.0)));
        let (head, body) = router.oneshot(request.unwrap()).await.unwrap().into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        (head.status.as_u16(), serde_json::from_slice(&body).unwrap())
    }

    async fn get(&self, path: &str) -> Value {
        let (status, answer) = self.send(&format!("shop/{path}"), None).await;
        assert_eq!(status, 200, "{path}: {answer}");
        answer
    }

    async fn search(&self, kind: &str, filter: Value) -> Value {
        let (status, answer) = self
            .send(&format!("shop/search/{kind}"), Some(filter))
            .await;
        assert_eq!(status, 200, "{answer}");
        answer
    }
}

async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Returns one field of each row of an answer.
fn column(answer: &Value, pointer: &str) -> Vec<Value> {
    let rows = answer["found"]["page"]["rows"].as_array().unwrap().iter();
    rows.map(|row| row.pointer(pointer).unwrap().clone())
        .collect()
}

/// A higher number is detected later, up to 59.
fn finding(number: usize, severity: &str, id: &str, resource: &str) -> Value {
    let (namespace, name) = resource.split_once('/').unwrap();
    let source = if id.starts_with("CVE") {
        "trivy"
    } else {
        "falco"
    };
    json!({
        "metadata": { "name": format!("o{number}") },
        "spec": {
            "source": source, "severity": severity, "eventType": "found",
            "detectedAt": format!("2026-03-01T10:00:{:02}Z", number % 60),
            "resource": { "kind": "Deployment", "namespace": namespace, "name": name },
            "details": { "id": id, "summary": "Überlauf in OpenSSL" },
        },
    })
}

fn many(count: usize) -> Vec<Value> {
    let numbered = |number| finding(number, "low", "CVE-1", &format!("team-{number}/web"));
    (0..count).map(numbered).collect()
}

#[tokio::test(start_paused = true)]
async fn only_offered_namespaces_and_valid_names_are_reached() {
    let world = World::of(many(1));
    let ada = world.person("ada");
    for route in [
        "observations",
        "observations/o0",
        "remediations",
        "remediations/o0",
        "rules",
    ] {
        let (status, _) = ada.send(&format!("bank/{route}"), None).await;
        assert!(matches!(status, 403 | 404), "{route}: {status}");
    }
    for route in [
        "observations/..%2Fx",
        "observations?text=secret",
        "remediations?text=secret",
    ] {
        let (status, _) = ada.send(&format!("shop/{route}"), None).await;
        assert_eq!(status, 400, "{route}");
    }
    assert_eq!(world.cluster.lock().lists, 0);
}

#[tokio::test(start_paused = true)]
async fn the_token_of_a_gateway_reaches_no_finding_and_decides_nothing() {
    let world = World::of(many(1));
    let name = "gateway-0".to_owned();
    let holder = world.person_of_kind("admin", Kind::Gateway { name });
    let decision = json!({ "decision": "Approve", "uid": "u", "digest": "d" });
    for (route, body) in [
        ("observations", None),
        ("observations/o0", None),
        ("remediations", None),
        ("remediations/o0", None),
        ("remediations/o0/decision", Some(decision)),
    ] {
        let (status, _) = holder.send(&format!("shop/{route}"), body).await;
        assert_eq!(status, 403, "{route}");
    }
}
