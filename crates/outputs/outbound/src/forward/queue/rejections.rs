//! Finds in a Destination's dead letters how many events its service had rejected before the gateway's start.

use std::{cmp::Reverse, sync::atomic::Ordering};

use super::steps::Queue;
use crate::forward::receiver::Receiver;
use api::{decision::QueueSpec, destination::DestinationReason};
use base::{Millis, QueueId};

/// Number of a queue's newest dead letters that are read: a few times the rejections that `giveUpOn` allows in a row.
const LETTERS_READ: usize = 16;

/// Number of a Destination's queues that are read, for the same reason. Each rejection may lie in another one.
const QUEUES_READ: usize = 16;

impl Queue {
    /// Counts the rejected events that nobody has retried or cancelled against the limit of `giveUpOn`, once.
    ///
    /// The journal doesn't know whether a success has followed them. In that doubt, events stay in the queue.
    pub(super) async fn recall_rejections(&self, receiver: &Receiver) {
        let is_done = &self.link.has_recalled_rejections;
        if !is_done.load(Ordering::Relaxed)
            && let Receiver::Http(http) = receiver
            && http.has_give_up_on()
        {
            Box::pin(http.recall_rejections(self.count_rejections())).await;
        }
        is_done.store(true, Ordering::Relaxed);
    }

    async fn count_rejections(&self) -> usize {
        let mut count = 0;
        for queue in self.queues_with_letters() {
            count += self.count_rejected_letters(queue).await;
        }
        count
    }

    /// Returns the Destination's queues that have last given an event up. Their own tasks may start later than this one.
    fn queues_with_letters(&self) -> Vec<QueueId> {
        let (journal, own) = (&self.shared.gateway.queues, &self.link.spec);
        let mut queues = journal.letter_counts();
        queues.retain(|(id, letters)| {
            let name = id.split_forward_queue().map(|(_, name)| name);
            letters.unhandled > 0 && name == Some(own.forward.destination.as_str())
        });
        queues.sort_by_key(|(_, letters)| Reverse(letters.last_given_up_at));
        let is_of_team = |id: &QueueId| {
            let spec = journal.spec(id);
            let spec = spec.and_then(|it| serde_json::from_str::<QueueSpec>(&it).ok());
            spec.is_some_and(|it| {
                it.ingestor.namespace == own.ingestor.namespace
                    && it.ingestor.namespace_uid == own.ingestor.namespace_uid
            })
        };
        let ids = queues.into_iter().map(|(id, _)| id);
        ids.filter(is_of_team).take(QUEUES_READ).collect()
    }

    async fn count_rejected_letters(&self, queue: QueueId) -> usize {
        let journal = &self.shared.gateway.queues;
        let letters = journal.unreplayed_letters(std::slice::from_ref(&queue));
        let after = letters.iter().nth_back(LETTERS_READ).map(|(_, id)| *id);
        let is_own = Box::new(move |owner: &QueueId| *owner == queue);
        // Retried letters may lie between the others.
        let newest = journal.letters_of(is_own, Millis(0), after, 4 * LETTERS_READ);
        let rejected = DestinationReason::ReceiverRejected.as_str();
        let newest = newest.await.into_iter();
        newest
            .filter(|it| !it.replayed && *it.letter.reason == *rejected)
            .count()
    }
}
