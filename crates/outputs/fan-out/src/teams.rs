//! Decides which subscribers of a Destination are admitted, awaited or gone. It does no I/O.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    Name, Namespace, Rules, Subscriber, SubscriberState,
    namespaces::{Reading, Wanted},
    progress::TeamProgress,
};
use api::destination::SUBSCRIBERS_PER_NAMESPACE;
use base::{IngestorUid, Millis};
use journal::{AppendError, fan_out::Cursors};

/// Time for which events wait for a subscriber that is deleted or disabled, so that a prune by Flux or Argo CD loses none.
const AWAITED_FOR: Duration = Duration::from_hours(1);

/// What the publishers' queues have read of the Destination.
#[derive(Clone, Copy)]
pub(crate) enum Sharing<'a> {
    Unread,
    Off,
    On(&'a Rules),
}

/// A subscriber that is admitted, or may be.
#[derive(Default)]
pub(crate) struct Team {
    pub(crate) progress: TeamProgress,
    /// `None`: it is deleted or disabled.
    pub(crate) uid: Option<IngestorUid>,
    /// `None`: nobody knows yet whether it is admitted, so all events wait for it.
    pub(crate) namespace: Option<Arc<Namespace>>,
    /// The last refusal while it is behind, and the size of the refused write.
    pub(crate) refusal: Option<(AppendError, u64)>,
    /// Earliest time of its next batch while it is behind.
    pub(crate) due_at: Option<Instant>,
    /// Number of events for that batch. It follows the number that found room in the last one.
    pub(crate) batch_events: usize,
    /// When the publisher has last dropped events while this team was behind.
    pub(crate) dropped_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct Teams(pub(crate) BTreeMap<Name, Team>);

impl Teams {
    pub(crate) fn from_saved(saved: BTreeMap<Name, TeamProgress>) -> Self {
        let team = |progress| Team {
            progress,
            ..Team::default()
        };
        Self(
            saved
                .into_iter()
                .map(|(name, it)| (name, team(it)))
                .collect(),
        )
    }

    /// Returns the cursors of the teams that have left while they were behind.
    pub(crate) fn update(
        &mut self,
        subscribers: &BTreeMap<Name, Subscriber>,
        sharing: Sharing<'_>,
        readings: &BTreeMap<String, Reading>,
        now: Millis,
    ) -> Vec<Cursors> {
        for (name, subscriber) in subscribers {
            let may_join =
                subscriber.state == SubscriberState::Active && !matches!(sharing, Sharing::Off);
            if may_join && !self.0.contains_key(name) {
                self.0.insert(name.clone(), Team::default());
            }
        }
        let mut abandoned = Vec::new();
        self.0.retain(|name, team| {
            let listed = subscribers.get(name);
            let is_current =
                |it: &&Reading| listed.is_none_or(|listed| it.covers >= Some(listed.seen_at));
            let reading = readings.get(&name.namespace).filter(is_current);
            let stays =
                team.is_awaited(listed, now) && team.may_be_admitted(name, sharing, reading);
            if !stays {
                abandoned.extend(team.progress.cursors.take());
            }
            stays
        });
        abandoned.extend(self.forget_surplus_absentees());
        abandoned
    }

    /// A namespace can't make a Destination await ever more names by creating and deleting subscribers.
    fn forget_surplus_absentees(&mut self) -> Vec<Cursors> {
        let absent = self.0.iter().filter_map(|(name, team)| {
            Some((
                name.namespace.as_str(),
                Reverse(team.progress.away_since?),
                name,
            ))
        });
        let mut absent: Vec<_> = absent.collect();
        absent.sort_unstable();
        let by_namespace = absent.chunk_by(|one, other| one.0 == other.0);
        let surplus = by_namespace.flat_map(|it| it.iter().skip(SUBSCRIBERS_PER_NAMESPACE));
        let surplus: Vec<_> = surplus.map(|(.., name)| (*name).clone()).collect();
        let removed = surplus.iter().filter_map(|name| self.0.remove(name));
        removed.filter_map(|team| team.progress.cursors).collect()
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

    pub(crate) fn progress(&self) -> BTreeMap<Name, TeamProgress> {
        let teams = self.0.iter();
        teams
            .map(|(name, team)| (name.clone(), team.progress.clone()))
            .collect()
    }
}

impl Team {
    /// Notes whether its Ingestor is there, and returns whether it hasn't been away for too long.
    fn is_awaited(&mut self, listed: Option<&Subscriber>, now: Millis) -> bool {
        let active = listed.filter(|it| it.state == SubscriberState::Active);
        self.uid = active.map(|it| it.uid.clone());
        let away_since = &mut self.progress.away_since;
        *away_since = active.is_none().then(|| away_since.unwrap_or(now));
        listed.is_none_or(|it| it.state != SubscriberState::Surplus)
            && away_since.is_none_or(|since| now.since(since) < AWAITED_FOR)
    }

    /// Notes its Namespace if that is admitted. Returns false if it surely isn't.
    fn may_be_admitted(
        &mut self,
        name: &Name,
        sharing: Sharing<'_>,
        reading: Option<&Reading>,
    ) -> bool {
        self.namespace = None;
        let known_uid = &mut self.progress.namespace_uid;
        let (rules, reading) = match (sharing, reading) {
            // The Destination may come back, as after a prune.
            (Sharing::Off, _) => return known_uid.is_some(),
            (Sharing::Unread, _) | (Sharing::On(_), None) => return true,
            (Sharing::On(rules), Some(reading)) => (rules, reading),
        };
        self.namespace = reading.namespace.clone().filter(|it| {
            // The team of a namespace that was created again joins anew, in the next review.
            *known_uid.get_or_insert_with(|| it.uid.clone()) == it.uid
                && rules.spec.admits(&name.namespace, &it.labels)
        });
        self.namespace.is_some()
    }
}
