//! Defines what the keeper needs from the gateway around it.

use std::{path::PathBuf, sync::Arc, time::Duration};

use base::disk::Disk;
use futures::future::BoxFuture;

use crate::{Bucket, CacheFolders, Lease};

/// What a gateway's flags and surroundings say about its stored journals.
#[derive(Clone, Debug)]
pub struct Settings {
    pub bucket: Bucket,
    /// Name of the journal to which this gateway appends.
    pub own_journal: String,
    /// Name of this gateway, for people who read a head.
    pub holder: String,
    /// UID of the namespace `kube-system`. No journal of another cluster is taken.
    pub cluster: String,
    pub caches: CacheFolders,
    /// Least time between the starts of two commits of one journal.
    pub interval: Duration,
    /// False if bodies, commits and checkpoints are stored uncompressed.
    pub compresses: bool,
    /// Bytes into which the local journal and all stored ones must fit for one more to be adopted.
    pub total_bytes: u64,
    /// A retired gateway takes no journal, not even its own. It only reports.
    pub is_retired: bool,
    /// Names the lock that this process holds on its volume, and the running kernel. A process that had the same one
    /// has ended. `None`: it is unknown.
    pub lock_id: Option<String>,
}

/// The gateway, which runs the journals that the keeper takes.
pub trait Host: Send + Sync + 'static {
    /// Opens a restored journal and starts to serve it. It may run for several journals at once, and is never
    /// cancelled midway.
    fn open(&self, journal: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>>;
    /// Returns the live bytes of the local journal.
    fn local_bytes(&self) -> u64;
    /// Waits, for a limited time, until cores would find a journal here. Until then its adopter serves it better.
    fn wait_for_cores(&self) -> BoxFuture<'_, ()>;
}

/// All that serves one stored journal.
pub trait RunningJournal: Send + Sync + 'static {
    /// Returns the numbers for the journal's head. It is also called during and after [`RunningJournal::close`].
    fn usage(&self) -> Usage;
    /// Removes the bytes of finished events from the journal's files, as far as it can.
    fn compact(&self) -> BoxFuture<'_, ()>;
    /// Returns whether it has purged old files since the last call. Only a checkpoint removes their bytes from the store.
    fn take_checkpoint_request(&self) -> bool;

    /// Returns a number that rises with each purge. It is read before a checkpoint begins.
    fn purge_mark(&self) -> u32;

    /// Tells it that the head names the checkpoint of this mark, and whether all that this replaces is deleted.
    fn note_cleanup(&self, purge_mark: u32, is_complete: bool);

    /// Waits until one of its tasks has panicked, and says which.
    fn failed(&self) -> BoxFuture<'_, String>;
    /// Begins no more requests, ends the open ones, and closes the journal. While the store is down, that hangs until
    /// the keeper makes the disks fail.
    fn close(&self) -> BoxFuture<'_, ()>;
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of events that aren't finished.
    pub waiting: u64,
    /// Live bytes of the journal, without its history.
    pub bytes: u64,
    /// The part of these that no compaction copies.
    pub bytes_in_id_files: u64,
}

/// A journal that this gateway has taken and restored. Calls of its disks block, also for requests to the store.
#[derive(Clone, Debug)]
pub struct HeldJournal {
    pub name: String,
    /// Rises with each takeover.
    pub epoch: u64,
    pub is_own: bool,
    /// True if the journal has never been opened.
    pub is_new: bool,
    /// The previous holder, if the journal was taken because that gateway fell silent.
    pub silent_holder: Option<String>,
    pub journal_disk: Arc<dyn Disk>,
    pub history_disk: Arc<dyn Disk>,
    pub lease: Lease,
    /// Lets the simulation wait for commits without a thread.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) volume: Arc<crate::volume::Volume>,
}

/// Where the files of a journal are.
#[derive(Debug)]
pub enum JournalFiles {
    /// On the gateway's volume alone: the local journal, or a cache that was set aside.
    Folder(PathBuf),
    Stored(HeldJournal),
}
