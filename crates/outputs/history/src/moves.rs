//! Follows the events of a local journal after their copies have moved into the gateway's stored one.
//!
//! A moved copy keeps its id and its time of acceptance, by which attempts and queues name it.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    History, KeptEvent,
    attempts::{EventKey, key_of},
};
use base::QueueId;
use journal::forward::ForwardQueues;

impl History {
    /// Lets this history show what becomes of its events in the journal of `other`. Call it before each move.
    pub fn follow_moves_to(&self, other: &Arc<Self>) {
        *self.moves_to.lock() = Arc::downgrade(other);
        let tallies = self.gateway.queues.tallies().into_iter();
        let concerned = tallies.filter(|(_, it)| it.backlog + it.deduplicated > 0);
        if let Some(up_to) = concerned.filter_map(|(_, it)| it.last_accepted_at).max() {
            other.attempts.share_with(Arc::clone(&self.attempts), up_to);
        }
    }

    /// Returns those of `events` whose copy waits in the other journal, each with its Destination.
    pub(crate) async fn waiting_elsewhere(
        &self,
        events: &[KeptEvent],
    ) -> BTreeSet<(String, EventKey)> {
        let (other, mut found) = (self.moves_to.lock().upgrade(), BTreeSet::new());
        let (Some(other), Some(first)) = (other, events.first()) else {
            return found;
        };
        let keys = events.iter().map(|it| key_of(&it.event)).collect();
        let names: BTreeSet<_> = events.iter().flat_map(|it| &it.destinations).collect();
        for name in names {
            let queue = first.event.ingestor.forward_queue(name);
            if self.gateway.journal.tally(&queue).deduplicated > 0 {
                let waiting = waiting_in(&*other.gateway.queues, &queue, &keys).await;
                found.extend(waiting.into_iter().map(|key| (name.clone(), key)));
            }
        }
        found
    }
}

/// Returns those of `keys` for which a copy waits in a queue.
pub(crate) async fn waiting_in(
    queues: &dyn ForwardQueues,
    queue: &QueueId,
    keys: &BTreeSet<EventKey>,
) -> Vec<EventKey> {
    // The journal's index has only the time of acceptance, which several events may share.
    let times: Vec<_> = keys.iter().map(|(accepted_at, _)| *accepted_at).collect();
    let mut found = Vec::new();
    for position in queues.waiting_accepted_at(queue, &times) {
        let copies = queues.read(queue, &[position]).await.unwrap_or_default();
        let read = copies.iter().flatten().map(|it| key_of(&it.event));
        found.extend(read.filter(|key| keys.contains(key)));
    }
    found
}
