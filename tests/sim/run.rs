//! Runs simulations: one or many seeds, or one seed again with its log.

use std::{
    panic::{self, AssertUnwindSafe},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Instant,
};

use crate::{
    assigned,
    check::Violation,
    mutants::{self, Planted},
    plan::{Family, Plan},
    time::Time,
    trace::Trace,
    world::World,
};

/// Result of a simulation run.
#[derive(Debug)]
pub(crate) struct Outcome {
    /// First violation of an invariant in the run.
    pub(crate) violation: Option<Violation>,
    /// Number of events that the simulation has executed.
    pub(crate) events: u64,
    /// Time at which the simulation run ended, in the time of the simulation.
    pub(crate) ended: Time,
    /// Number of accepted writes of buckets' former owners, plus the number of events with duplicated results.
    pub(crate) doubled: u64,
    /// Log of the simulation run; empty unless it was requested.
    pub(crate) trace: String,
}

/// Configuration of simulation runs: the kind of faults in them, and a mistake that is deliberately made in the
/// simulated code to test whether the checks find it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    pub(crate) planted: Planted,
    /// Kind of simulation runs; `None` for all kinds.
    pub(crate) only: Option<Family>,
    /// True if the runs only count the late writes of buckets' former owners, and report no violations. That is so
    /// in the test that compares the product with simpler leader elections, which don't prevent such writes.
    pub(crate) counting: bool,
}

/// Returns the configuration of simulation runs without a deliberate mistake in the code. The environment variable
/// `ZEN_SIM_FAMILY` may restrict the runs to one kind of faults, such as `Crash`.
pub(crate) fn plain() -> Setup {
    let only = std::env::var("ZEN_SIM_FAMILY").ok().map(|name| {
        let found = Family::ALL
            .into_iter()
            .find(|one| format!("{one:?}") == name);
        found.unwrap_or_else(|| panic!("ZEN_SIM_FAMILY={name} is none of {:?}", Family::ALL))
    });
    Setup {
        planted: Planted::Nothing,
        only,
        counting: false,
    }
}

/// Runs the simulation that follows from a seed; returns its result.
pub(crate) fn schedule(seed: u64, setup: Setup, trace: Trace) -> Outcome {
    let Setup {
        planted,
        only,
        counting,
    } = setup;
    let plan = Plan::of(seed, only);
    assigned::forget();
    let mut world = World::new(seed, plan, planted, assigned::checked, trace);
    world.check.counting = counting;
    // A panic belongs to its seed, like any other broken rule.
    let ran = panic::catch_unwind(AssertUnwindSafe(|| world.run()));
    if let Err(why) = ran {
        let now = world.now;
        let text = why.downcast_ref::<String>().cloned();
        let text = text.or_else(|| why.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        world.check.fault(now, "panic", text.unwrap_or_default());
    }
    Outcome {
        doubled: world.check.stale + world.effects.doubled,
        violation: world.check.violation.take(),
        events: world.events,
        ended: world.now,
        trace: world.trace.text().to_owned(),
    }
}

/// Returns the number in an environment variable, if it is set.
pub(crate) fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| {
        text.parse()
            .unwrap_or_else(|_| panic!("{name}={text} is not a number"))
    })
}

/// Summary of many simulation runs.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) schedules: u64,
    pub(crate) events: u64,
    pub(crate) world_seconds: u64,
    /// Number of accepted late writes of buckets' former owners, plus the number of events with duplicated results.
    /// It is the sum of [`Outcome::doubled`] over all runs.
    pub(crate) doubled: u64,
    /// Number of simulation runs in which a late write of a bucket's former owner was accepted, or an event had
    /// duplicated results.
    pub(crate) hit: u64,
    /// Seed of the first simulation run with a violation, and the violation.
    pub(crate) broken: Option<(u64, Violation)>,
}

impl Summary {
    fn add(&mut self, more: Self) {
        self.schedules += more.schedules;
        self.events += more.events;
        self.world_seconds += more.world_seconds;
        self.doubled += more.doubled;
        self.hit += more.hit;
        self.broken = self.broken.take().or(more.broken);
    }
}

/// Number of simulation runs between two progress messages.
const CHUNK: u64 = 50_000;

/// Runs the simulations of `count` seeds in parallel, on all CPUs or on `ZEN_SIM_JOBS` of them. Ends early after a
/// violation.
pub(crate) fn run_many(from: u64, count: u64, setup: Setup) -> Summary {
    let next = AtomicU64::new(from);
    let sum = Mutex::new(Summary::default());
    let threads = number("ZEN_SIM_JOBS")
        .unwrap_or_else(|| thread::available_parallelism().map_or(1, |cores| cores.get() as u64));
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= from + count {
                        return;
                    }
                    let outcome = schedule(seed, setup, Trace::default());
                    let mut sum = sum.lock().unwrap();
                    sum.schedules += 1;
                    sum.events += outcome.events;
                    sum.world_seconds += outcome.ended / 1_000_000;
                    sum.doubled += outcome.doubled;
                    sum.hit += u64::from(outcome.doubled > 0);
                    if let Some(violation) = outcome.violation {
                        let first = sum.broken.as_ref().is_none_or(|(known, _)| seed < *known);
                        if first {
                            sum.broken = Some((seed, violation));
                        }
                        // Seeds below this one that are under way still end.
                        next.store(from + count, Ordering::Relaxed);
                    }
                }
            });
        }
    });
    sum.into_inner().unwrap()
}

/// Returns the log of the simulation run that follows from a seed, with the result in its last line.
pub(crate) fn trace_of(seed: u64, setup: Setup) -> String {
    let outcome = schedule(seed, setup, Trace::written());
    let plan = Plan::of(seed, setup.only);
    let end = outcome.violation.map_or_else(
        || "no rule is broken".to_owned(),
        |violation| violation.to_string(),
    );
    format!(
        "seed {seed}: {:?}, {} replicas, {} keys, {} logs, {} API servers, drift {} ppm\n{}{end}\n",
        plan.family, plan.replicas, plan.keys, plan.logs, plan.fronts, plan.drift, outcome.trace
    )
}

/// Returns whether a line of the simulation's log only says that a Lease was renewed. Excerpts leave such lines
/// out.
fn is_routine(line: &str) -> bool {
    let lease =
        line.contains(" Leader ") || line.contains(" Leader by") || line.contains("Member(");
    let seen = line.contains("← sees") || line.contains("← gets answer");
    seen || (lease
        && line.contains("replaces")
        && !line.contains("challenged")
        && !line.contains("Marked"))
}

#[test]
fn no_schedule_breaks_a_rule() {
    let count = number("ZEN_SIM_SCHEDULES").unwrap_or(300);
    let from = number("ZEN_SIM_FROM").unwrap_or(1);
    let start = Instant::now();
    let mut sum = Summary::default();
    // The last ones come first: shorter runs have tried the others.
    let mut first = from + count;
    while first > from {
        let next = CHUNK.min(first - from);
        first -= next;
        sum.add(run_many(first, next, plain()));
        if sum.broken.is_some() {
            break;
        }
        let took = start.elapsed().as_secs_f64();
        println!(
            "{} schedules, down to seed {first}, in {took:.1} s ({:.0}/s): {} events, {} simulated hours",
            sum.schedules,
            sum.schedules as f64 / took,
            sum.events,
            sum.world_seconds / 3_600
        );
    }
    if let Some((seed, violation)) = sum.broken {
        let trace = trace_of(seed, plain());
        let quiet = |line: &&str| !is_routine(line);
        let lines: Vec<&str> = trace.lines().filter(quiet).collect();
        for line in &lines[lines.len().saturating_sub(150)..] {
            println!("{line}");
        }
        panic!("seed {seed}: {violation}\nreplay: make sim-replay SEED={seed}");
    }
}

#[test]
fn replay() {
    if let Some(seed) = number("ZEN_SIM_SEED") {
        println!("{}", trace_of(seed, mutants::setup()));
        return;
    }
    for seed in 1..20 {
        assert_eq!(
            trace_of(seed, plain()),
            trace_of(seed, plain()),
            "seed {seed}"
        );
    }
}
