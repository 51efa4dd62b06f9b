//! Coordination logic of a simulated replica: the product's, or a simple leader election for comparison.

use coordination::{
    names::Holder,
    port::{Action, Input, Link, Moment},
    records::ShardMapSpec,
    replica::{Replica, ReplicaStatus},
};

use crate::naive::Naive;

#[derive(Debug)]
pub(crate) enum Coordinator {
    /// The product's coordination logic.
    Replica(Box<Replica>),
    /// Baseline for comparison with the product: a leader election where the leader does all the work.
    Naive(Box<Naive>),
}

impl Coordinator {
    pub(crate) fn handle(&mut self, now: Moment, input: Input) {
        match self {
            Self::Replica(core) => core.handle(now, input),
            Self::Naive(core) => core.handle(now, &input),
        }
    }

    pub(crate) fn handle_timeout(&mut self, now: Moment) {
        match self {
            Self::Replica(core) => core.handle_timeout(now),
            Self::Naive(core) => core.handle_timeout(now),
        }
    }

    pub(crate) fn poll_action(&mut self) -> Option<Action> {
        match self {
            Self::Replica(core) => core.poll_action(),
            Self::Naive(core) => core.poll_action(),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Moment> {
        match self {
            Self::Replica(core) => core.poll_timeout(),
            Self::Naive(core) => core.poll_timeout(),
        }
    }

    /// Returns the ShardMap (the owners of all buckets) that the replica follows now; `None` if it has none.
    pub(crate) fn map(&self) -> Option<&ShardMapSpec> {
        match self {
            Self::Replica(core) => core.map().map(|map| &**map),
            Self::Naive(_) => None,
        }
    }

    /// Returns whether the replica's coordination logic has noted `link` as the state of its connection to
    /// `holder`, another replica.
    pub(crate) fn heeds(&self, holder: &Holder, link: Link) -> bool {
        match self {
            Self::Replica(core) => core.links().get(holder) == Some(&link),
            Self::Naive(_) => true,
        }
    }

    pub(crate) fn standing(&self) -> ReplicaStatus {
        match self {
            Self::Replica(core) => core.standing(),
            Self::Naive(core) => core.standing(),
        }
    }
}
