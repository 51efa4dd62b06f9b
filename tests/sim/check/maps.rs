//! Checks writes of the ShardMap in the simulation, and the rules that also apply to Leases.

use std::collections::BTreeMap;

use coordination::{
    port::{Object, Record},
    records::{MemberState, ShardMapSpec, Stage},
};

use super::{DEADLINES, WARNED};
use crate::{
    time::{MS, Time},
    world::{World, key_of},
};

impl World {
    /// Checks a change of a Lease or of the ShardMap in the simulated API.
    pub(crate) fn check_commit(&mut self, index: usize, by: Option<usize>) {
        let now = self.now;
        let commit = self.api.commits[index].clone();
        let record = commit.stored.map(|stored| stored.record);
        match (&commit.object, record) {
            (Object::Map, Some(Record::Map(map))) => {
                self.check_moved(index, by, &map);
                self.check.map_written(now, &map, by, self.plan.keys);
            }
            (Object::Leader, Some(Record::Leader(leader))) => {
                self.check_leader(index, by, &leader);
            }
            (Object::Member(pod), record) => {
                let record = match record {
                    Some(Record::Member(record)) => Some(record),
                    Some(Record::Leader(_) | Record::Map(_) | Record::Malformed(_)) | None => None,
                };
                self.check_member(pod.clone(), by, record);
            }
            (Object::Map | Object::Leader, _) => {}
        }
    }

    /// Lets the checks accept that replicas use a ShardMap version or a term (number of a leadership) a second
    /// time. That is allowed only for numbers above the stored ones, if a person has changed the stored objects and
    /// no replica runs that could remember the higher numbers.
    pub(crate) fn check_memory(&mut self) {
        if !self.check.operated || self.pods.iter().any(|place| place.process.is_some()) {
            return;
        }
        let (mut version, mut term) = (None, 0);
        if let Some(Record::Map(map)) = self.api.stored(&Object::Map).map(|one| &one.record) {
            (version, term) = (Some(map.version), map.term);
        }
        if let Some(Record::Leader(leader)) =
            self.api.stored(&Object::Leader).map(|one| &one.record)
        {
            term = term.max(leader.term);
        }
        let members = self.check.members.values();
        let seen = members
            .filter_map(|one| Some(one.record.as_ref()?.seen))
            .max()
            .unwrap_or_default();
        let version = match version {
            // A map that exists is believed.
            Some(version) => version.max(seen),
            // A missing one is made again above all that is remembered.
            None if seen > 0 || self.check.is_remembered() => u64::MAX,
            // No record is left of any version: this is a new fleet, and begins at 1.
            None => 0,
        };
        self.check.forgotten(version, term);
    }

    /// Returns the time of the previous change of an object, a Lease or the ShardMap. `index` is the number of the
    /// object's later change in the list of all changes. Returns 0 if the object had no previous change.
    pub(super) fn changed_before(&self, index: usize) -> Time {
        let object = &self.api.commits[index].object;
        let earlier = self.api.commits[..index].iter().rev();
        let mut same = earlier.filter(|commit| commit.object == *object);
        same.next().map_or(0, |commit| commit.at)
    }

    pub(super) fn before(&self, index: usize) -> Option<&Record> {
        let object = &self.api.commits[index].object;
        let earlier = self.api.commits[..index].iter().rev();
        let mut same = earlier.filter(|commit| commit.object == *object);
        same.next()?.stored.as_ref().map(|stored| &stored.record)
    }

    /// Checks that a bucket changes its owner only after the former owner has stopped its work, died, or lost its
    /// right to write.
    fn check_moved(&mut self, index: usize, by: Option<usize>, map: &ShardMapSpec) {
        let before = match self.before(index).cloned() {
            Some(Record::Map(before)) => before.moves.clone(),
            Some(Record::Leader(_) | Record::Member(_) | Record::Malformed(_)) | None => {
                BTreeMap::new()
            }
        };
        for (bucket, of) in &before {
            let Some(key) = key_of(*bucket, self.plan.keys) else {
                continue;
            };
            let moved = map
                .grants
                .get(bucket)
                .is_some_and(|grant| grant.owner != of.from);
            let lives = map.state(&of.from).is_some_and(MemberState::lives);
            let asked = self
                .check
                .listed
                .get(bucket)
                .filter(|(from, _)| *from == of.from);
            let fenced = asked.is_some_and(|(_, until)| self.now >= *until);
            if by.is_none() || !moved || !lives || fenced {
                continue;
            }
            let busy = self.pods.iter().any(|place| {
                let Some(process) = &place.process else {
                    return false;
                };
                let work = process.work.get(bucket);
                work.is_some_and(|work| {
                    work.holder == of.from && (!work.released || !work.is_still())
                })
            });
            if busy {
                let text = format!(
                    "bucket {} (key {key}) moves from {} to {} while that works on it",
                    bucket.0, of.from, of.to
                );
                self.check.fault(self.now, "I4", text);
            }
        }
        let (asked, warned) = (self.slow(DEADLINES), self.slow(WARNED));
        let now = self.now;
        let listed = &mut self.check.listed;
        listed.retain(|bucket, (from, _)| {
            let of = map.moves.get(bucket);
            of.is_some_and(|of| of.from == *from)
        });
        for (bucket, of) in &map.moves {
            // A move that an editor wrote may begin with the warning.
            let hurried = by.is_none() && of.stage != Stage::Ask;
            let until = now + if hurried { warned } else { asked };
            let listed = listed
                .entry(*bucket)
                .or_insert_with(|| (of.from.clone(), until));
            listed.1 = listed.1.min(until);
        }
    }

    /// Returns the shortest real time in which a replica's clock can advance by `span`. It follows from the fastest
    /// clock that is possible in this simulation run, and is less than `span`.
    pub(super) fn slow(&self, span: Time) -> Time {
        span - span * (self.plan.drift + 1) / 1_000_000 - 20 * MS
    }
}
