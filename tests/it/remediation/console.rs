//! Tests approvals that come from the hosted console.

use cluster::User;
use command::user::own_name;
use k8s_openapi::api::admissionregistration::v1::ValidatingAdmissionPolicy;
use kube::Api;
use serde_json::{Value, json};

use super::world::{Team, World, config_map, remediation, subject};
use crate::{
    common::{api::ApiExt as _, found, impersonation::as_person},
    repository::read,
};

fn objects(text: &str) -> Vec<Value> {
    serde_saphyr::from_multiple(text).unwrap()
}

/// An upgrade edits the policy, whose UID and age cores compare with each proposal.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn a_proposal_from_before_the_upgrade_is_approved_in_a_persons_name() {
    let world = World::new().await;
    let team = world.namespace("upgraded").await;
    let policies: Api<ValidatingAdmissionPolicy> = Api::all(team.client.clone());
    let edit_policy = async |text: &str| {
        let patch = json!({ "spec": objects(text)[0]["spec"] });
        policies.merge_patch("zen-fabric-approval", patch).await;
    };
    let policy = read("deploy/admission/approval.yaml");
    edit_policy(&policy.replace("variables.caller", "request.userInfo.username")).await;
    let _core = world.core(&team);
    team.create(&config_map()).await;
    team.create(&remediation(
        "paint",
        &json!({ "patch": "data: { door: green }" }),
    ))
    .await;
    let shown = team.until_phase("paint", "Proposed").await;

    edit_policy(&policy).await;
    for file in ["deploy/admission/ui.yaml", "deploy/rbac/ui.yaml"] {
        for object in objects(&read(file)) {
            team.create(&object).await;
        }
    }
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": { "name": "oncall" },
        "roleRef": subject("ClusterRole", "zen-fabric-ui-approve"),
        "subjects": [subject("Group", "zen-fabric:ui:oncall")],
    });
    team.create(&binding).await;
    let config = world.cluster.config(&User::admin()).unwrap();
    let ann = Team {
        name: team.name.clone(),
        uid: team.uid.clone(),
        client: as_person(config, "ann@example.com", "oncall"),
    };
    let name = own_name(&ann.client).await.unwrap();
    // The API server reads roles and policies from caches.
    let approve = async || ann.decide("paint", &shown, &name, "Approve").await.ok();
    found("the approval is stored", approve).await;

    let status = team.until_phase("paint", "Succeeded").await;
    assert_eq!(status["approvedBy"], "ui:ann@example.com");
    assert_eq!(team.colors().await["door"], "green");
}
