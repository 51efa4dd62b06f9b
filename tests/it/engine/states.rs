//! Tests that one selector lists all that is open, and what the sweep does with each state.

use std::time::Duration;

use api::{
    Observation, ZenAgentRemediation,
    observation::{Lifecycle, OPEN_SELECTOR},
};
use base::{Millis, time::Clock as _};
use embedded::faults::{Fault, Verb};
use kube::{
    Resource as _, ResourceExt as _,
    api::{ListParams, Patch},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    gateways::Gateways,
    rig::{Rig, observations},
    specs::expiring,
};
use crate::common::{api::ApiExt as _, create};

/// Two turns of the sweep.
pub(super) const TWO_SWEEPS: Duration = Duration::from_secs(130);

fn alerts() -> Value {
    json!({ "normalize": {
        "ended": { "expression": "body.ended" },
        "details": { "fingerprint": { "expression": "body.id" } },
    } })
}

fn findings() -> Value {
    json!({ "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "untilAbsentFor": "1h" } })
}

fn with(mut spec: Value, more: &Value) -> Value {
    json_patch::merge(&mut spec, more);
    spec
}

fn alert(id: &str, ended: bool) -> Value {
    json!({ "kind": "alert", "id": id, "ended": ended })
}

async fn open(rig: &Rig) -> Vec<Observation> {
    let selector = ListParams::default().fields(OPEN_SELECTOR);
    rig.api().list(&selector).await.unwrap().items
}

async fn lifecycles(rig: &Rig) -> Vec<Lifecycle> {
    let all = rig.observations().await.into_iter();
    all.filter_map(|it| it.spec.lifecycle).collect()
}

/// Returns the states in alphabetical order.
async fn states(rig: &Rig) -> Vec<String> {
    let mut states = Vec::from_iter(lifecycles(rig).await.into_iter().map(|it| it.state));
    states.sort();
    states
}

async fn until_states(rig: &Rig, expected: &[&str]) {
    let what = format!("the states {expected:?}");
    rig.until(&what, async || states(rig).await == expected)
        .await;
}

/// Creates an Observation of Zen Fabric about the Ingestor `github`, with a TTL of five minutes.
async fn own_observation(rig: &Rig, metadata: Value, spec: &Value) {
    let common = json!({
        "source": "zen-fabric", "category": "operations", "severity": "high", "ttlSecondsAfterCreation": 300,
        "detectedAt": "2026-01-01T00:00:00Z", "resource": { "kind": "Ingestor", "name": "github" },
    });
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": metadata, "spec": with(common, spec),
    });
    create::<Observation>(&rig.client, "team", object).await;
}

#[tokio::test(start_paused = true)]
async fn only_the_last_accepted_is_open_and_the_gauge_agrees() {
    let mut bench = Gateways::new(2, alerts()).await;
    let start = bench.clock.now();
    // All of these wait at two gateways, so that their writes overlap.
    for (second, id) in (0..24).zip(["firing", "resolved"].into_iter().cycle()) {
        let gateway = second as usize / 2 % 2;
        let body = alert(id, second == 23);
        let mut event = bench.event(gateway, &format!("e{second}"), &body).await;
        event.accepted_at = Millis(start.0 + second * 1_000);
        bench.accept(gateway, event).await;
    }
    sleep(Duration::from_secs(30)).await;
    let _core = bench.sole_engine().await;
    bench.finished_in(0).await;
    bench.finished_in(1).await;
    let [last] = open(&bench).await.try_into().unwrap();
    assert_eq!(last.annotations()["zen.io/event-id"], "e22");
    let lifecycle = last.spec.lifecycle.as_ref().unwrap();
    assert_eq!(lifecycle.id, last.labels()["zen.io/alert-id"]);
    assert_eq!(lifecycle.opened_at.0.as_millisecond(), start.0);
    let all = lifecycles(&bench).await;
    assert!(all.len() == 24 && all.iter().all(|it| it.changed_at.is_none()));

    let gauge = || bench.metric(r#"open_observations{severity="info",source="github"}"#);
    sleep(TWO_SWEEPS).await;
    assert_eq!(gauge().as_deref(), Some("1"));
    let end = bench.event(0, "end", &alert("firing", true)).await;
    bench.accept(0, end).await;
    sleep(TWO_SWEEPS).await;
    assert_eq!((open(&bench).await.len(), gauge()), (0, None));
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_costs_no_list() {
    let dedup =
        json!({ "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" } });
    let (mut rig, uid, spec) = Rig::with_ingestor(with(alerts(), &dedup)).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &alert("a", false)).await;
    rig.finished(&uid).await;
    rig.fail(observations(Verb::List), Fault::InternalError);
    rig.append(&uid, spec, "e2", &alert("a", false)).await;
    assert_eq!(rig.finished(&uid).await.deduplicated, 1);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_update_holds_no_alert_up_and_the_sweep_makes_it_good() {
    let (mut rig, uid, spec) = Rig::with_ingestor(alerts()).await;
    let _engine = rig.engine().await;
    rig.fail(observations(Verb::Update), Fault::Forbidden);
    for (event, ended) in [("e1", false), ("e2", true)] {
        rig.append(&uid, spec, event, &alert("a", ended)).await;
        assert_eq!(rig.finished(&uid).await.dead_lettered, 0);
    }
    assert_eq!(states(&rig).await, ["Open", "Resolved"]);
    let advice = "out of date until cores may update Observations";
    rig.until_degraded("github", "WritesHeld", advice).await;
    rig.faults().clear();
    until_states(&rig, &["Resolved", "Resolved"]).await;
    rig.until_degraded("github", "AsExpected", "").await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_end_whose_answer_was_lost_resolves_without_the_sweep() {
    let (mut rig, uid, spec) = Rig::with_ingestor(alerts()).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &alert("a", false)).await;
    rig.finished(&uid).await;
    let faults = rig.faults();
    faults.plan(0, observations(Verb::Create), Fault::AnswerLost);
    rig.append(&uid, spec, "e2", &alert("a", true)).await;
    assert_eq!(rig.finished(&uid).await.observed, 2);
    assert_eq!(states(&rig).await, ["Resolved", "Resolved"]);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_end_finds_the_beginning_that_an_earlier_release_has_stored() {
    let required = json!({ "dedup": { "requireBeginning": true } });
    let (mut rig, uid, spec) = Rig::with_ingestor(with(alerts(), &required)).await;
    let _engine = rig.engine().await;
    for id in ["0.6.0", "0.7.0"] {
        rig.append(&uid, spec, id, &alert(id, false)).await;
    }
    rig.finished(&uid).await;
    for object in rig.observations().await {
        let mut patch = json!({ "spec": { "lifecycle": null } });
        if object.spec.details["fingerprint"] == "0.6.0" {
            patch["metadata"] = json!({ "labels": { "zen.io/alert-id": null } });
        }
        let api = rig.api::<Observation>();
        api.merge_patch(&object.name_any(), patch).await;
    }
    for id in ["0.6.0", "0.7.0", "unbegun"] {
        let event = format!("end-{id}");
        rig.append(&uid, spec, &event, &alert(id, true)).await;
    }
    let tally = rig.finished(&uid).await;
    assert_eq!((tally.observed, tally.deduplicated), (4, 1));
    assert_eq!(states(&rig).await, ["Resolved"; 3]);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn no_timer_ends_an_alert_and_a_ttl_counts_from_the_end() {
    let ttl = json!({ "output": { "observation": { "ttlSecondsAfterCreation": 600 } } });
    let (mut rig, uid, spec) = Rig::with_ingestor(with(alerts(), &ttl)).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &alert("forgotten", false))
        .await;
    rig.append(&uid, spec, "e2", &alert("a", false)).await;
    sleep(Duration::from_mins(9)).await;
    rig.append(&uid, spec, "e3", &alert("a", true)).await;
    sleep(Duration::from_mins(5)).await;
    assert_eq!(states(&rig).await, ["Resolved", "Resolved"]);
    rig.until_observations(0).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_open_finding_outlives_its_ttl_and_ends_as_unreported() {
    let (mut rig, uid, spec) = Rig::with_ingestor(with(findings(), &expiring())).await;
    let _engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &json!({ "kind": "old" }))
        .await;
    sleep(Duration::from_mins(70)).await;
    assert_eq!(states(&rig).await, ["Open"], "its scanner is silent");
    rig.append(&uid, spec, "e2", &json!({ "kind": "new" }))
        .await;
    until_states(&rig, &["Open", "Unreported"]).await;
    let mut all = rig.observations().await.into_iter();
    let old = all.find(|it| it.spec.event_type == "old").unwrap();
    assert_eq!(old.labels()["zen.io/absent"], "true");
    assert!(old.spec.lifecycle.unwrap().changed_at.is_some(), "news");
    until_states(&rig, &["Open"]).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn what_0_7_0_has_written_gets_its_state_without_news() {
    let (mut rig, uid, spec) = Rig::with_ingestor(alerts()).await;
    let (scanner, scan) = rig.accepting("scanner", findings()).await;
    let engine = rig.engine().await;
    for (event, id, ended) in [("e1", "a", false), ("e2", "b", false), ("e3", "b", true)] {
        rig.append(&uid, spec, event, &alert(id, ended)).await;
        rig.finished(&uid).await;
    }
    rig.push(&scanner, scan, "e4").await;
    rig.finished(&scanner).await;
    let before = lifecycles(&rig).await;
    engine.stopped().cancel();
    for object in rig.observations().await {
        let mut patch = json!({ "spec": { "lifecycle": null } });
        if object.spec.ended.is_none() {
            patch["metadata"] = json!({ "labels": { "zen.io/alert-id": null } });
        }
        let api = rig.api::<Observation>();
        api.merge_patch(&object.name_any(), patch).await;
    }
    let _engine = rig.engine().await;
    until_states(&rig, &["Open", "Open", "Resolved", "Resolved"]).await;
    assert_eq!(lifecycles(&rig).await, before);
    assert!(before.iter().all(|it| it.changed_at.is_none()));
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_alarm_is_open_for_as_long_as_its_ingestor_has_it() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({ "silentAfter": "10m" })).await;
    let _engine = rig.engine().await;
    until_states(&rig, &["Open"]).await;
    let [alarm] = open(&rig).await.try_into().unwrap();
    assert_eq!(alarm.labels()["zen.io/source"], "zen-fabric");
    assert_eq!(alarm.spec.details["ingestor"], "github");

    // The same alarm as 0.7.0 writes it, with a short TTL.
    sleep(Duration::from_secs(2)).await;
    let earlier_form = json!({ "eventType": "sender_silent", "ended": false });
    own_observation(&rig, json!({ "name": "repeat" }), &earlier_form).await;
    sleep(Duration::from_mins(15)).await;
    assert_eq!(states(&rig).await, ["Open", "Replaced"]);
    assert_eq!(open(&rig).await[0].spec.lifecycle, alarm.spec.lifecycle);

    rig.push(&uid, spec, "back").await;
    until_states(&rig, &["Replaced", "Resolved", "Resolved"]).await;

    // The next silence is open, although the core that has ended this one had a clock that was ahead.
    let mut all = rig.observations().await.into_iter();
    let end = all.find(|it| it.spec.ended == Some(true)).unwrap();
    let ahead = json!({ "annotations": { "zen.io/received-at": "2026-01-02T00:00:00.5Z" } });
    let (api, patch) = (rig.api::<Observation>(), json!({ "metadata": ahead }));
    api.merge_patch(&end.name_any(), patch).await;
    sleep(Duration::from_mins(12)).await;
    assert_eq!(open(&rig).await.len(), 1);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn the_sweep_ends_a_proposal_whose_end_was_missed_or_refused() {
    assert_sweep_counts_and_ends("remediation_proposed").await;
}

#[tokio::test(start_paused = true)]
async fn the_sweep_ends_the_announcement_of_a_block_whose_end_was_missed_or_refused() {
    assert_sweep_counts_and_ends("remediation_blocked").await;
}

async fn assert_sweep_counts_and_ends(event_type: &str) {
    let mut rig = Rig::new().await;
    let remediations = rig.api::<ZenAgentRemediation>();
    let phases = ["Proposed", "Succeeded", "Expired", "deleted"];
    for phase in phases {
        let name = phase.to_lowercase();
        let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
        let remediation = json!({
            "apiVersion": ZenAgentRemediation::api_version(&()), "kind": "ZenAgentRemediation",
            "metadata": { "name": name }, "spec": { "target": target, "action": { "restart": {} } },
        });
        let made = create::<ZenAgentRemediation>(&rig.client, "team", remediation).await;
        let uid = made.uid().unwrap();
        let metadata = json!({
            "name": name, "labels": { "zen.io/alert-id": uid },
            "annotations": { "zen.io/subject": format!("{name}/{uid}") },
        });
        let lifecycle = json!({ "id": uid, "state": "Open", "openedAt": "2026-01-01T00:00:00Z" });
        let proposal = json!({ "eventType": event_type, "lifecycle": lifecycle });
        own_observation(&rig, metadata, &proposal).await;
        if phase == "deleted" {
            remediations.delete_named(&name).await;
        } else {
            let began_at = (phase == "Succeeded").then_some("2026-01-01T00:00:00Z");
            let status = Patch::Merge(json!({ "status": { "phase": phase, "beganAt": began_at } }));
            let options = Default::default();
            let patched = remediations.patch_status(&name, &options, &status);
            patched.await.unwrap();
        }
    }
    rig.fail(observations(Verb::Update), Fault::Forbidden);
    let _engine = rig.engine().await;
    let until_refused = async |count: &str| {
        let gauge = || rig.metric("engine_refused_states");
        rig.until(count, async || gauge().as_deref() == Some(count))
            .await;
    };
    until_refused("3").await;
    rig.faults().clear();
    until_states(&rig, &["Decided", "Expired", "Open", "Withdrawn"]).await;
    until_refused("0").await;
    let all = lifecycles(&rig).await;
    assert!(all.iter().all(|it| it.changed_at.is_some() != it.is_open()));
    sleep(Duration::from_mins(10)).await;
    assert_eq!(states(&rig).await, ["Open"], "it outlives its TTL");
    rig.close().await;
}
