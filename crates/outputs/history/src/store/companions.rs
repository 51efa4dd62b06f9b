//! Writes and deletes the files of attempts of one Ingestor. Each is the companion of a file of events.

use std::{collections::BTreeMap, io};

use super::Folder;
use crate::names::{Extent, FileName};
use base::{IngestorUid, Position};
use delivery::attempts::AttemptLine;

/// Size from which a companion takes only final attempts, so that a long outage doesn't push events out.
const FULL_BYTES: u64 = 16 * 1_024 * 1_024;

/// The companions that exist, by the first position of their file of events.
#[derive(Debug, Default)]
pub(super) struct Companions(BTreeMap<Position, Companion>);

#[derive(Clone, Copy, Debug)]
struct Companion {
    len: u64,
    /// True if another run has written the last line. Writes aren't synced, so a crash may have cut it.
    may_be_torn: bool,
}

impl Companions {
    pub(super) fn add_listed(&mut self, extent: Extent, len: u64) {
        let companion = Companion {
            len,
            may_be_torn: len > 0,
        };
        self.0.insert(extent.position, companion);
    }

    pub(super) fn exists(&self, extent: Extent) -> bool {
        self.0.contains_key(&extent.position)
    }

    pub(super) fn len_of(&self, extent: Extent) -> Option<u64> {
        Some(self.0.get(&extent.position)?.len)
    }

    /// Notes the size of a rewritten companion, and returns that before.
    pub(super) fn replace_len(&mut self, extent: Extent, len: u64) -> u64 {
        let companion = self.0.get_mut(&extent.position);
        companion.map_or(len, |it| std::mem::replace(&mut it.len, len))
    }

    /// Appends whole lines, and returns the number of bytes that the file has grown by.
    pub(super) fn append(
        &mut self,
        folder: &Folder,
        (uid, extent): (&IngestorUid, Extent),
        lines: &[&[u8]],
    ) -> io::Result<u64> {
        let name = FileName::Attempts(uid.clone(), extent).to_string();
        let file = match folder.disk.open(&name) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                folder.disk.create(&name, 0)?
            }
            opened => opened?,
        };
        let empty = Companion {
            len: 0,
            may_be_torn: false,
        };
        let companion = self.0.entry(extent.position).or_insert(empty);
        let mut text = Vec::from_iter(companion.may_be_torn.then_some(b'\n'));
        for line in lines {
            let is_final = || AttemptLine::parse(line).is_some_and(|it| it.is_final());
            if companion.len <= FULL_BYTES || is_final() {
                text.extend_from_slice(line);
            }
        }
        file.write_at(companion.len, &text)?;
        companion.len += text.len() as u64;
        companion.may_be_torn = false;
        Ok(text.len() as u64)
    }

    /// Deletes the companion of a file, if it has one. Returns its size.
    pub(super) fn remove(
        &mut self,
        folder: &Folder,
        uid: &IngestorUid,
        extent: Extent,
    ) -> io::Result<u64> {
        if self.exists(extent) {
            folder.remove(&FileName::Attempts(uid.clone(), extent))?;
        }
        Ok(self.0.remove(&extent.position).map_or(0, |it| it.len))
    }
}
