//! Records the changes of buckets, Leases and the ShardMap in the model checker's simulation, and finds violated
//! invariants.

use std::collections::BTreeMap;

use base::{Bucket, Epoch};
use coordination::{
    names::Holder,
    port::{Object, Record},
    records::{Life, MemberState, ShardMapSpec},
};

use super::fleet::Process;

/// Time in µs that the owner of a bucket has to agree to the bucket's move. After it the bucket moves without an
/// answer.
const DEADLINES: u64 = 15_000_000;

/// Invariant that an execution of the simulation has violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Broken {
    /// Two replicas own a bucket at the same epoch (number of the assignment), or one owns a bucket that no
    /// ShardMap assigned to it.
    Owners,
    /// A bucket changed its owner while the former one worked on it.
    Move,
    /// A number was used twice or fell: the version of the ShardMap, the term of a leader, or the epoch of a
    /// bucket.
    Numbers,
    /// A running replica was declared dead.
    Mark,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    pub(crate) broken: Option<Broken>,
    /// True if a bucket has moved from a running replica to another one.
    pub(crate) moved: bool,
    /// True if another replica has taken over a bucket of a dead one.
    pub(crate) inherited: bool,
    /// Number of leaderships (terms) so far.
    pub(crate) leaders: usize,
    issued: BTreeMap<(Bucket, Epoch), Holder>,
    claims: BTreeMap<Bucket, (Epoch, Holder)>,
    terms: BTreeMap<u64, Holder>,
    term: u64,
    version: u64,
    listed: BTreeMap<Bucket, (Holder, u64)>,
}

impl Ledger {
    fn fault(&mut self, broken: Broken) {
        self.broken = self.broken.or(Some(broken));
    }

    /// Records that a replica starts to work on a bucket. Returns an error with the owner that the journal knows,
    /// and its epoch, if the journal refuses the replica.
    pub(crate) fn owns(
        &mut self,
        bucket: Bucket,
        epoch: Epoch,
        holder: &Holder,
    ) -> Result<(), (Epoch, Holder)> {
        if self.issued.get(&(bucket, epoch)) != Some(holder) {
            self.fault(Broken::Owners);
        }
        if let Some((stored, by)) = self.claims.get(&bucket)
            && (*stored > epoch || (*stored == epoch && by != holder))
        {
            return Err((*stored, by.clone()));
        }
        self.claims.insert(bucket, (epoch, holder.clone()));
        Ok(())
    }

    /// Records that two replicas own a bucket at the same epoch.
    pub(crate) fn double_owner(&mut self) {
        self.fault(Broken::Owners);
    }

    /// Checks a Lease or ShardMap that a replica has written.
    pub(crate) fn wrote(
        &mut self,
        now: u64,
        (object, before, next): (&Object, Option<&Record>, &Record),
        processes: &[Process],
    ) {
        match (object, next) {
            (Object::Leader, Record::Leader(next)) => {
                if let Some(holder) = &next.holder {
                    let known = self
                        .terms
                        .entry(next.term)
                        .or_insert_with(|| holder.clone());
                    let same = known == holder;
                    self.leaders = self.terms.len();
                    if !same {
                        self.fault(Broken::Numbers);
                    }
                }
                if next.term < self.term {
                    self.fault(Broken::Numbers);
                }
                self.term = self.term.max(next.term);
            }
            (Object::Member(_), Record::Member(next)) => {
                let lives = processes
                    .iter()
                    .any(|process| process.holder.as_ref() == Some(&next.holder));
                if next.life == Life::Marked && lives {
                    self.fault(Broken::Mark);
                }
            }
            (Object::Map, Record::Map(next)) => {
                let before = match before {
                    Some(Record::Map(before)) => Some(&**before),
                    _ => None,
                };
                self.mapped(now, before, next, processes);
            }
            _ => {}
        }
    }

    fn mapped(
        &mut self,
        now: u64,
        before: Option<&ShardMapSpec>,
        next: &ShardMapSpec,
        processes: &[Process],
    ) {
        if next.version <= self.version {
            self.fault(Broken::Numbers);
        }
        self.version = next.version;
        for (bucket, grant) in &next.grants {
            let key = (*bucket, grant.epoch);
            let known = self
                .issued
                .entry(key)
                .or_insert_with(|| grant.owner.clone());
            if *known != grant.owner {
                self.fault(Broken::Numbers);
            }
            let Some(old) = before.and_then(|before| before.grants.get(bucket)) else {
                continue;
            };
            if old.owner != grant.owner {
                self.changed(now, *bucket, &old.owner, next, processes);
            }
        }
        self.listed.retain(|bucket, (from, _)| {
            let of = next.moves.get(bucket);
            of.is_some_and(|of| of.from == *from)
        });
        for (bucket, of) in &next.moves {
            let begun = || (of.from.clone(), now);
            self.listed.entry(*bucket).or_insert_with(begun);
        }
    }

    /// Checks that a bucket leaves a running replica only after that replica has stopped its work on the bucket, or
    /// has not answered in time.
    fn changed(
        &mut self,
        now: u64,
        bucket: Bucket,
        from: &Holder,
        next: &ShardMapSpec,
        processes: &[Process],
    ) {
        if !next.state(from).is_some_and(MemberState::lives) {
            self.inherited = true;
            return;
        }
        self.moved = true;
        let asked = self.listed.get(&bucket).filter(|(one, _)| one == from);
        let overdue = asked.is_some_and(|(_, since)| now >= since + DEADLINES);
        let busy = processes
            .iter()
            .any(|process| process.holder.as_ref() == Some(from) && process.busy.contains(&bucket));
        if busy && !overdue {
            self.fault(Broken::Move);
        }
    }

    /// Returns whether the journal has stored this replica as the owner of the bucket, at this epoch (number of the
    /// assignment).
    pub(crate) fn claimed(&self, bucket: Bucket, epoch: Epoch, holder: &Holder) -> bool {
        self.claims.get(&bucket) == Some(&(epoch, holder.clone()))
    }
}
