//! Decides which entries of an old file are written again, in which form, and where.

use std::borrow::Cow;

use crate::wal::{
    engine::Engine,
    entry::{self, CompactKey, DeadLetterEntry},
    format::{EntryHeader, EntryKind, EntryLocation},
    stage::{Effect, MovedEntry, StagedBatch, State},
};
use base::{IngestorUid, planted};

/// Maximum number of bytes of old entries that one group commit copies, so that its callers don't wait long.
const MAX_COPY_BYTES: usize = 1024 * 1024;

/// The live entries that one round has read.
pub(in crate::wal) struct Copies {
    pub(super) for_segment: StagedBatch,
    pub(super) for_id_file: StagedBatch,
    files_ids: bool,
}

impl Copies {
    pub(super) fn new(files_ids: bool) -> Self {
        Self {
            for_segment: StagedBatch::default(),
            for_id_file: StagedBatch::default(),
            files_ids,
        }
    }

    pub(in crate::wal) fn is_empty(&self) -> bool {
        self.for_segment.entries.is_empty() && self.for_id_file.entries.is_empty()
    }

    pub(in crate::wal) fn is_full(&self) -> bool {
        self.for_segment.bytes.len() + self.for_id_file.bytes.len() >= MAX_COPY_BYTES
    }

    pub(in crate::wal) fn add_if_live(
        &mut self,
        engine: &Engine,
        header: &EntryHeader,
        from: EntryLocation,
        payload: &[u8],
    ) {
        let state = engine.state();
        let Some(copy) = state.copy_if_live(header, from, payload) else {
            return;
        };
        let batch = if self.files_ids && state.belongs_in_id_file(&copy) {
            &mut self.for_id_file
        } else {
            &mut self.for_segment
        };
        drop(state);
        let effect = Effect::Moved {
            from,
            kind: copy.moved,
        };
        batch.push(engine, copy.kind, copy.position, &copy.payload, effect);
    }
}

/// An old entry of the journal that is written again, so that its segment file can be removed.
struct EntryCopy<'a> {
    kind: EntryKind,
    position: u64,
    payload: Cow<'a, [u8]>,
    moved: MovedEntry,
}

impl State {
    /// A subscriber's few ids stay in segments: each is soon dropped, and would make its file stale.
    fn belongs_in_id_file(&self, copy: &EntryCopy<'_>) -> bool {
        let key = self.index.keys.by_position(copy.position);
        (copy.kind == EntryKind::Key || planted!(UnfinishedIdIsFiled))
            && key.is_some_and(|key| !self.index.is_of_subscriber(key.ingestor))
    }

    /// Returns the copy that compaction must write of an old entry. `None`: it isn't needed, or was copied already.
    fn copy_if_live<'a>(
        &self,
        header: &EntryHeader,
        location: EntryLocation,
        payload: &'a [u8],
    ) -> Option<EntryCopy<'a>> {
        let position = header.position;
        let verbatim = |kind, position, moved| EntryCopy {
            kind,
            position,
            payload: Cow::Borrowed(payload),
            moved,
        };
        match header.kind {
            EntryKind::Event | EntryKind::CopiedEvent => {
                self.copy_event(position, location, payload)
            }
            EntryKind::Key => {
                let is_live = self.is_key_live_at(position, location);
                is_live.then(|| verbatim(EntryKind::Key, position, MovedEntry::Key { position }))
            }
            EntryKind::DeadLetters => self.copy_dead_letters(position, location, payload),
            EntryKind::Spec => {
                let (_, text) = entry::read_spec(payload)?;
                let digest = base::SpecDigest::of(text);
                let is_live = self.index.spec(&digest)?.location == location;
                // In a spec entry, `position` is a flag. 0 keeps the copy from replacing the Ingestor's current spec.
                is_live.then(|| verbatim(EntryKind::Spec, 0, MovedEntry::Spec { digest }))
            }
            // These are never copied: the snapshot at the head of every later segment holds what they say.
            EntryKind::Commit | EntryKind::Claim | EntryKind::Snapshot | EntryKind::Deletion => {
                None
            }
        }
    }

    /// Returns what compaction must copy of an event before its segment is removed: the whole event until a core has
    /// processed it, and then only its idempotency key, as long as that is remembered. `None`: nothing.
    fn copy_event<'a>(
        &self,
        position: u64,
        location: EntryLocation,
        payload: &'a [u8],
    ) -> Option<EntryCopy<'a>> {
        let head = entry::read_event_head(payload)?;
        let uid = IngestorUid(head.ingestor.into());
        let ingestor = self.index.ingestor_id(&uid)?;
        let queued = self.index.queued_event(ingestor, position);
        if queued.is_some_and(|queued| queued.location == location) {
            return Some(EntryCopy {
                kind: EntryKind::CopiedEvent,
                position,
                payload: Cow::Borrowed(payload),
                moved: MovedEntry::Event { ingestor, position },
            });
        }
        if !self.is_key_live_at(position, location) {
            return None;
        }
        let (hash, window_ms) = head.key_and_window_ms?;
        let key = CompactKey {
            ingestor: head.ingestor,
            hash,
            payload_digest: head.payload_digest,
            spec_digest: head.spec_digest,
            accepted_at: head.accepted_at,
            window_ms,
            outcome: self.index.keys.outcome_of(position),
            is_named_by_id: head.is_named_by_id,
            event_id: head.event_id,
        };
        let mut compact = Vec::new();
        entry::put_key(&mut compact, &key);
        Some(EntryCopy {
            kind: EntryKind::Key,
            position,
            payload: Cow::Owned(compact),
            moved: MovedEntry::Key { position },
        })
    }

    /// Returns compaction's copy of the entry with an event's dead letters, with their current replay marks. The copy
    /// has no epoch, so that recovery doesn't count the outcome again. `None`: the entry was dropped or copied already.
    fn copy_dead_letters(
        &self,
        position: u64,
        location: EntryLocation,
        payload: &[u8],
    ) -> Option<EntryCopy<'static>> {
        let indexed = self.index.dead_letters.get(&position)?;
        if indexed.location != location {
            return None;
        }
        let entry = entry::read_dead_letters(payload)?.into_replacement();
        let marked = entry.letters.into_iter().map(|(letter, _)| {
            let replayed = indexed.replay_marks.contains(&(letter.index, true));
            (letter, replayed)
        });
        let copy = DeadLetterEntry {
            letters: marked.collect(),
            ..entry
        };
        let mut encoded = Vec::with_capacity(payload.len());
        entry::put_dead_letters(&mut encoded, &copy);
        Some(EntryCopy {
            kind: EntryKind::DeadLetters,
            position,
            payload: Cow::Owned(encoded),
            moved: MovedEntry::DeadLetters { position },
        })
    }

    /// Returns whether the entry at `location` is still needed for the idempotency key of a processed event.
    fn is_key_live_at(&self, position: u64, location: EntryLocation) -> bool {
        let key = self.index.keys.by_position(position);
        key.is_some_and(|key| key.has_outcome() && key.location == location)
    }
}
