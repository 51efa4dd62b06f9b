//! Defines what the task of a publisher's queue gives the fan-out, and what it hears back.

use std::{collections::BTreeMap, fmt, sync::Arc};

use jiff::Timestamp;

use crate::Name;
use api::{DestinationStatus, destination::Subscribers, names::is_subdomain};
use base::{Event, Millis};
use decide::forward::{SharingCondition, owed::TeamState};
use reports::facts::ForwardProblem;

/// A Destination's `subscribers`.
#[derive(Debug)]
pub struct Rules {
    pub(crate) spec: Subscribers,
    /// The error says why it doesn't compile.
    pub(crate) when: Result<Option<SharingCondition>, String>,
    /// The subscribers that cores know of, each with the time since which it is away.
    pub(crate) named_in_status: BTreeMap<Name, Option<Millis>>,
}

/// A forward queue whose Destination has `subscribers`.
#[derive(Clone)]
pub struct Feed {
    pub rules: Arc<Rules>,
    /// False while its events must wait, as when the Destination is suspended.
    pub is_open: bool,
    pub publisher: Arc<dyn Publisher>,
}

pub trait Publisher: Send + Sync {
    /// Returns whether its entry may feed subscribers at this moment.
    fn may_share(&self) -> bool;

    /// Shows what a turn has done with an event: in metrics, the history, the log and the status.
    fn note(&self, note: &Note<'_>);
}

pub struct Note<'a> {
    pub copy: &'a Event,
    pub end: &'a End,
    /// True if `changes` has all teams for which the event is meant.
    pub is_judged_now: bool,
    /// Returns the teams with a new state. Only a history needs them.
    pub changes: &'a dyn Fn() -> BTreeMap<TeamState, Vec<String>>,
}

/// The end of an event in the publisher's queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    Stays,
    /// No team lacks it.
    Sent,
    DeadLetter(ForwardProblem),
    Dropped(ForwardProblem),
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Feed").finish_non_exhaustive()
    }
}

impl fmt::Debug for Note<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Note").finish_non_exhaustive()
    }
}

impl Rules {
    #[must_use]
    pub fn new(spec: Subscribers, status: Option<&DestinationStatus>) -> Self {
        let when = spec.when.as_deref().map(SharingCondition::new).transpose();
        let ready = status.iter().flat_map(|it| &it.subscribers);
        let ready = ready.map(|name| (Name::parse(name), None));
        let away = status
            .iter()
            .flat_map(|it| &it.away_subscribers)
            .map(|away| {
                let since = away.since.parse::<Timestamp>().ok();
                (
                    Name::parse(&away.name),
                    since.map(|it| Millis(it.as_millisecond())),
                )
            });
        // Whoever may write the status must not write into the header with the names, nor into a request's path.
        let is_valid = |(it, _): &(Name, _)| is_subdomain(&it.namespace) && is_subdomain(&it.name);
        Self {
            spec,
            when,
            named_in_status: away.chain(ready).filter(is_valid).collect(),
        }
    }

    #[must_use]
    pub fn selector_fault(&self) -> Option<String> {
        self.spec.selector_fault()
    }

    /// Returns why `when` doesn't compile.
    #[must_use]
    pub fn fault(&self) -> Option<&str> {
        self.when.as_ref().err().map(String::as_str)
    }
}
