//! Tests Ingestors that read container logs, while the containers and the cores that read them restart.

use std::{collections::BTreeSet, time::Duration};

use api::{Ingestor, Observation};
use base::time::Clock as _;
use serde_json::json;
use tokio::time::sleep;

use super::{pods::Pods, rig::Rig};
use crate::common::api::uid_of;

async fn follower(rig: &Rig) -> Ingestor {
    let spec = json!({
        "source": { "webhook": null, "logs": { "podSelector": "app=web" } },
        "normalize": {
            "eventType": { "value": "line", "expression": null },
            "resource": { "name": { "expression": "headers.pod" } },
            "details": { "line": { "expression": "body" } },
        },
    });
    rig.ingestor("lines", spec).await
}

/// Returns a rig whose API server shows Pods, of which the Pod `a` runs.
async fn with_pod() -> (Rig, Pods) {
    let (mut rig, pods) = (Rig::new().await, Pods::default());
    rig.client = pods.client(rig.client.clone());
    pods.start("a");
    (rig, pods)
}

async fn until_ready(rig: &Rig, reason: &str, text: &str) {
    rig.until_condition("lines", "Ready", reason, text).await;
}

async fn until_observed(rig: &Rig, written: &BTreeSet<String>) {
    rig.until("every line is observed", || async {
        let all = rig.observations().await;
        let line = |made: &Observation| made.spec.details["line"].as_str().unwrap().to_owned();
        let lines: BTreeSet<_> = all.iter().map(line).collect();
        assert_eq!(lines.len(), all.len(), "a line became two");
        lines == *written
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn lines_come_once_across_restarts() {
    let (mut rig, pods) = with_pod().await;
    pods.log("a", rig.clock.now(), "from before");
    sleep(Duration::from_secs(5)).await;
    let ingestor = follower(&rig).await;
    let uid = uid_of(&ingestor);
    let mut engine = rig.engine().await;
    rig.put_spec(&ingestor).await;
    until_ready(&rig, "AsExpected", "the logs of pods in namespace team").await;
    let mut written = BTreeSet::new();
    pods.start("b");
    for round in 0..9 {
        for n in 0..20 {
            for pod in ["a", "b"] {
                let text = format!("{pod} {round} {n}");
                pods.log(pod, rig.clock.now(), &text);
                written.insert(text);
            }
            sleep(Duration::from_millis(70)).await;
        }
        match round % 3 {
            0 => {
                pods.end("b");
                sleep(Duration::from_secs(2)).await;
                pods.start("b");
            }
            1 => {
                engine.stopped().cancel();
                engine = rig.engine().await;
            }
            _ => {}
        }
    }
    until_observed(&rig, &written).await;
    let tally = rig.finished(&uid).await;
    assert_eq!(tally.observed, 360, "none is told twice");
    let source = rig.status("lines").await.unwrap().source.unwrap();
    assert_eq!(source.gaps, 0);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn rotated_lines_are_reported() {
    let (mut rig, pods) = with_pod().await;
    let ingestor = follower(&rig).await;
    let engine = rig.engine().await;
    rig.put_spec(&ingestor).await;
    until_ready(&rig, "AsExpected", "the logs of pods").await;
    pods.log("a", rig.clock.now(), "first");
    until_observed(&rig, &["first".to_owned()].into()).await;
    // The cursor is kept before nobody reads any more.
    sleep(Duration::from_secs(10)).await;
    engine.stopped().cancel();
    // Until its tasks have run, the engine may still take a line.
    sleep(Duration::from_secs(1)).await;
    pods.log("a", rig.clock.now(), "lost");
    pods.rotate("a");
    sleep(Duration::from_secs(1)).await;
    pods.log("a", rig.clock.now(), "last");
    let _engine = rig.engine().await;
    until_observed(&rig, &["first", "last"].map(str::to_owned).into()).await;
    let text = "before all lines were read";
    rig.until_degraded("lines", "ChangesMissed", text).await;
    let series =
        r#"source_missed_timestamp_seconds{ingestor="lines",missed="lines",namespace="team"}"#;
    assert!(rig.metric(series).is_some());
    // After ten minutes that is old.
    sleep(Duration::from_secs(10 * 60 + 15)).await;
    let degraded = rig.condition("lines", "Degraded").await;
    assert_eq!(degraded.unwrap().reason, "AsExpected");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn missing_right_is_reported() {
    let (mut rig, pods) = with_pod().await;
    pods.deny(true);
    let ingestor = follower(&rig).await;
    let _engine = rig.engine().await;
    rig.put_spec(&ingestor).await;
    until_ready(&rig, "Forbidden", "resources: [pods/log], verbs: [get]").await;
    pods.deny(false);
    pods.log("a", rig.clock.now(), "now");
    until_observed(&rig, &["now".to_owned()].into()).await;
    until_ready(&rig, "AsExpected", "the logs of pods").await;
    // One that is open outlives the right to it, but not for long.
    pods.deny(true);
    until_ready(&rig, "Forbidden", "pods/log").await;
    rig.close().await;
}
