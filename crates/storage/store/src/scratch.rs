//! Lends the memory in which blocks are read and decompressed.
//!
//! The allocator returns freed memory to the kernel within milliseconds, so a new buffer would cost a page fault for
//! each of its pages, and be zeroed twice.

use std::mem;

use parking_lot::{Condvar, Mutex};

/// Most bytes that the process keeps: enough for the blocks that are lent at once, with their headroom.
const MAX_KEPT_BYTES: usize = 10 << 20;

/// Number of blocks that are lent at once.
const MAX_LENT_BLOCKS: usize = 2;

pub(crate) static SCRATCH: ScratchPool = ScratchPool::new(MAX_KEPT_BYTES);

/// A missing buffer is allocated. Blocks come many at once, and take turns.
pub(crate) struct ScratchPool {
    /// Sorted by length.
    buffers: Mutex<Vec<Vec<u8>>>,
    max_bytes: usize,
    lent_blocks: Mutex<usize>,
    block_returned: Condvar,
}

/// A buffer that goes back to its pool when it is dropped.
pub(crate) struct Scratch<'a> {
    pool: &'a ScratchPool,
    buffer: Vec<u8>,
    len: usize,
}

impl ScratchPool {
    const fn new(max_bytes: usize) -> Self {
        Self {
            buffers: Mutex::new(Vec::new()),
            max_bytes,
            lent_blocks: Mutex::new(0),
            block_returned: Condvar::new(),
        }
    }

    /// Returns `len` bytes that may have the content of an earlier use, so the caller must read only what it has written.
    ///
    /// It waits while [`MAX_LENT_BLOCKS`] are lent. Until the caller returns the buffer, it must not wait for a request, a
    /// sync, a file's lock or another block.
    pub(crate) fn lend_block(&self, len: usize) -> Scratch<'_> {
        let mut lent_blocks = self.lent_blocks.lock();
        while *lent_blocks >= MAX_LENT_BLOCKS {
            self.block_returned.wait(&mut lent_blocks);
        }
        *lent_blocks += 1;
        drop(lent_blocks);
        let kept = self.take_nearest(len).filter(|it| it.len() >= len);
        Scratch {
            pool: self,
            buffer: kept.unwrap_or_else(|| vec![0; with_headroom(len)]),
            len,
        }
    }

    /// Removes the smallest buffer with `len` bytes, or else the largest, whose place a new one takes.
    fn take_nearest(&self, len: usize) -> Option<Vec<u8>> {
        if with_headroom(len) > self.max_bytes {
            return None;
        }
        let mut buffers = self.buffers.lock();
        let last = buffers.len().checked_sub(1)?;
        let index = buffers.partition_point(|it| it.len() < len);
        Some(buffers.remove(index.min(last)))
    }

    /// Above the limit, the largest buffer is freed. A huge one would otherwise keep all others out for good.
    fn keep(&self, buffer: Vec<u8>) {
        let mut buffers = self.buffers.lock();
        buffers.push(buffer);
        buffers.sort_unstable_by_key(Vec::len);
        if buffers.iter().map(Vec::len).sum::<usize>() > self.max_bytes {
            buffers.pop();
        }
    }
}

/// Returns the size of a new buffer for `len` bytes. Blocks differ in size, so without a quarter more, each that is a
/// little larger than all before would replace the buffer.
const fn with_headroom(len: usize) -> usize {
    len + len / 4
}

impl Scratch<'_> {
    pub(crate) fn bytes(&self) -> &[u8] {
        self.buffer.get(..self.len).unwrap_or_default()
    }

    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        self.buffer.get_mut(..self.len).unwrap_or_default()
    }
}

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        self.pool.keep(mem::take(&mut self.buffer));
        *self.pool.lent_blocks.lock() -= 1;
        self.pool.block_returned.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(pool: &ScratchPool) -> Vec<usize> {
        pool.buffers.lock().iter().map(Vec::len).collect()
    }

    #[test]
    fn the_smallest_buffer_that_fits_is_lent_without_zeroing() {
        let pool = ScratchPool::new(100);
        for len in [40_u8, 10, 20] {
            pool.keep(vec![len; usize::from(len)]);
        }
        assert_eq!(pool.lend_block(15).bytes(), [20; 15]);
        assert_eq!(kept(&pool), [10, 20, 40]);
    }

    #[test]
    fn buffers_grow_only_within_the_limit() {
        let pool = ScratchPool::new(100);
        drop(pool.lend_block(10));
        drop((pool.lend_block(60), pool.lend_block(40)));
        assert_eq!(kept(&pool), [50]);
        assert_eq!(pool.lend_block(90).bytes().len(), 90);
        assert_eq!(kept(&pool), [50]);
    }

    #[test]
    fn a_slightly_larger_block_reuses_the_buffer() {
        let pool = ScratchPool::new(100);
        pool.lend_block(40).bytes_mut().fill(7);
        assert_eq!(pool.lend_block(50).bytes()[..40], [7; 40]);
    }

    #[test]
    fn blocks_wait_for_two_buffers() {
        let pool = ScratchPool::new(1_000);
        let both = (pool.lend_block(10), pool.lend_block(10));
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| {
                    let _block = pool.lend_block(10);
                    std::thread::yield_now();
                });
            }
            drop(both);
        });
        assert_eq!(kept(&pool), [10, 10].map(with_headroom));
    }
}
