//! Finds in a queue's dead letters how many events its service had rejected before the gateway's start.

use std::sync::atomic::Ordering;

use super::steps::Queue;
use crate::forward::receiver::Receiver;
use api::destination::DestinationReason;
use base::{Millis, QueueId};

/// Number of the newest dead letters that are read: a few times the rejections that `giveUpOn` allows in a row.
const LETTERS_READ: usize = 16;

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
            http.add_earlier_rejections(self.count_rejected_letters().await);
        }
        is_done.store(true, Ordering::Relaxed);
    }

    async fn count_rejected_letters(&self) -> usize {
        let (journal, queue) = (&self.shared.gateway.queues, self.link.id.clone());
        let letters = journal.unreplayed_letters(std::slice::from_ref(&queue));
        if letters.is_empty() {
            return 0;
        }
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
