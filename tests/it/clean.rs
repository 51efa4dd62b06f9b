//! Tests `zen-fabric clean observations`, with which an operator deletes old Observations from a cluster that has
//! too many.

use api::Observation;
use kube::{Api, ResourceExt as _};
use serde_json::json;

use crate::{
    command::zen_fabric_with,
    common::{
        api::{ApiExt as _, Cluster},
        create,
    },
};

async fn observe(cluster: &Cluster, name: &str, severity: &str, window_end: &str) {
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": {
            "name": name, "labels": { "kind": "test" },
            "annotations": { "zen.io/window-end": window_end },
        },
        "spec": {
            "source": "test", "category": "operations", "severity": severity,
            "eventType": "test", "detectedAt": "2026-01-01T00:00:00Z",
        },
    });
    create::<Observation>(&cluster.client, "team-a", object).await;
}

async fn names(cluster: &Cluster) -> Vec<String> {
    let api: Api<Observation> = Api::all(cluster.client.clone());
    api.items().await.iter().map(|one| one.name_any()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removes_old_observations_outside_windows() {
    let cluster = Cluster::new().await;
    let (past, future) = ("2026-01-01T00:00:00Z", "2999-01-01T00:00:00Z");
    for (name, severity, window_end) in [
        ("a", "low", past),
        ("b", "low", past),
        ("c", "info", past),
        ("counts", "low", future),
        ("severe", "high", past),
    ] {
        observe(&cluster, name, severity, window_end).await;
    }
    let clean = "clean observations --older-than 0s --severity low,info";
    let with = async |flags: &str| cluster.run(&format!("{clean} {flags}")).await;
    let expected = "team-a: 3 (a, b, c)\n3 Observations would be removed\n";
    assert_eq!(with("--dry-run").await.ok(), expected);
    let young = cluster.run("clean observations --older-than 1d").await;
    assert_eq!(young.ok(), "0 Observations would be removed\n");

    // Nobody answers.
    with("").await.complains(1, "--yes removes without asking");
    assert_eq!(names(&cluster).await.len(), 5);
    let elsewhere = with("--yes -n elsewhere").await;
    assert_eq!(elsewhere.ok(), "removed 0 Observations\n");

    let environment = [("KUBECONFIG", &*cluster.kubeconfig)];
    let labelled = format!("{clean} -l kind=test");
    let out = zen_fabric_with(&labelled, &environment, "y\n").await.ok();
    assert!(out.ends_with("removed 3 Observations\n"), "{out}");
    assert_eq!(names(&cluster).await, ["counts", "severe"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_open_goes_only_on_request() {
    let cluster = Cluster::new().await;
    let api: Api<Observation> = Api::namespaced(cluster.client.clone(), "team-a");
    let (past, future) = ("2026-01-01T00:00:00Z", "2999-01-01T00:00:00Z");
    for (name, state, ended_at) in [
        ("alert", Some("Open"), None),
        ("finding", Some("Open"), None),
        ("finding-of-070", None, None),
        ("fixed", Some("Fixed"), Some(past)),
        ("unreported", Some("Unreported"), Some(past)),
    ] {
        let is_finding = name != "alert";
        observe(
            &cluster,
            name,
            "low",
            if is_finding { future } else { past },
        )
        .await;
        let annotations = json!({ "zen.io/until-absent-for": is_finding.then_some("48h") });
        let lifecycle = state
            .map(|it| json!({ "id": name, "state": it, "openedAt": past, "endedAt": ended_at }));
        let patch = json!({ "metadata": { "annotations": annotations }, "spec": { "lifecycle": lifecycle } });
        api.merge_patch(name, patch).await;
    }
    let clean = "clean observations --older-than 0s --yes";
    let note = "3 Observations stay because they are open. --open";
    cluster.run(clean).await.complains(0, note);
    let left = ["alert", "finding", "finding-of-070", "unreported"];
    assert_eq!(names(&cluster).await, left);
    let all = cluster.run(&format!("{clean} --open")).await;
    assert_eq!(all.ok(), "removed 4 Observations\n");
}
