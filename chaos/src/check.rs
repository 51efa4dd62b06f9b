//! Checks the rules of the fleet's coordination by the recorded changes of its objects. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::{Bucket, Epoch, IngestorUid};
use coordination::{
    names::Holder,
    records::{Grant, Life, MemberState, ShardMapSpec},
};
use harness::{clock::Moment, judge::RuleCheck};

use crate::history::{History, State};

pub const NONE_STALE: &str = "no stale write: an Ingestor's epoch never falls, and has one owner";

/// Checks all rules of the fleet's coordination.
#[must_use]
pub fn coordination(history: &History) -> Vec<RuleCheck> {
    let mut checks = owners(history);
    checks.extend(maps(history));
    let mut created = RuleCheck::new("no Observation is made a second time");
    for (name, times) in history.observations() {
        created.count_case((times > 1).then(|| format!("{name} was made {times} times")));
    }
    checks.push(created);
    checks
}

/// Checks the cores that named themselves as the owners of Ingestors. Invariant I1: the API server accepts no write
/// of a former owner.
fn owners(history: &History) -> Vec<RuleCheck> {
    let mut epochs = RuleCheck::new(NONE_STALE);
    let mut granted =
        RuleCheck::new("who writes a status was given its bucket at that epoch by a map");
    let all = history.in_order();
    let mut grants: BTreeSet<(Bucket, Epoch, &Holder)> = BTreeSet::new();
    for change in &all {
        if let State::Map(map) = &change.state {
            let all = map.grants.iter();
            grants.extend(all.map(|(bucket, grant)| (*bucket, grant.epoch, &grant.owner)));
        }
    }
    let mut last: BTreeMap<&str, (&Holder, Epoch)> = BTreeMap::new();
    for change in all {
        let State::Owner(uid, holder, epoch) = &change.state else {
            continue;
        };
        let write = || format!("{uid}: {holder} at epoch {}", epoch.0);
        let before = last.insert(uid, (holder, *epoch));
        let stale = before.filter(|(before, last_epoch)| {
            epoch < last_epoch || (epoch == last_epoch && holder != *before)
        });
        epochs.count_case(stale.map(|(before, last_epoch)| {
            format!("{} after {before} at epoch {}", write(), last_epoch.0)
        }));
        let bucket = Bucket::of(&IngestorUid(uid.as_str().into()));
        let is_granted = grants.contains(&(bucket, *epoch, holder));
        // After a gap, the map that gave the bucket may be missing.
        granted.count_case((!is_granted && history.gaps == 0).then(write));
    }
    vec![epochs, granted]
}

/// Checks all versions of the ShardMap. Each must be readable, and its numbers must not fall: its version, the term
/// of the leader, and the epochs of the buckets.
fn maps(history: &History) -> Vec<RuleCheck> {
    let mut order =
        RuleCheck::new("maps: the version rises, the term never falls, a term has one leader");
    let mut epochs =
        RuleCheck::new("maps: the epoch of a bucket never falls, and a new owner has a higher one");
    let mut last: Option<&ShardMapSpec> = None;
    let mut issued: BTreeMap<Bucket, &Grant> = BTreeMap::new();
    for (_, map) in history.maps() {
        let name = |map: &ShardMapSpec| {
            let (version, term, leader) = (map.version, map.term, &map.leader);
            format!("version {version} of term {term} by {leader}")
        };
        let wrong = last.filter(|last| {
            map.version <= last.version
                || map.term < last.term
                || (map.term == last.term && map.leader != last.leader)
        });
        order.count_case(wrong.map(|last| format!("{} after {}", name(map), name(last))));
        for (bucket, grant) in &map.grants {
            let wrong = issued.insert(*bucket, grant).filter(|before| {
                grant.epoch < before.epoch
                    || (grant.epoch == before.epoch && grant.owner != before.owner)
            });
            epochs.count_case(wrong.map(|before| {
                format!(
                    "{}: bucket {}: {grant:?} after {before:?}",
                    name(map),
                    bucket.0
                )
            }));
        }
        last = Some(map);
    }
    let mut readable = RuleCheck::new("maps: every one that was stored can be read");
    for change in history.in_order() {
        if let State::MapUnreadable(why) = &change.state {
            readable.count_case(Some(why.clone()));
        } else if matches!(&change.state, State::Map(_)) {
            readable.count_case(None);
        }
    }
    vec![order, epochs, readable]
}

/// Returns the replicas that were declared dead after `since`, in their Lease or in the ShardMap.
#[must_use]
pub fn declared_dead(history: &History, since: Moment) -> BTreeSet<Holder> {
    let mut dead = BTreeSet::new();
    for state in history.since(since) {
        if let State::Member(holder, Life::Marked) = state {
            dead.insert(holder.clone());
        } else if let State::Map(map) = state {
            let all = map.holders();
            let down = all.filter(|(_, member)| member.state == MemberState::Down);
            dead.extend(down.map(|(holder, _)| holder));
        }
    }
    dead
}

/// Returns how many buckets changed their owner since `from`. A bucket that moved twice counts twice.
#[must_use]
pub fn moved_buckets(history: &History, from: Moment) -> usize {
    let maps: Vec<(Moment, &Arc<ShardMapSpec>)> = history.maps().collect();
    let pairs = maps.array_windows();
    pairs
        .filter(|[_, (at, _)]| *at >= from)
        .map(|[(_, before), (_, after)]| changed_owners(before, after))
        .sum()
}

/// Returns how many buckets have different owners in two versions of the ShardMap. A bucket without an owner in one
/// of them does not count.
fn changed_owners(one: &ShardMapSpec, other: &ShardMapSpec) -> usize {
    let has_moved = |(bucket, grant): &(&Bucket, &Grant)| {
        let before = one.grants.get(*bucket);
        before.is_some_and(|before| before.owner != grant.owner)
    };
    other.grants.iter().filter(has_moved).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::tests::{history, holder, map};

    fn owned(writes: &[(&str, u64)]) -> Vec<usize> {
        let bucket = Bucket::of(&IngestorUid("u".into())).0;
        let grants = [(1, "a#1"), (2, "b#1"), (3, "a#1")];
        let maps = grants.map(|(epoch, owner)| {
            State::Map(map(1, epoch, "a#1", &[(bucket, owner, epoch)]).into())
        });
        let writes = writes
            .iter()
            .map(|(who, epoch)| State::Owner("u".to_owned(), holder(who), Epoch(*epoch)));
        let checks = owners(&history(maps.into_iter().chain(writes)));
        checks.iter().map(|checked| checked.violations).collect()
    }

    #[test]
    fn stale_owner_is_found() {
        assert_eq!(owned(&[("a#1", 1), ("b#1", 2), ("a#1", 3)]), [0, 0]);
        assert_eq!(owned(&[("a#1", 1), ("b#1", 2), ("a#1", 1)]), [1, 0]);
        assert_eq!(owned(&[("b#1", 2), ("a#1", 2)]), [1, 1]);
    }

    #[test]
    fn wrong_map_is_found() {
        let violations = |all: &[ShardMapSpec]| -> Vec<usize> {
            let all = all.iter().cloned().map(|map| State::Map(map.into()));
            let checks = maps(&history(all));
            checks.iter().map(|checked| checked.violations).collect()
        };
        let first = map(1, 1, "a#1", &[(1, "a#1", 5)]);
        let fine = map(2, 2, "b#1", &[(1, "b#1", 6)]);
        assert_eq!(violations(&[first.clone(), fine]), [0, 0, 0]);
        for (wrong, expected) in [
            (map(1, 1, "a#1", &[]), [1, 0, 0]),
            (map(1, 2, "b#1", &[]), [1, 0, 0]),
            (map(1, 2, "a#1", &[(1, "b#1", 5)]), [0, 1, 0]),
            (map(1, 2, "a#1", &[(1, "a#1", 4)]), [0, 1, 0]),
        ] {
            assert_eq!(violations(&[first.clone(), wrong]), expected);
        }
        let unreadable = history([State::MapUnreadable("why".to_owned())]);
        assert_eq!(maps(&unreadable)[2].violations, 1);
    }

    #[test]
    fn dead_replicas_are_those_that_were_declared_so() {
        let history = history([
            State::Member(holder("a#1"), Life::Gone),
            State::Member(holder("b#1"), Life::Marked),
        ]);
        assert_eq!(
            declared_dead(&history, Moment(0)),
            BTreeSet::from([holder("b#1")])
        );
        assert!(declared_dead(&history, Moment(21)).is_empty());
    }
}
