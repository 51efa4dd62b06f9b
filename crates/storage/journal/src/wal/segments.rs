//! Creates and removes segments (journal files), and empties a new one that could not be begun.

use std::{io, sync::Arc};

use tracing::warn;

use super::{
    disk::DiskFile,
    engine::{ActiveSegment, Engine, WriterState},
    entry::{self, IngestorSnapshot},
    format::{self, BatchHeader, EntryKind, SegmentEnd, SegmentHeader, SegmentId},
    index::{Segment, to_u64},
};
use base::Millis;

#[cfg(feature = "testing")]
use super::options::Mutant;

/// Number of sizes that are tried for a segment on a full disk, each half of the previous. The last is 64 KiB by default.
const SMALL_SEGMENT_SIZES: u32 = 10;

impl Engine {
    /// Opens a segment in the room that the closed one hasn't used, after a start on a full disk. It takes no events, but
    /// claims and outcomes: without them no core could process an event, and no room would ever be freed.
    pub(super) fn open_small_segment(&self, writer: &mut WriterState, now: Millis) {
        let Some(end) = writer.previous_end else {
            return;
        };
        let file = self.state().files.get(&end.segment).cloned();
        // Nothing behind the end is ever read, so it doesn't matter whether the cut survives a power cut.
        if file.is_none_or(|file| file.truncate(end.len).is_err()) {
            return;
        }
        for halvings in 1..=SMALL_SEGMENT_SIZES {
            let capacity = self.options.segment_bytes >> halvings;
            match self.open_segment(writer, now, capacity) {
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {}
                Ok(()) | Err(_) => return,
            }
        }
    }

    /// Opens a new segment of the full size.
    pub(super) fn rotate_segment(&self, writer: &mut WriterState, now: Millis) -> io::Result<()> {
        self.open_segment(writer, now, self.options.segment_bytes)
    }

    /// Opens a new segment. Its header says where the previous segment ends, and its first batch is a snapshot of
    /// every Ingestor's counters and of who holds which bucket.
    fn open_segment(&self, writer: &mut WriterState, now: Millis, capacity: u64) -> io::Result<()> {
        let id = writer.next_segment;
        writer.next_segment = id.saturating_add(1);
        let previous = writer
            .active
            .as_ref()
            .map_or(writer.previous_end, |active| {
                Some(SegmentEnd {
                    segment: active.id,
                    len: active.len,
                })
            });
        let (snapshot, entry_count, next_position) = self.encode_snapshot();
        let header = SegmentHeader {
            format: format::COMPRESSED_FORMAT,
            log: self.log_id,
            salt: self.salt,
            id,
            previous,
            next_position,
        };
        let mut bytes = header.encode().to_vec();
        if entry_count > 0 {
            let batch = BatchHeader {
                len: u32::try_from(snapshot.len()).unwrap_or(u32::MAX),
                count: entry_count,
                is_snapshot: true,
                durable_len: to_u64(bytes.len()),
                written_at: now.0,
            };
            bytes.extend_from_slice(&batch.encode(self.crc_seed, id));
            bytes.extend_from_slice(&snapshot);
        }
        let name = format::file_name(id);
        let file = self.disk.create(&name, capacity.max(to_u64(bytes.len())))?;
        if let Err(error) = self.write_header(file.as_ref(), &bytes) {
            self.discard_failed_segment(writer, &name, file.as_ref(), previous);
            return Err(error);
        }
        // The directory was synced for the new file, which made all earlier removals durable too.
        writer.removal_unsynced = false;
        let len = to_u64(bytes.len());
        {
            let mut state = self.state();
            state.files.insert(id, Arc::clone(&file));
            state.snapshot_bytes = to_u64(snapshot.len());
            let segment = Segment {
                bytes: len.max(self.options.segment_bytes),
                live_entries: 0,
                begun_at: now,
            };
            state.index.segments.insert(id, segment);
        }
        self.measure_volume();
        writer.previous_end = None;
        writer.active = Some(ActiveSegment {
            id,
            file,
            len,
            capacity,
        });
        Ok(())
    }

    /// Writes the beginning of a new segment, and makes it and the file's name durable.
    fn write_header(&self, file: &dyn DiskFile, bytes: &[u8]) -> io::Result<()> {
        file.write_at(0, bytes)?;
        #[cfg(feature = "testing")]
        if !self.options.has_mutant(Mutant::NoDataSync) {
            file.sync()?;
        }
        #[cfg(not(feature = "testing"))]
        file.sync()?;
        #[cfg(feature = "testing")]
        if self.options.has_mutant(Mutant::NoDirectorySync) {
            return Ok(());
        }
        self.disk.sync_dir()
    }

    /// Empties and removes a new segment whose creation has failed. Its header records where the previous segment ends.
    /// If that header survived a power cut, recovery would ignore all later writes to the previous segment. So the
    /// previous segment is closed for good if the new file can't be emptied durably.
    fn discard_failed_segment(
        &self,
        writer: &mut WriterState,
        name: &str,
        file: &dyn DiskFile,
        previous: Option<SegmentEnd>,
    ) {
        #[cfg(feature = "testing")]
        let is_emptied = self.options.has_mutant(Mutant::KeepHeaderAfterFailedSync)
            || file.truncate(0).and_then(|()| file.sync()).is_ok();
        #[cfg(not(feature = "testing"))]
        let is_emptied = file.truncate(0).and_then(|()| file.sync()).is_ok();
        if !is_emptied && let (Some(active), Some(end)) = (writer.active.clone(), previous) {
            warn!(
                segment = active.id,
                "a segment could be neither begun nor taken back; the one before it is closed for good"
            );
            self.close_segment(writer, &active, end.len, end.len);
            // The entries that trimming has read are not written in this round, so it must start over.
            writer.trim_progress = None;
        }
        if let Err(error) = self.disk.remove(name) {
            // The file is empty; the next start removes it.
            warn!(%error, %name, "removing a segment that could not be begun failed");
        }
    }

    /// Encodes the event counts of every Ingestor, and which core holds each bucket, for the beginning of a new
    /// segment. Returns the encoded entries, their number, and the position of the next event.
    fn encode_snapshot(&self) -> (Vec<u8>, u32, u64) {
        let state = self.state();
        let index = &state.index;
        let (mut out, mut entry_count, mut payload) = (Vec::new(), 0, Vec::new());
        let mut push = |kind, payload: &mut Vec<u8>| {
            let crc = crc32c::crc32c(payload);
            format::push_entry(&mut out, self.crc_seed, kind, 0, payload, crc);
            payload.clear();
            entry_count += 1;
        };
        for ingestor in index.ingestors.iter().filter(|known| !known.is_obsolete()) {
            let current_spec = ingestor
                .current_spec
                .and_then(|spec_id| index.spec_by_id(spec_id));
            let snapshot = IngestorSnapshot {
                ingestor: &ingestor.uid.0,
                tally: ingestor.tally,
                current_spec: current_spec.map(|spec| spec.digest),
                is_deleted: ingestor.is_deleted,
            };
            entry::put_snapshot(&mut payload, &snapshot);
            push(EntryKind::Snapshot, &mut payload);
        }
        for ((epoch, holder), buckets) in index.buckets_by_holder() {
            entry::put_claim(&mut payload, &holder, epoch, &buckets);
            push(EntryKind::Claim, &mut payload);
        }
        (out, entry_count, state.next_position)
    }

    /// Removes a segment or id file of which no entry is needed. Returns false if that failed and must be retried.
    ///
    /// A segment is removed only once the previous removal is durable. So a power cut always leaves an unbroken run of
    /// segments, and a gap means that a segment was lost, not trimmed.
    pub(super) fn remove_segment(
        &self,
        writer: &mut WriterState,
        id: SegmentId,
        now: Millis,
    ) -> bool {
        let name = format::file_name(id);
        let ordered = if self.disk.properties().keeps_order {
            Ok(())
        } else {
            self.sync_removals(writer)
        };
        let removed = ordered.and_then(|()| match self.disk.remove(&name) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        });
        if let Err(error) = removed {
            warn!(%error, %name, "removing a trimmed segment failed; it is tried again");
            writer.trim_failed_at = Some(now);
            return false;
        }
        writer.removal_unsynced = true;
        let mut state = self.state();
        state.files.remove(&id);
        state.index.segments.remove(&id);
        state.index.id_files.remove(id);
        state.cache.drop_segment(id);
        drop(state);
        self.measure_volume();
        true
    }

    /// Syncs the directory if the last removal of a segment isn't durable yet.
    pub(super) fn sync_removals(&self, writer: &mut WriterState) -> io::Result<()> {
        #[cfg(feature = "testing")]
        if self.options.has_mutant(Mutant::UnorderedRemovals) {
            return Ok(());
        }
        if writer.removal_unsynced {
            self.disk.sync_dir()?;
            writer.removal_unsynced = false;
        }
        Ok(())
    }
}
