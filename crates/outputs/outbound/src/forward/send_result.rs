//! Defines how an attempt to send an event can end, for every kind of receiver.

use delivery::schedule::Failure;
use reports::facts::ForwardProblem;

pub(super) enum SendResult {
    Accepted,
    /// It may be the fault of the event or of the receiver: only other events can tell.
    Failed(Failure, ForwardProblem),
    /// The receiver has failed as a whole.
    Interrupted(ForwardProblem),
    /// The receiver says that it will never take this event.
    Rejected(ForwardProblem),
    /// The request was sent and has failed, and the Destination allows no second one.
    Unrepeatable(ForwardProblem),
    /// No request was made, and none can be until the Destination, its Secret or its Namespace changes.
    Held(ForwardProblem),
}

impl SendResult {
    pub(super) const fn problem(&self) -> Option<&ForwardProblem> {
        match self {
            Self::Accepted => None,
            Self::Failed(_, problem)
            | Self::Interrupted(problem)
            | Self::Rejected(problem)
            | Self::Unrepeatable(problem)
            | Self::Held(problem) => Some(problem),
        }
    }
}
