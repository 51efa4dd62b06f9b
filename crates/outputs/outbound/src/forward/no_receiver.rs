//! Says why a queue has no receiver, which decides whether its events wait or are given up.

use super::objects::is_absent;
use ops::kube::failure::Failure;
use reports::facts::ForwardProblem;

pub(super) struct NoReceiver {
    pub(super) cause: NoReceiverCause,
    pub(super) problem: ForwardProblem,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NoReceiverCause {
    /// The Destination or its Secret exists in no form that can be used.
    Unusable,
    DestinationMissing,
    NamespaceReplaced,
    /// The API server refuses a read. One that has just started does so until it has read its roles.
    Forbidden,
    /// A Secret is read again only after its watch has reported a change, or has itself been refused for a minute.
    SecretForbidden,
    ApiServerFails,
}

impl From<ForwardProblem> for NoReceiver {
    fn from(problem: ForwardProblem) -> Self {
        let cause = NoReceiverCause::Unusable;
        Self { cause, problem }
    }
}

pub(super) fn read_failed(failure: &Failure, problem: ForwardProblem) -> NoReceiver {
    let cause = match failure.cause.code() {
        _ if is_absent(failure) => NoReceiverCause::Unusable,
        Some(403) => NoReceiverCause::Forbidden,
        _ => NoReceiverCause::ApiServerFails,
    };
    NoReceiver { cause, problem }
}
