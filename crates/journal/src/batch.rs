//! Defines batches of events from sources inside the cluster, such as watches. The core that runs the source
//! appends them to the journal, and no request brings them to the gateway.

use std::sync::Arc;

use bytes::Bytes;

use crate::{AppendError, Fenced};
use base::{Epoch, Holder, IngestorUid, Key, Millis};

/// Name of [`BatchCounts`] in earlier releases.
#[doc(hidden)]
pub use BatchCounts as Taken;

/// Events from one Ingestor's source inside the cluster, in their order, which a core sends to a gateway's journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub ingestor: IngestorUid,
    /// The core that owns the Ingestor's bucket under `epoch`. The events are refused if it has lost the bucket.
    pub holder: Holder,
    pub epoch: Epoch,
    pub accepted_at: Millis,
    pub events: Vec<Sourced>,
}

/// An event from a source inside the cluster, such as a changed Kubernetes object. The journal adds the other
/// fields of an event, such as the settings by which it is processed (the Ingestor's decision spec).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sourced {
    /// The event's id, which begins with its origin: `object/…` for an object's version, `line/…` for a log line.
    pub id: Arc<str>,
    /// Key that recognises the event when it comes again, whatever its payload: an API server may write one version
    /// of an object in several ways.
    pub key: Key,
    /// Header names in lower case with their values, as in [`Event::headers`](base::Event::headers).
    pub headers: Vec<(Box<str>, Box<str>)>,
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

/// Reason why a batch of events was not stored, or only its beginning. The batch may be sent again, because the
/// journal recognises the events that it has by their keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotTaken {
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
    /// The gateway runs an older release that takes no events from sources inside the cluster.
    #[error("the gateway's release accepts no events from inside the cluster: update it")]
    Unsupported,
    /// The gateway takes no more events, because it is stopping or was told so by `zen-fabric retire`.
    #[error("the gateway accepts no more events")]
    Closing,
}

impl From<AppendError> for NotTaken {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::ShareFull | AppendError::Full | AppendError::NoSpace => {
                Self::Full(error.to_string())
            }
            AppendError::UnknownSpec(_) => Self::NoSpec,
            AppendError::Closing => Self::Closing,
            AppendError::Disk(_)
            | AppendError::Conflict(_)
            | AppendError::TooLarge { .. }
            | AppendError::AlreadyReplayed => Self::Disk(error.to_string()),
        }
    }
}
