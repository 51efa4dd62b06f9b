//! Opens journals on a simulated disk, for the conformance cases.

use std::sync::Arc;

use base::testing::{
    clock::ManualClock,
    disk::{Faults, SimDisk},
};

use super::events::NOW;
use crate::{
    Journal,
    cases::{Access, Limits, Storage, direct},
    wal::{Options, Wal},
};
use futures::future::BoxFuture;

pub fn options(limits: Limits) -> Options {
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

pub fn clock() -> ManualClock {
    ManualClock::at(NOW)
}

pub fn power_fails_after(operations: u64) -> Faults {
    Faults {
        crash_after: Some(operations),
        ..Faults::default()
    }
}

#[derive(Debug)]
pub struct Simulated {
    disk: SimDisk,
    clock: ManualClock,
}

impl Simulated {
    pub fn new(seed: u64) -> Self {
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

    fn access(&self, journal: Arc<dyn Journal>) -> BoxFuture<'_, Access> {
        direct(journal)
    }
}
