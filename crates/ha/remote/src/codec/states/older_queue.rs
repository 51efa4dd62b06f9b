//! Recovers the facts that gateways before 0.7.0 report only within the messages of a forward queue.

use base::failing_events::BreakingEvent;
use journal::facts::ForwardState;

pub(super) fn read_messages(queue: &mut ForwardState) {
    if let Some(failure) = &mut queue.failure {
        queue.breaking_event = match &mut queue.failing_events {
            Some(events) => {
                let event = take_breaking_event(&mut events.last_failure);
                failure.message = events.message();
                event
            }
            None => take_breaking_event(&mut failure.message),
        };
    }
    let letter = queue
        .recent_problem
        .as_ref()
        .filter(|it| it.reason == "DeadLetters");
    if let Some(letter) = letter {
        // The message is `… . Reason: response`.
        let before_response = letter.message.split_once(": ").map(|(it, _)| it);
        let reason = before_response.and_then(|it| it.rsplit(' ').next());
        queue.last_letter_reason = reason.map(str::to_owned);
    }
}

/// The sentences count only at the start of a failure, since a service's response may follow.
fn take_breaking_event(failure: &mut String) -> Option<BreakingEvent> {
    let (id, rest) = failure
        .strip_prefix("the event ")?
        .split_once(" keeps breaking connections, and may crash the service. `")?;
    let (command, rest) = rest.split_once("` gives it up: ")?;
    let event =
        (!id.contains(' ')).then(|| BreakingEvent::new(id.to_owned(), command.to_owned()))?;
    *failure = rest.to_owned();
    Some(event)
}

#[cfg(test)]
mod tests {
    use super::*;
    use journal::facts::ForwardProblem;

    const NAMED: &str = "the event e1 keeps breaking connections, and may crash the service. `zen-fabric cancel -n shop --destination billing e1` gives it up: reset";

    fn problem(reason: &str, message: &str) -> Option<ForwardProblem> {
        let (reason, message) = (reason.to_owned(), message.to_owned());
        Some(ForwardProblem { reason, message })
    }

    #[test]
    fn an_event_is_named_only_at_the_start_of_a_failure() {
        for (message, id) in [
            (NAMED, Some("e1")),
            (&format!("400 Bad Request: {NAMED}"), None),
        ] {
            let mut queue = ForwardState {
                failure: problem("Unreachable", message),
                ..ForwardState::default()
            };
            read_messages(&mut queue);
            assert_eq!(queue.breaking_event.as_ref().map(|it| &*it.webhook_id), id);
            assert_eq!(queue.explained_failure().unwrap().message, message);
        }
    }

    #[test]
    fn the_reason_of_a_dead_letter_precedes_the_response() {
        let mut queue = ForwardState {
            recent_problem: problem("DeadLetters", "events became dead letters. Expired: 422: x"),
            ..ForwardState::default()
        };
        read_messages(&mut queue);
        assert_eq!(queue.last_letter_reason.as_deref(), Some("Expired"));
    }
}
