//! Combines all parts of the coordination behind the four methods that [`super::port`] describes.
//!
//! Each input updates what is known (`view.rs`), and then every part does what is due. No part waits for another or
//! keeps a queue, so an input that is lost, doubled or late causes only a delay.

mod inbox;
pub mod inspect;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    chance::{Backoff, Rng},
    drain::{Drain, DrainParts},
    elector::Elector,
    event::{Death, Event, MessageRejection},
    evidence::{FailureDetector, Role},
    gate::WriteGate,
    layout::Assign,
    leader::{LeaderContext, MapWriter},
    names::{Holder, PodName},
    out::{Outbox, Pending, Purpose},
    owner::BucketOwner,
    port::{Action, Answer, Input, Moment, Object, Op, Record, Stored},
    protocol::Protocol,
    refusals::RefusedWrites,
    register::Membership,
    timing::{Timing, TimingError},
    view::{MapComparison, View},
};

/// Fixed properties of this process: its fleet, its pod, its location, its share of the load, and its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Me {
    /// Name of the fleet. Messages of other fleets are refused.
    pub fleet: Arc<str>,
    pub pod: PodName,
    /// UID of this process's Pod.
    pub pod_uid: Arc<str>,
    /// Address at which other replicas reach this process.
    pub address: Arc<str>,
    pub region: Arc<str>,
    pub zone: Arc<str>,
    /// Share of the work relative to other replicas; 100 is usual.
    pub weight: u32,
    /// Build of this process; greater is newer.
    pub build: Arc<str>,
    /// Version of the protocol between replicas that this process speaks ([`super::message::PROTOCOL`]).
    pub protocol: u32,
    /// Number of buckets in the fleet ([`base::BUCKETS`]; fewer in small models).
    pub buckets: u16,
}

/// A replica's knowledge of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// Identity `pod#incarnation` under which the replica acts. `None`: it isn't a member of the fleet at present.
    pub holder: Option<Holder>,
    /// Term in which the replica leads. `None`: it doesn't lead.
    pub term: Option<u64>,
    /// Version of the ShardMap that the replica follows.
    pub version: u64,
    /// True if the pod's workers may start writes.
    pub open: bool,
    pub draining: bool,
}

/// State machine that coordinates one replica with its fleet. It does no I/O.
#[derive(Clone, Debug)]
pub struct Replica {
    view: View,
    rng: Rng,
    out: Outbox,
    membership: Membership,
    write_gate: WriteGate,
    detector: FailureDetector,
    elector: Elector,
    map_writer: MapWriter,
    bucket_owner: BucketOwner,
    drain: Drain,
    assign: Assign,
    /// True if the ShardMap must be read: a watch showed something odd, or another replica has seen a newer one.
    must_read_map: bool,
    /// Time to read a newer ShardMap that another replica has told of, unless the watch shows it first.
    read_map_at: Option<Moment>,
    map_backoff: Backoff,
    /// Version of the stored ShardMap that was last reported as unusable, so that each is reported only once.
    logged_bad_version: Option<u64>,
    /// Pods whose messages were ignored, and why: each pair is reported once.
    logged_senders: BTreeSet<(PodName, MessageRejection)>,
    /// Number of ignored messages of other replicas, by reason.
    ignored: BTreeMap<MessageRejection, u64>,
    refused_writes: RefusedWrites,
}

impl Replica {
    /// Creates the state machine that coordinates this process (`me`); [`Replica::handle_timeout`] starts it. `assign`
    /// places buckets (shards) on pods. `seed` must differ between processes: it yields jitter and the nonce in the
    /// member Lease. `test_hooks` injects bugs in tests; production passes the default.
    ///
    /// # Errors
    /// The durations in `timing` contradict each other.
    pub fn new(
        me: Me,
        timing: Timing,
        assign: Assign,
        seed: u64,
        test_hooks: Protocol,
    ) -> Result<Self, TimingError> {
        timing.check()?;
        let out = Outbox::new(Arc::clone(&me.fleet), me.protocol);
        let write_gate = WriteGate::new(&timing, test_hooks);
        let map_backoff = Backoff::new(timing.retry, timing.retry_most);
        let view = View::new(me, timing, test_hooks);
        let mut rng = Rng::new(seed);
        Ok(Self {
            membership: Membership::new(&view, &mut rng),
            elector: Elector::new(&view),
            map_writer: MapWriter::new(&view),
            detector: FailureDetector::default(),
            bucket_owner: BucketOwner::new(test_hooks),
            drain: Drain::default(),
            view,
            rng,
            out,
            write_gate,
            assign,
            must_read_map: false,
            read_map_at: None,
            map_backoff,
            logged_bad_version: None,
            logged_senders: BTreeSet::new(),
            ignored: BTreeMap::new(),
            refused_writes: RefusedWrites::default(),
        })
    }

    /// Handles one input, such as a watch event (`Seen`), a watch bookmark (`Current`), a peer's reachability (`Link`),
    /// SIGTERM (`Drain`), or an operator's cordon (`Vacate`). `now` must be monotonic.
    pub fn handle(&mut self, now: Moment, input: Input) {
        // The process may have been paused, so its permission to write is rechecked before any input.
        self.write_gate
            .update(now, self.membership.renewed_at(), &mut self.out);
        match input {
            Input::Answer { request, answer } => {
                if let Some(pending) = self.out.take_pending(request) {
                    self.on_answer(now, &pending, &answer);
                }
            }
            Input::Seen { object, stored } => self.on_watch_event(now, &object, stored.as_ref()),
            Input::Current => self.write_gate.confirm_map(now),
            Input::Link { holder, link } => self.on_link(now, holder, link),
            Input::Message { from, message } => self.on_message(now, &from, message),
            Input::Load(loads) => self.on_load(loads),
            Input::Released { bucket, epoch } => {
                self.bucket_owner
                    .on_released(now, (bucket, epoch), &self.view, &mut self.out);
            }
            Input::Fenced {
                bucket,
                epoch,
                holder,
            } => self.on_fenced(bucket, epoch, &holder),
            // A stored epoch helps to recover a lost ShardMap. It comes without a query id or a copy of the map.
            Input::Surveyed(epoch) => self.map_writer.on_recovery_answer(None, epoch.0, None),
            Input::Ready => {
                self.view.ready = true;
                self.view.change_count += 1;
            }
            Input::Drain => {
                self.drain.begin(now);
                self.view.draining = true;
                self.view.cordoned = false;
                self.view.change_count += 1;
            }
            Input::Vacate => {
                self.view.draining = true;
                self.view.cordoned = true;
                self.view.change_count += 1;
            }
            Input::Undrain => {
                if self.drain.cancel() {
                    self.view.draining = false;
                    self.view.cordoned = false;
                    self.view.change_count += 1;
                    self.bucket_owner.resume();
                }
            }
        }
        self.run_due_work(now);
    }

    /// Does everything that is due by now, such as renewing this replica's Lease. An early call changes nothing.
    pub fn handle_timeout(&mut self, now: Moment) {
        self.run_due_work(now);
    }

    /// Returns the next action to carry out. After each input and each timeout, call this until it returns `None`.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action> {
        self.out.poll()
    }

    /// Returns when to call [`Replica::handle_timeout`] next. Each input and each timeout can change that time.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Moment> {
        self.out.next_wake()
    }

    /// Returns this replica's status: its identity, its term if it leads, the version of its ShardMap (0: none), and
    /// whether its workers may write (`open`).
    #[must_use]
    pub fn standing(&self) -> ReplicaStatus {
        ReplicaStatus {
            holder: self.view.identity.clone(),
            term: self.elector.term(),
            version: self.view.map.as_ref().map_or(0, |map| map.version),
            open: self.write_gate.is_open(),
            draining: self.view.draining,
        }
    }

    /// Steps each part of the replica in turn: its member Lease, the write gate, the drain, failure detection, leader
    /// election, the leader's duties, and the work on its buckets (shards). A "death" means that the replica was
    /// declared dead or replaced, which can't happen while it is joining or leaving.
    fn run_due_work(&mut self, now: Moment) {
        self.out.clear_wake();
        if self.membership.has_ended() {
            return;
        }
        self.out.set_seen_version(self.view.max_map_version);
        let map_death = Membership::death_in_map(&self.view);
        let death = map_death.or_else(|| self.membership.step(now, &self.view, &mut self.out));
        if let Some(death) = death {
            self.end_identity(now, death);
            // The process rejoins at once under a new identity.
            let no_death = self.membership.step(now, &self.view, &mut self.out);
            debug_assert!(
                no_death.is_none(),
                "a life that was never claimed can't end"
            );
        }
        self.write_gate
            .update(now, self.membership.renewed_at(), &mut self.out);
        self.drain.step(
            now,
            DrainParts {
                view: &self.view,
                membership: &mut self.membership,
                elector: &mut self.elector,
                owner: &mut self.bucket_owner,
                out: &mut self.out,
            },
        );
        if self.drain.is_leaving() {
            let no_death = self.membership.step(now, &self.view, &mut self.out);
            debug_assert!(no_death.is_none(), "one that leaves is not surprised");
            return;
        }
        let role = Role {
            leads: self.elector.term().is_some(),
            penalty_end: self.elector.penalty_end(&self.view, now),
        };
        self.detector.step(now, &self.view, role, &mut self.out);
        self.elector.step(now, &self.view, &mut self.out);
        let leads = self.elector.term().is_some();
        for (bucket, before) in self.view.hand_edited_buckets() {
            // A new leader may not know the bucket's previous owner, so the edit is reported like a refused write.
            self.refused_writes
                .add(*bucket, before.epoch, &before.owner);
        }
        let leader = leads.then_some(&mut self.map_writer);
        self.refused_writes
            .step(now, &self.view, leader, &mut self.out);
        if !leads || !self.drain.is_stepping_down(now, &self.view) {
            self.step_map_writer(now);
        }
        self.read_map_if_due(now);
        let held_before = self.bucket_owner.held_count();
        self.bucket_owner
            .step(now, &self.view, self.assign, &mut self.out);
        let ack_version = self.bucket_owner.ack_version(now, &self.view);
        if ack_version != self.view.acked_map_version {
            self.view.acked_map_version = ack_version;
            // Another pass writes this acknowledgement of a handover into the member Lease.
            self.out.wake_at(now);
        }
        if self.view.draining && self.bucket_owner.held_count() < held_before {
            // The drain was stepped before this bucket was dropped, and may be waiting for it: run again.
            self.out.wake_at(now);
        }
    }

    /// Steps the writer of the ShardMap. A leader sends itself no messages, so the buckets (shards) that it has
    /// released (stopped for a handover) are reported to the writer directly.
    fn step_map_writer(&mut self, now: Moment) {
        if let Some(me) = self
            .view
            .identity
            .clone()
            .filter(|_| self.elector.term().is_some())
        {
            let stopped: Vec<_> = self.bucket_owner.stopped().collect();
            let version = self.view.map.as_ref().map_or(0, |map| map.version);
            self.map_writer.on_released(now, &me, &stopped, version);
        }
        let context = LeaderContext {
            view: &mut self.view,
            elector: &mut self.elector,
            detector: &self.detector,
            assign: self.assign,
            rng: &mut self.rng,
            out: &mut self.out,
        };
        self.map_writer.step(now, context);
        // The writer may have asked for a higher term, which the elector must store in the leader Lease first.
        if self.elector.is_raising_term() {
            self.elector.step(now, &self.view, &mut self.out);
        }
    }

    /// Reads the ShardMap from the API server if this replica may have missed a newer version, or if nothing has
    /// confirmed the known one for 5 s (the renewal interval of the member Lease).
    fn read_map_if_due(&mut self, now: Moment) {
        let wait = self.view.timing.renew_member;
        let due = self
            .write_gate
            .map_seen_at()
            .map_or(now, |last| last.after(wait));
        let due = match self
            .read_map_at
            .filter(|_| self.view.peer_map_version > self.view.max_map_version)
        {
            Some(scheduled_at) => due.min(scheduled_at),
            None => due,
        };
        if !self.must_read_map && now < due {
            self.out.wake_at(due);
            return;
        }
        if self.out.in_flight(&Object::Map) {
            return;
        }
        if let Some(until) = self.map_backoff.retry_at(now) {
            self.out.wake_at(until);
            return;
        }
        self.must_read_map = false;
        self.read_map_at = None;
        self.out.request(now, Object::Map, Purpose::Read, Op::Read);
    }

    /// Ends this replica's identity `pod#incarnation`, because it was declared dead or replaced. It shuts the gate for
    /// its workers' writes (`None`: no valid renewal), abandons its buckets (shards), and gives up the leadership.
    fn end_identity(&mut self, now: Moment, death: Death) {
        self.view.identity = None;
        self.view.change_count += 1;
        self.membership.reset_identity(now, &mut self.rng);
        self.write_gate.update(now, None, &mut self.out);
        self.bucket_owner.drop_all_buckets(&mut self.out);
        self.refused_writes.clear();
        self.elector.on_death(now, &mut self.out);
        self.out.emit(Event::Died(death));
    }

    /// Handles a watch event for the ShardMap or a Lease (`stored` is `None` for a deletion; no event has a request
    /// time). A current ShardMap lets the workers go on writing, and any other is read again. If this replica's own
    /// Lease shows that it was declared dead or replaced, the replica gives up its identity.
    fn on_watch_event(&mut self, now: Moment, object: &Object, stored: Option<&Stored>) {
        match object {
            Object::Map => match self.view.observe_map(now, stored, None) {
                MapComparison::Newer | MapComparison::Same => self.write_gate.confirm_map(now),
                MapComparison::Stale | MapComparison::Unusable => self.must_read_map = true,
            },
            Object::Leader => {
                self.view.observe_lease(now, object, stored, None);
                self.elector.on_lease_seen(&self.view);
            }
            Object::Member(pod) => {
                self.view.observe_lease(now, object, stored, None);
                if *pod == self.view.me.pod
                    && let Some(death) = self.membership.on_lease_seen(&self.view, stored)
                {
                    self.end_identity(now, death);
                }
            }
        }
    }

    /// Records the API server's answer to a request, and routes it to the part of the replica that made the request. If
    /// this replica's own Lease shows that it was declared dead or replaced, it gives up its identity.
    fn on_answer(&mut self, now: Moment, pending: &Pending, answer: &Answer) {
        let Pending {
            object,
            purpose,
            sent_at,
        } = pending;
        match answer {
            Answer::Done(stored) => {
                self.view
                    .observe_lease(now, object, Some(stored), Some(*sent_at));
            }
            Answer::Absent => self.view.observe_lease(now, object, None, Some(*sent_at)),
            Answer::Exists | Answer::Conflict | Answer::Refused(_) | Answer::Unknown => {}
        }
        let request = (purpose, *sent_at);
        match object {
            Object::Map => self.on_map_answer(now, request, answer),
            Object::Leader => {
                let context = (&mut self.rng, &mut self.out);
                self.elector
                    .on_answer(now, request, answer, &self.view, context);
            }
            Object::Member(pod) if *pod == self.view.me.pod => {
                let context = (&mut self.rng, &mut self.out);
                let death =
                    self.membership
                        .on_answer(now, request, answer, &mut self.view, context);
                if let Some(death) = death {
                    self.end_identity(now, death);
                }
            }
            Object::Member(pod) => {
                if let Purpose::ReadPeer(holder)
                | Purpose::Challenge(holder)
                | Purpose::DeclareDead(holder, _) = purpose
                {
                    let context = (&self.view.timing, &mut self.rng, &mut self.out);
                    self.detector
                        .on_answer(now, holder, request, answer, context);
                }
                if *purpose == Purpose::DeleteLease && !matches!(answer, Answer::Absent) {
                    self.view.postpone_delete(now, pod);
                    if let Answer::Refused(why) = answer {
                        self.out.emit(Event::WriteRefused(Arc::clone(why)));
                    }
                }
            }
        }
    }

    /// Handles the API server's answer about the ShardMap, and passes it on to the local map writer. A current map lets
    /// the workers go on writing; an unusable one is logged once. `request` is the purpose and the time of sending.
    fn on_map_answer(&mut self, now: Moment, request: (&Purpose, Moment), answer: &Answer) {
        let (purpose, sent_at) = request;
        let comparison = match answer {
            Answer::Done(stored) => self.view.observe_map(now, Some(stored), Some(sent_at)),
            Answer::Absent => self.view.observe_map(now, None, Some(sent_at)),
            Answer::Exists | Answer::Conflict | Answer::Refused(_) | Answer::Unknown => {
                MapComparison::Unusable
            }
        };
        if let (MapComparison::Unusable, Answer::Done(stored)) = (&comparison, answer)
            && let Record::Map(spec) = &stored.record
            && self.logged_bad_version != Some(spec.version)
        {
            self.logged_bad_version = Some(spec.version);
            let version = spec.version;
            self.out.emit(Event::NotFollowed { version });
        }
        // A failed request says nothing about the stored map, so the map is read again.
        self.must_read_map |= matches!(answer, Answer::Unknown | Answer::Refused(_));
        match comparison {
            MapComparison::Newer | MapComparison::Same | MapComparison::Stale => {
                self.map_backoff.reset();
                self.write_gate.confirm_map(sent_at);
            }
            // Nothing confirms that the known map is current, so the next read waits for a backoff.
            MapComparison::Unusable => self.map_backoff.on_failure(now, &mut self.rng),
        }
        let context = LeaderContext {
            view: &mut self.view,
            elector: &mut self.elector,
            detector: &self.detector,
            assign: self.assign,
            rng: &mut self.rng,
            out: &mut self.out,
        };
        self.map_writer.on_answer(now, purpose, answer, context);
    }
}
