//! Computes what an Ingestor's status says about its history, from the gateways' reports. It does no I/O.

use super::{StatusInputs, saturating_i64, to_timestamp};
use api::ingestor::{HistoryStatus, history_reasons::OFF};
use controllers::conditions::ConditionState;
use reports::facts::{ForwardProblem, HistoryState};

/// Returns the merged report of the gateways. `None`: the Ingestor has no history, or they haven't all loaded it.
fn reported(inputs: &StatusInputs<'_>) -> Option<HistoryState> {
    inputs.ingestor.spec.output.keep_for.as_ref()?;
    inputs.facts?.history.clone()
}

/// Returns `status.history`. It stays as it is while a gateway can't be asked.
pub(super) fn history(inputs: &StatusInputs<'_>) -> Option<HistoryStatus> {
    inputs.ingestor.spec.output.keep_for.as_ref()?;
    let Some(state) = reported(inputs).filter(|_| inputs.whole) else {
        return inputs.ingestor.status.as_ref()?.history.clone();
    };
    Some(HistoryStatus {
        since: state.since.map(|at| to_timestamp(at).to_string()),
        bytes: saturating_i64(state.bytes),
        reason: state.problem.map(|problem| problem.reason),
    })
}

/// Returns `Degraded=True` if events are missing that `output.keepFor` asks for.
pub(super) fn degraded_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let ForwardProblem { reason, message } = reported(inputs)?.problem?;
    Some(ConditionState::new(true, &reason, message))
}

/// Returns `Ready=False` if the endpoint is closed because its events would go nowhere.
pub(super) fn no_output_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let spec = &inputs.ingestor.spec;
    let has_other_output = spec.makes_observations() || !spec.output.destinations.is_empty();
    let problem = reported(inputs)?.problem?;
    (problem.reason == OFF && !has_other_output).then(|| {
        let message = format!("events would go nowhere, since {}", problem.message);
        ConditionState::new(false, OFF, message)
    })
}
