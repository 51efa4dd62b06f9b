//! Finds out in the journal what became of an event's copies for Destinations.

use base::{IngestorUid, Position, RecordId};
use ops::recent::{Kind, RecentEvent, Row};

use super::PageServer;
use crate::forwards::{self, CopyState};

impl PageServer {
    /// Adds to `row`, which is about an event's Observation, what became of the event's copies for Destinations.
    pub(super) fn with_copies(&self, row: Row, event: &RecentEvent) -> Row {
        let mapping = self.current_mapping(&event.record.event.ingestor);
        let compiled = mapping.and_then(|mapping| mapping.compiled);
        let only_forwards = compiled.is_some_and(|it| !it.spec().makes_observations());
        let own = (!only_forwards || row.kind == Kind::Made).then_some(row);
        let queues = event.forward_queues.iter();
        let copies = queues
            .zip(forwards::copy_ids(event))
            .filter_map(|(queue, copy)| {
                let (_, name) = queue.split_forward_queue()?;
                Some((name, self.copy_state(queue, copy)))
            });
        forwards::forwarded_row(own, &copies.collect::<Vec<_>>())
    }

    fn copy_state(&self, queue: &IngestorUid, copy: RecordId) -> CopyState {
        let previous = copy.position.0.checked_sub(1).map(Position);
        let queues = self.journal.forward_queues();
        let next_waiting = queues.and_then(|queues| queues.oldest_after(queue, previous));
        if next_waiting.is_some_and(|next| next.position == copy.position) {
            CopyState::Waits
        } else if !self.journal.unsettled(copy).is_empty() {
            CopyState::DeadLetter
        } else if self.state.cache.lock().dead_letters.was_replayed(copy) {
            CopyState::Replayed
        } else {
            CopyState::Sent
        }
    }
}
