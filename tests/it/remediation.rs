//! Tests remediations (approved changes of objects) on a real API server: who may approve one, what it changes, and
//! that a change is made exactly once although a core is killed.

mod console;
mod debounce;
mod incidents;
mod jobs;
mod killed;
mod passwords;
mod rules;
mod starting_server;
mod world;

use cluster::User;
use serde_json::{Value, json};

use self::world::{COLORS, REMEDIATIONS, World, config_map, remediation};
use crate::{command::zen_fabric, common::assert_contains};

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn approval_needs_right_and_own_name() {
    let world = World::new().await;
    let team = world.namespace("approved").await;
    let _engine = world.core(&team);
    team.create(&config_map()).await;
    let one = remediation("paint", &json!({ "patch": "data: { door: green }" }));
    // A remediation that brings its approval with it is checked, too.
    let mut approved = one.clone();
    approved["spec"]["approval"] = json!({ "decision": "Approve", "plan": "p", "by": "writer" });
    let writer = world.as_user(&team, "writer");
    let refused = writer.try_create(&approved).await.unwrap_err();
    assert_contains(&refused, "writer lacks the verb approve");
    let mut forged = one.clone();
    forged["spec"]["rule"] = json!({ "name": "r", "uid": "u", "generation": 1 });
    let refused = writer.try_create(&forged).await.unwrap_err();
    assert_contains(&refused, "only a core says");
    writer.create(&one).await;
    let status = team.until_phase("paint", "Proposed").await;

    let refused = writer.decide("paint", &status, "writer", "Approve").await;
    assert_contains(&refused.unwrap_err(), "writer lacks the verb approve");
    let boss = world.as_user(&team, "boss");
    let refused = boss.decide("paint", &status, "writer", "Approve").await;
    assert_contains(&refused.unwrap_err(), "by must be boss");
    let phase = json!({ "status": { "phase": "Running" } });
    let path = format!("{REMEDIATIONS}/paint/status");
    let refused = team.patch(&path, &phase).await.unwrap_err();
    assert_contains(&refused, "only a core writes this");

    let kubeconfig = world.cluster.kubeconfig(&User::new("boss", []));
    let (name, kubeconfig) = (&team.name, kubeconfig.display());
    let approve = format!("approve --yes --kubeconfig {kubeconfig} {name}/paint");
    zen_fabric(&approve).await.prints(0, "Succeeded");
    let status = team.until_phase("paint", "Succeeded").await;
    assert_eq!(status["approvedBy"], "boss");
    assert_eq!(team.colors().await["door"], "green");
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn changed_target_is_proposed_again() {
    let world = World::new().await;
    let team = world.namespace("changed").await;
    let _engine = world.core(&team);
    team.create(&config_map()).await;
    let patch = json!({ "patch": "data: { door: green, wall: white }" });
    team.create(&remediation("paint", &patch)).await;
    let shown = team.until_phase("paint", "Proposed").await;
    let paint = async |door: &str| {
        let door = json!({ "data": { "door": door } });
        team.patch(COLORS, &door).await.unwrap();
    };
    paint("red").await;
    team.approve("paint", &shown).await;
    let again = team.until_reason("paint", "PlanChanged").await;
    assert_eq!(again["phase"], "Proposed");
    assert_ne!(again["plan"], shown["plan"]);
    assert_eq!(team.colors().await["door"], "red");
    team.approve("paint", &again).await;
    team.until_phase("paint", "Succeeded").await;
    let painted = json!({ "door": "green", "wall": "white" });
    assert_eq!(team.colors().await, painted);

    paint("black").await;
    team.decide("paint", &again, "admin", "Undo").await.unwrap();
    let undone = team.until_phase("paint", "Undone").await;
    let why = undone["conditions"][0]["message"].as_str().unwrap();
    assert!(why.ends_with("they stay: /data/door"), "{why}");
    assert_eq!(team.colors().await, json!({ "door": "black" }));
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn obstacles_are_reported_first() {
    let world = World::new().await;
    let team = world.namespace("wrong").await;
    let _engine = world.core(&team);
    let wrong = async |name: &str, change: &dyn Fn(&mut Value), reason: &str| {
        let mut object = remediation(name, &json!({ "patch": "data: { door: green }" }));
        change(&mut object["spec"]);
        team.create(&object).await;
        let status = team.until_reason(name, reason).await;
        let message = status["conditions"][0]["message"].as_str();
        message.unwrap().to_owned()
    };
    let why = wrong("gone", &|_| {}, "TargetGone").await;
    assert_contains(&why, "configmaps wrong/colors doesn't exist");
    let kind = |spec: &mut Value| spec["target"]["kind"] = "Map".into();
    let why = wrong("kind", &kind, "KindMissing").await;
    assert_contains(&why, "no kind Map in v1");
    team.create(&config_map()).await;
    let yaml = |spec: &mut Value| spec["action"]["patch"] = "data: [".into();
    wrong("yaml", &yaml, "BadPatch").await;
    let number = |spec: &mut Value| spec["action"]["patch"] = "data: { door: 5 }".into();
    let why = wrong("number", &number, "Refused").await;
    assert_contains(&why, "cannot unmarshal number");
    let blue = |spec: &mut Value| spec["action"]["patch"] = "data: { door: blue }".into();
    wrong("blue", &blue, "NothingToDo").await;
    // The message has what grants the missing right. In another namespace, it is that of an account which only
    // cores may impersonate.
    for (name, namespace, account) in [
        ("role", "wrong", "zen-remediator"),
        ("elsewhere", "default", "zen-remediator.wrong"),
    ] {
        let role = |spec: &mut Value| {
            spec["target"] = json!({
                "apiVersion": "v1", "kind": "LimitRange", "name": "a", "namespace": namespace,
            });
        };
        let why = wrong(name, &role, "Forbidden").await;
        let roles: Vec<Value> = serde_saphyr::from_multiple(&why).unwrap();
        assert_eq!(roles[0]["rules"][0]["resources"], json!(["limitranges"]));
        assert_eq!(roles[1]["subjects"][0]["name"], account);
        for role in &roles {
            team.create(role).await;
        }
        team.until_reason(name, "TargetGone").await;
    }
    let two_actions = json!({ "restart": {}, "delete": {} });
    for (action, why) in [
        (json!({}), "exactly one action must be set"),
        (two_actions, "exactly one action must be set"),
        (json!({ "restart": {} }), "restart is for a Deployment"),
        (json!({ "patch": "replicas" }), "must be an object in YAML"),
    ] {
        let refused = team.try_create(&remediation("a", &action)).await;
        assert_contains(&refused.unwrap_err(), why);
    }
}
