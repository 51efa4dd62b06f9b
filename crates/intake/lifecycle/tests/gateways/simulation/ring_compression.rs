//! Hands bodies over in a ring in which some journals compress, and one doesn't.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{BANK, HOOK},
    fleet::Fleet,
    pod::PODS,
    traffic::ServiceState,
};
use base::{mistakes::Mistakes, testing::simulation::with_mistakes};
use config::Config;
use journal::mistakes::Mistake::{BodyHasWrongLength, CarriedBodyLosesItsFlag};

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
