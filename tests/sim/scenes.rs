//! Tests in the simulation how long replicas take to react to single faults and changes, and that they change
//! nothing else.

use std::sync::Arc;

use base::{Bucket, Epoch};
use coordination::{
    event::Event as ReplicaEvent,
    message::{Body, Message, PROTOCOL},
    names::{HEALABLE, Holder, MOST},
    port::{Input, Object, Record},
    records::{LeaderRecord, Life, MemberState, ShardMapSpec, Stage},
};

use crate::{
    net::{Cut, Endpoint},
    plan::Step,
    scene::{NEVER, Scene},
    time::{MS, SECOND, Time},
};

fn drain(pod: usize, back: bool) -> Step {
    Step::Drain {
        pod,
        back,
        renewed: false,
    }
}

/// Returns a message in which another replica says that it has seen this version of the ShardMap.
fn hint(version: u64) -> Input {
    let message = Message {
        fleet: "zen-fabric".into(),
        protocol: PROTOCOL,
        version,
        body: Body::Hint,
    };
    let from = "core-1#1".parse().unwrap();
    Input::Message { from, message }
}

fn owns(map: &ShardMapSpec, holder: &Holder) -> bool {
    map.grants.values().any(|grant| grant.owner == *holder)
}

#[test]
fn single_replica_owns_everything() {
    let mut scene = Scene::new(1);
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < 2 * SECOND, "{took}");
}

#[test]
fn three_share_and_then_nothing_moves() {
    let mut scene = Scene::settled(3);
    let shares = [0, 1, 2].map(|pod| scene.owned(pod).len());
    assert!(shares.iter().all(|n| (3..=5).contains(n)), "{shares:?}");
    let (map, before) = (scene.map(), scene.writes());
    scene.run(120 * SECOND);
    assert_eq!(scene.map(), map);
    let members = scene.writes()[&scene.object(0)] - before[&scene.object(0)];
    assert!((22..=26).contains(&members), "{members} renewals in 120 s");
    assert_eq!(scene.leaderships(), 1);
}

#[test]
fn lease_writes_are_bounded() {
    let mut scene = Scene::new(25);
    scene.run(40 * SECOND);
    scene.assert_healthy();
    let (map, before) = (scene.map(), scene.writes().values().sum::<usize>());
    scene.run(60 * SECOND);
    let writes = scene.writes().values().sum::<usize>() - before;
    assert!((300..=360).contains(&writes), "{writes} in a minute");
    assert_eq!(scene.map(), map);
}

#[test]
fn peer_version_overtakes_slow_watch() {
    let mut scene = Scene::settled(3);
    // A leader would make the map again.
    let follower = if scene.leader() == 2 { 0 } else { 2 };
    // Its Lease tells others of the version: so none is written meanwhile.
    let (object, before) = (scene.object(follower), scene.writes());
    scene.until(6 * SECOND, |scene| {
        scene.writes()[&object] > before[&object]
    });
    let (version, reads) = (scene.map().version, scene.map_reads());
    scene.input(follower, hint(version));
    scene.run(100 * MS);
    assert_eq!(scene.map_reads(), reads, "it is known");
    scene.input(follower, hint(version + 1));
    scene.run(15 * MS);
    assert_eq!(scene.map_reads(), reads, "the watch has a while to show it");
    scene.run(10 * MS);
    assert_eq!(scene.map_reads(), reads + 1);
    scene.input(follower, hint(version + 1));
    scene.run(100 * MS);
    assert_eq!(
        scene.map_reads(),
        reads + 1,
        "it isn't there: once is enough"
    );
}

#[test]
fn killed_owner_is_replaced() {
    let mut scene = Scene::settled(3);
    let victim = scene.follower();
    scene.kill(victim);
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < 300 * MS, "{took}");
    assert_eq!(scene.member(victim).life, Life::Marked);
}

#[test]
fn killed_leader_is_replaced() {
    let mut scene = Scene::settled(3);
    let victim = scene.leader();
    scene.execute(Step::Crash {
        pod: victim,
        back: 2 * SECOND,
        renewed: false,
    });
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < SECOND, "{took}");
    assert_ne!(scene.leader(), victim);
    scene.run(22 * SECOND);
    scene.assert_healthy();
    assert_eq!(scene.member(victim).holder.incarnation, 2);
    assert!(!scene.owned(victim).is_empty(), "it has joined again");
}

#[test]
fn survivor_of_two_takes_over() {
    let mut scene = Scene::settled(2);
    scene.kill(scene.leader());
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < 2_500 * MS, "{took}");
}

#[test]
fn silent_replica_is_replaced() {
    let mut scene = Scene::settled(3);
    let victim = scene.leader();
    scene.execute(Step::Pause {
        pod: victim,
        after: 0,
        span: 60 * SECOND,
    });
    scene.until(7 * SECOND, Scene::is_healthy);
    let before = scene.map();
    scene.until(60 * SECOND, |scene| !scene.process(victim).unwrap().paused);
    scene.until(20 * SECOND, Scene::is_healthy);
    scene.run(30 * SECOND);
    scene.assert_healthy();
    assert_eq!(scene.member(victim).holder.incarnation, 2);
    assert!(scene.map().version > before.version, "it is a member again");
    assert!(!scene.owned(victim).is_empty());
}

#[test]
fn outage_changes_no_roles() {
    let mut scene = Scene::settled(3);
    let map = scene.map();
    scene.execute(Step::FrontDown {
        front: usize::MAX,
        span: 300 * SECOND,
    });
    scene.run(299 * SECOND);
    assert!((0..3).all(|pod| !scene.process(pod).unwrap().gate));
    scene.run(SECOND);
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < 2 * SECOND, "{took}");
    scene.run(60 * SECOND);
    assert_eq!(scene.map(), map);
    assert_eq!((scene.leaderships(), scene.marks()), (1, 0));
}

#[test]
fn drained_leader_hands_over() {
    let mut scene = Scene::settled(3);
    let victim = scene.leader();
    scene.execute(drain(victim, false));
    let took = scene.until(25 * SECOND, |scene| scene.process(victim).is_none());
    assert!(took < 5 * SECOND, "{took}");
    scene.run(SECOND);
    scene.assert_healthy();
    assert!(scene.is_gone(victim));
    assert_eq!(scene.marks(), 0);
}

/// A replica gives up its buckets, and stops its work on one of them 25 ms late. If a write of the ShardMap takes
/// 30 ms, the leader waits for this bucket, and moves all of them in one write. If a write takes only 2 ms, the
/// leader does not wait, and moves the late bucket in another write.
#[test]
fn late_stop_is_waited_for() {
    for (there, back, late, expected) in [
        (30, 1, 1, 2),
        (30, 1, 25, 2),
        (20, 10, 25, 2),
        (1, 1, 1, 2),
        (1, 1, 25, 3),
    ] {
        let mut scene = Scene::settled(5);
        scene.set_api_delays(there * MS, back * MS);
        let victim = scene.follower();
        scene.busy([scene.owned(victim)[0]], late * MS);
        let (holder, before) = (scene.member(victim).holder, scene.map().version);
        scene.input(victim, Input::Vacate);
        scene.until(5 * SECOND, |scene| !owns(&scene.map(), &holder));
        let writes = scene.map().version - before;
        assert_eq!(
            writes, expected,
            "{there} ms there, {back} ms back, {late} ms late"
        );
    }
}

/// The buckets of a dead replica move at once, even while the leader waits until another replica has stopped its
/// work on a bucket.
#[test]
fn dead_owner_needs_no_acknowledgement() {
    let mut scene = Scene::settled(5);
    scene.set_api_delays(60 * MS, MS);
    let draining = scene.follower();
    let leader = scene.leader();
    let dead = (0..5)
        .find(|pod| ![leader, draining].contains(pod))
        .unwrap();
    scene.busy([scene.owned(draining)[0]], SECOND);
    scene.input(draining, Input::Vacate);
    scene.until(5 * SECOND, |scene| !scene.map().moves.is_empty());
    scene.run(5 * MS);
    let mut record = scene.member(dead);
    record.life = Life::Marked;
    let holder = record.holder.clone();
    scene.kill(dead);
    scene.put(&scene.object(dead), Record::Member(record));
    let took = scene.until(5 * SECOND, |scene| !owns(&scene.map(), &holder));
    assert!(took < 80 * MS, "{took}");
}

/// A leader that shuts down moves no buckets, but leaves this to its successor. If it began to move them, the
/// successor would have to finish that, and until then nobody would work on these buckets.
#[test]
fn draining_leader_waits_for_heir() {
    let mut scene = Scene::settled(3);
    let victim = scene.member(scene.leader()).holder;
    let version = scene.map().version;
    scene.execute(drain(scene.leader(), false));
    scene.until(5 * SECOND, |scene| scene.lease().holder.is_none());
    assert_eq!(scene.map().version, version);
    scene.until(5 * SECOND, |scene| scene.map().version > version);
    assert_ne!(scene.map().leader, victim);
}

#[test]
fn the_last_one_drains_alone() {
    let mut scene = Scene::settled(1);
    scene.execute(drain(0, true));
    let took = scene.until(25 * SECOND, |scene| scene.process(0).is_none());
    assert!(took < SECOND, "{took}");
    assert_eq!(scene.lease().holder, None);
    scene.until(5 * SECOND, |scene| scene.process(0).is_some());
    scene.until(2 * SECOND, Scene::is_healthy);
}

#[test]
fn drain_waits_for_first_buckets() {
    let mut scene = Scene::settled(3);
    let victim = scene.follower();
    scene.execute(Step::Crash {
        pod: victim,
        back: 5 * SECOND,
        renewed: false,
    });
    let next = Holder {
        incarnation: 2,
        ..scene.member(victim).holder
    };
    scene.until(60 * SECOND, |scene| {
        let map = scene.map();
        map.moves.values().any(|of| of.to == next) || owns(&map, &next)
    });
    scene.execute(drain(victim, false));
    scene.until(25 * SECOND, |scene| scene.is_gone(victim));
    assert!(
        !owns(&scene.map(), &next),
        "another would have to take them from a dead one"
    );
}

#[test]
fn all_drain_at_once_and_end() {
    let mut scene = Scene::settled(3);
    for pod in 0..3 {
        scene.execute(drain(pod, true));
    }
    // Those that have ended are started again.
    let ended = |scene: &Scene, pod| scene.process(pod).is_none_or(|one| one.life > 1);
    scene.until(26 * SECOND, |scene| (0..3).all(|pod| ended(scene, pod)));
}

#[test]
fn stuck_owner_is_fenced() {
    let mut scene = Scene::settled(3);
    let victim = scene.follower();
    scene.busy(scene.owned(victim), NEVER);
    scene.execute(drain(victim, false));
    scene.until(26 * SECOND, |scene| scene.process(victim).is_none());
    let stage = Stage::Fence;
    let fenced = |event: &ReplicaEvent| matches!(event, ReplicaEvent::Slow { stage: now, .. } if *now == stage);
    assert!(scene.count(fenced) > 0);
    scene.run(SECOND);
    scene.assert_healthy();
}

#[test]
fn undone_drain_keeps_pod() {
    let mut scene = Scene::settled(3);
    let victim = scene.follower();
    scene.busy(scene.owned(victim), NEVER);
    scene.execute(drain(victim, true));
    scene.run(SECOND);
    scene.busy([], 0);
    scene.execute(Step::Undrain { pod: victim });
    scene.run(60 * SECOND);
    let holder = scene.member(victim).holder;
    assert_eq!(scene.map().state(&holder), Some(MemberState::Active));
    assert_eq!(scene.process(victim).unwrap().life, 1);
}

#[test]
fn vacated_leader_stays() {
    let mut scene = Scene::settled(3);
    let victim = scene.leader();
    scene.input(victim, Input::Vacate);
    let took = scene.until(25 * SECOND, |scene| scene.owned(victim).is_empty());
    assert!(took < 5 * SECOND, "{took}");
    scene.run(60 * SECOND);
    assert_ne!(scene.leader(), victim);
    assert!(scene.owned(victim).is_empty());
    assert_eq!(scene.member(victim).life, Life::Live);
    scene.input(victim, Input::Undrain);
    scene.until(60 * SECOND, |scene| !scene.owned(victim).is_empty());
    assert_eq!(scene.marks(), 0);
}

#[test]
fn all_vacated_keep_their_buckets() {
    let mut scene = Scene::settled(2);
    scene.input(0, Input::Vacate);
    scene.input(1, Input::Vacate);
    scene.run(60 * SECOND);
    scene.assert_healthy();
}

/// Interrupts the connections of all others to a replica and, if `both` is set, also the replica's own connections.
fn cut_off(scene: &mut Scene, pod: usize, both: bool, how: Cut, span: Time) {
    scene.execute(Step::Isolate {
        pod,
        inward: true,
        outward: both,
        how,
        span,
    });
}

#[test]
fn refused_leader_dies_once() {
    let mut scene = Scene::settled(3);
    let leader = scene.leader();
    cut_off(&mut scene, leader, false, Cut::Reject, 600 * SECOND);
    scene.run(600 * SECOND);
    let (leaderships, marks) = (scene.leaderships(), scene.marks());
    assert!(leaderships <= 4, "{leaderships} leaderships");
    assert!(marks <= 4, "{marks} marks");
    scene.run(60 * SECOND);
    scene.assert_healthy();
    assert!((0..3).all(|pod| !scene.owned(pod).is_empty()));
}

#[test]
fn unreachable_replica_hands_over() {
    let mut scene = Scene::settled(3);
    let pod = scene.follower();
    let since = scene.now();
    cut_off(&mut scene, pod, true, Cut::Drop, 150 * SECOND);
    scene.run(25 * SECOND);
    assert!(!scene.owned(pod).is_empty());
    // With other seeds it may take longer: a challenge that meets a renewal lets the half minute begin anew.
    scene.until(35 * SECOND, |scene| !scene.map().moves.is_empty());
    // Nobody hears it, but its Lease tells that it has stopped.
    let took = scene.until(5 * SECOND, |scene| {
        scene.owned(pod).is_empty() && scene.is_healthy()
    });
    assert!(took < SECOND, "{took}");
    scene.run(150 * SECOND - (scene.now() - since));
    assert_eq!(scene.marks(), 0);
    scene.run(30 * SECOND);
    scene.assert_healthy();
    assert!(!scene.owned(pod).is_empty());
}

#[test]
fn gossip_down_for_everybody_moves_nothing() {
    let mut scene = Scene::settled(3);
    let map = scene.map();
    let how = Cut::Drop;
    scene.execute(Step::Silence { how, span: NEVER });
    scene.run(600 * SECOND);
    assert_eq!(scene.map(), map);
    scene.kill(scene.follower());
    scene.until(25 * SECOND, Scene::is_healthy);
}

/// A takeover is not delayed if somebody annotates the ShardMap all the time. Each annotation makes the leader's
/// write conflict, but changes nothing in the map's content.
#[test]
fn annotated_map_delays_no_takeover() {
    let mut scene = Scene::settled(3);
    scene.kill(scene.follower());
    for number in 0..300 {
        scene.annotate_map(number);
        scene.run(MS);
    }
    let took = scene.until(5 * SECOND, Scene::is_healthy);
    assert!(took < 20 * MS, "{took}");
}

#[test]
fn lost_answers_are_recognised() {
    let mut scene = Scene::settled(3);
    for _ in 0..20 {
        scene.lose_answers();
        scene.run(10 * SECOND);
    }
    scene.assert_healthy();
    assert_eq!((scene.leaderships(), scene.marks()), (1, 0));
    scene.lose_answers();
    scene.kill(scene.leader());
    scene.until(4 * SECOND, Scene::is_healthy);
}

// === numbers that somebody writes ===

#[test]
fn exhausted_incarnation_is_skipped() {
    let mut scene = Scene::settled(3);
    let pod = scene.follower();
    let mut lease = scene.member(pod);
    scene.edit_map(|map| {
        let member = map.members.get_mut(&lease.holder.pod).unwrap();
        member.incarnation = MOST;
    });
    scene.run(5 * SECOND);
    scene.assert_healthy();

    lease.holder.incarnation = MOST - 1;
    let object = scene.object(pod);
    scene.put(&object, Record::Member(lease));
    scene.run(5 * SECOND);
    scene.assert_healthy();
    assert!(scene.member(pod).holder.incarnation < 10);
    let before = scene.writes();
    scene.run(60 * SECOND);
    let after = scene.writes();
    assert!(after[&object] - before[&object] < 15);
    assert_eq!(after[&Object::Map], before[&Object::Map]);
}

#[test]
fn exhausted_version_is_ignored() {
    let mut scene = Scene::settled(3);
    let map = scene.map();
    for version in [HEALABLE, MOST] {
        for pod in 0..3 {
            scene.input(pod, hint(version));
        }
        scene.run(20 * SECOND);
        assert_eq!(scene.map(), map);
    }
    scene.input(2, hint(HEALABLE - 1));
    scene.run(20 * SECOND);
    scene.assert_healthy();
    assert!(scene.map().version >= HEALABLE, "it is passed");
}

#[test]
fn exhausted_term_is_skipped() {
    for below in [0, 1, 100, 1 << 20] {
        let mut scene = Scene::settled(3);
        let edited = LeaderRecord {
            term: MOST - below,
            ..scene.lease()
        };
        scene.put(&Object::Leader, Record::Leader(edited));
        scene.run(2 * SECOND);
        scene.assert_healthy();
        scene.kill(scene.leader());
        scene.until(2 * SECOND, Scene::is_healthy);
        assert!(scene.lease().term < 100, "{}", scene.lease().term);
    }
}

#[test]
fn a_foreign_incarnation_is_passed() {
    let mut scene = Scene::settled(3);
    let victim = scene.follower();
    let mut record = scene.member(victim);
    record.holder.incarnation = 40;
    scene.put(&scene.object(victim), Record::Member(record));
    scene.run(20 * SECOND);
    scene.assert_healthy();
    assert_eq!(scene.member(victim).holder.incarnation, 41);
}

#[test]
fn accepted_epoch_is_exceeded() {
    let mut scene = Scene::settled(3);
    let owner = scene.follower();
    let (bucket, epoch) = scene
        .process(owner)
        .unwrap()
        .owned
        .first_key_value()
        .unwrap();
    let (bucket, stored) = (*bucket, Epoch(epoch.0 + 5_000));
    let fenced = Input::Fenced {
        bucket,
        epoch: stored,
        holder: "stranger#7".parse().unwrap(),
    };
    scene.input(owner, fenced.clone());
    scene.run(500 * MS);
    assert!(scene.process(owner).unwrap().owned[&bucket] > stored);
    let version = scene.map().version;
    scene.input(owner, fenced);
    scene.run(5 * SECOND);
    assert_eq!(scene.map().version, version, "it does not loop");
}

// === maps that somebody edits, deletes, or puts back ===

/// Assigns the buckets in the ShardMap to its replicas in turn.
fn assign_in_turn(map: &mut ShardMapSpec) {
    let owners: Vec<Holder> = map.holders().map(|(holder, _)| holder).collect();
    for (grant, owner) in map.grants.values_mut().zip(owners.iter().cycle()) {
        grant.owner = owner.clone();
    }
}

/// Waits until the ShardMap has a higher version than `before`, for at most 2 s, and checks that no bucket has
/// another owner than before.
fn until_made_again(scene: &mut Scene, before: &ShardMapSpec) {
    scene.until(2 * SECOND, |scene| {
        scene.is_healthy() && scene.map().version > before.version
    });
    for (bucket, grant) in &scene.map().grants {
        assert_eq!(grant.owner, before.grants[bucket].owner, "nothing moves");
    }
}

#[test]
fn deleted_map_is_rebuilt_higher() {
    let mut scene = Scene::settled(3);
    for step in [Step::DeleteMap, Step::DeleteAll] {
        let before = scene.map();
        scene.execute(step);
        until_made_again(&mut scene, &before);
        assert!(scene.map().version > before.version + 1024);
        assert!(scene.map().term > before.term);
        assert_eq!(scene.marks(), 0);
    }
}

#[test]
fn replaced_map_is_rebuilt() {
    let mut scene = Scene::settled(3);
    let before = scene.map();
    let mut edited = ShardMapSpec::clone(&before);
    assign_in_turn(&mut edited);
    scene.restore(edited.into());
    until_made_again(&mut scene, &before);
}

/// Manual edits of the ShardMap that its CRD's validation rule accepts.
const EDITS: [fn(&mut ShardMapSpec); 8] = [
    |map| {
        assign_in_turn(map);
        map.grants.remove(&Bucket(3));
    },
    // A member is invented, and owns something.
    |map| {
        let stranger: Holder = "core-9#1".parse().unwrap();
        let member = map.members.values().next().unwrap().clone();
        map.members.insert(stranger.pod.clone(), member);
        let grant = map.grants.get_mut(&Bucket(3)).unwrap();
        (grant.owner, grant.epoch) = (stranger, Epoch(map.version));
    },
    |map| {
        for member in map.members.values_mut() {
            member.state = MemberState::Down;
        }
    },
    |map| map.term = 1 << 40,
    |map| map.term = MOST,
    |map| map.term = MOST - 1,
    |map| map.version = MOST,
    |map| map.version = MOST - 1,
];

#[test]
fn an_edited_map_is_mended() {
    for (number, edit) in EDITS.into_iter().enumerate() {
        println!("edit {number}");
        let mut scene = Scene::settled(3);
        scene.edit_map(edit);
        scene.until(2 * SECOND, Scene::is_healthy);
        scene.run(2 * SECOND);
        scene.assert_healthy();
        scene.kill(scene.leader());
        scene.until(2 * SECOND, Scene::is_healthy);
    }
}

#[test]
fn restored_map_is_rebuilt() {
    let mut scene = Scene::new(1);
    scene.until(5 * SECOND, Scene::is_healthy);
    let old = scene.map();
    scene.execute(Step::Add { pod: 1 });
    scene.execute(Step::Add { pod: 2 });
    scene.run(20 * SECOND);
    let before = scene.map();
    assert!(old.version < before.version);
    scene.restore(old);
    until_made_again(&mut scene, &before);
}

/// A leader whose process has just restarted writes no ShardMap version that was used before, even if the stored
/// ShardMap was replaced by an older one. In this test the leader has forgotten the highest version in the restart,
/// and only the memory of the other replica still has it: that replica has not written it to its Lease yet.
#[test]
fn new_leader_repeats_no_version() {
    let mut scene = Scene::settled(2);
    let (leader, old) = (scene.leader(), scene.map());
    let other = 1 - leader;
    // A vacated replica doesn't lead, and the map changes.
    scene.input(other, Input::Vacate);
    scene.until(5 * SECOND, |scene| {
        scene.is_healthy() && scene.owned(other).is_empty()
    });
    let before = scene.map();
    assert_eq!(scene.member(other).seen, old.version, "only memory tells");
    assert!(old.version < before.version);
    scene.restore(Arc::clone(&old));
    // The other replica reaches it before it has read and written what it has to.
    scene.set_api_delays(50 * MS, MS);
    scene.execute(Step::Crash {
        pod: leader,
        back: 0,
        renewed: false,
    });
    let took = scene.until(5 * SECOND, |scene| scene.map() != old);
    assert!(scene.map().version > before.version, "{:?}", scene.map());
    assert!(took < 2 * SECOND, "{took}");
    scene.run(5 * SECOND);
    scene.assert_healthy();
}

/// If an operator has edited the owners of buckets in the ShardMap, a leader that has just restarted gives these
/// buckets new epochs (numbers of the assignment). Since its restart the leader has read only the edited map, so it
/// can't know that the buckets had other owners before.
#[test]
fn new_leader_reissues_edited_moves() {
    let mut scene = Scene::settled(2);
    let leader = scene.leader();
    let [ours, theirs] = [leader, 1 - leader].map(|pod| scene.member(pod).holder);
    // The other replica would know who had the buckets, and would lead: so it can't reach the API
    // server.
    scene.execute(Step::Cut {
        from: Endpoint::Pod(1 - leader),
        to: Endpoint::ApiServer(0),
        how: Cut::Reject,
        span: 3 * SECOND,
    });
    scene.execute(Step::Crash {
        pod: leader,
        back: MS,
        renewed: false,
    });
    scene.edit_map(|map| {
        // One bucket goes the other way, so that balance has no reason to move either.
        let mut grants: Vec<_> = map.grants.values_mut().collect();
        let given = grants.iter().position(|grant| grant.owner == ours).unwrap();
        let taken = grants.iter().rposition(|grant| grant.owner == theirs);
        grants[given].owner = theirs.clone();
        grants[taken.unwrap()].owner = ours.clone();
    });
    scene.run(2 * SECOND);
    assert_eq!(scene.leader(), leader);
    scene.run(11 * SECOND);
    assert_eq!(scene.leader(), leader);
    scene.assert_healthy();
}

#[test]
fn lease_deletion_is_retried() {
    let mut scene = Scene::settled(3);
    scene.protect_leases();
    scene.kill(scene.follower());
    scene.run(1_900 * SECOND);
    let refused = scene.count(|event| matches!(event, ReplicaEvent::WriteRefused(_)));
    assert_eq!(refused, 3, "every ten minutes");
}
