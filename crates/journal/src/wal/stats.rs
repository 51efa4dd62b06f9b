use std::time::Duration;

use super::{engine::Engine, index::to_u64};
use crate::{AppendError, Stats};

impl Engine {
    /// Returns the journal's sizes and counts, for [`Log::stats`](crate::port::Log::stats).
    pub(super) fn stats(&self) -> Stats {
        let state = self.state();
        let now = self.clock.now();
        let window = state
            .index
            .keys
            .oldest_accepted_at()
            .map(|at| now.0.saturating_sub(at.0));
        Stats {
            disk_bytes: state.disk_bytes(),
            limit_bytes: self.options.total_bytes,
            live_bytes: state.live_bytes(),
            room_bytes: self.room_bytes(&state),
            segments: to_u64(state.index.segments.len()),
            backlog: state.index.backlog,
            keys: to_u64(state.index.keys.len()),
            keys_evicted: state.index.keys.evicted,
            key_window: window
                .map(|window| Duration::from_millis(u64::try_from(window).unwrap_or(0))),
            letters: state.index.letter_count,
            letters_evicted: state.index.letters_evicted,
            torn_bytes: state.torn_bytes,
            damaged: state.index.damaged,
            syncs: state.syncs,
            appended: state.appended,
            served: to_u64(state.subscribers.by_bucket.len()),
            claims: state.claim_stats.granted,
            claims_refused: state.claim_stats.refused,
            commits_refused: state.claim_stats.commits_refused,
            unavailable: state
                .refusal
                .as_ref()
                .map(|failure| AppendError::from(failure.clone()).to_string()),
        }
    }
}
