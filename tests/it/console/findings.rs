//! Compares the routes of Observations and remediations with kubectl's selectors and with `zen-fabric approve`.
//!
//! No core runs, so the tests write the statuses, and nothing acts on a decision between two of their steps.

mod crowd;

use std::collections::BTreeSet;

use api::{Observation, ZenAgentRemediation, observation::OPEN_SELECTOR};
use kube::{Api, ResourceExt as _, api::ListParams};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::Console;
use crate::{
    common::{
        api::{ApiExt as _, Cluster},
        assert_contains,
    },
    e2e::process::Process,
};

const TEAM: &str = "/api/namespaces/team-a";

async fn console_of(cluster: &Cluster) -> (TempDir, Console) {
    let dir = tempfile::tempdir().unwrap();
    let line = format!("ui -n team-a -o json --kubeconfig {}", cluster.kubeconfig);
    let process = Process::command(&dir.path().join("home"), &line);
    (dir, Console::of_ui(process).await)
}

fn observation(number: usize) -> Value {
    let at = "2026-03-01T10:00:00Z";
    let source = ["trivy", "falco"][number % 2];
    let lifecycle = match ["Open", "Open", "Fixed", "Resolved", ""][number % 5] {
        "" => Value::Null,
        "Open" => json!({ "id": "a", "state": "Open", "openedAt": at }),
        state => json!({ "id": "a", "state": state, "openedAt": at, "endedAt": at }),
    };
    json!({
        "metadata": { "name": format!("o{number}"), "labels": { "zen.io/source": source } },
        "spec": {
            "source": source, "category": "security", "detectedAt": at, "lifecycle": lifecycle,
            "severity": (["critical", "high", "low"][number % 3]),
            "eventType": (["found", "alert"][number / 7 % 2]),
            "resource": { "namespace": (["shop", "bank"][number / 11 % 2]), "name": "web" },
        },
    })
}

/// Follows the button Older to the end.
async fn names_of_all_pages(console: &Console, query: &str) -> BTreeSet<String> {
    let (mut names, mut cursor) = (BTreeSet::new(), Some(String::new()));
    while let Some(position) = cursor {
        let path = format!("{TEAM}/observations?{query}&cursor={position}");
        let is_complete = |it: &Value| it["listing"]["state"] == "complete";
        let page = &console.until(&path, None, is_complete).await["found"]["page"];
        for row in page["rows"].as_array().unwrap() {
            assert!(names.insert(row["first"]["name"].as_str().unwrap().to_owned()));
        }
        cursor = page["older"].as_str().map(str::to_owned);
    }
    names
}

#[tokio::test]
async fn filters_list_what_the_selectors_of_kubectl_list() {
    let cluster = Cluster::new().await;
    let observations = cluster.api::<Observation>("team-a");
    for number in 0..120 {
        observations.create_from(observation(number)).await;
    }
    let (_dir, console) = console_of(&cluster).await;
    let open_and = |more: &str| format!("{OPEN_SELECTOR},{more}");
    for (query, fields, labels) in [
        ("states=all", String::new(), ""),
        ("states=open", OPEN_SELECTOR.to_owned(), ""),
        (
            "states=open&severity=critical",
            open_and("spec.severity=critical"),
            "",
        ),
        (
            "states=open&resourceNamespace=shop",
            open_and("spec.resource.namespace=shop"),
            "",
        ),
        (
            "states=open&source=trivy",
            OPEN_SELECTOR.to_owned(),
            "zen.io/source=trivy",
        ),
        (
            "states=all&eventType=alert",
            "spec.eventType=alert".to_owned(),
            "",
        ),
        (
            "states=ended",
            "spec.lifecycle.state!=Open,spec.lifecycle.state!=".to_owned(),
            "",
        ),
    ] {
        let selector = ListParams::default().fields(&fields).labels(labels);
        let selected = observations.list(&selector).await.unwrap().items;
        let selected: BTreeSet<_> = selected.iter().map(|it| it.name_any()).collect();
        assert!(!selected.is_empty(), "{query}");
        assert_eq!(
            names_of_all_pages(&console, query).await,
            selected,
            "{query}"
        );
    }
}

/// Creates a remediation whose plan has every part that `approve` can print.
async fn propose(remediations: &Api<ZenAgentRemediation>, name: &str) {
    let spec = json!({
        "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": "colors", "namespace": "shop" },
        "action": { "patch": "data: { door: green }" },
        "rule": { "name": "paint", "uid": "u", "generation": 1 },
        "event": { "eventType": "rust", "details": { "summary": "The door is rusty" } },
    });
    let object = json!({ "metadata": { "name": name }, "spec": spec });
    remediations.create_from(object).await;
    let message = "the target is younger than the alert: zen-fabric approve a/b shows the changes";
    let ready = json!({
        "type": "Ready", "status": "False", "reason": "TargetMayBeNewer", "message": message,
        "lastTransitionTime": "2026-03-01T10:00:00Z",
    });
    let status = json!({
        "phase": "Proposed", "plan": "d1", "warning": "Flux manages it", "conditions": [ready],
        "changes": [{ "path": "/data/door", "after": "…" }, { "path": "/data/size", "before": "1", "after": "2" }],
    });
    remediations.merge_status(name, status).await;
}

/// Writes a plan of the route as the command does.
fn as_printed(plan: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or("none").to_owned();
    let each = |name: &str| plan[name].as_array().unwrap().iter();
    let mut lines = vec![text(&plan["headline"])];
    lines.extend(each("changes").map(|it| {
        let [path, before, after] = ["path", "before", "after"].map(|name| text(&it[name]));
        format!("  {path}: {before} → {after}")
    }));
    let patch = &plan["hiddenPatch"];
    lines.push(format!(
        "{} {}",
        text(&patch["introduction"]),
        text(&patch["json"])
    ));
    lines.push(format!("Rule: {}", text(&plan["rule"])));
    lines.push(format!("Cause: {}", text(&plan["cause"])));
    lines.extend(plan["note"].as_str().map(str::to_owned));
    lines.extend(each("warnings").map(|it| format!("Warning: {}", text(it))));
    lines.join("\n")
}

async fn shown(console: &Console, name: &str) -> Value {
    let path = format!("{TEAM}/remediations/{name}");
    let is_offered = |it: &Value| it["offers"][0]["plan"].is_object();
    console.until(&path, None, is_offered).await
}

async fn decide(console: &Console, shown: &Value, decision: &str) -> (u16, String) {
    let mut body = shown["seen"].clone();
    body["decision"] = decision.into();
    let name = shown["row"]["name"].as_str().unwrap();
    let path = format!("{TEAM}/remediations/{name}/decision");
    let answer = console.post(&path, &body).await;
    (answer.status, answer.text())
}

#[tokio::test]
async fn each_decision_shows_and_writes_what_the_command_does() {
    let cluster = Cluster::new().await;
    let remediations = cluster.api::<ZenAgentRemediation>("team-a");
    let (_dir, console) = console_of(&cluster).await;
    let compare = async |decision: &str, flag: &str| {
        let [by_page, by_command] =
            ["page", "command"].map(|by| format!("{}-by-{by}", decision.to_lowercase()));
        for name in [&by_page, &by_command] {
            propose(&remediations, name).await;
            if decision == "Undo" {
                let made = json!({ "phase": "Succeeded", "changedAt": "2026-03-01T10:00:00Z" });
                remediations.merge_status(name, made).await;
            }
        }
        let shown = shown(&console, &by_page).await;
        let mut offers = shown["offers"].as_array().unwrap().iter();
        let plan = as_printed(&offers.find(|it| it["decision"] == decision).unwrap()["plan"]);
        assert_contains(&plan, r#"{"data":{"door":"green"}}"#);
        let asked = cluster
            .run(&format!("approve team-a/{by_page} {flag}"))
            .await;
        assert_eq!(
            asked.out,
            format!("{plan}\n{decision}? [y/N] nothing is decided\n")
        );

        let line = format!("approve team-a/{by_command} --yes {flag}");
        let ((status, text), ran) =
            tokio::join!(decide(&console, &shown, decision), cluster.run(&line));
        assert_eq!(status, 200, "{text}");
        let outcome = &serde_json::from_str::<Value>(&text).unwrap()["outcome"];
        ran.prints(0, outcome["text"].as_str().unwrap());
        let approval = async |name| remediations.get(name).await.unwrap().spec.approval.unwrap();
        assert_eq!(approval(&by_page).await, approval(&by_command).await);
    };
    tokio::join!(
        Box::pin(compare("Approve", "")),
        Box::pin(compare("Deny", "--deny")),
        Box::pin(compare("Undo", "--undo")),
    );
}

#[tokio::test]
async fn a_decision_holds_only_for_what_was_shown_and_the_first_wins() {
    let cluster = Cluster::new().await;
    let remediations = cluster.api::<ZenAgentRemediation>("team-a");
    let (_dir, console) = console_of(&cluster).await;
    let approval = async || remediations.get("paint").await.unwrap().spec.approval;
    let is_refused = async |shown: &Value, decision: &str, why: &str| {
        let (status, text) = decide(&console, shown, decision).await;
        assert_eq!(status, 409, "{text}");
        assert_contains(&text, why);
        assert_eq!(approval().await, None);
    };
    propose(&remediations, "paint").await;
    let first = shown(&console, "paint").await;
    is_refused(&first, "Undo", "can't be undone while it is Proposed").await;
    remediations.delete_named("paint").await;
    propose(&remediations, "paint").await;
    is_refused(&first, "Approve", "deleted and created again").await;
    let second = shown(&console, "paint").await;
    remediations
        .merge_status("paint", json!({ "plan": "d2" }))
        .await;
    is_refused(&second, "Approve", "has changed since it was shown").await;

    let third = shown(&console, "paint").await;
    let ((approved, _), (denied, _)) = tokio::join!(
        decide(&console, &third, "Approve"),
        decide(&console, &third, "Deny"),
    );
    let (winner, loser) = match (approved, denied) {
        (200, 409) => ("Approve", "Deny"),
        (409, 200) => ("Deny", "Approve"),
        other => panic!("{other:?}"),
    };
    assert_eq!(json!(approval().await.unwrap().decision), winner);

    // No core has acted on it, as when a permission is missing. Whoever has seen that may still decide otherwise.
    let fourth = shown(&console, "paint").await;
    assert_eq!(fourth["pending"]["decision"], winner);
    assert_eq!(decide(&console, &fourth, loser).await.0, 200);
    assert_eq!(json!(approval().await.unwrap().decision), loser);
}
