//! Tests upgrades that keep the values of the last release. `--reset-then-reuse-values` passes its files of values to
//! today's chart, and `--reuse-values` also replaces the chart's defaults with its own.

use std::{fs, path::PathBuf};

use serde_json::{Value, json};

use super::{
    Charts, charts,
    objects::{find, gateways},
    values_flag,
};
use crate::common::{assert_contains, root};

const STORE: &str = "--set=gateway.store.url=s3://webhooks/prod,gateway.store.keySecret=key";
const ONLY_COPY: &str = "--set=gateway.persistence.onlyCopy=true";
const NETWORK: &str = "--set=networkPolicy.apiServer={10.0.0.10/32},networkPolicy.gatewayEgress[0].ports[0].port=9000";

fn released(name: &str) -> PathBuf {
    root()
        .join("tests/data/released/values-18b1d36e")
        .join(name)
}

/// Returns the chart as `--reuse-values` renders it.
pub(super) fn chart_with_old_defaults() -> Charts {
    let reused = Charts::new(charts().helm.clone());
    fs::copy(released("values.yaml"), reused.chart().join("values.yaml")).unwrap();
    reused
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_last_releases_production_set_up_keeps_its_protections_and_its_rules() {
    let names = ["values-ha.yaml", "values-store.yaml"];
    let (old, new) = (
        names.map(released),
        names.map(|it| charts().chart().join(it)),
    );
    let reused = chart_with_old_defaults();
    for (chart, files) in [(&reused, &old), (charts(), &old), (charts(), &new)] {
        let text = chart
            .template_exactly(&[&values_flag(files), STORE, NETWORK])
            .unwrap();
        assert_eq!(gateways(&text)["replicas"], 3);
        for part in [
            "ZEN_RING",
            "--secrets-by-name",
            "memory: 4Gi",
            "kind: PriorityClass",
        ] {
            assert_contains(&text, part);
        }
        assert!(find(&text, "HorizontalPodAutoscaler", "zen-fabric-gateway").is_some());
        let policy = find(&text, "NetworkPolicy", "zen-fabric-gateway").unwrap();
        // Two rules for DNS, and one each for the API server, the ring and the user's receiver.
        assert_eq!(policy["spec"]["egress"].as_array().unwrap().len(), 5);
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_reused_store_without_the_ring_is_refused_with_a_way_on() {
    let reused = chart_with_old_defaults();
    let refusal = reused.template_exactly(&[STORE]).unwrap_err();
    assert_contains(&refusal, "--reset-then-reuse-values");
    let with_ring = reused.template_exactly(&[STORE, "--set=gateway.ring.enabled=true"]);
    assert_eq!(gateways(&with_ring.unwrap())["replicas"], 3);
}

/// Returns the fields of the workloads that Kubernetes can't change.
fn immutable_fields(text: &str) -> Value {
    let set = gateways(text);
    let cores = find(text, "Deployment", "zen-fabric-core").unwrap();
    let names = [
        "selector",
        "serviceName",
        "podManagementPolicy",
        "volumeClaimTemplates",
    ];
    json!([names.map(|name| &set[name]), cores["spec"]["selector"]])
}

/// No cluster is asked here, as with Argo CD.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn no_new_default_changes_what_kubernetes_cannot_change() {
    let before = chart_with_old_defaults().template_exactly(&[ONLY_COPY]);
    let before = immutable_fields(&before.unwrap());
    let files = ["values-ha.yaml", "values-store.yaml"].map(|it| charts().chart().join(it));
    let files = values_flag(&files);
    for arguments in [&[ONLY_COPY][..], &[STORE], &[&files, STORE, NETWORK]] {
        let after = charts().template_exactly(arguments).unwrap();
        assert_eq!(immutable_fields(&after), before, "{arguments:?}");
    }
}
