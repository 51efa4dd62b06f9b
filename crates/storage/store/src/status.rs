//! Defines what the keeper tells people: the state of each journal, and why a gateway can't start.

use std::time::Duration;

/// Reason why a gateway must not start with this store. No journal was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct StartError(pub(crate) String);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Why this gateway can't use the store, and what to do about it.
    pub problem: Option<String>,
    /// What works today, but needs a person's attention.
    pub warnings: Vec<String>,
    pub set_aside: Vec<SetAsideCache>,
    /// One for each head, by name.
    pub journals: Vec<JournalStatus>,
    /// In the order of the key file. Empty while the gateway can't read the heads.
    pub keys: Vec<KeyStatus>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyStatus {
    pub id: String,
    /// The journals whose heads list the key, or aren't known.
    pub needed_by: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalStatus {
    pub name: String,
    /// The gateway that has taken the journal last.
    pub holder: String,
    pub epoch: u64,
    /// `None`: the head can't be read.
    pub format: Option<u8>,
    /// Number of events that aren't finished. Of another gateway's journal it is as old as the head.
    pub waiting: u64,
    pub state: JournalState,
    /// Why this gateway doesn't serve a journal that nobody serves, or what is wrong with one that is served.
    pub problem: Option<String>,
    /// `None`: this gateway doesn't serve the journal.
    pub takeover: Option<TakeoverReport>,
}

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum TakeoverCause: name {
        Created,
        /// The holder has closed the journal.
        Released,
        /// The holder was this gateway's previous process.
        Restart,
        /// The holder has sent no probe for 4 s.
        RingSilence,
        /// The head was unchanged for 10 s.
        HeadSilence,
        /// The journal is another cluster's.
        Recovery,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakeoverReport {
    pub cause: TakeoverCause,
    /// From the previous holder's last sign of life, as this gateway saw it, to the decision.
    pub silence: Duration,
    /// From the decision until the journal was open.
    pub restore: Duration,
}

/// A cache that may be the only good copy of its journal. It stays until a person removes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetAsideCache {
    /// Name of its folder in `set-aside`: the journal's, a dot, and the Unix time in milliseconds.
    pub name: String,
    pub bytes: u64,
    /// What was wrong with the store's copy.
    pub reason: String,
}

base::with_names! {
    /// Who serves a stored journal, as one gateway sees it.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum JournalState: name {
        /// This gateway, whose own journal it is.
        Own,
        /// This gateway, in the place of another.
        Adopted,
        /// This gateway has taken it, but not yet opened it.
        Restoring,
        /// Another gateway renews its head.
        Elsewhere,
        Unserved,
    }
}
