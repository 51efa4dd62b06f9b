//! Runs three real gateways with ring and store on a paused clock, through seeded histories.
//!
//! The catalog, the intake, the ring, the keeper, the journals, the history and forwarding are the product's. Requests
//! enter behind the socket.
//!
//! | module | stands for |
//! |---|---|
//! | `cluster` | the API server and the teams' manifests |
//! | `network` | the way to the store, with its latency and bandwidth, and the way between gateways |
//! | `pod` | the process around a gateway |
//! | `fleet` | senders, a load balancer and the receivers |
//! | `episodes` | faults and load, each with the rules that must hold meanwhile |
//! | `cost` | calm times, and the requests and bytes that they may cost |
//!
//! `ZEN_GATEWAY_SEEDS=N` runs N histories, and `ZEN_GATEWAY_SEED=S` begins with that one. A seed fixes the faults and
//! the traffic. The order of hash maps and the jitter of retries differ from run to run.

#![expect(
    clippy::disallowed_methods,
    reason = "variables choose the seeds, and tasks end with their runtime"
)]

mod cluster;
mod cost;
mod episodes;
mod fleet;
mod network;
mod pod;

use base::{mistakes::Mistake, testing::simulation::with_mistakes};

use self::{episodes::Episode, fleet::Fleet};

const EPISODES_PER_HISTORY: usize = 2;

/// The parts of a gateway refer to each other until its process ends, so each history leaves about 100 MB behind.
const HISTORIES_PER_PROCESS: u64 = 10;

/// `Err` names the rule that is broken.
type Verdict = Result<(), String>;

fn require(holds: bool, rule: &str) -> Verdict {
    if holds { Ok(()) } else { Err(rule.to_owned()) }
}

/// Returns the number of acknowledged events. The seed's remainder chooses the first episode.
fn simulate(seed: u64, episodes: usize, mistakes: &'static [Mistake]) -> Result<usize, String> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let history = async {
        let fleet = Fleet::start(seed).await?;
        let (mut next, mut played) = (seed, Vec::new());
        for _ in 0..episodes {
            let episode = Episode::ALL[next as usize % Episode::ALL.len()];
            played.push(episode);
            let verdict = Box::pin(episode.play(&fleet)).await;
            verdict.map_err(|rule| format!("{rule}, in the last of {played:?}"))?;
            next = fleet.random.below(1_000);
        }
        Ok(fleet.acknowledged())
    };
    with_mistakes(mistakes, || {
        let result = runtime.block_on(history);
        drop(runtime);
        result
    })
}

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect(name))
}

fn run_in_child(first_seed: u64, seeds: u64) {
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "simulation::the_rules_hold_in_every_history"])
        .env("ZEN_GATEWAY_SEED", first_seed.to_string())
        .env("ZEN_GATEWAY_SEEDS", seeds.to_string())
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}

#[test]
fn the_rules_hold_in_every_history() {
    let first = variable("ZEN_GATEWAY_SEED").unwrap_or(0);
    let count = variable("ZEN_GATEWAY_SEEDS").unwrap_or(Episode::ALL.len() as u64);
    if count > HISTORIES_PER_PROCESS {
        let end = first + count;
        let batches = (first..end).step_by(HISTORIES_PER_PROCESS as usize);
        return batches.for_each(|it| run_in_child(it, HISTORIES_PER_PROCESS.min(end - it)));
    }
    let mut events = 0;
    for seed in first..first + count {
        events += simulate(seed, EPISODES_PER_HISTORY, &[]).unwrap_or_else(|rule| {
            panic!("{rule}. Repeat it with ZEN_GATEWAY_SEED={seed} ZEN_GATEWAY_SEEDS=1")
        });
    }
    eprintln!("{events} acknowledged events in {count} histories");
}

#[test]
fn every_planted_mistake_is_found() {
    use Episode::*;
    let cases: [(&[Mistake], Episode, &str); 12] = [
        (
            &[Mistake::NoEarlyRepeat, Mistake::RingWaitsOneSecond],
            SlowPuts,
            "more often",
        ),
        (&[Mistake::NoEarlyRepeat], SlowPuts, "waits too long"),
        (&[Mistake::RingWaitsOneSecond], Burst, "more often"),
        (&[Mistake::BurstsFillCommits], Burst, "waits too long"),
        (&[Mistake::WaitingCountsAsStall], LargeBodies, "more often"),
        (
            &[Mistake::LargeWritesTakeNoTurns],
            LargeBodies,
            "waits too long",
        ),
        (
            &[Mistake::StalledOwnerMeansOwnJournal],
            Outage,
            "more often",
        ),
        (&[Mistake::ReturningCountsAsOutage], Freeze, "local journal"),
        (&[Mistake::FreezeCountsAsStall], Freeze, "local journal"),
        (&[Mistake::AnswerBeforeCommit], Loss, "is lost"),
        (&[Mistake::UnseenMeansDeleted], StaleCatalog, "unseen"),
        (&[Mistake::HistoryCommitsOneByOne], ManyHistories, "history"),
    ];
    let mut missed = Vec::new();
    for (mistakes, episode, rule) in cases {
        let first = Episode::ALL.iter().position(|it| *it == episode).unwrap();
        let seeds = (first as u64..).step_by(Episode::ALL.len()).take(30);
        let mut findings =
            seeds.filter_map(|seed| Some((seed, simulate(seed, 1, mistakes).err()?)));
        match findings.find(|(_, broken)| broken.contains(rule)) {
            Some((seed, broken)) => eprintln!("{mistakes:?}: seed {seed}: {broken}"),
            None => missed.push(mistakes),
        }
    }
    assert!(missed.is_empty(), "{missed:?}");
}
