//! Says what is to be done, and to which events.

use jiff::Timestamp;
use serde::Deserialize;

use crate::verbs::{filter::Filter, find::UNDELIVERED};
use admin::history::Outcome;
use command::Failure;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
    #[serde(rename_all = "camelCase")]
    pub enum Verb: as_str {
        Retry = "retry",
        Resend = "resend",
        /// Makes dead letters of waiting events.
        Cancel = "cancel",
        /// Marks dead letters as not needed.
        CancelFailed = "cancelFailed",
    }
}

#[derive(Clone, Debug)]
pub struct Request {
    pub(super) verb: Verb,
    /// Without outcomes, it means those that the verb is for.
    pub filter: Filter,
    /// The name from which a resend derives new `webhook-id`s. `None`: the events keep theirs.
    pub run_name: Option<String>,
    /// Limit for the memory of a plan by a filter. One that needs more fails.
    pub max_bytes: Option<usize>,
    /// True if a retry is for cancelled events, instead of the others.
    pub(super) only_cancelled: bool,
    /// The only subscriber that a resend is for.
    pub(super) subscriber: Option<String>,
    /// The Destination that gets dead letters in place of their own, or the copies of a resend.
    pub(super) to: Option<String>,
    pub(super) ignores_when: bool,
}

// === impl Verb ===

impl Verb {
    #[must_use]
    pub const fn cancels(self) -> bool {
        matches!(self, Self::Cancel | Self::CancelFailed)
    }

    /// Returns the command's name, which is also that of its route at a gateway.
    pub(super) const fn command(self) -> &'static str {
        match self {
            Self::CancelFailed => Self::Cancel.as_str(),
            Self::Retry | Self::Resend | Self::Cancel => self.as_str(),
        }
    }

    /// Returns the outcomes by which a filter can choose the verb's events.
    pub(super) const fn outcomes(self) -> &'static [Outcome] {
        match self {
            Self::Retry => &UNDELIVERED,
            Self::Resend => &[Outcome::Skipped, Outcome::Unknown, Outcome::Failed],
            Self::Cancel => &[Outcome::Waiting],
            Self::CancelFailed => &[Outcome::Failed],
        }
    }
}

// === impl Request ===

impl Request {
    /// Fails if the filter has an outcome that the verb isn't for, such as `waiting` for a resend.
    pub fn new(verb: Verb, mut filter: Filter) -> Result<Self, Failure> {
        if verb == Verb::Resend && filter.outcomes == [Outcome::Sent] {
            filter.outcomes.clear();
        }
        let mut outcomes = filter.outcomes.iter();
        if let Some(other) = outcomes.find(|it| !verb.outcomes().contains(it)) {
            return Err(Failure::usage(format!(
                "cannot {} the events whose outcome is {}: choose another outcome, or none",
                verb.command(),
                other.as_str()
            )));
        }
        Ok(Self {
            verb,
            filter,
            run_name: None,
            max_bytes: None,
            only_cancelled: false,
            subscriber: None,
            to: None,
            ignores_when: false,
        })
    }

    /// Keeps to the times of an earlier plan's summary, so that neither newer events nor a time such as `2h` change
    /// the choice. An id needs no times.
    pub fn keep_within(&mut self, since: Option<Timestamp>, until: Timestamp) {
        if !self.names_events() {
            let selection = &mut self.filter.selection;
            selection.since = since.or(selection.since);
            selection.until = Some(selection.until.map_or(until, |own| own.min(until)));
        }
    }

    pub(super) const fn names_events(&self) -> bool {
        !self.filter.ids.is_empty()
    }

    /// Returns the outcomes for which a filter searches the journals, in the order in which events pass them.
    pub(super) fn undelivered_outcomes(&self) -> Vec<Outcome> {
        let chosen = &self.filter.outcomes;
        let own = self.verb.outcomes().iter().copied();
        own.filter(|it| chosen.is_empty() || chosen.contains(it))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verb_takes_only_its_own_outcomes() {
        let outcomes_of = |verb, outcomes: &[Outcome]| {
            let filter = Filter {
                outcomes: outcomes.to_vec(),
                ..Filter::default()
            };
            Request::new(verb, filter).ok().map(|it| it.filter.outcomes)
        };
        assert_eq!(outcomes_of(Verb::Resend, &[Outcome::Sent]), Some(vec![]));
        // A copy of a waiting event would arrive twice.
        assert_eq!(outcomes_of(Verb::Resend, &[Outcome::Waiting]), None);
        assert_eq!(outcomes_of(Verb::Cancel, &[Outcome::Failed]), None);
        assert_eq!(outcomes_of(Verb::Retry, &[Outcome::Skipped]), None);
    }
}
