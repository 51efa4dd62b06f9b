use bytes::Bytes;

use super::{
    CompressedBody,
    body::{StoredBody, decompress},
    fields::{FieldReader, put_count, put_prefixed, put_u32, put_u64},
    put_dead_letter_id, read_dead_letter_id,
};
use base::{
    Event, IngestorUid, Key, KeyHash, LetterId, Millis, Origin, PackedHeaders, PayloadDigest,
    QueueId, SpecDigest,
};

const HAS_KEY: u8 = 1;
const HAS_TRACEPARENT: u8 = 2;
const IS_REPLAY: u8 = 4;
/// Flag of an event that becomes one Observation whose name is computed from the event's id, as in [`Key::named`].
const IS_NAMED_BY_ID: u8 = 8;
/// Flag of an event whose body is compressed. The number of bytes that this saves follows the flags.
const IS_COMPRESSED: u8 = 16;
const KNOWN_FLAGS: u8 = HAS_KEY | HAS_TRACEPARENT | IS_REPLAY | IS_NAMED_BY_ID | IS_COMPRESSED;

/// Fields of a stored event that the journal's index needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wal) struct EventHead<'a> {
    pub(in crate::wal) ingestor: &'a str,
    pub(in crate::wal) spec_digest: SpecDigest,
    pub(in crate::wal) payload_digest: PayloadDigest,
    pub(in crate::wal) accepted_at: Millis,
    pub(in crate::wal) key_and_window_ms: Option<(KeyHash, u64)>,
    pub(in crate::wal) is_named_by_id: bool,
    pub(in crate::wal) origin: StoredOrigin,
    pub(in crate::wal) event_id: &'a str,
    /// As in [`StoredBody`].
    pub(in crate::wal) saved_bytes: u32,
}

/// Like [`Origin`], but `Copy`, for the journal's index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wal) enum StoredOrigin {
    Request,
    Replay(LetterId),
}

impl StoredOrigin {
    /// Returns the position of the event whose dead letter was replayed as this event. `None`: this is no replay.
    pub(in crate::wal) fn replayed_position(self) -> Option<u64> {
        match self {
            Self::Request => None,
            Self::Replay(letter) => Some(letter.record.position.0),
        }
    }
}

/// Returns an upper bound for the encoded size of `event`, in bytes.
pub(in crate::wal) fn event_size(event: &Event) -> usize {
    event.ingestor.0.len()
        + event.event_id.len()
        + event.traceparent.as_ref().map_or(0, |text| text.len())
        + event.headers.packed_len()
        + event.query.len()
        + event.body.len()
        // The digests, the key, the origin, the times and the lengths.
        + 160
}

pub(in crate::wal) fn encode_event(event: &Event, body: &StoredBody) -> Vec<u8> {
    let mut payload = Vec::with_capacity(event_size(event) - body.saved_bytes as usize);
    put_event_head(&mut payload, event, body);
    payload.extend_from_slice(&body.bytes);
    payload
}

/// Encodes an event up to its body. The bytes of `body` must follow.
pub(in crate::wal) fn put_event_head(out: &mut Vec<u8>, event: &Event, body: &StoredBody) {
    put_prefixed(out, event.ingestor.0.as_bytes());
    out.extend_from_slice(&event.spec.0);
    out.extend_from_slice(&event.payload.0);
    out.extend_from_slice(&event.accepted_at.0.to_le_bytes());
    let mut flags = 0;
    if event.key.is_some() {
        flags |= HAS_KEY;
    }
    if event.key.as_ref().is_some_and(|key| key.named) {
        flags |= IS_NAMED_BY_ID;
    }
    if event.traceparent.is_some() {
        flags |= HAS_TRACEPARENT;
    }
    if matches!(event.origin, Origin::Replay { .. }) {
        flags |= IS_REPLAY;
    }
    if body.saved_bytes == 0 {
        out.push(flags);
    } else {
        out.push(flags | IS_COMPRESSED);
        put_u32(out, body.saved_bytes);
    }
    if let Some(key) = &event.key {
        out.extend_from_slice(&key.hash.0);
        put_u64(out, window_millis(key));
    }
    if let Origin::Replay { letter } = &event.origin {
        put_dead_letter_id(out, *letter);
    }
    put_prefixed(out, event.event_id.as_bytes());
    if let Some(traceparent) = &event.traceparent {
        put_prefixed(out, traceparent.as_bytes());
    }
    put_count(out, event.headers.pairs().len());
    event.headers.pack_into(out);
    put_prefixed(out, event.query.as_bytes());
}

pub(in crate::wal) fn window_millis(key: &Key) -> u64 {
    u64::try_from(key.window.as_millis()).unwrap_or(u64::MAX)
}

/// Decodes the first fields of an event, and returns them with the flags that say which optional ones follow.
/// `is_named_by_id` means that the name of the event's Observation is derived from the event's id.
fn parse_event_head<'a>(fields: &mut FieldReader<'a>) -> Option<(EventHead<'a>, u8)> {
    let ingestor = fields.text()?;
    let spec_digest = SpecDigest(fields.array()?);
    let payload_digest = PayloadDigest(fields.array()?);
    let accepted_at = fields.millis()?;
    // An unknown flag may change what the rest means.
    let flags = fields.u8().filter(|it| it & !KNOWN_FLAGS == 0)?;
    let saved_bytes = if flags & IS_COMPRESSED == 0 {
        0
    } else {
        fields.u32().filter(|it| *it > 0)?
    };
    let key_and_window_ms = if flags & HAS_KEY == 0 {
        None
    } else {
        Some((KeyHash(fields.array()?), fields.u64()?))
    };
    let origin = if flags & IS_REPLAY == 0 {
        StoredOrigin::Request
    } else {
        StoredOrigin::Replay(read_dead_letter_id(fields)?)
    };
    let event_id = fields.text()?;
    let head = EventHead {
        ingestor,
        spec_digest,
        payload_digest,
        accepted_at,
        key_and_window_ms,
        is_named_by_id: flags & IS_NAMED_BY_ID != 0,
        origin,
        event_id,
        saved_bytes,
    };
    Some((head, flags))
}

pub(in crate::wal) fn read_event_head(payload: &[u8]) -> Option<EventHead<'_>> {
    parse_event_head(&mut FieldReader(payload)).map(|(head, _)| head)
}

/// An encoded event, split into its parts.
struct EventParts<'a> {
    head: EventHead<'a>,
    traceparent: Option<&'a str>,
    header_count: usize,
    headers: &'a [u8],
    query: &'a str,
    body: &'a [u8],
}

impl<'a> EventParts<'a> {
    fn parse(payload: &'a [u8]) -> Option<Self> {
        let mut fields = FieldReader(payload);
        let (head, flags) = parse_event_head(&mut fields)?;
        let traceparent = if flags & HAS_TRACEPARENT == 0 {
            None
        } else {
            Some(fields.text()?)
        };
        // A header takes at least 8 bytes: the lengths of its name and its value.
        let (header_count, rest) = (fields.list_len(8)?, fields.0);
        for _ in 0..header_count {
            let (_name, _value) = (fields.bytes()?, fields.bytes()?);
        }
        Some(Self {
            head,
            traceparent,
            header_count,
            headers: rest.get(..rest.len() - fields.0.len())?,
            query: fields.text()?,
            body: fields.0,
        })
    }

    /// `keep` turns the headers and a plain body into bytes of their own, or into slices of the payload.
    fn into_event(self, ingestor: IngestorUid, keep: impl Fn(&[u8]) -> Bytes) -> Option<Event> {
        let head = self.head;
        Some(Event {
            ingestor,
            spec: head.spec_digest,
            event_id: head.event_id.into(),
            key: head.key_and_window_ms.map(|(hash, window_ms)| Key {
                hash,
                window: std::time::Duration::from_millis(window_ms),
                named: head.is_named_by_id,
            }),
            payload: head.payload_digest,
            accepted_at: head.accepted_at,
            origin: match head.origin {
                StoredOrigin::Request => Origin::Request,
                StoredOrigin::Replay(letter) => Origin::Replay { letter },
            },
            traceparent: self.traceparent.map(Box::from),
            headers: PackedHeaders::split_from(&mut keep(self.headers), self.header_count)?,
            query: self.query.into(),
            body: match head.saved_bytes {
                0 => keep(self.body),
                saved_bytes => decompress(self.body, saved_bytes)?,
            },
        })
    }
}

pub(in crate::wal) fn read_event(payload: &[u8]) -> Option<Event> {
    let parts = EventParts::parse(payload)?;
    let ingestor = IngestorUid(parts.head.ingestor.into());
    // Copied, so that one record doesn't keep its whole batch in memory.
    parts.into_event(ingestor, Bytes::copy_from_slice)
}

/// An event that was read from a queue, with the payload of its entry.
#[derive(Clone, Debug)]
pub struct StoredEvent {
    /// Its body is always plain.
    pub event: Event,
    pub(in crate::wal) payload: Bytes,
}

impl StoredEvent {
    #[must_use]
    pub fn encode(event: Event) -> Self {
        let payload = encode_event(&event, &StoredBody::plain(&event.body)).into();
        Self { event, payload }
    }

    /// Returns the event, and the compression of its body if the entry has one.
    #[must_use]
    pub fn into_event_and_compression(self) -> (Event, Option<CompressedBody>) {
        let compressed = EventParts::parse(&self.payload).and_then(|parts| {
            CompressedBody::of_entry(&self.event.body, parts.body, parts.head.saved_bytes)
        });
        (self.event, compressed)
    }

    /// Replaces the payload, as a faulty writer would: its checksum will be right.
    #[cfg(feature = "testing")]
    pub fn set_payload(&mut self, payload: Bytes) {
        self.payload = payload;
    }

    /// Decodes an event of `queue`. Unless it is compressed, its headers and body are slices of `payload`.
    pub(in crate::wal) fn decode(payload: Bytes, queue: &QueueId) -> Option<Self> {
        let parts = EventParts::parse(&payload)?;
        let event = if parts.head.saved_bytes == 0 {
            parts.into_event(queue.clone(), |it| payload.slice_ref(it))?
        } else {
            // A slice would keep the compressed body in memory beside the plain one.
            parts.into_event(queue.clone(), Bytes::copy_from_slice)?
        };
        Some(Self { event, payload })
    }
}

/// Decodes the head of an event, and the length of its plain body.
pub(in crate::wal) fn read_head_and_body_len(payload: &[u8]) -> Option<(EventHead<'_>, usize)> {
    EventParts::parse(payload).map(|it| (it.head, it.body.len() + it.head.saved_bytes as usize))
}
