//! Complete state of a simulation, with the queue of its events and everything that takes part.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use base::{Bucket, Epoch, testing::seeded::Seeded};
use coordination::{
    event::Event as ReplicaEvent,
    layout::Assign,
    message::Message,
    names::{Holder, PodName},
    port::{Input, Object, Op, RequestId},
    timing::Timing,
};
use wire::FleetNames as Names;

use crate::{
    api::{Api, NAMESPACE, StatusAnswer, StatusRead},
    check::Check,
    effects::{Aggregate, Effects, EventId},
    log::{Accepted, Log, Rejection},
    mutants::Planted,
    net::Net,
    plan::Plan,
    process::{Phase, Pod},
    queue::Queue,
    time::{MS, SECOND, Time},
    trace::Trace,
    work::LaneId,
};

/// Number of buckets in the simulation. It includes some without Ingestors, so that there is something to balance.
/// The protocol does not depend on the number.
pub(crate) const BUCKETS: u16 = 12;

/// Maximum number of events in a simulation run. One of 300 s with seven replicas has 100,000, so that more mean an
/// endless loop.
const MOST: u64 = 1_000_000;

/// Longest time until all replicas and gateways work normally after all faults are repaired. It includes the expiry
/// of a Lease and the longest pause, 60 s, before a silent replica is asked again whether it lives.
pub(crate) const HEALING: Time = 150 * SECOND;

/// Longest time until all replicas and gateways work normally if only manual edits happened. All buckets have an
/// owner after 2 s; then waiting events are processed and statuses written.
pub(crate) const HAND: Time = 10 * SECOND;

/// Next event of the simulation.
#[derive(Debug)]
pub(crate) enum Event {
    /// The timer of a replica's coordination logic expires.
    Wake { pod: usize, life: u32, at: Time },
    /// A replica's coordination logic gets an input.
    Input {
        pod: usize,
        life: u32,
        input: Box<Input>,
    },
    /// A message of another replica arrives at the process in a Pod.
    Message {
        pod: usize,
        from: Holder,
        message: Box<Message>,
    },
    /// A replica's request arrives at the Kubernetes API.
    Call(Box<Call>),
    /// The answer of the Kubernetes API arrives at a replica.
    Reply {
        pod: usize,
        life: u32,
        call: u64,
        reply: Box<Reply>,
    },
    /// A watch shows new changes to a replica.
    Watch { pod: usize, life: u32, which: usize },
    /// A replica learns that its watches are current.
    Bookmark { pod: usize, life: u32 },
    /// A replica checks which others it reaches.
    Probe { pod: usize, life: u32, again: bool },
    /// A replica's request arrives at a journal.
    Log(Box<LogCall>),
    /// The answer of a journal arrives at a replica.
    Lane {
        pod: usize,
        life: u32,
        id: LaneId,
        answer: Box<LogAnswer>,
    },
    /// A replica repeats its request to a journal, if the request with this number still has no answer.
    Retry { pod: usize, life: u32, id: LaneId },
    /// A journal sends new events to the replica that owns the bucket.
    Push { log: usize, key: usize },
    /// A gateway reads a newer ShardMap.
    View { log: usize },
    /// A replica writes the status of an Ingestor.
    Status {
        pod: usize,
        life: u32,
        bucket: Bucket,
    },
    /// The callback for an event, a message from a replica, arrives at a simulated receiver outside the cluster.
    Callback { event: EventId, key: u64 },
    /// A gateway accepts a new event.
    Accept,
    /// The process of a replica starts.
    Start { pod: usize },
    /// The suspended process of a replica resumes.
    Resume { pod: usize, life: u32 },
    /// The process of a replica exits.
    Exit { pod: usize, life: u32 },
    /// A replica's coordination logic learns the load of its buckets.
    Load { pod: usize, life: u32 },
    /// The caches of a replica are filled.
    Ready { pod: usize, life: u32 },
    /// The step of the plan with this index, such as a fault, happens.
    Step(usize),
    /// The effect of a planned fault or other step ends, for example an interrupted connection works again. The
    /// number is the step's index in the simulation run's plan.
    Over(usize),
    /// All faults are repaired.
    Heal,
    /// The simulation checks whether all replicas and gateways work normally.
    Look,
}

/// Request of a replica to the Kubernetes API.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) number: u64,
    pub(crate) pod: usize,
    pub(crate) life: u32,
    pub(crate) front: usize,
    pub(crate) sent: Time,
    /// True if the request's timeout is scheduled.
    pub(crate) timed: bool,
    /// True if the request has certainly left the replica's process, so that a suspension of the process can't
    /// delay it any more.
    pub(crate) left: bool,
    pub(crate) ask: Ask,
}

/// Content of a replica's request to the Kubernetes API.
#[derive(Clone, Debug)]
pub(crate) enum Ask {
    /// Read or write of a Lease or the ShardMap by the replica's coordination logic.
    Core {
        id: RequestId,
        object: Object,
        op: Op,
    },
    /// Creation of an event's Observation.
    Observe {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        event: EventId,
        name: u64,
        callback: u64,
    },
    /// Read of an Ingestor's aggregate, an Observation that counts many events.
    Read {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        key: usize,
    },
    /// Request that adds events to an Ingestor's aggregate, which is an Observation that counts many events.
    Add {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        key: usize,
        version: u64,
        next: Aggregate,
        events: Vec<EventId>,
    },
    /// Read of an Ingestor's status.
    ReadStatus {
        bucket: Bucket,
        key: usize,
        ticket: u64,
    },
    /// Write of an Ingestor's status.
    WriteStatus {
        bucket: Bucket,
        key: usize,
        ticket: u64,
        version: String,
        epoch: Epoch,
        holder: Holder,
        uid: Arc<str>,
        counted: u64,
    },
}

/// Answer of the Kubernetes API to a replica.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    /// Answer to a request for a Lease or the ShardMap.
    Core(coordination::port::Answer),
    /// The API server has created the event's Observation, or had it already. The replica now sends a callback for
    /// the event, a message to a simulated receiver outside the cluster.
    Observed {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        event: EventId,
        callback: u64,
    },
    /// Ingestor's aggregate (an Observation that counts many events), which the replica has read.
    Aggregate {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        aggregate: Aggregate,
    },
    /// Result of writing an Ingestor's aggregate, an Observation that counts many events. `done` is false if the
    /// aggregate has changed since the replica read it.
    Added {
        bucket: Bucket,
        log: usize,
        ticket: u64,
        done: bool,
    },
    /// Ingestor's status that the replica has read.
    StatusRead {
        bucket: Bucket,
        ticket: u64,
        read: StatusRead,
    },
    /// Result of writing an Ingestor's status.
    StatusWritten {
        bucket: Bucket,
        ticket: u64,
        answer: StatusAnswer,
    },
    /// The request timed out, or its answer was lost.
    Nothing(Box<Ask>),
}

/// Request of a replica to a journal.
#[derive(Clone, Debug)]
pub(crate) struct LogCall {
    pub(crate) pod: usize,
    pub(crate) life: u32,
    pub(crate) log: usize,
    pub(crate) bucket: Bucket,
    pub(crate) key: usize,
    pub(crate) ticket: u64,
    /// True if the request has certainly left the process of the replica.
    pub(crate) left: bool,
    pub(crate) holder: Holder,
    pub(crate) epoch: Epoch,
    /// Events that the journal is to mark as processed; `None`: the replica asks for the bucket's events.
    pub(crate) commit: Option<Vec<Accepted>>,
}

/// Answer of a journal to a replica.
#[derive(Clone, Debug)]
pub(crate) enum LogAnswer {
    /// The journal has done what the replica asked: accepted it as the bucket's owner, or marked events as
    /// processed. `records` are the bucket's next events, which the replica has to process.
    Done {
        epoch: Epoch,
        records: Vec<Accepted>,
    },
    /// The journal refuses the request, because another replica owns the bucket.
    Refused(Rejection),
    /// The connection to the journal broke.
    Broken,
    /// The journal sends new events.
    Records(Vec<Accepted>),
}

/// Disturbance of the Kubernetes API, apart from outages: lost, late and slow answers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lossy {
    pub(crate) lost: u64,
    pub(crate) late: u64,
    pub(crate) slow: Time,
    /// Leases and the ShardMap whose next write the API executes without an answer.
    pub(crate) next: BTreeSet<Object>,
}

#[derive(Debug)]
pub(crate) struct World {
    pub(crate) now: Time,
    pub(crate) queue: Queue<Event>,
    pub(crate) rng: Seeded,
    pub(crate) plan: Plan,
    pub(crate) planted: Planted,
    pub(crate) timing: Timing,
    pub(crate) assign: Assign,
    pub(crate) api: Api,
    pub(crate) lossy: Lossy,
    /// Time that a request takes to the API server, and time that the answer takes back: minimum and maximum of
    /// each.
    pub(crate) ways: [(Time, Time); 2],
    /// Time that a replica needs to give up a bucket without an Ingestor, if a test has set it; otherwise it is
    /// below 1 ms. An entry for a bucket with an Ingestor has no effect: the replica gives it up when its requests
    /// about the bucket have got their answers.
    pub(crate) busy: BTreeMap<Bucket, Time>,
    pub(crate) net: Net,
    pub(crate) pods: Vec<Pod>,
    pub(crate) logs: Vec<Log>,
    /// Current version of each Ingestor's spec.
    pub(crate) specs: Vec<u64>,
    pub(crate) accepted: Vec<Accepted>,
    pub(crate) effects: Effects,
    pub(crate) check: Check,
    pub(crate) trace: Trace,
    /// Events, such as "this replica leads", that the replicas have reported; `None` if no test reads them.
    pub(crate) told: Option<Vec<ReplicaEvent>>,
    pub(crate) calls: u64,
    pub(crate) healed: bool,
    pub(crate) done: bool,
    /// Number of events that the simulation has executed.
    pub(crate) events: u64,
}

/// Returns the names of the simulated Leases and of the ShardMap.
pub(crate) fn names() -> Names {
    Names {
        namespace: NAMESPACE.into(),
        release: "zen-fabric".into(),
        owned: false,
    }
}

/// Returns the bucket of an Ingestor. In the simulation each Ingestor has its own bucket.
pub(crate) fn bucket_of(key: usize) -> Bucket {
    Bucket(u16::try_from(key * 3).unwrap())
}

/// Returns the Ingestor whose events are in a bucket, by its index among the `keys` Ingestors of the simulation
/// run. `None`: the bucket has no Ingestor. No bucket has more than one.
pub(crate) fn key_of(bucket: Bucket, keys: usize) -> Option<usize> {
    let number = usize::from(bucket.0);
    (number % 3 == 0 && number / 3 < keys).then_some(number / 3)
}

impl World {
    /// Creates the simulation for a plan of faults.
    pub(crate) fn new(
        seed: u64,
        plan: Plan,
        planted: Planted,
        assign: Assign,
        trace: Trace,
    ) -> Self {
        let mut rng = Seeded::new(seed);
        let mut pods = Vec::new();
        for number in 0..plan.pods {
            let older = plan.mixed && rng.chance(50);
            pods.push(Pod {
                name: PodName(format!("core-{number}").into()),
                uid: format!("uid-{number}-0").into(),
                phase: Phase::Absent,
                build: u32::from(!older),
                protocol: coordination::message::PROTOCOL + u32::from(!older && plan.mixed),
                zone: number % 3,
                returning: false,
                renewed: false,
                lives: 0,
                process: None,
            });
        }
        let mut world = Self {
            now: 0,
            queue: Queue::new(),
            planted,
            timing: Timing::default(),
            assign,
            api: Api::new(plan.fronts),
            lossy: Lossy::default(),
            ways: [(300, 3 * MS); 2],
            busy: BTreeMap::new(),
            net: Net::new(),
            logs: (0..plan.logs).map(|_| Log::new()).collect(),
            specs: vec![0; plan.keys],
            accepted: Vec::new(),
            effects: Effects::default(),
            check: Check::new(&plan),
            trace,
            told: None,
            calls: 0,
            healed: false,
            done: false,
            events: 0,
            pods,
            rng,
            plan,
        };
        for pod in 0..world.plan.replicas {
            world.pods[pod].phase = Phase::Wanted;
            let at = world.rng.below(500) * MS;
            world.queue.push(at, Event::Start { pod });
        }
        for (number, (at, _)) in world.plan.steps.iter().enumerate() {
            world.queue.push(*at, Event::Step(number));
        }
        world.queue.push(world.plan.heal, Event::Heal);
        world.queue.push(world.plan.pace, Event::Accept);
        world
    }

    /// Runs the simulation until all replicas and gateways work normally after the repairs, an invariant is
    /// violated, or the time is over.
    pub(crate) fn run(&mut self) {
        let end = self.plan.heal + HEALING + SECOND;
        while self.next() {
            assert!(self.now <= end, "the world stands still");
            if self.events > MOST {
                let what = format!("{MOST} events in {} s", self.now / SECOND);
                self.check.fault(self.now, "I10", what);
                return;
            }
            if self.done || self.check.violation.is_some() {
                return;
            }
        }
    }

    /// Lets the next event happen, if there is one.
    pub(crate) fn next(&mut self) -> bool {
        let Some((at, event)) = self.queue.pop() else {
            return false;
        };
        assert!(at >= self.now, "time goes back");
        self.now = at;
        self.events += 1;
        self.handle_event(event);
        if let Some((rule, what)) = crate::assigned::broken() {
            self.check.fault(self.now, rule, what);
        }
        true
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Wake { pod, life, at } => self.wake(pod, life, at),
            Event::Input { pod, life, input } => self.feed(pod, life, *input),
            Event::Message { pod, from, message } => self.receive_message(pod, from, *message),
            Event::Call(call) => self.arrive(*call),
            Event::Reply {
                pod,
                life,
                call,
                reply,
            } => self.reply(pod, life, call, *reply),
            Event::Watch { pod, life, which } => self.watch(pod, life, which),
            Event::Bookmark { pod, life } => self.bookmark(pod, life),
            Event::Probe { pod, life, again } => self.probe(pod, life, again),
            Event::Log(call) => self.at_log(*call),
            Event::Lane {
                pod,
                life,
                id,
                answer,
            } => self.from_log(pod, life, id, *answer),
            Event::Retry { pod, life, id } => self.retry_lane(pod, life, id),
            Event::Push { log, key } => self.push(log, key),
            Event::View { log } => self.view(log),
            Event::Status { pod, life, bucket } => self.status_due(pod, life, bucket),
            Event::Callback { event, key } => {
                self.effects.call_back(event, key);
                self.check.doubled(self.now, &self.effects);
            }
            Event::Accept => self.accept(),
            Event::Start { pod } => self.start(pod),
            Event::Resume { pod, life } => self.resume(pod, life),
            Event::Exit { pod, life } => self.exit(pod, life),
            Event::Load { pod, life } => self.measure(pod, life),
            Event::Ready { pod, life } => self.feed(pod, life, Input::Ready),
            Event::Step(number) => self.step(number),
            Event::Over(number) => self.over(number),
            Event::Heal => self.heal(),
            Event::Look => self.check_recovery(),
        }
    }

    /// Writes a line into the simulation's log.
    pub(crate) fn note(&mut self, who: &str, what: std::fmt::Arguments<'_>) {
        self.trace.line(self.now, who, what);
    }

    /// Writes a line about a replica into the simulation's log.
    pub(crate) fn trace_replica(&mut self, pod: usize, what: std::fmt::Arguments<'_>) {
        if self.trace.is_written() {
            let who = self.pods[pod].name.to_string();
            self.trace.line(self.now, &who, what);
        }
    }
}
