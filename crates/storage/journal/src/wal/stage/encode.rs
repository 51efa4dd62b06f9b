//! Encodes and checksums events for a group commit, without holding the journal's lock.

use std::cell::RefCell;

use super::repeats;
use crate::{
    AppendError, CompressedBody,
    wal::{
        engine::Engine,
        entry::{self, DeadLetterEntry, StoredBody, StoredOrigin},
        index::{self, RecordKey, letter_links::IdHash},
        recover::digest_prefix,
    },
};
use base::{
    Event, Group, IngestorUid, Letter, Millis, Origin, SpecDigest, disk::Repeat,
    letter_kind::LetterKind,
};

/// Largest buffer, in bytes, that a thread keeps to encode its next event. Most events are smaller.
const MAX_SPARE_BUFFER: usize = 16 * 1_024;

/// Number of buffers that a thread keeps: for an event, its end, and two copies.
const MAX_SPARE_BUFFERS: usize = 4;

thread_local! {
    /// Buffers in which this thread encodes events, so that most of them need no memory of their own.
    static SPARE_BUFFERS: RefCell<Vec<Vec<u8>>> = const { RefCell::new(Vec::new()) };
}

/// Returns an empty buffer with room for `bytes`.
pub(super) fn take_buffer(bytes: usize) -> Vec<u8> {
    let mut buffer = SPARE_BUFFERS.with_borrow_mut(Vec::pop).unwrap_or_default();
    buffer.clear();
    buffer.reserve(bytes);
    buffer
}

pub(super) fn give_buffer_back(buffer: Vec<u8>) {
    // `try_with` fails only while the thread exits. The buffer is then freed instead of reused.
    let _ignored = SPARE_BUFFERS.try_with(|spares| {
        let mut spares = spares.borrow_mut();
        if buffer.capacity() <= MAX_SPARE_BUFFER && spares.len() < MAX_SPARE_BUFFERS {
            spares.push(buffer);
        }
    });
}

/// An event that is ready for the next group commit: encoded and checksummed without holding the journal's lock.
#[derive(Debug)]
pub(in crate::wal) struct EncodedEvent {
    pub(in crate::wal) ingestor: IngestorUid,
    pub(super) spec: SpecDigest,
    pub(super) accepted_at: Millis,
    pub(super) origin: StoredOrigin,
    pub(super) key: Option<RecordKey>,
    /// The encoding up to the body, which comes last. An event and its copies share one body while they wait.
    pub(super) head: Vec<u8>,
    pub(super) body: StoredBody,
    pub(super) crc: u32,
    pub(super) may_replay_again: bool,
    /// True if the write that stores the event also ends it as filtered.
    pub(super) is_filtered: bool,
    /// Set if `head` begins with a dead letter, which has this kind and time, and is of this event.
    pub(super) withheld: Option<(LetterKind, Millis, IdHash)>,
}

/// A [`Group`] that is ready for the next group commit.
#[derive(Debug)]
pub(in crate::wal) struct EncodedGroup {
    pub(super) copies: Vec<EncodedEvent>,
    pub(in crate::wal) event: EncodedEvent,
    /// Their offsets count from the beginning of the first entry.
    pub(super) repeats: Vec<Repeat>,
}

impl From<EncodedEvent> for EncodedGroup {
    fn from(event: EncodedEvent) -> Self {
        let (copies, repeats) = (Vec::new(), Vec::new());
        Self {
            copies,
            event,
            repeats,
        }
    }
}

impl EncodedEvent {
    /// With `may_replay_again`, the event may replay a dead letter that was replayed before.
    pub(in crate::wal) fn new(
        event: &Event,
        body: StoredBody,
        may_replay_again: bool,
        max_bytes: usize,
    ) -> Result<Self, AppendError> {
        let size = entry::event_size(event);
        if size > max_bytes {
            return Err(AppendError::TooLarge {
                size,
                limit: max_bytes,
            });
        }
        let mut head = take_buffer(size - event.body.len());
        entry::put_event_head(&mut head, event, &body);
        Ok(Self {
            ingestor: event.ingestor.clone(),
            spec: event.spec,
            accepted_at: event.accepted_at,
            origin: match &event.origin {
                Origin::Request => StoredOrigin::Request,
                Origin::Replay { letter } => StoredOrigin::Replay(*letter),
            },
            key: event.key.as_ref().map(|key| RecordKey {
                hash: key.hash,
                window_ms: entry::window_millis(key),
                digest_prefix: digest_prefix(&event.payload.0),
                disk_bytes: index::key_disk_bytes(&event.ingestor.0, &event.event_id),
            }),
            crc: crc32c::crc32c_append(crc32c::crc32c(&head), &body.bytes),
            head,
            body,
            may_replay_again,
            is_filtered: false,
            withheld: None,
        })
    }

    fn withhold(&mut self, letter: &Letter, event_id: &str, now: Millis) {
        let mut head = take_buffer(self.head.len() + letter.message.len());
        entry::put_dead_letters(&mut head, &DeadLetterEntry::withheld(letter.clone(), now));
        head.extend_from_slice(&self.head);
        self.crc = crc32c::crc32c_append(crc32c::crc32c(&head), &self.body.bytes);
        give_buffer_back(std::mem::replace(&mut self.head, head));
        // Only the entry of an event can have an idempotency key.
        self.key = None;
        self.withheld = Some((LetterKind::of([letter]), now, IdHash::of(event_id)));
    }

    pub(super) const fn payload_len(&self) -> usize {
        self.head.len() + self.body.bytes.len()
    }
}

fn is_of_queue(event: &Event) -> bool {
    event.ingestor.0.contains('/')
}

impl Drop for EncodedEvent {
    fn drop(&mut self) {
        give_buffer_back(std::mem::take(&mut self.head));
    }
}

impl Engine {
    /// An Ingestor's own record stays plain, as cores fetch it.
    fn compresses_body_of(&self, event: &Event) -> bool {
        self.compresses_bodies && is_of_queue(event)
    }

    /// Returns an event's body as this journal stores it.
    pub(in crate::wal) fn stored_body(&self, event: &Event) -> StoredBody {
        if self.compresses_body_of(event) {
            StoredBody::smallest(&event.body)
        } else {
            StoredBody::plain(&event.body)
        }
    }

    /// Copies that share their body also share its compression, which comes from `compressed` if that has it.
    pub(in crate::wal) fn encode(
        &self,
        group: &Group,
        compressed: &[CompressedBody],
    ) -> Result<EncodedGroup, AppendError> {
        let (may_replay_again, max_bytes) = (true, self.options.record_bytes);
        let stored_body = |event: &Event| {
            let ready = compressed.iter().find_map(|it| it.stored_for(&event.body));
            let ready = ready.filter(|_| self.compresses_body_of(event));
            ready.unwrap_or_else(|| self.stored_body(event))
        };
        let mut previous = None;
        let mut encode = |event: &Event| {
            let identity = (event.body.as_ptr_range(), is_of_queue(event));
            previous.take_if(|(earlier, _)| *earlier != identity);
            let (_, body) = previous.get_or_insert_with(|| (identity, stored_body(event)));
            let mut encoded = EncodedEvent::new(event, body.clone(), may_replay_again, max_bytes)?;
            if let Some(letter) = group.letter_for(&event.ingestor) {
                encoded.withhold(letter, &event.event_id, self.clock.now());
            }
            Ok::<_, AppendError>(encoded)
        };
        let copies = group
            .copies
            .iter()
            .map(&mut encode)
            .collect::<Result<_, _>>()?;
        let mut event = encode(&group.event)?;
        event.is_filtered = group.is_filtered;
        Ok(self.with_repeats(group, copies, event))
    }

    fn with_repeats(
        &self,
        group: &Group,
        copies: Vec<EncodedEvent>,
        event: EncodedEvent,
    ) -> EncodedGroup {
        let repeats = if self.disk.properties().omits_repeats {
            let entries = group.copies.iter().zip(&copies);
            repeats::among(entries.chain([(&group.event, &event)]))
        } else {
            Vec::new()
        };
        EncodedGroup {
            copies,
            event,
            repeats,
        }
    }
}
