//! Tests that the mark of a delivery waits for another commit, if syncs are costly.

use std::{sync::Arc, time::Duration};

use base::{Letter, testing::disk::SimDisk};
use futures::{FutureExt as _, future::BoxFuture};
use zen_fabric_journal::{
    SubscriptionError,
    port::{Endpoints as _, Log as _},
    testing::events::accepted,
};

use super::{Stepped, ids, options};

const DEFERRAL: Duration = Duration::from_secs(1);

type Marking = BoxFuture<'static, Result<(), SubscriptionError>>;

/// Returns a journal with one event, whose mark for `billing` is staged and has started no commit.
fn with_deferred_mark(disk: &SimDisk) -> (Stepped, Marking) {
    let journal = Stepped::open(&disk.clone().with_costly_syncs(true), options());
    accepted(journal.append(1, 10));
    let (queues, [_, billing, _]) = (Arc::clone(&journal.queues), ids());
    let sent = journal.positions(&billing);
    let marking = async move { queues.mark_sent_deferred(&billing, &sent, DEFERRAL).await };
    let mut marking = marking.boxed();
    assert!((&mut marking).now_or_never().is_none());
    assert!(!journal.wal.step());
    assert_eq!(waiting(&journal), 1);
    (journal, marking)
}

fn waiting(journal: &Stepped) -> usize {
    journal.positions(&ids()[1]).len()
}

#[tokio::test(start_paused = true)]
async fn it_shares_the_commit_of_the_next_event() {
    let (journal, marking) = with_deferred_mark(&SimDisk::new(1));
    let syncs = journal.wal.stats().syncs;
    accepted(journal.append(2, 10));
    marking.now_or_never().unwrap().unwrap();
    assert_eq!(
        (waiting(&journal), journal.wal.stats().syncs),
        (1, syncs + 1)
    );
}

#[tokio::test(start_paused = true)]
async fn it_leaves_alone_when_its_time_is_over_or_somebody_asks() {
    let (journal, marking) = with_deferred_mark(&SimDisk::new(1));
    tokio::time::sleep(DEFERRAL).await;
    journal.drive(marking).unwrap();
    assert_eq!(waiting(&journal), 0);

    let (journal, _marking) = with_deferred_mark(&SimDisk::new(1));
    journal.drive(journal.queues.commit_deferred());
    assert_eq!(waiting(&journal), 0);
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_of_the_same_event_ends_the_wait_and_finds_it_sent() {
    let (journal, _marking) = with_deferred_mark(&SimDisk::new(1));
    let ([_, billing, _], reason) = (ids(), "Skipped".into());
    let letter = Letter {
        index: 0,
        reason,
        message: String::new(),
    };
    let cancelling = (journal.queues).give_up(&billing, journal.positions(&billing)[0], letter);
    assert!(!journal.drive(cancelling).unwrap());
    assert_eq!(journal.wal.tally(&billing).observed, 1);
}

#[tokio::test(start_paused = true)]
async fn a_journal_that_closes_writes_it_although_its_caller_is_gone() {
    let disk = SimDisk::new(1);
    drop(with_deferred_mark(&disk));
    assert_eq!(waiting(&Stepped::open(&disk, options())), 0);
}
