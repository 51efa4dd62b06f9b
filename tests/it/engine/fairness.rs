//! Tests that much work for one Ingestor delays no other Ingestor, and that memory stays bounded.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use base::IngestorUid;
use embedded::faults::{Fault, Verb};
use futures::{FutureExt as _, StreamExt as _, future::join_all};
use kube::{
    ResourceExt as _,
    api::{WatchEvent, WatchParams},
};
use serde_json::json;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::{
    fetch_hooks::{delayed, tapped},
    rig::{Rig, ends, observations, within},
    specs::{counting, dropping_all},
};
use crate::common::{api::uid_of, assert_matches};
use journal::port::Endpoints as _;

/// Creates an Ingestor with an event that is filtered out, behind more events of one name than are read at once.
async fn filtered_behind_one_name(rig: &Rig) -> IngestorUid {
    let spec = json!({ "filters": [{ "name": "quiet", "keepIf": "body.kind == 'push'" }] });
    let (uid, spec) = rig.accepting("mixed", spec).await;
    rig.push_copies(&uid, spec, 300).await;
    let body = json!({ "kind": "quiet" });
    rig.append(&uid, spec, "quiet", &body).await;
    uid
}

#[tokio::test(start_paused = true)]
async fn alert_storm_delays_no_other() {
    let mut rig = Rig::new().await;
    let ingestor = rig.ingestor("alerts", counting()).await;
    let uid = uid_of(&ingestor);
    let body = json!({ "kind": "down" });
    rig.append_many(&ingestor, "e", 5_000, &body).await;
    let body = json!({ "kind": "rare" });
    rig.append_many(&ingestor, "last", 1, &body).await;
    let start = async {
        rig.engine().await;
        rig.until_observations(2).await;
    };
    within(3_000, start).await;
    assert_eq!(ends(rig.finished(&uid).await), (2, 4_999, 0));
    let all = rig.observations().await;
    let mut counts: Vec<_> = all.iter().map(|one| one.spec.count).collect();
    counts.sort_unstable();
    assert_eq!(counts, [1, 5_000]);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn an_event_alone_is_fetched_once() {
    let mut rig = Rig::new().await;
    let ingestor = rig.ingestor("quiet", json!({})).await;
    let fetches = Arc::new(AtomicU64::new(0));
    let counting = Arc::clone(&fetches);
    let journal = tapped(&rig.journal, move |_, _| {
        counting.fetch_add(1, Ordering::SeqCst);
    });
    let _engine = rig.engine_on(journal).await;
    for n in 0..10 {
        rig.push_many(&ingestor, &format!("e{n}-"), 1).await;
        let tally = rig.finished(&uid_of(&ingestor)).await;
        assert_eq!(tally.observed, n + 1);
    }
    assert_eq!(fetches.load(Ordering::SeqCst), 10);
    rig.push_many(&ingestor, "many", 700).await;
    assert_eq!(rig.finished(&uid_of(&ingestor)).await.observed, 710);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn event_during_fetch_is_found() {
    let mut rig = Rig::new().await;
    let ingestor = rig.ingestor("quiet", json!({})).await;
    let (fetched, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (tell, wait) = (Arc::clone(&fetched), Arc::clone(&go));
    let journal = delayed(&rig.journal, move || {
        tell.notify_one();
        Arc::clone(&wait).notified_owned().boxed()
    });
    let _engine = rig.engine_on(journal).await;
    rig.push_many(&ingestor, "first", 1).await;
    fetched.notified().await;
    rig.push_many(&ingestor, "second", 1).await;
    go.notify_one();
    // This is the fetch that finds the second event; nothing else tells of it.
    let found = tokio::time::timeout(Duration::from_hours(1), fetched.notified()).await;
    found.expect("the second is left");
    go.notify_one();
    assert_eq!(rig.finished(&uid_of(&ingestor)).await.observed, 2);
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn hanging_writes_delay_no_other() {
    let mut rig = Rig::new().await;
    let hanging = rig.ingestor("hanging", json!({})).await;
    let healthy = rig.ingestor("healthy", json!({})).await;
    // They are written once without trouble, to learn their names.
    rig.push_many(&hanging, "e", 60).await;
    let _engine = rig.engine().await;
    rig.finished(&uid_of(&hanging)).await;
    for made in rig.observations().await {
        rig.poison(&made, Fault::Silence).await;
    }
    rig.push_many(&hanging, "e", 60).await;
    // While the first writes hang, and when it is known that they do.
    for round in 0..3 {
        sleep(Duration::from_millis(100)).await;
        rig.push_many(&healthy, &format!("good{round}-"), 200).await;
        within(2_000, rig.finished(&uid_of(&healthy))).await;
        assert_eq!(rig.journal.tally(&uid_of(&hanging)).backlog, 60);
        sleep(Duration::from_secs(40)).await;
    }
    rig.faults().clear();
    assert_eq!(rig.finished(&uid_of(&hanging)).await.observed, 120);
    rig.close().await;
}

/// This holds even if the events of the refused Ingestors fill all the memory that the core has for the journal.
#[tokio::test(start_paused = true)]
async fn refused_writes_delay_no_other() {
    let mut rig = Rig::new().await;
    let telling = json!({ "normalize": { "details": { "text": { "expression": "body.text" } } } });
    let long = json!({ "kind": "push", "text": "x".repeat(60_000) });
    for n in 0..140 {
        let held = rig.ingestor(&format!("held{n}"), telling.clone()).await;
        rig.append_many(&held, "e", 8, &long).await;
    }

    let healthy = rig.ingestor("healthy", dropping_all()).await;

    let mixed = filtered_behind_one_name(&rig).await;
    rig.fail(observations(Verb::Create), Fault::InternalError);
    let _engine = rig.engine().await;
    sleep(Duration::from_secs(10)).await;
    rig.push_many(&healthy, "good", 1).await;
    let tally = within(10_000, rig.finished(&uid_of(&healthy))).await;
    assert_eq!(tally.filtered, 1);
    let has_passed = async || rig.journal.tally(&mixed).filtered == 1;
    rig.until("a held name is passed", has_passed).await;
    rig.close().await;
}

/// An event passes many earlier ones whose Observation can't be written, also while hundreds of other Ingestors have
/// more new events than the core can keep in memory.
#[tokio::test(start_paused = true)]
async fn held_name_is_passed_under_load() {
    let mut rig = Rig::new().await;
    let mut busy = Vec::new();
    for n in 0..300 {
        busy.push(rig.accepting(&format!("busy{n}"), dropping_all()).await);
    }
    let mixed = filtered_behind_one_name(&rig).await;
    rig.fail(observations(Verb::Create), Fault::InternalError);
    let slow = || sleep(Duration::from_secs(10)).boxed();
    let _engine = rig.engine_on(delayed(&rig.journal, slow)).await;
    let rounds = async {
        for round in 0..30 {
            let id = format!("e{round}");
            join_all(busy.iter().map(|(uid, spec)| rig.push(uid, *spec, &id))).await;
            sleep(Duration::from_secs(10)).await;
        }
    };
    let has_passed = async || rig.journal.tally(&mixed).filtered == 1;
    tokio::select! {
        () = rounds => panic!("it waits for them"),
        () = rig.until("a held name is passed", has_passed) => {}
    }
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn what_explodes_is_bounded_in_memory() {
    let mut rig = Rig::new().await;
    let exploding = json!({
        "explode": "body.results",
        "normalize": { "eventType": { "expression": "'x'" } },
        "dedup": { "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" },
    });
    let ingestor = rig.ingestor("scanner", exploding).await;
    let uid = uid_of(&ingestor);
    let body = json!({ "results": vec![1; 1_000] });
    rig.append_many(&ingestor, "e", 20, &body).await;
    // Nothing is written, so what was taken in stays in memory.
    rig.fail(observations(Verb::Create), Fault::Silence);
    let furthest = Arc::new(AtomicU64::new(0));
    let seen = Arc::clone(&furthest);
    let journal = tapped(&rig.journal, move |_, after| {
        seen.fetch_max(after.map_or(0, |at| at.0), Ordering::SeqCst);
    });
    let _engine = rig.engine_on(journal).await;
    sleep(Duration::from_secs(5)).await;
    assert!(rig.faults().pending() < 1_000_000, "writes are under way");
    let position = furthest.load(Ordering::SeqCst);
    assert!(position <= 5, "{position} records of 1,000 items each");
    rig.faults().clear();
    let tally = rig.finished(&uid).await;
    let items = (tally.items.observed, tally.items.deduplicated);
    assert_eq!(items, (1, 19_999));
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn blocking_name_is_reported() {
    let (rig, uid, spec) = Rig::poisoned(json!({}), Fault::InternalError).await;
    rig.push_copies(&uid, spec, 1_000).await;
    rig.until_degraded("github", "WritesHeld", "").await;
    let degraded = rig.condition("github", "Degraded").await.unwrap();
    let stops_all = "all further events";
    assert!(!degraded.message.contains(stops_all));
    rig.push_copies(&uid, spec, 8_500).await;
    rig.until_degraded("github", "WritesHeld", stops_all).await;
    rig.faults().clear();
    rig.finished(&uid).await;
    rig.until_degraded("github", "AsExpected", "").await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn counters_are_written_within_a_budget() {
    let (mut rig, uid, spec) = Rig::with_ingestor(dropping_all()).await;
    let _engine = rig.engine().await;
    let api = rig.ingestors();
    // The conditions are written first, and counters of zero may come with them.
    sleep(Duration::from_secs(60)).await;
    let version = api.get("github").await.unwrap().resource_version().unwrap();
    let changes = api.watch(&WatchParams::default(), &version).await.unwrap();
    let mut changes = changes.boxed();
    let since = Instant::now();
    for n in 0..1_000 {
        rig.push(&uid, spec, &format!("e{n}")).await;
        tokio::time::sleep_until(since + Duration::from_millis(10) * (n + 1)).await;
    }
    assert!(since.elapsed() >= Duration::from_secs(10));
    let mut written = 0;
    while let Some(Some(Ok(change))) = changes.next().now_or_never() {
        assert_matches!(change, WatchEvent::Modified(_));
        written += 1;
    }
    assert!((1..=3).contains(&written), "{written} writes");
    // And what is told in the end is exact.
    rig.until_status("github", |status| {
        let counters = status.counters.as_ref().unwrap();
        (counters.accepted, counters.filtered) == (1_000, 1_000)
    })
    .await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn conflict_waits_shortly_and_alone() {
    let (rig, uid, spec) = Rig::poisoned(json!({}), Fault::Conflict).await;
    rig.push(&uid, spec, "e0").await;
    sleep(Duration::from_secs(60)).await;
    let ingestor = rig.ingestors().get("github").await.unwrap();
    rig.push_many(&ingestor, "other", 100).await;
    within(1_000, rig.until_backlog(&uid, 1)).await;
    rig.faults().clear();
    within(2_000, rig.finished(&uid)).await;
    rig.close().await;
}
