//! Elects the leader of the fleet: replicas take the leader Lease by compare-and-swap alone.
//!
//! *Guarantees:* every transition is a compare-and-swap on the version that was seen, under a term
//! above the Lease's and the map's; so while the Lease isn't deleted, terms rise and each has one
//! leader. A write that arrives late finds another version and changes nothing. After a lost answer
//! the Lease is read again: what names this holder is its own.
//!
//! *Not guaranteed:* that there is only one process that takes itself for the leader. One that was
//! deposed learns it from the Lease, and what it wrote meanwhile was a compare-and-swap on the map,
//! which refuses a lower term.
//!
//! Expiry is judged by the local monotonic time since the record changed, in contact
//! ([`super::contact`]); clocks of two machines are never compared.

mod opening;

use std::sync::Arc;

use self::opening::Opening;
use super::{
    chance::{Backoff, Chance},
    damping::Damping,
    event::{Deposed, Event},
    names::{Holder, REACHABLE},
    out::{Out, Purpose},
    port::{Answer, Moment, Object, Op, Record, ResourceVersion},
    protocol::planted,
    records::LeaderRecord,
    view::View,
};

/// This replica's leadership, as the API server last confirmed it.
#[derive(Clone, Debug)]
struct Leading {
    record: LeaderRecord,
    resource_version: ResourceVersion,
    renew_at: Moment,
}

/// Takes, renews and releases the leader Lease on behalf of this replica.
#[derive(Clone, Debug)]
pub(super) struct Elector {
    leading: Option<Leading>,
    /// True if the leader Lease must be read before the next write, because its stored state is uncertain.
    unsure: bool,
    /// True if the next write of the leader Lease must raise the term, to tell this leadership from earlier ones.
    bump: bool,
    /// Highest term that this process has had or tried to get.
    term: u64,
    damping: Damping,
    damped: bool,
    backoff: Backoff,
    opening: Option<Opening>,
}

impl Elector {
    pub(super) fn new(view: &View) -> Self {
        let timing = &view.timing;
        Self {
            leading: None,
            unsure: true,
            bump: false,
            term: 0,
            damping: Damping::new(timing.lease, timing.damp_most),
            damped: false,
            backoff: Backoff::new(timing.retry, timing.retry_most),
            opening: None,
        }
    }

    /// Returns the term in which this replica leads. `None`: it doesn't lead.
    pub(super) fn term(&self) -> Option<u64> {
        self.leading.as_ref().map(|leading| leading.record.term)
    }

    /// Returns the end of this replica's penalty for having been deposed as leader while it still ran. Until then, it
    /// must wait for the leader Lease to expire, even if the leader is declared dead. `None`: it has no penalty.
    pub(super) fn damped(&self, view: &View, now: Moment) -> Option<Moment> {
        // A replica without peers can't disturb another leader, so it needs no penalty.
        let alone = !view.may_have_peers();
        if alone || planted!(view.protocol, NoDamping) {
            return None;
        }
        self.damping.until(now)
    }

    /// Makes the next write of the leader Lease raise the term. That is needed if the stored ShardMap is missing or was
    /// written by another leader, or if the API server refuses the present term.
    pub(super) const fn bump(&mut self) {
        self.bump = true;
    }

    /// Returns whether the term must still be raised. Until then nothing should be written under the present term.
    pub(super) const fn bumping(&self) -> bool {
        self.bump
    }

    /// Ends this replica's leadership, if any, because the replica was declared dead or replaced by another process.
    pub(super) fn died(&mut self, now: Moment, out: &mut Out) {
        if self.leading.take().is_some() {
            self.damping.deposed(now);
            out.emit(Event::Deposed(Deposed::Died));
        }
        self.bump = false;
    }

    /// Checks the state of the leader Lease that a watch has shown. If this replica leads and did not write that
    /// state, it reads the Lease again.
    pub(super) fn on_lease_seen(&mut self, view: &View) {
        let (Some(leading), Some(observed)) = (&self.leading, &view.leader) else {
            return;
        };
        let ours = observed.record.as_ref().is_some_and(|record| {
            record.holder == leading.record.holder
                && record.term == leading.record.term
                && record.renewals <= leading.record.renewals + 1
        });
        self.unsure |= !ours;
    }

    /// Releases the leader Lease, so that the replica `heir` can take it first. Does nothing while another request
    /// about the Lease is under way, or while a failed one waits to be repeated.
    pub(super) fn release(
        &mut self,
        now: Moment,
        view: &View,
        heir: Option<Holder>,
        out: &mut Out,
    ) {
        let Some(leading) = &self.leading else {
            return;
        };
        if out.busy(&Object::Leader) || self.unsure || self.backoff.waits(now).is_some() {
            return;
        }
        let record = LeaderRecord {
            holder: None,
            heir,
            renewals: leading.record.renewals + 1,
            renewed: now,
            pod_uid: Arc::clone(&view.me.pod_uid),
            term: leading.record.term,
        };
        let resource_version = Arc::clone(&leading.resource_version);
        replace(now, Purpose::Release, record, resource_version, out);
    }

    /// Sends the next request about the leader Lease, if one is due.
    pub(super) fn step(&mut self, now: Moment, view: &View, out: &mut Out) {
        if view.holder.is_none() {
            return;
        }
        if out.busy(&Object::Leader) {
            return;
        }
        if let Some(until) = self.backoff.waits(now) {
            out.wake_at(until);
            return;
        }
        if self.unsure {
            self.unsure = false;
            out.ask(now, Object::Leader, Purpose::Read, Op::Read);
            return;
        }
        match self.leading.take() {
            Some(leading) => self.renew_if_due(now, view, leading, out),
            None => self.campaign(now, view, out),
        }
    }

    /// Renews the leader Lease if that is due, or writes it with a higher term.
    fn renew_if_due(&mut self, now: Moment, view: &View, leading: Leading, out: &mut Out) {
        if self.bump || now >= leading.renew_at {
            let term = if self.bump {
                self.next_term(view, leading.record.term)
            } else {
                leading.record.term
            };
            let record = LeaderRecord {
                term,
                renewals: leading.record.renewals + 1,
                renewed: now,
                ..leading.record.clone()
            };
            let resource_version = if planted!(view.protocol, RenewWithoutCas) {
                Arc::from("")
            } else {
                Arc::clone(&leading.resource_version)
            };
            replace(now, Purpose::Keep, record, resource_version, out);
        } else {
            out.wake_at(leading.renew_at);
        }
        self.leading = Some(leading);
    }

    /// Takes the leader Lease if it is free and it is this replica's turn.
    fn campaign(&mut self, now: Moment, view: &View, out: &mut Out) {
        let Some(observed) = &view.leader else {
            out.ask(now, Object::Leader, Purpose::Read, Op::Read);
            return;
        };
        if view.leading() == view.holder.as_ref() {
            // The Lease seems to name this replica, after a lost answer or a manual edit. A read confirms that.
            out.ask(now, Object::Leader, Purpose::Read, Op::Read);
            return;
        }
        if !view.may_lead() || view.contact.since(now).is_none() {
            self.opening = None;
            return;
        }
        self.opening = Opening::found(now, view, self.opening.as_ref());
        let Some(opening) = &self.opening else {
            if let Some(until) = Opening::stale(now, view) {
                out.wake_at(until);
            }
            return;
        };
        let mut turn = opening.turn(view);
        // A recently deposed leader waits until its penalty ends or the Lease expires, whichever comes first.
        if let Some(until) = self.damped(view, now).filter(|_| opening.early) {
            if !self.damped {
                out.emit(Event::Damped);
            }
            self.damped = true;
            turn = turn.max(until);
            if let Some(stale) = Opening::stale(now, view) {
                turn = turn.min(stale);
            }
        } else {
            self.damped = false;
        }
        if now < turn {
            out.wake_at(turn);
            return;
        }
        self.take(now, view, observed.resource_version.clone(), out);
    }

    /// Tries to acquire the leader Lease under a new term: replaces it at `version`, or creates it if there is none.
    fn take(&mut self, now: Moment, view: &View, at: Option<ResourceVersion>, out: &mut Out) {
        let stored = view.leader.as_ref().and_then(|l| l.record.as_ref());
        let term = self.next_term(view, stored.map_or(0, |record| record.term));
        let record = LeaderRecord {
            holder: view.holder.clone(),
            pod_uid: Arc::clone(&view.me.pod_uid),
            term,
            renewals: stored.map_or(0, |record| record.renewals) + 1,
            renewed: now,
            heir: None,
        };
        let Some(at) = at else {
            let op = Op::Create(Record::Leader(record));
            out.ask(now, Object::Leader, Purpose::Take, op);
            return;
        };
        let at = if planted!(view.protocol, TakeByPatch) {
            Arc::from("")
        } else {
            at
        };
        replace(now, Purpose::Take, record, at, out);
    }

    /// Returns the term for the next leadership. It is above all terms under which anything could still be written: the
    /// Lease's, the ShardMap's, and those that this process has tried or knows of.
    fn next_term(&mut self, view: &View, stored: u64) -> u64 {
        let (own, lease) = if planted!(view.protocol, TermFromLeaseAlone) {
            (0, 0)
        } else {
            (self.term, view.term_anywhere())
        };
        self.term = [stored, view.map_term(), own]
            .into_iter()
            // A term that is only remembered is ignored if no valid term is left above it.
            .chain((lease + 1 < REACHABLE).then_some(lease))
            .filter(|term| *term < REACHABLE)
            .fold(0, u64::max)
            + 1;
        self.term
    }

    /// Handles the API server's answer to a request about the leader Lease. `view` already contains the answer.
    pub(super) fn answered(
        &mut self,
        now: Moment,
        asked: (&Purpose, Moment),
        answer: &Answer,
        view: &View,
        (chance, out): (&mut Chance, &mut Out),
    ) {
        match answer {
            Answer::Done(_) | Answer::Absent => {
                self.backoff.reset();
                self.adopt_stored_lease(now, asked, view, out);
            }
            Answer::Conflict | Answer::Exists => self.unsure = true,
            Answer::Refused(why) => {
                out.emit(Event::WriteRefused(Arc::clone(why)));
                self.unsure = true;
                self.backoff.failed(now, chance);
            }
            Answer::Unknown => {
                self.unsure = true;
                self.backoff.failed(now, chance);
            }
        }
    }

    /// Decides from the stored leader Lease whether this replica leads.
    fn adopt_stored_lease(
        &mut self,
        now: Moment,
        asked: (&Purpose, Moment),
        view: &View,
        out: &mut Out,
    ) {
        let (purpose, sent) = asked;
        let found = view.leader.as_ref().and_then(|observed| {
            let record = observed.record.clone()?;
            let holder = record.holder.clone()?;
            let at = observed.resource_version.clone()?;
            (Some(&holder) == view.holder.as_ref()).then_some((record, at))
        });
        let before = self.leading.take();
        match found {
            Some((record, resource_version)) => {
                let term = record.term;
                if *purpose == Purpose::Keep {
                    self.bump = false;
                }
                // A term that this process never tried comes from a manual edit. Another leader may have used it, so it
                // is raised before anything is written under it.
                self.bump |= *purpose == Purpose::Read && term != self.term;
                self.term = self.term.max(term);
                // A record that a read found may be about to expire: it is renewed at once.
                let renew_at = if *purpose == Purpose::Read {
                    now
                } else {
                    sent.after(view.timing.renew_leader)
                };
                if before.is_none_or(|before| before.record.term != term) {
                    out.emit(Event::Leads { term });
                }
                self.opening = None;
                self.leading = Some(Leading {
                    record,
                    resource_version,
                    renew_at,
                });
            }
            None if before.is_some() => {
                self.bump = false;
                if *purpose == Purpose::Release {
                    out.emit(Event::Deposed(Deposed::Released));
                } else {
                    // The penalty applies only if another replica took over, not if the Lease was deleted by hand.
                    if view.leading().is_some() {
                        self.damping.deposed(now);
                    }
                    out.emit(Event::Deposed(Deposed::Lost));
                }
            }
            None => {}
        }
    }
}

fn replace(
    now: Moment,
    purpose: Purpose,
    record: LeaderRecord,
    resource_version: ResourceVersion,
    out: &mut Out,
) {
    let op = Op::Replace {
        record: Record::Leader(record),
        resource_version,
    };
    out.ask(now, Object::Leader, purpose, op);
}

#[cfg(test)]
mod tests;
