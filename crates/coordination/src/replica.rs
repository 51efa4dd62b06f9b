//! Coordinates one replica with its fleet: combines all parts of the coordination behind the four methods that
//! [`super::port`] describes.
//!
//! Each input changes what is known (`view.rs`), and then every core does what is due. None
//! waits for another, none keeps a queue: what is due follows from what is known, so that an input
//! that is lost, doubled or late delays and never confuses.

mod inbox;
pub mod inspect;
#[doc(hidden)]
pub use inspect as look;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    chance::{Backoff, Chance},
    drain::{Drain, Parts},
    elector::Elector,
    event::{Death, Event, MessageRejection},
    evidence::{Evidence, Role},
    gate::Gate,
    layout::Assign,
    leader::{Leader, LeaderContext},
    names::{Holder, PodName},
    out::{Out, Pending, Purpose},
    owner::Owner,
    port::{Action, Answer, Input, Moment, Object, Op, Record, Stored},
    protocol::Protocol,
    refusals::Refusals,
    register::Register,
    timing::{Timing, TimingError},
    view::{MapComparison, View},
};

/// Fixed properties of this process: its fleet and its pod, where it runs, how much of the load it takes, and how
/// other replicas reach it.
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

/// A replica's knowledge of itself: its identity, whether it leads the fleet or is being drained, which version of
/// the ShardMap it follows, and whether its workers may write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// Identity under which the replica acts, such as `core-0#3`: the name of its pod, and the incarnation, which rises
    /// when the pod restarts or was declared dead. `None`: the replica isn't a member of the fleet at present.
    pub holder: Option<Holder>,
    /// Term in which the replica leads. `None`: it doesn't lead.
    pub term: Option<u64>,
    /// Version of the ShardMap that the replica follows.
    pub version: u64,
    /// True if the pod's workers may start writes.
    pub open: bool,
    pub draining: bool,
}

#[doc(hidden)]
pub use ReplicaStatus as Standing;

/// State machine that coordinates one replica with its fleet. It does no I/O.
#[derive(Clone, Debug)]
pub struct Replica {
    view: View,
    chance: Chance,
    out: Out,
    register: Register,
    gate: Gate,
    evidence: Evidence,
    elector: Elector,
    leader: Leader,
    owner: Owner,
    drain: Drain,
    assign: Assign,
    /// True if the ShardMap must be read: a watch showed something odd, or another replica has seen a newer one.
    ask_map: bool,
    /// Time at which to read the ShardMap, because another replica has told of a newer version ([`View::hinted`]),
    /// unless the watch shows that version first. `None`: no newer version is expected.
    hint: Option<Moment>,
    map_backoff: Backoff,
    /// Version of the stored ShardMap that was last reported as unusable, so that each is reported only once.
    unfollowed: Option<u64>,
    /// Pods whose messages were ignored, and why: each pair is reported once.
    refused: BTreeSet<(PodName, MessageRejection)>,
    /// Number of ignored messages of other replicas, by reason.
    ignored: BTreeMap<MessageRejection, u64>,
    refusals: Refusals,
}

impl Replica {
    /// Creates a replica that has not begun: [`Replica::handle_timeout`] starts it.
    ///
    /// `seed` must differ between processes: jitter and the claim of an incarnation come from it.
    ///
    /// # Errors
    /// The durations in `timing` contradict each other.
    pub fn new(
        me: Me,
        timing: Timing,
        assign: Assign,
        seed: u64,
        protocol: Protocol,
    ) -> Result<Self, TimingError> {
        timing.check()?;
        let out = Out::new(Arc::clone(&me.fleet), me.protocol);
        let gate = Gate::new(&timing, protocol);
        let map_backoff = Backoff::new(timing.retry, timing.retry_most);
        let view = View::new(me, timing, protocol);
        let mut chance = Chance::new(seed);
        Ok(Self {
            register: Register::new(&view, &mut chance),
            elector: Elector::new(&view),
            leader: Leader::new(&view),
            evidence: Evidence::default(),
            owner: Owner::new(protocol),
            drain: Drain::default(),
            view,
            chance,
            out,
            gate,
            assign,
            ask_map: false,
            hint: None,
            map_backoff,
            unfollowed: None,
            refused: BTreeSet::new(),
            ignored: BTreeMap::new(),
            refusals: Refusals::default(),
        })
    }

    /// Handles one input, such as a message or an answer of the API server. `now` must never fall.
    pub fn handle(&mut self, now: Moment, input: Input) {
        // The process may have been paused, so its permission to write (the gate) is rechecked before any input.
        self.gate.step(now, self.register.renewed(), &mut self.out);
        match input {
            Input::Answer { request, answer } => {
                if let Some(pending) = self.out.answered(request) {
                    self.answered(now, &pending, &answer);
                }
            }
            Input::Seen { object, stored } => self.on_watch_event(now, &object, stored.as_ref()),
            Input::Current => self.gate.mapped(now),
            Input::Link { holder, link } => self.link(now, holder, link),
            Input::Message { from, message } => self.message(now, &from, message),
            Input::Load(loads) => self.load(loads),
            Input::Released { bucket, epoch } => {
                self.owner
                    .released(now, (bucket, epoch), &self.view, &mut self.out);
            }
            Input::Fenced {
                bucket,
                epoch,
                holder,
            } => self.fenced(bucket, epoch, &holder),
            Input::Surveyed(epoch) => self.leader.remembered(None, epoch.0, None),
            Input::Ready => {
                self.view.ready = true;
                self.view.changes += 1;
            }
            Input::Drain => {
                self.drain.begin(now);
                self.view.draining = true;
                self.view.stays = false;
                self.view.changes += 1;
            }
            Input::Vacate => {
                self.view.draining = true;
                self.view.stays = true;
                self.view.changes += 1;
            }
            Input::Undrain => {
                if self.drain.take_back() {
                    self.view.draining = false;
                    self.view.stays = false;
                    self.view.changes += 1;
                    self.owner.resume();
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
        self.out.wake()
    }

    #[must_use]
    pub fn standing(&self) -> ReplicaStatus {
        ReplicaStatus {
            holder: self.view.holder.clone(),
            term: self.elector.term(),
            version: self.view.map.as_ref().map_or(0, |map| map.version),
            open: self.gate.is_open(),
            draining: self.view.draining,
        }
    }

    /// Steps each part of the replica in turn: its member Lease, the gate for writes, the drain, failure detection,
    /// leader election, the leader's duties, and the work on its buckets (shards).
    fn run_due_work(&mut self, now: Moment) {
        self.out.clear_wake();
        if self.register.has_ended() {
            return;
        }
        self.out.set_seen_version(self.view.highest);
        let mapped = Register::mapped(&self.view);
        let death = mapped.or_else(|| self.register.step(now, &self.view, &mut self.out));
        if let Some(death) = death {
            self.die(now, death);
            // The process rejoins at once under a new identity.
            let none = self.register.step(now, &self.view, &mut self.out);
            debug_assert!(none.is_none(), "a life that was never claimed can't end");
        }
        self.gate.step(now, self.register.renewed(), &mut self.out);
        self.drain.step(
            now,
            Parts {
                view: &self.view,
                register: &mut self.register,
                elector: &mut self.elector,
                owner: &mut self.owner,
                out: &mut self.out,
            },
        );
        if self.drain.is_leaving() {
            let none = self.register.step(now, &self.view, &mut self.out);
            debug_assert!(none.is_none(), "one that leaves is not surprised");
            return;
        }
        let role = Role {
            leads: self.elector.term().is_some(),
            damped: self.elector.damped(&self.view, now),
        };
        self.evidence.step(now, &self.view, role, &mut self.out);
        self.elector.step(now, &self.view, &mut self.out);
        let leads = self.elector.term().is_some();
        for (bucket, before) in self.view.hand_edited_buckets() {
            // A new leader may not know the bucket's previous owner, so the edit is reported like a refused write.
            self.refusals.add(*bucket, before.epoch, &before.owner);
        }
        let leader = leads.then_some(&mut self.leader);
        self.refusals.step(now, &self.view, leader, &mut self.out);
        if !leads || !self.drain.gives_lead_away(now, &self.view) {
            self.lead(now);
        }
        self.read_map(now);
        let held = self.owner.held();
        self.owner.step(now, &self.view, self.assign, &mut self.out);
        let released = self.owner.unacknowledged_version(now, &self.view);
        if released != self.view.released {
            self.view.released = released;
            // Another pass writes the new value into the member Lease.
            self.out.wake_at(now);
        }
        if self.view.draining && self.owner.held() < held {
            // The drain was stepped before this bucket was dropped, and may be waiting for it: run again.
            self.out.wake_at(now);
        }
    }

    /// Steps the writer of the ShardMap. A leader sends itself no messages, so its own stopped buckets (shards) are
    /// reported to the writer directly.
    fn lead(&mut self, now: Moment) {
        if let Some(me) = self
            .view
            .holder
            .clone()
            .filter(|_| self.elector.term().is_some())
        {
            let stopped: Vec<_> = self.owner.stopped().collect();
            let version = self.view.map.as_ref().map_or(0, |map| map.version);
            self.leader.released(now, &me, &stopped, version);
        }
        let context = LeaderContext {
            view: &mut self.view,
            elector: &mut self.elector,
            evidence: &self.evidence,
            assign: self.assign,
            chance: &mut self.chance,
            out: &mut self.out,
        };
        self.leader.step(now, context);
        // The writer may have asked for a higher term, which the elector must store in the leader Lease first.
        if self.elector.bumping() {
            self.elector.step(now, &self.view, &mut self.out);
        }
    }

    /// Reads the ShardMap from the API server if this replica may have missed a newer version, or if nothing has
    /// confirmed the known one for 5 s (the renewal interval of the member Lease).
    fn read_map(&mut self, now: Moment) {
        let wait = self.view.timing.renew_member;
        let due = self.gate.last_mapped().map_or(now, |last| last.after(wait));
        let due = match self.hint.filter(|_| self.view.hinted > self.view.highest) {
            Some(hint) => due.min(hint),
            None => due,
        };
        if !self.ask_map && now < due {
            self.out.wake_at(due);
            return;
        }
        if self.out.busy(&Object::Map) {
            return;
        }
        if let Some(until) = self.map_backoff.waits(now) {
            self.out.wake_at(until);
            return;
        }
        self.ask_map = false;
        self.hint = None;
        self.out.ask(now, Object::Map, Purpose::Read, Op::Read);
    }

    /// Ends this replica's present identity `pod#incarnation`: nothing more is done in its name.
    fn die(&mut self, now: Moment, death: Death) {
        self.view.holder = None;
        self.view.changes += 1;
        self.register.die(now, &mut self.chance);
        self.gate.step(now, None, &mut self.out);
        self.owner.drop_all(&mut self.out);
        self.refusals.clear();
        self.elector.died(now, &mut self.out);
        self.out.emit(Event::Died(death));
    }

    fn on_watch_event(&mut self, now: Moment, object: &Object, stored: Option<&Stored>) {
        match object {
            Object::Map => match self.view.observe_map(now, stored, None) {
                MapComparison::Newer | MapComparison::Same => self.gate.mapped(now),
                MapComparison::Late | MapComparison::Odd => self.ask_map = true,
            },
            Object::Leader => {
                self.view.observe(now, object, stored, None);
                self.elector.on_lease_seen(&self.view);
            }
            Object::Member(pod) => {
                self.view.observe(now, object, stored, None);
                if *pod == self.view.me.pod
                    && let Some(death) = self.register.on_lease_seen(&self.view, stored)
                {
                    self.die(now, death);
                }
            }
        }
    }

    /// Records the API server's answer to a request, and routes it to the part of the replica that made the request.
    fn answered(&mut self, now: Moment, pending: &Pending, answer: &Answer) {
        let Pending {
            object,
            purpose,
            sent,
        } = pending;
        match answer {
            Answer::Done(stored) => self.view.observe(now, object, Some(stored), Some(*sent)),
            Answer::Absent => self.view.observe(now, object, None, Some(*sent)),
            Answer::Exists | Answer::Conflict | Answer::Refused(_) | Answer::Unknown => {}
        }
        let asked = (purpose, *sent);
        match object {
            Object::Map => self.map_answered(now, asked, answer),
            Object::Leader => {
                let chance = (&mut self.chance, &mut self.out);
                self.elector
                    .answered(now, asked, answer, &self.view, chance);
            }
            Object::Member(pod) if *pod == self.view.me.pod => {
                let chance = (&mut self.chance, &mut self.out);
                let death = self
                    .register
                    .answered(now, asked, answer, &mut self.view, chance);
                if let Some(death) = death {
                    self.die(now, death);
                }
            }
            Object::Member(pod) => {
                if let Purpose::Check(holder)
                | Purpose::Challenge(holder)
                | Purpose::Mark(holder, _) = purpose
                {
                    let tools = (&self.view.timing, &mut self.chance, &mut self.out);
                    self.evidence.answered(now, holder, asked, answer, tools);
                }
                if *purpose == Purpose::Bury && !matches!(answer, Answer::Absent) {
                    self.view.keep(now, pod);
                    if let Answer::Refused(why) = answer {
                        self.out.emit(Event::WriteRefused(Arc::clone(why)));
                    }
                }
            }
        }
    }

    /// Handles the API server's answer to a request about the ShardMap: updates the view, then informs the leader.
    fn map_answered(&mut self, now: Moment, asked: (&Purpose, Moment), answer: &Answer) {
        let (purpose, sent) = asked;
        let comparison = match answer {
            Answer::Done(stored) => self.view.observe_map(now, Some(stored), Some(sent)),
            Answer::Absent => self.view.observe_map(now, None, Some(sent)),
            Answer::Exists | Answer::Conflict | Answer::Refused(_) | Answer::Unknown => {
                MapComparison::Odd
            }
        };
        if let (MapComparison::Odd, Answer::Done(stored)) = (&comparison, answer)
            && let Record::Map(spec) = &stored.record
            && self.unfollowed != Some(spec.version)
        {
            self.unfollowed = Some(spec.version);
            let version = spec.version;
            self.out.emit(Event::NotFollowed { version });
        }
        // A failed request says nothing about the stored map, so the map is read again.
        self.ask_map |= matches!(answer, Answer::Unknown | Answer::Refused(_));
        match comparison {
            MapComparison::Newer | MapComparison::Same | MapComparison::Late => {
                self.map_backoff.reset();
                self.gate.mapped(sent);
            }
            // Nothing confirms that the known map is current, so the next read waits for a backoff.
            MapComparison::Odd => self.map_backoff.failed(now, &mut self.chance),
        }
        let context = LeaderContext {
            view: &mut self.view,
            elector: &mut self.elector,
            evidence: &self.evidence,
            assign: self.assign,
            chance: &mut self.chance,
            out: &mut self.out,
        };
        self.leader.answered(now, purpose, answer, context);
    }
}
