//! Tests that other cores take over the buckets of a core that is killed or can't be reached any more.

use std::time::Duration;

use super::world::World;

#[tokio::test(flavor = "multi_thread")]
async fn single_replica_owns_everything() {
    let world = World::new().await;
    let mut fleet = world.fleet("solo");
    fleet.start("core-0").await;
    let took = fleet.until_covered_by(&["core-0"]).await;
    println!("alone: all buckets after {took:?}");
    fleet.until_settled().await;
    assert_eq!(
        fleet
            .replica("core-0")
            .counter("fleet_peer_bytes_total", ""),
        0
    );
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_replica_is_replaced() {
    let world = World::new().await;
    let mut fleet = world.fleet("crash");
    fleet.start_all(3).await;
    println!("shares {:?}", fleet.log.shares());
    // Followers and leaders in turn; each comes back before the next goes.
    for round in 0..4 {
        let leader = fleet.leader().unwrap();
        let others: Vec<String> = fleet.pods().iter().map(|pod| (*pod).to_owned()).collect();
        let victim = match round % 2 {
            0 => others.into_iter().find(|pod| *pod != leader).unwrap(),
            _ => leader.clone(),
        };
        fleet.kill(&victim);
        let survivors = fleet.pods();
        let took = fleet.until_covered_by(&survivors).await;

        println!("{victim} killed under {leader}: its buckets are worked on after {took:?}");
        // Well under a second on a machine of its own; this one is shared.
        assert!(took < Duration::from_secs(10), "{took:?}");
        let marks = |pod: &str| fleet.replica(pod).counter("fleet_marks_total", "refused");
        assert!(survivors.iter().map(|pod| marks(pod)).sum::<u64>() >= 1);
        fleet.start(&victim).await;
        fleet.until_settled().await;
    }
    fleet.log.check(&[]);
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_replica_is_challenged() {
    let world = World::new().await;
    let mut fleet = world.fleet("silent");
    fleet.start("core-0").await;
    fleet.start("core-1").await;
    // The greatest name connects to nobody: all its connections come through its own door.
    let door = fleet.start_behind_proxy("core-2").await;
    fleet.until_settled().await;
    let before = fleet.log.lives();

    door.cut();
    let silent = |pod: &str| {
        let shot = fleet.replica(pod).handle.snapshot();
        let link = shot.members.iter().find(|member| member.pod == "core-2");
        link.and_then(|member| member.link.clone()) == Some("silent".to_owned())
    };
    let took = fleet
        .until("it is silent", || silent("core-0") && silent("core-1"))
        .await;
    println!("silence is told by both after {took:?}");
    // It is challenged through the API server, where it answers.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(fleet.log.lives(), before);
    assert!(fleet.log.shares()["core-2"] > 0);

    fleet.replica("core-2").api.set_connected(false);
    let took = fleet.until_covered_by(&["core-0", "core-1"]).await;
    println!("one that doesn't answer: its buckets are worked on after {took:?}");

    door.mend();
    fleet.replica("core-2").api.set_connected(true);
    fleet.until_settled().await;
    let lives = fleet.log.lives();
    assert!(lives.contains(&"core-2#2".parse().unwrap()), "{lives:?}");
    fleet.log.check(&["core-2"]);
}
