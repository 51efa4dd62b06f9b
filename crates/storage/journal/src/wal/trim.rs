//! Frees disk space (compaction): copies the oldest segment's live entries to the journal's end, and removes the file.
//!
//! The oldest segment goes first, so that the journal is always one unbroken run of segments. An outcome is then never
//! older than its event, and the run alone tells what is live. Copies are written before the entries that were staged
//! in the same round, while everything durable is applied. So no outcome of an event precedes its copy.

mod copies;

use std::{io, sync::Arc};

use tracing::{debug, warn};

pub(super) use self::copies::Copies;
use super::{
    commit_result::CommitFailure,
    compaction::COMPACTION_BUDGET,
    engine::{Engine, WriterState},
    entry,
    format::{EntryKind, SegmentId},
    purge::PurgeRequest,
    scan::{ScanItem, Scanner},
    stage::{Effect, MovedEntry, StagedCommit, State},
};
use base::{IngestorUid, Millis};

/// The segment that is being freed, and how far it was read.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrimProgress {
    segment: SegmentId,
    scan_position: Option<(u64, u64)>,
    /// True if the whole segment was read and its entries that are still needed were written again.
    is_fully_read: bool,
    /// True if an earlier scan has left live entries behind.
    is_second_scan: bool,
}

/// Minimum number of bytes of old segments that one attempt reads, so that space is freed even if little is written.
const MIN_TRIM_BUDGET: u64 = 256 * 1024;

impl Engine {
    /// Returns how many bytes of old segments trimming (compaction) should read in this round. `None`: the disk holds
    /// little dead data, or trimming can't run now.
    ///
    /// The goal is disk ≤ 2 × live + 2 segments: one of the two is being written, and the other may just have been
    /// closed. Trimming begins at 1.5 × live. The budget is a multiple of the bytes that were appended or freed since
    /// the last round, and the multiple grows with the amount of dead data.
    fn trim_budget(&self, writer: &WriterState) -> Option<u64> {
        let active = writer
            .active
            .as_ref()
            .filter(|_| writer.trim_failed_at.is_none())?;
        let state = self.state();
        if state.is_compacting() {
            return Some(COMPACTION_BUDGET);
        }
        let id_file_bytes = state.index.id_files.bytes;
        let live_bytes = state
            .live_bytes()
            .saturating_sub(state.index.id_files.live_bytes);
        let active_bytes = state.index.segment(active.id).bytes;
        let closed_bytes = state.disk_bytes() - id_file_bytes - active_bytes;
        drop(state);
        // In a nearly full journal, the size limit lowers the goal of 2 × live.
        let options = &self.options;
        let usable = options
            .total_bytes
            .saturating_sub(2 * options.segment_bytes + id_file_bytes);
        let goal = (2 * live_bytes).min(usable).max(live_bytes);
        let threshold = live_bytes + (goal - live_bytes) / 2;
        if closed_bytes <= threshold {
            return None;
        }
        let urgency = (closed_bytes - threshold).saturating_mul(16) / (goal - threshold).max(1);
        let segment_room = (self.options.segment_bytes / 4 * 3)
            .saturating_sub(active.len)
            .max(self.options.segment_bytes / 64);
        // Bytes to read per appended byte, so that the excess is gone before this segment is three quarters full.
        let catch_up_factor = closed_bytes.saturating_sub(goal).saturating_mul(4) / segment_room;
        let factor = urgency.clamp(1, 16).max(catch_up_factor).min(1024);
        Some(
            writer
                .churn_bytes
                .saturating_mul(factor)
                .max(MIN_TRIM_BUDGET),
        )
    }

    pub(super) fn wants_trim(&self, writer: &WriterState) -> bool {
        self.trim_budget(writer).is_some()
    }

    /// Does one round of compaction: removes old segments that are no longer needed, and continues to scan the oldest
    /// one. Returns copies of its live entries, all in the batch `control`. The caller must write them before any new
    /// entries.
    pub(super) fn trim(
        &self,
        writer: &mut WriterState,
        purge: Option<&PurgeRequest>,
        now: Millis,
    ) -> StagedCommit {
        let live = self.state().index.live_bytes;
        writer.churn_bytes += writer.last_live_bytes.saturating_sub(live);
        writer.last_live_bytes = live;
        if writer.trim_failed_at.is_none() {
            self.remove_trimmed_segment(writer, now);
            self.remove_dead_segments(writer, now);
            self.remove_dead_id_files(writer, now);
        }
        let budget_bytes = self
            .trim_budget(writer)
            .or_else(|| self.budget_when_disk_full(writer))
            .max(purge.and_then(|it| self.purge_budget(writer, it)));
        (writer.churn_bytes, writer.last_trim_bytes) = (0, 0);
        let mut copies = Copies::new(self.may_file_ids(writer, now));
        if let Some(budget_bytes) = budget_bytes {
            self.scan_oldest_segment(writer, budget_bytes, &mut copies, now);
        }
        if copies.is_empty() && writer.active.is_some() && writer.trim_failed_at.is_none() {
            self.retire_id_file(writer, purge, &mut copies, now);
        }
        if !copies.for_id_file.entries.is_empty() {
            self.file_ids(writer, copies.for_id_file, now);
        }
        StagedCommit::of_copies(copies.for_segment)
    }

    fn scan_oldest_segment(
        &self,
        writer: &mut WriterState,
        mut budget_bytes: u64,
        copies: &mut Copies,
        now: Millis,
    ) {
        while budget_bytes > 0 && !copies.is_full() {
            let Some((id, _)) = self.oldest_closed_segment(writer) else {
                break;
            };
            let progress = writer
                .trim_progress
                .filter(|progress| progress.segment == id)
                .unwrap_or(TrimProgress {
                    segment: id,
                    scan_position: None,
                    is_fully_read: false,
                    is_second_scan: false,
                });
            if progress.is_fully_read {
                // The last entries of this segment are written in this round, so it is removed in the next one.
                break;
            }
            let entry_bytes = &mut writer.last_trim_bytes;
            match self.copy_live_entries(progress, copies, budget_bytes, entry_bytes) {
                Ok((next, bytes_read)) => {
                    writer.trim_progress = Some(next);
                    writer.last_trim_bytes = writer.last_trim_bytes.max(1);
                    budget_bytes = budget_bytes.saturating_sub(bytes_read.max(1));
                }
                Err(error) => {
                    // The segment stays. The next attempt skips the copied entries, because their locations differ.
                    warn!(%error, segment = id, "reading a segment to trim it failed");
                    writer.trim_progress = None;
                    writer.trim_failed_at = Some(now);
                    break;
                }
            }
        }
    }

    /// Removes the oldest segments as long as no entry in them is needed, even if there is enough disk space.
    fn remove_dead_segments(&self, writer: &mut WriterState, now: Millis) {
        while let Some((id, true)) = self.oldest_closed_segment(writer)
            && self.remove_segment(writer, id, now)
        {
            writer.trim_progress = writer.trim_progress.filter(|trim| trim.segment != id);
        }
    }

    /// Returns how many bytes compaction may scan when the disk is full: one segment. `None`: the disk isn't full, no
    /// segment is open into which live entries could be copied, or compaction (trimming) has just failed.
    fn budget_when_disk_full(&self, writer: &WriterState) -> Option<u64> {
        writer
            .active
            .as_ref()
            .filter(|_| writer.trim_failed_at.is_none())?;
        let write_failure = self.state().write_failure.clone();
        (write_failure == Some(CommitFailure::NoSpace)).then_some(self.options.segment_bytes)
    }

    /// Returns the oldest segment, and whether it has no live entries. `None`: it is also the newest segment.
    fn oldest_closed_segment(&self, writer: &WriterState) -> Option<(SegmentId, bool)> {
        let state = self.state();
        let (id, segment) = state.index.segments.first_key_value()?;
        (*id != writer.newest_segment()?).then_some((*id, segment.live_entries == 0))
    }

    /// Removes the old segment that compaction (trimming) has scanned to its end, whose live entries are now durable
    /// elsewhere. Entries that the index still has there were unreadable twice: specs are rewritten first, others dropped.
    fn remove_trimmed_segment(&self, writer: &mut WriterState, now: Millis) {
        let Some(progress) = writer
            .trim_progress
            .filter(|progress| progress.is_fully_read)
        else {
            return;
        };
        let mut state = self.state();
        let lost = match state.index.segment(progress.segment).live_entries {
            0 => 0,
            // One bad read must not lose a waiting event.
            _ if !progress.is_second_scan => {
                writer.trim_progress = Some(TrimProgress {
                    scan_position: None,
                    is_fully_read: false,
                    is_second_scan: true,
                    ..progress
                });
                return;
            }
            _ => state.index.drop_lost_entries(progress.segment),
        };
        drop(state);
        if lost > 0 {
            warn!(
                segment = progress.segment,
                entries = lost,
                "entries of the journal could not be read any more"
            );
        }
        if self.rewrite_damaged_specs(progress.segment) {
            return;
        }
        if self.remove_segment(writer, progress.segment, now) {
            writer.trim_progress = None;
        }
    }

    /// Stages new entries, from the texts in memory, for the decision specs that are still in `segment`. Compaction has
    /// copied all readable entries, so these are damaged. Returns true if there are any: the segment must then stay.
    fn rewrite_damaged_specs(&self, segment: SegmentId) -> bool {
        let State { index, staged, .. } = &mut *self.state();
        let mut has_lost_specs = false;
        let specs = index.specs.iter().flatten();
        for spec in specs.filter(|spec| spec.location.segment == segment) {
            let ingestor = index.ingestor(spec.ingestor);
            let uid = ingestor.map_or_else(|| IngestorUid("".into()), |known| known.uid.clone());
            let mut payload = Vec::new();
            entry::put_spec(&mut payload, &uid, &spec.text);
            // Position 0 keeps the new entry from replacing the Ingestor's current spec.
            let (from, digest) = (spec.location, spec.digest);
            let kind = MovedEntry::Spec { digest };
            let effect = Effect::Moved { from, kind };
            staged
                .control
                .push(self, EntryKind::Spec, 0, &payload, effect);
            has_lost_specs = true;
        }
        has_lost_specs
    }

    /// Scans about `budget_bytes` more of an old segment, and adds copies of its live (still needed) entries to `out`.
    /// Returns how far compaction has come in this segment, and the number of bytes read. `entry_bytes` grows by
    /// those of entries, and so not by the unused end of a segment.
    fn copy_live_entries(
        &self,
        trim: TrimProgress,
        out: &mut Copies,
        budget_bytes: u64,
        entry_bytes: &mut u64,
    ) -> io::Result<(TrimProgress, u64)> {
        let state = self.state();
        let file = state.files.get(&trim.segment).map(Arc::clone);
        let end = state.index.segment(trim.segment).bytes;
        drop(state);
        let done = TrimProgress {
            is_fully_read: true,
            ..trim
        };
        let Some(file) = file else {
            return Ok((done, 0));
        };
        // The segment is closed, so its end is also the offset up to which it is durable.
        let mut scanner = Scanner::new(file.as_ref(), self.crc_seed, trim.segment, end, end);
        if let Some(scan_position) = trim.scan_position {
            scanner = scanner.resume(scan_position);
        }
        let start_offset = scanner.progress().0;
        loop {
            match scanner.next()? {
                Some(ScanItem::Entry {
                    header,
                    location,
                    payload,
                }) => {
                    *entry_bytes += u64::from(location.len);
                    out.add_if_live(self, &header, location, payload);
                }
                Some(ScanItem::Batch(_) | ScanItem::Damage) => {}
                Some(ScanItem::TornWrite { .. }) | None => {
                    debug!(segment = trim.segment, "read a segment that is trimmed");
                    return Ok((done, scanner.progress().0.saturating_sub(start_offset)));
                }
            }
            let scan_position = scanner.progress();
            let bytes_read = scan_position.0.saturating_sub(start_offset);
            if bytes_read >= budget_bytes || out.is_full() {
                let scan_position = Some(scan_position);
                return Ok((
                    TrimProgress {
                        scan_position,
                        ..trim
                    },
                    bytes_read,
                ));
            }
        }
    }
}
