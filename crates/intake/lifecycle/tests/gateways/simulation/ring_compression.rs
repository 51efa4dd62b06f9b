//! Hands bodies over in a ring in which some journals compress, and others don't.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::Fleet,
    payloads::stored_payloads_in,
    pod::PODS,
    traffic::ServiceState,
};
use base::{mistakes::Mistakes, testing::simulation::with_mistakes};
use config::{Config, StoreCompression};
use futures::future::join_all;
use journal::{
    mistakes::Mistake::{BodyHasWrongLength, CarriedBodyLosesItsFlag},
    wal::compressed_bodies_in,
};

/// Large enough to be compressed, and small enough for a batch.
const BODY_BYTES: usize = 10_000;

/// Enough for each gateway to hand some to each other one.
const EVENTS: usize = 120;

/// Each event comes a second time, through the next gateway.
async fn send_twice(fleet: &Fleet) {
    for first in 0..EVENTS {
        let number = fleet.new_event(BANK, HOOK);
        for index in [first, first + 1] {
            let pod = fleet.pod(index % PODS);
            fleet.post(&pod, number, BODY_BYTES).await;
        }
    }
}

/// The events of the lost gateway are sent from the bytes that its journal has put into the store.
async fn hand_over_and_lose_an_owner(fleet: &Arc<Fleet>) -> Verdict {
    *fleet.world().gateway_without_compression.lock() = Some(0);
    fleet.pod(0).terminate().await;
    fleet.replace(0).await;
    fleet.settle().await?;
    fleet.set_services(ServiceState::Down);
    send_twice(fleet).await;
    fleet.pod(1).freeze();
    fleet.set_services(ServiceState::Up);
    sleep(Duration::from_secs(20)).await;
    fleet.replace(1).await;
    fleet.settle().await?;
    let ledger = fleet.ledger.lock();
    ledger.verdict()?;
    ledger.require(0, "an event is refused, or arrives twice", |it| {
        it.refusal.is_none() && it.arrivals.len() == 1
    })
}

fn play(mistakes: Mistakes) -> Verdict {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    with_mistakes(mistakes, move || {
        runtime.block_on(async {
            let fleet = Fleet::start(1, Config::default()).await?;
            hand_over_and_lose_an_owner(&fleet).await
        })
    })
}

#[test]
fn bodies_arrive_once_and_unchanged() {
    assert_eq!(play(&[]), Ok(()));
}

/// The mistake lies where a journal takes bytes that it hasn't compressed itself, so those do come through the ring.
#[test]
fn a_carried_body_that_is_stored_as_plain_is_found() {
    let broken = play(&[&CarriedBodyLosesItsFlag]).unwrap_err();
    assert!(broken.contains("with another body"), "{broken}");
}

#[test]
fn a_body_with_a_wrong_length_is_found() {
    play(&[&BodyHasWrongLength]).unwrap_err();
}

#[test]
fn a_store_without_compression_gets_plain_bodies_from_the_ring_and_from_local_journals() {
    const IN_EACH_PHASE: usize = 12;
    let mut config = Config::default();
    config.store.compression = StoreCompression::Off;
    with_fleet_of(config, async |fleet| {
        let send = |it: usize| fleet.send(fleet.pod(it % PODS), (BANK, HOOK), BODY_BYTES);
        fleet.set_services(ServiceState::Down);
        for is_store_down in [false, true, false] {
            fleet.set_store_down(is_store_down);
            join_all((0..IN_EACH_PHASE).map(send)).await;
            if is_store_down {
                let disk = &fleet.pod(0).volume.journal;
                let mut contents = disk.files().into_iter().map(|(it, _)| disk.contents(&it));
                assert!(contents.any(|it| !compressed_bodies_in(&it).is_empty()));
            }
        }
        // The local journals' events move into the store meanwhile.
        sleep(Duration::from_mins(2)).await;

        let keys = fleet.world().keys.lock().clone();
        let mut stored = BTreeSet::new();
        for (name, bytes) in fleet.world().store.decrypted(&keys).await.unwrap() {
            assert!(compressed_bodies_in(&bytes).is_empty(), "{name}");
            stored.extend(stored_payloads_in(&bytes));
        }
        assert_eq!(stored, BTreeSet::from_iter(0..3 * IN_EACH_PHASE));
    });
}
