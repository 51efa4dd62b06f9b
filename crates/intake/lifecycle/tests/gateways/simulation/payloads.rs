//! Searches every file of the gateways, and every decrypted object of their store, for payloads that must be gone.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::{
    Verdict,
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::Fleet,
    ledger::Sent,
    steps::erase,
    traffic::{SMALL, payloads_in},
};
use config::Config;
use journal::wal::compressed_bodies_in;

/// Returns the numbers of the events whose body is in these bytes, plain or in a compressed entry.
pub(super) fn stored_payloads_in(bytes: &[u8]) -> Vec<usize> {
    let mut numbers = Vec::from_iter(payloads_in(bytes));
    for body in compressed_bodies_in(bytes) {
        numbers.extend(payloads_in(&body));
    }
    numbers
}

pub(super) async fn require_gone(
    fleet: &Fleet,
    rule: &str,
    must_be_gone: impl Fn(&Sent) -> bool,
) -> Verdict {
    let keys = fleet.world().keys.lock().clone();
    let mut places = fleet.world().store.decrypted(&keys).await?;
    for pod in fleet.pods() {
        for (folder, disk) in pod.volume.folders() {
            for (file, _) in disk.files() {
                let place = format!("{folder}/{file} of {}", pod.name);
                places.push((place, disk.contents(&file).into()));
            }
        }
    }
    let events = &fleet.ledger.lock().0;
    for (place, bytes) in places {
        let mut numbers = stored_payloads_in(&bytes).into_iter();
        if let Some(number) = numbers.find(|it| must_be_gone(&events[*it])) {
            return Err(format!(
                "{rule}, in {place}: {number}, {:?}",
                events[number]
            ));
        }
    }
    Ok(())
}

#[test]
#[ignore = "simulates many minutes: make test-long"]
fn an_erasure_removes_compressed_bodies_that_the_search_has_found_in_a_checkpoint() {
    const EVENTS: usize = 12;
    with_fleet_of(Config::default(), async |fleet| {
        join_all((0..EVENTS).map(|_| fleet.send(fleet.pod(0), (BANK, HOOK), SMALL))).await;
        sleep(Duration::from_mins(11)).await;
        let keys = fleet.world().keys.lock().clone();
        let mut found = Vec::new();
        for (name, bytes) in fleet.world().store.decrypted(&keys).await.unwrap() {
            assert_eq!(payloads_in(&bytes).next(), None, "{name} has a plain body");
            if name.contains("/block-") {
                found.extend(stored_payloads_in(&bytes));
            }
        }
        assert!(
            (0..EVENTS).all(|number| found.contains(&number)),
            "{found:?}"
        );

        erase(fleet).await.unwrap();
        assert!(
            fleet
                .ledger
                .lock()
                .0
                .iter()
                .any(|it| it.erased_at.is_some())
        );
        let kept = require_gone(fleet, "kept", |it| it.erased_at.is_none()).await;
        assert!(kept.is_err(), "the other customer's payloads are gone too");
    });
}
