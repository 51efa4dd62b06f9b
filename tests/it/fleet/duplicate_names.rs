//! Tests two processes with the same Pod name: the replicas work with one of them, and the other reports why it
//! waits.

use std::time::Duration;

use super::world::{Replica, World};
use crate::common::{api::ApiExt as _, assert_contains};

/// Returns two identities: that of another process with the same Pod name, if this replica has found one, and that
/// of this replica, if it takes part in the work.
fn identities(replica: &Replica) -> (Option<String>, Option<String>) {
    let other = replica.handle.namesake().borrow().clone();
    let holder = replica.handle.snapshot().holder;
    (other.map(|other| other.holder.to_string()), holder)
}

#[tokio::test(flavor = "multi_thread")]
async fn second_process_waits() {
    let world = World::new().await;
    let mut fleet = world.fleet("twins");
    fleet.start_all(2).await;
    let version = fleet.replica("core-0").handle.snapshot().version;

    let first = fleet.replicas.remove("core-1").unwrap();
    fleet.start("core-1").await;
    let other = Some("core-1#1".to_owned());
    fleet
        .until("it has found the first", || {
            identities(fleet.replica("core-1")) == (other.clone(), None)
        })
        .await;
    // The first one renews its Lease meanwhile.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(identities(fleet.replica("core-1")), (other.clone(), None));
    assert_eq!(identities(&first), (None, other));
    assert_eq!(fleet.replica("core-0").handle.snapshot().version, version);
    assert_eq!(fleet.replica("core-1").counter("fleet_name_taken", ""), 1);
    let namesake = fleet.replica("core-1").handle.namesake().borrow().clone();
    let namesake = namesake.unwrap().to_string();
    assert_contains(&namesake, "Both were started for the Pod core-1");

    drop(first);
    fleet
        .until("it has the name", || {
            let (other, holder) = identities(fleet.replica("core-1"));
            other.is_none() && holder.is_some()
        })
        .await;
    assert_eq!(fleet.replica("core-1").counter("fleet_name_taken", ""), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_process_stays_out() {
    let world = World::new().await;
    let mut fleet = world.fleet("heirs");
    fleet.start_all(2).await;
    let old = fleet.replicas.remove("core-1").unwrap();
    old.api.set_connected(false);
    // As the garbage collector does when the Pod is gone.
    let leases = world.leases().items().await.into_iter();
    let names = leases.filter_map(|lease| lease.metadata.name);
    let of_core_1: Vec<_> = names.filter(|name| name.ends_with("core-1")).collect();
    assert_eq!(of_core_1.len(), 1, "{of_core_1:?}");
    world.leases().delete_named(&of_core_1[0]).await;
    fleet.start("core-1").await;
    fleet
        .until("the new one has the name", || {
            identities(fleet.replica("core-1")).1.is_some()
        })
        .await;
    let (_, heir) = identities(fleet.replica("core-1"));

    old.api.set_connected(true);
    fleet
        .until("the old one stays out", || {
            identities(&old) == (heir.clone(), None)
        })
        .await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(identities(fleet.replica("core-1")), (None, heir));
}
