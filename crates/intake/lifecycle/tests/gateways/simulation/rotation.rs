//! Rotates the store's key in the manual's three rounds.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    absence::kept_events,
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::{Fleet, until},
    pod::{PODS, STORE_KEY},
    steps::{erase, require_erased_gone},
    traffic::SMALL,
};
use config::Config;

const NEW_KEY: &str = "Hx4dHBsaGRgXFhUUExIREA8ODQwLCgkIBwYFBAMCAQA=";

/// Number of events of the two customers who are erased, and of the others.
const EVENTS: usize = 40;

async fn roll_out(fleet: &Fleet, keys: &[&str]) {
    *fleet.world().keys.lock() = keys.join("\n");
    for index in 0..PODS {
        fleet.pod(index).terminate().await;
        fleet.replace(index).await;
        fleet.settle().await.unwrap();
    }
}

fn can_old_key_go(fleet: &Fleet) -> bool {
    let keys = fleet.pod(0).stored.status().keys;
    keys.get(1).is_some_and(|it| it.needed_by.is_empty())
}

async fn lose_while_it_uploads(fleet: &Fleet, index: usize) {
    let pod = fleet.pod(index);
    *pod.store.put_delay.lock() = Duration::from_millis(400);
    *pod.store.requests.lock() = Some(Vec::new());
    let uploads_block = || {
        let requests = pod.store.requests.lock();
        let mut all = requests.iter().flatten();
        all.any(|(name, written)| name.contains("/block-") && written.is_some())
    };
    until(30, "no rotation begins", uploads_block)
        .await
        .unwrap();
    // The first blocks arrive meanwhile, but no head names them.
    sleep(Duration::from_millis(500)).await;
    pod.freeze();
    fleet.replace(index).await;
    fleet.settle().await.unwrap();
}

#[test]
#[ignore = "simulates many minutes: make test-long"]
fn two_erasures_a_search_and_a_takeover_meet_a_rotation() {
    with_fleet_of(Config::default(), async |fleet| {
        for oldest_customer in [2, 0] {
            fleet.oldest_customer.store(oldest_customer, Relaxed);
            let send = |number: usize| fleet.send(fleet.pod(number % PODS), (BANK, HOOK), SMALL);
            join_all((0..EVENTS).map(send)).await;
        }
        fleet.settle().await.unwrap();
        roll_out(fleet, &[STORE_KEY, NEW_KEY]).await;
        roll_out(fleet, &[NEW_KEY, STORE_KEY]).await;
        lose_while_it_uploads(fleet, PODS - 1).await;
        assert!(!can_old_key_go(fleet));

        let searching = async {
            for _ in 0..50 {
                assert!(kept_events(fleet).await >= EVENTS);
                sleep(Duration::from_millis(200)).await;
            }
        };
        let (first, second, ()) = tokio::join!(erase(fleet), erase(fleet), searching);
        first.and(second).unwrap();

        until(60, "the rotation doesn't end", || can_old_key_go(fleet))
            .await
            .unwrap();
        roll_out(fleet, &[NEW_KEY]).await;
        require_erased_gone(fleet).await.unwrap();
        assert_eq!(kept_events(fleet).await, EVENTS);
        fleet.ledger.lock().verdict().unwrap();
    });
}
