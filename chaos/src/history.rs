//! Record of all changes of Kubernetes objects that watches reported during a chaos test. Pure: `watch` fills it in,
//! `check` reads it.
//!
//! The order is that of resource versions, which one etcd hands out for all kinds; the moments are when the watch was
//! read here, a few milliseconds after the write.

pub mod watch;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::{Bucket, Epoch};
use coordination::{
    names::Holder,
    records::{Life, ShardMapSpec},
};
use harness::clock::Moment;

/// Change of a Kubernetes object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectChange {
    /// Time at which a watch reported the change.
    pub at: Moment,
    /// Resource version of the changed object.
    pub version: u64,
    pub state: State,
}

/// State of a watched object after a change, reduced to what the checks need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The `status.owner` of the Ingestor with this UID: the core that makes its Observations, and the epoch, a
    /// number that rises whenever the Ingestor's bucket is assigned.
    Owner(String, Holder, Epoch),
    Map(Arc<ShardMapSpec>),
    /// The ShardMap exists but can't be parsed. The text says why.
    MapUnreadable(String),
    MapGone,
    /// The leader Lease names this core, if any.
    Leader(Option<Holder>),
    LeaderGone,
    /// Lease of a core, with which it reports that it is alive.
    Member(Holder, Life),
    MemberGone,
}

/// All changes of Leases, the ShardMap, Ingestors and Observations during a chaos test.
#[derive(Clone, Debug, Default)]
pub struct History {
    changes: Vec<ObjectChange>,
    /// UIDs of all Observations that had a name. Several: the Observation was deleted and made again.
    observations: BTreeMap<String, BTreeSet<String>>,
    by_number: BTreeMap<u64, Moment>,
    /// Time at which the newest Observation of each Ingestor was first seen, by the Ingestor's name.
    newest: BTreeMap<String, Moment>,
    /// Number of times that a watch had to list its objects anew. Changes before that may be missing.
    pub gaps: u64,
}

impl State {
    /// Returns the ShardMap, if this is one that can be parsed.
    const fn map(&self) -> Option<&Arc<ShardMapSpec>> {
        if let Self::Map(map) = self {
            Some(map)
        } else {
            None
        }
    }
}

impl History {
    pub fn add(&mut self, change: ObjectChange) {
        self.changes.push(change);
    }

    /// Adds an Observation that a watch has reported. `number` is that of its event.
    pub fn observe(
        &mut self,
        name: &str,
        uid: &str,
        source: &str,
        number: Option<u64>,
        now: Moment,
    ) {
        if let Some(number) = number {
            self.by_number.entry(number).or_insert(now);
        }
        let uids = self.observations.entry(name.to_owned()).or_default();
        if uids.insert(uid.to_owned()) {
            self.newest.insert(source.to_owned(), now);
        }
    }

    /// Returns the changes of objects in the order in which the API server stored them. They arrive in another
    /// order, because each kind has its own watch.
    #[must_use]
    pub fn in_order(&self) -> Vec<&ObjectChange> {
        let mut sorted: Vec<_> = self.changes.iter().collect();
        sorted.sort_by_key(|change| change.version);
        sorted
    }

    /// Returns the states that watches reported from `moment` on.
    pub fn since(&self, moment: Moment) -> impl Iterator<Item = &State> {
        let later = self
            .changes
            .iter()
            .filter(move |change| change.at >= moment);
        later.map(|change| &change.state)
    }

    /// Returns when a watch first reported the Observation of an event.
    #[must_use]
    pub fn seen(&self, number: u64) -> Option<Moment> {
        self.by_number.get(&number).copied()
    }

    /// Returns when a watch first reported the newest Observation of an Ingestor.
    #[must_use]
    pub fn newest(&self, ingestor: &str) -> Option<Moment> {
        self.newest.get(ingestor).copied()
    }

    /// Returns the names of all Observations, with the number of times that each was made.
    pub fn observations(&self) -> impl Iterator<Item = (&str, usize)> {
        let all = self.observations.iter();
        all.map(|(name, uids)| (name.as_str(), uids.len()))
    }

    /// Returns all versions of the ShardMap in order, with the time at which a watch reported each.
    pub fn maps(&self) -> impl Iterator<Item = (Moment, &Arc<ShardMapSpec>)> {
        let all = self.in_order().into_iter();
        all.filter_map(|change| Some((change.at, change.state.map()?)))
    }

    /// Returns the newest ShardMap; `None` if it was deleted.
    #[must_use]
    pub fn map(&self) -> Option<Arc<ShardMapSpec>> {
        let mut newest = self.changes.iter().rev().map(|change| &change.state);
        let newest = newest.find(|state| matches!(state, State::Map(_) | State::MapGone))?;
        newest.map().cloned()
    }

    /// Returns the current leader, by the newest change of the leader Lease.
    #[must_use]
    pub fn leader(&self) -> Option<Holder> {
        let newest = self.changes.iter().rev();
        let mut leaders = newest.filter_map(|change| match &change.state {
            State::Leader(holder) => Some(holder.clone()),
            State::LeaderGone => Some(None),
            State::Owner(..)
            | State::Map(_)
            | State::MapUnreadable(_)
            | State::MapGone
            | State::Member(..)
            | State::MemberGone => None,
        });
        leaders.next().flatten()
    }

    /// Returns when a bucket got another owner by the ShardMap. Its first owner doesn't count.
    #[must_use]
    pub fn moves(&self, bucket: Bucket) -> Vec<Moment> {
        let (mut owner, mut moves) = (None, Vec::new());
        for (at, map) in self.maps() {
            let now = map.grants.get(&bucket).map(|grant| &grant.owner);
            if now != owner && now.is_some() && owner.is_some() {
                moves.push(at);
            }
            owner = now.or(owner);
        }
        moves
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use coordination::{
        names::PodName,
        records::{Grant, Member, MemberState},
    };

    use super::*;

    pub(crate) fn holder(text: &str) -> Holder {
        text.parse().unwrap()
    }

    /// Creates a ShardMap. Each entry of `grants` has a bucket, the core that owns it, and the bucket's epoch.
    pub(crate) fn map(
        term: u64,
        version: u64,
        leader: &str,
        grants: &[(u16, &str, u64)],
    ) -> ShardMapSpec {
        let members: BTreeMap<PodName, Member> = grants
            .iter()
            .map(|(_, owner, _)| {
                let owner = holder(owner);
                let member = Member {
                    incarnation: owner.incarnation,
                    zone: "z".into(),
                    weight: 100,
                    state: MemberState::Active,
                };
                (owner.pod, member)
            })
            .collect();
        let grants = grants.iter().map(|(bucket, owner, epoch)| {
            let (owner, epoch) = (holder(owner), Epoch(*epoch));
            (Bucket(*bucket), Grant { owner, epoch })
        });
        ShardMapSpec {
            term,
            version,
            leader: holder(leader),
            buckets: 1024,
            members,
            grants: grants.collect(),
            moves: BTreeMap::new(),
        }
    }

    /// Creates a history of these states. Each change has the next resource version, and is reported 10 µs later.
    pub(crate) fn history(states: impl IntoIterator<Item = State>) -> History {
        let mut history = History::default();
        for (version, state) in (1..).zip(states) {
            history.add(ObjectChange {
                at: Moment(version * 10),
                version,
                state,
            });
        }
        history
    }

    #[test]
    fn moves_are_changes_of_the_owner() {
        let maps = ["a#1", "a#1", "b#1", "a#1"];
        let maps = (1..).zip(maps).map(|(version, owner)| {
            let map = map(1, version, "a#1", &[(7, owner, version)]);
            State::Map(map.into())
        });
        assert_eq!(history(maps).moves(Bucket(7)), [Moment(30), Moment(40)]);
    }
}
