//! Models unsynced changes of files and of their directory, and what a power cut leaves of them.

use std::collections::BTreeMap;

use crate::testing::seeded::Seeded;

/// Number of bytes that a disk writes atomically.
const SECTOR: usize = 512;

/// A change of the simulated directory that may not be synced yet.
#[derive(Clone, Debug)]
pub(super) enum DirChange {
    Created(String, u64),
    Removed(String),
    Renamed(String, String, u64),
}

impl DirChange {
    pub(super) fn apply(self, target: &mut BTreeMap<String, u64>) {
        match self {
            Self::Created(name, file) => drop(target.insert(name, file)),
            Self::Removed(name) => drop(target.remove(&name)),
            Self::Renamed(from, name, file) => {
                target.remove(&from);
                target.insert(name, file);
            }
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct File {
    pub(super) visible: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) unsynced: Vec<PendingWrite>,
}

#[derive(Clone, Debug)]
pub(super) enum PendingWrite {
    Write { offset: usize, bytes: Vec<u8> },
    Truncate { len: usize },
}

/// Writes `bytes` at `offset`, and extends `content` with zeros if it is too short.
fn overwrite(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    content.resize(content.len().max(end), 0);
    if let Some(target) = content.get_mut(offset..end) {
        target.copy_from_slice(bytes);
    }
}

impl File {
    /// Shows a change to readers at once. The change becomes durable with the next sync.
    pub(super) fn record_change(&mut self, change: PendingWrite) {
        change.apply(&mut self.visible);
        self.unsynced.push(change);
    }
}

impl PendingWrite {
    pub(super) fn apply(&self, target: &mut Vec<u8>) {
        match self {
            Self::Write { offset, bytes } => overwrite(target, *offset, bytes),
            Self::Truncate { len } => target.resize(*len, 0),
        }
    }

    /// Applies this unsynced change as a power cut would: wholly, not at all, or only in some sectors.
    pub(super) fn apply_partly(&self, rng: &mut Seeded, content: &mut Vec<u8>) {
        match (self, rng.below(4)) {
            (_, 0) => {}
            (Self::Write { offset, bytes }, 1 | 2) => {
                let mut start = *offset;
                let end = offset + bytes.len();
                while start < end {
                    let sector_end = ((start / SECTOR + 1) * SECTOR).min(end);
                    let sector = bytes.get(start - offset..sector_end - offset);
                    if rng.chance(60) {
                        overwrite(content, start, sector.unwrap_or_default());
                    }
                    start = sector_end;
                }
            }
            _ => self.apply(content),
        }
    }
}
