//! Tests findings: Observations that stay while they are reported (`dedup.untilAbsentFor`).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::Observation;
use embedded::faults::{Fault, RequestMatcher, Verb};
use engine::start::Handle;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use reports::{
    Local,
    testing::{FakeFacts, serving},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    rig::{Rig, ends, observations, within},
    specs::{dropping_all, expiring},
};
use crate::common::api::{ApiExt as _, uid_of};

/// Stands for a day. As in the samples, a finding stays for two.
pub(super) const DAY: Duration = Duration::from_mins(2);

/// Makes a finding of each key in an event's `data`.
pub(super) fn scanner() -> Value {
    let mut spec = expiring();
    spec["explode"] = json!("body.?data.orValue({}).map(key, key)");
    spec["normalize"] = json!({ "eventType": { "expression": "item" } });
    spec["dedup"] =
        json!({ "strategy": "fingerprint", "fields": ["eventType"], "untilAbsentFor": "4m" });
    spec
}

pub(super) fn report(findings: impl IntoIterator<Item = usize>) -> Value {
    let data: Value = findings
        .into_iter()
        .map(|n| (format!("cve_{n}"), "found"))
        .collect();
    json!({ "data": data })
}

/// Starts an engine that watches `count` reports with one finding each, and waits for their Observations.
async fn watching(count: usize) -> (Rig, Handle) {
    let mut rig = Rig::new().await;
    let reports = rig.api::<ConfigMap>();
    for n in 0..count {
        reports.upsert(&format!("report-{n}"), report([n])).await;
    }
    let mut spec = scanner();
    let informer = json!({ "version": "v1", "resource": "configmaps", "initial": "Emit" });
    spec["source"] = json!({ "webhook": null, "informer": informer });
    rig.accepting("github", spec).await;
    let engine = rig.engine().await;
    rig.until_observations(count).await;
    (rig, engine)
}

/// Returns a rig as [`watching`] does, and its gateway. Reports are read only while that serves the Ingestor's spec.
async fn editable(count: usize) -> (Rig, Handle, Arc<FakeFacts>) {
    let (mut rig, engine) = watching(count).await;
    assert!(engine.drain(Duration::from_secs(5)).await);
    let gateway = Arc::new(FakeFacts::serving_all());
    let source = Local::new(Arc::clone(&rig.journal) as _, Arc::clone(&gateway) as _);
    let engine = rig.engine_on(Arc::new(source)).await;
    (rig, engine, gateway)
}

async fn edit_and_serve(rig: &Rig, gateway: &FakeFacts, spec: &Value) {
    let edited = rig.edit("github", spec).await;
    rig.put_spec(&edited).await;
    let facts = serving(edited.metadata.generation.unwrap());
    gateway.set(&uid_of(&edited), Some(facts));
}

/// Returns the UIDs of all Observations. One that was deleted and created again has another.
async fn uids(rig: &Rig) -> BTreeSet<String> {
    let all = rig.observations().await.into_iter();
    all.map(|it| it.metadata.uid.unwrap()).collect()
}

/// Returns the numbers of the findings that are open.
async fn open(rig: &Rig) -> BTreeSet<usize> {
    let all = rig.observations().await.into_iter();
    let open = all.filter(|it| it.spec.lifecycle.as_ref().unwrap().is_open());
    open.filter_map(|it| it.spec.event_type.strip_prefix("cve_")?.parse().ok())
        .collect()
}

async fn only(rig: &Rig) -> Observation {
    let [one]: [Observation; 1] = rig.observations().await.try_into().unwrap();
    one
}

#[tokio::test(start_paused = true)]
async fn a_week_of_untouched_recreated_and_emptied_reports() {
    let (mut rig, mut engine) = watching(3).await;
    let first = uids(&rig).await;
    let reports = rig.api::<ConfigMap>();
    reports
        .merge_patch("report-2", json!({ "data": null }))
        .await;
    for _ in 0..7 {
        reports.delete_named("report-1").await;
        reports.upsert("report-1", report([1])).await;
        assert!(engine.drain(Duration::from_secs(5)).await);
        engine = rig.engine().await;
        sleep(DAY).await;
    }
    assert!(uids(&rig).await.is_subset(&first));
    let left = rig.observations().await.into_iter();
    let mut left: Vec<_> = left.map(|it| it.spec.event_type).collect();
    left.sort();
    assert_eq!(left, ["cve_0", "cve_1"]);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_round_that_fails_halfway_is_reported_and_finished() {
    // The first page has 16 objects.
    let (rig, _engine) = watching(20).await;
    let first = uids(&rig).await;
    sleep(Duration::from_secs(10)).await;
    // After a change, the watch reconnects without a list, so the faults meet only the round.
    rig.api::<ConfigMap>().upsert("empty", json!({})).await;
    let lists = || RequestMatcher::verb(Verb::List).resource("configmaps");
    // A round asks for the current version, and then for its pages.
    rig.faults()
        .plan(2, lists(), Fault::Slow(Duration::from_millis(1)));
    rig.fail(lists(), Fault::InternalError);
    rig.until_degraded("github", "SourceUnavailable", "untilAbsentFor")
        .await;
    rig.faults().clear();
    sleep(DAY * 4).await;
    assert_eq!(uids(&rig).await, first);
    let degraded = rig.condition("github", "Degraded").await.unwrap();
    assert_eq!(degraded.status, "False");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn findings_outlast_a_silent_scanner_but_not_their_ingestor() {
    let (mut rig, uid, spec) = Rig::with_ingestor(scanner()).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "first", &report([1, 2])).await;
    sleep(DAY * 4).await;
    assert_eq!(uids(&rig).await.len(), 2);
    sleep(Duration::from_secs(30)).await;
    rig.append(&uid, spec, "second", &report([1])).await;
    assert_eq!(ends(rig.finished(&uid).await), (1, 1, 0));
    rig.until_observations(1).await;
    assert_eq!(only(&rig).await.spec.event_type, "cve_1");
    rig.ingestors().delete_named("github").await;
    rig.until_observations(0).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_filter_that_is_wrong_for_a_while_deletes_nothing() {
    let (mut rig, uid, spec) = Rig::with_ingestor(scanner()).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "first", &report([1])).await;
    sleep(DAY).await;
    let edited = rig.edit("github", &dropping_all()).await;
    let wrong = rig.put_spec(&edited).await;
    rig.append(&uid, wrong, "second", &report([1])).await;
    sleep(DAY).await;
    assert_eq!(ends(rig.finished(&uid).await), (1, 0, 0));
    assert_eq!(uids(&rig).await.len(), 1);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_renewal_wins_against_a_deletion() {
    let (mut rig, uid, spec) = Rig::with_ingestor(scanner()).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "first", &report([1])).await;
    sleep(DAY * 3).await;
    let first = only(&rig).await;
    let delay = Fault::Slow(Duration::from_secs(4));
    rig.faults().plan(1, observations(Verb::Delete), delay);
    rig.append(&uid, spec, "empty", &json!({})).await;
    let is_deleting = async || rig.faults().pending() == 0;
    rig.until("the deletion is on its way", is_deleting).await;
    rig.append(&uid, spec, "again", &report([1])).await;
    sleep(DAY).await;
    assert_eq!(only(&rig).await.uid(), first.uid());
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn distinct_findings_leave_room_for_an_alert() {
    let mut spec = scanner();
    // The core counts the namespace while the scan runs.
    spec["output"]["observation"]["maxPerMinute"] = json!(60);
    let (mut rig, uid, spec) = Rig::with_ingestor(spec).await;
    let (falco, alerts) = rig.accepting("falco", json!({})).await;
    rig.max_observations = 120;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "scan", &report(0..150)).await;
    rig.until_degraded("github", "WritesHeld", "Raise the limit")
        .await;
    let count = uids(&rig).await.len();
    assert!((100..115).contains(&count), "{count}");
    rig.push(&falco, alerts, "attack").await;
    assert_eq!(within(2_000, rig.finished(&falco)).await.observed, 1);
    sleep(Duration::from_secs(20)).await;
    let degraded = rig.condition("github", "Degraded").await.unwrap();
    assert_eq!(degraded.reason, "WritesHeld");
    // The request was acknowledged, so no finding may vanish.
    assert_eq!(rig.finished(&uid).await.dead_lettered, 1);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn skipped_findings_appear_once_old_ones_have_expired() {
    const SKIPPED: &str = r#"findings_skipped{ingestor="github",namespace="team"}"#;
    let (mut rig, engine) = watching(1).await;
    let reports = rig.api::<ConfigMap>();
    reports.upsert("preview", report(1..120)).await;
    rig.until_observations(120).await;
    assert!(engine.drain(Duration::from_secs(5)).await);
    rig.max_observations = 120;
    let _engine = rig.engine().await;
    rig.until_degraded("github", "WritesHeld", "are skipped")
        .await;
    reports.delete_named("preview").await;
    reports.upsert("new", report([500])).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(open(&rig).await, [0].into());
    rig.until("the new finding is open", async || {
        let is_open = open(&rig).await.contains(&500);
        let is_reported = rig.metric(SKIPPED);
        assert!(is_open || is_reported.as_deref() == Some("1"));
        is_open
    })
    .await;
    rig.until_degraded("github", "AsExpected", "").await;
    assert_eq!(rig.status("github").await.unwrap().dead_lettered, Some(0));
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_mark_that_cannot_be_written_is_reported_and_retried() {
    let (rig, _engine) = watching(2).await;
    rig.fail(observations(Verb::Update), Fault::InternalError);
    rig.api::<ConfigMap>().delete_named("report-1").await;
    rig.until_degraded("github", "WritesHeld", "state of a finding")
        .await;
    rig.faults().clear();
    rig.until("it is marked", async || open(&rig).await == [0].into())
        .await;
    rig.until_degraded("github", "AsExpected", "").await;
    let gauge =
        r#"findings{ingestor="github",namespace="team",resource_namespace="",severity="info"}"#;
    assert_eq!(rig.metric(gauge).as_deref(), Some("1"));
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_renewal_needs_no_room() {
    let (mut rig, uid, spec) = Rig::with_ingestor(scanner()).await;
    let engine = rig.engine().await;
    rig.append(&uid, spec, "first", &report([1])).await;
    rig.finished(&uid).await;
    let first = only(&rig).await;
    assert!(engine.drain(Duration::from_secs(5)).await);
    rig.max_observations = 1;
    let _engine = rig.engine().await;
    sleep(DAY).await;
    rig.append(&uid, spec, "second", &report([1])).await;
    assert_eq!(ends(rig.finished(&uid).await), (1, 1, 0));
    let renewed = only(&rig).await;
    let end = "zen.io/window-end";
    assert!(renewed.annotations()[end] > first.annotations()[end]);
    assert_eq!(renewed.spec, first.spec);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn the_guides_filter_accepts_a_finding_until_its_date() {
    let (rig, _engine, gateway) = editable(2).await;
    let guide = include_str!("../../../docs/findings.md");
    let filter = guide
        .lines()
        .find_map(|line| line.trim().strip_prefix("keepIf: "))
        .unwrap();
    // The rig's clock begins with 2026.
    let filter = filter
        .trim_matches('"')
        .replace("2027-03-01T00:00", "2026-01-01T00:02")
        .replace("CVE-2026-1000", "cve_1");
    let normalize = json!({ "details": { "id": { "expression": "item" } } });
    let spec =
        json!({ "normalize": normalize, "filters": [{ "name": "accepted", "keepIf": filter }] });
    edit_and_serve(&rig, &gateway, &spec).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(open(&rig).await, [0].into());
    sleep(DAY * 2).await;
    assert_eq!(open(&rig).await, [0, 1].into());
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_fingerprint_does_not_wait_for_the_next_round() {
    let (rig, _engine, gateway) = editable(2).await;
    for (fields, observations) in [
        (json!(["eventType"]), 2),
        (json!(["eventType", "severity"]), 4),
    ] {
        let spec = json!({ "dedup": { "fields": fields, "untilAbsentFor": "48h" } });
        edit_and_serve(&rig, &gateway, &spec).await;
        sleep(Duration::from_secs(40)).await;
        assert_eq!(uids(&rig).await.len(), observations);
        assert_eq!(open(&rig).await, [0, 1].into());
    }
    rig.close().await;
}
