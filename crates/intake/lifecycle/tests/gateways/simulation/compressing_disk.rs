//! Makes a stored journal compress bodies, whatever the format of its store.

use std::{io, ops::Range, sync::Arc};

use base::disk::{Disk, DiskFile};

#[derive(Debug)]
pub(super) struct CompressingDisk(pub(super) Arc<dyn Disk>);

impl Disk for CompressingDisk {
    fn compresses_bodies(&self) -> bool {
        true
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(name, allocate)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.0.sync_dir()
    }

    fn release(&self) {
        self.0.release();
    }

    fn wait_for_turn(&self) {
        self.0.wait_for_turn();
    }

    fn has_costly_syncs(&self) -> bool {
        self.0.has_costly_syncs()
    }

    fn keeps_order(&self) -> bool {
        self.0.keeps_order()
    }

    fn allows_id_files(&self) -> bool {
        self.0.allows_id_files()
    }

    fn prefetch(&self, parts: &[(&str, Range<u64>)]) {
        self.0.prefetch(parts);
    }

    fn free_bytes(&self) -> Option<u64> {
        self.0.free_bytes()
    }
}
