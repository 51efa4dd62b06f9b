//! Defines the names of the objects, and the content of commits and checkpoints. It does no I/O.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{fingerprint::Fingerprint, objects::Listed, older_formats};

/// Version of a head and of all that is in `data/`, to which each takeover raises a journal. No journal of a later
/// format is taken.
pub(crate) const FORMAT: u8 = 3;

pub(crate) const ID_FILE_SUFFIX: &str = ".ids";

/// Size of each block of a file but the last. A checkpoint uploads a changed block whole, and 1 GiB takes 256 requests.
pub(crate) const BLOCK_BYTES: u64 = 4 << 20;

/// No gateway writes a longer file. A volume has an entry in memory for each block of a file, also of its holes.
const MAX_FILE_BYTES: u64 = 1 << 40;

/// No epoch has more commits, so counting on from a checkpoint's can't overflow.
const MAX_COMMIT: u64 = 1 << 56;

pub(crate) const HEADS: &str = "heads";

/// Changes whenever a journal is created. Reading it costs a twelfth of a listing of the heads.
pub(crate) const JOINED: &str = "joined";

/// Reverses [`head_name`].
pub(crate) fn journal_of_head(object: &str) -> Option<&str> {
    let name = object.strip_prefix(HEADS)?.strip_prefix('/')?;
    is_plain_name(name).then_some(name)
}

pub(crate) fn head_name(journal: &str) -> String {
    format!("{HEADS}/{journal}")
}

pub(crate) fn wanted_name(journal: &str) -> String {
    format!("wanted/{journal}")
}

/// Returns what a gateway writes to `wanted/NAME` to offer itself to a holder that is stuck since this beat.
pub(crate) fn offer_text(stuck_at_beat: u64) -> String {
    format!("stuck {stuck_at_beat}")
}

/// Returns whether `name` can be one part of an object's name, and the name of a folder.
pub(crate) fn is_plain_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=253).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(is_plain)
}

/// The folder `data/ID` with all data of one journal.
#[derive(Clone, Debug)]
pub(crate) struct DataFolder(String);

impl DataFolder {
    pub(crate) fn of(journal_id: &str) -> Self {
        Self(format!("data/{journal_id}"))
    }

    pub(crate) fn name(&self) -> &str {
        &self.0
    }

    pub(crate) fn commit(&self, epoch: u64, number: u64) -> String {
        format!("{}/{epoch}/commit-{number:020}", self.0)
    }

    pub(crate) fn block(&self, block: &StoredBlock) -> String {
        format!("{}/{}/block-{}", self.0, block.epoch, block.id)
    }

    pub(crate) fn checkpoint(&self, checkpoint: &CheckpointId) -> String {
        let CheckpointId { epoch, id } = checkpoint;
        format!("{}/{epoch}/checkpoint-{id}", self.0)
    }

    /// Returns the epoch of an object, and its number if it is a commit. `None`: no gateway writes such a name.
    pub(crate) fn parse(&self, name: &str) -> Option<(u64, Option<u64>)> {
        let below = name.strip_prefix(&self.0)?.strip_prefix('/')?;
        let (epoch, rest) = below.split_once('/')?;
        let number = match rest.split_once('-')? {
            ("commit", number) => Some(number.parse().ok()?),
            ("block" | "checkpoint", _) => None,
            _ => return None,
        };
        Some((epoch.parse().ok()?, number))
    }

    /// Returns the bytes of each listed commit of an epoch, by its number. Seals are left out.
    pub(crate) fn commit_sizes(&self, epoch: u64, listed: &[Listed]) -> BTreeMap<u64, u64> {
        let size = |object: &Listed| {
            let (_, number) = self.parse(&object.name).filter(|it| it.0 == epoch)?;
            number.zip(Some(object.bytes).filter(|bytes| *bytes > 0))
        };
        listed.iter().filter_map(size).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CheckpointId {
    pub(crate) epoch: u64,
    pub(crate) id: String,
}

/// All files of a journal and its history, as they were after one commit.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    /// Number of that commit in the checkpoint's epoch. 0: the files as the epoch began with them.
    pub(crate) commit: u64,
    /// By path: `journal/NAME` or `history/NAME`.
    pub(crate) files: BTreeMap<String, StoredFile>,
    /// What the files have behind their blocks, in the order in which it is appended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) ends: Vec<BlockOfEnds>,
}

/// A block whose content is a commit that only appends. No other checkpoint names it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BlockOfEnds {
    /// Size of that commit.
    pub(crate) length: u64,
    pub(crate) block: Arc<StoredBlock>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) length: u64,
    pub(crate) blocks: Vec<Arc<StoredBlock>>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StoredBlock {
    pub(crate) epoch: u64,
    pub(crate) id: String,
    #[serde(flatten)]
    pub(crate) fingerprint: Fingerprint,
    pub(crate) key_id: String,
    /// Size of the object at its first upload. `None`: it has format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stored_bytes: Option<u64>,
}

impl StoredBlock {
    pub(crate) fn object_bytes(&self, plain_bytes: u64) -> u64 {
        self.stored_bytes
            .unwrap_or_else(|| older_formats::object_bytes(plain_bytes))
    }
}

/// A block of a checkpoint, and the bytes of the file that it has.
#[derive(Clone, Debug)]
pub(crate) struct PlacedBlock {
    pub(crate) path: String,
    pub(crate) bytes: Range<u64>,
    pub(crate) block: Arc<StoredBlock>,
}

impl PlacedBlock {
    pub(crate) const fn plain_bytes(&self) -> u64 {
        self.bytes.end.saturating_sub(self.bytes.start)
    }
}

impl Checkpoint {
    /// Reads the content of a checkpoint's object. The error says what is wrong with it.
    pub(crate) fn parse(json: &[u8]) -> Result<Self, String> {
        let checkpoint: Self = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let of_files = checkpoint.files.values().map(|file| file.length);
        let of_ends = checkpoint.ends.iter().map(|ends| ends.length);
        let of_blocks = checkpoint.blocks().filter_map(|block| block.stored_bytes);
        let longest = of_files.chain(of_ends).chain(of_blocks).max();
        if checkpoint.commit > MAX_COMMIT || longest > Some(MAX_FILE_BYTES) {
            return Err("it has a number that no gateway writes".to_owned());
        }
        Ok(checkpoint)
    }

    pub(crate) fn placed_blocks(&self, block_bytes: u64) -> Vec<PlacedBlock> {
        let mut placed = Vec::new();
        for (path, file) in &self.files {
            placed.extend(
                file.blocks
                    .iter()
                    .zip(0..)
                    .map(|(block, index)| PlacedBlock {
                        path: path.clone(),
                        bytes: index * block_bytes..file.length.min((index + 1) * block_bytes),
                        block: Arc::clone(block),
                    }),
            );
        }
        placed
    }

    /// Returns whether a change is a write that begins behind the blocks of its file.
    pub(crate) fn is_behind_blocks(&self, path: &str, change: FileChange<'_>) -> bool {
        let length = self.files.get(path).map_or(0, |file| file.length);
        matches!(change, FileChange::Write { offset, .. } if offset >= length)
    }

    /// Returns the blocks of files and of ends.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = &StoredBlock> {
        let of_files = self.files.values().flat_map(|file| &file.blocks);
        let of_ends = self.ends.iter().map(|ends| &ends.block);
        of_files.chain(of_ends).map(Arc::as_ref)
    }
}

/// What a commit does to the file at one path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileChange<'a> {
    Create,
    Write { offset: u64, bytes: &'a [u8] },
    Truncate { length: u64 },
    Rename { to: &'a str },
    Remove,
}

impl<'a> FileChange<'a> {
    /// Size of an encoded write, without its path and its bytes.
    pub(crate) const WRITE_OVERHEAD_BYTES: u64 = 25;

    /// Appends the change to a commit: the path, a byte for its kind, and its fields.
    pub(crate) fn encode(self, path: &str, commit: &mut Vec<u8>) {
        let written = self.encode_head(path, commit);
        commit.extend_from_slice(written);
    }

    /// Like [`FileChange::encode`], but returns the bytes of a write, which the caller must append.
    pub(crate) fn encode_head(self, path: &str, commit: &mut Vec<u8>) -> &'a [u8] {
        put_bytes(commit, path.as_bytes());
        match self {
            Self::Create => commit.push(1),
            Self::Write { offset, bytes } => {
                commit.push(2);
                commit.extend_from_slice(&offset.to_le_bytes());
                commit.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
                return bytes;
            }
            Self::Truncate { length } => {
                commit.push(3);
                commit.extend_from_slice(&length.to_le_bytes());
            }
            Self::Rename { to } => {
                commit.push(4);
                put_bytes(commit, to.as_bytes());
            }
            Self::Remove => commit.push(5),
        }
        &[]
    }

    /// Returns the changes of a commit in their order, each with its path. `None`: it isn't a commit.
    pub(crate) fn decode_all(mut commit: &'a [u8]) -> Option<Vec<(&'a str, Self)>> {
        let rest = &mut commit;
        let mut changes = Vec::new();
        while !rest.is_empty() {
            let path = take_text(rest)?;
            let change = match rest.split_off_first()? {
                1 => Self::Create,
                2 => Self::Write {
                    offset: take_offset(rest)?,
                    bytes: take_bytes(rest)?,
                },
                3 => Self::Truncate {
                    length: take_offset(rest)?,
                },
                4 => Self::Rename {
                    to: take_text(rest)?,
                },
                5 => Self::Remove,
                _ => return None,
            };
            changes.push((path, change));
        }
        Some(changes)
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
    out.extend_from_slice(bytes);
}

fn take_number(rest: &mut &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?))
}

fn take_offset(rest: &mut &[u8]) -> Option<u64> {
    take_number(rest).filter(|offset| *offset <= MAX_FILE_BYTES)
}

fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = usize::try_from(take_number(rest)?).ok()?;
    rest.split_off(..len)
}

fn take_text<'a>(rest: &mut &'a [u8]) -> Option<&'a str> {
    str::from_utf8(take_bytes(rest)?).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_commit_that_makes_a_file_endless_is_refused() {
        let is_read = |change: FileChange<'_>| {
            let mut commit = Vec::new();
            change.encode("journal/a", &mut commit);
            FileChange::decode_all(&commit).is_some()
        };
        for (offset, is_possible) in [(1 << 32, true), (1 << 62, false), (u64::MAX, false)] {
            let bytes = b"a";
            assert_eq!(is_read(FileChange::Write { offset, bytes }), is_possible);
            assert_eq!(
                is_read(FileChange::Truncate { length: offset }),
                is_possible
            );
        }
    }

    #[test]
    fn a_checkpoint_whose_numbers_would_overflow_is_refused() {
        let is_read = |[commit, file_bytes, end_bytes, stored_bytes]: [u64; 4]| {
            let block = json!({
                "epoch": 1, "id": "a", "sha256": "00", "keyId": "k", "storedBytes": stored_bytes,
            });
            let checkpoint = json!({
                "commit": commit,
                "files": { "history/a": { "length": file_bytes, "blocks": [] } },
                "ends": [{ "length": end_bytes, "block": block }],
            });
            Checkpoint::parse(checkpoint.to_string().as_bytes()).is_ok()
        };
        assert!(is_read([1; 4]));
        for index in 0..4 {
            let mut numbers = [1; 4];
            numbers[index] = u64::MAX;
            assert!(!is_read(numbers), "{numbers:?}");
        }
    }
}
