//! Skips an end that only the audience brings, at its first refusal.
//!
//! No `when` could exclude it, and the receiver may refuse every message without `details`. Set aside, a scan's fixes
//! would block all that follows.

use std::time::Instant;

use super::{Message, Outbox, Rejection};
use crate::notify::answer::{Reply, Verdict};

impl<P: Clone> Outbox<P> {
    pub(super) fn refuses_unselected_end(&self, message: &Message<P>, reply: &Reply<'_>) -> bool {
        matches!(message.content.items.as_slice(), [item] if item.is_unselected_end())
            && reply.verdict() == Verdict::Refused
            && self.strikes(reply) > 0
    }

    pub(super) fn skip_at_once(
        &mut self,
        now: Instant,
        message: Message<P>,
        reply: &Reply<'_>,
    ) -> Option<Rejection> {
        (self.retry_batch_size, self.front_strikes) = (None, 0);
        self.left_to_send_singly = self.left_to_send_singly.saturating_sub(1);
        self.commit_after_set_aside(message.checkpoint);
        // It was the later Observation of a round, which has no other to try.
        if !self.set_aside.is_empty() && self.has_no_items() {
            self.back_off(now, None);
        }
        Some(Rejection {
            observation: message.content.items.first()?.namespaced_name(),
            answer: reply.text.to_owned(),
        })
    }
}
