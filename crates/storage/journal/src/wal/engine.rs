//! Runs an open journal. One lock guards its state in memory, another one its files. A single thread writes
//! everything that callers have added, syncs it, applies it to the index and answers the callers.
//!
//! ```text
//!  append ─┐                         ┌─ write ─ sync ─ apply ─ answer
//!  append ─┼─▶ staged ──take all──▶ cycle            (staged fills again meanwhile)
//!  commit ─┘
//! ```
//!
//! Nothing here is async or depends on a thread: [`Engine::commit_round`] does one group commit, whoever calls it.

use std::{
    collections::{HashMap, VecDeque},
    io,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
};

use tokio::sync::oneshot;
use tracing::{info, warn};

use super::{
    cache::Cache,
    commit_result::CommitFailure,
    committer::FailOnPanic,
    disk::{Disk, DiskFile},
    erasure_locks::ErasureLocks,
    format::{BATCH_HEADER_LEN, CrcSeed, SegmentEnd, SegmentId},
    id_files::IdFileWriter,
    index::to_u64,
    options::{Durability, Options},
    purge::PurgeRequest,
    recover::Recovered,
    sharing::Sharing,
    stage::{StagedBatch, StagedCommit, State},
    trim::TrimProgress,
};
use crate::EventOutcome;
use base::{LogId, Millis, Position, RecordId, locks::FairLock, time::Clock};

#[cfg(feature = "testing")]
use super::options::Mutant;

/// Interval, in milliseconds, at which the journal checks whether a disk that refused writes works again.
pub(super) const DISK_RETRY_MS: i64 = 250;
/// Interval, in milliseconds, at which the journal drops expired idempotency keys, dead letters and decision specs.
const EXPIRY_INTERVAL_MS: i64 = 1_000;

/// State of an open journal.
#[derive(Debug)]
pub(super) struct Engine {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) options: Options,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) log_id: LogId,
    pub(super) crc_seed: CrcSeed,
    pub(super) salt: u64,
    pub(super) compresses_bodies: bool,
    pub(super) sharing: Sharing,
    /// Held while a file beside the segments is written.
    pub(super) notes_file: Mutex<()>,
    pub(super) purge_request: Mutex<Option<PurgeRequest>>,
    pub(super) erasure_locks: ErasureLocks,
    state: Mutex<State>,
    writer: Mutex<WriterState>,
    /// Wakes the thread that writes the journal when something waits to be written.
    pub(super) work_added: Condvar,
    /// Held by the one large write that may be under way.
    pub(super) large_turn: FairLock,
    #[cfg(feature = "testing")]
    pub(super) simulated: super::simulated::Committer,
}

/// State that only the thread that writes the journal uses.
#[derive(Debug)]
pub(super) struct WriterState {
    pub(super) active: Option<ActiveSegment>,
    /// Where the newest segment ends, once it is closed. `None` while a segment is open.
    pub(super) previous_end: Option<SegmentEnd>,
    pub(super) next_segment: SegmentId,
    pub(super) trim_progress: Option<TrimProgress>,
    pub(super) id_files: IdFileWriter,
    /// Time at which a segment could not be read or removed to free disk space. `None`: trimming may go on.
    pub(super) trim_failed_at: Option<Millis>,
    /// True if the last removal of a segment is not durable yet: the file may be back after a power cut.
    pub(super) removal_unsynced: bool,
    last_disk_probe_at: Option<Millis>,
    last_expiry_sweep_at: Millis,
    /// Number of bytes that were written, or are no longer needed, since the last attempt to free disk space.
    pub(super) churn_bytes: u64,
    pub(super) last_live_bytes: u64,
    /// Bytes of the old entries that the last round has read. 0 only if it has read nothing.
    pub(super) last_trim_bytes: u64,
}

impl WriterState {
    /// Returns the newest segment: the one being written, or else the one that was closed last.
    pub(super) fn newest_segment(&self) -> Option<SegmentId> {
        let closed = self.previous_end.map(|end| end.segment);
        self.active.as_ref().map(|active| active.id).or(closed)
    }
}

/// The segment that is being written.
#[derive(Clone, Debug)]
pub(super) struct ActiveSegment {
    pub(super) id: SegmentId,
    pub(super) file: Arc<dyn DiskFile>,
    /// The offset up to which the segment is written and durable.
    pub(super) len: u64,
    /// Bytes of the disk that the segment may use. It is less than a segment's size if the disk was full.
    pub(super) capacity: u64,
}

/// Next step after [`Engine::commit_round`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    /// More data waits to be written.
    Again,
    /// The journal has nothing to write until a caller adds something, or until a time limit is over.
    Idle,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning is ignored: the panic was reported, and the data is still usable.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Engine {
    /// Creates the journal's runtime state from what recovery has read, and starts a new segment to write to.
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        options: Options,
        clock: Arc<dyn Clock>,
        recovered: Recovered,
    ) -> Self {
        let now = clock.now();
        let engine = Self {
            compresses_bodies: disk.properties().compresses_bodies,
            disk,
            clock,
            log_id: recovered.log,
            crc_seed: CrcSeed::for_log(recovered.salt),
            salt: recovered.salt,
            sharing: Sharing::new(recovered.index.live_bytes),
            notes_file: Mutex::default(),
            purge_request: Mutex::default(),
            erasure_locks: ErasureLocks::default(),
            writer: Mutex::new(WriterState {
                active: None,
                previous_end: recovered.previous_end,
                next_segment: recovered.next_segment,
                trim_progress: None,
                id_files: IdFileWriter::new(&recovered.index),
                trim_failed_at: None,
                // Recovery may have removed files without syncing the directory.
                removal_unsynced: true,
                last_disk_probe_at: None,
                last_expiry_sweep_at: now,
                churn_bytes: 0,
                last_trim_bytes: 0,
                last_live_bytes: recovered.index.live_bytes,
            }),
            state: Mutex::new(State::new(recovered, Cache::new(options.cache_bytes))),
            work_added: Condvar::new(),
            large_turn: FairLock::default(),
            #[cfg(feature = "testing")]
            simulated: super::simulated::Committer::default(),
            options,
        };
        // This creates the first segment. The journal opens even if that fails, so that cores can read its events.
        engine.try_new_segment(&mut lock(&engine.writer), now);
        engine
    }

    pub(super) fn record_id(&self, position: u64) -> RecordId {
        let (log, position) = (self.log_id, Position(position));
        RecordId { log, position }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Does one group commit: makes everything durable that waits to be written, applies it and answers the
    /// callers. Calls run one at a time; what is added meanwhile belongs to the next one.
    pub(super) fn commit_round(&self) -> NextStep {
        #[cfg(feature = "testing")]
        if self.simulated.is_syncing() {
            return NextStep::Idle;
        }
        let mut writer = lock(&self.writer);
        let now = self.clock.now();
        // `abs_diff` also counts a clock that was set back as elapsed time, so that these retries aren't delayed.
        let has_elapsed = |since: Millis, wait: i64| now.0.abs_diff(since.0) >= wait.unsigned_abs();
        if has_elapsed(writer.last_expiry_sweep_at, EXPIRY_INTERVAL_MS) {
            writer.last_expiry_sweep_at = now;
            self.state().index.expire(now);
            self.measure_volume();
        }
        let is_refusing = writer.active.is_none() || self.state().write_failure.is_some();
        if is_refusing
            && writer
                .last_disk_probe_at
                .is_none_or(|last| has_elapsed(last, DISK_RETRY_MS))
        {
            self.try_new_segment(&mut writer, now);
        }
        if writer
            .trim_failed_at
            .is_some_and(|at| has_elapsed(at, DISK_RETRY_MS))
        {
            writer.trim_failed_at = None;
        }
        self.begin_compaction(&mut writer, now);
        let purge = self.begin_purge_step(&mut writer, now);
        // Trim first, so that the copy of an old event precedes that event's outcome in the journal.
        let copies = self.trim(&mut writer, purge.as_ref(), now);
        let mut staged = self.state().take_staged(!copies.is_empty());
        let _fail_on_panic = FailOnPanic::for_commit(&staged);
        let is_idle = staged.is_empty() && copies.is_empty();
        if !is_idle {
            self.commit(&mut writer, &mut staged, copies, now);
        }
        self.end_compaction(&writer);
        if let Some(purge) = purge {
            self.end_purge_step(&mut writer, purge);
        }
        self.sharing.publish_live_bytes(self.state().live_bytes());
        if is_idle && !self.wants_trim(&writer) {
            NextStep::Idle
        } else {
            NextStep::Again
        }
    }

    /// Tries to create a new segment. The journal accepts events if that succeeds, and refuses them otherwise.
    fn try_new_segment(&self, writer: &mut WriterState, now: Millis) {
        writer.last_disk_probe_at = Some(now);
        match self.rotate_segment(writer, now) {
            Ok(()) => {
                if self.state().write_failure.take().is_some() {
                    info!("the journal's disk works again");
                }
            }
            Err(error) => {
                let failure = to_failure(&error);
                if failure == CommitFailure::NoSpace && writer.active.is_none() {
                    self.open_small_segment(writer, now);
                }
                self.refuse_appends(&failure);
            }
        }
    }

    /// Makes the journal refuse new events until a new segment file can be opened.
    pub(super) fn refuse_appends(&self, failure: &CommitFailure) {
        let mut state = self.state();
        if state.write_failure.is_none() {
            warn!(?failure, "the journal refuses appends");
        }
        state.write_failure = Some(failure.clone());
    }

    /// Writes a group commit, in a new segment if the current one is full. `copies` has the still-needed entries that
    /// compaction moves out of old segments. Entries for which there is no room fail.
    fn commit(
        &self,
        writer: &mut WriterState,
        staged: &mut StagedCommit,
        mut copies: StagedCommit,
        now: Millis,
    ) {
        // A commit has up to three batches (copies, control entries, events), or two once its events have failed.
        let needed_bytes = to_u64(copies.len() + staged.len() + 3 * BATCH_HEADER_LEN);
        let has_room = |writer: &WriterState, bytes: u64, limit: u64| {
            let active = writer.active.as_ref();
            active.is_some_and(|active| active.len + bytes <= limit.min(active.capacity))
        };
        if !has_room(writer, needed_bytes, self.options.append_limit())
            && let Err(error) = self.rotate_segment(writer, now)
        {
            let failure = to_failure(&error);
            self.refuse_appends(&failure);
            // Only the last sixteenth of the current segment is left. It is reserved for entries that free space: first
            // outcomes of events, then the copies.
            self.state().fail_events(staged, &failure);
            let fits = |writer: &WriterState, bytes: usize| {
                let bytes = to_u64(bytes + 2 * BATCH_HEADER_LEN);
                has_room(writer, bytes, self.options.segment_bytes)
            };
            if !fits(writer, copies.len() + staged.len()) {
                copies = StagedCommit::default();
                writer.trim_progress = None;
            }
            if !fits(writer, staged.len()) {
                self.state().fail_commit(staged, &failure);
                return;
            }
        }
        let Some(active) = writer.active.clone() else {
            self.state()
                .fail_commit(staged, &CommitFailure::Disk("no segment is open".into()));
            return;
        };
        self.write_and_apply(writer, active, staged, copies, now);
    }

    /// Writes up to three batches, syncs once, and applies their entries to the index. The batches are compaction's
    /// copies of old entries (all in `copies.control`), control entries (outcomes, claims, specs), and new events.
    /// After a disk error the segment is closed, and the whole commit fails.
    fn write_and_apply(
        &self,
        writer: &mut WriterState,
        active: ActiveSegment,
        staged: &mut StagedCommit,
        mut copies: StagedCommit,
        now: Millis,
    ) {
        let durable_len = active.len;
        let mut write_offset = active.len;
        let mut result = Ok(());
        for batch in [&mut copies.control, &mut staged.control, &mut staged.events] {
            if batch.entries.is_empty() {
                continue;
            }
            batch.seal(self.crc_seed, (active.id, write_offset), durable_len, now);
            result = result.and_then(|()| self.write_batch(&active, write_offset, batch));
            write_offset += to_u64(batch.bytes.len());
        }
        #[cfg(feature = "testing")]
        if self.options.has_mutant(Mutant::AnswerBeforeSync) && result.is_ok() {
            self.apply_in_steps(staged, copies, now);
            drop(self.sync(&active));
            self.record_written(writer, active, write_offset);
            return;
        }
        let result = result.and_then(|()| self.sync(&active));
        match result {
            Ok(()) => {
                writer.churn_bytes += write_offset - durable_len;
                self.record_written(writer, active, write_offset);
                self.state().syncs += 1;
                #[cfg(feature = "testing")]
                if self.simulated.holds_back(staged, &mut copies) {
                    return;
                }
                self.apply_in_steps(staged, copies, now);
            }
            Err(error) => {
                let failure = to_failure(&error);
                warn!(%error, segment = active.id, "can't write the journal; its segment is closed");
                self.close_segment(writer, &active, durable_len, write_offset);
                writer.trim_progress = None;
                self.refuse_appends(&failure);
                // Before any caller gets the error, a new segment's header must cut off the failed write.
                if writer.active.is_none() {
                    self.try_new_segment(writer, now);
                }
                self.state().fail_commit(staged, &failure);
            }
        }
    }

    fn write_batch(&self, active: &ActiveSegment, at: u64, batch: &StagedBatch) -> io::Result<()> {
        if !batch.is_atomic {
            return (active.file).write_with_repeats(at, &batch.bytes, &batch.repeats);
        }
        // Recovery ends at a missing header, so it finds no entry before all are durable.
        let (header, entries) = batch.bytes.split_at(BATCH_HEADER_LEN);
        active.file.write_at(at + to_u64(header.len()), entries)?;
        self.sync(active)?;
        active.file.write_at(at, header)
    }

    fn sync(&self, active: &ActiveSegment) -> io::Result<()> {
        #[cfg(feature = "testing")]
        if self.options.has_mutant(Mutant::NoDataSync) {
            return Ok(());
        }
        match self.options.durability {
            Durability::Synced => active.file.sync(),
            Durability::Unsafe => Ok(()),
        }
    }

    fn record_written(&self, writer: &mut WriterState, active: ActiveSegment, len: u64) {
        self.set_segment_size(active.id, len);
        writer.active = Some(ActiveSegment { len, ..active });
    }

    /// Records the size of a segment on disk: `written_len`, or what was allocated for it if that is more.
    fn set_segment_size(&self, id: SegmentId, written_len: u64) {
        let segments = &mut self.state().index.segments;
        segments.entry(id).or_default().bytes = written_len.max(self.options.segment_bytes);
    }

    /// Closes a segment after a failure: it ends at its last durable byte, and is never written again.
    pub(super) fn close_segment(
        &self,
        writer: &mut WriterState,
        active: &ActiveSegment,
        durable_len: u64,
        written_len: u64,
    ) {
        #[cfg(feature = "testing")]
        if self.options.has_mutant(Mutant::ReuseAfterFailedSync) {
            writer.active = Some(ActiveSegment {
                len: written_len,
                ..active.clone()
            });
            return;
        }
        // Count the failed write too: it takes room on disk as long as the file exists.
        self.set_segment_size(active.id, written_len);
        writer.previous_end = Some(SegmentEnd {
            segment: active.id,
            len: durable_len,
        });
        writer.active = None;
    }

    /// Applies a durable commit to the index: compaction's `copies`, the control entries (outcomes, claims, specs), and
    /// then the events. The lock is released in between, so that appends don't wait long. Appends are answered last.
    pub(super) fn apply_in_steps(
        &self,
        staged: &mut StagedCommit,
        copies: StagedCommit,
        now: Millis,
    ) {
        const EVENTS_PER_LOCK: usize = 64;
        self.state().apply_copies(copies.control);
        let mut events = std::mem::take(&mut staged.events);
        self.state()
            .apply_control(self, std::mem::take(&mut staged.control), now);
        // Shrink a reused, oversized buffer: the cache's limit counts length, not capacity.
        events.bytes.shrink_to(2 * events.bytes.len());
        let mut entries = events.take_entries();
        loop {
            let remaining = entries.split_off(entries.len().min(EVENTS_PER_LOCK));
            let mut state = self.state();
            state.apply_events(&entries);
            if remaining.is_empty() {
                state.cache_events(events.into_cached());
                break;
            }
            drop(state);
            entries = remaining;
        }
        self.state().wake_subscribers();
        staged.events_result.complete(Ok(()));
        staged.control_result.complete(Ok(()));
    }
}

pub(super) fn to_failure(error: &io::Error) -> CommitFailure {
    if error.kind() == io::ErrorKind::StorageFull {
        CommitFailure::NoSpace
    } else {
        CommitFailure::Disk(error.to_string().into())
    }
}

/// Callers that wait for the outcome of an event, by its position. Each has a token, by which it is removed.
pub(super) type Waiters = HashMap<u64, Vec<(u64, oneshot::Sender<EventOutcome>)>>;

/// Ingestors of recent events, by position. For an older event, the queues of all Ingestors are searched.
#[derive(Debug, Default)]
pub(super) struct RecentEvents(VecDeque<(u64, u32)>);

impl RecentEvents {
    /// 65,536 entries take 16 bytes each. At 30,000 events a second they cover two seconds, and a sender that wants to
    /// know an event's outcome begins to wait sooner.
    const MAX: usize = 1 << 16;

    pub(super) fn push(&mut self, position: u64, ingestor: u32) {
        if self.0.len() == Self::MAX {
            self.0.pop_front();
        }
        self.0.push_back((position, ingestor));
    }

    /// Returns the id of the Ingestor of the event at the journal position `position`, if the event is recent.
    pub(super) fn ingestor_id_at(&self, position: u64) -> Option<u32> {
        let index = self
            .0
            .binary_search_by_key(&position, |(key, _)| *key)
            .ok()?;
        self.0.get(index).map(|(_, ingestor)| *ingestor)
    }
}
