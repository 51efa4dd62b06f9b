//! Tests rules that start Jobs, on a real API server: each Observation gets one Job, and never more are unfinished than
//! the rule allows, whichever core is killed. No Job controller runs here, so the tests finish the Jobs themselves.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    killed::{Death, die_at_every_call, with_dying_core},
    rules::{ingestor, observation},
    world::{Team, World, role, subject},
};
use crate::common::{assert_contains, eventually};

/// Number of unfinished Jobs that a rule has at most if it doesn't say otherwise.
const AT_ONCE: usize = 10;

/// Number of events of the test in which core after core is killed. `ZEN_JOBS` sets another one for a long run.
const EVENTS: usize = 30;

fn cron_job(args: &Value) -> Value {
    let container =
        json!({ "name": "scan", "image": "scanner:1", "command": ["scan"], "args": args });
    let pod = json!({ "restartPolicy": "Never", "containers": [container] });
    json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": { "name": "scan-image" },
        "spec": {
            "suspend": true, "schedule": "0 0 1 1 *",
            "jobTemplate": { "spec": { "template": { "spec": pod } } },
        },
    })
}

fn rule() -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "RemediationRule", "metadata": { "name": "scan" },
        "spec": {
            "match": { "ingestor": "doors" },
            "target": { "apiVersion": "batch/v1", "kind": "CronJob", "name": { "value": "scan-image" } },
            "action": { "run": { "env": { "IMAGE": "event.resource.name" } } },
            "approval": "Automatic",
        },
    })
}

/// Creates what a rule needs for its Jobs, and the rule. Returns its Ingestor.
async fn prepare(team: &Team) -> Value {
    prepare_with(team, &rule()).await
}

async fn prepare_with(team: &Team, rule: &Value) -> Value {
    let name = format!("jobs-{}", team.name);
    let group = subject("Group", &format!("system:serviceaccounts:{}", team.name));
    let verbs = ["get", "create", "list"];
    for object in role(&name, "batch", &["cronjobs", "jobs"], &verbs, &group) {
        team.create(&object).await;
    }
    team.create(&cron_job(&json!(["--", "$(IMAGE)"]))).await;
    let source = team.create(&ingestor(team)).await;
    team.create(rule).await;
    source
}

async fn jobs(team: &Team) -> Vec<Value> {
    let path = "batch/v1/jobs?labelSelector=zen.io%2Frule%3Dscan";
    let mut all = team.get(path).await;
    serde_json::from_value(all["items"].take()).unwrap()
}

async fn until_started(team: &Team, jobs: usize) {
    let has_counted = async || team.rule_status("scan").await["made"] == jobs;
    eventually("the rule has started all Jobs", has_counted).await;
}

/// Checks that each event has exactly one Job.
fn assert_one_job_each(jobs: &[Value], events: usize) {
    let about = |job: &Value| job["metadata"]["annotations"]["zen.io/observation"].to_string();
    let about: BTreeSet<String> = jobs.iter().map(about).collect();
    assert_eq!((jobs.len(), about.len()), (events, events));
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn rule_reports_obstacles_then_starts() {
    let world = World::new().await;
    let team = world.namespace("scans").await;
    let _core = world.core(&team);
    let script = json!(["-c", "scan $(IMAGE)"]);
    team.create(&cron_job(&script)).await;
    let source = team.create(&ingestor(&team)).await;
    let refuses = async |pointer: &str, value: Value, why: &str| {
        let mut wrong = rule();
        *wrong.pointer_mut(pointer).unwrap() = value;
        assert_contains(&team.try_create(&wrong).await.unwrap_err(), why);
    };
    refuses("/spec/target/kind", json!("Job"), "run needs a CronJob").await;
    let why = "must be Automatic for run";
    refuses("/spec/approval", json!("Required"), why).await;
    let env = json!({ "A-B": "'a'" });
    refuses("/spec/action/run/env", env, "names must be letters").await;
    let two_actions = json!({ "run": {}, "delete": {} });
    refuses("/spec/action", two_actions, "exactly one action").await;
    let long_name = json!("a".repeat(64));
    refuses("/metadata/name", long_name, "at most 63 characters").await;
    team.create(&rule()).await;
    let mut event = observation(&source, "door");
    event["spec"]["resource"]["name"] = "$(DB_PASSWORD); rm -rf /".into();
    team.create(&event).await;

    let yaml = team.until_rule_reason("scan", "Forbidden").await;
    let roles: Vec<Value> = serde_saphyr::from_multiple(&yaml).unwrap();
    let rules = json!([
        { "apiGroups": ["batch"], "resources": ["cronjobs"], "verbs": ["get"] },
        { "apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["create", "list"] },
    ]);
    assert_eq!(roles[0]["rules"], rules, "{yaml}");
    for role in &roles {
        team.create(role).await;
    }
    let why = team.until_rule_reason("scan", "EnvInCommand").await;
    assert_contains(&why, "container scan has $(IMAGE) in a script");
    let path = "batch/v1/cronjobs/scan-image";
    let right = cron_job(&json!(["--", "$(IMAGE)"]));
    team.patch(path, &right).await.unwrap();
    team.until_rule_reason("scan", "AsExpected").await;
    let all = jobs(&team).await;
    assert_one_job_each(&all, 1);
    let env = &all[0]["spec"]["template"]["spec"]["containers"][0]["env"];
    let escaped = "$$(DB_PASSWORD); rm -rf /";
    assert_eq!(*env, json!([{ "name": "IMAGE", "value": escaped }]));
}

/// Creates an admission policy that refuses Jobs for which `expression` is false, and waits until it refuses `wrong`.
async fn enforce(team: &Team, name: &str, (expression, reason): (&str, &str), wrong: &Value) {
    let version = "admissionregistration.k8s.io/v1";
    let jobs = json!({
        "apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["jobs"],
    });
    let policy = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": { "name": name },
        "spec": {
            "matchConstraints": { "resourceRules": [jobs] },
            "validations": [{ "expression": expression, "reason": reason, "message": name }],
        },
    });
    let binding = json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": { "name": name },
        "spec": { "policyName": name, "validationActions": ["Deny"] },
    });
    team.create(&policy).await;
    team.create(&binding).await;
    let is_refused = async || {
        team.try_create(wrong)
            .await
            .is_err_and(|why| why.contains(name))
    };
    eventually("the policy is in force", is_refused).await;
}

/// Returns a Job of no rule with these labels, and no variables.
fn plain_job(labels: &Value) -> Value {
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": { "generateName": "plain-", "labels": labels },
        "spec": cron_job(&json!([]))["spec"]["jobTemplate"]["spec"],
    })
}

/// Returns the status of the rule's condition `Ready`.
async fn readiness(team: &Team) -> Value {
    let status = team.rule_status("scan").await;
    let mut conditions = status["conditions"].as_array().unwrap().iter();
    conditions.find(|it| it["type"] == "Ready").unwrap()["status"].clone()
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn refused_template_waits_and_refused_event_fails_alone() {
    let world = World::new().await;
    let team = world.namespace("policed").await;
    let _core = world.core(&team);
    let source = prepare(&team).await;
    let has_team = ("'team' in object.metadata.labels", "Invalid");
    enforce(&team, "needs-team", has_team, &plain_job(&json!({}))).await;
    team.create(&observation(&source, "front")).await;
    let why = team.until_rule_reason("scan", "Refused").await;
    assert_contains(&why, "needs-team");
    assert_eq!(readiness(&team).await, "False");
    let labels = json!({ "team": "shop" });
    let mended = json!({ "spec": { "jobTemplate": { "metadata": { "labels": labels } } } });
    let path = "batch/v1/cronjobs/scan-image";
    team.patch(path, &mended).await.unwrap();
    until_started(&team, 1).await;

    // This policy also refuses a Job without variables.
    let containers = "object.spec.template.spec.containers";
    let is_known = format!("{containers}.all(c, has(c.env) && c.env.all(e, e.value != 'cellar'))");
    let wrong = plain_job(&labels);
    enforce(&team, "no-cellar", (&is_known, "Forbidden"), &wrong).await;
    for door in ["cellar", "back"] {
        team.create(&observation(&source, door)).await;
    }
    until_started(&team, 2).await;
    let why = team.until_rule_reason("scan", "Refused").await;
    assert_contains(&why, "Observation cellar led to no action");
    assert_eq!(readiness(&team).await, "True");
    assert_eq!(team.rule_status("scan").await["failed"], 1);
    assert_one_job_each(&jobs(&team).await, 2);
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn event_that_names_no_cron_job_fails_alone() {
    let world = World::new().await;
    let team = world.namespace("chosen").await;
    let _core = world.core(&team);
    let mut rule = rule();
    rule["spec"]["target"]["name"] = json!({ "expression": "'scan-' + event.resource.name" });
    let source = prepare_with(&team, &rule).await;
    for door in ["docs", "image"] {
        team.create(&observation(&source, door)).await;
    }
    until_started(&team, 1).await;
    let why = team.until_rule_reason("scan", "TargetGone").await;
    assert_contains(&why, "scan-docs doesn't exist");
    assert_eq!(team.rule_status("scan").await["failed"], 1);
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn hourly_limit_holds_across_cores() {
    let world = World::new().await;
    let team = world.namespace("hourly").await;
    let core = world.core(&team);
    let mut rule = rule();
    rule["spec"]["perHour"] = 3.into();
    let source = prepare_with(&team, &rule).await;
    for door in ["a", "b"] {
        team.create(&observation(&source, door)).await;
    }
    until_started(&team, 2).await;
    drop(core);
    let _next = world.core(&team);
    for door in ["c", "d", "e"] {
        team.create(&observation(&source, door)).await;
    }
    let why = team.until_rule_reason("scan", "LimitReached").await;
    assert_contains(&why, "3 Jobs have started within an hour");
    assert_one_job_each(&jobs(&team).await, 3);
    let path = "zen.watcher.io/v1/remediationrules/scan";
    let unlimited = json!({ "spec": { "perHour": null } });
    team.patch(path, &unlimited).await.unwrap();
    eventually("all Jobs start", async || jobs(&team).await.len() == 5).await;
}

/// A reopening comes by the watch or by a list. Its finding's renewals start nothing, also under another core.
pub(super) async fn each_reopening_starts_one_job(world: &World) {
    let team = world.namespace("reopened").await;
    let source = prepare(&team).await;
    let change = async |annotations: Value, lifecycle: Value| {
        let patch = json!({ "metadata": { "annotations": annotations }, "spec": { "lifecycle": lifecycle } });
        let path = "zen.watcher.io/v1/observations/finding";
        team.patch(path, &patch).await.unwrap();
    };
    let renew = async || change(json!({ "zen.io/window-end": Timestamp::now() }), json!({})).await;
    let reopen = async || {
        let fixed = json!({ "state": "Fixed", "endedAt": Timestamp::now() });
        change(json!({}), fixed).await;
        let reopened = json!({ "zen.io/reopened-at": Timestamp::now() });
        change(reopened, json!({ "state": "Open", "endedAt": null })).await;
        renew().await;
    };
    // The rule handles changes in their order, and lists by name. So a later event's Job shows that it has seen all.
    let finding_jobs_before = async |event: &str| {
        team.create(&observation(&source, event)).await;
        let count = async |name: &str| {
            let is_own = |it: &&Value| it["metadata"]["annotations"]["zen.io/observation"] == name;
            jobs(&team).await.iter().filter(is_own).count()
        };
        eventually(event, async || count(event).await == 1).await;
        count("finding").await
    };
    let mut finding = observation(&source, "finding");
    finding["spec"]["lifecycle"] =
        json!({ "id": "a", "state": "Open", "openedAt": Timestamp::now() });
    let created = team.create(&finding).await["metadata"].take();
    let core = world.core(&team);
    reopen().await;
    assert_eq!(finding_jobs_before("watched").await, 2);
    drop(core);

    // Creation times have whole seconds, and the next event must be younger than `handledUntil`.
    tokio::time::sleep(Duration::from_secs(1)).await;
    reopen().await;
    world.expire_watch_after(&team, "scan", &created).await;
    let core = world.core(&team);
    assert_eq!(finding_jobs_before("listed").await, 3);
    drop(core);

    let _core = world.core(&team);
    renew().await;
    assert_eq!(finding_jobs_before("renewed").await, 3);
}

/// Kills a core while it starts Jobs, and starts another one. Returns whether the first one got as far as `death`.
async fn survives(world: &World, name: &str, death: Death) -> bool {
    let team = world.namespace(name).await;
    let source = prepare(&team).await;
    for door in ["front", "back"] {
        team.create(&observation(&source, door)).await;
    }
    let requests = with_dying_core(world, &team, death, until_started(&team, 2)).await;
    assert_one_job_each(&jobs(&team).await, 2);
    requests.dead.is_cancelled()
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn death_at_any_call_doubles_no_job() {
    let world = World::new().await;
    let case = async |name: String, death| survives(&world, &name, death).await;
    die_at_every_call("scans", case).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn limit_holds_while_cores_die() {
    let number = std::env::vars().find(|(name, _)| name == "ZEN_JOBS");
    let events = number.map_or(EVENTS, |(_, number)| number.parse().unwrap());
    let world = World::new().await;
    let team = world.namespace("many").await;
    let source = prepare(&team).await;
    for event in 0..events {
        let door = format!("door-{event}");
        team.create(&observation(&source, &door)).await;
    }
    let kills = async {
        loop {
            let core = world.core(&team);
            tokio::time::sleep(Duration::from_secs(3)).await;
            drop(core);
            // Another core takes over when the Lease has ended, and all calls with it.
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    // Each look finishes the Jobs that it finds.
    let works = async {
        loop {
            let all = jobs(&team).await;
            let unfinished = all.iter().filter(|job| job["status"]["succeeded"] != 1);
            let unfinished: Vec<&Value> = unfinished.collect();
            assert!(unfinished.len() <= AT_ONCE, "{}", unfinished.len());
            if all.len() >= events && unfinished.is_empty() {
                return;
            }
            for job in unfinished {
                let name = job["metadata"]["name"].as_str().unwrap();
                let path = format!("batch/v1/jobs/{name}/status");
                let done = json!({ "status": { "succeeded": 1 } });
                team.patch(&path, &done).await.unwrap();
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        () = kills => {}
        () = works => {}
    }
    let _last = world.core(&team);
    until_started(&team, events).await;
    assert_one_job_each(&jobs(&team).await, events);
}
