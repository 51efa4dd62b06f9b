//! Rewrites the files of one Ingestor without erased events and their attempts.

use std::{cell::Cell, io};

use super::{DISORDER, IngestorFiles};
use crate::{
    erasure::{Erasure, without_attempts},
    names::FileName,
    store::{FilePlace, Folder},
};
use base::Millis;

impl IngestorFiles {
    /// Returns the first position of each file that may have something of an erasure, and whether it has events.
    pub(in crate::store) fn concerned_by(&self, erasure: &Erasure) -> Vec<(bool, u64)> {
        let may_have_event = |index: usize| {
            let latest = self.files.get(index + 1).map(|(next, _)| next.from);
            let latest = latest.map_or(Millis(i64::MAX), |it| it.plus(DISORDER));
            self.files.get(index).is_some_and(|(file, _)| {
                // The next file may begin with events that were held up, and are older than this one's.
                let own_end = self.known_ends.get(&file.position).unwrap_or(&file.to);
                erasure.has_event_within(file.from.minus(DISORDER), latest.max(*own_end))
            })
        };
        let (mut found, mut is_late_enough) = (Vec::new(), false);
        for (index, (file, _)) in self.files.iter().enumerate() {
            // After a crash, the end of a file repeats the beginning of the next.
            if may_have_event(index) || may_have_event(index + 1) {
                found.push((true, file.position.0));
                is_late_enough = true;
            }
            if is_late_enough && self.companions.exists(*file) {
                found.push((false, file.position.0));
            }
        }
        found
    }

    /// Does nothing if the file is gone.
    pub(in crate::store) fn erase_in(
        &mut self,
        folder: &Folder,
        place: &FilePlace,
        erasure: &Erasure,
    ) -> io::Result<u64> {
        let last_position = self.files.back().map(|(file, _)| file.position);
        let mut files = self.files.iter_mut();
        let Some((extent, len)) = files.find(|(it, _)| it.position.0 == place.position) else {
            return Ok(0);
        };
        let (old_len, new_len) = if place.has_events {
            let name = FileName::Events(self.uid.clone(), *extent);
            let end = Cell::new(extent.from);
            let is_erased = |at: Millis, id: &str| {
                end.set(end.get().max(at));
                erasure.has_event(at, id)
            };
            let new_len = folder.rewrite(&name, |file| folder.codec.erase(file, is_erased))?;
            // A name's span can be days too long, so each request of a wide erasure would read the file again.
            if Some(extent.position) != last_position {
                self.known_ends.insert(extent.position, end.get());
            }
            (std::mem::replace(len, new_len), new_len)
        } else {
            let name = FileName::Attempts(self.uid.clone(), *extent);
            let erase = |lines: &[u8]| without_attempts(lines, &place.ingestor, &[erasure]);
            let new_len = folder.rewrite(&name, erase)?;
            (self.companions.replace_len(*extent, new_len), new_len)
        };
        self.bytes -= old_len;
        self.bytes += new_len;
        // Also if nothing has changed now: an earlier run may have failed here.
        folder.disk.sync_dir()?;
        Ok(if new_len == old_len { 0 } else { new_len })
    }
}
