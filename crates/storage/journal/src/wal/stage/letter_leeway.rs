//! Lets events become dead letters, and dead letters be retried, when senders are refused already.
//!
//! Neither adds an event, but a dead letter is a little larger than its event, and the retry of one failed item stores
//! the whole event again. No state may be one that only a cancellation ends.

use super::State;
use crate::{
    AppendError,
    wal::{engine::Engine, index::to_u64},
};
use base::{IngestorUid, Letter, Position, letter_kind::LetterKind};

/// Upper bound for the bytes that the entry of a dead letter has beside its event, its reason and its message.
const LETTER_OVERHEAD_BYTES: usize = 128;

/// Quarters of a share, and of the journal's spare eighth, by which each may exceed the limits for new events.
const QUARTERS_FOR_LETTERS: u64 = 1;
const QUARTERS_FOR_RETRIES: u64 = 2;

/// A core's dead letter holds up its Ingestor, also the retries that would make room. So only the journal's own end
/// refuses it.
const QUARTERS_FOR_CORES: u64 = 3;

/// Retries may always wait in this part of a share, however much its dead letters take.
const PART_FOR_RETRIES: u64 = 8;

impl Engine {
    /// Returns whether a waiting event may become these dead letters. `None`: it doesn't wait.
    pub(in crate::wal) fn has_room_for_letters(
        &self,
        state: &State,
        queue: &IngestorUid,
        position: Position,
        letters: &[Letter],
    ) -> Option<bool> {
        let index = &state.index;
        let queue_id = index.ingestor_id(queue)?;
        let event_bytes = u64::from(index.queued_event(queue_id, position.0)?.location.len);
        let texts = letters.iter();
        let added = texts.map(|it| it.reason.len() + it.message.len() + LETTER_OVERHEAD_BYTES);
        let added = to_u64(added.sum());
        let kind = LetterKind::of(letters);
        if kind.is_owed() {
            let pending = &state.pending_owed_bytes;
            return Some(index.has_room_for_owed_letter(queue_id, event_bytes + added, pending));
        }
        let known = index.ingestor(queue_id)?;
        // The last one may overdraw the leeway. Otherwise an event with many failed items might never fit.
        Some(
            if !kind.is_in_share() || known.queue.replays.contains(&position.0) {
                true
            } else if known.owner.is_none() {
                self.journal_has_leeway(state, 0, QUARTERS_FOR_CORES)
            } else {
                self.journal_has_leeway(state, 0, QUARTERS_FOR_LETTERS)
                    && state.share_bytes(queue_id) <= self.share_with(QUARTERS_FOR_LETTERS)
            },
        )
    }

    /// Checks whether the retry of a dead letter that takes room of the share may store `bytes`.
    pub(super) fn check_room_for_retry(
        &self,
        state: &State,
        ingestor: u32,
        bytes: u64,
    ) -> Result<(), AppendError> {
        let disk_bytes = state.disk_bytes() + state.pending_total_bytes;
        if disk_bytes + bytes > self.options.total_bytes
            || !self.journal_has_leeway(state, bytes, QUARTERS_FOR_RETRIES)
        {
            return Err(AppendError::Full);
        }
        // Retries that are being written don't count, since their dead letters still do.
        let (waiting, failed) = state.index.waiting_and_failed_bytes(ingestor);
        let is_within_leeway = waiting + failed <= self.share_with(QUARTERS_FOR_RETRIES);
        let is_within_own_part = || {
            waiting <= self.options.share_bytes / PART_FOR_RETRIES
                && !self.is_reserved_for_others(state, ingestor, self.free_bytes(state))
        };
        if is_within_leeway || is_within_own_part() {
            return Ok(());
        }
        Err(AppendError::ShareFull)
    }

    const fn share_with(&self, quarters: u64) -> u64 {
        self.options.share_bytes + self.options.share_bytes / 4 * quarters
    }

    fn journal_has_leeway(&self, state: &State, bytes: u64, quarters: u64) -> bool {
        let max_live = self.options.max_live_bytes();
        let live = state.live_bytes() + self.sharing.used_by_others() + state.pending_total_bytes;
        live + bytes <= max_live + max_live / 7 / 4 * quarters
    }
}
