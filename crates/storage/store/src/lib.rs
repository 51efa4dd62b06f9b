//! Keeps the files of journals in object storage, so that another gateway can adopt a journal whose gateway is gone.
//!
//! ```text
//!  Wal, History ─▶ disk ─▶ volume ─▶ cache on the local disk
//!                            ├─▶ commits ────▶ ┐
//!                            ├─▶ checkpoint ─▶ ├─ client ─▶ objects ─▶ the store
//!  keeper ─▶ tenure ─────────┴── restore ◀──── ┘
//! ```
//!
//! - `keeper` watches the heads of all journals, and `head` decides which of them to take.
//! - `permits` lets a peer in the ring take one sooner.
//! - `tenure` is one gateway's time with one journal, from the takeover to the release.
//! - `external` watches the prefix of another cluster, and takes its journals for a recovery.
//! - `volume` has that journal's files, and the changes that wait for the next commit.
//! - `ends` decides which files of the history share the objects of a checkpoint.
//! - `inspection` protects a cache from a damaged store, and `upkeep` mends the store from a cache.
//! - `rotation` encrypts the blocks of old keys again.
//! - `cloud` makes the connection, and `failure` says why a request has failed.
//! - `format`, `compression` and `keys` say what the objects contain, and `older_formats` reads formats 1 and 2.
//! - `client` repeats requests until their outcome is known.
//!
//! docs/dev/store.md explains the format and the protocol.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod bucket;
mod cache;
mod checkpoint;
mod client;
mod cloud;
mod commits;
mod compression;
mod context;
mod disk;
mod ends;
mod external;
mod failure;
mod file;
mod fingerprint;
mod folders;
mod format;
mod head;
mod host;
mod inspection;
mod keeper;
mod keys;
mod lease;
mod mark;
mod metrics;
pub mod mistakes;
mod objects;
mod older_formats;
mod permits;
mod probe;
mod pulse;
mod read_ahead;
mod restore;
mod rotation;
mod scratch;
mod status;
mod tenure;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod upkeep;
mod volume;

pub use bucket::{Bucket, Location};
pub use external::{ExternalState, ExternalStatus, ExternalStore, StoppedJournals, Takeover};
pub use folders::{CacheFolders, Leftover};
pub use host::{HeldJournal, Host, JournalFiles, RunningJournal, Settings, Usage};
pub use keeper::Keeper;
pub use lease::Lease;
pub use status::{
    JournalState, JournalStatus, KeyStatus, SetAsideCache, StartError, Status, TakeoverCause,
    TakeoverReport,
};
