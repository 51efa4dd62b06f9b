//! Computes what an Ingestor's status says about forwarding, from the gateways' reports. It does no I/O.

use super::{StatusInputs, dead_letters, saturating_i64, to_timestamp};
use api::destination::DestinationReason;
use api::ingestor::{
    DESTINATIONS_IN_STATUS, ForwardStatus, ForwardTotals,
    forward_reasons::{DESTINATION_BEHIND, EVENTS_DROPPED},
};
use controllers::conditions::{ConditionState, response_advice};
use reports::facts::ForwardState;

/// Returns `status.destinations`. Counts never fall: a journal may be gone, or never have been reached.
pub(super) fn destinations(inputs: &StatusInputs<'_>) -> Vec<ForwardStatus> {
    let stored = inputs.ingestor.status.as_ref();
    let stored = stored.map_or(&[][..], |status| &status.destinations);
    let Some(report) = inputs.facts.filter(|_| inputs.whole) else {
        let entries = stored.iter().cloned();
        return entries.map(ForwardStatus::without_quote).collect();
    };
    // The events of a gateway that is gone still wait, but only the stored status knows for which Destination.
    let is_partial = inputs.waiting.iter().any(|it| it.missing_since.is_some());
    let entry = |state: &ForwardState| {
        let stored = stored.iter().find(|entry| entry.name == state.name);
        let stored = stored.cloned().unwrap_or_default();
        let least_backlog = if is_partial { stored.backlog } else { 0 };
        let given_up_at = state.letters.last_given_up_at;
        ForwardStatus {
            name: state.name.clone(),
            queued: saturating_i64(state.queued).max(stored.queued),
            sent: saturating_i64(state.sent).max(stored.sent),
            dead_lettered: saturating_i64(state.dead_lettered).max(stored.dead_lettered),
            damaged: saturating_i64(state.damaged).max(stored.damaged),
            dropped: saturating_i64(state.dropped).max(stored.dropped),
            discarded_dead_letters: saturating_i64(state.discarded_dead_letters)
                .max(stored.discarded_dead_letters),
            lost: stored.lost,
            backlog: saturating_i64(state.backlog).max(least_backlog),
            observed_generation: state.destination_generation,
            to: state.host.clone().or(stored.to),
            reason: state.failure.as_ref().map(|failure| failure.reason.clone()),
            message: state.explained_failure().map(|failure| failure.message),
            breaking_event: state
                .breaking_event
                .as_ref()
                .map(|it| it.webhook_id.clone()),
            // The timestamps share one format, so they compare as strings.
            last_dead_letter_time: given_up_at
                .map(|at| to_timestamp(at).to_string())
                .max(stored.last_dead_letter_time),
            behind_since: state.behind_since.map(|at| to_timestamp(at).to_string()),
            // `outages::remember` sets it.
            was_behind_since: None,
        }
    };
    report
        .destinations
        .iter()
        .take(DESTINATIONS_IN_STATUS)
        .map(entry)
        .collect()
}

pub(super) fn totals(destinations: &[ForwardStatus]) -> Option<ForwardTotals> {
    (!destinations.is_empty()).then(|| ForwardTotals {
        sent: destinations.iter().map(|entry| entry.sent).sum(),
        backlog: destinations.iter().map(|entry| entry.backlog).sum(),
    })
}

/// Returns whether two lists name the same Destinations with the same reasons, from which their conditions follow.
pub(super) fn have_same_reasons(before: &[ForwardStatus], after: &[ForwardStatus]) -> bool {
    let brief = |entry: &ForwardStatus| {
        // A receiver's short failures come and go, and count only once they last.
        let reason = entry.reason.clone().filter(|_| entry.is_not_working());
        (
            entry.name.clone(),
            reason,
            entry.to.clone(),
            entry.observed_generation,
        )
    };
    before.iter().map(brief).eq(after.iter().map(brief))
}

/// Returns `Degraded=True` if an entry has lately lost events: by `whenFull: DropOldest`, or as dead letters.
pub(super) fn dropped_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let problems = inputs.facts?.destinations.iter();
    let mut problems = problems.filter_map(|state| state.recent_problem.as_ref());
    let dropped = problems.find(|problem| problem.reason == EVENTS_DROPPED)?;
    let cause = behind_condition(inputs).map(|behind| format!("; {}", behind.message));
    let message = format!("{}{}", dropped.message, cause.unwrap_or_default());
    Some(ConditionState::new(true, EVENTS_DROPPED, message))
}

/// Names a Destination with its host, since it often has the name of the sender.
fn name_and_host(state: &ForwardState) -> String {
    match &state.host {
        Some(host) => format!("{} ({host})", state.name),
        None => state.name.clone(),
    }
}

/// Returns `Degraded=True` if events have failed to reach a Destination for some time.
pub(super) fn behind_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let describe = |state: &ForwardState| {
        let (since, failure) = (
            to_timestamp(state.behind_since?),
            state.explained_failure()?,
        );
        let (name, reason, message) = (name_and_host(state), &failure.reason, &failure.message);
        let namespace = inputs.ingestor.metadata.namespace.as_deref();
        let advice = response_advice(reason, namespace.unwrap_or_default(), &state.name);
        Some(format!(
            "events haven't reached the Destination {name} since {since}, and are waiting on disk. {reason}: {message}{advice}"
        ))
    };
    let messages: Vec<_> = inputs
        .facts?
        .destinations
        .iter()
        .filter_map(describe)
        .collect();
    (!messages.is_empty())
        .then(|| ConditionState::new(true, DESTINATION_BEHIND, messages.join("; ")))
}

/// Returns `Degraded=True` if single events keep failing at a Destination that accepts others.
pub(super) fn failing_events_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    inputs.facts?.destinations.iter().find_map(|state| {
        let failure = state.explained_failure();
        let failure = failure.filter(|it| it.reason == DestinationReason::EventsFailing)?;
        let message = format!(
            "at the Destination {}, {}",
            name_and_host(state),
            failure.message
        );
        Some(ConditionState::new(true, &failure.reason, message))
    })
}

/// Returns `Degraded=True` if a forwarded event has lately expired, or an entry's expression has failed.
pub(super) fn recent_problem_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let mut states = inputs.facts?.destinations.iter();
    let problem = states.find_map(|state| {
        let problem = state.recent_problem.as_ref();
        problem.filter(|it| !dead_letters::outlasts(state, it))
    })?;
    Some(ConditionState::new(
        true,
        &problem.reason,
        &*problem.message,
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::status::{
        compute_status,
        tests::{ingestor, inputs},
    };
    use api::{IngestorStatus, ingestor::Waiting};
    use base::Millis;
    use reports::{
        facts::{ForwardProblem, IngestorState},
        totals::merge,
    };

    fn gateway(sent: u64, backlog: u64, behind_since: Option<i64>) -> IngestorState {
        let queue = ForwardState {
            name: "billing".into(),
            queued: sent + backlog,
            sent,
            backlog,
            failure: behind_since.map(|since| ForwardProblem {
                reason: "ReceiverFails".into(),
                message: format!("503 at {since}"),
            }),
            behind_since: behind_since.map(Millis),
            ..ForwardState::default()
        };
        IngestorState {
            generation: Some(3),
            serving: true,
            destinations: vec![queue],
            ..IngestorState::default()
        }
    }

    fn status(
        gateways: Vec<IngestorState>,
        stored: Option<&IngestorStatus>,
        waiting: &[Waiting],
    ) -> IngestorStatus {
        let mut ingestor =
            ingestor(&json!({ "output": { "destinations": [{ "name": "billing" }] } }));
        ingestor.status = stored.cloned();
        let facts = merge(gateways);
        compute_status(&StatusInputs {
            waiting,
            ..inputs(&ingestor, facts.as_ref())
        })
    }

    fn counts(status: &IngestorStatus) -> [i64; 3] {
        let entry = &status.destinations[0];
        [entry.queued, entry.sent, entry.backlog]
    }

    #[test]
    fn gateways_add_up_and_counts_never_fall() {
        let both = status(vec![gateway(5, 1, None), gateway(7, 2, None)], None, &[]);
        assert_eq!(counts(&both), [15, 12, 3]);
        assert_eq!(
            both.forwarded,
            Some(ForwardTotals {
                sent: 12,
                backlog: 3
            })
        );
        let lost = Waiting {
            events: 2,
            missing_since: Some("2026-01-01T00:00:00Z".to_owned()),
            ..Waiting::default()
        };
        let one_is_lost = status(vec![gateway(5, 1, None)], Some(&both), &[lost]);
        assert_eq!(counts(&one_is_lost), [15, 12, 3]);
        let abandoned = status(vec![gateway(5, 1, None)], Some(&both), &[]);
        assert_eq!(counts(&abandoned), [15, 12, 1]);
    }

    #[test]
    fn the_longest_failure_of_any_gateway_degrades_the_ingestor() {
        let gateways = vec![
            gateway(0, 0, None),
            gateway(0, 1, Some(9_000)),
            gateway(0, 1, Some(2_000)),
        ];
        let degraded = status(gateways, None, &[]).conditions.remove(2);
        assert_eq!(
            (&*degraded.status, &*degraded.reason),
            ("True", DESTINATION_BEHIND)
        );
        assert!(
            degraded
                .message
                .contains("billing since 1970-01-01T00:00:02Z")
        );
        let advice = "503 at 2000. `zen-fabric describe destination billing -n ";
        assert!(degraded.message.contains(advice));
    }

    #[test]
    fn a_status_of_0_7_0_loses_the_receivers_text_before_any_gateway_reports() {
        let mut older = gateway(0, 1, Some(0));
        older.destinations[0].failure.as_mut().unwrap().message =
            "409 Conflict: ann@example.com".into();
        let stored = status(vec![older], None, &[]);
        assert!(format!("{stored:?}").contains("ann@"));
        let taken_over = status(Vec::new(), Some(&stored), &[]);
        assert!(!format!("{taken_over:?}").contains("ann@"));
        assert_eq!(
            taken_over.destinations[0].message.as_deref(),
            Some("409 Conflict")
        );
    }
}
