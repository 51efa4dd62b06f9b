//! Defines the trait through which logs use one flat directory. Tests implement it to simulate crashes and failures.

use std::{fmt, io, ops::Range, sync::Arc};

mod folder;
mod real;

pub use folder::{make_dir, write_private};
pub use real::{OpenDirError, RealDisk};

/// A log's directory. Creations, renames and removals survive a power cut only after [`Disk::sync_dir`] has returned.
pub trait Disk: Send + Sync + fmt::Debug + 'static {
    /// Returns the names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates a file and reserves disk space of `allocate` bytes for it. Fails if a file of this name exists. The
    /// new file's length is 0 or `allocate`, depending on the file system.
    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens a file that exists.
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    /// Renames a file atomically, replacing any file named `to`. The change is durable after [`Disk::sync_dir`].
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file; open handles can still read it.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes creations, renamings and removals durable.
    fn sync_dir(&self) -> io::Result<()>;
    /// Unlocks the directory, so that other processes can use it. To be called once the files in it are closed.
    fn release(&self);
    /// Blocks until a sync could begin at once. A writer calls it before it collects what to write, so that a disk
    /// which spaces its syncs gets all that has arrived meanwhile.
    fn wait_for_turn(&self);
    /// Says that these bytes of these files are read next, so that a remote disk fetches them side by side. It blocks, and
    /// leaves any failure to the read.
    fn prefetch(&self, parts: &[(&str, Range<u64>)]);
    /// Returns the free space of the volume. `None`: it is unknown.
    fn free_bytes(&self) -> Option<u64>;
    /// Returns what a writer must know of this disk.
    fn properties(&self) -> Properties;
}

/// What a writer must know of a [`Disk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "facts that don't depend on each other"
)]
pub struct Properties {
    /// Each sync is paid for, as a request to object storage is. A write for which nobody waits should then share the
    /// sync of another.
    pub has_costly_syncs: bool,
    /// Changes become durable in their order, across all files. A writer then needs no sync between two.
    pub keeps_order: bool,
    /// A journal may write id files: no release that would overlook them opens this disk.
    pub allows_id_files: bool,
    /// A write costs less if its writer names the [`Repeat`]s in it.
    pub omits_repeats: bool,
    /// A journal should compress bodies. Only a store whose compression is off keeps them plain.
    pub compresses_bodies: bool,
}

impl Properties {
    /// Those of a directory on a local volume.
    pub const LOCAL: Self = Self {
        has_costly_syncs: false,
        keeps_order: false,
        allows_id_files: false,
        omits_repeats: false,
        compresses_bodies: true,
    };
}

/// Bytes of a write that equal earlier ones of it. Whoever sees the write's cost may learn that, so both must be of one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// Offset among the written bytes.
    pub at: usize,
    pub len: usize,
    /// Number of bytes by which the original begins earlier.
    pub distance: usize,
}

/// An open file.
#[expect(
    clippy::len_without_is_empty,
    reason = "a file's length, which can fail"
)]
pub trait DiskFile: Send + Sync + fmt::Debug + 'static {
    /// Writes all of `bytes` at `offset`; on an error any part may have been written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Like [`DiskFile::write_at`], with the repeats among `bytes` in their order. A false one changes nothing.
    fn write_with_repeats(&self, offset: u64, bytes: &[u8], repeats: &[Repeat]) -> io::Result<()>;
    /// Reads into `into` and returns the number of bytes, which falls short only at the end of the file.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize>;
    /// Makes all writes durable. After an error the unsynced bytes stay in doubt, even if a later sync succeeds.
    fn sync(&self) -> io::Result<()>;
    /// Sets the length of the file, in bytes.
    fn truncate(&self, len: u64) -> io::Result<()>;
    fn len(&self) -> io::Result<u64>;
    /// Returns how many bytes that are durable already must be written again if the file grows.
    fn bytes_rewritten_by_append(&self) -> u64;
}
