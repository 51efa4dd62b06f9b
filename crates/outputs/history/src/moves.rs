//! Follows the events of a local journal after their copies have moved into the gateway's stored one.
//!
//! A moved copy keeps its id and its time of acceptance, by which attempts and queues name it.

use std::{collections::BTreeSet, sync::Arc};

use crate::{
    History, KeptEvent,
    attempts::{EventKey, key_of},
    search::MAX_EVENTS,
};
use base::{Position, QueueId};
use journal::forward::ForwardQueues;

/// Size of the copies that are read together to learn their ids.
const READ_BYTES: usize = 512 << 10;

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
    let positions = at_times_of(queues, queue, keys);
    read_keys(queues, queue, &positions, keys).await
}

/// Returns those of `keys` for which a replay or a resend waits in a queue.
pub(crate) async fn replays_in(
    queues: &dyn ForwardQueues,
    queue: &QueueId,
    keys: &BTreeSet<EventKey>,
) -> Vec<EventKey> {
    let mut positions = at_times_of(queues, queue, keys);
    positions.retain(|it| queues.is_replay(queue, *it));
    read_keys(queues, queue, &positions, keys).await
}

/// The journal's index has only the time of acceptance, which all entries of a batch share.
fn at_times_of(
    queues: &dyn ForwardQueues,
    queue: &QueueId,
    keys: &BTreeSet<EventKey>,
) -> Vec<Position> {
    let times: Vec<_> = keys.iter().map(|(accepted_at, _)| *accepted_at).collect();
    queues.waiting_accepted_at(queue, &times)
}

/// Returns those of `keys` that the copies at these positions have.
async fn read_keys(
    queues: &dyn ForwardQueues,
    queue: &QueueId,
    mut unread: &[Position],
    keys: &BTreeSet<EventKey>,
) -> Vec<EventKey> {
    let size_at = |position: &Position| {
        let copy = queues.oldest_after(queue, position.0.checked_sub(1).map(Position));
        copy.map_or(0, |it| it.bytes as usize)
    };
    let mut found = Vec::new();
    while !unread.is_empty() {
        let count = count_of_one_read(unread.iter().map(size_at));
        let positions = unread.split_off(..count).unwrap_or_default();
        let copies = queues.read(queue, positions).await.unwrap_or_default();
        let read = copies.iter().flatten().map(|it| key_of(&it.event));
        found.extend(read.filter(|key| keys.contains(key)));
    }
    found
}

/// Returns how many of the copies with these sizes are read together: as many as fit, and at least one.
fn count_of_one_read(sizes: impl Iterator<Item = usize>) -> usize {
    let mut bytes = 0;
    let fitting = sizes.take(MAX_EVENTS).take_while(|size| {
        bytes += size;
        bytes <= READ_BYTES
    });
    fitting.count().max(1)
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn small_copies_share_a_read_and_a_large_one_has_its_own() {
        let count = |size| count_of_one_read(repeat_n(size, 10_000));
        assert_eq!(count(500), MAX_EVENTS);
        assert_eq!(count(READ_BYTES / 4), 4);
        assert_eq!(count(25 * READ_BYTES), 1);
    }
}
