//! Keeps what searches have read last, since the next page or the next id needs the same. It does no I/O.

use std::{collections::VecDeque, ops::Range, time::Duration};

use bytes::Bytes;

use base::Millis;

const MAX_BYTES: usize = 32 << 20;

/// Bounds the time of a lookup.
const MAX_PARTS: usize = 512;

const KEPT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct CachedRange {
    file: String,
    bytes: Range<u64>,
    content: Bytes,
    read_at: Millis,
}

#[derive(Debug, Default)]
pub(super) struct ReadCache {
    /// The one that was used longest ago comes first.
    parts: VecDeque<CachedRange>,
    /// Number of times that a file was removed or rewritten.
    changes: u64,
    now: Millis,
}

/// Lets a reader add what it reads next, unless a file changes meanwhile.
#[derive(Clone, Copy)]
pub(super) struct Miss {
    changes: u64,
}

impl ReadCache {
    pub(super) fn get(&mut self, file: &str, bytes: &Range<u64>) -> Result<Bytes, Miss> {
        let index = self
            .parts
            .iter()
            .rposition(|it| it.bytes == *bytes && it.file == file);
        let part = index.and_then(|it| self.parts.remove(it));
        let part = part.ok_or(Miss {
            changes: self.changes,
        })?;
        let content = part.content.clone();
        self.parts.push_back(part);
        Ok(content)
    }

    pub(super) fn insert(&mut self, miss: Miss, file: &str, bytes: Range<u64>, content: Bytes) {
        if miss.changes != self.changes {
            return;
        }
        // A file that grows is read up to another end each time.
        self.parts
            .retain(|it| it.bytes.start != bytes.start || it.file != file);
        self.parts.push_back(CachedRange {
            file: file.to_owned(),
            bytes,
            content,
            read_at: self.now,
        });
        let mut total: usize = self.parts.iter().map(|it| it.content.len()).sum();
        while (total > MAX_BYTES || self.parts.len() > MAX_PARTS)
            && let Some(oldest) = self.parts.pop_front()
        {
            total -= oldest.content.len();
        }
    }

    pub(super) fn forget(&mut self, file: &str) {
        self.changes += 1;
        self.parts.retain(|it| it.file != file);
    }

    pub(super) fn expire(&mut self, now: Millis) {
        self.now = now;
        self.parts.retain(|it| now.since(it.read_at) < KEPT_FOR);
    }
}
