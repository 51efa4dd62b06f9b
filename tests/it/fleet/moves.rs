//! Tests planned moves of buckets between replicas: the work pauses only shortly, and the new owner starts after
//! the old one has stopped.

use std::time::Duration;

use zen_fabric::coordination::port::Input;

use super::world::World;

fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    sorted[(sorted.len() * percent / 100).min(sorted.len() - 1)]
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_hands_everything_over() {
    let world = World::new().await;
    let mut fleet = world.fleet("drain");
    fleet.start_all(3).await;
    for victim in ["core-1".to_owned(), fleet.leader().unwrap()] {
        let since = fleet.log.len();
        let handle = fleet.replica(&victim).handle.clone();
        handle.input(Input::Drain);
        let ended = handle.ended();
        let took = fleet.until("it ends", || ended.is_cancelled()).await;
        let mut others = fleet.pods();
        others.retain(|pod| **pod != *victim);
        // The drained replica may read the map before those to whom its buckets are given.
        fleet.until_covered_by(&others).await;
        let gaps = fleet.log.gaps(since);
        assert!(gaps.len() > 200, "{}", gaps.len());
        let (half, most) = (percentile(&gaps, 50), percentile(&gaps, 99));
        println!("{victim} drained in {took:?}: gap per bucket p50 {half:?}, p99 {most:?}");
        // Some tens of milliseconds in a release build on a machine of its own; unoptimised, on a
        // busy one, each of the five maps of a drain costs its readers half a second. One that
        // waits for a deadline of the ladder instead of an acknowledgement takes 15 s.
        assert!(most < Duration::from_secs(12), "{most:?}");
        fleet.kill(&victim);
        fleet.start(&victim).await;
        fleet.until_settled().await;
    }
    fleet.log.check(&[]);
}
