//! Computes the conditions of an Ingestor with `placement`. It does no I/O.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    ConditionState, StatusInputs, condition_false, condition_true, condition_unknown,
    replace_condition,
};
use api::{
    condition::Reason,
    ingestor::placement_conditions::{DESTINATION_DOWN, FAILING_OVER, NOT_COMPARED, REGIONS_AGREE},
};

/// Returns the condition `Protected`, if the spec asks for two copies: whether the last event reached two regions.
pub(super) fn protected_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let placement = inputs.ingestor.spec.placement.as_ref();
    placement.filter(|placement| placement.copies > 1)?;
    Some(if inputs.facts.is_some_and(|facts| facts.single) {
        let message = "only one region accepts events: new events are lost if its disks are lost";
        condition_false(Reason::SingleCopy, message)
    } else {
        condition_true(Reason::AsExpected, "two regions store each event")
    })
}

/// Brings `RegionsAgree` and `FailingOver` up to date in `conditions`, which has the stored ones.
pub(super) fn update_conditions(conditions: &mut Vec<Condition>, inputs: &StatusInputs<'_>) {
    let generation = inputs.ingestor.metadata.generation;
    for (kind, state) in [
        (REGIONS_AGREE, regions_agree(inputs)),
        (FAILING_OVER, failing_over(inputs)),
    ] {
        let condition =
            state.map(|it| it.to_named_condition(kind, conditions, generation, inputs.now));
        replace_condition(conditions, kind, condition);
    }
}

fn regions_agree(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    inputs.ingestor.spec.placement.as_ref()?;
    let report = inputs.facts?.placement.regions_agree.clone()?;
    let is_known = report.reason != NOT_COMPARED;
    Some(ConditionState {
        is_true: is_known.then(|| report.reason == Reason::AsExpected.as_str()),
        reason: report.reason,
        message: report.message,
    })
}

fn failing_over(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    inputs.ingestor.spec.placement.as_ref()?.failover.as_ref()?;
    let Some(report) = &inputs.facts?.placement.failing_over else {
        let message = "no gateway watches the Destination yet: the endpoint must serve, and gateways need --regions";
        return Some(condition_unknown(Reason::Pending, message));
    };
    let is_down = report.reason == DESTINATION_DOWN;
    Some(ConditionState::new(
        is_down,
        &report.reason,
        &report.message,
    ))
}
