//! Converts batches of events that cores send to a gateway, from sources inside the cluster.

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use super::{
    Malformed, event, from_fenced, parse_epoch, parse_fenced, parse_holder, parse_ingestor_uid,
};
use crate::{
    CHUNK_BYTES,
    pb::{self, append_request::What, append_response::Outcome},
    split,
};
use base::Millis;
use journal::batch::{Batch, BatchCounts, BatchError, SourceEvent};

/// Maximum bytes of an event body: several times the 1.5 MiB that an API server stores per object, as JSON is longer.
pub const MAX_SOURCE_BODY: usize = 8 * 1024 * 1024;

/// Parses the header of a batch of events. The events follow in later messages.
pub fn batch(batch: pb::Batch) -> Result<Batch, Malformed> {
    Ok(Batch {
        ingestor: parse_ingestor_uid(batch.ingestor)?,
        holder: parse_holder(&batch.holder)?,
        epoch: parse_epoch(batch.epoch)?,
        accepted_at: Millis(batch.accepted_at),
        events: Vec::new(),
    })
}

/// An event from inside the cluster that a gateway receives in one or several messages. It may be incomplete.
#[derive(Debug)]
pub struct Incoming {
    event: SourceEvent,
    missing_bytes: usize,
    /// The part of the event's body that has come so far.
    joined_body: BytesMut,
}

impl Incoming {
    /// Starts to reassemble an event from its first message, which has its idempotency key and the start of its body.
    /// `joined_body` stays empty unless further chunks follow.
    pub fn new(event: pb::SourcedEvent) -> Result<Self, Malformed> {
        let length = usize::try_from(event.body_length).ok();
        let length = length.filter(|length| *length <= MAX_SOURCE_BODY);
        let length = length.ok_or(Malformed("an object has at most 8 MiB"))?;
        let missing = length.checked_sub(event.body.len());
        let no_key = Malformed("an event of a source has a key");
        let key = event.key.ok_or(no_key)?;
        Ok(Self {
            missing_bytes: missing.ok_or(Malformed("a body is longer than it says"))?,
            event: SourceEvent {
                id: event.id.into(),
                key: event::parse_key(key)?,
                headers: event::parse_headers(event.headers),
                body: event.body,
            },
            joined_body: BytesMut::new(),
        })
    }

    pub const fn is_whole(&self) -> bool {
        self.missing_bytes == 0
    }

    /// Appends a further chunk to the event's body. Fails if the chunk is empty or longer than the missing rest.
    pub fn add(&mut self, chunk: &Bytes) -> Result<(), Malformed> {
        if chunk.is_empty() || chunk.len() > self.missing_bytes {
            return Err(Malformed("a part is no part of the body before it"));
        }
        // The first chunk came with the event itself, and is still in `event.body`.
        if self.joined_body.is_empty() {
            self.joined_body.extend_from_slice(&self.event.body);
        }
        self.joined_body.extend_from_slice(chunk);
        self.missing_bytes -= chunk.len();
        Ok(())
    }

    /// Returns the event, once its whole body has arrived. `joined_body` is empty if the body came in one message.
    pub fn into_event(mut self) -> SourceEvent {
        if !self.joined_body.is_empty() {
            self.event.body = self.joined_body.freeze();
        }
        self.event
    }
}

/// Encodes a batch of events as a stream of protobuf messages (`What` is their payload): a header with the sending
/// core's identity, and then lists of events. A large body ends its list, and continues in `Part` chunks.
pub fn from_batch(batch: Batch) -> Vec<pb::AppendRequest> {
    let head = pb::Batch {
        ingestor: batch.ingestor.0.as_ref().to_owned(),
        holder: batch.holder.0.as_ref().to_owned(),
        epoch: batch.epoch.0,
        accepted_at: batch.accepted_at.0,
    };
    let (mut messages, mut pending_events) = (vec![What::Batch(head)], Vec::new());
    let events_message = |events| What::Events(pb::SourcedEvents { events });
    for event in batch.events {
        let (event, mut body_rest) = encode_event(event);
        pending_events.push(event);
        if body_rest.is_empty() {
            continue;
        }
        let events = std::mem::take(&mut pending_events);
        let lists = split::split_by_size(events.into_iter(), pb::SourcedEvent::encoded_len);
        messages.extend(lists.into_iter().map(events_message));
        while !body_rest.is_empty() {
            messages.push(What::Part(
                body_rest.split_to(body_rest.len().min(CHUNK_BYTES)),
            ));
        }
    }
    let lists = split::split_by_size(pending_events.into_iter(), pb::SourcedEvent::encoded_len);
    messages.extend(lists.into_iter().map(events_message));
    let message = |what| pb::AppendRequest { what: Some(what) };
    messages.into_iter().map(message).collect()
}

/// Encodes an event, with its idempotency key and the first chunk of its body. Also returns the rest of the body.
fn encode_event(event: SourceEvent) -> (pb::SourcedEvent, Bytes) {
    let length = u64::try_from(event.body.len()).unwrap_or(u64::MAX);
    let mut body = event.body;
    let rest = body.split_off(body.len().min(CHUNK_BYTES));
    let event = pb::SourcedEvent {
        id: event.id.as_ref().to_owned(),
        key: Some(event::encode_key(event.key)),
        headers: event::encode_headers(&event.headers),
        body,
        body_length: length,
    };
    (event, rest)
}

/// Encodes the result of appending a batch as a protobuf response. `Taken` means stored, and `known` counts the
/// duplicates. `None`: the journal is unreachable, for which the protocol has no variant.
pub fn from_outcome(outcome: Result<BatchCounts, BatchError>) -> Option<pb::AppendResponse> {
    let outcome = match outcome {
        Ok(counts) => Outcome::Taken(pb::Taken {
            accepted: counts.accepted,
            known: counts.known,
            too_large: counts.too_large,
        }),
        Err(BatchError::Fenced(fenced)) => Outcome::Fenced(from_fenced(&fenced)),
        Err(BatchError::NoSpec) => Outcome::NoSpec(true),
        Err(BatchError::Full(why)) => Outcome::Full(why),
        Err(BatchError::Disk(why)) => Outcome::Disk(why),
        Err(BatchError::Closing) => Outcome::Closing(true),
        Err(BatchError::Unreachable(_)) => return None,
    };
    let outcome = Some(outcome);
    Some(pb::AppendResponse { outcome })
}

/// Parses a gateway's response to a batch of events: the numbers of new, duplicate (`known`) and oversized events, or
/// why the batch was refused. `NoSpec`: the Ingestor has no mapping there. An empty response is malformed.
pub fn parse_append_response(response: pb::AppendResponse) -> Result<BatchCounts, BatchError> {
    let malformed = |error: Malformed| BatchError::Unreachable(error.to_string());
    match response.outcome {
        Some(Outcome::Taken(counts)) => Ok(BatchCounts {
            accepted: counts.accepted,
            known: counts.known,
            too_large: counts.too_large,
        }),
        Some(Outcome::Fenced(owner)) => Err(parse_fenced(owner).map_err(malformed)?.into()),
        Some(Outcome::NoSpec(_)) => Err(BatchError::NoSpec),
        Some(Outcome::Full(why)) => Err(BatchError::Full(why)),
        Some(Outcome::Disk(why)) => Err(BatchError::Disk(why)),
        Some(Outcome::Closing(_)) => Err(BatchError::Closing),
        None => Err(malformed(Malformed(
            "an answer says what became of a batch",
        ))),
    }
}
