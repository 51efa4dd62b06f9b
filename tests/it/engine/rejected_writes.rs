//! Tests Observations that the API server refuses. The event becomes a dead letter (it can't be processed) only if
//! the API server would accept a plain Observation in its place.

use std::time::Duration;

use embedded::faults::{Fault, Verb};
use kube::ResourceExt as _;
use serde_json::json;
use tokio::time::sleep;

use super::{
    rig::{Rig, ends, observations},
    specs::counting,
};
use crate::common::assert_contains;
use journal::port::{Endpoints as _, Letters as _};

#[tokio::test(start_paused = true)]
async fn general_refusal_holds_ingestor() {
    // A right that is missing holds it, too.
    for fault in [Fault::Invalid, Fault::Forbidden] {
        let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
        rig.fail(observations(Verb::Create), fault);
        let _engine = rig.engine().await;
        for id in ["e1", "e2"] {
            rig.push(&uid, spec, id).await;
        }
        rig.until_degraded("github", "WritesHeld", "").await;

        sleep(Duration::from_mins(5)).await;
        let tally = rig.journal.tally(&uid);
        assert_eq!((tally.backlog, tally.dead_lettered), (2, 0));
        rig.faults().clear();
        assert_eq!(rig.finished(&uid).await.observed, 2);
        rig.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_object_is_dead_letter() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    // Only the first create is refused. The second is the dry run of the plain object.
    let create = observations(Verb::Create);
    rig.faults().plan(1, create, Fault::Invalid);
    let _engine = rig.engine().await;
    for id in ["e1", "e2"] {
        rig.push(&uid, spec, id).await;
        rig.finished(&uid).await;
    }
    let tally = rig.journal.tally(&uid);
    assert_eq!((tally.dead_lettered, tally.observed), (1, 1));
    let dead = rig.journal.letters(None, 1).await.remove(0);
    assert_eq!((&*dead.event_id, &*dead.letter.reason), ("e1", "Refused"));
    assert_eq!(rig.observations().await.len(), 1, "a dry run makes nothing");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn only_bad_item_is_dead_letter() {
    let (mut rig, uid, spec) = Rig::with_ingestor(counting()).await;
    let down = json!({ "kind": "down" });
    let engine = rig.engine().await;
    rig.append(&uid, spec, "e1", &down).await;
    rig.finished(&uid).await;
    let made = rig.observations().await.remove(0).name_any();
    assert!(engine.drain(Duration::from_secs(5)).await);
    // The batch of three is refused, and then the first of them alone.
    let update = observations(Verb::Update);
    rig.faults().plan(2, update, Fault::Invalid);
    for id in ["e2", "e3", "e4"] {
        rig.append(&uid, spec, id, &down).await;
    }
    let _engine = rig.engine().await;
    assert_eq!(ends(rig.finished(&uid).await), (1, 2, 1));
    assert_eq!(rig.faults().pending(), 0);
    let dead = rig.journal.letters(None, 10).await.remove(0);
    assert_eq!((&*dead.event_id, &*dead.letter.reason), ("e2", "Refused"));
    assert_contains(&dead.letter.message, "is invalid");
    let all = rig.observations().await;
    assert_eq!(all.len(), 1, "a dry run makes nothing");
    assert_eq!((all[0].name_any(), all[0].spec.count), (made, 3));
    rig.close().await;
}
