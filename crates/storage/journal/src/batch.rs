//! Defines batches of events from sources inside the cluster, such as watches. A core appends them, not a request.

use std::sync::Arc;

use bytes::Bytes;

use crate::{AppendError, Fenced};
use base::{Epoch, Holder, IngestorUid, Key, Millis, PackedHeaders};

/// Events from one Ingestor's source inside the cluster, in their order, which a core sends to a gateway's journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub ingestor: IngestorUid,
    /// The core that owns the Ingestor's bucket under `epoch`. The events are refused if it has lost the bucket.
    pub holder: Holder,
    pub epoch: Epoch,
    pub accepted_at: Millis,
    pub events: Vec<SourceEvent>,
}

/// An event from a source inside the cluster, such as a changed object. The journal adds an event's other fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceEvent {
    /// The event's id, which begins with its origin: `object/…` for an object's version, `line/…` for a log line.
    pub id: Arc<str>,
    /// Idempotency key. The payload isn't compared: an API server may serialize one object version in several ways.
    pub key: Key,
    /// Header names in lower case with their values, as in [`Event::headers`](base::Event::headers).
    pub headers: PackedHeaders,
    pub body: Bytes,
}

/// Result of storing a batch of events from a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchCounts {
    /// Number of events that the journal didn't have yet.
    pub accepted: u64,
    /// Number of events that the journal had already.
    pub known: u64,
    /// Number of events that were not stored, because they are too large for the journal.
    pub too_large: u64,
}

/// Why a batch was not stored, or only in part. It may be sent again: the journal recognises events by their keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BatchError {
    /// Another core owns the Ingestor's bucket.
    #[error(transparent)]
    Fenced(#[from] Fenced),
    /// The journal doesn't have the Ingestor's decision spec yet.
    #[error("the gateway has no mapping of this Ingestor in force")]
    NoSpec,
    #[error("{0}")]
    Full(String),
    #[error("{0}")]
    Disk(String),
    #[error("the gateway can't be reached: {0}")]
    Unreachable(String),
    /// The gateway takes no more events, because it is stopping or was told so by `zen-fabric retire`.
    #[error("the gateway accepts no more events")]
    Closing,
}

impl From<AppendError> for BatchError {
    /// Converts the error of appending one event into the error of its batch. `ShareFull` is the Ingestor's exhausted
    /// quota, and `NoSpec` means that the journal doesn't have the Ingestor's mapping yet.
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::ShareFull | AppendError::Full | AppendError::NoSpace => {
                Self::Full(error.to_string())
            }
            AppendError::UnknownSpec(_) => Self::NoSpec,
            AppendError::Closing => Self::Closing,
            // Only `Disk` occurs here: a batch counts duplicate and oversized events, and has no replays.
            AppendError::Disk(_)
            | AppendError::Conflict(_)
            | AppendError::TooLarge { .. }
            | AppendError::AlreadyReplayed => Self::Disk(error.to_string()),
        }
    }
}
