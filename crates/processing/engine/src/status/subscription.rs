//! Computes what the statuses of subscribers and publishers say about sharing. It does no I/O.

use super::{
    ConditionState, StatusInputs, condition_false, condition_true, condition_unknown,
    refusal_reason,
};
use api::{
    condition::{ConditionType, Reason},
    ingestor::{
        Subscription,
        subscription_reasons::{NOT_SHARED, SUBSCRIBER_BEHIND},
    },
};
use reports::facts::IngestorState;

pub(super) fn ready_condition(
    inputs: &StatusInputs<'_>,
    source: &Subscription,
    report: &IngestorState,
) -> ConditionState {
    if let Some(refused) = report.refused.as_ref().filter(|_| !report.serving) {
        return condition_false(refusal_reason(refused), refused.to_string());
    }
    let Subscription {
        namespace,
        destination,
        ..
    } = source;
    let reported = report.subscription.reason.as_deref();
    let reported = reported.filter(|it| *it != Reason::Pending.as_str());
    match reported.or_else(|| settled_reason(inputs)) {
        // One message for all causes, so that it tells a stranger nothing about another namespace.
        Some(NOT_SHARED) => {
            let message = format!(
                "{namespace}/{destination} shares no events with this Ingestor. Ask its owner: that Destination needs `subscribers` that admit this namespace, and an Ingestor that names it. Only a namespace's four oldest subscribers count"
            );
            ConditionState::new(false, NOT_SHARED, message)
        }
        Some(_) => {
            let message = format!(
                "it gets the events that {namespace}/{destination} shares with this namespace"
            );
            condition_true(Reason::AsExpected, message)
        }
        None => condition_unknown(Reason::Pending, "not all gateways have admitted it yet"),
    }
}

/// Returns what the status has said about this generation. It holds while a gateway starts, whose events wait meanwhile.
fn settled_reason(inputs: &StatusInputs<'_>) -> Option<&'static str> {
    let mut conditions = inputs.ingestor.status.as_ref()?.conditions.iter();
    let ready = conditions.find(|it| it.type_ == ConditionType::Ready.as_str())?;
    match (&*ready.status, &*ready.reason) {
        _ if ready.observed_generation != inputs.ingestor.metadata.generation => None,
        ("True", _) => Some(Reason::AsExpected.as_str()),
        (_, NOT_SHARED) => Some(NOT_SHARED),
        _ => None,
    }
}

/// Returns `Degraded=True` for a subscriber that is behind, or has lost events by that.
pub(super) fn degraded_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let problem = inputs.facts?.subscription.problem.as_ref()?;
    Some(ConditionState::new(
        true,
        &problem.reason,
        &*problem.message,
    ))
}

/// Returns `Degraded=True` for a publisher whose events wait for subscribers.
pub(super) fn publisher_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    inputs.facts?.destinations.iter().find_map(|queue| {
        let failure = queue
            .failure
            .as_ref()
            .filter(|it| it.reason == SUBSCRIBER_BEHIND)?;
        let message = format!("at the Destination {}, {}", queue.name, failure.message);
        Some(ConditionState::new(true, SUBSCRIBER_BEHIND, message))
    })
}

/// Keeps a subscriber from being ready while one of the journals that answer doesn't know it.
pub(crate) fn await_all_journals(
    merged: &mut IngestorState,
    mut by_journal: impl Iterator<Item = Option<IngestorState>>,
) {
    let reason = &mut merged.subscription.reason;
    if reason.as_deref() == Some(Reason::AsExpected.as_str()) && by_journal.any(|it| it.is_none()) {
        *reason = Some(Reason::Pending.to_string());
    }
}
