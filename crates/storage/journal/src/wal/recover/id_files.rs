//! Reads the id files at start. The segments come first, and decide which of their ids can be true.

use std::{collections::BTreeSet, io, time::Duration};

use tracing::warn;

use super::{LogReader, RecoverError, disk_error, entries::new_key};
use crate::wal::{
    disk::Disk,
    entry,
    format::{self, EntryHeader, EntryKind, EntryLocation, SegmentId},
    scan::{ScanItem, Scanner},
};
use base::{IngestorUid, planted};

/// Returns the numbers of the id files among these names, oldest first.
pub(super) fn numbers(names: &[String]) -> BTreeSet<SegmentId> {
    names
        .iter()
        .filter_map(|it| format::parse_id_file_name(it))
        .collect()
}

impl LogReader {
    /// Of two copies of an id, the older counts. So a copy that may be unsynced never replaces its source.
    pub(super) fn read_id_files(
        &mut self,
        disk: &dyn Disk,
        names: &[String],
    ) -> Result<(), RecoverError> {
        for id in numbers(names) {
            let attempt = format!("reading {}", format::file_name(id));
            self.read_id_file(disk, id).map_err(disk_error(attempt))?;
        }
        Ok(())
    }

    /// The checksums are seeded with the log's salt, so the file of another log has no readable entry.
    fn read_id_file(&mut self, disk: &dyn Disk, id: SegmentId) -> io::Result<()> {
        let name = format::file_name(id);
        let file = disk.open(&name)?;
        let len = file.len()?;
        self.index.id_files.grow(id, len);
        let mut scanner = Scanner::new(file.as_ref(), self.crc_seed, id, len, len);
        let mut is_damaged = false;
        while let Some(item) = scanner.next()? {
            match item {
                ScanItem::Batch(_) => {}
                ScanItem::Entry {
                    header,
                    location,
                    payload,
                } => {
                    if self.remember(&header, location, payload).is_none() {
                        self.index.note_dead_id(id);
                    }
                }
                ScanItem::Damage | ScanItem::TornWrite { .. } => is_damaged = true,
            }
        }
        if is_damaged {
            warn!(
                file = name,
                "an id file is damaged, so repeats of some events may pass"
            );
            self.index.note_dead_id(id);
        }
        Ok(())
    }

    /// `None`: the entry is left out.
    fn remember(
        &mut self,
        header: &EntryHeader,
        location: EntryLocation,
        payload: &[u8],
    ) -> Option<()> {
        let key = entry::read_key(payload).filter(|_| header.kind == EntryKind::Key)?;
        let position = header.position;
        let ingestor = self.index.ingestor_id(&IngestorUid(key.ingestor.into()))?;
        let fits_segments = position < self.next_position
            && !self.index.ingestor(ingestor)?.is_deleted
            && self.index.keys.by_position(position).is_none();
        let is_trusted = fits_segments || planted!(StaleIdFileIsTrusted);
        // The index would keep its memory.
        let has_expired = key.accepted_at.plus(Duration::from_millis(key.window_ms)) <= self.now;
        if !is_trusted || has_expired || planted!(OpensWithoutIdFiles) {
            return None;
        }
        self.index
            .add_key(&new_key(&key, position, ingestor, location));
        // A later event may have the same id.
        self.index.keys.by_position(position).map(drop)
    }
}
