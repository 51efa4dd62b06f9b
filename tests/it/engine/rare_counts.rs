//! Tests what a status still shows in time while its core has no tokens for mere counts.

use std::time::Duration;

use api::Ingestor;
use embedded::faults::Fault;
use engine::start::Handle;
use futures::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use super::{gateways::Gateways, link::State, rig::Rig, specs::dropping_all};
use crate::common::api::{ApiExt as _, uid_of};
use journal::port::Endpoints as _;

/// Time in which a status shows what doesn't wait for tokens.
const SOON: Duration = Duration::from_secs(12);

/// So many Ingestors spend the saved tokens, and those of the next 80 s.
const CROWD: u64 = 80;

/// Returns two gateways and a core without tokens. The first gateway has the events of `crowd` Ingestors. The second
/// has those of `github`, whose counts wait behind theirs, and whose event `e0` gets stuck if it comes again.
async fn without_tokens(crowd: u64) -> (Gateways, Handle) {
    let mut bench = Gateways::new(2, json!({})).await;
    let mut busy = Vec::new();
    for n in 0..crowd {
        busy.push(bench.accepting(&format!("busy{n}"), dropping_all()).await);
    }
    join_all(busy.iter().map(|(uid, spec)| bench.push(uid, *spec, "a"))).await;
    let engine = bench.sole_engine().await;
    // This is enough to write each status twice.
    sleep(SOON + Duration::from_secs(crowd / 7)).await;
    bench.accept_many(1, "e", 1).await;
    sleep(SOON).await;
    bench
        .poison(&bench.observations().await[0], Fault::Conflict)
        .await;
    join_all(busy.iter().map(|(uid, spec)| bench.push(uid, *spec, "b"))).await;
    sleep(Duration::from_secs(5)).await;
    bench.accept_many(1, "f", 1).await;
    sleep(SOON).await;
    assert_eq!(accepted(&bench, "github").await, 1, "the second one waits");
    (bench, engine)
}

async fn accepted(rig: &Rig, name: &str) -> i64 {
    rig.status(name).await.unwrap().counters.unwrap().accepted
}

/// Lets an event get stuck while others flow past it, and checks that the status lists its gateway.
async fn block_an_event(bench: &Gateways) {
    bench.accept_many(1, "e", 1).await;
    for second in 0..SOON.as_secs() {
        bench.accept_many(1, &format!("past{second}-"), 1).await;
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(bench.status("github").await.unwrap().waiting.len(), 1);
}

/// Lets the stuck event go, and checks that its gateway leaves the list, which `retire` waits for.
async fn release_the_event(bench: &Gateways) {
    bench.faults().clear();
    bench.finished_in(1).await;
    sleep(SOON).await;
    assert_eq!(bench.status("github").await.unwrap().waiting, []);
}

/// Stops the core, and starts another that never meets this gateway.
async fn lose_with_core(bench: &mut Gateways, engine: &Handle, gateway: usize) -> Handle {
    engine.stopped().cancel();
    bench.links.remove(gateway);
    bench.sole_engine().await
}

/// Checks that the status counts each event within the ten seconds that `region drain` takes for silence.
async fn assert_counted_at_once(rig: &Rig, ingestor: &Ingestor) {
    let name = ingestor.metadata.name.as_deref().unwrap();
    for count in 1..=3 {
        rig.push_many(ingestor, &format!("trickle{count}-"), 1)
            .await;
        sleep(Duration::from_secs(9)).await;
        assert_eq!(accepted(rig, name).await, count);
    }
}

#[tokio::test(start_paused = true)]
async fn the_gateway_of_a_stuck_event_is_missed() {
    for dies_with_core in [false, true] {
        let (mut bench, engine) = without_tokens(CROWD).await;
        block_an_event(&bench).await;
        if dies_with_core {
            lose_with_core(&mut bench, &engine, 1).await;
        } else {
            bench.links[1].set(State::Broken);
        }
        bench.until_degraded("github", "GatewayMissing", "").await;
        bench.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn nobody_misses_an_emptied_gateway() {
    let (mut bench, engine) = without_tokens(CROWD).await;
    block_an_event(&bench).await;
    release_the_event(&bench).await;
    let engine = lose_with_core(&mut bench, &engine, 1).await;
    sleep(Duration::from_mins(3)).await;
    assert_eq!(engine.missing(), []);
    bench.close().await;
}

/// `erase` insists on each journal whose `accepted` is above zero.
#[tokio::test(start_paused = true)]
async fn the_first_event_of_a_journal_outlives_it_in_the_status() {
    let (mut bench, engine) = without_tokens(CROWD).await;
    bench.accept_many(0, "first", 1).await;
    sleep(SOON).await;
    let _engine = lose_with_core(&mut bench, &engine, 0).await;
    sleep(SOON).await;
    let journals = bench.status("github").await.unwrap().journals;
    let counts: Vec<_> = journals.iter().map(|it| it.counters.accepted).collect();
    assert_eq!(counts, [2, 1]);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_trickle_into_a_region_shows_and_other_counts_follow_by_themselves() {
    let (bench, _engine) = without_tokens(CROWD).await;
    let placed = bench.ingestor("placed", json!({ "placement": {} })).await;
    assert_counted_at_once(&bench, &placed).await;
    assert_eq!(accepted(&bench, "github").await, 1);
    sleep(Duration::from_mins(2)).await;
    assert_eq!(accepted(&bench, "github").await, 2);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_crowd_of_ingestors_holds_up_nothing_and_is_exact_after_a_takeover() {
    take_over_beside(CROWD).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "takes minutes: make test-long"]
async fn a_thousand_ingestors_hold_up_nothing_and_are_exact_after_a_takeover() {
    take_over_beside(1_000).await;
}

async fn take_over_beside(crowd: u64) {
    let (mut bench, engine) = without_tokens(crowd).await;
    block_an_event(&bench).await;
    release_the_event(&bench).await;
    engine.stopped().cancel();
    let _engine = bench.sole_engine().await;
    sleep(SOON).await;
    let sink = bench.ingestor("zen-fabric-drill-sink", json!({})).await;
    assert_counted_at_once(&bench, &sink).await;
    sleep(Duration::from_mins(2)).await;
    for ingestor in bench.ingestors().items().await {
        let uid = uid_of(&ingestor);
        let requests: u64 = bench
            .journals
            .iter()
            .map(|it| it.tally(&uid).requests)
            .sum();
        let counters = ingestor.status.unwrap().counters.unwrap();
        assert_eq!(u64::try_from(counters.accepted), Ok(requests));
    }
    bench.close().await;
}
