//! Defines what a gateway hands to the owner of a delivery and gets back, and converts the event to its messages.

use std::{fmt, net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::{MAX_BODY_BYTES, SenderAnswer, body};
use crate::{
    codec::{self, ForwardedEvent, Malformed, Terms, printable},
    pb::{self, store_response::Step},
};
use base::{Event, IngestorUid, KeyHash, PackedHeaders, PayloadDigest, new_event};
use journal::CompressedBody;

/// Maximum size of a message, in bytes: a whole body, and the room that regions have for a head.
pub(super) const MAX_MESSAGE_BYTES: usize = MAX_BODY_BYTES + codec::MAX_MESSAGE_BYTES;

/// Largest body in a batch, in bytes. The owner works on a stream's events one by one, so a larger one would delay others.
const MAX_BATCHED_BODY_BYTES: usize = 64 * 1_024;

/// Bytes that a call takes beside its event: the buffers of gRPC, and its futures.
pub(super) const CALL_OVERHEAD: usize = 16 * 1_024;

const INCOMPLETE: Malformed = Malformed("an event has its head, key and whole body");

/// A verified request, as the gateway that has its sender would store it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RingEvent {
    pub namespace: String,
    /// Digest of the Ingestor's outputs. An owner with another one could omit a Destination.
    pub output: u64,
    /// It has a key, and its body is plain. The owner gives it its own time and spec.
    pub event: Event,
    /// The same body as a journal that compresses would store it.
    pub compressed_body: Option<CompressedBody>,
    /// These two are as in [`ForwardedEvent`].
    pub apart: bool,
    pub rewritten: bool,
    /// False if it has come by `Store`. Then the body's digest is missing, and the event's type may be.
    pub has_digest: bool,
    pub client: Option<IpAddr>,
    pub request_id: Option<String>,
    /// Seconds of `Prefer: wait`.
    pub wait_seconds: Option<u64>,
    /// The Destination in `response.after`.
    pub after: Option<String>,
    /// Time for which the sender still waits, if the Ingestor has `reply`.
    pub reply_within: Option<Duration>,
}

/// The part of an owner's answer to a probe that shapes the messages on the same connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnerTerms {
    /// In milliseconds. The owner gets it back, and sees by it how old an event is.
    pub(super) uptime: u64,
    pub(super) wants_compressed: bool,
}

#[derive(Debug)]
pub enum OwnerOutcome {
    /// The event is on disk. Has the answer for a sender that doesn't wait, and that for one that does.
    Stored(SenderAnswer, Option<LaterAnswer>),
    /// The event's id came before with another body.
    Conflict,
    /// The owner hasn't stored the event, for this reason.
    Refused(String),
    /// The event wasn't sent, since too many bytes are on their way to owners.
    Congested,
    /// There is no connection to the owner, or it has ended, for this reason. The owner may have the event.
    Unreachable(String),
    /// The owner answers probes, but has taken too long for the event, which it may have.
    TimedOut,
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

impl OwnerOutcome {
    /// Returns the first response, and what follows it.
    pub(super) fn encode(self) -> (pb::StoreResponse, Option<LaterAnswer>) {
        let (step, later) = match self {
            Self::Stored(answer, later) => (Step::Stored(answer), later),
            Self::Conflict => (Step::Conflict(pb::Conflict {}), None),
            Self::Refused(why) | Self::Unreachable(why) => (Step::Refused(why), None),
            Self::Congested => (
                Step::Refused("too many events are under way".to_owned()),
                None,
            ),
            Self::TimedOut => (Step::Refused("no answer came in time".to_owned()), None),
            Self::Stalled => (Step::Refused("its store stalls".to_owned()), None),
        };
        (pb::StoreResponse { step: Some(step) }, later)
    }

    pub(super) fn decode(first: Option<pb::StoreResponse>) -> Self {
        match first.and_then(|it| it.step) {
            Some(Step::Stored(answer)) => Self::Stored(answer, None),
            Some(Step::Conflict(_)) => Self::Conflict,
            Some(Step::Refused(why)) => Self::Refused(printable(&why)),
            Some(Step::Answer(_) | Step::NotDelivered(_)) | None => {
                Self::Refused("it didn't say what became of the event".to_owned())
            }
        }
    }
}

impl RingEvent {
    pub const fn has_waiting_sender(&self) -> bool {
        self.after.is_some() || self.wait_seconds.is_some()
    }

    /// Returns the bytes that the event counts against the limit of those under way.
    pub fn size(&self) -> u32 {
        let compressed = self.compressed_body.as_ref();
        let bodies = self.event.body.len() + compressed.map_or(0, |it| it.lz4().len());
        let bytes = bodies + self.event.headers.packed_len() + CALL_OVERHEAD;
        u32::try_from(bytes).unwrap_or(u32::MAX)
    }

    fn key_bytes(&self) -> Bytes {
        let key = self.event.key.map(|it| Bytes::copy_from_slice(&it.hash.0));
        key.unwrap_or_default()
    }

    pub(super) const fn fits_batch(&self) -> bool {
        self.event.body.len() <= MAX_BATCHED_BODY_BYTES
            && self.has_digest
            && !self.has_waiting_sender()
    }

    /// Returns the event's part of a batch, without its number. `None`: it needs a call of its own.
    pub(super) fn to_batched(&self, owner: OwnerTerms) -> Option<pb::BatchedEvent> {
        if !self.fits_batch() {
            return None;
        }
        let with_body = match &self.compressed_body {
            Some(compressed) if owner.wants_compressed => {
                body::with_compressed(compressed, &self.event.payload)
            }
            Some(_) | None => body::with_plain(&self.event.body, &self.event.payload),
        };
        Some(pb::BatchedEvent {
            served: owner.uptime,
            namespace: self.namespace.clone(),
            ingestor_uid: self.event.ingestor.0.as_ref().to_owned(),
            output: self.output,
            event_id: self.event.event_id.as_ref().to_owned(),
            key: self.key_bytes(),
            apart: self.apart,
            rewritten: self.rewritten,
            client: self.client.map(|address| address.to_string()),
            request_id: self.request_id.clone(),
            traceparent: self.event.traceparent.as_deref().map(str::to_owned),
            headers: self.event.headers.to_bytes(),
            header_count: u32::try_from(self.event.headers.pairs().len()).ok()?,
            query: self.event.query.as_ref().to_owned(),
            ..with_body
        })
    }

    pub(super) fn from_batched(mut event: pb::BatchedEvent) -> Result<Self, Malformed> {
        let headers = PackedHeaders::split_from(&mut event.headers, event.header_count as usize);
        let body = body::receive(&event)?;
        let request = new_event(
            IngestorUid(event.ingestor_uid.into()),
            codec::decode_id(event.event_id)?,
            Some(KeyHash(*event.key.first_chunk().ok_or(INCOMPLETE)?)),
            body.digest,
            body.plain,
        );
        Ok(Self {
            namespace: event.namespace,
            output: event.output,
            event: Event {
                traceparent: codec::decode_traceparent(event.traceparent),
                headers: headers.ok_or(INCOMPLETE)?,
                query: event.query.into(),
                ..request
            },
            compressed_body: body.compressed,
            apart: event.apart,
            rewritten: event.rewritten,
            has_digest: true,
            client: event.client.and_then(|address| address.parse().ok()),
            request_id: event.request_id,
            wait_seconds: None,
            after: None,
            reply_within: None,
        })
    }

    pub(super) fn to_piece(&self, owner_uptime: u64) -> pb::Piece {
        let event = ForwardedEvent {
            namespace: self.namespace.clone(),
            // An owner finds the Ingestor by its UID.
            name: String::new(),
            event_id: Arc::clone(&self.event.event_id),
            apart: self.apart,
            rewritten: self.rewritten,
            traceparent: self.event.traceparent.clone(),
            headers: self.event.headers.clone(),
            query: self.event.query.clone(),
            body: self.event.body.clone(),
        };
        let mut head = codec::encode_head(&event, Terms::default(), owner_uptime);
        head.output = Some(self.output);
        head.ring = Some(pb::RingHead {
            ingestor_uid: self.event.ingestor.0.as_ref().to_owned(),
            key: self.key_bytes(),
            client: self.client.map(|address| address.to_string()),
            request_id: self.request_id.clone(),
            wait_seconds: self.wait_seconds,
            after: self.after.clone(),
            reply_within_millis: self
                .reply_within
                .map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)),
            ..pb::RingHead::default()
        });
        pb::Piece {
            head: Some(head),
            body: event.body,
        }
    }

    pub(super) fn from_piece(piece: pb::Piece) -> Result<Self, Malformed> {
        let mut head = piece.head.ok_or(INCOMPLETE)?;
        let ring = head.ring.take().ok_or(INCOMPLETE)?;
        if codec::body_length(&head)? != piece.body.len() {
            return Err(INCOMPLETE);
        }
        let output = head.output.ok_or(INCOMPLETE)?;
        let event = codec::decode_event(head, piece.body)?;
        let request = new_event(
            IngestorUid(ring.ingestor_uid.into()),
            event.event_id,
            Some(KeyHash(*ring.key.first_chunk().ok_or(INCOMPLETE)?)),
            PayloadDigest([0; 32]),
            event.body,
        );
        Ok(Self {
            namespace: event.namespace,
            output,
            event: Event {
                traceparent: event.traceparent,
                headers: event.headers,
                query: event.query,
                ..request
            },
            compressed_body: None,
            apart: event.apart,
            rewritten: event.rewritten,
            has_digest: false,
            client: ring.client.and_then(|address| address.parse().ok()),
            request_id: ring.request_id,
            wait_seconds: ring.wait_seconds,
            after: ring.after,
            reply_within: ring.reply_within_millis.map(Duration::from_millis),
        })
    }
}
