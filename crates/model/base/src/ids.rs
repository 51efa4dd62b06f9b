//! Identifiers and times of the journal: records, positions, holders, epochs, buckets.

use std::{fmt, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// UID of an Ingestor (`metadata.uid`). Each has its own queue, share of the storage and counters in the journal.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IngestorUid(pub Arc<str>);

/// Id of a queue in the journal: `<Ingestor's UID>/<Destination's name>`, or `<Ingestor's UID>/.history`. The journal
/// treats each as one more Ingestor, so it is the same type.
pub type QueueId = IngestorUid;

/// UID of a Destination (`metadata.uid`). It has a bucket, and so an owner, by the same rule as an Ingestor's.
pub type DestinationUid = IngestorUid;

/// Takes the place of a Destination's name in the id of the queue whose events go to the history. No object has it.
pub const HISTORY_QUEUE: &str = ".history";

impl IngestorUid {
    /// Returns the id of the queue in which this Ingestor's events wait for a Destination: `<UID>/<name>`.
    #[must_use]
    pub fn forward_queue(&self, destination: &str) -> Self {
        Self(format!("{self}/{destination}").into())
    }

    /// Splits the id of a forward queue into its Ingestor and its Destination's name. `None`: this is an Ingestor's UID.
    #[must_use]
    pub fn split_forward_queue(&self) -> Option<(Self, &str)> {
        let (ingestor, destination) = self.0.split_once('/')?;
        Some((Self(ingestor.into()), destination))
    }

    /// Returns the Ingestor whose history this queue feeds. `None`: this is another queue, or an Ingestor's UID.
    #[must_use]
    pub fn history_owner(&self) -> Option<Self> {
        let (ingestor, name) = self.0.split_once('/')?;
        (name == HISTORY_QUEUE).then(|| Self(ingestor.into()))
    }
}

impl fmt::Debug for IngestorUid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for IngestorUid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Random id of one gateway's journal, made together with it, and written as eight hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogId(pub u32);

#[must_use]
pub fn parse_journal_id(text: &str) -> Option<LogId> {
    u32::from_str_radix(text, 16).ok().map(LogId)
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

impl fmt::Debug for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Position of an event in a gateway's journal. It rises with every event, is never reused and stays below 2^52.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Position(pub u64);

impl Position {
    /// No record has it. A replay names it in place of its dead letter, so that the journal marks none as replayed.
    pub const NO_DEAD_LETTER: Self = Self(u64::MAX);
}

/// Identifies an event's record by its journal and its position there, however often it is read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RecordId {
    pub log: LogId,
    pub position: Position,
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.log, self.position.0)
    }
}

impl fmt::Debug for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Milliseconds since the Unix epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Millis(pub i64);

impl Millis {
    /// Returns the time that is `duration` later.
    #[must_use]
    pub fn plus(self, duration: Duration) -> Self {
        let millis = i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        Self(self.0.saturating_add(millis))
    }

    /// Returns the time that is `duration` earlier.
    #[must_use]
    pub fn minus(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(Self(0).plus(duration).0))
    }

    /// Returns how long after `earlier` this time is; zero if it is before it.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        let millis = self.0.saturating_sub(earlier.0);
        Duration::from_millis(u64::try_from(millis).unwrap_or(0))
    }
}

/// Name of one run of a core, `pod#incarnation`. The incarnation is another number after each start of the process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Holder(pub Arc<str>);

/// Number by which a core shows that it still owns a bucket (fencing token). It rises when another core gets the
/// bucket, and calls with an older epoch are refused. Stays below 2^52.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// A shard of the work: one of [`BUCKETS`] contiguous ranges of the 64-bit FNV-1a hashes of Ingestor UIDs (KEP-5866).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Bucket(pub u16);

/// Number of buckets. It never changes: all gateways, cores and stored journals must agree on it.
pub const BUCKETS: u16 = 1024;

impl Bucket {
    /// Returns the bucket to which an Ingestor belongs: the top ten bits of the FNV-1a hash of its UID.
    #[must_use]
    pub fn of(uid: &IngestorUid) -> Self {
        let hash = uid.0.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        // Shifting by 64 − 10 bits leaves ten, which always fit: 1024 equal ranges.
        Self(u16::try_from(hash >> 54).unwrap_or_default())
    }
}

/// Identifies a dead letter: an event, or an item of one, that could not be processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LetterId {
    pub record: RecordId,
    /// The item's index among the items of its event, if the event was split.
    pub index: u32,
}

/// SHA-256 of a raw body.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PayloadDigest(pub [u8; 32]);

impl fmt::Debug for PayloadDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::text::hex(&self.0))
    }
}

/// SHA-256 of the text of a decision spec, the part of an Ingestor's spec by which events are processed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpecDigest(pub [u8; 32]);

impl fmt::Debug for SpecDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&crate::text::hex_of_first(6, &self.0))
    }
}

impl SpecDigest {
    /// Returns the SHA-256 of the text of a decision spec.
    #[must_use]
    pub fn of(text: &str) -> Self {
        Self(Sha256::digest(text.as_bytes()).into())
    }
}
