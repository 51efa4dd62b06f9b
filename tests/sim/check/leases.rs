//! Checks writes of Leases in the simulation: the leader's, those that declare a replica dead, and the last one of
//! a replica that leaves.

use coordination::{
    names::{Holder, PodName},
    port::{Object, Record},
    records::{Life, Member, MemberRecord, MemberState},
};

use super::{DRAIN, LEASE, ROOM, Written};
use crate::{
    mutants::Planted,
    plan::{Family, Step},
    probe::{LATE_VOTE, VOTE},
    time::{MS, SECOND},
    world::World,
};

impl World {
    pub(super) fn check_leader(
        &mut self,
        index: usize,
        by: Option<usize>,
        leader: &coordination::records::LeaderRecord,
    ) {
        let (now, naive) = (self.now, matches!(self.planted, Planted::Baseline(_)));
        let before = self.before(index).cloned();
        let Some(Record::Leader(before)) = before else {
            self.check.leaders += 1;
            return;
        };
        let changed = leader.holder != before.holder;
        if changed && leader.holder.is_some() {
            self.check.leaders += 1;
        }
        if by.is_none() || naive {
            return;
        }
        // A term that leaves no room above it is passed over, whoever wrote it.
        if before.term >= ROOM {
            return;
        }
        let since = self.changed_before(index);
        // A holder that never existed is an editor's invention: nobody's leadership is cut short.
        let incarnations = &self.check.incarnations;
        let was = before.holder.as_ref();
        let somebody = was.is_some_and(|holder| {
            let highest = incarnations.get(&holder.pod);
            highest.is_some_and(|highest| *highest >= holder.incarnation)
        });
        if changed && somebody && now < since + self.slow(LEASE) {
            self.check_early(by, leader.holder.as_ref());
        }
        let taken = changed && leader.holder.is_some() && leader.term <= before.term;
        if taken || leader.term < before.term {
            let text = format!(
                "the leader Lease was {:?}'s at term {}, and is {:?}'s at term {}",
                before.holder, before.term, leader.holder, leader.term
            );
            self.check.fault(now, "I8", text);
        }
    }

    /// Checks that the leader Lease named this replica as the leader in `term`, the number of the leadership that
    /// the replica begins.
    pub(crate) fn check_leads(&mut self, pod: usize, term: u64) {
        let process = self.pods[pod].process.as_ref();
        let holder = process.and_then(|process| process.holder.clone());
        let named = self.api.commits.iter().any(|commit| {
            let record = commit.stored.as_ref().map(|stored| &stored.record);
            matches!(record, Some(Record::Leader(record))
                if record.term == term && record.holder == holder)
        });
        if !named {
            let text = format!("{holder:?} leads in term {term}, which no Lease gave it");
            self.check.fault(self.now, "I8", text);
        }
    }

    /// Checks that a leader which was declared dead by mistake does not push out its successor. For at least one
    /// Lease duration after it has learned of the mistake, it may take the leader Lease only if the successor has
    /// let the Lease expire.
    fn check_early(&mut self, by: Option<usize>, holder: Option<&Holder>) {
        let (Some(pod), Some(holder)) = (by, holder) else {
            return;
        };
        let Some(process) = &self.pods[pod].process else {
            return;
        };
        // Where nobody else lives, it disturbs nobody.
        let others = self.check.members.iter().any(|(other, written)| {
            let live = |record: &MemberRecord| record.life == Life::Live;
            *other != holder.pod && written.record.as_ref().is_some_and(live)
        });
        let deposed = self
            .check
            .deposed
            .get(&(pod, process.life))
            .filter(|_| others);
        if deposed.is_some_and(|at| self.now < at + self.slow(LEASE)) {
            let text = format!("{holder} was deposed of late and takes over early again");
            self.check.fault(self.now, "I10", text);
        }
    }

    /// Checks that a running replica is declared dead only for a reason that is newer than the last renewal of its
    /// Lease. Valid reasons are that the Lease has expired, that the replica has not answered a challenge in the
    /// Lease, or that most other replicas were refused a connection to it.
    pub(super) fn check_member(
        &mut self,
        pod: PodName,
        by: Option<usize>,
        record: Option<MemberRecord>,
    ) {
        let now = self.now;
        let next = Written {
            at: now,
            by,
            record: record.clone(),
        };
        let before = self.check.members.insert(pod.clone(), next);
        let (Some(record), Some(before), Some(by)) = (record, before, by) else {
            return;
        };
        let Some(old) = before.record.filter(|old| old.holder == record.holder) else {
            return;
        };
        if record.life == Life::Gone {
            self.check_goodbye(&record.holder);
        }
        if record.life != Life::Marked || old.life != Life::Live {
            return;
        }
        if matches!(self.check.family, Family::Calm | Family::Outage) {
            let text = format!(
                "{} was marked though all that happened was {:?}",
                record.holder, self.check.family
            );
            self.check.fault(now, "I11", text);
        }
        let suspect = self.pods.iter().position(|one| one.name == pod);
        let lives = suspect.is_some_and(|suspect| {
            let process = self.pods[suspect].process.as_ref();
            process.is_some_and(|process| process.holder.as_ref() == Some(&record.holder))
        });
        if !lives || before.by.is_none() {
            return;
        }
        let age = now - before.at;
        let stale = age >= self.slow(LEASE);
        let challenged =
            old.challenge.is_some() && before.by != suspect && age >= self.slow(SECOND);
        let late = self
            .plan
            .steps
            .iter()
            .any(|(_, step)| matches!(step, Step::Storm { .. }));
        let since = before
            .at
            .saturating_sub(if late { LATE_VOTE } else { VOTE });
        let refused = |voter: &Holder| {
            let votes = &self.check.refusals;
            let seen = votes.get(&(voter.clone(), record.holder.clone()));
            seen.is_some_and(|seen| *seen >= since)
        };
        let majority = self.check.voters.iter().any(|voters| {
            let those = voters.iter().filter(|voter| refused(voter));
            those.count() * 2 > voters.len()
        });
        if !(stale || challenged || majority) {
            let text = format!(
                "core-{by} marked {}, which lives and wrote its Lease {age} µs before",
                record.holder
            );
            self.check.fault(now, "I11", text);
        }
    }

    /// Checks that a replica which shuts down owns no buckets when it leaves, unless nobody could take them or its
    /// deadline is over. The check applies only to simulations of rollouts, where all replicas know each other.
    fn check_goodbye(&mut self, holder: &Holder) {
        let stored = self.api.stored(&Object::Map).map(|stored| &stored.record);
        let Some(Record::Map(map)) = stored else {
            return;
        };
        let of = |holder: &Holder| self.pods.iter().find(|one| one.name == holder.pod);
        let overdue = of(holder)
            .and_then(|place| place.process.as_ref())
            .is_none_or(|process| self.now >= process.asked + self.slow(DRAIN));
        let takes = |(other, member): (Holder, &Member)| {
            let process = of(&other).and_then(|place| place.process.as_ref());
            let here = process.is_some_and(|process| {
                // Others have to see first that it no longer drains.
                process.holder.as_ref() == Some(&other)
                    && !process.draining
                    && self.now >= process.undrained + 100 * MS
                    && !process.paused
            });
            other != *holder && here && member.state == MemberState::Active
        };
        let left = map.grants.values().any(|grant| grant.owner == *holder);
        // A pod that has not seen yet that it is in the map goes at once.
        let joined = self.check.joined.get(holder);
        let overdue = overdue || joined.is_none_or(|at| self.now < at + 100 * MS);
        if self.check.family == Family::Rollout && left && !overdue && map.holders().any(takes) {
            let text = format!("{holder} says goodbye while it owns what others could take");
            self.check.fault(self.now, "I4", text);
        }
    }
}
