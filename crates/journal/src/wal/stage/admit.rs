//! Decides whether an event may be added to the next group commit, by its decision spec, its idempotency key, its
//! dead letter and the room that is left in the journal.

use std::{cell::Cell, sync::Arc};

use super::{Effect, Op, State};
use crate::{
    AppendError,
    wal::{
        commit_result::CommitResult,
        engine::Engine,
        entry::{self, Headers, StoredOrigin},
        format::{ENTRY_HEADER, EntryHeader, EntryLocation, Kind},
        index::{self, NewRecord, RecordKey, Spec, keys::KeySlot, to_u64},
        recover::digest_prefix,
    },
};
use base::{Event, IngestorUid, KeyHash, Millis, Origin, RecordId, SpecDigest};

/// Largest buffer, in bytes, that a thread keeps to encode its next event. Most events are smaller.
const MAX_SPARE_BUFFER: usize = 16 * 1_024;

thread_local! {
    /// Buffer in which this thread encodes events, so that most of them need no memory of their own.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// An event that is ready for the next group commit: encoded and checksummed without holding the journal's lock.
#[derive(Debug)]
pub(in crate::wal) struct Prepared {
    ingestor: IngestorUid,
    spec: SpecDigest,
    accepted_at: Millis,
    origin: StoredOrigin,
    key: Option<RecordKey>,
    payload: Vec<u8>,
    crc: u32,
    force: bool,
}

/// Result of an attempt to add an event to the next group commit.
#[derive(Debug)]
pub(in crate::wal) enum Admission {
    /// The event is accepted, and waits for this group commit.
    Staged(Arc<CommitResult>, RecordId),
    /// This group commit writes the same idempotency key, or is full.
    RetryAfter(Arc<CommitResult>),
    /// The event's idempotency key is remembered.
    KnownKey {
        slot: KeySlot,
        is_same_payload: bool,
    },
}

impl Prepared {
    /// Encodes an event with `headers` instead of its own, so that a request's headers needn't be copied into the event
    /// first. With `force`, the replay of an already replayed dead letter is allowed.
    pub(in crate::wal) fn new<'a>(
        event: &Event,
        headers: impl Headers<'a>,
        force: bool,
        limit: usize,
    ) -> Result<Self, AppendError> {
        let size = entry::event_size(event, headers.clone());
        if size > limit {
            return Err(AppendError::TooLarge { size, limit });
        }
        let mut payload = BUFFER.take();
        payload.clear();
        payload.reserve(size);
        entry::put_event(&mut payload, event, headers);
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
                payload: digest_prefix(&event.payload.0),
                compact_bytes: index::key_size(&event.ingestor.0, &event.event_id),
            }),
            crc: crc32c::crc32c(&payload),
            payload,
            force,
        })
    }
}

impl Drop for Prepared {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.payload);
        if buffer.capacity() <= MAX_SPARE_BUFFER {
            // `try_with` fails only while the thread exits. The buffer is then freed instead of reused.
            let _ended = BUFFER.try_with(|spare| spare.set(buffer));
        }
    }
}

impl Engine {
    /// Adds an event to the next group commit. It isn't added if its idempotency key came before, if the journal
    /// doesn't have its decision spec, or if there is no room for it.
    pub(in crate::wal) fn admit(&self, prepared: &Prepared) -> Result<Admission, AppendError> {
        let len = prepared.payload.len() + ENTRY_HEADER;
        let mut guard = self.state();
        let state = &mut *guard;
        state.check_accepting()?;
        let ingestor = state.index.number_or_insert(&prepared.ingestor);
        if let Some(key) = &prepared.key {
            let keys = &state.index.keys;
            if let Some(slot) = keys.get(ingestor, &key.hash, prepared.accepted_at) {
                return Ok(Admission::KnownKey {
                    slot: *slot,
                    is_same_payload: slot.payload == key.payload,
                });
            }
            if let Some(commit) = state.pending_keys.get(&(ingestor, key.hash)) {
                return Ok(Admission::RetryAfter(Arc::clone(commit)));
            }
        }
        if !state.index.spec(&prepared.spec).is_some_and(Spec::has_text) {
            return Err(AppendError::UnknownSpec(prepared.spec));
        }
        if let StoredOrigin::Replay(letter) = prepared.origin
            && !prepared.force
            && (state.pending_replays.contains(&letter) || state.index.is_replayed(letter))
        {
            return Err(AppendError::AlreadyReplayed);
        }
        if state.staged.events.bytes.len() + len > self.options.stage_bytes()
            && !state.staged.events.ops.is_empty()
        {
            let commit = Arc::clone(&state.staged.events_result);
            return Ok(Admission::RetryAfter(commit));
        }
        if state.used_share(ingestor) + to_u64(len) > self.options.share_bytes {
            return Err(AppendError::ShareFull);
        }
        let room = self.room_bytes(state);
        if to_u64(len) > room {
            return Err(AppendError::Full);
        }
        if self.is_reserved_for_others(state, ingestor, room) {
            return Err(AppendError::ShareFull);
        }
        let staged = self.stage_event(state, prepared, ingestor);
        self.wake_committer(state);
        Ok(staged)
    }

    /// Returns whether an event's idempotency key is remembered, or its event is being written.
    pub(in crate::wal) fn remembers(
        &self,
        ingestor: &IngestorUid,
        key: &KeyHash,
        now: Millis,
    ) -> bool {
        let state = self.state();
        let known = state.index.number_of(ingestor);
        known.is_some_and(|number| {
            state.index.keys.get(number, key, now).is_some()
                || state.pending_keys.contains_key(&(number, *key))
        })
    }

    /// Returns how many more bytes of events fit into the journal, under its limits for live data and for disk usage.
    pub(in crate::wal) fn room_bytes(&self, state: &State) -> u64 {
        let live = self.options.live_limit().saturating_sub(state.live_bytes());
        let disk = self.options.total_bytes.saturating_sub(state.disk_bytes());
        live.min(disk).saturating_sub(state.pending_total_bytes)
    }

    /// Returns whether the journal's remaining space is reserved for other tenants. The last eighth takes no events of
    /// a tenant that uses more than its fair share: the journal's size divided by the number of tenants. So no tenant
    /// can fill the journal for the others, however many Ingestors it has.
    pub(in crate::wal) fn is_reserved_for_others(
        &self,
        state: &State,
        ingestor: u32,
        room: u64,
    ) -> bool {
        let limit = self.options.live_limit();
        let tenants = &state.index.tenants;
        if room >= limit / 8 || tenants.len() < 2 {
            return false;
        }
        let siblings = tenants.in_same_tenant(ingestor).iter();
        let used: u64 = siblings.map(|number| state.used_share(*number)).sum();
        used > limit / to_u64(tenants.len())
    }

    /// Gives an event its position, and adds it to the next group commit. Its room, its idempotency key and the dead
    /// letter that it replays are reserved until that commit ends.
    fn stage_event(&self, state: &mut State, prepared: &Prepared, ingestor: u32) -> Admission {
        let position = state.next_position;
        state.next_position += 1;
        let header = EntryHeader {
            len: u32::try_from(prepared.payload.len()).unwrap_or(u32::MAX),
            kind: Kind::Event,
            position,
            payload_crc: prepared.crc,
        };
        let events = &mut state.staged.events;
        let offset = events.next_offset();
        events.bytes.extend_from_slice(&header.encode(self.seed));
        events.bytes.extend_from_slice(&prepared.payload);
        let len = u32::try_from(events.bytes.len() - offset).unwrap_or(u32::MAX);
        let record = NewRecord {
            position,
            ingestor,
            spec: prepared.spec,
            accepted_at: prepared.accepted_at,
            origin: prepared.origin,
            key: prepared.key,
            // Known only once the event is written.
            location: EntryLocation::default(),
            is_carried: false,
        };
        events.ops.push(Op {
            offset,
            len,
            effect: Effect::Event(record),
        });
        *state.pending_bytes.entry(ingestor).or_default() += u64::from(len);
        state.pending_total_bytes += u64::from(len);
        let commit = Arc::clone(&state.staged.events_result);
        if let Some(key) = &prepared.key {
            let key = (ingestor, key.hash);
            state.pending_keys.insert(key, Arc::clone(&commit));
        }
        if let StoredOrigin::Replay(letter) = prepared.origin {
            state.pending_replays.insert(letter);
        }
        Admission::Staged(commit, self.record_id(position))
    }

    /// Adds a control entry (any kind but an event) to the next group commit, and returns a handle to await the commit.
    pub(in crate::wal) fn stage(
        &self,
        state: &mut State,
        kind: Kind,
        position: u64,
        payload: &[u8],
        effect: Effect,
    ) -> Arc<CommitResult> {
        let batch = &mut state.staged.control;
        batch.push(self, kind, position, payload, effect);
        self.wake_committer(state);
        Arc::clone(&state.staged.control_result)
    }

    /// Wakes the thread that writes the journal if it is asleep.
    pub(in crate::wal) fn wake_committer(&self, state: &mut State) {
        if std::mem::take(&mut state.committer_idle) {
            self.work_added.notify_one();
        }
    }
}
