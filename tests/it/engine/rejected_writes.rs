//! Tests Observations that the API server refuses. The event becomes a dead letter (it can't be processed) only if
//! the API server would accept a plain Observation in its place.

use std::time::Duration;

use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::sleep;
use zen_fabric::{
    embedded::faults::{Fault, Verb},
    journal::Journal as _,
};

use super::{
    rig::{Rig, observations},
    specs::counting,
};

fn refuse(rig: &Rig, times: usize, verb: Verb) {
    rig.faults().plan(times, observations(verb), Fault::Invalid);
}

#[tokio::test(start_paused = true)]
async fn invalid_object_is_dead_letter() {
    let mut rig = Rig::new().await;
    let (uid, spec) = rig.accepting("github", json!({})).await;
    // Only the first create is refused. The second is the dry run of the plain object.
    refuse(&rig, 1, Verb::Create);
    let _engine = rig.engine().await;
    for id in ["e1", "e2"] {
        rig.push(&uid, spec, id).await;
        rig.finished(&uid).await;
    }
    let tally = rig.journal.tally(&uid);
    assert_eq!((tally.dead_lettered, tally.observed), (1, 1));
    let letter = &rig.journal.letters(None, 1).await[0].letter;
    assert_eq!(&*letter.reason, "Refused");
    assert!(letter.message.contains("is invalid"), "{}", letter.message);
    let made = rig.observations().await;
    assert_eq!(made.len(), 1, "a dry run makes nothing");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn general_refusal_holds_ingestor() {
    // A right that is missing holds it, too.
    for fault in [Fault::Invalid, Fault::Forbidden] {
        held_by(fault).await;
    }
}

async fn held_by(fault: Fault) {
    let mut rig = Rig::new().await;
    let (uid, spec) = rig.accepting("github", json!({})).await;
    rig.fail(observations(Verb::Create), fault);
    let _engine = rig.engine().await;
    for id in ["e1", "e2"] {
        rig.push(&uid, spec, id).await;
    }
    rig.until_condition("github", "Degraded", "WritesHeld", "")
        .await;

    sleep(Duration::from_mins(5)).await;
    let tally = rig.journal.tally(&uid);
    assert_eq!((tally.backlog, tally.dead_lettered), (2, 0));
    rig.faults().clear();
    assert_eq!(rig.finished(&uid).await.observed, 2);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn only_bad_item_is_dead_letter() {
    let mut rig = Rig::new().await;
    let (uid, spec) = rig.accepting("alerts", counting()).await;
    let down = json!({ "kind": "down" });
    let engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &down).await;
    rig.finished(&uid).await;
    let made = rig.observations().await.remove(0).name_any();
    assert!(engine.drain(Duration::from_secs(5)).await);
    // The batch of three is refused, and then the first of them alone.
    refuse(&rig, 2, Verb::Update);
    for id in ["e2", "e3", "e4"] {
        rig.append(&uid, spec, id, &down).await;
    }
    let _engine = rig.engine().await;
    let tally = rig.finished(&uid).await;
    let ends = (tally.observed, tally.dead_lettered, tally.deduplicated);
    assert_eq!(ends, (1, 1, 2));
    assert_eq!(rig.faults().pending(), 0);
    let letters = rig.journal.letters(None, 10).await;
    let reasons: Vec<_> = letters
        .iter()
        .map(|one| (&*one.event_id, &*one.letter.reason))
        .collect();
    assert_eq!(reasons, [("e2", "Refused")]);
    let object = rig.observations().await.remove(0);
    assert_eq!((object.name_any(), object.spec.count), (made, 3));
    rig.close().await;
}
