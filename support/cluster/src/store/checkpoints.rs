//! Notes when each journal uploads a checkpoint, so that a bill can cover the whole time from one to another.

use std::{collections::HashMap, time::Instant};

use super::traffic::JournalPut;

/// A checkpoint on its way to the store. Its blocks have passed before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredCheckpoint {
    /// The journal's id.
    pub journal: String,
    pub at: Instant,
    /// The journal's PUTs of commits, blocks and checkpoints so far, including this one.
    pub puts: u64,
}

#[derive(Debug, Default)]
pub(super) struct CheckpointLog {
    puts_by_journal: HashMap<String, u64>,
    checkpoints: Vec<StoredCheckpoint>,
}

impl CheckpointLog {
    pub(super) fn note(&mut self, put: JournalPut, now: Instant) {
        let puts = self.puts_by_journal.entry(put.journal.clone()).or_default();
        *puts += 1;
        if put.is_checkpoint {
            self.checkpoints.push(StoredCheckpoint {
                journal: put.journal,
                at: now,
                puts: *puts,
            });
        }
    }

    pub(super) fn all(&self) -> &[StoredCheckpoint] {
        &self.checkpoints
    }
}
