//! Decides which subscribers of a Destination are present, awaited or gone. It does no I/O.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc, time::Instant};

use crate::{
    Name, Namespace, Rules, Subscriber, SubscriberState,
    namespaces::{Reading, Wanted},
    roster::SavedTeam,
};
use api::destination::{AWAY_FOR, SUBSCRIBERS_PER_NAMESPACE};
use base::{IngestorUid, Millis, planted};
use decide::forward::owed::{Cause, Debt};

/// Number of one namespace's absentees that stay on the roster, so that creating and deleting subscribers can't grow it.
const REMEMBERED_ABSENTEES: usize = 2 * SUBSCRIBERS_PER_NAMESPACE;

/// What the publishers' queues have read of the Destination.
#[derive(Clone, Copy)]
pub(crate) enum Sharing<'a> {
    Unread,
    Off,
    On(&'a Rules),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TeamPresence {
    /// The rules or its Namespace can't be read, so its events wait.
    #[default]
    Unknown,
    Present,
    /// It is deleted, disabled or no longer admitted, and its events wait.
    Away,
    /// It is no longer awaited.
    Lapsed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Admission {
    #[default]
    Unknown,
    Admitted,
    Denied,
}

#[derive(Default)]
pub(crate) struct Team {
    pub(crate) saved: SavedTeam,
    /// `None`: it is deleted or disabled.
    pub(crate) uid: Option<IngestorUid>,
    /// As it was when it was last admitted, since the slip may be in a label that `when` reads too.
    pub(crate) namespace: Option<Arc<Namespace>>,
    pub(crate) admission: Admission,
    pub(crate) presence: TeamPresence,
    /// True if its Namespace is being deleted or gone, and no other has the name.
    pub(crate) is_namespace_deleted: bool,
    /// True if its presence or its labels have changed since the worker last took this.
    pub(crate) has_changed: bool,
    /// When the publisher has last dropped events that it may have lacked.
    pub(crate) dropped_at: Option<Instant>,
    /// When its ordered queue last got an event that had been given up.
    pub(crate) order_broken_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Teams(pub(crate) BTreeMap<Name, Team>);

impl Teams {
    pub(crate) fn from_saved(saved: &BTreeMap<Name, SavedTeam>) -> Self {
        let team = |saved: &SavedTeam| Team {
            saved: SavedTeam {
                cursors: None,
                ..saved.clone()
            },
            ..Team::default()
        };
        Self(
            saved
                .iter()
                .map(|(name, it)| (name.clone(), team(it)))
                .collect(),
        )
    }

    pub(crate) fn update(
        &mut self,
        subscribers: &BTreeMap<Name, Subscriber>,
        sharing: Sharing<'_>,
        readings: &BTreeMap<String, Reading>,
        now: Millis,
    ) {
        self.add_newcomers(subscribers, sharing);
        self.0.retain(|name, team| {
            let listed = subscribers.get(name);
            let active = listed.filter(|it| it.state == SubscriberState::Active);
            team.uid = active.map(|it| it.uid.clone());
            let is_current =
                |it: &&Reading| listed.is_none_or(|listed| it.covers >= Some(listed.seen_at));
            team.admission = match (sharing, readings.get(&name.namespace).filter(is_current)) {
                (Sharing::On(rules), Some(reading)) => team.check_admission(name, rules, reading),
                // The Destination may come back, as after a prune.
                _ => Admission::Unknown,
            };
            let is_refused = team.admission == Admission::Denied || matches!(sharing, Sharing::Off);
            team.saved.was_admitted() || !is_refused
        });
        self.update_presence(now);
    }

    fn add_newcomers(&mut self, subscribers: &BTreeMap<Name, Subscriber>, sharing: Sharing<'_>) {
        if let Sharing::On(rules) = sharing {
            for (name, away_since) in &rules.named_in_status {
                if !self.0.get(name).is_some_and(|it| it.saved.was_admitted()) {
                    let saved = &mut self.0.entry(name.clone()).or_default().saved;
                    saved.was_ready = true;
                    saved.away_since = *away_since;
                }
            }
        }
        for (name, subscriber) in subscribers {
            if subscriber.state == SubscriberState::Active && !self.0.contains_key(name) {
                self.0.insert(name.clone(), Team::default());
            }
        }
    }

    fn update_presence(&mut self, now: Millis) {
        let has_any = |admission| {
            let mut members = self.0.values().filter(|it| it.saved.was_admitted());
            members.any(|it| it.admission == admission)
        };
        // Rules that deny everybody are the owner's slip, and no team's.
        let does_hour_run = has_any(Admission::Admitted) || planted!(HourRunsForDeniedRoster);
        let are_all_denied = !does_hour_run && !has_any(Admission::Unknown);
        for team in self.0.values_mut() {
            let since = team.saved.away_since;
            team.saved.away_since = match team.admission {
                _ if !team.exists() => since.or(Some(now)),
                Admission::Admitted => None,
                Admission::Denied if are_all_denied => None,
                Admission::Denied if does_hour_run => since.or(Some(now)),
                Admission::Denied | Admission::Unknown => since,
            };
        }
        let surplus = self.absentees_beyond(SUBSCRIBERS_PER_NAMESPACE);
        for (name, team) in &mut self.0 {
            let is_over =
                team.saved.leaves_at().is_some_and(|at| at <= now) || surplus.contains(name);
            let presence = match team.admission {
                Admission::Admitted if team.exists() => TeamPresence::Present,
                Admission::Unknown if team.exists() => TeamPresence::Unknown,
                _ if is_over && (does_hour_run || !team.exists()) => TeamPresence::Lapsed,
                Admission::Admitted | Admission::Unknown | Admission::Denied => TeamPresence::Away,
            };
            team.has_changed |= team.presence != presence;
            team.presence = presence;
        }
    }

    /// Returns the absentees of each namespace, without the `count` that have left last.
    fn absentees_beyond(&self, count: usize) -> Vec<Name> {
        let absent = self.0.iter().filter_map(|(name, team)| {
            Some((
                name.namespace.as_str(),
                Reverse(team.saved.away_since?),
                name,
            ))
        });
        let mut absent: Vec<_> = absent.collect();
        absent.sort_unstable();
        let by_namespace = absent.chunk_by(|one, other| one.0 == other.0);
        let surplus = by_namespace.flat_map(|it| it.iter().skip(count));
        surplus.map(|(.., name)| (*name).clone()).collect()
    }

    /// Forgets the teams whose hour is over, unless an event from their time may still need their name.
    pub(crate) fn forget_lapsed(
        &mut self,
        sharing: Sharing<'_>,
        oldest_unjudged: Option<Millis>,
        now: Millis,
    ) {
        let surplus = self.absentees_beyond(REMEMBERED_ABSENTEES);
        self.0.retain(|name, team| {
            let Some(since) = team
                .saved
                .away_since
                .filter(|_| team.presence == TeamPresence::Lapsed)
            else {
                return true;
            };
            // It would come back from a status that no core updates, with a new hour.
            let is_in_status =
                matches!(sharing, Sharing::On(it) if it.named_in_status.contains_key(name));
            let is_needed = oldest_unjudged.unwrap_or(now) < since.plus(AWAY_FOR);
            is_in_status || is_needed && !surplus.contains(name)
        });
    }

    pub(crate) fn wanted_namespaces(&self, subscribers: &BTreeMap<Name, Subscriber>) -> Wanted {
        let listed = subscribers
            .iter()
            .map(|(name, it)| (name, Some(it.seen_at)));
        let mut wanted = Wanted::new();
        for (name, seen_at) in listed.chain(self.0.keys().map(|name| (name, None))) {
            let newest = wanted.entry(name.namespace.clone()).or_default();
            *newest = seen_at.max(*newest);
        }
        wanted
    }

    pub(crate) fn saved(&self) -> BTreeMap<Name, SavedTeam> {
        let teams = self.0.iter();
        teams
            .map(|(name, team)| (name.clone(), team.saved.clone()))
            .collect()
    }

    /// Returns the team that a name means. A later one of the same name must learn nothing of its events.
    pub(crate) fn owed_by(&mut self, debt: &Debt) -> Option<&mut Team> {
        let team = self.0.get_mut(&Name::parse(&debt.team));
        team.filter(|_| debt.given_up != Some(Cause::NamespaceGone))
    }
}

impl Team {
    const fn exists(&self) -> bool {
        self.uid.is_some() && !self.saved.is_gone
    }

    /// Also notes what has become of its Namespace.
    fn check_admission(&mut self, name: &Name, rules: &Rules, reading: &Reading) -> Admission {
        // For a newcomer, the answer may be older than the Namespace.
        let is_deleted = reading.namespace.is_none() && self.saved.was_admitted();
        self.has_changed |=
            is_deleted != std::mem::replace(&mut self.is_namespace_deleted, is_deleted);
        let Some(namespace) = &reading.namespace else {
            self.saved.is_gone = is_deleted;
            return Admission::Denied;
        };
        let is_admitted = rules.spec.admits(&name.namespace, &namespace.labels);
        self.saved.is_gone = self
            .saved
            .namespace_uid
            .as_ref()
            .is_some_and(|it| *it != namespace.uid);
        if self.saved.is_gone {
            if !is_admitted || self.uid.is_none() {
                return Admission::Denied;
            }
            // Another team has the name now. Events tell the two apart by their Namespaces' UIDs.
            *self = Self {
                uid: self.uid.take(),
                ..Self::default()
            };
        }
        if is_admitted || self.saved.was_admitted() {
            self.saved
                .namespace_uid
                .get_or_insert_with(|| namespace.uid.clone());
            self.saved.namespace_created_at = Some(namespace.created_at);
        }
        if !is_admitted {
            return Admission::Denied;
        }
        let earlier = self.namespace.replace(Arc::clone(namespace));
        self.has_changed |= earlier.is_none_or(|it| it.labels != namespace.labels);
        Admission::Admitted
    }
}
