//! Tests that events which take much memory wait for each other, and delay no small ones.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use serde_json::{Value, json};

use super::{
    fetch_hooks::tapped,
    rig::{Rig, ends},
};
use journal::port::Endpoints as _;

/// Returns an event whose 20 items take 38 MiB, so that two such events exceed a namespace's share.
fn large_event() -> Value {
    json!({ "kind": "push", "items": vec![0; 20], "shared": vec![json!({ "": 0 }); 3_000] })
}

#[tokio::test(start_paused = true)]
async fn large_events_of_a_namespace_take_turns() {
    let mut rig = Rig::new().await;
    let spec = json!({
        "explode": "body.items",
        "normalize": { "details": { "shared": { "expression": "body.shared" } } },
        "output": { "observation": { "maxPerMinute": 60 } },
    });
    let (first, first_spec) = rig.accepting("first", spec.clone()).await;
    let (second, second_spec) = rig.accepting("second", spec).await;
    let (small, small_spec) = rig.accepting("small", json!({})).await;
    let fetches = Arc::new(AtomicU64::new(0));
    let (counting, waiting) = (Arc::clone(&fetches), second.clone());
    let journal = tapped(&rig.journal, move |uid, _| {
        counting.fetch_add(u64::from(*uid == waiting), Ordering::Relaxed);
    });
    rig.append(&first, first_spec, "e", &large_event()).await;
    rig.engine_on(journal).await;
    let has_begun = async || !rig.observations().await.is_empty();
    rig.until("the first is being written", has_begun).await;
    rig.append(&second, second_spec, "e", &large_event()).await;
    rig.push(&small, small_spec, "e").await;
    assert_eq!(ends(rig.finished(&small).await), (1, 0, 0));
    assert_eq!(rig.journal.tally(&first).backlog, 1);
    let observations = rig.observations().await;
    assert!(observations.iter().all(|one| one.spec.source != "second"));
    assert_eq!(fetches.load(Ordering::Relaxed), 1, "it doesn't poll");
    assert_eq!(ends(rig.finished(&first).await), (1, 0, 0));
    assert_eq!(ends(rig.finished(&second).await), (1, 0, 0));
    assert_eq!(rig.observations().await.len(), 41);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn large_bodies_of_many_ingestors_are_processed() {
    let mut rig = Rig::new().await;
    rig.allow_large_bodies();
    let body = json!({ "kind": "push", "padding": "x".repeat(1 << 20) });
    let mut uids = Vec::new();
    for n in 0..3 {
        let (uid, spec) = rig.accepting(&format!("i{n}"), json!({})).await;
        rig.append(&uid, spec, "first", &body).await;
        rig.push(&uid, spec, "small").await;
        rig.append(&uid, spec, "last", &body).await;
        uids.push(uid);
    }
    rig.engine().await;
    for uid in &uids {
        assert_eq!(ends(rig.finished(uid).await), (3, 0, 0));
    }
    rig.close().await;
}
