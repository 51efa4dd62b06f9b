//! Starts a real API server with this project's kinds, roles and admission policy, and cores in the test's process.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use api::crds;
use base::{Bucket, Epoch, Holder, IngestorUid, tasks::Tasks, time::SystemClock};
use cluster::{RealCluster, User};
use engine::start::{Engine, Options, Ports};
use http::{Method, Request};
use kube::Client;
use ops::ready::Readiness;
use prometheus::Registry;
use serde_json::{Value, json};

use crate::common::{self, eventually, found};

/// Manifests of this project's roles and policies for remediations, as an installation without Helm applies them.
const FILES: [&str; 3] = [
    include_str!("../../../deploy/rbac/core.yaml"),
    include_str!("../../../deploy/rbac/remediation.yaml"),
    include_str!("../../../deploy/admission/approval.yaml"),
];

pub(super) const REMEDIATIONS: &str = "zen.watcher.io/v1/zenagentremediations";
pub(super) const COLORS: &str = "v1/configmaps/colors";

pub(super) struct World {
    pub(super) cluster: RealCluster,
    admin: Client,
    /// Buckets that the tests already use. Each namespace gets its own bucket, so that its core works on no other.
    buckets: Mutex<BTreeSet<Bucket>>,
}

/// A test namespace, accessed with the rights of one user.
pub(super) struct Team {
    pub(super) name: String,
    pub(super) uid: IngestorUid,
    pub(super) client: Client,
}

/// A core that executes the remediations of one namespace until it is dropped.
pub(super) struct Core {
    tasks: Tasks,
    registry: Registry,
}

impl Core {
    pub(super) async fn until_metric_reaches(&self, series: &str, least: u64) {
        let value = || {
            let text = String::from_utf8(ops::metrics::text(&self.registry).unwrap()).unwrap();
            let value = text.lines().find_map(|it| it.strip_prefix(series))?;
            value.trim().parse::<u64>().ok()
        };
        let what = format!("{series} reaches {least}");
        eventually(&what, async || value() >= Some(least)).await;
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

pub(super) fn config_map() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "colors" }, "data": { "door": "blue" },
    })
}

/// Returns the manifest of a remediation that changes the object `colors`.
pub(super) fn remediation(name: &str, action: &Value) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation", "metadata": { "name": name },
        "spec": {
            "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": "colors" },
            "action": action,
        },
    })
}

/// Sends a request to the API server, and returns the body of the answer. An error is the API server's message.
async fn call(client: &Client, method: Method, uri: &str, body: &Value) -> Result<Value, String> {
    let kind = if method == Method::PATCH {
        "application/merge-patch+json"
    } else {
        "application/json"
    };
    let body = if body.is_null() {
        Vec::new()
    } else {
        body.to_string().into_bytes()
    };
    let request = Request::builder().method(method).uri(uri);
    let request = request.header("content-type", kind).body(body).unwrap();
    let answer = client.request(request).await;
    answer.map_err(|error| error.to_string())
}

/// Creates a Kubernetes object, in the namespace if its kind has one.
async fn create(client: &Client, namespace: &str, object: &Value) -> Result<Value, String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let version = text(&object["apiVersion"]);
    let root = if version.contains('/') { "apis" } else { "api" };
    let kind = text(&object["kind"]);
    let plural = format!("{kind}s").to_lowercase().replace("ys", "ies");
    let global = ["Namespace", "CustomResourceDefinition"].contains(&kind.as_str())
        || kind.starts_with("ClusterRole")
        || kind.starts_with("Validating");
    let own_namespace = object["metadata"]["namespace"].as_str();
    let namespace = own_namespace.unwrap_or(namespace);
    let scope = if global {
        String::new()
    } else {
        format!("/namespaces/{namespace}")
    };
    let uri = format!("/{root}/{version}{scope}/{plural}");
    call(client, Method::POST, &uri, object).await
}

pub(super) fn subject(kind: &str, name: &str) -> Value {
    json!({ "kind": kind, "name": name, "apiGroup": "rbac.authorization.k8s.io" })
}

/// Returns a `ClusterRole` and its binding.
pub(super) fn role(
    name: &str,
    group: &str,
    resources: &[&str],
    verbs: &[&str],
    subject: &Value,
) -> [Value; 2] {
    let rbac = "rbac.authorization.k8s.io";
    let role = json!({
        "apiVersion": format!("{rbac}/v1"), "kind": "ClusterRole", "metadata": { "name": name },
        "rules": [{ "apiGroups": [group], "resources": resources, "verbs": verbs }],
    });
    let binding = json!({
        "apiVersion": format!("{rbac}/v1"), "kind": "ClusterRoleBinding", "metadata": { "name": name },
        "roleRef": { "apiGroup": rbac, "kind": "ClusterRole", "name": name },
        "subjects": [subject],
    });
    [role, binding]
}

impl World {
    /// Starts a test cluster with this project's roles and policies, and waits until the admission policy for
    /// approvals is in force. Remediations that are older than the policy are refused.
    pub(super) async fn new() -> Self {
        let users = ["writer", "boss"].map(|name| User::new(name, []));
        let options = cluster::Options {
            users: users.into(),
            ..cluster::Options::default()
        };
        let cluster = RealCluster::start_with(options).await.unwrap();
        let admin = cluster.client(&User::admin()).unwrap();
        common::namespace(&admin, "zen-system").await;
        let mut objects: Vec<Value> = crds().iter().map(|crd| json!(crd)).collect();
        for file in FILES {
            objects.extend(serde_saphyr::from_multiple::<Value>(file).unwrap());
        }
        let zen = "zen.watcher.io";
        for (name, verbs) in [
            ("writer", &["get", "create", "patch"][..]),
            ("boss", &["get", "patch", "approve"]),
        ] {
            let kinds = ["zenagentremediations", "remediationrules"];
            objects.extend(role(name, zen, &kinds, verbs, &subject("User", name)));
        }
        // Of every namespace, zen-remediator among them.
        let all = subject("Group", "system:serviceaccounts");
        let verbs = ["get", "patch", "delete"];
        objects.extend(role("maps", "", &["configmaps", "pods"], &verbs, &all));
        objects.extend(role("jobs", "batch", &["jobs"], &verbs, &all));
        objects.extend(role("apps", "apps", &["deployments"], &verbs, &all));
        for object in &objects {
            create(&admin, "zen-system", object).await.unwrap();
        }
        // Cores refuse a remediation that was created within 10 s after the admission policy. That is a rule about
        // timestamps, so a slow machine needs no longer.
        tokio::time::sleep(Duration::from_secs(11)).await;
        Self {
            cluster,
            admin,
            buckets: Mutex::default(),
        }
    }

    pub(super) async fn namespace(&self, name: &str) -> Team {
        let mut name = name.to_owned();
        let uid = loop {
            let namespace = common::namespace(&self.admin, &name).await;
            let uid = IngestorUid(namespace.metadata.uid.unwrap().into());
            if self.buckets.lock().unwrap().insert(Bucket::of(&uid)) {
                break uid;
            }
            name.push_str("-again");
        };
        let client = self.admin.clone();
        Team { name, uid, client }
    }

    /// Returns a test namespace, accessed with the rights of another user.
    pub(super) fn as_user(&self, team: &Team, user: &str) -> Team {
        Team {
            name: team.name.clone(),
            uid: team.uid.clone(),
            client: self.cluster.client(&User::new(user, [])).unwrap(),
        }
    }

    /// Writes the status of a rule's previous owner. That has handled the Observation with this metadata, and was about
    /// to list because its watch had expired.
    pub(super) async fn expire_watch_after(&self, team: &Team, rule: &str, metadata: &Value) {
        let previous_owner = Team {
            client: self.cluster.client(&User::core()).unwrap(),
            ..self.as_user(team, "writer")
        };
        let status = json!({ "status": {
            "handledUntil": metadata["creationTimestamp"],
            "source": { "of": "rule", "version": metadata["resourceVersion"], "list": {} },
        } });
        let path = format!("zen.watcher.io/v1/remediationrules/{rule}/status");
        previous_owner.patch(&path, &status).await.unwrap();
    }

    /// Starts a core that executes the remediations of this namespace.
    pub(super) fn core(&self, team: &Team) -> Core {
        let client = self.cluster.client(&User::core()).unwrap();
        Self::core_with(client, team)
    }

    /// Starts a core that uses this Kubernetes client, and executes the remediations of a namespace. It takes over
    /// the namespace's bucket from the core that was started before.
    pub(super) fn core_with(client: Client, team: &Team) -> Core {
        static EPOCH: AtomicU64 = AtomicU64::new(1);
        let epoch = EPOCH.fetch_add(1, Ordering::SeqCst);
        let (tasks, registry) = (Tasks::new(), Registry::new());
        let clock = Arc::new(SystemClock);
        let engine = Engine::start(
            Options::new("pod-uid".to_owned(), epoch),
            Ports { client, clock },
            &registry,
            &Readiness::new(),
            &tasks,
        );
        let engine = engine.unwrap();
        engine.gate(true);
        engine.set_holder(Some(Holder(format!("core-{epoch}#1").into())));
        engine.own(&[(Bucket::of(&team.uid), Epoch(epoch))]);
        Core { tasks, registry }
    }
}

impl Team {
    pub(super) async fn try_create(&self, object: &Value) -> Result<Value, String> {
        create(&self.client, &self.name, object).await
    }

    pub(super) async fn create(&self, object: &Value) -> Value {
        self.try_create(object).await.unwrap()
    }

    /// Returns the API path of objects in this namespace. `path` is like `batch/v1/jobs/NAME`.
    fn uri(&self, path: &str) -> String {
        let (group, rest) = path.split_once("v1/").unwrap();
        let root = if group.is_empty() { "api" } else { "apis" };
        format!("/{root}/{group}v1/namespaces/{}/{rest}", self.name)
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        let answer = call(&self.client, Method::GET, &self.uri(path), &Value::Null).await;
        answer.unwrap()
    }

    pub(super) async fn patch(&self, path: &str, patch: &Value) -> Result<Value, String> {
        call(&self.client, Method::PATCH, &self.uri(path), patch).await
    }

    /// Returns the data of the `ConfigMap` that the remediations change.
    pub(super) async fn colors(&self) -> Value {
        self.get(COLORS).await["data"].take()
    }

    /// Waits until an Observation of this event type exists, and returns it.
    pub(super) async fn until_observation(&self, event_type: &str) -> Value {
        let path =
            format!("zen.watcher.io/v1/observations?fieldSelector=spec.eventType%3D{event_type}");
        let first = async || self.get(&path).await["items"].get(0).cloned();
        found(event_type, first).await
    }

    pub(super) async fn rule_status(&self, name: &str) -> Value {
        let path = format!("zen.watcher.io/v1/remediationrules/{name}");
        self.get(&path).await["status"].take()
    }

    /// Waits until the condition `Ready` of a rule has this reason, and returns its message.
    pub(super) async fn until_rule_reason(&self, name: &str, reason: &str) -> String {
        found(reason, async || {
            let status = self.rule_status(name).await;
            let mut conditions = status["conditions"].as_array()?.iter();
            let ready = conditions.find(|it| it["type"] == "Ready" && it["reason"] == reason)?;
            Some(ready["message"].as_str().unwrap().to_owned())
        })
        .await
    }

    /// Approves, as the administrator, the plan that this `status` shows.
    pub(super) async fn approve(&self, name: &str, status: &Value) {
        self.decide(name, status, "admin", "Approve").await.unwrap();
    }

    pub(super) async fn decide(
        &self,
        name: &str,
        status: &Value,
        by: &str,
        decision: &str,
    ) -> Result<Value, String> {
        let approval = json!({ "decision": decision, "plan": status["plan"], "by": by });
        let patch = json!({ "spec": { "approval": approval } });
        self.patch(&format!("{REMEDIATIONS}/{name}"), &patch).await
    }

    /// Waits until the remediation `name` is in this phase, and returns its status.
    pub(super) async fn until_phase(&self, name: &str, phase: &str) -> Value {
        self.until_status(name, phase, |status| status["phase"] == phase)
            .await
    }

    /// Waits until the condition of the remediation `name` has this reason, and returns the remediation's status.
    pub(super) async fn until_reason(&self, name: &str, reason: &str) -> Value {
        let matches = |status: &Value| status["conditions"][0]["reason"] == reason;
        self.until_status(name, reason, matches).await
    }

    async fn until_status(
        &self,
        name: &str,
        what: &str,
        matches: impl Fn(&Value) -> bool,
    ) -> Value {
        let mut last = Value::Null;
        found(&format!("{name} is {what}"), async || {
            let status = self.get(&format!("{REMEDIATIONS}/{name}")).await["status"].take();
            if status != last {
                // Only a failing test shows its output.
                println!("{}/{name}: {status}", self.name);
                last = status.clone();
            }
            Some(status).filter(&matches)
        })
        .await
    }
}
