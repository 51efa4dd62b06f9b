//! Tests that programs for the first release still compile and work. They call the journal's methods with its trait
//! in scope, or implement [`Journal`] with the methods that it had.

use std::sync::Arc;

use futures::future::BoxFuture;
use journal::{
    delegate,
    testing::storage::{Simulated, clock, options},
};
use zen_fabric::{
    api::SpecDigest,
    journal::{
        AppendError, Appended, DeadLetter, Epoch, Event, EventOutcome, Holder, IngestorUid,
        Journal, LetterId, LetterSummary, Local, LogId, RecordId, Share, Source, SpecText, Stats,
        Subscription, SubscriptionError, Tally,
        batch::BatchError,
        cases::{CASES, INTAKE, Limits, Nothing, Storage},
        wal::Wal,
    },
    testing::{clock::ManualClock, disk::SimDisk},
};

use crate::common::journal::batch;

/// An implementation of the trait `Journal` by a user of this crate, with only the methods of the first release.
#[derive(Debug)]
struct FirstRelease(Arc<dyn Journal>);

impl Journal for FirstRelease {
    delegate! {
        fn log(&self) -> LogId;
        fn put_spec(&self, ingestor: &IngestorUid, text: Arc<str>) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;
        fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;
        fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;
        fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;
        fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;
        fn tally(&self, ingestor: &IngestorUid) -> Tally;
        fn tallies(&self) -> Vec<(IngestorUid, Tally)>;
        fn share(&self, ingestor: &IngestorUid) -> Share;
        fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;
        fn highest_epoch(&self) -> Epoch;
        fn letters(&self, after: Option<LetterId>, limit: usize) -> BoxFuture<'_, Vec<LetterSummary>>;
        fn letter(&self, id: LetterId) -> BoxFuture<'_, Option<DeadLetter>>;
        fn replay(&self, event: Event, force: bool) -> BoxFuture<'_, Result<RecordId, AppendError>>;
        fn stats(&self) -> Stats;
        fn close(&self) -> BoxFuture<'_, ()>;
    }
}

#[derive(Debug)]
struct FirstReleaseStorage(Simulated);

impl Storage for FirstReleaseStorage {
    fn open(&self, limits: Limits) -> Arc<dyn Journal> {
        Arc::new(FirstRelease(self.0.open(limits)))
    }
    fn cut_power(&self) {
        self.0.cut_power();
    }
    fn clock(&self) -> &ManualClock {
        self.0.clock()
    }
}

/// Names of test cases that the test below leaves out, because they call methods which the trait `Journal` got only
/// after the first release. For the same reason the test leaves out all cases in the list `INTAKE`.
const LATER: [&str; 2] = [
    "a_repeated_delivery_is_a_replay",
    "what_is_open_of_a_record_is_told_through_all_replays",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_journal_works() {
    let later = INTAKE.iter().map(|(name, _)| *name).chain(LATER);
    let later: Vec<&str> = later.collect();
    for (name, case) in CASES.iter().filter(|(name, _)| !later.contains(name)) {
        println!("case: {name}");
        case(&FirstReleaseStorage(Simulated::new(3))).await;
    }
}

/// Calls to a journal that were written for the first release still compile, with only the traits `Journal` and
/// `Source` in scope and without trait objects.
#[tokio::test]
async fn first_release_calls_compile() {
    let disk = Arc::new(SimDisk::new(4));
    let journal = Wal::open_on(disk, options(Limits::default()), Arc::new(clock()), 4).unwrap();
    let uid = IngestorUid("uid".into());
    let digest = journal.put_spec(&uid, "{}".into()).await.unwrap();
    assert_eq!(journal.spec_in_force(&uid).unwrap().digest, digest);

    let theirs = FirstRelease(Arc::clone(&journal) as Arc<dyn Journal>);
    let source = Local::new(Arc::new(theirs), Arc::new(Nothing::default()));
    assert_eq!(source.log(), journal.log());
    assert_eq!(source.highest_epoch().await, Ok(journal.highest_epoch()));
    assert_eq!(source.tallies(), journal.tallies());
    // It can't say who owns a bucket, so it takes no events of sources.
    let batch = batch(&uid, 0);
    assert_eq!(source.append(batch).await, Err(BatchError::Unsupported));
}
