//! Defines what a gateway hands to the owner of a delivery and gets back, and converts the event to its message.

use std::{fmt, net::IpAddr, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::{MAX_BODY_BYTES, SenderAnswer};
use crate::{
    codec::{self, ForwardedEvent, Malformed, Terms},
    pb,
};
use base::{IngestorUid, KeyHash};

/// Maximum size of a message, in bytes: a whole body, and the room that regions have for a head.
pub(super) const MAX_MESSAGE_BYTES: usize = MAX_BODY_BYTES + codec::MAX_MESSAGE_BYTES;

/// Bytes that a call takes beside its event: the buffers of gRPC, and its futures.
const CALL_OVERHEAD: usize = 16 * 1_024;

#[derive(Debug)]
pub struct RingEvent {
    pub event: ForwardedEvent,
    pub ingestor: IngestorUid,
    pub key: KeyHash,
    /// Digest of the Ingestor's outputs. An owner with another one could omit a Destination.
    pub output: u64,
    pub client: Option<IpAddr>,
    pub request_id: Option<String>,
    /// Seconds of `Prefer: wait`.
    pub wait_seconds: Option<u64>,
    /// The Destination in `response.after`.
    pub after: Option<String>,
    /// Time for which the sender still waits, if the Ingestor has `reply`.
    pub reply_within: Option<Duration>,
}

#[derive(Debug)]
pub enum OwnerOutcome {
    /// The event is on disk. Has the answer for a sender that doesn't wait, and that for one that does.
    Stored(SenderAnswer, Option<LaterAnswer>),
    /// The event's id came before with another body.
    Conflict,
    /// The event isn't known to be stored, for this reason.
    Refused(String),
    /// The owner's store stalls. Its journal may get the event when the store is back.
    Stalled,
}

/// Ends with the answer for a waiting sender, or with the reason why the Destination in `response.after` hasn't
/// accepted the event. `None`: the owner has gone meanwhile.
pub struct LaterAnswer(pub BoxFuture<'static, Option<Result<SenderAnswer, String>>>);

impl fmt::Debug for LaterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LaterAnswer").finish_non_exhaustive()
    }
}

impl RingEvent {
    pub const fn has_waiting_sender(&self) -> bool {
        self.after.is_some() || self.wait_seconds.is_some()
    }

    /// Returns the bytes that the event counts against the limit of those under way.
    pub(super) fn size(&self) -> u32 {
        let headers = self.event.headers.iter();
        let headers: usize = headers.map(|(name, value)| name.len() + value.len()).sum();
        u32::try_from(self.event.body.len() + headers + CALL_OVERHEAD).unwrap_or(u32::MAX)
    }

    pub(super) fn encode(self, owner_uptime: u64) -> pb::Piece {
        let mut head = codec::encode_head(&self.event, Terms::default(), owner_uptime);
        head.output = Some(self.output);
        head.ring = Some(pb::RingHead {
            ingestor_uid: self.ingestor.0.as_ref().to_owned(),
            key: Bytes::copy_from_slice(&self.key.0),
            client: self.client.map(|address| address.to_string()),
            request_id: self.request_id,
            wait_seconds: self.wait_seconds,
            after: self.after,
            reply_within_millis: self
                .reply_within
                .map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
        });
        pb::Piece {
            head: Some(head),
            body: self.event.body,
        }
    }

    pub(super) fn decode(piece: pb::Piece) -> Result<Self, Malformed> {
        let incomplete = Malformed("an event has its head, key, digest and whole body");
        let mut head = piece.head.ok_or(incomplete)?;
        let ring = head.ring.take().ok_or(incomplete)?;
        if codec::body_length(&head)? != piece.body.len() {
            return Err(incomplete);
        }
        Ok(Self {
            ingestor: IngestorUid(ring.ingestor_uid.into()),
            key: KeyHash(*ring.key.first_chunk().ok_or(incomplete)?),
            output: head.output.ok_or(incomplete)?,
            client: ring.client.and_then(|address| address.parse().ok()),
            request_id: ring.request_id,
            wait_seconds: ring.wait_seconds,
            after: ring.after,
            reply_within: ring.reply_within_millis.map(Duration::from_millis),
            event: codec::decode_event(head, piece.body)?,
        })
    }
}
