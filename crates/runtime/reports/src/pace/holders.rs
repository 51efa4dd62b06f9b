//! Decides which gateway may speak for a stored journal that nobody serves. It does no I/O.
//!
//! A holder without its lease can't tell whether the journal has moved. Only a gateway with the journal's name adds
//! events to it, so the last holder's marks are true until another such gateway runs.

use std::collections::BTreeMap;

use base::LogId;

/// Most journals that are remembered. A fleet has eight.
const MAX_JOURNALS: usize = 64;

/// What a core has heard. A gateway is known by the id of its local journal.
#[derive(Debug, Default)]
pub struct Holders {
    by_name: BTreeMap<String, LastHolder>,
}

#[derive(Debug)]
struct LastHolder {
    journal: LogId,
    epoch: u64,
    gateway: LogId,
    is_trusted: bool,
}

impl Holders {
    /// Notes that a gateway has a journal's lease. Afterwards, [`Self::note_running`] must get all gateways again.
    pub fn note_served(&mut self, name: &str, journal: LogId, epoch: u64, gateway: LogId) {
        let is_news = self.by_name.get(name).map_or_else(
            || self.by_name.len() < MAX_JOURNALS,
            |last| last.journal != journal || last.epoch <= epoch,
        );
        if is_news {
            let holder = LastHolder {
                journal,
                epoch,
                gateway,
                is_trusted: true,
            };
            self.by_name.insert(name.to_owned(), holder);
        }
    }

    /// Notes a gateway that could take the journal of its name, and add events. `None`: that part is unknown.
    pub fn note_running(&mut self, name: Option<&str>, gateway: Option<LogId>) {
        for (journal, holder) in &mut self.by_name {
            if name.is_none_or(|it| it == journal) && gateway != Some(holder.gateway) {
                holder.is_trusted = false;
            }
        }
    }

    /// Returns the gateway that may speak for each stored journal, if any may.
    #[must_use]
    pub fn trusted(&self) -> BTreeMap<LogId, LogId> {
        let trusted = self.by_name.values().filter(|it| it.is_trusted);
        trusted.map(|it| (it.journal, it.gateway)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOURNAL: LogId = LogId(1);
    const ADOPTER: LogId = LogId(2);
    const OTHER: LogId = LogId(3);

    fn adopted() -> Holders {
        let mut holders = Holders::default();
        holders.note_served("gw-2", JOURNAL, 5, ADOPTER);
        holders
    }

    #[test]
    fn only_the_holder_of_the_highest_epoch_is_trusted() {
        let mut holders = adopted();
        holders.note_served("gw-2", JOURNAL, 4, OTHER);
        assert_eq!(holders.trusted(), [(JOURNAL, ADOPTER)].into());
        holders.note_served("gw-2", JOURNAL, 6, OTHER);
        assert_eq!(holders.trusted(), [(JOURNAL, OTHER)].into());
    }

    #[test]
    fn a_gateway_that_could_add_events_ends_the_trust_until_the_journal_is_served() {
        for (name, gateway, is_trusted) in [
            (Some("gw-1"), Some(OTHER), true),
            (Some("gw-1"), None, true),
            (Some("gw-2"), Some(ADOPTER), true),
            (Some("gw-2"), Some(OTHER), false),
            (Some("gw-2"), None, false),
            (None, Some(OTHER), false),
        ] {
            let mut holders = adopted();
            holders.note_running(name, gateway);
            assert_eq!(holders.trusted().len(), usize::from(is_trusted), "{name:?}");
            holders.note_served("gw-2", JOURNAL, 5, ADOPTER);
            assert_eq!(holders.trusted(), [(JOURNAL, ADOPTER)].into());
        }
    }
}
