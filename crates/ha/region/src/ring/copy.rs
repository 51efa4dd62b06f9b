//! Defines the second copy of an event that only a local journal has, and converts it to its messages (ADR 0100).

use std::{sync::Arc, time::Duration};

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

const INCOMPLETE: Malformed = Malformed("a second copy has its head, time and digest");

/// An event as the gateway that has its sender has stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecondCopy {
    pub namespace: String,
    /// Digest of the Ingestor's outputs. A gateway with another one could omit a Destination.
    pub output: u64,
    /// It keeps its time of acceptance, and so its place in the order. It may have no key.
    pub event: Event,
    /// These two are as in [`ForwardedEvent`].
    pub apart: bool,
    pub rewritten: bool,
    pub request_id: Option<String>,
}

/// Ends with the body of a copy whose head has come, or with the reason why the copy must be refused. The body's
/// reservation of memory must be held until its write ends, which may be long after its caller has given up.
pub type CopyBody<'a> = BoxFuture<'a, Result<(Bytes, Permit), String>>;

/// Returns the time after which a caller leaves a gateway that hasn't answered for a body of this size.
pub(super) fn time_limit(body_bytes: usize) -> Duration {
    let bytes = u32::try_from(body_bytes).unwrap_or(u32::MAX);
    MAX_AGE + Duration::from_secs(1) * bytes / BYTES_PER_SECOND
}

impl SecondCopy {
    pub(super) fn to_pieces(
        &self,
        keepers_uptime: u64,
    ) -> impl Iterator<Item = pb::Piece> + Send + use<> {
        let event = &self.event;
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
                ..pb::RingHead::default()
            }),
            ..codec::encode_head(&forwarded, Terms::default(), keepers_uptime)
        };
        codec::split(head, forwarded.body)
    }

    /// Returns the copy with an empty body.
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
