use super::{engine::Engine, index::to_u64};
use crate::{AppendError, Stats};

/// Counts since the journal was opened.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClaimStats {
    pub(super) granted: u64,
    pub(super) refused: u64,
    pub(super) commits_refused: u64,
}

impl Engine {
    /// Returns the journal's sizes and counts, for metrics. `keys` are idempotency keys, `letters` dead letters,
    /// `served` the buckets that have a core, `claims` granted takeovers of buckets, and `damaged` lost events.
    pub(super) fn stats(&self) -> Stats {
        let state = self.state();
        let now = self.clock.now();
        let oldest_key = state.index.keys.oldest_accepted_at();
        let refusal = state.write_failure.clone().map(AppendError::from);
        Stats {
            disk_bytes: state.disk_bytes(),
            limit_bytes: self.options.total_bytes,
            live_bytes: state.live_bytes(),
            room_bytes: self.free_bytes(&state),
            segments: to_u64(state.index.segments.len()),
            backlog: state.index.backlog,
            keys: to_u64(state.index.keys.len()),
            keys_evicted: state.index.keys.evicted,
            key_window: oldest_key.map(|accepted_at| now.since(accepted_at)),
            letters: state.index.letter_count,
            letters_evicted: state.index.letters_evicted,
            torn_bytes: state.torn_bytes,
            damaged: state.index.damaged_events,
            syncs: state.syncs,
            appended: state.appended_events,
            served: to_u64(state.subscribers.by_bucket.len()),
            claims: state.claim_stats.granted,
            claims_refused: state.claim_stats.refused,
            commits_refused: state.claim_stats.commits_refused,
            unavailable: refusal.map(|error| error.to_string()),
        }
    }
}
