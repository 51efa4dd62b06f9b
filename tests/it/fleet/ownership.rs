//! Tests that real sockets and the API carry each way in which buckets change their owners, or keep them. The
//! simulator has the cases of the protocol itself.

use std::time::Duration;

use api::ShardMap;
use base::Epoch;
use coordination::port::Input;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt as _};

use super::world::Fleet;
use crate::common::{api::ApiExt as _, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn killed_replica_is_replaced() {
    let mut fleet = Fleet::new("crash").await;
    fleet.start_all(3).await;
    for kills_leader in [false, true] {
        let victim = fleet.find_pod(|snapshot| snapshot.leads == kills_leader);
        fleet.kill(&victim);
        let took = fleet.until_covered_by(&fleet.pods()).await;
        // Well under a second on a machine of its own; this one is shared.
        assert!(took < Duration::from_secs(10), "{took:?}");
        let mut survivors = fleet.replicas.values();
        assert!(survivors.any(|core| core.counter("fleet_marks_total", "refused") >= 1));
        fleet.start(&victim).await;
        fleet.until_settled().await;
    }
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_replica_is_challenged() {
    let mut fleet = Fleet::new("silent").await;
    fleet.start("core-0").await;
    fleet.start("core-1").await;
    // The greatest name connects to nobody: all its connections come through its proxy.
    let proxy = fleet.start_behind_proxy("core-2").await;
    fleet.until_settled().await;
    let holders = fleet.log.holders();

    proxy.set_mode(testbed::proxy::Mode::Drop);
    let finds_it_silent = |pod: &str| {
        let mut members = fleet.snapshot(pod).members.into_iter();
        members.any(|member| member.pod == "core-2" && member.link.as_deref() == Some("silent"))
    };
    let both = || finds_it_silent("core-0") && finds_it_silent("core-1");
    fleet.until("it is silent", both).await;
    // It is challenged through the API server, where it answers.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(fleet.log.holders(), holders);
    assert!(fleet.log.shares()["core-2"] > 0);

    fleet.replicas["core-2"].api.set_connected(false);
    fleet.until_covered_by(&["core-0", "core-1"]).await;

    proxy.set_mode(testbed::proxy::Mode::OPEN);
    fleet.replicas["core-2"].api.set_connected(true);
    fleet.until_settled().await;
    let holders = fleet.log.holders();
    assert!(
        holders.contains(&"core-2#2".parse().unwrap()),
        "{holders:?}"
    );
    fleet.log.check(&["core-2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_hands_everything_over() {
    let mut fleet = Fleet::new("drain").await;
    fleet.start_all(3).await;
    for drains_leader in [false, true] {
        let victim = fleet.find_pod(|snapshot| snapshot.leads == drains_leader);
        let first_entry = fleet.log.entries().len();
        let handle = fleet.replicas[&victim].handle.clone();
        handle.input(Input::Drain);
        let ended = handle.ended();
        fleet.until("it ends", || ended.is_cancelled()).await;
        let mut others = fleet.pods();
        others.retain(|pod| **pod != *victim);
        // The drained replica may read the map before those to whom its buckets are given.
        fleet.until_covered_by(&others).await;
        let gaps = fleet.log.gaps(first_entry);
        assert!(gaps.len() > 200, "{}", gaps.len());
        // Some tens of milliseconds in a release build on a machine of its own; unoptimised, on a
        // busy one, each of the five maps of a drain costs its readers half a second. One that
        // waits for a deadline of the ladder instead of an acknowledgement takes 15 s.
        let p99 = gaps[gaps.len() * 99 / 100];
        assert!(p99 < Duration::from_secs(12), "{p99:?}");
        fleet.kill(&victim);
        fleet.start(&victim).await;
        fleet.until_settled().await;
    }
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_grows_and_shrinks_to_one_and_back() {
    let mut fleet = Fleet::new("scale").await;
    fleet.start_all(1).await;
    fleet.start("core-1").await;
    fleet.start("core-2").await;
    fleet.until_settled().await;
    for pod in ["core-2", "core-0"] {
        let handle = fleet.replicas[pod].handle.clone();
        handle.input(Input::Drain);
        let ended = handle.ended();
        fleet.until("it ends", || ended.is_cancelled()).await;
        fleet.kill(pod);
    }
    fleet.until_covered_by(&["core-1"]).await;
    fleet.start("core-0").await;
    fleet.start("core-2").await;
    fleet.until_settled().await;
    assert_eq!(fleet.log.shares().len(), 3);
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn api_outage_shuts_gates_and_nobody_dies() {
    let mut fleet = Fleet::new("outage").await;
    fleet.start_all(3).await;
    let (holders, owners) = (fleet.log.holders(), fleet.log.owners());
    let open_gates = || fleet.log.open_gates();
    assert_eq!(open_gates(), 3);
    for replica in fleet.replicas.values() {
        replica.api.set_connected(false);
    }
    fleet.until("all gates shut", || open_gates() == 0).await;
    tokio::time::sleep(Duration::from_secs(8)).await;
    for replica in fleet.replicas.values() {
        replica.api.set_connected(true);
    }
    fleet.until("all gates open", || open_gates() == 3).await;
    fleet.until_settled().await;
    assert_eq!(fleet.log.holders(), holders, "nobody died");
    assert_eq!(fleet.log.owners(), owners, "nothing moved");
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_map_is_rebuilt_above_stored_epochs() {
    let mut fleet = Fleet::new("maps").await;
    fleet.stored_epoch = Some(Epoch(5_000));
    fleet.start_all(3).await;
    let floor = fleet.snapshot("core-0").version.max(5_000);
    let maps: Api<ShardMap> = Api::namespaced(fleet.api.client(), "default");
    maps.delete_named("maps").await;
    let is_newer = || fleet.snapshots().iter().all(|seen| seen.version > floor);
    let took = fleet.until("a newer map is followed", is_newer).await;
    // It takes two seconds on a machine of its own.
    assert!(took < Duration::from_secs(15), "{took:?}");
    fleet.until_settled().await;
    assert_eq!(fleet.log.open_gates(), 3);
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_leader_lease_moves_nothing() {
    let mut fleet = Fleet::new("leases").await;
    fleet.start_all(3).await;
    let holders = || Vec::from_iter(fleet.log.owners().into_values().map(|(holder, _)| holder));
    let holders_before = holders();
    let leases: Api<Lease> = Api::namespaced(fleet.api.client(), "default");
    let deleted_uid = leases.get("leases-leader").await.unwrap().uid();
    leases.delete_named("leases-leader").await;
    eventually("the leader Lease is taken again", async || {
        let lease = leases.get_opt("leases-leader").await.unwrap();
        lease.is_some_and(|lease| lease.uid() != deleted_uid)
    })
    .await;
    fleet.until_settled().await;
    assert_eq!(holders(), holders_before);
    fleet.log.check(&[]);
}
