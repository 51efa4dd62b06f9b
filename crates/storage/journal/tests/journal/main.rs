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

use base::testing::clock::ManualClock;
use futures::future::BoxFuture;
use zen_fabric_journal::{
    Journal,
    cases::{Access, CASES, Limits, Storage, direct},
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

    fn access(&self, journal: Arc<dyn Journal>) -> BoxFuture<'_, Access> {
        direct(journal)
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
