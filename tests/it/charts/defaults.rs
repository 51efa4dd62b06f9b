//! Tests what a store makes of the chart's defaults, and that the user's values win. `cases/production.diff` has all
//! that a store changes.

use serde_json::{Value, json};

use super::{
    charts,
    objects::{find, gateways, lines, objects},
    render,
    store::{AUTOSCALING, STORE},
};
use crate::common::assert_contains;

const ADDRESSES: &str = "--set=networkPolicy.apiServer={10.0.0.10/32}";
const OPERATOR: &str = "--api-versions=monitoring.coreos.com/v1";

fn count(text: &str, kind: &str) -> usize {
    objects(text).iter().filter(|it| it["kind"] == kind).count()
}

/// Returns the resources of a gateway and of a core.
fn resources(text: &str) -> [Value; 2] {
    let cores = find(text, "Deployment", "zen-fabric-core").unwrap()["spec"].take();
    [gateways(text), cores]
        .map(|mut it| it["template"]["spec"]["containers"][0]["resources"].take())
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_store_brings_the_production_set_up() {
    let text = render(&[STORE, OPERATOR]);
    assert_eq!(gateways(&text)["replicas"], 3);
    assert_contains(&text, "ZEN_RING");
    assert_contains(&text, "--secrets-by-name");
    for (kind, expected) in [
        ("PodDisruptionBudget", 2),
        ("PodMonitor", 2),
        ("PrometheusRule", 1),
        ("HorizontalPodAutoscaler", 0),
        ("PriorityClass", 0),
    ] {
        assert_eq!(count(&text, kind), expected, "{kind}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn autoscalers_and_the_priority_class_take_one_value_each() {
    for role in ["gateway", "core"] {
        let text = render(&[STORE, &format!("--set={role}.autoscaling.enabled=true")]);
        let autoscaler = find(
            &text,
            "HorizontalPodAutoscaler",
            &format!("zen-fabric-{role}"),
        );
        assert_eq!(autoscaler.unwrap()["spec"]["minReplicas"], 3, "{role}");
        // So no Pod restarts.
        assert_eq!(resources(&text), resources(&render(&[STORE])), "{role}");
    }
    let text = render(&[STORE, "--set=priorityClass.create=true"]);
    assert_eq!(count(&text, "PriorityClass"), 1);
    assert!(gateways(&text)["template"]["spec"]["priorityClassName"].is_string());
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn memory_follows_the_most_gateways() {
    let eight = ["4608Mi", "2560Mi"];
    for (arguments, expected) in [
        (&[][..], ["2Gi", "1Gi"]),
        (&["--set=gateway.ring.enabled=true"], ["3Gi", "1Gi"]),
        (&[STORE], ["4Gi", "2Gi"]),
        (&[STORE, "--set=gateway.replicas=7"], ["4352Mi", "2304Mi"]),
        (&[STORE, "--set=gateway.replicas=null"], eight),
        (
            &[
                STORE,
                AUTOSCALING,
                "--set=gateway.autoscaling.maxReplicas=8",
            ],
            eight,
        ),
    ] {
        let limits = resources(&render(arguments)).map(|mut it| it["limits"]["memory"].take());
        assert_eq!(limits, expected, "{arguments:?}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn what_the_user_wrote_wins() {
    let text = render(&[
        STORE,
        OPERATOR,
        "--set=gateway.replicas=2,core.replicas=0,gateway.secretsByName=false",
        "--set=monitoring.podMonitor.enabled=false,monitoring.rules.enabled=false,monitoring.dashboard.enabled=false",
    ]);
    assert_eq!(gateways(&text)["replicas"], 2);
    let cores = find(&text, "Deployment", "zen-fabric-core").unwrap();
    assert_eq!(cores["spec"]["replicas"], 0);
    for part in [
        "--secrets-by-name",
        "monitoring.coreos.com",
        "zen-fabric-dashboard",
    ] {
        assert!(!text.contains(part), "{part}");
    }
    let two = "--set=gateway.autoscaling.minReplicas=2,gateway.autoscaling.maxReplicas=2";
    assert_eq!(gateways(&render(&[STORE, AUTOSCALING, two]))["replicas"], 2);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_users_resources_win_and_no_request_exceeds_its_limit() {
    for (written, expected) in [
        (
            json!({ "requests": { "cpu": 0 }, "limits": { "memory": "2Gi" } }),
            json!({ "requests": { "cpu": 0, "memory": "512Mi" }, "limits": { "memory": "2Gi" } }),
        ),
        (
            json!({ "limits": { "memory": null } }),
            json!({ "requests": { "cpu": "500m", "memory": "512Mi" }, "limits": {} }),
        ),
        (
            json!({ "limits": { "cpu": 0.2, "memory": "256Mi" } }),
            json!({ "requests": { "cpu": 0.2, "memory": "256Mi" }, "limits": { "cpu": 0.2, "memory": "256Mi" } }),
        ),
        (
            json!({ "requests": { "memory": "6G" } }),
            json!({ "requests": { "cpu": "500m", "memory": "6G" }, "limits": { "memory": "6G" } }),
        ),
    ] {
        let text = render(&[STORE, &format!("--set-json=gateway.resources={written}")]);
        assert_eq!(resources(&text)[0], expected, "{written}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn no_order_or_omission_of_the_charts_files_drops_a_protection() {
    let with = |files: &[&str]| {
        let paths = Vec::from_iter(files.iter().map(|name| charts().chart().join(name)));
        let way = "--set=networkPolicy.storeEgress[0].ports[0].port=443";
        render(&[&super::values_flag(&paths), STORE, ADDRESSES, way])
    };
    let (ha, store) = ("values-ha.yaml", "values-store.yaml");
    let both = with(&[ha, store]);
    assert_eq!(lines(&both), lines(&with(&[store, ha])));
    for file in [ha, store] {
        let text = with(&[file]);
        assert_eq!(gateways(&text)["replicas"], 3, "{file}");
        assert_eq!(resources(&text), resources(&both), "{file}");
        assert_contains(&text, "ZEN_RING");
        assert_contains(&text, "--secrets-by-name");
        assert!(count(&text, "NetworkPolicy") >= 3, "{file}");
    }
}
