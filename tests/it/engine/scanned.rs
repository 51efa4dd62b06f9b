//! Simulates a scanned cluster. ConfigMaps stand for reports, and a client's wrapper serves the workloads, which the
//! embedded API lacks. The receivers of its Destinations keep only their messages.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use api::{Destination, Observation};
use base::time::Clock as _;
use engine::start::Handle;
use futures::{FutureExt as _, future::BoxFuture};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Client, client::Body};
use reports::{
    Local,
    outgoing::{Answer, NotSent, SendRequest, Sender},
    testing::{FakeFacts, serving},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{findings::scanner, rig::Rig};
use crate::common::api::{ApiExt as _, uid_of};

/// Time in which states and messages follow their evidence.
pub(super) const SETTLED_AFTER: Duration = Duration::from_secs(25);

/// By `workload/cve_N`: the severity of an open finding, or the state of an ended one.
pub(super) type States = BTreeMap<String, String>;

/// By number: a vulnerability as `severity,installed version,fixed version`.
pub(super) type Scan = BTreeMap<usize, String>;

pub(super) fn scan(numbers: impl IntoIterator<Item = usize>, text: &str) -> Scan {
    numbers.into_iter().map(|n| (n, text.to_owned())).collect()
}

pub(super) fn entry(observation: &Observation) -> Option<(String, String)> {
    let (spec, lifecycle) = (&observation.spec, observation.spec.lifecycle.as_ref()?);
    let resource = spec.resource.as_ref().and_then(|it| it.name.as_deref());
    let key = format!("{}/{}", resource.unwrap_or_default(), spec.event_type);
    let severity = json!(spec.severity).as_str().unwrap().to_owned();
    let state = lifecycle.state.clone();
    Some((key, if lifecycle.is_open() { severity } else { state }))
}

/// Returns how many findings have each severity or state.
pub(super) fn counts(states: &States) -> Value {
    let mut counts = BTreeMap::<&str, usize>::new();
    for state in states.values() {
        *counts.entry(state).or_default() += 1;
    }
    json!(counts)
}

#[derive(Debug, Default)]
struct Receivers(Mutex<Vec<(Box<str>, Observation)>>);

impl Sender for Receivers {
    fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        for body in &sending.observations {
            let message = (sending.name.clone(), serde_json::from_slice(body).unwrap());
            self.0.lock().unwrap().push(message);
        }
        let answer = Answer {
            status: 200,
            ..Answer::default()
        };
        futures::future::ok(answer).boxed()
    }
}

#[derive(Default)]
pub(super) struct Deployments {
    /// Each has the container `app`.
    pub(super) names: BTreeSet<String>,
    pub(super) are_forbidden: bool,
    /// The users that reads have impersonated.
    pub(super) readers: BTreeSet<String>,
}

fn serving_deployments(api: Client, deployments: &Arc<Mutex<Deployments>>) -> Client {
    let deployments = Arc::clone(deployments);
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let path = request.uri().path();
        let name = path.strip_prefix("/apis/apps/v1/namespaces/team/deployments/");
        let code = name.map(|name| {
            let mut all = deployments.lock().unwrap();
            let user = request.headers()["impersonate-user"].to_str().unwrap();
            all.readers.insert(user.to_owned());
            match (all.are_forbidden, all.names.contains(name)) {
                (true, _) => 403,
                (false, true) => 200,
                (false, false) => 404,
            }
        });
        let api = api.clone();
        async move {
            let body = match code {
                None => return api.send(request).await,
                Some(200) => {
                    json!({ "spec": { "template": { "spec": { "containers": [{ "name": "app" }] } } } })
                }
                Some(code) => json!({ "kind": "Status", "code": code, "message": "refused" }),
            };
            let response = http::Response::builder().status(code.unwrap());
            let body = Body::from(body.to_string().into_bytes());
            Ok(response.body(body).unwrap())
        }
    });
    Client::new(service, "default")
}

pub(super) struct Scanned {
    pub(super) rig: Rig,
    pub(super) deployments: Arc<Mutex<Deployments>>,
    engine: Option<Handle>,
    gateway: Arc<FakeFacts>,
    receivers: Arc<Receivers>,
    /// The name of each workload's report. Each scan writes another one, as after a rollout.
    reports: BTreeMap<String, String>,
    scans: usize,
}

impl Scanned {
    /// Starts an engine for the Ingestor `trivy` with this `untilAbsentFor`, and for the Destination `siem`. The
    /// reports of `ci` have no scope.
    pub(super) async fn new(period: &str) -> Self {
        let mut rig = Rig::new().await;
        let deployments = Arc::default();
        rig.client = serving_deployments(rig.client.clone(), &deployments);
        let part = |n: usize| json!({ "expression": format!("body.data[item].split(',')[{n}]") });
        let informer = json!({ "version": "v1", "resource": "configmaps", "initial": "Emit", "labelSelector": "of" });
        let mut spec = scanner();
        let scoped = json!({
            "normalize": {
                "severity": part(0),
                "detectedAt": { "expression": "body.metadata.annotations.at" },
                "resource": {
                    "kind": { "value": "Deployment" }, "namespace": { "value": "team" },
                    "name": { "expression": "body.metadata.labels.of" },
                },
                "details": { "installed": part(1), "fixed": part(2), "container": { "value": "app" } },
            },
            "dedup": {
                "fields": ["resource", "eventType"], "untilAbsentFor": period,
                "scope": "body.metadata.labels.of == 'ci' ? '' : body.metadata.labels.of",
                "updateOn": ["severity", "details.installed", "details.fixed"],
            },
        });
        json_patch::merge(&mut spec, &scoped);
        spec["source"] = json!({ "webhook": null, "informer": informer });
        spec["normalize"]["severity"]["value"] = Value::Null;
        rig.accepting("trivy", spec).await;
        let mut cluster = Self {
            rig,
            deployments,
            engine: None,
            gateway: Arc::new(FakeFacts::serving_all()),
            receivers: Arc::default(),
            reports: BTreeMap::new(),
            scans: 0,
        };
        cluster.put_destination("siem", json!({})).await;
        cluster.take_over(false).await;
        sleep(SETTLED_AFTER).await;
        cluster
    }

    /// Replaces the engine. The old one is killed, unless it `is_planned`.
    pub(super) async fn take_over(&mut self, is_planned: bool) {
        if let Some(engine) = self.engine.take() {
            if is_planned {
                engine.drain(Duration::from_secs(5)).await;
            }
            engine.stopped().cancel();
        }
        let journal = Arc::clone(&self.rig.journal);
        let source = Local::new(journal as _, Arc::clone(&self.gateway) as _);
        let source = source.sending(Arc::clone(&self.receivers) as _);
        self.engine = Some(self.rig.engine_on(Arc::new(source)).await);
    }

    /// Merges `spec` into the Ingestor, and lets the gateway serve the result.
    pub(super) async fn edit(&self, spec: Value) {
        let edited = self.rig.edit("trivy", &spec).await;
        self.rig.put_spec(&edited).await;
        let facts = serving(edited.metadata.generation.unwrap());
        self.gateway.set(&uid_of(&edited), Some(facts));
    }

    pub(super) async fn put_destination(&self, name: &str, mut spec: Value) {
        spec["webhook"] = json!({ "secretRef": { "name": "url" } });
        let destinations = self.rig.api::<Destination>();
        destinations.upsert(name, json!({ "spec": spec })).await;
    }

    pub(super) fn deploy(&self, workload: &str) {
        let names = &mut self.deployments.lock().unwrap().names;
        names.insert(workload.to_owned());
    }

    pub(super) async fn delete(&mut self, workload: &str) {
        self.deployments.lock().unwrap().names.remove(workload);
        self.expire(workload).await;
    }

    /// Deletes a workload's report, if it has one.
    pub(super) async fn expire(&mut self, workload: &str) {
        if let Some(name) = self.reports.remove(workload) {
            self.rig.api::<ConfigMap>().delete_named(&name).await;
        }
    }

    pub(super) fn has_report(&self, workload: &str) -> bool {
        self.reports.contains_key(workload)
    }

    /// Replaces a workload's report.
    pub(super) async fn report(&mut self, workload: &str, found: &Scan) {
        self.expire(workload).await;
        self.scans += 1;
        let name = format!("{workload}-{}", self.scans);
        let data = found.iter().map(|(n, text)| (format!("cve_{n}"), &**text));
        let at = controllers::conditions::to_timestamp(self.rig.clock.now()).to_string();
        let metadata = json!({ "labels": { "of": workload }, "annotations": { "at": at } });
        let report = json!({ "metadata": metadata, "data": Value::from_iter(data) });
        self.rig.api::<ConfigMap>().upsert(&name, report).await;
        self.reports.insert(workload.to_owned(), name);
    }

    pub(super) async fn findings(&self) -> Vec<Observation> {
        let mut all = self.rig.observations().await;
        all.retain(|it| it.spec.source == "trivy");
        all
    }

    pub(super) async fn stored(&self) -> States {
        self.findings().await.iter().filter_map(entry).collect()
    }

    /// Returns the messages about a source that a Destination's receiver has got, in their order.
    pub(super) fn messages(&self, destination: &str, source: &str) -> Vec<Observation> {
        let all = self.receivers.0.lock().unwrap();
        let own = all.iter().filter(|(to, _)| **to == *destination);
        let own = own.filter(|(_, message)| message.spec.source == source);
        own.map(|(_, message)| message.clone()).collect()
    }

    /// Returns what the last message about each `lifecycle.id` says.
    pub(super) fn heard(&self, destination: &str, source: &str) -> States {
        let by_id = |it: Observation| Some((it.spec.lifecycle.clone()?.id, entry(&it)?));
        let messages = self.messages(destination, source).into_iter();
        let last: BTreeMap<_, _> = messages.filter_map(by_id).collect();
        let states: States = last.values().cloned().collect();
        assert_eq!(states.len(), last.len(), "one thing has two ids");
        states
    }
}
