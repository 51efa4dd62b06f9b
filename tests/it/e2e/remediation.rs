//! Tests remediations (approved changes of objects) in `zen-fabric dev`, as a new user sees them.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{Value, json};
use zen_fabric::{
    api::{RemediationRule, ZenAgentRemediation, remediation::Phase},
    testing::samples,
};

use super::dev::{Dev, Sender, found};
use crate::{command::zen_fabric, common::create};

async fn door(dev: &Dev) -> String {
    let maps: Api<ConfigMap> = Api::namespaced(dev.client().await, "demo");
    let data = maps.get("colors").await.unwrap().data.unwrap();
    data["door"].clone()
}

#[tokio::test]
async fn a_change_is_shown_approved_made_and_undone() {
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
    let kubeconfig = dev.ready.kubeconfig.to_str().unwrap();
    let approve = async |name: &str, flag: &str, input: &str| {
        let args = ["approve", "--kubeconfig", kubeconfig, name];
        let flag = (!flag.is_empty()).then_some(flag);
        let args: Vec<&str> = args.into_iter().chain(flag).collect();
        zen_fabric(&args, &[], input).await
    };

    let name = "demo/paint-it-green";
    let (code, out, _) = approve(name, "", "\n").await;
    assert_eq!(code, 1, "{out}");
    let patch = r#"{"data":{"door":"green"}}"#;
    assert!(
        out.contains("/data/door: … → …") && out.contains(patch),
        "{out}"
    );
    assert!(out.contains("nothing is decided"), "{out}");
    assert_eq!(door(&dev).await, "blue");

    let (code, out, err) = approve(name, "", "y\n").await;
    assert!(code == 0 && out.contains("Succeeded"), "{out}{err}");
    assert_eq!(door(&dev).await, "green");
    let (code, _, err) = approve(name, "--yes", "").await;
    assert!(code == 1 && err.contains("while it is Succeeded"), "{err}");

    let (code, out, err) = approve(name, "--undo", "yes\n").await;
    assert!(code == 0 && out.contains("Undone"), "{out}{err}");
    assert_eq!(door(&dev).await, "blue");

    let (code, _, err) = approve("paint-it-green", "", "").await;
    assert!(code == 2 && err.contains("write NAMESPACE/NAME"), "{err}");
    let (_, _, err) = approve("demo/other", "", "").await;
    assert!(err.contains("\"other\" not found"), "{err}");
}

/// An event arrives, a rule creates a remediation (a proposed change of an object), the Destination notifies
/// people, and somebody approves it. An automatic rule needs no approval.
#[tokio::test]
async fn an_event_changes_an_object_by_a_rule() {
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
    let (url, secret) = dev.sample().await;
    let push = |id: &'static str| {
        let (url, secret) = (url.clone(), secret.clone());
        let body = r#"{"repository":{"full_name":"octo/hello"}}"#;
        async move {
            let sender = Sender::new();
            let sent = sender.github(&url, &secret, "push", id, body.into()).await;
            assert!(sent.unwrap().status.is_success());
        }
    };
    push("one").await;
    let phases = async || {
        let all = remediations.list(&Default::default()).await.unwrap().items;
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
    found("both rules have done their part", async || {
        (phases().await == expected).then_some(())
    })
    .await;
    assert_eq!(door(&dev).await, "blue");
    found("the sample Destination tells people", async || {
        let output = dev.output();
        let told = output.contains("remediation_proposed") && output.contains("zen-fabric approve");
        told.then_some(())
    })
    .await;
    // While a remediation of the target is unfinished, and soon after it, another event makes none.
    push("two").await;
    found("both rules have passed the event over", async || {
        let all = rules.list(&Default::default()).await.unwrap().items;
        let mut statuses = all.into_iter().map(|rule| rule.status.unwrap_or_default());
        statuses
            .all(|it| (it.made, it.passed_over) == (1, 1))
            .then_some(())
    })
    .await;
    assert_eq!(phases().await, expected);
}

#[tokio::test]
async fn a_wrong_patch_is_found_before_anybody_applies_it() {
    let validate = async |patch: &str| {
        let text = format!(
            "apiVersion: zen.watcher.io/v1\nkind: ZenAgentRemediation\nmetadata: {{ name: a }}\nspec:\n  \
             target: {{ apiVersion: v1, kind: ConfigMap, name: b }}\n  action: {{ patch: \"{patch}\" }}\n"
        );
        zen_fabric(&["validate", "-"], &[], &text).await
    };
    let (code, out, _) = validate("data: { a: b }").await;
    assert_eq!((code, &*out), (0, "1 valid, 0 invalid\n"));
    let (code, out, _) = validate("data: { a").await;
    assert!(code == 1 && out.contains("is no YAML"), "{out}");
}
