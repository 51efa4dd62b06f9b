//! Tests each safety rule of the carried ends on a paused clock, and that breaking it fails its test.

mod scene;

use std::{panic::catch_unwind, pin::pin, time::Duration};

use base::testing::{disk::Faults, simulation::plant};
use futures::FutureExt as _;

use self::scene::{FILE, LARGE, Scene};
use super::{
    KEY, OTHER_KEY,
    fleet::Fleet,
    rotation::{journal, until},
    scenes::empty,
};
use crate::{failure::Failure, mistakes::Mistake};

#[tokio::test(start_paused = true)]
async fn small_files_share_their_blocks_also_in_a_takeover() {
    let mut scene = Scene::start().await;
    let names = Vec::from_iter((10..70).map(|number| number.to_string()));
    names.iter().for_each(|name| scene.append(name, b"one"));
    scene.checkpoint().await;
    assert_eq!(scene.blocks().len(), 10);

    names.iter().for_each(|name| scene.append(name, b"two"));
    scene.take_over("g0", KEY).await;
    for name in &names {
        assert_eq!(scene.read(name).await, b"onetwo");
    }
    assert_eq!((scene.take_block_reads(), scene.blocks().len()), (10, 10));
}

#[tokio::test(start_paused = true)]
async fn an_end_settles_once_its_rent_is_high() {
    let mut scene = Scene::start().await;
    scene.fleet.sizes.ends.rent = 10_000;
    scene.take_over("g0", KEY).await;
    scene.append(FILE, b"end");
    let mut sizes = Vec::new();
    for _ in 0..3 {
        scene.checkpoint().await;
        sizes.push(scene.end_bytes(FILE));
    }
    assert_eq!(sizes, [3, 3, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_end_may_exceed_a_block_but_crashes_do_not_add_to_it_for_ever() {
    let mut scene = Scene::start().await;
    let (mut content, mut sizes) = (Vec::new(), Vec::new());
    for round in 0..4 {
        scene.append(FILE, &[round; 1_500]);
        content.extend([round; 1_500]);
        scene.take_over("g0", KEY).await;
        sizes.push(scene.end_bytes(FILE));
    }
    assert_eq!(sizes, [1_500, 3_000, 0, 1_500]);
    assert_eq!(scene.read(FILE).await, content);
}

#[tokio::test(start_paused = true)]
async fn bodies_are_compressed_unless_compression_is_off() {
    for compresses in [true, false] {
        let fleet = Fleet::new(1);
        let pod = fleet.start_with("g0", empty(), KEY, |it| it.compresses = compresses);
        until(&fleet, 30, || pod.serves("g0")).await;
        assert_eq!(
            journal(&pod)
                .journal
                .journal_disk
                .properties()
                .compresses_bodies,
            compresses
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_may_change_in_any_way_while_a_checkpoint_waits_to_read_its_end() {
    for change in ["overwrite", "remove", "replace"] {
        let mut scene = Scene::start().await;
        (10..70).for_each(|number| scene.append(&number.to_string(), b"earlier"));
        scene.append("last", b"old");
        let running = journal(&scene.pod);
        running.journal.volume.commit().await.unwrap();
        scene.fleet.store.weather.lock().write_delay = Duration::from_millis(500);
        scene.pod.keeper.request_checkpoints();
        until(&scene.fleet, 10, || !scene.blocks().is_empty()).await;

        let disk = &running.journal.history_disk;
        match change {
            "overwrite" => disk.open("last").unwrap().write_at(0, b"new").unwrap(),
            "remove" => {
                disk.remove("last").unwrap();
                scene.append("last", b"new");
            }
            _ => {
                scene.append("temporary", b"new");
                disk.rename("temporary", "last").unwrap();
            }
        }
        scene.fleet.run_for(10).await.unwrap();
        assert_eq!(scene.fleet.takeovers(), 1, "{change}");
        scene.take_over("g0", KEY).await;
        assert_eq!(scene.read("last").await, b"new");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_that_the_cache_has_lost_reaches_no_checkpoint() {
    for bytes in [10, LARGE] {
        let scene = Scene::start().await;
        scene.append(FILE, &vec![1; bytes]);
        journal(&scene.pod).journal.volume.commit().await.unwrap();
        let cache = scene.pod.caches.0.lock()[&("g0".to_owned(), "history")].clone();
        assert!(cache.damage(FILE, 5));
        scene.checkpoint().await;
        until(&scene.fleet, 90, || {
            scene.fleet.takeovers() > 1 && scene.pod.serves("g0")
        })
        .await;
        assert_eq!(scene.read(FILE).await, vec![1; bytes]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_block_in_front_of_an_end_is_fetched_only_to_read_or_settle_it() {
    let (mut scene, mut content) = Scene::with_end_behind_unfetched_block().await;
    scene.take_over("g0", KEY).await;
    assert_eq!(scene.take_block_reads(), 0);

    scene.append(FILE, &[2; LARGE]);
    content.extend([2; LARGE]);
    scene.checkpoint().await;
    assert_eq!((scene.end_bytes(FILE), scene.take_block_reads()), (0, 1));
    scene.take_over("g0", KEY).await;
    assert_eq!(scene.read(FILE).await, content);
}

#[tokio::test(start_paused = true)]
async fn a_replay_fetches_the_block_in_front_of_an_end_that_it_rewrites() {
    for is_truncated in [false, true] {
        let (mut scene, mut content) = Scene::with_end_behind_unfetched_block().await;
        scene.read(FILE).await;
        let file = journal(&scene.pod).journal.history_disk.open(FILE).unwrap();
        if is_truncated {
            file.truncate(LARGE as u64 + 1).unwrap();
            content.truncate(LARGE + 1);
        } else {
            file.write_at(LARGE as u64 + 1, b"N").unwrap();
            content[LARGE + 1] = b'N';
        }
        scene.take_over("g0", KEY).await;
        assert_eq!(scene.read(FILE).await, content);
    }
}

#[tokio::test(start_paused = true)]
async fn an_append_during_a_download_leaves_no_zeros() {
    let (scene, mut content) = Scene::with_end_behind_unfetched_block().await;
    let mut reading = pin!(scene.read(FILE));
    assert!((&mut reading).now_or_never().is_none());
    scene.append(FILE, b"more");
    content.extend(b"more");
    assert_eq!(reading.await, content);
}

#[tokio::test(start_paused = true)]
async fn a_rotation_reaches_the_block_in_front_of_an_end() {
    let (mut scene, content) = Scene::with_end_behind_unfetched_block().await;
    scene.take_over("g0", &format!("{OTHER_KEY}\n{KEY}")).await;
    let can_old_key_go = || scene.pod.keeper.status().keys[1].needed_by.is_empty();
    until(&scene.fleet, 120, can_old_key_go).await;
    scene.checkpoint().await;
    scene.take_over("g0", OTHER_KEY).await;
    assert_eq!(
        (scene.end_bytes(FILE), scene.read(FILE).await),
        (3, content)
    );
}

#[tokio::test(start_paused = true)]
async fn a_damaged_block_keeps_its_end_carried_and_is_a_problem_until_it_is_back() {
    for is_missing in [false, true] {
        let (mut scene, mut content) = Scene::with_end_behind_unfetched_block().await;
        let store = std::sync::Arc::clone(&scene.fleet.store);
        let size = |name: &String| store.read(name).unwrap().len();
        let name = scene.block_in_front();
        let original = store.read(&name).unwrap();
        if is_missing {
            store.remove(std::slice::from_ref(&name));
        } else {
            store.write(&name, vec![0; size(&name)].into());
        }
        scene.append(FILE, &[2; LARGE]);
        content.extend([2; LARGE]);
        scene.checkpoint().await;
        assert_eq!(scene.end_bytes(FILE), LARGE as u64 + 3);
        assert!(scene.problem().unwrap().contains(&name));
        assert!(scene.pod.serves("g0"));

        store.write(&name, original);
        until(&scene.fleet, 90, || scene.problem().is_none()).await;
        scene.take_over("g0", KEY).await;
        assert_eq!(scene.read(FILE).await, content);
    }
}

#[tokio::test(start_paused = true)]
async fn a_block_that_the_store_does_not_hand_out_holds_up_no_checkpoint() {
    let failures: [(fn() -> Failure, bool); 2] = [
        (|| Failure::Lasting("it is archived".to_owned()), true),
        (|| Failure::Timeout, false),
    ];
    for (failure, is_problem) in failures {
        let (scene, _) = Scene::with_end_behind_unfetched_block().await;
        scene.pod.gateway.link.trouble.lock().block_read = Some(failure);
        scene.append(FILE, &[2; LARGE]);
        scene.checkpoint().await;
        scene.fleet.run_for(10).await.unwrap();
        assert!(scene.fleet.store.names_with("/commit-").is_empty());
        assert_eq!(scene.end_bytes(FILE), LARGE as u64 + 3);
        assert_eq!(scene.problem().is_some(), is_problem);
    }
}

#[tokio::test(start_paused = true)]
async fn many_reads_that_time_out_delay_a_checkpoint_by_seconds_and_other_files_settle() {
    let mut scene = Scene::start().await;
    let names = Vec::from_iter((10..50).map(|number| number.to_string()));
    let append_to_all = |scene: &Scene| names.iter().for_each(|it| scene.append(it, &[1; LARGE]));
    append_to_all(&scene);
    scene.checkpoint().await;
    scene.fleet.run_for(20).await.unwrap();
    scene.take_over("g0", KEY).await;
    scene.pod.gateway.link.trouble.lock().block_read = Some(|| Failure::Timeout);
    append_to_all(&scene);
    // Its rent is the lowest, so its turn comes last.
    scene.append("new", &[1; LARGE - 1]);
    journal(&scene.pod).journal.volume.commit().await.unwrap();

    // Four reads at once, of 8 s each, would take 80 s.
    scene.checkpoint().await;
    scene.fleet.run_for(35).await.unwrap();
    assert!(scene.fleet.store.names_with("/commit-").is_empty());
    assert_eq!(scene.end_bytes("10"), LARGE as u64);
    assert_eq!(scene.end_bytes("new"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_waits_while_the_file_of_an_end_can_not_be_opened() {
    let mut scene = Scene::start().await;
    scene.append(FILE, b"end");
    journal(&scene.pod).journal.volume.commit().await.unwrap();
    let cache = scene.pod.caches.0.lock()[&("g0".to_owned(), "history")].clone();
    cache.set_faults(Faults {
        crash_after: Some(0),
        ..Faults::default()
    });
    scene.checkpoint().await;
    assert!(scene.blocks().is_empty());

    cache.set_faults(Faults::default());
    scene.fleet.run_for(5).await.unwrap();
    assert_eq!((scene.blocks().len(), scene.fleet.takeovers()), (1, 1));
    scene.take_over("g0", KEY).await;
    assert_eq!(scene.read(FILE).await, b"end");
}

#[tokio::test(start_paused = true)]
async fn the_block_in_front_of_an_end_is_uploaded_again_from_the_cache() {
    for is_restarted in [false, true] {
        let (mut scene, content) = Scene::with_end_behind_unfetched_block().await;
        let lost = scene.block_in_front();
        scene.read(FILE).await;
        scene.checkpoint().await;
        scene.fleet.store.remove(std::slice::from_ref(&lost));
        if is_restarted {
            scene.restart().await;
        }
        until(&scene.fleet, 620, || scene.blocks().contains(&lost)).await;
        scene.take_over("g0", KEY).await;
        assert_eq!(scene.read(FILE).await, content);
    }
}

#[tokio::test(start_paused = true)]
async fn appends_behind_a_lost_block_set_no_cache_aside() {
    let (mut scene, _) = Scene::with_end_behind_unfetched_block().await;
    scene.fleet.store.remove(&[scene.block_in_front()]);
    journal(&scene.pod).journal.volume.commit().await.unwrap();
    scene.restart().await;
    assert_eq!(scene.pod.keeper.status().set_aside, []);
    assert!(scene.pod.serves("g0") && scene.problem().is_some());
}

#[tokio::test(start_paused = true)]
async fn an_idle_holder_replaces_missing_ends() {
    let mut scene = Scene::start().await;
    scene.append(FILE, b"end");
    scene.checkpoint().await;
    scene.fleet.store.remove(&scene.blocks());
    scene.fleet.run_for(620).await.unwrap();
    assert_eq!(scene.pod.keeper.status().warnings.len(), 1);
    scene.take_over("g0", KEY).await;
    assert_eq!(scene.read(FILE).await, b"end");
}

#[tokio::test(start_paused = true)]
async fn a_cache_with_the_only_copy_of_an_end_is_set_aside() {
    let mut scene = Scene::start().await;
    scene.append(FILE, b"end");
    scene.checkpoint().await;
    let lost = scene.blocks();
    scene.fleet.store.remove(&lost);
    scene.restart().await;
    let status = scene.pod.keeper.status();
    assert!(status.set_aside[0].reason.contains(&lost[0]));
    assert!(
        status.journals[0]
            .problem
            .as_ref()
            .unwrap()
            .contains(&lost[0])
    );
}

#[tokio::test(start_paused = true)]
async fn the_cache_of_an_adopted_history_keeps_its_ends() {
    let (mut scene, content) = Scene::with_end_behind_unfetched_block().await;
    scene.take_over("g1", KEY).await;
    for _ in 0..2 {
        scene.checkpoint().await;
        assert_eq!(scene.read(FILE).await, content);
    }
    assert_eq!(scene.fleet.store.head("g0").epoch, 3);
}

#[tokio::test(start_paused = true)]
async fn no_object_has_the_end_of_a_removed_file_after_the_next_checkpoint() {
    let scene = Scene::start().await;
    scene.append(FILE, b"ann@example.com");
    scene.append("other", b"bob@example.com");
    scene.checkpoint().await;
    assert_eq!(scene.objects_with(b"ann@"), scene.blocks());
    assert_eq!(scene.blocks().len(), 1);

    let running = journal(&scene.pod);
    running.journal.history_disk.remove(FILE).unwrap();
    scene.checkpoint().await;
    assert!(scene.objects_with(b"ann@").is_empty());
    assert_eq!(scene.objects_with(b"bob@").len(), 1);
}

pub(super) const PLANTED: [(Mistake, fn()); 8] = [
    (
        Mistake::EndsIgnoreRewrites,
        a_file_may_change_in_any_way_while_a_checkpoint_waits_to_read_its_end,
    ),
    (
        Mistake::EndsWithoutChecksum,
        a_write_that_the_cache_has_lost_reaches_no_checkpoint,
    ),
    (
        Mistake::SettlesWithoutBlockInFront,
        the_block_in_front_of_an_end_is_fetched_only_to_read_or_settle_it,
    ),
    (
        Mistake::LostBlockStopsJournal,
        a_damaged_block_keeps_its_end_carried_and_is_a_problem_until_it_is_back,
    ),
    (
        Mistake::UpkeepSkipsEnds,
        an_idle_holder_replaces_missing_ends,
    ),
    (
        Mistake::InspectionSkipsEnds,
        a_cache_with_the_only_copy_of_an_end_is_set_aside,
    ),
    (
        Mistake::CacheGivesUpEnds,
        the_cache_of_an_adopted_history_keeps_its_ends,
    ),
    (
        Mistake::KeepsReplacedBlocks,
        no_object_has_the_end_of_a_removed_file_after_the_next_checkpoint,
    ),
];

#[test]
fn each_mistake_fails_its_test() {
    for (mistake, test) in &PLANTED {
        let result = plant(&[mistake], || catch_unwind(test));
        assert!(result.is_err(), "{mistake:?} isn't found");
    }
}
