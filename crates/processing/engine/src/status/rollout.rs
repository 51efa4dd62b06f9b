//! Decides whether gateways have loaded an Ingestor and the Destinations that it names. It does no I/O.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::StatusInputs;
use api::{condition::ConditionType, destination::DestinationReason};
use controllers::{conditions::ConditionState, kstatus::Rollout};
use reports::facts::ForwardState;

/// Faults of manifests and permissions, for which an entry can send nothing. A receiver's outage isn't among them.
const SETUP_FAULTS: [DestinationReason; 8] = [
    DestinationReason::AddressRefused,
    DestinationReason::DestinationMissing,
    DestinationReason::Forbidden,
    DestinationReason::InvalidConfiguration,
    DestinationReason::InvalidExpression,
    DestinationReason::SecretForbidden,
    DestinationReason::SecretMissing,
    DestinationReason::SecretUnusable,
];

pub(super) fn of_ingestor(inputs: &StatusInputs<'_>, conditions: &[Condition]) -> Rollout {
    let (spec, generation) = (&inputs.ingestor.spec, inputs.ingestor.metadata.generation);
    // Gateways report no generation for a disabled Ingestor.
    if !spec.enabled {
        return Rollout::Complete;
    }
    let Some(report) = inputs.facts.filter(|it| it.generation == generation) else {
        return Rollout::Unconfirmed;
    };
    // A subscriber that gets nothing must not pass a rollout's gate.
    let unready = conditions
        .iter()
        .find(|it| it.type_ == ConditionType::Ready.as_str() && it.status != "True");
    if let Some(ready) = unready.filter(|_| spec.source.subscription.is_some()) {
        return Rollout::Waiting(ConditionState::new(true, &ready.reason, &*ready.message));
    }
    let is_named = |queue: &&ForwardState| {
        spec.output
            .destinations
            .iter()
            .any(|it| it.name == queue.name)
    };
    let mut queues = report.destinations.iter().filter(is_named);
    queues
        .find_map(reason_to_wait)
        .map_or(Rollout::Complete, Rollout::Waiting)
}

fn reason_to_wait(queue: &ForwardState) -> Option<ConditionState> {
    let name = &queue.name;
    match &queue.failure {
        Some(failure) if SETUP_FAULTS.iter().any(|it| failure.reason == *it) => {
            let message = format!(
                "nothing can be sent to the Destination {name}: {}",
                failure.message
            );
            Some(ConditionState::new(true, &failure.reason, message))
        }
        None if queue.host.is_none() => {
            let message = format!("no gateway has read the Destination {name} yet");
            Some(ConditionState::new(
                true,
                DestinationReason::Pending.as_str(),
                message,
            ))
        }
        Some(_) | None => None,
    }
}
