//! Finds what an entry repeats of the one in front of it, if both are copies of one event. It does no I/O.
//!
//! A disk that leaves those bytes out shows by its size that they were equal. So only the body and whole headers count,
//! and never those of two events, which would let one sender test guesses at another's payload.

use std::sync::Arc;

use super::encode::EncodedEvent;
use crate::wal::format::ENTRY_HEADER_LEN;
use base::{Event, PackedHeaders, disk::Repeat};

/// Number of headers of the earlier entry among which the next header of the later one is looked for.
const LOOKAHEAD: usize = 16;

/// An entry among those of its group.
#[derive(Clone, Copy)]
struct PlacedEntry<'a> {
    event: &'a Event,
    /// The body as it is stored, and its offset.
    body: &'a [u8],
    body_at: usize,
}

/// Returns the repeats among entries that are written side by side, with offsets from the beginning of the first.
pub(super) fn among<'a>(
    entries: impl Iterator<Item = (&'a Event, &'a EncodedEvent)>,
) -> Vec<Repeat> {
    let (mut repeats, mut previous) = (Vec::new(), None::<PlacedEntry<'_>>);
    for (event, encoded) in entries {
        let at = previous.map_or(0, |it| it.body_at + it.body.len());
        let entry = PlacedEntry {
            event,
            body: &encoded.body.bytes,
            body_at: at + ENTRY_HEADER_LEN + encoded.head.len(),
        };
        if let Some(earlier) = previous.filter(|it| is_same_event(it.event, event)) {
            add_repeated_headers(&mut repeats, earlier, entry);
            if earlier.body.as_ptr_range() == entry.body.as_ptr_range() {
                add(
                    &mut repeats,
                    earlier.body_at,
                    entry.body_at,
                    entry.body.len(),
                );
            }
        }
        previous = Some(entry);
    }
    repeats
}

/// A group may also have different events, as that of a resend does, and a sender can give those equal ids. But only
/// the copies of one event share the memory of their id.
fn is_same_event(one: &Event, other: &Event) -> bool {
    Arc::ptr_eq(&one.event_id, &other.event_id) && owner_of(one) == owner_of(other)
}

/// Returns the UID of the Ingestor that has the event, itself or in one of its queues.
fn owner_of(event: &Event) -> Option<&str> {
    event.ingestor.0.split('/').next()
}

/// Copies have the sender's headers in one order, but each lacks some, and has some of its own.
fn add_repeated_headers(
    repeats: &mut Vec<Repeat>,
    earlier: PlacedEntry<'_>,
    later: PlacedEntry<'_>,
) {
    if later.event.headers.packed_len() == 0 {
        return;
    }
    let originals: Vec<_> = placed_headers(earlier).collect();
    let mut unused = originals.iter();
    for (at, header) in placed_headers(later) {
        let mut candidates = unused.clone().take(LOOKAHEAD);
        let index = candidates.position(|(_, original)| *original == header);
        if let Some(&(original_at, (name, value))) = index.and_then(|it| unused.nth(it)) {
            add(repeats, original_at, at, PackedHeaders::len_of(name, value));
        }
    }
}

/// Returns each header with its offset. Between the headers and the body lie the query's length and the query.
fn placed_headers(entry: PlacedEntry<'_>) -> impl Iterator<Item = (usize, (&str, &str))> {
    let Event { headers, query, .. } = entry.event;
    let before_body = headers.packed_len() + size_of::<u32>() + query.len();
    let mut next_at = entry.body_at.saturating_sub(before_body);
    headers.pairs().map(move |(name, value)| {
        let at = next_at;
        next_at += PackedHeaders::len_of(name, value);
        (at, (name, value))
    })
}

/// Adds a repeat, or extends the last one.
fn add(repeats: &mut Vec<Repeat>, original_at: usize, at: usize, len: usize) {
    let distance = at.saturating_sub(original_at);
    match repeats.last_mut() {
        Some(last) if last.at + last.len == at && last.distance == distance => last.len += len,
        _ => repeats.push(Repeat { at, len, distance }),
    }
}
