//! Finds the records of one event that still wait, or are dead letters.

use super::Index;
use crate::remains::{Remainder, RemainderState, StoredGroup};
use base::Millis;

/// Number of positions in front of an event's own record that its copies can have: 8 Destinations, and the history.
const MAX_COPIES: u64 = 9;

impl Index {
    /// Records of a neighbour from the same millisecond may be among them.
    pub(in crate::wal) fn remains(&self, event: StoredGroup<'_>) -> Vec<Remainder> {
        let Some(ingestor) = self.ingestor_id(event.ingestor) else {
            return Vec::new();
        };
        let own = event.own_record.position.0;
        let of_key = || Some(self.keys.by_position(own)?.accepted_at);
        let accepted_at = event.accepted_at.or_else(of_key);
        let copies = self.forward_queues_of(ingestor).iter().flat_map(|queue| {
            let positions = own.saturating_sub(MAX_COPIES)..own;
            positions.filter_map(move |at| self.remainder(*queue, at, accepted_at))
        });
        copies.chain(self.remainder(ingestor, own, None)).collect()
    }

    fn remainder(
        &self,
        queue_id: u32,
        position: u64,
        accepted_at: Option<Millis>,
    ) -> Option<Remainder> {
        let queue = self.ingestor(queue_id)?;
        let (state, its_time) = if let Some(waiting) = queue.queue.get(position) {
            let head_accepted_at = queue.queue.iter_after(None).next()?.accepted_at;
            let state = RemainderState::Waiting { head_accepted_at };
            (state, waiting.accepted_at)
        } else {
            let letters = self.dead_letters.get(&position);
            let letters = letters
                .filter(|it| it.ingestor == queue_id && it.kind.is_in_share() && !it.is_erased())?;
            (RemainderState::DeadLetter, letters.accepted_at)
        };
        let is_history = queue.uid.history_owner().is_some();
        (!is_history && accepted_at.is_none_or(|it| it == its_time)).then(|| Remainder {
            queue: queue.uid.clone(),
            record: self.record_id(position),
            state,
        })
    }
}
