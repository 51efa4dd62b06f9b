//! Tracks which blocks of one file are in the cache, and which are in the store. It does no I/O.

use std::{ops::Range, sync::Arc};

use crate::{
    ends::{End, PieceOfEnd},
    format::{StoredBlock, StoredFile},
};

#[derive(Clone, Debug)]
pub(crate) enum Block {
    /// The cache has it, and no checkpoint does. The number is that of its last change.
    Changed(u64),
    /// The cache has what the checkpoint has.
    Cached(Arc<StoredBlock>),
    /// The checkpoint has it. Whatever the cache has in its place is unchecked.
    Stored(Arc<StoredBlock>),
}

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    block_bytes: u64,
    /// Bytes that were written. The file in the cache may be longer, by its preallocation or a failed write.
    length: u64,
    /// Length of the blocks in the last checkpoint, which may still be uploading.
    stored_length: u64,
    blocks: Vec<Block>,
    /// The bytes behind the blocks, which the cache always has. `None`: an append changes blocks.
    end: Option<End>,
    /// Number of changes of blocks.
    changes: u64,
    /// Number of the last change that touched existing bytes, as no append does.
    last_rewrite: u64,
}

impl Layout {
    pub(crate) const fn empty(block_bytes: u64) -> Self {
        Self {
            block_bytes,
            length: 0,
            stored_length: 0,
            blocks: Vec::new(),
            end: None,
            changes: 0,
            last_rewrite: 0,
        }
    }

    /// `None`: the blocks don't fit the length.
    pub(crate) fn stored(block_bytes: u64, file: &StoredFile) -> Option<Self> {
        let fits = file.length.div_ceil(block_bytes) == file.blocks.len() as u64;
        fits.then(|| Self {
            length: file.length,
            stored_length: file.length,
            blocks: file.blocks.iter().cloned().map(Block::Stored).collect(),
            ..Self::empty(block_bytes)
        })
    }

    /// With `has_end`, appends leave the blocks as they are.
    pub(crate) fn with_end(self, has_end: bool) -> Self {
        Self {
            end: has_end.then(End::default),
            ..self
        }
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    /// Returns the length without the end.
    pub(crate) fn length_of_blocks(&self) -> u64 {
        self.length - self.end_bytes()
    }

    pub(crate) fn end_bytes(&self) -> u64 {
        self.end.as_ref().map_or(0, End::len)
    }

    pub(crate) const fn end_mut(&mut self) -> Option<&mut End> {
        self.end.as_mut()
    }

    pub(crate) fn pieces_of_end(&self) -> Vec<PieceOfEnd> {
        let pieces = |end: &End| end.pieces(self.length_of_blocks(), self.block_bytes);
        self.end.as_ref().map(pieces).unwrap_or_default()
    }

    pub(crate) const fn may_have_end(&self) -> bool {
        self.end.is_some()
    }

    /// Returns whether a write at `offset` only extends the end, and so needs no block.
    pub(crate) const fn extends_end(&self, offset: u64) -> bool {
        self.may_have_end() && offset == self.length
    }

    pub(crate) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    pub(crate) fn bytes_of(&self, index: usize) -> Range<u64> {
        let start = index as u64 * self.block_bytes;
        start..self.length_of_blocks().min(start + self.block_bytes)
    }

    /// Returns the size of the blocks that the next checkpoint uploads.
    pub(crate) fn changed_bytes(&self) -> u64 {
        self.bytes_where(|block| matches!(block, Block::Changed(_)))
    }

    pub(crate) fn cached_bytes(&self) -> u64 {
        self.bytes_where(|block| !matches!(block, Block::Stored(_))) + self.end_bytes()
    }

    fn bytes_where(&self, counts: fn(&Block) -> bool) -> u64 {
        let blocks = self
            .blocks
            .iter()
            .enumerate()
            .filter(|(_, block)| counts(block));
        let ranges = blocks.map(|(index, _)| self.bytes_of(index));
        ranges.map(|bytes| bytes.end - bytes.start).sum()
    }

    /// No block may be changed, and the end must be empty.
    pub(crate) fn forget_cache(&mut self) {
        for block in &mut self.blocks {
            if let Block::Cached(stored) = block {
                *block = Block::Stored(Arc::clone(stored));
            }
        }
    }

    /// Returns how much of the block into which an append goes is in a checkpoint already.
    pub(crate) fn stored_part_of_last_block(&self) -> u64 {
        let start = self.length - self.length % self.block_bytes;
        self.stored_length.min(self.length).saturating_sub(start)
    }

    /// Returns the bytes that a write changes: its own, and the gap in front of it.
    fn touched_by_write(&self, offset: u64, len: usize) -> Range<u64> {
        offset.min(self.length)..offset.saturating_add(len as u64)
    }

    /// Returns the bytes that stay of the block that a truncation cuts, or the bytes that it adds.
    fn touched_by_truncation(&self, length: u64) -> Range<u64> {
        if length < self.length {
            length - length % self.block_bytes..length
        } else {
            self.length..length
        }
    }

    /// Returns the indexes of the blocks that must be checked or fetched before `bytes` are read.
    pub(crate) fn unchecked(&self, bytes: Range<u64>) -> Vec<usize> {
        self.unchecked_around(bytes.start..bytes.end.min(self.length_of_blocks()))
    }

    /// The same for a write that doesn't just extend the end.
    pub(crate) fn unchecked_for_write(&self, offset: u64, len: usize) -> Vec<usize> {
        self.unchecked_for_change(self.touched_by_write(offset, len))
    }

    pub(crate) fn unchecked_for_truncation(&self, length: u64) -> Vec<usize> {
        self.unchecked_for_change(self.touched_by_truncation(length))
    }

    /// Returns the last block, if it is unchecked and settling would add to it.
    pub(crate) fn unchecked_in_front_of_end(&self) -> Option<usize> {
        let start = self.length_of_blocks();
        let shared = self.unchecked_around(start..start + 1).pop();
        shared.filter(|_| self.may_have_end())
    }

    /// Each change of blocks first settles the file.
    fn unchecked_for_change(&self, touched: Range<u64>) -> Vec<usize> {
        let mut indexes = self.unchecked_around(touched);
        indexes.extend(self.unchecked_in_front_of_end());
        indexes.dedup();
        indexes
    }

    fn unchecked_around(&self, bytes: Range<u64>) -> Vec<usize> {
        let indexes = self.indexes(bytes);
        let existing = indexes.start..indexes.end.min(self.blocks.len());
        existing
            .filter(|it| self.unchecked_at(*it).is_some())
            .collect()
    }

    pub(crate) fn unchecked_at(&self, index: usize) -> Option<Arc<StoredBlock>> {
        match self.blocks.get(index)? {
            Block::Stored(stored) => Some(Arc::clone(stored)),
            Block::Changed(_) | Block::Cached(_) => None,
        }
    }

    pub(crate) fn note_cached(&mut self, index: usize) {
        if let Some(block) = self.blocks.get_mut(index)
            && let Block::Stored(stored) = block
        {
            *block = Block::Cached(Arc::clone(stored));
        }
    }

    /// Gives a block another object with the same content, unless it has changed since it was `old`.
    pub(crate) fn replace_block(&mut self, index: usize, old: &StoredBlock, new: StoredBlock) {
        if let Some(Block::Cached(stored) | Block::Stored(stored)) = self.blocks.get_mut(index)
            && **stored == *old
        {
            *stored = Arc::new(new);
        }
    }

    /// Makes changed blocks of the end. The block in front of it must be cached.
    pub(crate) fn settle(&mut self) {
        let touched = self.length_of_blocks()..self.length;
        self.end = self.end.as_ref().map(|_| End::default());
        self.note_change(touched, self.length, false);
    }

    /// Unless the write extends the end, the file must have settled.
    pub(crate) fn note_write(&mut self, offset: u64, bytes: &[u8]) {
        if self.extends_end(offset)
            && let Some(end) = &mut self.end
        {
            end.append(bytes, self.block_bytes);
            self.length += bytes.len() as u64;
            return;
        }
        let touched = self.touched_by_write(offset, bytes.len());
        let length = self.length.max(touched.end);
        self.note_change(touched, length, offset < self.length);
    }

    /// The file must have settled.
    pub(crate) fn note_truncation(&mut self, length: u64) {
        let touched = self.touched_by_truncation(length);
        self.note_change(touched, length, length < self.length);
    }

    /// Returns whether the cache still has all bytes that it had when this was `earlier`.
    pub(crate) const fn only_grew_since(&self, earlier: &Self) -> bool {
        self.last_rewrite <= earlier.changes
    }

    /// Notes that a checkpoint begins to upload the file as it is now.
    pub(crate) fn note_snapshot(&mut self) {
        self.stored_length = self.length_of_blocks();
    }

    /// Notes that a checkpoint has the blocks as they were `earlier`. Returns whether none has changed since.
    pub(crate) fn note_checkpoint(&mut self, earlier: &Self, stored: &[Arc<StoredBlock>]) -> bool {
        for (block, stored) in self.blocks.iter_mut().zip(stored) {
            if matches!(block, Block::Changed(change) if *change <= earlier.changes) {
                *block = Block::Cached(Arc::clone(stored));
            }
        }
        self.changes == earlier.changes
    }

    fn note_change(&mut self, touched: Range<u64>, length: u64, is_rewrite: bool) {
        self.changes += 1;
        if is_rewrite {
            self.last_rewrite = self.changes;
        }
        self.length = length;
        let changed = Block::Changed(self.changes);
        let (count, touched) = (self.indexes(0..length).end, self.indexes(touched));
        self.blocks.resize(count, changed.clone());
        let touched = self.blocks.get_mut(touched).unwrap_or_default();
        touched.fill(changed);
    }

    fn indexes(&self, bytes: Range<u64>) -> Range<usize> {
        if bytes.is_empty() {
            return 0..0;
        }
        let index = |block: u64| usize::try_from(block).unwrap_or(usize::MAX);
        index(bytes.start / self.block_bytes)..index(bytes.end.div_ceil(self.block_bytes))
    }
}
