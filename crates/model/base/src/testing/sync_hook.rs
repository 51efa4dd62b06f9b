//! A simulated disk on which a test decides what becomes of each sync of a file.

use std::{fmt, io, ops::Range, sync::Arc};

use crate::{
    disk::{Disk, DiskFile, Properties, Repeat},
    testing::disk::SimDisk,
};

/// Decides what becomes of the syncs of a disk's files.
pub trait SyncHook: fmt::Debug + Send + Sync + 'static {
    /// Lets a sync of a file go on, delays it, or lets it fail.
    fn sync(&self) -> io::Result<()>;
}

/// A file, or a whole disk, whose syncs go through `syncs`.
#[derive(Debug)]
pub struct Hooked<T, S> {
    pub inner: T,
    pub syncs: Arc<S>,
}

impl<S: SyncHook> Hooked<SimDisk, S> {
    fn file(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        let syncs = Arc::clone(&self.syncs);
        Arc::new(Hooked { inner, syncs })
    }
}

impl<S: SyncHook> Disk for Hooked<SimDisk, S> {
    fn list(&self) -> io::Result<Vec<String>> {
        self.inner.list()
    }
    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        let created = self.inner.create(name, allocate);
        created.map(|file| self.file(file))
    }
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.inner.open(name).map(|file| self.file(file))
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.inner.sync_dir()
    }
    fn release(&self) {
        self.inner.release();
    }
    fn wait_for_turn(&self) {
        self.inner.wait_for_turn();
    }
    fn free_bytes(&self) -> Option<u64> {
        self.inner.free_bytes()
    }
    fn prefetch(&self, parts: &[(&str, Range<u64>)]) {
        self.inner.prefetch(parts);
    }
    fn properties(&self) -> Properties {
        self.inner.properties()
    }
}

impl<S: SyncHook> DiskFile for Hooked<Arc<dyn DiskFile>, S> {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, bytes)
    }
    fn write_with_repeats(&self, offset: u64, bytes: &[u8], repeats: &[Repeat]) -> io::Result<()> {
        self.inner.write_with_repeats(offset, bytes, repeats)
    }
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.inner.read_at(offset, into)
    }
    fn sync(&self) -> io::Result<()> {
        self.syncs.sync()?;
        self.inner.sync()
    }
    fn truncate(&self, len: u64) -> io::Result<()> {
        self.inner.truncate(len)
    }
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
    fn bytes_rewritten_by_append(&self) -> u64 {
        self.inner.bytes_rewritten_by_append()
    }
}
