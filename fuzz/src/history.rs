//! Opens, searches, summarizes, erases and expires a history. The input has its files, as `framing` describes.

use std::sync::Arc;

use ::history::testing::Reader;
use base::{
    LogId, Millis,
    testing::{clock::ManualClock, disk::SimDisk},
};

use crate::framing;

pub const SALT: u64 = 1;

/// The time of the released archives, so that their events haven't expired.
pub const NOW: Millis = Millis(1_799_403_300_000);

pub fn open(input: &[u8]) -> (SimDisk, Reader) {
    let (disk, log) = (SimDisk::new(0), LogId(1));
    let format = (format!("format-1-{log}-{SALT:016x}"), Vec::new());
    framing::write_all(&disk, &[format]);
    framing::write_all(&disk, &framing::files_of(input, SALT));
    let clock = Arc::new(ManualClock::at(NOW));
    (disk.clone(), Reader::open(Arc::new(disk), log, clock))
}

pub fn run(input: &[u8]) {
    found_events(input);
}

pub fn found_events(input: &[u8]) -> usize {
    let (_, mut reader) = open(input);
    reader.summarize();
    let count = crate::block_on(reader.search_and_erase());
    reader.expire();
    count
}
