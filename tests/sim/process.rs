//! State of a simulated Pod and of the replica's process in it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use base::{Bucket, Epoch};
use coordination::{
    names::{Holder, PodName},
    port::{Action, Input, Link, Moment, RequestId},
};

use crate::{
    coordinator::Coordinator,
    time::{LocalClock, Time},
    worker::Work,
};

/// Pod of a simulated replica, which outlives its processes.
#[derive(Debug)]
pub(crate) struct Pod {
    pub(crate) name: PodName,
    /// UID of the Pod, which changes when the Pod is created again.
    pub(crate) uid: Arc<str>,
    pub(crate) phase: Phase,
    pub(crate) build: u32,
    pub(crate) protocol: u32,
    pub(crate) zone: usize,
    /// True if the Pod has lost its process and will get a new one at a time that is already planned. At that time
    /// `phase` becomes [`Phase::Wanted`], the state of a Pod with a process.
    pub(crate) returning: bool,
    /// True if the Pod gets a new UID with its next process.
    pub(crate) renewed: bool,
    /// Number of processes that the Pod has had so far.
    pub(crate) lives: u32,
    pub(crate) process: Option<Process>,
}

/// State of a simulated Pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The Pod is not deployed.
    Absent,
    /// The Pod's process runs or will start soon.
    Wanted,
    /// The Pod has no process, and its node refuses connections.
    Dead,
    /// The Pod's node is gone, so that connections get no answer.
    Vanished,
}

#[derive(Debug)]
pub(crate) struct Process {
    /// Number of this process among all that the Pod has had, counted from 1. Answers and timers for an earlier
    /// process of the Pod have a lower number, and are dropped.
    pub(crate) life: u32,
    pub(crate) clock: LocalClock,
    pub(crate) coordinator: Coordinator,
    /// True if the process is suspended (SIGSTOP). Inputs for it wait meanwhile.
    pub(crate) paused: bool,
    /// Version of the ShardMap that the replica follows.
    pub(crate) followed: u64,
    /// Number of actions after which the process is suspended, so that it stops between a decision and its
    /// consequences. `None`: no suspension is planned.
    pub(crate) freeze_after: Option<u32>,
    /// True if the simulation will suspend the process during its next request to process events, such as one that
    /// creates an Observation. The request may then stay in the process's memory until the process resumes.
    pub(crate) freeze_at_work: bool,
    /// Inputs for the coordination logic that wait until the process resumes.
    pub(crate) inbox: VecDeque<Input>,
    /// Actions that the coordination logic decided before the suspension. They are executed when the process
    /// resumes.
    pub(crate) frozen: VecDeque<Action>,
    /// Time of the coordination logic's next timer, in the time of the simulation.
    pub(crate) wake_at: Option<Time>,
    /// True if the replica may start writes, which requires a recent renewal of its Lease.
    pub(crate) gate: bool,
    /// Name under which the replica works: its Pod and the number of restarts. `None`: it has not joined the others
    /// yet.
    pub(crate) holder: Option<Holder>,
    /// True if the replica drains: it gives up its buckets to exit.
    pub(crate) draining: bool,
    /// Time at which the replica was asked to give up its buckets and exit.
    pub(crate) asked: Time,
    /// Time at which the last planned exit of the replica was cancelled.
    pub(crate) undrained: Time,
    /// Time at which the last confirmed renewal of the replica's Lease was sent, by the clock of the process.
    pub(crate) renewed: Option<Moment>,
    /// Time at which the process last resumed from a suspension.
    pub(crate) resumed: Time,
    /// Requests of the replica to the API that have no answer yet.
    pub(crate) pending: BTreeMap<u64, Waiting>,
    /// The replica's watches: one of the Leases, one of the ShardMap.
    pub(crate) watches: [Watch; 2],
    /// Number of the API server to which the replica sends its requests.
    pub(crate) front: usize,
    /// Other replicas that this one checks by test connections, with the last results.
    pub(crate) peers: BTreeMap<Holder, Peer>,
    /// State of the replica's work on the events of each bucket that has an Ingestor.
    pub(crate) work: BTreeMap<Bucket, Work>,
    /// All buckets that the replica owns, each with its epoch, a number that rises with each assignment.
    pub(crate) owned: BTreeMap<Bucket, Epoch>,
    /// Names of replicas in this Pod that other Pods have declared dead, as this process has read in the Pod's
    /// Lease. Each process of a Pod is a replica with a new name. So these are earlier processes, or this one
    /// itself if others have wrongly declared it dead.
    pub(crate) seen_marked: BTreeSet<Holder>,
    /// True if the replica has reported that it exits.
    pub(crate) ended: bool,
}

/// Request to the API that has no answer yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting {
    /// Id of a request of the coordination logic; `None` for a request of the workers, which process events.
    pub(crate) core: Option<RequestId>,
    /// For a request that renews the replica's Lease: time at which it was sent, by the clock of the process.
    /// `None` for all other requests.
    pub(crate) renews: Option<Moment>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Watch {
    /// Number of changes in the API that the watch has reported; `None` before its first list of objects.
    pub(crate) shown: Option<usize>,
    /// True if the next report of the watch is already scheduled in the simulation.
    pub(crate) due: bool,
    /// Time until which the watch is broken without the replica noticing.
    pub(crate) dead_until: Time,
}

/// A replica's knowledge of one other replica, to which it regularly opens a connection to see whether it answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Peer {
    /// State of the link to the other replica (it answers, refuses or is silent), as this replica's coordination logic
    /// was last told. `None`: it was told nothing yet.
    pub(crate) told: Option<Link>,
    /// Time since which the other replica has left this one's connections without any answer. `None`: it answers,
    /// or refuses them.
    pub(crate) silent_since: Option<Time>,
}

impl Pod {
    /// Returns the Pod's process with this number, if it still runs.
    pub(crate) fn life(&mut self, life: u32) -> Option<&mut Process> {
        self.process.as_mut().filter(|process| process.life == life)
    }

    pub(crate) fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Returns whether the Pod's process runs and is not suspended.
    pub(crate) fn answers(&self) -> bool {
        self.process.as_ref().is_some_and(|process| !process.paused)
    }
}
