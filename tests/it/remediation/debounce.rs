//! Tests the guide's rule with `debounce` on a real API server: a burst starts one Job, for the newest push and after
//! its predecessor, also if a core is killed. No Job controller runs here, so the test finishes the Jobs itself.

use std::cell::Cell;

use api::Observation;
use jiff::{SignedDuration, Timestamp};
use kube::{
    Api,
    api::{DeleteParams, ListParams},
};
use serde_json::{Value, json};

use super::{
    rules::observation,
    world::{Team, World, role, subject},
};
use crate::common::{api::ingestor_manifest, assert_contains, found};

const GUIDE: &str = include_str!("../../../docs/remediation.md");
const RULE: &str = "zen.watcher.io/v1/remediationrules/build";

/// Returns the first object of the guide's first YAML block that has this text, without its namespace.
fn from_guide(text: &str) -> Value {
    let blocks = GUIDE.split("```yaml\n").skip(1);
    let mut blocks = blocks.map(|it| it.split_once("```").unwrap().0);
    let block = blocks.find(|it| it.contains(text)).unwrap();
    let mut object: Value = serde_saphyr::from_str(block.split("---").next().unwrap()).unwrap();
    object["metadata"]
        .as_object_mut()
        .unwrap()
        .remove("namespace");
    object
}

/// A namespace with the guide's `CronJob` and rule.
struct Builds {
    team: Team,
    ingestor: Value,
    began_at: Timestamp,
    /// Number of pushes that were sent.
    pushes: Cell<i64>,
}

impl Builds {
    /// `run` is merged into the rule's `action.run`.
    async fn new(world: &World, name: &str, run: &Value) -> Self {
        let team = world.namespace(name).await;
        let group = subject("Group", &format!("system:serviceaccounts:{}", team.name));
        let cron_jobs = role(
            &format!("templates-{name}"),
            "batch",
            &["cronjobs"],
            &["get"],
            &group,
        );
        let jobs = role(
            &format!("jobs-{name}"),
            "batch",
            &["jobs"],
            &["create", "list"],
            &group,
        );
        for object in cron_jobs.iter().chain(&jobs) {
            team.create(object).await;
        }
        team.create(&from_guide("kind: CronJob\n")).await;
        let ingestor = ingestor_manifest(&team.name, "github", json!({}));
        let ingestor = team.create(&ingestor).await;
        team.create(&from_guide("debounce:")).await;
        let builds = Self {
            team,
            ingestor,
            began_at: Timestamp::now(),
            pushes: Cell::new(0),
        };
        builds.edit(run).await;
        builds
    }

    async fn edit(&self, run: &Value) {
        let patch = json!({ "spec": { "action": { "run": run } } });
        self.team.patch(RULE, &patch).await.unwrap();
    }

    /// Returns the Observation of a push that arrived after all earlier ones. It has the name of its commit.
    fn next_push(&self, branch: &str, commit: &str) -> Value {
        let number = self.pushes.replace(self.pushes.get() + 1);
        let mut push = observation(&self.ingestor, commit);
        let received_at = self.began_at + SignedDuration::from_millis(number);
        push["metadata"]["annotations"]["zen.io/received-at"] = json!(received_at);
        push["spec"]["eventType"] = "github_push".into();
        push["spec"]["resource"] = json!({ "kind": "Repository", "name": "octo/shop" });
        push["spec"]["details"] = json!({ "ref": branch, "sha": commit });
        push
    }

    async fn push(&self, branch: &str, commits: &[&str]) {
        for commit in commits {
            self.team.create(&self.next_push(branch, commit)).await;
        }
    }

    async fn jobs(&self) -> Vec<Value> {
        let mut list = self.team.get("batch/v1/jobs").await;
        serde_json::from_value(list["items"].take()).unwrap()
    }

    async fn until_job(&self, commit: &str) -> Value {
        let is_own = |job: &Value| commit_of(job) == commit;
        found(commit, async || self.jobs().await.into_iter().find(is_own)).await
    }

    async fn assert_jobs(&self, expected: &[&str]) {
        let jobs = self.jobs().await;
        let mut commits: Vec<&str> = jobs.iter().map(commit_of).collect();
        commits.sort_unstable();
        assert_eq!(commits, expected);
    }

    async fn finish(&self, job: &Value) {
        let conditions =
            ["SuccessCriteriaMet", "Complete"].map(|it| json!({ "type": it, "status": "True" }));
        let now = Timestamp::now();
        let status = json!({ "startTime": now, "completionTime": now, "succeeded": 1, "conditions": conditions });
        let path = format!(
            "batch/v1/jobs/{}/status",
            job["metadata"]["name"].as_str().unwrap()
        );
        self.team
            .patch(&path, &json!({ "status": status }))
            .await
            .unwrap();
    }

    async fn until_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        found(what, async || {
            Some(self.team.rule_status("build").await).filter(&holds)
        })
        .await
    }

    /// Waits until the status says that this commit's Observation waits for this Job.
    async fn until_behind(&self, commit: &str, job: &Value) -> Value {
        let is_behind =
            |it: &Value| it["observation"] == commit && it["waitsFor"] == job["metadata"]["name"];
        let has_it = |status: &Value| {
            status["waiting"]
                .as_array()
                .is_some_and(|all| all.iter().any(is_behind))
        };
        self.until_status("a push waits for its predecessor", has_it)
            .await
    }
}

fn commit_of(job: &Value) -> &str {
    job["metadata"]["annotations"]["zen.io/observation"]
        .as_str()
        .unwrap()
}

/// On a stalled machine, a period can pass between any two calls. So each burst is read under a period of an hour.
async fn a_burst_starts_its_newest_after_its_predecessor(world: &World) {
    let builds = Builds::new(world, "bursts", &json!({ "debounce": { "period": "1h" } })).await;
    let core = world.core(&builds.team);
    let late = builds.next_push("main", "m0");
    let mut burst = ["m1", "m2", "m3", "m4", "m5"].map(|it| builds.next_push("main", it));
    burst.swap(3, 4);
    builds.push("docs", &["d1"]).await;
    for push in &burst {
        builds.team.create(push).await;
    }
    let status = builds
        .until_status("all are read", |it| it["superseded"] == 4)
        .await;
    assert!(!status["waiting"].to_string().contains("main"), "{status}");
    builds.assert_jobs(&[]).await;
    drop(core);

    builds
        .edit(&json!({ "debounce": { "period": "1s" } }))
        .await;
    let core = world.core(&builds.team);
    let first = builds.until_job("m5").await;
    assert_eq!(first["metadata"]["annotations"]["zen.io/supersedes"], "4");
    builds.team.create(&late).await;
    let is_settled = |it: &Value| it["made"] == 2 && it["superseded"] == 5;
    builds
        .until_status("the late push is superseded", is_settled)
        .await;
    builds.push("main", &["m6", "m7"]).await;
    builds.until_behind("m7", &first).await;
    builds.team.until_rule_reason("build", "AsExpected").await;
    builds.assert_jobs(&["d1", "m5"]).await;
    drop(core);

    builds.finish(&first).await;
    let _core = world.core(&builds.team);
    let status = builds
        .until_status("the last has started", |it| it["made"] == 3)
        .await;
    builds.assert_jobs(&["d1", "m5", "m7"]).await;
    assert_eq!([&status["superseded"], &status["passedOver"]], [6, 6]);
    assert_eq!(status.get("waiting"), None);
    let observations = builds.team.get("zen.watcher.io/v1/observations").await;
    assert_eq!(observations["items"].as_array().unwrap().len(), 9);
}

async fn edits_and_limits_keep_the_order(world: &World) {
    let run = json!({ "atOnce": 1, "debounce": { "period": "1s" } });
    let builds = Builds::new(world, "edits", &run).await;
    let _core = world.core(&builds.team);
    let mut keyless = builds.next_push("", "keyless");
    keyless["spec"]["details"] = json!({ "sha": "keyless" });
    builds.team.create(&keyless).await;
    let why = builds
        .team
        .until_rule_reason("build", "ExpressionErrors")
        .await;
    assert_contains(&why, "keyless led to no action: action.run.debounce.key");
    builds.push("main", &["m1"]).await;
    let first = builds.until_job("m1").await;
    builds.push("docs", &["d1"]).await;
    let why = builds.team.until_rule_reason("build", "LimitReached").await;
    assert_contains(&why, "1 Jobs are running (atOnce)");

    let edited = json!({ "atOnce": 10, "debounce": { "key": "event.details.ref" } });
    builds.edit(&edited).await;
    builds.finish(&builds.until_job("d1").await).await;
    builds.push("main", &["m2"]).await;
    builds.until_behind("m2", &first).await;
    builds.assert_jobs(&["d1", "m1"]).await;

    builds.edit(&json!({ "debounce": null })).await;
    builds.until_job("m2").await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn a_full_rule_says_so_and_loses_nothing() {
    let world = World::new().await;
    let builds = Builds::new(&world, "full", &json!({ "debounce": { "period": "1h" } })).await;
    let core = world.core(&builds.team);
    for branch in (0..256).map(|it| format!("b{it}")) {
        builds.push(&branch, &[&branch]).await;
    }
    let has_all = |it: &Value| it["waiting"].get(255).is_some();
    builds.until_status("all keys wait", has_all).await;
    builds.push("last", &["last"]).await;
    let why = builds.team.until_rule_reason("build", "LimitReached").await;
    assert_contains(&why, "256 keys wait for their Jobs");
    drop(core);

    // What is deleted while it waits is missed, and makes room.
    let observations: Api<Observation> =
        Api::namespaced(builds.team.client.clone(), &builds.team.name);
    let others = ListParams::default().fields("metadata.name!=last");
    observations
        .delete_collection(&DeleteParams::default(), &others)
        .await
        .unwrap();
    builds
        .edit(&json!({ "debounce": { "period": "1s" } }))
        .await;
    let _core = world.core(&builds.team);
    let is_done = |it: &Value| it["made"] == 1 && it["missed"] == 256;
    builds.until_status("all keys have left", is_done).await;
    builds.assert_jobs(&["last"]).await;
}

/// The cases share one API server, whose start costs more than they do.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn only_the_last_push_starts_a_job() {
    let world = World::new().await;
    tokio::join!(
        Box::pin(a_burst_starts_its_newest_after_its_predecessor(&world)),
        Box::pin(edits_and_limits_keep_the_order(&world)),
    );
}
