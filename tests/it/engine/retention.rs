//! Tests that the engine removes Observations when their lifetime is over, and keeps those that may still count events.

use std::{sync::Arc, time::Duration};

use api::{Observation, annotations};
use base::{Millis, testing::clock::RuntimeClock, time::Clock as _};
use embedded::faults::{Fault, Verb};
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    rig::{Rig, observations},
    specs::expiring,
};
use journal::port::Endpoints as _;

/// Lets Observations expire after a minute, and counts equal events within three minutes as one.
fn expiring_in_windows() -> Value {
    let mut spec = expiring();
    spec["dedup"] = json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "3m" });
    spec
}

fn window_end(object: &Observation) -> Millis {
    let end = &object.annotations()[annotations::WINDOW_END];
    Millis(end.parse::<jiff::Timestamp>().unwrap().as_millisecond())
}

async fn sleep_until(rig: &Rig, at: i64) {
    let left = u64::try_from(at - rig.clock.now().0).unwrap();
    sleep(Duration::from_millis(left)).await;
}

/// An Observation is as old as the API server says, also for a core whose clock is ahead.
#[tokio::test(start_paused = true)]
async fn removed_when_expired() {
    for hours_ahead in [0, 2] {
        let (mut rig, uid, spec) = Rig::with_ingestor(expiring()).await;
        let now = Millis(rig.clock.now().0 + hours_ahead * 3_600_000);
        rig.engine_clock = Arc::new(RuntimeClock::at(now));
        let _engine = rig.engine().await;
        // The sweeps are a minute apart: this one is made just before the next.
        sleep(Duration::from_secs(50)).await;
        rig.push(&uid, spec, "e1").await;
        rig.finished(&uid).await;
        sleep(Duration::from_secs(50)).await;
        assert_eq!(rig.observations().await.len(), 1);
        rig.until_observations(0).await;
        rig.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn open_window_keeps_observation() {
    let (mut rig, uid, spec) = Rig::with_ingestor(expiring_in_windows()).await;
    let _engine = rig.engine().await;
    rig.push(&uid, spec, "e1").await;
    rig.finished(&uid).await;
    let mut made = rig.observations().await.remove(0);
    if window_end(&made).0 - rig.clock.now().0 < 150_000 {
        // The rest of this window is too short for a sweep. So the next one is used, from its beginning on.
        sleep_until(&rig, window_end(&made).0 + 1).await;
        rig.push(&uid, spec, "e2").await;
        rig.finished(&uid).await;
        let all = rig.observations().await;
        made = all.into_iter().max_by_key(window_end).unwrap();
    }
    sleep_until(&rig, window_end(&made).0 - 1_000).await;
    let before = rig.journal.tally(&uid);
    rig.push(&uid, spec, "e3").await;
    let tally = rig.finished(&uid).await;
    assert_eq!(tally.deduplicated, before.deduplicated + 1, "it is there");
    rig.until_observations(0).await;
    assert!(rig.clock.now().0 >= window_end(&made).0 + 60_000);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn uncommitted_record_keeps_observation() {
    let (mut rig, uid, spec) = Rig::with_ingestor(expiring()).await;
    let engine = rig.engine().await;
    engine.gate(false);
    rig.push(&uid, spec, "e1").await;
    rig.fail_syncs(true);
    engine.gate(true);
    rig.until_observations(1).await;
    sleep(Duration::from_mins(3)).await;
    assert_eq!(rig.journal.tally(&uid).backlog, 1, "its end is not there");
    assert_eq!(rig.observations().await.len(), 1);
    rig.fail_syncs(false);
    assert_eq!(rig.finished(&uid).await.observed, 1);
    rig.until_observations(0).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn waiting_record_keeps_observation() {
    let (mut rig, uid, spec) = Rig::with_ingestor(expiring_in_windows()).await;
    let _engine = rig.engine().await;
    rig.push(&uid, spec, "e1").await;
    rig.finished(&uid).await;
    let made = rig.observations().await.remove(0);
    rig.fail(observations(Verb::Create), Fault::InternalError);
    rig.append(&uid, spec, "e2", &json!({ "kind": "pull" }))
        .await;
    sleep(Duration::from_mins(6)).await;
    assert_eq!(rig.journal.tally(&uid).backlog, 1);
    let all = rig.observations().await;
    assert_eq!((all.len(), all[0].name_any()), (1, made.name_any()));
    rig.faults().clear();
    rig.finished(&uid).await;
    rig.until_observations(0).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn failed_removal_blocks_no_other() {
    let (mut rig, uid, spec) = Rig::with_ingestor(expiring()).await;
    let _engine = rig.engine().await;
    for n in 0..20 {
        rig.push(&uid, spec, &format!("e{n}")).await;
    }
    rig.finished(&uid).await;
    // Lists are in the order of names: this one comes before all others.
    let names = rig.observations().await;
    let first = names.iter().map(kube::ResourceExt::name_any).min().unwrap();
    rig.fail(observations(Verb::Delete).name(&first), Fault::Forbidden);
    rig.until_observations(1).await;
    assert_eq!(rig.observations().await[0].name_any(), first);
    rig.faults().clear();
    rig.until_observations(0).await;
    rig.close().await;
}
