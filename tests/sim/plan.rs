//! Derives the plan of a simulation run from a seed: the number of replicas, and the faults with their times.

use base::testing::seeded::Seeded;

use crate::{
    edits::{LeaderEdit, MapEdit, Numbers},
    net::{Cut, Endpoint},
    time::{MS, SECOND, Time},
};

/// Plan of a simulation run: the number of replicas and gateways, and the faults with their times.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) family: Family,
    /// Number of replicas at the start.
    pub(crate) replicas: usize,
    /// Maximum number of replicas, including those that are added later.
    pub(crate) pods: usize,
    /// Number of Ingestors in the simulation run.
    pub(crate) keys: usize,
    /// For each Ingestor: load of its bucket, a random number from 1 to 50 that stands for events per second.
    pub(crate) loads: Vec<u32>,
    /// Number of gateways, each of which has a journal.
    pub(crate) logs: usize,
    /// Number of simulated API servers.
    pub(crate) fronts: usize,
    /// Maximum error in the speed of the replicas' clocks, in microseconds per second.
    pub(crate) drift: u64,
    /// Maximum difference between the replicas' clocks at the start.
    pub(crate) skew: Time,
    /// Time after which a replica gives up a request to the API.
    pub(crate) patience: Time,
    /// Interval at which a watch confirms to a replica that its data is current.
    pub(crate) bookmarks: Time,
    /// Mean time between two events that gateways accept.
    pub(crate) pace: Time,
    /// True if some replicas start with an earlier release, which has the previous version of the coordination
    /// protocol.
    pub(crate) mixed: bool,
    /// Faults and other changes of the simulation run, with their times.
    pub(crate) steps: Vec<(Time, Step)>,
    /// Time at which all faults are repaired, and from which gateways accept no new event.
    pub(crate) heal: Time,
}

/// Kind of simulation run, which decides what faults may happen in it. Most kinds have only a few different faults,
/// so that even rare combinations of these happen in some runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    /// Nothing fails.
    Calm,
    /// Replicas' processes and nodes die and return.
    Crash,
    /// Replicas' processes are suspended for a while.
    Pause,
    /// Replicas can't reach each other, or only in one direction.
    Partition,
    /// The API is slow, outdated or unavailable, or its answers are lost.
    Api,
    /// The API is unavailable for a while, and there is no other fault.
    Outage,
    /// Replicas are drained, replaced, added and removed.
    Rollout,
    /// An operator deletes and edits Leases, the ShardMap and statuses.
    Operator,
    /// Most kinds of faults happen together.
    Everything,
    /// For a long time messages pass between replicas in one direction only.
    OneWay,
    /// Votes to declare a replica dead are still on their way when their sender dies and restarts.
    Echo,
    /// An operator edits the ShardMap and the leader Lease during other faults.
    Editor,
    /// An operator edits the ShardMap and the leader Lease, without other faults.
    Hand,
}

impl Family {
    pub(crate) const ALL: [Self; 13] = [
        Self::Calm,
        Self::Crash,
        Self::Pause,
        Self::Partition,
        Self::Api,
        Self::Outage,
        Self::Rollout,
        Self::Operator,
        Self::Everything,
        Self::OneWay,
        Self::Echo,
        Self::Editor,
        Self::Hand,
    ];
}

/// Fault or other change in a simulation run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Kills a replica's process with SIGKILL. The kubelet restarts it after a while, in the same Pod or in
    /// another.
    Crash {
        pod: usize,
        back: Time,
        renewed: bool,
    },
    /// Removes the node of a replica, whose address then does not answer. The Pod starts later on another node.
    Vanish { pod: usize, back: Time },
    /// Suspends a replica's process for the time `span`, in the middle of its work. `after` says when: with 0 at
    /// once, with 1 or 2 after so many more actions of the coordination logic, and with 3 or more when the process
    /// sends its next request to process events.
    Pause { pod: usize, after: u32, span: Time },
    /// Interrupts a connection of the simulated network in one direction.
    Cut {
        from: Endpoint,
        to: Endpoint,
        how: Cut,
        span: Time,
    },
    /// Isolates a replica from all others. `inward` blocks the messages to it, and `outward` those from it.
    Isolate {
        pod: usize,
        inward: bool,
        outward: bool,
        how: Cut,
        span: Time,
    },
    /// Blocks all connections between replicas, as a wrong `NetworkPolicy` or expired certificates do.
    Silence { how: Cut, span: Time },
    /// Makes messages between replicas get lost, arrive twice or be late.
    Storm {
        lost: u64,
        doubled: u64,
        late: u64,
        span: Time,
    },
    /// Stops an API server.
    FrontDown { front: usize, span: Time },
    /// Delays the watch cache of an API server, so that it shows old objects.
    FrontLag { front: usize, lag: Time, span: Time },
    /// Makes etcd accept no requests.
    Stall { span: Time },
    /// Delays the answers of the API by up to `most`.
    Slow { most: Time, span: Time },
    /// Loses `lost` percent of the API's answers after the request was executed, and delays `late` percent of the
    /// requests for a long time.
    Lossy { lost: u64, late: u64, span: Time },
    /// Breaks a replica's watch, which the replica notices only after a while.
    Watch {
        pod: usize,
        which: usize,
        span: Time,
    },
    /// Compacts etcd's history. Broken watches must start again with a list, which may be outdated.
    Compact,
    /// Stops a gateway with its journal.
    LogDown { log: usize, span: Time },
    /// Drains a replica with SIGTERM, so that it hands over its buckets and exits. With `back` a replacement starts
    /// after its end.
    Drain {
        pod: usize,
        back: bool,
        renewed: bool,
    },
    /// Cancels the planned exit of a replica, so that it gets buckets again.
    Undrain { pod: usize },
    /// Adds a replica.
    Add { pod: usize },
    /// Deletes the leader Lease.
    DeleteLeader,
    /// Deletes the Lease of a replica.
    DeleteMember { pod: usize },
    /// Deletes the ShardMap.
    DeleteMap,
    /// Deletes the ShardMap and the leader Lease.
    DeleteLeaderAndMap,
    /// Deletes the ShardMap and all Leases.
    DeleteAll,
    /// Writes another leader into the leader Lease.
    EditLeader { foreign: bool },
    /// Writes another incarnation (number of restarts) into the Lease of a replica.
    EditMember { pod: usize, up: u64 },
    /// Makes an annotation in the Lease of a replica invalid.
    SpoilMember { pod: usize },
    /// Raises two numbers in the ShardMap: its version by 1, and the number of the leadership (term) by `term`.
    EditMap { term: u64 },
    /// Restores the ShardMap, the leader Lease or both from a backup. `permille` says how old the backup is, as a
    /// part of all changes so far: at 500 it was made after the first half of them.
    Restore {
        map: bool,
        leader: bool,
        permille: u64,
    },
    /// Makes a manual edit of the ShardMap, as an operator would.
    SpoilMap { how: MapEdit, numbers: Numbers },
    /// Makes a manual edit of the leader Lease, as an operator would.
    SpoilLeader { how: LeaderEdit },
    /// Writes another owner into an Ingestor's status.
    EditStatus { key: usize, up: u64 },
    /// Changes the spec of an Ingestor.
    EditSpec { key: usize },
}

struct Draw {
    rng: Seeded,
    pods: usize,
    keys: usize,
    logs: usize,
    fronts: usize,
}

impl Plan {
    /// Creates the plan of a simulation run from a seed, for a random kind of run or for the kind `only`.
    pub(crate) fn of(seed: u64, only: Option<Family>) -> Self {
        let mut rng = Seeded::new(seed ^ 0x5eed_5eed_5eed_5eed);
        let drawn = family(rng.below(100));
        let family = only.unwrap_or(drawn);
        let sizes = [1, 2, 2, 3, 3, 3, 3, 3, 4, 5, 5, 7];
        let mut replicas = sizes[rng.index(sizes.len())];
        replicas = match family {
            Family::OneWay => replicas.max(2),
            Family::Echo => replicas.max(3),
            _ => replicas,
        };
        let mut draw = Draw {
            pods: replicas,
            keys: 1 + rng.index(crate::api::KEYS),
            logs: 1 + rng.index(2),
            fronts: 1 + rng.index(3),
            rng,
        };
        let drift = [500, 500, 10_000, 100_000][draw.rng.index(4)];
        let start = draw.start();
        let (steps, pods, heal) = draw.steps(family, start);
        let rng = &mut draw.rng;
        Self {
            family,
            replicas,
            pods,
            keys: draw.keys,
            loads: (0..draw.keys)
                .map(|_| 1 + u32::try_from(rng.below(50)).unwrap())
                .collect(),
            logs: draw.logs,
            fronts: draw.fronts,
            drift,
            skew: [0, 50 * MS, 60 * SECOND, 3_600 * SECOND][rng.index(4)],
            // At most `Timing::request`: what the edge is to keep to.
            patience: [500 * MS, SECOND, 2 * SECOND][rng.index(3)],
            bookmarks: [SECOND, 10 * SECOND, 60 * SECOND][rng.index(3)],
            pace: 300 * MS + rng.below(1_000) * MS,
            mixed: rng.chance(10),
            steps,
            heal,
        }
    }
}

fn family(percent: u64) -> Family {
    // Shares are of schedules, not of time: what is cheap and bites is drawn often.
    match percent {
        0..3 => Family::Calm,
        3..16 => Family::Crash,
        16..29 => Family::Pause,
        29..42 => Family::Partition,
        42..54 => Family::Api,
        54..58 => Family::Outage,
        58..70 => Family::Rollout,
        70..75 => Family::Operator,
        75..80 => Family::Editor,
        80..82 => Family::Hand,
        82..98 => Family::Everything,
        98 => Family::Echo,
        _ => Family::OneWay,
    }
}

impl Draw {
    /// Draws a random time for the first fault. In most cases the replicas have shared the buckets by then.
    fn start(&mut self) -> Time {
        if self.rng.chance(20) {
            self.rng.below(3_000) * MS
        } else {
            4 * SECOND + self.rng.below(2_000) * MS
        }
    }

    fn steps(&mut self, family: Family, start: Time) -> (Vec<(Time, Step)>, usize, Time) {
        let count = match family {
            Family::Calm | Family::Echo => 0,
            Family::Outage | Family::OneWay => 1,
            _ => 1 + self.rng.below(4),
        };
        let mut at = start;
        let mut steps = Vec::new();
        if family == Family::Echo {
            steps = self.echo(start);
            at += 6 * SECOND;
        }
        let mut pods = self.pods;
        for _ in 0..count {
            let kind = if family == Family::Everything {
                let some = [
                    Family::Crash,
                    Family::Pause,
                    Family::Partition,
                    Family::Api,
                    Family::Rollout,
                    Family::Operator,
                ];
                some[self.rng.index(some.len())]
            } else {
                family
            };
            let step = self.step(kind, &mut pods);
            steps.extend(self.suspended(at, &step));
            steps.push((at, step));
            // Faults overlap, follow at once, or come when the fleet has settled.
            at += match self.rng.below(4) {
                0 => self.rng.below(20) * MS,
                1 => self.rng.below(1_500) * MS,
                2 => self.rng.below(5_000) * MS,
                _ => self.rng.below(12_000) * MS,
            };
        }
        let rest = match family {
            // A calm fleet is looked at from 40 s on (`check::SETTLED`).
            Family::Calm => 60 * SECOND,
            Family::OneWay => 300 * SECOND,
            // The fleet has to heal from the last edit on.
            Family::Hand => 0,
            Family::Outage => 55 * SECOND,
            _ => 2 * SECOND + self.rng.below(10_000) * MS,
        };
        (steps, pods, at + rest)
    }

    fn step(&mut self, family: Family, pods: &mut usize) -> Step {
        let mixes = matches!(
            family,
            Family::Crash | Family::Pause | Family::Partition | Family::Rollout
        );
        if mixes && self.rng.chance(10) {
            let log = self.rng.index(self.logs);
            let span = self.span();
            return Step::LogDown { log, span };
        }
        match family {
            Family::Calm | Family::Everything | Family::Echo | Family::Crash => self.crash(),
            Family::Pause => self.pause(),
            Family::Partition => self.partition(),
            Family::Api => self.api(),
            Family::Outage => Step::FrontDown {
                front: usize::MAX,
                span: SECOND + self.rng.below(50_000) * MS,
            },
            Family::Rollout => self.rollout(pods),
            Family::Operator => self.operator(),
            Family::Hand => self.by_hand(),
            Family::Editor => self.editor(pods),
            Family::OneWay => self.one_way(),
        }
    }

    /// If `step` suspends a replica, sometimes returns an outage of a gateway that ends less than 0.4 s before the
    /// suspension does, as if both had been on a suspended node. Returns `None` for most suspensions, and for all
    /// other steps.
    fn suspended(&mut self, at: Time, step: &Step) -> Option<(Time, Step)> {
        let Step::Pause { span, .. } = step else {
            return None;
        };
        if !self.rng.chance(15) {
            return None;
        }
        let half = span / 2;
        let log = self.rng.index(self.logs);
        let span = half.saturating_sub(self.rng.below(400) * MS);
        Some((at + half, Step::LogDown { log, span }))
    }

    fn pod(&mut self) -> usize {
        self.rng.index(self.pods)
    }

    fn span(&mut self) -> Time {
        match self.rng.below(3) {
            0 => self.rng.below(2_000) * MS,
            1 => self.rng.below(8_000) * MS,
            _ => self.rng.below(30_000) * MS,
        }
    }

    fn how(&mut self) -> Cut {
        if self.rng.chance(50) {
            Cut::Drop
        } else {
            Cut::Reject
        }
    }

    fn crash(&mut self) -> Step {
        let pod = self.pod();
        let back = if self.rng.chance(50) {
            self.rng.below(500) * MS
        } else {
            self.rng.below(20_000) * MS
        };
        if self.rng.chance(25) {
            Step::Vanish { pod, back }
        } else {
            let renewed = self.rng.chance(30);
            Step::Crash { pod, back, renewed }
        }
    }

    fn pause(&mut self) -> Step {
        let (pod, span) = (self.pod(), self.span());
        let after = u32::try_from(self.rng.below(6)).unwrap();
        Step::Pause { pod, after, span }
    }

    fn storm(&mut self) -> Step {
        Step::Storm {
            lost: self.rng.below(50),
            doubled: self.rng.below(50),
            late: self.rng.below(30),
            span: self.span(),
        }
    }

    fn partition(&mut self) -> Step {
        let (pod, other) = (self.pod(), self.pod());
        let (how, span) = (self.how(), self.span());
        match self.rng.below(10) {
            0..3 => Step::Cut {
                from: Endpoint::Pod(pod),
                to: Endpoint::Pod(other),
                how,
                span,
            },
            3..6 => {
                let both = self.rng.below(3);
                Step::Isolate {
                    pod,
                    inward: both != 0,
                    outward: both != 1,
                    how,
                    span,
                }
            }
            6 => Step::Silence { how, span },
            7 => self.storm(),
            8 => Step::Cut {
                from: Endpoint::Pod(pod),
                to: Endpoint::ApiServer(usize::MAX),
                how,
                span,
            },
            _ => Step::Cut {
                from: Endpoint::Pod(pod),
                to: Endpoint::Log(self.rng.index(self.logs)),
                how,
                span,
            },
        }
    }

    fn api(&mut self) -> Step {
        let span = self.span();
        match self.rng.below(9) {
            0 => Step::FrontDown {
                front: usize::MAX,
                span,
            },
            1 => Step::FrontDown {
                front: self.rng.index(self.fronts),
                span,
            },
            2 => Step::FrontLag {
                front: self.rng.index(self.fronts),
                lag: self.rng.below(8_000) * MS,
                span,
            },
            3 => Step::Stall { span },
            4 => Step::Slow {
                most: 100 * MS + self.rng.below(3_000) * MS,
                span,
            },
            5 | 6 => Step::Lossy {
                lost: self.rng.below(60),
                late: self.rng.below(40),
                span,
            },
            7 => Step::Watch {
                pod: self.pod(),
                which: self.rng.index(2),
                span,
            },
            _ => Step::Compact,
        }
    }

    fn rollout(&mut self, pods: &mut usize) -> Step {
        match self.rng.below(12) {
            10 => self.storm(),
            11 => self.crash(),
            0..5 => Step::Drain {
                pod: self.pod(),
                back: true,
                renewed: self.rng.chance(70),
            },
            5 => Step::Drain {
                pod: self.pod(),
                back: false,
                renewed: true,
            },
            6 | 7 => Step::Undrain { pod: self.pod() },
            _ if *pods < 7 => {
                let pod = *pods;
                *pods += 1;
                Step::Add { pod }
            }
            _ => Step::Undrain { pod: self.pod() },
        }
    }

    fn operator(&mut self) -> Step {
        let pod = self.pod();
        match self.rng.below(15) {
            0 => Step::DeleteLeader,
            1 => Step::DeleteMember { pod },
            2 | 3 => Step::DeleteMap,
            4 => Step::DeleteAll,
            5 => Step::EditLeader {
                foreign: self.rng.chance(50),
            },
            6 => Step::EditMember {
                pod,
                up: self.rng.below(3),
            },
            7 => Step::SpoilMember { pod },
            8 => Step::EditMap {
                term: self.rng.below(3),
            },
            9 | 10 => Step::Restore {
                map: self.rng.chance(80),
                leader: self.rng.chance(50),
                permille: self.rng.below(1_000),
            },
            11 => Step::EditStatus {
                key: self.rng.index(self.keys),
                up: self.rng.below(2_000),
            },
            12 => Step::EditSpec {
                key: self.rng.index(self.keys),
            },
            13 => Step::DeleteLeaderAndMap,
            _ => self.crash(),
        }
    }

    fn by_hand(&mut self) -> Step {
        if self.rng.chance(65) {
            Step::SpoilMap {
                how: MapEdit::draw(&mut self.rng, self.keys, self.pods),
                numbers: Numbers::draw(&mut self.rng),
            }
        } else {
            let how = LeaderEdit::draw(&mut self.rng, self.pods);
            Step::SpoilLeader { how }
        }
    }

    /// Returns a random step for the simulation's plan: usually a person's edit of the ShardMap or the leader
    /// Lease, and sometimes another fault.
    fn editor(&mut self, pods: &mut usize) -> Step {
        match self.rng.below(10) {
            0 => self.crash(),
            1 => self.operator(),
            2 => self.api(),
            3 => {
                let some = [Family::Pause, Family::Partition, Family::Rollout];
                let family = some[self.rng.index(some.len())];
                self.step(family, pods)
            }
            _ => self.by_hand(),
        }
    }

    /// Returns faults that test whether replicas ignore outdated votes. Replica A can't reach replica B, votes that
    /// B is dead, and dies itself; its votes arrive late. When replica C can't reach B later, its vote must not be
    /// added to those of A.
    fn echo(&mut self, start: Time) -> Vec<(Time, Step)> {
        let voter = self.pod();
        let suspect = (voter + 1 + self.rng.index(self.pods - 1)) % self.pods;
        let judge = self.pod();
        let refused = |from, span| Step::Cut {
            from: Endpoint::Pod(from),
            to: Endpoint::Pod(suspect),
            how: Cut::Reject,
            span,
        };
        let storm = Step::Storm {
            lost: 0,
            doubled: 50,
            late: 60,
            span: 15 * SECOND,
        };
        let crash = Step::Crash {
            pod: voter,
            back: self.rng.below(200) * MS,
            renewed: false,
        };
        let votes = 500 * MS + self.rng.below(1_500) * MS;
        let dies = start + votes + self.rng.below(100) * MS;
        let judges = dies + self.rng.below(3_000) * MS;
        vec![
            (start, storm),
            (start, refused(voter, votes)),
            (dies, crash),
            (judges, refused(judge, 3 * SECOND)),
        ]
    }

    fn one_way(&mut self) -> Step {
        let pod = self.pod();
        let inward = self.rng.chance(50);
        Step::Isolate {
            pod,
            inward,
            outward: !inward,
            how: self.how(),
            span: 300 * SECOND,
        }
    }
}
