use std::time::Duration;

use bytes::Bytes;

use base::{
    Event, IngestorUid, Key, KeyHash, LetterId, LogId, Millis, Origin, PackedHeaders,
    PayloadDigest, Record, RecordId,
};

use super::{Malformed, parse_array, parse_digest, parse_position};
use crate::{MAX_BODY, pb};

/// Maximum time for which a journal remembers an idempotency key, in milliseconds: a hundred years.
const MAX_WINDOW_MS: u64 = 100 * 366 * 24 * 3_600 * 1_000;

/// Parses a stored event (record) of `ingestor` from protobuf. `spec` and `payload` are digests, and `key` is the
/// idempotency key. Also returns how many bytes of the body are still to come in later messages.
pub fn record(
    journal_id: LogId,
    ingestor: &IngestorUid,
    record: pb::Record,
) -> Result<(Record, usize), Malformed> {
    let length = usize::try_from(record.body_length).ok();
    let length = length.filter(|length| *length <= MAX_BODY);
    let length = length.ok_or(Malformed("a body has at most 32 MiB"))?;
    let missing = length.checked_sub(record.body.len());
    let missing = missing.ok_or(Malformed("a body is longer than it says"))?;
    let event = Event {
        ingestor: ingestor.clone(),
        spec: parse_digest(&record.spec)?,
        event_id: record.event_id.into(),
        key: record.key.map(parse_key).transpose()?,
        payload: PayloadDigest(parse_array(&record.payload, "a digest has 32 bytes")?),
        accepted_at: Millis(record.accepted_at),
        origin: match record.replay_of {
            None => Origin::Request,
            Some(id) => Origin::Replay {
                letter: parse_dead_letter_id(id)?,
            },
        },
        traceparent: record.traceparent.map(Into::into),
        headers: parse_headers(record.headers),
        query: record.query.into(),
        body: record.body,
    };
    let id = RecordId {
        log: journal_id,
        position: parse_position(record.position)?,
    };
    Ok((Record { id, event }, missing))
}

/// Encodes a stored event as protobuf with at most `max_body` bytes of its body, and returns the rest of the body.
/// `spec` and `payload` are the SHA-256 digests of the Ingestor's mapping and of the body.
#[must_use]
pub fn from_record(record: Record, max_body: usize) -> (pb::Record, Bytes) {
    let event = record.event;
    let length = u64::try_from(event.body.len()).unwrap_or(u64::MAX);
    let mut body = event.body;
    let rest = body.split_off(body.len().min(max_body));
    let message = pb::Record {
        position: record.id.position.0,
        spec: Bytes::copy_from_slice(&event.spec.0),
        event_id: event.event_id.as_ref().to_owned(),
        key: event.key.map(encode_key),
        payload: Bytes::copy_from_slice(&event.payload.0),
        accepted_at: event.accepted_at.0,
        replay_of: match event.origin {
            Origin::Request => None,
            Origin::Replay { letter } => Some(encode_dead_letter_id(letter)),
        },
        traceparent: event.traceparent.map(Into::into),
        headers: encode_headers(&event.headers),
        query: event.query.into(),
        body,
        body_length: length,
    };
    (message, rest)
}

pub(super) fn parse_headers(headers: Vec<pb::Header>) -> PackedHeaders {
    let pairs = headers.into_iter().map(|it| (it.name, it.value));
    PackedHeaders::new(&pairs.collect::<Vec<_>>())
}

pub(super) fn encode_headers(headers: &PackedHeaders) -> Vec<pb::Header> {
    let to_message = |(name, value): (&str, &str)| pb::Header {
        name: name.into(),
        value: value.into(),
    };
    headers.pairs().map(to_message).collect()
}

/// Parses an idempotency key with its retention (`window`). `named`: the Observation is named after the event's id.
pub(super) fn parse_key(key: pb::Key) -> Result<Key, Malformed> {
    if key.window_ms > MAX_WINDOW_MS {
        return Err(Malformed("a key is remembered for a hundred years at most"));
    }
    Ok(Key {
        hash: KeyHash(parse_array(&key.hash, "a key has 16 bytes")?),
        window: Duration::from_millis(key.window_ms),
        named: key.named,
    })
}

/// Encodes an idempotency key with its retention (`window`). `named`: the Observation is named after the event's id.
pub(super) fn encode_key(key: Key) -> pb::Key {
    let window = u64::try_from(key.window.as_millis()).unwrap_or(MAX_WINDOW_MS);
    pb::Key {
        hash: Bytes::copy_from_slice(&key.hash.0),
        window_ms: window.min(MAX_WINDOW_MS),
        named: key.named,
    }
}

/// Parses a dead letter's id: the journal's id (`log`), the event's position, and the failed item's index in it.
fn parse_dead_letter_id(id: pb::LetterId) -> Result<LetterId, Malformed> {
    Ok(LetterId {
        record: RecordId {
            log: LogId(id.log),
            position: parse_position(id.position)?,
        },
        index: id.index,
    })
}

const fn encode_dead_letter_id(id: LetterId) -> pb::LetterId {
    pb::LetterId {
        log: id.record.log.0,
        position: id.record.position.0,
        index: id.index,
    }
}
