//! Tests gateways that disappear and leave unprocessed events in their journals.

use std::time::Duration;

use api::{IngestorStatus, ingestor::Missing};
use engine::start::Handle;
use resources::status::{Target, abandon};
use tokio::time::sleep;

use super::{
    gateways::Gateways,
    link::{GATEWAY, State, UP},
    rig::Rig,
    specs::paced,
};

/// Starts a gateway whose journal has seven events of a paused Ingestor, and an engine that is connected to it.
async fn seven_waiting() -> (Gateways, Handle) {
    let mut bench = Gateways::new(1, paced(0)).await;
    let engine = bench.sole_engine().await;
    bench.accept_many(0, "e", 7).await;
    until_backlog_in_status(&bench, 7).await;
    (bench, engine)
}

async fn until_backlog_in_status(rig: &Rig, events: i64) {
    let holds = |status: &IngestorStatus| status.backlog == Some(events);
    rig.until_status("github", holds).await;
}

async fn status(rig: &Rig) -> IngestorStatus {
    rig.status("github").await.unwrap()
}

/// Returns the reason of the Ingestor's condition `Degraded`.
async fn degraded(rig: &Rig) -> String {
    rig.condition("github", "Degraded").await.unwrap().reason
}

fn events(missing: &[Missing]) -> Vec<(&str, i64)> {
    let all = missing.iter();
    all.map(|one| (&*one.gateway, one.events)).collect()
}

#[tokio::test(start_paused = true)]
async fn backlog_stays_until_abandoned() {
    let (mut bench, engine) = seven_waiting().await;
    assert_eq!(degraded(&bench).await, "Paused");
    assert_eq!(status(&bench).await.waiting[0].gateway, GATEWAY);
    assert_eq!(engine.backlog(), 7);

    engine.detach(bench.links[0].source().log());
    sleep(Duration::from_mins(1)).await;
    assert_eq!(status(&bench).await.backlog, Some(7));
    assert_eq!(degraded(&bench).await, "Paused", "it may be restarting");
    assert_eq!(engine.backlog(), 7);
    sleep(Duration::from_mins(1)).await;
    bench.until_degraded("github", "GatewayMissing", "").await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(events(&engine.missing()), [(GATEWAY, 7)]);
    assert_eq!(engine.backlog(), 0, "each event is told once");

    // The core that knew the gateway is gone, too.
    let before = status(&bench).await;
    engine.stopped().cancel();
    let engine = bench.rig.idle_engine();
    engine.alone("other").await;
    sleep(Duration::from_mins(3)).await;
    let now = status(&bench).await;
    assert_eq!((&now.waiting, now.backlog), (&before.waiting, Some(7)));
    assert_eq!(degraded(&bench).await, "GatewayMissing");
    assert_eq!(events(&engine.missing()), [(GATEWAY, 7)]);

    let stored = bench.rig.ingestors().get("github").await.unwrap();
    let target = Target::of(&stored.metadata);
    abandon(&bench.rig.client, &target, &[], 0).await.unwrap();
    sleep(Duration::from_secs(30)).await;
    let now = status(&bench).await;
    assert_eq!((now.waiting.len(), now.backlog), (0, Some(0)));
    assert_eq!(now.lost, Some(7));
    assert_eq!(degraded(&bench).await, "Paused");
    assert_eq!(engine.missing(), []);

    // It comes back all the same.
    engine.attach(bench.links[0].source());
    until_backlog_in_status(&bench, 7).await;
    assert_eq!(bench.backlog(0), 7);
    assert_eq!(status(&bench).await.lost, None);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn silent_gateway_is_missing() {
    let (bench, engine) = seven_waiting().await;
    bench.links[0].set(State::Broken);
    sleep(Duration::from_mins(2)).await;
    bench.until_degraded("github", "GatewayMissing", "").await;
    assert_eq!(status(&bench).await.backlog, Some(7));
    sleep(Duration::from_secs(10)).await;
    assert_eq!(events(&engine.missing()), [(GATEWAY, 7)]);
    // A gateway that comes back names the queues that have events.
    bench.links[0].set(UP);
    bench.accept_many(0, "f", 1).await;
    bench.until_degraded("github", "Paused", "").await;
    let now = status(&bench).await;
    assert_eq!(now.backlog, Some(8));
    assert_eq!(now.waiting[0].missing_since, None);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_core_counts_on_from_a_journal_that_it_never_met() {
    let mut bench = Gateways::new(2, paced(0)).await;
    let accepted =
        |count| move |it: &IngestorStatus| it.counters.is_some_and(|it| it.accepted == count);
    let engine = bench.sole_engine().await;
    bench.accept_many(1, "e", 7).await;
    bench.until_status("github", accepted(7)).await;
    engine.stopped().cancel();
    bench.links.pop();
    let _engine = bench.sole_engine().await;
    bench.accept_many(0, "f", 2).await;
    bench.until_status("github", accepted(9)).await;
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_replaced_journal_is_missing_at_once_and_stays_abandoned() {
    let mut bench = Gateways::new(2, paced(0)).await;
    let with_new_volume = bench.links.pop().unwrap();
    let engine = bench.sole_engine().await;
    bench.accept_many(0, "e", 7).await;
    until_backlog_in_status(&bench, 7).await;
    engine.detach(bench.links[0].source().log());
    engine.attach(with_new_volume.source());
    sleep(Duration::from_secs(10)).await;
    assert_eq!(degraded(&bench).await, "GatewayMissing");
    assert!(status(&bench).await.journals[0].replaced);

    let stored = bench.rig.ingestors().get("github").await.unwrap();
    let target = Target::of(&stored.metadata);
    abandon(&bench.rig.client, &target, &[], 0).await.unwrap();
    sleep(Duration::from_mins(3)).await;
    let now = status(&bench).await;
    assert_eq!((now.waiting.len(), now.lost), (0, Some(7)));
    bench.close().await;
}
