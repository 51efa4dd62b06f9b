//! Says whether a gateway could make second copies if its store went away now. It is part of the store's status.

use serde::{Deserialize, Serialize};

/// What a gateway with a store does about an event that it can't put there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum SecondCopies {
    /// It answers 2xx once the event is delivered, or one of these other gateways has it.
    Made { peers: Vec<Peer> },
    /// In the mode `require` it refuses the event.
    NotNeeded,
    /// In the mode `drain` it answers from its volume alone, also while the store works.
    Draining,
    /// Without `--ring` it answers from its volume alone.
    NoRing,
}

/// Another gateway of the ring, as of its last probe.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    pub gateway: String,
    /// True if both gateways name their nodes, and those are the same.
    pub is_on_same_node: bool,
    /// Why it would take no copy.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<String>,
}

impl SecondCopies {
    #[must_use]
    pub fn peers(&self) -> &[Peer] {
        match self {
            Self::Made { peers } => peers,
            Self::NotNeeded | Self::Draining | Self::NoRing => &[],
        }
    }

    /// Returns the peers that would take a copy.
    pub fn takers(&self) -> impl Iterator<Item = &Peer> {
        self.peers().iter().filter(|it| it.problem.is_none())
    }
}
