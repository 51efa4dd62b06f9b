//! Defines how a gateway stores an event in the journal, and the results of that.

use std::sync::Arc;

use futures::future::BoxFuture;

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
    #[error("this idempotency key was used with another payload")]
    Conflict(EarlierDelivery),
    #[error("the Ingestor's share of the journal is full")]
    ShareFull,
    #[error("the journal is full")]
    Full,
    /// The disk has no room. The journal accepts events again as soon as there is room.
    #[error("the journal's disk has no room")]
    NoSpace,
    /// Writing or syncing failed: the event may or may not be on disk, and no core will get it.
    #[error("the journal's disk failed: {0}")]
    Disk(String),
    #[error("the decision spec {0:?} is not in the journal")]
    UnknownSpec(SpecDigest),
    #[error("the record has {size} bytes, more than {limit}")]
    TooLarge { size: usize, limit: usize },
    #[error("the dead letter was replayed before")]
    AlreadyReplayed,
    #[error("the journal is closing")]
    Closing,
}

/// What the journal remembers of an event's first delivery, for when its idempotency key comes again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierDelivery {
    pub record: RecordId,
    pub event_id: Arc<str>,
    /// Decision spec under which the first delivery was accepted.
    pub spec: SpecDigest,
    /// True if the name of the event's Observation follows from its id, as in [`Key::named`](base::Key::named).
    pub named: bool,
}

pub type Appending = BoxFuture<'static, Result<Appended, AppendError>>;
