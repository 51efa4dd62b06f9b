//! Decides which addresses the gateways have, and through which of them each journal is read. Does no I/O.
//!
//! Two addresses may lead to one gateway, and a gateway may come back with its log at another
//! address. A stored journal moves between gateways. So each log is attached once: where its
//! epoch is highest, and through an address that answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use base::LogId;

/// Addresses that the last successful lookup of each entry of `--gateways` returned.
#[derive(Debug, Default)]
pub(crate) struct ResolvedAddresses {
    by_entry: BTreeMap<usize, BTreeSet<SocketAddr>>,
}

/// Addresses of gateways that are new or gone since the last lookup of all entries of `--gateways`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Diff {
    pub added: Vec<SocketAddr>,
    pub removed: Vec<SocketAddr>,
}

impl ResolvedAddresses {
    /// Stores the results of looking up each entry of `--gateways`, and returns which addresses are new or gone.
    /// `None`: the lookup failed, and the entry keeps its addresses.
    pub(crate) fn update(&mut self, answers: Vec<Option<Vec<SocketAddr>>>) -> Diff {
        let before = self.addresses();
        for (entry, answer) in answers.into_iter().enumerate() {
            if let Some(addresses) = answer {
                self.by_entry.insert(entry, addresses.into_iter().collect());
            }
        }
        let after = self.addresses();
        Diff {
            added: after.difference(&before).copied().collect(),
            removed: before.difference(&after).copied().collect(),
        }
    }

    fn addresses(&self) -> BTreeSet<SocketAddr> {
        self.by_entry.values().flatten().copied().collect()
    }
}

/// Instruction to begin or to stop reading a gateway's journal, because it can be reached now or not any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RouteChange {
    /// Begin to read the journal through the client with this number.
    Attach(LogId, u64),
    /// Stop reading the journal.
    Detach(LogId),
}

/// One way to a journal: a client that has reached it at some address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) log: LogId,
    pub(super) client: u64,
    /// Rises with each move of a stored journal.
    pub(super) epoch: u64,
    pub(super) is_reachable: bool,
}

/// For each journal: the number of the client through which the core reads it.
#[derive(Debug, Default)]
pub(super) struct JournalRoutes {
    attached: BTreeMap<LogId, u64>,
}

impl JournalRoutes {
    /// Chooses among all `routes` that there are now. A lower epoch loses even if only it answers, since its gateway
    /// was replaced. Among equals the core stays where it is.
    ///
    /// All detachments come first, so that the core sees a gateway's new journal as the successor of its old one.
    pub(super) fn update(&mut self, routes: &[Route]) -> Vec<RouteChange> {
        let is_attached = |route: &Route| self.attached.get(&route.log) == Some(&route.client);
        let mut worst_first = routes.to_vec();
        worst_first.sort_by_key(|route| (route.epoch, route.is_reachable, is_attached(route)));
        let mut chosen = BTreeMap::new();
        for route in worst_first {
            chosen.insert(route.log, route.client);
        }
        let ended = self.attached.iter();
        let ended = ended.filter(|(log, client)| chosen.get(log) != Some(client));
        let mut changes: Vec<_> = ended.map(|(log, _)| RouteChange::Detach(*log)).collect();
        let begun = chosen.iter();
        let begun = begun.filter(|(log, client)| self.attached.get(log) != Some(client));
        changes.extend(begun.map(|(log, client)| RouteChange::Attach(*log, *client)));
        self.attached = chosen;
        changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(n: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, n], 7))
    }

    #[test]
    fn failed_lookup_keeps_addresses() {
        let mut found = ResolvedAddresses::default();
        let diff = found.update(vec![Some(vec![at(1), at(2)]), None]);
        assert_eq!((diff.added, diff.removed), (vec![at(1), at(2)], vec![]));
        assert_eq!(found.update(vec![None, None]), Diff::default());
        let diff = found.update(vec![Some(vec![at(2)]), Some(vec![at(3), at(2)])]);
        assert_eq!((diff.added, diff.removed), (vec![at(3)], vec![at(1)]));
        let diff = found.update(vec![Some(vec![]), None]);
        assert_eq!(diff, Diff::default(), "the other entry names it too");
        let diff = found.update(vec![Some(vec![]), Some(vec![])]);
        assert_eq!((diff.added, diff.removed), (vec![], vec![at(2), at(3)]));
    }

    const LOG: LogId = LogId(1);

    fn route(client: u64, epoch: u64, is_reachable: bool) -> Route {
        Route {
            log: LOG,
            client,
            epoch,
            is_reachable,
        }
    }

    fn switch_to(client: u64) -> [RouteChange; 2] {
        [RouteChange::Detach(LOG), RouteChange::Attach(LOG, client)]
    }

    #[test]
    fn journal_is_attached_once() {
        let mut roster = JournalRoutes::default();
        let (one, alias) = (route(1, 0, true), route(2, 0, true));
        assert_eq!(roster.update(&[one]), [RouteChange::Attach(LOG, 1)]);
        assert_eq!(roster.update(&[one]), [], "again");
        assert_eq!(roster.update(&[one, alias]), []);
        assert_eq!(roster.update(&[alias]), switch_to(2));
        let successor = Route {
            log: LogId(0),
            ..route(3, 0, true)
        };
        let replaced = [RouteChange::Detach(LOG), RouteChange::Attach(LogId(0), 3)];
        assert_eq!(roster.update(&[successor]), replaced);
    }

    #[test]
    fn reachable_address_is_preferred() {
        let mut roster = JournalRoutes::default();
        roster.update(&[route(1, 0, true)]);
        let mut update = |one, two| roster.update(&[route(1, 0, one), route(2, 0, two)]);
        assert_eq!(update(false, false), [], "none is better");
        assert_eq!(update(true, true), [], "it answers");
        assert_eq!(update(false, true), switch_to(2));
        assert_eq!(update(true, true), []);
    }

    #[test]
    fn highest_epoch_is_preferred_even_if_only_another_answers() {
        let mut roster = JournalRoutes::default();
        let earlier = route(2, 4, true);
        roster.update(&[earlier]);
        assert_eq!(roster.update(&[route(1, 5, true), earlier]), switch_to(1));
        assert_eq!(roster.update(&[route(1, 5, false), earlier]), []);
    }
}
