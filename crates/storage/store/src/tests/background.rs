//! Tests that a checkpoint leaves the store to the commits beside it, unless it must hurry.

use std::time::Duration;

use super::{
    fleet::{Fleet, Pod},
    rotation::{journal, until},
    scenes::empty,
};

const FILES: usize = 400;
const CHECKPOINT_BYTES: u64 = 100_000;

/// Each open upload then stores a block at most twice a second.
const WRITE_DELAY: Duration = Duration::from_millis(500);

/// Returns a gateway that has committed so many files. Those of the journal have no ends, so each needs a block.
pub(super) async fn start_with_small_files(fleet: &Fleet, files: usize) -> Pod {
    let pod = fleet.start("g0", empty());
    until(fleet, 30, || pod.serves("g0")).await;
    let held = journal(&pod);
    for number in 0..files {
        let file = held
            .journal
            .journal_disk
            .create(&format!("small-{number}"), 0);
        file.unwrap().write_at(0, b"event").unwrap();
    }
    held.append().await.unwrap();
    pod
}

/// Returns a gateway whose checkpoint of many small files has just begun.
async fn in_checkpoint() -> (Fleet, Pod) {
    let mut fleet = Fleet::new(1);
    fleet.sizes.checkpoint_bytes = CHECKPOINT_BYTES;
    let pod = start_with_small_files(&fleet, FILES).await;
    fleet.store.weather.lock().write_delay = WRITE_DELAY;
    let before = blocks(&fleet);
    until(&fleet, 30, || blocks(&fleet) > before).await;
    (fleet, pod)
}

fn blocks(fleet: &Fleet) -> usize {
    fleet.store.names_with("/block-").len()
}

async fn blocks_in_five_seconds(fleet: &Fleet) -> usize {
    let before = blocks(fleet);
    fleet.run_for(5).await.unwrap();
    blocks(fleet) - before
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_keeps_four_uploads_open() {
    let (fleet, _pod) = in_checkpoint().await;
    let stored = blocks_in_five_seconds(&fleet).await;
    assert!((30..=44).contains(&stored), "{stored}");
}

#[tokio::test(start_paused = true)]
async fn it_hurries_when_the_gateway_leaves() {
    let (fleet, pod) = in_checkpoint().await;
    pod.keeper.leave();
    pod.keeper.request_checkpoints();
    let stored = blocks_in_five_seconds(&fleet).await;
    assert!(stored > 150, "{stored}");
}

#[tokio::test(start_paused = true)]
async fn it_hurries_when_the_next_is_due_by_its_bytes() {
    let (fleet, pod) = in_checkpoint().await;
    let file = journal(&pod).journal.history_disk.create("large", 0);
    let content = vec![1; 2 * CHECKPOINT_BYTES as usize];
    file.unwrap().write_at(0, &content).unwrap();
    fleet.run_for(3).await.unwrap();
    let stored = blocks_in_five_seconds(&fleet).await;
    assert!(stored > 150, "{stored}");
}
