//! Tests a webhook's whole way on a real API server, where gateway and core each run under their own shipped role.
//! A signed webhook becomes an Observation. If the gateway may not read a namespace's Secrets, the Ingestor's
//! status says so.

use std::{process::Command, sync::Arc, time::Duration};

use base::{
    tasks::Tasks,
    time::{Clock, SystemClock},
};
use bytes::Bytes;
use cluster::{RealCluster, Tool, User, find_tool};
use engine::start::{self, Engine, Ports};
use gateway::{Gateway, Surroundings};
use http::{Request, StatusCode};
use http_body_util::Full;
use hyper_util::{client::legacy::Client as Http, rt::TokioExecutor};
use journal::{
    port::Log as _,
    wal::{self, Wal},
};
use ops::{kube::client, metrics, ready::Readiness};
use reports::Local;
use serde_json::json;
use tempfile::TempDir;
use verify::sign;

use crate::{
    bench::{Bench, PATIENCE, name_of, names},
    identities::{bench_of, grant_secrets, install_with_roles},
};

const BODY: &str = r#"{"repository":{"full_name":"org/repo"}}"#;

/// A gateway and a core in one process, each with its own service account, on a real API server.
pub(crate) struct Fabric {
    gateway: gateway::Handle,
    engine: start::Handle,
    journal: Arc<Wal>,
    tasks: Tasks,
    _folder: TempDir,
}

impl Fabric {
    pub(crate) async fn start(cluster: &RealCluster) -> Self {
        Self::start_with(cluster, gateway::Options::loopback()).await
    }

    async fn start_with(cluster: &RealCluster, options: gateway::Options) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let opened = Wal::open(folder.path(), wal::Options::default(), Arc::clone(&clock));
        let journal = opened.unwrap();
        let (registry, readiness, tasks) =
            (metrics::registry().unwrap(), Readiness::new(), Tasks::new());
        let with = Surroundings {
            client: cluster.client(&User::gateway()).unwrap(),
            journal: Arc::<Wal>::clone(&journal),
            clock: Arc::clone(&clock),
            registry: &registry,
            readiness: &readiness,
            tasks: &tasks,
        };
        let gateway = Gateway::start(options, with);
        let gateway = gateway.await.unwrap();
        let client = client::from_config(cluster.config(&User::core()).unwrap()).unwrap();
        let options = start::Options::new("core".to_owned(), 7);
        let ports = Ports { client, clock };
        let engine = Engine::start(options, ports, &registry, &readiness, &tasks).unwrap();
        let log = Local::new(Arc::<Wal>::clone(&journal), gateway.facts());
        engine.attach(Arc::new(log));
        engine.alone("core").await;
        let waiting = async {
            while !readiness.failing_checks().is_empty() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(PATIENCE, waiting)
            .await
            .unwrap_or_else(|_| panic!("not ready: {:?}", readiness.failing_checks()));
        Self {
            gateway,
            engine,
            journal,
            tasks,
            _folder: folder,
        }
    }

    /// Sends a signed GitHub push event to the gateway, without retries.
    async fn send(&self, namespace: &str, delivery: &str) -> StatusCode {
        let request = Request::post(format!("{}/hooks/{namespace}/github", self.gateway.url()))
            .header("content-type", "application/json")
            .header("x-github-event", "push")
            .header("x-github-delivery", delivery)
            .header(
                "x-hub-signature-256",
                sign::github(b"hunter2-hunter2", BODY.as_bytes()),
            )
            .body(Full::new(Bytes::from_static(BODY.as_bytes())))
            .unwrap();
        let http = Http::builder(TokioExecutor::new()).build_http();
        http.request(request).await.unwrap().status()
    }

    pub(crate) async fn stop(self) {
        self.gateway.drain(PATIENCE).await;
        self.engine.drain(PATIENCE).await;
        self.tasks.stop(PATIENCE).await.unwrap();
        self.journal.close().await;
    }
}

/// Returns the conditions in the status of the Ingestor `github` as a text.
async fn conditions(t: &Bench) -> String {
    let found = t.get(&format!("{}/github", t.zen("ingestors"))).await.ok();
    found["status"]["conditions"].to_string()
}

/// Creates the Ingestor `github`, which takes signed webhooks.
async fn create_ingestor(t: &Bench) {
    let ingestor = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "metadata": { "name": "github" },
        "spec": {
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "hook" } } }] } },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "high" },
                "eventType": { "expression": "'github_' + headers['x-github-event']" },
                "resource": {
                    "kind": { "value": "Repository" },
                    "name": { "expression": "body.repository.full_name" },
                },
            },
        },
    });
    t.post(&t.zen("ingestors"), &ingestor).await.created();
}

async fn observations(t: &Bench) -> usize {
    names(&t.get(&t.zen("observations")).await.ok()).len()
}

/// A `ResourceQuota` limits the Observations of a namespace. Events beyond it wait until there is room.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn events_wait_for_quota() {
    let cluster = RealCluster::start().await.unwrap();
    let t = &install_with_roles(&cluster).await;
    create_ingestor(t).await;
    grant_secrets(t).await;
    let count = "count/observations.zen.watcher.io";
    let quota = json!({
        "apiVersion": "v1", "kind": "ResourceQuota", "metadata": { "name": "few" },
        "spec": { "hard": { count: "2" } },
    });
    t.post(&t.core("resourcequotas"), &quota).await.created();
    // Without a controller beside the API server, the test says what is allowed and used.
    let allow = async |hard: &str| {
        let status = json!({ "status": { "hard": { count: hard }, "used": { count: observations(t).await.to_string() } } });
        let path = format!("{}/few/status", t.core("resourcequotas"));
        t.merge(&path, &status).await.ok();
    };
    allow("2").await;
    let fabric = Fabric::start(&cluster).await;
    t.until("the first event is accepted", async || {
        fabric.send(&t.namespace, "d-0").await == StatusCode::ACCEPTED
    })
    .await;
    for delivery in ["d-1", "d-2", "d-3"] {
        let answer = fabric.send(&t.namespace, delivery).await;
        assert_eq!(answer, StatusCode::ACCEPTED);
    }
    let holds = async || conditions(t).await.contains("exceeded quota: few");
    t.until("the condition names the quota", holds).await;
    assert_eq!(observations(t).await, 2);
    allow("9").await;
    t.until("the others follow", async || observations(t).await == 4)
        .await;
    fabric.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn works_with_shipped_roles() {
    let cluster = RealCluster::start().await.unwrap();
    let t = &install_with_roles(&cluster).await;
    create_ingestor(t).await;
    let fabric = Fabric::start(&cluster).await;

    // The gateway may not read this namespace's Secrets yet, so the endpoint stays closed and says why.
    assert_eq!(
        fabric.send(&t.namespace, "d-0").await,
        StatusCode::SERVICE_UNAVAILABLE
    );
    let holds = async || conditions(t).await.contains("SecretForbidden");
    t.until("the condition names the missing right", holds)
        .await;

    grant_secrets(t).await;
    t.until("the event is accepted", async || {
        fabric.send(&t.namespace, "d-1").await == StatusCode::ACCEPTED
    })
    .await;
    let written = t
        .eventually("the Observation is there", async || {
            let path = format!("{}?labelSelector=zen.io/source", t.zen("observations"));
            let list = t.get(&path).await.ok();
            (!names(&list).is_empty()).then(|| list["items"][0].clone())
        })
        .await;
    assert_eq!(written["spec"]["eventType"], "github_push");
    assert_eq!(written["spec"]["resource"]["name"], "org/repo");
    assert!(name_of(&written).starts_with("github-"));

    t.eventually("the status counts it", async || {
        let found = t.get(&format!("{}/github", t.zen("ingestors"))).await.ok();
        let counters = &found["status"]["counters"];
        (counters["accepted"] == 1 && counters["observed"] == 1).then_some(())
    })
    .await;
    t.until("the condition is mended", async || {
        !conditions(t).await.contains("SecretForbidden")
    })
    .await;
    fabric.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver and kubectl: make test-ignored"]
async fn secrets_by_name_need_only_the_commands_in_the_status() {
    let cluster = RealCluster::start().await.unwrap();
    let t = &install_with_roles(&cluster).await;
    create_ingestor(t).await;
    let options = gateway::Options {
        secrets_by_name: true,
        ..gateway::Options::loopback()
    };
    let fabric = Fabric::start_with(&cluster, options).await;

    let commands = t
        .eventually("the status has commands", async || {
            conditions(t).await.split('`').nth(1).map(str::to_owned)
        })
        .await;
    for command in commands.split(" && ") {
        let output = Command::new(find_tool(Tool::Kubectl).unwrap())
            .args(command.strip_prefix("kubectl ").unwrap().split(' '))
            .args(["--namespace", &t.namespace])
            .env("KUBECONFIG", cluster.kubeconfig(&User::admin()))
            .output()
            .unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
    }
    t.until("the event is accepted", async || {
        fabric.send(&t.namespace, "d-0").await == StatusCode::ACCEPTED
    })
    .await;
    let as_gateway = bench_of(t, cluster.client(&User::gateway()).unwrap());
    let secrets = t.core("secrets");
    as_gateway.get(&secrets).await.forbidden("cannot list");

    let rotated = json!({ "stringData": { "key": "another-key-of-the-test" } });
    t.merge(&format!("{secrets}/hook"), &rotated).await.ok();
    t.until("the old key is refused", async || {
        fabric.send(&t.namespace, "d-1").await == StatusCode::UNAUTHORIZED
    })
    .await;
    fabric.stop().await;
}
