//! Tests that no value of a target that may be a password reaches a remediation's status or an Observation, which
//! Destinations send to chats.

use serde_json::{Value, json};

use super::world::{Team, World, remediation};
use crate::common::eventually;

const PASSWORD: &str = "hunter2";

/// Returns the remediation `a`, which patches the object `db` of this kind.
fn patching(version: &str, kind: &str, patch: &str) -> Value {
    let mut object = remediation("a", &json!({ "patch": patch }));
    object["spec"]["target"] = json!({ "apiVersion": version, "kind": kind, "name": "db" });
    object
}

/// Returns an object with a Pod template whose container has a password in its `env`.
fn with_password(version: &str, kind: &str) -> Value {
    let container = json!({
        "name": "db", "image": "postgres:17", "env": [{ "name": "PW", "value": PASSWORD }],
    });
    let pod = json!({ "restartPolicy": "Never", "containers": [container] });
    let template = json!({ "metadata": { "labels": { "app": "db" } }, "spec": pod });
    let spec = match kind {
        "Pod" => template["spec"].clone(),
        _ => json!({ "template": template }),
    };
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": "db" }, "spec": spec })
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn refusal_shows_no_password() {
    let world = World::new().await;
    let labels = "spec: { template: { metadata: { labels: { app: web } } } }";
    let cases = [
        ("Pod", "spec: { priority: high }", "cannot unmarshal string"),
        ("Pod", "spec: { hostname: other }", "may not change fields"),
        ("Job", labels, "field is immutable"),
    ];
    for (number, (kind, patch, reason)) in cases.into_iter().enumerate() {
        let version = if kind == "Job" { "batch/v1" } else { "v1" };
        let team = world.namespace(&format!("refused-{number}")).await;
        let _engine = world.core(&team);
        team.create(&with_password(version, kind)).await;
        team.create(&patching(version, kind, patch)).await;
        let status = team.until_reason("a", "Refused").await;
        let observation = team.until_observation("remediation_failed").await;
        for text in [status.to_string(), observation.to_string()] {
            assert!(text.contains(reason) && !text.contains(PASSWORD), "{text}");
        }
    }
}

/// Installs a policy that refuses changes of Pods unless the CEL `expression` holds, and quotes their password.
async fn quote_password_unless(team: &Team, expression: &str) {
    let version = "admissionregistration.k8s.io/v1";
    let pods = json!({
        "apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"],
    });
    let quote = "'plain password ' + object.spec.containers[0].env[0].value";
    let policy = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": { "name": "env" },
        "spec": {
            "matchConstraints": { "resourceRules": [pods] },
            "validations": [{ "expression": expression, "messageExpression": quote }],
        },
    });
    let binding = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": { "name": "env" },
        "spec": { "policyName": "env", "validationActions": ["Deny"] },
    });
    team.create(&policy).await;
    team.create(&binding).await;
    let is_refused = async || team.patch("v1/pods/db", &json!({})).await.is_err();
    eventually("the policy is in force", is_refused).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn refusal_after_a_passed_dry_run_shows_no_password() {
    let world = World::new().await;
    let team = world.namespace("late").await;
    let _engine = world.core(&team);
    team.create(&with_password("v1", "Pod")).await;
    quote_password_unless(&team, "request.dryRun").await;
    let patch = "spec: { activeDeadlineSeconds: 60 }";
    team.create(&patching("v1", "Pod", patch)).await;
    let proposed = team.until_phase("a", "Proposed").await;
    team.approve("a", &proposed).await;
    let status = team.until_reason("a", "Refused").await.to_string();
    assert!(status.contains("plain password …"), "{status}");
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn text_of_a_policy_shows_no_password_and_reaches_no_chat() {
    let world = World::new().await;
    let team = world.namespace("quoted").await;
    let _engine = world.core(&team);
    team.create(&with_password("v1", "Pod")).await;
    quote_password_unless(&team, "false").await;
    let patch = "spec: { activeDeadlineSeconds: 60 }";
    team.create(&patching("v1", "Pod", patch)).await;
    let status = team.until_reason("a", "Refused").await.to_string();
    assert!(status.contains("plain password …"), "{status}");
    let observation = team.until_observation("remediation_failed").await;
    let observation = observation.to_string();
    assert!(!observation.contains("plain password"), "{observation}");
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn plan_hides_and_undo_restores() {
    let world = World::new().await;
    let team = world.namespace("planned").await;
    let _engine = world.core(&team);
    let mut deployment = with_password("apps/v1", "Deployment");
    deployment["spec"]["selector"] = json!({ "matchLabels": { "app": "db" } });
    deployment["spec"]["template"]["spec"]["restartPolicy"] = "Always".into();
    team.create(&deployment).await;
    let patch =
        "spec: { template: { spec: { containers: [{ name: db, image: 'postgres:18' }] } } }";
    let one = patching("apps/v1", "Deployment", patch);
    team.create(&one).await;
    let status = team.until_phase("a", "Proposed").await;
    let observation = team.until_observation("remediation_proposed").await;
    assert!(status.to_string().contains("postgres:18"), "{status}");
    for text in [status.to_string(), observation.to_string()] {
        assert!(!text.contains(PASSWORD), "{text}");
    }
    let env = "/spec/template/spec/containers/0/env/0/value";
    let deployed = async || team.get("apps/v1/deployments/db").await;
    team.approve("a", &status).await;
    let changed = team.until_phase("a", "Succeeded").await;
    assert_eq!(deployed().await.pointer(env), None);
    team.decide("a", &changed, "admin", "Undo").await.unwrap();
    team.until_phase("a", "Undone").await;
    assert_eq!(deployed().await.pointer(env), Some(&PASSWORD.into()));
}
