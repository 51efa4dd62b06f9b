//! Defines the results of storing an event in the journal.

use std::sync::Arc;

use base::{RecordId, SpecDigest};

/// Result of storing an event in the journal by [`Log::append`](crate::port::Log::append).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Appended {
    /// The event is stored durably, as this record.
    Accepted(RecordId),
    /// The journal already has an event with the same key and payload; nothing was written.
    Replayed(EarlierDelivery),
}

/// Reason why the journal refused an event. Nothing was written, unless said otherwise.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The event's idempotency key was used before, with another payload.
    #[error("this idempotency key was used with another payload")]
    Conflict(EarlierDelivery),
    /// The event's Ingestor has used up its share of the journal's disk space.
    #[error("the Ingestor's share of the journal is full")]
    ShareFull,
    /// The whole journal has reached its size limit.
    #[error("the journal is full")]
    Full,
    /// The disk has no room. The journal accepts events again as soon as there is room.
    #[error("the journal's disk has no room")]
    NoSpace,
    /// Writing or syncing failed: the event may or may not be on disk, and no core will get it.
    #[error("the journal's disk failed: {0}")]
    Disk(String),
    /// The event names a decision spec whose text is not in the journal.
    #[error("the decision spec {0:?} is not in the journal")]
    UnknownSpec(SpecDigest),
    #[error("the record has {size} bytes, more than {limit}")]
    TooLarge {
        /// Size of the encoded event in bytes.
        size: usize,
        /// Maximum size of an encoded event, in bytes.
        limit: usize,
    },
    #[error("the dead letter was replayed before")]
    AlreadyReplayed,
    #[error("the journal is closing")]
    Closing,
}

/// The journal's memory of the first delivery of an event: its record, its id and its settings. This is returned
/// when a delivery with the same idempotency key comes again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierDelivery {
    /// Id of the record that the journal stored when the event was first delivered.
    pub record: RecordId,
    /// Id that the event got when it was first delivered.
    pub event_id: Arc<str>,
    /// Decision spec under which the first delivery was accepted.
    pub spec: SpecDigest,
    /// True if the event becomes one Observation whose name is computed from the event's id, as in
    /// [`Key::named`](base::Key::named). If so, the response to a repeated delivery can name that Observation.
    pub named: bool,
}
