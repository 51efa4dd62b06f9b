//! The journal stores accepted events durably on disk. The gateway appends them, and cores fetch and process them.
//!
//! ```text
//!  gateway ──append──▶ [ record, record, … ] ──fetch──▶ engine
//!                        one queue per Ingestor ◀──commit(ends, dead letters)──
//! ```
//!
//! An append returns only when the record would survive a power cut. Each Ingestor's unfinished records come in order,
//! also on redelivery. A commit stores each one's outcome under the subscriber's epoch, so it is counted exactly once.
//!
//! - A *bucket* (shard) is a fixed part of all Ingestors, which one core owns. Its *epoch* is a number that rises
//!   with each new owner.
//! - A *decision spec* has the settings of an Ingestor by which its events are processed.
//! - An *item* is one of the parts into which `explode` splits an event.
//! - A *tenant* is a namespace, and a *segment* a file of the journal.
//!
//! This file declares the data, and `port` the traits, one for each job. `wal` is the segment log, which implements them,
//! and `cases` the conformance suite that it passes on every disk and over the network.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod append;
pub mod batch;
#[cfg(feature = "testing")]
pub mod cases;
pub mod changes;
mod ends;
pub mod erasure;
pub mod fan_out;
pub mod forward;
mod letter;
pub mod mistakes;
pub mod port;
pub mod remains;
#[cfg(feature = "testing")]
pub mod subscriber;
mod subscription;
#[cfg(feature = "testing")]
pub mod testing;
pub mod wal;

use std::{num::NonZeroU32, sync::Arc, time::Duration};

pub use append::{AppendError, Appended, Appending, EarlierDelivery};
pub use ends::{EventOutcome, ItemCounts, ItemTally, OutcomeKind, Tally};
pub use letter::{DeadLetter, LetterSummary};
pub use port::Journal;
pub use subscription::{Claim, Subscription};
pub use wal::{CompressedBody, StoredEvent};

use base::{
    Bucket, Epoch, Event, Holder, IngestorUid, KeyHash, LetterId, LogId, Millis, Record, RecordId,
    SpecDigest,
};

/// Error of a call about a bucket that another core, or this one at a higher epoch, has claimed. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bucket {} is held by {} at epoch {}", bucket.0, holder.0, epoch.0)]
pub struct Fenced {
    pub bucket: Bucket,
    /// Epoch that the journal has stored for the bucket.
    pub epoch: Epoch,
    /// The core that the journal has stored as the bucket's owner.
    pub holder: Holder,
}

/// Error of a call on a core's subscription to a journal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubscriptionError {
    /// This subscription never claimed the bucket, or lost it to another core. Its other buckets are not affected.
    #[error(transparent)]
    Fenced(#[from] Fenced),
    /// The journal's disk failed or is full. The call had no effect that a core could see, and may be made again.
    #[error("the journal's disk failed: {0}")]
    Disk(String),
    /// The journal can't be reached. The call may or may not have been carried out, and may be made again.
    #[error("the journal can't be reached: {0}")]
    Unreachable(String),
    #[error("the journal is closing")]
    Closing,
}

/// Size in bytes above which an event is read only when there is memory for it: the default limit of a body.
pub const LARGE_EVENT_BYTES: usize = 1_024 * 1_024;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchLimit {
    /// Maximum number of events to fetch.
    pub records: NonZeroU32,
    /// Bytes of bodies after which the fetch stops. The event that passes the bound is included, so at least one comes.
    pub bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fetched {
    /// Fetched events, in the order of their positions in the journal.
    pub records: Vec<Record>,
    /// True if the queue has no further events. [`Subscription::ready`] then names it when new ones come.
    pub end: bool,
}

/// The decision spec that is in force for an Ingestor, as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpecText {
    pub digest: SpecDigest,
    pub text: Arc<str>,
}

/// Sizes and counts of a journal, for metrics and readiness.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    pub disk_bytes: u64,
    /// Maximum size of the journal on disk, in bytes.
    pub limit_bytes: u64,
    /// Bytes that must be kept: unfinished events, decision specs, idempotency keys, dead letters and event counts.
    pub live_bytes: u64,
    /// Bytes of further events that fit into the journal before it is full.
    pub room_bytes: u64,
    pub segments: u64,
    /// Number of events that no core has finished yet.
    pub backlog: u64,
    /// Number of idempotency keys that the journal remembers now.
    pub keys: u64,
    /// Number of idempotency keys that were dropped before their window was over.
    pub keys_evicted: u64,
    /// Age of the oldest idempotency key. If keys are evicted early, this is the effective deduplication window.
    pub key_window: Option<Duration>,
    /// Number of dead letters that the journal keeps now.
    pub letters: u64,
    /// Dead letters that were evicted to make room for newer ones.
    pub letters_evicted: u64,
    /// Bytes of incomplete writes that were cut off the end of the journal at start.
    pub torn_bytes: u64,
    /// Number of events lost to disk damage.
    pub damaged: u64,
    /// Number of syncs to disk. Stored events divided by syncs is the group-commit ratio.
    pub syncs: u64,
    /// Number of events stored since start.
    pub appended: u64,
    /// Number of buckets that have a core at present, which processes the events that this journal has for them.
    pub served: u64,
    /// Number of claims of a bucket that were stored since start. A repeated one under the same epoch doesn't count.
    pub claims: u64,
    /// Number of claims since start that were refused, because another core owns the bucket.
    pub claims_refused: u64,
    /// Number of commits of outcomes since start that were refused, because their bucket had been claimed again.
    pub commits_refused: u64,
    /// Reason why the journal accepts no events now; `None` while it does.
    pub unavailable: Option<String>,
}

/// How much of its share of the journal an Ingestor uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// Bytes of the Ingestor's events that no core has finished yet.
    pub used: u64,
    /// Maximum size of the Ingestor's unfinished events, in bytes.
    pub limit: u64,
}
