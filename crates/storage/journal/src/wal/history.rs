//! Encodes the files of the history: the journal's entries of events, one after the other, with nothing around them.

use super::{
    entry::{StoredEvent, read_event, read_event_head},
    format::{CrcSeed, ENTRY_HEADER_LEN, EntryKind, decode_entry, push_entry},
};
use base::{Event, Millis, Position};

/// Takes the place of an erased event. Readers of every release count it, and can't decode it.
const ERASED: &[u8] = &[0xFF; 4];

/// Writes and reads entries. Its salt seeds their checksums, so that no sender's body passes for an entry when a
/// reader looks for the next one behind damage.
#[derive(Clone, Copy, Debug)]
pub struct Codec(CrcSeed);

/// An entry whose checksums are right.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    pub position: Position,
    payload: &'a [u8],
    end: usize,
}

impl Entry<'_> {
    /// Returns where it is in the bytes that were decoded.
    #[must_use]
    pub const fn bytes(&self) -> std::ops::Range<usize> {
        self.end - self.payload.len() - ENTRY_HEADER_LEN..self.end
    }

    /// Returns whether an erasure has taken its event. Any other entry without an event is damaged.
    #[must_use]
    pub fn is_erased(&self) -> bool {
        self.payload == ERASED
    }

    /// Returns its event's time of acceptance and id, without the copies and the decompression of [`Self::event`].
    #[must_use]
    pub fn time_and_id(&self) -> Option<(Millis, &str)> {
        read_event_head(self.payload).map(|it| (it.accepted_at, it.event_id))
    }

    #[must_use]
    pub fn event(&self) -> Option<Event> {
        read_event(self.payload)
    }
}

impl Codec {
    #[must_use]
    pub fn new(salt: u64) -> Self {
        Self(CrcSeed::for_log(salt))
    }

    /// Returns entries with the payloads that these events had in the journal. Only the headers are new.
    #[must_use]
    pub fn encode(self, events: &[(Position, StoredEvent)]) -> Vec<u8> {
        let sizes = events.iter().map(|(_, it)| it.payload.len());
        let mut out = Vec::with_capacity(sizes.map(|it| ENTRY_HEADER_LEN + it).sum());
        for (position, event) in events {
            self.push(&mut out, *position, &event.payload);
        }
        out
    }

    fn push(self, out: &mut Vec<u8>, position: Position, payload: &[u8]) {
        let crc = crc32c::crc32c(payload);
        push_entry(out, self.0, EntryKind::Event, position.0, payload, crc);
    }

    /// Returns a file without its damaged bytes, and without the events for whose time and id `is_erased` holds.
    #[must_use]
    pub fn erase(self, file: &[u8], is_erased: impl Fn(Millis, &str) -> bool) -> Vec<u8> {
        let mut out = Vec::with_capacity(file.len());
        let mut entries = self.decode(file);
        // No search finds the others, so they could keep a payload that nobody can choose.
        entries.retain(|it| it.is_erased() || it.event().is_some());
        for entry in entries {
            let head = entry.time_and_id();
            let is_chosen = head.is_some_and(|(accepted_at, id)| is_erased(accepted_at, id));
            let payload = if is_chosen { ERASED } else { entry.payload };
            self.push(&mut out, entry.position, payload);
        }
        out
    }

    /// Returns the whole entries of a file, in their order. Damaged bytes are passed over.
    #[must_use]
    pub fn decode(self, mut file: &[u8]) -> Vec<Entry<'_>> {
        let mut entries = Vec::new();
        let file_len = file.len();
        while file.len() >= ENTRY_HEADER_LEN {
            let mut step = 1;
            if let Some((header, payload)) = decode_entry(file, self.0) {
                let position = Position(header.position);
                step = ENTRY_HEADER_LEN + payload.len();
                let end = file_len - file.len() + step;
                entries.push(Entry {
                    position,
                    payload,
                    end,
                });
            }
            file = file.get(step..).unwrap_or_default();
        }
        entries
    }
}
