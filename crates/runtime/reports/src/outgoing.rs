//! Defines the call by which a core sends Observations to a Destination through a gateway.

use std::{fmt, time::Duration};

use base::{DestinationUid, Epoch, Holder};
use bytes::Bytes;
use futures::future::BoxFuture;
use journal::Fenced;

/// Request of a core to send Observations to a Destination. The gateway reads the Destination's address by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendRequest {
    /// UID of the Destination. A Destination belongs to a bucket, as an Ingestor does.
    pub destination: DestinationUid,
    pub namespace: Box<str>,
    pub name: Box<str>,
    /// The Destination's generation that the core knows. The gateway uses no older one.
    pub generation: i64,
    /// The core that owns the Destination's bucket under `epoch`.
    pub holder: Holder,
    pub epoch: Epoch,
    /// Observations to send, as JSON. If there are none, the gateway only answers whether it could send.
    pub observations: Vec<Bytes>,
    /// Number of further Observations by severity, the most severe first. The message only says how many there are.
    pub others: [u64; 5],
    /// The number of those Observations for each `source/eventType`. It may cover only some of them.
    pub other_groups: Vec<(String, u64)>,
}

/// Answer of a Destination's receiver, such as a chat, to a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// HTTP status of the receiver's answer.
    pub status: u16,
    /// How long the receiver asks to wait before the next message.
    pub retry_after: Option<Duration>,
    /// The error code of Slack, Teams or PagerDuty. The answer's other text stays in the gateway.
    pub error_code: Option<String>,
    pub host: String,
}

impl Answer {
    /// Describes a failure for a status.
    #[must_use]
    pub fn summary(&self) -> String {
        let (host, status) = (&self.host, self.status);
        match &self.error_code {
            Some(code) => format!("{host} answered {status} with the error {code}"),
            None => format!("{host} answered {status}"),
        }
    }
}

/// Why a Destination's receiver got no message, or did not answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSent {
    /// Nothing can be sent to the Destination for now, for example because its Secret can't be used.
    #[error("{message}")]
    Held {
        /// Word for the reason why nothing can be sent, as in the Destination's conditions.
        reason: String,
        message: String,
    },
    /// Another core owns the Destination's bucket.
    #[error(transparent)]
    Fenced(#[from] Fenced),
    #[error("the gateway can't be reached: {0}")]
    Unreachable(String),
    #[error("the gateway stops")]
    Closing,
}

impl NotSent {
    /// Returns the answer of a journal that runs without a gateway.
    pub(crate) fn no_gateway() -> Self {
        Self::Unreachable("the journal has none".to_owned())
    }
}

/// Sends Observations to Destinations. A request that has begun is finished even if its caller stops waiting.
pub trait Sender: Send + Sync + fmt::Debug + 'static {
    fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>>;
}
