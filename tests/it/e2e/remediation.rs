//! Tests remediations (approved changes of objects) in `zen-fabric dev`, as a new user sees them.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{Value, json};
use zen_fabric::{
    api::{RemediationRule, ZenAgentRemediation, remediation::Phase},
    testing::samples,
};

use super::dev::Dev;
use crate::{
    command::zen_fabric_with,
    common::{api::ApiExt as _, assert_contains, create, eventually, found},
};

async fn door(dev: &Dev) -> String {
    let maps = dev.api::<ConfigMap>().await;
    let data = maps.get("colors").await.unwrap().data.unwrap();
    data["door"].clone()
}

#[tokio::test]
async fn change_is_approved_and_undone() {
    let (_dir, dev) = Dev::fresh(&["--replicas=2"]).await;
    let [map, remediation]: [Value; 2] = samples::objects("remediation/configmap")
        .try_into()
        .unwrap();
    let client = dev.client().await;
    create::<ConfigMap>(&client, "demo", map).await;
    create::<ZenAgentRemediation>(&client, "demo", remediation).await;
    let remediations: Api<ZenAgentRemediation> = Api::namespaced(client, "demo");
    found("it is proposed", async || {
        let status = remediations.get("paint-it-green").await.unwrap().status?;
        (status.phase == Some(Phase::Proposed)).then_some(())
    })
    .await;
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

    approve("--undo", "yes\n").await.prints(0, "Undone");
    assert_eq!(door(&dev).await, "blue");

    let no_namespace = dev.run("approve paint-it-green", "").await;
    no_namespace.complains(2, "write NAMESPACE/NAME");
    let unknown = dev.run("approve demo/other", "").await;
    assert_contains(&unknown.err, "\"other\" not found");
}

/// An event arrives, a rule creates a remediation (a proposed change of an object), the Destination notifies
/// people, and somebody approves it. An automatic rule needs no approval.
#[tokio::test]
async fn rule_changes_an_object() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let client = dev.client().await;
    let rules: Api<RemediationRule> = Api::namespaced(client.clone(), "demo");
    let remediations: Api<ZenAgentRemediation> = Api::namespaced(client.clone(), "demo");
    for (name, approval) in [("colors", "Required"), ("others", "Automatic")] {
        let map = json!({ "metadata": { "name": name }, "data": { "door": "blue" } });
        create::<ConfigMap>(&client, "demo", map).await;
        let rule = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule", "metadata": { "name": name },
            "spec": {
                "match": { "ingestor": "github", "eventType": "github_push" },
                "when": "event.resource.name == 'octo/hello'",
                "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": { "value": name } },
                "action": { "patch": "data: { door: green }" }, "approval": approval,
            },
        });
        create::<RemediationRule>(&client, "demo", rule).await;
    }
    let body = r#"{"repository":{"full_name":"octo/hello"}}"#;
    let push = async |id: &str| assert_eq!(dev.push(id, body).await.status, 202);
    push("one").await;
    let phases = async || {
        let all = remediations.items().await;
        let mut phases: Vec<(String, Phase)> = all
            .into_iter()
            .filter_map(|one| Some((one.spec.target.name, one.status?.phase?)))
            .collect();
        phases.sort_by(|one, other| one.0.cmp(&other.0));
        phases
    };
    let expected = [
        ("colors".to_owned(), Phase::Proposed),
        ("others".to_owned(), Phase::Succeeded),
    ];
    eventually("both rules have acted", async || phases().await == expected).await;
    assert_eq!(door(&dev).await, "blue");
    // The sample Destination tells people.
    dev.until_printed("remediation_proposed").await;
    dev.until_printed("zen-fabric approve").await;
    // While a remediation of the target is unfinished, and soon after it, another event makes none.
    push("two").await;
    found("both rules have passed the event over", async || {
        let all = rules.items().await;
        let mut statuses = all.into_iter().map(|rule| rule.status.unwrap_or_default());
        statuses
            .all(|it| (it.made, it.passed_over) == (1, 1))
            .then_some(())
    })
    .await;
    assert_eq!(phases().await, expected);
}

#[tokio::test]
async fn validate_finds_wrong_patch() {
    let validate = async |patch: &str| {
        let text = format!(
            "apiVersion: zen.watcher.io/v1\nkind: ZenAgentRemediation\nmetadata: {{ name: a }}\nspec:\n  \
             target: {{ apiVersion: v1, kind: ConfigMap, name: b }}\n  action: {{ patch: \"{patch}\" }}\n"
        );
        zen_fabric_with("validate -", &[], &text).await
    };
    let valid = validate("data: { a: b }").await;
    assert_eq!(valid.ok(), "1 valid, 0 invalid\n");
    validate("data: { a").await.prints(1, "is no YAML");
}
