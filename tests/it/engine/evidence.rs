//! Tests that only evidence ends a finding, and which of its changes a receiver hears of.

use std::time::Duration;

use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    findings::DAY,
    rig::within,
    scanned::{SETTLED_AFTER, Scanned, counts, entry, scan},
};

const UNSCANNED: &str = r#"findings_unscanned{ingestor="trivy",namespace="team"}"#;

/// Returns a cluster whose Deployment `web` has `count` open findings.
async fn with_findings(period: &str, count: usize) -> Scanned {
    let mut cluster = Scanned::new(period).await;
    cluster.deploy("web");
    cluster.report("web", &scan(0..count, "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(cluster.messages("siem", "trivy").len(), count);
    cluster
}

/// Returns the severity or the state in each message after the first `known`.
fn news(cluster: &Scanned, known: usize) -> Vec<String> {
    let messages = cluster.messages("siem", "trivy").split_off(known);
    messages.iter().map(|it| entry(it).unwrap().1).collect()
}

async fn until_counts(cluster: &Scanned, expected: Value) {
    let holds = async || counts(&cluster.stored().await) == expected;
    cluster.rig.until(&expected.to_string(), holds).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_scan_keeps_its_findings_until_the_workload_is_gone() {
    let mut cluster = with_findings("4m", 6).await;
    cluster.expire("web").await;
    for _ in 0..5 {
        cluster.report("db", &scan([], "")).await;
        sleep(DAY).await;
    }
    assert_eq!(counts(&cluster.stored().await), json!({ "high": 6 }));
    assert_eq!(news(&cluster, 6), [""; 0]);
    assert_eq!(cluster.rig.metric(UNSCANNED).as_deref(), Some("6"));
    let status = cluster.rig.status("trivy").await.unwrap();
    let expected = json!({ "findings": 6, "workloads": ["Deployment team/web"] });
    assert_eq!(json!(status.unscanned), expected);
    let readers = cluster.deployments.lock().unwrap().readers.clone();
    assert_eq!(
        json!(readers),
        json!(["system:serviceaccount:team:zen-source"])
    );

    cluster.delete("web").await;
    until_counts(&cluster, json!({ "Gone": 6 })).await;
    let rig = &cluster.rig;
    rig.until_status("trivy", |it| it.unscanned.is_none()).await;
    assert_eq!(rig.metric(UNSCANNED).as_deref(), Some("0"));
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_update_that_fixes_two_of_ten_ends_two_and_announces_none() {
    let mut cluster = with_findings("48h", 10).await;
    let before = cluster.findings().await;
    cluster.report("web", &scan(2..10, "high,2,")).await;
    let fixed = until_counts(&cluster, json!({ "Fixed": 2, "high": 8 }));
    within(60_000, fixed).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(news(&cluster, 10), ["Fixed"; 2]);
    for (old, new) in before.iter().zip(cluster.findings().await) {
        let [old_life, life] = [old, &new].map(|it| it.spec.lifecycle.clone().unwrap());
        assert_eq!(
            (new.uid(), &life.opened_at),
            (old.uid(), &old_life.opened_at)
        );
        let version = if life.is_open() { "2" } else { "1" };
        assert_eq!(new.spec.details["installed"], version);
        assert_eq!(new.metadata.generation, Some(2), "one write for each");
    }
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_rescan_that_changes_nothing_writes_nothing_although_the_core_restarts() {
    let mut cluster = with_findings("48h", 3).await;
    let before = cluster.findings().await;
    cluster.report("db", &scan([], "")).await;
    cluster.expire("web").await;
    for is_planned in [true, false] {
        sleep(SETTLED_AFTER).await;
        cluster.take_over(is_planned).await;
    }
    sleep(SETTLED_AFTER).await;
    assert_eq!(cluster.rig.metric(UNSCANNED).as_deref(), Some("3"));
    cluster.report("web", &scan(0..3, "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(cluster.findings().await, before);

    // The next core has never seen the report that had the findings.
    cluster.expire("web").await;
    cluster.take_over(true).await;
    sleep(SETTLED_AFTER).await;
    cluster.report("web", &scan(1..3, "high,1,")).await;
    until_counts(&cluster, json!({ "Fixed": 1, "high": 2 })).await;
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_workload_that_is_deleted_during_a_takeover_is_gone() {
    let mut cluster = with_findings("48h", 3).await;
    // The finding that has noted the workload may be among the fixed ones.
    for first in [1, 2] {
        cluster.report("web", &scan(first..3, "high,1,")).await;
        sleep(SETTLED_AFTER).await;
    }
    cluster.delete("web").await;
    cluster.take_over(false).await;
    let gone = until_counts(&cluster, json!({ "Fixed": 2, "Gone": 1 }));
    within(60_000, gone).await;
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_mapping_replaces_no_unscanned_finding() {
    let mut cluster = with_findings("4m", 2).await;
    cluster.report("db", &scan([0], "low,1,")).await;
    cluster.expire("web").await;
    sleep(SETTLED_AFTER).await;
    let details = json!({ "team": { "value": "shop" } });
    let spec = json!({ "normalize": { "details": details } });
    cluster.edit(spec).await;
    sleep(DAY * 3).await;
    assert_eq!(news(&cluster, 2), ["low"]);
    assert_eq!(cluster.rig.metric(UNSCANNED).as_deref(), Some("2"));
    cluster.report("web", &scan([0], "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(news(&cluster, 3), ["Replaced"]);
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_lowered_severity_and_a_first_fix_are_news_and_a_later_fix_is_not() {
    let mut cluster = with_findings("48h", 1).await;
    let threshold = json!({ "name": "threshold", "keepIf": "event.severity != 'low'" });
    cluster.edit(json!({ "filters": [threshold] })).await;
    let uid = cluster.findings().await[0].uid();
    for (found, expected) in [
        ("medium,1,", Some("medium")),
        ("medium,1,2", Some("medium")),
        ("medium,1,3", None),
        ("low,1,3", Some("Accepted")),
        ("medium,1,3", Some("medium")),
    ] {
        let known = cluster.messages("siem", "trivy").len();
        cluster.report("web", &scan([0], found)).await;
        sleep(SETTLED_AFTER).await;
        assert_eq!(news(&cluster, known), expected.as_slice(), "{found}");
        let finding = cluster.findings().await.remove(0);
        assert_eq!(
            finding.spec.details["fixed"],
            found.rsplit(',').next().unwrap()
        );
        assert_eq!(finding.uid(), uid);
        let by = (expected == Some("Accepted")).then_some("threshold");
        assert_eq!(finding.spec.lifecycle.unwrap().by.as_deref(), by);
    }
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_argo_rollouts_expired_report_is_no_evidence() {
    // No Deployment has the name of its ReplicaSet.
    let mut cluster = Scanned::new("4m").await;
    cluster.report("canary", &scan(0..3, "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    cluster.report("db", &scan([], "")).await;
    cluster.expire("canary").await;
    sleep(Duration::from_mins(1)).await;
    assert_eq!(counts(&cluster.stored().await), json!({ "high": 3 }));
    cluster.report("canary", &scan(1..3, "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    cluster.expire("canary").await;
    sleep(DAY * 3).await;
    assert_eq!(news(&cluster, 3), ["Fixed", "Unreported", "Unreported"]);
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_workload_that_cannot_be_read_is_reported_and_prevents_no_fix() {
    let mut cluster = with_findings("48h", 2).await;
    cluster.deployments.lock().unwrap().are_forbidden = true;
    cluster.expire("web").await;
    let is_reported = |status: &api::IngestorStatus| {
        let why = status.unscanned.clone().and_then(|it| it.unreadable);
        why.is_some_and(|it| it.contains("Deployment team/web"))
    };
    cluster.rig.until_status("trivy", is_reported).await;
    cluster.report("web", &scan([0], "high,1,")).await;
    until_counts(&cluster, json!({ "Fixed": 1, "high": 1 })).await;
    cluster.rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn without_a_scope_a_rescan_is_no_news_and_a_lasting_absence_is() {
    let mut cluster = with_findings("8m", 2).await;
    cluster.edit(json!({ "dedup": { "scope": null } })).await;
    cluster.report("db", &scan([], "")).await;
    sleep(SETTLED_AFTER).await;
    cluster.expire("web").await;
    within(60_000, until_counts(&cluster, json!({ "Unreported": 2 }))).await;
    let findings = cluster.findings().await;
    assert!(
        findings
            .iter()
            .all(|it| it.labels().contains_key("zen.io/absent"))
    );
    cluster.report("web", &scan([0], "high,1,")).await;
    sleep(SETTLED_AFTER).await;
    assert_eq!(
        counts(&cluster.stored().await),
        json!({ "Unreported": 1, "high": 1 })
    );
    assert_eq!(news(&cluster, 2), [""; 0]);
    sleep(DAY).await;
    assert_eq!(news(&cluster, 2), ["Unreported"]);
    cluster.rig.close().await;
}
