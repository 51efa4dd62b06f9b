//! What a core knows of the gateways at one moment.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Context, JournalLink, JournalRole, KnownJournal};
use base::{LogId, planted};
use remote::contacts::Hearsay;

#[derive(Debug, Default)]
pub(in crate::destinations) struct Gateways {
    /// Names of the journals that it has reached in the last two minutes. They divide a rate limit.
    pub(super) recent: BTreeMap<LogId, String>,
    /// Recent ones that forward nothing now. They get no part of a rate, but may have or get earlier ordered events.
    pub(super) quiet: BTreeSet<LogId>,
    pub(super) journals: Vec<KnownJournal>,
    pub(super) hearsay: Hearsay,
}

impl Gateways {
    pub(in crate::destinations) fn of(context: &Context) -> Self {
        let recent = context.ownership.recent_gateways();
        let quiet = recent.iter().filter(|it| it.role.forwards_nothing());
        let names = recent.iter().map(|it| (it.log, it.name.to_string()));
        Self {
            quiet: quiet.map(|it| it.log).collect(),
            recent: names.collect(),
            hearsay: context.ownership.hearsay(),
            journals: context.ownership.known_journals(),
        }
    }

    /// Returns whether a journal that has left took events into the store until it recently fell silent, and has no
    /// successor. If it is new, no gateway may name it yet.
    pub(super) fn has_just_fallen_silent(&self, journal: &KnownJournal) -> bool {
        let accepting = JournalRole::Stored {
            is_accepting: true,
            is_withdrawn: false,
        };
        let is_successor = |other: &KnownJournal| {
            other.link != JournalLink::Left && other.role.is_stored() && other.name == journal.name
        };
        journal.role == accepting
            && self.recent.contains_key(&journal.log)
            && !self.journals.iter().any(is_successor)
            && !planted!(JustSilencedJournalIsIgnored)
    }
}
