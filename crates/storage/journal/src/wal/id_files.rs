//! Moves the ids of finished events into append-only files beside the segments, so that no trimming copies them again.
//!
//! A file has the framing of a segment, and only `Key` entries. It goes when none is live. Retiring a file hastens
//! that: its live ids move on to the newest one. Damage can only forget ids (docs/dev/store.md#id-files).

use std::{io, sync::Arc, time::Duration};

use tracing::warn;

use super::{
    Wal,
    disk::DiskFile,
    engine::{Engine, WriterState},
    format::{self, EntryLocation, FIRST_ID_FILE, SegmentHeader, SegmentId},
    index::{Index, to_u64},
    purge::PurgeRequest,
    read::{EntrySource, ReadResult, read_all, read_entries, run_blocking},
    scan::{ScanItem, Scanner},
    stage::StagedBatch,
    trim::Copies,
};
use base::{Millis, planted};

/// A file ends at this part of a segment: by default at 4 MiB, a block of the store.
const FILES_PER_SEGMENT: u64 = 16;

/// A file also ends when an append would make the next checkpoint upload so many of its bytes again.
const MAX_REWRITTEN_BYTES: u64 = 512 << 10;

/// Time after a failed write for which ids are copied into segments, whose room is allocated.
const REST_AFTER_FAILURE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct IdFileWriter {
    open: Option<OpenIdFile>,
    next_id: SegmentId,
    failed_at: Option<Millis>,
}

#[derive(Debug)]
struct OpenIdFile {
    id: SegmentId,
    file: Arc<dyn DiskFile>,
    len: u64,
}

impl IdFileWriter {
    pub(super) fn new(index: &Index) -> Self {
        let newest = index.id_files.iter().next_back();
        Self {
            open: None,
            next_id: newest.map_or(FIRST_ID_FILE, |(id, _)| id.saturating_add(1)),
            failed_at: None,
        }
    }

    fn close(&mut self, id: SegmentId) {
        self.open.take_if(|it| it.id == id);
    }
}

impl Wal {
    /// Returns the part of [`Wal::live_bytes`] that is in id files, and that no compaction copies.
    #[must_use]
    pub fn live_bytes_in_id_files(&self) -> u64 {
        self.engine.state().index.id_files.live_bytes
    }
}

impl Engine {
    pub(super) fn may_file_ids(&self, writer: &WriterState, now: Millis) -> bool {
        let has_rested = |failed_at| now.since(failed_at) >= REST_AFTER_FAILURE;
        self.disk.properties().allows_id_files
            && writer.id_files.failed_at.is_none_or(has_rested)
            && !planted!(IdsAreCopiedAgain)
    }

    /// Writes copies of ids, and points the index to them. From then on their source may be removed.
    pub(super) fn file_ids(&self, writer: &mut WriterState, mut ids: StagedBatch, now: Millis) {
        let Err(error) = self.append_ids(&mut writer.id_files, &mut ids, now) else {
            return self.state().apply_copies(ids);
        };
        warn!(%error, "can't write an id file of the journal; its ids stay in segments");
        if !planted!(FailedIdWriteCountsAsScan) {
            writer.id_files.failed_at = Some(now);
            writer.trim_progress = None;
        }
    }

    fn append_ids(
        &self,
        writer: &mut IdFileWriter,
        ids: &mut StagedBatch,
        now: Millis,
    ) -> io::Result<()> {
        let has_room = |open: &OpenIdFile| {
            open.len < self.options.segment_bytes / FILES_PER_SEGMENT
                && open.file.bytes_rewritten_by_append() < MAX_REWRITTEN_BYTES
        };
        let mut open = match writer.open.take().filter(has_room) {
            Some(open) => open,
            None => self.create_id_file(writer)?,
        };
        ids.seal(self.crc_seed, (open.id, open.len), open.len, now);
        self.append_to_id_file(&mut open, &ids.bytes)
            .and_then(|()| self.order_before_removals(open.file.as_ref()))
            .inspect_err(|_| self.state().index.note_dead_id(open.id))?;
        writer.open = Some(open);
        Ok(())
    }

    fn create_id_file(&self, writer: &mut IdFileWriter) -> io::Result<OpenIdFile> {
        let id = writer.next_id;
        writer.next_id = id.saturating_add(1);
        let header = SegmentHeader {
            format: format::PLAIN_FORMAT,
            log: self.log_id,
            salt: self.salt,
            id,
            previous: None,
            next_position: 0,
        };
        let file = self.disk.create(&format::file_name(id), 0)?;
        let mut open = OpenIdFile { id, file, len: 0 };
        self.append_to_id_file(&mut open, &header.encode())?;
        Ok(open)
    }

    fn append_to_id_file(&self, open: &mut OpenIdFile, bytes: &[u8]) -> io::Result<()> {
        // A failed write takes room too.
        self.state()
            .index
            .id_files
            .grow(open.id, to_u64(bytes.len()));
        open.file.write_at(open.len, bytes)?;
        open.len += to_u64(bytes.len());
        Ok(())
    }

    /// In a store, a sync would be a commit for which all senders wait.
    fn order_before_removals(&self, file: &dyn DiskFile) -> io::Result<()> {
        if self.disk.properties().keeps_order || planted!(IdsAreUnsynced) {
            return Ok(());
        }
        file.sync()?;
        self.disk.sync_dir()
    }

    /// Adds live ids of the file that is retired next to `copies`, which must be empty.
    pub(super) fn retire_id_file(
        &self,
        writer: &mut WriterState,
        purge: Option<&PurgeRequest>,
        copies: &mut Copies,
        now: Millis,
    ) {
        let slack = 2 * self.options.segment_bytes / FILES_PER_SEGMENT;
        let overdue = purge.and_then(|it| self.overdue_id_file(it));
        let Some(id) = overdue.or_else(|| self.state().index.id_files.next_to_retire(slack)) else {
            return;
        };
        writer.id_files.close(id);
        match self.copy_live_ids(id, copies) {
            Ok(bytes_read) => writer.last_trim_bytes += bytes_read,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                warn!(%error, file = format::file_name(id), "reading an id file to retire it failed");
                writer.trim_failed_at = Some(now);
                return;
            }
        }
        if planted!(IdFileGoesBeforeCopies) {
            self.disk.remove(&format::file_name(id)).ok();
        }
        if copies.is_empty() {
            let lost = self.state().index.drop_lost_entries(id);
            if lost > 0 {
                warn!(
                    file = format::file_name(id),
                    ids = lost,
                    "an id file is damaged, so repeats of some events pass"
                );
            }
        }
    }

    /// Returns the number of bytes read. A file is small, so each round begins at its start.
    fn copy_live_ids(&self, id: SegmentId, copies: &mut Copies) -> io::Result<u64> {
        let file = self.disk.open(&format::file_name(id))?;
        let len = file.len()?;
        let mut scanner = Scanner::new(file.as_ref(), self.crc_seed, id, len, len);
        while !copies.is_full()
            && let Some(item) = scanner.next()?
        {
            if let ScanItem::Entry {
                header,
                location,
                payload,
            } = item
            {
                copies.add_if_live(self, &header, location, payload);
            }
        }
        Ok(scanner.progress().0)
    }

    pub(super) fn remove_dead_id_files(&self, writer: &mut WriterState, now: Millis) {
        let dead = self.state().index.id_files.without_live_ids();
        for id in dead {
            writer.id_files.close(id);
            if !self.remove_segment(writer, id, now) {
                return;
            }
        }
    }

    /// Reads the entry of an id. Id files are opened on demand, since a journal can have hundreds.
    pub(super) async fn read_key_entry(&self, location: EntryLocation) -> Option<ReadResult> {
        let seed = self.crc_seed;
        if !format::is_id_file(location.segment) {
            let source = self.state().entry_source(location);
            return read_entries(vec![source], seed).await.pop();
        }
        let disk = Arc::clone(&self.disk);
        let read = move || match disk.open(&format::file_name(location.segment)) {
            Ok(file) => read_all(&[EntrySource::File(file, location)], seed).pop(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Some(ReadResult::Damaged),
            Err(error) => Some(ReadResult::Failed(error)),
        };
        run_blocking(read).await?
    }
}
