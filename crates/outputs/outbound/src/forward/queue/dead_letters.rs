//! Gives events up, and tries again for those whose dead letter had no room.

use std::{sync::Arc, time::Duration};

use futures::FutureExt as _;

use super::{JOURNAL_RETRY, QueueTask, route::Route};
use crate::forward::health::status_text;
use base::{Letter, Position};
use delivery::{
    attempts::AttemptLine,
    schedule::{Attempt, AttemptEnd},
};
use journal::SubscriptionError;
use reports::facts::ForwardProblem;

/// Wait after the disk has failed on a dead letter. Only another request tells whether it works again.
const FAILED_WRITE_RETRY: Duration = Duration::from_mins(1);

/// The smallest dead letter that the journal hasn't stored. Asking whether it fits costs the receiver no request.
pub(super) struct RefusedLetter {
    position: Position,
    event_bytes: u32,
    letter: Letter,
    pub(super) check_at: Duration,
}

impl QueueTask {
    /// Turns an event into a dead letter. If that can't be stored, the attempt ends as `otherwise`.
    pub(super) fn give_up(
        &self,
        attempt: Attempt,
        line: Option<Box<AttemptLine>>,
        letter: ForwardProblem,
        otherwise: AttemptEnd,
    ) {
        let number = self.number_of(&attempt);
        let to_store = self.quoting_letter(attempt.journal_position, &letter);
        let letter = (letter, to_store);
        let storing = Arc::clone(&self.queue).give_up((attempt, number), line, letter, otherwise);
        self.steps.push(storing.boxed());
    }

    /// Reports why a dead letter isn't stored, if it isn't. `None`: the event stays in the queue.
    pub(super) fn on_dead_letter(
        &mut self,
        attempt: &Attempt,
        letter: ForwardProblem,
        stored: Result<bool, SubscriptionError>,
        now: Duration,
    ) -> Option<AttemptEnd> {
        let spec = &self.queue.link.spec;
        let wait = if stored.is_ok() {
            JOURNAL_RETRY
        } else {
            FAILED_WRITE_RETRY
        };
        let why = match stored {
            Ok(false) if self.queue.has(attempt.journal_position) => format!(
                "dead letters fill the Ingestor's share of the journal. Send them with `zen-fabric retry --failed -n {} --ingestor {}`, or give them up with `cancel` in place of `retry`",
                spec.ingestor.namespace, spec.ingestor.name
            ),
            // It is stored, or was discarded during its last attempt.
            Ok(_) => return Some(AttemptEnd::Removed),
            Err(error) => error.to_string(),
        };
        let event_bytes = attempt.event.bytes;
        if self
            .refused_letter
            .as_ref()
            .is_none_or(|it| event_bytes < it.event_bytes)
        {
            self.refused_letter = Some(RefusedLetter {
                position: attempt.journal_position,
                event_bytes,
                letter: self.quoting_letter(attempt.journal_position, &letter),
                check_at: now + wait,
            });
        }
        let message = format!("an event stays queued, since {why}: {}", letter.message);
        self.last_failure = Some(ForwardProblem {
            reason: letter.reason,
            message: status_text(&message),
        });
        if matches!(self.routes.route, Route::Gone(_)) {
            self.blocked_until = now + JOURNAL_RETRY;
        }
        None
    }

    pub(super) fn retry_if_letter_has_room(&mut self, now: Duration) {
        let Some(refused) = self.refused_letter.as_mut().filter(|it| now >= it.check_at) else {
            return;
        };
        let journal = &self.queue.shared.gateway.queues;
        if journal.lacks_room_for_letter(&self.queue.link.id, refused.position, &refused.letter) {
            refused.check_at = now + JOURNAL_RETRY;
        } else {
            self.refused_letter = None;
            self.schedule.retry_postponed(now);
        }
    }
}
