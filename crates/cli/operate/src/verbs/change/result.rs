//! Says what a change is about to do, and what it has done.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jiff::Timestamp;
use serde::Serialize;

use super::{DeliveryChange, Verb};
use crate::{
    events::one_line,
    terminal::count_events,
    verbs::{
        Note,
        find::Finder,
        plan::{CANCELLED, WITHHELD},
    },
};
use admin::history::Outcome;

/// What the user is asked about.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub count: usize,
    /// The filter's earliest time.
    pub since: Option<Timestamp>,
    /// The time before which all planned events were accepted, by the gateways' clocks. `None`: there are none.
    pub until: Option<Timestamp>,
    pub destinations: Vec<Target>,
    pub consequence: &'static str,
    /// False for the retry of a named event that would be retried by a filter too.
    pub needs_confirmation: bool,
}

/// A Destination whose deliveries are changed.
#[derive(Debug, Serialize)]
pub struct Target {
    /// Its name, with the host of its service.
    pub name: String,
    /// The number of deliveries in each state.
    pub states: BTreeMap<&'static str, usize>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Tally {
    /// Number of changed deliveries.
    pub events: usize,
    pub refused: usize,
    /// True if all journals were searched, and nothing has failed or was refused.
    pub is_complete: bool,
    /// True if a gateway may have changed more deliveries than it has confirmed.
    pub is_uncertain: bool,
}

impl DeliveryChange {
    /// Describes the plan, before it is applied.
    #[must_use]
    pub fn summary(&self, finder: &Finder) -> Summary {
        let (request, plan) = (&self.request, &self.plan);
        let target = |name: &str| {
            let states = match request.to {
                Some(_) => plan.states(),
                None => plan.states_at(name),
            };
            (finder.with_host(name), states)
        };
        let receivers: BTreeSet<_> = plan.batches.keys().map(|it| self.receiver_of(it)).collect();
        let targets: BTreeMap<_, _> = receivers.into_iter().map(target).collect();
        let is_set_aside = plan.has_expired || plan.states().contains_key(CANCELLED);
        let is_plain_retry = request.verb == Verb::Retry && request.names_events() && !is_set_aside;
        Summary {
            count: plan.count(),
            since: request.filter.selection.since,
            until: plan.newest.map(|at| at + Duration::from_millis(1)),
            destinations: targets
                .into_iter()
                .map(|(name, states)| Target { name, states })
                .collect(),
            consequence: self.consequence(),
            needs_confirmation: !is_plain_retry,
        }
    }

    fn consequence(&self) -> &'static str {
        let (request, states) = (&self.request, self.plan.states());
        let may_be_new = [Outcome::Skipped, Outcome::Unknown]
            .iter()
            .any(|it| states.contains_key(it.as_str()));
        match request.verb {
            Verb::Resend if request.to.is_some() && request.run_name.is_some() => {
                "Each is a copy with a new webhook-id, and its other deliveries stay as they are."
            }
            Verb::Resend if request.to.is_some() => {
                "Each is a copy with this Destination's own webhook-id, and its other deliveries stay as they are."
            }
            Verb::Resend if request.run_name.is_some() => {
                "Each arrives again, with a new webhook-id."
            }
            Verb::Retry if request.to.is_some() => {
                "Each has the webhook-id of the Destination at which it failed, which differs from this one's."
            }
            Verb::Resend if may_be_new => {
                "A webhook-id depends on the Destination's name, so the service won't recognize an event that it has got under another name."
            }
            Verb::Retry if states.contains_key(WITHHELD) => {
                "Each keeps its webhook-id. A withheld one is sent only if `when` is true for it now."
            }
            Verb::Retry if self.plan.has_expired => {
                "Each keeps its webhook-id. An expired one arrives later than its Destination's `expireAfter` allows."
            }
            Verb::Retry | Verb::Resend => "Each keeps its webhook-id.",
            Verb::Cancel => "Each becomes a dead letter. A request under way may still arrive.",
            Verb::CancelFailed => {
                "Each counts as seen and not needed, and stays for up to 7 days, in which `retry --cancelled` sends it."
            }
        }
    }

    #[must_use]
    pub fn tally(&self, finder: &Finder) -> Tally {
        let has_trouble = self.has_failed || self.is_uncertain || !self.refused.is_empty();
        Tally {
            events: self.changed_count(),
            refused: self.refused.values().map(|(count, _)| count).sum(),
            is_complete: finder.is_complete() && !has_trouble,
            is_uncertain: self.is_uncertain,
        }
    }

    /// Returns the gateways' warnings, and what they have refused.
    #[must_use]
    pub fn complaints(&self) -> Vec<Note> {
        let verb = self.request.verb.command();
        let warnings = self.warnings.iter().map(|it| Note::Warning(one_line(it)));
        let refusals = self.refused.iter().map(|(destination, (count, why))| {
            let (events, why) = (count_events(*count), one_line(why));
            Note::Error(format!("cannot {verb} {events} for {destination}: {why}"))
        });
        warnings.chain(refusals).collect()
    }
}
