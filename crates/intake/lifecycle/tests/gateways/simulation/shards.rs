//! Gives each endpoint two gateways, and adds and loses gateways while its events come.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::Fleet,
    pod::PODS,
    traffic::{SMALL, ServiceState},
};
use config::Config;
use journal::port::Endpoints as _;

const SHARD_SIZE: usize = 2;

/// So many that each gateway of a shard owns some.
const EVENTS: usize = 40;

/// A fourth gateway enters the shard of every second endpoint, so it misses all of these in one run of a million.
const ENDPOINTS: usize = 20;

fn with_shards(test: impl AsyncFnOnce(&Arc<Fleet>)) {
    let mut config = Config::default();
    config.ring.gateways_per_endpoint = SHARD_SIZE;
    with_fleet_of(config, test);
}

/// Returns the number of records that each gateway's own journal has taken.
fn records_by_gateway(fleet: &Fleet) -> Vec<u64> {
    let tallies = fleet
        .pods()
        .into_iter()
        .map(|it| it.own_journal().wal.tallies());
    let records = tallies.map(|all| all.into_iter().map(|(_, tally)| tally.requests).sum());
    records.collect()
}

/// Sends each of some new events through every gateway that runs, and returns their numbers.
async fn send_with_repeats(fleet: &Fleet, ingestor: &str) -> Vec<usize> {
    let send_everywhere = async |offset: usize| {
        let (number, mut pods) = (fleet.new_event(BANK, ingestor), fleet.pods());
        pods.retain(|it| !it.is_silent());
        let first = offset % pods.len();
        pods.rotate_left(first);
        for pod in pods {
            fleet.post(&pod, number, SMALL).await;
        }
        number
    };
    join_all((0..EVENTS).map(send_everywhere)).await
}

fn assert_each_has_arrived_once(fleet: &Fleet, numbers: &[usize]) {
    let ledger = fleet.ledger.lock();
    for sent in numbers.iter().map(|it| &ledger.0[*it]) {
        assert!(
            sent.refusal.is_none() && sent.arrivals.len() == 1,
            "{sent:?}"
        );
    }
}

/// Returns the indexes of the gateways that store any of some repeated events. The fleet must be at rest.
async fn gateways_that_store(fleet: &Fleet, ingestor: &str) -> Vec<usize> {
    let before = records_by_gateway(fleet);
    let numbers = send_with_repeats(fleet, ingestor).await;
    fleet.settle().await.unwrap();
    assert_each_has_arrived_once(fleet, &numbers);
    let after = records_by_gateway(fleet);
    (0..after.len())
        .filter(|it| after[*it] > before[*it])
        .collect()
}

/// Events wait in the journals when `change` begins, and more come meanwhile.
async fn change_under_load(
    fleet: &Arc<Fleet>,
    ingestors: &[&str],
    change: impl Future<Output = ()>,
) {
    fleet.set_services(ServiceState::Down);
    let changing = async {
        sleep(Duration::from_secs(5)).await;
        change.await;
        sleep(Duration::from_secs(5)).await;
    };
    tokio::select! {
        biased;
        () = changing => {}
        never = fleet.send_steadily(ingestors, true) => never,
    }
    fleet.set_services(ServiceState::Up);
    fleet.settle().await.unwrap();
    fleet.ledger.lock().verdict().unwrap();
}

#[test]
fn a_gateway_that_joins_loses_no_event_and_repeats_are_still_dropped() {
    with_shards(async |fleet| {
        let names = Vec::from_iter((0..ENDPOINTS).map(|number| format!("hook-{number}")));
        let ingestors = Vec::from_iter(names.iter().map(String::as_str));
        for name in &ingestors {
            fleet.world().cluster.create_ingestor(BANK, name);
        }
        fleet.settle().await.unwrap();
        assert_eq!(gateways_that_store(fleet, HOOK).await.len(), SHARD_SIZE);

        let new_gateway = PODS;
        change_under_load(fleet, &ingestors, fleet.add_pod()).await;
        for name in ingestors {
            let shard = gateways_that_store(fleet, name).await;
            assert_eq!(shard.len(), SHARD_SIZE);
            if shard.contains(&new_gateway) {
                return;
            }
        }
        panic!("the new gateway has entered no shard");
    });
}

#[test]
fn the_loss_of_a_gateway_of_the_shard_loses_no_event_and_repeats_are_still_dropped() {
    with_shards(async |fleet| {
        fleet.add_pod().await;
        fleet.settle().await.unwrap();
        let shard = gateways_that_store(fleet, HOOK).await;
        let mut sent_without_it = Vec::new();
        let lose_with_volume = async {
            fleet.pod(shard[0]).freeze();
            sleep(Duration::from_secs(20)).await;
            sent_without_it = send_with_repeats(fleet, HOOK).await;
            fleet.replace(shard[0]).await;
        };
        change_under_load(fleet, &[HOOK], lose_with_volume).await;
        assert_each_has_arrived_once(fleet, &sent_without_it);
        // The new gateway takes over the stored journal, and with it the place on the ring.
        assert_eq!(gateways_that_store(fleet, HOOK).await, shard);
    });
}
