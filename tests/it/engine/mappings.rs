//! Tests the switch of an Ingestor from 0.7.0's text for Trivy to `mapping: trivy`, and from that to its expansion.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use api::{Observation, annotations};
use cluster::samples;
use engine::start::Handle;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind},
};
use reports::{
    Local,
    testing::{FakeFacts, serving},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::rig::Rig;
use crate::common::api::{ApiExt as _, uid_of};

const GROUP: &str = "aquasecurity.github.io";

/// Time in which states follow their reports.
const SETTLED_AFTER: Duration = Duration::from_mins(1);

struct Upgraded {
    rig: Rig,
    gateway: Arc<FakeFacts>,
    _engine: Handle,
}

async fn write_report(rig: &Rig, findings: Range<usize>) {
    let found = |n| json!({ "vulnerabilityID": format!("CVE-{n}"), "resource": "zlib", "severity": "HIGH" });
    let labels = json!({ "trivy-operator.resource.kind": "StatefulSet", "trivy-operator.resource.name": "db" });
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(
        GROUP,
        "v1alpha1",
        "VulnerabilityReport",
    ));
    let report = json!({
        "apiVersion": kind.api_version, "kind": kind.kind, "metadata": { "labels": labels },
        "report": { "vulnerabilities": Vec::from_iter(findings.map(found)) },
    });
    let reports = Api::<DynamicObject>::namespaced_with(rig.client.clone(), "team", &kind);
    reports.upsert("statefulset-db", report).await;
}

async fn install_reports(rig: &Rig) {
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let definition = json!({
        "metadata": { "name": format!("vulnerabilityreports.{GROUP}") },
        "spec": {
            "group": GROUP, "scope": "Namespaced", "names": { "kind": "VulnerabilityReport", "plural": "vulnerabilityreports" },
            "versions": [{ "name": "v1alpha1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema } }],
        },
    });
    let definitions = Api::<CustomResourceDefinition>::all(rig.client.clone());
    definitions.create_from(definition).await;
}

impl Upgraded {
    /// Starts an engine with this limit of Observations, beside 0.7.0's Ingestor and `count` findings as 0.7.0 stores them.
    async fn new(count: usize, max_observations: u64) -> Self {
        let mut rig = Rig::new().await;
        install_reports(&rig).await;
        write_report(&rig, 0..count).await;
        let text = samples::text("tests/data/released/trivy-18b1d36e.yaml");
        let spec: Value = serde_saphyr::from_str(&text).unwrap();
        let manifest = json!({ "metadata": { "name": "trivy" }, "spec": spec });
        let ingestor = rig.ingestors().create_from(manifest).await;
        rig.put_spec(&ingestor).await;
        let engine = rig.engine().await;
        rig.until_observations(count).await;
        sleep(SETTLED_AFTER).await;
        assert!(engine.drain(Duration::from_secs(5)).await);
        engine.stopped().cancel();
        let as_released = json!({
            "metadata": {
                "labels": { annotations::ALERT_ID_LABEL: null },
                "annotations": { annotations::MAPPING: null, annotations::SCOPE: null, annotations::UPDATED_FROM: null },
            },
            "spec": { "lifecycle": null },
        });
        for finding in rig.observations().await {
            let (api, name) = (rig.api::<Observation>(), finding.name_any());
            api.merge_patch(&name, as_released.clone()).await;
        }
        rig.max_observations = max_observations;
        let gateway = Arc::new(FakeFacts::serving_all());
        let source = Local::new(Arc::clone(&rig.journal) as _, Arc::clone(&gateway) as _);
        let _engine = rig.engine_on(Arc::new(source)).await;
        sleep(SETTLED_AFTER).await;
        Self {
            rig,
            gateway,
            _engine,
        }
    }

    /// Applies the spec that `init trivy` prints, with or without `--expand`.
    async fn apply_init(&self, expand: bool) {
        let mut spec = samples::ingestor("cluster/trivy-reports").spec;
        spec.source.informer.as_mut().unwrap().all_namespaces = false;
        if expand {
            spec = spec.expanded().into_owned();
        }
        let ingestors = self.rig.ingestors();
        let mut ingestor = ingestors.get("trivy").await.unwrap();
        ingestor.spec = spec;
        let params = Default::default();
        let edited = ingestors.replace("trivy", &params, &ingestor).await;
        let edited = edited.unwrap();
        self.rig.put_spec(&edited).await;
        let serving = serving(edited.metadata.generation.unwrap());
        self.gateway.set(&uid_of(&edited), Some(serving));
        sleep(SETTLED_AFTER).await;
    }

    /// Returns the UIDs of the findings in each state. Those without `lifecycle` are under the empty text.
    async fn states(&self) -> BTreeMap<String, BTreeSet<String>> {
        let mut states = BTreeMap::<_, BTreeSet<_>>::new();
        for finding in self.rig.observations().await {
            let state = finding.spec.lifecycle.map(|it| it.state);
            let uids = states.entry(state.unwrap_or_default()).or_default();
            uids.insert(finding.metadata.uid.unwrap());
        }
        states
    }

    async fn counts(&self) -> Value {
        let states = self.states().await.into_iter();
        states.map(|(state, uids)| (state, uids.len())).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_switch_replaces_the_findings_once_and_an_expansion_keeps_them() {
    let cluster = Upgraded::new(4, u64::MAX).await;
    let released: BTreeSet<_> = cluster.states().await.into_values().flatten().collect();
    assert_eq!(released.len(), 4);

    cluster.apply_init(false).await;
    assert_eq!(cluster.counts().await, json!({ "Open": 4, "Replaced": 4 }));
    assert_eq!(cluster.states().await["Replaced"], released);
    write_report(&cluster.rig, 1..4).await;
    sleep(Duration::from_mins(15)).await;
    assert_eq!(cluster.counts().await, json!({ "Open": 3, "Fixed": 1 }));

    // The step before a rollback, and the way back.
    let before = cluster.states().await;
    for expand in [true, false] {
        cluster.apply_init(expand).await;
        assert_eq!(cluster.states().await, before);
    }
    write_report(&cluster.rig, 2..4).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(cluster.counts().await, json!({ "Open": 2, "Fixed": 2 }));
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_switch_at_nine_tenths_of_the_limit_needs_no_second_room() {
    let cluster = Upgraded::new(90, 100).await;
    cluster.apply_init(false).await;
    let is_switched = async || cluster.counts().await == json!({ "Open": 90 });
    cluster.rig.until("only new findings", is_switched).await;
    let status = cluster.rig.status("trivy").await.unwrap();
    assert_eq!(status.dead_lettered, Some(0));
    cluster.rig.close().await;
}
