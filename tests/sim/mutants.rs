//! Deliberate mistakes in the simulated code, which prove that the simulation would find them.

use coordination::protocol::{Mutation, Protocol};

use crate::{
    naive::Elect,
    plan::Family,
    run::{self, Setup},
};

/// Deliberate mistake in the coordination logic, or in the simulated workers, journals and clients. The checks must
/// find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Planted {
    Nothing,
    /// The replicas break a rule of the coordination protocol.
    Core(Mutation),
    /// Journals and Ingestors' statuses accept writes of a bucket's former owner, because they ignore the epoch
    /// (number of the assignment).
    NoFence,
    /// Journals accept that former owners mark events as processed.
    CommitWithoutEpoch,
    /// Journals forget the owners of buckets when they restart.
    JournalForgets,
    /// If a replica marks an event as processed a second time, journals add it to their number of processed events
    /// again.
    EndCountedTwice,
    /// Replicas write Ingestors' statuses by a merge patch without resource version and owner, so that they
    /// overwrite newer ones.
    MergePatch,
    /// The idempotency key of a callback (a notification about an event) contains the epoch, the number of the
    /// bucket's assignment. If a new owner of the bucket repeats the callback, the receiver then takes it for
    /// another one.
    EpochInCallbackKey,
    /// Replicas add events to an aggregate (an Observation of many events) without checking whether it counts them
    /// already.
    AggregateWithoutPosition,
    /// Replicas process events by the Ingestor's current spec instead of the one at the event's arrival.
    TodaysSpec,
    /// Replicas report too early that they have stopped their work on a bucket: their requests to journals and the
    /// API server about the bucket's events still have no answer.
    ReleasedInFlight,
    /// The product has no mistake, but another, simpler leader election takes the place of its own, for comparison.
    /// It does not number the assignments of buckets, so that nothing refuses the late writes of a former owner.
    Baseline(Elect),
}

impl Planted {
    /// Returns whether journals and statuses refuse writes of a bucket's former owner. They don't with `NoFence`,
    /// nor with other leader elections, which leave that to their users.
    pub(crate) fn fenced(self) -> bool {
        !matches!(self, Self::NoFence | Self::Baseline(_))
    }

    /// Returns the coordination protocol for the replicas, with the deliberate mistake if there is one.
    pub(crate) fn protocol(self) -> Protocol {
        match self {
            Self::Core(mutation) => Protocol::with(mutation),
            _ => Protocol::default(),
        }
    }
}

/// Test case for a deliberate mistake, with the kind of faults that reveals it best and the number of simulation
/// runs that were needed to find it.
struct Case {
    planted: Planted,
    only: Option<Family>,
    /// Number of simulation runs until the checks found this test case's deliberate mistake. The number depends on
    /// the random seeds; this is the highest one of several searches.
    took: u64,
}

impl Case {
    /// Returns the number of simulation runs within which the checks must find this test case's deliberate mistake.
    /// It is more than four times `took`, the number of runs that earlier searches needed, because any change of
    /// the program leads to other random faults.
    fn budget(&self) -> u64 {
        run::number("ZEN_SIM_MOST").unwrap_or(self.took * 4 + 100)
    }

    fn setup(&self) -> Setup {
        Setup {
            planted: self.planted,
            only: self.only,
            counting: false,
        }
    }

    fn name(&self) -> String {
        match self.planted {
            Planted::Core(mutation) => format!("{mutation:?}"),
            other => format!("{other:?}"),
        }
    }
}

fn cases() -> Vec<Case> {
    let of = |planted, only, took| Case {
        planted,
        only,
        took,
    };
    let core = |mutation, took| of(Planted::Core(mutation), None, took);
    let edge = |planted, took| of(planted, None, took);
    vec![
        core(Mutation::RenewWithoutCas, 78),
        core(Mutation::TakeByPatch, 10),
        core(Mutation::WallClocks, 2),
        core(Mutation::SkipAcknowledgement, 184),
        core(Mutation::StartOnAcknowledgement, 4),
        core(Mutation::MarkWithoutVersion, 1_300),
        core(Mutation::MarkedGoesOn, 13),
        of(
            Planted::Core(Mutation::TermFromLeaseAlone),
            Some(Family::Operator),
            335,
        ),
        core(Mutation::VersionRestarts, 28),
        core(Mutation::IncarnationReused, 2),
        core(Mutation::MinorityMarks, 13),
        core(Mutation::ClocksRunThroughOutage, 106),
        of(
            Planted::Core(Mutation::OldMessageAccepted),
            Some(Family::Echo),
            28,
        ),
        core(Mutation::GateStaysOpen, 52),
        core(Mutation::ResumesWhileMoving, 100),
        core(Mutation::OlderMapFollowed, 225),
        core(Mutation::UnknownIsDone, 552),
        core(Mutation::AnswerIgnored, 46),
        core(Mutation::EarlyGoodbye, 26),
        core(Mutation::NoDamping, 1_849),
        core(Mutation::FencedUntold, 218),
        core(Mutation::EpochKept, 3),
        edge(Planted::NoFence, 34),
        edge(Planted::CommitWithoutEpoch, 524),
        of(Planted::JournalForgets, Some(Family::Pause), 2_542),
        edge(Planted::EndCountedTwice, 20),
        edge(Planted::MergePatch, 357),
        edge(Planted::EpochInCallbackKey, 290),
        edge(Planted::AggregateWithoutPosition, 102),
        edge(Planted::TodaysSpec, 14),
        edge(Planted::ReleasedInFlight, 392),
    ]
}

/// Returns the deliberate mistake that the environment variable `ZEN_SIM_MUTANT` selects, by name. `None`: all
/// mistakes are tested.
fn asked() -> Option<String> {
    std::env::var("ZEN_SIM_MUTANT").ok()
}

/// Returns the configuration for the deliberate mistake that the variable `ZEN_SIM_MUTANT` names, or for the
/// correct protocol.
pub(crate) fn setup() -> Setup {
    let Some(name) = asked() else {
        return run::plain();
    };
    let case = cases().into_iter().find(|case| case.name() == name);
    let case = case.unwrap_or_else(|| panic!("ZEN_SIM_MUTANT={name} is none"));
    case.setup()
}

#[test]
#[ignore = "minutes: `make sim-mutants` runs it"]
fn every_mutant_is_found() {
    let from = run::number("ZEN_SIM_FROM").unwrap_or(1);
    let one = asked();
    let mut survivors = Vec::new();
    println!("| mutant | schedules | found after | by |\n|---|---|---|---|");
    for case in cases() {
        let name = case.name();
        if one.as_ref().is_some_and(|one| *one != name) {
            continue;
        }
        let budget = case.budget();
        let sum = run::run_many(from, budget, case.setup());
        let family = case.only.map_or_else(
            || format!("{budget}"),
            |only| format!("{budget} of {only:?}"),
        );
        if let Some((seed, violation)) = &sum.broken {
            let (after, what) = (seed - from + 1, &violation.what);
            println!(
                "| {name} | {family} | {after} | {}: {what} |",
                violation.invariant
            );
        } else {
            println!("| {name} | {family} | **not found** | |");
            survivors.push(name);
        }
    }
    assert!(survivors.is_empty(), "not found: {survivors:?}");
}

#[test]
#[ignore = "minutes: `make sim-mutants` runs it"]
fn only_baselines_double_effects() {
    let count = run::number("ZEN_SIM_BASELINE").unwrap_or(1_000);
    let of = |planted| {
        let setup = Setup {
            planted,
            only: None,
            counting: true,
        };
        run::run_many(1, count, setup)
    };
    println!("| baseline | double effects | in schedules of {count} |\n|---|---|---|");
    let of = |name, planted| {
        let sum = of(planted);
        println!("| {name} | {} | {} |", sum.doubled, sum.hit);
        sum.doubled
    };
    let patched = of(
        "a Lease that is patched by wall clocks (kube-leader-election), no fence",
        Planted::Baseline(Elect::Patched),
    );
    let swapped = of(
        "a Lease by compare-and-swap and local clocks (client-go), no fence",
        Planted::Baseline(Elect::Swapped),
    );
    let unfenced = of("this protocol without its fences", Planted::NoFence);
    let this = of("this protocol", Planted::Nothing);
    println!(
        "unfenced baseline: {unfenced} double effects in {count} schedules; this protocol: {this}"
    );
    assert!(
        patched > 0 && swapped > 0,
        "the baselines are not tried hard enough"
    );
    assert!(unfenced > 0, "the fences are not tried hard enough");
    assert_eq!(this, 0);
}
