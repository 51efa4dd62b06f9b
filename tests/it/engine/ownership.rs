//! Tests one core that is given buckets and gives them up, with the journals of several gateways.

use std::{collections::BTreeMap, time::Duration};

use base::{BUCKETS, Bucket, Epoch};
use embedded::faults::{Fault, Verb};
use engine::start::Notice;
use futures::future::join;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{
    gateways::Gateways,
    link::{State, UP},
    replica::Replica,
    rig::{Rig, observations, within},
    specs::{counting, expiring, paced},
};
use journal::port::Log as _;

/// Starts three gateways, and a replica that owns nothing.
async fn owning_nothing(spec: Value) -> (Gateways, Replica) {
    let mut bench = Gateways::new(3, spec).await;
    let replica = bench.replica("a#1");
    (bench, replica)
}

/// Starts three gateways, and a replica that owns all buckets at epoch 1.
async fn owning_all(spec: Value) -> (Gateways, Replica) {
    let (bench, replica) = owning_nothing(spec).await;
    replica.own_all(1);
    (bench, replica)
}

/// Lets a replica give up the Ingestor's bucket at epoch 1, and waits until it has.
async fn release(bench: &Gateways, replica: &mut Replica) {
    replica.engine.release(&[(bench.bucket, Epoch(1))]);
    assert_eq!(replica.released().await, (bench.bucket, Epoch(1)));
}

/// Waits until some of the `events` in the first gateway are processed.
async fn until_at_work(bench: &Gateways, events: u64) {
    let is_at_work = async || bench.backlog(0) < events;
    bench.until("it is at work", is_at_work).await;
}

/// Returns the sum of the field `count` over all Observations.
async fn total_count(rig: &Rig) -> u64 {
    let all = rig.observations().await;
    all.iter().map(|one| one.spec.count as u64).sum()
}

/// Returns the number of processed events in all three gateways.
fn processed(bench: &Gateways) -> u64 {
    let tallies = (0..3).map(|gateway| bench.tally(gateway));
    tallies.map(|it| it.observed + it.deduplicated).sum()
}

#[tokio::test(start_paused = true)]
async fn lost_log_delays_no_other() {
    for state in [State::Hung, State::Broken] {
        let (bench, _replica) = owning_all(json!({})).await;
        for log in 0..3 {
            bench.accept_many(log, &format!("first{log}-"), 10).await;
            bench.finished_in(log).await;
        }
        bench.links[1].set(state);
        for log in 0..3 {
            bench.accept_many(log, &format!("second{log}-"), 300).await;
        }
        within(2_000, join(bench.finished_in(0), bench.finished_in(2))).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(bench.backlog(1), 300, "{state:?}");
        bench.links[1].set(UP);
        within(3_000, bench.finished_in(1)).await;
        assert_eq!(bench.observations().await.len(), 930);
        bench.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn logs_attach_and_detach() {
    let mut bench = Gateways::new(3, json!({})).await;
    let mut replica = Replica::new(&mut bench.rig, "a#1");
    replica.own_all(1);
    bench.accept_many(0, "e", 5).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(bench.backlog(0), 5);
    replica.engine.attach(bench.links[0].source());
    bench.finished_in(0).await;
    replica.engine.detach(bench.journals[0].log());
    bench.accept_many(0, "f", 5).await;
    sleep(Duration::from_secs(5)).await;
    assert_eq!(bench.backlog(0), 5);
    replica.engine.attach(bench.links[0].source());
    bench.finished_in(0).await;
    assert_eq!(replica.notices().await, []);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn release_finishes_begun_work() {
    let (bench, mut replica) = owning_nothing(counting()).await;
    // Calls take so long that much is in memory, and in flight, when the bucket is released.
    for link in &bench.links {
        link.set(State::Up(Duration::from_millis(40)));
    }
    for log in 0..3 {
        bench.accept_many(log, &format!("e{log}-"), 2_000).await;
    }
    replica.own_all(1);
    let has_begun = async || processed(&bench) > 100;
    bench.until("it is being worked on", has_begun).await;
    release(&bench, &mut replica).await;
    let ends = processed(&bench);
    assert!(ends < 6_000, "the rest stays in the journals");
    assert_eq!(total_count(&bench).await, ends, "all is committed");
    sleep(Duration::from_secs(20)).await;
    assert_eq!((total_count(&bench).await, processed(&bench)), (ends, ends));
    assert_eq!(replica.notices().await, [], "once");
    replica.engine.own(&[(bench.bucket, Epoch(1))]);
    for log in 0..3 {
        bench.finished_in(log).await;
    }
    assert_eq!(total_count(&bench).await, 6_000);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn release_skips_queued_writes() {
    let (bench, mut replica) = owning_nothing(json!({})).await;
    let slow = Fault::Slow(Duration::from_secs(1));
    bench.fail(observations(Verb::Create), slow);
    replica.own_all(1);
    bench.accept_many(0, "e", 500).await;
    until_at_work(&bench, 500).await;
    within(1_500, release(&bench, &mut replica)).await;
    assert!(bench.backlog(0) > 0, "the rest stays in the journal");
    bench.faults().clear();
    replica.engine.own(&[(bench.bucket, Epoch(1))]);
    bench.finished_in(0).await;
    assert_eq!(bench.observations().await.len(), 500);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn release_skips_running_fetch() {
    let (bench, mut replica) = owning_all(json!({})).await;
    sleep(Duration::from_secs(1)).await;
    // Every call to the log takes this long: the fetch, and the release itself.
    bench.links[0].set(State::Up(Duration::from_millis(900)));
    bench.accept_many(0, "e", 5).await;
    sleep(Duration::from_millis(100)).await;
    within(1_100, release(&bench, &mut replica)).await;
    assert_eq!(bench.backlog(0), 5, "the next owner reads them");
    bench.links[0].set(UP);
    replica.engine.own(&[(bench.bucket, Epoch(1))]);
    bench.finished_in(0).await;
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn release_gives_up_on_a_lost_log() {
    // The silence of a hung one may have begun up to 0.3 s before the release.
    for (away, expected) in [(State::Broken, 1_000..=1_200), (State::Hung, 1_600..=2_200)] {
        let (bench, mut replica) = owning_nothing(json!({})).await;
        for link in &bench.links {
            link.set(State::Up(Duration::from_millis(100)));
        }
        replica.own_all(1);
        bench.accept_many(1, "e", 300).await;
        let has_begun = async || !bench.observations().await.is_empty();
        bench.until("some are there", has_begun).await;
        bench.links[1].set(away);
        // By then the calls under way have noticed it.
        sleep(Duration::from_millis(300)).await;
        let since = Instant::now();
        release(&bench, &mut replica).await;
        let took = since.elapsed().as_millis();
        assert!(expected.contains(&took), "{took} ms");
        assert!(bench.backlog(1) > 0, "it stays in the journal");
        bench.links[1].set(UP);
        sleep(Duration::from_secs(20)).await;
        assert!(bench.backlog(1) > 0, "and is nobody's");
        replica.engine.own(&[(bench.bucket, Epoch(2))]);
        bench.finished_in(1).await;
        assert_eq!(bench.observations().await.len(), 300);
        assert_eq!(bench.tally(1).observed, 300);
        bench.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn drop_abandons_work_silently() {
    let (bench, mut replica) = owning_all(json!({})).await;
    bench.fail(observations(Verb::Create), Fault::Silence);
    bench.accept_many(0, "e", 50).await;
    sleep(Duration::from_secs(2)).await;
    replica.engine.release(&[(bench.bucket, Epoch(1))]);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(replica.notices().await, [], "writes are under way");
    replica.engine.drop_buckets(&[bench.bucket]);
    bench.faults().clear();
    sleep(Duration::from_secs(20)).await;
    assert_eq!(replica.notices().await, []);
    assert_eq!(bench.backlog(0), 50);
    assert!(bench.observations().await.is_empty());
    replica.engine.own(&[(bench.bucket, Epoch(2))]);
    bench.finished_in(0).await;
    assert_eq!(bench.observations().await.len(), 50);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn shut_gate_starts_nothing() {
    let (bench, replica) = owning_nothing(paced(6_000)).await;
    replica.engine.gate(false);
    replica.own_all(1);
    bench.accept_many(0, "e", 20).await;
    sleep(Duration::from_secs(20)).await;
    let calls = || [0, 1, 2].map(|n| bench.links[n].calls());
    let commits = || calls().map(|calls| calls.commits);
    assert_eq!(calls().map(|calls| calls.claims), [0, 0, 0]);
    assert_eq!(bench.status("github").await, None);
    replica.engine.gate(true);
    bench.finished_in(0).await;
    bench.until_status("github", |_| true).await;
    // Shut while it is at work: what is under way ends, and nothing else begins.
    bench.accept_many(0, "f", 500).await;
    until_at_work(&bench, 500).await;
    replica.engine.gate(false);
    sleep(Duration::from_secs(1)).await;
    let made = bench.observations().await.len();
    let before = (commits(), bench.status("github").await);
    assert!(made < 520);
    sleep(Duration::from_secs(20)).await;
    assert_eq!(bench.observations().await.len(), made);
    assert_eq!((commits(), bench.status("github").await), before);
    replica.engine.gate(true);
    bench.finished_in(0).await;
    assert_eq!(bench.observations().await.len(), 520);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn release_ends_under_shut_gate() {
    let (bench, mut replica) = owning_all(json!({})).await;
    bench.accept_many(0, "e", 500).await;
    until_at_work(&bench, 500).await;
    replica.engine.gate(false);
    within(1_000, release(&bench, &mut replica)).await;
    let made = bench.observations().await.len();
    sleep(Duration::from_secs(20)).await;
    assert_eq!(bench.observations().await.len(), made);
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn new_incarnation_owns_nothing() {
    let (bench, mut replica) = owning_all(json!({})).await;
    bench.accept_many(0, "e", 5).await;
    bench.finished_in(0).await;
    replica.became("a#2");
    bench.accept_many(0, "f", 5).await;
    sleep(Duration::from_secs(20)).await;
    assert_eq!(bench.backlog(0), 5);
    assert!(bench.links.iter().all(|link| link.calls().opens == 2));
    // Epoch 1 belongs to another holder now: the name that this replica had before.
    replica.engine.own(&[(bench.bucket, Epoch(1))]);
    let fence = replica.fence().await;
    assert_eq!(fence, (bench.bucket, Epoch(1), "a#1".to_owned()));
    replica.engine.own(&[(bench.bucket, Epoch(2))]);
    bench.finished_in(0).await;
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_standby_has_its_specs_compiled() {
    for (is_standby, is_edited) in [(false, false), (true, false), (true, true)] {
        let (mut bench, replica) = owning_nothing(json!({})).await;
        let buckets = Vec::from_iter(is_standby.then_some(bench.bucket));
        replica.engine.standby(buckets);
        sleep(Duration::from_secs(30)).await;
        if is_edited {
            bench.ingestor = bench.edit("github", &counting()).await;
            sleep(Duration::from_secs(1)).await;
            let other = Bucket((bench.bucket.0 + 1) % BUCKETS);
            replica.engine.standby(vec![bench.bucket, other]);
            sleep(Duration::from_secs(30)).await;
        }
        bench.accept_many(0, "e", 5).await;
        replica.own_all(1);
        bench.finished_in(0).await;
        let asked = bench.links[0].calls().specs;
        assert_eq!(asked == 0, is_standby, "asked for {asked} specs");
        bench.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn load_is_reported() {
    let (bench, mut replica) = owning_all(json!({})).await;
    let mut last_load = async || {
        let Some(Notice::Load(loads)) = replica.notices_with_loads().await.pop() else {
            panic!("no load is reported")
        };
        assert_eq!(loads.len(), usize::from(BUCKETS));
        BTreeMap::from_iter(loads)[&bench.bucket]
    };
    sleep(Duration::from_secs(40)).await;
    assert_eq!(last_load().await, 1);
    for round in 0..60 {
        bench.accept_many(0, &format!("e{round}-"), 50).await;
        sleep(Duration::from_secs(1)).await;
    }
    let load = last_load().await;
    assert!((38..=50).contains(&load), "{load}");
    bench.close().await;
}

#[tokio::test(start_paused = true)]
async fn only_owner_removes_expired() {
    let (bench, mut replica) = owning_all(expiring()).await;
    bench.accept_many(0, "e", 3).await;
    bench.finished_in(0).await;
    release(&bench, &mut replica).await;
    sleep(Duration::from_mins(2)).await;
    assert_eq!(bench.observations().await.len(), 3, "nobody's");
    bench.links[2].set(State::Broken);
    replica.engine.own(&[(bench.bucket, Epoch(2))]);
    sleep(Duration::from_mins(2)).await;
    let kept = bench.observations().await.len();
    assert_eq!(kept, 3, "that log may have a record of theirs");
    let log = bench.journals[0].log();
    replica.engine.detach(log);
    bench.links[2].set(UP);
    sleep(Duration::from_mins(2)).await;
    let kept = bench.observations().await.len();
    assert_eq!(kept, 3, "their log may be back, and have them still");
    replica.engine.attach(bench.links[0].source());
    bench.until_observations(0).await;
    bench.close().await;
}
