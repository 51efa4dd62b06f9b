//! Simulated disk for the journal. A test can make its syncs hang, or make one sync fail.

use std::{
    io,
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use base::testing::{
    disk::SimDisk,
    sync_hook::{Hooked, SyncHook},
};

#[derive(Debug, Default)]
pub(super) struct StallingDisk(Arc<Gate>);

#[derive(Debug, Default)]
pub(super) struct Gate {
    shut: Mutex<bool>,
    opened: Condvar,
    fails: AtomicBool,
    is_holding_up: AtomicBool,
}

/// While this value exists, all syncs of the journal's disk hang.
pub(super) struct Stalled(Arc<Gate>);

impl StallingDisk {
    /// Returns the simulated disk whose syncs this value controls.
    pub(super) fn disk(&self) -> Arc<Hooked<SimDisk, Gate>> {
        Arc::new(Hooked {
            inner: SimDisk::new(1),
            syncs: Arc::clone(&self.0),
        })
    }

    /// Makes all syncs of the journal's disk hang until the returned value is dropped.
    pub(super) fn stall(&self) -> Stalled {
        *self.0.shut.lock().unwrap() = true;
        Stalled(Arc::clone(&self.0))
    }

    pub(super) fn is_holding_up(&self) -> bool {
        self.0.is_holding_up.load(Ordering::SeqCst)
    }

    /// Makes the next sync of the journal's disk fail.
    pub(super) fn fail_once(&self) {
        self.0.fails.store(true, Ordering::SeqCst);
    }
}

impl Drop for Stalled {
    fn drop(&mut self) {
        *self.0.shut.lock().unwrap() = false;
        self.0.opened.notify_all();
    }
}

impl SyncHook for Gate {
    fn sync(&self) -> io::Result<()> {
        let mut shut = self.shut.lock().unwrap();
        while *shut {
            self.is_holding_up.store(true, Ordering::SeqCst);
            shut = self.opened.wait(shut).unwrap();
        }
        self.is_holding_up.store(false, Ordering::SeqCst);
        if self.fails.swap(false, Ordering::SeqCst) {
            return Err(io::Error::other("planted"));
        }
        Ok(())
    }
}
