//! Follows proposals from their cause to their end: doubt about the target, findings that end and reopen, and reverts.

use api::{Observation, RemediationRule, ZenAgentRemediation};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::Dev;
use crate::common::{api::ApiExt as _, assert_contains, eventually, found};

const LONG_AGO: &str = "2026-01-01T00:00:00Z";

/// The cases share one `dev`, since most of their time is the pauses of a core.
#[tokio::test]
async fn proposals_follow_their_causes_and_targets() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    tokio::join!(
        Box::pin(a_senders_clock_only_asks_a_person(&dev)),
        Box::pin(an_open_cause_outlasts_its_target(&dev)),
        Box::pin(a_finding_withdraws_and_reopens(&dev)),
        Box::pin(a_revert_fails_a_remediation(&dev, "succeeded")),
        Box::pin(a_revert_fails_a_remediation(&dev, "verifying")),
    );
}

/// One `ConfigMap`, with what is about it. Its rule and its Observation have its name.
struct Case<'a> {
    dev: &'a Dev,
    name: &'a str,
}

impl<'a> Case<'a> {
    async fn new(dev: &'a Dev, name: &'a str) -> Self {
        let case = Self { dev, name };
        case.create_target().await;
        case
    }

    async fn create_target(&self) {
        let map = json!({ "metadata": { "name": self.name }, "data": { "door": "blue" } });
        self.dev.api::<ConfigMap>().await.create_from(map).await;
    }

    async fn patch_target(&self, patch: Value) {
        let maps = self.dev.api::<ConfigMap>().await;
        maps.merge_patch(self.name, patch).await;
    }

    /// Creates a rule, and an Observation for it. With `lifecycle`, that is a finding.
    async fn report(&self, approval: &str, detected_at: &str, lifecycle: Option<Value>) {
        let name = self.name;
        let spec = json!({
            "match": { "ingestor": "github", "eventType": name }, "approval": approval,
            "target": { "apiVersion": "v1", "kind": "ConfigMap" }, "action": { "patch": "data: { door: green }" },
        });
        let rules = self.dev.api::<RemediationRule>().await;
        rules.upsert(name, json!({ "spec": spec })).await;
        let annotations = json!({
            "zen.io/ingestor-uid": self.dev.ingestor().await.metadata.uid,
            "zen.io/received-at": Timestamp::now(),
        });
        let metadata = json!({ "name": name, "labels": { "zen.io/alert-id": name }, "annotations": annotations });
        let spec = json!({
            "source": "scanner", "category": "security", "severity": "low", "eventType": name,
            "detectedAt": detected_at, "resource": { "kind": "ConfigMap", "name": name }, "lifecycle": lifecycle,
        });
        let observation = json!({ "metadata": metadata, "spec": spec });
        self.dev.observations().await.create_from(observation).await;
    }

    async fn report_finding(&self) {
        let now = Timestamp::now().to_string();
        let lifecycle = json!({ "id": self.name, "state": "Open", "openedAt": now });
        self.report("Required", &now, Some(lifecycle)).await;
    }

    async fn propose_by_hand(&self, verify: Option<Value>) {
        let spec = json!({
            "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": self.name },
            "action": { "patch": "metadata: { labels: { a: b, c: d } }" }, "verify": verify,
        });
        let remediations = self.dev.api::<ZenAgentRemediation>().await;
        remediations
            .upsert(self.name, json!({ "spec": spec }))
            .await;
    }

    async fn until_reason(&self, reason: &str) -> Value {
        found(&format!("{} has {reason}", self.name), async || {
            let all = self.dev.api::<ZenAgentRemediation>().await.items().await;
            let own = all.iter().filter(|it| it.spec.target.name == self.name);
            own.map(|it| json!(it))
                .find(|it| it["status"]["conditions"][0]["reason"] == reason)
        })
        .await
    }

    /// Approves as `zen-fabric approve` does, but doesn't wait for the result.
    async fn approve(&self, remediation: &Value) {
        let approval =
            json!({ "decision": "Approve", "plan": remediation["status"]["plan"], "by": "al" });
        let patch = json!({ "spec": { "approval": approval } });
        let remediations = self.dev.api::<ZenAgentRemediation>().await;
        remediations.merge_patch(name_of(remediation), patch).await;
    }

    async fn shown_to_approver(&self, remediation: &Value) -> String {
        let line = format!("approve demo/{}", name_of(remediation));
        self.dev.run(&line, "\n").await.out
    }

    async fn announcements(&self, event_type: &str) -> Vec<Value> {
        let is_own = |it: &&Observation| {
            let name = it.spec.resource.as_ref().and_then(|it| it.name.as_deref());
            it.spec.event_type == event_type && name == Some(self.name)
        };
        let all = self.dev.observed().await;
        all.iter().filter(is_own).map(|it| json!(it)).collect()
    }

    /// Returns the sorted states of all proposals, each with the user who has ended it.
    async fn proposals(&self) -> Vec<String> {
        let describe = |it: &Value| {
            let text = |name: &str| it["spec"]["lifecycle"][name].as_str().unwrap_or_default();
            format!("{} {}", text("state"), text("by"))
                .trim()
                .to_owned()
        };
        let all = self.announcements("remediation_proposed").await;
        let mut states: Vec<_> = all.iter().map(describe).collect();
        states.sort();
        states
    }
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

async fn a_senders_clock_only_asks_a_person(dev: &Dev) {
    let case = Case::new(dev, "drifting").await;
    case.report("Automatic", LONG_AGO, None).await;
    let proposed = case.until_reason("TargetMayBeNewer").await;
    let shown = case.shown_to_approver(&proposed).await;
    assert_contains(&shown, "Warning: configmaps demo/drifting is younger");
    let proposal = &case.announcements("remediation_proposed").await[0];
    let lifecycle = &proposal["spec"]["lifecycle"];
    assert_eq!(lifecycle["id"], proposed["metadata"]["uid"]);
    assert_eq!(lifecycle["state"], "Open");
    assert_eq!(proposal["spec"]["details"]["ingestor"], "github");

    case.approve(&proposed).await;
    case.until_reason("AsExpected").await;
    assert_eq!(case.proposals().await, ["Decided al"]);
    let record = &case.announcements("remediation_succeeded").await[0];
    assert_eq!(record["metadata"]["labels"]["zen.io/source"], "zen-fabric");
    // Its alert has no TTL either.
    assert_eq!(record["spec"]["ttlSecondsAfterCreation"], Value::Null);
}

async fn an_open_cause_outlasts_its_target(dev: &Dev) {
    let case = Case::new(dev, "replaced").await;
    case.report_finding().await;
    let first = case.until_reason("ApprovalRequired").await;
    dev.api::<ConfigMap>().await.delete_named(case.name).await;
    case.approve(&first).await;
    case.until_reason("TargetMissing").await;
    assert_eq!(case.proposals().await, ["Open"]);

    case.create_target().await;
    let second = case.until_reason("TargetMayBeNewer").await;
    assert_eq!(name_of(&second), name_of(&first));
    assert_eq!(second["status"]["phase"], "Proposed");
    assert_ne!(second["status"]["targetUid"], first["status"]["targetUid"]);
    assert_eq!(case.proposals().await, ["Open", "Replaced"]);
    case.approve(&second).await;
    case.until_reason("AsExpected").await;
    assert_eq!(case.proposals().await, ["Decided al", "Replaced"]);
}

async fn a_finding_withdraws_and_reopens(dev: &Dev) {
    let case = Case::new(dev, "reopened").await;
    let findings = dev.observations().await;
    let change = async |annotations: Value, lifecycle: Value| {
        let patch = json!({ "metadata": { "annotations": annotations }, "spec": { "lifecycle": lifecycle } });
        findings.merge_patch(case.name, patch).await;
    };
    case.report_finding().await;
    let first = case.until_reason("ApprovalRequired").await;
    let fixed = json!({ "state": "Fixed", "endedAt": Timestamp::now() });
    change(json!({}), fixed).await;
    // The approval makes the rule ask at once.
    case.approve(&first).await;
    case.until_reason("AlertEnded").await;
    assert_eq!(case.proposals().await, ["Withdrawn"]);

    for _ in 0..2 {
        let reopened = json!({ "zen.io/reopened-at": Timestamp::now() });
        change(reopened, json!({ "state": "Open", "endedAt": null })).await;
        let renewed = json!({ "zen.io/window-end": Timestamp::now() });
        change(renewed, json!({})).await;
        case.until_reason("ApprovalRequired").await;
    }
    // The second reopening is a repeat. The end and the renewals don't count.
    let rules = dev.api::<RemediationRule>().await;
    eventually("both reopenings are counted", async || {
        let status = rules.get(case.name).await.unwrap().status;
        status.is_some_and(|it| (it.made, it.passed_over) == (2, 1))
    })
    .await;
    assert_eq!(case.proposals().await, ["Open", "Withdrawn"]);
}

async fn a_revert_fails_a_remediation(dev: &Dev, name: &str) {
    let case = Case::new(dev, name).await;
    let label = async |labels| {
        case.patch_target(json!({ "metadata": { "labels": labels } }))
            .await
    };
    label(json!({ "kustomize.toolkit.fluxcd.io/name": "apps" })).await;
    let (verify, reason) = match name {
        "verifying" => (Some(json!({ "expression": "false" })), "Verifying"),
        _ => (None, "AsExpected"),
    };
    case.propose_by_hand(verify).await;
    let proposed = case.until_reason("ApprovalRequired").await;
    assert_contains(&case.shown_to_approver(&proposed).await, "Warning: Flux");
    let details = &case.announcements("remediation_proposed").await[0]["spec"]["details"];
    assert_eq!(details["warning"], proposed["status"]["warning"]);
    assert_eq!(details["change"].as_str().unwrap().lines().count(), 2);
    case.approve(&proposed).await;
    case.until_reason(reason).await;

    label(json!({ "c": null })).await;
    let reverted = case.until_reason("Reverted").await;
    assert_eq!(reverted["status"]["phase"], "Failed");
    let failure = &case.announcements("remediation_failed").await[0]["spec"];
    assert_contains(&failure["details"].to_string(), "at /metadata/labels/c.");
    assert_eq!(failure["ttlSecondsAfterCreation"], 400 * 24 * 3_600);
}
