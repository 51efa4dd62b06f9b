//! Runs the fan-out on three real journals and a paused clock, through bursts, stalled teams, prunes and kills.
//!
//! `ZEN_FAN_OUT_SEEDS=N` runs N histories, and `ZEN_FAN_OUT_SEED=S` begins with that one.
#![expect(
    clippy::disallowed_methods,
    reason = "variables choose the seeds, and tasks end with their runtime"
)]

mod catch_up;
mod gateway;
mod site;
mod slips;
mod world;

use std::{sync::Arc, time::Duration};

use base::{
    mistakes::Mistakes,
    testing::{seeded::Seeded, simulation::with_mistakes},
};
use tokio::time::sleep;

use self::world::{Team, World};
use crate::mistakes::Mistake;

const STEPS: usize = 14;

/// More events than a subscriber has keys, and than a team has room for.
const LARGE_BURST: usize = 1_500;

type Verdict = Result<(), String>;

/// The fault that a history has beside kills. Together they would need cores, which name pruned teams.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Plot {
    KillsOnly,
    Prunes,
    LostRoster,
}

async fn play(seed: u64) -> Result<usize, String> {
    let (world, mut random) = (World::start(seed).await, Seeded::new(seed));
    let plot = [Plot::KillsOnly, Plot::Prunes, Plot::LostRoster][seed as usize % 3];
    let receiving = tokio::spawn(Arc::clone(&world).receive());
    for step in 0..STEPS {
        // Large bursts reach one journal, so that the later ones find a team behind.
        let is_large = step % 5 == 1;
        let index = if is_large { 0 } else { random.index(3) };
        match random.below(6) {
            0 => world.toggle_stall([Team::Ordered, Team::Even][random.index(2)]),
            1 | 2 if plot == Plot::Prunes => world.toggle_prune().await,
            _ => {}
        }
        let count = if is_large {
            LARGE_BURST
        } else {
            1 + random.index(40)
        };
        world.send(index, count).await;
        sleep(Duration::from_millis(random.below(900))).await;
        if random.chance(50) {
            world.kill(index, plot == Plot::LostRoster, &mut random);
        }
    }
    world.check_that_healthy_teams_have_all().await?;
    world.mend().await;
    let verdict = world.check_end().await;
    receiving.abort();
    verdict.map(|()| world.acknowledged())
}

fn simulate(seed: u64, mistakes: Mistakes) -> Result<usize, String> {
    run(mistakes, play(seed))
}

fn run<T>(mistakes: Mistakes, history: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    with_mistakes(mistakes, || {
        let result = runtime.block_on(history);
        drop(runtime);
        result
    })
}

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect(name))
}

#[test]
fn each_team_gets_exactly_its_events_in_every_history() {
    let first = variable("ZEN_FAN_OUT_SEED").unwrap_or(0);
    let mut events = 0;
    for seed in first..first + variable("ZEN_FAN_OUT_SEEDS").unwrap_or(3) {
        events += simulate(seed, &[]).unwrap_or_else(|rule| {
            panic!("{rule}. Repeat it with ZEN_FAN_OUT_SEED={seed} ZEN_FAN_OUT_SEEDS=1")
        });
    }
    eprintln!("{events} acknowledged events");
}

#[test]
#[ignore = "plants mistakes: make test-long"]
fn every_planted_mistake_is_found() {
    // The seed at which each search begins only saves time, and its remainder chooses the plot.
    let cases: [(Mistakes, u64, &str); 5] = [
        (&[&Mistake::SentDespiteTeamBehind], 0, "is lost"),
        (&[&Mistake::MarksPassUnreadEvent], 0, "overtakes"),
        (&[&Mistake::BatchBeforeListing], 2, "is lost"),
        (&[&Mistake::FailingWhenPasses], 0, "isn't meant"),
        (&[&Mistake::MarksIgnoreCursor], 0, "overtakes"),
    ];
    let mut missed = Vec::new();
    for (mistakes, first, rule) in cases {
        let seeds = (first..).step_by(3).take(15);
        let mut findings = seeds.filter_map(|seed| Some((seed, simulate(seed, mistakes).err()?)));
        match findings.find(|(_, broken)| broken.contains(rule)) {
            Some((seed, broken)) => eprintln!("{mistakes:?}: seed {seed}: {broken}"),
            None => missed.push(mistakes),
        }
    }
    assert!(missed.is_empty(), "{missed:?}");
}
