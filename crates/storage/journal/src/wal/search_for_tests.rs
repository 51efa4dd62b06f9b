//! Finds compressed bodies in any file or object, since a test that searches the raw bytes would overlook their text.

use bytes::Bytes;

use super::{
    entry::{read_dead_letters, read_event, read_event_head},
    format::{ENTRY_HEADER_LEN, EntryKind},
};

/// Most of a segment is zeros, which a comparison skips faster than a search.
static ZEROS: [u8; 4_096] = [0; 4_096];

/// Returns the plain bodies of all whole entries in these bytes that have theirs compressed, including dead letters
/// and entries that the journal no longer needs. It needs no salt.
#[must_use]
pub fn compressed_bodies_in(mut bytes: &[u8]) -> Vec<Bytes> {
    let mut bodies = Vec::new();
    while !bytes.is_empty() {
        let step = if let Some((kind, payload)) = entry_at(bytes) {
            bodies.extend(compressed_body_of(kind, payload));
            ENTRY_HEADER_LEN + payload.len()
        } else if bytes.starts_with(&ZEROS) {
            // The length in a header may begin with zeros.
            ZEROS.len() - size_of::<u32>()
        } else {
            1
        };
        bytes = bytes.get(step..).unwrap_or_default();
    }
    bodies
}

/// Returns the kind's code and the payload, if the bytes begin with an entry. Only the payload's checksum has no salt.
fn entry_at(bytes: &[u8]) -> Option<(u8, &[u8])> {
    let [_, _, _, _, kind @ 1..=u8::MAX, 0, 0, 0, ..] = *bytes else {
        return None;
    };
    let len = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    let crc = u32::from_le_bytes(*bytes.get(16..)?.first_chunk()?);
    let payload = bytes.get(ENTRY_HEADER_LEN..)?.get(..len)?;
    (len > 0 && crc32c::crc32c(payload) == crc).then_some((kind, payload))
}

fn compressed_body_of(kind: u8, payload: &[u8]) -> Option<Bytes> {
    let event = match EntryKind::from_code(kind)? {
        EntryKind::Event | EntryKind::CopiedEvent => payload,
        EntryKind::DeadLetters => read_dead_letters(payload)?.event,
        EntryKind::Spec
        | EntryKind::Commit
        | EntryKind::Claim
        | EntryKind::Key
        | EntryKind::Snapshot
        | EntryKind::Deletion => return None,
    };
    read_event_head(event).filter(|it| it.saved_bytes > 0)?;
    Some(read_event(event)?.body)
}
