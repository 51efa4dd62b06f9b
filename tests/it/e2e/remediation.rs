//! Tests remediations (approved changes of objects) in `zen-fabric dev`, as a new user sees them.

mod life_cycle;

use api::{RemediationRule, ZenAgentRemediation, remediation::Phase};
use cluster::samples;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::dev::Dev;
use crate::common::{api::ApiExt as _, assert_contains, eventually};

async fn door(dev: &Dev) -> String {
    let maps = dev.api::<ConfigMap>().await;
    let data = maps.get("colors").await.unwrap().data.unwrap();
    data["door"].clone()
}

/// Returns the name of the target and the phase of each remediation, in the order of the names.
async fn phases(dev: &Dev) -> Vec<(String, Phase)> {
    let remediations = dev.api::<ZenAgentRemediation>().await.items().await;
    let phase = |it: ZenAgentRemediation| Some((it.spec.target.name, it.status?.phase?));
    let mut phases: Vec<_> = remediations.into_iter().filter_map(phase).collect();
    phases.sort_by_key(|(name, _)| name.clone());
    phases
}

#[tokio::test]
async fn change_is_approved_and_undone() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let objects = samples::objects("remediation/configmap");
    let [map, remediation]: [Value; 2] = objects.try_into().unwrap();
    dev.api::<ConfigMap>().await.create_from(map).await;
    let remediations = dev.api::<ZenAgentRemediation>().await;
    remediations.create_from(remediation).await;
    let proposed = [("colors".to_owned(), Phase::Proposed)];
    eventually("it is proposed", async || phases(&dev).await == proposed).await;
    let approve = async |flags: &str, input: &str| {
        let line = format!("approve demo/paint-it-green {flags}");
        dev.run(&line, input).await
    };
    let undecided = approve("", "\n").await;
    undecided.prints(1, "/data/door: … → …");
    undecided.prints(1, r#"{"data":{"door":"green"}}"#);
    undecided.prints(1, "nothing is decided");
    assert_eq!(door(&dev).await, "blue");

    approve("", "y\n").await.prints(0, "Succeeded");
    assert_eq!(door(&dev).await, "green");
    let again = approve("--yes", "").await;
    again.complains(1, "while it is Succeeded");
    again.complains(1, "use --undo");

    let undone = dev
        .run("approve paint-it-green -n demo --undo -o json", "yes\n")
        .await;
    undone.complains(0, "Undone");
    let undone: Value = serde_json::from_str(&undone.out).unwrap();
    assert_eq!(undone["status"]["phase"], "Undone");
    assert_eq!(door(&dev).await, "blue");

    eventually("the undo is announced", async || {
        let observed = dev.observed().await;
        observed
            .iter()
            .any(|it| it.spec.event_type == "remediation_undone")
    })
    .await;

    let no_namespace = dev.run("approve paint-it-green", "").await;
    no_namespace.complains(1, "\"paint-it-green\" not found");
    let no_name = dev.run("approve demo/", "").await;
    no_name.complains(2, "write NAMESPACE/NAME");
    let unknown = dev.run("approve demo/other", "").await;
    assert_contains(&unknown.err, "\"other\" not found");
}

/// A rule creates a remediation for an event, and the Destination notifies people. An automatic rule needs no approval.
#[tokio::test]
async fn rule_changes_an_object() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let rules = dev.api::<RemediationRule>().await;
    for (name, approval) in [("colors", "Required"), ("others", "Automatic")] {
        let map = json!({ "metadata": { "name": name }, "data": { "door": "blue" } });
        dev.api::<ConfigMap>().await.create_from(map).await;
        let rule = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule", "metadata": { "name": name },
            "spec": {
                "match": { "ingestor": "github", "eventType": "github_push" },
                "when": "event.resource.name == 'octo/hello'",
                "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": { "value": name } },
                "action": { "patch": "data: { door: green, bell: loud }" }, "approval": approval,
            },
        });
        rules.create_from(rule).await;
    }
    let body = r#"{"repository":{"full_name":"octo/hello"}}"#;
    let push = async |id: &str| assert_eq!(dev.push(id, body).await.status, 202);
    push("one").await;
    let expected = [
        ("colors".to_owned(), Phase::Proposed),
        ("others".to_owned(), Phase::Succeeded),
    ];
    eventually("both have acted", async || phases(&dev).await == expected).await;
    assert_eq!(door(&dev).await, "blue");
    // The sample Destination tells people.
    dev.until_printed("remediation_proposed").await;
    dev.until_printed("zen-fabric approve").await;
    // While a remediation of the target is unfinished, and soon after it, another event makes none.
    push("two").await;
    eventually("both rules have passed the event over", async || {
        let all = rules.items().await;
        let mut statuses = all.into_iter().map(|rule| rule.status.unwrap_or_default());
        statuses.all(|it| (it.made, it.passed_over) == (1, 1))
    })
    .await;
    assert_eq!(phases(&dev).await, expected);

    let all = dev.api::<ZenAgentRemediation>().await.items().await;
    let done = all.into_iter().find(|it| it.spec.target.name == "others");
    let name = done.unwrap().metadata.name.unwrap();
    let question = dev.run(&format!("approve demo/{name} --undo"), "\n").await;
    question.prints(1, "/data/bell: … → none");
    question.prints(1, "Rule: others\nCause: github_push");
}
