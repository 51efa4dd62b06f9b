//! Tests that a panic in the work on one Ingestor delays no other, is reported in the Ingestor's status, and heals.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use base::IngestorUid;
use reports::Source;
use serde_json::json;

use super::{fetch_hooks::tapped, rig::Rig};
use crate::common::api::uid_of;
use journal::port::Endpoints as _;

/// Returns a journal that panics at the first `times` fetches for `victim`, and the number of panics still to come.
fn panicking(rig: &Rig, victim: &IngestorUid, times: u32) -> (Arc<dyn Source>, Arc<AtomicU32>) {
    let (victim, left) = (victim.clone(), Arc::new(AtomicU32::new(times)));
    let panics_left = Arc::clone(&left);
    let journal = tapped(&rig.journal, move |ingestor, _| {
        if *ingestor == victim {
            let one_less = |left: u32| left.checked_sub(1);
            let left = panics_left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, one_less);
            assert!(left.is_err(), "planted");
        }
    });
    (journal, left)
}

#[tokio::test(start_paused = true)]
async fn panic_is_contained_and_heals() {
    let mut rig = Rig::new().await;
    let bad = rig.ingestor("bad", json!({})).await;
    let good = rig.ingestor("good", json!({})).await;
    for ingestor in [&bad, &good] {
        rig.push_many(ingestor, "e", 1).await;
    }
    let (journal, panics_left) = panicking(&rig, &uid_of(&bad), 8);
    let engine = rig.engine_on(journal).await;
    assert_eq!(rig.finished(&uid_of(&good)).await.observed, 1);
    let message = "engine failed";
    rig.until_degraded("bad", "WritesHeld", message).await;
    assert!(panics_left.load(Ordering::SeqCst) > 0, "while it lasts");
    // No further event comes, and still the work goes on.
    assert_eq!(rig.finished(&uid_of(&bad)).await.observed, 1);
    rig.until_degraded("bad", "AsExpected", "").await;
    assert!(engine.drain(Duration::from_secs(5)).await);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn drain_skips_panicking_work() {
    let mut rig = Rig::new().await;
    let bad = rig.ingestor("bad", json!({})).await;
    rig.push_many(&bad, "e", 1).await;
    let (journal, panics_left) = panicking(&rig, &uid_of(&bad), u32::MAX);
    let engine = rig.engine_on(journal).await;
    let has_panicked = async || panics_left.load(Ordering::SeqCst) < u32::MAX;
    rig.until("it has panicked", has_panicked).await;
    assert!(engine.drain(Duration::from_secs(5)).await);
    let tally = rig.journal.tally(&uid_of(&bad));
    assert_eq!(tally.backlog, 1, "the journal has it");
    rig.close().await;
}
