//! Counts the requests of gateways to the store, as S3 bills them.

use std::collections::BTreeMap;

/// Bytes at the start of a read that are searched for a request's line and its length.
const HEAD_BYTES: usize = 2_048;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub gets: u64,
    pub lists: u64,
    /// All PUTs, of which the next three are parts.
    pub puts: u64,
    pub commits: u64,
    pub blocks: u64,
    pub checkpoints: u64,
    /// Bytes in the bodies of PUTs.
    pub uploaded_bytes: u64,
    /// The part of `uploaded_bytes` that is in commits.
    pub commit_bytes: u64,
    /// By the journal's id: bytes of the commits behind its last checkpoint.
    pub bytes_since_checkpoint: BTreeMap<String, u64>,
}

/// The upload of a commit, a block or a checkpoint.
pub(super) struct JournalPut {
    /// The journal's id.
    pub(super) journal: String,
    pub(super) is_checkpoint: bool,
}

impl Traffic {
    /// Counts the request with which `read` begins, if any. Deletions are free.
    pub(super) fn count(&mut self, read: &[u8]) -> Option<JournalPut> {
        if !read.starts_with(b"PUT /") && !read.starts_with(b"GET /") {
            return None;
        }
        let head = String::from_utf8_lossy(read.get(..HEAD_BYTES).unwrap_or(read));
        let mut lines = head.lines();
        let line = lines.next().unwrap_or_default();
        if line.starts_with("PUT") {
            let length = lines.find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            return self.count_put(line, length.unwrap_or(0));
        }
        if line.contains("list-type=") {
            self.lists += 1;
        } else {
            self.gets += 1;
        }
        None
    }

    fn count_put(&mut self, line: &str, bytes: u64) -> Option<JournalPut> {
        self.puts += 1;
        self.uploaded_bytes += bytes;
        let below_data = line.split_once("/data/").map(|(_, rest)| rest);
        let journal = below_data.and_then(|it| it.split('/').next());
        let journal = journal.filter(|_| !line.contains("/probe-"))?;
        let is_checkpoint = line.contains("/checkpoint-");
        let since_checkpoint = self.bytes_since_checkpoint.entry(journal.to_owned());
        if line.contains("/commit-") {
            self.commits += 1;
            self.commit_bytes += bytes;
            *since_checkpoint.or_default() += bytes;
        } else if is_checkpoint {
            self.checkpoints += 1;
            *since_checkpoint.or_default() = 0;
        } else {
            self.blocks += 1;
        }
        Some(JournalPut {
            journal: journal.to_owned(),
            is_checkpoint,
        })
    }
}
