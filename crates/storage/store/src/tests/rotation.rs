//! Rotates the key of a journal whose history has a file that never changes, on a paused clock.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::FutureExt as _;

use super::{
    KEY, OTHER_KEY,
    fleet::{Fleet, Pod, RandomJournal},
    scenes::{empty, fleet_of},
};
use crate::keys::Keys;

const PATH: &str = "history/kept";

/// Its 40 blocks take three checkpoints.
fn content() -> Vec<u8> {
    (0..40).flat_map(|block: u8| [block + 1; 256]).collect()
}

pub(super) async fn until(fleet: &Fleet, seconds: u64, holds: impl Fn() -> bool) {
    for _ in 0..seconds * 20 {
        if holds() {
            return;
        }
        fleet.run(Duration::from_millis(50)).await.unwrap();
    }
    panic!("waited {seconds} s in vain");
}

pub(super) fn journal(pod: &Pod) -> Arc<RandomJournal> {
    Arc::clone(&pod.gateway.journals.lock()["g0"])
}

fn start_with_both_keys(fleet: &Fleet, name: &str) -> Pod {
    fleet.start_with(name, empty(), &format!("{OTHER_KEY}\n{KEY}"), |_| {})
}

fn can_old_key_go(pod: &Pod) -> bool {
    let keys = pod.keeper.status().keys;
    keys.get(1).is_some_and(|it| it.needed_by.is_empty())
}

/// Returns the name of the object with the file's first block, which must not be cached.
fn first_block(pod: &Pod) -> String {
    let volume = Arc::clone(&journal(pod).journal.volume);
    let block = volume
        .node(PATH)
        .unwrap()
        .meta
        .lock()
        .layout
        .unchecked_at(0);
    volume.data.block(&block.unwrap())
}

/// Returns an idle gateway that has just taken the journal, with the new key in front of the old one.
async fn begin_rotation() -> (Fleet, Pod) {
    let (fleet, [old]) = fleet_of(["g0"]).await;
    let file = journal(&old)
        .journal
        .history_disk
        .create("kept", 0)
        .unwrap();
    file.write_at(0, &content()).unwrap();
    fleet.run_for(30).await.unwrap();
    old.kill();
    let pod = start_with_both_keys(&fleet, "g0");
    until(&fleet, 30, || pod.serves("g0")).await;
    assert_eq!(pod.keeper.status().keys[1].needed_by, ["g0"]);
    (fleet, pod)
}

async fn until_upload_is_open(fleet: &Fleet) {
    fleet.store.weather.lock().write_delay = Duration::from_millis(800);
    *fleet.store.block_reads.lock() = 0;
    until(fleet, 30, || *fleet.store.block_reads.lock() > 0).await;
    fleet.run(Duration::from_millis(200)).await.unwrap();
    fleet.store.weather.lock().write_delay = Duration::ZERO;
}

/// Loses the gateways as soon as the first allows it, and returns the file as a gateway with only the new key finds it.
async fn restore_without_old_key(fleet: &Fleet, pods: &[Pod]) -> Vec<u8> {
    until(fleet, 120, || can_old_key_go(&pods[0])).await;
    pods.iter().for_each(Pod::kill);
    let pod = fleet.start_with("g0", empty(), OTHER_KEY, |_| {});
    until(fleet, 30, || pod.serves("g0")).await;
    fleet.run_for(5).await.unwrap();
    let keys = Keys::parse(OTHER_KEY).unwrap();
    for name in fleet.store.names_with("data/") {
        keys.decrypt(&name, fleet.store.read(&name).unwrap())
            .unwrap();
    }
    journal(&pod).read(PATH).await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn all_is_restored_as_soon_as_the_status_lets_the_old_key_go() {
    let (fleet, pod) = begin_rotation().await;
    fleet.run_for(25).await.unwrap();
    assert!(!can_old_key_go(&pod), "one checkpoint does only a part");
    let too_early = fleet.start_with("g1", empty(), OTHER_KEY, |_| {});
    let refusal = too_early.keeper.refused().await.to_string();
    assert!(refusal.contains("--store-key-file"), "{refusal}");
    assert_eq!(restore_without_old_key(&fleet, &[pod]).await, content());
}

#[tokio::test(start_paused = true)]
async fn a_frozen_holder_wakes_during_its_successors_rotation() {
    let (fleet, pod) = begin_rotation().await;
    let other = start_with_both_keys(&fleet, "g1");
    until_upload_is_open(&fleet).await;
    let wakes_at = fleet.store.clock.instant() + Duration::from_secs(35);
    pod.gateway.link.trouble.lock().frozen = Some(wakes_at);
    fleet.run_for(35).await.unwrap();
    assert!(other.serves("g0") && !can_old_key_go(&other));
    fleet.run_for(20).await.unwrap();
    assert!(pod.serves("g0") && pod.keeper.status().set_aside.is_empty());
    assert_eq!(
        restore_without_old_key(&fleet, &[other, pod]).await,
        content()
    );
}

#[tokio::test(start_paused = true)]
async fn a_block_that_changes_during_its_upload_keeps_the_change() {
    let (fleet, pod) = begin_rotation().await;
    until_upload_is_open(&fleet).await;
    let file = journal(&pod).journal.history_disk.open("kept").unwrap();
    file.truncate(0).unwrap();
    file.write_at(0, &[77; 1_024]).unwrap();
    assert_eq!(restore_without_old_key(&fleet, &[pod]).await, [77; 1_024]);
}

#[tokio::test(start_paused = true)]
async fn a_reader_of_a_replaced_block_fetches_the_new_one() {
    let (fleet, pod) = begin_rotation().await;
    let (running, old_name) = (journal(&pod), first_block(&pod));
    let mut reading = pin!(running.read(PATH));
    // Its requests arrive only when it is polled again.
    assert!((&mut reading).now_or_never().is_none());
    until(&fleet, 60, || fleet.store.read(&old_name).is_none()).await;
    assert_eq!(reading.await.unwrap(), Some(content()));
}

#[tokio::test(start_paused = true)]
async fn a_block_with_other_content_keeps_its_key_and_holds_up_no_other() {
    let (fleet, pod) = begin_rotation().await;
    let (store, name) = (&fleet.store, first_block(&pod));
    let original = store.read(&name).unwrap();
    let old_keys = Keys::parse(KEY).unwrap();
    store.write(&name, old_keys.encrypt(&name, &[99; 256]).unwrap());
    fleet.run_for(120).await.unwrap();

    let status = pod.keeper.status();
    assert_eq!(status.keys[1].needed_by, ["g0"]);
    assert!(status.journals[0].problem.as_ref().unwrap().contains(&name));
    assert_eq!(store.names_with("/1/block-"), [name.as_str()]);

    store.write(&name, original);
    until(&fleet, 90, || {
        pod.keeper.status().journals[0].problem.is_none()
    })
    .await;
    assert_eq!(restore_without_old_key(&fleet, &[pod]).await, content());
}
