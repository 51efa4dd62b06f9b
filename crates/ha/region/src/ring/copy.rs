//! Defines the second copy of an event that only a local journal has, and converts it to its messages (ADR 0100).

use std::{iter, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::STORE_TIMEOUT;
use crate::{
    codec::{self, ForwardedEvent, Malformed, Terms, printable},
    health::PROBE_INTERVAL,
    pb::{self, keep_response::Outcome},
};
use base::{Event, IngestorUid, KeyHash, Millis, PayloadDigest, new_event, pool::Permit};

/// Age from which a copy is refused, counted from the last probe that its caller had an answer to.
pub(super) const MAX_AGE: Duration = PROBE_INTERVAL.saturating_add(STORE_TIMEOUT);

/// A large body gets a second more for so many bytes.
const BYTES_PER_SECOND: u32 = 4 << 20;

/// Bytes that each sibling counts beside its own, for its memory and for the time of its write.
const SIBLING_OVERHEAD: usize = 2 * 1_024;

const INCOMPLETE: Malformed = Malformed("a second copy has its head, time and digest");

/// An event as the gateway that has its sender has stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecondCopy {
    pub namespace: String,
    /// Digest of the Ingestor's outputs. A gateway with another one could omit a Destination.
    pub output: u64,
    /// It keeps its time of acceptance, and so its place in the order. It may have no key.
    pub event: Event,
    /// The later parts of the event's batch, in their order. The other fields hold for them too.
    pub siblings: Vec<Event>,
    /// These two are as in [`ForwardedEvent`].
    pub apart: bool,
    pub rewritten: bool,
    pub request_id: Option<String>,
}

/// Ends with the rest of a copy whose head has come, or with the reason why the copy must be refused.
pub type CopyBody<'a> = BoxFuture<'a, Result<CopyRest, String>>;

/// What follows the first head of a copy.
#[derive(Debug)]
pub struct CopyRest {
    pub body: Bytes,
    pub siblings: Vec<Event>,
    /// Must be held until the write ends, which may be long after the caller has given up.
    pub memory: Permit,
}

/// What the first head of a copy announces, so that the keeper reserves memory once for a whole batch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SiblingTotals {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl SiblingTotals {
    pub(super) fn announced_in(head: &pb::Head) -> Self {
        head.ring.as_ref().map_or_else(Self::default, |ring| Self {
            count: ring.siblings as usize,
            bytes: ring.sibling_bytes as usize,
        })
    }

    pub(super) const fn weight(self) -> usize {
        self.bytes + self.count * SIBLING_OVERHEAD
    }
}

/// Returns what a sibling adds to [`SiblingTotals::bytes`] beside its body.
pub(super) fn head_bytes(event: &Event) -> usize {
    event.headers.packed_len() + event.query.len()
}

/// Returns the time after which a caller leaves a gateway that hasn't answered for a body of this size.
pub(super) fn time_limit(body_bytes: usize) -> Duration {
    let bytes = u32::try_from(body_bytes).unwrap_or(u32::MAX);
    MAX_AGE + Duration::from_secs(1) * bytes / BYTES_PER_SECOND
}

impl SecondCopy {
    /// Returns the bytes by which the copy's time is limited.
    pub(super) fn weight(&self) -> usize {
        self.event.body.len() + self.sibling_totals().weight()
    }

    fn sibling_totals(&self) -> SiblingTotals {
        let sizes = self
            .siblings
            .iter()
            .map(|it| head_bytes(it) + it.body.len());
        SiblingTotals {
            count: self.siblings.len(),
            bytes: sizes.sum(),
        }
    }

    pub(super) fn to_pieces(
        &self,
        keepers_uptime: u64,
    ) -> impl Iterator<Item = pb::Piece> + Send + use<> {
        let mut copy = self.clone();
        let first = (copy.event.clone(), copy.sibling_totals());
        let siblings = std::mem::take(&mut copy.siblings).into_iter();
        let events = iter::once(first).chain(siblings.map(|it| (it, SiblingTotals::default())));
        events.flat_map(move |(event, totals)| copy.pieces_of(&event, totals, keepers_uptime))
    }

    fn pieces_of(
        &self,
        event: &Event,
        following: SiblingTotals,
        keepers_uptime: u64,
    ) -> impl Iterator<Item = pb::Piece> + Send + use<> {
        let forwarded = ForwardedEvent {
            namespace: self.namespace.clone(),
            name: String::new(),
            event_id: Arc::clone(&event.event_id),
            apart: self.apart,
            rewritten: self.rewritten,
            traceparent: event.traceparent.clone(),
            headers: event.headers.clone(),
            query: event.query.clone(),
            body: event.body.clone(),
        };
        let key = event.key.map(|it| Bytes::copy_from_slice(&it.hash.0));
        let head = pb::Head {
            output: Some(self.output),
            ring: Some(pb::RingHead {
                ingestor_uid: event.ingestor.0.as_ref().to_owned(),
                key: key.unwrap_or_default(),
                request_id: self.request_id.clone(),
                accepted_at: Some(event.accepted_at.0),
                digest: Bytes::copy_from_slice(&event.payload.0),
                siblings: u32::try_from(following.count).unwrap_or(u32::MAX),
                sibling_bytes: u32::try_from(following.bytes).unwrap_or(u32::MAX),
                ..pb::RingHead::default()
            }),
            ..codec::encode_head(&forwarded, Terms::default(), keepers_uptime)
        };
        codec::split(head, forwarded.body)
    }

    /// Returns the copy with an empty body, and without siblings.
    pub(super) fn from_head(mut head: pb::Head) -> Result<Self, Malformed> {
        let (ring, output) = head.ring.take().zip(head.output).ok_or(INCOMPLETE)?;
        let forwarded = codec::decode_event(head, Bytes::new())?;
        let request = new_event(
            IngestorUid(ring.ingestor_uid.into()),
            forwarded.event_id,
            ring.key.first_chunk().copied().map(KeyHash),
            PayloadDigest(*ring.digest.first_chunk().ok_or(INCOMPLETE)?),
            forwarded.body,
        );
        Ok(Self {
            namespace: forwarded.namespace,
            output,
            event: Event {
                accepted_at: Millis(ring.accepted_at.ok_or(INCOMPLETE)?),
                traceparent: forwarded.traceparent,
                headers: forwarded.headers,
                query: forwarded.query,
                ..request
            },
            siblings: Vec::new(),
            apart: forwarded.apart,
            rewritten: forwarded.rewritten,
            request_id: ring.request_id,
        })
    }
}

pub(super) fn encode_outcome(kept: Result<(), String>) -> pb::KeepResponse {
    pb::KeepResponse {
        outcome: Some(kept.map_or_else(Outcome::Refused, |()| Outcome::Kept(pb::CopyOnDisk {}))),
    }
}

pub(super) fn decode_outcome(response: pb::KeepResponse) -> Result<(), String> {
    match response.outcome {
        Some(Outcome::Kept(_)) => Ok(()),
        Some(Outcome::Refused(why)) => Err(printable(&why)),
        None => Err("it didn't say what became of the copy".to_owned()),
    }
}
