//! Finds the copies that Destinations got when an event came. Those of a large event can lie anywhere in front of it.

use crate::{History, KeptEvent, attempts::key_of, moves::waiting_in};
use base::{Position, QueueId, RecordId};

/// Number of dead letters that are listed at once. Each has a message of up to 4 KiB.
const LETTER_BATCH: usize = 512;

impl History {
    /// Returns the Destinations for which an event's first copy still waits.
    pub(crate) async fn waiting_destinations<'a>(&self, kept: &'a KeptEvent) -> Vec<&'a str> {
        let queues = &*self.gateway.queues;
        let mut waiting = Vec::new();
        for name in &kept.destinations {
            let queue = kept.event.ingestor.forward_queue(name);
            let is_waiting = if let Some(RecordId { position, .. }) = kept.copy_record(name) {
                let next = queues.oldest_after(&queue, position.0.checked_sub(1).map(Position));
                next.is_some_and(|it| it.position == position)
            } else {
                let keys = [key_of(&kept.event)].into();
                !waiting_in(queues, &queue, &keys).await.is_empty()
            };
            waiting.extend(is_waiting.then_some(name.as_str()));
        }
        waiting
    }

    /// Returns the record at which to look for the first copy's dead letter. `None`: it can't have one.
    pub(crate) async fn letter_record(
        &self,
        kept: &KeptEvent,
        destination: &str,
    ) -> Option<RecordId> {
        let adjacent = kept.copy_record(destination);
        let mut with_copy = kept.destinations.iter().chain(&kept.withheld);
        if adjacent.is_some() || !with_copy.any(|it| it == destination) {
            return adjacent;
        }
        let event = &kept.event;
        let mut after = None;
        loop {
            let queue = event.ingestor.forward_queue(destination);
            let is_wanted = Box::new(move |it: &QueueId| *it == queue);
            let listing =
                self.gateway
                    .queues
                    .letters_of(is_wanted, event.accepted_at, after, LETTER_BATCH);
            let letters = listing.await;
            let mut of_that_time = letters
                .iter()
                .filter(|it| it.accepted_at == event.accepted_at);
            if let Some(letter) = of_that_time.find(|it| it.event_id == event.event_id) {
                return Some(letter.id.record);
            }
            // Dead letters are listed by position, and no first copy lies behind the history's.
            let last = letters
                .last()
                .filter(|it| it.id.record.position < kept.id.position)?;
            after = Some(last.id);
        }
    }
}
