//! Stores what this replica knows of its fleet: Leases, the `ShardMap`, which replicas it reaches, and its own
//! contact with the API server.
//!
//! Knowledge from a watch may be old, and from an answer is as new as its request. Nothing here
//! decides; the cores read it.

mod observed;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use self::observed::map_relevant_fields;
pub(super) use self::observed::{ObjectState, Observed};
use super::{
    chance::mix_bits,
    contact::Contact,
    layout::{Balance, Candidate, Wanted},
    names::{HEALABLE, Holder, PodName, REACHABLE},
    port::{Link, Moment, Object, Record, Stored},
    protocol::{Protocol, planted},
    records::{Grant, LeaderRecord, Life, MemberRecord, MemberState, ShardMapSpec},
    replica::Me,
    timing::Timing,
};
use base::Bucket;

/// Liveness of another replica, as far as this one knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The replica's member Lease says that it lives.
    Alive,
    /// The replica's member Lease or the ShardMap says that it is dead. That is final: its pod can only come back
    /// as a new replica, such as `core-0#4` after `core-0#3`.
    Dead,
    /// Nothing is known of the replica.
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct View {
    pub(super) me: Me,
    pub(super) timing: Timing,
    pub(super) protocol: Protocol,
    /// Identity `pod#incarnation` under which this replica acts; the incarnation is a number that rises when the
    /// pod restarts. `None`: the replica isn't a member of the fleet at present.
    pub(super) holder: Option<Holder>,
    pub(super) ready: bool,
    pub(super) draining: bool,
    /// True if an operator drains this replica. It then stays in the fleet without buckets.
    pub(super) stays: bool,
    /// Newest ShardMap that this replica has seen, by which it works. `None`: it has seen none.
    pub(super) map: Option<Arc<ShardMapSpec>>,
    /// Since when this replica follows the ShardMap in `map`.
    followed: Moment,
    /// Highest version of the ShardMap that this replica has seen.
    pub(super) highest: u64,
    /// Highest version of the ShardMap that another replica has told of in a message.
    pub(super) hinted: u64,
    /// Usually 0. But if this replica has seen two different ShardMaps with the same version, such as 7, this is 8.
    /// The replica then claims in its member Lease that it has seen version 8, which makes the leader write a newer
    /// ShardMap in place of both.
    passed: u64,
    /// Highest term in the copies of a lost ShardMap that other replicas have sent to this one. The leader that
    /// recreates the ShardMap needs a higher term.
    pub(super) remembered: u64,
    /// Highest term that this replica has seen in the leader Lease. Members report it in their own Leases: a leader
    /// that has just begun may need it if somebody deletes the leader Lease and the ShardMap.
    pub(super) lease_term: u64,
    /// State of the ShardMap in the API server, as this replica last heard of it.
    pub(super) stored_map: ObjectState<Arc<ShardMapSpec>>,
    /// Member Leases, this replica's own too.
    pub(super) roster: BTreeMap<PodName, Observed<MemberRecord>>,
    pub(super) leader: Option<Observed<LeaderRecord>>,
    /// Latest result of this replica's own attempts to reach each of the others.
    pub(super) links: BTreeMap<Holder, Link>,
    pub(super) contact: Contact,
    /// Buckets whose entry in the ShardMap somebody has changed by hand, with the entry from before. A leader
    /// raises a bucket's epoch whenever it changes the owner, and never lowers it, so another change must be a
    /// manual one. Nobody starts work on these buckets until the leader has given them a new epoch.
    pub(super) odd: BTreeMap<Bucket, Grant>,
    /// Usually 0. If this replica has stopped work on all buckets that it must give away, but can't tell the leader
    /// by messages, it is the version of the ShardMap that demands this. The member Lease then tells it.
    pub(super) released: u64,
    /// Counter of changes that may call for a new version of the ShardMap.
    pub(super) changes: u64,
}

/// Result of comparing a received ShardMap with the one that this replica follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MapComparison {
    /// The received ShardMap is newer: this replica follows it from now on.
    Newer,
    /// The received ShardMap is the one that this replica follows already.
    Same,
    /// The API server's answer to a request for the ShardMap is ignored, because it may be outdated: this replica
    /// sent the request before it saw its current ShardMap.
    Late,
    /// The received ShardMap is older than one seen before, differs from another one of the same version, can't be
    /// read, or is gone. This replica keeps its current one.
    Odd,
}

impl View {
    /// Returns the replica that the ShardMap lists for the same pod, perhaps with another incarnation.
    pub(super) fn current_holder(&self, holder: &Holder) -> Option<Holder> {
        let member = self.map.as_ref()?.members.get(&holder.pod)?;
        Some(Holder {
            pod: holder.pod.clone(),
            incarnation: member.incarnation,
        })
    }

    pub(super) fn new(me: Me, timing: Timing, protocol: Protocol) -> Self {
        Self {
            contact: Contact::new(&timing, protocol),
            me,
            timing,
            protocol,
            holder: None,
            ready: false,
            draining: false,
            stays: false,
            map: None,
            followed: Moment(0),
            highest: 0,
            hinted: 0,
            passed: 0,
            remembered: 0,
            lease_term: 0,
            stored_map: ObjectState::Unread,
            roster: BTreeMap::new(),
            leader: None,
            links: BTreeMap::new(),
            odd: BTreeMap::new(),
            released: 0,
            changes: 0,
        }
    }

    /// Records the state of a member Lease or the leader Lease. `asked` is when that state was requested; `None`: a
    /// watch shows it.
    pub(super) fn observe(
        &mut self,
        now: Moment,
        object: &Object,
        stored: Option<&Stored>,
        asked: Option<Moment>,
    ) {
        let changed = match object {
            Object::Leader => {
                let leader = self.leader.get_or_insert_with(|| Observed::new(now));
                let changed = leader.observe(now, stored, asked, |record| match record {
                    // As with maps: from there on there is no room for the next leader.
                    Record::Leader(record) => Some(record.clone()).filter(|r| r.term < REACHABLE),
                    Record::Member(_) | Record::Map(_) | Record::Malformed(_) => None,
                });
                let term = leader.record.as_ref().map_or(0, |record| record.term);
                self.lease_term = self.lease_term.max(term);
                changed
            }
            Object::Member(pod) => {
                let member = self
                    .roster
                    .entry(pod.clone())
                    .or_insert_with(|| Observed::new(now));
                let before = member.record.as_ref().map(map_relevant_fields);
                member.observe(now, stored, asked, |record| match record {
                    // An incarnation near the end of numbers is an editor's: the pod takes another.
                    Record::Member(record) => Some(record.clone()).filter(|record| {
                        record.holder.pod == *pod && record.holder.incarnation < REACHABLE
                    }),
                    Record::Leader(_) | Record::Map(_) | Record::Malformed(_) => None,
                });
                let changed = before != member.record.as_ref().map(map_relevant_fields);
                if changed {
                    let dead: Vec<Holder> = self
                        .links
                        .keys()
                        .filter(|holder| holder.pod == *pod && self.fate(holder) == Fate::Dead)
                        .cloned()
                        .collect();
                    self.links.retain(|holder, _| !dead.contains(holder));
                }
                changed
            }
            Object::Map => false,
        };
        self.changes += u64::from(changed);
    }

    /// Records that the member Lease of a dead replica could not be deleted. The Lease then counts as if it had
    /// just changed, so that this replica waits for the full usual time before it tries again.
    pub(super) fn keep(&mut self, now: Moment, pod: &PodName) {
        if let Some(observed) = self.roster.get_mut(pod) {
            observed.changed = now;
        }
    }

    /// Compares a ShardMap from the API server with the one that this replica follows, and follows the new one if
    /// its version is higher than all that were seen. If a watch shows an older one or none, the watch may only be
    /// late, so the caller must read the ShardMap to be sure.
    pub(super) fn observe_map(
        &mut self,
        now: Moment,
        stored: Option<&Stored>,
        asked: Option<Moment>,
    ) -> MapComparison {
        let known = ObjectState::from_stored(stored, |record| match record {
            Record::Map(spec) => Some(Arc::clone(spec)).filter(|spec| self.sound(spec)),
            Record::Leader(_) | Record::Member(_) | Record::Malformed(_) => None,
        });
        let spec = match &known {
            ObjectState::There { record, .. } => record.clone(),
            ObjectState::Unread | ObjectState::Absent => None,
        };
        if spec.is_some() && spec == self.map {
            self.stored_map = known;
            return MapComparison::Same;
        }
        let version = spec.as_ref().map(|spec| spec.version);
        let newer = spec.filter(|spec| {
            spec.version > self.highest || planted!(self.protocol, OlderMapFollowed)
        });
        if newer.is_none() && asked.is_some_and(|asked| asked < self.followed) {
            return MapComparison::Late;
        }
        if asked.is_some() || newer.is_some() {
            self.stored_map = known;
            self.changes += 1;
        }
        let Some(newer) = newer else {
            if asked.is_some() && version == Some(self.highest) {
                // Two maps of one version. Who leads may follow the other, and wouldn't know: this
                // replica's Lease tells that the version is passed, so that the map is made again.
                self.passed = self.highest + 1;
            }
            return MapComparison::Odd;
        };
        self.follow(now, newer);
        MapComparison::Newer
    }

    /// Makes `spec` the ShardMap that this replica follows.
    pub(super) fn follow(&mut self, now: Moment, spec: Arc<ShardMapSpec>) {
        self.highest = self.highest.max(spec.version);
        self.followed = now;
        for pod in spec.members.keys() {
            // A member whose Lease was never seen: its clock begins here.
            self.roster
                .entry(pod.clone())
                .or_insert_with(|| Observed::new(now));
        }
        self.links.retain(|holder, _| {
            spec.members
                .get(&holder.pod)
                .is_none_or(|member| holder.incarnation >= member.incarnation)
                && spec.state(holder) != Some(MemberState::Down)
        });
        if let Some(before) = &self.map {
            let odd = |(bucket, grant): (&Bucket, &Grant)| {
                let old = before.grants.get(bucket)?;
                let slip = old.owner != grant.owner
                    && grant.epoch <= old.epoch
                    && !planted!(self.protocol, EpochKept);
                let kept = self.odd.get(bucket).filter(|_| old == grant);
                let found = (slip || grant.epoch < old.epoch).then_some(old);
                Some((*bucket, found.or(kept)?.clone()))
            };
            self.odd = spec.grants.iter().filter_map(odd).collect();
        }
        self.map = Some(spec);
    }

    /// Returns the buckets that the ShardMap gives to this replica only because somebody has edited it by hand,
    /// each with its previous owner and the version at which that one got it (epoch).
    pub(super) fn hand_edited_buckets(&self) -> impl Iterator<Item = (&Bucket, &Grant)> {
        self.odd.iter().filter(|(bucket, _)| {
            let grant = self.map.as_ref().and_then(|map| map.grants.get(bucket));
            grant.is_some_and(|grant| Some(&grant.owner) == self.holder.as_ref())
        })
    }

    /// Returns whether a ShardMap has only values that are possible in this fleet.
    pub(super) fn sound(&self, spec: &ShardMapSpec) -> bool {
        spec.is_sound(self.me.buckets)
    }

    /// Returns whether a pod has no member Lease at all. A Lease that can't be read counts as one.
    pub(super) fn has_no_lease(&self, pod: &PodName) -> bool {
        self.roster
            .get(pod)
            .is_none_or(|observed| observed.resource_version.is_none())
    }

    /// Returns whether the replica `holder` hasn't joined the fleet yet: its pod has no member Lease, or one of an
    /// earlier incarnation.
    pub(super) fn is_unborn(&self, holder: &Holder) -> bool {
        self.record(&holder.pod).map_or_else(
            || self.has_no_lease(&holder.pod),
            |record| record.holder.incarnation < holder.incarnation,
        )
    }

    /// Returns whether a replica lives, as far as this one knows.
    pub(super) fn fate(&self, holder: &Holder) -> Fate {
        let mapped = self
            .map
            .as_ref()
            .and_then(|map| map.members.get(&holder.pod));
        if mapped.is_some_and(|member| {
            member.incarnation > holder.incarnation
                || (member.incarnation == holder.incarnation && !member.state.lives())
        }) {
            return Fate::Dead;
        }
        let Some(record) = self.record(&holder.pod) else {
            return Fate::Unknown;
        };
        match (
            record.holder.incarnation.cmp(&holder.incarnation),
            record.life,
        ) {
            (std::cmp::Ordering::Greater, _)
            | (std::cmp::Ordering::Equal, Life::Marked | Life::Gone) => Fate::Dead,
            (std::cmp::Ordering::Equal, Life::Live) => Fate::Alive,
            (std::cmp::Ordering::Less, _) => Fate::Unknown,
        }
    }

    pub(super) fn record(&self, pod: &PodName) -> Option<&MemberRecord> {
        self.roster.get(pod)?.record.as_ref()
    }

    /// Returns the other live replicas, with the contents of their member Leases.
    pub(super) fn peers(&self) -> impl Iterator<Item = (&Holder, &MemberRecord)> {
        self.roster
            .values()
            .filter_map(|observed| observed.record.as_ref())
            .filter(|record| record.life == Life::Live && record.holder.pod != self.me.pod)
            .map(|record| (&record.holder, record))
            .filter(|(holder, _)| self.fate(holder) == Fate::Alive)
    }

    /// Returns whether there may be other pods in the fleet: any pod counts that has a member Lease, unless the
    /// Lease says that the pod has left. Even a pod that was declared dead counts, since it may be back already.
    pub(super) fn may_have_peers(&self) -> bool {
        self.roster.iter().any(|(pod, observed)| {
            let gone = |record: &MemberRecord| record.life == Life::Gone;
            *pod != self.me.pod
                && observed.resource_version.is_some()
                && !observed.record.as_ref().is_some_and(gone)
        })
    }

    /// Returns the replica that the leader Lease names.
    pub(super) fn leading(&self) -> Option<&Holder> {
        self.leader.as_ref()?.record.as_ref()?.holder.as_ref()
    }

    /// Returns whether this replica itself reaches another one.
    pub(super) fn reaches(&self, holder: &Holder) -> bool {
        self.links.get(holder) == Some(&Link::Reached)
    }

    /// Returns whether this replica itself can't reach another one, which may therefore be dead.
    pub(super) fn suspects(&self, holder: &Holder) -> bool {
        matches!(self.links.get(holder), Some(Link::Refused | Link::Silent))
    }

    /// Returns the other replicas that may lead now: live, Ready, not draining, and not suspected of being dead.
    pub(super) fn heirs(&self) -> impl Iterator<Item = (&Holder, &MemberRecord)> {
        self.peers()
            .filter(|(holder, record)| record.ready && !record.draining && !self.suspects(holder))
    }

    /// Returns whether this replica may lead the fleet. It must be Ready, and its process must not be about to end.
    /// If an operator has drained it, so that it goes on without buckets, it may lead only if no other replica can.
    pub(super) fn may_lead(&self) -> bool {
        self.ready && (!self.draining || (self.stays && self.heirs().next().is_none()))
    }

    /// Returns how many other replicas may try to become the leader before this one, when the leadership with the
    /// number `term` ends. A hash of this number and the pod's name gives the order (rendezvous hashing), so it
    /// differs each time, and all replicas agree about it.
    pub(super) fn rank(&self, term: u64) -> u32 {
        let mine = succession_key(term, &self.me.pod);
        let before = self
            .heirs()
            .filter(|(holder, _)| succession_key(term, &holder.pod) > mine)
            .count();
        u32::try_from(before).unwrap_or(u32::MAX)
    }

    /// Returns the highest version of the ShardMap that any replica is known to have seen.
    pub(super) fn highest_anywhere(&self) -> u64 {
        self.roster
            .values()
            .filter_map(|observed| observed.record.as_ref())
            .map(|record| record.seen)
            .chain([self.passed])
            .filter(|seen| *seen < HEALABLE)
            .fold(self.highest.max(self.hinted), u64::max)
    }

    /// Returns the highest term that any replica is known to have seen in the leader Lease.
    pub(super) fn term_anywhere(&self) -> u64 {
        self.roster
            .values()
            .filter_map(|observed| observed.record.as_ref())
            .map(|record| record.term)
            .filter(|term| *term < REACHABLE)
            .fold(self.lease_term, u64::max)
    }

    /// Returns the highest term in any known ShardMap: the stored one, the one that this replica follows, and those
    /// that other replicas remember.
    pub(super) fn map_term(&self) -> u64 {
        if planted!(self.protocol, TermFromLeaseAlone) {
            return 0;
        }
        let stored = match &self.stored_map {
            ObjectState::There { record, .. } => record.as_ref().map_or(0, |spec| spec.term),
            ObjectState::Unread | ObjectState::Absent => 0,
        };
        let followed = self.map.as_ref().map_or(0, |map| map.term);
        stored.max(followed).max(self.remembered)
    }

    /// Returns the input for the assignment of buckets to pods, from a ShardMap. A bucket that is moving counts as
    /// its next owner's.
    pub(super) fn wanted(&self, map: &ShardMapSpec) -> Wanted {
        let candidates = map
            .holders()
            .filter(|(_, member)| member.state == MemberState::Active)
            .map(|(holder, member)| {
                let record = self
                    .record(&holder.pod)
                    .filter(|record| record.holder == holder);
                let candidate = Candidate {
                    zone: Arc::clone(&member.zone),
                    region: record
                        .map_or_else(|| Arc::clone(&self.me.region), |r| Arc::clone(&r.region)),
                    weight: member.weight,
                    build: record.map_or_else(|| Arc::from(""), |r| Arc::clone(&r.build)),
                };
                (holder, candidate)
            })
            .collect();
        let mut wanted = Wanted {
            buckets: map.buckets,
            candidates,
            current: map
                .grants
                .iter()
                .map(|(bucket, grant)| (*bucket, grant.owner.clone()))
                .collect(),
            zones: map
                .holders()
                .filter(|(_, member)| member.state != MemberState::Active)
                .map(|(holder, member)| (holder, Arc::clone(&member.zone)))
                .collect(),
            loads: BTreeMap::new(),
            balance: Balance::Free,
            gain_percent: self.timing.gain_percent,
        };
        for (bucket, of) in &map.moves {
            if wanted.candidates.contains_key(&of.to) {
                wanted.current.insert(*bucket, of.to.clone());
            }
        }
        wanted
    }

    /// Returns every replica that a Lease or the ShardMap names as alive, except those of this replica's own pod.
    /// Whether this replica itself was declared dead is checked elsewhere, by `Register`.
    pub(super) fn listed_holders(&self) -> BTreeSet<Holder> {
        let mapped = self.map.iter().flat_map(|map| map.holders());
        let alive = mapped
            .filter(|(_, member)| member.state.lives())
            .map(|(holder, _)| holder);
        alive
            .chain(self.leading().cloned())
            .chain(self.peers().map(|(holder, _)| holder.clone()))
            .filter(|holder| holder.pod != self.me.pod)
            .collect()
    }
}

/// Returns the sort key for the order in which replicas may become the next leader after a leadership term. The
/// replica with the greatest key comes first.
fn succession_key(term: u64, pod: &PodName) -> (u64, &PodName) {
    let hash = pod.0.bytes().fold(mix_bits(term), |hash, byte| {
        mix_bits(hash ^ u64::from(byte)).wrapping_add(0x9e37_79b9_7f4a_7c15)
    });
    (hash, pod)
}
