//! Lets one search run at a time, which bounds the memory and the CPU that searches take.

use std::{sync::Arc, time::Duration};

use tokio::sync::{Mutex, OwnedMutexGuard};

use super::TIME_SLICE;

/// A turn is shortened at most for the eight journals that one command may ask. Each turn reads its first file again.
const MAX_DIVISOR: u32 = 8;

/// Size of the buffer that stays between searches: a file of 8 MiB, and the batch that has filled it.
const BUFFER_BYTES: usize = 10 << 20;

/// The queue of the searches in one or more histories. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct SearchTurns(Arc<Queue>);

#[derive(Default)]
struct Queue {
    /// Each search that runs or waits has one more reference to it.
    buffer: Arc<Mutex<Vec<u8>>>,
}

impl std::fmt::Debug for Queue {
    /// Leaves out the buffer, which has payloads.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}

/// The right to search, until it is dropped.
pub(crate) struct Turn(OwnedMutexGuard<Vec<u8>>);

impl SearchTurns {
    pub(crate) async fn wait(&self) -> Turn {
        Turn(Arc::clone(&self.0.buffer).lock_owned().await)
    }
}

impl Turn {
    /// Returns how long a scan may take. Those that wait share the time, or the last one's request would time out.
    pub(crate) fn time_slice(&self) -> Duration {
        let searches = Arc::strong_count(OwnedMutexGuard::mutex(&self.0)) - 1;
        TIME_SLICE
            / u32::try_from(searches)
                .unwrap_or(MAX_DIVISOR)
                .clamp(1, MAX_DIVISOR)
    }

    /// Returns memory for one file.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        if self.0.capacity() == 0 {
            self.0.reserve_exact(BUFFER_BYTES);
        }
        &mut self.0
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.0.capacity() > BUFFER_BYTES {
            *self.0 = Vec::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn waiting_searches_shorten_a_turn() {
        let turns = SearchTurns::default();
        let of_other_journal = turns.clone();
        let turn = turns.wait().now_or_never().unwrap();
        let mut waiting = Vec::new();
        for divisor in [1, 2, 3, 4, 5, 6, 7, 8, 8] {
            assert_eq!(turn.time_slice(), TIME_SLICE / divisor);
            let mut search = Box::pin(of_other_journal.wait());
            assert!(search.as_mut().now_or_never().is_none());
            waiting.push(search);
        }
        waiting.clear();
        assert_eq!(turn.time_slice(), TIME_SLICE);
    }

    #[test]
    fn the_next_turn_gets_the_buffer_unless_it_has_grown() {
        let turns = SearchTurns::default();
        let next = || turns.wait().now_or_never().unwrap();
        next().buffer().resize(100, 0);
        assert_eq!(next().buffer().len(), 100);
        *next().buffer() = vec![0; BUFFER_BYTES + 1];
        assert_eq!(next().buffer().capacity(), BUFFER_BYTES);
    }
}
