//! Simulates an operator who edits the ShardMap or the leader Lease with `kubectl edit`.
//!
//! An edit changes the object as it is stored, and the store takes it if the definition's schema
//! and rules do. An object that is deleted first and then created is held to the schema alone. So
//! an edit may be sound and surprising, or what no leader would ever write, or what nobody can
//! read.

use std::collections::BTreeMap;

use base::{Epoch, testing::seeded::Seeded};
use coordination::{
    names::{Holder, PodName},
    port::{Object, Record},
    records::{Grant, Member, MemberState, Move, ShardMapSpec, Stage},
};
use serde_json::{Value, json};

use crate::{
    api::{decode, encode},
    world::bucket_of,
};

/// Highest valid value of the numbers in Leases and the ShardMap. They count leaderships (term), versions of the
/// ShardMap, assignments of buckets (epoch), and restarts of a replica (incarnation).
const MOST: u64 = (1 << 52) - 1;

/// Simulated manual edit of the ShardMap by an operator. If the map stays valid, its version changes too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MapEdit {
    /// Changes only the version and the term of the ShardMap.
    Numbers,
    /// Sets a number in the ShardMap to the highest valid value minus `below`. If `version` is true, this is the
    /// map's version, otherwise its term (number of the leadership).
    Last { version: bool, below: u64 },
    /// Assigns a bucket to another replica, with a new epoch (number of the assignment), as a leader does.
    Give { key: usize, pod: usize },
    /// Assigns a bucket to another replica, but leaves its epoch (number of the assignment) as it is.
    Swap { key: usize, pod: usize },
    /// Lowers the epoch (number of the assignment) of a bucket in the ShardMap.
    Lower { key: usize },
    /// Removes the owner of a bucket from the ShardMap.
    Orphan { key: usize },
    /// Assigns a bucket to an incarnation (number of restarts) that its Pod has not reached.
    Unborn { key: usize, pod: usize },
    /// Assigns a bucket to a Pod that does not exist. `member` lists the Pod among the replicas.
    Stranger { key: usize, member: bool },
    /// Changes the incarnation (number of restarts) of a replica in the ShardMap; `up` raises it.
    Life { pod: usize, up: bool },
    /// Changes the state of a replica in the ShardMap.
    State { pod: usize, state: MemberState },
    /// Removes a replica from the ShardMap.
    Forget { pod: usize },
    /// Removes all replicas from the ShardMap, and with `owners` also the owners of all buckets.
    Empty { owners: bool },
    /// Names another Pod as the leader in the ShardMap, in the next term.
    Leader { pod: usize },
    /// Replaces the ShardMap with that of another installation, none of whose Pods exists here.
    Foreign,
    /// Adds a move to the ShardMap that the leader did not plan: a bucket is to go to another replica.
    Moving {
        key: usize,
        pod: usize,
        stage: Stage,
    },
    /// Adds a move of a bucket to a Pod that does not exist, from a Pod that need not own the bucket.
    OddMove { key: usize, pod: usize },
    /// Replaces the epoch of a bucket with text that is no number.
    Unreadable,
    /// Assigns a bucket to two owners at once.
    Twice,
    /// Assigns a bucket whose number is too high.
    Beyond,
}

/// How much a manual edit raises the ShardMap's version and its term (the number of the leadership). Negative
/// numbers lower them, which the API server allows only if the edit deletes the ShardMap and creates it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Numbers {
    pub(crate) version: i64,
    pub(crate) term: i64,
    /// True if the edit deletes the ShardMap and creates it again, so that the API server can't compare the old and
    /// the new one.
    pub(crate) anew: bool,
}

/// Simulated manual edit of the leader Lease by an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderEdit {
    /// Names the replica in the Pod with the index `pod` as the leader in the Lease, whether it leads or not.
    Member { pod: usize },
    /// Names an earlier process of a Pod as the leader in the Lease or, with `up`, one that has not started yet.
    Life { pod: usize, up: bool },
    /// Names a Pod that does not exist as the leader in the Lease.
    Stranger,
    /// Removes the leader from the Lease.
    Nobody,
    /// Removes the leader from the Lease, and names a Pod that does not exist as its successor.
    Heir,
    /// Replaces the leader's name in the Lease with text that is no valid name of a replica.
    NoHolder,
    /// Lowers the term (number of the leadership) in the leader Lease.
    Lower { to: u64 },
    /// Raises the term (number of the leadership) in the leader Lease.
    Raise { by: u64 },
    /// Sets the term (number of the leadership) in the leader Lease to the highest valid value minus `below`.
    Last { below: u64 },
    /// Makes an annotation of the leader Lease invalid, or removes a required field.
    Unreadable { which: usize },
    /// Replaces a UID in the leader Lease: that of the Pod that wrote the Lease, by that of another Pod.
    Uid { pod: usize },
}

impl MapEdit {
    pub(crate) fn draw(rng: &mut Seeded, keys: usize, pods: usize) -> Self {
        let (key, pod) = (rng.index(keys), rng.index(pods));
        let last = [0, 1, 100, 1 << 19, 1 << 30];
        let stages = [Stage::Ask, Stage::Warn, Stage::Fence];
        let states = [
            MemberState::Active,
            MemberState::Draining,
            MemberState::Unreachable,
            MemberState::Down,
        ];
        match rng.below(20) {
            0 => Self::Numbers,
            1 => Self::Last {
                version: rng.chance(50),
                below: last[rng.index(last.len())],
            },
            2 | 3 => Self::Give { key, pod },
            4 => Self::Swap { key, pod },
            5 => Self::Lower { key },
            6 => Self::Orphan { key },
            7 => Self::Unborn { key, pod },
            8 => Self::Stranger {
                key,
                member: rng.chance(50),
            },
            9 => Self::Life {
                pod,
                up: rng.chance(50),
            },
            10 => Self::State {
                pod,
                state: states[rng.index(states.len())],
            },
            11 => Self::Forget { pod },
            12 => Self::Empty {
                owners: rng.chance(50),
            },
            13 => Self::Leader { pod },
            14 => Self::Foreign,
            15 => Self::Moving {
                key,
                pod,
                stage: stages[rng.index(stages.len())],
            },
            16 => Self::OddMove { key, pod },
            17 => Self::Unreadable,
            18 => Self::Twice,
            _ => Self::Beyond,
        }
    }

    /// Edits the stored ShardMap as an operator would. `lives` names the replica that runs in each Pod.
    pub(crate) fn apply(self, numbers: Numbers, value: &mut Value, lives: &[Holder]) {
        if let Record::Map(map) = decode(&Object::Map, value).record {
            let mut map = (*map).clone();
            map.version = map.version.saturating_add_signed(numbers.version).min(MOST);
            map.term = map.term.saturating_add_signed(numbers.term).min(MOST);
            self.change(&mut map, lives);
            value["spec"] = encode(&Object::Map, &Record::Map(map.into()))["spec"].clone();
        }
        self.corrupt(&mut value["spec"]);
    }

    fn change(self, map: &mut ShardMapSpec, lives: &[Holder]) {
        let version = Epoch(map.version);
        let grant = |map: &mut ShardMapSpec, key, owner: &Holder, epoch: Option<Epoch>| {
            let known = map.grants.get(&bucket_of(key)).map(|grant| grant.epoch);
            let epoch = epoch.or(known).unwrap_or(version);
            let owner = owner.clone();
            map.grants.insert(bucket_of(key), Grant { owner, epoch });
        };
        match self {
            Self::Numbers | Self::Unreadable | Self::Twice | Self::Beyond => {}
            Self::Last { version, below } => {
                let number = if version {
                    &mut map.version
                } else {
                    &mut map.term
                };
                *number = MOST - below;
            }
            Self::Give { key, pod } => grant(map, key, &lives[pod], Some(version)),
            Self::Swap { key, pod } => grant(map, key, &lives[pod], None),
            Self::Lower { key } => {
                if let Some(grant) = map.grants.get_mut(&bucket_of(key)) {
                    grant.epoch = Epoch(grant.epoch.0.saturating_sub(1).max(1));
                }
            }
            Self::Orphan { key } => {
                map.grants.remove(&bucket_of(key));
            }
            Self::Unborn { key, pod } => grant(map, key, &later(&lives[pod], 3), Some(version)),
            Self::Stranger { key, member } => {
                let owner = stranger();
                if member {
                    map.members.insert(owner.pod.clone(), one(&owner));
                }
                grant(map, key, &owner, Some(version));
            }
            Self::Life { pod, up } => {
                if let Some(member) = map.members.get_mut(&lives[pod].pod) {
                    let other = if up {
                        member.incarnation + 2
                    } else {
                        member.incarnation.saturating_sub(1)
                    };
                    member.incarnation = other.max(1);
                }
            }
            Self::State { pod, state } => {
                if let Some(member) = map.members.get_mut(&lives[pod].pod) {
                    member.state = state;
                }
            }
            Self::Forget { pod } => {
                map.members.remove(&lives[pod].pod);
            }
            Self::Empty { owners } => {
                map.members = BTreeMap::new();
                map.moves = BTreeMap::new();
                if owners {
                    map.grants = BTreeMap::new();
                }
            }
            Self::Leader { pod } => {
                map.term = (map.term + 1).min(MOST);
                map.leader = lives[pod].clone();
            }
            Self::Foreign => foreign(map),
            Self::Moving { key, pod, stage } => {
                let bucket = bucket_of(key);
                if let Some(grant) = map.grants.get(&bucket)
                    && grant.owner != lives[pod]
                {
                    let of = Move {
                        from: grant.owner.clone(),
                        to: lives[pod].clone(),
                        since: map.version,
                        stage,
                    };
                    map.moves.insert(bucket, of);
                }
            }
            Self::OddMove { key, pod } => {
                let of = Move {
                    from: lives[pod].clone(),
                    to: stranger(),
                    since: map.version,
                    stage: Stage::Ask,
                };
                map.moves.insert(bucket_of(key), of);
            }
        }
    }

    fn corrupt(self, spec: &mut Value) {
        let owner = spec["assignments"]
            .as_array_mut()
            .and_then(|all| all.first_mut());
        let Some(owner) = owner else { return };
        let Some(epochs) = owner["epochs"].as_object_mut() else {
            return;
        };
        match self {
            Self::Unreadable => {
                epochs.insert("soon".to_owned(), json!("1"));
            }
            Self::Twice => {
                let some = epochs
                    .values()
                    .next()
                    .cloned()
                    .unwrap_or_else(|| json!("1"));
                epochs.insert("1".to_owned(), some.clone());
                epochs.insert("2".to_owned(), some);
            }
            Self::Beyond => {
                epochs.insert("1".to_owned(), json!("1000"));
            }
            _ => {}
        }
    }
}

impl Numbers {
    pub(crate) fn draw(rng: &mut Seeded) -> Self {
        let anew = rng.chance(30);
        let far = [1, 1, 1, 2, 3, 700, 5_000, 1 << 31];
        let version = far[rng.index(far.len())];
        let terms = [0, 0, 0, 1, 1, 2, 1_000, 1 << 31];
        let term = terms[rng.index(terms.len())];
        let down = anew && rng.chance(50);
        Self {
            version: if down {
                -i64::try_from(rng.below(4)).unwrap()
            } else {
                version
            },
            term: if down {
                -i64::try_from(rng.below(4)).unwrap()
            } else {
                term
            },
            anew,
        }
    }
}

impl LeaderEdit {
    pub(crate) fn draw(rng: &mut Seeded, pods: usize) -> Self {
        let pod = rng.index(pods);
        let last = [0, 1, 100, 1 << 19, 1 << 30];
        let far = [1, 2, 10, (1 << 31) - 1, 1 << 40];
        match rng.below(13) {
            0 | 1 => Self::Member { pod },
            2 => Self::Life {
                pod,
                up: rng.chance(50),
            },
            3 => Self::Stranger,
            4 => Self::Nobody,
            5 => Self::Heir,
            6 => Self::NoHolder,
            7 => Self::Lower { to: rng.below(3) },
            8 => Self::Raise {
                by: far[rng.index(far.len())],
            },
            9 => Self::Last {
                below: last[rng.index(last.len())],
            },
            10 => Self::Uid { pod },
            _ => Self::Unreadable {
                which: rng.index(4),
            },
        }
    }

    /// Edits the stored leader Lease as an operator would. `lives` names the replica that runs in each Pod, and
    /// `uids` has the Pods' UIDs.
    pub(crate) fn apply(self, value: &mut Value, lives: &[Holder], uids: &[String]) {
        let holder = |holder: &Holder| json!(holder.to_string());
        match self {
            Self::Member { pod } => value["spec"]["holderIdentity"] = holder(&lives[pod]),
            Self::Life { pod, up } => {
                let life = &lives[pod];
                let other = if up {
                    later(life, 2)
                } else {
                    Holder {
                        incarnation: life.incarnation.saturating_sub(1).max(1),
                        ..life.clone()
                    }
                };
                value["spec"]["holderIdentity"] = holder(&other);
            }
            Self::Stranger => value["spec"]["holderIdentity"] = holder(&stranger()),
            Self::Nobody => value["spec"]["holderIdentity"] = json!(""),
            Self::Heir => {
                value["spec"]["holderIdentity"] = json!("");
                value["metadata"]["annotations"]["zen.io/heir"] = holder(&stranger());
            }
            Self::NoHolder => value["spec"]["holderIdentity"] = json!("core-0"),
            Self::Lower { to } => set_term(value, to),
            Self::Raise { by } => {
                let transitions = value["spec"]["leaseTransitions"].as_u64();
                set_term(value, transitions.unwrap_or_default() + by);
            }
            Self::Last { below } => set_term(value, MOST - below),
            Self::Unreadable { which: 0 } => {
                value["metadata"]["annotations"]["zen.io/renewals"] = json!("many");
            }
            Self::Unreadable { which: 1 } => {
                value["metadata"]["annotations"]["zen.io/term"] = json!("mine");
            }
            Self::Unreadable { which: 2 } => value["spec"]["leaseTransitions"] = Value::Null,
            Self::Unreadable { .. } => value["spec"]["renewTime"] = Value::Null,
            Self::Uid { pod } => {
                value["metadata"]["annotations"]["zen.io/pod-uid"] = json!(uids[pod]);
            }
        }
    }
}

/// Writes the term (number of the leadership) into the leader Lease as the product does: into an annotation, and
/// into `leaseTransitions` as far as it fits into 32 bits.
fn set_term(value: &mut Value, term: u64) {
    value["spec"]["leaseTransitions"] = json!(i32::try_from(term).unwrap_or(i32::MAX));
    value["metadata"]["annotations"]["zen.io/term"] = json!(term.to_string());
}

fn later(life: &Holder, by: u64) -> Holder {
    Holder {
        incarnation: life.incarnation + by,
        ..life.clone()
    }
}

fn stranger() -> Holder {
    Holder {
        pod: PodName("core-9".into()),
        incarnation: 1,
    }
}

fn one(_: &Holder) -> Member {
    Member {
        incarnation: 1,
        zone: "zone-0".into(),
        weight: 100,
        state: MemberState::Active,
    }
}

/// Renames all Pods in the ShardMap, so that it looks like that of another installation.
fn foreign(map: &mut ShardMapSpec) {
    let name = |pod: &PodName| PodName(format!("other-{pod}").into());
    let of = |holder: &Holder| Holder {
        pod: name(&holder.pod),
        incarnation: holder.incarnation,
    };
    map.term = (map.term + 1).min(MOST);
    map.leader = of(&map.leader);
    let members = map.members.iter();
    map.members = members
        .map(|(pod, member)| (name(pod), member.clone()))
        .collect();
    for grant in map.grants.values_mut() {
        grant.owner = of(&grant.owner);
    }
    map.moves = BTreeMap::new();
}
