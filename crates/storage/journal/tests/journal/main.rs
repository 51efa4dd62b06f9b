//! Runs the conformance tests of the journal on a real and on a simulated disk, and declares the journal's other tests.

#![allow(
    clippy::cloned_ref_to_slice_refs,
    clippy::disallowed_methods,
    clippy::manual_is_multiple_of,
    clippy::pedantic,
    clippy::restriction,
    clippy::single_match,
    clippy::type_complexity,
    let_underscore_drop,
    reason = "a test fails by panicking, and reads as a scenario"
)]

mod crash;
mod faults;
mod format;
mod forward;
mod memory;
mod model;
mod panics;
mod tenants;
mod trim;

use std::{path::PathBuf, sync::Arc};

use base::{
    Epoch, Event, Holder, IngestorUid, KeyHash, LogId, Millis, RecordId, SpecDigest,
    testing::clock::ManualClock,
};
use futures::future::BoxFuture;
use zen_fabric_journal::{
    AppendError, Appended, EventOutcome, Journal, SpecText, Stats, Subscription, SubscriptionError,
    cases::{CASES, LOG, Limits, LogStorage, Storage},
    delegate,
    port::Log,
    testing::storage::{Simulated, clock, options},
    wal::Wal,
};

#[derive(Debug)]
struct OnDisk {
    dir: PathBuf,
    clock: ManualClock,
}

impl Storage for OnDisk {
    fn open(&self, limits: Limits) -> Arc<dyn Journal> {
        Wal::open(&self.dir, options(limits), Arc::new(self.clock.clone())).unwrap()
    }

    // A process that is killed loses nothing that it wrote; the simulated disk cuts the power.
    fn cut_power(&self) {}

    fn clock(&self) -> &ManualClock {
        &self.clock
    }
}

/// An engine that is a [`Log`] and nothing more. It has only the methods that a `Log` must have.
#[derive(Debug)]
struct OnlyLog(Arc<dyn Journal>);

impl Log for OnlyLog {
    delegate! {
        fn log(&self) -> LogId;
        fn put_spec(&self, ingestor: &IngestorUid, text: Arc<str>) -> BoxFuture<'_, Result<SpecDigest, AppendError>>;
        fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText>;
        fn forget(&self, ingestor: &IngestorUid) -> BoxFuture<'_, Result<(), AppendError>>;
        fn append(&self, event: Event) -> BoxFuture<'_, Result<Appended, AppendError>>;
        fn remembers(&self, ingestor: &IngestorUid, key: &KeyHash, now: Millis) -> bool;
        fn subscribe(&self, holder: Holder) -> Result<Arc<dyn Subscription>, SubscriptionError>;
        fn highest_epoch(&self) -> Epoch;
        fn ended(&self, record: RecordId) -> BoxFuture<'_, Option<EventOutcome>>;
        fn stats(&self) -> Stats;
        fn close(&self) -> BoxFuture<'_, ()>;
    }
}

/// Storage of an [`OnlyLog`] on a simulated disk.
#[derive(Debug)]
struct LogAlone(Simulated);

impl LogStorage for LogAlone {
    fn open(&self, limits: Limits) -> Arc<dyn Log> {
        Arc::new(OnlyLog(self.0.open(limits)))
    }

    fn cut_power(&self) {
        self.0.cut_power();
    }

    fn clock(&self) -> &ManualClock {
        self.0.clock()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conforms_on_real_disk() {
    for (name, case) in CASES {
        println!("case: {name}");
        let dir = tempfile::tempdir().unwrap();
        let (dir, clock) = (dir.path().join("journal"), clock());
        case(&OnDisk { dir, clock }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conforms_on_simulated_disk() {
    for seed in 0..8 {
        for (name, case) in CASES {
            println!("case: {name}, seed {seed}");
            case(&Simulated::new(seed)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_cases_need_only_a_log() {
    for (name, case) in LOG {
        println!("case: {name}");
        case(&LogAlone(Simulated::new(0))).await;
    }
}
