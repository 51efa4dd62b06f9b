//! Decides from facts which journals may have a Destination's ordered events (ADR 0102). It does no I/O.
//!
//! A journal joins when the core, a gateway or a status names it. Once it has reported marks, or was seen to take
//! events into the store, it stays until it has left empty, is replaced, or is given up. No timer removes one.

mod stored;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use ::feed::Now;

use super::{gateways::Gateways, silence::Silence};
use crate::{JournalLink, JournalRole, LOCAL_SUFFIX};
use base::{LogId, Millis, planted};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Journal(LogId),
    /// A journal in the store, of which the core knows only this name.
    Unserved(String),
    /// A gateway that others reach, and the core doesn't.
    Unheard(String),
}

/// The journals with events in the Ingestors' `status.waiting`, each with its name and its `missingSince`.
pub(super) type Listed = BTreeMap<LogId, (String, Option<Millis>)>;

/// How the core knows that a journal belongs to the Destination's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// It has reported no marks, and so counts only while something names it.
    Named,
    /// An earlier owner has written it into the status, or its silence is there.
    Status,
    /// It took events into the store. Other gateways name a new journal only after their next list of the store.
    Accepted,
    Marks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Presence {
    /// Only this entry is left of it.
    Absent,
    /// It doesn't answer, but a connection, a gateway or an Ingestor's status still names it.
    Named,
    Served,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) is_stored: bool,
    pub(super) silence: Silence,
    pub(super) presence: Presence,
    /// The lanes with events, if its last marks were final.
    pub(super) held_lanes: Option<BTreeSet<u16>>,
    pub(super) is_replaced: bool,
    /// Whether it may have events. Each queue can still give it up.
    pub(super) is_awaited: bool,
    source: Source,
    /// What this core has last seen of it, which it may since have forgotten.
    seen: Option<(JournalRole, JournalLink)>,
    found_at: Instant,
    answered_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Roster {
    pub(super) entries: BTreeMap<Key, Entry>,
}

impl Key {
    pub(super) const fn log(&self) -> Option<LogId> {
        match self {
            Self::Journal(log) => Some(*log),
            Self::Unserved(_) | Self::Unheard(_) => None,
        }
    }
}

impl Entry {
    fn new(name: &str, silence: Silence, now: Instant) -> Self {
        Self {
            name: name.to_owned(),
            is_stored: false,
            silence,
            presence: Presence::Absent,
            held_lanes: None,
            is_replaced: false,
            is_awaited: true,
            source: Source::Named,
            seen: None,
            found_at: now,
            answered_at: now,
        }
    }

    /// Returns whether it is on the volume of a gateway with a store.
    pub(super) fn is_local(&self) -> bool {
        !self.is_stored && self.name.ends_with(LOCAL_SUFFIX)
    }

    pub(super) fn has_held_lanes(&self) -> bool {
        self.held_lanes.as_ref().is_some_and(|it| !it.is_empty())
    }

    fn is_idle(&self) -> bool {
        self.seen.is_some_and(|(role, _)| role.is_idle())
    }

    /// Returns whether a later owner must know of it. That one couldn't tell an idle journal of a dead node from one
    /// with events, and never reaches one in this process.
    pub(super) fn is_remembered(&self) -> bool {
        let is_in_process = matches!(self.seen, Some((_, JournalLink::InProcess)));
        self.source != Source::Named && !self.is_idle() && !is_in_process
    }

    pub(super) const fn note_marks(&mut self, now: Now) {
        (self.source, self.is_replaced) = (Source::Marks, false);
        (self.silence, self.answered_at) = (Silence::begin(now), now.instant);
    }

    /// A gateway of the same name that was known beside it is a namesake, and no successor.
    fn is_replaced_by(&self, other: &Self) -> bool {
        let is_later = other.found_at >= self.answered_at && other.found_at != self.found_at;
        other.presence == Presence::Served
            && other.seen.is_some()
            && other.is_stored == self.is_stored
            && other.name == self.name
            && (is_later || self.is_local())
    }

    /// Returns whether it was in a store that the gateways don't use any more. A journal that took events when it was
    /// last seen, or before any marks, may have only lost the one gateway that knows its store.
    fn has_left_the_store(&self, gateways: &Gateways) -> bool {
        let was_accepting = self.seen.is_some_and(|(role, _)| !role.refuses_events());
        let hearsay = &gateways.hearsay;
        self.is_stored
            && hearsay.has_all_stored
            && !hearsay.stored.contains(&self.name)
            && !was_accepting
            && self.source != Source::Accepted
    }

    fn may_have_events(&self, gateways: &Gateways, is_listed: bool, had_events: bool) -> bool {
        let has_events = is_listed || had_events || self.has_held_lanes();
        if self.presence == Presence::Served {
            true
        } else if self.held_lanes.as_ref().is_some_and(BTreeSet::is_empty) {
            false
        } else if self.is_replaced {
            // Other gateways have the second copies of a local journal's events, and those would wait behind it.
            has_events && (!self.is_local() || planted!(ReplacedVolumeIsAwaited))
        } else if self.is_idle() {
            // Its gateway may take an event at any moment, until it has lost its journals for its silence.
            is_listed || (self.is_local() && self.presence == Presence::Named)
        } else if self.has_left_the_store(gateways) {
            has_events
        } else {
            self.presence == Presence::Named
                || (self.source != Source::Named && !planted!(SilentJournalIsForgotten))
        }
    }
}

impl Roster {
    /// Brings the entries up to date. `had_events` says whether a journal had any by its last marks.
    pub(super) fn refresh(
        &mut self,
        gateways: &Gateways,
        listed: &Listed,
        had_events: impl Fn(LogId) -> bool,
        now: Now,
    ) {
        for entry in self.entries.values_mut() {
            entry.presence = Presence::Absent;
        }
        self.note_journals(gateways, listed, now);
        self.note_names(gateways, now);
        self.note_replacements();
        for (key, entry) in &mut self.entries {
            let is_listed = key.log().is_some_and(|log| listed.contains_key(&log));
            let had_events = key.log().is_some_and(&had_events);
            entry.is_awaited = match key {
                Key::Journal(_) => entry.may_have_events(gateways, is_listed, had_events),
                Key::Unserved(_) | Key::Unheard(_) => {
                    entry.presence != Presence::Absent && !planted!(NamedJournalIsIgnored)
                }
            };
            if entry.source == Source::Named
                && entry.is_awaited
                && entry.silence.is_long(now.instant)
            {
                entry.source = Source::Status;
            }
        }
        self.entries
            .retain(|_, it| it.is_awaited || it.presence != Presence::Absent);
    }

    fn mention(&mut self, key: Key, name: &str, presence: Presence, now: Now) -> &mut Entry {
        let entry = self.entries.entry(key);
        let entry = entry.or_insert_with(|| Entry::new(name, Silence::begin(now), now.instant));
        entry.presence = entry.presence.max(presence);
        entry
    }

    fn note_journals(&mut self, gateways: &Gateways, listed: &Listed, now: Now) {
        for (log, (name, missing_since)) in listed {
            let silence = Silence::resume(*missing_since, now);
            let entry = self.entries.entry(Key::Journal(*log));
            let entry = entry.or_insert_with(|| Entry::new(name, silence, now.instant));
            entry.presence = Presence::Named;
        }
        for (log, name) in &gateways.hearsay.served {
            self.mention(Key::Journal(*log), name, Presence::Served, now);
        }
        for journal in &gateways.journals {
            let key = Key::Journal(journal.log);
            let presence = match journal.link {
                JournalLink::InProcess | JournalLink::Reachable => Presence::Served,
                JournalLink::Unreachable => Presence::Named,
                JournalLink::Left if gateways.has_just_fallen_silent(journal) => Presence::Named,
                JournalLink::Left if self.entries.contains_key(&key) => Presence::Absent,
                JournalLink::Left => continue,
            };
            let entry = self.mention(key, &journal.name, presence, now);
            if *entry.name != *journal.name {
                entry.name = journal.name.to_string();
            }
            // The silence in a status may be older than the journal's return.
            if entry.seen.is_none_or(|(_, link)| link != journal.link)
                && presence == Presence::Served
            {
                entry.silence = Silence::begin(now);
            }
            entry.is_stored = journal.role.is_stored();
            entry.seen = Some((journal.role, journal.link));
            if entry.source == Source::Named && entry.is_stored && !journal.role.refuses_events() {
                entry.source = Source::Accepted;
            }
        }
    }

    fn note_names(&mut self, gateways: &Gateways, now: Now) {
        for name in &gateways.hearsay.stored {
            let all = self.entries.iter_mut();
            let mut journals = all.filter(|(key, it)| {
                key.log().is_some() && it.is_stored && !it.is_replaced && it.name == *name
            });
            if let Some((_, entry)) = journals.next() {
                entry.presence = entry.presence.max(Presence::Named);
            } else {
                let key = Key::Unserved(name.clone());
                self.mention(key, name, Presence::Named, now).is_stored = true;
            }
        }
        for name in &gateways.hearsay.unheard {
            self.mention(Key::Unheard(name.clone()), name, Presence::Named, now);
        }
    }

    fn note_replacements(&mut self) {
        let is_replaced = |(key, entry): &(&Key, &Entry)| {
            key.log().is_some()
                && entry.presence != Presence::Served
                && self
                    .entries
                    .values()
                    .any(|other| entry.is_replaced_by(other))
        };
        let replaced = self.entries.iter().filter(is_replaced);
        let replaced: Vec<_> = replaced.map(|(key, _)| key.clone()).collect();
        for (key, entry) in &mut self.entries {
            entry.is_replaced |= replaced.contains(key);
        }
    }
}
