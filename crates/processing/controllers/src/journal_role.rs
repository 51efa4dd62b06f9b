//! Says what a journal is to its gateway, which has several if it has a store. It does no I/O.

/// A gateway with a store appends this to its Pod's name to name its local journal.
pub const LOCAL_SUFFIX: &str = "-local";

/// What a gateway has last said about one of its journals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JournalRole {
    /// The only journal of a gateway without a store.
    #[default]
    Only,
    /// The same, once its gateway has stopped as planned, without any event.
    LeftEmpty,
    /// The journal on the volume of a gateway with a store.
    Local {
        is_accepting: bool,
        /// True if no event waits in it, and it isn't accepting.
        is_idle: bool,
    },
    /// A journal in the store, which can move between gateways.
    Stored {
        is_accepting: bool,
        /// True if its gateway has said that it doesn't run the journal any more. A silent gateway may still run it.
        is_withdrawn: bool,
    },
}

impl JournalRole {
    #[must_use]
    pub const fn has_store(self) -> bool {
        !matches!(self, Self::Only | Self::LeftEmpty)
    }

    #[must_use]
    pub const fn is_stored(self) -> bool {
        matches!(self, Self::Stored { .. })
    }

    #[must_use]
    pub const fn is_idle(self) -> bool {
        matches!(self, Self::Local { is_idle: true, .. } | Self::LeftEmpty)
    }

    /// Returns whether its gateway has said that new events go elsewhere.
    #[must_use]
    pub const fn refuses_events(self) -> bool {
        match self {
            Self::Only | Self::LeftEmpty => false,
            Self::Local { is_accepting, .. } | Self::Stored { is_accepting, .. } => !is_accepting,
        }
    }

    /// Returns whether it is known to forward nothing, so that it needs no part of a rate limit.
    #[must_use]
    pub const fn forwards_nothing(self) -> bool {
        match self {
            Self::Only | Self::LeftEmpty => false,
            Self::Local { is_idle, .. } => is_idle,
            Self::Stored { is_withdrawn, .. } => is_withdrawn,
        }
    }
}

/// Returns the least number of replicas at which a `StatefulSet` has this Pod. `None`: its name has no ordinal.
#[must_use]
pub fn replicas_including(pod: &str) -> Option<u32> {
    let (_, ordinal) = pod.rsplit_once('-')?;
    ordinal.parse::<u32>().ok()?.checked_add(1)
}
