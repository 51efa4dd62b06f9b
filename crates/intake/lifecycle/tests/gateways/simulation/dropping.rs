//! Moves more events into a queue with `whenFull: DropOldest` than it may keep, while its service is down.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{
    cluster::{BANK, UNKEPT},
    commands,
    cost::with_fleet_of,
    fleet::{Fleet, until},
    traffic::ServiceState,
};
use config::{Bytes, Config, StoreCompression};
use journal::port::Log as _;

const BODY_BYTES: usize = 4 << 10;

/// Time in which gateways learn of a change, and their queues report and drop what they must.
const CATCHING_UP: Duration = Duration::from_secs(5);

/// The queue of each journal may keep about 110 events.
fn small_shares() -> Config {
    let mut config = Config::default();
    config.journal.share_bytes = Some(Bytes::mib(1));
    config.store.compression = StoreCompression::Off;
    config
}

async fn let_drop_oldest(fleet: &Fleet) {
    fleet.world().cluster.let_drop_oldest(UNKEPT);
    sleep(CATCHING_UP).await;
}

async fn send(fleet: &Arc<Fleet>, count: usize) {
    for _ in 0..count {
        let sending = fleet.send(fleet.pod(2), (BANK, UNKEPT), BODY_BYTES);
        sending.await.unwrap();
    }
    sleep(CATCHING_UP).await;
}

async fn assert_all_arrive(fleet: &Fleet) {
    fleet.settle().await.unwrap();
    let ledger = fleet.ledger.lock();
    ledger.verdict().unwrap();
    let rule = "an event is refused";
    ledger.require(0, rule, |it| it.refusal.is_none()).unwrap();
}

#[test]
fn a_recovery_drops_no_event() {
    with_fleet_of(small_shares(), async |fleet| {
        fleet.set_services(ServiceState::Down);
        send(fleet, 240).await;
        fleet.replace_cluster().await.unwrap();
        let_drop_oldest(fleet).await;
        // The queue is in use before the move begins.
        send(fleet, 18).await;

        let pod = fleet.pod(0);
        let backlog = || pod.own_journal().wal.stats().backlog;
        let before = backlog();
        let service_returns = async {
            let has_begun = until(30, "nothing moves", || backlog() > before).await;
            sleep(CATCHING_UP).await;
            fleet.set_services(ServiceState::Up);
            has_begun
        };
        let (recovered, has_begun) = tokio::join!(commands::recover(&pod, None), service_returns);
        has_begun.and(recovered).unwrap();
        assert_all_arrive(fleet).await;
    });
}

#[test]
fn a_move_from_the_local_journal_drops_no_event() {
    with_fleet_of(small_shares(), async |fleet| {
        let_drop_oldest(fleet).await;
        fleet.set_services(ServiceState::Down);
        send(fleet, 240).await;
        fleet.set_store_down(true);
        let is_noticed = || !fleet.pods().iter().any(|it| it.choice.accepts_into_store());
        until(30, "an outage isn't noticed", is_noticed)
            .await
            .unwrap();
        sleep(CATCHING_UP).await;
        send(fleet, 90).await;
        assert!(fleet.local_events() >= 90);

        fleet.set_store_down(false);
        let is_back = || fleet.serves_all_journals();
        until(60, "the store isn't used again", is_back)
            .await
            .unwrap();
        sleep(Duration::from_secs(30)).await;
        fleet.set_services(ServiceState::Up);
        assert_all_arrive(fleet).await;
    });
}
