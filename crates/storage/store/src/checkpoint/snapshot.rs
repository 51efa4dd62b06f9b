//! Notes the files as they are after one commit, and divides what must be uploaded into blocks. It does no I/O.

use std::{collections::BTreeMap, sync::Arc};

use base::disk::DiskFile;

use crate::{
    ends::PieceOfEnd,
    file::{Block, Layout},
    format::{BlockOfEnds, Checkpoint, FileChange, StoredBlock, StoredFile},
    volume::Node,
};

/// The files as they were after one commit. Their bytes are read later, while appends go on.
pub(crate) struct Snapshot {
    commit: u64,
    files: Vec<Arc<FileSnapshot>>,
}

pub(super) struct FileSnapshot {
    pub(super) path: String,
    pub(super) node: Arc<Node>,
    pub(super) layout: Layout,
    pub(super) changed_through: Option<Arc<dyn DiskFile>>,
}

/// A block that the checkpoint uploads.
pub(super) struct NewBlock {
    pub(super) plain_bytes: u64,
    pub(super) content: Content,
}

pub(super) enum Content {
    /// The changed block of this index.
    OfFile(Arc<FileSnapshot>, usize),
    Ends(Vec<(Arc<FileSnapshot>, PieceOfEnd)>),
}

impl FileSnapshot {
    /// Returns whether the cache still has these bytes. It holds while the file's `content` is locked.
    pub(super) fn is_intact(&self) -> bool {
        self.node.meta.lock().layout.only_grew_since(&self.layout)
    }
}

impl Snapshot {
    pub(crate) fn of(files: &BTreeMap<String, Arc<Node>>, commit: u64) -> Self {
        let of_file = |(path, node): (&String, &Arc<Node>)| {
            let mut meta = node.meta.lock();
            meta.layout.note_snapshot();
            Arc::new(FileSnapshot {
                path: path.clone(),
                node: Arc::clone(node),
                layout: meta.layout.clone(),
                changed_through: meta.changed_through.clone(),
            })
        };
        let files = files.iter().map(of_file).collect();
        Self { commit, files }
    }

    /// Returns the changed blocks of all files, and then the blocks of ends.
    pub(super) fn new_blocks(&self, block_bytes: u64) -> Vec<NewBlock> {
        let mut blocks = Vec::new();
        for file in &self.files {
            for (index, block) in file.layout.blocks().iter().enumerate() {
                if matches!(block, Block::Changed(_)) {
                    let bytes = file.layout.bytes_of(index);
                    blocks.push(NewBlock {
                        plain_bytes: bytes.end - bytes.start,
                        content: Content::OfFile(Arc::clone(file), index),
                    });
                }
            }
        }
        for file in &self.files {
            for piece in file.layout.pieces_of_end() {
                add_piece(&mut blocks, file, piece, block_bytes);
            }
        }
        blocks
    }

    /// Tells the files that their blocks are stored, and returns the checkpoint. `uploaded` has the order of
    /// [`Snapshot::new_blocks`].
    pub(super) fn into_checkpoint(
        self,
        mut uploaded: impl Iterator<Item = (u64, Arc<StoredBlock>)>,
    ) -> Checkpoint {
        let mut files = BTreeMap::new();
        for file in &self.files {
            let stored = |block: &Block| match block {
                Block::Changed(_) => uploaded.next().map(|(_, stored)| stored),
                Block::Cached(stored) | Block::Stored(stored) => Some(Arc::clone(stored)),
            };
            let blocks: Vec<_> = file.layout.blocks().iter().filter_map(stored).collect();
            let mut meta = file.node.meta.lock();
            if meta.layout.note_checkpoint(&file.layout, &blocks) {
                meta.changed_through = None;
            }
            let length = file.layout.length_of_blocks();
            files.insert(file.path.clone(), StoredFile { length, blocks });
        }
        let ends = uploaded.map(|(length, block)| BlockOfEnds { length, block });
        Checkpoint {
            commit: self.commit,
            files,
            ends: ends.collect(),
        }
    }
}

/// Adds a piece to the last block if that has ends and room, or else to a new one.
fn add_piece(
    blocks: &mut Vec<NewBlock>,
    file: &Arc<FileSnapshot>,
    piece: PieceOfEnd,
    block_bytes: u64,
) {
    let encoded_bytes = FileChange::WRITE_OVERHEAD_BYTES + file.path.len() as u64 + piece.len();
    let piece = (Arc::clone(file), piece);
    match blocks.last_mut() {
        Some(NewBlock {
            plain_bytes,
            content: Content::Ends(pieces),
        }) if *plain_bytes + encoded_bytes <= block_bytes => {
            *plain_bytes += encoded_bytes;
            pieces.push(piece);
        }
        _ => blocks.push(NewBlock {
            plain_bytes: encoded_bytes,
            content: Content::Ends(vec![piece]),
        }),
    }
}
