//! Starts a real API server that has the rendered chart with the hosted console, and no Pods.

use cluster::{RealCluster, User};
use http::Request;
use kube::{Client, Config};
use serde_json::{Value, json};

use super::hosted;
use crate::{
    charts::{applied, render},
    common::{self, PATIENCE, impersonation::as_person},
};

pub(super) const SHOP: &str = "/apis/zen.watcher.io/v1/namespaces/shop";

pub(super) struct World {
    server: applied::World,
    pub(super) admin: Client,
}

pub(super) fn account(name: &str) -> User {
    User::service_account("zen-system", &format!("zen-fabric-{name}"))
}

impl World {
    /// The namespaces `shop` and `bank` exist, and nobody has a role in them.
    pub(super) async fn start() -> Self {
        let options = cluster::Options {
            users: vec![account("ui"), account("check"), User::new("bob", [])],
            ..cluster::Options::default()
        };
        let cluster = RealCluster::start_with(options).await.unwrap();
        let admin = cluster.client(&User::admin()).unwrap();
        for name in ["zen-system", "shop", "bank"] {
            common::namespace(&admin, name).await;
        }
        let server = applied::World(cluster);
        let values = "--set=crds.enabled=true,remediation.enabled=true";
        server.create(&render(&[&hosted(), values, "--no-hooks"]));
        Self { server, admin }
    }

    pub(super) fn cluster(&self) -> &RealCluster {
        &self.server.0
    }

    /// Returns the configuration of the console's Pod.
    pub(super) fn pod(&self) -> Config {
        self.cluster().config(&account("ui")).unwrap()
    }

    pub(super) fn person(&self, name: &str, group: &str) -> Client {
        as_person(self.pod(), name, group)
    }

    /// Binds a `ClusterRole` to a group in a namespace. The binding has the role's name.
    pub(super) async fn bind(&self, namespace: &str, role: &str, group: &str) {
        let rbac = "rbac.authorization.k8s.io";
        let binding = json!({
            "metadata": { "name": role },
            "roleRef": { "apiGroup": rbac, "kind": "ClusterRole", "name": role },
            "subjects": [{ "apiGroup": rbac, "kind": "Group", "name": group }],
        });
        let line = format!("POST /apis/{rbac}/v1/namespaces/{namespace}/rolebindings");
        send(&self.admin, &line, &binding).await.unwrap();
    }

    pub(super) async fn create_in_shop(&self, kind: &str, name: &str, spec: Value) {
        let collection = format!("{SHOP}/{}s", kind.to_lowercase());
        self.create(&collection, &manifest(kind, name, spec)).await;
    }

    /// Creates an object, as soon as the API server serves its kind.
    pub(super) async fn create(&self, collection: &str, object: &Value) {
        let line = format!("POST {collection}");
        until_allowed(&self.admin, &line, object).await;
        send(&self.admin, &line, object).await.unwrap();
    }
}

pub(super) fn manifest(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "apiVersion": "zen.watcher.io/v1", "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// Sends a request whose `line` is a method and a path. An error is the API server's message.
async fn send(client: &Client, line: &str, body: &Value) -> Result<(), String> {
    let (method, path) = line.split_once(' ').unwrap();
    let media_type = match method {
        "PATCH" => "application/merge-patch+json",
        _ => "application/json",
    };
    let body = if body.is_null() {
        Vec::new()
    } else {
        body.to_string().into_bytes()
    };
    let request = Request::builder().method(method).uri(path);
    let request = request.header("content-type", media_type).body(body);
    match client.request_text(request.unwrap()).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) => Err(status.message),
        Err(error) => Err(error.to_string()),
    }
}

/// Repeats a read or a dry run until it gets the expected answer: the API server reads roles and policies from caches.
async fn until_answer(client: &Client, line: &str, body: &Value, refusal: Option<&str>) {
    let is_read = line.starts_with("GET ");
    let dry_run = format!("{line}{}", if is_read { "" } else { "?dryRun=All" });
    let mut last = Ok(());
    let waiting = async {
        loop {
            last = send(client, &dry_run, body).await;
            match (&last, refusal) {
                (Ok(()), None) => return,
                (Err(message), Some(part)) if message.contains(part) => return,
                _ => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
            }
        }
    };
    let waited = tokio::time::timeout(PATIENCE, waiting).await;
    assert!(waited.is_ok(), "{line} {body}: {last:?}, not {refusal:?}");
}

pub(super) async fn until_allowed(client: &Client, line: &str, body: &Value) {
    until_answer(client, line, body, None).await;
}

pub(super) async fn until_refused(client: &Client, line: &str, body: &Value, part: &str) {
    until_answer(client, line, body, Some(part)).await;
}
