//! Keeps which gateways a core hears at present, and what they say of the others. It does no I/O.
//!
//! DNS is only the seed: its answers are cached, so they lack new gateways and have old ones (ADR 0102).

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::pb;
use base::LogId;
use reports::pace::Holders;

/// How long an adopter names a journal's silent holder. By then Kubernetes has noticed a dead node itself.
pub const SILENCE_REPORTED_FOR: Duration = Duration::from_mins(1);

/// Maximum number of entries that are read of each part of a gateway's list. A fleet has eight stored journals.
pub(crate) const MAX_LISTED: usize = 64;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Link {
    /// The first attempt hasn't ended.
    #[default]
    Untried,
    Answering,
    Broken,
    /// The lists of a gateway with a store have stopped coming, for so long that it has lost its journals.
    Silent,
}

#[derive(Debug, Default)]
struct Contact {
    link: Link,
    last_list: Option<pb::JournalList>,
}

#[derive(Debug, Default)]
struct Table {
    by_address: BTreeMap<SocketAddr, Contact>,
    /// The addresses that the names in `--gateways` resolve to. `None`: the first lookup hasn't ended.
    resolved: Option<BTreeSet<SocketAddr>>,
    holders: Holders,
}

/// The contact with each address at which a core looks for a gateway.
#[derive(Debug, Default)]
pub struct Contacts {
    table: Mutex<Table>,
    /// Notified when [`Contacts::follow_wanted`] may have something to do.
    pub(crate) changed: Notify,
}

/// A snapshot of [`Contacts`]. An address that has never answered is in neither set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reachability {
    pub heard: BTreeSet<IpAddr>,
    pub silent: BTreeSet<IpAddr>,
    /// Names of the gateways whose journals a heard gateway has recently adopted for their silence.
    pub reported_silent: BTreeSet<String>,
}

/// What the gateways that answer say of the fleet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hearsay {
    /// The journals that they serve, each with its name if it is stored, and else with its gateway's.
    pub served: BTreeMap<LogId, String>,
    /// Names of the journals in the store, whoever serves them.
    pub stored: BTreeSet<String>,
    /// True if there are no other journals in the store.
    pub has_all_stored: bool,
    /// The gateways that run, and that this core doesn't hear.
    pub unheard: BTreeSet<String>,
    /// For a stored journal, the local one whose answer may have its lapsed marks.
    pub trusted_holders: BTreeMap<LogId, LogId>,
}

impl Contact {
    fn knowledge(&self) -> Option<&pb::FleetKnowledge> {
        self.last_list.as_ref()?.knowledge.as_ref()
    }

    fn is_process(&self, process: u64) -> bool {
        self.knowledge().is_some_and(|it| it.process == process)
    }

    fn name(&self) -> Option<&str> {
        Some(self.knowledge()?.name.as_str()).filter(|it| !it.is_empty())
    }

    fn local_log(&self) -> Option<LogId> {
        let mut journals = self.last_list.as_ref()?.journals.iter();
        Some(LogId(journals.find(|it| it.name.is_empty())?.log))
    }
}

impl Table {
    fn answering(&self) -> impl Iterator<Item = (&SocketAddr, &Contact)> {
        let all = self.by_address.iter();
        all.filter(|(_, it)| it.link == Link::Answering)
    }

    fn neighbours(&self) -> impl Iterator<Item = &pb::Neighbour> {
        let knowledge = self.answering().filter_map(|(_, it)| it.knowledge());
        knowledge.flat_map(|it| it.neighbours.iter().take(MAX_LISTED))
    }

    /// A gateway keeps the address at which this core has heard it, since the others may reach it by another.
    fn address_of(&self, neighbour: &pb::Neighbour) -> Option<SocketAddr> {
        let all = self.by_address.iter();
        let heard = all.filter(|(_, it)| it.is_process(neighbour.process));
        let best = heard.max_by_key(|(_, it)| it.link == Link::Answering);
        best.map(|(address, _)| *address)
            .or_else(|| neighbour.address.parse().ok())
    }

    fn wanted(&self) -> BTreeSet<SocketAddr> {
        let resolved = self.resolved.iter().flatten().copied();
        let answering = self.answering().map(|(address, _)| *address);
        let named = self.neighbours().filter_map(|it| self.address_of(it));
        resolved.chain(answering).chain(named).collect()
    }

    fn unheard(&self) -> BTreeSet<String> {
        let is_heard = |process| self.answering().any(|(_, it)| it.is_process(process));
        let named = self.neighbours().filter(|it| !is_heard(it.process));
        let mut unheard: BTreeSet<_> = named.map(|it| it.name.clone()).collect();
        // Gateways of 0.7.0 name no others. Then only a dead address shows that an answer of DNS is outdated.
        let mut answering = self.answering().peekable();
        if answering.peek().is_some() && answering.all(|(_, it)| it.knowledge().is_none()) {
            let all = self.by_address.iter();
            let dead = all.filter(|(_, it)| it.last_list.is_none());
            unheard.extend(dead.map(|(address, _)| address.to_string()));
        }
        unheard
    }

    /// Follows a list that has just come from this address.
    fn update_holders(&mut self, address: SocketAddr) {
        let mut holders = std::mem::take(&mut self.holders);
        if let Some(contact) = self.by_address.get(&address)
            && let Some((list, gateway)) = contact.last_list.as_ref().zip(contact.local_log())
        {
            for journal in list.journals.iter().filter(|it| !it.name.is_empty()) {
                holders.note_served(&journal.name, LogId(journal.log), journal.epoch, gateway);
            }
        }
        for (_, contact) in self.answering() {
            holders.note_running(contact.name(), contact.local_log());
        }
        for neighbour in self.neighbours() {
            let mut contacts = self.by_address.values();
            let known = contacts.find(|it| it.is_process(neighbour.process));
            holders.note_running(Some(&neighbour.name), known.and_then(Contact::local_log));
        }
        self.holders = holders;
    }
}

impl Contacts {
    pub fn reachability(&self) -> Reachability {
        let mut all = Reachability::default();
        for (address, contact) in &self.table.lock().by_address {
            if contact.link == Link::Silent {
                all.silent.insert(address.ip());
            } else if let Some(list) = &contact.last_list {
                all.heard.insert(address.ip());
                let holders = list.journals.iter().map(|it| it.silent_holder.clone());
                all.reported_silent
                    .extend(holders.filter(|name| !name.is_empty()));
            }
        }
        all
    }

    pub fn hearsay(&self) -> Hearsay {
        let table = self.table.lock();
        let mut hearsay = Hearsay {
            has_all_stored: table.answering().next().is_some(),
            unheard: table.unheard(),
            trusted_holders: table.holders.trusted(),
            ..Hearsay::default()
        };
        for (address, contact) in table.answering() {
            let knowledge = contact.knowledge();
            let own_name = knowledge.map(|it| &it.name).filter(|it| !it.is_empty());
            for journal in contact.last_list.iter().flat_map(|it| &it.journals) {
                let name = Some(&journal.name).filter(|it| !it.is_empty()).or(own_name);
                let name = name.cloned().unwrap_or_else(|| address.to_string());
                hearsay.served.insert(LogId(journal.log), name);
            }
            let stored = knowledge.into_iter().flat_map(|it| &it.stored_journals);
            hearsay.stored.extend(stored.take(MAX_LISTED).cloned());
            hearsay.has_all_stored &= knowledge.is_some_and(|it| it.knows_all_stored);
        }
        drop(table);
        hearsay
    }

    /// Returns whether the core has tried each address that it knows, and hears each gateway that is known to run.
    pub fn has_found_all(&self) -> bool {
        let table = self.table.lock();
        let is_tried = |address| {
            let contact = table.by_address.get(&address);
            contact.is_some_and(|it| it.link != Link::Untried)
        };
        table.resolved.is_some()
            && table.wanted().into_iter().all(is_tried)
            && table.unheard().is_empty()
    }

    pub(crate) fn note_lookup(&self, added: &[SocketAddr], removed: &[SocketAddr]) {
        let mut table = self.table.lock();
        let resolved = table.resolved.get_or_insert_default();
        resolved.retain(|address| !removed.contains(address));
        resolved.extend(added);
        drop(table);
        self.changed.notify_one();
    }

    /// Keeps a contact for each address that DNS or a gateway names, or that answers. Returns those addresses.
    pub(crate) fn follow_wanted(&self) -> BTreeSet<SocketAddr> {
        let mut table = self.table.lock();
        let wanted = table.wanted();
        table
            .by_address
            .retain(|address, _| wanted.contains(address));
        for address in &wanted {
            table.by_address.entry(*address).or_default();
        }
        drop(table);
        wanted
    }

    pub(crate) fn note_list(&self, address: SocketAddr, mut list: pb::JournalList) {
        list.journals.truncate(MAX_LISTED);
        let mut table = self.table.lock();
        if let Some(contact) = table.by_address.get_mut(&address) {
            (contact.link, contact.last_list) = (Link::Answering, Some(list));
            table.update_holders(address);
        }
        drop(table);
        self.changed.notify_one();
    }

    /// Notes that an attempt has failed, or that the lists have stopped coming.
    pub(crate) fn note_break(&self, address: SocketAddr) {
        self.update(address, |contact| {
            if contact.link != Link::Silent {
                contact.link = Link::Broken;
            }
        });
    }

    pub(crate) fn note_silence(&self, address: SocketAddr) {
        self.update(address, |contact| contact.link = Link::Silent);
    }

    /// Ignores a removed address, whose task may run for a moment longer.
    fn update(&self, address: SocketAddr, change: impl FnOnce(&mut Contact)) {
        if let Some(contact) = self.table.lock().by_address.get_mut(&address) {
            change(contact);
        }
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests;
