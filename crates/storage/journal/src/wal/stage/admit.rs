//! Decides whether an event may join the next group commit, by its spec, idempotency key, dead letter and the room.

use std::sync::Arc;

use super::{
    Effect, StagedEntry, State,
    encode::{EncodedEvent, EncodedGroup, give_buffer_back, take_buffer},
    filtered,
    shares::is_large,
};
use crate::{
    AppendError,
    wal::{
        commit_result::CommitResult,
        engine::Engine,
        entry::{self, StoredOrigin},
        format::{self, BATCH_HEADER_LEN, ENTRY_HEADER_LEN, EntryHeader, EntryKind, EntryLocation},
        index::{NewRecord, Spec, keys::KeySlot, to_u64},
    },
};
use base::{Epoch, IngestorUid, KeyHash, Millis, RecordId, disk::Repeat, locks::FairGuard};

/// Room for the commit that ends one event, in bytes. With a UID of Kubernetes it has some 85.
const FILTERED_END_BYTES: usize = 128;

/// Result of an attempt to add an event to the next group commit.
#[derive(Debug)]
pub(in crate::wal) enum StageResult {
    /// The event is accepted, and waits for this group commit.
    Staged(Arc<CommitResult>, RecordId),
    /// This group commit writes the same idempotency key, or has no room for the event's namespace.
    RetryAfter(Arc<CommitResult>),
    /// The event is a large write, so its caller must first get [`Engine::wait_for_large_turn`].
    NeedsTurn,
    /// The event's idempotency key is remembered.
    KnownKey {
        known_key: KeySlot,
        is_same_payload: bool,
    },
}

/// What a write must wait for before it tries again.
#[derive(Debug)]
pub(super) enum Obstacle {
    /// As [`StageResult::RetryAfter`].
    Commit(Arc<CommitResult>),
    /// As [`StageResult::NeedsTurn`].
    NoTurn,
}

impl EncodedGroup {
    fn events(&self) -> impl Iterator<Item = &EncodedEvent> {
        self.copies.iter().chain([&self.event])
    }

    pub(super) fn stored_len(&self) -> usize {
        let lengths = self.events().map(|it| it.payload_len() + ENTRY_HEADER_LEN);
        lengths.sum()
    }
}

impl State {
    /// Returns the result for an event whose idempotency key is remembered, or is being written.
    pub(super) fn find_key(&self, ingestor: u32, event: &EncodedEvent) -> Option<StageResult> {
        let key = event.key.as_ref()?;
        if let Some(slot) = self.index.keys.get(ingestor, &key.hash, event.accepted_at) {
            return Some(StageResult::KnownKey {
                known_key: *slot,
                is_same_payload: slot.digest_prefix == key.digest_prefix,
            });
        }
        let commit = self.pending_keys.get(&(ingestor, key.hash))?;
        Some(StageResult::RetryAfter(Arc::clone(commit)))
    }

    pub(super) fn check_specs(&self, group: &EncodedGroup) -> Result<(), AppendError> {
        let has_spec = |it: &EncodedEvent| self.index.spec(&it.spec).is_some_and(Spec::has_text);
        let without_spec = group.events().find(|it| !has_spec(it));
        without_spec.map_or(Ok(()), |it| Err(AppendError::UnknownSpec(it.spec)))
    }
}

impl Engine {
    /// Adds an event and its copies for forward queues to the next group commit. None is added if the event's
    /// idempotency key came before, if the journal lacks one of their specs, or if there is no room for all.
    pub(in crate::wal) fn admit(
        &self,
        group: &EncodedGroup,
        large_turn: Option<&FairGuard>,
    ) -> Result<StageResult, AppendError> {
        self.admit_locked(&mut self.state(), group, large_turn)
    }

    pub(in crate::wal) fn admit_locked(
        &self,
        state: &mut State,
        group: &EncodedGroup,
        large_turn: Option<&FairGuard>,
    ) -> Result<StageResult, AppendError> {
        let (encoded, len) = (&group.event, group.stored_len());
        state.check_accepting()?;
        let ingestor = state.index.intern_ingestor(&encoded.ingestor);
        if let Some(repeat) = state.find_key(ingestor, encoded) {
            return Ok(repeat);
        }
        state.check_specs(group)?;
        if let StoredOrigin::Replay(letter) = encoded.origin
            && !encoded.may_replay_again
            && (state.pending_replays.contains(&letter) || state.index.is_replayed(letter))
        {
            return Err(AppendError::AlreadyReplayed);
        }
        match encoded.origin {
            StoredOrigin::Replay(letter) if state.index.takes_share(letter) => {
                self.check_room_for_retry(state, ingestor, to_u64(len))?;
            }
            StoredOrigin::Replay(_) | StoredOrigin::Request => {
                self.check_room(state, ingestor, to_u64(len))?;
            }
        }
        self.take_volume_room(state, ingestor, to_u64(len))?;
        Ok(match self.join_commit(state, ingestor, len, large_turn) {
            Ok(()) => self.stage_group(state, group, ingestor),
            Err(Obstacle::Commit(commit)) => StageResult::RetryAfter(commit),
            Err(Obstacle::NoTurn) => StageResult::NeedsTurn,
        })
    }

    /// Takes room for `len` bytes in the next group commit.
    pub(super) fn join_commit(
        &self,
        state: &mut State,
        ingestor: u32,
        len: usize,
        large_turn: Option<&FairGuard>,
    ) -> Result<(), Obstacle> {
        if is_large(len) {
            return large_turn.and(Some(())).ok_or(Obstacle::NoTurn);
        }
        self.take_share(state, ingestor, len)
            .map_err(Obstacle::Commit)
    }

    /// Adds a group that has passed all checks to the next group commit.
    pub(super) fn stage_group(
        &self,
        state: &mut State,
        group: &EncodedGroup,
        ingestor: u32,
    ) -> StageResult {
        let events = &mut state.staged.events;
        events
            .bytes
            .reserve(BATCH_HEADER_LEN + group.stored_len() + FILTERED_END_BYTES);
        let first_at = events.next_offset();
        events.repeats.extend(group.repeats.iter().map(|it| Repeat {
            at: first_at + it.at,
            ..*it
        }));
        // The copies come first. A crash leaves a prefix of a write, so an idempotency key never survives without them.
        for copy in &group.copies {
            let queue = state.index.intern_ingestor(&copy.ingestor);
            self.stage_event(state, copy, queue);
        }
        let staged = self.stage_event(state, &group.event, ingestor);
        self.wake_committer(state);
        staged
    }

    /// Checks whether an Ingestor or one of its queues may store `bytes` more.
    pub(in crate::wal) fn check_room(
        &self,
        state: &State,
        ingestor: u32,
        bytes: u64,
    ) -> Result<(), AppendError> {
        if state.share_bytes(ingestor) + bytes > self.options.share_bytes {
            return Err(AppendError::ShareFull);
        }
        let free_bytes = self.free_bytes(state);
        if bytes > free_bytes {
            return Err(AppendError::Full);
        }
        if self.is_reserved_for_others(state, ingestor, free_bytes)
            || self.exceeds_subscribers_room(state, ingestor, bytes, free_bytes)
        {
            return Err(AppendError::ShareFull);
        }
        Ok(())
    }

    /// Returns whether an event's idempotency key is remembered, or its event is being written.
    pub(in crate::wal) fn knows_key(
        &self,
        ingestor: &IngestorUid,
        key: &KeyHash,
        now: Millis,
    ) -> bool {
        let state = self.state();
        let known = state.index.ingestor_id(ingestor);
        known.is_some_and(|ingestor_id| {
            state.index.keys.get(ingestor_id, key, now).is_some()
                || state.pending_keys.contains_key(&(ingestor_id, *key))
        })
    }

    /// Returns how many more bytes of events fit into the journal, under its limits for live data and for disk usage.
    pub(in crate::wal) fn free_bytes(&self, state: &State) -> u64 {
        let live = self
            .options
            .max_live_bytes()
            .saturating_sub(state.live_bytes())
            .saturating_sub(self.sharing.used_by_others());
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
        free_bytes: u64,
    ) -> bool {
        let limit = self.options.max_live_bytes();
        let tenants = &state.index.tenants;
        if free_bytes >= limit / 8 || tenants.len() < 2 {
            return false;
        }
        let tenant_ingestors = tenants.in_same_tenant(ingestor).iter();
        let used: u64 = tenant_ingestors
            .map(|ingestor_id| state.held_bytes(*ingestor_id))
            .sum();
        used > limit / to_u64(tenants.len())
    }

    /// Gives an event its position, and adds it to the next group commit. Its room, its idempotency key and the dead
    /// letter that it replays are reserved until that commit ends.
    fn stage_event(&self, state: &mut State, encoded: &EncodedEvent, ingestor: u32) -> StageResult {
        let position = state.next_position;
        state.next_position += 1;
        let header = EntryHeader {
            len: u32::try_from(encoded.payload_len()).unwrap_or(u32::MAX),
            kind: match encoded.withheld {
                Some(_) => EntryKind::DeadLetters,
                None => EntryKind::Event,
            },
            position,
            payload_crc: encoded.crc,
        };
        let events = &mut state.staged.events;
        let offset = events.next_offset();
        events
            .bytes
            .extend_from_slice(&header.encode(self.crc_seed));
        events.bytes.extend_from_slice(&encoded.head);
        events.bytes.extend_from_slice(&encoded.body.bytes);
        let len = u32::try_from(events.bytes.len() - offset).unwrap_or(u32::MAX);
        let filtered_under = encoded.is_filtered.then(|| {
            // Like any commit, it counts only if no claim of the bucket is written before it.
            let epoch = state.index.stored_epoch(ingestor);
            self.push_filtered_end(&mut events.bytes, &encoded.ingestor, position, epoch);
            epoch
        });
        let record = NewRecord {
            position,
            ingestor,
            spec: encoded.spec,
            accepted_at: encoded.accepted_at,
            origin: encoded.origin,
            key: encoded.key,
            // Known only once the event is written.
            location: EntryLocation::default(),
            saved_bytes: encoded.body.saved_bytes,
            is_copy: false,
        };
        events.entries.push(StagedEntry {
            offset,
            len,
            effect: match encoded.withheld {
                Some((kind, failed_at, id_hash)) => Effect::Withheld {
                    record,
                    kind,
                    failed_at,
                    id_hash,
                },
                None => Effect::Event(record),
            },
            filtered_under,
        });
        *state.pending_bytes.entry(ingestor).or_default() += u64::from(len);
        state.pending_total_bytes += u64::from(len);
        let commit = Arc::clone(&state.staged.events_result);
        if let Some(key) = &encoded.key {
            let key = (ingestor, key.hash);
            state.pending_keys.insert(key, Arc::clone(&commit));
        }
        if let StoredOrigin::Replay(letter) = encoded.origin {
            state.pending_replays.insert(letter);
        }
        StageResult::Staged(commit, self.record_id(position))
    }

    /// Encodes the commit with which a core would end the event at `position` as filtered.
    fn push_filtered_end(&self, out: &mut Vec<u8>, uid: &IngestorUid, position: u64, epoch: Epoch) {
        let mut payload = take_buffer(FILTERED_END_BYTES);
        entry::put_commit(&mut payload, uid, epoch, [filtered(position)].iter());
        let crc = crc32c::crc32c(&payload);
        format::push_entry(out, self.crc_seed, EntryKind::Commit, 0, &payload, crc);
        give_buffer_back(payload);
    }

    /// Adds a control entry (any kind but an event) to the next group commit, and returns a handle to await the commit.
    pub(in crate::wal) fn stage_control(
        &self,
        state: &mut State,
        kind: EntryKind,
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
            #[cfg(feature = "testing")]
            self.simulated.wake();
        }
    }
}
