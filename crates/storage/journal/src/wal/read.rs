//! Reads events back from the journal: the newest from memory, others from disk, on a blocking thread.

use std::{io, ops::Range, sync::Arc};

use bytes::Bytes;
use tracing::warn;

use super::{
    disk::DiskFile,
    engine::Engine,
    entry,
    format::{self, CrcSeed, ENTRY_HEADER_LEN, EntryKind, EntryLocation},
    memory::ReadBuffer,
    stage::State,
};
use crate::{DeadLetter, EarlierDelivery, LetterSummary};
use base::{IngestorUid, LetterId, Millis, RecordId};

/// Largest gap in bytes between two entries that are read in one go: the disk reads about as much anyway.
const MAX_GAP: u32 = 16 * 1024;

/// Maximum number of bytes of a segment that are read in one go.
const READ_MAX: u64 = 1024 * 1024;

/// Where the bytes of a journal entry come from. An open file stays readable after its removal.
#[derive(Clone, Debug)]
pub(super) enum EntrySource {
    Memory(Bytes),
    File(Arc<dyn DiskFile>, EntryLocation),
    Gone,
}

impl State {
    pub(super) fn entry_source(&self, location: EntryLocation) -> EntrySource {
        if let Some(bytes) = self.cache.get(location) {
            return EntrySource::Memory(bytes);
        }
        match self.files.get(&location.segment) {
            Some(file) => EntrySource::File(Arc::clone(file), location),
            None => EntrySource::Gone,
        }
    }
}

/// Result of reading an entry. `Damaged` means that the content is wrong; `Failed` is a disk error, which may pass.
#[derive(Debug)]
pub(super) enum ReadResult {
    Payload(EntryKind, Bytes),
    Damaged,
    Failed(io::Error),
}

fn verify_entry(bytes: &Bytes, seed: CrcSeed) -> ReadResult {
    match format::decode_entry(bytes, seed) {
        Some((header, payload)) => {
            let end = ENTRY_HEADER_LEN + payload.len();
            ReadResult::Payload(header.kind, bytes.slice(ENTRY_HEADER_LEN..end))
        }
        None => ReadResult::Damaged,
    }
}

/// Reads journal entries, and returns a result for each source, in order. Neighbours on disk are read in one call.
pub(super) fn read_all(sources: &[EntrySource], seed: CrcSeed) -> Vec<ReadResult> {
    let mut entries = Vec::with_capacity(sources.len());
    while let Some([source, following @ ..]) = sources.get(entries.len()..) {
        match source {
            EntrySource::Memory(bytes) => entries.push(verify_entry(bytes, seed)),
            EntrySource::Gone => entries.push(ReadResult::Damaged),
            EntrySource::File(file, first) => {
                let locations = adjacent_locations(*first, following);
                entries.extend(read_adjacent(file.as_ref(), &locations, seed));
            }
        }
    }
    entries
}

/// Returns `first` and the next locations in its segment that one read covers, within `MAX_GAP` and `READ_MAX`.
fn adjacent_locations(first: EntryLocation, following: &[EntrySource]) -> Vec<EntryLocation> {
    let mut end = first.offset.saturating_add(first.len);
    let mut locations = vec![first];
    for source in following {
        let EntrySource::File(_, location) = source else {
            break;
        };
        let is_near = location.segment == first.segment
            && location.offset >= end
            && location.offset - end <= MAX_GAP;
        if !is_near
            || u64::from(location.offset - first.offset) + u64::from(location.len) > READ_MAX
        {
            break;
        }
        end = location.offset.saturating_add(location.len);
        locations.push(*location);
    }
    locations
}

/// Reads neighbouring entries of `file` with one call, and returns a result for each.
fn read_adjacent(
    file: &dyn DiskFile,
    locations: &[EntryLocation],
    seed: CrcSeed,
) -> Vec<ReadResult> {
    let start = locations.first().map_or(0, |first| first.offset);
    let range_of = |location: &EntryLocation| {
        let from = usize::try_from(location.offset - start).unwrap_or(usize::MAX);
        from..from.saturating_add(usize::try_from(location.len).unwrap_or(usize::MAX))
    };
    let mut buffer = ReadBuffer::with_len(locations.last().map_or(0, |last| range_of(last).end));
    match file.read_at(u64::from(start), &mut buffer.0) {
        Ok(count) => buffer.0.truncate(count),
        Err(error) => {
            let failed = |_| ReadResult::Failed(io::Error::new(error.kind(), error.to_string()));
            return locations.iter().map(failed).collect();
        }
    }
    let bytes = buffer.into_bytes();
    let verify = |range: Range<usize>| {
        if range.end > bytes.len() {
            return ReadResult::Damaged;
        }
        verify_entry(&bytes.slice(range), seed)
    };
    locations.iter().map(range_of).map(verify).collect()
}

/// Runs disk work on a blocking thread, or right here without a runtime. `None`: the runtime stopped first.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    base::blocking::run(work).await.ok()
}

/// Reads entries of the journal, on a blocking thread unless all are cached.
pub(super) async fn read_entries(sources: Vec<EntrySource>, seed: CrcSeed) -> Vec<ReadResult> {
    read_with(sources, move |sources| read_all(sources, seed)).await
}

/// As [`read_entries`], but no payload is a slice of a whole batch, which a slow receiver would keep in memory.
///
/// This thread allocates the copies. What a blocking thread allocates and another frees, the allocator reuses only after
/// a hundred more allocations there: hundreds of MiB while a backlog is read.
pub(super) async fn read_copies(sources: Vec<EntrySource>, seed: CrcSeed) -> Vec<ReadResult> {
    let allocate = |source: &EntrySource| match source {
        EntrySource::Memory(bytes) => Vec::with_capacity(bytes.len()),
        EntrySource::File(_, at) => Vec::with_capacity(usize::try_from(at.len).unwrap_or(0)),
        EntrySource::Gone => Vec::new(),
    };
    let copies: Vec<Vec<u8>> = sources.iter().map(allocate).collect();
    read_with(sources, move |sources| {
        let mut entries = read_all(sources, seed);
        for (entry, mut copy) in entries.iter_mut().zip(copies) {
            if let ReadResult::Payload(_, payload) = entry {
                copy.extend_from_slice(payload);
                *payload = copy.into();
            }
        }
        entries
    })
    .await
}

async fn read_with(
    sources: Vec<EntrySource>,
    read: impl FnOnce(&[EntrySource]) -> Vec<ReadResult> + Send + 'static,
) -> Vec<ReadResult> {
    let is_cached = |source: &EntrySource| matches!(source, EntrySource::Memory(_));
    if sources.iter().all(is_cached) {
        return read(&sources);
    }
    let count = sources.len();
    let failed = || ReadResult::Failed(io::Error::other("the reader was stopped"));
    let entries = run_blocking(move || read(&sources)).await;
    entries.unwrap_or_else(|| std::iter::repeat_with(failed).take(count).collect())
}

impl ReadResult {
    /// Decodes the details of an event's first delivery from its event entry or its idempotency key entry.
    /// `is_named_by_id` says whether the name of the event's Observation is derived from the event's id.
    pub(super) fn earlier_delivery(&self, record: RecordId) -> Option<EarlierDelivery> {
        let (event_id, spec, is_named_by_id) = match self {
            Self::Payload(EntryKind::Event | EntryKind::CopiedEvent, payload) => {
                let head = entry::read_event_head(payload)?;
                (head.event_id, head.spec_digest, head.is_named_by_id)
            }
            Self::Payload(EntryKind::Key, payload) => {
                let key = entry::read_key(payload)?;
                (key.event_id, key.spec_digest, key.is_named_by_id)
            }
            Self::Payload(..) | Self::Damaged | Self::Failed(_) => return None,
        };
        Some(EarlierDelivery {
            record,
            event_id: event_id.into(),
            spec,
            named: is_named_by_id,
        })
    }
}

impl Engine {
    /// Reads an event again that seemed damaged. If it still is, counts it as damaged and removes it from its queue.
    /// Returns true if the event is no longer queued, and false if it may still be readable.
    pub(super) fn confirm_damaged(&self, ingestor_id: u32, position: u64) -> bool {
        let mut state = self.state();
        let Some(slot) = state.index.queued_event(ingestor_id, position) else {
            return true;
        };
        let reread = read_all(&[state.entry_source(slot.location)], self.crc_seed);
        // Trimming may have moved the record since, or the disk may have recovered.
        let is_damaged = match reread.first() {
            Some(ReadResult::Payload(_, payload)) => entry::read_event(payload).is_none(),
            Some(ReadResult::Failed(_)) => false,
            Some(ReadResult::Damaged) | None => true,
        };
        if is_damaged {
            warn!(position, "a record of the journal is damaged");
            state.index.mark_damaged(ingestor_id, position);
        }
        is_damaged
    }

    /// Lists at most `limit` dead letters with an id above `after`. Only one event is in memory at a time.
    pub(super) fn list_dead_letters(
        &self,
        mut is_wanted: impl FnMut(&IngestorUid) -> bool,
        accepted_since: Millis,
        after: Option<LetterId>,
        limit: usize,
    ) -> Vec<LetterSummary> {
        let mut letters = Vec::new();
        let mut from = after.map_or(0, |after| after.record.position.0);
        while letters.len() < limit
            && let Some((position, owner)) = self.next_letters(from)
        {
            from = position.saturating_add(1);
            if !is_wanted(&owner) {
                continue;
            }
            let stored = self.read_letters_of_event(position);
            let summaries = stored.and_then(|stored| stored.summaries());
            let is_listed = |letter: &LetterSummary| {
                letter.accepted_at >= accepted_since && after.is_none_or(|after| letter.id > after)
            };
            letters.extend(summaries.into_iter().flatten().filter(is_listed));
        }
        letters.truncate(limit);
        letters
    }

    /// Returns the position of the first event with dead letters at or after `from`, and its Ingestor or queue.
    pub(super) fn next_letters(&self, from: u64) -> Option<(u64, IngestorUid)> {
        let index = &self.state().index;
        index
            .dead_letters
            .range(from..)
            .find_map(|(position, letters)| {
                Some((*position, index.ingestor(letters.ingestor)?.uid.clone()))
            })
    }

    pub(super) fn read_dead_letter(&self, id: LetterId) -> Option<DeadLetter> {
        if id.record.log != self.log_id {
            return None;
        }
        self.read_letters_of_event(id.record.position.0)?
            .dead_letter(id)
    }

    pub(super) fn read_first_letters(
        &self,
        ids: &[LetterId],
        max_bytes: usize,
    ) -> Vec<Option<DeadLetter>> {
        let (mut letters, mut bytes) = (Vec::new(), 0);
        for &id in ids {
            let letter = self.read_dead_letter(id);
            bytes += letter.as_ref().map_or(0, |it| it.event.body.len());
            letters.push(letter);
            if bytes >= max_bytes {
                break;
            }
        }
        letters
    }

    /// Reads the entry with one event's dead letters from disk, and adds their current replay marks from the index.
    /// `None`: the event has no dead letters, or the entry is damaged or can't be read.
    fn read_letters_of_event(&self, position: u64) -> Option<StoredDeadLetters> {
        let (source, replay_marks) = {
            let state = self.state();
            let letters = state.index.dead_letters.get(&position)?;
            (
                state.entry_source(letters.location),
                letters.replay_marks.clone(),
            )
        };
        match read_all(&[source], self.crc_seed).pop() {
            Some(ReadResult::Payload(_, payload)) => Some(StoredDeadLetters {
                record: self.record_id(position),
                payload,
                replay_marks,
            }),
            Some(ReadResult::Damaged | ReadResult::Failed(_)) | None => None,
        }
    }
}

struct StoredDeadLetters {
    record: RecordId,
    payload: Bytes,
    /// For each dead letter, the index of its item in the event, and whether it was replayed.
    replay_marks: Vec<(u32, bool)>,
}

impl StoredDeadLetters {
    fn letter_id(&self, index: u32) -> LetterId {
        LetterId {
            record: self.record,
            index,
        }
    }

    fn is_replayed(&self, index: u32) -> bool {
        self.replay_marks.contains(&(index, true))
    }

    /// Decodes a summary of each dead letter of this event: one per failed item. `None`: the entry can't be decoded.
    fn summaries(&self) -> Option<Vec<LetterSummary>> {
        let entry = entry::read_dead_letters(&self.payload)?;
        let (head, body_bytes) = entry::read_head_and_body_len(entry.event)?;
        let ingestor = IngestorUid(head.ingestor.into());
        let event_id: Arc<str> = head.event_id.into();
        let summaries = entry.letters.into_iter().map(|(letter, _)| LetterSummary {
            id: self.letter_id(letter.index),
            replayed: self.is_replayed(letter.index),
            letter,
            at: entry.failed_at,
            ingestor: ingestor.clone(),
            event_id: Arc::clone(&event_id),
            accepted_at: head.accepted_at,
            body_bytes,
        });
        Some(summaries.collect())
    }

    /// Decodes the dead letter `id` with its whole event. `None`: the entry doesn't have it, or can't be decoded. The
    /// replay mark on disk may be outdated, so the one from the index is used.
    fn dead_letter(&self, id: LetterId) -> Option<DeadLetter> {
        let entry = entry::read_dead_letters(&self.payload)?;
        let mut letters = entry.letters.into_iter();
        let (letter, _) = letters.find(|(letter, _)| letter.index == id.index)?;
        Some(DeadLetter {
            id,
            replayed: self.is_replayed(id.index),
            letter,
            at: entry.failed_at,
            event: entry::read_event(entry.event)?,
        })
    }
}
