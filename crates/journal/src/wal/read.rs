//! Reads events back from the journal: the newest from memory, others from disk, on a thread that delays no network
//! task.

use std::sync::Arc;

use bytes::Bytes;
use tracing::warn;

use super::{
    disk::DiskFile,
    engine::Engine,
    entry,
    format::{self, ENTRY_HEADER, EntryLocation, Kind, Seed},
    stage::State,
};
use crate::{DeadLetter, EarlierDelivery, LetterSummary};
use base::{IngestorUid, LetterId, RecordId};

/// Largest gap in bytes between two entries of the journal that are read in one go: the disk reads about as much
/// anyway.
const MAX_GAP: u32 = 16 * 1024;

/// Maximum number of bytes of a segment that are read in one go.
const READ_MAX: u64 = 1024 * 1024;

/// Where the bytes of a journal entry come from. An open file stays readable after its removal.
#[derive(Clone, Debug)]
pub(super) enum Source {
    Memory(Bytes),
    File(Arc<dyn DiskFile>, EntryLocation),
    Gone,
}

impl State {
    pub(super) fn entry_source(&self, location: EntryLocation) -> Source {
        if let Some(bytes) = self.cache.get(location) {
            return Source::Memory(bytes);
        }
        match self.files.get(&location.segment) {
            Some(file) => Source::File(Arc::clone(file), location),
            None => Source::Gone,
        }
    }
}

/// Result of reading an entry of the journal. `Damaged` means that the content is wrong; `Failed` is an error of
/// the disk, which may pass.
#[derive(Debug)]
pub(super) enum Entry {
    Payload(Kind, Bytes),
    Damaged,
    Failed(std::io::Error),
}

fn verify_entry(bytes: &Bytes, seed: Seed) -> Entry {
    match format::decode_entry(bytes, seed) {
        Some((header, payload)) => {
            let end = ENTRY_HEADER + payload.len();
            Entry::Payload(header.kind, bytes.slice(ENTRY_HEADER..end))
        }
        None => Entry::Damaged,
    }
}

/// Reads entries of the journal. Those that lie one after the other on disk are read in one go. Most do: only
/// entries that the journal has written again, so that it could delete an old file, are out of order.
pub(super) fn read_all(sources: &[Source], seed: Seed) -> Vec<Entry> {
    let mut entries = Vec::with_capacity(sources.len());
    let mut remaining = sources;
    while let Some((source, following)) = remaining.split_first() {
        match source {
            Source::Memory(bytes) => {
                entries.push(verify_entry(bytes, seed));
                remaining = following;
            }
            Source::Gone => {
                entries.push(Entry::Damaged);
                remaining = following;
            }
            Source::File(file, location) => {
                let run = run_length(*location, following);
                let (batch, following) = remaining.split_at(run);
                read_run(file.as_ref(), *location, batch, seed, &mut entries);
                remaining = following;
            }
        }
    }
    entries
}

/// Returns how many entries of the journal, counted from `first`, are read in one go.
fn run_length(first: EntryLocation, following: &[Source]) -> usize {
    let mut end = first.offset.saturating_add(first.len);
    let mut run = 1;
    for source in following {
        let Source::File(_, location) = source else {
            break;
        };
        let is_near = location.segment == first.segment
            && location.offset >= end
            && location.offset - end <= MAX_GAP;
        let span =
            u64::from(location.offset.saturating_sub(first.offset)) + u64::from(location.len);
        if !is_near || span > READ_MAX {
            break;
        }
        end = location.offset.saturating_add(location.len);
        run += 1;
    }
    run
}

fn read_run(
    file: &dyn DiskFile,
    first: EntryLocation,
    run: &[Source],
    seed: Seed,
    entries: &mut Vec<Entry>,
) {
    let last = run.iter().rev().find_map(|source| match source {
        Source::File(_, location) => Some(*location),
        Source::Memory(_) | Source::Gone => None,
    });
    let end = last.map_or(0, |location| location.offset.saturating_add(location.len));
    let len = usize::try_from(end.saturating_sub(first.offset)).unwrap_or_default();
    let mut bytes = vec![0; len];
    match file.read_at(u64::from(first.offset), &mut bytes) {
        Ok(read) => bytes.truncate(read),
        Err(error) => {
            let kind = error.kind();
            entries.extend(
                run.iter()
                    .map(|_| Entry::Failed(std::io::Error::new(kind, error.to_string()))),
            );
            return;
        }
    }
    let bytes = Bytes::from(bytes);
    for source in run {
        let Source::File(_, location) = source else {
            continue;
        };
        let from =
            usize::try_from(location.offset.saturating_sub(first.offset)).unwrap_or(usize::MAX);
        let to = from.saturating_add(usize::try_from(location.len).unwrap_or(usize::MAX));
        let inside = to <= bytes.len();
        entries.push(if inside {
            verify_entry(&bytes.slice(from..to), seed)
        } else {
            Entry::Damaged
        });
    }
}

/// Runs work that may wait for the disk on a blocking thread, or right here if there is no runtime.
/// Returns `None` if the runtime stopped first.
pub(super) async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    match tokio::runtime::Handle::try_current() {
        Ok(runtime) => runtime.spawn_blocking(work).await.ok(),
        Err(_) => Some(work()),
    }
}

pub(super) async fn read_off_thread(sources: Vec<Source>, seed: Seed) -> Vec<Entry> {
    if sources
        .iter()
        .all(|source| matches!(source, Source::Memory(_)))
    {
        return read_all(&sources, seed);
    }
    let count = sources.len();
    let failed = || Entry::Failed(std::io::Error::other("the reader was stopped"));
    let entries = off_thread(move || read_all(&sources, seed)).await;
    entries.unwrap_or_else(|| std::iter::repeat_with(failed).take(count).collect())
}

impl Engine {
    /// Tries once more to read an event that seemed damaged. If it is, counts it as damaged, removes it from its
    /// Ingestor's queue and returns true. Returns false if the event may still be readable.
    pub(super) fn confirm_damaged(&self, number: u32, position: u64) -> bool {
        let mut state = self.state();
        let still = state
            .index
            .ingestor(number)
            .and_then(|ingestor| ingestor.queue.get(position).copied());
        let Some(slot) = still else { return true };
        let reread = read_all(&[state.entry_source(slot.location())], self.seed);
        // Trimming may have moved the record since, or the disk may have recovered.
        let is_damaged = match reread.first() {
            Some(Entry::Payload(_, payload)) => entry::read_event(payload).is_none(),
            Some(Entry::Failed(_)) => false,
            Some(Entry::Damaged) | None => true,
        };
        if is_damaged {
            warn!(position, "a record of the journal is damaged");
            state.index.mark_damaged(number, position);
        }
        is_damaged
    }

    /// Returns what the journal remembers of the first delivery with an idempotency key, such as the event's id.
    /// `entry` is the journal entry that has the key.
    pub(super) fn earlier_delivery(record: RecordId, entry: &Entry) -> Option<EarlierDelivery> {
        let Entry::Payload(kind, payload) = entry else {
            return None;
        };
        let (event_id, spec, named) = match kind {
            Kind::Event | Kind::CarriedEvent => {
                let head = entry::read_event_head(payload)?;
                (head.event_id, head.spec, head.named)
            }
            Kind::Key => {
                let key = entry::read_key(payload)?;
                (key.event_id, key.spec, key.named)
            }
            Kind::Letter
            | Kind::Spec
            | Kind::Commit
            | Kind::Epochs
            | Kind::Tally
            | Kind::Forget => return None,
        };
        Some(EarlierDelivery {
            record,
            event_id: event_id.into(),
            spec,
            named,
        })
    }

    /// Lists at most `limit` dead letters behind `after`. Only one event is in memory at a time.
    pub(super) fn list_letters(&self, after: Option<LetterId>, limit: usize) -> Vec<LetterSummary> {
        let mut letters = Vec::new();
        let mut from = after.map_or(0, |after| after.record.position.0);
        while letters.len() < limit {
            let Some(position) = self.next_letter(from) else {
                break;
            };
            let stored = self.read_letters(position);
            let summaries = stored
                .as_ref()
                .and_then(StoredLetters::summaries)
                .unwrap_or_default();
            let is_after_cursor =
                |letter: &LetterSummary| after.is_none_or(|after| letter.id > after);
            letters.extend(summaries.into_iter().filter(is_after_cursor));
            from = position.saturating_add(1);
        }
        letters.truncate(limit);
        letters
    }

    fn next_letter(&self, from: u64) -> Option<u64> {
        let state = self.state();
        let mut letters = state.index.letters.range(from..);
        letters.next().map(|(position, _)| *position)
    }

    pub(super) fn read_letter(&self, id: LetterId) -> Option<DeadLetter> {
        if id.record.log != self.log {
            return None;
        }
        self.read_letters(id.record.position.0)?.letter(id)
    }

    /// Reads the dead letters of one event from the journal.
    fn read_letters(&self, position: u64) -> Option<StoredLetters> {
        let (source, items) = {
            let state = self.state();
            let letters = state.index.letters.get(&position)?;
            (state.entry_source(letters.location), letters.items.clone())
        };
        match read_all(&[source], self.seed).pop() {
            Some(Entry::Payload(_, payload)) => Some(StoredLetters {
                record: RecordId {
                    log: self.log,
                    position: base::Position(position),
                },
                payload,
                items,
            }),
            Some(Entry::Damaged | Entry::Failed(_)) | None => None,
        }
    }
}

/// The dead letters of one event, as stored in the journal.
struct StoredLetters {
    record: RecordId,
    payload: Bytes,
    /// For each dead letter, the index of the item of the event that could not be processed, and whether the dead
    /// letter was replayed.
    items: Vec<(u32, bool)>,
}

impl StoredLetters {
    fn letter_id(&self, index: u32) -> LetterId {
        LetterId {
            record: self.record,
            index,
        }
    }

    fn is_replayed(&self, index: u32) -> bool {
        self.items.contains(&(index, true))
    }

    fn summaries(&self) -> Option<Vec<LetterSummary>> {
        let entry = entry::read_letter(&self.payload)?;
        let (head, body_bytes) = entry::read_event_outline(entry.event)?;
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

    fn letter(&self, id: LetterId) -> Option<DeadLetter> {
        let entry = entry::read_letter(&self.payload)?;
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
