//! Tests two processes with the same Pod name: the replicas work with one of them, and the other reports why it waits.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;

use super::world::{Fleet, Replica};
use crate::common::{api::ApiExt as _, assert_contains};

/// Returns the identity of the replica's namesake, if it has found one, and its own, if it takes part in the work.
fn identities(replica: &Replica) -> (Option<String>, Option<String>) {
    let other = replica.handle.namesake().borrow().clone();
    let holder = replica.handle.snapshot().holder;
    (other.map(|other| other.holder.to_string()), holder)
}

#[tokio::test(flavor = "multi_thread")]
async fn second_process_waits() {
    let mut fleet = Fleet::new("twins").await;
    fleet.start_all(2).await;
    let version = fleet.snapshot("core-0").version;

    let first = fleet.replicas.remove("core-1").unwrap();
    fleet.start("core-1").await;
    let second = &fleet.replicas["core-1"];
    let holder = Some("core-1#1".to_owned());
    let waits = || identities(second) == (holder.clone(), None);
    fleet.until("it has found the first", waits).await;
    // The first one renews its Lease meanwhile.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert!(waits(), "{:?}", identities(second));
    assert_eq!(identities(&first), (None, holder));
    assert_eq!(fleet.snapshot("core-0").version, version);
    assert_eq!(second.counter("fleet_name_taken", ""), 1);
    let namesake = second.handle.namesake().borrow().clone();
    let namesake = namesake.unwrap().to_string();
    assert_contains(&namesake, "Both were started for the Pod core-1");

    drop(first);
    let has_joined = || matches!(identities(second), (None, Some(_)));
    fleet.until("it has the name", has_joined).await;
    assert_eq!(second.counter("fleet_name_taken", ""), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_process_stays_out() {
    let mut fleet = Fleet::new("heirs").await;
    fleet.start_all(2).await;
    let old = fleet.replicas.remove("core-1").unwrap();
    old.api.set_connected(false);
    // As the garbage collector does when the Pod is gone.
    let leases: Api<Lease> = Api::namespaced(fleet.api.client(), "default");
    leases.delete_named("heirs-member-core-1").await;
    fleet.start("core-1").await;
    let has_joined = || fleet.snapshot("core-1").holder.is_some();
    fleet.until("the new one has the name", has_joined).await;
    let heir = fleet.snapshot("core-1").holder;

    old.api.set_connected(true);
    let waits = || identities(&old) == (heir.clone(), None);
    fleet.until("the old one stays out", waits).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(identities(&fleet.replicas["core-1"]), (None, heir));
}
