//! Tests that cores repair a ShardMap and Leases that people have deleted or edited, and that no bucket gets two
//! owners at one epoch meanwhile.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use kube::{ResourceExt as _, api::PostParams};
use serde_json::json;
use zen_fabric::{api::ShardMap, coordination::names::Holder, journal::Epoch};

use super::world::{Fleet, World};
use crate::common::{api::ApiExt as _, found};

/// Returns the version of the ShardMap that the core `core-0` has received.
fn version(fleet: &Fleet<'_>) -> u64 {
    fleet.replica("core-0").handle.snapshot().version
}

async fn healed(fleet: &Fleet<'_>, what: &str, before: u64) {
    let begun = Instant::now();
    let gates = || fleet.log.open_gates().len() == fleet.replicas.len();
    let newer = || fleet.snapshots().iter().all(|shot| shot.version > before);
    fleet.until("a newer map is followed", newer).await;
    let took = begun.elapsed();
    fleet.until_settled().await;
    println!("{what}: healed after {took:?}");
    // It takes two seconds on a machine of its own.
    assert!(took < Duration::from_secs(15), "{what}: {took:?}");
    assert!(gates());
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_map_is_rebuilt_higher() {
    let world = World::new().await;
    let mut fleet = world.fleet("maps");
    fleet.remembers = Some(Epoch(5_000));
    fleet.start_all(3).await;
    let maps = world.maps();
    let old = maps.get("maps").await.unwrap();

    let before = version(&fleet);
    maps.delete_named("maps").await;
    healed(&fleet, "ShardMap deleted", before.max(5_000)).await;

    let before = version(&fleet);
    maps.delete_named("maps").await;
    let restored = ShardMap::new("maps", old.spec.clone());
    // The leader may make a new map first; then the backup is refused.
    drop(maps.create(&PostParams::default(), &restored).await);
    healed(&fleet, "old ShardMap restored", before).await;

    let before = version(&fleet);
    maps.delete_named("maps").await;
    let leases = world.leases();
    leases.delete_named("maps-leader").await;
    healed(&fleet, "ShardMap and leader Lease deleted", before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_leader_lease_moves_nothing() {
    let world = World::new().await;
    let mut fleet = world.fleet("leases");
    fleet.start_all(3).await;
    let owners = fleet.log.owners();
    let leases = world.leases();
    let uid = leases.get("leases-leader").await.unwrap().uid();
    leases.delete_named("leases-leader").await;
    let begun = Instant::now();
    found("the leader Lease is taken again", async || {
        let lease = leases.get_opt("leases-leader").await.unwrap()?;
        (lease.uid() != uid && fleet.leader().is_some()).then_some(())
    })
    .await;
    println!("leader Lease deleted: taken after {:?}", begun.elapsed());
    fleet.until_settled().await;
    let pods =
        |owners: BTreeMap<_, (Holder, Epoch)>| Vec::from_iter(owners.into_values().map(|it| it.0));
    assert_eq!(pods(fleet.log.owners()), pods(owners));
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn edited_member_lease_is_repaired() {
    let world = World::new().await;
    let mut fleet = world.fleet("foreign");
    fleet.start_all(3).await;
    let leases = world.leases();
    let edit = json!({"spec": {"holderIdentity": "core-1#7"}});
    leases.merge_patch("foreign-member-core-1", edit).await;
    let next = "core-1#8".parse().unwrap();
    let took = fleet
        .until("it goes on", || fleet.log.lives().contains(&next))
        .await;
    println!("member Lease edited: the next incarnation after {took:?}");
    fleet.until_settled().await;

    // A Lease that can't be read is replaced.
    let edit = json!({"metadata": {"annotations": {"zen.io/life": "Undead"}}});
    leases.merge_patch("foreign-member-core-2", edit).await;
    found("it is replaced", async || {
        let lease = leases.get("foreign-member-core-2").await.unwrap();
        (lease.annotations()["zen.io/life"] == "Live").then_some(())
    })
    .await;
    fleet.until_settled().await;
    fleet.log.check(&[]);
}
