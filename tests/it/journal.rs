//! Runs the conformance tests of the journal on a real and on a simulated disk, and declares the journal's other tests.

mod crash;
mod faults;
mod format;
mod forward;
mod memory;
mod model;
mod panics;
mod released;
mod remote;
mod tenants;
mod trim;

use std::{path::PathBuf, sync::Arc};

use futures::future::BoxFuture;
use zen_fabric::{
    journal::{
        AppendError, Appended, Epoch, Event, EventOutcome, Holder, IngestorUid, Journal, KeyHash,
        LogId, Millis, RecordId, SpecDigest, SpecText, Stats, Subscription, SubscriptionError,
        cases::{CASES, LOG, Limits, LogStorage, Storage},
        port::Log,
        wal::{Options, Wal},
    },
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
    },
};

use crate::common::journal::NOW;

fn options(limits: Limits) -> Options {
    Options {
        // Small, so that every case rotates and trims.
        segment_bytes: 16 * 1024,
        total_bytes: limits.total_bytes,
        share_bytes: limits.share_bytes,
        record_bytes: limits.record_bytes,
        keys: limits.keys,
        keys_per_ingestor: limits.keys_per_ingestor,
        letter_bytes: limits.letter_bytes,
        ..Options::default()
    }
}

fn clock() -> ManualClock {
    ManualClock::at(NOW)
}

fn power_fails_after(operations: u64) -> Faults {
    Faults {
        crash_after: Some(operations),
        ..Faults::default()
    }
}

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

#[derive(Debug)]
struct Simulated {
    disk: SimDisk,
    clock: ManualClock,
}

impl Simulated {
    fn new(seed: u64) -> Self {
        Self {
            disk: SimDisk::new(seed),
            clock: clock(),
        }
    }
}

impl Storage for Simulated {
    fn open(&self, limits: Limits) -> Arc<dyn Journal> {
        if self.disk.is_down() {
            self.disk.crash();
        }
        let (disk, clock) = (Arc::new(self.disk.clone()), Arc::new(self.clock.clone()));
        Wal::open_on(disk, options(limits), clock, 7).unwrap()
    }

    fn cut_power(&self) {
        self.disk.set_faults(power_fails_after(0));
    }

    fn clock(&self) -> &ManualClock {
        &self.clock
    }
}

/// An engine that is a [`Log`] and nothing more. It has only the methods that a `Log` must have.
#[derive(Debug)]
struct OnlyLog(Arc<dyn Journal>);

/// Implements methods by calls of the same methods on the journal in the field `0`.
macro_rules! delegate {
    ($(fn $name:ident(&self $(, $argument:ident: $type:ty)*) -> $answer:ty;)*) => {
        $(fn $name(&self $(, $argument: $type)*) -> $answer {
            self.0.$name($($argument),*)
        })*
    };
}

pub(crate) use delegate;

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
