//! Checks the invariants of `docs/dev/algorithms.md` after every event of the simulation that could violate one.

mod acts;
mod leases;
mod maps;
mod well;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
};

use base::{Bucket, Epoch};
use coordination::{
    names::{Holder, PodName},
    records::{MemberRecord, ShardMapSpec},
};

use crate::{
    effects::Effects,
    plan::{Family, Plan, Step},
    time::{MS, SECOND, Time},
    world::bucket_of,
};

/// Time after which the ShardMap must not change in a simulation without faults. All replicas have then joined, and
/// all moves of buckets are done.
const SETTLED: Time = 40 * SECOND;

/// Maximum time in µs from the last confirmed renewal of a replica's Lease to the start of a write by this replica
/// (`Timing::gate`), by the replica's clock. It includes 5 ms for late timers.
const GATE: u64 = 10 * SECOND + 5 * MS;

/// Time that the owner of a bucket has to agree to the bucket's move. After it the bucket moves without an answer
/// (`Timing::ask` and `Timing::warn`).
const DEADLINES: Time = 15 * SECOND;

/// Time between the warning to the owner of a bucket and the bucket's move without the owner's consent
/// (`Timing::warn`).
const WARNED: Time = 5 * SECOND;

/// Duration of the replicas' Leases (`Timing::lease`).
const LEASE: Time = 15 * SECOND;

/// Maximum time for which a replica that shuts down waits until others take over its buckets (`Timing::drain`).
const DRAIN: Time = 25 * SECOND;

/// Maximum number of leader changes in a simulation in which a replica can only send or only receive for 300 s. If
/// it was the leader, it can return after 15, 45, 105 and 225 s, since its wait doubles, and loses the lead again
/// each time. These are eight changes; the other six are for the time before and after the fault.
const MOST_LEADERS: usize = 14;

/// Lowest term (number of a leadership) or ShardMap version that replicas ignore when they read it. Only a mistaken
/// edit leads to such a high number, and replicas that continued from it could run out of valid numbers.
const ROOM: u64 = (1 << 52) - 1 - (1 << 20);

/// Name, in messages about violations, of the request by which a replica asks a journal to mark events as
/// processed. The checks count how often a journal accepts this request from a replica that no longer owns the
/// bucket. They don't count other requests of such a replica.
const COMMIT: &str = "a commit";

/// Violation of an invariant in a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Violation {
    pub(crate) invariant: &'static str,
    pub(crate) at: Time,
    pub(crate) what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, micros) = (self.at / 1_000_000, self.at % 1_000_000);
        write!(
            f,
            "{} is broken at {seconds}.{micros:06}: {}",
            self.invariant, self.what
        )
    }
}

/// Last write of a replica's own Lease, by which the replica shows that it is alive.
#[derive(Clone, Debug)]
struct Written {
    at: Time,
    /// Number of the Pod that wrote the Lease; `None` if a person edited it.
    by: Option<usize>,
    record: Option<MemberRecord>,
}

/// State of all checks in a simulation run.
#[derive(Debug)]
pub(crate) struct Check {
    /// First violation of an invariant in this run.
    pub(crate) violation: Option<Violation>,
    /// True if the run only counts the late writes of buckets' former owners, and reports no violations. That is so
    /// in the test that compares the product with simpler leader elections, which don't prevent such writes.
    pub(crate) counting: bool,
    /// Number of accepted writes of a bucket's former owner, to a journal or to an Ingestor's status, after the new
    /// owner had written there.
    pub(crate) stale: u64,
    family: Family,
    statuses: BTreeMap<usize, (Epoch, Holder)>,
    logs: BTreeMap<(usize, Bucket), (Epoch, Holder)>,
    issued: BTreeMap<(Bucket, Epoch), Holder>,
    /// Assignments of buckets that an operator has written into the ShardMap: bucket, epoch (number of the
    /// assignment) and owner. Replicas follow them, although no leader has issued these epochs.
    edited: BTreeSet<(Bucket, Epoch, Holder)>,
    terms: BTreeMap<u64, Holder>,
    leaders: usize,
    version: u64,
    last_map: Time,
    /// For each bucket that is about to move: its current owner, and the time from which the bucket may move even
    /// if the owner does not answer.
    listed: BTreeMap<Bucket, (Holder, Time)>,
    /// Replicas that had a vote on whether another one is dead, for each of the last three ShardMaps, the newest
    /// last. A replica that declares another dead may know an older map.
    voters: VecDeque<Vec<Holder>>,
    members: BTreeMap<PodName, Written>,
    /// Last time at which a replica refused a connection, which is evidence of its death. The key has the replica
    /// that tried to connect and the one that refused.
    refusals: BTreeMap<(Holder, Holder), Time>,
    doubled: u64,
    operated: bool,
    incarnations: BTreeMap<PodName, u64>,
    /// Leaders that others had declared dead although they ran, with the time at which they learned of it. Each is
    /// identified by its Pod and process number.
    deposed: BTreeMap<(usize, u32), Time>,
    /// True if a replica had to wait for the leader Lease to expire before it could lead, because it had lost the
    /// leadership shortly before.
    pub(crate) damped: bool,
    /// Time at which each replica joined the ShardMap.
    joined: BTreeMap<Holder, Time>,
}

impl Check {
    pub(crate) fn new(plan: &Plan) -> Self {
        Self {
            violation: None,
            counting: false,
            stale: 0,
            family: plan.family,
            statuses: BTreeMap::new(),
            logs: BTreeMap::new(),
            issued: BTreeMap::new(),
            edited: BTreeSet::new(),
            terms: BTreeMap::new(),
            leaders: 0,
            version: 0,
            last_map: 0,
            listed: BTreeMap::new(),
            voters: VecDeque::new(),
            members: BTreeMap::new(),
            refusals: BTreeMap::new(),
            doubled: 0,
            operated: false,
            incarnations: BTreeMap::new(),
            deposed: BTreeMap::new(),
            damped: false,
            joined: BTreeMap::new(),
        }
    }

    /// Records the violation of an invariant. Only the first one is kept.
    pub(crate) fn fault(&mut self, at: Time, invariant: &'static str, what: String) {
        if self.violation.is_none() && !self.counting {
            self.violation = Some(Violation {
                invariant,
                at,
                what,
            });
        }
    }

    // === I1, I9 and effects ===

    /// Checks that a journal accepts no former owner of a bucket as the owner again. The epoch, a number that rises
    /// with each assignment, shows who came later.
    pub(crate) fn claimed(
        &mut self,
        at: Time,
        place: (usize, Bucket),
        epoch: Epoch,
        holder: &Holder,
    ) {
        self.rises(at, place, epoch, holder, "a claim");
    }

    /// Checks that a journal does not let a former owner of a bucket mark events as processed.
    pub(crate) fn committed(
        &mut self,
        at: Time,
        place: (usize, Bucket),
        epoch: Epoch,
        holder: &Holder,
    ) {
        self.rises(at, place, epoch, holder, COMMIT);
    }

    fn rises(
        &mut self,
        at: Time,
        place: (usize, Bucket),
        epoch: Epoch,
        holder: &Holder,
        what: &str,
    ) {
        let last = self
            .logs
            .entry(place)
            .or_insert_with(|| (epoch, holder.clone()));
        if is_stale(last, epoch, holder) {
            self.stale += u64::from(what == COMMIT);
            let text = format!(
                "log {} took {what} of {holder} under epoch {} in bucket {}, after {} under {}",
                place.0, epoch.0, place.1.0, last.1, last.0.0
            );
            self.fault(at, "I1", text);
        } else {
            *last = (epoch, holder.clone());
        }
    }

    /// Checks that no former owner of an Ingestor has overwritten the status of a later owner.
    pub(crate) fn reported(&mut self, at: Time, key: usize, epoch: Epoch, holder: &Holder) {
        let last = self
            .statuses
            .entry(key)
            .or_insert_with(|| (epoch, holder.clone()));
        if is_stale(last, epoch, holder) {
            self.stale += 1;
            let text = format!(
                "the status of key {key} took a write of {holder} under epoch {}, after {} under {}",
                epoch.0, last.1, last.0.0
            );
            self.fault(at, "I1", text);
        } else {
            *last = (epoch, holder.clone());
        }
    }

    /// Records that a person has edited the owner in an Ingestor's status. From now on the checks report a
    /// violation if the API accepts a status from a replica with a lower epoch (number of the bucket's assignment)
    /// than this owner's.
    pub(crate) fn edited_status(&mut self, key: usize, epoch: Epoch, holder: Holder) {
        // A baseline, which knows no owners, would be charged for every write from now on.
        if !self.counting {
            self.statuses.insert(key, (epoch, holder));
        }
    }

    /// Checks that a journal's numbers of processed and of waiting events add up to the number of accepted ones.
    pub(crate) fn tally(
        &mut self,
        at: Time,
        log: usize,
        (accepted, ends, backlog): (u64, u64, u64),
    ) {
        if accepted != ends + backlog {
            let text = format!(
                "log {log}: {accepted} accepted, {ends} ended, {backlog} wait: they don't add up"
            );
            self.fault(at, "I9", text);
        }
    }

    /// Checks that no event has two Observations, causes two notifications (callbacks), or is counted twice.
    pub(crate) fn doubled(&mut self, at: Time, effects: &Effects) {
        if effects.doubled > self.doubled {
            self.doubled = effects.doubled;
            self.fault(at, "I4", "an event had its effect twice".to_owned());
        }
    }

    // === what was told and seen ===

    /// Records that the replica `suspect` refused a connection from the replica `voter`. The replicas may declare
    /// another one dead if most of them have seen this.
    pub(crate) fn refused(&mut self, at: Time, voter: Holder, suspect: Holder) {
        self.refusals.insert((voter, suspect), at);
    }

    /// Checks that a replica starts under a name that no earlier replica had.
    pub(crate) fn became(&mut self, at: Time, pod: usize, holder: &Holder) {
        let last = self.incarnations.entry(holder.pod.clone()).or_insert(0);
        if holder.incarnation <= *last && !self.operated {
            let text = format!("core-{pod} became {holder}, which was there before");
            self.fault(at, "I8", text);
        } else {
            *last = holder.incarnation.max(*last);
        }
    }

    /// Records when a leader learned that it was declared dead.
    pub(crate) fn deposed(&mut self, at: Time, pod: usize, life: u32) {
        self.deposed.insert((pod, life), at);
    }

    /// Records that a person has changed or deleted a Lease or the ShardMap. After some of these changes, such as
    /// the deletion of all objects, replicas can't know the number of the last leadership (term). The checks then
    /// allow that old numbers are used again.
    pub(crate) fn operated(&mut self, step: &Step) {
        self.operated = true;
        let forgets = match step {
            Step::DeleteAll | Step::EditMap { .. } => true,
            Step::Restore { map, leader, .. } => *map && *leader,
            _ => false,
        };
        if forgets {
            self.terms.clear();
        }
    }

    /// Returns whether any journal or Ingestor's status has stored the epoch (number of the assignment) of a
    /// bucket. If so, a leader that replaces a lost ShardMap continues with higher numbers, and does not begin at
    /// 1.
    fn is_remembered(&self) -> bool {
        !self.logs.is_empty() || !self.statuses.is_empty()
    }

    /// Makes the checks forget that replicas have used ShardMap versions, terms (numbers of leaderships) and epochs
    /// above these numbers. Replicas may then use the same numbers again, which is right because no stored object
    /// and no running replica has them any more.
    pub(crate) fn forgotten(&mut self, version: u64, term: u64) {
        self.version = self.version.min(version);
        self.issued.retain(|(_, epoch), _| epoch.0 <= version);
        self.terms.retain(|known, _| *known <= term);
    }

    /// Checks that a replica starts a write only shortly after it has renewed its Lease. `age` is the time since
    /// the last confirmed renewal was sent, in µs.
    pub(crate) fn gate(&mut self, at: Time, holder: &Holder, age: u64) {
        if age > GATE {
            let text = format!("{holder} begins an effect {age} µs after its last renewal");
            self.fault(at, "gate", text);
        }
    }

    // === maps ===

    /// Checks that a replica does not replace its ShardMap by an older one.
    pub(crate) fn follows(&mut self, at: Time, pod: &PodName, version: u64, before: u64) {
        if version < before {
            let text = format!("{pod} follows version {version} of the map after {before}");
            self.fault(at, "map", text);
        }
    }

    fn map_written(&mut self, at: Time, map: &ShardMapSpec, by: Option<usize>, keys: usize) {
        if self.voters.len() == 3 {
            self.voters.pop_front();
        }
        self.voters.push_back(map.voters().collect());
        if by.is_none() {
            for bucket in (0..keys).map(bucket_of) {
                if let Some(grant) = map.grants.get(&bucket) {
                    self.edited
                        .insert((bucket, grant.epoch, grant.owner.clone()));
                }
            }
            return;
        }
        self.last_map = at;
        for (holder, _) in map.holders() {
            self.joined.entry(holder).or_insert(at);
        }
        if map.version <= self.version {
            let text = format!(
                "a map of version {} was written after one of version {}",
                map.version, self.version
            );
            self.fault(at, "I8", text);
        }
        self.version = self.version.max(map.version);
        let known = self
            .terms
            .entry(map.term)
            .or_insert_with(|| map.leader.clone());
        if *known != map.leader {
            let text = format!(
                "term {} was {known}'s and is now {}'s",
                map.term, map.leader
            );
            self.fault(at, "I8", text);
        }
        for key in 0..keys {
            let bucket = bucket_of(key);
            let Some(grant) = map.grants.get(&bucket) else {
                continue;
            };
            let owner = grant.owner.clone();
            if self.is_edited(bucket, grant.epoch, &owner) {
                // The protocol carries on what an editor has issued.
                continue;
            }
            let issued = self.issued.entry((bucket, grant.epoch)).or_insert(owner);
            if *issued != grant.owner {
                let text = format!(
                    "epoch {} of bucket {} was issued to {issued} and to {}",
                    grant.epoch.0, bucket.0, grant.owner
                );
                self.fault(at, "I8", text);
            }
        }
    }

    /// Returns whether a ShardMap that an operator edited assigned the bucket to this replica at this epoch.
    fn is_edited(&self, bucket: Bucket, epoch: Epoch, holder: &Holder) -> bool {
        !self.edited.is_empty() && self.edited.contains(&(bucket, epoch, holder.clone()))
    }

    /// Returns whether two replicas own the bucket at the same epoch (number of the assignment), because an
    /// operator has edited the ShardMap. Only journals and Ingestors' statuses can then tell the owners apart.
    fn is_contested(&self, bucket: Bucket, epoch: Epoch, holder: &Holder) -> bool {
        let issued = self.issued.get(&(bucket, epoch));
        let others = self
            .edited
            .iter()
            .filter(|(one, at, _)| (*one, *at) == (bucket, epoch));
        let mut owners = issued.into_iter().chain(others.map(|(_, _, owner)| owner));
        self.is_edited(bucket, epoch, holder) && owners.any(|owner| owner != holder)
    }

    /// Checks after a simulation run that the ShardMap and the leader did not change without a reason.
    pub(crate) fn check_stability(&mut self, now: Time) {
        if self.family == Family::Calm && self.last_map > SETTLED {
            let text = format!(
                "nothing happened, and the map was written at {} s",
                self.last_map / SECOND
            );
            self.fault(now, "I10", text);
        }
        if self.family == Family::OneWay && self.leaders > MOST_LEADERS {
            let text = format!("{} leaderships under one one-way partition", self.leaders);
            self.fault(now, "I10", text);
        }
    }
}

fn is_stale((epoch, holder): &(Epoch, Holder), next: Epoch, by: &Holder) -> bool {
    next < *epoch || (next == *epoch && by != holder)
}
