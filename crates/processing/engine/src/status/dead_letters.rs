//! Shows an Ingestor's dead letters until somebody has retried, cancelled or discarded them. It does no I/O.

use kube::ResourceExt as _;

use super::{StatusInputs, journal_usage::consequence_of_full_share, saturating_i64};
use api::{condition::Reason, ingestor::DEAD_LETTERS_OVERDUE};
use controllers::conditions::ConditionState;
use reports::facts::{ForwardProblem, ForwardState, IngestorState};

const fn unhandled(queue: &ForwardState) -> u64 {
    queue.letters.unhandled
}

const fn of_mapping(facts: &IngestorState) -> u64 {
    facts.journal_usage.unhandled_mapping_letters
}

/// Returns `status.unhandledDeadLetters`. It falls only if all gateways have reported.
pub(super) fn count(inputs: &StatusInputs<'_>) -> Option<i64> {
    let reported = inputs.facts.map(|facts| {
        let forwarded = facts.destinations.iter().map(unhandled);
        let forwarded = forwarded.chain([facts.journal_usage.inherited_letters]);
        saturating_i64(forwarded.fold(of_mapping(facts), u64::saturating_add))
    });
    let stored = inputs.ingestor.status.as_ref();
    let stored = stored.filter(|_| !inputs.whole || reported.is_none());
    let count = reported.max(stored.and_then(|it| it.unhandled_dead_letters));
    count.filter(|count| *count > 0)
}

/// Returns whether a queue's recent problem is a dead letter that [`condition`] shows for longer.
pub(super) fn outlasts(queue: &ForwardState, recent: &ForwardProblem) -> bool {
    recent.reason == Reason::DeadLetters.as_str() && unhandled(queue) > 0
}

/// Returns the condition for a new dead letter of the mapping, which matters more than the expression error that has
/// caused it. While no gateway reports, only this core's memory tells of it.
pub(super) fn recent_condition(
    inputs: &StatusInputs<'_>,
    message: String,
) -> Option<ConditionState> {
    match inputs.facts.map(of_mapping) {
        None => Some(ConditionState::new(
            true,
            Reason::DeadLetters.as_str(),
            message,
        )),
        Some(0) => None,
        Some(_) => condition(inputs),
    }
}

/// Returns `Degraded=True` while the Ingestor has such dead letters. The last one's cause is known for ten minutes.
pub(super) fn condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let count = count(inputs)?;
    let queues = inputs.facts.into_iter().flat_map(|it| &it.destinations);
    let mut names: Vec<&str> = Vec::new();
    let mut last = None;
    if inputs.facts.map(of_mapping) > Some(0) {
        names.push("Observations");
        last = inputs.letter.map(|(_, message)| message);
    }
    for queue in queues.filter(|it| unhandled(it) > 0) {
        names.push(&queue.name);
        let recent = queue.recent_problem.as_ref();
        last = last.or_else(|| Some(&recent.filter(|it| outlasts(queue, it))?.message));
    }
    let namespace = inputs.ingestor.namespace().unwrap_or_default();
    let filter = format!("--ingestor {}", inputs.ingestor.name_any());
    let advice = api::ingestor::dead_letters_advice(count, &namespace, &filter);
    let outputs = if names.is_empty() {
        String::new()
    } else {
        format!(" They were meant for {}.", names.join(", "))
    };
    let last = last.map(|it| format!(" Lately, {it}")).unwrap_or_default();
    let message = format!("{advice}.{outputs}{last}");
    Some(ConditionState::new(
        true,
        Reason::DeadLetters.as_str(),
        message,
    ))
}

/// Says what to do about dead letters that take a tenth of the share or more.
pub(super) fn share_taken(inputs: &StatusInputs<'_>) -> Option<String> {
    let tenths = inputs.facts?.journal_usage.letter_share_tenths;
    let advice = condition(inputs).filter(|_| tenths > 0)?.message;
    let percent = tenths.min(10) * 10;
    Some(format!(
        "dead letters take {percent} % of the share. {advice}"
    ))
}

/// Returns `Degraded=True` with a reason that fails `check`, once dead letters have been ignored for long.
pub(super) fn overdue_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let usage = inputs.facts?.journal_usage;
    let message = if usage.letter_share_tenths >= 5 {
        let consequence = consequence_of_full_share(inputs);
        format!(
            "when its share of a gateway's journal is full, {consequence}, and {}",
            share_taken(inputs)?
        )
    } else if usage.has_overdue_letters {
        format!(
            "a dead letter has waited for over 7 days. {}",
            condition(inputs)?.message
        )
    } else {
        return None;
    };
    Some(ConditionState::new(true, DEAD_LETTERS_OVERDUE, message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::{
        compute_status,
        tests::{ingestor, inputs},
    };
    use reports::{facts::LetterReport, totals::merge};

    fn gateway(unhandled: u64, recent_reason: Option<&str>) -> IngestorState {
        let queue = ForwardState {
            name: "billing".into(),
            letters: LetterReport {
                unhandled,
                last_given_up_at: None,
            },
            recent_problem: recent_reason.map(|reason| ForwardProblem {
                reason: reason.to_owned(),
                message: "the last".to_owned(),
            }),
            ..ForwardState::default()
        };
        IngestorState {
            destinations: vec![queue],
            ..IngestorState::default()
        }
    }

    #[test]
    fn ignored_dead_letters_get_louder() {
        let ingestor = ingestor(&json!({ "output": { "destinations": [{ "name": "billing" }] } }));
        for (is_overdue, tenths, share_full, reason, part) in [
            (false, 4, false, "DeadLetters", "2 dead letters wait"),
            (true, 0, false, "DeadLettersOverdue", "over 7 days"),
            (false, 5, false, "DeadLettersOverdue", "take 50 %"),
            (false, 10, true, "BacklogFull", "take 100 %"),
        ] {
            let mut loud = IngestorState {
                share_full,
                ..gateway(2, None)
            };
            loud.journal_usage.has_overdue_letters = is_overdue;
            loud.journal_usage.letter_share_tenths = tenths;
            let facts = merge([gateway(0, None), loud]);
            let status = compute_status(&inputs(&ingestor, facts.as_ref()));
            let degraded = &status.conditions[2];
            assert_eq!(degraded.reason, reason);
            for part in [part, "retry --failed", "`cancel`"] {
                assert!(degraded.message.contains(part), "{}", degraded.message);
            }
        }
    }

    #[test]
    fn dead_letters_show_without_a_timer_and_hide_no_other_reason() {
        let ingestor = ingestor(&json!({ "output": { "destinations": [{ "name": "billing" }] } }));
        for (gateways, count, reason, end) in [
            (
                [gateway(2, None), gateway(1, None)],
                Some(3),
                "DeadLetters",
                "meant for billing.",
            ),
            (
                [gateway(2, Some("DeadLetters")), gateway(0, None)],
                Some(2),
                "DeadLetters",
                "Lately, the last",
            ),
            (
                [gateway(2, Some("ShapingWarning")), gateway(0, None)],
                Some(2),
                "ShapingWarning",
                "the last",
            ),
            (
                [gateway(0, Some("DeadLetters")), gateway(0, None)],
                None,
                "DeadLetters",
                "the last",
            ),
            (
                [gateway(0, None), gateway(0, None)],
                None,
                "AsExpected",
                "processed",
            ),
        ] {
            let status = compute_status(&inputs(&ingestor, merge(gateways).as_ref()));
            let degraded = &status.conditions[2];
            assert_eq!(
                (status.unhandled_dead_letters, &*degraded.reason),
                (count, reason)
            );
            assert!(degraded.message.ends_with(end), "{}", degraded.message);
        }
    }
}
