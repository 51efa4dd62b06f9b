//! Turns the failures of a queue into what the Ingestor's status says. It does no I/O.

use std::time::Duration;

use http::StatusCode;

use api::{destination::DestinationReason, ingestor::FORWARD_MESSAGE};
use base::{Millis, Position, failing_events::FailingEvents, pace::is_pacing_reason};
use decide::text::clip;
use delivery::shape::InvalidField;
use journal::{facts::ForwardProblem, outgoing::NotSent};
use ops::escaped::is_terminal_control;

/// Time for which a queue must have failed to count as behind. Shorter failures mostly end by themselves.
pub(super) const BEHIND_AFTER: Duration = Duration::from_secs(10);

/// Shortest time between two messages with the same reason. Answers may all differ, and each costs a status write.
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
    pub(super) behind_since: Option<Millis>,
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

    /// Returns the reason why events wait although nothing fails.
    pub(super) fn pacing_reason(&self) -> Option<&str> {
        Some(self.failure.as_ref()?.reason.as_str()).filter(|it| is_pacing_reason(it))
    }
}

/// Cuts a message behind the HTTP status that it names, for the log. The response's body follows there, which can quote
/// the event, and nobody can erase it from a log.
pub(super) fn without_response_body(message: &str) -> &str {
    let ends_with_status = |text: &&str| {
        let mut statuses = text
            .split(' ')
            .filter_map(|word| word.parse::<StatusCode>().ok());
        statuses.any(|status| text.ends_with(&status.to_string()))
    };
    let mut beginnings = message
        .match_indices(": ")
        .filter_map(|(at, _)| message.get(..at));
    beginnings.find(ends_with_status).unwrap_or(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_gets_no_response_body() {
        for (message, logged) in [
            (
                "422 Unprocessable Entity: no user ann: 404 Not Found: x",
                "422 Unprocessable Entity",
            ),
            (
                "after 3 attempts: 500 Internal Server Error: ann",
                "after 3 attempts: 500 Internal Server Error",
            ),
            (
                "499 <unknown status code>: ann",
                "499 <unknown status code>",
            ),
            (
                "connect to port 443: refused",
                "connect to port 443: refused",
            ),
        ] {
            assert_eq!(without_response_body(message), logged);
        }
    }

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
