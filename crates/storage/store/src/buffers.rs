//! Keeps the memory of uploaded commits and blocks for the next ones.
//!
//! The allocator returns large buffers to the kernel, which must then clear and map each page again.

use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

/// Limit for all spare buffers of a process.
const MAX_BYTES: usize = 32 << 20;

/// The allocator keeps smaller buffers itself.
const MIN_BUFFER_BYTES: usize = 64 << 10;

/// So a quiet gateway keeps nothing.
const FREE_EVERY: Duration = Duration::from_secs(5);

const ZEROS: &[u8] = &[0; 4_096];

/// Empty buffers, from the smallest to the largest.
#[derive(Default)]
pub(crate) struct SpareBuffers(Mutex<Vec<Vec<u8>>>);

impl SpareBuffers {
    pub(crate) fn take_zeroed(&self, bytes: usize) -> Vec<u8> {
        let mut spares = self.0.lock();
        let index = spares.partition_point(|it| it.capacity() < bytes);
        let fits = bytes >= MIN_BUFFER_BYTES && index < spares.len();
        let spare = fits.then(|| spares.remove(index));
        drop(spares);
        let Some(mut buffer) = spare else {
            return vec![0; bytes];
        };
        // An unoptimized `resize` writes byte by byte, which would slow the tests.
        while buffer.len() < bytes {
            buffer.extend(ZEROS.split_at(ZEROS.len().min(bytes - buffer.len())).0);
        }
        buffer
    }

    /// For content whose size isn't known yet.
    pub(crate) fn take_largest(&self) -> Vec<u8> {
        self.0.lock().pop().unwrap_or_default()
    }

    /// Keeps the memory of `used`, unless another handle still has it. The smallest buffers make room.
    pub(crate) fn keep(&self, used: Bytes) {
        let mut buffer = used.try_into_mut().map(Vec::from).unwrap_or_default();
        if !(MIN_BUFFER_BYTES..=MAX_BYTES / 2).contains(&buffer.capacity()) {
            return;
        }
        buffer.clear();
        let mut spares = self.0.lock();
        spares.push(buffer);
        spares.sort_by_key(Vec::capacity);
        while spares.iter().map(Vec::capacity).sum::<usize>() > MAX_BYTES {
            spares.remove(0);
        }
    }

    pub(crate) async fn free_regularly(&self) -> ! {
        loop {
            self.0.lock().clear();
            tokio::time::sleep(FREE_EVERY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_fitting_buffer_is_reused_zeroed_and_the_rest_is_bounded() {
        let spares = SpareBuffers::default();
        for mebibytes in [1, 16, 4, 12, 17] {
            spares.keep(vec![7; mebibytes << 20].into());
        }
        let reused = spares.take_zeroed(1 << 20);
        assert!(reused == vec![0; 1 << 20]);
        assert_eq!(reused.capacity(), 4 << 20);
        assert_eq!(spares.take_largest().capacity(), 16 << 20);
    }
}
