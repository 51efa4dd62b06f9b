//! Decides how many uploads of a checkpoint are open, and when each begins. It does no I/O.

use std::time::Duration;

use super::to_u32;
use crate::{
    context::{
        PARALLEL_BACKGROUND_UPLOADS, PARALLEL_REQUESTS, PARALLEL_URGENT_BLOCKS, TRANSFER_BYTES,
    },
    format::BLOCK_BYTES,
};

/// Part of its blocks that a checkpoint beside commits uploads at once, if that is more than one block: one in so many.
const BACKGROUND_DIVISOR: u64 = 8;

/// Longest time over which a checkpoint spreads its blocks. A takeover must also replay the commits of that time.
const MAX_SPREAD: Duration = Duration::from_secs(10);

/// Most blocks that share a turn. Each is a request, however small it is, and each active history has two.
const MAX_BLOCKS_IN_TURN: u64 = 8;

#[derive(Clone, Copy)]
pub(crate) enum UploadMode<'a> {
    /// The journal is closed until the checkpoint is stored.
    Urgent,
    /// Commits go on. Behind all blocks at once, they would wait for the link or the store's CPU.
    Background,
    /// Like `Background`, with pauses between blocks, until the next checkpoint is due or requested.
    Spread {
        previous_interval: Duration,
        is_requested: &'a (dyn Fn() -> bool + Sync),
    },
}

impl UploadMode<'_> {
    /// Returns how many uploads may be open: at first, and once the checkpoint is overdue.
    pub(super) const fn blocks_at_once(self) -> (usize, usize) {
        match self {
            Self::Urgent => (PARALLEL_URGENT_BLOCKS, PARALLEL_URGENT_BLOCKS),
            Self::Background | Self::Spread { .. } => {
                (PARALLEL_BACKGROUND_UPLOADS, PARALLEL_REQUESTS)
            }
        }
    }

    pub(super) fn bytes_at_once(self, changed_bytes: u64) -> u32 {
        match self {
            Self::Urgent => TRANSFER_BYTES,
            Self::Background | Self::Spread { .. } => {
                to_u32((changed_bytes / BACKGROUND_DIVISOR).max(BLOCK_BYTES))
            }
        }
    }

    /// Returns the time from the checkpoint's beginning until one of its `turns`.
    fn delay(self, turn: u64, turns: u64) -> Duration {
        let Self::Spread {
            previous_interval, ..
        } = self
        else {
            return Duration::ZERO;
        };
        (previous_interval / 2).min(MAX_SPREAD) * to_u32(turn) / to_u32(turns).max(1)
    }

    /// Returns the delay of each block. Small ones share a turn, so a checkpoint of a few has no pause.
    pub(super) fn delays(self, block_sizes: &[u64], turn_bytes: u64) -> Vec<Duration> {
        let min_weight = turn_bytes.div_ceil(MAX_BLOCKS_IN_TURN);
        let weights = block_sizes.iter().map(|bytes| min_weight.max(*bytes));
        let turns = weights.clone().sum::<u64>().div_ceil(turn_bytes);
        let mut weight_before = 0;
        let mut delays = Vec::new();
        for weight in weights {
            delays.push(self.delay(weight_before / turn_bytes, turns));
            weight_before += weight;
        }
        delays
    }

    pub(super) fn is_next_requested(self) -> bool {
        matches!(self, Self::Spread { is_requested, .. } if is_requested())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spread(block_sizes: &[u64], previous_interval_s: u64) -> Vec<Duration> {
        let mode = UploadMode::Spread {
            previous_interval: Duration::from_secs(previous_interval_s),
            is_requested: &|| false,
        };
        mode.delays(block_sizes, BLOCK_BYTES)
    }

    #[test]
    fn eight_small_blocks_take_the_turn_of_a_full_one() {
        let each_second: Vec<_> = (0..10).map(Duration::from_secs).collect();
        assert_eq!(spread(&[BLOCK_BYTES; 10], 60), each_second);
        let in_eights: Vec<_> = each_second.iter().flat_map(|it| [*it; 8]).collect();
        assert_eq!(spread(&[5_000; 80], 60), in_eights);
        assert_eq!(spread(&[5_000; 8], 60), [Duration::ZERO; 8]);
    }

    #[test]
    fn more_blocks_do_not_prolong_a_checkpoint() {
        for (interval_s, limit) in [(600, MAX_SPREAD), (4, Duration::from_secs(2))] {
            let last = spread(&[5_000; 2_000], interval_s).pop().unwrap();
            assert!(limit / 2 < last && last < limit, "{last:?}");
        }
    }

    #[test]
    fn takeovers_and_purges_have_no_pauses() {
        for mode in [UploadMode::Urgent, UploadMode::Background] {
            assert_eq!(mode.delays(&[5_000; 80], BLOCK_BYTES), [Duration::ZERO; 80]);
        }
    }
}
