//! Collects the entries that the next group commit writes to the journal, and checks whether each may be written.
//!
//! The index knows only what is durable. Pending entries are counted here, and taken back if their commit fails.

mod admit;
mod amend;
pub(super) mod deferral;
mod effect;
mod encode;
mod letter_leeway;
mod repeats;
pub(super) mod shares;
mod subscriber_room;
mod volume_room;
mod whole_list;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use bytes::Bytes;

use self::shares::CommitShares;
pub(super) use self::{
    admit::StageResult,
    effect::{ClaimReply, Effect, MovedEntry, send_reply},
    encode::{EncodedEvent, EncodedGroup},
};
use super::{
    cache::{Cache, CachedBatch},
    claims::Subscribers,
    commit_result::{CommitFailure, CommitResult},
    compaction::Compaction,
    disk::DiskFile,
    engine::{Engine, RecentEvents, Waiters},
    entry::{StoredOrigin, single_item_counts},
    format::{self, BATCH_HEADER_LEN, EntryKind, EntryLocation, SegmentId},
    index::{FastMap, Index, NewRecord, to_u64},
    recover::Recovered,
    stats::ClaimStats,
};
use crate::{AppendError, EventOutcome, OutcomeKind, SpecText};
use base::{
    Epoch, IngestorUid, KeyHash, LetterId, Position, disk::Repeat, letter_kind::LetterKind,
};

#[derive(Debug)]
pub(super) struct StagedEntry {
    offset: usize,
    len: u32,
    pub(super) effect: Effect,
    /// Epoch of the commit that follows this event in its batch, and ends it as filtered. `None`: none follows.
    pub(super) filtered_under: Option<Epoch>,
}

/// Returns the outcome of an event that is ended by the write that stores it.
pub(super) fn filtered(position: u64) -> EventOutcome {
    EventOutcome {
        position: Position(position),
        end: OutcomeKind::Filtered,
        items: single_item_counts(OutcomeKind::Filtered),
        letters: Vec::new(),
        observation: None,
    }
}

/// Entries that are written to the journal as one batch. `bytes` begins with room for the batch's header.
#[derive(Debug, Default)]
pub(super) struct StagedBatch {
    pub(super) bytes: Vec<u8>,
    pub(super) entries: Vec<StagedEntry>,
    /// The parts of `bytes` that an event's copies have in common.
    pub(super) repeats: Vec<Repeat>,
    /// True if a crash must leave all entries or none.
    pub(super) is_atomic: bool,
    location: (SegmentId, u64),
}

impl StagedBatch {
    /// Fills in the header, for this offset of a file that is durable up to `durable_len`.
    pub(super) fn seal(
        &mut self,
        seed: format::CrcSeed,
        (file, offset): (SegmentId, u64),
        durable_len: u64,
        now: base::Millis,
    ) {
        self.set_location(file, offset);
        let header = format::BatchHeader {
            len: u32::try_from(self.bytes.len() - BATCH_HEADER_LEN).unwrap_or(u32::MAX),
            count: u32::try_from(self.entry_count()).unwrap_or(u32::MAX),
            is_snapshot: false,
            durable_len,
            written_at: now.0,
        };
        if let Some(header_bytes) = self.bytes.first_chunk_mut() {
            *header_bytes = header.encode(seed, file);
        }
    }

    /// Creates an empty batch in `buffer`, with memory for `entries` entries of `bytes` bytes in all.
    fn with_capacity(mut buffer: Vec<u8>, bytes: usize, entries: usize) -> Self {
        if buffer.capacity() < bytes {
            // Growing copies the batch, whereas unused capacity is never touched.
            buffer = Vec::with_capacity(2 * bytes);
        }
        Self {
            bytes: buffer,
            entries: Vec::with_capacity(entries),
            ..Self::default()
        }
    }

    /// Returns the offset at which the next entry begins, after making room for the batch's header if need be.
    fn next_offset(&mut self) -> usize {
        if self.bytes.is_empty() {
            self.bytes.resize(BATCH_HEADER_LEN, 0);
        }
        self.bytes.len()
    }

    /// Encodes an entry into the batch. `effect` is applied to the state in memory once the entry is durable.
    pub(super) fn push(
        &mut self,
        engine: &Engine,
        kind: EntryKind,
        position: u64,
        payload: &[u8],
        effect: Effect,
    ) {
        let offset = self.next_offset();
        let crc = crc32c::crc32c(payload);
        let len = format::push_entry(
            &mut self.bytes,
            engine.crc_seed,
            kind,
            position,
            payload,
            crc,
        );
        self.entries.push(StagedEntry {
            offset,
            len,
            effect,
            filtered_under: None,
        });
    }

    /// Returns how many entries `bytes` has.
    fn entry_count(&self) -> usize {
        let ends = self.entries.iter().filter_map(|it| it.filtered_under);
        self.entries.len() + ends.count()
    }

    /// Sets the segment and offset at which the batch was written.
    fn set_location(&mut self, segment: SegmentId, offset: u64) {
        self.location = (segment, offset);
    }

    /// Removes the entries from the batch and returns them, each with the place where it was written.
    pub(super) fn take_entries(&mut self) -> Vec<(EntryLocation, StagedEntry)> {
        let (segment, batch_offset) = self.location;
        let location_of = |entry: &StagedEntry| EntryLocation {
            segment,
            offset: u32::try_from(batch_offset + to_u64(entry.offset)).unwrap_or(u32::MAX),
            len: entry.len,
        };
        let entries = std::mem::take(&mut self.entries).into_iter();
        entries.map(|entry| (location_of(&entry), entry)).collect()
    }

    /// Converts a written batch into an element of the read cache. `None`: the batch is empty.
    pub(super) fn into_cached(self) -> Option<CachedBatch> {
        let (segment, offset) = self.location;
        let offset = u32::try_from(offset).ok()?;
        (!self.bytes.is_empty()).then(|| CachedBatch {
            segment,
            offset,
            bytes: Bytes::from(self.bytes),
        })
    }
}

/// Everything that waits to be written to the journal by the next group commit.
#[derive(Debug, Default)]
pub(super) struct StagedCommit {
    /// Entries that are no events: outcomes, claims and decision specs. They may also use the last sixteenth of a
    /// segment, which takes no events, because outcomes help to free room.
    pub(super) control: StagedBatch,
    pub(super) events: StagedBatch,
    /// Result for the callers that store events. It may differ from `control_result`: if the disk has no room for
    /// another segment, events fail, but other entries may succeed.
    pub(super) events_result: Arc<CommitResult>,
    pub(super) control_result: Arc<CommitResult>,
    shares: CommitShares,
    /// Number of entries in `control` that start no commit.
    deferred: usize,
}

impl StagedCommit {
    pub(super) fn of_copies(control: StagedBatch) -> Self {
        Self {
            control,
            ..Self::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.control.entries.is_empty() && self.events.entries.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.control.bytes.len() + self.events.bytes.len()
    }
}

/// Everything that the journal has in memory, behind one lock.
#[derive(Debug)]
pub(super) struct State {
    pub(super) index: Index,
    pub(super) staged: StagedCommit,
    /// Empty buffer of an earlier group commit, which the next one uses again.
    pub(super) spare_buffer: Vec<u8>,
    /// Idempotency keys whose events are being written, each with the result of its group commit.
    pending_keys: HashMap<(u32, KeyHash), Arc<CommitResult>>,
    pending_bytes: FastMap<u32, u64>,
    pending_total_bytes: u64,
    pending_replays: HashSet<LetterId>,
    /// Positions whose outcome or amendment is being written.
    pending_outcomes: HashMap<u64, Arc<CommitResult>>,
    /// Bytes of the dead letters for subscribers that are being written, by queue.
    pub(super) pending_owed_bytes: FastMap<u32, u64>,
    pub(super) next_position: u64,
    last_epoch: u64,
    pub(super) files: BTreeMap<SegmentId, Arc<dyn DiskFile>>,
    pub(super) cache: Cache,
    pub(super) recent_events: RecentEvents,
    pub(super) waiters: Waiters,
    pub(super) next_waiter_id: u64,
    pub(super) subscribers: Subscribers,
    /// Why the journal refuses events now; `None` while it accepts them.
    pub(super) write_failure: Option<CommitFailure>,
    pub(super) is_closing: bool,
    /// True if the thread that writes the journal is asleep and must be woken.
    pub(super) committer_idle: bool,
    /// How many events the last group commit had.
    pub(super) last_commit_events: usize,
    pub(super) torn_bytes: u64,
    pub(super) snapshot_bytes: u64,
    pub(super) syncs: u64,
    pub(super) appended_events: u64,
    pub(super) claim_stats: ClaimStats,
    pub(super) compaction: Option<Compaction>,
    volume: volume_room::VolumeRoom,
}

impl State {
    pub(super) fn new(recovered: Recovered, cache: Cache) -> Self {
        Self {
            index: recovered.index,
            staged: StagedCommit::default(),
            spare_buffer: Vec::new(),
            pending_keys: HashMap::new(),
            pending_bytes: FastMap::default(),
            pending_total_bytes: 0,
            pending_replays: HashSet::new(),
            pending_outcomes: HashMap::new(),
            pending_owed_bytes: FastMap::default(),
            next_position: recovered.next_position,
            last_epoch: 0,
            files: recovered.files,
            cache,
            recent_events: RecentEvents::default(),
            waiters: Waiters::new(),
            next_waiter_id: 0,
            subscribers: Subscribers::default(),
            write_failure: None,
            is_closing: false,
            committer_idle: false,
            last_commit_events: 0,
            torn_bytes: recovered.torn_bytes,
            snapshot_bytes: 0,
            syncs: 0,
            appended_events: 0,
            claim_stats: ClaimStats::default(),
            compaction: None,
            volume: volume_room::VolumeRoom::default(),
        }
    }

    /// Returns everything that waits to be written, for a group commit. Later additions belong to the next commit.
    /// Deferred entries stay, unless others are due or the commit `happens_anyway`.
    pub(super) fn take_staged(&mut self, happens_anyway: bool) -> StagedCommit {
        self.last_commit_events = self.staged.events.entries.len();
        self.staged.shares = CommitShares::default();
        if !happens_anyway && !self.has_due_entries() {
            return StagedCommit::default();
        }
        // The next commit is likely as large; without this its buffers would be copied several times as they grow.
        let next = StagedCommit {
            events: StagedBatch::with_capacity(
                std::mem::take(&mut self.spare_buffer),
                self.staged.events.bytes.len(),
                self.staged.events.entries.len(),
            ),
            ..StagedCommit::default()
        };
        std::mem::replace(&mut self.staged, next)
    }

    /// Returns the decision spec (mapping and filters) by which an Ingestor's new events are processed. `None`: the
    /// Ingestor is unknown or has no spec, or the spec's text was lost on disk.
    pub(super) fn spec_in_force(&self, ingestor: &IngestorUid) -> Option<SpecText> {
        let ingestor_id = self.index.ingestor_id(ingestor)?;
        let spec = self
            .index
            .spec_by_id(self.index.ingestor(ingestor_id)?.current_spec?)?;
        spec.has_text().then(|| SpecText {
            digest: spec.digest,
            text: Arc::clone(&spec.text),
        })
    }

    /// Returns the bytes of the unfinished and the failed events of one Ingestor or queue, with those being written.
    pub(super) fn held_bytes(&self, ingestor: u32) -> u64 {
        let known = self.index.ingestor(ingestor);
        let waiting = known.map_or(0, |ingestor| ingestor.tally.backlog_bytes);
        let pending = self.pending_bytes.get(&ingestor).copied().unwrap_or(0);
        waiting + pending + self.index.failed_bytes(ingestor)
    }

    /// Returns the bytes that count against an Ingestor's share: its own, and those of its forward queues. `ingestor`
    /// may also be one of those queues.
    pub(super) fn share_bytes(&self, ingestor: u32) -> u64 {
        let owner = self.index.ingestor(ingestor).and_then(|known| known.owner);
        let owner = owner.unwrap_or(ingestor);
        let queues = self.index.forward_queues_of(owner).iter();
        let copies: u64 = queues.map(|queue| self.held_bytes(*queue)).sum();
        self.held_bytes(owner) + copies
    }

    pub(super) fn disk_bytes(&self) -> u64 {
        let segments = self.index.segments.values();
        segments.map(|segment| segment.bytes).sum::<u64>() + self.index.id_files.bytes
    }

    /// Returns the size of all entries that are still needed, including the newest segment's snapshot of counters.
    pub(super) fn live_bytes(&self) -> u64 {
        self.index.live_bytes + self.snapshot_bytes
    }

    /// Releases what an event had reserved during its write: its room, its idempotency key and a replayed dead letter.
    pub(super) fn release_reserved_space(&mut self, record: &NewRecord, len: u32) {
        let bytes = u64::from(len);
        self.pending_total_bytes = self.pending_total_bytes.saturating_sub(bytes);
        if let Some(pending) = self.pending_bytes.get_mut(&record.ingestor) {
            *pending = pending.saturating_sub(bytes);
            if *pending == 0 {
                self.pending_bytes.remove(&record.ingestor);
            }
        }
        if let Some(key) = &record.key {
            self.pending_keys.remove(&(record.ingestor, key.hash));
        }
        if let StoredOrigin::Replay(letter) = record.origin {
            self.pending_replays.remove(&letter);
        }
    }

    pub(super) fn has_pending_replay(&self, position: u64) -> bool {
        self.pending_replays
            .iter()
            .any(|it| it.record.position.0 == position)
    }

    /// Fails a whole group commit: every caller that waits for it gets the error, and nothing of it is applied.
    pub(super) fn fail_commit(&mut self, staged: &mut StagedCommit, failure: &CommitFailure) {
        self.fail_events(staged, failure);
        for (location, entry) in staged.control.take_entries() {
            match entry.effect {
                Effect::Commit {
                    reply, outcomes, ..
                } => {
                    self.unreserve_outcomes(&outcomes);
                    send_reply(reply, Err(failure.clone().into()));
                }
                Effect::DeadLetters {
                    ingestor,
                    reply,
                    outcome,
                    ..
                } => {
                    self.unreserve_letters(ingestor, &outcome, location.len);
                    send_reply(reply, Err(failure.clone().into()));
                }
                Effect::Claim { reply, .. } => send_reply(reply, Err(failure.clone().into())),
                Effect::Event(_)
                | Effect::Withheld { .. }
                | Effect::Amended(_)
                | Effect::Spec { .. }
                | Effect::Deletion { .. }
                | Effect::Moved { .. } => {}
            }
        }
        staged.control_result.complete(Err(failure.clone()));
    }

    /// Fails the events of a group commit. Its other entries, such as outcomes of earlier events, may still be written.
    pub(super) fn fail_events(&mut self, staged: &mut StagedCommit, failure: &CommitFailure) {
        for (location, entry) in std::mem::take(&mut staged.events).take_entries() {
            if let Effect::Event(record) | Effect::Withheld { record, .. } = &entry.effect {
                self.release_reserved_space(record, location.len);
            } else if let Effect::Amended(amendment) = &entry.effect {
                self.pending_outcomes.remove(&amendment.position);
            }
        }
        staged.events_result.complete(Err(failure.clone()));
    }

    /// Marks these events as having an outcome in the next group commit, so that none gets a second one. Each mark is a
    /// handle with which another caller can await that write.
    pub(super) fn reserve_outcomes(&mut self, outcomes: &[EventOutcome]) {
        for outcome in outcomes {
            let commit_handle = Arc::clone(&self.staged.control_result);
            self.pending_outcomes
                .insert(outcome.position.0, commit_handle);
        }
    }

    /// Clears the marks that [`State::reserve_outcomes`] has set, after the write has succeeded or failed.
    pub(super) fn unreserve_outcomes<'a>(
        &mut self,
        outcomes: impl IntoIterator<Item = &'a EventOutcome>,
    ) {
        for outcome in outcomes {
            self.pending_outcomes.remove(&outcome.position.0);
        }
    }

    /// Releases the outcome and the `bytes` of an event's dead letters, after their write has succeeded or failed.
    pub(super) fn unreserve_letters(&mut self, ingestor: u32, outcome: &EventOutcome, bytes: u32) {
        self.unreserve_outcomes([outcome]);
        if LetterKind::of(&outcome.letters).is_owed()
            && let Some(pending) = self.pending_owed_bytes.get_mut(&ingestor)
        {
            *pending = pending.saturating_sub(bytes.into());
            if *pending == 0 {
                self.pending_owed_bytes.remove(&ingestor);
            }
        }
    }

    /// Returns the group commit that is writing another outcome of one of these events, if there is one.
    pub(super) fn conflicting_commit(
        &self,
        outcomes: &[EventOutcome],
    ) -> Option<Arc<CommitResult>> {
        let commit_of = |outcome: &EventOutcome| self.pending_outcomes.get(&outcome.position.0);
        outcomes.iter().find_map(commit_of).cloned()
    }

    /// Marks the journal as closing, and wakes all who wait for new events or for outcomes.
    pub(super) fn close(&mut self) {
        self.is_closing = true;
        for subscriber in self.subscribers.by_id.values() {
            subscriber.notify.notify_waiters();
        }
        // Dropping the senders wakes the callers that wait for an outcome.
        self.waiters.clear();
        self.compaction = None;
    }

    pub(super) fn check_accepting(&self) -> Result<(), AppendError> {
        if self.is_closing {
            return Err(AppendError::Closing);
        }
        match &self.write_failure {
            Some(failure) => Err(failure.clone().into()),
            None => Ok(()),
        }
    }

    /// Returns an epoch for these buckets that is higher than any that was stored for them or waits to be stored.
    pub(super) fn allocate_epoch(&mut self, buckets: impl Iterator<Item = u16>) -> Epoch {
        let stored = buckets
            .filter_map(|bucket| self.index.stored_claim(bucket))
            .map(|(epoch, _)| epoch.0);
        self.last_epoch = stored.fold(self.last_epoch, u64::max).saturating_add(1);
        Epoch(self.last_epoch)
    }

    /// Remembers an epoch that is about to be stored, so that [`State::allocate_epoch`] returns a higher one.
    pub(super) fn note_epoch(&mut self, epoch: Epoch) {
        self.last_epoch = self.last_epoch.max(epoch.0);
    }
}
