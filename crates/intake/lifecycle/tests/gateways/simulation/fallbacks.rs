//! Lets owners fail in different ways, and checks the reason that the receiving gateway counts.

use std::sync::Arc;

use futures::future::join_all;

use super::{
    cluster::{BANK, HOOK},
    cost::with_fleet_of,
    fleet::Fleet,
    traffic::SMALL,
};
use config::Config;

/// Sends the first gateway so many events that each gateway owns some.
async fn reasons_after_sending(fleet: &Arc<Fleet>) -> Vec<String> {
    join_all((0..60).map(|_| fleet.send(fleet.pod(0), (BANK, HOOK), SMALL))).await;
    fleet.pod(0).fallback_reasons()
}

#[test]
fn a_stalled_store_is_named() {
    with_fleet_of(Config::default(), async |fleet| {
        assert_eq!(reasons_after_sending(fleet).await, [""; 0]);
        assert!(fleet.pod(0).local_events_by_reason().is_empty());
        for pod in fleet.pods() {
            pod.store.is_down.send_replace(true);
        }
        assert_eq!(reasons_after_sending(fleet).await, ["store_stalled"]);
        let local = fleet.pod(0).local_events_by_reason();
        assert_eq!(
            Vec::from_iter(local.keys()),
            ["owner_stalled", "store_stalled"]
        );
        assert_eq!(local.values().sum::<u64>(), fleet.local_events());
    });
}

#[test]
fn a_frozen_owner_is_named_unreachable() {
    with_fleet_of(Config::default(), async |fleet| {
        fleet.pod(1).freeze();
        assert_eq!(reasons_after_sending(fleet).await, ["unreachable"]);
    });
}
