//! Tests the way of events from the journal to Observations, also if some Observations can't be written.

use std::time::Duration;

use api::IngestorStatus;
use embedded::faults::Fault;
use futures::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use super::{
    rig::{Rig, ends, within},
    specs::{dropping_all, paced},
};
use crate::common::api::{ApiExt as _, uid_of};
use journal::port::{Endpoints as _, Letters as _, Log as _};

#[tokio::test(start_paused = true)]
async fn paused_ingestor_waits_alone() {
    let mut rig = Rig::new().await;
    let paused = rig.ingestor("paused", paced(0)).await;
    let flowing = rig.ingestor("flowing", json!({})).await;
    let _engine = rig.engine().await;
    for ingestor in [&paused, &flowing] {
        rig.push_many(ingestor, "e", 30).await;
    }
    rig.finished(&uid_of(&flowing)).await;
    assert_eq!(rig.journal.tally(&uid_of(&paused)).backlog, 30);
    let before = tokio::time::Instant::now();
    rig.edit("paused", &paced(60)).await;
    assert_eq!(rig.finished(&uid_of(&paused)).await.observed, 30);
    let took = before.elapsed();
    // One a second, and one more at the start.
    assert!(took >= Duration::from_secs(28), "{took:?}");
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn deleted_ingestor_finishes_backlog() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    rig.push(&uid, spec, "e1").await;
    rig.ingestors().delete_named("github").await;
    // The gateway does this, too. The record keeps the spec that it names.
    rig.journal.forget(&uid).await.unwrap();
    let _engine = rig.engine().await;
    assert_eq!(rig.finished(&uid).await.observed, 1);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn reused_id_is_dead_letter() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    let _engine = rig.engine().await;
    rig.push(&uid, spec, "e1").await;
    rig.push(&uid, spec, "e1").await;
    rig.append(&uid, spec, "e1", &json!({ "kind": "pull" }))
        .await;
    assert_eq!(ends(rig.finished(&uid).await), (1, 1, 1));
    let letters = rig.journal.letters(None, 10).await;
    assert_eq!(&*letters[0].letter.reason, "KeyReused");
    rig.close().await;
}

/// Two events with the same id but different payloads are both processed. GitHub can send such events to two
/// gateways, if two webhooks report the same change.
#[tokio::test(start_paused = true)]
async fn reused_provider_id_is_new_event() {
    let (mut rig, uid, spec) = Rig::with_ingestor(json!({})).await;
    let _engine = rig.engine().await;
    for kind in ["push", "pull", "push", "pull"] {
        let body = json!({ "kind": kind });
        rig.append(&uid, spec, "github/d-1", &body).await;
    }
    assert_eq!(ends(rig.finished(&uid).await), (2, 2, 0));
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn no_status_starves() {
    let mut rig = Rig::new().await;
    let mut busy = Vec::new();
    for n in 0..500 {
        busy.push(rig.accepting(&format!("busy{n}"), dropping_all()).await);
    }
    let _engine = rig.engine().await;
    let statuses = || async {
        let all = rig.ingestors().items().await.into_iter();
        all.map(|ingestor| ingestor.status.unwrap_or_default())
            .collect::<Vec<_>>()
    };
    rig.until("each has its conditions", || async {
        // Listing 500 Ingestors takes real time, so it is done rarely.
        sleep(Duration::from_secs(1)).await;
        let all = statuses().await;
        all.iter().all(|status| !status.conditions.is_empty())
    })
    .await;
    // At 20 status writes a second a round over all takes about half a minute. Each Ingestor has
    // something new every five seconds.
    for round in 0..16 {
        let id = format!("e{round}");
        join_all(busy.iter().map(|(uid, spec)| rig.push(uid, *spec, &id))).await;
        sleep(Duration::from_secs(5)).await;
    }
    let has_counters = |status: &IngestorStatus| {
        let counters = status.counters.as_ref();
        counters.is_some_and(|counters| counters.accepted > 0)
    };
    let all = statuses().await;
    let starved = all.iter().filter(|status| !has_counters(status)).count();
    assert_eq!((all.len(), starved), (500, 0));
    rig.close().await;
}

/// New events are processed in time while 1,500 earlier ones wait, more than a core reads at once. These all belong
/// to one Observation, which the API server refuses to create.
#[tokio::test(start_paused = true)]
async fn held_name_stops_no_other() {
    for (pace, max_millis) in [(json!({}), 10_000), (paced(120), 300_000)] {
        let (rig, uid, spec) = Rig::poisoned(pace, Fault::InternalError).await;
        for _ in 0..1_500 {
            rig.push(&uid, spec, "e0").await;
        }
        for round in 0..5 {
            for n in 0..4 {
                rig.push(&uid, spec, &format!("good{round}-{n}")).await;
            }
            within(max_millis, rig.until_backlog(&uid, 1_500)).await;
            // Long enough for the queue to have nothing to do but wait.
            sleep(Duration::from_secs(100)).await;
        }
        rig.faults().clear();
        assert_eq!(ends(rig.finished(&uid).await), (22, 1_499, 0));
        rig.close().await;
    }
}
