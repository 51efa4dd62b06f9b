//! Lets events become dead letters, and dead letters be retried, when senders are refused already.
//!
//! Neither adds an event, but a dead letter is a little larger than its event, and stays for a moment beside its retry.
//! Retries get more leeway than dead letters, so that they always find some.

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
        // The last one may overdraw the leeway. Otherwise an event with many failed items might never fit.
        let has_leeway = || {
            self.check_leeway(state, queue_id, 0, QUARTERS_FOR_LETTERS)
                .is_ok()
        };
        Some(!kind.is_in_share() || has_leeway())
    }

    /// Checks whether the retry of a dead letter that takes room of the share may store `bytes`.
    pub(super) fn check_room_for_retry(
        &self,
        state: &State,
        ingestor: u32,
        bytes: u64,
    ) -> Result<(), AppendError> {
        if state.disk_bytes() + state.pending_total_bytes + bytes > self.options.total_bytes {
            return Err(AppendError::Full);
        }
        self.check_leeway(state, ingestor, bytes, QUARTERS_FOR_RETRIES)
    }

    fn check_leeway(
        &self,
        state: &State,
        ingestor: u32,
        bytes: u64,
        quarters: u64,
    ) -> Result<(), AppendError> {
        let (share, max_live) = (self.options.share_bytes, self.options.max_live_bytes());
        if state.share_bytes(ingestor) + bytes > share + share / 4 * quarters {
            return Err(AppendError::ShareFull);
        }
        let live = state.live_bytes() + self.sharing.used_by_others() + state.pending_total_bytes;
        if live + bytes > max_live + max_live / 7 / 4 * quarters {
            return Err(AppendError::Full);
        }
        Ok(())
    }
}
