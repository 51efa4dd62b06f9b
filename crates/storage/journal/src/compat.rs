//! Keeps the names of earlier releases, so that programs which use them still compile. New code uses none of them.
//! `adapter` serves the journals that such programs implement.

pub(crate) mod adapter;

pub use crate::NewsCursor as Heard;
pub use crate::{
    EarlierDelivery as Seen, EventOutcome as Ended, ItemCounts as Items, OutcomeKind as End,
};

pub(crate) mod batch {
    pub use crate::batch::{BatchCounts as Taken, BatchError as NotTaken, SourceEvent as Sourced};
}

pub(crate) mod changes {
    pub use crate::changes::ChangeSet as Since;
}

pub(crate) mod facts {
    pub use crate::facts::IngestorState as Facts;
}

pub(crate) mod outgoing {
    pub use crate::outgoing::SendRequest as Sending;
}

pub(crate) mod port {
    pub use crate::port::IngestorStates as Standing;
}

pub(crate) mod source {
    pub use crate::source::NewsCursor as Heard;
}
