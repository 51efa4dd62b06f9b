//! Turns the failures of a queue into what the Ingestor's status says. It does no I/O.

use std::time::Duration;

use api::{destination::DestinationReason, ingestor::FORWARD_MESSAGE};
use base::{
    Millis, Position,
    failing_events::{BreakingEvent, FailingEvents},
    pace::is_pacing_reason,
};
use decide::text::clip;
use delivery::shape::InvalidField;
use ops::escaped::is_terminal_control;
use reports::{facts::ForwardProblem, outgoing::NotSent};

/// Time for which a queue must have failed to count as behind. Shorter failures mostly end by themselves.
pub(super) const BEHIND_AFTER: Duration = Duration::from_secs(10);

/// Shortest time between two messages with the same reason. Messages may all differ, and each costs a status write.
const NEW_MESSAGE_EVERY: Duration = Duration::from_secs(10);

/// Returns a message that fits into a status, and has no character that a terminal obeys.
pub(super) fn status_text(message: &str) -> String {
    clip(&message.replace(is_terminal_control, " "), FORWARD_MESSAGE)
}

pub(super) fn problem(reason: DestinationReason, message: &str) -> ForwardProblem {
    ForwardProblem {
        reason: reason.as_str().to_owned(),
        message: status_text(message),
    }
}

pub(super) fn problem_of(error: &NotSent) -> ForwardProblem {
    if let NotSent::Held { reason, message } = error {
        return ForwardProblem {
            reason: reason.clone(),
            message: status_text(message),
        };
    }
    problem(DestinationReason::ReadFailed, &error.to_string())
}

pub(super) fn problem_of_field(invalid: &InvalidField) -> ForwardProblem {
    problem(
        invalid.reason,
        &format!("{}: {}", invalid.field, invalid.why),
    )
}

/// Why events of a queue wait.
pub(super) enum Hindrance<'a> {
    /// `spec.enabled` is false, or events wait for `rateLimit`, `ordered` or the window. These are normal states.
    Paused(&'a ForwardProblem),
    /// Nothing has reached the receiver for this time.
    Outage(&'a ForwardProblem, Duration),
    /// So many events have failed for this time, while the receiver accepts others.
    SingleEvents(usize, &'a ForwardProblem, Duration),
}

impl Hindrance<'_> {
    /// Returns whether the status will say something else once more time has passed.
    pub(super) fn is_young(&self) -> bool {
        match self {
            Self::Paused(_) => false,
            Self::Outage(_, lasted) | Self::SingleEvents(_, _, lasted) => *lasted < BEHIND_AFTER,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct QueueHealth {
    pub(super) host: Option<String>,
    /// UID of the Destination, whose status shows the queue after its Ingestor is deleted.
    pub(super) destination_uid: Option<String>,
    pub(super) destination_generation: Option<i64>,
    pub(super) tried_up_to: Option<Position>,
    pub(super) failure: Option<ForwardProblem>,
    pub(super) failing_events: Option<FailingEvents>,
    pub(super) breaking_event: Option<BreakingEvent>,
    pub(super) behind_since: Option<Millis>,
    /// Set by the supervisor, in its copy.
    pub(super) waiting_since: Option<Millis>,
    /// When a user has last resumed the Destination, as its status says, or retried the oldest event.
    pub(super) restarted_by_user_at: Millis,
    /// True if events have waited for `rateLimit` at this gateway within the last half minute.
    pub(super) was_rate_limited: bool,
    pub(super) is_namespace_deleted: bool,
    /// Whether the last usable Destination allows a request to be repeated.
    pub(super) may_repeat: Option<bool>,
    message_changed_at: Millis,
}

impl QueueHealth {
    /// Sets why events wait at present. `None`: the queue works.
    pub(super) fn update(&mut self, hindrance: Option<&Hindrance<'_>>, now: Millis) {
        let behind_since = self.behind_since.take();
        let mut failing_events = None;
        let failure = match hindrance {
            Some(Hindrance::Paused(problem)) => (*problem).clone(),
            Some(Hindrance::Outage(problem, lasted)) => {
                let since = behind_since.unwrap_or_else(|| now.minus(*lasted));
                self.behind_since = (*lasted >= BEHIND_AFTER).then_some(since);
                (*problem).clone()
            }
            Some(Hindrance::SingleEvents(count, last, lasted)) if *lasted >= BEHIND_AFTER => {
                let failing = FailingEvents::new(*count as u64, last.message.clone());
                let message = failing_events.insert(failing).message();
                problem(DestinationReason::EventsFailing, &message)
            }
            Some(Hindrance::SingleEvents(..)) | None => {
                self.failure = None;
                self.failing_events = None;
                return;
            }
        };
        let has_same_reason = self
            .failure
            .as_ref()
            .is_some_and(|old| old.reason == failure.reason);
        if !has_same_reason || now.since(self.message_changed_at) >= NEW_MESSAGE_EVERY {
            (self.failure, self.message_changed_at) = (Some(failure), now);
            self.failing_events = failing_events;
        }
    }

    /// Returns the reason why nothing reaches the receiver, once that has lasted or if it is paused.
    pub(super) fn blocked_reason(&self) -> Option<&str> {
        let reason = &self.failure.as_ref()?.reason;
        (self.behind_since.is_some() || *reason == DestinationReason::Disabled).then_some(reason)
    }

    /// Returns whether events wait only because the Destination's spec says so.
    pub(super) fn is_wait_intended(&self) -> bool {
        self.failure
            .as_ref()
            .is_some_and(|ForwardProblem { reason, .. }| {
                *reason == DestinationReason::Disabled
                || *reason == DestinationReason::RateLimited
                // Gateways that take turns wait for the limit in turns too.
                || *reason == DestinationReason::WaitingForTurn && self.was_rate_limited
            })
    }

    /// Returns the reason why events wait although nothing fails.
    pub(super) fn pacing_reason(&self) -> Option<&str> {
        Some(self.failure.as_ref()?.reason.as_str()).filter(|it| is_pacing_reason(it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_behind_after_ten_seconds_and_its_message_changes_slowly() {
        let mut health = QueueHealth::default();
        let mut fail = |second: u32, reason| {
            let failure = problem(reason, &format!("request\n{second}"));
            let failing_for = Duration::from_secs(second.into());
            health.update(
                Some(&Hindrance::Outage(&failure, failing_for)),
                Millis(50_000).plus(failing_for),
            );
            (health.failure.clone().unwrap().message, health.behind_since)
        };
        assert_eq!(
            fail(0, DestinationReason::Unreachable),
            ("request 0".into(), None)
        );
        assert_eq!(
            fail(9, DestinationReason::Unreachable),
            ("request 0".into(), None)
        );
        assert_eq!(
            fail(10, DestinationReason::Unreachable),
            ("request 10".into(), Some(Millis(50_000)))
        );
        assert_eq!(
            fail(11, DestinationReason::ReceiverFails),
            ("request 11".into(), Some(Millis(50_000)))
        );
        health.update(None, Millis(70_000));
        assert_eq!((health.failure, health.behind_since), (None, None));
    }

    #[test]
    fn neither_a_pause_nor_single_events_are_behind() {
        let (mut health, long) = (QueueHealth::default(), Duration::from_mins(5));
        let mut shown = |hindrance| {
            health.update(Some(&hindrance), Millis(0));
            let reason = health.failure.as_ref().map(|it| it.reason.clone());
            (reason.unwrap_or_default(), health.behind_since.is_some())
        };
        let answer = problem(DestinationReason::ReceiverFails, "500 \u{202e}");
        assert_eq!(answer.message, "500  ");
        let paused = problem(DestinationReason::Disabled, "");
        assert_eq!(
            shown(Hindrance::Outage(&answer, long)),
            ("ReceiverFails".into(), true)
        );
        assert_eq!(
            shown(Hindrance::Paused(&paused)),
            ("Disabled".into(), false)
        );
        assert_eq!(
            shown(Hindrance::SingleEvents(1, &answer, Duration::ZERO)),
            ("".into(), false)
        );
        assert_eq!(
            shown(Hindrance::SingleEvents(1, &answer, long)),
            ("EventsFailing".into(), false)
        );
    }
}
