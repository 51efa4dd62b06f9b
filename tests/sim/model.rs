//! Model checker for the election of a leader and the moves of buckets. It explores every possible order of events
//! for two or three replicas with the product's coordination logic and two buckets.
//!
//! Messages under way arrive in *every* order. Beside that, each way has at most so many
//! *deviations*, at every point where one is possible: a process crashes (and comes back, or not),
//! an answer is lost, a request or message is held and arrives at any later time, a watch shows
//! nothing for a while. Time goes on when nothing is under way.
//!
//! `cargo test --features testing --test sim model` takes one deviation close after each beginning; `make model` more.

mod fleet;
mod ledger;
mod sealed;
mod store;

use std::time::Instant;

use coordination::{
    port::Input,
    protocol::{Mutation, Protocol},
};
use stateright::{Checker, HasDiscoveries, Model, Property};

use self::{
    fleet::{Fleet, Flight, Kind},
    ledger::Broken,
};

const SECOND: u64 = 1_000_000;
/// Time after which three simulated replicas have started and shared the buckets. The model checker begins with the
/// state at this time.
const FORMED: u64 = 12 * SECOND;
/// Period at the beginning in which faults may happen, in milliseconds. `make model` uses a longer one, so that it
/// includes the takeover from a replica that was asked whether it lives and did not answer.
const WINDOW: u64 = 100;
/// Time for which a simulated fault delivers no changes to a replica's watches. It is longer than a takeover by
/// another replica.
const BLIND: u64 = 6 * SECOND;
/// Longest time after the last fault until every bucket has a working owner again. A Lease must expire and others
/// must take over.
const HEALING: u64 = 25 * SECOND;

/// First event of an execution that the model checker explores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Beginning {
    /// No replica exits or dies at the beginning of the execution: all go on with their work.
    Calm,
    /// The leader gives up its buckets and the leadership, to exit.
    LeaderDrains,
    /// A replica that does not lead gives up its buckets, to exit.
    OtherDrains,
    /// The process of the leading replica is killed.
    LeaderDies,
    /// The process of a replica that does not lead is killed and restarts at once.
    OtherReturns,
}

const BEGINNINGS: [Beginning; 5] = [
    Beginning::Calm,
    Beginning::LeaderDrains,
    Beginning::OtherDrains,
    Beginning::LeaderDies,
    Beginning::OtherReturns,
];

/// Next step of an execution that the model checker explores. Some steps are faults, whose number is limited.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// A message or request in flight arrives.
    Arrives(usize),
    /// The simulated time advances to the next timer, because nothing is in flight.
    Tick,
    /// Fault: a request arrives, but its answer is lost.
    AnswerLost(usize),
    /// Fault: a message or request is delayed.
    Held(usize),
    /// A message or request that a fault had delayed arrives.
    Lands(usize),
    /// Fault: a replica's process dies. It restarts after this time in µs; `None`: it stays dead.
    Dies(usize, Option<u64>),
    /// Fault: the watches of a replica show nothing for a while.
    Blind(usize),
}

/// Limits of the executions that the model checker explores: the replicas, and the number and time of faults.
#[derive(Clone, Copy, Debug)]
struct Scope {
    replicas: usize,
    kind: Kind,
    deviations: u8,
    /// Period in which faults may happen, in microseconds.
    window: u64,
    /// True if the model checker adds faults to every simulated course of events, whatever its first event
    /// ([`Beginning`]) is. If false, it adds them only where the leader exits or dies at the beginning.
    full: bool,
}

impl Scope {
    fn new(replicas: usize, deviations: u8, protocol: Protocol) -> Self {
        let kind = Kind {
            buckets: 2,
            protocol,
        };
        Self {
            replicas,
            kind,
            deviations,
            window: number("ZEN_MODEL_WINDOW_MS", WINDOW) * 1_000,
            full: number("ZEN_MODEL_FULL", 0) > 0,
        }
    }

    /// Returns the state with which the model checker begins: replicas that have started without faults and share
    /// the buckets.
    fn initial_fleet(&self) -> Fleet {
        let mut fleet = Fleet::new(self.replicas, self.kind);
        while fleet.now < FORMED {
            if fleet.flying.is_empty() {
                fleet.tick(self.kind);
            } else {
                let flight = fleet.flying.remove(0);
                fleet.arrive(&flight, true);
            }
        }
        fleet.left = self.deviations;
        fleet.until = fleet.now + self.window;
        fleet.end = fleet.now + HEALING;
        fleet
    }
}

impl Model for Scope {
    type State = Fleet;
    type Action = Step;

    fn init_states(&self) -> Vec<Fleet> {
        let formed = self.initial_fleet();
        let leader = formed.leader().unwrap();
        let other = (leader + 1) % self.replicas;
        let begin = |beginning| {
            let mut fleet = formed.clone();
            let matters = matches!(beginning, Beginning::LeaderDrains | Beginning::LeaderDies);
            if !(self.full || matters) {
                fleet.left = 0;
            }
            match beginning {
                Beginning::Calm => {}
                Beginning::LeaderDrains => fleet.input(leader, Input::Drain),
                Beginning::OtherDrains => fleet.input(other, Input::Drain),
                Beginning::LeaderDies => fleet.crash(leader, None),
                Beginning::OtherReturns => fleet.crash(other, Some(SECOND / 5)),
            }
            fleet
        };
        BEGINNINGS.into_iter().map(begin).collect()
    }

    fn actions(&self, fleet: &Fleet, steps: &mut Vec<Step>) {
        if fleet.now >= fleet.end || fleet.ledger.broken.is_some() {
            return;
        }
        let quiet = fleet.flying.is_empty();
        if quiet {
            steps.push(Step::Tick);
            steps.extend((0..fleet.held.len()).map(Step::Lands));
        }
        steps.extend((0..fleet.flying.len()).map(Step::Arrives));
        if fleet.left == 0 || fleet.now > fleet.until {
            return;
        }
        for (number, flight) in fleet.flying.iter().enumerate() {
            match &**flight {
                Flight::Request { .. } => {
                    steps.extend([Step::AnswerLost(number), Step::Held(number)]);
                }
                Flight::Message { .. } => steps.push(Step::Held(number)),
                Flight::Input { .. } => {}
            }
        }
        for (pod, process) in fleet.processes.iter().enumerate() {
            if process.core.is_some() {
                steps.push(Step::Dies(pod, None));
                steps.push(Step::Dies(pod, Some(SECOND / 5)));
                if process.blind <= fleet.now {
                    steps.push(Step::Blind(pod));
                }
            }
        }
    }

    fn next_state(&self, last: &Fleet, step: Step) -> Option<Fleet> {
        let mut fleet = last.clone();
        match step {
            Step::Arrives(index) => {
                let flight = fleet.flying.remove(index);
                fleet.arrive(&flight, true);
            }
            Step::Tick => fleet.tick(self.kind),
            Step::Lands(index) => fleet.deliver_held(index),
            deviation => {
                fleet.left -= 1;
                fleet.end = fleet.now + HEALING;
                match deviation {
                    Step::AnswerLost(index) => {
                        let flight = fleet.flying.remove(index);
                        fleet.arrive(&flight, false);
                    }
                    Step::Held(index) => fleet.hold(index),
                    Step::Dies(pod, back) => fleet.crash(pod, back),
                    Step::Blind(pod) => fleet.processes[pod].blind = fleet.now + BLIND,
                    _ => {}
                }
            }
        }
        Some(fleet)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn holds(fleet: &Fleet, broken: Broken) -> bool {
            fleet.ledger.broken != Some(broken)
        }
        vec![
            Property::always("I2: one owner, by the map", |_, fleet| {
                holds(fleet, Broken::Owners)
            }),
            Property::always("I4: nothing moves while it is worked on", |_, fleet| {
                holds(fleet, Broken::Move)
            }),
            Property::always("I8: numbers are given once", |_, fleet| {
                holds(fleet, Broken::Numbers)
            }),
            Property::always("I11: nobody who lives is marked", |_, fleet| {
                holds(fleet, Broken::Mark)
            }),
            Property::always("I3: in the end all is well", |_, fleet: &Fleet| {
                let lives = fleet.processes.iter().any(|one| one.core.is_some());
                fleet.now < fleet.end || !lives || fleet.is_well()
            }),
            Property::sometimes("a move is carried out", |_, fleet: &Fleet| {
                fleet.ledger.moved
            }),
            Property::sometimes("what a dead one had is inherited", |_, fleet: &Fleet| {
                fleet.ledger.inherited
            }),
            Property::sometimes("another leads", |_, fleet: &Fleet| fleet.ledger.leaders > 1),
        ]
    }
}

fn number(name: &str, usual: u64) -> u64 {
    std::env::var(name).map_or(usual, |text| text.parse().unwrap())
}

/// Explores every order of events in a simulated fleet within the limits of `scope`, such as the numbers of
/// replicas and faults. Prints how many different states the fleet has had.
fn explore(scope: Scope, until: HasDiscoveries) -> impl Checker<Scope> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let start = Instant::now();
    let checker = scope.checker().threads(threads).finish_when(until);
    let checked = checker.spawn_bfs().join();
    println!(
        "{} replicas, {} deviations within {} ms: {} unique states of {}, depth {}, {:.1} s",
        scope.replicas,
        scope.deviations,
        scope.window / 1_000,
        checked.unique_state_count(),
        checked.state_count(),
        checked.max_depth(),
        start.elapsed().as_secs_f64()
    );
    checked
}

#[test]
fn no_way_breaks_a_rule() {
    let replicas = usize::try_from(number("ZEN_MODEL_REPLICAS", 2)).unwrap();
    let deviations = u8::try_from(number("ZEN_MODEL_DEVIATIONS", 1)).unwrap();
    let scope = Scope::new(replicas, deviations, Protocol::default());
    explore(scope, HasDiscoveries::All).assert_properties();
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn mutants_are_found() {
    let mutants = [
        (Mutation::StartOnAcknowledgement, 0),
        (Mutation::SkipAcknowledgement, 0),
        (Mutation::EpochKept, 0),
        (Mutation::UnknownIsDone, 1),
        (Mutation::RenewWithoutCas, 1),
    ];
    for (mutant, deviations) in mutants {
        let scope = Scope {
            full: true,
            ..Scope::new(2, deviations, Protocol::with(mutant))
        };
        let checked = explore(scope, HasDiscoveries::AnyFailures);
        let found = checked.discoveries();
        let rule = found.keys().find(|rule| rule.starts_with('I'));
        println!("{mutant:?}: {rule:?}");
        assert!(rule.is_some(), "{mutant:?} is not found");
    }
}
