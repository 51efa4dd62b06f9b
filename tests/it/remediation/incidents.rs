//! Tests rules in an incident: many attacked Pods, vanished ones, floods and takeovers.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use cluster::User;
use futures::future::join_all;
use http::{Method, Request, Response};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, client::Body};
use serde_json::{Value, json};

use super::{
    jobs::each_reopening_starts_one_job,
    rules::{green_doors, ingestor, observation, observe, rule},
    world::{Core, REMEDIATIONS, Team, World, config_map, remediation, role, subject},
};
use crate::{
    command::zen_fabric,
    common::{api::ApiExt as _, assert_contains, eventually, found},
};

const RULE: &str = "zen.watcher.io/v1/remediationrules/paint";

/// The cases share an API server, whose start takes longer than most of them.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn rules_outlast_incidents() {
    let world = World::new().await;
    tokio::join!(
        Box::pin(each_attacked_pod_gets_one_proposal(&world, 25, 10)),
        Box::pin(vanished_pods_take_no_place(&world, 100)),
        Box::pin(an_automatic_rule_gives_up_what_waited_or_floods(&world)),
        Box::pin(a_proposal_ends_with_its_alert(&world)),
        Box::pin(a_proposal_follows_its_target_while_an_alert_fires(&world)),
        Box::pin(a_later_alert_counts_in_the_targets_namespace(&world)),
        Box::pin(an_unreadable_target_shows_before_and_after_a_change(&world)),
        Box::pin(each_reopening_starts_one_job(&world)),
        Box::pin(a_rule_knows_that_it_lacks_a_permission(&world)),
        Box::pin(a_listed_renewal_triggers_nothing(&world)),
        Box::pin(a_denial_needs_no_announcement(&world)),
        Box::pin(no_watch_starts_while_remediation_is_off(&world)),
    );
}

#[tokio::test]
#[ignore = "needs kube-apiserver, and takes minutes: make test-long"]
async fn rules_outlast_large_incidents() {
    let world = World::new().await;
    tokio::join!(
        Box::pin(each_attacked_pod_gets_one_proposal(&world, 250, 100)),
        Box::pin(vanished_pods_take_no_place(&world, 1_000)),
    );
}

/// Starts a core for a new namespace with this rule. Also returns the rule's Ingestor.
async fn start(world: &World, namespace: &str, rule: &Value) -> (Team, Core, Value) {
    let team = world.namespace(namespace).await;
    let core = world.core(&team);
    let source = team.create(&ingestor(&team)).await;
    team.create(rule).await;
    team.until_rule_reason("paint", "AsExpected").await;
    (team, core, source)
}

fn quarantine(max_open: usize) -> Value {
    let mut rule = rule("Required");
    rule["spec"]["target"]["kind"] = "Pod".into();
    rule["spec"]["action"]["patch"] = "metadata: { labels: { quarantine: 'true' } }".into();
    rule["spec"]["maxOpen"] = max_open.into();
    rule
}

async fn alert(team: &Team, source: &Value, pod: &str) {
    let mut alert = observation(source, pod);
    alert["spec"]["resource"]["kind"] = "Pod".into();
    team.create(&alert).await;
}

async fn create_pod(team: &Team, name: &str) {
    let spec = json!({ "containers": [{ "name": "web", "image": "web" }] });
    let pod =
        json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec });
    team.create(&pod).await;
}

async fn attack(team: &Team, source: &Value, pod: &str) {
    create_pod(team, pod).await;
    alert(team, source, pod).await;
}

async fn remediations(team: &Team) -> Vec<Value> {
    serde_json::from_value(team.get(REMEDIATIONS).await["items"].take()).unwrap()
}

async fn until_count(team: &Team, field: &str, count: usize) {
    let what = format!("the rule in {} has {field}: {count}", team.name);
    eventually(&what, async || {
        team.rule_status("paint").await[field] == count
    })
    .await;
}

/// Waits until `select` finds something in the list of all remediations. A core takes them in turn, so a new one may
/// wait for hundreds of requests. The time limit therefore begins anew with each change of a phase.
async fn found_while_phases_change<T>(
    team: &Team,
    what: &str,
    select: impl Fn(Vec<Value>) -> Option<T>,
) -> T {
    let phases = |all: &[Value]| Vec::from_iter(all.iter().map(|it| it["status"]["phase"].clone()));
    let mut last_phases = None;
    loop {
        let all = found(what, async || {
            // A long list is expensive, so it is read less often than other conditions.
            tokio::time::sleep(Duration::from_millis(500)).await;
            let all = remediations(team).await;
            (Some(phases(&all)) != last_phases).then_some(all)
        })
        .await;
        last_phases = Some(phases(&all));
        if let Some(selected) = select(all) {
            return selected;
        }
    }
}

async fn until_remediations(team: &Team, count: usize) {
    let are_enough = |all: Vec<Value>| (all.len() >= count).then_some(());
    found_while_phases_change(team, "the rule makes remediations", are_enough).await;
}

/// Waits for proposals that nobody has decided on, denies them, and returns their names.
async fn deny_proposals(team: &Team, max_open: usize) -> Vec<String> {
    let proposals = found_while_phases_change(team, "a proposal waits", |mut all| {
        all.retain(|it| it["status"]["phase"] != "Denied");
        assert!(all.len() <= max_open, "{} are open", all.len());
        all.retain(|it| it["status"]["phase"] == "Proposed" && it["spec"]["approval"].is_null());
        (!all.is_empty()).then_some(all)
    })
    .await;
    let mut names = Vec::new();
    for proposal in &proposals {
        let name = proposal["metadata"]["name"].as_str().unwrap();
        team.decide(name, &proposal["status"], "admin", "Deny")
            .await
            .unwrap();
        names.push(name.to_owned());
    }
    names
}

/// Waits until new objects are younger than all existing ones. Creation times have whole seconds.
async fn next_second() {
    tokio::time::sleep(Duration::from_millis(1_100)).await;
}

async fn each_attacked_pod_gets_one_proposal(world: &World, pod_count: usize, max_open: usize) {
    let (team, core, source) = start(world, "attacked", &quarantine(max_open)).await;
    for number in 0..pod_count {
        attack(&team, &source, &format!("web-{number}")).await;
    }
    until_remediations(&team, max_open).await;
    let message = team.until_rule_reason("paint", "LimitReached").await;
    assert_contains(&message, "raise maxOpen");
    drop(core);
    let _next = world.core(&team);
    let mut denied = 0;
    while denied < pod_count - max_open {
        denied += deny_proposals(&team, max_open).await.len();
    }
    until_remediations(&team, pod_count).await;
    until_count(&team, "made", pod_count).await;
    let all = remediations(&team).await;
    let pods: BTreeSet<_> = all
        .iter()
        .map(|it| it["spec"]["target"]["name"].as_str())
        .collect();
    assert_eq!((all.len(), pods.len()), (pod_count, pod_count));
    assert_eq!(team.rule_status("paint").await["passedOver"], 0);
    let denial = team.until_observation("remediation_denied").await;
    assert_eq!(denial["spec"]["details"]["cause"], "door_blue");
}

async fn vanished_pods_take_no_place(world: &World, pod_count: u64) {
    let (team, core, source) = start(world, "vanished", &quarantine(1)).await;
    drop(core);
    let mut late = observation(&source, "recreated");
    late["spec"]["resource"]["kind"] = "Pod".into();
    late["metadata"]["annotations"]["zen.io/received-at"] = "2026-01-01T00:00:00Z".into();
    team.create(&late).await;
    create_pod(&team, "recreated").await;
    let next = world.core(&team);
    let pods: Vec<_> = (1..pod_count)
        .map(|number| format!("gone-{number}"))
        .collect();
    for pods in pods.chunks(10) {
        join_all(pods.iter().map(|pod| alert(&team, &source, pod))).await;
    }
    attack(&team, &source, "web").await;
    // Each step has its own time limit, so that a busy machine only has to make progress. The status counts whole batches.
    let labels = format!(r#"namespace="{}",outcome="failed",rule="paint""#, team.name);
    let failed = format!("rule_observations_total{{{labels}}}");
    for count in (5..=pod_count).step_by(5) {
        next.until_metric_reaches(&failed, count).await;
    }
    let has_counted =
        async || team.rule_status("paint").await["failed"].as_u64() >= Some(pod_count);
    eventually("vanished Pods are counted", has_counted).await;
    let proposal = team.until_observation("remediation_proposed").await;
    assert_eq!(proposal["spec"]["resource"]["name"], "web");
    assert_eq!(remediations(&team).await.len(), 1);
    team.until_rule_reason("paint", "TargetGone").await;
}

async fn an_automatic_rule_gives_up_what_waited_or_floods(world: &World) {
    let mut careful = rule("Required");
    careful["spec"]["maxOpen"] = 1.into();
    let (team, _core, source) = start(world, "switched", &careful).await;
    for door in ["first", "second", "third"] {
        observe(&team, &source, door).await;
    }
    team.until_rule_reason("paint", "LimitReached").await;
    next_second().await;
    let automatic = json!({ "spec": { "approval": "Automatic", "maxOpen": null } });
    team.patch(RULE, &automatic).await.unwrap();
    until_count(&team, "missed", 2).await;
    assert_eq!(remediations(&team).await.len(), 1);

    // Patches that the API server refuses use up the 19 places that are left.
    let refused = json!({ "spec": { "action": { "patch": "data: { door: 5 }" } } });
    let generation = team.patch(RULE, &refused).await.unwrap()["metadata"]["generation"].as_u64();
    until_count(&team, "observedGeneration", generation.unwrap() as usize).await;
    for number in 0..19 {
        observe(&team, &source, &format!("refused-{number}")).await;
    }
    observe(&team, &source, "last").await;
    until_count(&team, "missed", 3).await;
    assert_contains(
        &team.until_rule_reason("paint", "LimitReached").await,
        "given up",
    );
    assert_eq!(green_doors(&team).await, 0);
}

async fn a_proposal_ends_with_its_alert(world: &World) {
    let (team, _core, source) = start(world, "withdrawn", &quarantine(5)).await;
    let transition = async |name: &str, ended: bool| {
        let mut alert = observation(&source, name);
        alert["spec"]["resource"] = json!({ "kind": "Pod", "name": "web" });
        alert["spec"]["ended"] = ended.into();
        alert["metadata"]["labels"]["zen.io/alert-id"] = "miner".into();
        team.create(&alert).await;
    };
    create_pod(&team, "web").await;
    transition("begins", false).await;
    team.until_observation("remediation_proposed").await;
    let name = remediations(&team).await[0]["metadata"]["name"].take();
    let name = name.as_str().unwrap();
    let proposed = team.until_phase(name, "Proposed").await;
    transition("ends", true).await;
    // The proposal may be withdrawn before the approval comes.
    team.decide(name, &proposed, "admin", "Approve").await.ok();
    assert_eq!(
        team.until_reason(name, "AlertEnded").await["phase"],
        "Expired"
    );
    let withdrawal = team.until_observation("remediation_withdrawn").await;
    assert_eq!(withdrawal["spec"]["severity"], "info");
    let proposal = team.until_observation("remediation_proposed").await;
    assert_eq!(proposal["spec"]["lifecycle"]["state"], "Withdrawn");
}

async fn a_proposal_follows_its_target_while_an_alert_fires(world: &World) {
    let (team, core, source) = start(world, "followed", &rule("Required")).await;
    let transition = async |name: &str, id: &str, ended: bool| {
        let mut alert = observation(&source, "colors");
        alert["metadata"]["name"] = name.into();
        alert["spec"]["ended"] = ended.into();
        alert["metadata"]["labels"]["zen.io/alert-id"] = id.into();
        team.create(&alert).await;
    };
    team.create(&config_map()).await;
    transition("first", "a", false).await;
    transition("second", "b", false).await;
    until_count(&team, "passedOver", 1).await;
    let name = remediations(&team).await[0]["metadata"]["name"].take();
    let name = name.as_str().unwrap();
    team.until_reason(name, "ApprovalRequired").await;

    // A new core reviews the proposals at once, and not after 30 seconds.
    drop(core);
    transition("first-ends", "a", true).await;
    let maps = Api::<ConfigMap>::namespaced(team.client.clone(), &team.name);
    maps.delete_named("colors").await;
    let core = world.core(&team);
    team.until_reason(name, "TargetMissing").await;
    drop(core);
    let replacement = team.create(&config_map()).await;
    let _core = world.core(&team);
    let status = team.until_reason(name, "TargetMayBeNewer").await;
    assert_eq!(status["targetUid"], replacement["metadata"]["uid"]);
}

async fn a_later_alert_counts_in_the_targets_namespace(world: &World) {
    let (shop, bank) = (world.namespace("shop").await, world.namespace("bank").await);
    let mut rule = rule("Required");
    rule["spec"]["target"]["namespaces"] = json!([shop.name, bank.name]);
    let team = world.namespace("guards").await;
    let cores = subject("Group", "system:serviceaccounts:zen-system");
    let mut grant = role("guards", "", &["serviceaccounts"], &["impersonate"], &cores);
    grant[0]["rules"][0]["resourceNames"] = json!([format!("zen-remediator.{}", team.name)]);
    for object in grant.iter().chain([&rule]) {
        team.create(object).await;
    }
    let source = team.create(&ingestor(&team)).await;
    let transition = async |of: &Team, id: &str, ended: bool| {
        let mut alert = observation(&source, "colors");
        alert["metadata"]["name"] = format!("{id}-{ended}").into();
        alert["metadata"]["labels"]["zen.io/alert-id"] = id.into();
        alert["spec"]["resource"]["namespace"] = of.name.as_str().into();
        alert["spec"]["ended"] = ended.into();
        team.create(&alert).await;
    };
    shop.create(&config_map()).await;
    bank.create(&config_map()).await;
    for (of, id) in [(&shop, "a"), (&bank, "b"), (&shop, "c")] {
        transition(of, id, false).await;
    }
    let core = world.core(&team);
    until_count(&team, "passedOver", 1).await;
    let mut proposals = Vec::new();
    for it in remediations(&team).await {
        let name = it["metadata"]["name"].as_str().unwrap().to_owned();
        let status = team.until_reason(&name, "ApprovalRequired").await;
        proposals.push((name, status, it["spec"]["target"]["namespace"] == shop.name));
    }
    assert_eq!(proposals.len(), 2);

    drop(core);
    transition(&shop, "a", true).await;
    transition(&bank, "b", true).await;
    for (name, status, _) in &proposals {
        team.approve(name, status).await;
    }
    let _next = world.core(&team);
    for (name, _, is_in_shop) in &proposals {
        let reason = if *is_in_shop {
            "AsExpected"
        } else {
            "AlertEnded"
        };
        team.until_reason(name, reason).await;
    }
    assert_eq!((green_doors(&shop).await, green_doors(&bank).await), (1, 0));
}

async fn an_unreadable_target_shows_before_and_after_a_change(world: &World) {
    let team = world.namespace("unreadable").await;
    let blind_core = || {
        let (client, _) = forbidding(world, |it| it.uri().path().ends_with("/colors"));
        World::core_with(client, &team)
    };
    let state_of = async |event_type: &str| {
        let announcement = team.until_observation(event_type).await;
        announcement["spec"]["lifecycle"].clone()
    };
    let mut map = config_map();
    map["metadata"]["labels"] = json!({ "kustomize.toolkit.fluxcd.io/name": "apps" });
    team.create(&map).await;
    let action = json!({ "patch": "data: { door: green }" });
    let created = team.create(&remediation("paint", &action)).await;
    let core = world.core(&team);
    let proposed = team.until_phase("paint", "Proposed").await;
    drop(core);

    team.approve("paint", &proposed).await;
    let core = blind_core();
    team.until_reason("paint", "Forbidden").await;
    let blocked = state_of("remediation_blocked").await;
    assert_eq!(blocked["id"], created["metadata"]["uid"]);
    assert_eq!(blocked["state"], "Open");
    assert_eq!(state_of("remediation_proposed").await["state"], "Replaced");
    drop(core);

    let core = world.core(&team);
    team.until_phase("paint", "Succeeded").await;
    let blocked = state_of("remediation_blocked").await;
    assert_eq!([&blocked["state"], &blocked["by"]], ["Decided", "admin"]);
    drop(core);

    let core = blind_core();
    let unknown = team.until_reason("paint", "RevertUnknown").await;
    assert_eq!(unknown["phase"], "Succeeded");
    let grant = unknown["conditions"][0]["message"].as_str().unwrap();
    assert_contains(grant, "a revert would go unnoticed");
    let grant = serde_saphyr::from_multiple::<Value>(grant).unwrap();
    assert_eq!(grant[0]["rules"][0]["resources"], json!(["configmaps"]));
    core.until_metric_reaches("remediations_revert_unknown", 1)
        .await;
    team.create(&ingestor(&team)).await;
    let kubeconfig = world.cluster.kubeconfig(&User::admin());
    let (namespace, kubeconfig) = (&team.name, kubeconfig.display());
    let check = format!("check --timeout=0s -n {namespace} --kubeconfig {kubeconfig}");
    let note = format!("note: Remediation {namespace}/paint can't read its target: RevertUnknown");
    eventually(&note, async || zen_fabric(&check).await.err.contains(&note)).await;
    drop(core);

    let _core = world.core(&team);
    team.until_reason("paint", "AsExpected").await;
}

async fn a_rule_knows_that_it_lacks_a_permission(world: &World) {
    let team = world.namespace("unpermitted").await;
    let _core = world.core(&team);
    team.create(&ingestor(&team)).await;
    let mut rule = rule("Required");
    rule["spec"]["target"]["kind"] = "LimitRange".into();
    team.create(&rule).await;
    let grant = team.until_rule_reason("paint", "Forbidden").await;
    for object in serde_saphyr::from_multiple::<Value>(&grant).unwrap() {
        team.create(&object).await;
    }
    team.until_rule_reason("paint", "AsExpected").await;
}

async fn a_listed_renewal_triggers_nothing(world: &World) {
    let team = world.namespace("renewed").await;
    let source = team.create(&ingestor(&team)).await;
    team.create(&rule("Required")).await;
    observe(&team, &source, "a-finding").await;
    let path = "zen.watcher.io/v1/observations/a-finding";
    let created = team.get(path).await["metadata"].take();
    let renewal =
        json!({ "metadata": { "annotations": { "zen.io/window-end": "2100-01-01T00:00:00Z" } } });
    team.patch(path, &renewal).await.unwrap();
    next_second().await;
    observe(&team, &source, "new").await;
    world.expire_watch_after(&team, "paint", &created).await;
    let _core = world.core(&team);
    until_count(&team, "made", 1).await;
    assert_eq!(
        remediations(&team).await[0]["spec"]["target"]["name"],
        "new"
    );
}

/// Returns a core's client that lacks the right for some requests, and the URIs that it has refused.
fn forbidding(
    world: &World,
    is_forbidden: fn(&Request<Body>) -> bool,
) -> (Client, Arc<Mutex<Vec<String>>>) {
    let inner = world.cluster.client(&User::core()).unwrap();
    let refused = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&refused);
    let service = tower::service_fn(move |request: Request<Body>| {
        let (inner, log) = (inner.clone(), Arc::clone(&log));
        async move {
            if !is_forbidden(&request) {
                return inner.send(request).await;
            }
            log.lock().unwrap().push(request.uri().to_string());
            let body = Body::from(b"User core cannot do that".to_vec());
            Ok(Response::builder().status(403).body(body).unwrap())
        }
    });
    (Client::new(service, "default"), refused)
}

async fn a_denial_needs_no_announcement(world: &World) {
    let (team, core, source) = start(world, "unannounced", &rule("Required")).await;
    observe(&team, &source, "door").await;
    team.until_observation("remediation_proposed").await;
    drop(core);
    let (client, _) = forbidding(world, |request| {
        request.method() == Method::POST && request.uri().path().ends_with("/observations")
    });
    let _next = World::core_with(client, &team);
    let names = deny_proposals(&team, 1).await;
    let status = team.until_phase(&names[0], "Denied").await;
    assert_contains(&status.to_string(), "wasn't announced");
}

async fn no_watch_starts_while_remediation_is_off(world: &World) {
    let team = world.namespace("disabled").await;
    let (client, refused) = forbidding(world, |request| {
        request.uri().path().contains("remediation")
    });
    let _core = World::core_with(client, &team);
    eventually("the core has asked twice", async || {
        refused.lock().unwrap().len() >= 2
    })
    .await;
    let refused = refused.lock().unwrap();
    assert!(
        refused.iter().all(|uri| uri.ends_with("?limit=1")),
        "{refused:?}"
    );
}
