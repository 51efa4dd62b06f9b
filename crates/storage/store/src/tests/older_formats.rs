//! Raises the recorded journals of formats 1 and 2, on a paused clock.

use std::{collections::BTreeMap, time::Duration};

use super::{
    external::Rescuer,
    fleet::{Fleet, MemoryCaches, Pod},
    formats::write_sample,
    rotation::{journal, until},
    scenes::{empty, write_for},
};
use crate::{cache::Area, head::Phase};

type Files = BTreeMap<String, Vec<u8>>;

const EVENTS: &str = "history/events";

fn fleet_with_sample(format: u8, seed: u64) -> Fleet {
    let mut fleet = Fleet::new(seed);
    // Each file of the samples has one block.
    fleet.sizes.block_bytes = 256 << 10;
    fleet.ledger.lock().began_with_sample = true;
    write_sample(&fleet.store, format);
    assert_eq!(fleet.store.head("g0").format, format);
    fleet
}

async fn start(fleet: &Fleet, caches: MemoryCaches) -> Pod {
    let pod = fleet.start("g0", caches);
    until(fleet, 40, || pod.serves("g0")).await;
    assert_eq!(pod.keeper.status().set_aside, []);
    pod
}

async fn read(pod: &Pod, paths: impl IntoIterator<Item = &String>) -> Files {
    let mut files = Files::new();
    for path in paths {
        let content = journal(pod).read(path).await.unwrap().unwrap();
        files.insert(path.clone(), content);
    }
    files
}

async fn read_all(pod: &Pod) -> Files {
    let volume = std::sync::Arc::clone(&journal(pod).journal.volume);
    let paths_in = |area: Area| volume.names(area).into_iter().map(move |it| area.path(&it));
    let paths = Vec::from_iter(Area::ALL.into_iter().flat_map(paths_in));
    read(pod, &paths).await
}

/// Returns what an undisturbed takeover finds. The tests in `formats` say what that must be.
async fn files_of_sample(format: u8) -> Files {
    let pod = start(&fleet_with_sample(format, 1), empty()).await;
    let files = read_all(&pod).await;
    pod.kill();
    assert!(files.len() >= 3 && files.contains_key(EVENTS));
    files
}

/// Checks that `pod` has the sample's files, and that a successor has them with all that is added now.
async fn assert_goes_on(fleet: &Fleet, pod: Pod, mut files: Files) {
    let running = journal(&pod);
    let events = running.journal.history_disk.open("events").unwrap();
    events.write_at(events.len().unwrap(), b"!").unwrap();
    files.get_mut(EVENTS).unwrap().push(b'!');
    // The ledger requires these entries of each successor.
    running.append().await.unwrap();
    write_for(fleet, 3).await;
    assert_eq!(read(&pod, files.keys()).await, files);
    pod.kill();
    let successor = start(fleet, empty()).await;
    assert_eq!(read(&successor, files.keys()).await, files);
    successor.kill();
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_moment_of_raising_loses_nothing() {
    for format in [1, 2] {
        let files = files_of_sample(format).await;
        let mut crashes_before_checkpoint = 0;
        // A request takes 45 ms on average, and a takeover with its upkeep makes a dozen.
        for step in 0..30 {
            let fleet = fleet_with_sample(format, step);
            let crashing = fleet.start("g0", empty());
            until(&fleet, 40, || fleet.store.head("g0").format == 3).await;
            fleet.run(Duration::from_millis(30 * step)).await.unwrap();
            crashing.kill();
            crashes_before_checkpoint += u32::from(!fleet.store.head("g0").is_restored());
            let caches = if step % 2 == 0 {
                crashing.caches.after_power_cut()
            } else {
                empty()
            };
            assert_goes_on(&fleet, start(&fleet, caches).await, files.clone()).await;
        }
        assert!((3..30).contains(&crashes_before_checkpoint));
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_raises_a_journal_and_its_cluster_gets_it_back() {
    for format in [1, 2] {
        let files = files_of_sample(format).await;
        let fleet = fleet_with_sample(format, 1);
        let rescuer = Rescuer::start(&fleet, "us");
        let left_out = rescuer.recover(Duration::from_secs(1)).await;
        assert_eq!(left_out, Ok(Vec::new()));
        let head = fleet.store.head("g0");
        assert_eq!((head.format, head.phase), (3, Phase::Released));
        assert!(head.is_restored());
        assert_goes_on(&fleet, start(&fleet, empty()).await, files).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_block_of_format_1_is_uploaded_again_as_it_was() {
    let fleet = fleet_with_sample(1, 1);
    // Without its commits, the takeover replaces no block of the sample.
    let (store, mut head) = (&fleet.store, fleet.store.head("g0"));
    head.commit = 0;
    store.write("heads/g0", serde_json::to_vec(&head).unwrap().into());
    store.remove(&store.names_with("/commit-"));
    let framings_and_sizes = || {
        let blocks = store.names_with("/block-").into_iter();
        let objects = blocks.map(|name| store.read(&name).unwrap());
        Vec::from_iter(objects.map(|object| (object[0], object.len())))
    };
    let pod = start(&fleet, empty()).await;
    let files = read_all(&pod).await;
    fleet.run_for(10).await.unwrap();
    assert_eq!(framings_and_sizes(), [(1, 69), (1, 74)]);

    store.remove(&store.names_with("/block-"));
    fleet.run_for(620).await.unwrap();
    assert_eq!(framings_and_sizes(), [(1, 69), (1, 74)]);
    pod.kill();
    assert_eq!(read_all(&start(&fleet, empty()).await).await, files);
}
