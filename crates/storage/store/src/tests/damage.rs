//! Tests that damage to the bucket never costs the good copy in a cache, and that a holder mends what it can.

use bytes::Bytes;

use super::{
    fleet::{Fleet, Pod},
    scenes::{empty, fleet_of, problem_of, write_for},
};
use crate::{JournalState, cache::Caches as _, head::Head, mark::MARK_FILE};

fn objects_of(fleet: &Fleet, journal: &str, kind: &str) -> Vec<String> {
    let (id, mut names) = (fleet.store.head(journal).id, fleet.store.names_with(kind));
    names.retain(|name| name.contains(&id));
    names
}

/// Returns a fleet whose journal `g0` has commits behind its checkpoint.
async fn busy_fleet<const N: usize>(names: [&str; N]) -> (Fleet, [Pod; N]) {
    let (fleet, pods) = fleet_of(names).await;
    fleet.run_for(10).await.unwrap();
    write_for(&fleet, 3).await;
    assert!(objects_of(&fleet, "g0", "/commit-").len() > 1);
    (fleet, pods)
}

/// Kills the gateway `g0`, lets `damage` happen, and starts it again with its disk.
async fn restart(fleet: &Fleet, pod: &Pod, damage: impl FnOnce()) -> Pod {
    pod.kill();
    damage();
    let restarted = fleet.start("g0", pod.caches.after_kill());
    // The ledger objects to the entries that a damaged bucket loses.
    fleet.run_for(20).await.ok();
    restarted
}

#[track_caller]
fn assert_set_aside(before: &Pod, after: &Pod, words: &str) {
    let [cache] = &after.keeper.status().set_aside[..] else {
        panic!("not one cache is set aside: {:?}", after.keeper.status());
    };
    assert!(cache.reason.contains(words), "{cache:?}");
    let files = |pod: &Pod, key: String| pod.caches.0.lock()[&(key, "journal")].files();
    let kept = files(after, format!("{} {}", cache.name, cache.reason));
    assert_eq!(kept, files(before, "g0".to_owned()));
}

fn forget_mark(pod: &Pod) {
    let cache = pod.caches.open("g0", crate::cache::Area::Journal).unwrap();
    cache.remove(MARK_FILE).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_cache_is_set_aside_if_the_store_lacks_an_object() {
    for (kind, is_marked) in [
        ("/commit-", true),
        ("/checkpoint-", true),
        ("/commit-", false),
    ] {
        let (fleet, [pod]) = busy_fleet(["g0"]).await;
        if !is_marked {
            forget_mark(&pod);
        }
        let lost = objects_of(&fleet, "g0", kind).remove(0);
        let restarted = restart(&fleet, &pod, || {
            fleet.store.remove(std::slice::from_ref(&lost))
        })
        .await;
        assert_set_aside(&pod, &restarted, &lost);
        assert!(problem_of(&restarted, "g0").contains("damaged"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cache_without_a_mark_is_no_damage() {
    let (fleet, [pod]) = busy_fleet(["g0"]).await;
    forget_mark(&pod);
    let restarted = restart(&fleet, &pod, || {}).await;
    assert!(restarted.serves("g0"));
    assert_eq!(restarted.keeper.status().set_aside, []);
}

#[tokio::test(start_paused = true)]
async fn a_bucket_that_has_gone_back_is_noticed_whoever_has_taken_it_since() {
    for is_adopted_first in [false, true] {
        let (fleet, [pod, other]) = busy_fleet(["g0", "g1"]).await;
        let backup = fleet.store.backup();
        write_for(&fleet, 3).await;
        pod.kill();
        other.kill();
        fleet.store.put_back(&backup);
        let _adopter = is_adopted_first.then(|| fleet.start("g1", empty()));
        fleet.run_for(40).await.ok();
        let restarted = restart(&fleet, &pod, || {}).await;
        assert_set_aside(&pod, &restarted, "older");
        assert!(restarted.serves("g0"), "it goes on with what the store has");
    }
}

#[tokio::test(start_paused = true)]
async fn the_cache_of_an_adopted_journal_whose_head_is_deleted_is_set_aside() {
    for is_restarted in [false, true] {
        let (fleet, [mut adopter, lost]) = busy_fleet(["g0", "g1"]).await;
        lost.kill();
        fleet.run_for(15).await.unwrap();
        fleet.store.remove(&["heads/g1".to_owned()]);
        if is_restarted {
            adopter = restart(&fleet, &adopter, || {}).await;
        }
        fleet.run_for(10).await.unwrap();
        let cache = adopter.keeper.status().set_aside.remove(0);
        assert_eq!(cache.reason, "heads/g1 is missing");
        assert!(adopter.serves("g0"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_head_that_contradicts_the_data_deletes_nothing() {
    let forget_checkpoint = |head: Head| Head {
        checkpoint: None,
        ..head
    };
    let forget_all = |head: Head| Head {
        checkpoint: None,
        commit: 0,
        waiting: 0,
        bytes: 0,
        ..head
    };
    for edit in [forget_checkpoint, forget_all] {
        let (fleet, [lost]) = busy_fleet(["g0"]).await;
        lost.kill();
        let (before, head) = (fleet.store.names_with(""), edit(fleet.store.head("g0")));
        (fleet.store).write("heads/g0", serde_json::to_vec(&head).unwrap().into());
        let pod = fleet.start("g0", empty());
        fleet.run_for(30).await.unwrap();
        assert!(problem_of(&pod, "g0").contains("its head"));
        assert_eq!(fleet.store.names_with(""), before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_uploads_missing_objects_again_even_while_it_is_idle() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    fleet.run_for(10).await.unwrap();
    let objects = fleet.store.names_with("");
    fleet.store.remove(&objects);
    fleet.store.write(&objects[0], Bytes::from("cut"));
    fleet.run_for(601).await.unwrap();
    assert_eq!(fleet.store.names_with(""), objects);
    let warning = pod.keeper.status().warnings.remove(0);
    assert!(warning.contains(&format!("uploaded {} again", objects.len())));
    pod.kill();
    let successor = fleet.start("g0", empty());
    fleet.run_for(20).await.unwrap();
    assert!(successor.serves("g0"));
}

#[tokio::test(start_paused = true)]
async fn a_restart_mends_the_blocks_that_only_its_cache_has() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    fleet.run_for(10).await.unwrap();
    let blocks = objects_of(&fleet, "g0", "/block-");
    let restarted = restart(&fleet, &pod, || fleet.store.remove(&blocks)).await;
    assert!(restarted.serves("g0"));
    assert_eq!(objects_of(&fleet, "g0", "/block-"), blocks);
    assert_eq!(restarted.keeper.status().set_aside, []);
}

#[tokio::test(start_paused = true)]
async fn a_block_that_the_cache_lacks_too_is_a_problem_until_it_is_back() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    fleet.run_for(10).await.unwrap();
    let cache = pod.caches.open("g0", crate::cache::Area::Journal).unwrap();
    cache.open("log").unwrap().write_at(0, b"flipped").unwrap();
    let backup = fleet.store.backup();
    fleet.store.remove(&objects_of(&fleet, "g0", "/block-"));
    fleet.run_for(601).await.unwrap();
    let problem = || pod.keeper.status().journals.remove(0).problem;
    assert!(
        problem()
            .unwrap()
            .contains("from the store and from the cache")
    );
    for (name, bytes) in backup.iter().filter(|it| it.0.contains("/block-")) {
        fleet.store.write(name, bytes.clone());
    }
    fleet.run_for(61).await.unwrap();
    assert_eq!(problem(), None);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_whose_own_journal_is_damaged_adopts_others() {
    let (fleet, [damaged, lost]) = busy_fleet(["g0", "g1"]).await;
    lost.kill();
    damaged.kill();
    fleet
        .store
        .remove(&objects_of(&fleet, "g0", "/checkpoint-"));
    let pod = fleet.start("g0", empty());
    fleet.run_for(30).await.unwrap();
    assert!(pod.keeper.has_own_journal_failed());
    assert_eq!(pod.state_of("g1"), Some(JournalState::Adopted));
}

#[test]
fn a_cache_that_is_set_aside_is_listed_until_a_person_removes_it() {
    let data = tempfile::tempdir().unwrap();
    let caches = crate::cache::CacheDir(data.path().join("store"));
    let disk = caches.open("g0", crate::cache::Area::History).unwrap();
    disk.create("a", 0)
        .unwrap()
        .write_at(0, &[1; 5_000])
        .unwrap();
    caches.set_aside("g0", "g0.17", "a reason").unwrap();
    let cache = caches.list_set_aside().unwrap().remove(0);
    assert_eq!((&*cache.name, &*cache.reason), ("g0.17", "a reason"));
    assert!(cache.bytes >= 5_000 && !caches.exists("g0"));
    std::fs::remove_dir_all(data.path().join("set-aside/g0.17")).unwrap();
    assert_eq!(caches.list_set_aside().unwrap(), []);
}
