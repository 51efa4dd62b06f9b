//! Checks whether the cores and gateways run that the Helm chart has installed: their Deployment, their
//! `StatefulSet` and their Pods. A fleet that was installed in another way has none of these, and gets no result.

use serde_json::Value;

use super::{Finding, finding};
use crate::{admin_pods::selector, fleet::FleetClient};
use command::cluster::{escape_query, list};
use ops::kube::failure::Failure;

/// Lists objects in the fleet's namespace that the Helm chart has made for these components, such as `gateway`.
pub(super) async fn list_chart_objects<T>(
    fleet_client: &FleetClient,
    collection: &str,
    components: &str,
    parse: impl Fn(&Value) -> Option<T>,
) -> Result<Vec<T>, Failure> {
    let FleetClient { client, names } = fleet_client;
    let (group, plural) = collection.rsplit_once('/').unwrap_or(("", collection));
    let namespace = &names.namespace;
    let selector = escape_query(&selector(components));
    let path = format!("{group}/namespaces/{namespace}/{plural}?labelSelector={selector}");
    list(client, plural, &path, parse).await
}

/// Checks whether each Pod of cores and gateways runs, and by the current template.
pub(super) async fn check_rollouts(fleet_client: &FleetClient) -> Vec<Finding> {
    let cores = list_chart_objects(
        fleet_client,
        "/apis/apps/v1/deployments",
        "core",
        |object| Some(judge_workload("deployment", object, true)),
    );
    // The other checks still run for a user who may not read these objects.
    let mut findings = cores.await.unwrap_or_default();
    let gateways = list_chart_objects(
        fleet_client,
        "/apis/apps/v1/statefulsets",
        "gateway",
        |object| {
            let revision = |name: &str| object.pointer(&format!("/status/{name}Revision"));
            let is_new = revision("current") == revision("update");
            Some(judge_workload("statefulset", object, is_new))
        },
    );
    findings.extend(gateways.await.unwrap_or_default());
    findings
}

/// Checks whether the Pods of a workload run. `is_new` says for a `StatefulSet` whether all Pods have the current
/// template.
fn judge_workload(kind: &str, object: &Value, is_new: bool) -> Finding {
    let text = |path: &str| object.pointer(path).and_then(Value::as_str).unwrap_or("?");
    let count = |path: &str| object.pointer(path).and_then(Value::as_u64);
    let status = |name: &str| count(&format!("/status/{name}")).unwrap_or_default();
    let name = text("/metadata/name");
    let containers = object.pointer("/spec/template/spec/containers");
    let first = containers.and_then(|all| all.get(0));
    let image = first
        .and_then(|container| container.get("image"))
        .and_then(Value::as_str);
    let image = image.unwrap_or("?");
    let desired = count("/spec/replicas").unwrap_or(1);
    if desired == 0 {
        let why = format!("{kind} {name} has no Pods: kubectl scale {kind} {name} --replicas=1");
        return Finding::failed(why);
    }
    let is_observed =
        status("observedGeneration") >= count("/metadata/generation").unwrap_or_default();
    // A Deployment counts those of its template, and all that are still there.
    let is_updated = match kind {
        "deployment" => status("updatedReplicas") == desired && status("replicas") == desired,
        _ => is_new,
    };
    let ready = status("readyReplicas");
    finding(
        is_observed && is_updated && ready == desired,
        format!("{kind} {name}: {ready} Pods run {image}"),
        format!(
            "{kind} {name}: {ready} of {desired} Pods are ready with {image}{}: kubectl describe pods shows the cause",
            if is_observed && is_updated {
                ""
            } else {
                ", some of them still with the old template"
            }
        ),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn stuck_rollout_names_its_image() {
        let workload = |updated: u64, ready: u64, all: u64| {
            json!({
                "metadata": { "name": "core", "generation": 2 },
                "spec": { "replicas": 3, "template": { "spec": { "containers": [{ "image": "a:2" }] } } },
                "status": { "observedGeneration": 2, "updatedReplicas": updated, "readyReplicas": ready, "replicas": all },
            })
        };
        let done = judge_workload("deployment", &workload(3, 3, 3), true);
        assert_eq!(done.text, "deployment core: 3 Pods run a:2");
        assert!(done.ok);
        let crashing = judge_workload("deployment", &workload(1, 3, 4), true);
        assert!(
            !crashing.ok && crashing.text.contains("are ready with a:2"),
            "{crashing:?}"
        );
        assert!(!judge_workload("deployment", &workload(3, 2, 3), true).ok);
        assert!(judge_workload("statefulset", &workload(0, 3, 3), true).ok);
        assert!(!judge_workload("statefulset", &workload(0, 3, 3), false).ok);
        let mut none = workload(0, 0, 0);
        none["spec"]["replicas"] = 0.into();
        assert!(!judge_workload("statefulset", &none, true).ok);
        let mut unseen = workload(3, 3, 3);
        unseen["metadata"]["generation"] = 3.into();
        assert!(
            !judge_workload("deployment", &unseen, true).ok,
            "the controller hasn't looked yet"
        );
    }
}
