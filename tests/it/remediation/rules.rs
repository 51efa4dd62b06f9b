//! Tests rules that create remediations, on a real API server. Their limits also hold if another core takes over,
//! and only a user who may approve remediations may write an automatic rule.

use api::{RemediationRuleStatus, ZenAgentRemediation, remediation::Phase};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde_json::{Value, json};

use super::world::{Team, World, config_map};
use crate::common::{
    api::{ApiExt as _, ingestor_manifest},
    assert_contains, eventually, found,
};

/// Number of Observations that the test creates at once, each about another object.
const AT_ONCE: i64 = 30;

/// Number of remediations that the rule may start within an hour without a person's approval.
const PER_HOUR: usize = 3;

pub(super) fn rule(approval: &str) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule", "metadata": { "name": "paint" },
        "spec": {
            "match": { "ingestor": "doors" },
            "target": { "apiVersion": "v1", "kind": "ConfigMap" },
            "action": { "patch": "data: { door: green }" },
            "approval": approval, "perHour": PER_HOUR,
        },
    })
}

pub(super) fn ingestor(team: &Team) -> Value {
    ingestor_manifest(&team.name, "doors", json!({}))
}

/// Returns an Observation that this Ingestor has made of an event about `door`.
pub(super) fn observation(ingestor: &Value, door: &str) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": {
            "name": door, "labels": { "zen.io/source": "house" },
            "annotations": { "zen.io/ingestor-uid": ingestor["metadata"]["uid"] },
        },
        "spec": {
            "source": "house", "category": "operations", "severity": "low", "eventType": "door_blue",
            "detectedAt": Timestamp::now(),
            "resource": { "apiVersion": "v1", "kind": "ConfigMap", "name": door },
        },
    })
}

pub(super) async fn observe(team: &Team, ingestor: &Value, door: &str) {
    let mut map = config_map();
    map["metadata"]["name"] = door.into();
    team.create(&map).await;
    team.create(&observation(ingestor, door)).await;
}

pub(super) async fn green_doors(team: &Team) -> usize {
    let maps: Api<ConfigMap> = Api::namespaced(team.client.clone(), &team.name);
    let mut maps = maps.items().await;
    maps.retain(|map| {
        map.data
            .as_ref()
            .is_some_and(|data| data.get("door").is_some_and(|it| it == "green"))
    });
    maps.len()
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn limits_hold_while_cores_die() {
    let world = World::new().await;
    let team = world.namespace("ruled").await;
    let core = world.core(&team);
    let source = team.create(&ingestor(&team)).await;
    team.create(&rule("Automatic")).await;
    team.until_rule_reason("paint", "AsExpected").await;
    observe(&team, &source, "door-0").await;
    eventually("a door is green", async || green_doors(&team).await == 1).await;

    let doors: Vec<String> = (1..AT_ONCE).map(|n| format!("door-{n}")).collect();
    futures::future::join_all(doors.iter().map(|door| observe(&team, &source, door))).await;
    drop(core);
    let _next = world.core(&team);
    let status = found("the rule has looked at all", async || {
        let status = team.rule_status("paint").await;
        let status: RemediationRuleStatus = serde_json::from_value(status).unwrap();
        (status.made + status.passed_over == AT_ONCE).then_some(status)
    })
    .await;
    assert_eq!(status.failed, 0, "{status:?}");

    let remediations: Api<ZenAgentRemediation> = Api::namespaced(team.client.clone(), &team.name);
    let all = found("each remediation waits or has ended", async || {
        let all = remediations.items().await;
        let settled = |one: &ZenAgentRemediation| {
            let status = one.status.as_ref();
            status.is_some_and(|status| match status.phase {
                Some(Phase::Proposed) => status.conditions[0].reason == "LimitReached",
                phase => phase == Some(Phase::Succeeded),
            })
        };
        all.iter().all(settled).then_some(all)
    })
    .await;
    assert_eq!(i64::try_from(all.len()).unwrap(), status.made);
    let phase = |wanted| {
        let phases = all.iter().filter_map(|one| one.status.as_ref()?.phase);
        phases.filter(|phase| *phase == wanted).count()
    };
    assert_eq!(phase(Phase::Succeeded), PER_HOUR);
    assert_eq!(green_doors(&team).await, PER_HOUR);
    assert!(phase(Phase::Proposed) <= 20, "{}", phase(Phase::Proposed));
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn automatic_rule_needs_approve_right() {
    let world = World::new().await;
    let team = world.namespace("written").await;
    let writer = world.as_user(&team, "writer");
    let refused = writer.try_create(&rule("Automatic")).await.unwrap_err();
    assert_contains(&refused, "writer lacks the verb approve");
    writer.create(&rule("Required")).await;
}
