//! Tests what a platform asks of the chart: labels that its policies want, its CA, a parent chart, and Argo CD.

use std::fs;

use serde_json::{Value, json};

use super::{
    charts, copy, golden::values_files, objects::objects, output_of, render, render_files,
};
use crate::common::assert_contains;

#[test]
#[ignore = "needs helm: make test-ignored"]
fn labels_reach_every_object_and_pod() {
    let cases = ["ha", "regions", "drill", "remediation", "platform"];
    let mut pods = 0;
    for object in objects(&render_files(&values_files(&cases))) {
        let metadata = &object["metadata"];
        assert_eq!(metadata["labels"]["cost-center"], "4711", "{metadata}");
        let pod = match object["kind"].as_str().unwrap() {
            "Pod" => metadata,
            "Deployment" | "StatefulSet" | "Job" => &object["spec"]["template"]["metadata"],
            "CronJob" => &object["spec"]["jobTemplate"]["spec"]["template"]["metadata"],
            _ => continue,
        };
        pods += 1;
        let (labels, annotations) = (&pod["labels"], &pod["annotations"]);
        let (team, proxy) = match labels["app.kubernetes.io/component"].as_str().unwrap() {
            "gateway" => ("edge", "true"),
            "core" => ("platform", "true"),
            _ => ("platform", "false"),
        };
        assert_eq!(labels["cost-center"], "4711", "{pod}");
        assert_eq!(labels["team"], team, "{pod}");
        assert_eq!(labels["sidecar.istio.io/inject"], proxy, "{pod}");
        assert_eq!(annotations["example.com/owner"], "a: {{ b }}", "{pod}");
    }
    assert_eq!(pods, 6);
}

/// `helm upgrade --reuse-values` renders the chart without the defaults that 0.7.0 didn't have. An empty key in a file
/// of values removes its default too.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn new_and_empty_values_may_be_missing() {
    let names = "gateway.deadLetterAge commonLabels podLabels podAnnotations gateway.extraVolumes \
        gateway.extraVolumeMounts core.extraVolumes core.extraVolumeMounts gateway.service.loadBalancerSourceRanges";
    let removed = Vec::from_iter(names.split(' ').map(|name| format!("{name}=null")));
    let removed = format!("--set={}", removed.join(","));
    let drill = "--set=drill.enabled=true";
    assert_eq!(render(&[drill, &removed]), render(&[drill]));
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn a_parent_chart_switches_it_on_and_off() {
    let parent = tempfile::tempdir().unwrap();
    copy(&charts().chart(), &parent.path().join("charts/zen-fabric"));
    let dependency =
        json!({ "name": "zen-fabric", "version": "*", "condition": "zen-fabric.enabled" });
    let chart = json!({ "apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [dependency] });
    fs::write(parent.path().join("Chart.yaml"), chart.to_string()).unwrap();
    for (values, has_gateways, has_definitions) in [
        ("enabled=true", true, true),
        ("enabled=false", false, false),
        ("crds.enabled=false", true, false),
    ] {
        let set = format!("--set=zen-fabric.gateway.persistence.onlyCopy=true,zen-fabric.{values}");
        let mut command = charts().command(&["template", "platform", &set]);
        let text = output_of(command.arg(parent.path())).unwrap();
        let has = |kind: &str| text.contains(&format!("\nkind: {kind}\n"));
        assert_eq!(has("StatefulSet"), has_gateways, "{values}");
        assert_eq!(has("CustomResourceDefinition"), has_definitions, "{values}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn argo_cd_keeps_the_definitions() {
    let mut definitions = objects(&render(&["--set=crds.enabled=true"]));
    definitions.retain(|object| object["kind"] == "CustomResourceDefinition");
    assert!(!definitions.is_empty());
    for definition in definitions {
        let options = &definition["metadata"]["annotations"]["argocd.argoproj.io/sync-options"];
        assert_contains(options.as_str().unwrap(), "Prune=false");
    }
}

/// Argo CD takes a default that the API server adds to an item of a list for a difference.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn route_has_the_defaults_of_the_api_server() {
    let parents = json!([{ "name": "public" }, { "name": "mesh", "group": "", "kind": "Service" }]);
    let parents = format!("--set-json=gateway.httpRoute.parentRefs={parents}");
    let only = "--show-only=templates/gateway/httproute.yaml";
    let text = render(&["--set=gateway.httpRoute.enabled=true", &parents, only]);
    let spec: Value = objects(&text).remove(0)["spec"].take();
    let parents = json!([
        { "name": "public", "group": "gateway.networking.k8s.io", "kind": "Gateway" },
        { "name": "mesh", "group": "", "kind": "Service" },
    ]);
    assert_eq!(spec["parentRefs"], parents);
    let backend = json!({ "group": "", "kind": "Service", "name": "zen-fabric-gateway", "port": 80, "weight": 1 });
    assert_eq!(spec["rules"][0]["backendRefs"], json!([backend]));
}
